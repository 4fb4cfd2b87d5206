// Nodes and their disks.

import { addDisk, offerOn, replaceDisk } from '../actions/disks.js';
import { drainDisk, drainNode, removeDisk, removeNode, showHowToJoin, undrainDisk, undrainNode } from '../actions/nodes.js';
import { may, session } from '../core/api.js';
import { h } from '../core/dom.js';
import { UNKNOWN, count, date } from '../core/format.js';
import { read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { diskState, nodeState } from '../ui/topology.js';
import { badge, button, card, muted, pageHeader, usage } from '../ui/widgets.js';

/** @param {api.Node} node */
const isRemovable = ({ name }) =>
  name !== session.user?.node && read('GET osds')?.every(osd => osd.node !== name || osd.pgs_needed === 0);

/** @param {api.Node} node */
function raftRole({ leader, voter }) {
  if (leader) return 'leader';
  return voter ? 'voter' : UNKNOWN;
}

/** @param {api.Osd} osd */
const device = ({ path, model, serial }) =>
  h('div.device', {}, h('div', {}, path ?? UNKNOWN), muted([model, serial && `S/N ${serial}`].filter(Boolean).join(' · ')));

/** @param {api.Osd} osd */
function encryption({ encrypted, key_name, key_lost, key_last_worked }) {
  if (!encrypted) return encrypted === false ? muted('none') : UNKNOWN;
  return h('span', { title: `The key last worked: ${date(key_last_worked)}` },
    key_name === 'cluster' ? 'cluster key' : `key ${key_name}`, ' ', key_lost && badge('key lost', 'error'));
}

/**
 * A disk that is locked, or whose node is down, is probably intact.
 * @param {api.Osd} osd
 */
const isDead = osd => !osd.up && !osd.locked && read('GET nodes')?.some(node => node.name === osd.node && node.up);

export const nodesPage = () => [
  pageHeader('Nodes', 'The hosts and disks of the cluster', may('POST disks') && button('Add node', showHowToJoin, 'primary')),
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
      : [node.up && offerOn(node.name, addDisk(node.name)), offer(drainNode(node))],
  })),
  card('Disks', null, table(read('GET osds'), {
    noun: 'disks',
    key: osd => [osd.name, osd.node, osd.class, osd.path, osd.model, osd.serial, osd.key_name].join(' '),
    columns: {
      Name: osd => osd.name,
      State: osd => badge(...diskState(osd, read('GET nodes'))),
      Node: osd => osd.node,
      Device: device,
      Encryption: encryption,
      Class: osd => osd.class || UNKNOWN,
      Used: osd => usage(osd.taken_bytes, osd.size_bytes),
      PGs: osd => count(osd.pgs),
    },
    buttons: osd => osd.share_percent > 0
      ? [isDead(osd) && offerOn(osd.node, replaceDisk(osd)), offer(drainDisk(osd))]
      : [offer(undrainDisk(osd)), osd.pgs_needed === 0 && offer(removeDisk(osd), 'danger')],
  })),
];
