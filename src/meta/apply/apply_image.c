/* Commands about images: block devices, and the data of volumes. */

#include <errno.h>

#include "base/mutant.h"
#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/property.h"
#include "meta/state/state_internal.h"

static bool image_pool(struct meta_state *s, uint32_t pool, struct map_pool *p,
                       struct meta_result *r)
{
    bool found = pool == 0 ? state_pool_by_name(s, "default", p) : state_pool_get(s, pool, p);

    if (!found && pool == 0)
        meta_refuse(r, -ENOENT, REASON_NO_DEFAULT_POOL,
                    "there is no pool named default yet: name another, or see why "
                    "with `skerry status`");
    else if (!found)
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u", pool);
    return found;
}

bool apply_has_numbers(struct meta_state *s, uint64_t count, struct meta_result *r)
{
    if (s->cluster.image_last + count <= UINT32_MAX)
        return true;
    meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                "the cluster has run out of IDs for images and layers");
    return false;
}

/* Release 0.1 counted the numbers that were ever given, and its replicas may be among us. */
static bool image_has_room(struct meta_state *s, struct meta_result *r)
{
    if (s->cluster.image_last < META_IMAGES_MAX)
        return true;
    if (s->cluster.feature_level < META_LEVEL_PENS) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster assigns at most %d image IDs",
                    META_IMAGES_MAX);
        return false;
    }
    if (!apply_has_numbers(s, 1, r))
        return false;
    if (state_count(s, META_TABLE_IMAGE) < META_IMAGES_MAX)
        return true;
    meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d images and volumes",
                META_IMAGES_MAX);
    return false;
}

bool apply_image_make(struct meta_state *s, uint32_t pool, struct map_image *i,
                      struct meta_result *r)
{
    struct map_pool p;

    if (!image_pool(s, pool, &p, r))
        return false;
    if (!image_has_room(s, r))
        return false;
    i->id = ++s->cluster.image_last;
    i->root = i->id;
    i->pool = p.id;
    i->epoch = 1;
    state_image_put(s, i);
    state_cluster_changed(s);
    return true;
}

bool apply_image_named(struct meta_state *s, const char *name, struct map_image *i,
                       struct meta_result *r)
{
    if (state_image_by_name(s, name, i) && map_image_is_device(i))
        return true;
    meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image named %.64s", name);
    return false;
}

bool apply_image_may_be_named(struct meta_state *s, const char *name, uint64_t image,
                              struct meta_result *r)
{
    struct map_image other;

    if (!name_is_valid(name))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for an image");
    else if (state_image_by_name(s, name, &other) && other.id != image)
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "an image named %.64s already exists", name);
    return r->code == 0 && apply_copy_spares_name(s, name, image, r);
}

void apply_image_add(struct meta_state *s, const struct meta_image_provision *a,
                     struct meta_result *r)
{
    struct map_image i;

    if (!name_is_valid(a->name)) {
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for an image");
        return;
    }
    if (a->size == 0 || a->size > META_IMAGE_SIZE_MAX) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "an image has 1 byte to 1 EiB");
        return;
    }
    if (!apply_image_may_be_named(s, a->name, 0, r))
        return;
    memset(&i, 0, sizeof(i));
    str_copy(i.name, sizeof(i.name), a->name);
    i.size = a->size;
    i.many_writers = (a->flags & META_IMAGE_MANY_WRITERS) != 0;
    i.has_4k_blocks = s->cluster.feature_level >= META_LEVEL_BLOCK_SIZE;
    i.one_host = (a->flags & META_IMAGE_ONE_HOST) != 0;
    if (apply_image_make(s, a->pool, &i, r))
        r->id = i.id;
}

bool apply_image_begin_anew(struct map_image *i, struct meta_result *r)
{
    if (i->pen_since == 0)
        i->pen_since = i->epoch;
    i->pen = 0;
    return apply_image_next_epoch(i, r);
}

static void image_may_shrink(const struct map_image *i, const struct meta_image_change *a,
                             struct meta_result *r)
{
    char size[32], wanted[32];

