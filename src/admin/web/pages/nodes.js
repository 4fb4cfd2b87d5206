// Nodes and their disks.

import { addDisk, drainDisk, drainNode, removeDisk, removeNode, showHowToJoin, undrainDisk, undrainNode } from '../actions/nodes.js';
import { may, session } from '../core/api.js';
import { h } from '../core/dom.js';
import { UNKNOWN, count } from '../core/format.js';
import { read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { diskState, nodeState } from '../ui/topology.js';
import { badge, button, card, pageHeader, usage } from '../ui/widgets.js';

/** @param {api.Node} node */
const isRemovable = ({ name }) =>
  name !== session.user?.node && read('GET osds')?.every(osd => osd.node !== name || osd.pgs_needed === 0);

/** @param {api.Node} node */
function raftRole({ leader, voter }) {
  if (leader) return 'leader';
  return voter ? 'voter' : UNKNOWN;
}

export const nodesPage = () => [
  pageHeader('Nodes', 'The hosts and disks of the cluster', may(addDisk().route) && button('Add node', showHowToJoin, 'primary')),
  h('section.card', {}, table(read('GET nodes'), {
    noun: 'nodes',
    key: node => `${node.name} ${node.address} ${node.location}`,
    columns: {
      Name: node => node.name,
      State: node => badge(...nodeState(node)),
      Address: node => node.address,
      Location: node => node.location,
      Quorum: raftRole,
      Version: node => node.version ?? UNKNOWN,
    },
    buttons: node => node.leaving
      ? [offer(undrainNode(node)), isRemovable(node) && offer(removeNode(node), 'danger')]
      : offer(drainNode(node)),
  })),
  card('Disks', offer(addDisk()), table(read('GET osds'), {
    noun: 'disks',
    key: osd => `${osd.name} ${osd.node} ${osd.class}`,
    columns: {
      Name: osd => osd.name,
      State: osd => badge(...diskState(osd, read('GET nodes'))),
      Node: osd => osd.node,
      Class: osd => osd.class || UNKNOWN,
      Used: osd => usage(osd.taken_bytes, osd.size_bytes),
      PGs: osd => count(osd.pgs),
    },
    buttons: osd => osd.share_percent > 0
      ? offer(drainDisk(osd))
      : [offer(undrainDisk(osd)), osd.pgs_needed === 0 && offer(removeDisk(osd), 'danger')],
  })),
];
