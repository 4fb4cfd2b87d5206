// Shows an action as a form, and sends its request.

import { bodyOf, commandOf, paramsOf } from '../core/action.js';
import { ApiError, hasPreview, may, preview, request } from '../core/api.js';
import { h, redraw } from '../core/dom.js';
import { SIZE_PATTERN, TIME_PATTERN } from '../core/format.js';
import { pause, refresh } from '../core/live.js';
import { awaitsDependents, dependentsView } from './dependents.js';
import { closeDialog, isShowing, openDialog, openMessage, scrollDialogToEnd } from './dialog.js';
import { button, copyLine, notice, notify, problemNotice, prose } from './widgets.js';

/** @import { Action, Field } from '../core/action.js' */
/** @import { Leaf, Props, Tree } from '../core/dom.js' */

const INPUT_TYPES = {
  text: {},
  list: {},
  size: { pattern: SIZE_PATTERN, title: 'A size such as 500M, 20G or 1.5T' },
  time: { pattern: TIME_PATTERN, title: 'A time such as 15m, 12h or 7d' },
  number: { type: 'number', min: 1 },
};

const LOSS_CHANGED = {
  code: 'needs_yes',
  message: 'Nothing was changed, because the cluster has changed meanwhile',
  action: 'Read the warning above, and confirm it.',
};

const randomKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

/** @type {(choices: string[], chosen?: string) => Tree[]} */
const options = (choices, chosen) => choices.map(value => h('option', { value, selected: value === chosen }, value));

/** @param {string} text */
function jsonMistake(text) {
  try {
    JSON.parse(text);
    return text.startsWith('{') ? '' : 'Enter a JSON object, in braces.';
  } catch (error) {
    return `This is not valid JSON. ${error}`;
  }
}

/** @type {(field: Field, onChange: (text: string) => void) => Tree} */
function control({ key, flag, isRequired, type, value, placeholder, choices, suggestions }, onChange) {
  /** @type {Props} */
  const props = {
    name: key,
    required: isRequired || !flag,
    oninput: ({ target }) => {
      const text = type === 'checkbox' && !target.checked ? '' : target.value.trim();
      if (type === 'json') target.setCustomValidity(jsonMistake(text));
      onChange(text);
    },
  };
  if (type === 'json') return h('textarea', { ...props, rows: 12, autofocus: true }, value);
  if (type === 'checkbox') return h('input', { ...props, type, checked: Boolean(value) });
  if (choices) {
    return h('select', { ...props, onchange: props.oninput },
      (placeholder || !value) && h('option', { value: '' }, placeholder), options(choices(), value));
  }
  return h('input', { ...props, ...INPUT_TYPES[type ?? 'text'], value, placeholder, list: suggestions && `${key}-list` });
}

/** @type {(field: Field, onChange: (text: string) => void) => Tree} */
function fieldView(field, onChange) {
  const { key, label, type, hint, suggestions } = field;
  return h('label.field', { class: type },
    h('span', {}, label),
    control(field, onChange),
    suggestions && h('datalist', { id: `${key}-list` }, options(suggestions())),
    hint && h('small.muted', {}, hint));
}

class Form {
  typedName = '';
  isSending = false;
  isPreviewing = false;
  /** @type {api.Preview | null} What the node says that these values would destroy. It applies them only while that holds. */
  preview = null;
  /** @type {Omit<api.Problem, 'reason'> | null} */
  problem = null;
  /** The Idempotency-Key. It is kept while the outcome is unknown, so that a retry cannot make the change twice. */
  key = randomKey();

  /** @param {Action} action */
  constructor(action) {
    this.action = action;
    this.title = action.title ?? action.label;
    this.nameToType = action.confirm ?? action.name;
    this.dependentsOf = action.dependentsOf ?? action.name ?? '';
    this.fields = [...action.fields ?? [], ...action.queryFields ?? []];
    this.values = Object.fromEntries(this.fields.map(field => [field.key, field.value ?? '']));
  }

  get needsName() {
    return Boolean(this.preview?.loss ?? this.action.warning);
  }

  get canSend() {
    const { isEdit, fields, dependents, isReady } = this.action;
    const isUnchanged = isEdit && fields?.every(({ key, value }) => this.values[key] === (value ?? ''));
    const isConfirmed = !this.needsName || this.typedName === this.nameToType;
    const isBusy = this.isSending || this.isPreviewing || (dependents && awaitsDependents(dependents, this.dependentsOf));
    return (isReady?.(this.values) ?? true) && isConfirmed && !isUnchanged && !isBusy;
  }

