/* Commands about volumes and who may mount them. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/s3.h"
#include "meta/state/state_internal.h"

/* ---- Volumes ---- */

static bool volume_find(struct meta_state *s, const char *name, struct map_volume *out,
                        struct meta_result *r)
{
    bool found = state_volume_by_name(s, name, out);

    if (!found)
        meta_refuse(r, -ENOENT, REASON_VOLUME_MISSING, "there is no volume named %.64s", name);
    return found;
}

static bool volume_is_valid(struct meta_state *s, const struct meta_volume_create *a,
                            struct meta_result *r)
{
    struct map_volume same;

    if (!name_is_valid(a->name))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a volume");
    else if (a->kind != MAP_VOLUME_FILES && a->kind != MAP_VOLUME_BUCKETS)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a volume holds files or buckets");
    else if (state_volume_by_name(s, a->name, &same))
        meta_refuse(r, -EEXIST, REASON_VOLUME_NAME_TAKEN, "a volume named %.64s already exists",
                    a->name);
    else if (state_count(s, META_TABLE_VOLUME) >= META_VOLUMES_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d volumes",
                    META_VOLUMES_MAX);
    return r->code == 0;
}

static bool volume_set_limits(struct map_volume *v, uint64_t bytes_max, uint64_t files_max,
                              struct meta_result *r)
{
    if (bytes_max != META_QUOTA_KEPT)
        v->bytes_max = bytes_max;
    if (files_max != META_QUOTA_KEPT)
        v->files_max = files_max;
    if (v->bytes_max > INT64_MAX || v->files_max > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the limit is too large");
    else if (v->kind != MAP_VOLUME_FILES && (v->bytes_max != 0 || v->files_max != 0))
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "a volume of buckets has no limits; its pool can have a quota");
    return r->code == 0;
}

/* The image's name is one that no block device can have, and nobody asks for. t: the snapshot that it
 * begins with, or NULL. */
static void volume_make(struct meta_state *s, const struct meta_volume_create *a,
                        const struct map_snapshot *t, struct meta_result *r)
{
    struct map_volume v = {.id = s->cluster.volume_last + 1, .kind = (uint8_t)a->kind};
    struct map_image i = {.volume = v.id};

    if (!volume_is_valid(s, a, r) || !volume_set_limits(&v, a->bytes_max, a->files_max, r))
        return;
    if (v.kind == MAP_VOLUME_BUCKETS && !apply_shard_may_begin(s, a->name, t != NULL, r))
        return;
    snprintf(i.name, sizeof(i.name), "@%u", v.id);
    if (t != NULL ? !apply_image_make_on(s, t, &i, r) : !apply_image_make(s, a->pool, &i, r))
        return;
    s->cluster.volume_last = v.id;
    str_copy(v.name, sizeof(v.name), a->name);
    v.image = i.id;
    state_volume_put(s, &v);
    if (v.kind == MAP_VOLUME_BUCKETS)
        apply_shard_begin(s, &i);
    r->id = v.id;
}

void apply_volume_create(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    volume_make(s, &c->volume_create, NULL, r);
}

void apply_volume_clone(struct meta_state *s, const char *name, uint64_t bytes_max,
                        const struct map_snapshot *t, uint32_t from, struct meta_result *r)
{
    struct map_volume v = {0};
    struct map_trashed hidden;

    if (!state_volume_get(s, from, &v) && state_trashed_get(s, t->image, &hidden))
        v = (struct map_volume){.kind = hidden.volume_kind,
                                .bytes_max = hidden.bytes_max,
                                .files_max = hidden.files_max};
    const struct meta_volume_create create = {.name = name,
                                              .kind = v.kind,
                                              .bytes_max = bytes_max != 0 ? bytes_max : v.bytes_max,
                                              .files_max = v.files_max};
    volume_make(s, &create, t, r);
}

void apply_volume_drop(struct meta_state *s, uint32_t volume)
{
    uint32_t count;
    uint64_t *exports = state_exports_of(s, volume, &count);

    for (uint32_t i = 0; i < count; i++)
        state_export_delete(s, (uint32_t)exports[i]);
    free(exports);
    state_volume_delete(s, volume);
}

