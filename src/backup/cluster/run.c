/*
 * The backup job. Each *run* of it makes one restore point, from groups of images and volumes that
 * are snapshotted together:
 *
 *     get a run number --> for each group: snapshot, upload --> prove --> commit
 *                      --> prune --> drop old snapshots
 *
 * The snapshots of the next groups are taken *ahead*, all at once, so that their commands share
 * entries of Raft's log. Each group has its own attempt, which pauses and fails no other. A group
 * whose snapshot was not taken or is gone again gets another in its turn.
 *
 * Only the repository records which snapshots are the bases of the next incremental upload. So a
 * run starts from what is really stored, whatever an earlier worker process has left, and whether
 * or not that worker's commit succeeded.
 */

#include "backup/cluster/worker.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/cluster/holes.h"
#include "backup/cluster/roster.h"
#include "backup/cluster/selection.h"
#include "backup/cluster/upload.h"
#include "backup/repo/writer.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "host/interrupt.h"
#include "meta/state/state.h"

enum {
    ATTEMPTS = 4, /* at a group: a failover or a shrink may be in the way for a moment */
    PAUSE_MS = 1000,
    CHECKPOINT_MS = 120000,
    GROUP_MAX = META_SNAPSHOT_IMAGES_MAX + MAP_BUCKET_VOLUMES_MAX,
};

struct making {
    struct worker *w;
    struct backup_run *run;
    uint32_t number;
    struct roster roster;
    struct selection selection;
    uint32_t failed, succeeded; /* groups */
    struct problem first_failure;
    bool has_waited;   /* in vain, for a pool that is down */
    bool is_wary;      /* a look ahead has failed, so that no more is done */
    uint32_t foreseen; /* so many of the selected were passed to upload_foresee(), or skipped */
    struct holes_total holes;
};

int run_begin(struct worker *w, uint64_t lock_s, bool makes_point, struct backup_run **out,
              struct problem *p)
{
    uint64_t last_run;

    if (backup_points_last_run(w->repo, &last_run, p) < 0)
        return -1;
    const uint32_t above = last_run < UINT32_MAX ? (uint32_t)last_run : UINT32_MAX;
    if (worker_command(w,
                       (struct meta_command){.kind = META_BACKUP_NUMBER,
                                             .backup_number = {WORKER_TURN(w), above}},
                       p) < 0)
        return -1;
    w->job.aim = (uint32_t)w->io.call.result.id;
    const struct backup_run_config config = {.number = w->job.aim,
                                             .owner = w->owner,
                                             .lock_s = lock_s,
                                             .makes_no_point = !makes_point,
                                             .may_lack_claim = true};
    return backup_run_begin(w->repo, &config, out, p) < 0 ? -1 : damage_review(w, *out, p);
}

/* ---- Snapshots ---- */

static void mark_bases(const struct worker *w, const struct backup_point *point, bool *is_base)
{
    const struct map *m = worker_map(w);

    for (size_t i = 0; i < point->objects_count; i++) {
        const struct backup_object *o = &point->objects[i];
        const uint32_t ids[] = {
            run_snapshot_of(w, o->description.info, "snapshot"),
            o->next_key != BACKUP_KEY_END ? run_snapshot_of(w, o->description.info, "since") : 0};
        for (size_t k = 0; k < COUNT_OF(ids); k++) {
            if (ids[k] != 0)
                is_base[map_snapshot(m, ids[k]) - m->snapshots] = true;
        }
    }
}

static int delete_snapshots(struct worker *w, const uint32_t *ids, uint32_t count,
                            struct problem *p)
{
    struct image_step *steps = mem_zalloc(IMAGE_STEPS_MAX * sizeof(*steps));
    int result = 0;

