#include "gw/buffers.h"

#include "net/rpc.h"

static uint32_t buffers_count(uint64_t bytes, struct gw_buffer_kind kind)
{
    uint32_t count = (uint32_t)(bytes / kind.size);

    return count < kind.count_min ? kind.count_min : count;
}

/* The bypass leaves some of the last eighth to other pools, in case its requests get stuck too. */
static uint32_t group_limit(size_t group, uint32_t count)
{
    if (group == GW_GROUP_BYPASS)
        return count < 8 ? 1 : count / 8 - count / 32;
    return group == 0 ? count : count - count / 8;
}

void gw_buffers_init(struct gw_buffers *b, struct loop *loop, uint64_t memory_max,
                     struct gw_buffer_kind small, struct gw_buffer_kind large)
{
    const uint32_t small_count = buffers_count(memory_max / 4, small);
    const uint32_t large_count = buffers_count(memory_max / 4 * 3, large);

    *b = (struct gw_buffers){.loop = loop};
    list_init(&b->sated);
    b->large_max = large_count / 4 < large.count_min ? large.count_min : large_count / 4;
    pool_init(&b->pools[GW_BUFFER_SMALL], small_count, small.size, 4096);
    pool_init(&b->pools[GW_BUFFER_LARGE], large_count, large.size, 4096);
    for (struct gw_group *g = b->groups; g < b->groups + GW_GROUPS; g++) {
        for (uint32_t i = 0; i < GW_BUFFER_SIZES; i++) {
            g->held_max[i] = group_limit((size_t)(g - b->groups), b->pools[i].count);
            list_init(&g->waiting[i]);
        }
    }
}

void gw_buffers_tell(const struct gw_buffers *b, struct net *net)
{
    for (uint32_t i = GW_BUFFER_SMALL; i < GW_BUFFER_SIZES && net != NULL; i++)
        net_add_memory(net, b->pools[i].memory, b->pools[i].count * b->pools[i].item_size);
}

void gw_buffers_deinit(struct gw_buffers *b)
{
    pool_deinit(&b->pools[GW_BUFFER_SMALL]);
    pool_deinit(&b->pools[GW_BUFFER_LARGE]);
}

uint32_t gw_buffers_count(const struct gw_buffers *b)
{
    return b->pools[GW_BUFFER_SMALL].count + b->pools[GW_BUFFER_LARGE].count;
}

uint64_t gw_buffers_bytes(const struct gw_buffers *b)
{
    const struct pool *small = &b->pools[GW_BUFFER_SMALL], *large = &b->pools[GW_BUFFER_LARGE];

    return small->used * small->item_size + large->used * large->item_size;
}

uint64_t gw_buffers_bytes_max(const struct gw_buffers *b)
{
    const struct pool *small = &b->pools[GW_BUFFER_SMALL], *large = &b->pools[GW_BUFFER_LARGE];

    return small->count * small->item_size + large->count * large->item_size;
}

static uint32_t group_of(uint32_t pool)
{
    if (pool == GW_POOL_BYPASS)
        return GW_GROUP_BYPASS;
    return pool == 0 ? 0 : 1 + pool % (GW_GROUP_BYPASS - 1);
}

static uint32_t buffers_left(const struct gw_buffers *b, const struct gw_group *g,
                             enum gw_buffer_size size)
{
    const struct gw_group *bypass = &b->groups[GW_GROUP_BYPASS];
    const uint32_t count = b->pools[size].count;
    const uint32_t reserve = g == b->groups || g == bypass ? 0 : count / 16;
    const uint32_t taken =
        b->pools[size].used + (reserve > bypass->held[size] ? reserve - bypass->held[size] : 0);
    const uint32_t of_all = taken < count ? count - taken : 0;
    const uint32_t of_group = g->held_max[size] - g->held[size];

    return of_all < of_group ? of_all : of_group;
}

