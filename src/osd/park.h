/*
 * Parks requests that have to wait for pages of the store's index.
 *
 * Such a request is parked before any check, and is dispatched once the index entries of its
 * objects are in memory (*resident*). To the protocol that is a delay in the network: epoch, fence,
 * lease and dedup records are all checked afterwards, and no activation has to wait for the
 * request. While a primary's write is parked, its members load the same object (prefetch.h).
 *
 * A query about many objects finds out which ones it needs as it goes. Its handler suspends it, and
 * later runs again from the top, with all its checks.
 */

#ifndef OSD_PARK_H
#define OSD_PARK_H

#include "net/rpc.h"
#include "osd/pin.h"

struct osd_parked {
    /* For its handler, which finds it in osd.resumed. */
    uint64_t arrival_ns;
    struct task task;     /* runs the handler again */
    struct osd_pins pins; /* … once these are loaded */
    bool is_suspended;    /* set in place of a reply */

    /* Private. */
    struct osd *osd;
    struct rpc_request *req;
    struct list link;
    struct osd_pin pin;
    struct store_id *wanted; /* by osd_parked_load() */
    uint32_t wanted_count, loads;
    uint64_t state_name;
    void *state;
};

void osd_parking_open(struct osd *o);
void osd_parking_close(struct osd *o); /* before the store */
void osd_parking_tick(struct osd *o, uint64_t now);
void osd_parking_refuse(struct osd *o); /* all of them, with -EAGAIN */

/* False: the objects that it names are resident and known, and the caller dispatches it. */
bool osd_park(struct osd *o, struct rpc_request *req);

/* Memory that lasts until the reply. When `name` changes, it is zeroed again, and `pins` are released. */
void *osd_parked_state(struct osd_parked *p, uint64_t name, size_t size);
/*
 * Pins these objects in order, a few at a time, and takes ownership of `ids`. If one is missing, the handler suspends the query.
 * It runs again when all are loaded, or at least the first if the disk is slow.
 */
void osd_parked_load(struct osd_parked *p, struct store_id *ids, uint32_t count);
/* The first of them that is not loaded. NULL: all are. */
const struct store_id *osd_parked_missing(const struct osd_parked *p);
/* A query should answer with what it has, before its client times out. */
bool osd_parked_is_overdue(const struct osd_parked *p);

#endif /* OSD_PARK_H */
