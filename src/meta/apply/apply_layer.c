/*
 * Commands about snapshots, clones, and the layers that hold their data (osd/layers/layers.c). A
 * *layer* has what was written to an image between two snapshots.
 *
 * A snapshot freezes the image's newest layer, its *head*, and puts an empty one on top. A clone is
 * an image whose head lies on a snapshot's layer. So the layers of an original image, the *root*,
 * and of its clones form a tree.
 *
 * A layer that no snapshot names and no image writes to is needed only by its children. With no
 * child it is deleted. With one, the two are merged (the child *folds*: osd/layers/fold.c). With
 * more, it stays. apply_layers_tidy() decides this after each change, so snapshots and images may
 * be deleted in any order.
 *
 * From feature level 5, a merge first waits to hear whether its lower layer has any data. If not,
 * that layer is deleted, and nothing is copied. The root's first layer cannot be deleted, since
 * clones and hidden parents are recognised by it. If that one is empty, it stays under its child.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/apply/apply_absent.h"
#include "meta/apply/apply_rule.h"
#include "meta/convert.h"
#include "meta/level_replay.h"
#include "meta/s3.h"
#include "meta/snapshot_name.h"
#include "meta/state/state_internal.h"

/* ---- The tree of one root ---- */

bool apply_layer_is_named(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_image i;

    if (state_snapshots_of(s, root, number) > 0)
        return true;
    if (number == 0)
        return state_image_get(s, root, &i) &&
               (i.head == 0 || (map_image_is_deleted(&i) && apply_is_hidden(s, root)));
    struct map_layer l;
    return state_layer_get(s, number, &l) && l.image != 0;
}

/* Of a fold, below or on top. */
static bool layer_is_folding(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_layer l;
    uint32_t count;

    if (number != 0 && state_layer_get(s, number, &l) && l.folds)
        return true;
    uint64_t *above = state_layers_on(s, root, number, &count);
    bool folds = false;
    for (uint32_t i = 0; i < count && !folds; i++)
        folds = state_layer_get(s, (uint32_t)above[i], &l) && l.folds;
    free(above);
    return folds;
}

/* A merge would spread the damage to the blocks of the other layer (apply_absent.c). */
static bool is_either_damaged(struct meta_state *s, const struct map_layer *child)
{
    return (child->fill.is_damaged || apply_layer_is_damaged(s, child->root, child->parent)) &&
           RULE(damaged_layer_stays);
}

/* True: it is gone, and its parent may have nothing to do any more. A child that gets what it lacks
 * (apply_flatten.c) will not need this one. */
static bool layer_tidy(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_layer child;
    uint32_t count;

    if (apply_layer_is_named(s, root, number))
        return false;
    uint64_t *above = state_layers_on(s, root, number, &count);
    bool is_over = count == 0 && number != 0;
    if (is_over) {
        state_layer_delete(s, number);
    } else if ((count == 1 || (count > 1 && MUTANT(fold_of_two))) &&
               state_layer_get(s, (uint32_t)above[0], &child) && child.flattens == 0 &&
               child.lower != MAP_LOWER_EMPTY && !is_either_damaged(s, &child) &&
               ((!layer_is_folding(s, root, number) && !layer_is_folding(s, root, child.id)) ||
                MUTANT(folds_meet))) {
        child.folds = true;
        if (s->cluster.feature_level >= META_LEVEL_MERGES)
            child.lower = MAP_LOWER_UNCHECKED;
        state_layer_put(s, &child);
    }
    free(above);
    return is_over;
}

/* One of them has changed. What that means for others goes downwards: a layer is needed by those
 * above. */
void apply_layers_tidy(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_layer l = {0};

    for (bool more = true; more; number = l.parent) {
        l.parent = 0;
        if (number != 0 && !state_layer_get(s, number, &l))
            return;
        more = layer_tidy(s, root, number);
    }
}

/* A new, empty head on top of a layer. */
static bool layer_begin(struct meta_state *s, struct map_image *i, uint32_t parent,
                        struct meta_result *r)
{
    if (!apply_has_numbers(s, 1, r))
        return false;
    struct map_layer l = {.id = (uint32_t)++s->cluster.image_last,
                          .root = i->root,
                          .parent = parent,
                          .image = i->id,
                          .pool = i->pool,
                          .is_volume = i->volume != 0};
    state_cluster_changed(s);
    state_layer_put(s, &l);
    i->head = l.id;
    return true;
}