    for (uint32_t at = 0, size; at < count && result == 0; at += size) {
        size = count - at < IMAGE_STEPS_MAX ? count - at : IMAGE_STEPS_MAX;
        for (uint32_t i = 0; i < size; i++)
            steps[i] =
                (struct image_step){.kind = IMAGE_STEP_COMMAND,
                                    .command = {.kind = META_SNAPSHOT_DELETE,
                                                .snapshot_delete = {.snapshot = ids[at + i]}}};
        result = worker_together(w, steps, size, p);
        for (uint32_t i = 0; i < size && result == 0; i++)
            result = steps[i].result.code != -ENOENT ? image_step_check(&steps[i], p) : 0;
    }
    free(steps);
    return result;
}

/* Those of this target that neither an object nor a draft names. */
static int drop_unneeded_snapshots(struct making *k, struct problem *p)
{
    const struct map *m = worker_map(k->w);
    bool *is_base = mem_zalloc(m->snapshots_count + 1);
    uint32_t *ids = mem_zalloc((m->snapshots_count + 1) * sizeof(*ids)), count = 0, target, run;

    mark_bases(k->w, backup_run_point(k->run), is_base);
    mark_bases(k->w, backup_run_drafts(k->run), is_base);
    for (uint32_t i = 0; i < m->snapshots_count; i++) {
        if (!is_base[i] && map_backup_snapshot_parse(m->snapshots[i].name, &target, &run) &&
            target == k->w->job.target && run <= k->number)
            ids[count++] = m->snapshots[i].id;
    }
    const int result = delete_snapshots(k->w, ids, count, p);
    free(is_base);
    free(ids);
    return result;
}

/* Finds this run's snapshots above a number. They are the last ones in the map. */
static uint32_t find_snapshots(const struct making *k, const char *name, uint64_t above,
                               uint32_t ids[GROUP_MAX])
{
    const struct map *m = worker_map(k->w);
    uint32_t count = 0;

    for (uint32_t i = m->snapshots_count; i > 0 && m->snapshots[i - 1].id > above; i--) {
        if (strcmp(m->snapshots[i - 1].name, name) == 0 && count < GROUP_MAX)
            ids[count++] = m->snapshots[i - 1].id;
    }
    return count;
}

/* Lists the members that still exist, one a line, in size * REF_MAX bytes. Returns the length. */
static size_t list_members(const struct map *m, const struct selected *group, uint32_t size,
                           char *refs)
{
    size_t len = 0;

    refs[0] = '\0';
    for (uint32_t i = 0; i < size; i++) {
        if (selected_exists(m, group[i].ref))
            len += (size_t)snprintf(refs + len, (size_t)size * REF_MAX - len, "%s%s",
                                    len > 0 ? "\n" : "", group[i].ref);
    }
    return len;
}

/* Returns how many were taken, with the shards of buckets; or -1. What was deleted is left out. */
static int take_snapshots(struct making *k, const struct selected *group, uint32_t size,
                          uint32_t ids[GROUP_MAX], struct problem *p)
{
    struct worker *w = k->w;
    const uint64_t above = worker_map(w)->image_last;
    char name[META_NAME_MAX], refs[META_SNAPSHOT_IMAGES_MAX * REF_MAX];

    if (size > META_SNAPSHOT_IMAGES_MAX)
        return problem_set(p, PROBLEM_USAGE, "group_too_large",
                           "its group has %u members, and at most %d can be taken at one moment",
                           size, META_SNAPSHOT_IMAGES_MAX);
    map_backup_snapshot_name(w->job.target, k->number, name);
    for (uint32_t attempt = 1;; attempt++) {
        const size_t len = list_members(worker_map(w), group, size, refs);
        const int result = len > 0 ? image_io_snapshot(&w->io, name, refs, p) : 0;
        if (image_io_look(&w->io, p) < 0)
            return -1;
        const uint32_t count = find_snapshots(k, name, above, ids);
        if (count > 0 || len == 0)
            return (int)count;
        if (result == 0)
            problem_set(p, PROBLEM_FAILED, "deleted", "its snapshot was dropped meanwhile");
        if (attempt == ATTEMPTS || image_io_rest(&w->io, (uint64_t)PAUSE_MS << attempt, p) < 0)
            return -1;
    }
}

/* ---- Ahead of a group's turn ---- */

