//! The page of `shop --web` in Chromium.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { after, test } from 'node:test';

import { checkLook, launch, press, see, withPage } from './browser.js';
import { EXAMPLES, kill } from './nodes.js';

/** @typedef {import('playwright-core').Page} Page */

const browser = await launch();
after(() => browser.close());

/**
 * Starts `shop --web`, which ends with the test. Returns the link of each node, their token, and its temporary files.
 * @param {import('node:test').TestContext} t
 */
async function startShop(t) {
  const scratch = mkdtempSync(join(tmpdir(), 'shop-test-'));
  const env = { PATH: process.env.PATH, TMPDIR: scratch };
  const child = spawn(resolve(EXAMPLES, 'shop'), ['--web'], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  // SIGTERM lets it end its nodes.
  t.after(() => kill(child, 'SIGTERM').then(() => rmSync(scratch, { recursive: true })));
  await once(child, 'spawn');
  /** @type {Record<string, string>} */
  const links = {};
  for await (const line of createInterface(child.stdout)) {
    const [, name, link, token] = /(\w+) +(http:\S+)#token=(\S+)/.exec(line) ?? [];
    if (link) links[name] = link;
    if (name !== 'harry') continue;
    child.stdout.resume();
    return { child, links, scratch, token };
  }
  throw new Error('shop ended before it printed its links');
}

/**
 * @param {Page} page
 * @param {string[]} users
 */
const seeOnline = (page, users) =>
  page.waitForFunction((wanted) =>
    `${[...document.querySelectorAll('#online li')].map((user) => user.textContent)}` === wanted, `${users}`);

/**
 * @param {Page} page
 * @param {string} text
 */
async function say(page, text) {
  await page.getByLabel('Message').fill(text);
  await press(page, 'Send');
}

/**
 * @param {Page} page
 * @param {string} node
 */
const pidOf = async (page, node) =>
  Number(await page.locator('#nodes tr', { hasText: node }).locator('td').nth(1).textContent());

/**
 * The status of the answer to a request for a WebSocket.
 * @param {string} link
 * @param {Record<string, string>} more headers
 * @returns {Promise<number | undefined>}
 */
const upgrade = (link, more) =>
  new Promise((answered, failed) => {
    const key = { 'Sec-WebSocket-Key': btoa('sixteen bytes...'), 'Sec-WebSocket-Version': '13' };
    const request = get(link, { headers: { Connection: 'upgrade', Upgrade: 'websocket', ...key, ...more } });
    /** @param {import('node:http').IncomingMessage} answer */
    const onAnswer = (answer) => {
      answered(answer.statusCode);
      answer.socket.destroy();
    };
    request.on('response', onAnswer).on('upgrade', onAnswer).on('error', failed);
  });

test('the shop', async (t) => {
  const { child, links, scratch, token } = await startShop(t);
  const [markup, eve] = ['<img src=x onerror=alert(1)> & <b>bold</b>', '<i>eve</i>'];
  /**
   * Runs `body` with ann on larry and eve on gary, when both see each other.
   * @param {(ann: Page, eve: Page) => Promise<void>} body
   * @param {RegExp} [expected] errors in the console
   */
  const withUsers = (body, expected) =>
    withPage(browser, `${links.larry}?user=ann#token=${token}`, (/** @type {Page} */ first) =>
      withPage(browser, `${links.gary}?user=${encodeURIComponent(eve)}`, async (/** @type {Page} */ second) => {
        for (const page of [first, second]) await seeOnline(page, [eve, 'ann']);
        await body(first, second);
      }, expected), expected);

  await t.test('users on two nodes chat, and their text stays text', () => withUsers(async (ann, other) => {
    await say(ann, 'Is there any cheese left?');
    await see(other, '#lines p', 'ann Is there any cheese left?');
    await say(other, markup);
    await say(other, 'long'.repeat(30));
    await see(ann, '#lines p', 'longlong');
    assert.equal(await ann.locator('#lines p').nth(1).textContent(), `${eve} ${markup}`);
    assert.equal(await ann.locator('#chat :is(img, b, i)').count(), 0);
    await press(ann, 'Add cheese');
    await see(ann, '[data-count=Cheese]', '1');
    await see(ann, '#nodes tr', 'harry');
    await see(ann, '#reports tr:nth-child(3)', /\d\d:\d\d/);
    await checkLook(ann, 'shop');

    await other.getByLabel('Room').fill('kitchen');
    await press(other, 'Join');
    await seeOnline(ann, ['ann']);
    await seeOnline(other, [eve]);
  }));

  await t.test('settings reach another node, whose cart then refuses', () => withUsers(async (ann, other) => {
    await see(ann, '#banner', 'Fresh every day');
    await ann.getByLabel('Banner').fill(markup);
    await ann.getByLabel('Cart change limit').fill('2');
    await ann.getByLabel('Window in seconds').fill('3600');
    await press(ann, 'Save');
    await see(other, '#banner', markup);
    for (const count of ['1', '2']) {
      await press(other, 'Add bread');
      await see(other, '[data-count=Bread]', count);
    }
    await press(other, 'Empty the cart');
    await see(other, '#cart-answer', 'At most 2 changes in 3600s.');
    assert.equal(await other.textContent('[data-count=Bread]'), '2');
  }, /status of 429/));

  await t.test('a page connects again after its node was killed', () => withUsers(async (ann, other) => {
    await see(other, '#connection', 'Served by gary');
    // While the demo is frozen, it restarts no node.
    child.kill('SIGSTOP');
    try {
      process.kill(await pidOf(ann, 'gary'), 'SIGKILL');
      await Promise.all([seeOnline(ann, ['ann']), see(other, '#connection', 'The node is not responding')]);
      await press(other, 'Add apples');
      await see(other, '#cart-answer', 'The node is not responding');
    } finally {
      child.kill('SIGCONT');
    }
    await see(other, '#lines p', 'The connection was lost here.');
    for (const page of [ann, other]) await seeOnline(page, [eve, 'ann']);
    await see(other, '#connection', 'Served by gary');
    await see(other, '#cart-answer:not(.failed)', 'Your last change got no response.');
    await say(other, 'I am back.');
    await see(ann, '#lines p', 'I am back.');
    await checkLook(other, 'shop-reconnected');
  }, /ERR_|WebSocket connection/));

  await t.test('a page marks its values while its node is frozen', () => withUsers(async (ann) => {
    await see(ann, '#cart-host', 'Your cart runs on');
    const pid = await pidOf(ann, 'larry');
    process.kill(pid, 'SIGSTOP');
    try {
      await press(ann, 'Add apples');
      await see(ann, '#connection', /not responding. Showing the state at \d\d:/);
      await see(ann, '#cart-host', /not responding. Showing the state at \d\d:/);
      await see(ann, '#cart-answer', 'Waiting');
      await checkLook(ann, 'shop-frozen');
    } finally {
      process.kill(pid, 'SIGCONT');
    }
    await see(ann, '#connection', 'Served by larry');
    await see(ann, '[data-count=Apples]', '1');
    await ann.locator('#cart-answer:empty').waitFor({ state: 'attached' });
  }));

  await t.test('a cart is unknown until it answers, and survives the kill of all nodes with the settings', () =>
    withUsers(async (ann) => {
      const pids = [];
      for (const node of Object.keys(links)) pids.push(await pidOf(ann, node));
      for (const pid of pids) process.kill(pid, 'SIGSTOP');
      for (const pid of pids) process.kill(pid, 'SIGKILL');
      await see(ann, '#connection', 'The node is not responding');
      await see(ann, '#connection', 'Served by larry');

      await ann.route('**/api/cart?*', () => {}, { times: 1 });
      await ann.reload();
      await see(ann, '#banner', markup);
      await see(ann, '#cart-host', 'Your cart is not responding.');
      assert.deepEqual(await ann.locator('#cart b').allTextContents(), ['–', '–', '–']);
      await checkLook(ann, 'shop-loading');
      await ann.reload();
      await see(ann, '[data-count=Cheese]', '1');
      await ann.locator('#nodes tr').nth(2).waitFor();
    }, /ERR_|WebSocket connection|status of 503/));

  await t.test('the page links to the inspector of each node', () => withUsers(async (ann) => {
    const opened = ann.waitForEvent('popup');
    await ann.getByRole('link', { name: 'Inspector of harry' }).click();
    const inspector = await opened;
    await see(inspector, '.node h3', 'harry');
    const signedIn = { Authorization: `Bearer ${token}` };
    const rows = new URL('api/rows?table=settings', inspector.url());
    assert.equal((await fetch(rows)).status, 401);
    assert.equal((await fetch(rows, { headers: signedIn })).status, 200);
    await inspector.goto(new URL('#view=application', inspector.url()).href);
    await see(inspector, '[aria-label="presences"] tr', /^directory3/);
    await see(inspector, '[aria-label="entity types"] tr', /^saved-cart16 of 16/);
    await see(inspector, '[aria-label="timers"] tr', /^reportreport\d\d:/);

    const body = JSON.stringify({ banner: 'Set by an operator', limit: 10, window_seconds: 10 });
    const change = { method: 'POST', headers: { 'Content-Type': 'application/json', ...signedIn }, body };
    assert.equal((await fetch(new URL('api/set?table=settings&key=shop', inspector.url()), change)).status, 200);
    await inspector.goto(new URL('#view=tables&table=settings', inspector.url()).href);
    await see(inspector, 'tbody tr', /"shop".*"banner":"Set by an operator".*harry/);
    await ann.bringToFront();
    await see(ann, 'body', 'Set by an operator');
  }));

  await t.test('bad requests and other sites are refused', async () => {
    const chat = `${links.larry}api/chat?room=lobby&user=`;
    assert.equal(await upgrade(`${chat}ann`, { Origin: new URL(links.larry).origin }), 101);
    assert.equal(await upgrade(`${chat}ann`, { Origin: new URL(links.gary).origin }), 403);
    assert.equal(await upgrade(chat + 'n'.repeat(25), {}), 400);
    const body = JSON.stringify({ banner: '', limit: 1, window_seconds: 0 });
    const headers = { 'Content-Type': 'application/json' };
    assert.equal((await fetch(`${links.larry}api/settings`, { method: 'POST', headers, body })).status, 400);
  });

  await t.test('Ctrl-C leaves no process and no file, also of a paused node', async () => {
    /** @type {number[]} */
    const pids = [];
    await withPage(browser, links.larry, async (/** @type {Page} */ page) => {
      for (const node of Object.keys(links)) pids.push(await pidOf(page, node));
      await see(page, '.note', /Stopping the demo deletes its\s+data directories/);
    });
    assert.equal(readdirSync(scratch).length, 1);
    process.kill(pids[2], 'SIGSTOP');
    await kill(child, 'SIGINT');
    assert.equal(child.exitCode, 0);
    for (const pid of pids) assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' });
    assert.deepEqual(readdirSync(scratch), []);
  });
});
