//! The rows of one table, a page at a time. The node searches and pages; this view holds only what it shows.

import { commands } from './commands.js';
import { h } from './dom.js';
import { badge, button, card, clock, count, fetched, number, span, table, to } from './parts.js';
import { keepFresh, send, set, store } from './store.js';

/**
 * @typedef {object} Entry A row. Key and value are JSON within a string, so that no number is rounded.
 * @property {string} key
 * @property {string} value
 * @property {boolean} is_key_encoded
 * @property {boolean} is_value_encoded
 * @property {string | null} problem
 * @property {number} left_out
 * @property {string} author
 * @property {number} at_ms
 * @property {number | null} expires_at_ms
 * @property {boolean} durable
 *
 * @typedef {object} Page An answer of the node.
 * @property {Entry[]} entries
 * @property {boolean} exact Whether the first key equals the search.
 * @property {number} keys
 * @property {number} searched
 * @property {string | null} next
 * @property {string | null} hint
 *
 * @typedef {object} Listing What is shown.
 * @property {string} search
 * @property {string[]} cursors Where each page up to this one begins, except the first.
 * @property {boolean} busy
 * @property {number} searched
 * @property {Page} [page]
 * @property {number} [at_ms] When the page was fetched.
 * @property {string} [error]
 *
 * @typedef {object} Local
 * @property {Listing} [listing]
 * @property {string | null} [changing] The key of the row whose commands are shown.
 * @property {ReturnType<typeof setTimeout>} [typing]
 */

const PAGE_ROWS = 50;
const TYPING_MS = 200;
/** A longer value is folded. */
const SHORT_CHARACTERS = 240;

const KEY_ORDER = new Intl.Collator('en', { numeric: true });

const local = () => /** @type {Local} */ (store.local);
const route = () => /** @type {{ table: string, search?: string }} */ (store.route);

/**
 * Reads one page. The node looks at a bounded number of keys for each request, so a search may take several.
 * @param {string} search
 * @param {string[]} cursors
 */
async function read(search, cursors) {
  const exists = (/** @type {{ tables: { name: string }[] }} */ { tables }) =>
    tables.some(({ name }) => name === route().table);
  // A cursor is valid only in the process that made it.
  keepFresh('listing', () => read(search, local().listing?.cursors ?? []), exists);
  const { page, at_ms } = local().listing ?? {};
  /** @type {Listing} */
  const listing = { search, cursors, busy: true, searched: 0, page, at_ms };
  set(store.local, { listing });
  /** @type {Entry[]} */
  const entries = [];
  for (let from = cursors.at(-1), pinned = 0; listing.busy; ) {
    const limit = PAGE_ROWS - entries.length;
    const parameters = { table: route().table, search, limit, text: true, ...(from && { from }) };
    /** @type {{ data?: Page, at_ms?: number, error?: string }} */
    const { data, at_ms, error } = await send('entries', parameters);
    if (local().listing !== listing) return;
    if (!data) return set(listing, { busy: false, page: undefined, error });
    if (data.exact) pinned = 1;
    // The node sorts each answer, so only rows of several answers need sorting here.
    const isJoined = entries.length > 0;
    entries.push(...data.entries);
    if (isJoined) entries.push(...entries.splice(pinned).sort((a, b) => KEY_ORDER.compare(a.key, b.key)));
    from = data.next ?? undefined;
    const busy = Boolean(from) && entries.length < PAGE_ROWS && (search !== '' || entries.length === 0);
    set(listing, { busy, searched: listing.searched + data.searched, page: { ...data, entries }, at_ms });
  }
}

export const openRows = () => read(route().search ?? '', []);

/** @param {{ target: HTMLInputElement }} event */
function onSearch({ target }) {
  const own = local();
  clearTimeout(own.typing);
  own.typing = setTimeout(() => own === local() && read(target.value.trim(), []), TYPING_MS);
}

/**
 * Escaped bytes are faint, so that the text between them stands out.
 * @param {string} text
 * @param {boolean} isEncoded
 */
function code(text, isEncoded) {
  const parts = isEncoded ? text.split(/((?:\\x\w\w)+)/) : [text];
  return h('code', parts.map((part, at) => (at % 2 ? h('span.muted', part) : part)));
}

/**
 * @param {string} text
 * @param {boolean} isEncoded
 */
