// What can be done with pools.

import { defineAction } from '../core/action.js';
import { exactSize } from '../core/format.js';
import { read } from '../core/live.js';
import { notice, prose } from '../ui/widgets.js';
import { nameField } from './fields.js';

/** @import { Field } from '../core/action.js' */

/** @type {Field<'replicas'>} */
const REPLICAS = { key: 'replicas', label: 'Replicas', flag: '--replicas', type: 'number' };
/** @type {Field<'quota_bytes'>} */
const QUOTA = { key: 'quota_bytes', label: 'Quota', flag: '--quota', type: 'size', placeholder: 'None' };

const diskClasses = () => [...new Set(read('GET osds')?.map(osd => osd.class).filter(Boolean))];

export const createPool = () => defineAction({
  label: 'Create pool',
  route: 'POST pools',
  command: ['pool', 'create'],
  fields: [
    nameField(),
    { ...REPLICAS, placeholder: '3' },
    {
      key: 'ec',
      label: 'Erasure coding',
      flag: '--ec',
      placeholder: 'None',
      hint: 'Instead of replicas: data + parity shards, such as 4+2.',
    },
    {
      key: 'domain',
      label: 'Failure domain',
      flag: '--domain',
      placeholder: 'host',
      choices: () => ['osd', '1', '2', '3'],
      hint: 'A number counts the first parts of a location, such as hall-1/rack-2.',
    },
    {
      key: 'per_domain',
      label: 'Per failure domain',
      flag: '--per-domain',
      type: 'number',
      placeholder: '1',
      hint: 'How many replicas or shards may share a failure domain, on different hosts.',
    },
    { key: 'teams', label: 'Teams', flag: '--teams', placeholder: 'auto', hint: 'Teams per disk: auto, off or a number.' },
    { key: 'lead', label: 'Lead', flag: '--lead', placeholder: 'None', hint: 'Where primaries go: a node, a location or tag:WORD.' },
    { key: 'class', label: 'Disk class', flag: '--class', placeholder: 'Any', choices: diskClasses },
    QUOTA,
  ],
  done: pool => pool.warning && notice('warn', 'The pool was created. ', prose(pool.warning)),
});

/** @param {api.Pool} pool */
export const editPool = ({ name, ec, replicas, quota_bytes }) => defineAction({
  label: 'Edit',
  title: `Edit ${name}`,
  route: 'PATCH pools/{name}',
  name,
  command: ['pool', 'set', name],
  isEdit: true,
  fields: [...ec ? [] : [{ ...REPLICAS, value: String(replicas) }], { ...QUOTA, value: exactSize(quota_bytes) }],
});

/** @param {api.Pool} pool */
export const deletePool = ({ name }) => defineAction({
  label: 'Delete',
  title: `Delete ${name}`,
  route: 'DELETE pools/{name}',
  dependents: 'GET pools/{name}/dependents',
  name,
  command: ['pool', 'delete', name],
  warning: 'Its settings will be lost. Only a pool without images and volumes can be deleted.',
});
