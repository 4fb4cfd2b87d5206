// What a visitor without a valid token sees.

import { session, signIn } from '../core/api.js';
import { h } from '../core/dom.js';
import { closeDialog } from '../ui/dialog.js';
import { copyLine, problemNotice } from '../ui/widgets.js';

/** @param {Event} event */
function onsubmit(event) {
  event.preventDefault();
  const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
  closeDialog(); // The previous session may have expired with one open.
  signIn(String(data.get('token')).trim());
}

export const signInPage = () => h('main.sign-in', {},
  h('form.card', { onsubmit },
    h('h1.brand', {}, h('img', { src: 'logo.svg', alt: '' }), 'Sign in to Skerry'),
    session.problem && problemNotice(session.problem),
    h('label.field', {},
      h('span', {}, 'Token'),
      h('input', { name: 'token', type: 'password', autocomplete: 'off', required: true, autofocus: true })),
    h('button.primary', {}, 'Sign in'),
    copyLine('No token? Get a signed-in link on any node', 'skerry console')));
