// The lists of buckets, access keys and S3 users, and the pages of one bucket and of one user.

import { createBucket, createKey, deleteBucket, deleteKey, deleteS3User, editBucket, editKey } from '../actions/buckets.js';
import { h } from '../core/dom.js';
import { endpoint } from '../core/endpoints.js';
import { count, date, shell, size } from '../core/format.js';
import { read, SLOW_MS } from '../core/live.js';
import { href } from '../core/router.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { card, connectLine, facts, link, pageHeader, usage } from '../ui/widgets.js';
import { ruleCards } from './bucket-rules.js';

/** From this feature level, S3 users have records. */
const LEVEL_S3_USERS = 6;

/** Marks a user's page among those of the buckets, whose names have no colon. */
const USER_PREFIX = 'user:';

export const bucketsPage = () => [
  pageHeader('Buckets', 'Object storage, served over S3', offer(createBucket(), 'primary')),
  h('section.card', {}, table(read('GET buckets', {}, 10_000), {
    noun: 'buckets',
    key: bucket => `${bucket.name} ${bucket.user}`,
    columns: {
      Name: bucket => link('buckets', bucket.name),
      Owner: bucket => bucket.user,
      Objects: bucket => count(bucket.objects),
      Used: bucket => size(bucket.used_bytes),
      Created: bucket => date(bucket.made),
    },
  })),
  card('Access keys', offer(createKey()), table(read('GET s3-keys'), {
    noun: 'access keys',
    key: key => `${key.id} ${key.user}`,
    columns: {
      User: key => key.user,
      Key: key => h('code', {}, key.id),
      Buckets: key => key.buckets,
      Access: key => key.read_only ? 'read-only' : key.preset?.replace('none', 'full'),
      Expires: key => key.expires ? [date(key.expires), key.expired && ' (expired)'] : 'never',
      Created: key => date(key.made),
    },
    buttons: key => [offer(editKey(key)), offer(deleteKey(key), 'danger')],
  })),
  (read('GET session', {}, SLOW_MS)?.level ?? 0) >= LEVEL_S3_USERS && card('S3 users', null, table(read('GET s3-users'), {
    noun: 'S3 users',
    key: user => user.name,
    columns: {
      Name: user => h('a.name', { href: href('buckets', USER_PREFIX + user.name) }, user.name),
      Keys: user => count(user.keys.length),
      Created: user => date(user.made),
    },
  })),
];

/** @param {string} name */
function userPage(name) {
  const user = read('GET s3-users/{name}', { name }, 10_000);
  return user && [
    pageHeader(user.name, 'S3 user', offer(deleteS3User(user), 'danger')),
    card('Details', null, facts({
      ID: user.id,
      Created: date(user.made),
      Keys: user.keys.join(', ') || 'none',
      Buckets: user.buckets?.join(', ') || 'none',
    })),
  ];
}

/** @param {string} name */
export function bucketPage(name) {
  if (name.startsWith(USER_PREFIX)) return userPage(name.slice(USER_PREFIX.length));
  const bucket = read('GET buckets/{name}', { name });
  return bucket && [
    pageHeader(bucket.name, 'Bucket', offer(editBucket(bucket)), offer(deleteBucket(bucket), 'danger')),
    h('div.columns', {},
      card('Details', null, facts({
        Used: usage(bucket.used_bytes, bucket.quota_bytes),
        Objects: count(bucket.objects),
        Owner: bucket.user,
        Pool: bucket.pool,
        ACL: bucket.acl,
        'Policy warnings': bucket.policy_warnings?.join(' '),
        Versioning: bucket.versioning ?? 'off',
        'Object lock': bucket.object_lock,
        Encryption: bucket.encryption,
        Quarantine: bucket.quarantine,
        Tags: Object.entries(bucket.tags ?? {}).map(tag => tag.join('=')).join(', '),
      })),
      card('Connect', null,
        connectLine('Endpoint', endpoint('s3'), url => url),
        connectLine('AWS CLI', endpoint('s3'), url => shell('aws', '--endpoint-url', url, 's3', 'ls', `s3://${bucket.name}`)))),
    ruleCards(bucket),
  ];
}
