/*
 * Compares and counts failure domains. A *failure domain* is a group of OSDs that may fail
 * together, such as a host or a rack, and should hold at most one replica or shard of a PG.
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

static const char *location_of(const struct map *m, uint32_t osd)
{
    const struct map_osd *o = map_osd(m, osd);
    const struct map_node *n = o != NULL ? map_node(m, o->node) : NULL;

    return n != NULL ? n->location : NULL;
}

static bool are_one_domain(const struct map_pool *pool, const char *here, const char *there)
{
    return pool != NULL && pool->domain != MAP_DOMAIN_OSD && here != NULL && there != NULL &&
           map_domain_is_same(here, there, pool->domain);
}

bool map_are_neighbours(const struct map *m, const struct map_pool *pool, uint32_t osd,
                        uint32_t other)
{
    return are_one_domain(pool, location_of(m, osd), location_of(m, other));
}

uint32_t map_count_domains(const struct map *m, const struct map_pool *pool, const uint32_t *osds,
                           uint32_t count)
{
    const char *seen[2 * META_MEMBERS_MAX]; /* members and targets */
    uint32_t domains = 0;

    check(count <= COUNT_OF(seen));
    for (uint32_t i = 0; i < count; i++) {
        const char *location = location_of(m, osds[i]);
        uint32_t k = 0;
        while (k < domains && !are_one_domain(pool, location, seen[k]))
            k++;
        if (k == domains)
            seen[domains++] = location;
    }
    return domains;
}

/* An S that spans fewer domains already, because its pool was given wider ones, need not span more. */
bool map_are_enough(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                    const uint32_t *osds, uint32_t count)
{
    if (count < pool->min_size)
        return false;
    const uint32_t domains = map_count_domains(m, pool, osds, count);
    return domains >= pool->min_size || domains >= map_count_domains(m, pool, g->set, g->set_count);
}

struct by_location {
    const struct map_node *nodes;
    uint32_t domain;
};

/* Of places in nodes[]. */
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
