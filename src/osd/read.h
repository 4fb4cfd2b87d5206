/* A client's read on its PG's primary, or a local read on any member (read.c). */

#ifndef OSD_READ_H
#define OSD_READ_H

#include "base/list.h"
#include "net/rpc.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/object.h"
#include "osd/pin.h"
#include "osd/wire.h"
#include "store/store.h"

struct osd;
struct osd_pg;

enum {
    OSD_READS_MAX = 512,
    OSD_NEAR_READS_MAX = 256, /* local reads with a buffer of osd.near_pool */
    OSD_NEAR_OVERDUE_MS =
        200, /* then a local read is refused, so that its client asks the primary */
};

struct osd_read {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct osd_use use;
    struct list link;        /* in pg.reads */
    struct rpc_request *req; /* NULL: it was given up, and only the device still has it */
    struct wire_osd_io io;
    uint64_t revision; /* of the map by which its image epoch was last checked */
    uint8_t *buf;
    bool owns_buf;         /* it is from osd.near_pool; otherwise it is the request's */
    struct osd_view *view; /* while rows of our shard are read (ec/rows.c) */
    bool begun, refused, done;
    int refuse_status;
    struct osd_charge charge;
    uint64_t started_ns;
    struct store_read sr;
    struct osd_pin pin; /* while it has a view */
    struct wire_rows_reply rows_reply;
    uint32_t crcs[STORE_BLOCKS_MAX];
    uint8_t body[4 * WIRE_OSD_PIECES_MAX];
};

void osd_read_handle(struct osd_pg *pg, struct rpc_request *req);
void osd_reads_reset(struct osd_pg *pg);
void osd_reads_tick(struct osd_pg *pg, uint64_t now);

#endif /* OSD_READ_H */
