//! One entity type with its stuck and its busiest entities, and one entity. The hosts rank them, so any number will do.

import { commands } from './commands.js';
import { h } from './dom.js';
import { answer, badge, button, card, clock, count, number, span, table, to } from './parts.js';
import { folded } from './rows.js';
import { ask, placement, store } from './store.js';

/**
 * @typedef {object} Activity
 * @property {string} state
 * @property {number | null} busy_ms
 * @property {number} waiting
 * @property {number} calls_per_minute
 *
 * @typedef {Activity & { key: string, node: string }} Notable
 *
 * @typedef {{ key: string, error: string }} Failing
 *
 * @typedef {object} TypeReport
 * @property {number} entities
 * @property {Notable[]} stuck
 * @property {Notable[]} busiest
 * @property {Failing[]} failing
 * @property {{ node: string, error: string }[]} silent
 *
 * @typedef {object} Saved
 * @property {string | null} state
 * @property {boolean} is_hidden
 * @property {number | null} alarm_at_ms
 * @property {number} outbox
 * @property {string | null} error
 * @property {number} conflicts
 * @property {string[]} kept
 *
 * @typedef {object} EntityReport
 * @property {string} key
 * @property {string} shard
 * @property {string | null} node
 * @property {string | null} problem
 * @property {Activity | null} activity
 * @property {Saved | null} saved
 */

/** As the hosts count an entity as stuck. */
const STUCK_MS = 3000;

const route = () => /** @type {{ type: string, key?: string }} */ (store.route);
const showsRows = () => /** @type {{ state: { shows_rows: boolean } | null }} */ (store).state?.shows_rows;

export function openEntities() {
  const { type, key } = route();
  if (key !== undefined) ask('entity', 'entity', { type, key }, placement);
  else if (showsRows()) ask('type', 'entity-type', { type }, placement);
}

/** @param {Activity} activity */
function state({ state, busy_ms: busy }) {
  const words = state.replaceAll('_', ' ');
  return busy === null ? badge(words) : badge(`${words} for ${span(busy)}`, busy >= STUCK_MS ? 'warn' : 'good');
}

/** @param {{ key: string }} entity */
const keyLink = ({ key }) => h('a', { href: to('application', { type: route().type, key }) }, h('code', key));

/** @param {Failing[]} entities */
function failing(entities) {
  const columns = { Key: keyLink, 'Last error': (/** @type {Failing} */ it) => it.error };
  return card('Failing entities', null,
    h('p.muted', 'Up to ten entities whose alarm or outbox is failing and being retried.'),
    table('failing entities', entities, (/** @type {Failing} */ it) => it.key, columns));
}

/**
 * @param {string} title
 * @param {string} note
 * @param {Notable[]} entities
 */
function notable(title, note, entities) {
  /** @type {Record<string, (entity: Notable) => unknown>} */
  const columns = {
    Key: keyLink,
    Node: (it) => it.node,
    State: state,
    Queued: (it) => number(it.waiting),
    'Calls per minute': (it) => number(it.calls_per_minute),
  };
  const keyOf = (/** @type {Notable} */ it) => `${it.node} ${it.key}`;
  return card(title, null, h('p.muted', note), table(title.toLowerCase(), entities, keyOf, columns));
}

function keyForm() {
  const onsubmit = (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    location.hash = to('application', { type: route().type, key: new FormData(event.target).get('key') });
  };
  return h('form.fields.login', { onsubmit, autocomplete: 'off' },
    h('div', h('label', { for: 'key' }, 'Entity key'), h('input', { id: 'key', name: 'key', required: true })),
    h('button.primary', 'Show'));
}

function drawType() {
  const report = /** @type {{ type?: { data?: TypeReport } }} */ (store.local).type?.data;
  const summary = (/** @type {TypeReport} */ { entities }) =>
    `${number(entities)} ${entities === 1 ? 'entity is running' : 'entities are running'}.`;
  const silent = (/** @type {TypeReport} */ it) =>
    it.silent.map(({ node, error }) => h('p.banner.bad', h('b', `${node} is not responding:`), ` ${error}`));
  return [
    h('p', h('a', { href: to('application') }, '← Application')),
    card(`Entities of ${route().type}`, showsRows() && button('Refresh', openEntities),
      showsRows() ? answer('type', summary, silent) : h('p.muted', 'This inspector does not list keys.'), keyForm()),
    report && report.failing.length > 0 && failing(report.failing),
    report && notable('Stuck entities', 'Up to ten that have spent 3 s or more starting or in one call.', report.stuck),
    report && notable('Busiest entities', 'The top ten by calls in the last minute.', report.busiest),
  ];
}

/** @param {Saved} saved */
function savedFacts({ state, is_hidden: isHidden, alarm_at_ms: alarm, outbox, error, conflicts, kept }) {
  const keptTable = to('tables', { table: `entity:${route().type}/kept`, search: kept[0] });
  return {
    'Saved state': isHidden ? 'not shown by this inspector' : state === null ? 'none' : folded(state, false),
    Alarm: alarm === null ? 'none' : clock(alarm),
    Outbox: count(outbox, 'job'),
    ...(error && { 'Last error': error }),
    Conflicts: [
      conflicts + kept.length === 0 && 'none',
      conflicts > 0 && [badge(`${number(conflicts)} unresolved`, 'warn'), ' '],
      kept.length > 0 && h('a', { href: keptTable }, count(kept.length, 'conflicting version')),
    ],
  };
}

/** @param {EntityReport} report */
function facts({ key, shard, node, problem, activity, saved }) {
  const all = {
    Shard: h('a', { href: to('roles', { role: shard }) }, shard),
    Node: node ?? 'none',
    State: activity ? state(activity) : problem ? 'unknown' : 'not running; the next call starts it',
    ...(activity && {
      Queued: count(activity.waiting, 'message'),
      Calls: `${number(activity.calls_per_minute)} in the last minute`,
    }),
    ...(saved && savedFacts(saved)),
  };
  return [
    problem && h('p.banner.bad', problem),
    h('dl.facts', Object.entries(all).map(([name, value]) => [h('dt', name), h('dd', value)])),
    activity && commands({ 'Stop it, even if it hangs': ['end-entity', route().type, key] }),
  ];
}

export function drawEntities() {
  const { type, key } = route();
  if (key === undefined) return drawType();
  return [
    h('p', h('a', { href: to('application', { type }) }, `← Entities of ${type}`)),
    card(`${type} ${key}`, button('Refresh', openEntities), answer('entity', () => '', facts)),
  ];
}
