#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

/*
 * Congestion control: a window limits the bytes in flight to and from each primary. It is counted
 * over *parts*, the pieces of operations that lie in one object each.
 *
 * Deadlines count from when a call is queued. With more in flight than a slow link or disk
 * completes in that time, every call would time out and be resent, forever. Primaries would also
 * blame their replicas for the time that requests spend in queues.
 *
 * So the window follows the latency of replies. It doubles with each round of quick replies, grows
 * by one part with each round of other timely ones, and halves while replies are late, down to a
 * few parts.
 *
 * If no reply arrives at all, the parts in flight may be waiting for a hung disk that the queued
 * parts do not need. So after a while they are *written off*: they no longer count against the
 * window, and queued parts are sent.
 *
 * Parts for a *silent* PG, one that has left a part unanswered, have a separate window, which may
 * shrink to one part. So a stuck PG delays no other PG, and one that is merely slow is still
 * throttled. The queue of that window alternates between PGs, and the usual queue between images.
 *
 * Below about 256 KB/s between a client and a primary, a deep queue is mistaken for a hung disk,
 * and requests are resent.
 */

enum {
    FLOW_WINDOW_START = 1 << 20,
    FLOW_PARTS_LEAST = 4,
    FLOW_WEIGHT_LEAST = 16 << 10, /* of a part */
    FLOW_QUICK_MS = 100,
    FLOW_LATE_MS = 400,
    FLOW_STALL_MS = 500,
    FLOW_IMAGE_BUCKETS = 31,
};

struct client_flow {
    struct client_flows *of;
    struct list waiting; /* client_part.flow_link */
    uint64_t window, flying;
    uint64_t halved_ns;
    uint64_t moved_ns; /* a part has come back, or the first one has gone */
    uint32_t round;    /* of writing off */
};

/* Writes may wait for a PG that still answers reads, and one pool where others do not: each has its own. */
struct client_flows {
    struct hash_link by_osd;
    struct list link;    /* in client_lane.flows */
    uint64_t silent_pgs; /* a bit for each number, round and round */
    struct client_flow usual, silent;
    uint64_t turn;                           /* of the last part that left the usual line */
    uint64_t last_turns[FLOW_IMAGE_BUCKETS]; /* given to the images with this remainder */
};

static uint64_t pg_bit(const struct client_part *p)
{
    return UINT64_C(1) << p->route.pg % 64;
}

static uint64_t weight_of(const struct client_part *p)
{
    return p->len > FLOW_WEIGHT_LEAST ? p->len : FLOW_WEIGHT_LEAST;
}

static struct client_flows *flows_make(struct client_lane *lane, uint64_t key)
{
    struct client_flows *both = mem_zalloc(sizeof(*both));

    both->usual = both->silent = (struct client_flow){.of = both, .window = FLOW_WINDOW_START};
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

static bool flow_has_room(const struct client_flow *f, const struct client_part *p)
{
    return f->flying == 0 || f->flying + weight_of(p) <= f->window;
}

static struct client_part *flow_first(const struct client_flow *f)
{
    return list_empty(&f->waiting) ? NULL
                                   : container_of(f->waiting.next, struct client_part, flow_link);
}

static void flow_wake(const struct client_flow *f)
{
    struct client_part *p = flow_first(f);

    if (p != NULL && flow_has_room(f, p))
        loop_wake(p->client->loop, &p->task);
}

static void flow_halve(struct client_flow *f, uint64_t weight, uint64_t now)
{
    const uint64_t few = FLOW_PARTS_LEAST * weight;
    const uint64_t least = f != &f->of->usual        ? 0
                           : few < FLOW_WINDOW_START ? few
                                                     : FLOW_WINDOW_START;
    const uint64_t half = (f->flying < f->window ? f->flying : f->window) / 2;

    if (now - f->halved_ns < FLOW_LATE_MS * NS_PER_MS)
        return;
    if (f->window > least)
        f->window = half > least ? half : least;
    f->halved_ns = now;
}

static void flow_write_off(struct client_flow *f, const struct client_part *first)
{
    const uint64_t now = loop_turn_ns(first->client->loop);
    const uint64_t stall_ms = FLOW_STALL_MS + (f == &f->of->usual ? 0 : CLIENT_TRY_MS);

    if (now - f->moved_ns < stall_ms * NS_PER_MS)
        return;
    flow_halve(f, weight_of(first), now);
    f->flying = 0;
    f->round++;
}

/* The n-th waiting part of an image goes behind the n-th of all others. */
static struct list *flow_place_by_image(struct client_flows *both, struct client_part *p)
{
    uint64_t *last = &both->last_turns[p->op->handle->id % FLOW_IMAGE_BUCKETS];
    struct list *line = &both->usual.waiting, *pos = line;

