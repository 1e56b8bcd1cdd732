//! The scores of the members and their parts, over time.

import { h } from './dom.js';
import { answer, card, clock, filter, matching, number, paged } from './parts.js';
import { LATE_MS, ask, store } from './store.js';

/** The number of samples that are fetched, and the number that are added while the view is open. */
const PAST = 100;
const ADDED = 300;
const SAMPLE_MS = 2000;
/** The style sheet has this number of colours. */
const COLOURS = 6;

/** The same as `Part::score`. */
const partScore = ({ kind, weight, value }) =>
  Math.min(Number.MAX_VALUE, weight * (kind === 'percent' ? Math.exp(0.05 * value) : value));
const colour = (index) => `c${index % COLOURS}`;

export const load = {
  title: 'Load',
  open: () => ask('past', 'load/history', { limit: PAST }),
  draw(state) {
    const samples = samplesUntil(state);
    const found = matching(state.load, (one) => [one.node]);
    const byName = (loads) => loads.sort((a, b) => a.node.localeCompare(b.node));
    const busiest = byName(found.slice(-COLOURS));
    const names = [...new Set(state.load.flatMap((one) => one.parts.map((part) => part.name)))].sort();
    const box = (one) => parts(one, samples, names);
    return [
      card('Scores over time', filter('Filter by node'),
        h('p.muted', 'New work goes to a node with a low score. A gap means no data. ',
          found.length > COLOURS && `These are the ${COLOURS} busiest of ${found.length}.`),
        answer('past', () => null, null, null),
        scores(busiest, samples)),
      card('Score breakdown', null,
        paged('nodes', [...found].reverse(), 12, (shown) => h('ul.nodes.large', byName(shown).map(box)))),
    ];
  },
};

/** A sample without loads begins a gap. The node's history fills the gaps in which only the page was away. */
function samplesUntil({ at_ms, load }) {
  const { samples = [], seen, past, merged } = store.local;
  if (seen && (seen.streams !== store.streams || at_ms - seen.at_ms > LATE_MS)) {
    samples.push(seen, { at_ms: seen.at_ms + 1, load: [] }, { at_ms, load });
  }
  if (at_ms - (samples.at(-1)?.at_ms ?? 0) >= SAMPLE_MS) samples.push({ at_ms, load });
  const byTime = new Map([...((past?.data !== merged && past?.data) || []), ...samples].map((it) => [it.at_ms, it]));
  const all = [...byTime.values()].sort((a, b) => a.at_ms - b.at_ms).slice(-PAST - ADDED);
  Object.assign(store.local, { samples: all, seen: { at_ms, load, streams: store.streams }, merged: past?.data });
  return [...all.filter((sample) => sample.at_ms < at_ms), { at_ms, load }];
}

/** The load of a node in each sample; undefined while the node was not in view. */
const history = (samples, node) => samples.map((sample) => sample.load.find((one) => one.node === node));

function scores(loads, samples) {
  const series = loads.map(({ node }, at) => [colour(at), history(samples, node).map((one) => one?.score)]);
  const entry = ({ node, score }, at) => h('li', { key: node, class: colour(at) }, node, h('b', number(score)));
  return [chart('Scores', 'line', samples, series), h('ul.legend', loads.map(entry))];
}

function parts({ node, score, parts }, samples, names) {
  const loads = history(samples, node);
  const upTo = (name, one) => one?.parts.reduce((sum, part) => sum + (part.name <= name ? partScore(part) : 0), 0);
  // Each area covers the lower part of the one before it.
  const series = names.map((name, at) => [colour(at), loads.map((one) => upTo(name, one) ?? 0)]).reverse();
  const entry = (part) =>
    h('li', { key: part.name, class: colour(names.indexOf(part.name)) }, part.name,
      h('span.muted', number(part.value), part.kind === 'percent' && '\u00a0%'), h('b', number(partScore(part))));
  return h('li.node', { key: node },
    h('div.head', h('h3', node), h('b.score', number(score))),
    chart(`Score of ${node}`, 'area', samples, series),
    h('ul.legend.rows', parts.map(entry)));
}

/** A value holds until the next sample. The labels are outside the drawing, so they do not stretch with it. */
function chart(name, form, samples, series) {
  const [first, last] = [samples[0].at_ms, samples.at(-1).at_ms];
  const peak = series.flatMap(([, values]) => values).reduce((most, value) => Math.max(most, value ?? 0), 0);
  const unit = 10 ** Math.floor(Math.log10(Math.max(peak, 1)));
  const top = Math.max(1, Math.ceil(peak / unit) * unit);
  const x = (at) => ((100 * ((samples[at]?.at_ms ?? last) - first)) / (last - first || 1)).toFixed(2);
  const y = (value) => (100 - 100 * (value / top || 0)).toFixed(2);
  const step = (value, at, all) =>
    value == null ? '' : `${all[at - 1] == null ? `M${x(at)} ` : 'V'}${y(value)}H${x(at + 1)}`;
  const path = ([tone, values]) =>
    h(`path.${form}`, { class: tone, d: values.map(step).join('') + (form === 'area' ? 'V100H0Z' : '') });
  return h('div.chart', { role: 'img', 'aria-label': `${name} since ${clock(first)}, peak ${number(peak)}` },
    h('div.y', [top, top / 2, 0].map((value) => h('span', number(value)))),
    h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' },
      h('path.grid', { d: 'M0 0H100M0 50H100M0 100H100' }), series.map(path)),
    h('div.x', h('span', clock(first)), h('span', clock(last))));
}
