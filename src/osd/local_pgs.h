/* Maintains `osd.ours`, the PGs that concern this OSD (local_pgs.c). */

#ifndef OSD_LOCAL_PGS_H
#define OSD_LOCAL_PGS_H

#include "meta/map/map.h"

struct osd;
struct osd_pg;

/* Shows the new map to the PGs. `before`: the map that all of them have seen last, or NULL. */
void osd_see_rows(struct osd *o, const struct map *before);
void osd_ours_note(struct osd_pg *pg); /* the PG may have begun to concern us */
void osd_ours_prune(struct osd *o);

#endif /* OSD_LOCAL_PGS_H */
