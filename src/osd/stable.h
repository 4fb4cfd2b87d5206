/* Logs each PG's stable version W, and trims only the tombstones that the logged W covers (stable.c). */

#ifndef OSD_STABLE_H
#define OSD_STABLE_H

#include "osd/internal.h"
#include "osd/pg.h"
#include "store/store.h"

void osd_stable_load(struct osd_pg *pg);
void osd_stable_forget(struct osd_pg *pg);
void osd_stable_step(struct osd *o, uint64_t now); /* with each renewal of the leases */

static inline void osd_pg_trim(struct osd_pg *pg, uint64_t floor)
{
    store_trim(pg->osd->store, pg->id, floor < pg->trim_limit ? floor : pg->trim_limit);
}

#endif /* OSD_STABLE_H */
