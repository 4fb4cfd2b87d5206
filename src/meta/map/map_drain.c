#include "meta/map/map_drain.h"

#include "meta/level.h"

static bool osd_is_needed(const struct map *m, uint32_t osd)
{
    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        if (pool != NULL && map_pg_needs(g, pool, osd))
            return true;
    }
    return false;
}

bool map_node_is_empty(const struct map *m, const struct map_node *n)
{
    if (m->level < META_LEVEL_NEW_KEYS || n->has_lost_disk)
        return false;
    for (uint32_t i = 0; i < m->osds_count; i++) {
        if (m->osds[i].node == n->id && osd_is_needed(m, m->osds[i].id))
            return false;
    }
    return true;
}
