#include "meta/map/map_coverage.h"

#include "base/mutant.h"

static bool is_up(const struct map *m, uint32_t osd)
{
    const struct map_osd *o = map_osd(m, osd);

    return o != NULL && o->up && !o->failed;
}

static uint32_t shortfall(const struct map_pool *pool, uint32_t count)
{
    return count < pool->replicas ? pool->replicas - count : 0;
}

/* S fills as many places without this OSD as with it. */
static bool is_redundant(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                         uint32_t osd)
{
    return !map_adds_place(m, pool, g->set, g->set_count, osd);
}

static bool is_drained(const struct map *m, const struct map_pool *pool, uint32_t osd)
{
    const struct map_osd *o = map_osd(m, osd);
    const struct map_node *n = map_node(m, o->node);

    return n == NULL || map_osd_share(o, n) == 0 || !map_pool_takes(pool, o);
}

/* A target has dropped out, as opposed to one that has yet to receive the PG. */
static bool has_lost_target(const struct map *m, const struct map_pg *g)
{
    for (uint32_t i = 0; i < g->target_count; i++) {
        const struct map_osd *o = map_osd(m, g->target[i]);
        if (o != NULL && !is_up(m, o->id) &&
            (o->failed || o->given_up || map_pg_stale(g, o->id) != NULL))
            return true;
    }
    return false;
}

/* A shard is never surplus, since it alone fills its position: it leaves in exchange for another. */
static uint32_t find_surplus(const struct map *m, const struct map_pool *pool,
                             const struct map_pg *g, const struct map_coverage *c)
{
    uint32_t unwanted = 0, doubled = 0, drained = 0;

    if (pool->data_shards != 0 || c->down > 0 || c->up <= pool->min_size)
        return 0;
    for (uint32_t i = 0; i < g->set_count; i++) {
        if (map_pg_is_target(g, g->set[i]))
            continue;
        unwanted |= 1u << i;
        if (is_drained(m, pool, g->set[i]))
            drained |= 1u << i;
        if (is_redundant(m, pool, g, g->set[i]) || MUTANT(surplus_in_any_domain))
            doubled |= 1u << i;
    }
    if (c->places > pool->replicas)
        return unwanted;
    if (c->up == META_REPLICAS_MAX && c->arriving > 0) /* S cannot grow first */
        return doubled != 0 ? doubled : unwanted;
    if (c->up > pool->replicas)
        return doubled;
    /* A replica that adds no place still guards against a bad disk, as after the pool's domain was widened. It
     * goes only to end a drain, or a move that an outage would hold up. */
    if (c->arriving > 0 || doubled == 0)
        return 0;
    return has_lost_target(m, g) ? doubled : doubled & drained;
}

struct map_coverage map_coverage(const struct map *m, const struct map_pool *pool,
                                 const struct map_pg *g)
{
    struct map_coverage c = {.vacant = shortfall(pool, g->set_count)};
    uint32_t up[META_MEMBERS_MAX] = {0};

    for (uint32_t i = 0; i < g->set_count; i++) {
        if (is_up(m, g->set[i]))
            up[c.up++] = g->set[i];
    }
    for (uint32_t i = 0; i < g->target_count; i++) {
        if (map_pg_has(g, g->target[i]))
            continue;
        if (is_up(m, g->target[i]))
            c.arriving++;
        else
            c.awaited++;
    }
    c.down = g->set_count - c.up;
    c.places = map_count_places(m, pool, up, c.up);
    c.missing = shortfall(pool, c.places);
    c.surplus = find_surplus(m, pool, g, &c);
    return c;
}

bool map_pg_supersedes(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                       uint32_t osd)
{
    return pool != NULL && g->set_count >= pool->min_size &&
           map_pg_position(g, osd) == g->holders_count && is_redundant(m, pool, g, osd);
}

bool map_pg_is_complete(const struct map *m, const struct map_pool *pool, const struct map_pg *g)
{
    return shortfall(pool, g->set_count) == 0 && map_pg_is_served(m, g);
}
