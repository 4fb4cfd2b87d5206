#include "osd/pg.h"

/*
 * Whether some OSDs are enough for a PG to go on with (R5, R6). min_size counts failure domains: while
 * a copy moves between two disks of a host, both are in S, and both are gone with that host.
 */

static const char *location_of(const struct map *m, uint32_t osd)
{
    const struct map_osd *o = map_osd(m, osd);
    const struct map_node *n = o != NULL ? map_node(m, o->node) : NULL;

    return n != NULL ? n->location : NULL;
}

bool osd_pg_are_neighbours(const struct osd_pg *pg, uint32_t osd, uint32_t other)
{
    const struct map *m = pg->osd->map;
    const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
    const char *here = location_of(m, osd), *there = location_of(m, other);

    return pool != NULL && pool->domain != MAP_DOMAIN_OSD && here != NULL && there != NULL &&
           map_domain_is_same(here, there, pool->domain);
}

static uint32_t count_domains(const struct osd_pg *pg, const uint32_t *osds, uint32_t count)
{
    uint32_t domains = 0;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t k = 0;
        while (k < i && !osd_pg_are_neighbours(pg, osds[i], osds[k]))
            k++;
        domains += k == i;
    }
    return domains;
}

/* An S that spans fewer domains already, because its pool was given wider ones, need not span more. */
bool osd_pg_are_enough(const struct osd_pg *pg, const struct osd_group *g)
{
    if (g->count < pg->min_size)
        return false;
    const uint32_t domains = count_domains(pg, g->osds, g->count);
    const bool are_spread =
        domains >= pg->min_size || domains >= count_domains(pg, pg->view.set, pg->view.set_count);
    MARK_IF(!are_spread, enough_copies_are_in_too_few_domains);
    return are_spread;
}

struct osd_group osd_pg_set_without(const struct osd_pg *pg, const uint32_t *out,
                                    uint32_t out_count)
{
    struct osd_group left = {0};

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        uint32_t k = 0;
        while (k < out_count && out[k] != pg->view.set[i])
            k++;
        if (k == out_count)
            osd_group_add(&left, pg->view.set[i]);
    }
    return left;
}
