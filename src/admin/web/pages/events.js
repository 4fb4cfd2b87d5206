// The cluster's event log, newest first.

import { h } from '../core/dom.js';
import { UNKNOWN, date, duration, sentence } from '../core/format.js';
import { read } from '../core/live.js';
import { table } from '../ui/table.js';
import { badge, pageHeader } from '../ui/widgets.js';

export const eventsPage = () => [
  pageHeader('Events', 'What happened, and who did it'),
  h('section.card', {}, table(read('GET events')?.toReversed(), {
    noun: 'events',
    key: event => `${event.id} ${event.text} ${event.by ?? ''}`,
    columns: {
      Event: event => sentence(event.text),
      By: event => event.by ?? UNKNOWN,
      Time: event => h('time', {}, date(event.began)),
      Duration: event => event.ended ? duration(event.seconds || null) : badge('ongoing', 'busy'),
    },
  })),
];