    p->flow_turn = *last = (*last > both->turn && !list_empty(line) ? *last : both->turn) + 1;
    while (pos->prev != line &&
           container_of(pos->prev, struct client_part, flow_link)->flow_turn > p->flow_turn)
        pos = pos->prev;
    return pos;
}

/* Before what it gets in line. The first of a silent PG passes the second of any other. */
static struct list *flow_place_for(struct client_flow *f, struct client_part *p)
{
    uint64_t before = 0;

    if (f == &f->of->usual)
        return flow_place_by_image(f->of, p);
    list_for_each (pos, &f->waiting) {
        const uint64_t bit = pg_bit(container_of(pos, struct client_part, flow_link));
        if (bit == pg_bit(p))
            break;
        if ((before & bit) != 0)
            return pos;
        before |= bit;
    }
    return &f->waiting;
}

/* True: it is the first in line, and has left it. */
static bool flow_line_up(struct client_flow *f, struct client_part *p)
{
    if (p->flow != f) {
        client_flow_leave(p);
        p->flow = f;
        list_init(&p->flow_link);
        list_push(flow_place_for(f, p), &p->flow_link);
    }
    if (flow_first(f) != p)
        return false;
    if (!flow_has_room(f, p))
        flow_write_off(f, p);
    if (!flow_has_room(f, p))
        return false;
    list_remove(&p->flow_link);
    if (f == &f->of->usual)
        f->of->turn = p->flow_turn;
    return true;
}

bool client_flow_enter(struct client_part *p)
{
    if (p->op->kind != CLIENT_READ && p->op->kind != CLIENT_WRITE)
        return true;
    struct client_flow *f = flow_of(p);
    const bool is_free = p->flow == NULL && list_empty(&f->waiting) && flow_has_room(f, p);
    if (!is_free && !flow_line_up(f, p))
        return false;
    p->flow = f;
    p->flow_round = f->round;
    p->flies_since_ns = loop_turn_ns(p->client->loop);
    if (f->flying == 0)
        f->moved_ns = p->flies_since_ns;
    f->flying += weight_of(p);
    if (!is_free)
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

static bool primary_was_silent(const struct client_part *p)
{
    if (p->call_is_done)
        return p->call.status == -ETIMEDOUT;
    for (const struct client_leg *leg = p->legs; leg != NULL; leg = leg->next) {
        if (leg->leads && leg->call.status == -ETIMEDOUT)
            return true;
    }
    return false;
}

void client_flow_land(struct client_part *p)
{
    struct client_flow *f = p->flow;
    const uint64_t now = loop_turn_ns(p->client->loop), took_ns = now - p->flies_since_ns;
    const uint64_t weight = weight_of(p);
    const bool went_well = p->call_is_done ? p->call.status == 0 : !p->has_failed_leg;

    if (went_well && p->near == 0) /* a shard that is read alone says nothing of the primary */
        f->of->silent_pgs &= ~pg_bit(p);
    else if (!went_well && primary_was_silent(p))
        f->of->silent_pgs |= pg_bit(p);
    p->flow = NULL;
    f->moved_ns = now;
    if (p->flow_round != f->round)
        return;
    /* The OSD has no memory for more answers to us. */
    const bool is_refused =
        p->op->kind == CLIENT_READ && p->call_is_done && p->call.status == -EBUSY;
    if (took_ns >= FLOW_LATE_MS * NS_PER_MS || is_refused)
        flow_halve(f, weight, now);
    else if (went_well && !list_empty(&f->waiting))
        f->window += took_ns < FLOW_QUICK_MS * NS_PER_MS ? weight : weight * weight / f->flying;
    f->flying -= weight;
    flow_wake(f);
}

void client_flows_free(struct client_lane *l)
{
    struct list *link;

    while ((link = list_pop(&l->flows)) != NULL)
        free(container_of(link, struct client_flows, link));
    hash_deinit(&l->flows_by_osd);
}
