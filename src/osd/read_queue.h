/*
 * Limits how many bytes of local reads (WIRE_OSD_NEAR) are at the disk at once.
 *
 * A sequential reader may have 16 MiB in flight. If all of that went to the disk together, it would
 * take as many buffers, and each block would have left the CPU's caches before it is verified and
 * copied. So large local reads beyond a window wait here, and a few buffers are used again and again.
 * Small reads never wait.
 *
 * A request waits before any check, as a parked one does (park.h). To the protocol that is a delay
 * in the network.
 */

#ifndef OSD_READ_QUEUE_H
#define OSD_READ_QUEUE_H

#include "net/rpc.h"

enum {
    READ_QUEUE_WINDOW = 2 << 20, /* 16 reads of the largest size */
    READ_QUEUE_LEN_MIN = 32 << 10,
    READ_QUEUE_MAX = 256,
};

struct osd;

struct osd_queued_read {
    struct rpc_request *req;
    uint64_t arrival_ns;
};

struct osd_read_queue {
    struct task task;
    uint32_t disk_bytes; /* of the local reads that the store is working on */
    struct osd_queued_read
        starting; /* the read that has just left the queue, while it is handled */
    uint32_t first, count;
    struct osd_queued_read waiting[READ_QUEUE_MAX]; /* a ring, in order of arrival */
};

void osd_read_queue_init(struct osd *o);

/* A read may start at once. */
static inline bool osd_read_queue_is_open(const struct osd_read_queue *q)
{
    return q->count == 0 && q->disk_bytes < READ_QUEUE_WINDOW;
}

/* Only while the queue is not open. True: the request waits, and osd_handle() gets it again later. */
bool osd_read_queue_takes(struct osd *o, struct rpc_request *req);

/* The store has begun, or finished, a local read of `len` bytes. */
void osd_read_queue_note_start(struct osd *o, uint32_t len);
void osd_read_queue_note_end(struct osd *o, uint32_t len);

/* Refuses overdue reads with -ETIMEDOUT, so that their clients ask the primary. */
void osd_read_queue_tick(struct osd *o, uint64_t now);
void osd_read_queue_refuse(struct osd *o); /* all of them, with -EAGAIN */

#endif /* OSD_READ_QUEUE_H */
