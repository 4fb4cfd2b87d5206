#include "meta/sites.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/pool.h"

bool sites_are_possible(const struct map_pool *pool)
{
    return pool->per_domain > 1 && pool->per_domain >= pool->min_size;
}

static uint32_t find_among(const struct sites *s, uint32_t count, const char *location)
{
    uint32_t i = 0;

    while (i < count && !map_domain_is_same(s->site[i].location, location, s->domain))
        i++;
    return i;
}

uint32_t sites_find(const struct sites *s, const char *location)
{
    return find_among(s, SITES, location);
}

/* False: the disks that may hold the pool's data are not in exactly two domains. */
static bool find_locations(struct sites *s, const struct map *map, const struct map_pool *pool)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < map->osds_count; i++) {
        const struct map_osd *o = &map->osds[i];
        const struct map_node *n = map_node(map, o->node);
        if (n == NULL || map_osd_share(o, n) == 0 || !map_pool_takes(pool, o))
            continue;
        const uint32_t site = find_among(s, count, n->location);
        if (site == SITES)
            return false;
        if (site == count)
            memcpy(s->site[count++].location, n->location, sizeof(n->location));
        s->site[site].lead_osds += map_osd_is_lead(pool, o, n);
    }
    return count == SITES;
}

bool sites_init(struct sites *s, const struct map *map, const struct map_pool *pool)
{
    *s = (struct sites){.pool = pool->id, .min_size = pool->min_size, .domain = pool->domain};
    if (!sites_are_possible(pool) || !find_locations(s, map, pool))
        return false;
    s->osds_size = map->osds[map->osds_count - 1].id + 1;
    s->osds = mem_zalloc(s->osds_size * sizeof(*s->osds));
    for (uint32_t id = 0; id < s->osds_size; id++)
        s->osds[id].site = SITE_NONE;
    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        const struct map_node *n = map_node(map, o->node);
        if (n != NULL && o->up && !o->failed)
            s->osds[o->id] = (struct sites_osd){n->id, sites_find(s, n->location)};
    }
    return true;
}

void sites_deinit(struct sites *s)
{
    free(s->osds);
    s->osds = NULL;
}

uint32_t sites_of_osd(const struct sites *s, uint32_t osd)
{
    return osd < s->osds_size ? s->osds[osd].site : SITE_NONE;
}

/* The nodes of a site on which some of these OSDs are up. */
static uint32_t count_nodes(const struct sites *s, uint32_t site, const uint32_t *osds,
                            uint32_t count)
{
    uint32_t nodes[2 * META_MEMBERS_MAX], found = 0;

    check(count <= COUNT_OF(nodes));
    for (uint32_t i = 0; i < count; i++) {
        if (sites_of_osd(s, osds[i]) != site)
            continue;
        uint32_t k = 0;
        while (k < found && nodes[k] != s->osds[osds[i]].node)
            k++;
        if (k == found)
            nodes[found++] = s->osds[osds[i]].node;
    }
    return found;
}

/* One member has every acknowledged write, and can bring targets up to date (R6e). */
static bool can_serve(const struct sites *s, uint32_t site, const struct map_pg *g)
{
    uint32_t osds[2 * META_MEMBERS_MAX];

    memcpy(osds, g->set, g->set_count * sizeof(osds[0]));
    memcpy(osds + g->set_count, g->target, g->target_count * sizeof(osds[0]));
    return count_nodes(s, site, g->set, g->set_count) > 0 &&
           count_nodes(s, site, osds, (uint32_t)g->set_count + g->target_count) >= s->min_size;
}

void sites_count_pg(struct sites *s, const struct map_pg *g)
{
    for (uint32_t site = 0; site < SITES; site++) {
        if (count_nodes(s, site, g->set, g->set_count) >= s->min_size)
            continue;
        if (can_serve(s, site, g))
            s->site[site].pgs_behind++;
        else
            s->site[site].pgs_unserved++;
    }
}

uint32_t sites_preferred(const struct sites *s)
{
    const struct site *a = &s->site[0], *b = &s->site[1];

    if (a->pgs_unserved != b->pgs_unserved && RULE(site_by_data))
        return a->pgs_unserved < b->pgs_unserved ? 0 : 1;
    if (a->pgs_behind != b->pgs_behind && RULE(site_by_data))
        return a->pgs_behind < b->pgs_behind ? 0 : 1;
    if (a->lead_osds != b->lead_osds)
        return a->lead_osds > b->lead_osds ? 0 : 1;
    return strcmp(a->location, b->location) < 0 ? 0 : 1;
}

/* Spreads PGs over the site's OSDs among these, and takes another one at each turn. 0: it has none. */
static uint32_t pick_member(const struct sites *s, uint32_t site, const struct map_pg *g,
                            const uint32_t *osds, uint32_t count)
{
    uint32_t members[META_MEMBERS_MAX], found = 0;

    for (uint32_t i = 0; i < count && found < COUNT_OF(members); i++) {
        if (sites_of_osd(s, osds[i]) == site && map_pg_has(g, osds[i]))
            members[found++] = osds[i];
    }
    return found == 0 ? 0 : members[((uint32_t)g->id + g->site_turns) % found];
}

/* Dropping a single member counts too: two such steps would leave the site, and the first one would
 * already shift the preference. */
uint32_t sites_successor(const struct sites *s, const struct map_pg *g, const uint32_t *set,
                         uint32_t count)
{
    const uint32_t site = sites_preferred(s);
    const uint32_t left = count_nodes(s, site, set, count);

    if (sites_of_osd(s, g->primary) == site || left >= s->min_size ||
        left >= count_nodes(s, site, g->set, g->set_count) || !can_serve(s, site, g) ||
        g->site_turns >= SITES_TURNS_MAX)
        return 0;
    const uint32_t reached = pick_member(s, site, g, set, count);
    return reached != 0 ? reached : pick_member(s, site, g, g->set, g->set_count);
}
