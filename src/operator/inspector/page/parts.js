//! The pieces that several views are made of.
// @ts-nocheck: it has no type annotations, and checked files import it.

import { h } from './dom.js';
import { set, store } from './store.js';

const CLOCK = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const NUMBER = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

export const number = (value) => (value >= 1e9 ? value.toExponential(1) : NUMBER.format(value));
export const count = (value, word) => `${number(value)} ${word}${value === 1 ? '' : 's'}`;
export const to = (view, parameters) => `#${new URLSearchParams({ view, ...parameters })}`;
export const badge = (text, tone) => h('span.badge', { class: tone }, text);
export const empty = (...text) => h('p.empty', text);
export const button = (text, onclick) => h('button', { type: 'button', onclick }, text);
export const bar = (share) => h('span.bar', h('span', { style: `width: ${(100 * share || 0).toFixed(1)}%` }));
/** An entity type is no role that could be explained, so it leads to its line in the list. */
export function roleChip(role, tone, note, shards) {
  const href = to('roles', shards ? { filter: role } : { role });
  const notes = [shards && count(shards, 'shard'), note].filter(Boolean).join(' ');
  return h('a.chip', { key: shards ? `${role} ${note}` : role, class: tone, href }, role,
    notes !== '' && h('small', ` ${notes}`));
}

/** The instances of a role. The shards of an entity type with the same node and state are one, with their number. */
export const instancesOf = ({ entity, hosts }) => !entity ? hosts :
  [...groupBy(hosts, ({ node, state }) => `${node} ${state}`).values()]
    .map((all) => ({ ...all[0], shards: all.length }))
    .sort((a, b) => a.node.localeCompare(b.node));

/** Local time, with the day unless it is today. */
export function clock(ms) {
  const isToday = new Date(ms).toDateString() === new Date().toDateString();
  return isToday ? CLOCK.format(ms) : `${DAY.format(ms)} ${CLOCK.format(ms)}`;
}

export function span(ms) {
  if (ms == null) return null;
  const units = [[86400e3, 'd'], [3600e3, 'h'], [60e3, 'min'], [1e3, 's']];
  const [size, unit] = units.find(([size]) => Math.abs(ms) >= size) ?? [1, 'ms'];
  return `${number(ms / size)}\u00a0${unit}`;
}

export function bytes(size) {
  const power = Math.min(3, Math.floor(Math.log2(size || 1) / 10));
  return `${number(size / 1024 ** power)}\u00a0${['B', 'KiB', 'MiB', 'GiB'][power]}`;
}

export function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
}

/** One word for the state of a member, and its colour. */
export function condition(member) {
  if (member.liveness !== 'alive') return [member.liveness, member.liveness === 'down' ? 'bad' : 'warn'];
  if (member.health && member.health !== 'well') return [member.health, 'warn'];
  if (member.in_view && member.cordoned) return ['cordoned', 'warn'];
  return member.in_view ? ['alive', 'good'] : ['not in view', 'warn'];
}

export const card = (title, action, ...body) =>
  h('section.card', h('div.head', h('h2', title), action), body);

/** The field for the text that `matching` looks for. */
export function filter(label) {
  const oninput = (event) => set(store.local, { filter: event.target.value });
  return h('input', { type: 'search', 'aria-label': label, placeholder: label, value: store.route.filter, oninput });
}

export function matching(items, wordsOf) {
  const text = (store.local.filter ?? store.route.filter ?? '').trim().toLowerCase();
  return text ? items.filter((item) => wordsOf(item).join(' ').toLowerCase().includes(text)) : items;
}

/** Draws the first `size` items, and a button for more. `what` names them, and is unique in its view. */
export function paged(what, items, size, draw) {
  if (items.length === 0) return empty(`No ${what} to show.`);
  const shown = store.local[`shown ${what}`] ?? size;
  const more = button(`More ${what}`, () => set(store.local, { [`shown ${what}`]: shown * 2 }));
  const rest = items.length > shown && h('p.more', more, `${number(shown)} of ${number(items.length)} shown`);
  return [draw(items.slice(0, shown)), rest];
}

