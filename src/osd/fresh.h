/*
 * Holds back requests that may follow a pause until the read leases are *fresh*: until every
 * needed member has granted a lease that was requested after the request arrived (R7 in
 * docs/design/DESIGN.md).
 *
 * A lease is timed by our clock, which may stand still while a virtual machine is paused. After the
 * pause, a deposed primary would take its expired leases for live ones. Most clients have learned
 * of the new primary meanwhile, but not those that were paused with us, or get their map from our
 * node. They set WIRE_OSD_FRESH, and a fresh lease shows without any clock that no other primary was
 * active when their request arrived.
 *
 * The request waits before any check, so to the protocol the wait is a delay in the network.
 * Requests that wait together share one round of lease requests.
 */

#ifndef OSD_FRESH_H
#define OSD_FRESH_H

#include "base/pool.h"
#include "net/rpc.h"

struct osd;

struct osd_fresh {
    struct task task;
    struct pool pool;
    struct list waiting;                /* in order of arrival */
    const struct rpc_request *starting; /* has just ended its wait, and is being handled */
};

void osd_fresh_init(struct osd *o);
void osd_fresh_deinit(struct osd *o);

/* For a request with WIRE_OSD_FRESH. True: it is refused, or osd_handle() gets it again later. */
bool osd_fresh_takes(struct osd *o, struct rpc_request *req);
/* A lease was granted, or time has passed. */
void osd_fresh_wake(struct osd *o);
void osd_fresh_refuse(struct osd *o); /* all waiting requests, with -EAGAIN */

#endif /* OSD_FRESH_H */
