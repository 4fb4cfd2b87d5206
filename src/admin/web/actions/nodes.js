// Adding nodes; draining and removing nodes and disks.

import { defineAction } from '../core/action.js';
import { ApiError, request } from '../core/api.js';
import { h } from '../core/dom.js';
import { failureOf, read } from '../core/live.js';
import { openMessage } from '../ui/dialog.js';
import { copyLine, problemNotice } from '../ui/widgets.js';

/** From this feature level, a node that is up can list all its clients. */
const LEVEL_DEPENDENTS = 5;

export const showHowToJoin = () => openMessage('Add node', [
  h('p.muted', {}, 'Install Skerry on the new host, then let it join with a one-time token. It appears here once it has joined.'),
  copyLine('On an existing node, as root', 'skerry token create | ssh root@HOST skerry join - --service'),
]);

/**
 * What draining a node and a disk have in common: it starts only if the data has somewhere to go.
 * @param {string} name
 */
function draining(name) {
  const verdict = () => read('GET osds/{name}/ok-to-drain', { name });
  return {
    label: 'Drain',
    title: `Drain ${name}`,
    name,
    isReady: () => verdict()?.ok ?? false,
    note() {
      const failure = failureOf('GET osds/{name}/ok-to-drain', { name });
      if (!verdict()) return failure ? problemNotice(failure.problem) : 'Checking whether its data has somewhere to go…';
      return verdict()?.ok
        ? 'Its data moves to other disks in the background, while clients keep working.'
        : problemNotice({ ...verdict(), message: `Cannot drain ${name} now` });
    },
  };
}

/** @param {string} name */
const undraining = name =>
  ({ label: 'Use again', title: `Use ${name} again`, name, note: () => 'Data moves back in the background.' });

/** @param {api.Osd} osd */
export const drainDisk = ({ name }) =>
  defineAction({ ...draining(name), route: 'PATCH osds/{name}', body: { share_percent: 0 }, command: ['osd', 'drain', name] });

/** @param {api.Osd} osd */
export const undrainDisk = ({ name }) =>
  defineAction({ ...undraining(name), route: 'PATCH osds/{name}', body: { share_percent: 100 }, command: ['osd', 'in', name] });

/** @param {api.Node} node */
export const drainNode = ({ name }) => defineAction({
  ...draining(name),
  route: 'PATCH nodes/{name}',
  dependents: 'GET nodes/{name}/dependents',
  body: { leaving: true },
  command: ['node', 'drain', name],
});

/** @param {api.Node} node */
export const undrainNode = ({ name }) => defineAction({
  ...undraining(name),
  route: 'PATCH nodes/{name}',
  body: { leaving: false },
  command: ['node', 'drain', name, '--undo'],
});

/** @param {api.Osd} osd */
export const removeDisk = ({ name }) => defineAction({
  label: 'Remove',
  title: `Remove ${name}`,
  route: 'DELETE osds/{name}',
  name,
  command: ['osd', 'remove', name],
  warning: 'The cluster will lose this disk and its capacity. This is refused while data depends on it.',
});

/**
 * The API refuses the node's removal in these cases too, but by then its disks would be gone.
 * @param {string} name
 */
async function refuseIfInUse(name) {
  const { dependents, unanswered } = await request('GET nodes/{name}/dependents', { name });
  const [nodes, { level }] = await Promise.all([request('GET nodes'), request('GET status')]);
  const isUsed = dependents.some(dependent => dependent.running);
  const isSilent = level >= LEVEL_DEPENDENTS && nodes.some(node => node.up && unanswered.includes(node.name));
  if (!isUsed && !isSilent) return;
  throw new ApiError(409, {
    code: 'in_use',
    message: `Node ${name} ${isUsed ? 'is still' : 'may still be'} in use`,
    action: `${isUsed ? 'Move its clients to other nodes' : 'Try again in a few seconds'}, or tick Force.`,
  });
}

/** @param {api.Node} node */
export const removeNode = ({ name }) => defineAction({
  label: 'Remove',
  title: `Remove ${name}`,
  route: 'DELETE nodes/{name}',
  dependents: 'GET nodes/{name}/dependents',
  name,
  command: ['node', 'remove', name],
  queryFields: [{ key: 'force', label: 'Force', flag: '--force', type: 'checkbox', hint: 'Remove it even if that cuts off clients.' }],
  warning: 'The cluster will lose this node and its disks. To come back, the host has to join again.',
  async prepare({ force }) {
    if (!force) await refuseIfInUse(name);
    for (const osd of await request('GET osds')) {
      if (osd.node === name) await request('DELETE osds/{name}', { name: osd.name });
    }
  },
});
