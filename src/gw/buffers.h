/*
 * The memory of a gateway's requests: buffers of two sizes, for all its connections together.
 *
 * Whoever finds none queues, and is served before anybody who comes later. One connection never has
 * more than its share of the large ones; when it has that it does not queue, for what it waits for
 * is its own. The share is at most twice of what is free, so that those who are slow to give back
 * leave some to others. Nothing locks up as long as no request that has a buffer waits for another one: that
 * is for each protocol to see to.
 *
 * What waits for a pool that is down keeps its buffers. So connections may say which pool they use. Then each pool has a
 * queue of its own, none gets the last eighth, and that with the fewest buffers is served first.
 *
 * A single dead PG soon collects all the buffers of its pool. So the last sixteenth is reserved for the *bypass*: a request
 * that gets no buffer of its pool, and needs no dead PG, tries again with GW_POOL_BYPASS. Since the PG may be declared dead
 * only later, servers wake their waiting connections now and then.
 *
 * Threading: one loop. Memory: all of it is reserved by gw_buffers_init().
 */

#ifndef GW_BUFFERS_H
#define GW_BUFFERS_H

#include "base/pool.h"
#include "io/loop.h"

struct net;

enum gw_buffer_size { GW_BUFFER_NONE, GW_BUFFER_SMALL, GW_BUFFER_LARGE, GW_BUFFER_SIZES };

enum { GW_GROUP_BYPASS = 32, GW_GROUPS };

#define GW_POOL_BYPASS UINT32_MAX

/* The connections of a pool, and of the few others with the same rest of their number. */
struct gw_group {
    uint32_t held[GW_BUFFER_SIZES], held_max[GW_BUFFER_SIZES];
    struct list waiting[GW_BUFFER_SIZES]; /* gw_share.link, in order of arrival */
};

struct gw_buffers {
    struct loop *loop;
    struct pool pools[GW_BUFFER_SIZES]; /* NONE: unused */
    struct gw_group groups[GW_GROUPS];  /* the first: of who names no pool */
    uint32_t waiting_count[GW_BUFFER_SIZES];
    uint32_t large_max; /* of one connection */
    struct list sated;  /* gw_share.sated_link: who has its share, and wants more if that grows */
};

/* What a connection has of them, and its place in a queue. */
struct gw_share {
    struct gw_buffers *buffers;
    struct gw_group *group, *queued_in;
    struct task *task; /* woken when it is its turn */
    uint32_t held[GW_BUFFER_SIZES];
    struct list link; /* in queued_in.waiting[wanted] */
    struct list sated_link;
    enum gw_buffer_size wanted;
};

struct gw_buffer_kind {
    uint32_t size;      /* bytes, a multiple of 4096 */
    uint32_t count_min; /* there are as many, however little memory there shall be */
};

/* `memory_max` bytes: a quarter of them for small ones. */
void gw_buffers_init(struct gw_buffers *b, struct loop *loop, uint64_t memory_max,
                     struct gw_buffer_kind small, struct gw_buffer_kind large);
/* Data goes from here to OSDs and back through this net; NULL: through none. */
void gw_buffers_tell(const struct gw_buffers *b, struct net *net);
void gw_buffers_deinit(struct gw_buffers *b);
uint32_t gw_buffers_count(const struct gw_buffers *b); /* of both sizes, free or not */
uint64_t gw_buffers_bytes(const struct gw_buffers *b); /* in use */
uint64_t gw_buffers_bytes_max(const struct gw_buffers *b);
/* Does anybody wait who could have one that is held for this pool? */
bool gw_buffers_are_awaited(const struct gw_buffers *b, enum gw_buffer_size size, uint32_t pool);

void gw_share_init(struct gw_share *share, struct gw_buffers *b, struct task *task);
/* For what it takes and gives back from now on; 0: none. */
void gw_share_set_pool(struct gw_share *share, uint32_t pool);
void *gw_buffer_get(struct gw_share *share, enum gw_buffer_size size); /* NULL: none now */
void gw_buffer_put(struct gw_share *share, enum gw_buffer_size size, void *buf);

/* There was none: the task is woken when there may be. Who waits for that already keeps its place. */
void gw_buffer_wait(struct gw_share *share, enum gw_buffer_size size);
void gw_buffer_stop_waiting(struct gw_share *share); /* it has one, or wants none any more */

static inline bool gw_share_is_waiting(const struct gw_share *share)
{
    return !list_empty(&share->link) || !list_empty(&share->sated_link);
}

#endif /* GW_BUFFERS_H */