/* Nobody writes to it any more. */
static void layer_freeze(struct meta_state *s, uint32_t number)
{
    struct map_layer l;

    if (number != 0 && state_layer_get(s, number, &l)) {
        l.image = 0;
        state_layer_put(s, &l);
    }
}

void apply_head_replace(struct meta_state *s, struct map_image *i, uint32_t parent)
{
    const uint32_t before = i->head;

    layer_freeze(s, before);
    const bool has_begun = layer_begin(s, i, parent, &(struct meta_result){0});
    check(has_begun);
    state_image_put(s, i);
    apply_layers_tidy(s, i->root, before);
}

/* ---- Snapshots ---- */

const char *apply_image_title(struct meta_state *s, const struct map_image *i, struct map_volume *v)
{
    return i->volume != 0 && state_volume_get(s, i->volume, v) ? v->name : i->name;
}

/* An internal snapshot is taken only while the backup or the reader that will delete it runs. */
static bool internal_name_has_owner(struct meta_state *s, const char *name)
{
    return apply_backup_names_snapshot(s, name) || apply_read_snapshot_has_reader(s, name);
}

/* A conversion deletes all that are named as its own. So only it has such, and none comes too late for that. */
static bool snapshot_may_be_named(struct meta_state *s, const char *name, const struct map_image *i,
                                  struct meta_result *r)
{
    struct map_pool pool;
    struct map_note note;

    if (convert_owns_snapshot(name) && !(state_note_get(s, i->id, &note) && note.move.pool != 0) &&
        (!state_pool_get(s, i->pool, &pool) || pool.converts_to == 0))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID,
                    "the name %.64s is reserved for `pool convert`", name);
    else if (name[0] == MAP_BACKUP_SNAPSHOT_PREFIX[0] && !internal_name_has_owner(s, name))
        meta_refuse(r, -EINVAL, REASON_OUTDATED,
                    "the backup was cancelled, or a newer one has begun");
    return r->code == 0;
}

static bool snapshot_may_begin(struct meta_state *s, const char *name, const struct map_image *i,
                               struct meta_result *r)
{
    struct map_snapshot t;
    struct map_volume v;

    if (s->cluster.feature_level >= META_LEVEL_TURNS)
        r->id = i->pending; /* tells the caller that waiting will help */
    if (i->pending != 0)
        meta_refuse(r, -EBUSY, REASON_SNAPSHOT_IN_PROGRESS,
                    "a snapshot of %.64s is already being taken", apply_image_title(s, i, &v));
    else if (!apply_image_has_no_tail(s, i, r) || !snapshot_may_be_named(s, name, i, r))
        return false;
    else if (state_snapshot_by_name(s, i->id, name, &t))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "%.64s already has a snapshot named %.64s",
                    apply_image_title(s, i, &v), name);
    return r->code == 0 && apply_copy_allows_snapshot(s, i, name, r);
}

bool apply_image_subject(struct meta_state *s, const char *name, struct map_image *i)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);
    struct map_volume v;

    if (strncmp(name, MAP_VOLUME_PREFIX, prefix) == 0)
        return state_volume_by_name(s, name + prefix, &v) && state_image_get(s, v.image, i);
    return state_image_by_name(s, name, i) && map_image_is_device(i);
}

/* The snapshots of a conversion belong to one image. */
static bool shards_of_snapshot(struct meta_state *s, const struct map_image *i, const char *name,
                               struct apply_shards *out, struct meta_result *r)
{
    out->count = 0;
    return convert_owns_snapshot(name) || apply_shards_of(s, i, out, r);
}

/* The images that the command names, and their shards: each to `each`, until that says no. */
static void images_each(struct meta_state *s, const struct meta_snapshot_begin *a,
                        struct meta_result *r,
                        void (*each)(struct meta_state *s, const char *snapshot,
                                     struct map_image *i, struct meta_result *r))
{
    const char *list = a->images;
    char name[MAP_SUBJECT_MAX];
    struct apply_shards shards = {0};
    struct map_image i;

