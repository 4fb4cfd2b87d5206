/*
 * Commands about the *copies* of a restore or a standby cluster: hidden images that a worker fills
 * from a backup's restore point, and publishes as images or volumes in the end. AIM prepares a copy
 * for a point, COPIED records progress, and SETTLE records that all copies have that point:
 *
 *     for each image or volume:  AIM --> COPIED (so far) ... --> COPIED (all)
 *     SETTLE, and for a standby the same again with each newer point
 *     ORIGINS; then for each image or volume:  PUBLISH
 *
 * 1. A standby's copy has a snapshot of the last point that was settled. SETTLE renews all these
 *    snapshots in one command, so the copies never stand for two different points.
 * 2. A copy's head (its writable layer) holds that snapshot, plus some of the changes up to the
 *    point `copy_moment` of its note (struct map_note). If another point is next, AIM drops the
 *    head.
 * 3. AIM begins a new image epoch. The worker fences earlier epochs before it writes, so no write
 *    of an earlier worker can still land.
 * 4. If its note has `copy_since`, a copy may hold anything, and the worker compares all of it.
 * 5. A published volume has a higher ID and a higher epoch than its source ever had. Its database
 *    contains both: the ID in its locks, and the epoch in its tickets (volume/ticket.h).
 * 6. An *adopted* copy was a visible image or volume until a failback took it over. It has visible
 *    snapshots, which only a user deletes. If it is dropped, it becomes a hidden parent
 *    (apply_hidden.c). For that, its note's description says what it was: its kind as a digit, and
 *    its name.
 * 7. PUBLISH records the copy's key in the job. A later worker restores the exports or S3 keys of
 *    that copy only: those of earlier copies are in use, and may have been changed since.
 * 8. The origins of a cluster's first restore from another are *pending* until that job has published
 *    everything and ended. Until then, a repeated restore brings back all rights
 *    (backup/cluster/rights.h).
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/convert.h"
#include "meta/property.h"
#include "meta/s3.h"
#include "meta/state/state_internal.h"

enum { NUMBERS_A_STEP = 6 }; /* of images, layers and snapshots that one copy needs at most */
enum { ORIGINS_KEPT_MAX = 1 << 16 }; /* beyond so many rows, earlier promotions are forgotten */

struct copy {
    struct map_image image;
    struct map_note note;
};

static bool copy_get(struct meta_state *s, uint32_t job, const char *key, struct copy *out)
{
    char name[META_NAME_MAX];

    map_backup_copy_name(job, key, name);
    if (!state_image_by_name(s, name, &out->image)) {
        memset(out, 0, sizeof(*out));
        return false;
    }
    state_note_get(s, out->image.id, &out->note);
    return true;
}

static bool copy_find(struct meta_state *s, uint32_t job, const char *key, struct copy *out,
                      struct meta_result *r)
{
    if (copy_get(s, job, key, out))
        return true;
    meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE, "the restored data was deleted meanwhile");
    return false;
}

static uint64_t *copies_of(struct meta_state *s, uint32_t job, uint32_t *count)
{
    char prefix[META_NAME_MAX];

    map_backup_copy_name(job, "", prefix);
    return state_images_like(s, prefix, count);
}

static void rename_image(struct map_image *i, const char *name)
{
    memset(i->name, 0, sizeof(i->name));
    str_copy(i->name, sizeof(i->name), name);
}

/* The snapshot needs no attempt: the only writer has had all its answers, and its epoch ends. */
static void take_snapshot(struct meta_state *s, const struct meta_command *c, struct map_image *i,
                          const char *name)
{
    check(apply_snapshot_take(s, name, c->time_ms, false, i, &(struct meta_result){0}));
    state_image_put(s, i);
}

static bool pool_is_settled(struct meta_state *s, uint32_t id, struct meta_result *r)
{
    struct map_pool pool;

    if (state_pool_get(s, id, &pool) && (pool.converts_to != 0 || pool.converts_from != 0))
        meta_refuse(r, -EBUSY, REASON_CONVERSION_IN_PROGRESS,
                    "pool %.64s is being converted: restore into it afterwards", pool.name);
    return r->code == 0;
}

