/*
 * A virtqueue, which carries a guest's requests and our completions: a split ring of VIRTIO 1.x, in
 * the guest's memory.
 *
 * The guest is not trusted, and may change its memory at any time. So each value is read once, into
 * our own memory, and validated there. A descriptor chain cannot loop, because it may not be longer
 * than its descriptor table.
 *
 * Pure, and fuzzed.
 */

#ifndef GW_VHOST_RING_H
#define GW_VHOST_RING_H

#include <linux/virtio_ring.h>
#include <sys/uio.h>

#include "gw/vhost/inflight.h"
#include "gw/vhost/memory.h"

enum {
    VHOST_QUEUES_MAX = 256, /* a queue's number has a byte in messages */
    VHOST_SEGMENTS = 126,   /* of the data of one request, as we tell the guest */
    /* Not all guests heed that. As many as QEMU takes, and a few more where the guest's memory has seams. */
    VHOST_SEGMENTS_MAX = 1024 + 64,
};

struct vhost_ring {
    uint16_t size;
    const struct vring_desc *desc;
    struct vring_avail *avail;
    struct vring_used *used;
    struct vhost_inflight *inflight; /* NULL: nobody keeps it */
    bool has_events, has_indirect;   /* features that the guest has taken */

    /* Private. */
    uint16_t avail_next, used_next, used_told;
    uint64_t counter;
    /* Requests that were under way when the last server ended. */
    uint16_t again[VHOST_QUEUE_SIZE_MAX];
    uint32_t again_at, again_count;
};

/* The segments of a request: those that the guest has filled, then those that it wants filled. */
struct vhost_chain {
    uint16_t head;
    uint32_t filled_count, count;
    struct iovec iov[VHOST_SEGMENTS_MAX];
};

/* The members above the line are set. `base`: where to go on, if nobody keeps what is under way. */
void vhost_ring_open(struct vhost_ring *r, uint16_t base);

/* The next request. 1; 0: there is none; -EPROTO: the guest breaks the rules, as *why says. */
int vhost_ring_next(struct vhost_ring *r, const struct vhost_memory *m, struct vhost_chain *out,
                    const char **why);

/* A request is answered, and so many bytes of the guest's memory were written for it. */
void vhost_ring_use(struct vhost_ring *r, uint16_t head, uint32_t written);

/* The guest sees all answers so far. True: it wants to be told. */
bool vhost_ring_show(struct vhost_ring *r);

/* No request waits. With has_events, the guest does not tell us of the next one. */
bool vhost_ring_is_empty(const struct vhost_ring *r);

/* Before we wait for the guest to tell us of new requests. False: there are some. */
bool vhost_ring_wait(struct vhost_ring *r);

#endif /* GW_VHOST_RING_H */