/** `columns` maps each heading to the function for its cells. On a narrow screen each row becomes a block. */
export function table(what, items, keyOf, columns) {
  const all = Object.entries(columns);
  const cell = (item, [label, draw], index) =>
    index === 0 ? h('th', { scope: 'row' }, draw(item)) : h('td', { 'data-label': label }, draw(item) ?? '–');
  const row = (item) => h('tr', { key: keyOf(item) }, all.map((column, index) => cell(item, column, index)));
  return paged(what, items, 50, (shown) =>
    h('table', { 'aria-label': what, class: all.length > 6 && 'wide' },
      h('thead', h('tr', all.map(([label]) => h('th', { scope: 'col' }, label)))),
      h('tbody', shown.map(row))));
}

export const fetched = (at_ms) => h('p.muted.fetched', `Fetched at ${clock(at_ms)}.`);

/** What `ask` got, and when. A screen reader hears the summary. Without `draw`, there is only the summary. */
export function answer(name, summary, draw, waiting = 'Loading…') {
  const { busy, isQuiet, data, at_ms, error } = store.local[name] ?? {};
  const text = busy && !(isQuiet && data) ? waiting : error ? `Failed: ${error}` : data && summary(data);
  const status = h('p.answer', { role: 'status', class: error && 'bad' }, text);
  return [status, data && draw && [fetched(at_ms), draw(data)]];
}

/** One word for an event that needs attention, or nothing. */
export const trouble = ({ level, data }) =>
  data?.event === 'down' ? 'down' : { warn: 'warning', error: 'error' }[level];

/** Entries are `{ id, at_ms, text, level?, cause? }`, newest first. Equal ones in a row share a line. */
export function timeline(entries) {
  const runs = [];
  for (const it of entries) {
    const [newest] = runs.at(-1) ?? [];
    if (newest?.text === it.text && newest.cause === it.cause) runs.at(-1).push(it);
    else runs.push([it]);
  }
  const entry = (run) => {
    const [{ at_ms, text, cause, ...event }, oldest] = [run[0], run.at(-1)];
    const word = trouble(event);
    const tone = word && (word === 'warning' ? 'warn' : 'bad');
    return h('li', { key: `${oldest.id} ${oldest.at_ms}`, class: tone },
      h('span.time', `${clock(at_ms)}.${String(at_ms % 1000).padStart(3, '0')}`),
      h('div', tone && [badge(word, tone), ' '], text, cause && h('p.muted', `Cause: ${cause}`),
        run.length > 1 && h('p.muted', `${count(run.length, 'time')} since ${clock(oldest.at_ms)}`)));
  };
  return h('ol.timeline', runs.map(entry));
}

/** An arrow for each pair of nodes, with the roles that go along it. */
export function arrows(moves) {
  const end = (node, otherwise) => h('span.end', { class: !node && 'none' }, node ?? otherwise);
  const arrow = ([key, all]) =>
    h('li', { key },
      h('span.unseen', 'From '), end(all[0].from, 'new'),
      h('span.arrow', [...groupBy(all, (move) => move.role)].map(([role, moves]) =>
        roleChip(role, undefined, undefined, moves.reduce((sum, move) => sum + (move.shards ?? 0), 0)))),
      h('span.unseen', ' to '), end(all[0].to, 'stopped'));
  return h('ul.arrows', [...groupBy(moves, (move) => `${move.from ?? ''} ${move.to ?? ''}`)].map(arrow));
}

/** The data directory of this node in one line, and what is wrong with it. */
export function disk({ storage, tables }) {
  const banner = (tone, title, ...text) => h('p.banner', { key: title, class: tone }, h('b', title), ' ', text);
  if (!storage) {
    const text = 'This node holds durable tables only in memory.';
    return tables.some((it) => it.durable) && banner('warn', 'No data directory.', text);
  }
  const { path, bytes: size, lag_ms, backlog, error, set_aside } = storage;
  const lag = lag_ms > 0 ? `${span(lag_ms)} behind` : 'up to date';
  return [
    error && banner('bad', 'The disk is failing.', `New rows are only in memory. Reason: ${error}`),
    set_aside && banner('warn', 'A data file was quarantined.', 'The file is now ', h('code', set_aside.path),
      `, because ${set_aside.why}.`),
    h('p.muted.disk', 'Data directory ', h('code', path), ` · ${bytes(size)} · ${lag}`,
      backlog > 0 && ` · ${count(backlog, 'change')} pending`),
  ];
}