/* This run's snapshot of a member, if its number is above that one; or 0. */
static uint32_t find_snapshot_of(const struct making *k, const struct selected *s, uint64_t above)
{
    const struct map *m = worker_map(k->w);
    const struct map_image *image = described_image(m, s->ref);
    char name[META_NAME_MAX];

    map_backup_snapshot_name(k->w->job.target, k->number, name);
    for (uint32_t i = m->snapshots_count; image != NULL && i > 0 && m->snapshots[i - 1].id > above;
         i--) {
        if (m->snapshots[i - 1].image == image->id && strcmp(m->snapshots[i - 1].name, name) == 0)
            return m->snapshots[i - 1].id;
    }
    return 0;
}

/*
 * The buckets wait for their turn, since their shards are described as they are then. So does a pool
 * with a quota: at that limit it spares only a run's newest snapshots, as being read (volume/yield.c).
 */
static bool waits_for_turn(const struct making *k, const struct selected *s)
{
    const struct map *m = worker_map(k->w);
    const struct map_image *image = map_image(m, s->image);

    return k->is_wary || s->is_catalog || image == NULL || map_pool(m, image->pool)->quota != 0 ||
           m->snapshots_count + IMAGE_STEPS_MAX > META_SNAPSHOTS_MAX;
}

static bool may_go_ahead(const struct making *k, const struct selected *group, uint32_t size)
{
    for (uint32_t i = 0; i < size; i++) {
        if (group[i].was_tried || waits_for_turn(k, &group[i]))
            return false;
    }
    return selection_is_served(worker_map(k->w), group, size);
}

/* Snapshots the groups from this place on, as far as they make a batch. */
static int take_ahead(struct making *k, uint32_t place, struct problem *p)
{
    const struct map *m = worker_map(k->w);
    const uint64_t above = m->image_last;
    struct selected *first = &k->selection.items[place];
    char name[META_NAME_MAX], refs[IMAGE_STEPS_MAX * REF_MAX];
    uint32_t members = 0, count = 0;

    if (!may_go_ahead(k, first, selection_group_size(&k->selection, place)))
        return 0;
    struct image_step *steps = mem_zalloc(IMAGE_STEPS_MAX * sizeof(*steps));
    map_backup_snapshot_name(k->w->job.target, k->number, name);
    for (uint32_t size; place + members < k->selection.count; members += size) {
        char *list = refs + (size_t)members * REF_MAX;
        size = selection_group_size(&k->selection, place + members);
        if (members + size > IMAGE_STEPS_MAX || !may_go_ahead(k, first + members, size))
            break;
        if (list_members(m, first + members, size, list) > 0)
            steps[count++] =
                (struct image_step){.kind = IMAGE_STEP_SNAPSHOT, .name = name, .images = list};
    }
    const int result = worker_together(k->w, steps, count, p);
    free(steps);
    for (struct selected *s = first; s < first + members; s++) {
        s->was_tried = true;
        s->snapshot = find_snapshot_of(k, s, above);
    }
    k->foreseen = place;
    return result;
}

/* Lets the indexes of the next images be downloaded meanwhile, unless they are known not to be needed. */
static int foresee(struct making *k, uint32_t end, struct problem *p)
{
    char name[MAP_SUBJECT_MAX];

    for (; k->foreseen < k->selection.count && k->foreseen < end; k->foreseen++) {
        struct selected *s = &k->selection.items[k->foreseen];
        const struct map *m = worker_map(k->w);
        const struct map_snapshot *t = map_snapshot(m, s->snapshot);
        if (waits_for_turn(k, s)) {
            backup_writer_prefetch(k->run, s->name);
            continue;
        }
        if (t == NULL || !selection_is_served(m, s, 1))
            continue;
        roster_name(&k->roster, map_image(m, t->image), name);
        k->is_wary = upload_foresee(k->w, k->run, t, name, &s->unchanged_since, p) < 0;
        if (k->is_wary && worker_must_stop(k->w, p))
            return -1;
    }
    return 0;
}

