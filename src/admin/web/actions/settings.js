// What can be done with a cluster setting.

import { defineAction } from '../core/action.js';
import { h } from '../core/dom.js';
import { SLOW_MS, read } from '../core/live.js';
import { notice, prose } from '../ui/widgets.js';

/** @import { Action } from '../core/action.js' */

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
 * @type {(name: string, value: string) => Pick<Action, 'dependents' | 'dependentsOf' | 'warning'>}
 */
function closingOfPort(name, value) {
  const protocol = name.match(/^(console|nbd|nvme|nfs|s3)\.port$/)?.[1];
  if (!protocol) return {};
  return {
    dependents: value === 'off' ? undefined : 'GET protocols/{name}/dependents',
    dependentsOf: protocol,
    warning: protocol === 'console'
      ? 'This page will stop working, and client hosts will lose the API on this port. To get back in, run skerry console on a node.'
      : undefined,
  };
}

/** @param {api.Setting} setting */
export const editSetting = ({ name, value, help, takes }) => defineAction({
  label: 'Edit',
  title: `Edit ${name}`,
  route: 'PATCH settings/{name}',
  name,
  command: ['config', 'set', name],
  isEdit: true,
  note: () => [h('p', {}, prose(help)), exceptions(name)],
  fields: [{ key: 'value', label: 'Value', value, hint: `Allowed: ${takes}.` }],
  ...closingOfPort(name, value),
});

/** @param {api.Setting} setting */
export const resetSetting = ({ name, value, default: usual }) => defineAction({
  label: 'Reset',
  title: `Reset ${name}`,
  route: 'DELETE settings/{name}',
  name,
  command: ['config', 'unset', name],
  note: () => [h('p', {}, `Its default is ${usual}.`), exceptions(name)],
  ...closingOfPort(name, value),
});
