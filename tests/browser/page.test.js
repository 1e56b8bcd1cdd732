//! The page of the inspector in Chromium, against real processes. CONTRIBUTING.md says how to run this.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';

import { checkLook, launch, layoutFaults, nextState, press, see, visit, withPage } from './browser.js';
import { long, startLarge } from './large.js';
import { TOKEN, noHosts, startCluster, startHosts, startNode, until } from './nodes.js';

const browser = await launch();
after(() => browser.close());

const NAMES = ['larry', 'gary', 'harry'];
const texts = (scope, selector) => scope.locator(selector).allTextContents();

/** Each opens a view on larry, and checks what it shows. */
const VIEWS = {
  async overview(page) {
    await see(page, '.value', '3 of 3');
    assert.deepEqual(await texts(page, '.node h3'), NAMES.toSorted());
    await see(page, '.node .chip', 'billing');
  },
  async members(page, [, gary]) {
    await visit(page, 'Members');
    await see(page, 'tr', new RegExp(`gary ${gary.address}alive.*zone=b`));
  },
  async roles(page) {
    await visit(page, 'Roles');
    await see(page, 'tr', /checkout.*2 of 2/);
    await page.getByLabel('A new node joins').fill('harry');
    await press(page, 'Show moves');
    await see(page, '.answer', 'harry is already in view');
    await page.getByLabel('A new node joins').clear();
    await page.getByLabel('A node is removed').selectOption('gary');
    await page.getByLabel('A role is scaled').fill('cache');
    await page.getByLabel('New instance count').fill('1');
    await press(page, 'Show moves');
    await see(page, '.arrows li', /From gary.* to [lh]arry/);
    await see(page, '.arrows li', /cache to stopped/);
  },
  async explain(page) {
    await page.locator('table a', { hasText: 'checkout' }).click();
    await see(page, '.answer', '2 instances requested');
    await see(page, 'tr', /gary hostalready hosts the role and keeps it/);
  },
  async tables(page) {
    await visit(page, 'Tables');
    await see(page, 'tr', /orders.*replicated9/);
  },
  async rows(page) {
    await page.getByRole('link', { name: 'orders' }).click();
    await see(page, 'tr', /gary\/1.*coffee/);
  },
  async application(page) {
    await visit(page, 'Application');
    await see(page, '.empty', 'This node uses none');
  },
  async load(page) {
    await visit(page, 'Load');
    await see(page, '.legend', /cpu.*queue.*roles/);
    await page.waitForFunction(() => document.querySelector('path.line').getBBox().height > 0);
    const [score, ...parts] = (await texts(page, '.node:first-child b')).map(Number);
    assert(Math.abs(parts.reduce((sum, part) => sum + part) - score) < 0.3, `${parts} do not add up to ${score}`);
  },
  async discovery(page) {
    await visit(page, 'Discovery');
    await see(page, '.chip', '127.0.0.1:9');
  },
  async events(page) {
    await visit(page, 'Events');
    await page.getByRole('searchbox').fill('joined');
    await see(page, '.timeline li', /harry.*joined/);
  },
  async doctor(page) {
    await visit(page, 'Doctor');
    const [response] = await Promise.all([page.waitForResponse(/api\/doctor/), press(page, 'Run the checks')]);
    await see(page, '.answer', /finding|No problem/);
    assert.equal(await page.locator('.finding').count(), (await response.json()).length);
  },
  async recorder(page) {
    await visit(page, 'Recorder');
    await see(page, '.timeline li', 'harry');
  },
};

test('every view shows the cluster, fits the screen and is accessible', async (t) => {
  const nodes = await startCluster(t, NAMES, (index) => (index ? {} : { settings: { PEERS: '127.0.0.1:9' } }));
  await withPage(browser, nodes[0].link, async (page) => {
    const shown = await page.waitForFunction(() => document.querySelector('.node') && performance.now());
    t.diagnostic(`first view after ${Math.round(await shown.jsonValue())} ms`);
    for (const [name, check] of Object.entries(VIEWS)) {
      await t.test(name, () => check(page, nodes).then(() => checkLook(page, name)));
    }
  }, /status of 400.*what-if/);
});

