// Says when what the page shows is not current, and why.

import { h } from '../core/dom.js';
import { otherConsoles } from '../core/endpoints.js';
import { ago } from '../core/format.js';
import { failedFeeds, read } from '../core/live.js';
import { button, notice, problemNotice, prose } from './widgets.js';

export const switchButtons = () => h('div.buttons', {}, otherConsoles().map(({ node, open }) => button(`Switch to ${node}`, open)));

/** Any user may ask for the session, so it tells a lost node from a single request that is stuck. */
export function lostHeartbeat() {
  read('GET session');
  return failedFeeds().find(feed => feed.route === 'GET session');
}

/** Call it after the page's view, whose reads it reports on. */
export function stalenessNotice() {
  const switches = switchButtons(); // Always read, so that the other nodes are known before this one is lost.
  const heartbeat = lostHeartbeat();
  const failed = heartbeat ?? failedFeeds().at(0);
  const age = failed?.updatedAt ? `It was last updated ${ago(failed.updatedAt)}.` : '';

  if (heartbeat?.error) return problemNotice(heartbeat.error.problem, h('p', {}, `This page is stale. ${age} Retrying…`), switches);
  if (read('GET status')?.raft.leader === 0) {
    return problemNotice({ message: 'No quorum', why: 'This node sees no leader, so what it shows may be out of date.' }, switches);
  }
  if (!failed?.error) return null;
  if (!failed.error.isTransient) return problemNotice(failed.error.problem);
  return notice('warn',
    h('strong', {}, `Part of this page is stale or missing: ${failed.route.split(/[ /]/)[1]}`),
    h('p', {}, prose(failed.error.status ? failed.error.message : 'the request got no response'), `. ${age} Retrying…`));
}