/* ---- Dropping ---- */

/*
 * Deletes a copy. An adopted one keeps its snapshots, as a hidden parent with its former kind and
 * name (rule 6).
 */
static void copy_drop(struct meta_state *s, struct map_image *i, uint64_t time_ms)
{
    struct map_trashed t;
    struct map_note n;

    state_note_get(s, i->id, &n);
    apply_image_discard(s, i, state_snapshots_of_image(s, i->id) > 0, time_ms);
    if (n.description[0] == '\0' || !state_trashed_get(s, i->id, &t))
        return;
    t.volume_kind = (uint8_t)(n.description[0] - '0');
    memset(t.name, 0, sizeof(t.name));
    str_copy(t.name, sizeof(t.name), n.description + 1);
    state_trashed_put(s, &t);
}

bool apply_restore_may_drop_copies(struct meta_state *s, uint32_t job, struct meta_result *r)
{
    uint32_t count;
    uint64_t *ids = copies_of(s, job, &count);

    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        if (state_snapshots_of_image(s, ids[n]) > 0)
            meta_refuse(r, -EBUSY, REASON_WOULD_LOSE_DATA,
                        "the standby has taken over this cluster's own images or volumes: promote "
                        "it first");
    }
    free(ids);
    return r->code == 0;
}

void apply_restore_drop_copies(struct meta_state *s, const struct meta_command *c, uint32_t job)
{
    uint32_t count;
    uint64_t *ids = copies_of(s, job, &count);
    struct map_image i;

    for (uint32_t n = 0; n < count; n++) {
        if (state_image_get(s, ids[n], &i))
            copy_drop(s, &i, c->time_ms);
    }
    free(ids);
}

void apply_backup_drop(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_drop *a = &c->backup_drop;
    struct map_backup_job j;
    struct copy x;

    if (apply_backup_turn(s, a->job, a->turn, &j, r) && copy_get(s, j.id, a->key, &x))
        copy_drop(s, &x.image, c->time_ms);
}

/* ---- Filling ---- */

static bool copy_make(struct meta_state *s, const struct meta_backup_aim *a, struct copy *x,
                      struct meta_result *r)
{
    const uint64_t previous = x->image.id;

    if (!pool_is_settled(s, a->pool, r))
        return false;
    apply_image_drop(s, previous); /* then there is room for another */
    *x = (struct copy){.image = {.volume = a->is_volume ? MAP_BACKUP_COPY_VOLUME : 0}};
    map_backup_copy_name(a->job, a->key, x->image.name);
    return apply_image_make(s, a->pool, &x->image, r);
}

void apply_backup_aim(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_aim *a = &c->backup_aim;
    struct map_snapshot base;
    struct map_backup_job j;
    struct copy x;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !apply_has_numbers(s, NUMBERS_A_STEP, r))
        return;
    const bool exists = copy_get(s, j.id, a->key, &x);
    const bool has_base =
        exists && state_snapshot_by_name(s, x.image.id, MAP_STANDBY_SNAPSHOT, &base);
    const bool goes_on = exists && a->point != 0 && x.note.copy_moment == a->point;
    if (exists && (x.image.volume != 0) != a->is_volume) {
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE, "an image cannot be restored over a volume");
        return;
    }
    if (a->point == 0 && !has_base) {
        apply_image_drop(s, x.image.id);
        return;
    }
    if (goes_on) {
        apply_image_next_epoch(&x.image, r);
    } else if (has_base) {
        apply_image_rollback(s, &(struct meta_command){.image_rollback.snapshot = base.id}, r);
        state_image_get(s, x.image.id, &x.image);
    } else {
        copy_make(s, a, &x, r);
    }
    if (r->code != 0)
        return;
    /* If the image has shrunk, the worker clears what is behind its end. */
    x.image.size = x.image.size > a->size ? x.image.size : a->size;
    state_image_put(s, &x.image);
    x.note.id = x.image.id;
    x.note.copy_moment = a->point;
    x.note.copy_done = goes_on ? x.note.copy_done : 0;
    state_note_put(s, &x.note);
    r->id = convert_ticket(x.image.id, x.image.epoch);
}