/*
 * Returns how many snapshots the group has got ahead; or -1. Those that only show now, from an attempt
 * that timed out, are deleted: some of the group's may be gone already.
 */
static int use_taken(struct making *k, struct selected *group, uint32_t size,
                     uint32_t ids[GROUP_MAX], uint32_t unchanged_since[GROUP_MAX],
                     struct problem *p)
{
    uint32_t count = 0, late = 0;

    for (struct selected *s = group; s < group + size && s->was_tried; s++) {
        if (s->snapshot == 0)
            continue;
        unchanged_since[count] = s->unchanged_since;
        ids[count++] = s->snapshot;
        s->snapshot = 0;
    }
    for (uint32_t i = 0; count == 0 && i < size && group[i].was_tried; i++) {
        ids[late] = find_snapshot_of(k, &group[i], 0);
        late += ids[late] != 0;
    }
    return delete_snapshots(k->w, ids, late, p) < 0 ? -1 : (int)count;
}

/* The next run would drop them too, but they take space until then. */
static void drop_unused(struct making *k)
{
    uint32_t *ids = mem_zalloc((k->selection.count + 1) * sizeof(*ids)), count = 0;
    struct problem ignored;

    for (uint32_t i = 0; i < k->selection.count; i++) {
        ids[count] = k->selection.items[i].snapshot;
        count += ids[count] != 0;
    }
    delete_snapshots(k->w, ids, count, &ignored);
    free(ids);
}

/* ---- Groups ---- */

static int back_up_snapshot(struct making *k, uint32_t id, uint32_t unchanged_since, json_t *names,
                            struct problem *p)
{
    const struct map_snapshot *t = map_snapshot(worker_map(k->w), id);
    char name[MAP_SUBJECT_MAX];

    if (t == NULL)
        return problem_set(p, PROBLEM_FAILED, "deleted", "its snapshot was dropped meanwhile");
    roster_name(&k->roster, map_image(worker_map(k->w), t->image), name);
    json_object_set_new(names, name, json_true());
    return upload_snapshot(k->w, k->run, t, name, unchanged_since, p);
}

static int back_up_snapshots(struct making *k, const uint32_t *ids, const uint32_t *unchanged_since,
                             uint32_t count, struct problem *p)
{
    json_t *names = json_object(), *value;
    bool has_buckets = false;
    const char *key;
    int result = 0;

    for (uint32_t i = 0; i < count && result == 0; i++)
        result = back_up_snapshot(k, ids[i], unchanged_since[i], names, p);
    if (result < 0)
        json_object_clear(names);
    json_object_foreach(names, key, value)
    {
        backup_run_take(k->run, key);
        has_buckets |=
            describes_buckets(backup_point_find(backup_run_point(k->run), key)->description.info);
    }
    if (has_buckets)
        roster_drop_buckets(&k->roster, names);
    json_decref(names);
    return result;
}

/*
 * A member loses its snapshot if it is deleted, or if its pool is converted or runs out of space.
 * That must not fail the other members, so the group is then taken again.
 */
static int back_up_group(struct making *k, struct selected *group, uint32_t size, struct problem *p)
{
    uint32_t ids[GROUP_MAX] = {0};

    for (uint32_t attempt = 1;; attempt++) {
        uint32_t unchanged_since[GROUP_MAX] = {0};
        int count = attempt == 1 ? use_taken(k, group, size, ids, unchanged_since, p) : 0;
        if (count == 0)
            count = take_snapshots(k, group, size, ids, p);
        if (count < 0)
            return -1;
        if (back_up_snapshots(k, ids, unchanged_since, (uint32_t)count, p) == 0)
            return 0;
        if (!upload_has_lost_snapshot(k->w, ids, (uint32_t)count, p))
            return -1;
        if (attempt == ATTEMPTS)
            return problem_set(p, PROBLEM_FAILED, "deleted",
                               "its snapshot was dropped %d times, as happens when disks are full",
                               ATTEMPTS);
        if (delete_snapshots(k->w, ids, (uint32_t)count, p) < 0)
            return -1;
    }
}

