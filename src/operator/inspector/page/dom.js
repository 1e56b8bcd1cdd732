//! Views describe elements, and `patch` changes only what differs. So an update keeps focus, selection and input.
//! Strings become text nodes or attributes, never markup.
// @ts-nocheck: it has no type annotations, and checked files import it.

const SVG = new Set(['svg', 'path']);

/** The attributes that are shown or read aloud. */
const SHOWN = new Set(['title', 'aria-label', 'placeholder', 'data-label']);

/** Characters that end a line or reorder text. `src/text.rs` has the same list. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;
const SHORT_ESCAPES = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** Writes control and direction characters as the log does. With `keepsLines`, line ends stay. */
export function escaped(text, keepsLines = false) {
  const escape = (letter) => SHORT_ESCAPES[letter] ?? `\\u{${letter.codePointAt(0).toString(16)}}`;
  return String(text).replace(CONTROLS, (letter) => (keepsLines && letter === '\n' ? letter : escape(letter)));
}

/** The description that each element was last patched to. */
const described = new WeakMap();

/**
 * Describes an element: `h('a.chip', { href }, 'text')`. Attributes are optional. `key` identifies the element among
 * its siblings, and `on…` is a handler. Children that are null, false or empty are left out.
 */
export function h(name, ...rest) {
  const attributes = rest[0]?.constructor === Object && !rest[0].tag ? rest.shift() : {};
  const [tag, ...classes] = name.split('.');
  const { key = name, ...all } = attributes;
  all.class = [...classes, all.class].filter(Boolean).join(' ') || null;
  return { tag, key, attributes: all, children: rest };
}

/** Makes the children of `parent` as described. */
export function patch(parent, children, selected = selectedRange()) {
  const wanted = children.flat(Infinity).filter((child) => child || child === 0);
  const unused = new Map();
  for (const node of parent.childNodes) {
    const key = identity(described.get(node));
    if (!unused.has(key)) unused.set(key, []);
    unused.get(key).push(node);
  }
  const nodes = wanted.map((child) => unused.get(identity(child))?.shift() ?? create(child));
  // Removals come first, so that the nodes that stay need not move. A node that moves loses the focus.
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  let isOutdated = false;
  nodes.forEach((node, index) => {
    const child = wanted[index];
    const text = child.tag ? null : escaped(child, parent.matches('pre, textarea'));
    if (child.tag) update(node, child, selected);
    else if (node.data !== text && isBeingCopied(node, selected)) isOutdated = true;
    else if (node.data !== text) node.data = text;
    const isInUse = () => node.contains(document.activeElement) || selected?.intersectsNode(node);
    if (node === next || isInUse()) {
      // The nodes that are skipped here are moved behind this one when it is their turn.
      next = node.nextSibling;
    } else {
      parent.insertBefore(node, next);
    }
  });
  parent.toggleAttribute('data-outdated', isOutdated);
}

/** One selected value stays, so that it can be copied, and is struck through when it changes. A badge never stays. */
const isBeingCopied = (node, selected) =>
  selected?.intersectsNode(node) && node.data.includes(String(selected).trim()) && !node.parentNode.matches('.badge');

const identity = (child) => (child?.tag ? `${child.tag} ${child.key}` : '');

function selectedRange() {
  const selection = getSelection();
  return selection.isCollapsed ? null : selection.getRangeAt(0);
}

function create({ tag }) {
  if (!tag) return document.createTextNode('');
  return SVG.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
}

function update(element, description, selected) {
  const [before, after] = [described.get(element)?.attributes ?? {}, description.attributes];
  for (const name in { ...before, ...after }) {
    const value = after[name];
    if (value === before[name]) continue;
    if (name.startsWith('on')) element[name] = value;
    // The content security policy forbids the attribute, and allows the property.
    else if (name === 'style') element.style.cssText = value ?? '';
    else if (value == null || value === false) element.removeAttribute(name);
    else element.setAttribute(name, SHOWN.has(name) ? escaped(value) : value);
  }
  described.set(element, description);
  patch(element, description.children, selected);
}