    size_to_str(i->size, size, sizeof(size));
    size_to_str(a->size, wanted, sizeof(wanted));
    if (i->is_protected)
        meta_refuse(r, -EBUSY, REASON_PROTECTED, "%.64s is protected", i->name);
    else if (!a->may_shrink)
        meta_refuse(r, -EINVAL, REASON_WOULD_LOSE_DATA,
                    "%.64s is %s: add --shrink to discard its data beyond %s", i->name, size,
                    wanted);
    else if (i->many_writers)
        meta_refuse(r, -EINVAL, REASON_MANY_WRITERS, "%.64s has many writers: change that first",
                    i->name);
    else if (i->read_only)
        meta_refuse(r, -EBUSY, REASON_READ_ONLY, "%.64s is read-only", i->name);
    else if (i->pending != 0)
        meta_refuse(r, -EBUSY, REASON_SNAPSHOT_IN_PROGRESS, "a snapshot of %.64s is being taken",
                    i->name);
}

bool apply_image_has_no_tail(struct meta_state *s, const struct map_image *i, struct meta_result *r)
{
    struct map_note n;

    if (state_note_get(s, i->id, &n) && n.tail != 0)
        meta_refuse(r, -EBUSY, REASON_SHRINK_IN_PROGRESS,
                    "%.64s was shrunk, and the truncated data is still being deleted", i->name);
    return r->code == 0;
}

static void image_may_change(struct meta_state *s, const struct map_image *i,
                             const struct meta_image_change *a, struct meta_result *r)
{
    if (a->old_name[0] != '\0' && strcmp(a->old_name, i->name) != 0) {
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE, "%.64s was renamed meanwhile",
                    a->old_name);
        return;
    }
    if ((a->new_name[0] != '\0' && !apply_image_may_be_named(s, a->new_name, i->id, r)) ||
        !apply_copy_allows_change(s, i, a, r))
        return;
    if (a->size > META_IMAGE_SIZE_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "an image has 1 byte to 1 EiB");
    else if (a->size != 0 && a->size < i->size)
        image_may_shrink(i, a, r);
    else if (a->size == i->size && s->cluster.feature_level < META_LEVEL_PROVISION)
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE, "%.64s already has this size", i->name);
    else if (a->size > i->size)
        apply_image_has_no_tail(s, i, r);
}

/* Its clients see the new size when they connect again. If it is smaller, those that write have to:
 * nobody writes behind the end from then on. */
void apply_image_change(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_change *a = &c->image_change;
    struct map_image i;
    struct map_note n;

    if (!state_image_get(s, a->image, &i) || !map_image_is_device(&i)) {
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image with number %llu",
                    (unsigned long long)a->image);
        return;
    }
    image_may_change(s, &i, a, r);
    if (r->code != 0)
        return;
    const struct map_image before = i;
    if (a->new_name[0] != '\0') {
        memset(i.name, 0, sizeof(i.name));
        str_copy(i.name, sizeof(i.name), a->new_name);
    }
    if (a->size != 0 && a->size < i.size) {
        if (!apply_image_begin_anew(&i, r))
            return;
        state_note_get(s, i.id, &n);
        n.tail = n.tail > i.size ? n.tail : i.size;
        n.cut_epoch = i.epoch;
        state_note_put(s, &n);
    }
    if (strcmp(before.name, i.name) != 0)
        apply_writers_keep_name(s, &before, c->time_ms);
    i.size = a->size != 0 ? a->size : i.size;
    state_image_put(s, &i);
    r->id = i.id;
}

void apply_image_cut(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_cut *a = &c->image_cut;
    struct map_note n;

    if (!state_note_get(s, a->image, &n) || n.tail == 0 || n.cut_epoch != a->epoch) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED,
                    "image %llu was not cut in its epoch %u, or that is done",
                    (unsigned long long)a->image, a->epoch);
        return;
    }
    n.tail = 0;
    n.cut_epoch = 0;
    state_note_put(s, &n);
    r->id = n.id;
}

