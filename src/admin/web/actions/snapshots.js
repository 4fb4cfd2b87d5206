// What can be done with snapshots. Their subject is the name of an image, or `volume:NAME`.

import { defineAction } from '../core/action.js';
import { date } from '../core/format.js';
import { navigate } from '../core/router.js';
import { nameField } from './fields.js';

/** @param {api.Snapshot} snapshot */
export const isOfVolume = snapshot => snapshot.name.startsWith('volume:');

/** @param {string} subject */
export const takeSnapshot = subject => defineAction({
  label: 'Take snapshot',
  route: 'POST snapshots',
  body: { images: [subject] },
  command: values => ['snapshot', 'create', `${subject}@${values.name || 'NAME'}`],
  fields: [{ key: 'name', label: 'Name', placeholder: 'before-upgrade' }],
});

/** @param {api.Snapshot} snapshot */
export const cloneSnapshot = snapshot => defineAction({
  label: 'Clone',
  title: `Clone ${snapshot.name}`,
  route: 'POST snapshots/{name}/clone',
  name: snapshot.name,
  command: [isOfVolume(snapshot) ? 'volume' : 'image', 'clone', snapshot.name.replace(/^volume:/, '')],
  fields: [nameField()],
  done: clone => navigate(isOfVolume(snapshot) ? 'volumes' : 'images', clone.name),
});

/** @param {api.Snapshot} snapshot */
export const rollBack = ({ name, image }) => defineAction({
  label: 'Roll back',
  title: `Roll back to ${name}`,
  route: 'POST snapshots/{name}/rollback',
  name,
  command: ['snapshot', 'rollback', name, '--yes'],
  dependents: image.startsWith('volume:') ? 'GET volumes/{name}/dependents' : 'GET images/{name}/dependents',
  dependentsOf: image.replace(/^volume:/, ''),
  confirm: image,
});

/** @param {api.Snapshot} snapshot */
export const deleteSnapshot = ({ name, snapshot, made }) => defineAction({
  label: 'Delete',
  title: `Delete ${name}`,
  route: 'DELETE snapshots/{name}',
  dependents: 'GET snapshots/{name}/dependents',
  name,
  command: ['snapshot', 'delete', name],
  warning: `The state as of ${date(made)} will be lost permanently. Current data and other snapshots are not affected.`,
  confirm: snapshot,
});
