/*
 * A gateway's request buffers: pools of two sizes, which all its connections share.
 *
 * Each buffer is charged to an image or volume (base/ledger.h). Connections queue while their image
 * or volume is over its share. One connection holds at most a quarter of the large buffers. Once
 * half of the buffers are taken, a connection must also show progress: its first buffer needs no
 * credit, and each buffer that it returns earns credit for two. So a connection that is stuck on
 * its client or on a disk stops growing.
 *
 * A connection that waits for its own buffers does not queue. Its server wakes it periodically, in
 * case the shortage is over. To avoid deadlock, each protocol must ensure that a request that holds
 * a buffer never waits for another.
 *
 * Threading: one loop. Memory: all of it is reserved by gw_buffers_init().
 */

#ifndef GW_BUFFERS_H
#define GW_BUFFERS_H

#include "base/ledger.h"
#include "base/pool.h"
#include "io/loop.h"

struct net;

enum gw_buffer_size { GW_BUFFER_NONE, GW_BUFFER_SMALL, GW_BUFFER_LARGE, GW_BUFFER_SIZES };

struct gw_buffers {
    struct loop *loop;
    struct pool pools[GW_BUFFER_SIZES]; /* NONE: unused */
    struct ledger ledgers[GW_BUFFER_SIZES];
    uint32_t large_max; /* of one share */
};

/* What a connection has of them for one image or volume. All zero: it is closed. */
struct gw_share {
    struct gw_buffers *buffers;
    struct account *accounts[GW_BUFFER_SIZES];
    struct task *task; /* woken when it is its turn */
    uint32_t held[GW_BUFFER_SIZES], credit[GW_BUFFER_SIZES];
    struct ledger_waiter waiter;
    enum gw_buffer_size wanted; /* NONE: it does not wait */
};

struct gw_buffer_kind {
    uint32_t size;      /* bytes, a multiple of 4096 */
    uint32_t count_min; /* a lone connection gets as many, however little memory there shall be */
};

/* The default for one protocol on so many loops together: 64 MiB, and more from the fifth loop on. */
static inline uint64_t gw_memory_default(uint32_t loops)
{
    return (uint64_t)(loops > 4 ? loops : 4) * (16 << 20);
}

/* `memory_max` bytes: a quarter of them for small ones. */
void gw_buffers_init(struct gw_buffers *b, struct loop *loop, uint64_t memory_max,
                     struct gw_buffer_kind small, struct gw_buffer_kind large);
/* Data goes from here to OSDs and back through this net; NULL: through none. */
void gw_buffers_tell(const struct gw_buffers *b, struct net *net);
void gw_buffers_deinit(struct gw_buffers *b);
uint32_t gw_buffers_count(const struct gw_buffers *b); /* of both sizes, free or not */
uint64_t gw_buffers_bytes(const struct gw_buffers *b); /* in use */
uint64_t gw_buffers_bytes_max(const struct gw_buffers *b);

void gw_share_open(struct gw_share *share, struct gw_buffers *b, struct task *task, uint32_t pool,
                   uint64_t id);
void gw_share_close(struct gw_share *share); /* it holds nothing; harmless if it is closed */
bool gw_share_allows(const struct gw_share *share, enum gw_buffer_size size); /* one more */
/* Does somebody of the same pool queue for a buffer? */
bool gw_share_is_in_demand(const struct gw_share *share, enum gw_buffer_size size);
void *gw_buffer_get(struct gw_share *share, enum gw_buffer_size size); /* NULL: none now */
void gw_buffer_put(struct gw_share *share, enum gw_buffer_size size, void *buf);

/* There was none: the task is woken when there may be. Who waits for that already keeps its place. */
void gw_buffer_wait(struct gw_share *share, enum gw_buffer_size size);
void gw_buffer_stop_waiting(struct gw_share *share); /* it has one, or wants none any more */

static inline bool gw_share_is_waiting(const struct gw_share *share)
{
    return share->wanted != GW_BUFFER_NONE;
}

#endif /* GW_BUFFERS_H */
