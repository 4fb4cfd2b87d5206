/*
 * Detects S3 clients that disconnect while their requests wait, because libmicrohttpd does not
 * watch a suspended connection (../README.md, S9). The pending operations of such a request are
 * cancelled, and it then ends as after any other error.
 */

#include "gw/s3/internal.h"

enum { WATCH_MS = 1000 };

void s3_request_cancel(struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;

    if (b->cancel_ask == NULL)
        return;
    for (uint32_t i = 0; i < S3_DEPTH_MAX; i++)
        b->cancel_io(&r->pieces[i].io);
    b->cancel_ask(&r->meta);
    if (r->cors_meta != NULL)
        b->cancel_ask(r->cors_meta);
    for (uint32_t i = 0; r->many_left > 0 && i < r->many_count; i++)
        b->cancel_ask(&r->many[i]);
    if (r->change.is_drawing)
        s3_draw_cancel(r);
}

/* A client that has only closed its sending side looks the same, so a request that advances is left alone. */
static void watch_request(struct s3_request *r)
{
    const uint32_t events = r->events;
    const bool is_stuck = r->watch.is_seen && events == r->watch.events;

    r->watch.is_seen = true;
    r->watch.events = events;
    if (!is_stuck || r->busy == 0 || !s3_client_has_closed(r))
        return;
    r->is_abandoned = true;
    s3_pin_release(r);
    s3_request_cancel(r);
    if (s3_room_stop_waiting(r))
        s3_ask_refuse(r, -ECONNABORTED);
}

static void watch_schedule(struct s3_carrier *c)
{
    if (!list_empty(&c->watched) && !loop_timer_is_running(&c->watch))
        loop_timer_start(c->loop, &c->watch, loop_now(c->loop) + WATCH_MS * NS_PER_MS);
}

static void watch_on_timer(struct loop_timer *timer)
{
    struct s3_carrier *c = container_of(timer, struct s3_carrier, watch);

    list_for_each (pos, &c->watched)
        watch_request(container_of(pos, struct s3_request, watch.link));
    watch_schedule(c);
}

void s3_watch_init(struct s3_carrier *c)
{
    list_init(&c->watched);
    loop_timer_init(&c->watch, watch_on_timer);
}

void s3_watch_add(struct s3_request *r)
{
    if (list_empty(&r->watch.link))
        list_push(&r->carrier->watched, &r->watch.link);
    watch_schedule(r->carrier);
}
