/* Tells a client which objects of an image are empty (holes.c). */

#ifndef OSD_HOLES_H
#define OSD_HOLES_H

#include "net/rpc.h"

struct osd;

void osd_holes_handle(struct osd *o, struct rpc_request *req);

#endif /* OSD_HOLES_H */
