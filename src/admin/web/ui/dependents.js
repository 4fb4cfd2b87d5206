// Who depends on what a form is about to remove, drain or turn off.

import { h } from '../core/dom.js';
import { count } from '../core/format.js';
import { read } from '../core/live.js';

/** @import { Route } from '../core/api.js' */
/** @import { Leaf } from '../core/dom.js' */

/** @typedef {Route & `GET ${string}/dependents`} DependentsRoute */

const NAMED_MAX = 8;

/** @param {api.Dependent} dependent */
const describe = ({ kind, name, uses, running }) => `${kind} ${name}${uses ? ` (${uses})` : ''}${running ? ', running' : ''}`;

/** @type {(route: DependentsRoute, name: string) => Leaf} */
export function dependentsView(route, name) {
  const { dependents = [], unanswered = [] } = read(route, { name }) ?? {};
  return (dependents.length > 0 || unanswered.length > 0) && h('div', { 'aria-label': 'Dependents' },
    dependents.length > 0 && h('strong', {}, 'These depend on it:'),
    h('ul', {},
      dependents.slice(0, NAMED_MAX).map(dependent => h('li', {}, describe(dependent))),
      dependents.length > NAMED_MAX && h('li', {}, `and ${count(dependents.length - NAMED_MAX)} more`)),
    unanswered.length > 0 && h('p.muted', {}, `Other clients may depend on it: no complete answer from ${unanswered.join(', ')}.`));
}
