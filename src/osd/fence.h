/* Refuses requests from an image epoch that is over (R11, fence.c). */

#ifndef OSD_FENCE_H
#define OSD_FENCE_H

#include "net/rpc.h"
#include "net/wire_osd.h"

struct osd;
struct osd_pg;

/* 0; -EKEYREVOKED: the epoch is over; -EAGAIN: our map does not have it yet; -ENOENT. */
int osd_fence_check(const struct osd *o, const struct wire_osd_io *io);
/* The same for a request that was checked by the map of *revision, and has waited since. Also -EAGAIN
 * if it now needs a layer that is not in memory. */
int osd_fence_check_again(const struct osd_pg *pg, const struct rpc_request *req,
                          struct wire_osd_io *io, uint64_t *revision);
void osd_fence_handle(struct osd *o, struct rpc_request *req);

#endif /* OSD_FENCE_H */
