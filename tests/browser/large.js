//! A proxy that nests an inspector under a path, and multiplies its real state to 100 members and 1,000 roles.

import { once } from 'node:events';
import { createServer, get } from 'node:http';

/** A name of 64 bytes, with markup and without a place to break the line. */
export const long = (word, index) => `<u>${word}${String(index).padStart(4, '0')}`.padEnd(64, 'm');

const many = (length, make) => Array.from({ length }, (_, index) => make(index));

function multiply(state) {
  const node = (index) => long('node', index % 100);
  const [[member], [role], [table], [load]] = [state.members, state.roles, state.tables, state.load];
  const [labels, address] = [{ zone: long('zone', 0) }, '[2001:db8:1111:2222:3333:4444:5555:6666]:4871'];
  const hosts = (at) => ({ running: [node(at)], hosts: [{ ...role.hosts[0], node: node(at) }] });
  const move = (at) => ({ role: long('role', at), from: node(at + 1), to: node(at), why: `${node(at + 1)} left` });
  return {
    ...state,
    cluster: long('cluster', 0),
    node: node(0),
    shows_rows: false,
    links: [['Shop', '../shop']],
    members: many(100, (at) => ({ ...member, node: node(at), replica: at, is_self: !at, address, labels, ...labels })),
    roles: many(1000, (at) => ({ ...role, name: long('role', at), kind: long('kind', 0), ...hosts(at) })),
    moves: many(200, (at) => ({ at_ms: state.at_ms, ...move(at) })),
    tables: many(100, (at) => ({ ...table, name: long('table', at), rows: at * 12345, bytes: at * 1234567 })),
    presences: many(64, (at) => ({
      name: long('presence', at), visible: 1e5, hidden: at, tracked: 3e4, groups: 900, watchers: 5, bytes: 1e7, quota: 1e8,
    })),
    queues: many(20, (at) => ({
      name: long('queue', at), waiting: 1e5, running: 30, failed: at, longest_wait_ms: 9e5, successes: 1e8, failures: 1e6,
    })),
    load: many(100, (at) => ({ ...load, node: node(at) })),
    discovery: [{ ...state.discovery[0], found: [address], failures: 3, error: long('error', 0) }],
  };
}

/** Returns the link of the page, and a function that sends it the state with some changes. */
export async function startLarge(t, node, real) {
  const state = multiply(real);
  const finding = (severity) => ({ check: 'clock', severity, problem: long('problem', 0), remedy: long('remedy', 0) });
  let stream;
  const send = (changes) => stream?.write(`event: state\ndata: ${JSON.stringify(Object.assign(state, changes))}\n\n`);
  const server = createServer(({ url, headers }, response) => {
    const path = url.replace(/^\/nested/, '');
    if (path.startsWith('/api/doctor')) return response.end(JSON.stringify(['note', 'error', 'warning'].map(finding)));
    if (path === '/api/live') {
      stream = response.writeHead(200, { 'Content-Type': 'text/event-stream' });
      return send();
    }
    get(new URL(path, node.link), { headers, agent: false }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const timer = setInterval(() => send({ at_ms: Date.now() }), 1000);
  t.after(() => {
    clearInterval(timer);
    server.close().closeAllConnections();
  });
  return { link: `http://127.0.0.1:${server.address().port}/nested/${node.link.hash}`, send };
}