    while (*list != '\0' && r->code == 0) {
        size_t len = strcspn(list, "\n");
        if (len >= sizeof(name)) {
            meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for an image");
            return;
        }
        memcpy(name, list, len);
        name[len] = '\0';
        list += len + (list[len] == '\n');
        if (!apply_image_subject(s, name, &i))
            meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image named %.80s", name);
        else if (shards_of_snapshot(s, &i, a->name, &shards, r))
            each(s, a->name, &i, r);
        for (uint32_t n = 0; n < shards.count && r->code == 0; n++)
            each(s, a->name, &shards.images[n], r);
    }
}

static void snapshot_admit(struct meta_state *s, const char *snapshot, struct map_image *i,
                           struct meta_result *r)
{
    snapshot_may_begin(s, snapshot, i, r);
}

static void snapshot_set_pending(struct meta_state *s, const char *snapshot, struct map_image *i,
                                 struct meta_result *r)
{
    (void)snapshot;
    (void)r;
    i->pending = (uint32_t)s->cluster.image_last;
    state_image_put(s, i);
}

/* Its number is the attempt's (L2): what is answered to an earlier one counts for nothing. */
void apply_snapshot_begin(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_snapshot_begin *a = &c->snapshot_begin;

    if (!snapshot_name_is_valid(a->name, s->cluster.feature_level) &&
        !internal_name_has_owner(s, a->name))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a snapshot");
    else if (a->images[0] == '\0')
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no image is named");
    else if (apply_snapshots_are_at_limit(s, a->name))
        meta_refuse(
            r, -ENOSPC, REASON_LIMIT_REACHED,
            "a cluster has at most %d snapshots, including those in the trash (skerry trash purge)",
            META_SNAPSHOTS_MAX);
    else
        apply_has_numbers(s, 1, r);
    images_each(s, a, r, snapshot_admit);
    if (r->code != 0)
        return;
    r->id = ++s->cluster.image_last;
    state_cluster_changed(s);
    images_each(s, a, r, snapshot_set_pending);
}

bool apply_snapshot_take(struct meta_state *s, const char *name, uint64_t made_ms,
                         bool is_scheduled, struct map_image *i, struct meta_result *r)
{
    struct map_snapshot t = {.id = (uint32_t)++s->cluster.image_last,
                             .image = i->id,
                             .root = i->root,
                             .layer = i->head,
                             .size = i->size,
                             .made_ms = made_ms,
                             .is_scheduled = is_scheduled,
                             .has_known_origin = s->cluster.feature_level >= META_LEVEL_LINEAGE};

    str_copy(t.name, sizeof(t.name), name);
    layer_freeze(s, i->head);
    if (!layer_begin(s, i, i->head, r))
        return false;
    state_snapshot_put(s, &t);
    return true;
}

/* Of all images of the attempt, or of none (L2). */
void apply_snapshot_end(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_snapshot_end *a = &c->snapshot_end;
    uint32_t count;
    uint64_t attempt = MUTANT(any_attempt_ends) ? s->cluster.image_last : a->attempt;
    uint64_t *ids = state_images_pending(s, attempt, &count);
    struct map_image i;

    if (count == 0)
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "the snapshot was aborted: try again");
    else if (!a->cancel)
        apply_has_numbers(s, 2 * (uint64_t)count, r);
    for (uint32_t n = 0; n < count && r->code == 0 && !a->cancel; n++) {
        if (state_image_get(s, ids[n], &i))
            snapshot_may_be_named(s, a->name, &i, r);
    }
    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        if (!state_image_get(s, ids[n], &i))
            continue;
        if (!a->cancel &&
            !apply_snapshot_take(s, a->name, c->time_ms, a->taken_by[0] != '\0', &i, r))
            break;
        i.pending = 0;
        state_image_put(s, &i);
    }
    free(ids);
}

/* Whoever asks may have looked the name up in an old map. */
static bool image_has_its_name(const char *name, const struct map_image *i, struct meta_result *r)
{
    if (name != NULL && name[0] != '\0' && strcmp(name, i->name) != 0)
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE,
                    "the image that was named %.64s has been renamed", name);
    return r->code == 0;
}

