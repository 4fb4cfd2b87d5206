// What can be done with a bucket's policy and its lifecycle rules. Both are JSON documents, as in the AWS CLI.

import { defineAction } from '../core/action.js';
import { json } from '../core/format.js';
import { copyLine } from '../ui/widgets.js';

/** @import { Action } from '../core/action.js' */
/** @typedef {'policy' | 'lifecycle'} Kind */

/** @type {Record<Kind, {noun: string, example: (bucket: string) => [string, object], lossIfRemoved: string}>} */
const DOCUMENTS = {
  policy: {
    noun: 'policy',
    example: bucket => ['bob may read', {
      Version: '2012-10-17',
      Statement: [{
        Effect: 'Allow',
        Principal: { AWS: 'arn:aws:iam:::user/bob' },
        Action: ['s3:GetObject', 's3:ListBucket'],
        Resource: [`arn:aws:s3:::${bucket}`, `arn:aws:s3:::${bucket}/*`],
      }],
    }],
    lossIfRemoved: 'The access that it grants will end, and so will its restrictions.',
  },
  lifecycle: {
    noun: 'rules',
    example: () => ['delete logs after 30 days', {
      Rules: [{ ID: 'old-logs', Status: 'Enabled', Filter: { Prefix: 'logs/' }, Expiration: { Days: 30 } }],
    }],
    lossIfRemoved: 'The rules will be lost, and objects will no longer expire.',
  },
};

/** @type {(bucket: api.Bucket, kind: Kind) => Action} */
export function editDocument(bucket, kind) {
  const { name, rules_version, [kind]: current } = bucket;
  const { noun, example } = DOCUMENTS[kind];
  const [caption, sample] = example(name);
  return defineAction({
    label: `${current ? 'Edit' : 'Add'} ${noun}`,
    title: `Set the ${kind} of ${name}`,
    route: 'PATCH buckets/{name}',
    name,
    command: ['bucket', 'set', name],
    body: { rules_version },
    isEdit: true,
    note: current ? undefined : () => copyLine(`Example: ${caption}`, JSON.stringify(sample)),
    fields: [{
      key: kind, label: 'JSON, as in the AWS CLI', flag: `--${kind}`, type: 'json', isRequired: true,
      value: current ? json(current) : '',
    }],
  });
}

/** @type {(bucket: api.Bucket, kind: Kind) => Action} */
export const removeDocument = ({ name, rules_version }, kind) => defineAction({
  label: `Remove ${DOCUMENTS[kind].noun}`,
  title: `Remove the ${kind} of ${name}`,
  route: 'PATCH buckets/{name}',
  name,
  body: { rules_version, [kind]: null },
  command: ['bucket', 'set', name, `--${kind}`, 'none'],
  warning: DOCUMENTS[kind].lossIfRemoved,
});
