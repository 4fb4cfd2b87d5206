/*
 * Operations that wait for space instead of failing with -ENOSPC.
 *
 * A refusal is final for that write's sequence number (C18 in README.md), so a refused operation
 * has nothing in flight. It is parked, and later starts again from scratch. While refusals
 * continue, the parked operations take turns, and only one is retried per tick, so a full pool is
 * not sent the whole backlog over and over. After a tick without a refusal, all of them are
 * retried.
 *
 * The wait is published for `skerry status` (notice.c).
 */

#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mark.h"

enum {
    SPACE_TICK_MS = 250,
    SPACE_QUIET_TICKS = 8, /* without a refusal: the wait is over */
    SPACE_RENEW_S = META_SPACE_SHOWN_S / 2,
};

/* One for each image that waits. It outlives its operations, to withdraw its report. */
struct space_wait {
    struct client *client;
    struct list link; /* in client.space_waits */
    uint64_t image;
    struct list parked; /* client_op.link */
    struct loop_timer timer;
    uint32_t quiet_ticks;

    uint64_t renew_ns; /* 0: nothing is published */
};

static void wait_restart(struct space_wait *w, uint32_t most)
{
    for (; most > 0 && !list_empty(&w->parked); most--)
        client_op_start(w->client, container_of(list_pop(&w->parked), struct client_op, link));
}

static void wait_schedule(struct space_wait *w)
{
    struct loop *l = w->client->loop;

    loop_timer_start(l, &w->timer, loop_now(l) + SPACE_TICK_MS * NS_PER_MS);
}

static void wait_on_tick(struct loop_timer *timer)
{
    struct space_wait *w = container_of(timer, struct space_wait, timer);
    struct client *c = w->client;

    wait_restart(w, w->quiet_ticks == 0 ? 1 : UINT32_MAX);
    const bool is_over = ++w->quiet_ticks > SPACE_QUIET_TICKS;
    if (is_over && w->renew_ns == 0 &&
        !client_notice_is_pending(c, CLIENT_NOTICE_SPACE, w->image)) {
        check(list_empty(&w->parked));
        list_remove(&w->link);
        free(w);
        return;
    }
    if ((is_over || loop_now(c->loop) >= w->renew_ns) &&
        client_notice_set(c, CLIENT_NOTICE_SPACE, w->image, !is_over))
        w->renew_ns = is_over ? 0 : loop_now(c->loop) + SPACE_RENEW_S * NS_PER_S;
    wait_schedule(w);
}

static struct space_wait *wait_find(const struct client_handle *h)
{
    list_for_each (pos, &h->client->space_waits) {
        struct space_wait *w = container_of(pos, struct space_wait, link);
        if (w->image == h->id)
            return w;
    }
    return NULL;
}

static struct space_wait *wait_begin(const struct client_handle *h)
{
    struct space_wait *w = mem_zalloc(sizeof(*w));

    log_warn("client", "writes wait: the pool is full or at its quota image=%llu",
             (unsigned long long)h->id);
    w->client = h->client;
    w->image = h->id;
    list_init(&w->parked);
    list_init(&w->link);
    list_push(&h->client->space_waits, &w->link);
    loop_timer_init(&w->timer, wait_on_tick);
    wait_schedule(w);
    return w;
}

bool client_space_park(struct client_op *op)
{
    const struct client_handle *h = op->handle;

    if (h->when_full == CLIENT_FULL_CANCELS)
        op->result = -ECANCELED;
    if (h->when_full != CLIENT_FULL_WAITS)
        return false;
    MARK(write_waits_for_space);
    struct space_wait *w = wait_find(h);
    if (w == NULL)
        w = wait_begin(h);
    w->quiet_ticks = 0;
    list_push(&w->parked, &op->link);
    return true;
}

void client_handle_wait_for_space(struct client_handle *h)
{
    h->when_full = CLIENT_FULL_WAITS;
}

static void parked_on_cancel(struct task *task)
{
    struct client_op *op = container_of(task, struct client_op, task);

    op->result = -ECANCELED;
    op->done(op);
}

void client_handle_stop_waiting(struct client_handle *h)
{
    if (h->when_full != CLIENT_FULL_WAITS)
        return;
    h->when_full = CLIENT_FULL_CANCELS;
    struct space_wait *w = wait_find(h);
    if (w == NULL)
        return;
    for (struct list *pos = w->parked.next, *next; pos != &w->parked; pos = next) {
        struct client_op *op = container_of(pos, struct client_op, link);
        next = pos->next;
        if (op->handle != h)
            continue;
        list_remove(pos);
        task_init(&op->task, parked_on_cancel);
        loop_wake(h->client->loop, &op->task);
    }
}

bool client_is_waiting_for_space(const struct client *c)
{
    return !list_empty(&c->space_waits);
}

void client_space_waits_free(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->space_waits)) != NULL)
        free(container_of(link, struct space_wait, link));
}
