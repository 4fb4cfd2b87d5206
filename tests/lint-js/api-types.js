// Reads the admin API's OpenAPI description, and prints the TypeScript namespace `api` that the console is checked against.

import { readFileSync } from 'node:fs';

const { paths, components } = JSON.parse(readFileSync(0, 'utf8'));

function baseType(schema) {
  if (schema.$ref) return schema.$ref.split('/').at(-1);
  if (schema.oneOf) return schema.oneOf.map(typeOf).join(' | ');
  if (schema.enum) return schema.enum.map(value => JSON.stringify(value)).join(' | ');
  if (schema.items) return `Array<${typeOf(schema.items)}>`;
  if (!schema.properties) return { integer: 'number', object: 'Record<string, unknown>' }[schema.type] ?? schema.type;
  const member = ([key, value]) => `${key}${schema.required?.includes(key) ? '' : '?'}: ${typeOf(value)}`;
  return `{ ${Object.entries(schema.properties).map(member).join('; ')} }`;
}

const typeOf = schema => baseType(schema) + (schema.nullable ? ' | null' : '');
const contentType = message => message ? typeOf(message.content['application/json'].schema) : '{}';

console.log('declare namespace api {');
for (const [name, schema] of Object.entries(components.schemas)) console.log(`  type ${name} = ${typeOf(schema)};`);
console.log('  interface Routes {');
for (const [path, operations] of Object.entries(paths)) {
  for (const [method, { requestBody, responses }] of Object.entries(operations)) {
    if (method === 'parameters') continue;
    const reply = contentType(responses[200] ?? responses[201]);
    console.log(`    '${method.toUpperCase()} ${path.slice(1)}': { body: ${contentType(requestBody)}; reply: ${reply} };`);
  }
}
console.log('  }\n}');
