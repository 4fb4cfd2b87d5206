// What can be done with client hosts, which use images but run no node.

import { defineAction } from '../core/action.js';
import { h } from '../core/dom.js';
import { openMessage } from '../ui/dialog.js';
import { copyLine, notice } from '../ui/widgets.js';
import { readOnlyField, scopeFields } from './fields.js';

export const showHowToAddHost = () => openMessage('Add client host', [
  h('p.muted', {}, 'Install Skerry on the host, then let it join with a one-time token. It appears here once it has joined.'),
  copyLine('On a node, as root', 'skerry token create --client | ssh root@HOST skerry join -'),
  h('p.muted', {}, 'To limit it from the start, add --pool, --prefix or --read-only after --client.'),
]);

/** @param {api.Host} host */
export const editHost = host => defineAction({
  label: 'Edit',
  title: `Edit ${host.name}`,
  route: 'PATCH hosts/{name}',
  name: host.name,
  command: ['host', 'set', host.name],
  isEdit: true,
  note: () => 'Limits apply at once. First unmap any image that they exclude: its I/O fails, and unflushed writes are lost.',
  fields: [
    ...scopeFields(host),
    { ...readOnlyField(), flag: '--access', words: ['read', 'write'], value: host.read_only ? 'on' : '' },
  ],
});

/** @param {api.Host} host */
export const removeHost = ({ name }) => defineAction({
  label: 'Remove',
  title: `Remove ${name}`,
  route: 'DELETE hosts/{name}',
  dependents: 'GET hosts/{name}/dependents',
  name,
  command: ['host', 'remove', name],
  warning: 'Its key will be revoked, its mappings will stop, and its images will be detached.',
  done: ({ unconfirmed = [] }) => unconfirmed.length > 0 &&
    notice('warn', `The host is removed, but these nodes have not yet confirmed that: ${unconfirmed.join(', ')}.`),
});
