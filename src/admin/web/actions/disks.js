// Adding and replacing disks. A node touches only its own devices, so the actions of another node lead to its console.

import { defineAction } from '../core/action.js';
import { may, request, session } from '../core/api.js';
import { h } from '../core/dom.js';
import { otherConsoles } from '../core/endpoints.js';
import { shell } from '../core/format.js';
import { SLOW_MS, read } from '../core/live.js';
import { openMessage } from '../ui/dialog.js';
import { offer } from '../ui/form.js';
import { button, copyLine, problemNotice } from '../ui/widgets.js';

/** @import { Action, Field } from '../core/action.js' */
/** @import { Leaf } from '../core/dom.js' */

const ENCRYPTED_TAG = 'encrypted';

const freeDevices = () => (read('GET disks', {}, SLOW_MS) ?? []).filter(disk => disk.free).map(disk => disk.path);

const keysInUse = () => [...new Set(['cluster', ...(read('GET osds') ?? []).flatMap(osd => osd.key_name ?? [])])];

/** @type {Field<'path' | 'size_bytes'>[]} */
const DEVICE_FIELDS = [
  {
    key: 'path',
    label: 'Path',
    placeholder: '/dev/nvme1n1',
    suggestions: freeDevices,
    hint: 'A file with any data is refused, and so is a device with a signature or with data in its first 4 MiB.',
  },
  {
    key: 'size_bytes',
    label: 'Size',
    flag: '--size',
    type: 'size',
    placeholder: 'The whole device',
    hint: 'Only needed to create a file.',
  },
];

/** @type {Field<'key_name'>} */
const KEY_FIELD = {
  key: 'key_name',
  label: 'Key',
  flag: '--key-name',
  placeholder: 'The default',
  suggestions: keysInUse,
  hint: 'Encrypts the disk with this external key of the node, or with the key “cluster”.',
};

/** @type {Field<'encrypt' | 'key_name'>[]} */
const ENCRYPTION_FIELDS = [
  {
    key: 'encrypt',
    label: 'Encrypt',
    flag: '--encrypt',
    type: 'checkbox',
    hint: 'A disk cannot be encrypted later. With the setting disk.encrypt, every new disk is.',
  },
  KEY_FIELD,
];

/** @type {Field<'encrypt' | 'key_name'>[]} */
const UNKNOWN_KEY_FIELDS = [
  { ...KEY_FIELD, placeholder: '', hint: 'The old disk may be encrypted, with an unknown key. Enter a key, or tick the box below.' },
  { key: 'encrypt', label: 'Do not encrypt', flag: '--no-encrypt', type: 'checkbox', isNegated: true },
];

/** @param {string} node */
export const addDisk = node => defineAction({
  label: 'Add disk',
  title: `Add a disk to ${node}`,
  route: 'POST disks',
  command: ['disk', 'add'],
  fields: [...DEVICE_FIELDS, ...ENCRYPTION_FIELDS],
});

/**
 * As `skerry osd replace` does, gives the new disk the old one's class, tags and share, and drains the old one.
 * @type {(old: api.Osd, added: api.Routes['POST disks']['reply']) => Promise<void>}
 */
async function takePlace(old, added) {
  if (added.name === old.name) return; // The old disk is back.
  const tags = [...old.tags.split(',').filter(tag => tag && tag !== ENCRYPTED_TAG), ...added.key_name ? [ENCRYPTED_TAG] : []].join();
  await request('PATCH osds/{name}', { name: added.name }, { body: { class: old.class, tags, share_percent: old.share_percent } });
  await request('PATCH osds/{name}', { name: old.name }, { body: { share_percent: 0 } });
}

/**
 * A disk without a record may have lost its tag, so the other disks count too.
 * @param {api.Osd} osd
 */
const hasUnknownKey = osd => !osd.key_name && (osd.encrypted ??
  [osd, ...read('GET osds') ?? []].some(other => other.key_name || other.tags.split(',').includes(ENCRYPTED_TAG)));

/** @param {api.Osd} osd */
export function replaceDisk(osd) {
  const needsChoice = hasUnknownKey(osd);
  const keyFields = osd.key_name ? [{ ...KEY_FIELD, placeholder: osd.key_name }] : ENCRYPTION_FIELDS;
  const canBeRebuilt = osd.pgs_last_copy + osd.pgs_last_shard === 0;
  const drive = [osd.path, osd.model, osd.serial && `serial number ${osd.serial}`].filter(Boolean).join(', ');
  return defineAction({
    label: 'Replace',
    title: `Replace ${osd.name}`,
    route: 'POST disks',
    command: ['osd', 'replace', osd.name],
    body: osd.key_name ? { key_name: osd.key_name } : {},
    fields: [...DEVICE_FIELDS, ...needsChoice ? UNKNOWN_KEY_FIELDS : keyFields],
    isReady: ({ key_name, encrypt }) => canBeRebuilt && (!needsChoice || Boolean(key_name) !== Boolean(encrypt)),
    note: () => canBeRebuilt
      ? [
        drive && h('p', {}, `The old disk: ${drive}.`),
        h('p', {}, `The new disk gets its class, tags and key. Once the data is rebuilt, you can remove ${osd.name}.`),
      ]
      : problemNotice({ message: `No other disks can rebuild ${osd.name}`, action: 'Bring it back if at all possible.' }),
    finish: added => takePlace(osd, added),
  });
}

/** @type {(node: string, action: Action, command: string[]) => void} */
function showWayTo(node, action, command) {
  const open = otherConsoles().find(other => other.node === node)?.open;
  openMessage(action.title ?? action.label, [
    h('p.muted', {}, `Only ${node} can use its devices. ${open ? 'Switch to its console, or run' : 'Run'} this command there.`),
    open && h('div.buttons', {}, button(`Switch to ${node}`, open, 'primary')),
    copyLine(`On ${node}`, shell('skerry', ...command, 'PATH')),
  ]);
}

/**
 * The button for one of these actions on a node.
 * @type {(node: string, action: Action) => Leaf}
 */
export function offerOn(node, action) {
  const { command } = action;
  if (node === session.user?.node || typeof command === 'function') return offer(action);
  return may(action.route) && button(action.label, () => showWayTo(node, action, command));
}