/* It is the one that somebody asked for: a late command spares a new image of that name. */
bool apply_image_may_go(const char *name, uint64_t image, const struct map_image *i,
                        struct meta_result *r)
{
    if (i->is_protected)
        meta_refuse(r, -EBUSY, REASON_PROTECTED, "%.64s is protected", i->name);
    if (image != 0 && image != i->id)
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE,
                    "the image named %.64s was deleted, and there is a new one", name);
    return r->code == 0;
}

void apply_image_erase(struct meta_state *s, const struct map_image *i, uint64_t time_ms)
{
    apply_writers_keep_name(s, i, time_ms);
    apply_image_drop(s, i->id);
}

void apply_image_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_delete *a = &c->image_delete;
    struct map_image i;

    if (!apply_image_named(s, a->name, &i, r))
        return;
    if (!apply_image_may_go(a->name, a->image, &i, r))
        return;
    if (s->cluster.feature_level >= META_LEVEL_LAYERS &&
        !apply_layers_may_go(s, &i, LAYERS_FOR_GOOD, r))
        return;
    apply_image_erase(s, &i, c->time_ms);
    r->id = i.id;
}

/* ---- Image epochs (R11) ---- */

/* By compare-and-set: of two who want to follow the same owner, one does. */
static bool image_in_epoch(struct meta_state *s, uint64_t image, uint32_t epoch,
                           struct map_image *i, struct meta_result *r)
{
    if (!state_image_get(s, image, i))
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image with number %llu",
                    (unsigned long long)image);
    else if (i->epoch != epoch)
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "the image's epoch is %u, not %u", i->epoch,
                    epoch);
    return r->code == 0;
}

bool apply_image_next_epoch(struct map_image *i, struct meta_result *r)
{
    if (i->epoch == UINT32_MAX) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "the image has run out of epochs");
        return false;
    }
    i->epoch++;
    return true;
}

void apply_image_fence(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_image i;
    struct map_note n;

    if (!image_in_epoch(s, c->image_fence.image, c->image_fence.epoch, &i, r) ||
        !apply_image_next_epoch(&i, r))
        return;
    /* A conversion or demotion fences the image that it has frozen, but takes it from nobody. */
    state_note_get(s, i.id, &n);
    if (n.frozen == 0 && n.demoted == 0 && RULE(fence_locks_out))
        apply_writers_lock_out(s, i.id, WRITER_LOSS_FENCE, c->time_ms);
    i.pen = 0;
    i.pen_since = 0;
    state_image_put(s, &i);
    apply_attachments_drop_nvme(s, i.id);
    state_sessions_clear(s, i.id);
    r->id = i.epoch;
}

/*
 * Gives a client the image's write lease in a new epoch, by compare-and-set on the current one
 * (R15).
 */
void apply_image_grant_pen(struct meta_state *s, const struct meta_image_pen *a,
                           struct meta_result *r)
{
    struct state_client client;
    struct map_image i;

    if (!image_in_epoch(s, a->image, a->epoch, &i, r))
        return;
    if (i.volume != 0 || i.many_writers) {
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE, "the image has no write lease");
        return;
    }
    if (!state_client_get(s, a->client, &client)) {
        meta_refuse(r, -EPERM, REASON_CLIENT_MISSING, "there is no client %llu",
                    (unsigned long long)a->client);
        return;
    }
    if (i.pen_since == 0)
        i.pen_since = i.epoch;
    if (!apply_image_next_epoch(&i, r) ||
        !apply_attachment_take_pen(s, &i, a->attachment, a->path, r))
        return;
    i.pen = a->client;
    i.pen_has_session = apply_has_session(s, i.id, a->client);
    state_image_put(s, &i);
    r->id = i.epoch;
}

/* One writer again, or one host: whoever has written meanwhile begins anew, as if the pen had been
 * taken. */
static bool image_set_writers(struct map_image *i, uint32_t set, struct meta_result *r)
{
    bool many = (set & META_IMAGE_MANY_WRITERS) != 0, one_host = (set & META_IMAGE_ONE_HOST) != 0;

    if (i->many_writers == many && i->one_host == one_host)
        return true;
    if (many && i->is_closed) {
        meta_refuse(r, -EINVAL, REASON_CLOSED,
                    "a closed image cannot have many writers: run skerry image open %.64s",
                    i->name);
        return false;
    }
    if ((i->many_writers || one_host) && !apply_image_begin_anew(i, r))
        return false;
    if (many)
        i->pen = 0;
    i->many_writers = many;
    i->one_host = one_host;
    return true;
}

