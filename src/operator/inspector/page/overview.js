//! The first view: whether all is well, who hosts what, and what moved.

import { h } from './dom.js';
import {
  arrows, badge, bar, card, clock, condition, count, disk, empty, groupBy, instancesOf, number, paged, roleChip,
  timeline, to,
} from './parts.js';
import { store } from './store.js';

/** Maximum number of roles that are drawn in one member, and of the letters in their names. */
const CHIPS = 10;
const LETTERS = 140;
/** How long a role is marked after its move. */
const MOVED_MS = 60000;
/** Moves with one cause within this time are drawn together. */
const TOGETHER_MS = 3000;

export const overview = {
  title: 'Overview',
  draw(state) {
    const events = store.events.filter((event) => !['debug', 'trace'].includes(event.level)).slice(-7).reverse();
    return [
      figures(state),
      disk(state),
      card('Role placement', h('a', { href: to('members') }, 'All members'), hosts(state)),
      h('div.pair',
        card('Role moves', null, moves(state)),
        card('Recent events', h('a', { href: to('events') }, 'All events'), paged('events', events, 7, timeline))),
    ];
  },
};

function figures({ members, roles, tables, agreed, blocker, phase }) {
  const figure = (name, value, note, tone) =>
    h('div.card', { class: tone }, h('dt', name), h('dd.value', value), h('dd.muted', note));
  const unwell = [...groupBy(members, (member) => condition(member)[0])].filter(([word]) => word !== 'alive');
  const trouble = unwell.map(([word, all]) => `${all.length} ${word}`).join(', ');
  const inView = members.filter((member) => member.in_view).length;
  const short = roles.filter((role) => role.unplaced || role.running.length < role.wanted).length;
  return h('dl.figures',
    figure('Members in view', `${inView} of ${members.length}`, trouble || 'all alive', trouble ? 'warn' : 'good'),
    figure('Roles fully running', `${number(roles.length - short)} of ${number(roles.length)}`,
      short ? `${number(short)} with too few instances` : 'no missing instances', short ? 'warn' : 'good'),
    figure('Agreement', agreed ? 'Agreed' : 'Not agreed', blocker ?? `phase: ${phase}`, agreed ? 'good' : 'warn'),
    figure('Rows', number(tables.reduce((sum, table) => sum + table.rows, 0)), `in ${count(tables.length, 'table')}`));
}

function hosts(state) {
  const draw = memberBox(state);
  const rank = (member) => (condition(member)[1] !== 'good' ? 0 : member.is_self ? 1 : 2);
  // If not all members fit, those that need attention come first.
  const ordered = (members) => (members.length > 12 ? [...members].sort((a, b) => rank(a) - rank(b)) : members);
  const boxes = (what, members) => paged(what, ordered(members), 12, (shown) => h('ul.nodes', shown.map(draw)));
  if (!state.split) return boxes('members', state.members);

  const sideOf = (member) =>
    member.in_view ? 'here' : state.split.silent.includes(member.node) ? 'silent' : 'other';
  const { here = [], silent = [], other } = Object.fromEntries(groupBy(state.members, sideOf));
  const side = (title, what, members, tone) =>
    h('div.side', { role: 'group', 'aria-label': title, class: tone },
      h('p.caption', `${title}: ${count(members.length, 'member')}`), boxes(what, members));
  return [
    h('div.split',
      side('This side', 'members', here, 'good'),
      h('div.cut', badge('no contact', 'bad')),
      side('Other side', 'unreachable members', silent, 'bad')),
    other && boxes('other members', other),
  ];
}

function memberBox(state) {
  const instances = state.roles.flatMap((role) => instancesOf(role).map((host) => ({ ...host, role: role.name })));
  const hosted = groupBy(instances, (instance) => instance.node);
  const recent = state.moves.filter((it) => it.from && it.from !== it.to && state.at_ms - it.at_ms < MOVED_MS);
  const moved = new Set(recent.map((move) => `${move.to} ${move.role}`));
  const scores = new Map(state.load.map((load) => [load.node, load.score]));
  const highest = Math.max(...scores.values());
  const chip = ({ node, role, state, shards }) => {
    if (state !== 'running') return roleChip(role, state === 'failed' ? 'bad' : 'warn', state, shards);
    const [tone, note] = moved.has(`${node} ${role}`) ? ['accent', !shards && 'moved'] : [];
    return roleChip(role, tone, note, shards);
  };
  return (member) => {
    const { node, in_view } = member;
    const [roles, score] = [(in_view && hosted.get(node)) || [], scores.get(node)];
    let letters = 0;
    const shown = roles.slice(0, CHIPS).filter(({ role }) => (letters += role.length) <= LETTERS);
    const more = roles.length - shown.length;
    const facts = [member.is_self && 'this node', member.zone && `zone ${member.zone}`, member.address];
    return h('li.node', { key: member.replica, class: member.liveness },
      h('div.head', h('h3', node), badge(...condition(member))),
      h('p.muted', facts.filter(Boolean).join(' · ')),
      h('div.chips',
        shown.map(chip),
        more > 0 && h('a.chip', { href: to('roles', { filter: node }) }, `+${more} more`),
        roles.length === 0 && h('p.muted', member.why ?? 'No roles')),
      in_view && score != null && h('p.meter', 'Load', bar(score / highest), number(score)));
  };
}

function moves(state) {
  if (state.moves.length === 0) return empty('No role has moved since the inspector started.');
  return paged('moves', [...state.moves].reverse(), 6, (shown) => {
    const groups = [];
    for (const move of shown) {
      const group = groups.find(([first]) => first.why === move.why && first.at_ms - move.at_ms < TOGETHER_MS);
      if (group) group.push(move);
      else groups.push([move]);
    }
    return groups.map((group) => {
      const { at_ms, why } = group[0];
      return h('div.moved', { key: `${at_ms} ${why}` }, h('p', h('span.time', clock(at_ms)), ' ', why), arrows(group));
    });
  });
}