void apply_backup_copied(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_copied *a = &c->backup_copied;
    struct map_backup_job j;
    struct copy x;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !copy_find(s, j.id, a->key, &x, r))
        return;
    x.note.copy_done = a->done;
    state_note_put(s, &x.note);
    if (a->done == MAP_BACKUP_COPY_DONE) {
        x.image.size = a->size;
        state_image_put(s, &x.image);
    }
}

static void copy_settle(struct meta_state *s, const struct meta_command *c, struct copy *x,
                        bool keeps_base)
{
    struct map_note settled = {.id = x->image.id, .first_id = x->note.first_id};
    struct map_snapshot before;

    x->image.epoch += x->image.epoch < UINT32_MAX;
    state_image_put(s, &x->image);
    if (keeps_base) {
        const bool had_base = state_snapshot_by_name(s, x->image.id, MAP_STANDBY_SNAPSHOT, &before);
        take_snapshot(s, c, &x->image, MAP_STANDBY_SNAPSHOT);
        if (had_base)
            apply_snapshot_delete(s, &(struct meta_command){.snapshot_delete.snapshot = before.id},
                                  &(struct meta_result){0});
    }
    memcpy(settled.description, x->note.description, sizeof(settled.description));
    state_note_put(s, &settled);
}

void apply_backup_settle(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_settle *a = &c->backup_settle;
    struct map_backup_job j;
    struct copy x;
    uint32_t count;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r))
        return;
    uint64_t *ids = copies_of(s, j.id, &count);
    apply_has_numbers(s, 2 * (uint64_t)count, r);
    if (j.kind == MAP_BACKUP_FOLLOW && j.point == 0 &&
        state_count(s, META_TABLE_SNAPSHOT) + count > META_SNAPSHOTS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d snapshots",
                    META_SNAPSHOTS_MAX);
    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        if (state_note_get(s, ids[n], &x.note) && x.note.copy_done == MAP_BACKUP_COPY_DONE &&
            x.note.copy_moment == j.aim && state_image_get(s, ids[n], &x.image))
            copy_settle(s, c, &x, j.kind != MAP_BACKUP_RESTORE);
    }
    free(ids);
    if (r->code != 0)
        return;
    j.point = a->point;
    j.good_ms = a->point_ms;
    state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
}

/* Rule 4. The turn of each job that is concerned ends, so that nothing it has written is settled. */
void apply_restore_data_is_lost(struct meta_state *s, uint32_t pool)
{
    uint32_t jobs_count, count;
    uint64_t *jobs = state_backup_ids(s, META_TABLE_BACKUP_JOB, &jobs_count);
    struct map_backup_job j;
    struct copy x;

    for (uint32_t k = 0; k < jobs_count && state_backup_job_get(s, (uint32_t)jobs[k], &j); k++) {
        uint64_t *ids = copies_of(s, j.id, &count);
        bool is_concerned = false;
        for (uint32_t n = 0; n < count; n++) {
            if (!state_image_get(s, ids[n], &x.image) || x.image.pool != pool)
                continue;
            state_note_get(s, ids[n], &x.note);
            x.note.copy_since = 1;
            x.note.copy_moment = 0;
            state_note_put(s, &x.note);
            is_concerned = true;
        }
        free(ids);
        j.is_running = false;
        j.point = j.kind == MAP_BACKUP_RESTORE ? 0 : j.point;
        if (is_concerned)
            state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
    }
    free(jobs);
}

bool apply_restore_spares_pool(struct meta_state *s, uint32_t pool, struct meta_result *r)
{
    uint32_t count;
    uint64_t *ids = state_images_like(s, MAP_BACKUP_COPY_PREFIX, &count);
    struct map_image i;

    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        if (state_image_get(s, ids[n], &i) && i.pool == pool)
            meta_refuse(r, -EBUSY, REASON_COPY_IN_PROGRESS,
                        "a restore or a standby writes to this pool: see skerry jobs");
    }
    free(ids);
    return r->code == 0;
}

/* ---- Failback: what the cluster has becomes a copy ---- */

static void name_diverged(uint32_t job, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, MAP_DIVERGED_SNAPSHOT_PREFIX "%u", job);
}

