//! Processes of the example `inspect`, on loopback or in two network namespaces, and the demo of `parking_lot`.
// @ts-nocheck: it has no type annotations, and checked files import it.

import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';

export const EXAMPLES = process.env.UNISONO_EXAMPLES ?? resolve(import.meta.dirname, '../../target/debug/examples');
const PARKING_LOT = process.env.UNISONO_PARKING_LOT ?? resolve(EXAMPLES, 'parking_lot');

/** It has characters with a meaning in addresses, as tokens in base64 have. */
export const TOKEN = 'a+token/of-the-test=';

export async function kill(child, signal = 'SIGKILL') {
  if (child.kill(signal)) await once(child, 'exit');
}

/** Starts a node that ends with the test `t`. `settings` are variables without `UNISONO_`. */
export async function startNode(t, name, { settings, peer, host, at = '127.0.0.1:0', articles = [] } = {}) {
  const all = { NODE: name, TOKEN, PORT: 0, PEERS: peer?.address ?? '', MONITOR_INTERVAL: '1s', ...settings };
  const env = Object.fromEntries(Object.entries(all).map(([key, value]) => [`UNISONO_${key}`, value]));
  const [program, ...rest] = [...(host?.enter ?? []), resolve(EXAMPLES, 'inspect'), at].concat(articles);
  const child = spawn(program, rest, { env: { PATH: process.env.PATH, ...env }, stdio: ['ignore', 'pipe', 'inherit'] });
  t.after(() => kill(child));
  await once(child, 'spawn');
  const { value: line } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  if (!line) throw new Error(`${name} ended before it printed its link`);
  const link = new URL(line.replace('open ', ''));
  if (host) link.port = await host.forward(link.port);
  const headers = { Authorization: `Bearer ${TOKEN}` };
  const get = async (path) => (await fetch(new URL(`api/${path}`, link), { headers })).json();
  const post = async (path, body = '') => {
    const options = { method: 'POST', headers: { ...headers, 'Content-Type': 'application/json' }, body };
    const response = await fetch(new URL(`api/${path}`, link), options);
    if (!response.ok) throw new Error(await response.text());
  };
  const node = { name, link, get, post, kill: () => kill(child), signal: (signal) => child.kill(signal) };
  const own = (state) => state.members.find((member) => member.is_self && member.in_view);
  return { ...node, address: own(await until(node, own)).address };
}

/** Waits for a state of a node, and returns it. */
export async function until(node, holds) {
  for (const deadline = Date.now() + 60000; ; ) {
    const state = await node.get('state');
    if (holds(state)) return state;
    if (Date.now() > deadline) throw new Error(`${holds} does not hold: ${JSON.stringify(state)}`);
    await new Promise((resume) => setTimeout(resume, 100));
  }
}

/** Starts nodes, and waits until they agree and all roles run. */
export async function startCluster(t, names, optionsOf = () => ({})) {
  const nodes = [];
  for (const [index, name] of names.entries()) {
    const { host, settings } = optionsOf(index);
    const LABELS = `zone=${'ab'[index % 2]}`;
    nodes.push(await startNode(t, name, { peer: nodes[0], host, settings: { LABELS, BALANCE: 'off', ...settings } }));
    // So the second node has the second instances, whatever the loads are.
    if (index === 1) await until(nodes[0], ({ roles }) => roles.every((role) => role.running.length === role.wanted));
  }
  await until(nodes[0], ({ agreed, members, roles }) =>
    agreed && roles.every((role) => `${role.running}` === `${role.assigned}`) &&
    members.filter((member) => member.in_view).length === names.length);
  return nodes;
}

/** Starts `parking_lot --web` with more `options`. It ends with the test `t`. Returns its link. */
export async function startLot(t, options = []) {
  const env = { PATH: process.env.PATH };
  const child = spawn(PARKING_LOT, ['--web', ...options], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  // SIGTERM lets it end its nodes.
  t.after(() => kill(child, 'SIGTERM'));
  await once(child, 'spawn');
  for await (const line of createInterface(child.stdout)) {
    if (!line.includes('http://')) continue;
    child.stdout.resume();
    return line.trim();
  }
  throw new Error('parking_lot ended before it printed its link');
}

/** Why tests with hosts cannot run here, or false. */
export const noHosts =
  process.env.UNISONO_HOSTS !== 'required' &&
  spawnSync('unshare', ['--net', 'sh', '-c', 'ip link && nft list ruleset']).status !== 0 &&
  'needs root, iproute2 and nftables';

/** Runs in a namespace. It accepts on a socket that was made outside, and connects to a port inside. */
const RELAY = `
  process.on('message', (port, server) => server.on('connection', (outer) =>
    stream.pipeline(outer, net.connect(port, '127.0.0.1'), outer, () => {})));
  process.on('disconnect', () => process.exit());
  process.send('ready');`;

/** The namespace has no name, so it ends with its processes. */
async function startHost(t) {
  const relay = spawn('unshare', ['--net', process.execPath, '-e', RELAY], { stdio: ['ignore', 2, 2, 'ipc'] });
  t.after(() => kill(relay));
  await once(relay, 'message');
  const enter = ['nsenter', '--net', '--target', String(relay.pid)];
  const forward = async (inner) => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address();
    await new Promise((sent) => relay.send(inner, server, sent));
    server.close();
    return port;
  };
  const run = (script) => execFileSync(enter[0], [...enter.slice(1), 'sh', '-ec', script]);
  return { pid: relay.pid, enter, forward, run };
}

/** Two hosts in 10.9.0.0/24, with a link that can be cut. */
export async function startHosts(t) {
  const hosts = await Promise.all([startHost(t), startHost(t)]);
  const all = (script) => hosts.forEach((host, index) => host.run(script.replace('HOST', index + 1)));
  hosts[0].run(`ip link add wire type veth peer name wire netns ${hosts[1].pid}`);
  all('ip address add 10.9.0.HOST/24 brd + dev wire; ip link set wire up; ip link set lo up');
  // The broadcasts of a host come back to it on the same link.
  const rule = 'iifname wire ip saddr != 10.9.0.HOST drop';
  const cut = () => all(`nft 'table ip cut { chain in { type filter hook input priority 0; ${rule}; }; }'`);
  return { hosts, cut, heal: () => all('nft delete table ip cut') };
}