bool apply_volume_may_lose_data(struct meta_state *s, uint32_t volume, struct meta_result *r)
{
    struct map_setting guard;
    struct map_volume v;
    char date[32] = "", *bucket;
    struct tm tm;

    if (s->cluster.feature_level < META_LEVEL_VERSIONS || !state_volume_get(s, volume, &v) ||
        v.kind != MAP_VOLUME_BUCKETS || !state_setting_by_name(s, S3_GUARD_SETTING, &guard))
        return true;
    const time_t until = strtoll(guard.value, &bucket, 10) / 1000;
    if (gmtime_r(&until, &tm) != NULL)
        strftime(date, sizeof(date), "%F %T", &tm);
    meta_refuse(r, -EPERM, REASON_RETENTION,
                "it has S3 objects under compliance retention until %s UTC%s%.64s", date,
                bucket[0] != '\0' ? ", in bucket" : "", bucket);
    return false;
}

void apply_volume_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_volume v;
    struct map_image data = {0};
    struct apply_shards shards;

    if (!volume_find(s, c->volume_delete.name, &v, r) || !apply_volume_may_lose_data(s, v.id, r))
        return;
    if (state_image_get(s, v.image, &data) && s->cluster.feature_level >= META_LEVEL_LAYERS &&
        !apply_layers_may_go(s, &data, LAYERS_FOR_GOOD, r))
        return;
    if (!apply_shards_may_go(s, &data, &shards, r))
        return;
    apply_shards_drop(s, &shards);
    apply_image_drop(s, v.image);
    apply_volume_drop(s, v.id);
    r->id = v.id;
}

void apply_volume_change(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_volume_change *a = &c->volume_change;
    const bool renames = a->new_name[0] != '\0';
    struct map_volume v, same;

    if (!volume_find(s, a->name, &v, r) || !volume_set_limits(&v, a->bytes_max, a->files_max, r))
        return;
    if (renames && v.kind == MAP_VOLUME_BUCKETS) {
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "a volume of buckets cannot be renamed: shards are found by name");
        return;
    }
    if (renames && !name_is_valid(a->new_name)) {
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a volume");
        return;
    }
    if (renames && state_volume_by_name(s, a->new_name, &same) && same.id != v.id) {
        meta_refuse(r, -EEXIST, REASON_VOLUME_NAME_TAKEN, "a volume named %.64s already exists",
                    a->new_name);
        return;
    }
    if (renames)
        str_copy(v.name, sizeof(v.name), a->new_name);
    state_volume_put(s, &v);
    r->id = v.id;
}

static bool volume_get(struct meta_state *s, uint32_t id, struct map_volume *out,
                       struct meta_result *r)
{
    const bool found = state_volume_get(s, id, out);

    if (!found)
        meta_refuse(r, -ENOENT, REASON_VOLUME_MISSING, "there is no volume with number %u", id);
    return found;
}

static void volume_give(struct meta_state *s, struct map_volume *v, uint32_t to, uint64_t moved_ms,
                        struct meta_result *r)
{
    struct state_node node;

    if (!state_node_get(s, to, &node)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node with number %u", to);
        return;
    }
    v->owner = to;
    v->moved_ms = moved_ms;
    state_volume_put(s, v);
}

/* By compare-and-set: a leader that decided on an old map takes a volume from nobody. */
void apply_volume_own(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_volume_own *a = &c->volume_own;
    struct map_volume v;

    if (!volume_get(s, a->volume, &v, r))
        return;
    if (v.owner != a->was_owner)
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "the volume's owner is node.%u, not node.%u",
                    v.owner, a->was_owner);
    else
        volume_give(s, &v, a->node, 0, r);
}

void apply_volume_move(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_volume v;

    if (volume_get(s, c->volume_move.volume, &v, r))
        volume_give(s, &v, c->volume_move.node, c->time_ms, r);
}

/* ---- Exports ---- */

