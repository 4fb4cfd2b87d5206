/* Decides whether some OSDs are enough to be a PG's in-sync set S (min_size.c). */

#ifndef OSD_MIN_SIZE_H
#define OSD_MIN_SIZE_H

#include "base/mutant.h"
#include "osd/group.h"
#include "osd/pg.h"

/* The PG was activated below min_size, because no disk had space for another member (R13). */
static inline bool osd_pg_is_read_only(const struct osd_pg *pg)
{
    return pg->view.set_count < pg->min_size && !MUTANT(min_size_ignored);
}

/* `out` may be NULL. */
struct osd_group osd_pg_set_without(const struct osd_pg *pg, const struct osd_group *out);
bool osd_pg_are_enough(const struct osd_pg *pg, const struct osd_group *g);
/* map_adds_place() and map_pg_are_rivals(), for this PG. */
bool osd_pg_adds_place(const struct osd_pg *pg, const struct osd_group *g, uint32_t osd);
bool osd_pg_are_rivals(const struct osd_pg *pg, uint32_t member, uint32_t osd);
/* S has no vacancy that this non-member would fill. */
bool osd_pg_can_spare(const struct osd_pg *pg, uint32_t osd);

#endif /* OSD_MIN_SIZE_H */
