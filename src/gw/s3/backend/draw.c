/*
 * Draws the tickets of S3 changes so that two changes with the same URL path get them in order of
 * arrival (../README.md, S10).
 *
 * Each loop's backend keeps the order of its own draws. So a change draws on its own loop, unless
 * another one with its path still waits for a ticket: then it queues behind that one, on that one's
 * loop. Paths that share a slot only cost a needless trip.
 *
 *     its loop:   s3_draw_start()   s3_draw_cancel()                      done(), when all are back
 *     draw.at:            `--> draw_there()   `--> cancel_there() ...  --'
 */

#include "base/crc32c.h"
#include "gw/s3/internal.h"

struct s3_path *s3_path_of(struct s3_server *s, const char *method, const char *uri)
{
    if (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0)
        return NULL;
    const size_t len = strcspn(uri, "?");
    if (strstr(uri + len, "partNumber=") != NULL)
        return NULL;
    return &s->paths[crc32c(0, uri, len) % COUNT_OF(s->paths)];
}

/* Returns the loop that draws. */
static struct s3_carrier *path_enter(const struct s3_request *r)
{
    struct s3_path *path = r->draw.path;

    if (path == NULL)
        return r->carrier;
    pthread_mutex_lock(&r->server->paths_lock);
    if (path->count++ == 0)
        path->at = r->carrier;
    struct s3_carrier *at = path->at;
    pthread_mutex_unlock(&r->server->paths_lock);
    return at;
}

static void path_leave(const struct s3_request *r)
{
    if (r->draw.path == NULL)
        return;
    pthread_mutex_lock(&r->server->paths_lock);
    r->draw.path->count--;
    pthread_mutex_unlock(&r->server->paths_lock);
}

static void pass(const struct s3_request *r, const struct s3_carrier *to, struct loop_msg *msg,
                 void (*run)(struct loop_msg *msg))
{
    msg->run = run;
    if (r->draw.at == r->carrier)
        run(msg);
    else
        loop_post(to->loop, msg);
}

/* ---- Back on the request's loop ---- */

static void message_is_back(struct s3_request *r)
{
    if (--r->draw.away > 0)
        return;
    path_leave(r);
    r->draw.done(r);
}

static void draw_is_back(struct loop_msg *msg)
{
    message_is_back(container_of(msg, struct s3_request, draw.msg));
}

static void cancel_is_back(struct loop_msg *msg)
{
    message_is_back(container_of(msg, struct s3_request, draw.cancel_msg));
}

/* ---- On the loop that draws ---- */

static void draw_on_ticket(struct s3_ticket *t)
{
    struct s3_request *r = container_of(t, struct s3_request, draw.ticket);

    r->draw.is_with_backend = false;
    pass(r, r->carrier, &r->draw.msg, draw_is_back);
}

static void draw_there(struct loop_msg *msg)
{
    struct s3_draw *d = container_of(msg, struct s3_draw, msg);

    d->is_with_backend = true;
    d->at->backend->draw(d->at->backend, &d->ticket);
}

static void cancel_there(struct loop_msg *msg)
{
    struct s3_request *r = container_of(msg, struct s3_request, draw.cancel_msg);

    if (r->draw.is_with_backend)
        r->draw.at->backend->cancel_draw(&r->draw.ticket);
    pass(r, r->carrier, msg, cancel_is_back);
}

/* ---- On the request's loop ---- */

void s3_draw_start(struct s3_request *r, void (*done)(struct s3_request *r))
{
    struct s3_draw *d = &r->draw;

    check(d->away == 0);
    *d = (struct s3_draw){.path = d->path,
                          .at = path_enter(r),
                          .done = done,
                          .away = 1,
                          .ticket = {.volume = r->key.volume, .done = draw_on_ticket}};
    pass(r, d->at, &d->msg, draw_there);
}

void s3_draw_cancel(struct s3_request *r)
{
    struct s3_draw *d = &r->draw;

    check(d->away > 0);
    if (d->is_cancelled)
        return;
    d->is_cancelled = true;
    d->away++;
    pass(r, d->at, &d->cancel_msg, cancel_there);
}
