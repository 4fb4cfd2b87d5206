/*
 * The messages between OSDs (endpoint NET_OSD/id, kinds 20 to 39). The frame's header carries the
 * PG, its epoch, the receiver's incarnation and the revision of the sender's map (R3).
 *
 * Each body has a struct, an encoder and a decoder in wire/, which share one statement of its
 * layout (wire/layout.h). Nothing else in the OSD knows an offset. A decoder refuses what is
 * malformed in itself; the handler refuses what does not fit the PG or the frame's data.
 *
 * S is a PG's in-sync set, and its OSDs are the members. W is the stable version, up to which all
 * members have every write. A candidate is a primary that is still in activation (peering).
 */

#ifndef OSD_WIRE_H
#define OSD_WIRE_H

#include "osd/wire/batch.h"
#include "osd/wire/client.h"
#include "osd/wire/copy.h"
#include "osd/wire/lease.h"
#include "osd/wire/list.h"
#include "osd/wire/scrub.h"
#include "osd/wire/shard.h"
#include "osd/wire/sums.h"
#include "osd/wire/write.h"

enum {
    WIRE_SUB_WRITE = 20,  /* wire/write.h */
    WIRE_LEASE = 21,      /* wire/lease.h */
    WIRE_RELEASE = 22,    /* wire/lease.h */
    WIRE_QUERY = 23,      /* wire/list.h */
    WIRE_LIST = 24,       /* wire/list.h */
    WIRE_FETCH = 25,      /* wire/copy.h */
    WIRE_PUSH = 26,       /* wire/copy.h */
    WIRE_COMPARE = 27,    /* wire/scrub.h */
    WIRE_SHARD_READ = 28, /* wire/shard.h */
    WIRE_SHARD_SUM = 29,  /* wire/shard.h */
    WIRE_RESERVE = 30,    /* wire/copy.h */
    WIRE_BATCH = 31,      /* wire/batch.h */
    WIRE_RESULTS = 32,    /* wire/batch.h */
    WIRE_HOLD = 35,       /* wire/scrub.h */
    WIRE_INHERIT = 36,    /* wire/list.h */
    WIRE_PREFETCH = 37,   /* wire/write.h */
    WIRE_SUMS = 38,       /* wire/sums.h */
};

#endif /* OSD_WIRE_H */
