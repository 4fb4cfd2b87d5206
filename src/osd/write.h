/*
 * A write on its PG's primary: a client's, or one that the OSD makes itself. write.c has its states.
 * A *leg* is the request, or sub-write, that takes it to one other member.
 */

#ifndef OSD_WRITE_H
#define OSD_WRITE_H

#include "base/list.h"
#include "net/rpc.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/ec/code.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/space.h"
#include "osd/wire.h"
#include "store/store.h"

struct osd;

enum {
    OSD_WRITES_MAX = 512,
    OSD_MERGES_MAX = 64,   /* of those, read-modify-writes */
    OSD_BUSY_WRITE_S = 10, /* for which a write waits for a member that makes progress */
};

struct osd_batch;
struct osd_stripe;

/* What a write waits for. */
enum osd_write_state {
    OSD_WRITE_QUEUED,      /* its turn at the object */
    OSD_WRITE_MERGING,     /* the rest of the blocks that it covers in part */
    OSD_WRITE_REPLICATING, /* our store, and every needed member */
    OSD_WRITE_LEAVING,     /* it is decided: whatever still holds its memory, and the toll */
};

struct osd_leg {
    struct osd_write *write;
    struct list link;        /* in osd_batches.queue, until it is sent */
    struct osd_batch *batch; /* that carries it in place of `call` */
    uint8_t part;            /* its index there */
    uint32_t osd;
    bool acked, in_flight, refused, is_full;
    bool has_ended; /* at least once, so its next call is a retry */
    bool is_owed;   /* it counts in osd_peer.acks_owed */
    /* Why the member has refused it. */
    bool lacks_rows;       /* to add a change of parity to */
    bool is_misplaced;     /* its shard is of another position */
    bool has_newer;        /* than the write's predecessor */
    bool has_newer_source; /* than an adoption names */
    bool is_unknown;       /* its index has lost the object */
    bool has_nothing;      /* although the predecessor is not above W */
    uint32_t bytes;        /* in flight */
    uint64_t sent_ns, took_ns;
    uint64_t retry_ns; /* 0: at once */
    struct rpc_call call;
};

/* What a merge writes to the lower object in place of data (layers/adopt.c). */
struct osd_adoption {
    struct wire_adoption source;
    uint32_t new_bytes; /* by which the lower object grows */
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): its fields are grouped by subject. */
struct osd_write {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct osd_use use;
    struct list link; /* in pg.writes, in order of arrival; versions only grow along it */
    enum osd_write_state state;
    struct osd_charge charge; /* with that of its retry */
    struct rpc_request *req;  /* NULL once answered */
    struct rpc_request *retry;
    void (*own_done)(void *own, int status); /* of osd_write_own(); NULL for a client's write */
    void *own;
    struct wire_osd_io io;
    struct store_id id; /* in the layer that it goes to; final once it has a version */
    uint64_t revision;  /* of the map by which its image epoch was last checked */
    bool zero, partial, local_started, local_done, refused;
    bool deletes; /* the zeros leave nothing of the object */
    bool covers;  /* the zeros hide what a layer below has */
    struct osd_space_grant space;
    int refuse_status;
    int merge_result;
    uint64_t merge_bad; /* the layer whose block was bad (store_read.bad_image) */
    uint32_t merges_left;
    bool lacks_edge[2];
    uint32_t block_offset, block_len; /* io's range in whole blocks */
    struct code_rows whole_rows;      /* osd_own_write.rows */
    uint32_t room;                    /* its part of osd.queued_bytes */
    uint32_t toll_weight;             /* 0: its reply waits for no merges (layers/fold_toll.c) */
    uint8_t *data;                    /* the request's, or `merge` */
    uint8_t *merge;
    const struct osd_adoption *adoption; /* osd_own_write.adoption */
    struct osd_stripe *stripe;           /* in an EC PG, from its turn on */
    uint64_t version, previous;
    uint64_t started_ns, sent_ns;
    uint64_t turn_ns, local_ns; /* when it got its version; what our own store took */
    uint32_t legs_count;
    uint32_t awaited; /* acknowledgements that it lacks; only a hint for when to step */
    struct iovec iov;
    struct store_read edge[2];
    struct store_write sw;
    uint32_t crcs[STORE_BLOCKS_MAX];
    uint32_t body_len;
    uint8_t body[WIRE_SUB_WRITE_SIZE + 4 * STORE_BLOCKS_MAX];
    struct osd_leg legs[OSD_MEMBERS_MAX]; /* last: most of them are never touched */
};

/* A write of whole blocks, or of zeros if `data` is NULL, that no client has sent. */
struct osd_own_write {
    struct store_id id;
    uint32_t offset, len;
    /* Optional, with erasure coding: exactly these rows are replaced. They lie within the range,
     * whose other blocks are ignored. */
    struct code_rows rows;
    uint8_t *data;
    const uint32_t *crcs;
    /* Optional, in place of data or zeros. It must come from osd_adoption_plan() in this turn of the
     * loop, and stay until done(). */
    const struct osd_adoption *adoption;
    bool covers;    /* the zeros hide what is below */
    bool has_space; /* the caller has checked that; otherwise it may end with -ENOSPC */
    void (*done)(void *arg, int status); /* the write has ended, and no longer needs `data` */
    void *arg;
};

/* Part of some block is left as it is, so the write must read that, even to write zeros. */
static inline bool osd_io_is_partial(const struct wire_osd_io *io)
{
    return io->offset % STORE_BLOCK != 0 || io->len % STORE_BLOCK != 0;
}

void osd_write_handle(struct osd_pg *pg, struct rpc_request *req);
/* The caller holds the object's lock. False: too many writes are under way. */
bool osd_write_own(struct osd_pg *pg, const struct osd_own_write *own);
void osd_writes_reset(struct osd_pg *pg);
void osd_writes_continue(struct osd_pg *pg);
void osd_writes_tick(struct osd_pg *pg, uint64_t now);
uint64_t osd_writes_lowest(const struct osd_pg *pg); /* version in flight; 0: none */

#endif /* OSD_WRITE_H */
