// The cluster at a glance.

import { may } from '../core/api.js';
import { h } from '../core/dom.js';
import { ago, count, date, duration, latency, plural, sentence, size, throughput } from '../core/format.js';
import { pollNow, read } from '../core/live.js';
import { href } from '../core/router.js';
import { chart } from '../ui/chart.js';
import { icon } from '../ui/icons.js';
import { redundancy, topology } from '../ui/topology.js';
import { badge, bar, card, empty, muted, pageHeader, prose, usageBar } from '../ui/widgets.js';

/** @import { Tree } from '../core/dom.js' */

const RECENT_EVENTS = 5;

/** @type {(tone: 'ok' | 'warn' | 'error', headline: string, why: string) => Tree} */
const verdict = (tone, headline, why) =>
  h('section.card.verdict', { class: tone }, icon(tone), h('div', {}, h('h2', {}, headline), h('p.muted', {}, prose(why))));

/** @param {api.DiskSpace} disks */
const capacity = ({ used_bytes: used, size_bytes: total }) => h('section.card.verdict.busy', {},
  icon('pools'),
  h('div', {},
    h('h2', {}, `${size(used)} of ${size(total)} used`),
    h('p.muted', {}, 'Raw capacity of the disks that are up'),
    usageBar(used, total)));

/** @param {api.Status} status */
const verdicts = status => h('div.columns', {},
  status.writable
    ? verdict('ok', 'Clients can write', status.writable_why)
    : verdict('error', 'Writes are blocked', status.writable_why),
  status.survives_another_failure
    ? verdict('ok', 'Survives a node failure', status.survives_another_failure_why)
    : verdict('warn', 'Cannot survive another failure', status.survives_another_failure_why),
  capacity(status.disks));

/** @param {api.HealthCheck} check */
const checkText = ({ message, muted_until }) => [...prose(message), muted_until && muted(` (muted until ${date(muted_until)})`)];

/** @type {(check: api.HealthCheck, all: api.HealthCheck[]) => Tree} */
function checkRow(check, all) {
  const { code, severity, action, muted_until } = check;
  const consequences = all.filter(other => other.caused_by === code);
  const tone = severity === 'error' ? 'error' : 'warn';
  return h('li.check', {},
    h('div', {}, badge(code, muted_until ? 'plain' : tone)),
    h('div', {},
      checkText(check),
      consequences.length > 0 && h('ul.consequences', { 'aria-label': 'Consequences' },
        consequences.map(other => h('li', {}, checkText(other), ' ', badge(other.code)))),
      h('p.muted', {}, prose(action))));
}

/** @param {api.HealthCheck[]} checks */
const problems = checks => checks.filter(check => !check.caused_by).map(check => checkRow(check, checks));

const JOBS_SHOWN = 20;
const STOPPED = ['paused', 'held_up', 'stalled']; // The worst is last.

/** @param {api.Job} job */
function jobRow({ name, text, percent, eta_seconds, state }) {
  const progress = [percent !== null && `${percent}%`, eta_seconds && `${duration(eta_seconds)} left`].filter(Boolean).join(' · ');
  return h('li', {},
    h('div.spread', {}, h('strong', {}, name), STOPPED.includes(state) ? badge(state.replace('_', ' '), 'warn') : muted(progress)),
    h('p.muted', {}, prose(text)),
    percent !== null && bar([percent / 100, 'busy']));
}

/** @param {api.Job[] | undefined} jobs */
const jobRows = jobs => jobs && [
  ...[...jobs].sort((a, b) => STOPPED.indexOf(b.state) - STOPPED.indexOf(a.state)).slice(0, JOBS_SHOWN).map(jobRow),
  ...jobs.length > JOBS_SHOWN ? [h('li', {}, muted(`and ${jobs.length - JOBS_SHOWN} more`))] : [],
];

/** @param {api.Event} event */
const eventRow = ({ text, began, ended, seconds }) => h('li.spread', {},
  h('span', {}, sentence(text), ' ', ended && seconds ? badge('ended') : null),
  h('time.muted', { title: date(began) }, ago(began)));

/** @param {api.PoolSpace} pool */
const poolRow = pool => h('li', {},
  h('div.spread', {}, h('strong', {}, pool.name), muted(`${size(pool.stored_bytes)} stored · ${size(pool.free_bytes)} free`)),
  usageBar(pool.stored_bytes, pool.size_bytes));

/** @type {(rows: Tree[] | undefined, nothing: string) => Tree} */
const list = (rows, nothing) => rows?.length ? h('ul.rows', {}, rows) : empty(rows ? nothing : 'Loading…');

/** @param {api.Status} status */
const activity = ({ nodes, osds, pgs, pools, raft }) => [
  h('div.columns', {},
    chart('IOPS', 'iops', count, 90),
    chart('Throughput', 'bytes', throughput, 900_000),
    chart('Latency', 'ns', latency, 90_000)),
  card('Nodes and disks', muted(`${nodes.up} of ${plural(nodes.total, 'node')} and ${osds.up} of ${plural(osds.total, 'disk')} up`),
    topology(read('GET nodes'), read('GET osds')),
    raft.leader !== 0 && redundancy(pgs)),
  h('div.columns', {},
    h('div.stack', {},
      card('Jobs', null, list(jobRows(read('GET jobs')), 'No background work.')),
      card('Usable capacity', null, list(pools.map(poolRow), 'No pools.'))),
    card('Recent events', h('a', { href: href('events') }, 'All events'),
      list(read('GET events')?.slice(-RECENT_EVENTS).reverse().map(eventRow), 'No events.'))),
];

let lastUpCounts = '';

/**
 * The health checks and the picture come from separate requests. When one reports a change, the others must not lag behind.
 * @param {api.Status | undefined} status
 */
function keepInStep(status) {
  const nodes = read('GET nodes');
  if (!status || !nodes) return;
  const upCounts = [status.nodes.up, status.osds.up, nodes.filter(node => node.up).length].join();
  if (lastUpCounts && upCounts !== lastUpCounts) pollNow('GET status', 'GET nodes', 'GET osds');
  lastUpCounts = upCounts;
}

export function overviewPage() {
  const status = read('GET status');
  keepInStep(status);
  return status && [
    pageHeader('Overview', `Cluster ${status.cluster.slice(0, 8)} · Skerry ${status.version}`),
    verdicts(status),
    status.checks.length > 0 && card('Needs attention', null, h('ul.rows', {}, problems(status.checks))),
    ...may('GET traffic') ? activity(status) : [],
  ];
}
