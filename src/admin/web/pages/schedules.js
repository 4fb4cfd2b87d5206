// All snapshot schedules, and the schedule of one image or volume.

import { removeSchedule, setSchedule } from '../actions/schedules.js';
import { h } from '../core/dom.js';
import { count, exactTime, plural } from '../core/format.js';
import { offer } from '../ui/form.js';
import { remoteTable } from '../ui/table.js';
import { card, link, muted, pageHeader } from '../ui/widgets.js';

/** @import { Kind, Subject } from '../actions/schedules.js' */
/** @import { Child, Tree } from '../core/dom.js' */

/** @type {(kind: Kind, subject: Subject) => Child} */
const buttons = (kind, subject) =>
  [offer(setSchedule(kind, subject)), subject.snapshot_every_seconds ? offer(removeSchedule(kind, subject), 'danger') : null];

/** @param {Kind} kind */
const schedules = kind => remoteTable(`GET ${kind}`, {
  noun: `scheduled ${kind}`,
  key: subject => subject.name,
  columns: {
    Name: subject => link(kind, subject.name),
    Interval: subject => exactTime(subject.snapshot_every_seconds),
    'Snapshots to keep': subject => count(subject.snapshots_kept),
    Pool: subject => subject.pool,
  },
  buttons: subject => buttons(kind, subject),
}, { scheduled: true });

export const schedulesPage = () => [
  pageHeader('Schedules', 'Periodic snapshots. Add a schedule on the page of its image or volume.'),
  card('Images', null, schedules('images')),
  card('Volumes', null, schedules('volumes')),
];

/** @type {(kind: Kind, subject: Subject) => Tree} */
export const scheduleCard = (kind, subject) => card('Snapshot schedule', h('div.buttons', {}, buttons(kind, subject)),
  subject.snapshot_every_seconds
    ? h('p', {}, `Every ${exactTime(subject.snapshot_every_seconds)}, keeping ${plural(Number(subject.snapshots_kept), 'snapshot')}.`)
    : muted('No schedule.'));
