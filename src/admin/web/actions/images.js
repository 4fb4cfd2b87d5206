// What can be done with images, their attachments and the trash.

import { defineAction } from '../core/action.js';
import { request } from '../core/api.js';
import { exactSize, plural, size } from '../core/format.js';
import { read } from '../core/live.js';
import { navigate } from '../core/router.js';
import { notice, prose } from '../ui/widgets.js';
import { labelsField, nameField, poolField, readOnlyField } from './fields.js';
import { refuseIfChanged } from './outdated.js';

/** @import { Action } from '../core/action.js' */

export const createImage = () => defineAction({
  label: 'Create image',
  route: 'POST images',
  command: ['image', 'create'],
  fields: [
    nameField(),
    { key: 'size_bytes', label: 'Size', type: 'size', placeholder: '20G', hint: 'Thin-provisioned: only written data takes space.' },
    poolField(),
    labelsField(),
  ],
  done: image => image.warning ? notice('warn', 'The image was created. ', prose(image.warning)) : navigate('images', image.name),
});

/** @param {api.Image} image */
export const editImage = ({ name, labels, description, iops, bytes_per_second: bandwidth }) => defineAction({
  label: 'Edit',
  title: `Edit ${name}`,
  route: 'PATCH images/{name}',
  name,
  command: ['image', 'set', name],
  isEdit: true,
  fields: [
    { key: 'description', label: 'Description', flag: '--description', value: description },
    labelsField(labels),
    { key: 'iops', label: 'IOPS limit', flag: '--iops', type: 'number', value: String(iops ?? ''), placeholder: 'None' },
    {
      key: 'bytes_per_second',
      label: 'Bandwidth limit',
      flag: '--bandwidth',
      type: 'size',
      value: exactSize(bandwidth),
      placeholder: 'None',
    },
  ],
  async prepare(values) {
    if (values.labels === labels) return;
    refuseIfChanged('its labels', labels, (await request('GET images/{name}', { name, usage: false })).labels);
  },
});

/** @param {api.Image} image */
export const resizeImage = ({ name, size_bytes }) => defineAction({
  label: 'Resize',
  title: `Resize ${name}`,
  route: 'PATCH images/{name}',
  name,
  command: ['image', 'resize', name],
  fields: [
    { key: 'size_bytes', label: 'Size', type: 'size', value: exactSize(size_bytes) },
    { key: 'shrink', label: 'Allow shrinking', flag: '--shrink', type: 'checkbox' },
  ],
});

/** @param {api.Image} image */
export const cloneImage = ({ name }) => defineAction({
  label: 'Clone',
  title: `Clone ${name}`,
  route: 'POST images/{name}/clone',
  name,
  command: ['image', 'clone', '--live', name],
  note: () => 'A crash-consistent copy of the image as it is now. It takes no space until it is written to.',
  fields: [nameField()],
  done: clone => navigate('images', clone.name),
});

/** @param {api.Image} image */
export const deleteImage = ({ name }) => defineAction({
  label: 'Delete',
  title: `Delete ${name}`,
  route: 'DELETE images/{name}',
  dependents: 'GET images/{name}/dependents',
  name,
  command: ['image', 'delete', name, '--yes'],
  done: () => navigate('images'),
});

const nodeNames = () => (read('GET nodes') ?? []).map(node => node.name);

/** @param {api.Image} image */
export const attachImage = ({ name }) => defineAction({
  label: 'Attach',
  title: `Attach ${name}`,
  route: 'POST images/{name}/attach',
  name,
  command: ['image', 'attach', name],
  note: () => 'This closes the image: hosts that are not attached lose access to it.',
  fields: [
    { key: 'host', label: 'Host', suggestions: nodeNames, hint: 'A node, an IP address, or the NQN of an NVMe host.' },
    { key: 'from', label: 'From', flag: '--from', placeholder: '10.0.0.0/24', hint: 'For NVMe only: where the host connects from.' },
    readOnlyField(),
  ],
});

/** @type {(image: api.Image, attachment: api.Attachment) => Action} */
export function detachImage(image, { host, snapshot }) {
  const name = snapshot ? `${image.name}@${snapshot}` : image.name;
  return defineAction({
    label: 'Detach',
    title: `Detach ${name}`,
    route: snapshot ? 'POST snapshots/{name}/detach' : 'POST images/{name}/detach',
    name,
    body: { host },
    command: ['image', 'detach', name, host],
    warning: `${host} will be fenced. Its I/O will fail, and what it has not flushed will be lost.`,
  });
}

/** @param {api.Image} image */
export const reopenImage = ({ name }) => defineAction({
  label: 'Reopen',
  title: `Reopen ${name}`,
  route: 'DELETE images/{name}/close',
  name,
  command: ['image', 'open', name],
  note: () => 'Hosts will no longer need an attachment to use this image.',
});

/** @param {api.Trashed} image */
export const restoreImage = ({ id, name }) => defineAction({
  label: 'Restore',
  title: `Restore ${name}`,
  route: 'POST trash/{name}/restore',
  name: `id:${id}`,
  command: ['trash', 'restore', `id:${id}`],
  fields: [{ ...nameField(), value: name }],
});

/** @param {api.Trashed} image */
export const purgeImage = ({ id, name, size_bytes, snapshots }) => defineAction({
  label: 'Purge',
  title: `Purge ${name}`,
  route: 'DELETE trash/{name}',
  name: `id:${id}`,
  command: ['trash', 'purge', `id:${id}`, '--yes'],
  warning: `This ${size(size_bytes)} image${snapshots ? ` and its ${plural(snapshots, 'snapshot')}` : ''} will be lost forever.`,
  confirm: name,
});