/* A pool that is down may be failing over, so a run waits for such pools, but only once. */
static int try_group(struct making *k, struct selected *group, uint32_t size, struct problem *p)
{
    if (k->has_waited && !selection_is_served(worker_map(k->w), group, size))
        return problem_set(p, PROBLEM_FAILED, "pool_blocked",
                           "placement groups of its pool are blocked");
    const int result = back_up_group(k, group, size, p);
    k->has_waited |= result < 0 && !selection_is_served(worker_map(k->w), group, size);
    return result;
}

/* The target's own troubles would only recur with each group. */
static bool ends_run(const struct making *k, const struct problem *p)
{
    return worker_must_stop(k->w, p) || backup_error_is(p, BACKUP_UNREACHABLE) ||
           backup_error_is(p, BACKUP_FULL) || backup_error_is(p, BACKUP_REFUSED) ||
           backup_error_is(p, BACKUP_SUPERSEDED) || backup_error_is(p, BACKUP_NO_REPOSITORY);
}

static int back_up_groups(struct making *k, struct problem *p)
{
    struct worker *w = k->w;
    uint64_t saved_ns = loop_now(w->io.loop);

    w->steps = k->selection.count;
    for (uint32_t place = 0, size; place < k->selection.count; place += size) {
        struct selected *group = &k->selection.items[place];
        size = selection_group_size(&k->selection, place);
        if (selection_defer(worker_map(w), &k->selection, place, size)) {
            size = 0;
            continue;
        }
        w->steps_done = place;
        w->step_part = 0;
        if (worker_tick(w, p) < 0 || take_ahead(k, place, p) < 0 ||
            foresee(k, place + BACKUP_PREFETCH_MAX, p) < 0)
            return -1;
        if (try_group(k, group, size, p) == 0)
            k->succeeded++;
        else if (ends_run(k, p))
            return -1;
        else if (k->failed++ == 0)
            problem_set(&k->first_failure, p->kind != PROBLEM_TIMED_OUT ? p->kind : PROBLEM_FAILED,
                        p->code, "%.140s: %.250s", group->name, p->message);
        if (loop_now(w->io.loop) - saved_ns >= CHECKPOINT_MS * NS_PER_MS) {
            saved_ns = loop_now(w->io.loop);
            if (backup_run_checkpoint(k->run, p) < 0)
                return -1;
        }
    }
    return backup_run_flush(k->run, p);
}

/* ---- Space ---- */

/* What a failed run has saved of an image that is gone, or no longer scheduled. Returns how many. */
static size_t discard_unwanted(struct making *k)
{
    const json_t *wanted = k->w->is_as_scheduled ? k->roster.scheduled : k->roster.all;
    const struct backup_point *drafts = backup_run_drafts(k->run);
    const size_t count = drafts->objects_count;
    char name[BACKUP_NAME_SIZE];

    for (size_t i = count; i-- > 0;) {
        const json_t *info = drafts->objects[i].description.info;
        str_copy(name, sizeof(name), drafts->objects[i].name);
        if (!describes_buckets(info) && json_object_get(wanted, api_text_of(info, "ref")) == NULL)
            backup_run_discard_draft(k->run, name);
    }
    const size_t discarded = count - drafts->objects_count;
    return discarded + prune_unpublished(k->run, wanted);
}

/* The target may be full. So tightened rules take effect first, and failed runs' packs go. */
static int make_space(struct making *k, struct problem *p)
{
    const size_t dropped = prune_expire(k->w, k->run, k->roster.schedule, 0) + discard_unwanted(k);

    if ((dropped > 0 || backup_run_has_leftovers(k->run) || !backup_run_has_claim(k->run)) &&
        prune_free_space(k->w, k->run, p) < 0)
        return -1;
    if (backup_run_retained(k->run)->count >= MAP_BACKUP_POINTS_MAX)
        return backup_fail(p, BACKUP_LIMIT,
                           "the repository has %d restore points, which is the limit",
                           MAP_BACKUP_POINTS_MAX);
    return 0;
}

