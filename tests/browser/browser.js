//! Chromium, and the checks that every view must pass.
//!
//! Three variables take absolute paths of directories: `UNISONO_EXAMPLES` is where the examples were built,
//! `UNISONO_SCREENSHOTS` gets pictures of all views, and `UNISONO_PAGE` replaces the scripts and styles without a new
//! build. `UNISONO_PARKING_LOT` is the path of that program, if it is not among the examples. `UNISONO_ROWS=1000000`
//! sets the size of the table that `rows.test.js` searches.
// @ts-nocheck: it has no type annotations, and checked files import it.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';

import axe from 'axe-core';
import { chromium } from 'playwright-core';

const { PATH, UNISONO_PAGE, UNISONO_SCREENSHOTS } = process.env;

export function launch() {
  const names = ['chromium', 'chromium-browser'];
  const executablePath = PATH.split(delimiter).flatMap((at) => names.map((name) => join(at, name))).find(existsSync);
  assert(executablePath, 'there is no chromium in PATH; install it');
  const off = ['gpu', 'quic', 'background-networking', 'component-update', 'sync', 'lcd-text'];
  return chromium.launch({ executablePath, args: off.map((name) => `--disable-${name}`) });
}

/**
 * Runs `body` with a page at `link`. Fails if the page asks for anything that is not below its own address, or logs an
 * error that does not match `expected`.
 */
export async function withPage(browser, link, body, expected = /^$/) {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  const [faults, base] = [[], new URL('.', link).href];
  page.on('pageerror', (error) => faults.push(error.stack));
  page.on('console', (line) => {
    const text = `${line.text()} at ${line.location().url}`;
    if (line.type() === 'error' && !expected.test(text)) faults.push(text);
  });
  page.on('request', (request) => request.url().startsWith(base) || faults.push(`asked for ${request.url()}`));
  if (UNISONO_PAGE) {
    await page.route(/\.(js|css)$/, (it) => it.fulfill({ path: join(UNISONO_PAGE, basename(it.request().url())) }));
  }
  try {
    await page.goto(String(link));
    await body(page);
  } finally {
    await page.close();
    assert.deepEqual(faults, []);
  }
}

export const see = (scope, selector, hasText) => scope.locator(selector, { hasText }).first().waitFor();
export const press = (page, name) => page.getByRole('button', { name }).click();

export async function visit(page, view) {
  await page.locator('nav a', { hasText: view }).click();
  await see(page, 'h1', view);
}

/** Waits until the page has drawn a later state. */
export async function nextState(page) {
  const before = await page.textContent('footer');
  await page.locator('footer', { hasNotText: before }).waitFor();
}

/** Runs in the page. Finds text that leaves one of its boxes, overlaps other text, is tiny, or is squeezed. */
export function layoutFaults() {
  const { scrollWidth, clientWidth } = document.documentElement;
  const faults = scrollWidth > clientWidth ? ['the page scrolls sideways'] : [];
  const [texts, range, seen] = [document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), new Range(), []];
  const common = (a, b, from, to) => Math.min(a[to], b[to]) - Math.max(a[from], b[from]);
  for (let text; (text = texts.nextNode()); ) {
    const parent = text.parentElement;
    if (!text.data.trim() || !parent.checkVisibility() || parent.closest('.unseen, .skip, select, noscript')) continue;
    const fault = (what) => faults.push(`"${text.data}" ${what}`);
    range.selectNode(text);
    const [whole, lines] = [range.getBoundingClientRect(), [...range.getClientRects()]];
    // A log scrolls, so its older lines may be out of sight.
    if (whole.bottom > (parent.closest('[role=log]')?.getBoundingClientRect().bottom ?? Infinity)) continue;
    if (parseFloat(getComputedStyle(parent).fontSize) < 12) fault('is tiny');
    if (lines.length > 2 && text.length / lines.length < 4) fault('is squeezed');
    for (let box = parent; box; box = box.parentElement) {
      const edges = box.getBoundingClientRect();
      const isCut = getComputedStyle(box).overflowY !== 'visible' && whole.bottom > edges.bottom + 1;
      if (isCut || common(whole, edges, 'left', 'right') < whole.width - 1) fault(`leaves its ${box.localName}`);
    }
    const overlap = (a, b) => common(a, b, 'top', 'bottom') > 3 && common(a, b, 'left', 'right') > 1;
    if (lines.some((line) => seen.some((other) => overlap(line, other)))) fault('overlaps other text');
    seen.push(...lines);
  }
  return faults;
}

/** Checks the layout at three widths, light and dark. axe is slow, so it runs once narrow and dark, once wide. */
export async function checkLook(page, name, { withAxe = true } = {}) {
  if (withAxe && !(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe.source);
  for (const width of [360, 768, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme });
      const at = `${name}-${width}-${colorScheme}`;
      if (UNISONO_SCREENSHOTS) await page.screenshot({ path: join(UNISONO_SCREENSHOTS, `${at}.png`), fullPage: true });
      assert.deepEqual({ at, faults: await page.evaluate(layoutFaults) }, { at, faults: [] });
      if (!withAxe || !/360-dark|1440-light/.test(at)) continue;
      const faults = await page.evaluate(async () => {
        const { violations } = await window.axe.run({ resultTypes: ['violations'], preload: false });
        return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}: ${nodes[0].failureSummary}`);
      });
      assert.deepEqual({ at, faults }, { at, faults: [] });
    }
  }
}
