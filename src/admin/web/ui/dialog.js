// The modal dialog. The browser traps the focus in it, closes it on Escape, and gives the focus back.

import { h, redraw } from '../core/dom.js';
import { button } from './widgets.js';

/** @import { Child } from '../core/dom.js' */

/** @type {{title: string, view: () => Child} | null} */
let current = null;
let opened = 0;

const element = () => document.querySelector('dialog');

/** @type {(title: string, view: () => Child) => void} */
export function openDialog(title, view) {
  closeDialog();
  current = { title, view };
  opened++;
  queueMicrotask(() => element()?.showModal()); // After the redraw, so that its first field gets the focus.
}

export function closeDialog() {
  element()?.close();
  current = null;
  redraw();
}

/** After the redraw, so that a new error and the buttons below it are in view. */
export const scrollDialogToEnd = () => queueMicrotask(() => element()?.querySelector('footer')?.scrollIntoView());

/** @param {() => Child} view */
export const isShowing = view => current?.view === view;

/** @type {(title: string, content: Child) => void} */
export const openMessage = (title, content) =>
  openDialog(title, () => h('div.stack', {}, content, h('footer.buttons', {}, button('Close', closeDialog))));

export const dialogView = () => current &&
  h('dialog', { key: opened, 'aria-label': current.title, oncancel: closeDialog }, h('h2', {}, current.title), current.view());
