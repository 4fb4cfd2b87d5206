/*
 * Decides which restore points expire, frees their space, and records what the target still holds.
 * The jobs of `skerry backup prune` and `skerry backup forget` do only that; a backup run does it
 * before and after its uploads.
 */

#include "backup/cluster/worker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/retention.h"

/* ---- Retention ---- */

static bool is_being_restored(const struct worker *w, uint64_t point)
{
    const struct map *m = worker_map(w);

    for (uint32_t i = 0; i < m->backup_jobs_count; i++) {
        const struct map_backup_job *j = &m->backup_jobs[i];
        if (j->target == w->job.target && j->kind == MAP_BACKUP_RESTORE && j->due_ms != 0 &&
            (j->aim == point || j->aim == 0)) /* it may not have chosen yet */
            return true;
    }
    return false;
}

/* The cluster may know of damage that no run has reviewed yet. */
static bool is_damaged(const struct worker *w, const struct backup_retained *point)
{
    uint32_t count;
    const struct map_backup_point *rows =
        map_backup_points_of(worker_map(w), w->job.target, &count);

    for (uint32_t i = 0; i < count; i++) {
        if ((uint32_t)rows[i].id == point->run && rows[i].is_damaged)
            return true;
    }
    return damage_affects(point);
}

struct candidate {
    uint64_t run;
    int64_t time_ms;
    bool is_damaged, is_kept;
};

static void apply_rules(const struct retention *rules, struct candidate *all, size_t count,
                        bool counts_damaged)
{
    int64_t *times = mem_zalloc((count + 1) * sizeof(*times));
    bool *is_kept = mem_zalloc(count + 1);
    size_t counted = 0;

    for (size_t i = 0; i < count; i++) {
        if (counts_damaged || !all[i].is_damaged)
            times[counted++] = all[i].time_ms;
    }
    if (counted > 0)
        retention_select(rules, times, counted, is_kept);
    for (size_t i = 0, k = 0; i < count; i++) {
        if (counts_damaged || !all[i].is_damaged)
            all[i].is_kept |= is_kept[k++];
    }
    free(times);
    free(is_kept);
}

/* The rules are applied twice, so a damaged point expires in its time but displaces no intact one. */
size_t prune_expire(const struct worker *w, struct backup_run *run, const json_t *schedule,
                    int64_t new_ms)
{
    const char *keep = body_text(schedule, "keep");
    const struct backup_points *list = backup_run_retained(run);
    const size_t count = list->count;
    struct retention rules;
    size_t expired = 0;

    if (keep == NULL || retention_parse(keep, &rules) != NULL)
        return 0;
    struct candidate *all = mem_zalloc((count + 1) * sizeof(*all));
    for (size_t i = 0; i < count; i++) {
        const struct backup_retained *point = &list->points[i];
        all[i] = (struct candidate){point->run, point->time_ms, .is_damaged = is_damaged(w, point)};
    }
    all[count] = (struct candidate){.time_ms = new_ms, .is_damaged = !backup_run_is_whole(run)};
    apply_rules(&rules, all, count + (new_ms != 0), true);
    apply_rules(&rules, all, count + (new_ms != 0), false);
    for (size_t i = 0; i < count; i++) {
        if (!all[i].is_kept && !is_being_restored(w, all[i].run)) {
            backup_run_forget(run, all[i].run);
            expired++;
        }
    }
    free(all);
    return expired;
}

/* The volumes of buckets stay together or not at all, so they are left to the next point. */
size_t prune_unpublished(struct backup_run *run, const json_t *wanted)
{
    const struct backup_point *point = backup_run_point(run);
    const size_t count = point->objects_count;

    for (size_t i = count; i-- > 0;) {
        const struct backup_object *o = &point->objects[i];
        if (backup_run_is_unpublished(run, o) && !describes_buckets(o->description.info) &&
            json_object_get(wanted, api_text_of(o->description.info, "ref")) == NULL)
            backup_run_drop(run, o->name);
    }
    return count - point->objects_count;
}

/* ---- Pruning, and its record ---- */

static int record_pruning(struct worker *w, struct backup_run *run, struct problem *p)
{
    const struct backup_run_stats stats = backup_run_stats(run);
    const uint64_t needed = backup_run_retained(run)->stored_bytes;
    const struct meta_command pruned = {
        .kind = META_BACKUP_PRUNED,
        .backup_pruned = {WORKER_TURN(w), stats.bytes_left > needed ? stats.bytes_left - needed : 0,
                          stats.removals_denied}};

    return worker_command(w, pruned, p);
}

int prune_free_space(struct worker *w, struct backup_run *run, struct problem *p)
{
    struct problem ignored;

    if (backup_run_free_space(run, p) == 0)
        return worker_record_points(w, backup_run_retained(run), false, p) < 0
                   ? -1
                   : record_pruning(w, run, p);
    /* Points may be gone although it has failed. The repository's own list says which. */
    if (!worker_must_stop(w, p) && !backup_error_is(p, BACKUP_UNREACHABLE))
        worker_refresh_points(w, &ignored);
    return -1;
}

