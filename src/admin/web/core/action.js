// An action describes a form. Its request and the equivalent command both follow from the same list of fields.

import { parseSize, parseTime, shell } from './format.js';

/** @import { Params, Route } from './api.js' */
/** @import { Child } from './dom.js' */
/** @import { DependentsRoute } from '../ui/dependents.js' */

/** @typedef {Record<string, string>} Values What the user has entered, by key. A ticked box is `on`. */

/**
 * @template [Key=string]
 * @typedef {object} Field
 * @property {Key} key Its key in the request's body.
 * @property {string} label
 * @property {string} [flag] Its option in the command. Without one, it is a required argument.
 * @property {'size' | 'time' | 'number' | 'checkbox' | 'list' | 'json'} [type] Text by default.
 *   A list is sent as an array of its one entry.
 * @property {string} [value] The initial value.
 * @property {boolean} [isRequired] Although it has a flag.
 * @property {boolean} [isNullable] Clearing it sends null instead of 0.
 * @property {boolean} [isNegated] Ticking this checkbox sends false.
 * @property {[ticked: string, cleared: string]} [words] For a checkbox whose flag takes a value.
 * @property {string} [placeholder]
 * @property {string} [hint]
 * @property {() => string[]} [choices]
 * @property {() => string[]} [suggestions] Like `choices`, but other text is allowed.
 */

/**
 * @template {Route} R
 * @typedef {object} ActionOn
 * @property {string} label For its buttons.
 * @property {string} [title] For its dialog, if the label is not enough.
 * @property {R} route
 * @property {string} [name] The name in the route's path.
 * @property {Field<keyof api.Routes[R]['body'] & string>[]} [fields]
 * @property {Partial<api.Routes[R]['body']>} [body] What is sent besides the fields.
 * @property {Field[]} [queryFields] Like `fields`, but sent in the query.
 * @property {string[] | ((values: Values) => string[])} command The words before the fields; a function returns all words.
 * @property {boolean} [isEdit] Send only the fields that were changed, including those that were cleared.
 * @property {() => Child} [note]
 * @property {DependentsRoute} [dependents] Lists who depends on `name`.
 * @property {string} [dependentsOf] The name for that list, if it is not `name`.
 * @property {(values: Values) => boolean} [isReady]
 * @property {string} [warning] A consequence that holds in any state of the cluster. Only the node describes other losses.
 *   After either, the user has to type the name.
 * @property {string} [confirm] That name, if it is not `name`.
 * @property {(values: Values) => Promise<void>} [prepare] Requests that must succeed first.
 * @property {(reply: api.Routes[R]['reply']) => Promise<void>} [finish] Requests that complete it.
 * @property {(reply: api.Routes[R]['reply']) => Child | void} [done] If it returns a view, the dialog stays open to show it.
 */

/**
 * @typedef {Omit<ActionOn<Route>, 'fields' | 'finish' | 'done'>
 *   & {fields?: Field[], finish?(reply: unknown): Promise<void>, done?(reply: unknown): Child | void}} Action
 */

/**
 * Has the type checker compare an action's fields and reply with its route.
 * @type {<R extends Route>(description: ActionOn<R>) => Action}
 */
export const defineAction = description => description;

const CONFIRMING_FLAGS = ['--yes', '--shrink'];

/** @type {(action: Action, values: Values) => Field[]} */
const fieldsToSend = ({ fields = [], isEdit }, values) =>
  fields.filter(field => !field.flag || values[field.key] !== (isEdit ? field.value ?? '' : ''));

/** @type {(field: Field, text: string) => string | string[] | number | boolean | null} */
function jsonOf({ type, isNullable, isNegated }, text) {
  if (isNullable && !text) return null;
  if (type === 'checkbox') return isNegated ? text === '' : text !== '';
  if (type === 'list') return [text];
  if (type === 'size') return parseSize(text || '0');
  if (type === 'time') return parseTime(text);
  return type === 'number' ? Number(text) : text;
}

/** @param {string} text JSON, whose strings cannot span lines. */
const oneLine = text => text.split('\n').map(line => line.trim()).join('');

/** @type {(field: Field, text: string) => string[]} */
function wordsOf({ flag, label, type, words }, text) {
  if (!flag) return [text || label.toUpperCase().replaceAll(' ', '-')];
  if (type === 'checkbox') return words ? [flag, words[text ? 0 : 1]] : [flag];
  if (type === 'json') return [flag, oneLine(text)];
  return [flag, type && !text ? 'none' : text];
}

/**
 * A JSON field is sent as it was typed. Parsing it here would silently drop a duplicate key, which the API refuses.
 * @type {(action: Action, values: Values) => object | string | undefined}
 */
export function bodyOf(action, values) {
  if (!action.fields) return action.body;
  const members = new Map(Object.entries(action.body ?? {}).map(([key, value]) => [key, JSON.stringify(value)]));
  for (const field of fieldsToSend(action, values)) {
    const text = values[field.key];
    members.set(field.key, field.type === 'json' ? oneLine(text) : JSON.stringify(jsonOf(field, text)));
  }
  return `{${[...members].map(([key, value]) => `"${key}":${value}`).join()}}`;
}

/** @type {(action: Action, values: Values) => Field[]} */
const queryToSend = ({ queryFields = [] }, values) => queryFields.filter(field => values[field.key]);

/** @type {(action: Action, values: Values) => Params} */
export const paramsOf = (action, values) => ({
  ...Object.fromEntries(queryToSend(action, values).map(field => [field.key, String(jsonOf(field, values[field.key]))])),
  name: action.name ?? '',
});

/** @type {(action: Action, values: Values) => string[]} */
function commandWords(action, values) {
  if (typeof action.command === 'function') return action.command(values);
  const fields = [...fieldsToSend(action, values), ...queryToSend(action, values)];
  return [...action.command, ...fields.flatMap(field => wordsOf(field, values[field.key]))];
}

/** @type {(action: Action, values: Values, hasLoss: boolean) => string} */
export function commandOf(action, values, hasLoss) {
  const words = commandWords(action, values);
  const needsYes = hasLoss && !words.some(word => CONFIRMING_FLAGS.includes(word));
  return shell('skerry', ...words, ...needsYes ? ['--yes'] : []);
}
