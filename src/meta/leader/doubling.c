#include "meta/leader/doubling.h"

#include <stdlib.h>

#include "base/pool.h"
#include "meta/map/map_coverage.h"

enum {
    PGS_MIN = 64,
    COPIES_MIN = 16, /* for each OSD */
    COPIES_MAX = 256,
};
static const uint64_t bytes_max = (uint64_t)256 << 30; /* of disk, for each copy */

static bool is_doubling(const struct map_pool *p)
{
    return p->pg_count < map_pool_turn(p);
}

uint32_t doubling_settled(const struct map_pool *p)
{
    return is_doubling(p) ? p->pg_turn / 2 : p->pg_count;
}

/* It serves, and all its copies are there. */
static bool is_whole(const struct map *map, const struct map_pool *p, uint32_t number)
{
    const struct map_pg *g = map_pg(map, (uint64_t)p->id << 32 | number);

    return g != NULL && map_pg_is_complete(map, p, g);
}

const struct map_pool *doubling_next(const struct map *map)
{
    for (uint32_t i = 0; i < map->pools_count; i++) {
        const struct map_pool *p = &map->pools[i];
        if (!is_doubling(p))
            continue;
        const uint32_t next = p->pg_count - p->pg_turn / 2;
        if (is_whole(map, p, next) &&
            (next == 0 || (is_whole(map, p, next - 1) && is_whole(map, p, p->pg_count - 1))))
            return p;
    }
    return NULL;
}

static bool gets_data(const struct map *map, const struct map_pool *p, const struct map_osd *o)
{
    const struct map_node *n = map_node(map, o->node);

    return !o->failed && !o->given_up && n != NULL && map_osd_share(o, n) > 0 &&
           map_pool_takes(p, o);
}

/* OSDs that get data of the pool, and what they hold together. */
static uint32_t count_osds(const struct map *map, const struct map_pool *p, uint64_t *bytes)
{
    uint32_t count = 0;

    *bytes = 0;
    for (uint32_t i = 0; i < map->osds_count; i++) {
        if (!gets_data(map, p, &map->osds[i]))
            continue;
        count++;
        *bytes += map->osds[i].size;
    }
    return count;
}

/* By OSD: how many copies of PGs it has, of all pools, if these are spread evenly. free() them. */
static double *count_loads(const struct map *map)
{
    double *loads = mem_zalloc((map->osds_count + 1) * sizeof(*loads));
    uint64_t bytes;

    for (const struct map_pool *p = map->pools; p < map->pools + map->pools_count; p++) {
        const uint32_t osds = count_osds(map, p, &bytes);
        for (uint32_t i = 0; i < map->osds_count; i++) {
            if (gets_data(map, p, &map->osds[i]))
                loads[i] += (double)p->pg_count * p->replicas / osds;
        }
    }
    return loads;
}

static bool has_too_few(const struct map *map, const struct map_pool *p, const double *loads)
{
    const uint64_t copies = (uint64_t)p->pg_count * p->replicas;
    uint64_t bytes;
    const uint64_t osds = count_osds(map, p, &bytes);
    double there = 0.5; /* it is rounded */

    if (copies >= osds * COPIES_MIN && bytes / copies <= bytes_max)
        return false;
    for (uint32_t i = 0; i < map->osds_count; i++)
        there += gets_data(map, p, &map->osds[i]) ? loads[i] : 0;
    return (uint64_t)there + copies <= osds * COPIES_MAX;
}

const struct map_pool *doubling_wanted(const struct map *map)
{
    const uint64_t most = map_config(map, SETTING_POOL_GROUPS_MAX);
    const struct map_pool *wanted = NULL;
    uint64_t promised = 0;

    for (uint32_t i = 0; i < map->pools_count; i++) {
        if (is_doubling(&map->pools[i]))
            return NULL;
        promised += map->pools[i].pg_count;
    }
    double *loads = count_loads(map);
    for (uint32_t i = 0; i < map->pools_count && wanted == NULL; i++) {
        const struct map_pool *p = &map->pools[i];
        if (p->pg_count >= PGS_MIN && 2ull * p->pg_count <= most &&
            promised + p->pg_count <= META_PGS_MAX && has_too_few(map, p, loads))
            wanted = p;
    }
    free(loads);
    return wanted;
}
