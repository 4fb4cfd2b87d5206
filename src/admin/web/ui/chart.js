// A live chart of reads and writes.

import { h } from '../core/dom.js';
import { duration } from '../core/format.js';
import { GAP_MS, samples } from '../core/traffic.js';
import { card, muted } from './widgets.js';

/** @import { Rates } from '../core/traffic.js' */
/** @import { Format } from '../core/format.js' */
/** @typedef {{at: number, value: number}} Point */

const SERIES = /** @type {const} */ (['read', 'write']);
const MIN_SPAN_MS = 30_000;

/** @type {(peak: number, base: number) => number} */
function axisTop(peak, base) {
  const step = base ** Math.floor(Math.log(peak) / Math.log(base));
  return Math.ceil(peak * 1.1 / step) * step;
}

/**
 * Splits a series wherever it has no data.
 * @type {(series: 'read' | 'write', metric: keyof Rates) => Point[][]}
 */
function segmentsOf(series, metric) {
  /** @type {Point[][]} */
  const segments = [];
  let lastAt = 0;
  for (const { at, [series]: { [metric]: value } } of samples) {
    if (value === null) continue;
    if (at - lastAt > GAP_MS) segments.push([]);
    segments.at(-1)?.push({ at, value });
    lastAt = at;
  }
  return segments;
}

/**
 * @param {string} title
 * @param {keyof Rates} metric
 * @param {Format} format
 * @param {number} minPeak Keeps an idle cluster's noise from filling the chart.
 */
export function chart(title, metric, format, minPeak) {
  const latest = samples.findLast(sample => Date.now() - sample.at < GAP_MS);
  const end = latest?.at ?? Date.now();
  const span = Math.max(MIN_SPAN_MS, end - (samples[0]?.at ?? end));
  const peak = Math.max(minPeak, ...samples.flatMap(sample => SERIES.map(series => sample[series][metric] ?? 0)));
  const top = axisTop(peak, metric === 'bytes' ? 4 : 10);

  /** @param {Point} point */
  const x = point => (100 - 100 * (end - point.at) / span).toFixed(2);
  /** @param {Point[]} points */
  const line = points => `M${points.map(point => `${x(point)} ${(100 - 100 * point.value / top).toFixed(2)}`).join('L')}h0`;
  const paths = SERIES.flatMap(series => segmentsOf(series, metric).flatMap(points => [
    h('path.area', { class: series, d: `${line(points)}V100H${x(points[0])}z` }),
    h('path.line', { class: series, d: line(points) }),
  ]));

  return card(title, muted(`last ${duration(span / 1000)}`),
    h('div.readings', {}, SERIES.map(series =>
      h('div', { class: series }, h('strong', {}, format(latest?.[series][metric])), h('span.legend', {}, series)))),
    h('div.plot', { 'aria-hidden': 'true' },
      h('small.muted', {}, format(top)),
      h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' }, h('path.rule', { d: 'M0 0H100M0 50H100M0 100H100' }), paths)));
}