static bool may_adopt(struct meta_state *s, uint32_t job, const struct meta_backup_adopted *a,
                      struct meta_result *r)
{
    char diverged[META_NAME_MAX];
    struct map_snapshot same;
    struct map_volume v;
    struct map_image i;
    struct map_note n;
    struct copy x;

    name_diverged(job, diverged);
    state_note_get(s, a->image, &n);
    if (!state_image_get(s, a->image, &i) || !convert_moves(&i) || copy_get(s, job, a->key, &x))
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE, "it was deleted or replaced meanwhile");
    else if (i.pending != 0)
        meta_refuse(r, -EBUSY, REASON_SNAPSHOT_IN_PROGRESS, "a snapshot of it is being taken");
    else if (n.demoted == 0)
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "it was made writable meanwhile");
    else if (state_snapshot_by_name(s, i.id, diverged, &same))
        meta_refuse(
            r, -EEXIST, REASON_NAME_TAKEN,
            "%.64s already has a snapshot named %.32s: delete it, or promote and follow again",
            apply_image_title(s, &i, &v), diverged);
    return r->code == 0 && pool_is_settled(s, i.pool, r) && apply_copy_spares(s, &i, r) &&
           apply_image_next_epoch(&i, r);
}

/* The worker has frozen and fenced it, so its snapshots need no attempt. */
static void adopt(struct meta_state *s, const struct meta_command *c,
                  const struct meta_backup_adopted *a)
{
    const uint32_t job = c->backup_adopt.job;
    char diverged[META_NAME_MAX];
    struct map_volume v = {0};
    struct map_image i;
    struct map_note was;

    check(state_image_get(s, a->image, &i));
    apply_move_end(s, &i);
    apply_revocation_note(s, i.id);
    state_note_get(s, i.id, &was);
    struct map_note note = {.id = i.id, .first_id = was.first_id, .copy_since = 1};
    const char *title = apply_image_title(s, &i, &v);
    snprintf(note.description, sizeof(note.description), "%c%.*s", '0' + v.kind, META_NAME_MAX - 2,
             title);
    apply_snapshots_drop_internal(s, i.id);
    apply_flatten_end(s, &i);
    apply_writers_lock_out(s, i.id, WRITER_LOSS_ROLLBACK, c->time_ms);
    apply_attachments_drop(s, i.id);
    state_sessions_clear(s, i.id);
    state_image_delete_rules(s, i.id);
    state_rules_delete(s, i.id);
    if (i.volume != 0)
        apply_volume_drop(s, i.volume);
    struct map_image copy = {.id = i.id,
                             .root = i.root,
                             .size = i.size,
                             .pool = i.pool,
                             .epoch = i.epoch + 1,
                             .head = i.head,
                             .has_4k_blocks = i.has_4k_blocks,
                             .volume = i.volume != 0 ? MAP_BACKUP_COPY_VOLUME : 0};
    map_backup_copy_name(job, a->key, copy.name);
    name_diverged(job, diverged);
    take_snapshot(s, c, &copy, diverged);
    take_snapshot(s, c, &copy, MAP_STANDBY_SNAPSHOT);
    state_note_put(s, &note);
}

void apply_backup_adopt(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_adopt *a = &c->backup_adopt;
    struct map_backup_job j;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) ||
        !apply_has_numbers(s, NUMBERS_A_STEP * (uint64_t)a->images_count, r))
        return;
    if (state_count(s, META_TABLE_SNAPSHOT) + 2 * a->images_count > META_SNAPSHOTS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d snapshots",
                    META_SNAPSHOTS_MAX);
    for (uint32_t n = 0; n < a->images_count && r->code == 0; n++)
        may_adopt(s, j.id, &a->images[n], r);
    for (uint32_t n = 0; n < a->images_count && r->code == 0; n++)
        adopt(s, c, &a->images[n]);
}

/* ---- Publishing ---- */

