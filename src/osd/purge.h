/* Drops the objects of deleted images and layers, and of PGs that have moved away (purge.c). */

#ifndef OSD_PURGE_H
#define OSD_PURGE_H

#include "store/store.h"

struct osd;
struct osd_pg;

void osd_purge_open(struct osd *o);
void osd_purge_close(struct osd *o);
void osd_purge_step(struct osd *o);
void osd_want_purge(struct osd *o);
/* Call it when `w` is done. A PREPARE is not listed while it waits for space, so a purge may have missed it. */
void osd_purge_see_write(struct osd_pg *pg, const struct store_write *w);

#endif /* OSD_PURGE_H */
