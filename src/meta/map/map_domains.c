/*
 * Compares and counts failure domains. A *failure domain* is a group of OSDs that may fail
 * together, such as a host or a rack. It should hold at most per_domain replicas or shards of a PG,
 * and those on different nodes.
 *
 * So a domain offers a pool one *place* for each of its nodes, up to per_domain, and min_size and
 * redundancy are counted in places. With per_domain 1, a place is a domain.
 */

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/map/map.h"

/* How much of a location counts: the whole, or its first parts. */
static size_t part_len(const char *location, uint32_t domain)
{
    size_t len = 0;

    if (domain < MAP_DOMAIN_PARTS)
        return strlen(location);
    for (uint32_t parts = domain - MAP_DOMAIN_PARTS + 1; location[len] != '\0'; len++) {
        if (location[len] == '/' && --parts == 0)
            break;
    }
    return len;
}

static int compare_parts(const char *a, const char *b, uint32_t domain)
{
    size_t a_len = part_len(a, domain), b_len = part_len(b, domain);
    int order = memcmp(a, b, a_len < b_len ? a_len : b_len);

    return order != 0 ? order : (a_len > b_len) - (a_len < b_len);
}

bool map_domain_is_same(const char *location, const char *other, uint32_t domain)
{
    return compare_parts(location, other, domain) == 0;
}

static const struct map_node *node_of(const struct map *m, uint32_t osd)
{
    const struct map_osd *o = map_osd(m, osd);

    return o != NULL ? map_node(m, o->node) : NULL;
}

static bool are_one_domain(const struct map_pool *pool, const struct map_node *here,
                           const struct map_node *there)
{
    return pool != NULL && pool->domain != MAP_DOMAIN_OSD && here != NULL && there != NULL &&
           map_domain_is_same(here->location, there->location, pool->domain);
}

bool map_are_neighbours(const struct map *m, const struct map_pool *pool, uint32_t osd,
                        uint32_t other)
{
    return are_one_domain(pool, node_of(m, osd), node_of(m, other));
}

/* The node of each place that some OSDs fill. */
struct places {
    uint32_t count;
    const struct map_node *nodes[2 * META_MEMBERS_MAX]; /* members and targets */
};

static bool has_place_for(const struct places *p, const struct map_pool *pool,
                          const struct map_node *node)
{
    uint32_t in_domain = 0;

    for (uint32_t i = 0; i < p->count; i++) {
        if (are_one_domain(pool, node, p->nodes[i]) &&
            (p->nodes[i] == node || ++in_domain == map_pool_per_domain(pool)))
            return false;
    }
    return true;
}

static void fill_place(struct places *p, const struct map_pool *pool, const struct map_node *node)
{
    check(p->count < COUNT_OF(p->nodes));
    if (has_place_for(p, pool, node))
        p->nodes[p->count++] = node;
}

uint32_t map_count_places(const struct map *m, const struct map_pool *pool, const uint32_t *osds,
                          uint32_t count)
{
    struct places p = {0};

    for (uint32_t i = 0; i < count; i++)
        fill_place(&p, pool, node_of(m, osds[i]));
    return p.count;
}

bool map_adds_place(const struct map *m, const struct map_pool *pool, const uint32_t *osds,
                    uint32_t count, uint32_t osd)
{
    struct places p = {0};

    for (uint32_t i = 0; i < count; i++) {
        if (osds[i] != osd)
            fill_place(&p, pool, node_of(m, osds[i]));
    }
    return has_place_for(&p, pool, node_of(m, osd));
}

bool map_pg_are_rivals(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                       uint32_t member, uint32_t osd)
{
    const struct map_node *node = node_of(m, osd);
    struct places on_other_nodes = {0};

    if (!map_are_neighbours(m, pool, member, osd))
        return false;
    for (uint32_t i = 0; i < g->set_count; i++) {
        if (node_of(m, g->set[i]) != node)
            fill_place(&on_other_nodes, pool, node_of(m, g->set[i]));
    }
    return node_of(m, member) == node || !has_place_for(&on_other_nodes, pool, node);
}

/* An S that fills fewer places already, because its pool was given wider domains, need not fill more. */
bool map_are_enough(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                    const uint32_t *osds, uint32_t count)
{
    if (count < pool->min_size)
        return false;
    const uint32_t places = map_count_places(m, pool, osds, count);
    return places >= pool->min_size || places >= map_count_places(m, pool, g->set, g->set_count);
}

struct by_location {
    const struct map_node *nodes;
    uint32_t domain;
};

/* Compares two indexes of nodes[]. */
static int compare_locations(const void *a, const void *b, void *arg)
{
    const struct by_location *by = arg;
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    int order = compare_parts(by->nodes[x].location, by->nodes[y].location, by->domain);

    return order != 0 ? order : (x > y) - (x < y);
}

uint32_t *map_locations(const struct map *m, uint32_t domain)
{
    struct by_location by = {m->nodes, domain};
    uint32_t *sorted = mem_zalloc((m->nodes_count + 1) * sizeof(*sorted));
    uint32_t *numbers = mem_zalloc((m->nodes_count + 1) * sizeof(*numbers));
    uint32_t first = 0;

    for (uint32_t i = 0; i < m->nodes_count; i++)
        sorted[i] = i;
    qsort_r(sorted, m->nodes_count, sizeof(*sorted), compare_locations, &by);
    for (uint32_t i = 0; i < m->nodes_count; i++) {
        if (i == 0 || !map_domain_is_same(m->nodes[sorted[i]].location,
                                          m->nodes[sorted[i - 1]].location, domain))
            first = sorted[i];
        numbers[sorted[i]] = first;
    }
    free(sorted);
    return numbers;
}

struct map_spread map_measure_spread(const struct map *m, const struct map_pool *pool,
                                     const bool *is_chosen)
{
    uint32_t *locations = map_locations(m, pool->domain);
    uint32_t *nodes_in_domain = mem_zalloc((m->nodes_count + 1) * sizeof(*nodes_in_domain));
    bool *is_counted = mem_zalloc(m->nodes_count + 1);
    struct map_spread spread = {0};

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_node *n = is_chosen[i] ? map_node(m, m->osds[i].node) : NULL;
        if (n == NULL || is_counted[n - m->nodes])
            continue;
        uint32_t nodes = 1;
        if (pool->domain != MAP_DOMAIN_OSD) {
            is_counted[n - m->nodes] = true;
            nodes = ++nodes_in_domain[locations[n - m->nodes]];
        }
        spread.domains += nodes == 1;
        if (nodes > map_pool_per_domain(pool))
            continue;
        spread.places++;
        spread.largest = nodes > spread.largest ? nodes : spread.largest;
    }
    free(is_counted);
    free(nodes_in_domain);
    free(locations);
    return spread;
}
