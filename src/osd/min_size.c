#include "osd/min_size.h"

#include "base/mark.h"
#include "meta/map/map_coverage.h"
#include "osd/group.h"
#include "osd/internal.h"
#include "osd/pg.h"

/*
 * Decides whether a set of OSDs is enough for a PG to keep serving (R5 and R6 in
 * docs/design/DESIGN.md). min_size counts places (meta/map/map_domains.c), not OSDs: while a replica
 * moves between two disks of a host, both are in the in-sync set, and both fail with that host.
 */

static const struct map_pool *pool_of(const struct osd_pg *pg)
{
    return map_pool(pg->osd->map, (uint32_t)(pg->id >> 32));
}

bool osd_pg_adds_place(const struct osd_pg *pg, const struct osd_group *g, uint32_t osd)
{
    return map_adds_place(pg->osd->map, pool_of(pg), g->osds, g->count, osd);
}

bool osd_pg_are_rivals(const struct osd_pg *pg, uint32_t member, uint32_t osd)
{
    return map_pg_are_rivals(pg->osd->map, pool_of(pg), &pg->view, member, osd);
}

bool osd_pg_can_spare(const struct osd_pg *pg, uint32_t osd)
{
    return pg->coverage.vacant == 0 || map_pg_supersedes(pg->osd->map, pool_of(pg), &pg->view, osd);
}

bool osd_pg_are_enough(const struct osd_pg *pg, const struct osd_group *g)
{
    const struct map_pool *pool = pool_of(pg);

    if (g->count < pg->min_size)
        return false;
    const bool are_spread =
        pool == NULL || map_are_enough(pg->osd->map, pool, &pg->view, g->osds, g->count);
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
