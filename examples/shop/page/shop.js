// The page of the shop. The chat is a WebSocket; the rest is read twice a second. Users' text is only set as text.

/**
 * @typedef {{ banner: string, limit: number, window_seconds: number }} Settings
 * @typedef {{ items: Record<string, number>, node: string }} Cart
 * @typedef {{ online?: string[], line?: { user: string, text: string }, missed?: string }} ChatEvent
 * @typedef {object} State
 * @property {string} node
 * @property {Settings} settings
 * @property {{ node: string, port: number, pid: number }[]} nodes
 * @property {Record<string, { missed: number, carts: number }>} reports
 */

const [POLL_MS, RECONNECT_MS, MAX_LINES, MAX_REPORTS] = [500, 1000, 200, 6];
/** A frozen node keeps its connections open, so only the time shows that it is not responding. */
const LATE_MS = 3000;
const NO_RESPONSE = 'The node is not responding. Your change may not have been made.';

/** @param {number} ms */
const timeOfDay = (ms) => new Date(ms).toLocaleTimeString('en-GB');

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (element(id));

/**
 * @param {string} tag
 * @param {Record<string, string>} properties
 * @param {...(Node | string)} children
 */
function make(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

/**
 * Leaves an equal text alone, so that it stays selected and is not read aloud again.
 * @param {string} id
 * @param {string} text
 */
function show(id, text, failed = false) {
  if (element(id).textContent !== text) element(id).textContent = text;
  element(id).classList.toggle('failed', failed);
}

/**
 * Replaces only the cells that differ, so that a link keeps the focus.
 * @param {string} id
 * @param {(Node | string)[][]} rows
 */
function showRows(id, rows) {
  const body = /** @type {HTMLTableSectionElement} */ (element(id));
  while (body.rows.length > rows.length) body.deleteRow(-1);
  for (const [index, cells] of rows.entries()) {
    const row = body.rows[index] ?? body.insertRow();
    for (const [column, content] of cells.entries()) {
      const [old, cell] = [row.cells[column] ?? row.insertCell(), make('td', {}, content)];
      if (!old.isEqualNode(cell)) old.replaceWith(cell);
    }
  }
}

const query = new URLSearchParams(location.search);
/** @param {string} field */
const given = (field) => [...(query.get(field) ?? '')].slice(0, 24).join('');
const user = given('user') || `guest-${Math.floor(Math.random() * 1000)}`;
const room = given('room') || 'lobby';
history.replaceState(null, '', `?${new URLSearchParams({ user, room })}${location.hash}`);
[input('user').value, input('room').value] = [user, room];

/**
 * @param {string} path
 * @param {unknown} [body] makes it a POST
 * @returns {Promise<unknown>}
 */
async function request(path, body) {
  const post = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) };
  const url = `api/${path}?${new URLSearchParams({ user })}`;
  const answer = await fetch(url, body === undefined ? {} : post).catch(() => undefined);
  const text = await answer?.text().catch(() => undefined);
  if (!answer || text === undefined) throw new Error(NO_RESPONSE);
  if (answer.status >= 500) throw new Error(`Not confirmed at ${timeOfDay(Date.now())}: ${text}`);
  if (!answer.ok) throw new Error(text);
  return JSON.parse(text);
}

/**
 * Calls `onLate` if `pending` takes long, and keeps waiting for it.
 * @param {Promise<unknown>} pending
 * @param {() => void} onLate
 */
function watch(pending, onLate) {
  const timer = setTimeout(onLate, LATE_MS);
  return pending.finally(() => clearTimeout(timer));
}

/**
 * Runs what the user asked for, and shows how it ended.
 * @param {string} id
 * @param {Promise<unknown>} action
 */
function report(id, action, success = '') {
  watch(action, () => show(id, 'Waiting for your change to be confirmed…'))
    .then(() => show(id, success), (/** @type {Error} */ error) => show(id, error.message, true));
}

/** @param {HTMLElement} line */
function addLine(line) {
  const lines = element('lines');
  const isAtEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 20;
  lines.append(line);
  if (lines.childElementCount > MAX_LINES) lines.firstElementChild?.remove();
  if (isAtEnd) lines.scrollTop = lines.scrollHeight;
}

