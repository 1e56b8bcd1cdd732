//! The entities of a type on the page of the inspector: the stuck ones, the busiest ones, and one by its key.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { checkLook, launch, press, see, withPage } from './browser.js';
import { startNode, until } from './nodes.js';

/** @typedef {import('playwright-core').Page} Page */

const CARTS = Number(process.env.UNISONO_CARTS ?? 2000);

const browser = await launch();
after(() => browser.close());

test('a type shows its stuck and its busiest entities, and each leads to its state', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: [0, CARTS] }));
  await until({ get: () => larry.get('entity-type?type=cart') }, (/** @type {any} */ it) => it.stuck?.length === 1);
  await withPage(browser, `${larry.link}&view=application`, async (/** @type {Page} */ page) => {
    await page.getByRole('link', { name: 'cart' }).click();
    await see(page, '.answer', `${(CARTS + 2).toLocaleString('en')} entities are running.`);
    await see(page, '[aria-label="stuck entities"] tbody tr', /"<u>stuck"larryin a call for .*s1/);
    await see(page, '[aria-label="busiest entities"] tbody tr:first-child', /"busy"larryidle0\d+/);
    assert.equal(await page.locator('[aria-label="busiest entities"] tbody tr').count(), 10);
    await see(page, '[aria-label="failing entities"] tbody tr', '"user 0"<u>the reminder was not sent');
    await checkLook(page, 'entity-type');

    await page.getByRole('link', { name: 'stuck' }).first().click();
    await see(page, '.facts', /entity:cart\/\d+Nodelarry.*in a call.*1 message.*\{"items":\["tea"\]\}Alarm.*\d:\d\d/);
    assert.equal(await page.locator('u').count(), 0);
    await checkLook(page, 'entity');

    await page.getByRole('link', { name: 'Entities of cart' }).click();
    await page.getByLabel('Entity key').fill('nobody');
    await press(page, 'Show');
    await see(page, '.facts', /not running; the next call starts it.*Saved statenone/);

    await page.getByRole('link', { name: 'Entities of cart' }).click();
    await page.getByRole('link', { name: '← Application' }).click();
    await page.getByRole('link', { name: '1 failing' }).click();
    await page.locator('[aria-label="failing entities"] tbody a').click();
    await see(page, '.facts', /Last error<u>the reminder was not sent/);
  });
});
