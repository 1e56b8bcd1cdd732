//! The views that are lists: members, tables, the application, discovery, events, the doctor and the recorder.

import { commands } from './commands.js';
import { escaped, h } from './dom.js';
import { drawEntities, openEntities } from './entities.js';
import {
  answer, badge, bar, button, bytes, card, clock, condition, count, disk, empty, filter, matching, number, paged, span,
  table, timeline, to, trouble,
} from './parts.js';
import { drawRows, openRows } from './rows.js';
import { ask, send, set, store } from './store.js';

const chips = (texts) => (texts.length ? h('div.chips', texts.map((text) => h('span.chip', text))) : null);
const labels = (member) => Object.entries(member.labels).map((label) => label.join('='));
const protection = ({ protection: it }) => (it?.sealed ? `key ${it.sealed}` : it?.replaceAll('_', ' '));

export const members = {
  title: 'Members',
  draw(state) {
    const found = matching(state.members, (it) => [it.node, it.address, condition(it)[0], ...labels(it)]);
    const measured = (name) => (it) => (it.is_self || it.liveness === 'down' ? null : span(it[name]));
    const list = card(count(state.members.length, 'member'), filter('Filter members'),
      table('members', found, (it) => it.replica, {
        Node: (it) => [it.node, ' ', it.is_self && badge('this node', 'accent'), h('p.muted', it.address)],
        State: (it) => [badge(...condition(it)), it.why && h('p.muted.why', it.why)],
        Since: (it) => clock(it.since_ms),
        'Round-trip time': measured('round_trip_ms'),
        'Clock offset': measured('clock_offset_ms'),
        'Replication lag': measured('lag_ms'),
        Protocol: (it) => it.protocol,
        Encryption: (it) => [protection(it), it.keys?.length > 0 && h('p.muted', `keys: ${it.keys.join(', ')}`)],
        Labels: (it) => chips(labels(it)),
      }),
      state.health != null && h('p.muted', `This node's health score is ${state.health}; 0 is healthy.`));
    return [list, maintenance(state)];
  },
};

function maintenance({ node, members }) {
  const isCordoned = members.some((it) => it.is_self && it.cordoned);
  return card(`Cordon or drain ${node}`, null,
    h('p.muted', 'For another member, pass the address of its inspector to ', h('code', '--at'), '.'),
    commands({
      ...(isCordoned ? { 'Accept new roles again': ['uncordon'] } : { 'Keep new roles away': ['cordon'] }),
      'Hand over all roles and leave': ['drain'],
    }));
}

export const tables = {
  title: 'Tables',
  open: () => store.route.table && openRows(),
  draw(state) {
    if (store.route.table) return drawRows();
    const largest = Math.max(...state.tables.map((it) => it.bytes));
    return card(count(state.tables.length, 'table'), filter('Filter tables'),
      table('tables', matching(state.tables, (it) => [it.name]), (it) => it.name, {
        Table: ({ name }) => (state.shows_rows ? h('a', { href: to('tables', { table: name }) }, name) : name),
        Type: ({ form, local, durable }) =>
          [`${form}, ${local ? 'on this node only' : 'replicated'}`, durable && [' ', badge('durable', 'accent')]],
        Rows: (it) => number(it.rows),
        Tombstones: (it) => number(it.tombstones),
        Size: (it) => h('span.meter', bar(it.bytes / largest), bytes(it.bytes)),
      }),
      disk(state),
      !state.shows_rows && h('p.muted', 'To see rows, start the inspector with ', h('code', 'show_rows'), '.'));
  },
};

function askFailedJobs(queue) {
  const failures = ({ queues }) => queues.filter((it) => it.name === queue).map((it) => [it.failed, it.failures]);
  set(store.local, { queue, failed: null });
  ask('failed', 'failed-jobs', { queue }, failures);
}

async function changeQueue(path, queue) {
  const last = store.local.change;
  if (last?.busy && last.path === path && last.queue === queue) return;
  const change = { busy: true, path, queue };
  set(store.local, { change });
  set(change, { busy: false, ...(await send(path, { queue }, 'POST')) });
}

function changeOutcome() {
  if (!store.local.change?.isUnanswered) {
    return answer('change', ({ text }) => `${text[0].toUpperCase()}${text.slice(1)}.`, null, 'Waiting for the node…');
  }
  return h('p.answer.warn', { role: 'status' }, 'The node did not answer. It may have made the change.');
}

/** The second click of a double click would repeat the change, or hit the button that has replaced this one. */
const changeButton = (text, change) => button(text, (event) => event.detail > 1 || change());