int prune_after_commit(struct worker *w, struct backup_run *run, struct problem *p)
{
    if (backup_run_prune(run, p) < 0)
        return -1;
    const uint64_t denied = backup_run_stats(run).removals_denied;
    if (denied > 0)
        worker_remark(w, "The target refused %" PRIu64 " deletion%s, so no space is freed.", denied,
                      denied == 1 ? "" : "s");
    return record_pruning(w, run, p);
}

/* ---- The jobs ---- */

/* A point of release 0.4 does not record its lock, so the schedule's is assumed. */
static bool is_locked(const struct worker *w, const struct backup_retained *point,
                      const json_t *schedule)
{
    const uint64_t lock_s = body_number(schedule, "lock_seconds", 0);
    const uint64_t assumed_s = lock_s != 0 ? (uint64_t)point->time_ms / 1000 + lock_s : 0;

    return body_number(point->summary, "locked_until_s", assumed_s) >
           loop_wall_ms(w->io.loop) / 1000;
}

/* A damaged point may be forgotten although it is locked, so that it does not mask new damage. */
static int forget(struct worker *w, struct backup_run *run, const json_t *schedule,
                  struct problem *p)
{
    const uint64_t number = body_number(w->spec, "point", 0);
    const struct backup_points *list = backup_run_retained(run);
    const struct backup_point *objects = backup_run_point(run);
    size_t at = 0;

    while (at < list->count && list->points[at].run != number)
        at++;
    if (at == list->count && w->job.turn > 1)
        return 0; /* An earlier worker has done it. */
    if (at == list->count) {
        problem_set(p, PROBLEM_NOT_FOUND, "no_restore_point",
                    "the repository has no such restore point");
        problem_action(p, "see skerry backup list");
        return -1;
    }
    if (is_being_restored(w, number)) {
        problem_set(p, PROBLEM_SAFETY, "backup_point_in_use",
                    "a restore may be reading restore point %" PRIu64, number);
        problem_action(p, "wait for it, or cancel it: see skerry jobs");
        return -1;
    }
    if (is_locked(w, &list->points[at], schedule) && !is_damaged(w, &list->points[at])) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "backup_point_locked",
                    "restore point %" PRIu64 " is locked", number);
        problem_action(p, "wait until its lock has ended: nobody can delete it before");
        return -1;
    }
    backup_run_forget(run, number);
    /* The newest data stays as the base of the next backup, unless no point is left. */
    while (list->count == 0 && objects->objects_count > 0)
        backup_run_drop(run, objects->objects[0].name);
    return 0;
}

static void discard_drafts(struct backup_run *run)
{
    const struct backup_point *drafts = backup_run_drafts(run);
    char name[BACKUP_NAME_SIZE];

    while (drafts->objects_count > 0) {
        str_copy(name, sizeof(name), drafts->objects[0].name);
        backup_run_discard_draft(run, name);
    }
}

static int prune(struct worker *w, const json_t *schedule, struct backup_run **run,
                 struct problem *p)
{
    if (run_begin(w, body_number(schedule, "lock_seconds", 0), false, run, p) < 0)
        return -1;
    if (w->job.kind == MAP_BACKUP_PRUNE) {
        prune_expire(w, *run, schedule, 0);
        discard_drafts(*run);
        prune_unpublished(*run, NULL);
    } else if (forget(w, *run, schedule, p) < 0) {
        return -1;
    }
    return prune_free_space(w, *run, p);
}

static int conclude(struct worker *w, uint64_t freed_bytes, uint64_t denied, struct problem *p)
{
    char size[32], point[48] = "";

    if (denied > 0) {
        backup_fail(p, BACKUP_REFUSED, "the target refused %" PRIu64 " deletion%s", denied,
                    denied == 1 ? "" : "s");
        problem_why(p, "the restore points are no longer listed, but their files stay");
        problem_action(p, "give the target a key that may delete, and run skerry backup prune");
        return -1;
    }
    size_to_str(freed_bytes, size, sizeof(size));
    if (w->job.kind == MAP_BACKUP_FORGET)
        snprintf(point, sizeof(point), "Deleted restore point %" PRIu64 ". ",
                 body_number(w->spec, "point", 0));
    snprintf(w->result, sizeof(w->result), "%sFreed %s.", point, size);
    return 0;
}

int job_prune(struct worker *w, struct problem *p)
{
    if (worker_open_repo(w, false, p) < 0)
        return -1;
    const struct map_backup_job *standing =
        map_backup_job_of(worker_map(w), w->job.target, MAP_BACKUP_RUN, true);
    json_t *schedule = standing != NULL ? json_loads(standing->spec, 0, NULL) : NULL;
    struct backup_run_stats stats;
    uint64_t freed_bytes = 0;
    int result;

    for (int attempt = 1;; attempt++) {
        struct backup_run *run = NULL;
        result = prune(w, schedule, &run, p);
        stats = run != NULL ? backup_run_stats(run) : (struct backup_run_stats){0};
        freed_bytes += stats.bytes_removed;
        backup_run_close(run);
        if (result == 0 || stats.files_evicted == 0 || attempt == PRUNE_ATTEMPTS)
            break;
    }
    json_decref(schedule);
    return result < 0 ? -1 : conclude(w, freed_bytes, stats.removals_denied, p);
}
