// Requests to the admin API, and who may make them. The `api` types are generated from its OpenAPI description.

import { redraw } from './dom.js';

/**
 * @typedef {keyof api.Routes} Route Such as `POST images/{name}/clone`.
 * @typedef {{name?: string} & Record<string, string | number | boolean>} Params The name in the path, and the query.
 * @typedef {Record<string, Record<string, {'x-role': string, 'x-scoped'?: boolean, parameters?: {name?: string}[]}>>} Paths
 */

export const ROLES = ['metrics', 'viewer', 'operator', 'admin'];
const PREVIEW_MS = 15_000;
const LEVEL_PREVIEWS = 6;
const UNKNOWN_LOSS = { loss: 'this may destroy data: the cluster cannot tell until every node is upgraded', confirm: '' };
const INVALID_TOKEN = { code: 'wrong_token', message: 'This token is not valid', why: 'It is mistyped, expired or revoked.' };

export const session = {
  token: '',
  /** @type {api.Session | null} */
  user: null,
  /** @type {Omit<api.Problem, 'reason'> | null} Why the user is signed out. */
  problem: null,
};

/** @type {Paths} */
let paths = {};

export class ApiError extends Error {
  /**
   * @param {number} status 0 if there was no response.
   * @param {Omit<api.Problem, 'reason'>} problem
   */
  constructor(status, problem) {
    super(problem.message);
    this.status = status;
    this.problem = problem;
    this.isTransient = status === 0 || status === 503 || status === 504;
  }

  /**
   * Anything else is a bug, and belongs in the browser's log.
   * @param {unknown} error
   */
  static expect(error) {
    if (error instanceof ApiError) return error;
    throw error;
  }
}

/** @type {(route: Route, params?: Params) => string} */
export function urlOf(route, { name = '', ...params } = {}) {
  const query = Object.entries(params).map(([key, value]) => `${key}=${encodeURIComponent(value)}`).join('&');
  return `api/v1/${route.split(' ')[1].replace('{name}', encodeURIComponent(name))}${query && '?'}${query}`;
}

/**
 * @template {Route} R
 * @param {R} route
 * @param {Params} [params]
 * @param {{body?: object | string, key?: string, signal?: AbortSignal}} [options] A body may be JSON text already.
 * @returns {Promise<api.Routes[R]['reply']>}
 */
export async function request(route, params, { body, key, signal } = {}) {
  const { token } = session;
  const headers = { Authorization: `Bearer ${encodeURIComponent(token)}`, ...key && { 'Idempotency-Key': key } };
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  let response, reply;
  try {
    response = await fetch(urlOf(route, params), { method: route.split(' ')[0], headers, body: text, signal });
    reply = await response.json();
  } catch {
    throw new ApiError(0, {
      code: 'unreachable',
      message: `${session.user ? `node ${session.user.node}` : 'this node'} is not responding`,
      why: key && 'the change may or may not have been made',
    });
  }
  if (response.ok) return reply;
  if ([401, 429].includes(response.status) && token === session.token) signOut(INVALID_TOKEN);
  throw new ApiError(response.status, reply.error);
}

/** @param {Route} route */
function operationOf(route) {
  const [method, path] = route.split(' ');
  return paths[`/${path}`][method.toLowerCase()];
}

/**
 * Whether the node can say what a request would destroy.
 * @param {Route} route
 */
export const hasPreview = route => operationOf(route).parameters?.some(({ name }) => name === 'preview') ?? false;

/**
 * Asks what a request would destroy, and changes nothing. Until an upgrade has ended, the request could reach a node of an earlier
 * release, which would carry it out.
 * @type {(route: Route, params: Params, body?: object | string) => Promise<api.Preview>}
 */
export async function preview(route, params, body) {
  const signal = AbortSignal.timeout(PREVIEW_MS);
  const { level = 0 } = await request('GET session', {}, { signal });
  if (level < LEVEL_PREVIEWS) return UNKNOWN_LOSS;
  return /** @type {Promise<api.Preview>} */ (request(route, { ...params, preview: true }, { body, signal }));
}

/**
 * Whether the user's role and scope allow a request, according to the node's own description of its API.
 * @param {Route} route
 */
export function may(route) {
  const { user } = session;
  if (!user) return false;
  const operation = operationOf(route);
  const isInScope = operation['x-scoped'] || !(user.pool || user.prefix);
  return isInScope && ROLES.indexOf(user.role) >= ROLES.indexOf(operation['x-role']);
}

/** @param {string} token */
export async function signIn(token) {
  Object.assign(session, { token, user: null, problem: null });
  sessionStorage.setItem('token', token);
  redraw();
  try {
    const user = await request('GET session');
    paths = /** @type {Paths} */ ((await request('GET openapi.json')).paths);
    session.user = user;
  } catch (error) {
    session.problem = ApiError.expect(error).problem;
  }
  redraw();
}

/** @param {Omit<api.Problem, 'reason'> | null} problem */
export function signOut(problem) {
  Object.assign(session, { token: '', user: null, problem });
  sessionStorage.removeItem('token');
  redraw();
}
