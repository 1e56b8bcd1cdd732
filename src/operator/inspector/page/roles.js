//! The roles, why each runs where it does, and what would move after a change.

import { h } from './dom.js';
import {
  answer, arrows, badge, bar, button, card, count, filter, instancesOf, matching, paged, table, to,
} from './parts.js';
import { ask, placement, store } from './store.js';

const explain = () => ask('explanation', 'explain', { role: store.route.role }, placement);

export const roles = {
  title: 'Roles',
  open: () => store.route.role && explain(),
  draw: (state) => (store.route.role ? explanation() : [whatIf(state), list(state)]),
};

function list(state) {
  const isOff = (role) => Boolean(role.unplaced) || role.running.length !== role.wanted;
  const found = matching(state.roles, (role) => [role.name, role.kind, ...role.hosts.map((host) => host.node)]);
  const host = ({ node, state, shards }) =>
    h(state === 'running' ? 'span.chip' : 'span.chip.warn', node,
      shards && h('small', ` ${count(shards, 'shard')}`), state !== 'running' && h('small', ` ${state}`));
  return card(count(state.roles.length, 'role'), filter('Filter by role or node'),
    h('p.muted', 'Open a role to see why it runs where it does.'),
    table('roles', [...found].sort((a, b) => isOff(b) - isOff(a)), (role) => role.name, {
      Role: (role) => h('a', { href: to('roles', { role: role.entity ? `${role.name}/0` : role.name }) }, role.name),
      Kind: (role) => (role.entity ? `entities in ${count(role.shards, 'shard')}` : role.kind),
      Running: (role) => badge(`${role.running.length} of ${role.wanted}`, isOff(role) ? 'warn' : 'good'),
      Hosts: (role) => {
        const hosts = instancesOf(role);
        const more = hosts.length > 6 && `+${hosts.length - 6} more`;
        return h('div.chips', hosts.slice(0, 6).map(host), more, role.unplaced);
      },
    }));
}

function explanation() {
  const asked = (spec) => (spec.count === 'all' ? 'One instance on every node' : count(spec.count, 'instance'));
  const summary = ({ data }) =>
    `${asked(data.spec)} requested, ${data.wanted} can run, ${data.assigned} assigned. ` +
    `The members have ${data.converged ? '' : 'not yet '}converged on this placement.`;
  const draw = ({ data, reasons, held_back, text }) => {
    const busiest = Math.max(...data.candidates.map((one) => one.busy));
    return [
      held_back && h('p.banner.warn', `Blocked by the partition policy: ${held_back}.`),
      h('p.muted', 'Current hosts come first, then the other nodes in the order in which they would get the role.'),
      table('candidates', data.candidates.map((one, at) => ({ ...one, why: reasons[at] })), (one) => one.node, {
        Node: (one) => [one.node, ' ', one.placement && badge('host', 'good')],
        Reason: (one) => one.why,
        Roles: (one) => `${one.hosted} (fair share ${data.cap})`,
        'Weighted load': (one) => h('span.meter', bar(one.busy / busiest), one.busy),
        ...(data.spec.spread_over && { Zone: (one) => one.zone }),
      }),
      h('details', h('summary', 'As text, with fencing tokens'), h('pre', text)),
    ];
  };
  return [
    h('p', h('a', { href: to('roles') }, '← All roles')),
    card(`Why ${store.route.role} runs where it does`, button('Refresh', explain),
      answer('explanation', summary, draw)),
  ];
}

function whatIf(state) {
  const onsubmit = (event) => {
    event.preventDefault();
    const { role, instances, ...nodes } = Object.fromEntries(new FormData(event.target));
    const changes = Object.entries({ ...nodes, count: role && `${role}=${instances}` });
    ask('outcome', 'what-if', changes.filter(([, value]) => value), placement);
  };
  const field = (label, name, tag, attributes, ...children) =>
    h('div', h('label', { for: name }, label), h(tag, { id: name, name, ...attributes }, children));
  const option = (value) => h('option', { key: value, value }, value);
  const inView = state.members.filter((member) => member.in_view).map((member) => option(member.node));
  const summary = ({ length }) => (length ? `${count(length, 'instance')} would change.` : 'Nothing would move.');
  return card('What if…', h('span.muted', 'A dry run: the cluster is not changed.'),
    h('form.fields', { onsubmit, autocomplete: 'off' },
      field('A node is removed', 'without', 'select', {}, h('option', { value: '' }, 'none'), inView),
      field('A new node joins', 'with', 'input', { placeholder: 'node name' }),
      field('A role is scaled', 'role', 'input', { placeholder: 'role name', list: 'names' }),
      field('New instance count', 'instances', 'input',
        { pattern: '[0-9]+|all', title: 'a number, or all', value: 2, required: true }),
      h('button.primary', 'Show moves'),
      h('datalist', { id: 'names' },
        state.roles.filter((it) => !it.entity).slice(0, 200).map((it) => option(it.name)))),
    answer('outcome', summary, (moves) => moves.length > 0 && paged('moves', moves, 30, arrows)));
}
