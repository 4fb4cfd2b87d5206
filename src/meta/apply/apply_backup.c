/*
 * Commands about backup targets and their jobs (meta/map/map_backup.h). A *worker* carries out a
 * job, and a *run* is one attempt to write a backup to a target.
 *
 * 1. A job is due until a worker ends it. So if its worker or the leader dies, it is simply run
 *    again.
 * 2. Each worker of a job gets a higher number, its *turn*, and sends it with every command.
 *    Commands from an earlier turn are refused.
 * 3. A run's number is higher than any before. Only the newest run of a target takes snapshots.
 * 4. These snapshots are a cache: anything may drop them, and the next run then reads everything.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/state/state_internal.h"

enum { RETRY_FIRST_S = 5, RETRY_DOUBLINGS_MAX = 7 };

/* Rows are compared as bytes, so nothing may be left behind a terminator. */
#define SET_TEXT(member, text) \
    (memset(member, 0, sizeof(member)), str_copy(member, sizeof(member), text))

static uint32_t next_id(struct meta_state *s)
{
    state_cluster_changed(s);
    return (uint32_t)++s->cluster.image_last;
}

/* ---- Targets ---- */

static bool target_by_name(struct meta_state *s, const char *name, struct map_backup_target *out)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_TARGET, &count);
    bool is_found = false;

    for (uint32_t n = 0; n < count && !is_found; n++)
        is_found =
            state_backup_target_get(s, (uint32_t)ids[n], out) && strcmp(out->name, name) == 0;
    free(ids);
    return is_found;
}

static bool target_find(struct meta_state *s, const char *name, struct map_backup_target *out,
                        struct meta_result *r)
{
    if (target_by_name(s, name, out))
        return true;
    meta_refuse(r, -ENOENT, REASON_BACKUP_TARGET_MISSING, "there is no backup target named %.64s",
                name);
    return false;
}

/* The target's job of this kind that is not over. */
static bool job_of(struct meta_state *s, uint32_t target, enum map_backup_job_kind kind,
                   bool is_standing, struct map_backup_job *out)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_JOB, &count);
    bool is_found = false;

    for (uint32_t n = 0; n < count && !is_found; n++)
        is_found = state_backup_job_get(s, (uint32_t)ids[n], out) && out->target == target &&
                   out->kind == kind && out->due_ms != 0 && (out->every_s != 0) == is_standing;
    free(ids);
    return is_found;
}

bool apply_backup_target(struct meta_state *s, const char *name, struct map_backup_target *out)
{
    return target_by_name(s, name, out);
}

bool apply_backup_schedule(struct meta_state *s, uint32_t target, struct map_backup_job *out)
{
    return job_of(s, target, MAP_BACKUP_RUN, true, out);
}

static bool job_make_room(struct meta_state *s, struct meta_result *r)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_JOB, &count);
    bool has_room = count < MAP_BACKUP_JOBS_MAX;
    struct map_backup_job j;

    for (uint32_t n = 0; n < count && !has_room; n++) {
        has_room = state_backup_job_get(s, (uint32_t)ids[n], &j) && j.due_ms == 0;
        if (has_room)
            state_backup_delete(s, META_TABLE_BACKUP_JOB, j.id);
    }
    free(ids);
    if (!has_room)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                    "%d backup jobs are waiting, which is the limit: see skerry jobs",
                    MAP_BACKUP_JOBS_MAX);
    return has_room;
}

static void job_order(struct meta_state *s, struct map_backup_job *j, const char *spec,
                      struct meta_result *r)
{
    SET_TEXT(j->spec, spec);
    j->due_ms = MAP_BACKUP_DUE_NOW;
    state_backup_put(s, META_TABLE_BACKUP_JOB, j);
    r->id = j->id;
}

void apply_backup_target_add(struct meta_state *s, const struct meta_command *c,
                             struct meta_result *r)
{
    const struct meta_backup_target_add *a = &c->backup_target_add;
    struct map_backup_target t;

