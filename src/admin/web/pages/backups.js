// Backup targets, their restore points and their jobs.

import { refreshPoints, restoreAll, restoreOne, runBackup, verifyBackups } from '../actions/backups.js';
import { may } from '../core/api.js';
import { h } from '../core/dom.js';
import { count, date, duration, size } from '../core/format.js';
import { read } from '../core/live.js';
import { offer } from '../ui/form.js';
import { table } from '../ui/table.js';
import { badge, card, facts, link, pageHeader } from '../ui/widgets.js';
import { browseButton, contentsPage, findCard } from './backup_contents.js';

const RECENT_JOBS = 5;

/** @param {api.BackupTarget} target */
function state({ damaged_points: damaged, schedule, verification, standby, trials }) {
  if (damaged) return badge('damaged', 'error');
  if (schedule?.late || verification?.late || standby?.late) return badge('late', 'warn');
  if (trials.some(trial => trial.flaws.length)) return badge('flawed', 'warn');
  if (standby) return badge('standby', 'busy');
  return schedule ? badge('scheduled', 'ok') : badge('not scheduled');
}

/** @param {api.BackupJob} job */
function outcome({ state: now, percent, error, result }) {
  if (now === 'running') return `${percent} %`;
  return error?.message ?? result ?? '';
}

/** @param {api.BackupSchedule} job */
const period = job => job?.every_seconds ? `every ${duration(job.every_seconds)}` : null;

/** @param {api.BackupTarget} target */
const needs = ({ trials }) => [...new Set(trials.flatMap(trial => trial.flaws.map(flaw => flaw.needs)))].join('; ') || null;

export const backupsPage = () => [
  pageHeader('Backups', 'Repositories outside the cluster; add one with skerry backup target add'),
  h('section.card', {}, table(read('GET backup-targets'), {
    noun: 'backup targets',
    key: target => target.name,
    columns: {
      Name: target => link('backups', target.name),
      State: state,
      URL: target => target.url,
      Points: target => count(target.points),
      Newest: target => date(target.newest_point),
      Stored: target => size(target.stored_bytes),
    },
  })),
];

/** @param {string} name A target, or a place in its restore points. */
export function backupPage(name) {
  if (name.includes('/')) return contentsPage(name);
  const mayBrowse = may('GET backup-targets/{name}/contents');
  const target = read('GET backup-targets/{name}', { name });
  const points = read('GET backup-targets/{name}/points', { name });
  const jobs = read('GET backup-jobs')?.filter(job => job.name.replace(/\.\d+$/, '') === name);
  return target && [
    pageHeader(target.name, 'Backup target', offer(verifyBackups(target)),
      target.writable ? offer(runBackup(target), 'primary') : offer(refreshPoints(target))),
    h('div.columns', {},
      card('Details', null, facts({
        State: state(target),
        Needs: needs(target),
        URL: target.url,
        Endpoint: target.endpoint,
        Stored: size(target.stored_bytes),
        Schedule: period(target.schedule),
        Verification: period(target.verification),
        'Standby lag': target.standby && duration(target.standby.lag_seconds),
      })),
      card('Recent jobs', null, table(jobs && jobs.slice(-RECENT_JOBS).reverse(), {
        noun: 'jobs',
        key: job => job.name,
        columns: { Job: job => job.kind, State: job => job.state, Outcome: outcome },
      }))),
    card('Restore points', null, table(points && [...points].reverse(), {
      noun: 'restore points',
      key: point => `${point.point} ${point.time}`,
      columns: {
        Point: point => point.point,
        Time: point => date(point.time),
        'Images and volumes': point => count(point.objects),
        State: point => badge(point.state, point.state === 'ok' ? 'ok' : 'warn'),
      },
      buttons: point => [mayBrowse && browseButton(name, point.point), offer(restoreOne(name, point)), offer(restoreAll(name, point))],
    })),
    mayBrowse && findCard(name),
  ];
}
