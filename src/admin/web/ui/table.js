// Tables with search and pages. The API pages long lists; the others are paged here.

import { h, redraw } from '../core/dom.js';
import { count } from '../core/format.js';
import { read } from '../core/live.js';
import { empty } from './widgets.js';

/** @import { Child, Tree } from '../core/dom.js' */

/**
 * @template Row
 * @typedef {object} Table
 * @property {string} noun What the rows are, in the plural.
 * @property {(row: Row) => string} key Identifies a row. Searches look at it too.
 * @property {Record<string, (row: Row) => Child>} columns
 * @property {(row: Row) => Child} [buttons]
 */

/** @typedef {{search: string, cursors: string[], lastRows?: unknown[]}} Position `cursors` has the last key of each earlier page. */

const PAGE_ROWS = 25;
const SEARCH_MIN_ROWS = 6;
const SEARCH_MAX_LENGTH = 128;

/** @type {Map<string, Position>} */
const positions = new Map();

export const resetTables = () => positions.clear();

/** @param {string} noun */
function positionOf(noun) {
  const position = positions.get(noun) ?? { search: '', cursors: [] };
  positions.set(noun, position);
  return position;
}

/** @type {(position: Position, change: Partial<Position>) => void} */
function move(position, change) {
  Object.assign(position, change);
  redraw();
}

/** @type {(noun: string, position: Position) => Tree} */
const searchBox = (noun, position) => h('input', {
  type: 'search',
  placeholder: `Search ${noun}`,
  'aria-label': `Search ${noun}`,
  maxlength: SEARCH_MAX_LENGTH,
  oninput: event => move(position, { search: event.target.value.trim(), cursors: [] }),
});

/** @type {(position: Position, next: string | false) => Child} */
function pager(position, next) {
  const { cursors } = position;
  const forward = () => next && next !== cursors.at(-1) && move(position, { cursors: [...cursors, next] });
  return (next || cursors.length > 0) && h('div.pager', {},
    h('span.muted', {}, `Page ${count(cursors.length + 1)}`),
    h('button', { disabled: cursors.length === 0, onclick: () => move(position, { cursors: cursors.slice(0, -1) }) }, 'Previous'),
    h('button', { disabled: !next, onclick: forward }, 'Next'));
}

/** @type {<Row>(rows: Row[], table: Table<Row>) => Tree} */
const grid = (rows, { noun, key, columns, buttons }) => h('table', { 'aria-label': noun },
  h('thead', {}, h('tr', {}, Object.keys(columns).map(title => h('th', {}, title)), buttons && h('th', { 'aria-label': 'Actions' }))),
  h('tbody', {}, rows.map(row => h('tr', { key: key(row) },
    Object.entries(columns).map(([title, cell]) => h('td', { 'data-title': title }, h('div', {}, cell(row)))),
    buttons && h('td', {}, h('div.buttons', {}, buttons(row)))))));

/**
 * `rows` starts at the current page, and is longer than a page if another follows.
 * @type {<Row>(rows: Row[] | undefined, description: Table<Row>, hasSearch: boolean) => Tree}
 */
function page(rows, description, hasSearch) {
  const { noun, key } = description;
  const position = positionOf(noun);
  const nothing = position.search ? `No ${noun} match “${position.search}”.` : `No ${noun}.`;
  return h('div.table', {},
    (hasSearch || position.search) && searchBox(noun, position),
    rows?.length ? h('div.scroll', {}, grid(rows.slice(0, PAGE_ROWS), description)) : empty(rows ? nothing : 'Loading…'),
    rows && pager(position, rows.length > PAGE_ROWS && key(rows[PAGE_ROWS - 1])));
}

/** @type {<Row>(rows: Row[] | undefined, description: Table<Row>) => Tree} */
export function table(rows, description) {
  const { search, cursors } = positionOf(description.noun);
  const matches = rows?.filter(row => description.key(row).toLowerCase().includes(search.toLowerCase()));
  return page(matches?.slice(cursors.length * PAGE_ROWS), description, (rows?.length ?? 0) >= SEARCH_MIN_ROWS);
}

/**
 * The query for the page that a remote table shows.
 * @param {string} noun
 */
export function pageQuery(noun) {
  const { search, cursors } = positionOf(noun);
  return { search, after: cursors.at(-1) ?? '', limit: PAGE_ROWS + 1 };
}

/**
 * A table that the API searches and pages.
 * @template {'GET images' | 'GET volumes'} R
 * @param {R} route
 * @param {Table<api.Routes[R]['reply'][number]>} description
 * @param {Record<string, boolean>} [filter]
 */
export function remoteTable(route, description, filter) {
  const position = positionOf(description.noun);
  const rows = read(route, { ...filter, ...pageQuery(description.noun) });
  position.lastRows = rows ?? position.lastRows; // The old page stays until the new one arrives.
  return page(/** @type {typeof rows} */ (position.lastRows), description, true);
}
