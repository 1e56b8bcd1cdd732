//! Commands of the `unisono` CLI, to copy into a POSIX shell.

import { escaped, h } from './dom.js';
import { store } from './store.js';

/**
 * One word for the shell. The page would show a control character as an escape, so such a word is written as bytes.
 * @param {string} word
 */
function quoted(word) {
  if (/^[\w@%+:,./-]+$/.test(word)) return word;
  if (escaped(word) === word) return `'${word.replaceAll("'", "'\\''")}'`;
  const byte = (/** @type {number} */ it) => `\\x${it.toString(16).padStart(2, '0')}`;
  const bytes = (/** @type {string} */ letter) => [...new TextEncoder().encode(letter)].map(byte).join('');
  return `$'${word.replace(/[^\w ",.:-]/gu, bytes)}'`;
}

/** @param {string[]} words The subcommand and its arguments. */
function line([name, ...rest]) {
  // The CLI has no TLS, so it cannot use the address of a proxy that has.
  const at = location.protocol === 'http:' ? `${location.origin}${location.pathname}`.replace(/\/$/, '') : 'HOST:PORT';
  const endOfOptions = rest.some((word) => word.startsWith('-')) ? ['--'] : [];
  return ['unisono', name, '--at', at, ...endOfOptions, ...rest].map(quoted).join(' ');
}

/** @param {Record<string, string[]>} all The words of each command, by its purpose. */
export function commands(all) {
  const { state, token } = /** @type {{ state: { allows_changes: boolean } | null, token: unknown }} */ (store);
  return h('div.commands',
    Object.entries(all).map(([purpose, words]) => [h('p.muted', `${purpose}:`), h('code', line(words))]),
    h('p.muted',
      Boolean(token) && 'The command reads the token from UNISONO_TOKEN. ',
      !state?.allows_changes && 'This inspector refuses changes until it is started with allow_changes.'));
}