static void origins_forget(struct meta_state *s, const char *cluster)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_ORIGIN, &count);
    struct map_backup_origin o;

    for (uint32_t n = 0; n < count; n++) {
        if (count > ORIGINS_KEPT_MAX ||
            (state_backup_origin_get(s, ids[n], &o) && strcmp(o.cluster, cluster) == 0))
            state_backup_delete(s, META_TABLE_BACKUP_ORIGIN, ids[n]);
    }
    free(ids);
}

/* Rule 8. All origins from one cluster are alike in that. */
static bool has_taken_over(struct meta_state *s, const char *cluster)
{
    uint32_t count, n = 0;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_ORIGIN, &count);
    struct map_backup_origin o = {0};

    while (n < count &&
           !(state_backup_origin_get(s, ids[n], &o) && strcmp(o.cluster, cluster) == 0))
        n++;
    free(ids);
    return n < count && o.pending_job == 0;
}

void apply_restore_end(struct meta_state *s, uint32_t job)
{
    uint32_t count;
    struct map_backup_origin o;

    free(copies_of(s, job, &count));
    if (count > 0 || s->cluster.feature_level < META_LEVEL_REVIVAL)
        return;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_ORIGIN, &count);
    for (uint32_t n = 0; n < count && state_backup_origin_get(s, ids[n], &o); n++) {
        if (o.pending_job != job)
            continue;
        o.pending_job = 0;
        state_backup_put(s, META_TABLE_BACKUP_ORIGIN, &o);
    }
    free(ids);
}

void apply_backup_origins(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_origins *a = &c->backup_origins;
    struct map_backup_job j;
    struct copy x;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r))
        return;
    const bool is_pending = s->cluster.feature_level >= META_LEVEL_REVIVAL &&
                            j.kind == MAP_BACKUP_RESTORE && !has_taken_over(s, a->cluster) &&
                            RULE(first_restore_is_pending);
    if (a->is_first)
        origins_forget(s, a->cluster);
    for (uint32_t n = 0; n < a->origins_count; n++) {
        if (!copy_get(s, j.id, a->origins[n].key, &x))
            continue;
        struct map_backup_origin o = {.id = x.note.first_id != 0 ? x.note.first_id : x.image.id,
                                      .pending_job = is_pending ? j.id : 0};
        str_copy(o.cluster, sizeof(o.cluster), a->cluster);
        str_copy(o.ref, sizeof(o.ref), a->origins[n].ref);
        state_backup_put(s, META_TABLE_BACKUP_ORIGIN, &o);
    }
}

static bool part_may_be_published(struct meta_state *s, const struct meta_backup_publish *a,
                                  const struct meta_backup_part *part, struct meta_result *r)
{
    struct map_volume same;
    struct copy x;

    if (!copy_find(s, a->job, part->key, &x, r))
        return false;
    if (x.note.copy_moment != 0 || (x.image.volume != 0) != (a->volume_kind != 0) ||
        (a->volume_kind == 0 && x.image.size == 0))
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "%.64s is not complete", part->name);
    else if (x.image.epoch == UINT32_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "the image has run out of epochs");
    else if (a->volume_kind == 0)
        apply_image_may_be_named(s, part->name, 0, r);
    else if (state_volume_by_name(s, part->name, &same))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "a volume named %.64s already exists",
                    part->name);
    return r->code == 0;
}

static bool may_publish(struct meta_state *s, const struct meta_backup_publish *a,
                        struct map_note *note, struct meta_result *r)
{
    char labels[META_LABELS_MAX];

    for (uint32_t n = 0; n < a->properties_count; n++)
        property_set(&a->properties[n], note);
    memcpy(labels, note->labels, sizeof(labels));
    if (!map_labels_parse(labels, s->cluster.feature_level, note->labels) ||
        (note->every_s != 0 && note->keep == 0))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the labels or the schedule of %.64s are not valid", a->parts[0].name);
    else if (a->volume_kind == MAP_VOLUME_BUCKETS && state_volumes_have_buckets(s))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN,
                    "a cluster has one set of buckets, and this one has its own");
    else if (a->volume_kind != 0 &&
             (state_count(s, META_TABLE_VOLUME) + a->parts_count > META_VOLUMES_MAX ||
              s->cluster.volume_last > UINT32_MAX - 2 * MAP_BUCKET_VOLUMES_MAX))
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d volumes",
                    META_VOLUMES_MAX);
    for (uint32_t n = 0; n < a->parts_count && r->code == 0; n++)
        part_may_be_published(s, a, &a->parts[n], r);
    return r->code == 0;
}

