// What can be done with a backup target and its restore points.

import { defineAction } from '../core/action.js';
import { date } from '../core/format.js';
import { read } from '../core/live.js';
import { navigate } from '../core/router.js';

/** @import { Field } from '../core/action.js' */

/** @type {() => Field<'pools'>} */
const poolsField = () => ({
  key: 'pools', label: 'Pool', flag: '--pool', placeholder: 'as in the backup',
  choices: () => (read('GET pools') ?? []).map(pool => pool.name),
});

/** @type {(flag: string, text: string) => string[]} */
const option = (flag, text) => text ? [flag, text] : [];

/** @param {api.BackupTarget} target */
export const runBackup = ({ name }) => defineAction({
  label: 'Back up now',
  title: `Start a backup to ${name}`,
  route: 'POST backup-targets/{name}/run',
  name,
  command: ['backup', 'run', name],
});

/** @param {api.BackupTarget} target */
export const verifyBackups = ({ name }) => defineAction({
  label: 'Verify',
  title: `Start to verify ${name}`,
  route: 'POST backup-targets/{name}/verify',
  name,
  command: ['backup', 'verify', name],
});

/** @param {api.BackupTarget} target */
export const refreshPoints = ({ name }) => defineAction({
  label: 'Refresh',
  title: `Read the restore points of ${name} again`,
  route: 'POST backup-targets/{name}/refresh',
  name,
  command: ['backup', 'list', name, '--refresh'],
});

/** @type {(target: string, point: api.RestorePoint) => import('../core/action.js').Action} */
export const restoreOne = (name, { point, time }) => defineAction({
  label: 'Restore',
  title: `Start a restore from ${date(time)}`,
  route: 'POST backup-targets/{name}/restore',
  name,
  body: { point },
  command: values => ['backup', 'restore', name, values.names || 'NAME', '--point', String(point),
    ...option('--as', values.as), ...option('--pool', values.pools)],
  fields: [
    { key: 'names', label: 'Image, volume or bucket', type: 'list', placeholder: 'vm1, volume:home or bucket:photos' },
    { key: 'as', label: 'New name', flag: '--as', hint: 'Needed while the original exists: a restore overwrites nothing.' },
    poolsField(),
  ],
});

/** @typedef {{target: string, point: number, object: string, path: string}} Place Something in a restore point. */

/** @param {Place} place */
function nameBeside({ object, path }) {
  const isFile = object.startsWith('volume:') && path;
  return isFile ? `${path.split('/').at(-1)}.restored` : `${object.split(':').at(-1)}-restored`;
}

/** @param {Place} place */
function destinationHint({ object, path }) {
  if (object.startsWith('bucket:')) return 'Of a new bucket, with the same owner. Only current versions are restored.';
  return path ? 'A name in the same directory, or a path from the root of the volume.' : 'A restore overwrites nothing.';
}

/** @type {(place: Place, time: string | null) => import('../core/action.js').Action} */
export function restorePlace(place, time) {
  const { target: name, point, object, path } = place;
  return defineAction({
    label: 'Restore',
    title: `Start to restore ${path || object} from ${date(time)}`,
    route: 'POST backup-targets/{name}/restore',
    name,
    body: { point, names: [object], ...path && { path } },
    command: ['backup', 'restore', name, object, ...option('--path', path), '--point', String(point)],
    fields: [{ key: 'as', label: 'New name', flag: '--as', value: nameBeside(place), hint: destinationHint(place) }],
    done: () => navigate('backups', name),
  });
}

/** @type {(target: string, point: api.RestorePoint) => import('../core/action.js').Action} */
export const restoreAll = (name, { point, time }) => defineAction({
  label: 'Restore all',
  title: `Start to restore everything from ${date(time)}`,
  route: 'POST backup-targets/{name}/restore',
  name,
  body: { point, all: true },
  command: ['backup', 'restore', name, '--all', '--point', String(point)],
  fields: [poolsField()],
  note: () => 'Users, keys and grants that this cluster may have removed since are left out. The result of the job names them.',
});
