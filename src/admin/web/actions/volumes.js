// What can be done with volumes and their NFS exports.

import { defineAction } from '../core/action.js';
import { exactSize, size } from '../core/format.js';
import { navigate } from '../core/router.js';
import { labelsField, nameField, poolField, readOnlyField } from './fields.js';

/** @import { Field } from '../core/action.js' */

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
export const deleteVolume = ({ name, used_bytes }) => defineAction({
  label: 'Delete',
  title: `Delete ${name}`,
  route: 'DELETE volumes/{name}',
  dependents: 'GET volumes/{name}/dependents',
  name,
  command: ['volume', 'delete', name, '--yes'],
  loss: () => `All its files${used_bytes ? ` (${size(used_bytes)})` : ''} and exports will be lost. Volumes do not go to the trash.`,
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
    {
      key: 'squash',
      label: 'Squash',
      flag: '--squash',
      placeholder: 'root',
      choices: () => ['none', 'all'],
      hint: 'Which users become nobody.',
    },
    readOnlyField(),
    { key: 'any_port', label: 'Allow unprivileged client ports', flag: '--any-port', type: 'checkbox' },
  ],
});

/** @param {api.Export} row */
export const removeExport = ({ volume, network }) => defineAction({
  label: 'Remove',
  title: `Remove the export to ${network}`,
  route: 'DELETE exports/{name}',
  dependents: 'GET exports/{name}/dependents',
  name: `${volume}:${network}`,
  command: ['export', 'remove', volume, network],
  loss: () => `Clients that rely on this export will lose access to ${volume}, even if they have it mounted.`,
  confirm: volume,
});
