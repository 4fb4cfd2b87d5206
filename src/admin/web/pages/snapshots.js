// The snapshots of an image or a volume, newest first.

import { cloneSnapshot, deleteSnapshot, isOfVolume, rollBack, takeSnapshot } from '../actions/snapshots.js';
import { date } from '../core/format.js';
import { read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { card } from '../ui/widgets.js';

/** @param {string} subject The name of an image, or `volume:NAME`. */
export const snapshotsCard = subject => card('Snapshots', offer(takeSnapshot(subject)),
  table(read('GET snapshots', { image: subject, usage: false })?.toReversed(), {
    noun: 'snapshots',
    key: row => row.snapshot,
    columns: { Name: row => row.snapshot, Taken: row => date(row.made) },
    buttons: row => [offer(cloneSnapshot(row)), !isOfVolume(row) && offer(rollBack(row)), offer(deleteSnapshot(row), 'danger')],
  }));
