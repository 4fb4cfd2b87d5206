#include "client/internal.h"

#include <stdlib.h>

/*
 * How much data is under way to one primary, or from it. Deadlines count from when a call is queued.
 * With more in flight than a slow link carries in that time, each call would be answered too late and
 * sent again, for ever; and primaries would blame their members for what waits in front of them.
 *
 * So the window follows how long answers take: it doubles with each round of quick ones, grows by a
 * part with each round of others, and halves once for all late ones that were in flight together. One
 * part may always go. Small parts are not counted, for all that there may be are only a few MiB.
 */

enum {
    FLOW_SMALL = 16 << 10,
    FLOW_WINDOW_START = 1 << 20,
    FLOW_QUICK_MS = 100,
    FLOW_LATE_MS = 400,
};

struct client_flow {
    struct hash_link by_osd;
    struct list link;    /* in client_lane.flows */
    struct list waiting; /* client_part.flow_link */
    uint64_t window, flying;
    uint64_t halved_ns;
};

/* Writes may wait for a PG that still answers reads, and one pool where others do not. */
static struct client_flow *flow_of(const struct client_part *p)
{
    struct client_lane *lane = p->op->handle->lane;
    const uint64_t key = (uint64_t)p->route.primary << 1 | (p->op->kind == CLIENT_WRITE);
    struct hash_link *l = hash_find(&lane->flows_by_osd, key);

    if (l != NULL)
        return container_of(l, struct client_flow, by_osd);
    struct client_flow *f = mem_zalloc(sizeof(*f));
    f->window = FLOW_WINDOW_START;
    list_init(&f->waiting);
    list_init(&f->link);
    list_push(&lane->flows, &f->link);
    hash_insert(&lane->flows_by_osd, &f->by_osd, key);
    return f;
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

void client_flow_land(struct client_part *p)
{
    struct client_flow *f = p->flow;
    const uint64_t now = loop_now(p->client->loop), took_ms = (now - p->flies_since_ns) / NS_PER_MS;

    if (took_ms >= FLOW_LATE_MS && p->flies_since_ns >= f->halved_ns) {
        f->window = (f->flying < f->window ? f->flying : f->window) / 2;
        f->halved_ns = now;
    } else if (took_ms < FLOW_LATE_MS && !list_empty(&f->waiting)) {
        f->window += took_ms < FLOW_QUICK_MS ? p->len : (uint64_t)p->len * p->len / f->flying;
    }
    f->flying -= p->len;
    p->flow = NULL;
    flow_wake(f);
}

void client_flows_free(struct client_lane *l)
{
    struct list *link;

    while ((link = list_pop(&l->flows)) != NULL)
        free(container_of(link, struct client_flow, link));
    hash_deinit(&l->flows_by_osd);
}