    if (target_by_name(s, a->name, &t))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "a backup target named %.64s already exists",
                    a->name);
    else if (state_count(s, META_TABLE_BACKUP_TARGET) >= MAP_BACKUP_TARGETS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d backup targets",
                    MAP_BACKUP_TARGETS_MAX);
    if (r->code != 0 || !apply_has_numbers(s, 2, r) || !job_make_room(s, r))
        return;
    t = (struct map_backup_target){.id = next_id(s)};
    SET_TEXT(t.name, a->name);
    SET_TEXT(t.location, a->location);
    SET_TEXT(t.sealed, a->sealed);
    state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
    struct map_backup_job j = {
        .id = next_id(s), .target = t.id, .kind = MAP_BACKUP_OPEN, .made_ms = c->time_ms};
    job_order(s, &j, a->spec, r);
}

void apply_backup_target_set(struct meta_state *s, const struct meta_command *c,
                             struct meta_result *r)
{
    const struct meta_backup_target_set *a = &c->backup_target_set;
    struct map_backup_target t;

    if (!target_find(s, a->name, &t, r))
        return;
    if (strcmp(t.sealed, a->was_sealed) != 0) {
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE,
                    "the backup target %.64s has changed meanwhile: try again", t.name);
        return;
    }
    SET_TEXT(t.location, a->location);
    SET_TEXT(t.sealed, a->sealed);
    state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
    apply_backup_forget_trials(s, t.id);
    r->id = t.id;
}

static void drop_snapshots_of_target(struct meta_state *s, uint32_t target)
{
    char prefix[META_NAME_MAX];
    uint32_t count;

    snprintf(prefix, sizeof(prefix), MAP_BACKUP_SNAPSHOT_PREFIX "%u.", target);
    uint64_t *ids = state_snapshots_like(s, prefix, &count);
    for (uint32_t n = 0; n < count; n++)
        apply_snapshot_delete(s, &(struct meta_command){.snapshot_delete.snapshot = ids[n]},
                              &(struct meta_result){0});
    free(ids);
}

static void points_delete(struct meta_state *s, uint32_t target)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_POINT, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (ids[n] >> 32 == target)
            state_backup_delete(s, META_TABLE_BACKUP_POINT, ids[n]);
    }
    free(ids);
}

/* `spared`: a job that stays, so that its result can be read; or 0. */
static void target_delete(struct meta_state *s, const struct meta_command *c, uint32_t target,
                          uint32_t spared)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_JOB, &count);
    struct map_backup_job j;

    for (uint32_t n = 0; n < count; n++) {
        if (!state_backup_job_get(s, (uint32_t)ids[n], &j) || j.target != target || j.id == spared)
            continue;
        apply_restore_drop_copies(s, c, j.id);
        state_backup_delete(s, META_TABLE_BACKUP_JOB, j.id);
    }
    free(ids);
    points_delete(s, target);
    apply_backup_forget_trials(s, target);
    drop_snapshots_of_target(s, target);
    state_backup_delete(s, META_TABLE_BACKUP_TARGET, target);
}

void apply_backup_target_remove(struct meta_state *s, const struct meta_command *c,
                                struct meta_result *r)
{
    const struct meta_backup_target_remove *a = &c->backup_target_remove;
    struct map_backup_target t;
    struct map_backup_job j;

    if (!target_find(s, a->name, &t, r))
        return;
    const bool is_followed = job_of(s, t.id, MAP_BACKUP_FOLLOW, true, &j) ||
                             job_of(s, t.id, MAP_BACKUP_PROMOTE, false, &j);
    if (is_followed && !a->discards_standby)
        meta_refuse(
            r, -EBUSY, REASON_WOULD_LOSE_DATA,
            "this cluster is a standby of %.64s: promote it, or discard its data with --yes",
            t.name);
    if (r->code != 0 || (is_followed && !apply_restore_may_drop_copies(s, j.id, r)))
        return;
    target_delete(s, c, t.id, 0);
    r->id = t.id;
}

/* ---- Jobs, as users order them ---- */

/* The standby's job goes on under another kind, so its copies keep their names. */
static void promote(struct meta_state *s, struct map_backup_job *j, const char *spec,
                    struct meta_result *r)
{
    j->kind = MAP_BACKUP_PROMOTE;
    j->every_s = j->late_s = j->failures = 0;
    j->is_running = false;
    j->turn++;
    job_order(s, j, spec, r);
}

/*
 * Setting a schedule makes it due, and each extra point expires an older one. A standby that has
 * failed is tried again, since its command waits for the outcome and the attempt costs no data.
 */
