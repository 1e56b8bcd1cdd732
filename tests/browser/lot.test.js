//! The page of `parking_lot --web` in Chromium.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { checkLook, launch, press, see, withPage } from './browser.js';
import { startLot } from './nodes.js';

const browser = await launch();
after(() => browser.close());

/** Runs in the page. Whether each gate runs on one node, which is not this one. */
const runWithout = (name) =>
  [...document.querySelectorAll('#gates b')].every(({ textContent: on }) => /^\w+ry$/.test(on) && on !== name);

test('the gates of a node move when it is killed on the page of the parking lot', async (t) => {
  await withPage(browser, await startLot(t), async (page) => {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await see(page, '#spaces .car');
    await page.waitForFunction(runWithout, '');
    await checkLook(page, 'lot');

    const host = await page.getAttribute('[data-role=gate-1]', 'data-node');
    await press(page, `Kill ${host}`);
    await see(page, `.node[data-node=${host}] .state`, 'down');
    await page.waitForFunction(runWithout, host);
    await see(page, '#takeover', /\d ms/);
    await page.getByText('Cars inside').click();
    await checkLook(page, 'lot-killed');

    await press(page, `Start ${host}`);
    await see(page, `.node[data-node=${host}] .state`, 'running');
    // The inspector has another port, and the link from here signs in.
    const opened = page.waitForEvent('popup');
    await page.getByRole('link', { name: `Inspector of ${host}` }).click();
    const inspector = await opened;
    await see(inspector, '.node h3', host);
    await inspector.goto(new URL('#view=tables&table=cars', inspector.url()).href);
    await see(inspector, 'tbody tr', /^"[^"]+"\{.*"gate":\d/);
    assert.equal(await page.textContent('#problem'), '');
  });
});

/** Runs in the page. */
const eachGateRuns = (times) =>
  [...document.querySelectorAll('#gates b')].every((hosts) => hosts.textContent.match(/ry\b/g)?.length === times);

test('both sides of a split admit cars, and after the heal the lot says that it is over full', async (t) => {
  await withPage(browser, await startLot(t), async (page) => {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await press(page, 'Isolate harry');
    await see(page, '#situation', /Network partition/);
    await page.waitForFunction(eachGateRuns, 2);
    await checkLook(page, 'lot-split');

    for (const node of ['larry', 'harry']) {
      await press(page, `Fill lot from ${node}`);
      await see(page, `.node[data-node=${node}] .holds`, /has (9\d|100) cars/);
    }
    await press(page, 'Heal harry');
    await see(page, '#situation', /Over capacity: 1\d\d cars for 100 spaces/);
    for (const node of ['larry', 'gary', 'harry']) await see(page, `.node[data-node=${node}] .holds`, /has 1\d\d cars/);
    await page.waitForFunction(eachGateRuns, 1);
    await checkLook(page, 'lot-healed');
    assert.equal(await page.textContent('#problem'), '');
  });
});

test('one request that times out does not end the demo for the page', async (t) => {
  await withPage(browser, await startLot(t), async (page) => {
    await see(page, '#spaces .car');
    const timedOut = page.waitForEvent('requestfailed');
    await page.route('**/api/lot', () => {});
    await timedOut;
    assert.equal(await page.textContent('#problem'), '');
    await see(page, '#problem', /is not responding/);
  });
});