/** @type {WebSocket} */
let socket;

function connect() {
  socket = new WebSocket(`ws://${location.host}/api/chat?${new URLSearchParams({ user, room })}`);
  socket.onmessage = ({ data }) => {
    const { online, line, missed } = /** @type {ChatEvent} */ (JSON.parse(data));
    if (online) element('online').replaceChildren(...online.map((name) => make('li', {}, name)));
    if (line) addLine(make('p', {}, make('bdi', {}, line.user), ' ', line.text));
    if (missed) addLine(make('p', { className: 'note', title: missed }, 'Messages may be missing here.'));
    input('send').disabled = false;
  };
  socket.onclose = () => {
    if (!input('send').disabled) addLine(make('p', { className: 'note' }, 'The connection was lost here.'));
    input('send').disabled = true;
    element('online').replaceChildren();
    setTimeout(connect, RECONNECT_MS);
  };
}

let [callsSent, callShown] = [0, 0];

/** @param {'Look' | 'Empty' | { Add: string | undefined }} call */
async function callCart(call) {
  const number = ++callsSent;
  const { items, node } = /** @type {Cart} */ (await request('cart', call));
  if (number < callShown) return;
  callShown = number;
  for (const count of element('cart').querySelectorAll('b')) {
    count.textContent = String(items[count.dataset.count ?? ''] ?? 0);
  }
  show('cart-host', `Your cart runs on ${node}.`);
}

/** @param {State} state */
function showState({ node, settings, nodes, reports }) {
  show('connection', `Served by ${node}`);
  for (const id of ['cart-answer', 'settings-answer']) {
    if (element(id).textContent !== NO_RESPONSE) continue;
    show(id, 'Your last change got no response. Check whether it was made.');
  }
  show('banner', settings.banner);
  // An input whose user has typed no longer follows its default value.
  input('new-banner').defaultValue = settings.banner;
  input('limit').defaultValue = String(settings.limit);
  input('window').defaultValue = String(settings.window_seconds);
  showRows('nodes', nodes.map(({ node: name, port, pid }) => {
    const site = `http://${location.hostname}:${port}/`;
    const inspector = { href: `${site}inspector${location.hash}`, target: '_blank', ariaLabel: `Inspector of ${name}` };
    return [make('a', { href: site + location.search + location.hash }, name), `${pid}`, make('a', inspector, 'Inspector')];
  }));
  showRows('reports', Object.entries(reports).slice(-MAX_REPORTS).reverse().map(([slot, { carts, missed }]) =>
    [timeOfDay(Number(slot)), `${carts}`, `${missed}`]));
}

/**
 * Repeats `read`, with a pause after each end.
 * @param {() => Promise<void>} read
 * @param {string} id where `failure` is shown while `read` is late or failing, with the age of the shown values
 * @param {string} failure
 */
async function poll(read, id, failure) {
  let age = '';
  const onFailure = () => show(id, failure + age, true);
  for (;;) {
    await watch(read(), onFailure).then(() => (age = ` Showing the state at ${timeOfDay(Date.now())}.`), onFailure);
    await new Promise((resume) => setTimeout(resume, POLL_MS));
  }
}

element('say').onsubmit = (event) => {
  event.preventDefault();
  socket.send(input('text').value);
  input('text').value = '';
};
element('settings').onsubmit = (event) => {
  event.preventDefault();
  const [limit, window_seconds] = [input('limit').valueAsNumber, input('window').valueAsNumber];
  const saved = request('settings', { banner: input('new-banner').value, limit, window_seconds });
  report('settings-answer', saved.then(() => /** @type {HTMLFormElement} */ (event.target).reset()), 'Saved.');
};
element('empty').onclick = () => report('cart-answer', callCart('Empty'));
for (const button of element('cart').querySelectorAll('button')) {
  button.onclick = () => report('cart-answer', callCart({ Add: button.dataset.add }));
}

connect();
poll(() => callCart('Look'), 'cart-host', 'Your cart is not responding.');
poll(async () => showState(/** @type {State} */ (await request('state'))), 'connection', 'The node is not responding.');