static bool repeats_schedule(const struct meta_state *s, const struct map_backup_job *j,
                             const struct meta_backup_job_add *a)
{
    return s->cluster.feature_level >= META_LEVEL_SCHEDULES && j->every_s == a->every_s &&
           j->late_s == a->late_s && strcmp(j->spec, a->spec) == 0 &&
           (j->kind != MAP_BACKUP_FOLLOW || j->failures == 0 || j->is_running);
}

void apply_backup_job_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_job_add *a = &c->backup_job_add;
    struct map_backup_target t;
    struct map_backup_job j;

    if (!target_find(s, a->target, &t, r))
        return;
    if (a->kind >= MAP_BACKUP_PRUNE && s->cluster.feature_level < META_LEVEL_EVIDENCE) {
        meta_refuse(r, -ENOTSUP, REASON_LEVEL_TOO_LOW, META_LEVEL_REFUSAL);
        return;
    }
    if (a->kind == MAP_BACKUP_PROMOTE && (job_of(s, t.id, MAP_BACKUP_FOLLOW, true, &j) ||
                                          job_of(s, t.id, MAP_BACKUP_PROMOTE, false, &j))) {
        promote(s, &j, a->spec, r);
        return;
    }
    if (a->kind == MAP_BACKUP_FOLLOW && job_of(s, t.id, MAP_BACKUP_PROMOTE, false, &j)) {
        meta_refuse(r, -EBUSY, REASON_BUSY, "the standby of %.64s is being promoted", t.name);
        return;
    }
    if (a->every_s == 0 || !job_of(s, t.id, a->kind, true, &j)) {
        if (!apply_has_numbers(s, 1, r) || !job_make_room(s, r))
            return;
        j = (struct map_backup_job){.id = next_id(s), .target = t.id, .kind = (uint8_t)a->kind};
    } else if (repeats_schedule(s, &j, a)) {
        r->id = j.id;
        return;
    }
    j.made_ms = c->time_ms;
    j.turn += j.is_running; /* its worker has the old settings */
    j.is_running = false;
    j.every_s = a->every_s;
    j.late_s = a->late_s;
    j.failures = 0;
    job_order(s, &j, a->spec, r);
}

void apply_backup_job_remove(struct meta_state *s, const struct meta_command *c,
                             struct meta_result *r)
{
    struct map_backup_job j;

    if (!state_backup_job_get(s, c->backup_job_remove.job, &j) || j.due_ms == 0) {
        meta_refuse(r, -ENOENT, REASON_JOB_MISSING, "the backup job is over");
    } else if (j.kind == MAP_BACKUP_FOLLOW || j.kind == MAP_BACKUP_PROMOTE) {
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "a standby ends when it is promoted, or its target is removed");
    } else {
        apply_restore_drop_copies(s, c, j.id);
        state_backup_delete(s, META_TABLE_BACKUP_JOB, j.id);
        r->id = j.id;
    }
}

/* ---- Jobs, as workers do them ---- */

bool apply_backup_turn(struct meta_state *s, uint32_t job, uint32_t turn,
                       struct map_backup_job *out, struct meta_result *r)
{
    if (state_backup_job_get(s, job, out) && out->is_running && out->turn == turn)
        return true;
    meta_refuse(r, -ECANCELED, REASON_CHANGED_MEANWHILE,
                "the job was cancelled, or another worker has it now");
    return false;
}

void apply_backup_begin(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_backup_job j;

    if (!state_backup_job_get(s, c->backup_begin.job, &j) || j.due_ms == 0) {
        meta_refuse(r, -ENOENT, REASON_JOB_MISSING, "the backup job is over");
        return;
    }
    j.turn++;
    j.is_running = true;
    j.begun_ms = c->time_ms;
    j.percent = 0;
    j.bytes = 0;
    state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
    r->id = j.turn;
}

void apply_backup_progress(struct meta_state *s, const struct meta_command *c,
                           struct meta_result *r)
{
    const struct meta_backup_progress *a = &c->backup_progress;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r))
        return;
    j.percent = (uint8_t)a->percent;
    j.bytes = a->bytes;
    j.aim = a->aim;
    state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
}