  /** @param {Partial<Form>} change */
  update(change) {
    Object.assign(this, change);
    redraw();
  }

  /** @param {Omit<api.Problem, 'reason'>} problem */
  showProblem(problem) {
    this.update({ problem });
    if (isShowing(this.view)) scrollDialogToEnd();
    else openMessage(this.title, problemNotice(problem));
  }

  /** Returns whether the change is harmless. */
  async askForPreview() {
    const { action, values } = this;
    this.update({ isPreviewing: true, problem: null });
    const reply = await preview(action.route, paramsOf(action, values), bodyOf(action, values)).catch(ApiError.expect);
    this.update({ isPreviewing: false });
    if (values !== this.values || !isShowing(this.view)) return false;
    if (reply instanceof ApiError) {
      this.showProblem(reply.isTransient ? { ...reply.problem, why: 'it is not known what this would destroy' } : reply.problem);
      return false;
    }
    this.update({ preview: reply, typedName: reply.loss ? '' : this.typedName });
    return !reply.loss;
  }

  async send() {
    const { action } = this;
    if (hasPreview(action.route) && !this.preview && !await this.askForPreview()) return;
    const { values } = this;
    const params = { ...paramsOf(action, values), ...this.preview?.confirm && { confirm: this.preview.confirm } };
    this.update({ isSending: true, problem: null });
    if (this.needsName) pause();
    try {
      await action.prepare?.(values);
      const reply = await request(action.route, params, { body: bodyOf(action, values), key: this.key });
      await action.finish?.(reply);
      if (isShowing(this.view)) closeDialog();
      const result = action.done?.(reply);
      if (result) openMessage(this.title, result);
      else notify(`${this.title}: done`);
    } catch (error) {
      const { problem, isTransient } = ApiError.expect(error);
      this.update({ isSending: false, key: isTransient ? this.key : randomKey() });
      if (problem.confirm) this.update({ preview: { loss: problem.message, confirm: problem.confirm }, typedName: '' });
      this.showProblem(problem.confirm && isShowing(this.view) ? LOSS_CHANGED : problem);
    } finally {
      setTimeout(refresh); // After the redraw, which drops the feeds of what is gone.
    }
  }

  /** @param {Event} event */
  onSubmit = event => {
    event.preventDefault();
    if (this.canSend) this.send();
  };

  /** @type {() => Tree} */
  view = () => h('form.stack', { onsubmit: this.onSubmit, autocomplete: 'off', spellcheck: 'false' },
    this.action.note && h('div.stack.muted', {}, this.action.note()),
    this.action.dependents && dependentsView(this.action.dependents, this.dependentsOf),
    this.fields.map(field => fieldView(field, text =>
      this.update({ values: { ...this.values, [field.key]: text }, preview: null, problem: null, key: randomKey() }))),
    this.isPreviewing && h('p.muted', { role: 'status' }, 'Checking what this would destroy…'),
    this.action.warning && notice('warn', this.action.warning),
    this.preview?.loss && notice('warn', prose(`${this.preview.loss}.`)),
    this.needsName && h('div', { key: this.preview?.loss ?? '' }, fieldView(
      { key: 'confirm', label: `Type ${this.nameToType} to confirm`, value: this.typedName },
      typedName => this.update({ typedName }))),
    copyLine('Equivalent command', commandOf(this.action, this.values, Boolean(this.preview?.loss))),
    this.problem && problemNotice(this.problem),
    h('footer.buttons', {},
      button(this.isSending ? 'Close' : 'Cancel', closeDialog),
      h('button.primary', { type: 'submit', class: this.needsName && 'danger', disabled: !this.canSend },
        this.isSending ? 'Working…' : this.submitLabel)));

  get submitLabel() {
    return this.action.isEdit ? 'Save' : this.action.label;
  }
}

/**
 * The button for an action, if the user may perform it.
 * @type {(action: Action, style?: 'primary' | 'danger') => Leaf}
 */
export const offer = (action, style) => may(action.route) && button(action.label, () => {
  const form = new Form(action);
  openDialog(form.title, form.view);
  if (hasPreview(action.route) && form.fields.length === 0) form.askForPreview();
}, style);
