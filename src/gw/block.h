/*
 * Code that the NBD and NVMe/TCP gateways share: their buffer sizes, the choice of an image's event
 * loop, and the structs in which they report traffic and clients.
 */

#ifndef GW_BLOCK_H
#define GW_BLOCK_H

#include "base/metric.h"
#include "client/session.h"
#include "gw/buffers.h"

enum {
    GW_BLOCK_SMALL = 4096,
    GW_BLOCK_LARGE = 128 << 10,
    GW_BLOCK_SMALL_MIN = 128, /* buffers, however little memory there is */
    GW_BLOCK_LARGE_MIN = 8,
};

/* For one of `loops` loops (0: 1), which divide `memory_max` bytes (0: the default) between them. */
static inline void gw_block_buffers_init(struct gw_buffers *b, struct loop *loop,
                                         uint64_t memory_max, uint32_t loops)
{
    gw_buffers_init(b, loop,
                    (memory_max != 0 ? memory_max : gw_memory_default(loops)) /
                        (loops != 0 ? loops : 1),
                    (struct gw_buffer_kind){GW_BLOCK_SMALL, GW_BLOCK_SMALL_MIN},
                    (struct gw_buffer_kind){GW_BLOCK_LARGE, GW_BLOCK_LARGE_MIN});
    if (loops > 1) /* with two loops, a connection still gets a quarter of the node's */
        b->large_max *= 2;
}

/* Which loop serves an image over either protocol: 0 is the accepting one, and the others follow. */
static inline uint32_t gw_block_loop_of(uint64_t image, uint32_t others_count)
{
    return (uint32_t)(image % (others_count + 1));
}

struct gw_counts {
    uint64_t reads, writes, read_bytes, written_bytes;
};

/* What the clients of one image have done on this loop. */
struct gw_traffic {
    char image[META_NAME_MAX];
    uint32_t connections;
    struct gw_counts counts;
};

/* An NBD connection or an NVMe controller that has an image open. */
struct gw_client {
    uint64_t age_ns;
    struct gw_counts counts;
    const char *host_nqn; /* valid during this turn of the loop; NULL: NBD */
    struct loop_addr address;
    enum session_health health;
    bool has_pen, is_standby;
    bool writes_by_name; /* it may write, and a reconnect would look the image's name up again */
    char image[2 * META_NAME_MAX]; /* or a snapshot */
};

#endif /* GW_BLOCK_H */