void apply_export_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_export_set *a = &c->export_set;
    struct map_volume v;
    struct map_export e;

    if (!volume_find(s, a->volume, &v, r))
        return;
    if (v.kind != MAP_VOLUME_FILES) {
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "volume %.64s holds buckets: it cannot be mounted", a->volume);
        return;
    }
    if (!map_network_is_valid(&a->network)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a network: host bits are set");
        return;
    }
    if (a->squash < MAP_SQUASH_NONE || a->squash > MAP_SQUASH_ALL) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "squash is none, root or all");
        return;
    }
    if (!state_export_find(s, v.id, &a->network, &e)) {
        if (state_count(s, META_TABLE_EXPORT) >= META_EXPORTS_MAX) {
            meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d exports",
                        META_EXPORTS_MAX);
            return;
        }
        e = (struct map_export){
            .id = ++s->cluster.export_last, .volume = v.id, .network = a->network};
    }
    e.squash = (uint8_t)a->squash;
    e.read_only = a->read_only;
    e.any_port = a->any_port;
    e.server_groups = (a->flags & META_EXPORT_SERVER_GROUPS) != 0;
    e.has_anon = (a->flags & META_EXPORT_ANON) != 0;
    e.anon_uid = a->anon_uid;
    e.anon_gid = a->anon_gid;
    apply_revocation_note_export(s, &e, false);
    state_export_put(s, &e);
    r->id = e.id;
}

void apply_export_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_export_add *a = &c->export_add;
    struct meta_export_set set = {.volume = a->volume,
                                  .network.bits = (uint8_t)a->bits,
                                  .squash = a->squash,
                                  .any_port = a->any_port,
                                  .anon_uid = a->anon_uid,
                                  .anon_gid = a->anon_gid};
    struct map_volume v;
    struct map_export old;

    memcpy(set.network.ip, a->ip, sizeof(a->ip));
    if (!state_volume_by_name(s, a->volume, &v) || !state_export_find(s, v.id, &set.network, &old))
        old = (struct map_export){0};
    set.read_only = a->read_only || (a->keeps_read_only && old.read_only);
    if (a->server_groups || (a->keeps_server_groups && old.server_groups))
        set.flags |= META_EXPORT_SERVER_GROUPS;
    if (a->keeps_squash_all && old.squash == MAP_SQUASH_ALL) {
        set.squash = MAP_SQUASH_ALL;
        if (old.has_anon && set.anon_uid == MAP_NOBODY && set.anon_gid == MAP_NOBODY) {
            set.anon_uid = old.anon_uid;
            set.anon_gid = old.anon_gid;
        }
    }
    if (set.anon_uid != MAP_NOBODY || set.anon_gid != MAP_NOBODY)
        set.flags |= META_EXPORT_ANON;
    apply_export_set(s, &(struct meta_command){.export_set = set}, r);
}

static bool export_find(struct meta_state *s, const char *volume, const struct map_network *network,
                        struct map_export *out, struct meta_result *r)
{
    struct map_volume v;
    char text[MAP_NETWORK_STR];

    if (!volume_find(s, volume, &v, r))
        return false;
    if (state_export_find(s, v.id, network, out))
        return true;
    map_network_format(network, text, sizeof(text));
    meta_refuse(r, -ENOENT, REASON_EXPORT_MISSING, "volume %.64s is not exported to %s", volume,
                text);
    return false;
}

void apply_export_hold(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_export_hold *hold = &c->export_hold;
    struct map_network network = {.bits = (uint8_t)hold->bits};
    struct map_export e;

    memcpy(network.ip, hold->ip, sizeof(network.ip));
    if (!export_find(s, hold->volume, &network, &e, r))
        return;
    str_copy(e.holders, sizeof(e.holders), hold->holders);
    state_export_put(s, &e);
    r->id = e.id;
}

void apply_export_remove(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_export e;

    if (!export_find(s, c->export_remove.volume, &c->export_remove.network, &e, r))
        return;
    apply_revocation_note_export(s, &e, true);
    state_export_delete(s, e.id);
    r->id = e.id;
}
