//! What the page knows, and how it asks the node. All addresses are relative, so the page works under any path.
// @ts-nocheck: it has no type annotations, and checked files import it.

const EVENTS = 1000;
const RETRY_MS = 1000;
/** A node sends its state at least every few seconds. A connection that is silent for longer is broken. */
const SILENT_MS = 8000;
/** A state that is older is no longer live. */
export const LATE_MS = 3000;
const ANSWER_MS = 20000;
const TOKEN_KEY = `unisono token ${location.pathname}`;

export const store = {
  /** `connecting`, `live`, `delayed`, `paused`, `locked` or `unreachable`. */
  link: 'connecting',
  /** Why the node refused the stream. */
  refusal: null,
  token: withStorage((storage) => storage.getItem(TOKEN_KEY)),
  state: null,
  /** The number of streams that have delivered a state. */
  streams: 0,
  events: [],
  /** The parameters behind the `#` of the address. */
  route: {},
  /** Filters and answers of the open view. */
  local: {},
  /** Asks for a new drawing. */
  changed() {},
};

function withStorage(use) {
  try {
    return use(sessionStorage);
  } catch {
    // The browser forbids storage. The token then lasts until the page is loaded again.
    return null;
  }
}

export function set(target, values) {
  Object.assign(target, values);
  store.changed();
}

export function useToken(token) {
  // Other characters are in no token, and would make the header invalid.
  store.token = token.trim().replace(/[^!-~]/g, '?');
  withStorage((storage) => storage.setItem(TOKEN_KEY, store.token));
  connect();
}

async function request(path, signal, method = 'GET') {
  const headers = new Headers(store.token ? { Authorization: `Bearer ${store.token}` } : {});
  if (method === 'POST') headers.set('Content-Type', 'application/json');
  const response = await fetch(`api/${path}`, { method, headers, signal, cache: 'no-store' });
  if (response.ok) return response;
  const { error = `the server answered with status ${response.status}` } = await response.json().catch(() => ({}));
  throw Object.assign(new Error(error), { status: response.status });
}

/** Returns `{ data, at_ms }` or `{ error }`. `isUnanswered` tells a missing answer from a refusal. */
export async function send(path, parameters, method = 'GET') {
  try {
    // A change of many jobs may take long, and would end with its request.
    const signal = method === 'GET' ? AbortSignal.timeout(ANSWER_MS) : undefined;
    const response = await request(`${path}?${new URLSearchParams(parameters)}`, signal, method);
    return { data: await response.json(), at_ms: Date.now() };
  } catch (error) {
    return error.status ? { error: error.message } : { error: 'the node is not responding', isUnanswered: true };
  }
}

/**
 * Keeps the answer to the latest request in `store.local[name]`, as `{ busy, data, at_ms, error }`, and keeps it fresh.
 * @param {(state: any) => unknown} [follows]
 */
export function ask(name, path, parameters = {}, follows = undefined) {
  const run = async (isQuiet) => {
    keepFresh(name, () => run(true), follows);
    const { data, at_ms } = store.local[name] ?? {};
    const answer = { busy: true, isQuiet, data, at_ms };
    set(store.local, { [name]: answer });
    set(answer, { busy: false, data: null, ...(await send(path, parameters)) });
  };
  run(false);
}

/**
 * Calls `again` after the next reconnect, or when the node's phase or `follows(state)` has changed. `again` must fetch
 * `store.local[name]`, which is deleted if it came from another process.
 * @param {(state: any) => unknown} [follows]
 */
export function keepFresh(name, again, follows) {
  const basisOf = (state) => JSON.stringify([state.phase, follows?.(state)]);
  const basis = basisOf(store.state);
  (store.local.panels ??= {})[name] = { again, isOutdated: (state) => basisOf(state) !== basis };
}

/** What an answer about roles and their hosts follows. */
export const placement = ({ agreed, members, roles }) =>
  [agreed, roles, members.map((it) => [it.replica, it.liveness, it.in_view, it.cordoned])];

const processOf = (state) => state?.members.find((member) => member.is_self)?.replica;

function onState(state, isReconnect) {
  const panels = Object.entries(store.local.panels ?? {});
  if (isReconnect && processOf(state) !== processOf(store.state)) {
    for (const [name] of panels) delete store.local[name];
    store.events = [];
  }
  set(store, { link: 'live', state, streams: store.streams + Number(isReconnect) });
  for (const [name, { again, isOutdated }] of panels) {
    if (isReconnect || (!store.local[name]?.busy && isOutdated(state))) again();
  }
}

let connection, retry;

export function disconnect() {
  clearTimeout(retry);
  connection?.abort();
  connection = null;
}

/** Follows the node until `disconnect`, or until it refuses the token. */
export async function connect() {
  disconnect();
  if (['live', 'paused'].includes(store.link)) set(store, { link: 'connecting' });
  const own = (connection = new AbortController());
  const failure = await follow(own).catch((error) => error);
  own.abort();
  if (connection !== own) return;
  if (failure?.status === 401) return set(store, { link: 'locked', state: null, events: [], local: {} });
  set(store, { link: 'unreachable', refusal: failure?.status ? failure.message : null });
  retry = setTimeout(connect, RETRY_MS);
}

/** Reads server-sent events. `EventSource` cannot send a header. */
async function follow(own) {
  const inTime = (promise) => {
    const late = () => store.link === 'live' && set(store, { link: 'delayed' });
    const timers = [setTimeout(late, LATE_MS), setTimeout(() => own.abort(), SILENT_MS)];
    return promise.finally(() => timers.forEach(clearTimeout));
  };
  const reader = (await inTime(request('live', own.signal))).body.pipeThrough(new TextDecoderStream()).getReader();
  // Each stream begins with all events that the node keeps.
  const events = [];
  for (let rest = '', states = 0; ; ) {
    const { done, value } = await inTime(reader.read());
    if (done || own.signal.aborted) return;
    const messages = (rest + value).split('\n\n');
    rest = messages.pop();
    for (const message of messages) {
      const [, name, data] = /^event: ?(\w+)\ndata: ?(.*)$/s.exec(message) ?? [];
      if (name === 'state') onState(JSON.parse(data), states++ === 0);
      if (name === 'event') {
        if (events.push(JSON.parse(data)) > EVENTS) events.shift();
        set(store, { events });
      }
    }
  }
}
