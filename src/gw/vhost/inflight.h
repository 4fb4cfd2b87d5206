/*
 * Records which requests of a virtqueue are in flight, in shared memory that outlives this process.
 * The hypervisor keeps that memory, and passes it to the next server of the guest. So no request is
 * lost or completed twice, at whatever point this process is killed.
 *
 * The format and the order of updates follow QEMU's specification ("Inflight I/O tracking") for
 * split queues. Each update is one store, and the stores take effect in program order.
 *
 *   0 u64 the image       8 u16 version, 1 (0: never used)            10 u16 size of the queue
 *  12 u16 head of the last batch of used requests                     14 u16 used index
 *  16 for each descriptor: u8 is in flight, 5 unused, u16 next of its batch, u64 counter
 *
 * The specification reserves the first field for features, but defines none. We store the identity
 * of the guest's image there, or 0 if it has none yet.
 *
 * Pure, and fuzzed: the memory may hold anything.
 */

#ifndef GW_VHOST_INFLIGHT_H
#define GW_VHOST_INFLIGHT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { VHOST_QUEUE_SIZE_MAX = 1024 }; /* requests; QEMU has no longer queues */

struct vhost_inflight_entry {
    uint8_t is_busy;
    uint8_t unused[5];
    uint16_t next;
    uint64_t counter;
};

struct vhost_inflight {
    uint64_t image;
    uint16_t version, size;
    uint16_t batch, used;
    struct vhost_inflight_entry entries[];
};

size_t vhost_inflight_size(uint32_t queue_size); /* of one queue */

/* From now on it is of this image. False: it is of another one. */
bool vhost_inflight_bind(struct vhost_inflight *f, uint64_t image);

/* Make it one for this queue, or find what is under way. `used`: the queue's used index. How many
 * there are, in order of their begin in `heads`, which has room for the queue's size. */
uint32_t vhost_inflight_open(struct vhost_inflight *f, uint16_t size, uint16_t used,
                             uint64_t *counter, uint16_t *heads);

void vhost_inflight_begin(struct vhost_inflight *f, uint16_t head, uint64_t counter);

/* It belongs to the batch that the used index will soon cover. */
void vhost_inflight_use(struct vhost_inflight *f, uint16_t head);

/* The used index is now `used`, and covers `count` more: the batch. */
void vhost_inflight_used(struct vhost_inflight *f, uint16_t size, uint16_t used, uint16_t count);

#endif /* GW_VHOST_INFLIGHT_H */
