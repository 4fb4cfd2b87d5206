/* Whether data would be less safe in the pool that they move to, for now. */

#include "transfer/pool_convert.h"

#include "admin/health/status.h"

/* Of the weakest PGs of a pool. */
struct safety {
    uint32_t spares; /* failure domains that may be lost */
    bool is_whole;   /* no member is missing, so waiting would gain nothing */
};

static bool pg_is_where_it_is_wanted(const struct map_pg *g)
{
    uint32_t found = 0;

    for (uint32_t t = 0; t < g->target_count; t++) {
        for (uint32_t i = 0; i < g->set_count; i++)
            found += g->set[i] == g->target[t];
    }
    return found == g->target_count;
}

static struct safety safety_of(const struct map *m, const struct map_pool *pool)
{
    uint32_t least = pool->replicas;
    bool is_whole = true;

    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        uint32_t up[META_MEMBERS_MAX], count = 0;
        if (g->id >> 32 != pool->id)
            continue;
        for (uint32_t i = 0; i < g->set_count; i++) {
            if (status_osd_is_up(map_osd(m, g->set[i])))
                up[count++] = g->set[i];
        }
        const uint32_t domains = map_count_domains(m, pool, up, count);
        least = domains < least ? domains : least;
        is_whole = is_whole && count == g->set_count && count >= pool->replicas &&
                   pg_is_where_it_is_wanted(g);
    }
    return (struct safety){least > map_pool_parts(pool) ? least - map_pool_parts(pool) : 0,
                           is_whole};
}

bool convert_is_unsafe(const struct map *m, uint32_t pool)
{
    const struct map_pool *from = map_pool(m, pool);
    const struct map_pool *to = from != NULL ? map_pool(m, from->converts_to) : NULL;

    if (to == NULL)
        return false;
    const struct safety there = safety_of(m, to);
    return !there.is_whole && there.spares < to->replicas - map_pool_parts(to) &&
           (there.spares == 0 || there.spares < safety_of(m, from).spares);
}
