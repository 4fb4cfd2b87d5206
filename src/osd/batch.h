/*
 * Sub-writes in batches. Those that a primary starts in one turn of its loop for one member, in any
 * PGs, share a call: one frame, one timer and one reply (wire/batch.h). None waits for a later turn.
 *
 * A batch is only an envelope. The primary fills in a call for each leg, and gets it back with that
 * leg's own status (batch_send.c). The member handles each part as a request of its own, with all
 * checks (batch_serve.c). So to the protocol, a batch is a delay in the network. README.md has the
 * rules that keep this delay short, I12 to I16.
 */

#ifndef OSD_BATCH_H
#define OSD_BATCH_H

#include "base/list.h"
#include "base/pool.h"
#include "base/task.h"
#include "net/rpc.h"

struct osd;
struct osd_leg;

enum {
    OSD_BATCH_BYTES = 64 << 10, /* of data: beyond this, a frame of its own costs little */
    OSD_BATCH_PATIENCE_MS = 5,  /* for which one part may hold up the others */
};

struct osd_batches {
    /* As a primary. */
    struct list queue; /* the legs of this turn, in order */
    struct task task;  /* sends them */
    struct pool sent_pool;
    struct list sent;
    uint64_t number_last;
    /* As a member. */
    struct pool served_pool;
    uint32_t parts; /* of all served batches, that have not ended */
};

/* ---- The primary ---- */

void osd_batch_send_open(struct osd *o);
void osd_batch_send_close(struct osd *o);
/* As rpc_call_start() and rpc_call_cancel() of leg->call. But done() may run within the cancel. */
void osd_batch_start(struct osd *o, struct osd_leg *leg);
void osd_batch_cancel(struct osd *o, struct osd_leg *leg);
void osd_results_handle(struct osd *o, struct rpc_request *req);

/* ---- The member ---- */

void osd_batch_serve_open(struct osd *o);
void osd_batch_serve_close(struct osd *o);
void osd_batch_handle(struct osd *o, struct rpc_request *req);
void osd_batch_part_end(struct rpc_request *part, int status);

/* The net does not know this request. */
static inline bool osd_is_batch_part(const struct rpc_request *req)
{
    return req->user != NULL;
}

/* Answers a request that may be a SUB_WRITE. */
static inline void osd_reply(struct rpc_request *req, int status)
{
    if (osd_is_batch_part(req))
        osd_batch_part_end(req, status);
    else
        rpc_reply_status(req, status);
}

static inline bool osd_batches_are_quiet(const struct osd_batches *b)
{
    return b->sent_pool.used == 0 && b->served_pool.used == 0;
}

#endif /* OSD_BATCH_H */
