//! What the page knows, and how it asks the node. All addresses are relative, so the page works under any path.
// @ts-nocheck: it has no type annotations, and checked files import it.

const EVENTS = 1000;
const RETRY_MS = 1000;
/** A node sends its state at least every few seconds. A connection that is silent for longer is broken. */
const SILENT_MS = 8000;
const ANSWER_MS = 20000;
const TOKEN_KEY = `unisono token ${location.pathname}`;

export const store = {
  /** `connecting`, `live`, `paused`, `locked` or `unreachable`. */
  link: 'connecting',
  /** Why the node refused the stream. */
  refusal: null,
  token: withStorage((storage) => storage.getItem(TOKEN_KEY)),
  state: null,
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

/** Keeps the answer to the latest request in `store.local[name]`, as `{ busy, data, error }`. */
export async function ask(name, path, parameters = {}, method = 'GET') {
  const answer = { busy: true, data: store.local[name]?.data };
  set(store.local, { [name]: answer });
  try {
    // A change of many jobs may take long, and would end with its request.
    const signal = method === 'GET' ? AbortSignal.timeout(ANSWER_MS) : undefined;
    const response = await request(`${path}?${new URLSearchParams(parameters)}`, signal, method);
    set(answer, { busy: false, data: await response.json() });
  } catch (error) {
    set(answer, { busy: false, data: null, error: error.status ? error.message : 'the node is not responding' });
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
    const timer = setTimeout(() => own.abort(), SILENT_MS);
    return promise.finally(() => clearTimeout(timer));
  };
  const reader = (await inTime(request('live', own.signal))).body.pipeThrough(new TextDecoderStream()).getReader();
  // Each stream begins with all events that the node keeps.
  const events = [];
  for (let rest = ''; ; ) {
    const { done, value } = await inTime(reader.read());
    if (done || own.signal.aborted) return;
    const messages = (rest + value).split('\n\n');
    rest = messages.pop();
    for (const message of messages) {
      const [, name, data] = /^event: ?(\w+)\ndata: ?(.*)$/s.exec(message) ?? [];
      if (name === 'state') set(store, { link: 'live', state: JSON.parse(data) });
      if (name === 'event') {
        if (events.push(JSON.parse(data)) > EVENTS) events.shift();
        set(store, { events });
      }
    }
  }
}
