// Snapshot schedules. Each is two properties of its image or volume.

import { defineAction } from '../core/action.js';
import { exactTime } from '../core/format.js';

/** @import { Action } from '../core/action.js' */
/** @typedef {'images' | 'volumes'} Kind */
/** @typedef {api.Image | api.Volume} Subject */

/** @type {(kind: Kind, name: string) => string[]} */
const command = (kind, name) => ['snapshot', 'schedule', kind === 'volumes' ? `volume:${name}` : name];

/** @type {(kind: Kind, subject: Subject) => Action} */
export const setSchedule = (kind, { name, snapshot_every_seconds: every, snapshots_kept: kept }) => defineAction({
  label: every ? 'Change schedule' : 'Add schedule',
  title: `Schedule snapshots of ${name}`,
  route: `PATCH ${kind}/{name}`,
  name,
  command: command(kind, name),
  fields: [
    {
      key: 'snapshot_every_seconds', label: 'Interval', flag: '--every', type: 'time', isRequired: true,
      value: exactTime(every), placeholder: '1h',
    },
    {
      key: 'snapshots_kept', label: 'Snapshots to keep', flag: '--keep', type: 'number', isRequired: true,
      value: every ? String(kept) : '', placeholder: '24',
      hint: 'From 1 to 200. Older snapshots of this schedule are deleted. Others never are.',
    },
  ],
});

/** @type {(kind: Kind, subject: Subject) => Action} */
export const removeSchedule = (kind, { name }) => defineAction({
  label: 'Remove schedule',
  title: `Remove the schedule of ${name}`,
  route: `PATCH ${kind}/{name}`,
  name,
  body: { snapshot_every_seconds: 0 },
  command: [...command(kind, name), '--every', 'none'],
  note: () => 'Its existing snapshots are kept until you delete them.',
});
