// The picture of nodes and their disks, and of how much data has all its replicas.

import { h } from '../core/dom.js';
import { count, size } from '../core/format.js';
import { icon } from './icons.js';
import { badge, bar, empty, muted, usageBar } from './widgets.js';

/** @import { Tree } from '../core/dom.js' */
/** @import { Tone } from './widgets.js' */

/** @type {(node: api.Node) => [text: string, tone: Tone]} */
export function nodeState(node) {
  if (!node.up) return [node.state, node.incarnation ? 'error' : 'plain'];
  return node.leaving ? ['leaving', 'warn'] : ['up', 'ok'];
}

/**
 * Without a quorum nobody can mark a disk down, so its node's state counts too.
 * @type {(osd: api.Osd, nodes: api.Node[] | undefined) => [text: string, tone: Tone]}
 */
export function diskState(osd, nodes) {
  const node = nodes?.find(({ name }) => name === osd.node);
  if (osd.locked) return ['locked', 'error'];
  if (osd.state !== 'up') return [osd.state, 'error'];
  if (node?.up === false) return ['unreachable', 'error'];
  if (osd.share_percent === 0 || node?.leaving) return osd.pgs_needed ? ['draining', 'busy'] : ['drained', 'plain'];
  return osd.pgs_behind ? ['recovering', 'busy'] : ['up', 'ok'];
}

/** @type {(osd: api.Osd, node: api.Node) => Tree} */
function diskTile(osd, node) {
  const [state, tone] = diskState(osd, [node]);
  return h('li.disk', { class: tone },
    h('div.spread', {}, osd.name, state === 'up' ? muted(`${size(osd.taken_bytes)} of ${size(osd.size_bytes)}`) : h('b', {}, state)),
    usageBar(osd.taken_bytes, osd.size_bytes));
}

/** @type {(node: api.Node, osds: api.Osd[]) => Tree} */
function nodeTile(node, osds) {
  const [state, tone] = nodeState(node);
  return h('li.node', { key: node.id, class: tone, 'aria-label': node.name },
    h('header', {}, icon('nodes'), h('strong', {}, node.name), muted(node.leader && 'leader'), badge(state, tone)),
    osds.length ? h('ul', {}, osds.map(osd => diskTile(osd, node))) : muted('No disks'));
}

/** @type {(nodes: api.Node[] | undefined, osds: api.Osd[] | undefined) => Tree} */
export const topology = (nodes, osds) => nodes && osds
  ? h('ul.topology', {}, nodes.map(node => nodeTile(node, osds.filter(osd => osd.node === node.name))))
  : empty('Loading…');

/** @param {api.PgCounts} pgs */
export function redundancy({ total, whole, misplaced, degraded, blocked }) {
  /** @type {[amount: number, state: string, tone: Tone][]} */
  const parts = [
    [whole, 'healthy', 'ok'],
    [misplaced, 'misplaced', 'busy'],
    [degraded, 'degraded', 'warn'],
    [blocked, 'blocked', 'error'],
  ];
  return h('div.redundancy', {},
    h('div.spread', {}, muted('Placement groups'),
      h('div', {}, parts.map(([amount, state, tone]) =>
        amount > 0 && h('span.legend', { class: tone }, `${count(amount)} ${state}`)))),
    bar(...parts.map(([amount, , tone]) => /** @type {[number, Tone]} */ ([amount / total, tone]))));
}