/* Before anybody can see the buckets. The guard is only ever raised. */
static void install_s3_settings(struct meta_state *s, const struct meta_command *c)
{
    const struct meta_backup_publish *a = &c->backup_publish;
    struct map_setting t;
    char until[24];

    if (a->master_key[0] != '\0') {
        apply_setting_put(
            s, &(struct meta_setting_set){.name = S3_MASTER_SETTING, .value = a->master_key}, 0);
        if (state_setting_by_name(s, S3_HOLDERS_SETTING, &t))
            state_setting_delete(s, t.id);
    }
    const bool has_guard = state_setting_by_name(s, S3_GUARD_SETTING, &t);
    if (a->retained_until_ms <= (has_guard ? strtoull(t.value, NULL, 10) : 0))
        return;
    snprintf(until, sizeof(until), "%llu", (unsigned long long)a->retained_until_ms);
    apply_setting_put(s, &(struct meta_setting_set){.name = S3_GUARD_SETTING, .value = until}, 0);
}

static void publish_volume(struct meta_state *s, uint32_t kind, const struct meta_backup_part *part,
                           struct map_image *i)
{
    struct map_volume v = {.id = ++s->cluster.volume_last,
                           .kind = (uint8_t)kind,
                           .image = i->id,
                           .bytes_max = part->bytes_max,
                           .files_max = part->files_max,
                           .first_id = kind == MAP_VOLUME_BUCKETS ? part->first_id : 0};
    char name[META_NAME_MAX];

    str_copy(v.name, sizeof(v.name), part->name);
    state_volume_put(s, &v);
    snprintf(name, sizeof(name), "@%u", v.id);
    rename_image(i, name);
    i->volume = v.id;
    i->epoch = i->epoch > part->epoch ? i->epoch : part->epoch;
}

static void publish_image(const struct meta_backup_publish *a, struct map_image *i)
{
    rename_image(i, a->parts[0].name);
    i->many_writers = (a->flags & META_IMAGE_MANY_WRITERS) != 0;
    i->one_host = (a->flags & META_IMAGE_ONE_HOST) != 0;
    i->read_only = (a->flags & META_IMAGE_READ_ONLY) != 0;
    i->is_protected = (a->flags & META_IMAGE_PROTECTED) != 0;
    i->is_closed = (a->flags & META_IMAGE_CLOSED) != 0;
    i->is_restricted |= (a->flags & META_IMAGE_RESTRICTED) != 0;
    i->has_4k_blocks = a->has_4k_blocks;
}

void apply_backup_publish(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_publish *a = &c->backup_publish;
    struct map_note note = {0};
    struct map_backup_job j;
    struct copy x;

    if (!apply_backup_turn(s, a->job, a->turn, &j, r) || !may_publish(s, a, &note, r))
        return;
    if (a->volume_kind == MAP_VOLUME_BUCKETS)
        install_s3_settings(s, c);
    memset(j.published, 0, sizeof(j.published));
    str_copy(j.published, sizeof(j.published), a->parts[0].key);
    state_backup_put(s, META_TABLE_BACKUP_JOB, &j);
    for (uint32_t n = 0; n < a->parts_count && a->volume_kind != 0; n++) {
        if (s->cluster.volume_last < a->parts[n].source_id)
            s->cluster.volume_last = a->parts[n].source_id;
    }
    for (uint32_t n = 0; n < a->parts_count; n++) {
        check(copy_get(s, j.id, a->parts[n].key, &x));
        apply_snapshots_drop_internal(s, x.image.id);
        if (a->volume_kind != 0)
            publish_volume(s, a->volume_kind, &a->parts[n], &x.image);
        else
            publish_image(a, &x.image);
        x.image.epoch++;
        state_image_put(s, &x.image);
        note.id = x.image.id;
        note.first_id = x.note.first_id;
        state_note_put(s, &note);
        note = (struct map_note){0};
    }
}