function discardFailedJobs({ name, failed }) {
  if (confirm(`Discard ${count(failed, 'dead-lettered job')} in ${name}? This cannot be undone.`)) {
    changeQueue('discard-failed-jobs', name);
  }
}

/** As JSON, if the bare text would hide something. The command `unisono jobs` has the same rule. */
const jobId = (id) => (/^[^\s"\\]+$/u.test(id) && escaped(id) === id ? id : JSON.stringify(id));

const failedJobs = (queue) =>
  card(`Dead-lettered jobs in ${queue}`, button('Refresh', () => askFailedJobs(queue)),
    h('p.muted', 'Up to 100, oldest first.'),
    answer('failed', (all) => `${count(all.length, 'job')}.`, (all) =>
      table('dead-lettered jobs', all, (it) => it.id, {
        Id: (it) => h('code', jobId(it.id)),
        Failed: (it) => clock(it.at_ms),
        Attempts: (it) => number(it.attempts),
        Error: (it) => it.error,
        Job: (it) => h('code', JSON.stringify(it.job).slice(0, 200)),
      })),
    commands({ 'Retry one job': ['retry', queue, 'ID'], 'Discard one job': ['discard', queue, 'ID'] }));

export const application = {
  title: 'Application',
  open: () => store.route.type && openEntities(),
  draw({ presences, topics, entities, queues, timers, shows_rows: showsRows, allows_changes: allowsChanges }) {
    if (store.route.type) return drawEntities();
    const list = (title, items, note, columns, footer = []) =>
      items.length > 0 && card(title, null, h('p.muted', note),
        table(title.toLowerCase(), items, (it) => JSON.stringify([it.name, it.role, it.node]), columns), footer);
    const cards = [
      list('Presences', presences, 'Presences open on this node. Entries are hidden while their node is down.', {
        Presence: (it) => it.name,
        Entries: (it) => [number(it.visible), it.hidden > 0 && [' ', badge(`${number(it.hidden)} hidden`, 'warn')]],
        'Tracked here': (it) => number(it.tracked),
        Groups: (it) => number(it.groups),
        Watchers: (it) => number(it.watchers),
        Size: (it) => `${bytes(it.bytes)} of ${bytes(it.quota)}`,
      }),
      list('Topics', topics, 'Up to 200 topics that this node publishes or subscribes to.', {
        Topic: (it) => it.name,
        'Subscribers here': (it) => number(it.subscribers),
        Unread: (it) => number(it.unread),
        'Target nodes': (it) => number(it.peers),
        'Send backlog': (it) => bytes(it.backlog_bytes),
      }),
      list('Entity types', entities, 'Entities, starts, failures and saves are counted on this node only.', {
        Type: ({ name }) => h('a', { href: to('application', { type: name }) }, name),
        Shards: ({ shards, shards_running: running }) =>
          badge(`${number(running)} of ${number(shards)}`, running < shards ? 'warn' : 'good'),
        'Shards here': (it) => number(it.shards_here),
        Entities: (it) => [number(it.active), it.starting > 0 && h('p.muted', `${number(it.starting)} starting`)],
        Starts: (it) => number(it.starts),
        Failures: (it) => number(it.failures),
        'Saved states': ({ saved }) => saved && [number(saved.states), h('p.muted', `${number(saved.saves)} saves`)],
        Alarms: ({ name, saved }) => saved && [number(saved.alarms), ' ', saved.retrying > 0 &&
          h('a', { href: to('application', { type: name }) }, badge(`${number(saved.retrying)} failing`, 'warn'))],
        'Conflicting versions': ({ saved }) =>
          saved && badge(number(saved.kept_versions), saved.kept_versions > 0 ? 'warn' : 'good'),
      }),
      list('Job queues', queues, 'Queues registered on this node. Attempts are counted on this node only.', {
        Queue: (it) => it.name,
        Waiting: (it) => number(it.waiting),
        'Longest wait': (it) => (it.longest_wait_ms > 0 ? span(it.longest_wait_ms) : null),
        Running: (it) => number(it.running),
        Workers: ({ name, workers, is_paused: isPaused }) => [
          badge(isPaused ? `${number(workers)}, paused` : number(workers), isPaused || workers === 0 ? 'warn' : 'good'),
          allowsChanges && !isPaused && [' ', changeButton('Pause queue', () => changeQueue('pause-queue', name))],
          allowsChanges && isPaused && [' ', changeButton('Resume queue', () => changeQueue('resume-queue', name))],
        ],
        Attempts: (it) => [`${number(it.successes)} succeeded`, h('p.muted', `${number(it.failures)} failed`)],
        'Dead-lettered': ({ name, failed }) => [
          badge(number(failed), failed > 0 ? 'warn' : 'good'),
          failed > 0 && showsRows && [' ', button('List', () => askFailedJobs(name))],
          failed > 0 && allowsChanges && [
            ' ', changeButton('Retry all', () => changeQueue('retry-failed-jobs', name)),
            ' ', changeButton('Discard all', () => discardFailedJobs({ name, failed })),
          ],
        ],
      }, allowsChanges ? changeOutcome() : []),
      store.local.queue != null && failedJobs(store.local.queue),
      list('Timers', timers, 'Up to 200 timers recorded in the cluster.', {
        Timer: (it) => [it.name, it.node && h('p.muted', `on ${it.node}`)],
        Role: ({ role }) => h('a', { href: to('roles', { role }) }, role),
        'Last completed slot': (it) => (it.last_slot_at_ms == null ? null : clock(it.last_slot_at_ms)),
      }),
    ].filter(Boolean);
    return cards.length ? cards : card('Presences, topics, entities, jobs and timers', null, empty('This node uses none.'));
  },
};

export const discovery = {
  title: 'Discovery',
  draw(state) {
    if (state.discovery.length === 0) return card('Strategies', null, empty('This node has no discovery strategy.'));
    const names = new Map(state.members.filter((it) => it.in_view).map((it) => [it.address, it.node]));
    const named = (address) => (names.has(address) ? `${address} (${names.get(address)})` : address);
    return state.discovery.map(({ name, found, found_ago_ms, error, failures, next_in_ms }) =>
      card(name, error ? badge('failing', 'bad') : badge('no error', 'good'),
        error && h('p.banner.bad', `${count(failures, 'lookup')} in a row failed: ${error}`),
        h('p.muted',
          found_ago_ms == null ? 'No result yet.' : `Last result ${span(found_ago_ms)} ago.`,
          next_in_ms != null && ` Next lookup in ${span(next_in_ms)}.`),
        chips(found.map(named))));
  },
};

export const events = {
  title: 'Events',
  draw() {
    const onchange = (event) => set(store.local, { onlyTrouble: event.target.checked });
    const wanted = store.events.filter((it) => !store.local.onlyTrouble || trouble(it));
    const only = h('label.check', h('input', { type: 'checkbox', onchange }), 'Only problems');
    return card('Newest first', [only, filter('Filter events')],
      paged('events', matching(wanted, (it) => [it.text]).reverse(), 100, timeline));
  },
};

export const doctor = {
  title: 'Doctor',
  draw() {
    const tones = { error: 'bad', warning: 'warn', note: 'accent' };
    const rank = (it) => Object.keys(tones).indexOf(it.severity);
    const onclick = () => store.local.findings?.busy || ask('findings', 'doctor');
    const finding = ({ check, severity, problem, remedy }) =>
      h('li.node.finding', { class: tones[severity] },
        h('div.head', h('h3', check.replaceAll('_', ' ')), badge(severity, tones[severity])),
        h('p', problem), h('p', h('b', 'Remedy: '), remedy));
    const summary = (all) => (all.length ? `${count(all.length, 'finding')}.` : 'No problems found.');
    const list = (shown) => h('ul.stack', shown.map(finding));
    const draw = (all) => all.length > 0 && paged('findings', [...all].sort((a, b) => rank(a) - rank(b)), 50, list);
    return card('Network and settings', h('button.primary', { type: 'button', onclick }, 'Run the checks'),
      h('p.muted', 'The doctor probes the other members, and checks ports, clocks, names, discovery and the disk.'),
      answer('findings', summary, draw, 'Checking. This takes up to 5 seconds…'));
  },
};

const readStory = () => ask('story', 'story');

const recording = ({ path, steps, bytes: size, ended }) =>
  card('Recording to a file', ended ? badge('stopped', 'warn') : badge('running', 'good'),
    ended && h('p.banner.warn', `The recording has stopped: ${ended}.`),
    h('p', h('code', path), ` holds ${count(steps, 'step')} in ${bytes(size)}.`));

export const recorder = {
  title: 'Recorder',
  open: readStory,
  draw(state) {
    const draw = ({ entries }) => {
      const all = entries.map((entry, id) => ({ ...entry, id, text: entry.what })).reverse();
      return paged('entries', matching(all, (it) => [it.what, it.cause]), 100, timeline);
    };
    return [
      state.recording && recording(state.recording),
      card('Recent history', [filter('Filter entries'), button('Refresh', readStory)],
        answer('story', ({ node }) => `Flight recorder entries from ${node}, newest first.`, draw)),
    ];
  },
};
