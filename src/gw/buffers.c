#include "gw/buffers.h"

#include "net/rpc.h"

enum { CREDIT_MAX = 32 };

/* Twice the minimum, since only the first half of the buffers is handed out unconditionally. */
static uint32_t buffers_count(uint64_t bytes, struct gw_buffer_kind kind)
{
    uint32_t count = (uint32_t)(bytes / kind.size);

    return count < 2 * kind.count_min ? 2 * kind.count_min : count;
}

void gw_buffers_init(struct gw_buffers *b, struct loop *loop, uint64_t memory_max,
                     struct gw_buffer_kind small, struct gw_buffer_kind large)
{
    const uint32_t small_count = buffers_count(memory_max / 4, small);
    const uint32_t large_count = buffers_count(memory_max / 4 * 3, large);

    *b = (struct gw_buffers){.loop = loop};
    b->large_max = large_count / 4 < large.count_min ? large.count_min : large_count / 4;
    pool_init(&b->pools[GW_BUFFER_SMALL], small_count, small.size, 4096);
    pool_init(&b->pools[GW_BUFFER_LARGE], large_count, large.size, 4096);
    ledger_init(&b->ledgers[GW_BUFFER_SMALL], small_count);
    ledger_init(&b->ledgers[GW_BUFFER_LARGE], large_count);
}

void gw_buffers_tell(const struct gw_buffers *b, struct net *net)
{
    for (uint32_t i = GW_BUFFER_SMALL; i < GW_BUFFER_SIZES && net != NULL; i++)
        net_add_memory(net, b->pools[i].memory, b->pools[i].count * b->pools[i].item_size);
}

void gw_buffers_deinit(struct gw_buffers *b)
{
    for (uint32_t i = GW_BUFFER_SMALL; i < GW_BUFFER_SIZES; i++) {
        pool_deinit(&b->pools[i]);
        ledger_deinit(&b->ledgers[i]);
    }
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

/* ---- Those who take and wait ---- */

void gw_share_open(struct gw_share *share, struct gw_buffers *b, struct task *task, uint32_t pool,
                   uint64_t id)
{
    *share = (struct gw_share){.buffers = b, .task = task};
    for (uint32_t i = GW_BUFFER_SMALL; i < GW_BUFFER_SIZES; i++) {
        share->accounts[i] = ledger_account(&b->ledgers[i], pool, id);
        share->accounts[i]->pins++;
    }
}

void gw_share_close(struct gw_share *share)
{
    if (share->buffers == NULL)
        return;
    gw_buffer_stop_waiting(share);
    for (uint32_t i = GW_BUFFER_SMALL; i < GW_BUFFER_SIZES; i++) {
        check(share->held[i] == 0);
        share->accounts[i]->pins--;
    }
    *share = (struct gw_share){0};
}

static bool share_waits_for_its_own(const struct gw_share *share, enum gw_buffer_size size)
{
    const struct gw_buffers *b = share->buffers;

    if (size == GW_BUFFER_LARGE && share->held[size] >= b->large_max)
        return true;
    return ledger_is_contended(&b->ledgers[size]) && share->held[size] > 0 &&
           share->credit[size] == 0;
}

bool gw_share_allows(const struct gw_share *share, enum gw_buffer_size size)
{
    return !share_waits_for_its_own(share, size) && account_allows(share->accounts[size], 1);
}

bool gw_share_is_in_demand(const struct gw_share *share, enum gw_buffer_size size)
{
    return !list_empty(&share->accounts[size]->pool->waiting);
}

static struct gw_share *buffers_next(struct gw_buffers *b, enum gw_buffer_size size)
{
    struct ledger *l = &b->ledgers[size];
    struct ledger_waiter *w = ledger_has_waiters(l) ? ledger_next(l) : NULL;

    return w != NULL ? container_of(w, struct gw_share, waiter) : NULL;
}

static void buffers_wake_next(struct gw_buffers *b, enum gw_buffer_size size)
{
    const struct gw_share *next = buffers_next(b, size);

    if (next != NULL)
        loop_wake(b->loop, next->task);
}

void *gw_buffer_get(struct gw_share *share, enum gw_buffer_size size)
{
    const struct gw_share *next = buffers_next(share->buffers, size);

    if ((next != NULL && next != share) || !gw_share_allows(share, size))
        return NULL;
    share->held[size]++;
    if (share->credit[size] > 0 && ledger_is_contended(&share->buffers->ledgers[size]))
        share->credit[size]--;
    account_charge(share->accounts[size], 1);
    return pool_get(&share->buffers->pools[size]);
}

void gw_buffer_put(struct gw_share *share, enum gw_buffer_size size, void *buf)
{
    struct gw_buffers *b = share->buffers;

    if (ledger_is_contended(&b->ledgers[size]) && share->credit[size] < CREDIT_MAX)
        share->credit[size] += 2;
    share->held[size]--;
    account_refund(share->accounts[size], 1);
    pool_put(&b->pools[size], buf);
    buffers_wake_next(b, size);
    if (share->wanted == size)
        loop_wake(b->loop, share->task);
}

void gw_buffer_wait(struct gw_share *share, enum gw_buffer_size size)
{
    const bool queues = !share_waits_for_its_own(share, size);

    if (share->wanted != size || !queues)
        gw_buffer_stop_waiting(share);
    share->wanted = size;
    if (queues && share->waiter.account == NULL)
        ledger_wait(&share->waiter, share->accounts[size]);
    buffers_wake_next(share->buffers, size);
}

void gw_buffer_stop_waiting(struct gw_share *share)
{
    if (share->waiter.account != NULL) {
        ledger_stop_waiting(&share->waiter);
        buffers_wake_next(share->buffers, share->wanted);
    }
    share->wanted = GW_BUFFER_NONE;
}
