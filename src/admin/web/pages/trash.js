// Deleted images that can still be restored.

import { purgeImage, restoreImage } from '../actions/images.js';
import { h } from '../core/dom.js';
import { date, size } from '../core/format.js';
import { read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { pageHeader } from '../ui/widgets.js';

export const trashPage = () => [
  pageHeader('Trash', 'Deleted images stay here until they expire or their space is needed'),
  h('section.card', {}, table(read('GET trash', {}, 10_000), {
    noun: 'deleted images',
    key: image => `${image.name} ${image.id}`,
    columns: {
      Name: image => image.name,
      Size: image => size(image.size_bytes),
      Snapshots: image => image.snapshots,
      Deleted: image => date(image.deleted),
      Expires: image => date(image.until),
    },
    buttons: image => [offer(restoreImage(image)), offer(purgeImage(image), 'danger')],
  })),
];
