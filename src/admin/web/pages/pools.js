// Pools, their redundancy and their capacity.

import { createPool, deletePool, editPool } from '../actions/pools.js';
import { h } from '../core/dom.js';
import { plural, size } from '../core/format.js';
import { read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { badge, muted, pageHeader, usage } from '../ui/widgets.js';

/** @param {api.Pool} pool */
function state(pool) {
  if (pool.pgs_blocked) return badge('blocked', 'error');
  if (pool.free_bytes === 0) return badge('full', 'error');
  if (pool.pgs_degraded) return badge('degraded', 'warn');
  if (pool.conversion) return badge('converting', 'busy');
  return pool.pgs_misplaced ? badge('rebalancing', 'busy') : badge('healthy', 'ok');
}

/** @param {api.Pool} pool */
function scheme({ ec, replicas, domain, per_domain = 1, teams, lead, class: diskClass }) {
  const domains = { host: 'hosts', osd: 'disks' }[domain] ?? 'locations';
  return [
    ec ? `EC ${ec}` : plural(replicas, 'replica'),
    muted(per_domain > 1 ? ` with up to ${per_domain} in a location ` : ` across ${domains} `),
    ...[diskClass, teams !== 'auto' && `teams ${teams}`, lead && `lead ${lead}`].map(text => text && badge(text)),
  ];
}

export const poolsPage = () => [
  pageHeader('Pools', 'How data is protected, and how much more fits', offer(createPool(), 'primary')),
  h('section.card', {}, table(read('GET pools'), {
    noun: 'pools',
    key: pool => pool.name,
    columns: {
      Name: pool => pool.name,
      State: state,
      Redundancy: scheme,
      Stored: pool => usage(pool.stored_bytes, pool.size_bytes),
      Free: pool => size(pool.free_bytes),
      Quota: pool => size(pool.quota_bytes),
    },
    buttons: pool => [offer(editPool(pool)), offer(deletePool(pool), 'danger')],
  })),
];
