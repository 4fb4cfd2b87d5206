#include "meta/apply/apply_sites.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

/* Reads every PG of the pool, so the result serves the rest of the command. Its changes all come from
 * one OSD, and cannot turn the preference against that OSD's site. */
static void load_sites(struct meta_state *s, const struct map_pool *pool, struct apply_sites *out)
{
    struct map_node *nodes = mem_zalloc(((size_t)s->cluster.node_last + 1) * sizeof(*nodes));
    struct map map = {.nodes = nodes};
    struct map_osd *osds = state_osds(s, &map.osds_count);
    struct state_node n;
    struct map_pg g;

    map.osds = osds;
    for (uint32_t id = 1; id <= s->cluster.node_last; id++) {
        if (state_node_get(s, id, &n))
            nodes[map.nodes_count++] = n.map;
    }
    sites_deinit(&out->sites);
    out->has_sites = sites_init(&out->sites, &map, pool);
    for (uint32_t i = 0; out->has_sites && i < pool->pg_count; i++) {
        if (state_pg_get(s, (uint64_t)pool->id << 32 | i, &g))
            sites_count_pg(&out->sites, &g);
    }
    free(osds);
    free(nodes);
}

static bool drops_member(const struct map_pg *g, const struct meta_pg_change *c)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < c->set_count; i++)
        kept += map_pg_has(g, c->set[i]);
    return kept < g->set_count;
}

uint32_t apply_sites_successor(struct meta_state *s, struct apply_sites *cache,
                               const struct map_pg *g, const struct meta_pg_change *c)
{
    struct map_pool pool;

    if ((c->kind != META_PG_SHRINK && c->kind != META_PG_ACTIVATE) || !drops_member(g, c))
        return 0;
    const bool found = state_pool_get(s, (uint32_t)(g->id >> 32), &pool);
    check(found);
    if (!sites_are_possible(&pool))
        return 0;
    if (cache->sites.pool != pool.id)
        load_sites(s, &pool, cache);
    return cache->has_sites ? sites_successor(&cache->sites, g, c->set, c->set_count) : 0;
}
