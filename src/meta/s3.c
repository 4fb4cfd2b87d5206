#include "meta/s3.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "meta/internal.h"

enum { DEADLINE_MS = 5000, RETRY_MS = 1000 };

static const char all_nodes[] = "all";

static const char *value_of(const struct map *m, const char *name)
{
    const struct map_setting *row = map_setting(m, name);

    return row != NULL ? row->value : "";
}

void s3_master_get(const struct map *m, const struct keys *keys, struct s3_master *out)
{
    struct master_key master;

    *out = (struct s3_master){0};
    master_key_get(m, keys, S3_MASTER_SETTING, &master);
    if (!master.is_known)
        return;
    memcpy(out->key, master.bytes, sizeof(master.bytes));
    out->is_known = true;
    out->is_everywhere = strcmp(value_of(m, S3_HOLDERS_SETTING), all_nodes) == 0;
}

int64_t s3_guarded_ms(const struct map *m)
{
    return strtoll(value_of(m, S3_GUARD_SETTING), NULL, 10);
}

/* ---- Shards ---- */

static uint32_t pool_of(const struct map *m, const struct map_volume *v)
{
    const struct map_image *image = v != NULL ? map_image(m, v->image) : NULL;

    return image != NULL ? image->pool : 0;
}

void s3_volumes_of(const struct map *m, uint32_t pool, struct s3_volumes *out)
{
    *out = (struct s3_volumes){0};
    for (uint32_t i = 0; i < m->volumes_count && out->count < COUNT_OF(out->ids); i++) {
        if (m->volumes[i].kind == MAP_VOLUME_BUCKETS &&
            (pool == 0 || pool == pool_of(m, &m->volumes[i]))) {
            out->pools[out->count] = pool_of(m, &m->volumes[i]);
            out->ids[out->count++] = m->volumes[i].id;
        }
    }
}

/* The n-th of the shards that the setting asks for. */
static const struct map_volume *numbered_shard(const struct map *m, uint64_t n,
                                               char name[META_NAME_MAX])
{
    snprintf(name, META_NAME_MAX, "%.100s/%u", map_volume_of_buckets(m)->name, (unsigned)n);
    return map_volume_by_name(m, name);
}

void s3_volumes_for_new(const struct map *m, struct s3_volumes *out)
{
    char name[META_NAME_MAX];

    *out = (struct s3_volumes){0};
    for (uint64_t n = 1; n <= map_config(m, SETTING_S3_SHARDS) && map_volume_of_buckets(m) != NULL;
         n++) {
        const struct map_volume *v = numbered_shard(m, n, name);
        if (v != NULL && v->kind == MAP_VOLUME_BUCKETS)
            out->ids[out->count++] = v->id;
    }
}

uint32_t s3_volumes_pick(const struct s3_volumes *among, const void *name, size_t len)
{
    return among->count > 0 ? among->ids[crc32c(0, name, len) % among->count] : 0;
}

bool s3_volumes_have(const struct s3_volumes *list, uint64_t id)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->ids[i] == id)
            return true;
    }
    return false;
}

/* ---- What each node does about them ---- */

static void on_done(struct meta_call *call)
{
    struct meta_duty *d = container_of(call, struct meta_duty, call);

    d->busy = false;
    d->revision = call->result.code == 0 ? call->result.revision : 0;
    d->not_before_ns = call->result.code == 0 ? 0 : loop_now(call->loop) + RETRY_MS * NS_PER_MS;
    loop_wake(call->loop, &d->meta->tick);
}

static void submit(struct meta *m, const struct meta_command *command)
{
    m->s3 = (struct meta_duty){.meta = m, .busy = true};
    m->s3.call = (struct meta_call){
        .loop = m->config.loop,
        .command = *command,
        .deadline_ns = loop_now(m->config.loop) + DEADLINE_MS * NS_PER_MS,
        .done = on_done,
    };
    calls_start(&m->calls, &m->s3.call, false);
}

/* Unless it has changed since this map. */
static void replace(struct meta *m, const struct map *map, const char *name, const char *value)
{
    const char *was = value_of(map, name);

    submit(m, &(struct meta_command){
                  .kind = META_SETTING_SET,
                  .setting_set = {
                      .name = name, .value = value, .was = was, .is_new = was[0] == '\0'}});
}

static void add_shard(struct meta *m, const struct map *map)
{
    char name[META_NAME_MAX];
    struct s3_volumes all;

    s3_volumes_of(map, 0, &all);
    if (all.count == 0 || all.count == MAP_BUCKET_VOLUMES_MAX)
        return;
    for (uint64_t n = 1; n <= map_config(map, SETTING_S3_SHARDS) && !m->s3.busy; n++) {
        if (numbered_shard(map, n, name) == NULL)
            submit(m, &(struct meta_command){
                          .kind = META_VOLUME_CREATE,
                          .volume_create = {.name = name,
                                            .kind = MAP_VOLUME_BUCKETS,
                                            .pool = pool_of(map, map_volume_of_buckets(map))}});
    }
}

/* Creates the key, or seals it again after the cluster's secret was replaced. */
static void seal_master(struct meta *m, const struct map *map)
{
    const char *was = value_of(map, S3_MASTER_SETTING);
    char sealed[SEAL_TEXT];

    if (was[0] == '\0')
        master_key_create(m->config.loop, &m->keys, S3_MASTER_SETTING, sealed);
    else if (!master_key_reseal(m->config.loop, &m->keys, S3_MASTER_SETTING, was, sealed))
        return;
    replace(m, map, S3_MASTER_SETTING, sealed);
}

static void confirm_master(struct meta *m, const struct map *map)
{
    const char *holders = value_of(map, S3_HOLDERS_SETTING);
    char number[16];
    uint32_t next = 0;

    if (strcmp(holders, all_nodes) == 0)
        return;
    while (next < map->nodes_count && map->nodes[next].id <= strtoul(holders, NULL, 10))
        next++;
    snprintf(number, sizeof(number), "%u", m->config.node);
    if (next < map->nodes_count ? map->nodes[next].id == m->config.node : meta_leading(m))
        replace(m, map, S3_HOLDERS_SETTING, next + 1 < map->nodes_count ? number : all_nodes);
}

void meta_s3_run(struct meta *m, uint64_t now)
{
    const struct map *map = meta_map(m);

    if (map == NULL || !meta_is_registered(m) || m->s3.busy || now < m->s3.not_before_ns ||
        map->revision < m->s3.revision)
        return;
    const bool has_master = map_setting(map, S3_MASTER_SETTING) != NULL;
    const int64_t guarded_ms = s3_guarded_ms(map);
    if (meta_leading(m) && guarded_ms != 0 && guarded_ms < meta_agreed_ms(&m->access, now))
        replace(m, map, S3_GUARD_SETTING, "");
    else if (meta_leading(m) && (has_master || map->s3_keys_count > 0))
        seal_master(m, map);
    if (has_master && !m->s3.busy)
        confirm_master(m, map);
    if (meta_leading(m) && map_config(map, SETTING_S3_SHARDS) > 0)
        add_shard(m, map);
}
