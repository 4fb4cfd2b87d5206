/*
 * Runs a loop's libmicrohttpd daemon, which has no thread of its own. One run gives each ready
 * connection one read or write. A run is due when the daemon's epoll descriptor has news, when the
 * last run has left work, when a connection times out, and when one was added or resumed, of which
 * the library tells nobody.
 *
 * A run is a message, not a task: between two runs the loop also sees to its own sockets and timers.
 */

#include "gw/s3/internal.h"

void s3_pump_soon(struct s3_carrier *c)
{
    if (c->is_pump_posted)
        return;
    c->is_pump_posted = true;
    loop_post(c->loop, &c->pump_msg);
}

void s3_resume(struct s3_request *r)
{
    MHD_resume_connection(r->connection);
    s3_pump_soon(r->carrier);
}

static void pump_on_news(struct loop_op *op)
{
    struct s3_carrier *c = container_of(op, struct s3_carrier, news);

    c->is_watching = false;
    s3_pump_soon(c);
}

static void pump_on_timeout(struct loop_timer *timer)
{
    s3_pump_soon(container_of(timer, struct s3_carrier, timeout));
}

static void pump_run(struct loop_msg *msg)
{
    struct s3_carrier *c = container_of(msg, struct s3_carrier, pump_msg);
    MHD_UNSIGNED_LONG_LONG wait_ms;

    c->is_pump_posted = false;
    check(MHD_run(c->daemon) == MHD_YES);
    const bool has_deadline = MHD_get_timeout(c->daemon, &wait_ms) == MHD_YES;
    if (has_deadline && wait_ms == 0)
        s3_pump_soon(c);
    if (c->is_pump_posted)
        return;
    /* All connections have the same patience, so no deadline comes before one that we wait for. */
    if (has_deadline && !loop_timer_is_running(&c->timeout))
        loop_timer_start(c->loop, &c->timeout, loop_now(c->loop) + wait_ms * NS_PER_MS);
    if (!c->is_watching)
        loop_watch(c->loop, &c->news,
                   MHD_get_daemon_info(c->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd);
    c->is_watching = true;
}

void s3_pump_init(struct s3_carrier *c)
{
    c->pump_msg.run = pump_run;
    loop_op_init(&c->news, pump_on_news);
    loop_timer_init(&c->timeout, pump_on_timeout);
}
