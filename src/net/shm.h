/*
 * Shared memory between a client and a node of its host. It is a *stage*: a layer between the socket
 * and the frames (net/stage.h).
 *
 * If both sides announce HELLO_SHARED, both put this stage on top of the welcomed connection, and
 * negotiate (shm_setup.h). After that, all bytes go through two rings (shm_ring.h), or, if either side
 * declines, over TCP as before. The TCP connection stays open, since its end shows that the peer has gone.
 *
 * The node creates the memory, for this connection alone. Its first 256 bytes hold the words of the ring
 * to the node, and the next 256 those of the ring to the client. The rings' bytes follow in that order,
 * from SHM_RINGS_AT.
 *
 * Threading: one loop.
 */

#ifndef NET_SHM_H
#define NET_SHM_H

#include "net/stage.h"

enum {
    SHM_RINGS_AT = 64 << 10, /* a multiple of every page size */
    SHM_RING_SIZE = 1 << 20,
    SHM_MEMORY_SIZE = SHM_RINGS_AT + 2 * SHM_RING_SIZE,

    /* Limits of one loop. A writer may always use SHM_REACH_MIN of its ring, and more while all
     * together use less than SHM_BUDGET. */
    SHM_CONNS_MAX = 1024,
    SHM_REACH_MIN = 64 << 10,
    SHM_BUDGET = 32 << 20,
    SHM_TRIM_MS = 2000, /* pages that a ring has not needed for this long are freed */
};

/* What a loop has of it. */
struct shm {
    struct list conns;
    uint32_t conns_count;
    uint64_t touched; /* bytes of the rings that we write */
};

struct hello;
struct net_identity;

void shm_init(struct shm *home);
void shm_deinit(struct shm *home); /* the loop is dead */

/* Should this process announce HELLO_SHARED to the OSD that it has connected to? */
bool shm_is_wanted(const struct stage *s, const struct net_identity *identity);

/* The handshake has agreed on HELLO_SHARED, and no op is in flight. This takes a server's WELCOME from
 * `hello`, and sends it. */
void stage_shm_start(struct stage *s, struct shm *home, struct hello *hello);

#endif /* NET_SHM_H */
