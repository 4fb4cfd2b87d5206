#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

/*
 * How much data is under way to one primary, or from it. Deadlines count from when a call is queued.
 * With more in flight than a slow link carries in that time, each call would be answered too late and
 * sent again, for ever; and primaries would blame their members for what waits in front of them.
 *
 * So the window follows how long answers take: it doubles with each round of quick ones, grows by a
 * part with each round of others, and halves once for all late ones that were in flight together. It keeps
 * 1 MiB, as a disk may be slow through no fault of ours. Small parts are not counted, for all that there may
 * be are only a few MiB.
 *
 * Parts for a PG that has left one unanswered have a window of their own, which may shrink to one part. So
 * a PG that is stuck holds up no other, and a link that is slower still gets less.
 */

enum {
    FLOW_SMALL = 8 << 10,
    FLOW_WINDOW_LEAST = 1 << 20,
    FLOW_QUICK_MS = 100,
    FLOW_LATE_MS = 400,
};

struct client_flow {
    struct client_flows *of;
    struct list waiting; /* client_part.flow_link */
    uint64_t window, flying;
    uint64_t halved_ns;
};

/* Writes may wait for a PG that still answers reads, and one pool where others do not: each has its own. */
struct client_flows {
    struct hash_link by_osd;
    struct list link;    /* in client_lane.flows */
    uint64_t silent_pgs; /* a bit for each number, round and round */
    struct client_flow usual, silent;
};

static uint64_t pg_bit(const struct client_part *p)
{
    return UINT64_C(1) << p->route.pg % 64;
}

static struct client_flows *flows_make(struct client_lane *lane, uint64_t key)
{
    struct client_flows *both = mem_zalloc(sizeof(*both));

    both->usual = both->silent = (struct client_flow){.of = both, .window = FLOW_WINDOW_LEAST};
    list_init(&both->usual.waiting);
    list_init(&both->silent.waiting);
    list_init(&both->link);
    list_push(&lane->flows, &both->link);
    hash_insert(&lane->flows_by_osd, &both->by_osd, key);
    return both;
}

static struct client_flow *flow_of(const struct client_part *p)
{
    struct client_lane *lane = p->op->handle->lane;
    const uint64_t key = (uint64_t)p->route.primary << 1 | (p->op->kind == CLIENT_WRITE);
    struct hash_link *l = hash_find(&lane->flows_by_osd, key);
    struct client_flows *both =
        l != NULL ? container_of(l, struct client_flows, by_osd) : flows_make(lane, key);

    return (both->silent_pgs & pg_bit(p)) != 0 ? &both->silent : &both->usual;
}

/* The first one that waits, if it may go. */
static struct client_part *flow_next(const struct client_flow *f)
{
    if (list_empty(&f->waiting))
        return NULL;
    struct client_part *p = container_of(f->waiting.next, struct client_part, flow_link);
    return f->flying == 0 || f->flying + p->len <= f->window ? p : NULL;
}

static void flow_wake(const struct client_flow *f)
{
    struct client_part *p = flow_next(f);

    if (p != NULL)
        loop_wake(p->client->loop, &p->task);
}

bool client_flow_enter(struct client_part *p)
{
    if (p->len <= FLOW_SMALL || (p->op->kind != CLIENT_READ && p->op->kind != CLIENT_WRITE))
        return true;
    struct client_flow *f = flow_of(p);
    if (p->flow != f) {
        client_flow_leave(p);
        p->flow = f;
        list_init(&p->flow_link);
        list_push(&f->waiting, &p->flow_link);
    }
    if (flow_next(f) != p)
        return false;
    list_remove(&p->flow_link);
    f->flying += p->len;
    p->flies_since_ns = loop_now(p->client->loop);
    flow_wake(f);
    return true;
}

void client_flow_leave(struct client_part *p)
{
    if (p->flow == NULL)
        return;
    list_remove(&p->flow_link);
    flow_wake(p->flow);
    p->flow = NULL;
}

static void flow_halve(struct client_flow *f, uint64_t now)
{
    f->window = (f->flying < f->window ? f->flying : f->window) / 2;
    if (f == &f->of->usual && f->window < FLOW_WINDOW_LEAST)
        f->window = FLOW_WINDOW_LEAST;
    f->halved_ns = now;
}

void client_flow_land(struct client_part *p)
{
    struct client_flow *f = p->flow;
    const uint64_t now = loop_now(p->client->loop), took_ms = (now - p->flies_since_ns) / NS_PER_MS;
    const bool went_well = p->call_is_done ? p->call.status == 0 : !p->has_failed_leg;

    if (went_well)
        f->of->silent_pgs &= ~pg_bit(p);
    else if (p->call_is_done && p->call.status == -ETIMEDOUT)
        f->of->silent_pgs |= pg_bit(p);
    if (took_ms >= FLOW_LATE_MS && p->flies_since_ns >= f->halved_ns)
        flow_halve(f, now);
    else if (took_ms < FLOW_LATE_MS && went_well && !list_empty(&f->waiting))
        f->window += took_ms < FLOW_QUICK_MS ? p->len : (uint64_t)p->len * p->len / f->flying;
    f->flying -= p->len;
    p->flow = NULL;
    flow_wake(f);
}

void client_flows_free(struct client_lane *l)
{
    struct list *link;

    while ((link = list_pop(&l->flows)) != NULL)
        free(container_of(link, struct client_flows, link));
    hash_deinit(&l->flows_by_osd);
}