/* ---- Demotion ---- */

int run_freeze(struct worker *w, uint64_t image, struct problem *p)
{
    const struct meta_command freeze = {.kind = META_BACKUP_FREEZE,
                                        .backup_freeze = {WORKER_TURN(w), image}};

    /* A volume's owner may begin an epoch of its own just then. */
    for (uint32_t attempt = 1;; attempt++) {
        if (worker_command(w, freeze, p) < 0)
            return -1;
        if (image_io_fence(&w->io, image, (uint32_t)w->io.call.result.id, p) == 0)
            return 0;
        if (w->io.fence.result != -ESTALE || attempt == ATTEMPTS)
            return -1;
    }
}

static int freeze_selected(struct making *k, struct problem *p)
{
    for (uint32_t i = 0; i < k->selection.count; i++) {
        const struct selected *s = &k->selection.items[i];
        int result = run_freeze(k->w, s->image, p);
        const struct map_volume *v = map_volume_of_buckets(worker_map(k->w));
        for (uint32_t after = v != NULL ? v->id : 0;
             s->is_catalog && result == 0 &&
             (v = map_next_volume_of_buckets(worker_map(k->w), after)) != NULL;) {
            after = v->id;
            result = run_freeze(k->w, v->image, p);
        }
        if (result < 0) {
            const struct problem cause = *p;
            problem_set(p, cause.kind, cause.code, "cannot demote %.140s: %.200s", s->name,
                        cause.message);
            problem_action(p, "try again, or undo the demotion with skerry standby promote");
            return -1;
        }
    }
    return 0;
}

/* ---- The run ---- */

/* Each is a group that has failed. */
static void count_missing(struct making *k)
{
    struct problem later;

    k->failed += roster_count_missing(&k->roster, k->failed == 0 ? &k->first_failure : &later);
}

/* Damage that the proof finds is saved before any point is forgotten. */
static int prove(struct making *k, struct problem *p)
{
    struct problem ignored;

    if (backup_run_prove(k->run, p) == 0)
        return 0;
    if (backup_error_is_loss(p) && backup_run_checkpoint(k->run, &ignored) == 0)
        worker_record_points(k->w, backup_run_retained(k->run), false, &ignored);
    return -1;
}

static int commit(struct making *k, int64_t time_ms, struct problem *p)
{
    struct backup_commit commit = {.time_ms = time_ms};

    if (describe_cluster(k->w, &commit.config, p) < 0)
        return -1;
    roster_finish(&k->roster, commit.config);
    k->holes = holes_of_point(backup_run_point(k->run));
    if (backup_run_extend_locks(k->run, p) < 0 || prove(k, p) < 0) {
        json_decref(commit.config);
        return -1;
    }
    prune_expire(k->w, k->run, k->roster.schedule, time_ms);
    commit.summary =
        json_pack("{s:I, s:b}", "objects", (json_int_t)backup_run_point(k->run)->objects_count,
                  "partial", k->failed > 0 || k->holes.bytes > 0);
    const uint64_t lock_s = body_number(k->roster.schedule, "lock_seconds", 0);
    const uint64_t until_s = lock_s != 0 ? loop_wall_ms(k->w->io.loop) / 1000 + lock_s : 0;
    json_object_set_new(commit.summary, "locked_until_s", json_integer((json_int_t)until_s));
    const int result = backup_run_commit(k->run, &commit, p);
    json_decref(commit.config);
    json_decref(commit.summary);
    return result;
}

static int conclude(struct making *k, struct problem *p)
{
    struct worker *w = k->w;
    const struct backup_run_stats stats = backup_run_stats(k->run);
    char size[32];

    w->chunks = stats.chunks_stored;
    size_to_str(stats.bytes_stored, size, sizeof(size));
    snprintf(w->result, sizeof(w->result), "Made restore point %u, with %s of new data.", k->number,
             size);
    holes_remark(w, &k->holes);
    if (k->failed == 0)
        return k->holes.bytes > 0 ? holes_fail(w, k->number, p) : 0;
    w->retries = false; /* each attempt would make another point, and expire a better one */
    problem_set(p, PROBLEM_PARTIAL, "backup_partial",
                "restore point %u lacks the current data of %u group%s", k->number, k->failed,
                k->failed == 1 ? "" : "s");
    problem_why(p, "%s", k->first_failure.message);
    problem_action(p, "%s",
                   k->first_failure.action[0] != '\0'
                       ? k->first_failure.action
                       : "see skerry status, and run the backup again");
    return -1;
}

