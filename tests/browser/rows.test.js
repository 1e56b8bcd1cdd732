//! The rows of tables on the page of the inspector: JSON, search and pages.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { checkLook, launch, press, see, withPage } from './browser.js';
import { startNode, until } from './nodes.js';

/** @typedef {import('playwright-core').Page} Page */

/** More than the node searches for one request. */
const ARTICLES = Number(process.env.UNISONO_ROWS ?? 120000);

const browser = await launch();
after(() => browser.close());

test('rows are JSON, and a large table can be searched and paged', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: ARTICLES }));
  // The node writes this table after all others.
  await until(larry, (/** @type {object} */ state) => JSON.stringify(state).includes('"orders"'));
  await withPage(browser, `${larry.link}&view=tables&table=articles`, async (/** @type {Page} */ page) => {
    const keys = () => page.locator('tbody th').allTextContents();
    const total = ARTICLES.toLocaleString('en');
    await see(page, '.answer', `Page 1: 50 of ${total} rows.`);
    const first = await keys();
    await press(page, 'Next');
    await see(page, '.answer', 'Page 2: 50 of');
    assert.equal(new Set([...first, ...(await keys())]).size, 100);
    await see(page, 'button:focus', 'Next');
    await checkLook(page, 'rows-paged', { withAxe: false });
    await press(page, 'Previous');
    await see(page, '.answer', 'Page 1: 50 of');
    assert.deepEqual(await keys(), first);

    await page.getByRole('searchbox').fill('417');
    await see(page, '.answer', /Page 1: 50 of.*“417”/);
    assert.equal((await keys())[0], '417');
    assert((await keys()).every((key) => key.includes('417')));
    // A number in JavaScript would end in 2000.
    await see(page, 'tbody tr:first-child', /18446744073709551198,"name":"Tee aus München <u>417".*larry.*never/);
    assert.equal(await page.locator('u').count(), 0);

    await page.getByRole('searchbox').fill('11999');
    await see(page, '.answer', '“11999”');
    const expected = Array.from({ length: ARTICLES }, (_, key) => `${key}`).filter((key) => key.includes('11999'));
    assert.deepEqual(await keys(), expected);
    await checkLook(page, 'rows-search');
    await page.getByRole('searchbox').fill('no such key');
    await see(page, '.empty', 'No rows to show.');

    /** @type {[string, RegExp][]} */
    const others = [
      ['visits', /"front page".*1200.*larry.*in (1.h|\d\d(\.\d)?.min)/],
      ['shelves', /"north".*and 400 more elements/],
      ['notes', /\\x04city/],
    ];
    for (const [name, row] of others) {
      await page.getByRole('link', { name: 'All tables' }).click();
      await page.getByRole('link', { name }).click();
      await see(page, 'tbody tr', row);
      assert.equal(await page.locator('.banner', { hasText: 'readable()' }).count(), name === 'notes' ? 1 : 0);
      await checkLook(page, `rows-${name}`);
    }
  });
});

test('a queue shows its failed jobs, with their errors as text', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  await withPage(browser, `${larry.link}&view=application`, async (/** @type {Page} */ page) => {
    await see(page, '[aria-label="job queues"] tr', /^mails0.*1 failed1 List/);
    await press(page, 'List');
    await see(page, '[aria-label="dead-lettered jobs"] tr', /1<u>ann@example.org has no mailbox"ann@example.org"/);
    assert.equal(await page.locator('u').count(), 0);
    assert.equal(await page.locator('[aria-label="dead-lettered jobs"] code').first().innerText(), '" ann "');
    await checkLook(page, 'failed-jobs');
  });
});

test('an operator pauses a queue, and retries and discards its failed jobs', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  await withPage(browser, `${larry.link}&view=application`, async (/** @type {Page} */ page) => {
    const row = '[aria-label="job queues"] tr';
    await see(page, row, /1 failed1 List/);
    await press(page, 'Pause queue');
    await see(page, row, /1, paused Resume/);
    await press(page, 'Retry all');
    await see(page, '.answer', 'Failed jobs scheduled for retry: 1.');
    await see(page, row, /^mails1.*1 failed0$/);
    await checkLook(page, 'paused-queue');
    await press(page, 'Resume queue');
    await see(page, row, /2 failed1 List/);
    page.once('dialog', (dialog) => dialog.dismiss());
    await press(page, 'Discard all');
    page.once('dialog', (dialog) => dialog.accept());
    await press(page, 'Discard all');
    await see(page, '.answer', 'Failed jobs discarded: 1.');
    await see(page, row, /^mails0.*2 failed0$/);
  });
});
