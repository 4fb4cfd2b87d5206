/* Decides whether data would for now be less safe in the new pool of a conversion than in the old
 * one. */

#include "transfer/pool_convert.h"

#include "meta/map/map_coverage.h"

/* The redundancy of a pool's weakest PGs. */
struct safety {
    uint32_t spares; /* places (meta/map/map_domains.c) that may be lost */
    bool is_whole;   /* no member is missing, so waiting would gain nothing */
};

static struct safety safety_of(const struct map *m, const struct map_pool *pool)
{
    uint32_t least = pool->replicas;
    bool is_whole = true;

    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        if (g->id >> 32 != pool->id)
            continue;
        const struct map_coverage c = map_coverage(m, pool, g);
        least = c.places < least ? c.places : least;
        is_whole = is_whole && c.down + c.vacant + c.arriving + c.awaited == 0;
    }
    return (struct safety){least > map_pool_parts(pool) ? least - map_pool_parts(pool) : 0,
                           is_whole};
}

bool convert_is_unsafe_between(const struct map *m, uint32_t from_id, uint32_t to_id)
{
    const struct map_pool *from = map_pool(m, from_id), *to = map_pool(m, to_id);

    if (from == NULL || to == NULL)
        return false;
    const struct safety there = safety_of(m, to);
    return !there.is_whole && there.spares < to->replicas - map_pool_parts(to) &&
           (there.spares == 0 || there.spares < safety_of(m, from).spares);
}

bool convert_is_unsafe(const struct map *m, uint32_t pool)
{
    const struct map_pool *from = map_pool(m, pool);

    return from != NULL && convert_is_unsafe_between(m, pool, from->converts_to);
}
