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
    assert.equal(await page.textContent('#lost'), '0');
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

    for (const node of ['larry', 'harry']) await fill(page, node);
    await press(page, 'Heal harry');
    await see(page, '#situation', /Over capacity: 1\d\d cars for 100 spaces/);
    for (const node of ['larry', 'gary', 'harry']) await see(page, `.node[data-node=${node}] .holds`, /has 1\d\d cars/);
    await page.waitForFunction(eachGateRuns, 1);
    await checkLook(page, 'lot-healed');
    assert.equal(await page.textContent('#problem'), '');
  });
});

const stateOf = (node) => `.node[data-node=${node}] .state`;
const noteTexts = (page) => page.locator('#notes p > span').allTextContents();
const nextLot = async (page) => (await page.waitForResponse('**/api/lot')).json();

async function isolateHarry(page) {
  await page.waitForFunction(runWithout, '');
  await press(page, 'Isolate harry');
  await page.waitForFunction(eachGateRuns, 2);
}

async function fill(page, node) {
  await press(page, `Fill lot from ${node}`);
  await see(page, `.node[data-node=${node}] .holds`, /has (9\d|100) cars/);
}

/** Runs in the page. Lists the plate of each car for which a barrier opens. */
function recordBarriers() {
  const { animate } = Element.prototype;
  let car;
  window.opened = [];
  Element.prototype.animate = function (...rest) {
    if (this.matches('.car')) car = this;
    if (this.matches('.arm')) window.opened.push(car.querySelector('title').textContent.split(':')[0]);
    return animate.apply(this, rest);
  };
}

test('a barrier opens for a car that is admitted, and not for one that a heal brings', async (t) => {
  await withPage(browser, await startLot(t), async (page) => {
    await page.evaluate(recordBarriers);
    await page.waitForFunction(() => window.opened.length > 0);
    await isolateHarry(page);
    for (const node of ['larry', 'harry']) await fill(page, node);
    const inside = (await nextLot(page)).nodes.flatMap((node) => node.cars.map((car) => car.plate));
    // The page asks again after it has drawn an answer.
    await nextLot(page);
    await page.evaluate(() => (window.opened = []));

    await press(page, 'Heal harry');
    // The cars of harry's side get the spaces that become free.
    await page.locator('#spaces .car', { hasText: /^\s*harry \d+:/ }).nth(2).waitFor();
    assert.deepEqual((await page.evaluate(() => window.opened)).filter((plate) => inside.includes(plate)), []);
  });
});

test('the kill of an isolated node loses its own cars, and is no failover', async (t) => {
  await withPage(browser, await startLot(t), async (page) => {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await isolateHarry(page);
    await fill(page, 'harry');
    await press(page, 'Kill harry');
    await see(page, '#lost', /^[1-9]\d*$/);
    await see(page, '#notes p', new RegExp(`harry was killed; ${await page.textContent('#lost')} cars are lost`));
    await checkLook(page, 'lot-lost');

    await press(page, 'Start harry');
    await see(page, stateOf('harry'), 'running');
    // Now the new process starts the roles that the killed one had.
    await isolateHarry(page);
    assert.deepEqual((await noteTexts(page)).filter((text) => text.includes('took over')), []);
    assert.equal(await page.textContent('#takeover'), '–');
  });
});

test('a minority admits no cars, and reconnects while they are waiting', async (t) => {
  await withPage(browser, await startLot(t, ['--partition', 'majority']), async (page) => {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await see(page, 'header', 'only the majority side admits cars');
    await press(page, 'Isolate harry');
    await see(page, '#situation', 'only a side with a majority admits cars');
    await see(page, '#notes p', 'harry sees that larry is down');
    await page.waitForFunction(runWithout, 'harry');
    await checkLook(page, 'lot-majority');
    await fill(page, 'larry');
    await press(page, 'Fill lot from harry');

    await press(page, 'Heal harry');
    await see(page, '#notes p', 'harry has reconnected');
    await see(page, '#notes p', 'harry sent its cars');
    const oldestFirst = (await noteTexts(page)).reverse();
    const [healed, sent] = ['harry is no longer isolated', 'harry sent its cars']
      .map((start) => oldestFirst.findIndex((text) => text.startsWith(start)));
    assert(healed >= 0 && healed < sent, oldestFirst.join('\n'));
  });
});

test('a frozen node is marked, and so are its cars and gates', async (t) => {
  await withPage(browser, await startLot(t), async (page) => {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await page.waitForFunction(runWithout, '');
    const pids = (await nextLot(page)).nodes.map((node) => node.pid);
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    for (const node of ['larry', 'gary', 'harry']) await see(page, stateOf(node), 'not responding');
    await see(page, '#situation', /as \w+ last saw it/);
    assert.deepEqual(await page.locator('#gates b').allTextContents(), Array(5).fill('?'));
    assert.equal(await page.textContent('#taken'), '–');
    await checkLook(page, 'lot-frozen');

    for (const pid of pids) process.kill(pid, 'SIGCONT');
    for (const node of ['larry', 'gary', 'harry']) await see(page, stateOf(node), 'running');
    await page.waitForFunction(eachGateRuns, 1);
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
