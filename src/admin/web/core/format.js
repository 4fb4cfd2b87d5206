// Numbers, times and commands as text.

/** @typedef {(value: number | null | undefined) => string} Format */

export const UNKNOWN = '–';

const PREFIXES = ['', 'K', 'M', 'G', 'T', 'P'];
const BLOCK_BYTES = 4096;
const threeDigits = new Intl.NumberFormat('en', { maximumSignificantDigits: 3, useGrouping: false });
const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const dateAndTime = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' });

/** @type {(format: (value: number) => string) => Format} */
const orUnknown = format => value => typeof value === 'number' ? format(value) : UNKNOWN;

export const count = orUnknown(whole.format);

export const size = orUnknown(bytes => {
  const power = PREFIXES.findLastIndex((_, index) => bytes >= 1024 ** index);
  return power > 0 ? `${threeDigits.format(bytes / 1024 ** power)} ${PREFIXES[power]}iB` : `${Math.round(bytes)} B`;
});

export const throughput = orUnknown(bytes => `${size(bytes)}/s`);

export const latency = orUnknown(ns => ns < 1e6 ? `${Math.round(ns / 1e3)} µs` : `${threeDigits.format(ns / 1e6)} ms`);

export const duration = orUnknown(seconds => {
  if (seconds < 60) return `${Math.round(seconds)} s`;
  if (seconds < 3600) return `${Math.round(seconds / 60)} min`;
  return seconds < 2 * 86400 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
});

/** @param {string | null | undefined} time */
export const date = time => time ? dateAndTime.format(new Date(time)) : UNKNOWN;

/** @param {string | number} time */
export const ago = time => `${duration(Math.max(0, Date.now() - new Date(time).getTime()) / 1000)} ago`;

/** @type {(amount: number, noun: string) => string} */
export const plural = (amount, noun) => `${count(amount)} ${noun}${amount === 1 ? '' : 's'}`;

/**
 * Capitalises a message from the API, unless it starts with a command or a name such as osd.1.
 * @param {string} text
 */
export const sentence = text =>
  text.replace(/^pg /, 'PG ').replace(/^(?!skerry )[a-z](?=[a-z]*[ ,])/, letter => letter.toUpperCase());

export const SIZE_PATTERN = String.raw`\s*(\d+(?:\.\d+)?)\s*(?:([KMGTPkmgtp])[Ii]?)?[Bb]?\s*`;

/**
 * Like the command line, it rounds a fraction of M or a larger unit down to whole blocks.
 * @param {string} text Such as `10G` or `1.5 TiB`. Anything else is NaN.
 */
export function parseSize(text) {
  const [, digits, prefix = ''] = text.match(`^${SIZE_PATTERN}$`) ?? [];
  const unit = 1024 ** PREFIXES.indexOf(prefix.toUpperCase());
  const step = unit > BLOCK_BYTES ? BLOCK_BYTES : 1;
  return Math.floor(Number(digits) * unit / step) * step;
}

/**
 * The inverse of parseSize(), without rounding.
 * @param {number | null | undefined} bytes
 */
export function exactSize(bytes) {
  if (!bytes) return '';
  const power = PREFIXES.findLastIndex((_, index) => bytes % 1024 ** index === 0);
  return `${bytes / 1024 ** power}${PREFIXES[power]}`;
}

/** @type {Record<string, number>} */
const TIME_UNITS = { y: 365 * 86400, w: 7 * 86400, d: 86400, h: 3600, m: 60, s: 1 };

// The units of the command line from seconds up, in lower case only: 1M could be meant as a month.
export const TIME_PATTERN =
  String.raw`\s*(?=[\d.]*[1-9])(\d+(?:\.\d+)?) *(s|sec|seconds?|m|min|minutes?|h|hr|hours?|d|days?|w|weeks?|y|yr|years?)\s*`;

/**
 * In seconds.
 * @param {string} text Such as `15m` or `90 days`. Anything else is NaN.
 */
export function parseTime(text) {
  const [, digits, unit = ''] = text.match(`^${TIME_PATTERN}$`) ?? [];
  return Math.round(Number(digits) * TIME_UNITS[unit[0]]);
}

/**
 * The inverse of parseTime(), without rounding.
 * @param {number | null | undefined} seconds
 */
export function exactTime(seconds) {
  if (!seconds) return '';
  const unit = ['d', 'h', 'm'].find(name => seconds % TIME_UNITS[name] === 0) ?? 's';
  return `${seconds / TIME_UNITS[unit]}${unit}`;
}

/** @param {unknown} value */
export const json = value => JSON.stringify(value, null, 2);

/** @param {{pool?: string | null, prefix?: string | null}} limits */
export const scope = ({ pool, prefix }) =>
  [prefix && `${prefix}*`, pool && `pool ${pool}`].filter(Boolean).join(' in ') || 'everything';

/**
 * A command line in which each word stays one literal word.
 * @param {...string} words
 */
export const shell = (...words) =>
  words.map(word => /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`).join(' ');