test('a kill is seen within a second, with the moves that it caused', async (t) => {
  const [larry, gary] = await startCluster(t, NAMES);
  await withPage(browser, larry.link, async (page) => {
    await see(page, '.value', '3 of 3');
    await page.evaluate(() => {
      const look = () => document.querySelector('.node.down') && (window.seenAt ??= Date.now());
      new MutationObserver(look).observe(document.body, { subtree: true, attributes: true, childList: true });
    });
    await nextState(page);
    const killedAt = Date.now();
    await gary.kill();
    await see(page, '.node.down h3', 'gary');
    const took = (await page.evaluate(() => window.seenAt)) - killedAt;
    t.diagnostic(`kill seen after ${took} ms`);
    assert(took < 1000, `it took ${took} ms`);
    await see(page, '.moved', /gary.*down.*From gary.* to [lh]arry/);
    assert.deepEqual(await texts(page, '.split, .banner'), []);
    await checkLook(page, 'kill');
    await visit(page, 'Events');
    await page.getByLabel('Only problems').check();
    await page.getByText(/harry.*joined/).waitFor({ state: 'detached' });
    await see(page, '.timeline li.bad', 'gary went down');
  });
});

test('a netsplit is shown as two sides until it heals', { skip: noHosts }, async (t) => {
  const { hosts, cut, heal } = await startHosts(t);
  const settings = { NET: '10.9.0.0/24', PORT: 4870, KEY_MODE: 'off', FOUNDING_MIN_NODES: 1 };
  const options = (index) => ({ host: hosts[index % 2], settings });
  const nodes = await startCluster(t, [...NAMES, 'mary'], options);
  await withPage(browser, nodes[0].link, async (page) => {
    await see(page, '.value', '4 of 4');
    cut();
    for (const node of nodes) await until(node, (state) => state.split?.silent.length === 2);
    await see(page, '[role=alert]', /Network partition.*2 members/);
    assert.deepEqual(await texts(page.getByLabel('This side'), 'h3'), ['harry', 'larry']);
    assert.deepEqual(await texts(page.getByLabel('Other side'), 'h3'), ['gary', 'mary']);
    await checkLook(page, 'split');
    heal();
    await see(page, '.value', '4 of 4');
    assert.deepEqual(await texts(page, '.split, .banner'), []);
  });
});

test('the page shows all keys of a member, and that a recording has ended', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'unisono-'));
  const KEYS = [1, 2].map(() => randomBytes(32).toString('base64')).join();
  const recorded = { RECORD: join(directory, 'run'), RECORD_MAX_BYTES: 4096 };
  const [larry] = await startCluster(t, ['larry', 'gary'], (at) => ({ settings: { KEYS, ...(!at && recorded) } }));
  t.after(() => rm(directory, { recursive: true }));
  const { keys } = await larry.get('state');
  await withPage(browser, larry.link, async (page) => {
    await visit(page, 'Members');
    await see(page, 'tr', new RegExp(`gary.*keys: ${keys[0]}, ${keys[1]}`));
    await checkLook(page, 'members-keys', { withAxe: false });
    await visit(page, 'Recorder');
    await see(page, '.banner', 'The recording has stopped: the file reached its size limit');
    await checkLook(page, 'recorder-ended');
  });
});

test('the page shows the data directory, its problems, and which tables are durable', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'unisono-<u>-'));
  await writeFile(join(directory, 'rows.redb'), 'not a database'.repeat(1000));
  const settings = (at) => ({ settings: at ? { STORAGE_DATA_DIR: directory } : {} });
  const [gary, larry] = await startCluster(t, ['gary', 'larry'], settings);
  t.after(() => rm(directory, { recursive: true }));
  await withPage(browser, larry.link, async (page) => {
    await see(page, '.disk', /Data directory .*unisono-<u>-.*iB/);
    await see(page, '.banner', /quarantined.*<u>.*damaged-1\.redb, because it is damaged/);
    assert.equal(await page.locator('u').count(), 0);
    await checkLook(page, 'disk');
    await visit(page, 'Tables');
    await see(page, 'tr', /orders.*replicated durable/);
    await checkLook(page, 'tables-durable');
  });
  await withPage(browser, gary.link, async (page) => {
    await see(page, '.banner', 'No data directory');
    await visit(page, 'Doctor');
    await press(page, 'Run the checks');
    await see(page, '.finding', /no data dir.*"orders"/);
  });
});

test('the token comes from the form or the link, and stays out of addresses', async (t) => {
  const { link } = await startNode(t, 'larry');
  await withPage(browser, link.origin, async (page) => {
    await page.getByLabel('Token').fill('wrong ✗');
    await press(page, 'Open');
    await see(page, '[role=alert]', 'rejected');
    assert.doesNotMatch(await page.content(), /larry/);
    await checkLook(page, 'token');
    await page.getByLabel('Token').fill(TOKEN);
    await press(page, 'Open');
    await see(page, 'h3', 'larry');
    await page.reload();
    await see(page, 'h3', 'larry');
    assert.doesNotMatch(page.url(), /token/);
  }, /401/);
  await withPage(browser, `${link}&view=members`, async (page) => {
    await see(page, 'th', 'larry');
    assert.doesNotMatch(page.url(), /token/);
  });
});

