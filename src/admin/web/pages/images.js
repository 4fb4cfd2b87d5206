// The list of images, and the page of one.

import {
  attachImage, cloneImage, createImage, deleteImage, detachImage, editImage, reopenImage, resizeImage,
} from '../actions/images.js';
import { h } from '../core/dom.js';
import { endpoint } from '../core/endpoints.js';
import { UNKNOWN, count, date, plural, shell, size, throughput } from '../core/format.js';
import { SLOW_MS, read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { pageQuery, remoteTable, table } from '../ui/table.js';
import { badge, card, connectLine, copyLine, facts, labels, link, muted, pageHeader, usage } from '../ui/widgets.js';
import { scheduleCard } from './schedules.js';
import { snapshotsCard } from './snapshots.js';

/** @param {api.Image} image */
const clientsOf = image => read('GET clients')?.filter(client => client.image === image.name);

/** @param {api.Image} image */
function state(image) {
  const clients = clientsOf(image);
  const badges = [
    clients?.length ? badge(plural(clients.length, 'client'), 'ok') : null,
    image.attachments.length ? badge('attached', 'busy') : image.closed && badge('closed'),
    image.read_only && badge('read-only'),
    image.protected && badge('protected'),
  ];
  return badges.some(Boolean) ? badges : muted(clients ? 'idle' : UNKNOWN);
}

/**
 * Every disk is asked for this, so it is polled less often than the list.
 * @param {api.Image} image
 */
const usedBytes = ({ id }) =>
  read('GET images', { ...pageQuery('images'), usage: true }, SLOW_MS)?.find(row => row.id === id)?.used_bytes;

export const imagesPage = () => [
  pageHeader('Images', 'Block devices for virtual machines, containers and hosts', offer(createImage(), 'primary')),
  h('section.card', {}, remoteTable('GET images', {
    noun: 'images',
    key: image => image.name,
    columns: {
      Name: image => link('images', image.name),
      Size: image => size(image.size_bytes),
      Used: image => size(usedBytes(image)),
      Pool: image => image.pool,
      State: state,
      Labels: image => labels(image.labels),
    },
  })),
];

/** @param {api.Image} image */
const detailsCard = image => card('Details', null, facts({
  Used: usage(read('GET images/{name}', { name: image.name }, SLOW_MS)?.used_bytes, image.size_bytes),
  Pool: image.pool,
  State: state(image),
  Labels: labels(image.labels),
  'Clone of': image.clone_of,
  'IOPS limit': image.iops && count(image.iops),
  'Bandwidth limit': image.bytes_per_second && throughput(image.bytes_per_second),
  'Access rules': image.allowed?.map(rule => `${rule.who}: ${rule.access}`).join(', '),
}));

/** @param {api.Image} image */
const connectCard = ({ name }) => card('Connect', null,
  connectLine('NBD', endpoint('nbd'), url => shell('qemu-img', 'info', `${url}/${name}`)),
  copyLine('Block device on a node', shell('skerry', 'map', name)),
  read('GET images/{name}/attachments', { name })?.attachments.map(({ host, nvme }) =>
    nvme && connectLine(`NVMe/TCP on ${host}`, nvme.portals.find(portal => portal.up)?.address,
      () => nvme.connect.filter((_, index) => nvme.portals[index]?.up).join('\n'))));

/** @param {api.Image} image */
const attachmentsCard = image => card('Attachments',
  h('div.buttons', {}, image.closed && image.attachments.length === 0 && offer(reopenImage(image)), offer(attachImage(image))),
  table(image.attachments, {
    noun: 'attached hosts',
    key: attachment => `${attachment.id} ${attachment.host}`,
    columns: {
      Host: attachment => [attachment.host, ' ', attachment.snapshot && badge(`@${attachment.snapshot}`)],
      Address: attachment => attachment.address,
      Access: attachment => attachment.read_only ? 'read-only' : 'read-write',
      Since: attachment => date(attachment.created),
    },
    buttons: attachment => offer(detachImage(image, attachment), 'danger'),
  }));

/** @param {api.Image} image */
const clientsCard = image => card('Clients', null, table(clientsOf(image), {
  noun: 'connected clients',
  key: client => `${client.client} ${client.node}`,
  columns: {
    Client: client => [client.client, ' ', client.writer && badge('writer', 'ok')],
    Node: client => client.node ?? UNKNOWN,
    Read: client => size(client.read_bytes),
    Written: client => size(client.written_bytes),
    Since: client => date(client.since),
  },
}));

/** @param {string} name */
export function imagePage(name) {
  const image = read('GET images/{name}', { name, usage: false });
  return image && [
    pageHeader(image.name, image.description || 'Image',
      offer(editImage(image)), offer(resizeImage(image)), offer(cloneImage(image)), offer(deleteImage(image), 'danger')),
    h('div.columns', {}, detailsCard(image), connectCard(image)),
    snapshotsCard(image.name),
    scheduleCard('images', image),
    attachmentsCard(image),
    clientsCard(image),
  ];
}
