/*
 * Turns the map into the planner's input: each pool's OSDs and rule, and where its PGs are (plan.h).
 *
 * The amount that a change is said to move includes moves that are under way, and assumes that the
 * pool's PGs are of equal size.
 */

#include "meta/leader/plan.h"

#include <stdlib.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/doubling.h"
#include "meta/leader/withhold.h"
#include "meta/map/map_coverage.h"

/* Its weight in any pool that takes it. */
static uint32_t weight_of(const struct map *map, uint32_t index, const bool *is_usable)
{
    const struct map_osd *o = &map->osds[index];
    const struct map_node *n = map_node(map, o->node);
    const bool works =
        is_usable != NULL ? is_usable[index] : !o->failed && !o->given_up && o->incarnation != 0;

    return works && n != NULL ? map_osd_share(o, n) : 0;
}

struct placement_osd *plan_osds(const struct map *map, const struct map_pool *pool,
                                const bool *is_usable)
{
    struct placement_osd *osds = mem_zalloc((map->osds_count + 1) * sizeof(*osds));
    uint32_t *locations = map_locations(map, pool->domain);

    for (uint32_t i = 0; i < map->osds_count; i++) {
        const struct map_osd *o = &map->osds[i];
        const struct map_node *n = map_node(map, o->node);
        const uint32_t location = n != NULL ? locations[n - map->nodes] : UINT32_MAX;

        osds[i] = (struct placement_osd){
            .id = o->id,
            .domain = pool->domain == MAP_DOMAIN_OSD ? i : location,
            .weight = map_pool_takes(pool, o) ? weight_of(map, i, is_usable) : 0,
            .host = o->node,
            .is_lead = map_osd_is_lead(pool, o, n)};
    }
    free(locations);
    return osds;
}

const struct map_pg *plan_rows(const struct map *map, const struct map_pool *pool, uint32_t *count)
{
    const struct map_pg *first = map_pg(map, (uint64_t)pool->id << 32);

    *count = 0;
    while (first != NULL && first + *count < map->pgs + map->pgs_count &&
           first[*count].id >> 32 == pool->id)
        ++*count;
    return first;
}

static bool has_data(const struct map *map, const struct map_pool *pool)
{
    for (uint32_t i = 0; i < map->images_count; i++) {
        if (map->images[i].pool == pool->id)
            return true;
    }
    return false;
}

/* Unasked, new teams must not compete with a rebuild, nor for space on disks that are nearly full. */
static enum placement_regroup when_to_regroup(const struct map *map, const struct map_pool *pool,
                                              const struct map_pg *rows, uint32_t count)
{
    if (pool->regroups || !has_data(map, pool))
        return PLACEMENT_REGROUP_NOW;
    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        if (o->withheld != 0 && map_pool_takes(pool, o))
            return PLACEMENT_REGROUP_NEVER;
    }
    for (const struct map_pg *g = rows; g < rows + count; g++) {
        const struct map_coverage c = map_coverage(map, pool, g);
        if (c.down > 0 || c.vacant > 0)
            return PLACEMENT_REGROUP_NEVER;
    }
    return PLACEMENT_REGROUP_IF_NEEDED;
}

struct placement_rule plan_rule(const struct map *map, const struct map_pool *pool)
{
    uint32_t count;
    const struct map_pg *rows = plan_rows(map, pool, &count);
    struct placement_rule rule = placement_rule_of(pool);

    if (pool->teams != MAP_TEAMS_OFF)
        rule.regroup = when_to_regroup(map, pool, rows, count);
    return rule;
}

static void spare_full_disks(const struct map *map, struct placement_osd *osds,
                             const struct placement_rule *rule)
{
    uint16_t *steps = mem_zalloc((map->osds_count + 1) * sizeof(*steps));

    for (uint32_t i = 0; i < map->osds_count; i++)
        steps[i] = map->osds[i].withheld;
    withhold_weights(osds, steps, map->osds_count, rule);
    free(steps);
}

struct placement_pg *plan_targets(const struct map *map, const struct map_pool *pool,
                                  const bool *is_usable)
{
    uint32_t count;
    const struct map_pg *rows = plan_rows(map, pool, &count);
    struct placement_pg *pgs = mem_zalloc((count + 1) * sizeof(*pgs));
    struct placement_osd *osds = plan_osds(map, pool, is_usable);
    const struct placement_rule rule = plan_rule(map, pool);

    spare_full_disks(map, osds, &rule);
    placement_start(map, osds, rows, pgs, count, &rule);
    placement_run(osds, map->osds_count, pgs, count, &rule);
    free(osds);
    return pgs;
}

uint32_t plan_count_moves(const struct map *map, const struct map_pool *pool)
{
    uint32_t count, moves = 0;
    const struct map_pg *rows = plan_rows(map, pool, &count);
    struct placement_pg *plan = plan_targets(map, pool, NULL);

    for (uint32_t k = 0; k < count; k++) {
        for (uint8_t i = 0; i < plan[k].count; i++)
            moves += !map_pg_has(&rows[k], plan[k].osds[i]);
    }
    free(plan);
    return moves;
}

static uint64_t mix_text(uint64_t h, const char *text)
{
    for (; *text != '\0'; text++)
        h = mix64(h ^ (uint8_t)*text);
    return mix64(h);
}

uint64_t plan_signature(const struct map *map, const bool *is_usable)
{
    uint64_t h = mix64(map->osds_count);

    for (uint32_t i = 0; i < map->osds_count; i++) {
        const struct map_osd *o = &map->osds[i];
        h = mix64(h ^ ((uint64_t)o->id << 32 | o->node));
        h = mix64(h ^ ((uint64_t)o->withheld << 32 | weight_of(map, i, is_usable)));
        h = mix_text(mix_text(h, o->class), o->tags);
    }
    for (const struct map_node *n = map->nodes; n < map->nodes + map->nodes_count; n++)
        h = mix_text(mix_text(h, n->location), n->name);
    for (const struct map_pool *p = map->pools; p < map->pools + map->pools_count; p++) {
        h = mix64(h ^ p->id);
        h = mix64(h ^ ((uint64_t)p->replicas << 32 | doubling_settled(p)));
        h = mix64(h ^ ((uint64_t)p->domain << 24 | (uint64_t)p->per_domain << 16 |
                       (uint64_t)p->teams << 8 | p->regroups));
        h = mix_text(mix_text(mix_text(h, p->class), p->tags), p->lead);
    }
    return h;
}
