/*
 * A ring in shared memory, through which one connection's large replies reach a client on the same
 * host. Their headers and bodies still go over the socket, so the ring needs no wake-ups or timeouts.
 *
 * The server opens it at the first large reply, and names it in every frame until it has been idle
 * for a while. The client attaches whichever ring the last frame named, and says so in the ring.
 * Until then, and whenever the ring is full, data goes over the socket. No ring is ever reused for
 * another connection, so a frozen or killed client can neither hold up nor see the data of others.
 *
 * The rings of one server share REPLY_RINGS_BYTES of memory. Every segment has the full size, which
 * all releases expect, but only pages that were written to take memory. So the server writes only to
 * the beginning of each ring, up to an equal share. If more clients arrive and the shares shrink, it
 * closes the rings that have used more, and the next reply opens a new one.
 *
 * Threading: each end on its connection's loop. Memory: zeroed by the owner.
 */

#ifndef NET_REPLY_RING_H
#define NET_REPLY_RING_H

#include <stdbool.h>
#include <stdint.h>

#include "net/frame.h"

enum {
    REPLY_RING_SIZE = 8 << 20,      /* only as much is touched as the client falls behind */
    REPLY_RING_DATA_MIN = 32 << 10, /* smaller replies gain nothing */
    REPLY_RINGS_BYTES = 32 << 20,   /* the memory of all rings of one server */
    REPLY_RINGS_MAX = 256,          /* of one server; a share is then 128 KiB */
    REPLY_RING_IDLE_MS = 2000,
    REPLY_RING_RETRY_S = 60, /* after one could not be opened, or was not attached */
};

struct conn;

struct reply_ring {
    struct ring_memory *memory; /* NULL: none is attached */
    uint64_t name;              /* a random half, and the segment's id; 0: none */
    uint32_t head;              /* server: where the last data ends */
    uint32_t touched;           /* server: the highest `head` so far */
    uint64_t used_ns;           /* server */
    uint64_t retry_ns;          /* server: the client gets none before this time */
};

/* Server. True: the reply's data is in the ring, and `f` says where. */
bool reply_ring_put(struct conn *c, struct frame *f, const void *data);
/* Server, twice a second. Closes a ring that is idle, or has used more than its share. */
void reply_ring_review(struct conn *c, uint64_t now);

/* Client, for each header. False: its data lies in no ring of ours. */
bool reply_ring_follow(struct conn *c, const struct frame *f);
/* Copies the data out, unless `dst` is NULL, and frees its place. */
void reply_ring_take(struct conn *c, const struct frame *f, void *dst);

void reply_ring_close(struct conn *c);

#endif /* NET_REPLY_RING_H */