bool gw_buffers_are_awaited(const struct gw_buffers *b, enum gw_buffer_size size, uint32_t pool)
{
    const struct gw_group *own = &b->groups[group_of(pool)];

    for (const struct gw_group *g = b->groups; g < b->groups + GW_GROUPS; g++) {
        if (!list_empty(&g->waiting[size]) && (g == own || g->held[size] < g->held_max[size]))
            return true;
    }
    return size == GW_BUFFER_LARGE && buffers_left(b, own, size) == 0 && !list_empty(&b->sated);
}

/* ---- Those who take and wait ---- */

void gw_share_init(struct gw_share *share, struct gw_buffers *b, struct task *task)
{
    *share = (struct gw_share){.buffers = b, .group = b->groups, .task = task};
    list_init(&share->link);
    list_init(&share->sated_link);
}

void gw_share_set_pool(struct gw_share *share, uint32_t pool)
{
    share->group = &share->buffers->groups[group_of(pool)];
}

static bool share_is_used_up(const struct gw_share *share, enum gw_buffer_size size)
{
    const uint32_t held = share->held[size];

    if (size != GW_BUFFER_LARGE || held == 0)
        return false;
    return held >= share->buffers->large_max ||
           held >= 2 * buffers_left(share->buffers, share->group, size);
}

/* The first in the queue of the group that has fewest; NULL: nobody waits who may have one. */
static struct gw_share *buffers_next(const struct gw_buffers *b, enum gw_buffer_size size)
{
    const struct gw_group *next = NULL;

    for (uint32_t i = 0; i < GW_GROUPS && b->waiting_count[size] > 0; i++) {
        const struct gw_group *g = &b->groups[i];
        if (!list_empty(&g->waiting[size]) && buffers_left(b, g, size) > 0 &&
            (next == NULL || g->held[size] < next->held[size]))
            next = g;
    }
    return next != NULL ? container_of(next->waiting[size].next, struct gw_share, link) : NULL;
}

static void buffers_wake_next(struct gw_buffers *b, enum gw_buffer_size size)
{
    const struct gw_share *next = buffers_next(b, size);

    if (next != NULL)
        loop_wake(b->loop, next->task);
}

void *gw_buffer_get(struct gw_share *share, enum gw_buffer_size size)
{
    struct gw_group *g = share->group;
    const struct gw_share *next = buffers_next(share->buffers, size);
    const bool is_its_turn =
        next == NULL || next == share ||
        (list_empty(&g->waiting[size]) && g->held[size] <= next->queued_in->held[size]);

    if (share_is_used_up(share, size) || buffers_left(share->buffers, g, size) == 0 || !is_its_turn)
        return NULL;
    void *buf = pool_get(&share->buffers->pools[size]);
    share->held[size] += buf != NULL;
    g->held[size] += buf != NULL;
    return buf;
}

void gw_buffer_put(struct gw_share *share, enum gw_buffer_size size, void *buf)
{
    share->held[size]--;
    share->group->held[size]--;
    pool_put(&share->buffers->pools[size], buf);
    buffers_wake_next(share->buffers, size);

    struct list *sated = size == GW_BUFFER_LARGE ? list_pop(&share->buffers->sated) : NULL;
    if (sated != NULL)
        loop_wake(share->buffers->loop, container_of(sated, struct gw_share, sated_link)->task);
}

void gw_buffer_wait(struct gw_share *share, enum gw_buffer_size size)
{
    if (share_is_used_up(share, size)) {
        gw_buffer_stop_waiting(share); /* its share may have shrunk while it queued */
        list_push(&share->buffers->sated, &share->sated_link);
        return;
    }
    if (!list_empty(&share->link) && share->wanted == size && share->queued_in == share->group)
        return;
    gw_buffer_stop_waiting(share);
    share->wanted = size;
    share->queued_in = share->group;
    share->buffers->waiting_count[size]++;
    list_push(&share->group->waiting[size], &share->link);
}

void gw_buffer_stop_waiting(struct gw_share *share)
{
    list_remove(&share->sated_link);
    if (list_empty(&share->link))
        return;
    list_remove(&share->link);
    share->buffers->waiting_count[share->wanted]--;
    buffers_wake_next(share->buffers, share->wanted);
}
