#include "gw/server.h"

#include <errno.h>

#include "base/log.h"

enum { RETRY_MS = 100 }; /* after an accept that failed */

static void listener_on_accepted(struct loop_op *op)
{
    struct gw_listener *l = container_of(op, struct gw_listener, accept);

    l->is_done = true;
    loop_wake(l->server->loop, &l->task);
}

static void listener_on_retry(struct loop_timer *timer)
{
    struct gw_listener *l = container_of(timer, struct gw_listener, retry);

    loop_wake(l->server->loop, &l->task);
}

static void listener_pause(struct gw_listener *l, uint32_t ms)
{
    struct loop *loop = l->server->loop;

    loop_timer_start(loop, &l->retry, loop_now(loop) + ms * NS_PER_MS);
}

/* Two may both be accepting when one place is left: each keeps one. */
static bool server_is_full(const struct gw_server *s)
{
    return s->connections + s->listeners_count > s->connections_max;
}

static void listener_take(struct gw_listener *l)
{
    struct gw_server *s = l->server;

    const bool is_surplus = l->is_surplus && server_is_full(s), is_stale = l->is_stale;

    l->is_stale = false;
    l->is_done = false;
    l->is_accepting = false;
    l->is_surplus = false;
    if (l->accept.result == 0 && is_stale) {
        loop_conn_close(l->accept.conn);
    } else if (l->accept.result == 0) {
        s->connections++;
        s->connections_total++;
        s->accepted_by = (uint32_t)(l - s->listeners);
        if (is_surplus)
            s->protocol->refuse(s, l->accept.conn);
        else
            s->protocol->start(s, l->accept.conn);
    } else if (l->accept.result != -ECANCELED) {
        log_warn(s->protocol->name, "cannot accept a connection error=%d", (int)-l->accept.result);
        listener_pause(l, RETRY_MS);
    }
}

static void server_finish_stop(struct gw_server *s)
{
    struct loop_msg *msg = s->stop_msg;

    if (msg == NULL || s->connections > 0)
        return;
    for (uint32_t i = 0; i < GW_PORT_END; i++) {
        if (s->listeners[i].is_accepting)
            return;
    }
    s->stop_msg = NULL;
    loop_post(s->stop_to, msg);
}

static void listener_step(struct task *task)
{
    struct gw_listener *l = container_of(task, struct gw_listener, task);
    struct gw_server *s = l->server;

    if (l->is_done)
        listener_take(l);
    if (s->is_stopping) {
        server_finish_stop(s);
        return;
    }
    if (l->listener == NULL || l->is_accepting || loop_timer_is_running(&l->retry))
        return;
    if (server_is_full(s)) {
        l->is_surplus = !s->protocol->make_room(s) && s->protocol->refuse != NULL &&
                        s->connections + s->listeners_count <= s->connections_max + GW_REFUSED_MAX;
        if (!l->is_surplus) {
            listener_pause(l, s->protocol->room_ms);
            return;
        }
    }
    l->is_accepting = true;
    loop_accept(s->loop, &l->accept, l->listener);
}

static void listener_open(struct gw_listener *l, struct loop_listener *listener)
{
    check(l->listener == NULL && !l->server->is_stopping);
    l->listener = listener;
    l->server->listeners_count++;
    loop_wake(l->server->loop, &l->task);
}

static void listener_close(struct gw_listener *l)
{
    if (l->listener == NULL)
        return;
    loop_timer_stop(l->server->loop, &l->retry);
    loop_listener_close(l->listener);
    l->listener = NULL;
    l->is_stale = l->is_accepting;
    l->server->listeners_count--;
}

static void server_add_listener(struct gw_server *s, struct loop_listener *listener)
{
    listener_open(&s->listeners[s->listeners[0].listener == NULL ? 0 : 1], listener);
}

void gw_server_init(struct gw_server *s, struct loop *loop, const struct gw_protocol *protocol,
                    uint32_t connections_max)
{
    *s = (struct gw_server){.loop = loop,
                            .protocol = protocol,
                            .connections_max = connections_max,
                            .connections_most = connections_max};
    for (struct gw_listener *l = s->listeners; l < s->listeners + GW_PORT_END; l++) {
        l->server = s;
        task_init(&l->task, listener_step);
        loop_op_init(&l->accept, listener_on_accepted);
        loop_timer_init(&l->retry, listener_on_retry);
    }
}

void gw_server_limit(struct gw_server *s, uint32_t connections_max)
{
    s->connections_max =
        connections_max < s->connections_most ? connections_max : s->connections_most;
}

int gw_server_listen(struct gw_server *s, const struct loop_addr *addr, const char *unix_path,
                     struct loop_addr *bound)
{
    struct loop_listener *tcp = NULL, *local = NULL;
    int error = 0;

    *bound = (struct loop_addr){0};
    if (addr != NULL)
        error = loop_listen(s->loop, addr, &tcp, bound);
    if (error == 0 && unix_path != NULL)
        error = loop_listen_unix(s->loop, unix_path, &local);
    if (error != 0) {
        if (tcp != NULL)
            loop_listener_close(tcp);
        return error;
    }
    if (tcp != NULL)
        server_add_listener(s, tcp);
    if (local != NULL)
        server_add_listener(s, local);
    return 0;
}

int gw_server_open_port(struct gw_server *s, enum gw_port which, const struct loop_addr *addr)
{
    struct loop_listener *listener;
    struct loop_addr bound;
    const int error = loop_listen(s->loop, addr, &listener, &bound);

    if (error == 0)
        listener_open(&s->listeners[which], listener);
    return error;
}

void gw_server_close_port(struct gw_server *s)
{
    listener_close(&s->listeners[GW_PORT_MAIN]);
    listener_close(&s->listeners[GW_PORT_HELPER]);
    atomic_fetch_add(&s->closings, 1);
}

uint32_t gw_server_opening(const struct gw_server *s)
{
    return s->accepted_by >= GW_PORT_MAIN ? atomic_load(&s->closings) + 1 : 0;
}

bool gw_server_has_closed(const struct gw_server *s, uint32_t opening)
{
    return opening != 0 && opening <= atomic_load(&s->closings);
}

void gw_server_conn_gone(struct gw_server *s)
{
    s->connections--;
    for (struct gw_listener *l = s->listeners; l < s->listeners + GW_PORT_END; l++) {
        if (l->listener == NULL)
            continue;
        loop_timer_stop(s->loop, &l->retry);
        loop_wake(s->loop, &l->task);
    }
    if (s->is_stopping)
        loop_wake(s->loop, &s->listeners[0].task);
}

void gw_server_stop(struct gw_server *s, struct loop *to, struct loop_msg *done_msg)
{
    check(!s->is_stopping);

    s->is_stopping = true;
    s->stop_to = to;
    s->stop_msg = done_msg;
    for (uint32_t i = 0; i < GW_PORT_END; i++)
        listener_close(&s->listeners[i]);
    loop_wake(s->loop, &s->listeners[0].task); /* it ends the stop, even if it never listened */
}

void gw_server_deinit(struct gw_server *s)
{
    for (uint32_t i = 0; i < GW_PORT_END; i++)
        task_cancel(&s->listeners[i].task);
}
