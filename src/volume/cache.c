#include "volume/cache.h"

#include "io/loop.h"

static void share_set_busy(struct cache_share *s, bool is_busy)
{
    if (is_busy && !s->is_busy)
        atomic_fetch_add(&s->budget->busy, 1);
    if (!is_busy && s->is_busy)
        atomic_fetch_sub(&s->budget->busy, 1);
    s->is_busy = is_busy;
}

void cache_share_init(struct cache_share *s, struct cache_budget *budget)
{
    *s = (struct cache_share){.budget = budget};
    atomic_fetch_add(&budget->volumes, 1);
}

void cache_share_deinit(struct cache_share *s)
{
    share_set_busy(s, false);
    atomic_fetch_sub(&s->budget->volumes, 1);
}

uint64_t cache_share_update(struct cache_share *s, uint64_t total, uint64_t now_ns)
{
    uint64_t bytes = total / 2 / atomic_load(&s->budget->volumes);

    share_set_busy(s, s->used_ns != 0 && now_ns < s->used_ns + CACHE_BUSY_S * NS_PER_S);
    if (s->is_busy)
        bytes += total / 2 / atomic_load(&s->budget->busy);
    return bytes > CACHE_BYTES_MIN ? bytes : CACHE_BYTES_MIN;
}

uint64_t cache_total_for(const struct cache_share *s, uint64_t bytes)
{
    const uint64_t volumes = atomic_load(&s->budget->volumes);
    const uint64_t busy = atomic_load(&s->budget->busy) + !s->is_busy;

    return 2 * bytes * volumes / (volumes + busy) * busy;
}