static void snapshot_drop(struct meta_state *s, const struct map_snapshot *t)
{
    state_snapshot_delete(s, t->id);
    apply_attachments_drop_snapshot(s, t);
    apply_hidden_move_head(s, t->image);
    apply_layers_tidy(s, t->root, t->layer);
    apply_hidden_collect(s, t->image);
}

void apply_snapshots_drop_internal(struct meta_state *s, uint64_t image)
{
    struct map_snapshot t;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_BACKUP)
        return;
    uint64_t *ids = state_snapshots_list_all(s, image, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (state_snapshot_get(s, (uint32_t)ids[n], &t) && map_snapshot_is_internal(&t))
            snapshot_drop(s, &t);
    }
    free(ids);
}

void apply_snapshots_unschedule(struct meta_state *s, uint64_t image)
{
    struct map_snapshot t;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_CONSENT || !RULE(old_schedule_stays))
        return;
    uint64_t *ids = state_snapshots_list(s, image, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (!state_snapshot_get(s, (uint32_t)ids[n], &t) || !t.is_scheduled)
            continue;
        t.is_scheduled = false;
        state_snapshot_put(s, &t);
    }
    free(ids);
}

/* What a failback has replaced may be the only copy of objects under compliance retention. */
static bool retention_allows_deletion(struct meta_state *s, const struct map_snapshot *t,
                                      const struct map_image *i, struct meta_result *r)
{
    struct map_setting guard;
    struct map_trashed hidden;

    if (s->cluster.feature_level < META_LEVEL_BACKUP ||
        strncmp(t->name, MAP_DIVERGED_SNAPSHOT_PREFIX, strlen(MAP_DIVERGED_SNAPSHOT_PREFIX)) != 0)
        return true;
    if (i->volume != MAP_BACKUP_COPY_VOLUME)
        return apply_volume_may_lose_data(s, i->volume, r);
    if (state_setting_by_name(s, S3_GUARD_SETTING, &guard) &&
        (!state_trashed_get(s, i->id, &hidden) || hidden.volume_kind == MAP_VOLUME_BUCKETS))
        meta_refuse(r, -EPERM, REASON_RETENTION,
                    "it may have S3 objects under compliance retention");
    return r->code == 0;
}

void apply_snapshot_delete(struct meta_state *s, const struct meta_command *c,
                           struct meta_result *r)
{
    const struct meta_snapshot_delete *a = &c->snapshot_delete;
    struct apply_shards shards = {0};
    struct map_snapshot t, twin;
    struct map_image i;

    if (a->snapshot > UINT32_MAX || !state_snapshot_get(s, (uint32_t)a->snapshot, &t)) {
        meta_refuse(r, -ENOENT, REASON_SNAPSHOT_MISSING, "there is no snapshot with number %llu",
                    (unsigned long long)a->snapshot);
        return;
    }
    if (!convert_owns_snapshot(t.name) && !map_snapshot_is_internal(&t) &&
        state_image_get(s, t.image, &i) &&
        (!image_has_its_name(a->image_name, &i, r) || !apply_copy_spares(s, &i, r) ||
         !retention_allows_deletion(s, &t, &i, r) || !apply_shards_of(s, &i, &shards, r)))
        return;
    snapshot_drop(s, &t);
    for (uint32_t n = 0; n < shards.count; n++) {
        if (state_snapshot_by_name(s, shards.images[n].id, t.name, &twin))
            snapshot_drop(s, &twin);
    }
    r->id = t.id;
}

/* ---- Images on snapshots ---- */

bool apply_snapshot_find(struct meta_state *s, uint64_t snapshot, const char *image_name,
                         struct map_snapshot *t, struct map_image *i, struct meta_result *r)
{
    if (snapshot > UINT32_MAX || !state_snapshot_get(s, (uint32_t)snapshot, t) ||
        !state_image_get(s, t->image, i))
        meta_refuse(r, -ENOENT, REASON_SNAPSHOT_MISSING, "there is no snapshot with number %llu",
                    (unsigned long long)snapshot);
    return r->code == 0 && image_has_its_name(image_name, i, r) && apply_copy_spares(s, i, r);
}

