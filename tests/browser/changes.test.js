//! Changes from the page of the inspector: its buttons, their log, and the commands to copy.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, test } from 'node:test';

import { checkLook, launch, press, see, visit, withPage } from './browser.js';
import { startNode, until } from './nodes.js';

/** @typedef {import('playwright-core').Page} Page */

const browser = await launch();
after(() => browser.close());

const QUEUE = '[aria-label="job queues"] tr';

test('each change of a queue is on the Events tab and in the event log', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  await withPage(browser, `${larry.link}&view=application`, async (/** @type {Page} */ page) => {
    await see(page, QUEUE, /1 failed1 List/);
    for (const name of ['Pause queue', 'Retry all', 'Resume queue']) await press(page, name);
    await see(page, QUEUE, /2 failed1 List/);
    page.once('dialog', (dialog) => dialog.accept());
    await press(page, 'Discard all');
    await see(page, '.answer', 'discarded: 1.');
    for (const view of ['Events', 'Recorder']) {
      await visit(page, view);
      for (const what of ['pause', 'resume', 'retry all dead-lettered jobs of', 'discard all dead-lettered jobs of']) {
        await see(page, '.timeline li', `this node was asked to ${what} the queue "mails"`);
      }
      await checkLook(page, `changes-${view.toLowerCase()}`, { withAxe: false });
    }
  });
});

test('equal events in a row share a line', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  await withPage(browser, `${larry.link}&view=events&filter=asked`, async (/** @type {Page} */ page) => {
    for (const path of ['cordon', 'cordon', 'cordon', 'uncordon']) await larry.post(path);
    await see(page, '.timeline', /asked to uncordon itself[\d:.]+this node was asked to cordon itself3 times since/);
  });
});

test('a double click makes one change, and a change without an answer is not called failed', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  await withPage(browser, `${larry.link}&view=application`, async (/** @type {Page} */ page) => {
    let changes = 0;
    page.on('request', (request) => (changes += Number(request.method() === 'POST')));
    await see(page, QUEUE, /1 failed1 List/);
    await press(page, 'Pause queue');
    await see(page, QUEUE, 'Resume queue');
    await page.getByRole('button', { name: 'Retry all' }).dblclick();
    await see(page, QUEUE, /^mails1.*1 failed0$/);
    await see(page, '.answer', 'Failed jobs scheduled for retry: 1.');
    assert.equal(changes, 2);

    larry.signal('SIGSTOP');
    await press(page, 'Resume queue');
    await press(page, 'Resume queue');
    await larry.kill();
    await see(page, '.answer', 'It may have made the change.');
    assert.equal(changes, 3);
  }, /net::ERR_/);
});

/**
 * The arguments that a shell passes to the program for each command on the page.
 * @param {Page} page
 */
async function commandArguments(page) {
  await see(page, '.commands code', 'unisono');
  const run = (/** @type {string} */ line) =>
    execFileSync('bash', ['-c', `unisono() { printf '%s\\0' "$@"; }; ${line}`], { encoding: 'utf8' });
  return (await page.locator('.commands code').allInnerTexts()).map((line) => run(line).split('\0').slice(0, -1));
}

test('the page shows the commands for a node and a row, quoted for the shell', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  const at = ['--at', larry.link.origin];
  await until(larry, (/** @type {object} */ state) => JSON.stringify(state).includes('"orders"'));
  await withPage(browser, `${larry.link}&view=members`, async (/** @type {Page} */ page) => {
    assert.deepEqual(await commandArguments(page), [['cordon', ...at], ['drain', ...at]]);
    await larry.post('cordon');
    await see(page, '.commands code', 'unisono uncordon');
    await checkLook(page, 'commands-node');

    await visit(page, 'Tables');
    await page.getByRole('link', { name: 'orders' }).click();
    for (const text of ["it's  $(echo x) `echo y` <u>!\\", "it's \u202e $HOME\n"]) {
      const json = JSON.stringify(text);
      await larry.post(`set?${new URLSearchParams({ table: 'orders', key: json })}`, json);
      await press(page, 'Refresh');
      await page.locator('tr', { hasText: text.includes('HOME') ? 'HOME' : 'echo' }).getByRole('button').click();
      await see(page, '.commands code', text.includes('HOME') ? 'HOME' : 'echo');
      const row = [...at, 'orders', json];
      assert.deepEqual(await commandArguments(page), [['set', ...row, json], ['remove', ...row]]);
      assert.equal(await page.locator('u').count(), 0);
    }
    await checkLook(page, 'commands-row');

    // The page has only some elements of this set, and `set` would remove the others.
    await page.getByRole('link', { name: 'All tables' }).click();
    await page.getByRole('link', { name: 'shelves' }).click();
    await press(page, 'Change or remove');
    assert.deepEqual((await commandArguments(page))[0], ['set', ...at, 'shelves', '"north"', 'VALUE']);
  });
});
