// Who depends on what a form is about to remove, drain or turn off.

import { may } from '../core/api.js';
import { h } from '../core/dom.js';
import { count } from '../core/format.js';
import { failureOf, read } from '../core/live.js';
import { notice } from './widgets.js';

/** @import { Route } from '../core/api.js' */
/** @import { Leaf } from '../core/dom.js' */

/** @typedef {Route & `GET ${string}/dependents`} DependentsRoute */

const NAMED_MAX = 8;

/** @param {api.Dependent} dependent */
const describe = ({ kind, name, uses, running }) => `${kind} ${name}${uses ? ` (${uses})` : ''}${running ? ', running' : ''}`;

/**
 * True until the node has answered, or has failed to.
 * @type {(route: DependentsRoute, name: string) => boolean}
 */
export const awaitsDependents = (route, name) => may(route) && !read(route, { name }) && !failureOf(route, { name });

/** @type {(route: DependentsRoute, name: string) => Leaf} */
export function dependentsView(route, name) {
  if (awaitsDependents(route, name)) return h('p.muted', { role: 'status' }, 'Checking who depends on it…');
  const why = may(route) ? failureOf(route, { name })?.message : 'you may not list its clients';
  if (why) return notice('warn', `It is not known who depends on it, so it may be in use: ${why}.`);
  const { dependents = [], unanswered = [] } = read(route, { name }) ?? {};
  return (dependents.length > 0 || unanswered.length > 0) && h('div', { 'aria-label': 'Dependents' },
    dependents.length > 0 && h('strong', {}, 'These depend on it:'),
    h('ul', {},
      dependents.slice(0, NAMED_MAX).map(dependent => h('li', {}, describe(dependent))),
      dependents.length > NAMED_MAX && h('li', {}, `and ${count(dependents.length - NAMED_MAX)} more`)),
    unanswered.length > 0 && h('p.muted', {}, `Other clients may depend on it: no complete answer from ${unanswered.join(', ')}.`));
}
