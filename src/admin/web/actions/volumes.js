// What can be done with volumes and their NFS exports.

import { defineAction } from '../core/action.js';
import { request } from '../core/api.js';
import { exactSize } from '../core/format.js';
import { navigate } from '../core/router.js';
import { labelsField, nameField, poolField, readOnlyField } from './fields.js';
import { refuseIfChanged } from './outdated.js';

/** @import { Field } from '../core/action.js' */

const NOBODY = 65534;

/** @type {Field<'squash'>} */
const SQUASH = { key: 'squash', label: 'Squash', flag: '--squash', hint: 'Which users become nobody.' };
/** @type {Field<'any_port'>} */
const ANY_PORT = { key: 'any_port', label: 'Allow unprivileged client ports', flag: '--any-port', type: 'checkbox' };

/** @type {(bytes?: number | null) => Field<'size_bytes'>} */
const limitField = bytes =>
  ({ key: 'size_bytes', label: 'Size limit', flag: '--size', type: 'size', value: exactSize(bytes), placeholder: 'None' });

export const createVolume = () => defineAction({
  label: 'Create volume',
  route: 'POST volumes',
  command: ['volume', 'create'],
  fields: [nameField(), limitField(), poolField(), labelsField()],
  done: volume => navigate('volumes', volume.name),
});

/** @param {api.Volume} volume */
export const resizeVolume = ({ name, size_bytes }) => defineAction({
  label: 'Resize',
  title: `Resize ${name}`,
  route: 'PATCH volumes/{name}',
  name,
  command: ['volume', 'set', name],
  isEdit: true,
  note: () => 'A limit below what is in use deletes nothing.',
  fields: [limitField(size_bytes)],
});

/** @param {api.Volume} volume */
export const deleteVolume = ({ name }) => defineAction({
  label: 'Delete',
  title: `Delete ${name}`,
  route: 'DELETE volumes/{name}',
  dependents: 'GET volumes/{name}/dependents',
  name,
  command: ['volume', 'delete', name, '--yes'],
  warning: 'All its files and exports will be lost. Volumes do not go to the trash.',
  done: () => navigate('volumes'),
});

/** @param {api.Volume} volume */
export const addExport = ({ name }) => defineAction({
  label: 'Add export',
  title: `Export ${name}`,
  route: 'POST exports',
  body: { volume: name },
  command: ['export', 'add', name],
  fields: [
    { key: 'network', label: 'Network', placeholder: '10.0.0.0/24', hint: 'The network or address that may mount the volume.' },
    { ...SQUASH, placeholder: 'root', choices: () => ['none', 'all'] },
    readOnlyField(),
    ANY_PORT,
  ],
});

/** @param {api.Export} row */
export function editExport(row) {
  const { volume, network, anon_uid = NOBODY, anon_gid = NOBODY, server_groups = false } = row;
  const identities = [
    ...anon_uid === NOBODY && anon_gid === NOBODY ? [] : ['--anon-uid', String(anon_uid), '--anon-gid', String(anon_gid)],
    ...server_groups ? ['--server-groups'] : [],
  ];
  return defineAction({
    label: 'Edit',
    title: `Edit the export to ${network}`,
    route: 'POST exports',
    isEdit: true,
    body: { volume, network, squash: row.squash, read_only: row.read_only, any_port: row.any_port, anon_uid, anon_gid, server_groups },
    command: ({ squash, read_only, any_port }) => ['export', 'add', volume, network, '--squash', squash,
      read_only ? '--read-only' : '--read-write', ...any_port ? ['--any-port'] : [], ...identities],
    fields: [
      { ...SQUASH, value: row.squash, choices: () => ['root', 'none', 'all'] },
      { ...readOnlyField(), value: row.read_only ? 'on' : '' },
      { ...ANY_PORT, value: row.any_port ? 'on' : '' },
    ],
    async prepare() {
      const { exports } = await request('GET volumes/{name}', { name: volume });
      refuseIfChanged('this export', row, exports.find(other => other.network === network));
    },
  });
}

/** @param {api.Export} row */
export const removeExport = ({ volume, network }) => defineAction({
  label: 'Remove',
  title: `Remove the export to ${network}`,
  route: 'DELETE exports/{name}',
  dependents: 'GET exports/{name}/dependents',
  name: `${volume}:${network}`,
  command: ['export', 'remove', volume, network],
  warning: `Clients that rely on this export will lose access to ${volume}, even if they have it mounted.`,
  confirm: volume,
});
