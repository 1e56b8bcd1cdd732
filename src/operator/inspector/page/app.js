//! The frame of the page: navigation, the state of the connection, and the form for the token.
//!
//! A view is `{ title, draw(state), open?() }`. `open` runs once when the view is shown, to ask for more data.

import { escaped, h, patch } from './dom.js';
import { application, discovery, doctor, events, members, recorder, tables } from './lists.js';
import { load } from './load.js';
import { overview } from './overview.js';
import { badge, button, card, clock, count, empty, to } from './parts.js';
import { roles } from './roles.js';
import { connect, disconnect, set, store, useToken } from './store.js';

const VIEWS = new Map(Object.entries({
  overview, members, roles, tables, application, load, discovery, events, doctor, recorder,
}));

const focusTitle = () => document.querySelector('h1').focus({ preventScroll: true });

function header(open) {
  const { state, link } = store;
  const pause = () => {
    disconnect();
    set(store, { link: 'paused' });
  };
  const tab = ([name, view]) => h('a', { href: to(name), 'aria-current': view === open && 'page' }, view.title);
  const word = state?.ended ? 'not running' : link;
  const tone = { live: 'good', delayed: 'warn', paused: 'warn', unreachable: 'bad', 'not running': 'bad' }[word];
  return h('header',
    h('button.skip', { type: 'button', onclick: focusTitle }, 'Skip to content'),
    h('div.top',
      h('img', { src: 'icon.svg', alt: '', width: 32, height: 32 }),
      h('div.names', h('b', state?.cluster ?? 'unisono'),
        h('p.muted', state ? `seen from ${state.node}` : 'inspector')),
      h('span', { role: 'status' }, badge(word, tone)),
      state && (link === 'paused' ? button('Resume', connect) : button('Pause', pause))),
    state && h('nav', { 'aria-label': 'Views' },
      [...VIEWS].map(tab), state.links.map(([name, href]) => h('a.other', { href }, `${name} →`))));
}

/** The title and the text of what the reader must know in every view. */
function warning({ state, link, refusal }) {
  if (state?.ended) return [`${state.node} is not running.`, `Reason: ${state.ended}. Showing its last known state.`];
  if (link === 'unreachable') {
    const age = state ? ` Showing its state as of ${clock(state.at_ms)}.` : '';
    return ['The node is unreachable.', `${refusal ? `Reason: ${refusal}. ` : ''}Reconnecting.${age}`];
  }
  if (!state?.split) return null;
  const silent = count(state.split.silent.length, 'member');
  return ['Network partition or host failure.',
    `${silent} stopped responding. If the other side is still up, it may be running the same roles (split brain).`];
}

function tokenForm() {
  const onsubmit = (event) => {
    event.preventDefault();
    useToken(new FormData(event.target).get('token'));
  };
  return card('This inspector needs a token', null,
    h('p.muted', 'Enter the token that the application passed to ', h('code', 'Inspector::token'), '.'),
    h('form.fields.login', { onsubmit },
      h('div', h('label', { for: 'token' }, 'Token'),
        h('input', { id: 'token', name: 'token', type: 'password', required: true, autocomplete: 'off' })),
      h('button.primary', 'Open')),
    h('p.answer.bad', { role: 'alert' }, store.token && 'The node rejected this token.'));
}

function content(view) {
  if (store.link === 'locked') return tokenForm();
  if (!store.state) return empty('Waiting for the node…');
  if (!store.local.isOpen) {
    store.local.isOpen = true;
    view.open?.();
  }
  return view.draw(store.state);
}

function draw() {
  const { state, route, link } = store;
  const [view, notice, focused] = [VIEWS.get(route.view) ?? overview, warning(store), document.activeElement];
  const inView = state?.members.filter((member) => member.in_view).length;
  const title = [view.title, state?.node, 'unisono'].filter(Boolean).join(' · ');
  if (document.title !== escaped(title)) document.title = escaped(title);
  patch(document.getElementById('app'), [
    header(view),
    h('main',
      h('div', { role: 'alert' }, notice && h('p.banner.bad', h('b', notice[0]), ' ', notice[1])),
      h('h1', { tabindex: -1 }, link === 'locked' ? 'Sign in' : view.title),
      h('div.stack', { key: JSON.stringify(route), class: (state?.ended || link === 'unreachable') && 'stale' },
        content(view))),
    h('footer.muted', state && `unisono ${state.version} · updated ${clock(state.at_ms)}`,
      h('span.unseen', { role: 'status' }, state && `${inView} of ${count(state.members.length, 'member')} in view`)),
  ]);
  if (focused.isConnected) return;
  // The focus follows a role that has moved to another member.
  const successor = [...document.querySelectorAll('main a')].find((link) => link.href === focused.href);
  if (successor) successor.focus({ preventScroll: true });
  else focusTitle();
}

/** Takes a token out of the address, so that it is not copied with a link. */
function readAddress() {
  const token = new URLSearchParams(location.hash.slice(1).replaceAll('+', '%2B')).get('token');
  const route = new URLSearchParams(location.hash.slice(1));
  if (token) {
    route.delete('token');
    history.replaceState(null, '', `#${route}`);
    useToken(token);
  }
  set(store, { route: Object.fromEntries(route), local: {} });
  return token;
}

let frame;
store.changed = () => {
  frame ??= requestAnimationFrame(() => {
    frame = null;
    draw();
  });
};

addEventListener('hashchange', () => {
  readAddress();
  draw();
  scrollTo(0, 0);
  focusTitle();
});

// A browser has only six connections to a server, and each stream costs the node some time.
document.addEventListener('visibilitychange', () => {
  if (document.hidden) disconnect();
  else if (store.link !== 'paused') connect();
});

if (!readAddress()) connect();
