#include "meta/leader/stand_in.h"

#include "base/prng.h"
#include "meta/map/map_coverage.h"

static bool is_up(const struct map *map, uint32_t osd)
{
    const struct map_osd *o = map_osd(map, osd);

    return o != NULL && o->up && !o->failed;
}

static bool is_drained(const struct map *map, const struct map_osd *o)
{
    const struct map_node *n = map_node(map, o->node);

    return n == NULL || map_osd_share(o, n) == 0;
}

bool stand_in_may_be_needed(const struct map *map)
{
    bool has_down = false, has_drained = false;

    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        has_down |= !o->up;
        has_drained |= o->up && is_drained(map, o);
    }
    return has_down && has_drained;
}

static bool is_target(const struct meta_pg_target *t, uint32_t osd)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->osds[i] == osd)
            return true;
    }
    return false;
}

/* A neighbour of `drained`, the same at each call. 0: there is none, or the targets fill its domain. */
static uint32_t choose(const struct map *map, const struct map_pool *pool,
                       const struct meta_pg_target *t, uint32_t drained)
{
    uint32_t best = 0;

    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        if (map_are_neighbours(map, pool, o->id, drained) && is_up(map, o->id) &&
            !is_drained(map, o) && map_pool_takes(pool, o) && !is_target(t, o->id) &&
            map_adds_place(map, pool, t->osds, t->count, o->id) &&
            (best == 0 || mix64(t->pg ^ mix64(o->id)) < mix64(t->pg ^ mix64(best))))
            best = o->id;
    }
    return best;
}

void stand_in_apply(const struct map *map, const struct map_pg *g, struct meta_pg_target *t)
{
    const struct map_pool *pool = map_pool(map, (uint32_t)(g->id >> 32));
    uint32_t *awaited = NULL, up = 0, stand_in = 0;

    for (uint32_t i = 0; i < t->count; i++) {
        if (is_up(map, t->osds[i]))
            up++;
        else if (!map_pg_has(g, t->osds[i]))
            awaited = &t->osds[i];
    }
    if (awaited == NULL || pool == NULL || up >= map_coverage(map, pool, g).places)
        return;
    for (uint32_t i = 0; i < g->set_count && stand_in == 0; i++) {
        if (is_up(map, g->set[i]) && is_drained(map, map_osd(map, g->set[i])))
            stand_in = choose(map, pool, t, g->set[i]);
    }
    if (stand_in != 0)
        *awaited = stand_in;
}
