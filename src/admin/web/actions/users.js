// What can be done with users of the console and the admin API.

import { defineAction } from '../core/action.js';
import { ROLES, session } from '../core/api.js';
import { copyLine, notice } from '../ui/widgets.js';
import { nameField, scopeFields } from './fields.js';

export const createUser = () => defineAction({
  label: 'Create user',
  route: 'POST users',
  command: ['user', 'create'],
  fields: [
    nameField(),
    {
      key: 'role', label: 'Role', flag: '--role', isRequired: true, placeholder: 'Choose a role', choices: () => ROLES,
      hint: 'metrics reads only status and metrics. A viewer reads the rest too. An operator also manages images, volumes and ' +
        'buckets, and drains disks and nodes. An admin may do everything. Viewers and operators can be limited to a pool or prefix.',
    },
    { key: 'seconds', label: 'Expires after', flag: '--for', type: 'time', placeholder: 'Never; or a time such as 90d' },
    ...scopeFields(),
  ],
  done: ({ token = '' }) => [notice('warn', 'Save the token now. It will not be shown again.'), copyLine('Token', token)],
});

/** @param {api.User} user */
export const deleteUser = ({ name }) => defineAction({
  label: 'Delete',
  title: `Delete user ${name}`,
  route: 'DELETE users/{name}',
  dependents: 'GET users/{name}/dependents',
  name,
  command: ['user', 'delete', name],
  warning: name === session.user?.name
    ? 'This is your own user, so you will be signed out.'
    : 'Everyone who uses its token will lose access at once.',
});