bool apply_image_make_on(struct meta_state *s, const struct map_snapshot *t, struct map_image *i,
                         struct meta_result *r)
{
    struct map_image from = {0};
    struct map_note note;

    if (!apply_has_numbers(s, 2, r)) /* the image, and its layer */
        return false;
    state_image_get(s, t->image, &from);
    state_note_get(s, t->image, &note);
    i->source_image =
        from.volume != 0 ? from.volume : (uint32_t)(note.first_id != 0 ? note.first_id : from.id);
    i->source_snapshot = t->first_id != 0 ? t->first_id : t->id;
    i->size = t->size;
    i->has_4k_blocks = from.has_4k_blocks;
    if (!apply_image_make(s, from.pool, i, r))
        return false;
    i->root = t->root;
    if (!layer_begin(s, i, t->layer, r))
        return false;
    state_image_put(s, i);
    return true;
}

void apply_clone_make(struct meta_state *s, const char *name, uint64_t bytes_max,
                      const struct map_snapshot *t, const struct map_image *from,
                      struct meta_result *r)
{
    struct map_image i;

    if (from->volume != 0) {
        apply_volume_clone(s, name, bytes_max, t, from->volume, r);
        return;
    }
    if (!apply_image_may_be_named(s, name, 0, r) || !apply_rules_may_inherit(s, from, r))
        return;
    memset(&i, 0, sizeof(i));
    str_copy(i.name, sizeof(i.name), name);
    if (!apply_image_make_on(s, t, &i, r))
        return;
    apply_rules_inherit(s, from, i.id);
    r->id = i.id;
}

/* Clients of files keep numbers of files that began later, and these would be given out again. */
static bool image_may_roll_back(struct meta_state *s, const struct map_image *i,
                                struct meta_result *r)
{
    struct map_volume v;

    if (apply_is_hidden(s, i->id))
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "the image of this snapshot was deleted: clone it instead");
    else if (i->is_protected)
        meta_refuse(r, -EBUSY, REASON_PROTECTED, "%.64s is protected", i->name);
    else if (i->pending != 0)
        meta_refuse(r, -EBUSY, REASON_SNAPSHOT_IN_PROGRESS, "a snapshot of %.64s is being taken",
                    apply_image_title(s, i, &v));
    else if (i->read_only)
        meta_refuse(r, -EBUSY, REASON_READ_ONLY, "%.64s is read-only", i->name);
    else if (i->epoch == UINT32_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "the image has run out of epochs");
    else if (state_volume_get(s, i->volume, &v) && v.image == i->id && v.kind == MAP_VOLUME_FILES)
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "clients may have files of %.64s open that began later: clone the snapshot "
                    "to a new volume instead",
                    v.name);
    return r->code == 0;
}

/* A conversion resets its copy, which loses nothing that the volume has. */
static bool retention_allows_rollback(struct meta_state *s, const struct map_image *i,
                                      struct meta_result *r)
{
    if ((convert_is_copy(i) && s->cluster.feature_level >= META_LEVEL_S3_RETAINED) ||
        apply_volume_may_lose_data(s, i->volume, r))
        return true;
    if (r->reason == REASON_RETENTION)
        r->reason = REASON_ROLLBACK_OF_RETAINED;
    return false;
}

static void roll_back(struct meta_state *s, struct map_image *i, const struct map_snapshot *t)
{
    struct map_note n;

    i->size = t->size;
    i->epoch += RULE(rollback_epoch);
    i->pen = 0;
    i->pen_since = 0;
    state_note_get(s, i->id, &n);
    n.tail = 0; /* a snapshot has nothing behind its end */
    n.rolled_epoch = i->volume != 0 ? i->epoch : 0;
    state_note_put(s, &n);
    apply_head_replace(s, i, t->layer);
    apply_attachments_drop_nvme(s, i->id);
    state_sessions_clear(s, i->id);
}

