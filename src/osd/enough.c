#include "osd/pg.h"

/*
 * Whether some OSDs are enough for a PG to go on with (R5, R6). min_size counts failure domains: while
 * a copy moves between two disks of a host, both are in S, and both are gone with that host.
 */

static const struct map_pool *pool_of(const struct osd_pg *pg)
{
    return map_pool(pg->osd->map, (uint32_t)(pg->id >> 32));
}

bool osd_pg_are_neighbours(const struct osd_pg *pg, uint32_t osd, uint32_t other)
{
    return map_are_neighbours(pg->osd->map, pool_of(pg), osd, other);
}

static uint32_t count_domains(const struct osd_pg *pg, const uint32_t *osds, uint32_t count)
{
    return map_count_domains(pg->osd->map, pool_of(pg), osds, count);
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

struct osd_group osd_pg_set_without(const struct osd_pg *pg, const struct osd_group *out)
{
    struct osd_group left = {0};

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        if (out == NULL || !osd_group_has(out, pg->view.set[i]))
            osd_group_add(&left, pg->view.set[i]);
    }
    return left;
}