/* A standing job keeps to multiples of its period. After a failure it is tried again sooner. */
static uint64_t next_due_ms(const struct map_backup_job *j, bool retries, uint64_t now_ms)
{
    const uint64_t every_ms = j->every_s * UINT64_C(1000);
    const uint64_t regular_ms = every_ms != 0 ? now_ms - now_ms % every_ms + every_ms : UINT64_MAX;

    if (every_ms == 0 && (j->failures == 0 || !retries))
        return 0;
    if (j->failures == 0 || !retries)
        return regular_ms;
    const uint32_t doublings =
        j->failures > RETRY_DOUBLINGS_MAX ? RETRY_DOUBLINGS_MAX : j->failures - 1;
    const uint64_t retry_ms = now_ms + (RETRY_FIRST_S * UINT64_C(1000) << doublings);
    return retry_ms < regular_ms ? retry_ms : regular_ms;
}

static void count_for_schedule(struct meta_state *s, const struct map_backup_job *done)
{
    struct map_backup_job j;

    if (!job_of(s, done->target, MAP_BACKUP_RUN, true, &j) || j.id == done->id)
        return;
    j.failures = j.problem = 0;
    j.good_ms = done->good_ms;
    j.point = done->point;
    memcpy(j.message, done->message, sizeof(j.message));
    state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
}

void apply_backup_end(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_end *a = &c->backup_end;
    struct map_backup_target t;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r))
        return;
    j.is_running = false;
    j.problem = (uint8_t)a->problem;
    j.failures = a->problem != 0 ? j.failures + 1 : 0;
    j.point = a->point != 0 ? a->point : j.point;
    if (a->problem == 0 && j.kind != MAP_BACKUP_FOLLOW)
        j.good_ms = j.begun_ms;
    SET_TEXT(j.code, a->code);
    SET_TEXT(j.message, a->message);
    SET_TEXT(j.action, a->action);
    SET_TEXT(j.stats, a->stats);
    if (strcmp(j.code, MAP_BACKUP_CLASH_CODE) == 0) {
        j.has_waited = true;
        SET_TEXT(j.published, "");
    }
    if (j.kind == MAP_BACKUP_FOLLOW && a->problem != 0 && !a->retries && j.good_ms == 0 &&
        s->cluster.feature_level >= META_LEVEL_FAILOVER)
        j.every_s = j.late_s = 0; /* the command was refused, so the job ends */
    j.due_ms = next_due_ms(&j, a->retries || j.kind == MAP_BACKUP_PROMOTE, c->time_ms);
    state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
    if (a->problem == 0 && a->is_as_scheduled)
        count_for_schedule(s, &j);
    if (j.due_ms == 0 && j.kind == MAP_BACKUP_RESTORE)
        apply_restore_end(s, j.id);
    if (j.due_ms == 0)
        apply_restore_drop_copies(s, c, j.id);
    if (j.kind == MAP_BACKUP_OPEN && j.due_ms == 0 && state_backup_target_get(s, j.target, &t) &&
        t.listed_ms == 0)
        target_delete(s, c, t.id, j.id);
}

void apply_backup_number(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_number *a = &c->backup_number;
    struct map_backup_target t;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !state_backup_target_get(s, j.target, &t))
        return;
    const uint32_t last = t.run_last > a->above ? t.run_last : a->above;
    if (last == UINT32_MAX) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "the repository has had all of its runs");
        return;
    }
    t.run_last = last + 1;
    state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
    r->id = t.run_last;
}

bool apply_backup_names_snapshot(struct meta_state *s, const char *name)
{
    struct map_backup_target t;
    uint32_t target, run;

    return map_backup_snapshot_parse(name, &target, &run) &&
           state_backup_target_get(s, target, &t) && run == t.run_last;
}

static void point_put(struct meta_state *s, uint32_t target,
                      const struct meta_backup_listed *listed, bool is_verified)
{
    struct map_backup_point was = {0}, point = {.id = (uint64_t)target << 32 | listed->run,
                                                .time_ms = listed->time_ms,
                                                .objects = listed->objects,
                                                .is_partial = listed->is_partial};
    const bool is_known = state_backup_point_get(s, point.id, &was);

    point.suspect = was.suspect;
    point.is_damaged = listed->is_damaged || was.suspect != 0 || (was.is_damaged && !is_verified);
    if (!is_known || point.is_damaged != was.is_damaged)
        state_backup_put(s, META_TABLE_BACKUP_POINT, &point);
}