static void remark_on_lost_parent(struct making *k)
{
    const struct backup_points *list = backup_run_retained(k->run);

    if (list->count > 0 && list->points[list->count - 1].is_lost)
        worker_remark(k->w, "Restore point %" PRIu64 " cannot be read, and is listed as damaged.",
                      list->points[list->count - 1].run);
}

static int make_point(struct making *k, struct problem *p)
{
    struct worker *w = k->w;

    if (run_begin(w, body_number(k->roster.schedule, "lock_seconds", 0), true, &k->run, p) < 0)
        return -1;
    remark_on_lost_parent(k);
    k->number = w->job.aim;
    k->roster.run = k->run;
    roster_open(&k->roster);
    selection_make(worker_map(w), k->roster.scope, &k->selection);
    if (k->selection.count == 0 && roster_check_empty(&k->roster, p) < 0)
        return -1;
    if (k->selection.count == 0 && roster_has_adopted(&k->roster)) {
        snprintf(w->result, sizeof(w->result), "Made no restore point: this cluster is a standby.");
        return 0;
    }
    if (drop_unneeded_snapshots(k, p) < 0 || make_space(k, p) < 0 ||
        (w->job.kind == MAP_BACKUP_DEMOTE && freeze_selected(k, p) < 0))
        return -1;
    const int64_t time_ms = (int64_t)loop_wall_ms(w->io.loop);
    const int result = back_up_groups(k, p);
    if (!interrupt_has_come())
        drop_unused(k);
    if (result < 0)
        return -1;
    count_missing(k);
    if (k->failed > 0 && k->succeeded == 0) {
        *p = k->first_failure;
        return -1;
    }
    if (commit(k, time_ms, p) < 0)
        return -1;
    w->point_made = k->number;
    w->retries = false;
    if (worker_record_points(w, backup_run_retained(k->run), false, p) < 0 ||
        drop_unneeded_snapshots(k, p) < 0 || prune_after_commit(w, k->run, p) < 0)
        return -1;
    return conclude(k, p);
}

static int make_point_with_space(const struct roster *roster, struct problem *p)
{
    for (int attempt = 1;; attempt++) {
        struct making k = {.w = roster->w, .roster = *roster};
        const int result = make_point(&k, p);
        const bool has_evicted = k.run != NULL && backup_run_stats(k.run).files_evicted > 0;
        if (result < 0 && k.run != NULL)
            backup_run_clean_up(k.run, p);
        backup_run_close(k.run);
        selection_free(&k.selection);
        roster_close(&k.roster);
        if (result == 0 || !has_evicted || attempt == PRUNE_ATTEMPTS)
            return result;
    }
}

int job_run(struct worker *w, struct problem *p)
{
    const struct map_backup_job *standing =
        map_backup_job_of(worker_map(w), w->job.target, MAP_BACKUP_RUN, true);
    json_t *schedule = standing != NULL ? json_loads(standing->spec, 0, NULL) : NULL;

    w->is_as_scheduled =
        schedule != NULL && (w->job.every_s != 0 || json_object_size(w->spec) == 0);
    const struct roster roster = {.w = w,
                                  .schedule = schedule,
                                  .schedule_ms = standing != NULL ? standing->made_ms : 0,
                                  .scope = w->is_as_scheduled ? schedule : w->spec};
    const int result = worker_open_repo(w, false, p) < 0 || trial_before_run(w, p) < 0
                           ? -1
                           : make_point_with_space(&roster, p);
    json_decref(schedule);
    return result;
}