export function folded(text, isEncoded) {
  if (text.length <= SHORT_CHARACTERS) return code(text, isEncoded);
  const start = [...text.slice(0, SHORT_CHARACTERS)].slice(0, SHORT_CHARACTERS / 2).join('');
  return [code(`${start}…`, isEncoded), h('details', h('summary', 'Show more'), code(text, isEncoded))];
}

/**
 * The commands for one row. `set` replaces the whole value, so it gets no value of which a part is missing.
 * @param {Entry} entry
 */
function change({ key, value, is_value_encoded: isEncoded, problem, left_out: leftOut }) {
  const isOpen = local().changing === key;
  const onclick = () => set(store.local, { changing: isOpen ? null : key });
  const whole = isEncoded || problem || leftOut > 0 ? 'VALUE' : value;
  return [
    h('p', h('button.link', { type: 'button', 'aria-expanded': String(isOpen), onclick }, 'Change or remove')),
    isOpen && commands({ Change: ['set', route().table, key, whole], Remove: ['remove', route().table, key] }),
  ];
}

/** @param {Entry[]} entries */
function list(entries) {
  const now = /** @type {{ state: { at_ms: number } | null }} */ (store).state?.at_ms ?? 0;
  /** @type {Record<string, (entry: Entry) => unknown>} */
  const columns = {
    Key: (it) => folded(it.key, it.is_key_encoded),
    Value: (it) => [
      folded(it.value, it.is_value_encoded),
      it.left_out > 0 && h('p.muted', `and ${count(it.left_out, 'more element')}`),
      it.problem && h('p.muted', badge('failed to deserialize', 'warn'), ' ', it.problem),
      !it.is_key_encoded && change(it),
    ],
    Author: (it) => it.author,
    Written: (it) => clock(it.at_ms),
    Expires: ({ expires_at_ms: end }) => (end === null ? 'never' : end > now ? `in ${span(end - now)}` : 'expired'),
  };
  return h('div.entries', table('rows', entries, (/** @type {Entry} */ it) => it.key, columns));
}

/** @param {Listing} listing */
function summary({ search, cursors, busy, searched, page, error }) {
  if (error) return `Failed: ${error}`;
  if (!page || (busy && searched === 0)) return 'Loading…';
  if (busy) return `Searching: ${number(searched)} of ${count(page.keys, 'key')}…`;
  const place = cursors.length > 0 || page.next ? `Page ${cursors.length + 1}: ` : '';
  const shown = `${place}${number(page.entries.length)} of ${count(page.keys, 'row')}`;
  return search ? `${shown}, with “${search}” in the key.` : `${shown}.`;
}

/**
 * The buttons stay in place when they cannot be used, so that they keep the focus.
 * @param {Listing} listing
 */
function pager({ search, cursors, busy, page }) {
  if (cursors.length === 0 && !page?.next) return null;
  const step = (/** @type {string} */ text, /** @type {string[] | null} */ target) => {
    const onclick = () => target && !busy && read(search, target);
    return h('button', { type: 'button', 'aria-disabled': !target && 'true', onclick }, text);
  };
  return h('p.more',
    step('Previous', cursors.length > 0 ? cursors.slice(0, -1) : null),
    step('Next', page?.next ? [...cursors, page.next] : null),
    h('span.muted', 'Rows are sorted within each page.'));
}

export function drawRows() {
  const listing = local().listing ?? { search: '', cursors: [], busy: true, searched: 0 };
  const { page, busy, error } = listing;
  const label = 'Search keys';
  const field = { type: 'search', 'aria-label': label, placeholder: label, value: route().search, oninput: onSearch };
  return [
    h('p', h('a', { href: to('tables') }, '← All tables')),
    card([`Rows of ${route().table} `, page?.entries[0]?.durable && badge('durable', 'accent')],
      [h('input', field), button('Refresh', () => read(listing.search, listing.cursors))],
      h('p.answer', { role: 'status', class: error && 'bad' }, summary(listing)),
      page && fetched(listing.at_ms),
      page?.hint && h('p.banner.accent',
        `Here ${page.hint}.`.split('`').map((part, at) => (at % 2 ? h('code', part) : part))),
      pager(listing),
      page && (page.entries.length > 0 || !busy) && list(page.entries)),
  ];
}
