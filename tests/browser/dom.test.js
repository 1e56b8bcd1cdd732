//! The helper through which all text of the inspector's page passes.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, test } from 'node:test';

import { launch } from './browser.js';

const browser = await launch();
after(() => browser.close());

test('control and direction characters are shown as escapes, and other text as it is', async () => {
  const source = await readFile(new URL('../../src/operator/inspector/page/dom.js', import.meta.url), 'base64');
  const ordinary = 'שער م\u200cی 👩\u200d💻 \\u{202e} <b>';
  const name = `a\n\x1b\x9b\u202e\u2066\u2028${ordinary}`;
  const page = await browser.newPage();
  const shown = await page.evaluate(
    async ([source, name]) => {
      const { h, patch } = await import(`data:text/javascript;base64,${source}`);
      patch(document.body, [h('p', { title: name }, name), h('pre', name), h('option', { value: name })]);
      const [line, block, option] = document.body.children;
      return [line.textContent, line.getAttribute('title'), block.textContent, option.getAttribute('value')];
    },
    [source, name],
  );
  const rest = `\\u{1b}\\u{9b}\\u{202e}\\u{2066}\\u{2028}${ordinary}`;
  assert.deepEqual(shown, [`a\\n${rest}`, `a\\n${rest}`, `a\n${rest}`, name]);
});
