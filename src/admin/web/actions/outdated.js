// For a form that replaces a whole list or record, and would so undo what somebody else has changed in it.

import { ApiError } from '../core/api.js';

/** @type {(what: string, shown: unknown, current: unknown) => void} */
export function refuseIfChanged(what, shown, current) {
  if (JSON.stringify(shown) === JSON.stringify(current)) return;
  throw new ApiError(409, {
    code: 'changed_meanwhile',
    message: `Somebody else has changed ${what}`,
    action: 'Open this form again, and repeat your change.',
  });
}