test('the page says when its node is unreachable, and reconnects', async (t) => {
  const larry = await startNode(t, 'larry');
  await withPage(browser, larry.link, async (page) => {
    await see(page, 'h3', 'larry');
    await larry.kill();
    await see(page, '[role=alert]', 'unreachable');
    await checkLook(page, 'unreachable');
    const gary = await startNode(t, 'gary', { at: larry.link.host });
    await see(page, 'h3', 'gary');
    assert.deepEqual(await texts(page, '.banner'), []);
    // A suspended process does not close its connections.
    gary.signal('SIGSTOP');
    await see(page, '[role=alert]', 'unreachable');
  }, /net::ERR_/);
});

test('the keyboard is enough, and updates keep focus, input and selection', async (t) => {
  const larry = await startNode(t, 'larry');
  await withPage(browser, larry.link, async (page) => {
    const focused = () => page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent);
    const tabTo = async (name, key = 'Tab') => {
      for (let left = 20; (await focused()) !== name; left--) {
        assert(left, `the keyboard does not reach ${name}`);
        await page.keyboard.press(key);
      }
      await page.keyboard.press('Enter');
    };
    await see(page, 'h3', 'larry');
    await tabTo('Roles');
    await see(page, 'h1:focus', 'Roles');
    await tabTo('Filter by role or node');
    await page.keyboard.type('ca');
    await startNode(t, 'gary', { peer: larry });
    await see(page, 'tr', /cache.*gary/);
    await page.keyboard.type('che');
    assert.equal(await page.inputValue(':focus'), 'cache');
    assert.deepEqual(await texts(page, 'tbody th'), ['cache']);
    await tabTo('cache');
    await see(page, 'h2', 'Why cache runs');

    await tabTo('Load', 'Shift+Tab');
    await page.locator('.x span:last-child').first().selectText();
    const selection = () => page.evaluate(() => String(getSelection()));
    const selected = await selection();
    assert.match(selected, /\d:\d/);
    await nextState(page);
    assert.equal(await selection(), selected);

    await Promise.all([page.waitForEvent('requestfailed'), tabTo('Pause', 'Shift+Tab')]);
    await see(page, 'button:focus', 'Resume');
    await page.keyboard.press('Enter');
    await nextState(page);
  });
});

test('100 members and 1,000 roles with long names fit, under a nested path', async (t) => {
  const larry = await startNode(t, 'larry', { settings: { PEERS: '127.0.0.1:9' } });
  const isFull = (state) => state.tables.length && state.discovery.length && state.roles[0]?.running.length;
  const { link, send } = await startLarge(t, larry, await until(larry, isFull));
  await withPage(browser, link, async (page) => {
    for (const view of ['Overview', 'Members', 'Tables', 'Application', 'Load', 'Discovery', 'Doctor', 'Roles']) {
      await visit(page, view);
      if (view === 'Doctor') {
        await press(page, 'Run the checks');
        await see(page, '.finding:first-child', 'error');
      }
      await see(page, 'main', '<u>');
      assert.equal(await page.locator('u').count(), 0);
      assert((await page.locator('*').count()) < 2000, `${view} draws too much`);
      await checkLook(page, `large-${view.toLowerCase()}`, { withAxe: view === 'Doctor' });
    }
    await press(page, 'More roles');
    await see(page, '.more', '100 of 1,000');
    await page.getByRole('searchbox').fill('role0999');
    await see(page, 'tbody tr:only-child', long('role', 999));
    const storage = { path: long('path', 0), bytes: 12e9, backlog: 1234567, lag_ms: 9e4, error: long('error', 0) };
    send({ storage });
    await visit(page, 'Overview');
    await see(page, '.banner.bad', `The disk is failing. New rows are only in memory. Reason: ${storage.error}`);
    await see(page, '.disk', /1.5.min behind.*1,234,567 changes pending/);
    assert.equal(await page.locator('u').count(), 0);
    await checkLook(page, 'large-disk', { withAxe: false });
    send({ ended: 'it has left' });
    await see(page, '[role=alert]', /is not running.*it has left/);
  });
});

test('the check of the layout finds each kind of fault', async (t) => {
  const page = await browser.newPage();
  t.after(() => page.close());
  for (const [style, fault] of [
    ['width: 200vw', /sideways/],
    ['width: 9px', /leaves/],
    ['height: 5px; overflow: hidden', /leaves/],
    ['height: 5px', /overlaps/],
    ['font-size: 9px', /tiny/],
    ['width: 20px; word-break: break-all', /squeezed/],
  ]) {
    await page.setContent(`<!doctype html><div style="${style}">something</div><div>else</div>`);
    assert.match(String(await page.evaluate(layoutFaults)), fault);
  }
});
