/* Read-modify-write of the blocks that a write covers only in part, its *edges* (edges.c). */

#ifndef OSD_EDGES_H
#define OSD_EDGES_H

#include <stdbool.h>

struct osd_write;

void osd_edges_start(struct osd_write *w);
/* True: both edges are in `merge`, unless `merge_result` says otherwise, and it may get its version. */
bool osd_edges_step(struct osd_write *w);
/* Makes it a write of whole blocks. */
void osd_edges_apply(struct osd_write *w);

#endif /* OSD_EDGES_H */
