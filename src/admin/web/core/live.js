// Live data. Views call read() for what they show; it is polled for as long as some view keeps reading it.

import { ApiError, may, request, urlOf } from './api.js';
import { redraw } from './dom.js';

/** @import { Params, Route } from './api.js' */

const POLL_MS = 2000;
const TIMEOUT_MS = 8000;

/** The interval for requests that involve every disk, or whose reply rarely changes. */
export const SLOW_MS = 30_000;

/** @type {Map<string, Feed>} */
const feeds = new Map();
let isPaused = false;

class Feed {
  /** @type {unknown} */
  value;
  /** @type {ApiError | undefined} */
  error;
  updatedAt = 0;
  isRead = true;
  #timer = 0;
  /** @type {AbortController | undefined} */
  #pending;

  /**
   * @param {Route} route
   * @param {Params} params
   * @param {number} intervalMs
   */
  constructor(route, params, intervalMs) {
    this.route = route;
    this.params = params;
    this.intervalMs = intervalMs;
    this.poll();
  }

  stop() {
    clearTimeout(this.#timer);
    this.#pending?.abort();
    this.#pending = undefined;
  }

  async poll() {
    this.stop();
    if (isPaused || (document.hidden && this.route !== 'GET traffic')) return; // The charts keep recording.
    const pending = this.#pending = new AbortController();
    this.#timer = setTimeout(() => pending.abort(), Math.max(TIMEOUT_MS, this.intervalMs));
    const result = await request(this.route, this.params, { signal: pending.signal }).catch(ApiError.expect);
    if (pending !== this.#pending) return;

    this.error = result instanceof ApiError ? result : undefined;
    if (!this.error) Object.assign(this, { value: result, updatedAt: Date.now() });
    if (this.error?.status === 404) this.value = undefined;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.poll(), this.error ? POLL_MS : this.intervalMs);
    redraw();
  }
}

/**
 * The latest reply. It is undefined until the first one arrives, and if the user may not ask.
 * @template {Route & `GET ${string}`} R
 * @param {R} route
 * @param {Params} [params]
 * @returns {api.Routes[R]['reply'] | undefined}
 */
export function read(route, params = {}, intervalMs = POLL_MS) {
  if (!may(route)) return undefined;
  const url = urlOf(route, params);
  const feed = feeds.get(url) ?? new Feed(route, params, intervalMs);
  feeds.set(url, feed);
  feed.isRead = true;
  return /** @type {api.Routes[R]['reply'] | undefined} */ (feed.value);
}

/**
 * Why the last request of a read() failed, if it did.
 * @type {(route: Route, params: Params) => ApiError | undefined}
 */
export const failureOf = (route, params) => feeds.get(urlOf(route, params))?.error;

/**
 * Runs the root view, and drops the feeds that it no longer reads.
 * @type {<T>(view: () => T) => T}
 */
export function trackReads(view) {
  feeds.forEach(feed => { feed.isRead = false; });
  const result = view();
  for (const [url, feed] of feeds) {
    if (feed.isRead) continue;
    feed.stop();
    feeds.delete(url);
  }
  return result;
}

/** Of the feeds read so far in this redraw, those whose last request failed. */
export const failedFeeds = () => [...feeds.values()].filter(feed => feed.isRead && feed.error);

/** @param {...Route} routes */
export function pollNow(...routes) {
  [...feeds.values()].filter(feed => routes.includes(feed.route)).forEach(feed => feed.poll());
}

/** Stops polling until refresh(), so that nothing asks for what is being deleted. */
export function pause() {
  isPaused = true;
  feeds.forEach(feed => feed.stop());
}

export function refresh() {
  isPaused = false;
  feeds.forEach(feed => feed.poll());
}
