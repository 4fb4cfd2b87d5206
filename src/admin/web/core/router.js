// Addresses are `#/PAGE` or `#/PAGE/NAME`. A signed-in link has a token before the first slash.

import { redraw } from './dom.js';

/** @type {(page: string, name?: string) => string} */
export const href = (page, name) => name ? `#/${page}/${encodeURIComponent(name)}` : `#/${page}`;

export function currentPlace() {
  const [, page = '', name = ''] = location.hash.split('/');
  try {
    return { page, name: decodeURIComponent(name) };
  } catch {
    return { page, name };
  }
}

/** @type {(page: string, name?: string) => void} */
export function navigate(page, name) {
  location.hash = href(page, name);
  redraw();
}

/** Removes the token from the address bar. Browsers never send a fragment, so no server can have logged it. */
export function takeToken() {
  const [token, ...place] = location.hash.slice(1).split('/');
  if (token) history.replaceState(null, '', `#/${place.join('/')}`);
  return token;
}
