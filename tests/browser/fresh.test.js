//! The page of the inspector shows nothing as live that is over: after a restart, a kill or a freeze.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { checkLook, launch, press, see, withPage } from './browser.js';
import { startCluster, startNode, until } from './nodes.js';

/** @typedef {import('playwright-core').Page} Page */

const browser = await launch();
after(() => browser.close());

/**
 * The address of each panel, a part of it, and the text there that names its node.
 * @type {[string, string, (node: string) => RegExp][]}
 */
const PANELS = [
  ['view=recorder', '.timeline', (node) => new RegExp(`converged: ${node}`)],
  ['view=application&type=cart', '[aria-label="busiest entities"]', (node) => new RegExp(`"user 0"${node}`)],
  ['view=application&type=cart&key=busy', '.facts', (node) => new RegExp(`Node${node}`)],
  ['view=tables&table=notes', 'tbody', (node) => new RegExp(`city.*${node}`)],
  ['view=roles&role=billing', 'tbody', (node) => new RegExp(`${node} host`)],
];

test('every panel is fetched again when another process answers', async (t) => {
  const options = { articles: [1, 1] };
  let node = await startNode(t, 'node0', /** @type {any} */ (options));
  const { link } = node;
  let starts = 0;
  const restart = async (/** @type {Page} */ page) => {
    await node.kill();
    await see(page, '[role=alert]', 'unreachable');
    node = await startNode(t, `node${++starts}`, /** @type {any} */ ({ ...options, at: link.host }));
    await see(page, 'header', new RegExp(`seen from ${node.name}live`));
  };
  for (const [address, selector, text] of PANELS) {
    await t.test(address, async () => {
      await until(node, (/** @type {object} */ state) => JSON.stringify(state).includes('"orders"'));
      await withPage(browser, `${link}&${address}`, async (/** @type {Page} */ page) => {
        const former = node.name;
        await see(page, selector, text(former));
        await restart(page);
        assert.doesNotMatch(await page.locator('main').innerText(), new RegExp(former));
        // The new process may not have written its rows and called its entities yet.
        await see(page, '.fetched', 'Fetched at');
        await see(page, 'main', new RegExp(`${node.name}|of 0 rows|entit(y is|ies are) running`));
      }, /net::ERR_|status of (400|404|503)/);
    });
  }
  await t.test('the doctor', () => withPage(browser, `${link}&view=doctor`, async (/** @type {Page} */ page) => {
    await press(page, 'Run the checks');
    await see(page, '.answer', /finding|No problem/);
    await Promise.all([page.waitForResponse(/api\/doctor/), restart(page)]);
    await see(page, '.fetched', 'Fetched at');
  }, /net::ERR_/));
});

test('an explanation follows its role to another host', async (t) => {
  const [larry, gary] = await startCluster(t, ['larry', 'gary', 'harry']);
  await withPage(browser, `${larry.link}&view=roles&role=cache`, async (/** @type {Page} */ page) => {
    await see(page, 'tr', 'gary host');
    await gary.kill();
    await see(page, 'tr', 'harry host');
    assert.doesNotMatch(await page.locator('tbody').innerText(), /gary host/);
    await see(page, '.fetched', /Fetched at \d\d:\d\d:\d\d/);
    await checkLook(page, 'explain-followed');
  });
});

test('the list of dead-lettered jobs follows their count', async (t) => {
  const larry = await startNode(t, 'larry', /** @type {any} */ ({ articles: 1 }));
  await withPage(browser, `${larry.link}&view=application`, async (/** @type {Page} */ page) => {
    await press(page, 'List');
    await see(page, '.answer', '1 job.');
    await larry.post('discard-job?queue=mails&id=%20ann%20');
    await see(page, '.answer', '0 jobs.');
  });
});

test('a selection does not keep a dead member alive', async (t) => {
  const [larry, gary, harry] = await startCluster(t, ['larry', 'gary', 'harry']);
  await withPage(browser, larry.link, async (/** @type {Page} */ page) => {
    const card = (/** @type {string} */ name) => page.locator('.node', { has: page.getByRole('heading', { name }) });
    await card('gary').selectText();
    await gary.kill();
    await see(card('gary'), '.badge', 'down');
    await card('harry').locator('.badge').selectText();
    await harry.kill();
    await see(card('harry'), '.badge', 'down');
    await see(page, '.value', '1 of');
    await page.locator('.value').first().selectText();
    await startNode(t, 'mary', /** @type {any} */ ({ peer: larry }));
    await see(page, '.value[data-outdated]', '1 of');
    await page.evaluate(() => getSelection()?.empty());
    await see(page, '.value:not([data-outdated])', '2 of');
  });
});

test('the load chart has a gap while its node was dead or frozen', async (t) => {
  const first = await startNode(t, 'larry');
  await withPage(browser, `${first.link}&view=load`, async (/** @type {Page} */ page) => {
    /** Waits until the line has at least this many pieces. */
    const pieces = (/** @type {number} */ least) => page.waitForFunction(
      (least) => (document.querySelector('path.line')?.getAttribute('d')?.match(/M/g)?.length ?? 0) >= least, least);
    await pieces(1);
    await first.kill();
    await see(page, '[role=alert]', 'unreachable');
    const second = await startNode(t, 'larry', /** @type {any} */ ({ at: first.link.host }));
    await pieces(2);
    const hasSample = (/** @type {{ load: object[] }[]} */ all) => all.some(({ load }) => load.length > 0);
    await until({ get: () => second.get('load/history') }, hasSample);
    second.signal('SIGSTOP');
    await see(page, 'header .badge', /delayed|unreachable/);
    await see(page, '[role=alert]', 'unreachable');
    second.signal('SIGCONT');
    await pieces(3);
    await checkLook(page, 'load-gaps', { withAxe: false });
    // The node's own history has the freeze too.
    await page.reload();
    await pieces(2);
  }, /net::ERR_/);
});
