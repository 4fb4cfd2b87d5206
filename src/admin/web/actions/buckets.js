// What can be done with S3 buckets, users and access keys.

import { defineAction } from '../core/action.js';
import { exactSize, shell } from '../core/format.js';
import { read } from '../core/live.js';
import { navigate } from '../core/router.js';
import { copyLine, notice } from '../ui/widgets.js';
import { nameField } from './fields.js';

const users = () => [...new Set(read('GET s3-keys')?.map(key => key.user))];

export const createBucket = () => defineAction({
  label: 'Create bucket',
  route: 'POST buckets',
  command: ['bucket', 'create'],
  fields: [
    nameField(),
    { key: 'user', label: 'Owner', flag: '--user', value: users()[0], suggestions: users, hint: 'An existing S3 user.' },
  ],
  done: bucket => navigate('buckets', bucket.name),
});

/** @param {api.Bucket} bucket */
export const editBucket = ({ name, quota_bytes }) => defineAction({
  label: 'Edit',
  title: `Edit ${name}`,
  route: 'PATCH buckets/{name}',
  name,
  command: ['bucket', 'set', name],
  isEdit: true,
  fields: [
    {
      key: 'quota_bytes',
      label: 'Quota',
      flag: '--quota',
      type: 'size',
      value: exactSize(quota_bytes),
      isNullable: true,
      placeholder: 'None',
    },
    {
      key: 'versioning',
      label: 'Versioning',
      flag: '--versioning',
      placeholder: 'Unchanged',
      choices: () => ['enabled', 'suspended'],
    },
  ],
});

/** @param {api.Bucket} bucket */
export const deleteBucket = ({ name }) => defineAction({
  label: 'Delete',
  title: `Delete ${name}`,
  route: 'DELETE buckets/{name}',
  dependents: 'GET buckets/{name}/dependents',
  name,
  command: ['bucket', 'delete', name],
  warning: 'Its settings and unfinished uploads will be lost. Only an empty bucket can be deleted.',
  done: () => navigate('buckets'),
});

/** @param {{value?: string, placeholder?: string}} initial */
const presetField = initial => /** @type {const} */ ({
  key: 'preset',
  label: 'Preset',
  flag: '--preset',
  choices: () => ['objects-only', 'read-only', 'append-only', 'none'],
  hint: 'With none, the key can also create buckets and change their policies and locks.',
  ...initial,
});

/** @param {string} placeholder */
const expiryField = placeholder => /** @type {const} */ ({
  key: 'expires',
  label: 'Expires',
  flag: '--expires',
  placeholder,
  hint: 'A lifetime such as 90d or 1y (m and M are minutes), a date such as 2035-01-31, or never.',
});

export const createKey = () => defineAction({
  label: 'Create key',
  route: 'POST s3-keys',
  command: ['s3', 'key', 'create'],
  fields: [
    { key: 'user', label: 'User', suggestions: users, hint: 'A new or existing S3 user.' },
    { key: 'buckets', label: 'Limit to buckets', flag: '--bucket', placeholder: 'logs,backup-*' },
    presetField({ value: 'objects-only' }),
    expiryField('never'),
  ],
  queryFields: [{
    key: 'existing_user',
    label: 'Existing user',
    flag: '--existing-user',
    type: 'checkbox',
    hint: 'Needed for a user that has no key left. The key opens its buckets and grants.',
  }],
  done: ({ id, secret = '' }) => [
    notice('warn', 'Save the secret now. It will not be shown again.'),
    copyLine('Access key', id),
    copyLine('Secret', secret),
    copyLine('Environment',
      shell('export', `AWS_ACCESS_KEY_ID=${id}`, `AWS_SECRET_ACCESS_KEY=${secret}`, 'AWS_DEFAULT_REGION=us-east-1')),
  ],
});

/** @param {api.S3Key} key */
export const editKey = ({ id }) => defineAction({
  label: 'Edit',
  title: `Edit key ${id}`,
  route: 'PATCH s3-keys/{name}',
  name: id,
  command: ['s3', 'key', 'set', id],
  isEdit: true,
  fields: [presetField({ placeholder: 'Unchanged' }), expiryField('Unchanged')],
});

/** @param {api.S3Key} key */
export const deleteKey = ({ id, user }) => defineAction({
  label: 'Delete',
  title: `Delete key ${id}`,
  route: 'DELETE s3-keys/{name}',
  dependents: 'GET s3-keys/{name}/dependents',
  name: id,
  command: ['s3', 'key', 'delete', id],
  warning: `Clients that use this key will lose access. The buckets and objects of ${user} are kept.`,
  confirm: user,
});

/** @param {api.S3User} user */
export const deleteS3User = ({ name }) => defineAction({
  label: 'Delete',
  title: `Delete S3 user ${name}`,
  route: 'DELETE s3-users/{name}',
  name,
  command: ['s3', 'user', 'delete', name],
  warning: 'Its keys stop working, and a later user of this name gets none of its grants. A user that owns buckets cannot be deleted.',
  confirm: name,
  done: () => navigate('buckets'),
});
