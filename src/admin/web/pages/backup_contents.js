// What a restore point holds, and which points hold a name. The API escapes names, and takes them back in that form.

import { restorePlace } from '../actions/backups.js';
import { h } from '../core/dom.js';
import { date, size } from '../core/format.js';
import { read } from '../core/live.js';
import { href, navigate } from '../core/router.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { badge, button, card, link, muted, pageHeader } from '../ui/widgets.js';

/** @import { Place } from '../actions/backups.js' */
/** @import { Child, Tree } from '../core/dom.js' */

/** Each request reads the repository, and a point never changes. */
const POLL_MS = 3_600_000;
const ALL_POINTS = 0;
const CONTAINERS = ['volume', 'buckets', 'bucket', 'directory', 'prefix'];

/** @type {(place: Place, cursor?: string | number) => string} */
const addressOf = ({ target, point, object, path }, cursor = '') =>
  [target, point, object, path, cursor].map(encodeURIComponent).join('/');

/** @param {string} part Of an address, which somebody may have typed. */
function decode(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** @type {(text: string, place: Place) => Tree} */
const placeLink = (text, place) => h('a.name', { href: href('backups', addressOf(place)) }, text);

/** @type {(label: string, place: Place, cursor?: string | number) => Tree} */
const goButton = (label, place, cursor) => button(label, () => navigate('backups', addressOf(place, cursor)));

/** @type {(target: string, point: number) => Tree} */
export const browseButton = (target, point) => goButton('Browse', { target, point, object: '', path: '' });

/**
 * A prefix in a bucket ends with its slash, and a path in a volume begins with one.
 * @type {(place: Place, entry: api.BackupEntry) => Place}
 */
function childOf(place, { name, kind }) {
  if (!place.object || kind === 'bucket') return { ...place, object: name };
  return { ...place, path: place.object.startsWith('bucket:') ? place.path + name : `${place.path}/${name}` };
}

/** @param {Place} place */
function trail(place) {
  const { target, point, object, path } = place;
  const steps = path.match(object.startsWith('bucket:') ? /[^/]*\/|[^/]+/g : /\/?[^/]+/g) ?? [];
  return [
    link('backups', target), ' › ', placeLink(`Point ${point}`, { ...place, object: '', path: '' }),
    ...object ? [' › ', placeLink(object, { ...place, path: '' }), ' '] : [],
    ...steps.map((step, index) => placeLink(step, { ...place, path: steps.slice(0, index + 1).join('') })),
  ];
}

/** @type {(entry: api.BackupEntry | undefined) => Child} */
const sizeOf = entry => typeof entry?.size_bytes === 'number' ? size(entry.size_bytes) : '';

/** @type {(place: Place, after: string) => Child} */
function listingPage(place, after) {
  const { target, point, object, path } = place;
  const listing = read('GET backup-targets/{name}/contents', { name: target, point, object, path, after }, POLL_MS);
  return [
    pageHeader(path || object || `Point ${point}`, trail(place)),
    card('Contents', listing && muted(`As of ${date(listing.time)}`), table(listing?.entries, {
      noun: 'entries',
      key: entry => entry.name || '.',
      columns: {
        Name: entry => [CONTAINERS.includes(entry.kind) ? placeLink(entry.name, childOf(place, entry)) : entry.name,
          entry.target && muted(` → ${entry.target}`)],
        Kind: entry => entry.error ? badge(entry.error, 'error') : entry.kind,
        Size: sizeOf,
        Mode: entry => entry.mode ?? '',
        Owner: entry => entry.uid === undefined ? '' : `${entry.uid}:${entry.gid}`,
        Modified: entry => entry.modified ? date(entry.modified) : '',
      },
      buttons: entry => entry.name && entry.kind !== 'buckets' && [
        goButton('Find', { ...childOf(place, entry), point: ALL_POINTS }),
        offer(restorePlace(childOf(place, entry), listing?.time ?? null)),
      ],
    }), listing?.next && h('div.buttons', {}, goButton('Further entries', place, listing.next))),
  ];
}

/** @type {(place: Place, before: string) => Child} */
function matchesPage(place, before) {
  const { target, object, path } = place;
  const found = read('GET backup-targets/{name}/matches', { name: target, object, path, before }, POLL_MS);
  return [
    pageHeader(path || object, [link('backups', target), ` › ${object}`]),
    card('Restore points that hold it', null, table(found?.points, {
      noun: 'restore points',
      key: match => `${match.point} ${match.time}`,
      columns: {
        Point: match => match.point,
        Time: match => date(match.time),
        Kind: match => match.entry?.kind ?? badge(match.error ?? '', 'error'),
        Size: match => sizeOf(match.entry),
        Modified: match => match.entry?.modified ? date(match.entry.modified) : '',
      },
      buttons: ({ point, time, entry }) => entry && offer(restorePlace({ ...place, point }, time)),
    }), found?.next ? h('div.buttons', {}, goButton('Search older points', place, found.next)) : null),
  ];
}

/** @param {string} address As addressOf() makes it. */
export function contentsPage(address) {
  const [target, point, object = '', path = '', cursor = ''] = address.split('/').map(decode);
  const place = { target, point: Number(point), object, path };
  return place.point === ALL_POINTS ? matchesPage(place, cursor) : listingPage(place, cursor);
}

/** @param {string} target */
export function findCard(target) {
  /** @param {Event} event */
  function find(event) {
    event.preventDefault();
    const values = new FormData(/** @type {HTMLFormElement} */ (event.target));
    const [object, path] = ['object', 'path'].map(key => String(values.get(key)));
    navigate('backups', addressOf({ target, point: ALL_POINTS, object, path }));
  }
  return card('Find the points that hold a name', null, h('form.buttons', { onsubmit: find },
    h('input', { name: 'object', required: true, 'aria-label': 'Image, volume or bucket', placeholder: 'vm1 or volume:home' }),
    h('input', { name: 'path', 'aria-label': 'Path or key', placeholder: 'A path or key in it (optional)' }),
    h('button', { type: 'submit' }, 'Find')));
}
