/*
 * Keeps the volumes that hold S3 buckets in step. The oldest of them is the *catalog*, and the
 * others are its *shards*. All have snapshots of the same names, and are rolled back and deleted
 * together, in one command.
 */

#include <errno.h>
#include <stdlib.h>

#include "meta/convert.h"
#include "meta/level_replay.h"
#include "meta/state/state_internal.h"

/* The catalog is first. Returns how many there are. */
static uint32_t bucket_volumes(struct meta_state *s, struct map_volume out[MAP_BUCKET_VOLUMES_MAX])
{
    uint32_t count;
    uint64_t *ids = state_volumes_of_buckets(s, &count);

    check(count <= MAP_BUCKET_VOLUMES_MAX);
    for (uint32_t n = 0; n < count; n++)
        check(state_volume_get(s, (uint32_t)ids[n], &out[n]));
    free(ids);
    return count;
}

bool apply_shards_of(struct meta_state *s, const struct map_image *i, struct apply_shards *out,
                     struct meta_result *r)
{
    struct map_volume all[MAP_BUCKET_VOLUMES_MAX];
    const uint32_t count = i->volume != 0 ? bucket_volumes(s, all) : 0;

    out->count = 0;
    for (uint32_t n = 1; n < count; n++) {
        if (all[n].image == i->id)
            meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                        "this is done to all buckets at once: name the volume %.64s", all[0].name);
        if (all[0].image == i->id)
            check(state_image_get(s, all[n].image, &out->images[out->count++]));
    }
    return r->code == 0;
}

bool apply_shard_may_begin(struct meta_state *s, const char *name, bool is_clone,
                           struct meta_result *r)
{
    struct map_volume all[MAP_BUCKET_VOLUMES_MAX];
    const uint32_t count = bucket_volumes(s, all);
    struct map_image catalog;

    if (count == 0)
        return true;
    const size_t len = strlen(all[0].name);
    check(state_image_get(s, all[0].image, &catalog));
    if (s->cluster.feature_level < META_LEVEL_VERSIONS || is_clone)
        meta_refuse(r, -EINVAL, REASON_BUCKET_VOLUME_EXISTS,
                    "the cluster already has its volume for buckets");
    else if (strncmp(name, all[0].name, len) != 0 || name[len] != '/')
        meta_refuse(r, -EINVAL, REASON_BUCKET_VOLUME_EXISTS,
                    "the cluster already has its volume for buckets, whose shards are "
                    "named %.32s/NAME",
                    all[0].name);
    else if (count == MAP_BUCKET_VOLUMES_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "buckets have at most %d shards",
                    MAP_BUCKET_VOLUMES_MAX - 1);
    else if (catalog.pending != 0)
        meta_refuse(r, -EBUSY, REASON_SNAPSHOT_IN_PROGRESS, "a snapshot of %.64s is being taken",
                    all[0].name);
    else
        apply_has_numbers(s, 1 + 2 * (uint64_t)state_snapshots_of_image(s, catalog.id), r);
    return r->code == 0;
}

/* A new shard gets the catalog's snapshots while it is empty, which is what it was at their time. */
void apply_shard_begin(struct meta_state *s, struct map_image *i)
{
    struct map_volume all[MAP_BUCKET_VOLUMES_MAX];
    struct map_snapshot t;
    uint32_t count;

    if (bucket_volumes(s, all) < 2)
        return;
    uint64_t *ids = state_snapshots_list(s, all[0].image, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (!state_snapshot_get(s, (uint32_t)ids[n], &t) || convert_owns_snapshot(t.name))
            continue;
        check(apply_snapshot_take(s, t.name, t.made_ms, false, i, &(struct meta_result){0}));
    }
    free(ids);
    state_image_put(s, i);
}

bool apply_shards_may_go(struct meta_state *s, const struct map_image *i, struct apply_shards *out,
                         struct meta_result *r)
{
    apply_shards_of(s, i, out, r);
    if (out->count > 0)
        apply_layers_may_go(s, i, LAYERS_FOR_GOOD, r);
    for (uint32_t n = 0; n < out->count && r->code == 0; n++)
        apply_layers_may_go(s, &out->images[n], LAYERS_FOR_GOOD, r);
    return r->code == 0;
}

void apply_shards_drop(struct meta_state *s, const struct apply_shards *shards)
{
    for (uint32_t n = 0; n < shards->count; n++) {
        apply_image_drop(s, shards->images[n].id);
        apply_volume_drop(s, shards->images[n].volume);
    }
}
