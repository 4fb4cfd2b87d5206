// What can be done with a cluster setting.

import { defineAction } from '../core/action.js';
import { h } from '../core/dom.js';
import { SLOW_MS, read } from '../core/live.js';
import { dependentsView } from '../ui/dependents.js';
import { notice, prose } from '../ui/widgets.js';

/** @import { Leaf } from '../core/dom.js' */

/** @param {api.NodeSetting} node */
const exception = ({ node, state, value }) => ({
  cluster: '',
  own: `${node} overrides this setting with ${value}.`,
  unknown: `${node} runs a release without this setting.`,
  silent: `${node} is not responding.`,
})[state];

/**
 * Names the nodes on which a change may have no effect.
 * @param {string} name
 */
function exceptions(name) {
  const text = read('GET settings/{name}', { name }, SLOW_MS)?.nodes?.map(exception).filter(Boolean).join(' ');
  return text && notice('warn', text);
}

/**
 * Any change to a port that is open closes it.
 * @type {(name: string, value: string) => Leaf}
 */
function usersOfPort(name, value) {
  const protocol = name.match(/^(console|nbd|nvme|nfs|s3)\.port$/)?.[1];
  return protocol && value !== 'off' && dependentsView('GET protocols/{name}/dependents', protocol);
}

/** @param {string} name */
const lossOf = name => name === 'console.port'
  ? 'This page will stop working, and client hosts will lose the API on this port. To get back in, run skerry console on a node.'
  : '';

/** @param {api.Setting} setting */
export const editSetting = ({ name, value, help, takes }) => defineAction({
  label: 'Edit',
  title: `Edit ${name}`,
  route: 'PATCH settings/{name}',
  name,
  command: ['config', 'set', name],
  isEdit: true,
  note: () => [h('p', {}, prose(help)), exceptions(name), usersOfPort(name, value)],
  fields: [{ key: 'value', label: 'Value', value, hint: `Allowed: ${takes}.` }],
  loss: () => lossOf(name),
});

/** @param {api.Setting} setting */
export const resetSetting = ({ name, value, default: usual }) => defineAction({
  label: 'Reset',
  title: `Reset ${name}`,
  route: 'DELETE settings/{name}',
  name,
  command: ['config', 'unset', name],
  note: () => [h('p', {}, `Its default is ${usual}.`), exceptions(name), usersOfPort(name, value)],
  loss: () => lossOf(name),
});
