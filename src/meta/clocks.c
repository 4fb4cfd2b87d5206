#include "meta/clocks.h"

#include <stdlib.h>

#include "base/pool.h"
#include "meta/state/state.h"

/* Far beyond what a clock can show. So sums do not overflow, whatever others send. */
static const int64_t AHEAD_MAX_MS = 1ll << 50;

void clocks_init(struct clocks *c)
{
    c->nodes = mem_zalloc((META_NODES_MAX + 1) * sizeof(*c->nodes));
    c->sorted = mem_zalloc((META_NODES_MAX + 1) * sizeof(*c->sorted));
    c->off_ms = CLOCKS_OFF_MS;
}

void clocks_deinit(struct clocks *c)
{
    free(c->nodes);
    free(c->sorted);
}

static int64_t limited(int64_t ms)
{
    if (ms > AHEAD_MAX_MS)
        return AHEAD_MAX_MS;
    return ms < -AHEAD_MAX_MS ? -AHEAD_MAX_MS : ms;
}

struct clock_lead clocks_lead_of(uint64_t sent_ms, uint64_t took_ms, uint64_t leader_ms)
{
    uint64_t half = took_ms < UINT32_MAX ? took_ms / 2 : UINT32_MAX / 2;

    return (struct clock_lead){.is_known = true,
                               .ahead_ms = limited((int64_t)(sent_ms + half - leader_ms)),
                               .error_ms = (uint32_t)half + 2};
}

void clocks_hear(struct clocks *c, uint32_t node, const struct clock_lead *lead, uint64_t now)
{
    if (node == 0 || node > META_NODES_MAX || !lead->is_known)
        return;
    c->nodes[node] = (struct clocks_heard){*lead, now};
}

static int by_size(const void *a, const void *b)
{
    int64_t left = *(const int64_t *)a, right = *(const int64_t *)b;
    return (left > right) - (left < right);
}

static bool was_heard(const struct clocks_heard *h, uint64_t since_ns)
{
    return h->at_ns != 0 && h->at_ns >= since_ns;
}

/* The node in the middle; of an even number, the one before it. */
static uint32_t middle_of(const struct clocks *c, uint64_t since_ns)
{
    uint32_t count = 0, id = 1;

    for (uint32_t i = 1; i <= META_NODES_MAX; i++)
        if (was_heard(&c->nodes[i], since_ns))
            c->sorted[count++] = c->nodes[i].lead.ahead_ms;
    if (count == 0)
        return 0;
    qsort(c->sorted, count, sizeof(*c->sorted), by_size);
    while (!was_heard(&c->nodes[id], since_ns) ||
           c->nodes[id].lead.ahead_ms != c->sorted[(count - 1) / 2])
        id++;
    return id;
}

static int64_t surely_ahead(const struct clock_lead *a, const struct clock_lead *b)
{
    int64_t ahead = a->ahead_ms - b->ahead_ms;
    int64_t error = (int64_t)a->error_ms + b->error_ms;

    return llabs(ahead) > error ? ahead : 0;
}

void clocks_judge(const struct clocks *c, uint64_t since_ns, struct clocks_verdict *out)
{
    *out = (struct clocks_verdict){.middle = middle_of(c, since_ns)};
    if (out->middle == 0)
        return;
    out->lead = c->nodes[out->middle].lead;
    for (uint32_t i = 1; i <= META_NODES_MAX && out->off_count < CLOCKS_OFF_MAX; i++) {
        if (!was_heard(&c->nodes[i], since_ns))
            continue;
        int64_t ahead = surely_ahead(&c->nodes[i].lead, &out->lead);
        if (llabs(ahead) > c->off_ms)
            out->off[out->off_count++] = (struct clock_off){i, ahead};
    }
}

int64_t clocks_ahead_ms(const struct clocks_verdict *v, const struct clock_lead *lead)
{
    return v->middle != 0 && lead->is_known ? surely_ahead(lead, &v->lead) : 0;
}

bool clocks_are_tied(const struct clocks_verdict *v, uint32_t nodes_up)
{
    uint32_t ahead = 0;

    for (uint32_t i = 0; i < v->off_count; i++)
        ahead += v->off[i].ahead_ms > 0;
    return ahead > 0 && 2 * ahead >= nodes_up;
}

/* ---- As bytes: a signed number has its sign in the lowest bit ---- */

static void put_signed(struct pack *p, int64_t value)
{
    pack_u64(p, value < 0 ? (uint64_t)-value * 2 - 1 : (uint64_t)value * 2);
}

static int64_t get_signed(struct unpack *u)
{
    uint64_t value = unpack_u64(u, UINT64_MAX);
    int64_t half = (int64_t)(value / 2);
    return limited(value % 2 == 1 ? -half - 1 : half);
}

bool clocks_agree(struct clocks_agreement *a, int64_t offset_ms, uint64_t now, uint64_t steady_ns)
{
    enum { ESTIMATES_MIN = 5 };

    if (offset_ms == 0 || llabs(offset_ms - a->offset_ms) > CLOCKS_OFF_MS)
        *a = (struct clocks_agreement){offset_ms, now, 0};
    return ++a->count >= ESTIMATES_MIN && now - a->since_ns > steady_ns;
}

void clocks_lead_put(const struct clock_lead *lead, struct pack *p)
{
    if (!lead->is_known) {
        pack_nil(p);
        return;
    }
    pack_array(p, 2);
    put_signed(p, lead->ahead_ms);
    pack_u64(p, lead->error_ms);
}

void clocks_lead_get(struct clock_lead *lead, struct unpack *u)
{
    *lead = (struct clock_lead){0};
    if (unpack_try_nil(u))
        return;
    unpack_array_exact(u, 2);
    lead->ahead_ms = get_signed(u);
    lead->error_ms = unpack_u32(u);
    lead->is_known = !u->failed;
}

void clocks_verdict_put(const struct clocks_verdict *v, struct pack *p)
{
    pack_array(p, 3);
    pack_u64(p, v->middle);
    clocks_lead_put(&v->lead, p);
    pack_array(p, v->off_count);
    for (uint32_t i = 0; i < v->off_count; i++) {
        pack_array(p, 2);
        pack_u64(p, v->off[i].node);
        put_signed(p, v->off[i].ahead_ms);
    }
}

void clocks_verdict_get(struct clocks_verdict *v, struct unpack *u)
{
    struct clocks_verdict got = {0};

    unpack_array_exact(u, 3);
    got.middle = unpack_u32(u);
    clocks_lead_get(&got.lead, u);
    got.off_count = unpack_array(u, CLOCKS_OFF_MAX);
    for (uint32_t i = 0; i < got.off_count; i++) {
        unpack_array_exact(u, 2);
        got.off[i].node = unpack_u32(u);
        got.off[i].ahead_ms = get_signed(u);
    }
    *v = u->failed ? (struct clocks_verdict){0} : got;
}