/* Whoever asks then fences the epoch that begins: what was under way before is over after that (L4). */
void apply_image_rollback(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_snapshot t = {0}, twins[MAP_BUCKET_VOLUMES_MAX];
    struct map_image i = {0};
    struct apply_shards shards;

    if (!apply_snapshot_find(s, c->image_rollback.snapshot, c->image_rollback.image_name, &t, &i,
                             r) ||
        !image_may_roll_back(s, &i, r) || !retention_allows_rollback(s, &i, r) ||
        !apply_shards_of(s, &i, &shards, r) || !apply_has_numbers(s, 1 + shards.count, r))
        return;
    for (uint32_t n = 0; n < shards.count; n++) {
        if (convert_owns_snapshot(t.name) ||
            !state_snapshot_by_name(s, shards.images[n].id, t.name, &twins[n]))
            meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE, "%.64s is not a snapshot of all buckets",
                        t.name);
        if (!image_may_roll_back(s, &shards.images[n], r))
            return;
    }
    if (RULE(rollback_locks_out))
        apply_writers_lock_out(s, i.id, WRITER_LOSS_ROLLBACK, c->time_ms);
    roll_back(s, &i, &t);
    for (uint32_t n = 0; n < shards.count; n++)
        roll_back(s, &shards.images[n], &twins[n]);
    r->id = i.epoch;
}

/* ---- Folds ---- */

/* The layers next to the one that is left have waited for the end of its merge. */
static void tidy_around(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_layer l;

    apply_layers_tidy(s, root, number);
    if (number != 0 && state_layer_get(s, number, &l))
        apply_layers_tidy(s, root, l.parent);
}

/* All of it is in the layer below now, which takes its place. */
static void merge_drop_upper(struct meta_state *s, const struct map_layer *l)
{
    struct map_layer other;
    struct map_snapshot t;
    struct map_image i;
    uint32_t count;
    uint64_t *above = state_layers_on(s, l->root, l->id, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (state_layer_get(s, (uint32_t)above[n], &other)) {
            other.parent = l->parent;
            state_layer_put(s, &other);
        }
    }
    free(above);
    if (state_snapshot_by_layer(s, l->id, &t)) {
        t.layer = l->parent;
        state_snapshot_put(s, &t);
    }
    if (l->image != 0 && state_image_get(s, l->image, &i)) {
        i.head = l->parent;
        state_image_put(s, &i);
        if (l->parent != 0 && state_layer_get(s, l->parent, &other)) {
            other.image = l->image;
            state_layer_put(s, &other);
        }
    }
    state_layer_delete(s, l->id);
    apply_layer_filled(s, l->root, l->parent);
    tidy_around(s, l->root, l->parent);
}

/* A flatten may have filled the lower layer since the primaries looked. A finished one leaves no parent. */
static bool lower_may_be_flattened(const struct map_layer *lower)
{
    return (lower->flattens != 0 || lower->parent == MAP_NO_LAYER) && RULE(flattened_layer_stays);
}

static void merge_check_lower(struct meta_state *s, struct map_layer *l, bool is_empty)
{
    struct map_layer lower = {0};
    const bool is_first = !state_layer_get(s, l->parent, &lower);

    l->lower = MAP_LOWER_USED;
    if (!is_empty || lower_may_be_flattened(&lower)) {
        state_layer_put(s, l);
        return;
    }
    MARK_IF(is_first, empty_first_layer_is_not_merged_into);
    MARK_IF(!is_first, empty_lower_layer_is_dropped);
    l->folds = false;
    if (is_first) {
        l->lower = MAP_LOWER_EMPTY;
    } else {
        l->parent = lower.parent;
        state_layer_delete(s, lower.id);
    }
    state_layer_put(s, l);
    tidy_around(s, l->root, l->id);
}

/* Returns false if the step is outdated. */
static bool merge_advance(struct meta_state *s, const struct meta_merge_step *step)
{
    const bool is_of_upper = step->finding == META_MERGE_UPPER_EMPTY;
    struct map_layer l;

    if (!state_layer_get(s, step->upper, &l) || !l.folds ||
        (l.parent != step->lower && RULE(step_names_lower_layer)) ||
        (map_layer_moves_down(&l) != is_of_upper && RULE(step_fits_its_phase)))
        return false;
    if (is_of_upper)
        merge_drop_upper(s, &l);
    else
        merge_check_lower(s, &l, step->finding == META_MERGE_LOWER_EMPTY);
    return true;
}

