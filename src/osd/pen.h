/* Promises that an image's write lease, its *pen*, will not move for a short time (R15, pen.c). */

#ifndef OSD_PEN_H
#define OSD_PEN_H

#include "meta/map/map.h"
#include "net/rpc.h"

struct osd;
struct osd_pg;

enum { OSD_PROMISES_MAX = 256 };

struct osd_promise {
    uint64_t image, pen;
    uint64_t end_ns;
};

void osd_pen_handle(struct osd *o, struct rpc_request *req);
bool osd_pen_promise(struct osd *o, const struct map_image *image); /* false: we cannot */
void osd_pen_see_reign(struct osd_pg *pg);                          /* when a reign begins */
/* For now, this PG must tell nobody that an epoch of the image is over. */
bool osd_pen_stays(const struct osd_pg *pg, const struct map_image *image);

#endif /* OSD_PEN_H */
