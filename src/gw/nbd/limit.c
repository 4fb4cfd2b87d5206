#include <stdlib.h>

#include "gw/nbd/internal.h"

/* An export without limits has no budget, and its requests look at nothing else. */

enum { PACE_MS = 500 }; /* in which new limits are seen */

/* At this time at the latest. */
static void pace_at(struct nbd_server *s, uint64_t at_ns)
{
    if (loop_timer_is_running(&s->pace) && s->pace_ns <= at_ns)
        return;
    s->pace_ns = at_ns;
    loop_timer_start(s->loop, &s->pace, at_ns);
}

bool nbd_limit_admits(struct nbd_conn *c)
{
    const struct gw_budget *b = c->export->budget;
    const uint64_t free_ns = b != NULL ? gw_budget_free_ns(b) : 0;

    if (free_ns <= nbd_conn_now(c))
        return true;
    pace_at(c->server, free_ns);
    return false;
}

void nbd_limit_count(struct nbd_conn *c, const struct nbd_command *cmd)
{
    const bool has_data =
        cmd->type == NBD_READ || cmd->type == NBD_WRITE || nbd_command_makes_zeros(cmd);
    /* Zeros may be gigabytes, and nothing else would be answered while their time lasts. */
    const uint64_t bytes = cmd->len < NBD_LEN_MAX ? cmd->len : NBD_LEN_MAX;

    gw_budget_spend(c->export->budget, nbd_conn_now(c), has_data ? bytes : 0);
    list_remove(&c->export_link); /* they are woken in this order: others come first */
    list_push(&c->export->conns, &c->export_link);
}

static const struct client_handle *handle_of(const struct nbd_export *e)
{
    list_for_each (pos, &e->conns) {
        const struct nbd_conn *c = container_of(pos, struct nbd_conn, export_link);
        if (c->handle != NULL)
            return c->handle;
    }
    return NULL;
}

static void export_see_limits(const struct nbd_server *s, struct nbd_export *e)
{
    const struct client_handle *handle = handle_of(e);
    struct gw_limits now = {0};

    if (handle == NULL) /* who comes back finds its debt */
        return;
    s->backend->limits(handle, &now);
    if (now.iops == 0 && now.rate == 0) {
        free(e->budget);
        e->budget = NULL;
        return;
    }
    if (e->budget == NULL)
        e->budget = mem_zalloc(sizeof(*e->budget));
    gw_budget_limit(e->budget, &now);
}

void nbd_pace_on_timer(struct loop_timer *timer)
{
    struct nbd_server *s = container_of(timer, struct nbd_server, pace);

    list_for_each (pos, &s->exports) {
        struct nbd_export *e = container_of(pos, struct nbd_export, link);
        bool had_limits = e->budget != NULL;
        export_see_limits(s, e);
        if (!had_limits)
            continue;
        list_for_each (at, &e->conns)
            loop_wake(s->loop, &container_of(at, struct nbd_conn, export_link)->task);
    }
    if (!list_empty(&s->exports))
        pace_at(s, loop_now(s->loop) + PACE_MS * NS_PER_MS);
}

void nbd_pace_start(struct nbd_server *s)
{
    if (s->backend->limits != NULL)
        pace_at(s, loop_now(s->loop));
}
