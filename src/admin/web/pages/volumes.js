// The list of volumes, and the page of one.

import { addExport, createVolume, deleteVolume, editExport, removeExport, resizeVolume } from '../actions/volumes.js';
import { h } from '../core/dom.js';
import { canOpen, nfsEndpoint } from '../core/endpoints.js';
import { UNKNOWN, count, shell, size } from '../core/format.js';
import { SLOW_MS, read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { remoteTable, table } from '../ui/table.js';
import { badge, card, connectLine, copyLine, facts, labels, link, muted, pageHeader, usage } from '../ui/widgets.js';
import { scheduleCard } from './schedules.js';
import { snapshotsCard } from './snapshots.js';

export const volumesPage = () => [
  pageHeader('Volumes', 'File systems, shared over NFS', offer(createVolume(), 'primary')),
  h('section.card', {}, remoteTable('GET volumes', {
    noun: 'volumes',
    key: volume => volume.name,
    columns: {
      Name: volume => [link('volumes', volume.name), ' ', volume.kind === 'buckets' && badge('holds buckets')],
      Used: ({ name }) => size(read('GET volumes/{name}', { name }, SLOW_MS)?.used_bytes), // Only its owner knows.
      'Size limit': volume => size(volume.size_bytes),
      Pool: volume => volume.pool,
      'Exported to': volume => volume.exports.map(row => row.network).join(', ') || UNKNOWN,
      Labels: volume => labels(volume.labels),
    },
  })),
];

/** @param {api.Volume} volume */
const detailsCard = volume => card('Details', null, facts({
  Used: usage(volume.used_bytes, volume.size_bytes),
  Files: count(volume.files),
  Pool: volume.pool,
  'Served by': volume.owner ?? badge('no node', 'warn'),
  Labels: labels(volume.labels),
}));

/** @type {(volume: string, options: (port: string) => string) => (address: string) => string} */
const mountCommand = (volume, options) => address => {
  const [host, port] = address.split(/:(?=\d+$)/);
  return shell('mount', '-t', 'nfs', '-o', options(port), `${host}:/${volume}`, '/mnt');
};

/** @param {api.Volume} volume */
function connectCard({ name, exports }) {
  if (exports.length === 0) return card('Connect', muted('Add an export first'));
  const address = nfsEndpoint(exports.map(row => row.network));
  if (!address) {
    return card('Connect', null, muted('No node listens where these exports allow clients to connect.'),
      canOpen('nfs') && copyLine('Open NFS on all nodes', 'skerry config set nfs.port 2049'));
  }
  return card('Connect', null,
    connectLine('NFS', address, mountCommand(name, port => `port=${port}`)),
    connectLine('NFSv3', address, mountCommand(name, port => `vers=3,proto=tcp,port=${port},mountport=${port}`)));
}

/** @param {api.Volume} volume */
const exportsCard = volume => card('Exports', offer(addExport(volume)), table(volume.exports, {
  noun: 'exports',
  key: row => row.network,
  columns: {
    Network: row => row.network,
    Access: row => row.read_only ? 'read-only' : 'read-write',
    Squash: row => row.squash,
    'Client ports': row => row.any_port ? 'any' : 'privileged',
  },
  buttons: row => [offer(editExport(row)), offer(removeExport(row), 'danger')],
}));

/** @param {string} name */
export function volumePage(name) {
  const volume = read('GET volumes/{name}', { name });
  if (volume?.kind === 'buckets') {
    return [pageHeader(volume.name, 'This volume holds S3 buckets'), detailsCard(volume), scheduleCard('volumes', volume)];
  }
  return volume && [
    pageHeader(volume.name, 'Volume', offer(resizeVolume(volume)), offer(deleteVolume(volume), 'danger')),
    h('div.columns', {}, detailsCard(volume), connectCard(volume)),
    exportsCard(volume),
    snapshotsCard(`volume:${volume.name}`),
    scheduleCard('volumes', volume),
  ];
}