void apply_backup_list(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_list *a = &c->backup_list;
    struct map_backup_target t;
    struct map_backup_job j;
    uint32_t count, next = 0;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !state_backup_target_get(s, j.target, &t))
        return;
    /* A job that only reads may have made its list just before a run recorded a newer point. */
    const bool keeps_newer = s->cluster.feature_level >= META_LEVEL_EVIDENCE && !a->is_foreign &&
                             (j.kind == MAP_BACKUP_OPEN || j.kind == MAP_BACKUP_RESTORE);
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_POINT, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (ids[n] >> 32 != t.id)
            continue;
        while (next < a->points_count && a->points[next].run < (uint32_t)ids[n])
            next++;
        if (next == a->points_count ? !keeps_newer : a->points[next].run != (uint32_t)ids[n])
            state_backup_delete(s, META_TABLE_BACKUP_POINT, ids[n]);
    }
    free(ids);
    for (uint32_t n = 0; n < a->points_count; n++)
        point_put(s, t.id, &a->points[n], a->is_verified);
    t.listed_ms = c->time_ms != 0 ? c->time_ms : 1;
    t.stored_bytes = a->stored_bytes + t.extra_bytes;
    t.is_foreign = a->is_foreign;
    state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
}

/* ---- What workers have seen of a repository ---- */

void apply_backup_identify(struct meta_state *s, const struct meta_command *c,
                           struct meta_result *r)
{
    const struct meta_backup_identify *a = &c->backup_identify;
    struct map_backup_target t;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !state_backup_target_get(s, j.target, &t))
        return;
    if (t.repository[0] == '\0')
        SET_TEXT(t.repository, a->repository);
    t.is_replaced = strcmp(t.repository, a->repository) != 0;
    state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
}

/* A review leaves `is_damaged` to the next list of points, and keeps a report that came after it. */
void apply_backup_damage(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_damage *a = &c->backup_damage;
    struct map_backup_point point;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) ||
        !state_backup_point_get(s, (uint64_t)j.target << 32 | a->point, &point))
        return;
    if (a->is_reviewed) {
        point.suspect = point.suspect == a->object ? 0 : point.suspect;
    } else {
        const bool is_only_one = point.suspect == 0 || point.suspect == a->object;
        point.suspect = is_only_one ? a->object : MAP_BACKUP_SUSPECT_ALL;
        point.is_damaged = true;
    }
    state_backup_put(s, META_TABLE_BACKUP_POINT, &point);
}

void apply_backup_pruned(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_pruned *a = &c->backup_pruned;
    struct map_backup_target t;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !state_backup_target_get(s, j.target, &t))
        return;
    t.stored_bytes = t.stored_bytes - t.extra_bytes + a->extra_bytes;
    t.extra_bytes = a->extra_bytes;
    t.refused_deletions = a->refused_deletions;
    state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
}

/* ---- Demotion ---- */

static bool freeze(struct meta_state *s, struct map_image *i, struct map_note *n,
                   struct meta_result *r)
{
    if (n->frozen != 0)
        meta_refuse(r, -EBUSY, REASON_CONVERSION_IN_PROGRESS, "it is moving to another pool");
    if (r->code != 0 || !apply_image_has_no_tail(s, i, r) ||
        (n->writes_back && !apply_sessions_allow(s, i, SESSION_THREAT_UNCACHE, r)) ||
        !apply_image_next_epoch(i, r))
        return false;
    if (n->demoted == 0)
        n->demoted = i->read_only ? MAP_DEMOTED_WAS_READ_ONLY : MAP_DEMOTED_WAS_WRITABLE;
    i->read_only = true;
    i->pen = 0;
    i->pen_since = 0;
    return true;
}

void apply_backup_freeze(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_freeze *a = &c->backup_freeze;
    struct map_backup_job j;
    struct map_image i;
    struct map_note n;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r))
        return;
    if (!state_image_get(s, a->image, &i) || map_image_is_backup_copy(&i)) {
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE, "it was deleted meanwhile");
        return;
    }
    state_note_get(s, i.id, &n);
    if (a->thaws) {
        i.read_only = i.read_only && n.demoted != MAP_DEMOTED_WAS_WRITABLE;
        n.demoted = 0;
    } else if (!freeze(s, &i, &n, r)) {
        return;
    }
    state_image_put(s, &i);
    state_note_put(s, &n);
    r->id = i.epoch;
}