/* NULL if the update leaves that property as it is. */
static const struct meta_property *update_find(const struct meta_image_update *u, const char *key)
{
    for (uint32_t i = u->properties_count; i > 0; i--) {
        if (strcmp(u->properties[i - 1].key, key) == 0)
            return &u->properties[i - 1];
    }
    return NULL;
}

static bool image_set_note(const struct meta_image_update *u, uint32_t level, struct map_note *n,
                           struct meta_result *r)
{
    const struct meta_property *labels = update_find(u, "labels");

    for (uint32_t i = 0; i < u->properties_count; i++)
        property_set(&u->properties[i], n);
    if (labels != NULL && !map_labels_parse(labels->text, level, n->labels))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "labels are comma-separated words such as team=web");
    if (n->every_s != 0 && n->keep == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "a schedule must keep at least one snapshot");
    return r->code == 0;
}

static bool update_suits_volume(const struct meta_image_update *u, uint32_t level)
{
    for (uint32_t i = 0; i < u->properties_count; i++) {
        if (!property_find(u->properties[i].key)->is_for_volumes)
            return false;
    }
    return (u->set | u->clear) == 0 &&
           (level >= META_LEVEL_PROVISION || update_find(u, "labels") == NULL);
}

static bool image_may_be_set(struct meta_state *s, const struct meta_image_update *u,
                             struct map_image *i, struct meta_result *r)
{
    struct apply_shards shards;

    if (!apply_image_subject(s, u->name, i))
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image named %.80s", u->name);
    else if (i->volume != 0 && !update_suits_volume(u, s->cluster.feature_level))
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE, "this property cannot be set on a volume");
    else if (update_find(u, "snapshot_every_seconds") != NULL)
        apply_shards_of(s, i, &shards, r); /* refuses a single shard */
    return r->code == 0 && apply_copy_allows_update(s, i, u, r);
}

void apply_image_update(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_update *u = &c->image_update;
    const uint32_t changed = u->set | u->clear;
    struct map_image i;
    struct map_note n;

    if (!image_may_be_set(s, u, &i, r))
        return;
    /* Deleting a tail writes, and may take the pen (volume/cut.c). */
    if ((u->set & (META_IMAGE_READ_ONLY | META_IMAGE_MANY_WRITERS)) != 0 &&
        !apply_image_has_no_tail(s, &i, r))
        return;
    state_note_get(s, i.id, &n);
    const bool was_cached = n.writes_back, had_schedule = n.every_s != 0;
    if (!image_set_note(u, s->cluster.feature_level, &n, r))
        return;
    if (was_cached && !n.writes_back && !apply_sessions_allow(s, &i, SESSION_THREAT_UNCACHE, r))
        return;
    const bool was_for_one_host = i.one_host;
    if ((changed & META_IMAGE_MANY_WRITERS) != 0 && !image_set_writers(&i, u->set, r))
        return;
    if (i.many_writers)
        apply_writers_share(s, i.id);
    /* Claims would keep other hosts out for as long as their connections last. */
    if (was_for_one_host && !i.one_host && n.claims_count > 0)
        apply_claims_end(s, &n);
    if ((changed & META_IMAGE_READ_ONLY) != 0) {
        i.read_only = (u->set & META_IMAGE_READ_ONLY) != 0;
        n.frozen = 0; /* a conversion can no longer count on it (apply_convert.c, V4) */
        n.demoted = 0;
    }
    if ((changed & META_IMAGE_PROTECTED) != 0)
        i.is_protected = (u->set & META_IMAGE_PROTECTED) != 0;
    if (!had_schedule && n.every_s != 0) /* it spares what earlier schedules have left */
        apply_snapshots_unschedule(s, i.id);
    r->id = i.id;
    state_image_put(s, &i);
    state_note_put(s, &n);
}