void apply_merges_advance(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t n = 0; n < c->merges_advance.steps_count; n++)
        r->id += merge_advance(s, &c->merges_advance.steps[n]);
}

void apply_layers_advance(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_layers_advance *a = &c->layers_advance;
    struct map_layer l;
    struct map_pool p;

    if (!state_pool_get(s, a->pool, &p) ||
        (p.departures != a->departures && RULE(finding_predates_departure))) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "a disk has left the pool meanwhile");
        return;
    }
    for (uint32_t n = 0; n < a->steps_count; n++) {
        const struct meta_merge_step *step = &a->steps[n];
        if (!state_layer_get(s, step->upper, &l) || l.pool != a->pool)
            continue;
        r->id += step->finding == META_MERGE_FLATTENED ? apply_flatten_commit(s, l.id)
                                                       : merge_advance(s, step);
    }
}

/* ---- Images that go ---- */

/* Down to the first one, which goes with the image that it was made for. */
static bool layer_needs_first(struct meta_state *s, struct map_layer l)
{
    while (l.parent != 0 && l.parent != MAP_NO_LAYER && state_layer_get(s, l.parent, &l))
        ;
    return l.parent == 0;
}

/* An image that is still there, or in the trash, lies on what this one has. */
static void say_clone(struct meta_state *s, const struct map_image *clone, const char *name,
                      enum apply_layers_go where, struct meta_result *r)
{
    struct map_trashed t;
    struct map_volume v;

    if (!state_trashed_get(s, clone->id, &t))
        meta_refuse(r, -EBUSY, REASON_HAS_CLONES,
                    "%.64s began as a clone of %.64s, and is still there",
                    apply_image_title(s, clone, &v), name);
    else if (t.is_hidden)
        meta_refuse(r, -EBUSY, REASON_HAS_CLONES,
                    "%.50s began as a clone of %.50s, and its snapshots are kept", t.name, name);
    else if (where != LAYERS_TO_TRASH)
        meta_refuse(r, -EBUSY, REASON_HAS_CLONES,
                    "%.64s, in the trash, began as a clone of %.64s: purge it first", t.name, name);
}

bool apply_layers_may_go(struct meta_state *s, const struct map_image *i,
                         enum apply_layers_go where, struct meta_result *r)
{
    uint32_t count;
    uint64_t *ids = state_layers_of(s, i->id, &count);
    struct map_volume own;
    struct map_image clone;
    struct map_layer l;

    if (where == LAYERS_FOR_GOOD &&
        state_snapshots_of_image(s, i->id) > apply_move_count_snapshots(s, i->id))
        meta_refuse(r, -EBUSY, REASON_HAS_SNAPSHOTS, "%.64s has snapshots: delete them first",
                    apply_image_title(s, i, &own));
    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        if (state_layer_get(s, (uint32_t)ids[n], &l) && l.image != 0 && l.image != i->id &&
            layer_needs_first(s, l) && state_image_get(s, l.image, &clone))
            say_clone(s, &clone, apply_image_title(s, i, &own), where, r);
    }
    free(ids);
    return r->code == 0;
}

/* What only the image had goes with it: also the layers of its snapshots, which may be on other
 * branches than its head since a rollback. */
void apply_layers_of_deleted(struct meta_state *s, const struct map_image *i)
{
    uint32_t count;

    if (i->head == 0) /* it never had a snapshot */
        return;
    uint64_t *ids = state_snapshots_list_all(s, i->id, &count);
    for (uint32_t n = 0; n < count; n++) {
        struct map_snapshot t = {0};
        state_snapshot_get(s, (uint32_t)ids[n], &t);
        state_snapshot_delete(s, t.id);
        ids[n] = t.layer;
    }
    apply_flatten_end(s, i);
    layer_freeze(s, i->head);
    apply_layers_tidy(s, i->root, i->head);
    for (uint32_t n = count; n > 0; n--)
        apply_layers_tidy(s, i->root, (uint32_t)ids[n - 1]);
    free(ids);
}
