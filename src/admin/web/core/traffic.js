// Turns the disks' counters into the cluster's rates, and keeps the last few minutes for the charts.

/**
 * @typedef {{iops: number, bytes: number, ns: number | null}} Rates `ns` is the mean latency.
 * @typedef {{at: number, read: Rates, write: Rates}} Sample
 * @typedef {Exclude<keyof api.OsdTraffic, 'name'>} Counter
 */

const HISTORY_MS = 5 * 60_000;

/** Replies that are further apart than this leave a gap in the charts. */
export const GAP_MS = 10_000;

/** @type {Sample[]} */
export const samples = [];
/** @type {api.Traffic[]} */
let previous = [];

/**
 * Each node is measured by its own clock. One that has restarted counts from zero, and is skipped once.
 * @param {api.Traffic[]} nodes
 */
const intervalsSincePrevious = nodes => nodes.flatMap(node => {
  const earlier = previous.find(other => other.node === node.node);
  const seconds = earlier ? (node.at_ns - earlier.at_ns) / 1e9 : 0;
  if (seconds <= 0 || seconds * 1000 > GAP_MS) return [];
  return (node.osds ?? []).flatMap(to => {
    const from = earlier?.osds?.find(osd => osd.name === to.name);
    return from && to.read_ns >= from.read_ns && to.write_ns >= from.write_ns ? [{ from, to, seconds }] : [];
  });
});

/** @param {api.Traffic[] | undefined} nodes */
export function recordTraffic(nodes) {
  const at = Date.now();
  while (samples[0]?.at < at - HISTORY_MS) samples.shift();
  if (!nodes || nodes === previous) return;
  const intervals = intervalsSincePrevious(nodes);
  previous = nodes;
  if (intervals.length === 0) return;

  /** @param {Counter} counter */
  const rate = counter =>
    intervals.reduce((sum, { from, to, seconds }) => sum + Math.max(0, to[counter] - from[counter]) / seconds, 0);
  /** @type {(ops: Counter, bytes: Counter, ns: Counter) => Rates} */
  const rates = (ops, bytes, ns) => ({ iops: rate(ops), bytes: rate(bytes), ns: rate(ops) ? rate(ns) / rate(ops) : null });
  samples.push({ at, read: rates('reads', 'read_bytes', 'read_ns'), write: rates('writes', 'written_bytes', 'write_ns') });
}
