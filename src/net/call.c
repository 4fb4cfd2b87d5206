/*
 * A call, from rpc_call_start() to done().
 *
 *     WAITING --connection up--> QUEUED --its turn--> SENT --+
 *        |                          |                  |    |answer, or any other end
 *        +---------any end----------+------------------+    v
 *                                                    HELD (socket or other loop uses its memory)
 *     LENT (from WAITING too: net_link()) ------------>|    |
 *                                                      v    v
 *                                                     ENDED --task--> done(), IDLE
 *
 * A call that is lent to a network loop (relay.h) is LENT too. If that loop declines it, the call
 * starts over from IDLE.
 *
 * The happy path: the call is queued on the peer's channel and sent with the next batch; conn_receive.c
 * receives its answer into its buffers, and call_end() ends it.
 *
 * The answer, the connection, the deadline or the caller can end a call. All of them go through
 * call_end(). It acts on the first, and takes the call off every list on which the others would
 * find it. Only call_step() calls done(), from the run queue.
 */

#include <errno.h>

#include "base/state.h"
#include "net/internal.h"

static const uint32_t call_moves[CALL_STATES] = {
    [CALL_IDLE] = TO(CALL_WAITING) | TO(CALL_LENT) | TO(CALL_ENDED) | TO(CALL_QUEUED),
    [CALL_WAITING] = TO(CALL_QUEUED) | TO(CALL_LENT) | TO(CALL_ENDED),
    [CALL_QUEUED] = TO(CALL_SENT) | TO(CALL_ENDED),
    [CALL_SENT] = TO(CALL_HELD) | TO(CALL_ENDED),
    [CALL_LENT] = TO(CALL_HELD) | TO(CALL_ENDED) | TO(CALL_IDLE),
    [CALL_HELD] = TO(CALL_ENDED),
    [CALL_ENDED] = TO(CALL_IDLE),
};

enum { CALL_HOLDS = CALL_IN_SEND | CALL_IN_RECV | CALL_IS_LENT };

static void call_check(const struct rpc_call *c)
{
    switch ((enum call_state)c->state) {
    case CALL_WAITING:
    case CALL_QUEUED:
        check(!list_empty(&c->link));
        check((c->flags & CALL_HOLDS) == 0);
        break;
    case CALL_SENT:
        check(c->conn != NULL && c->id != 0);
        break;
    case CALL_LENT:
        check((c->loan != NULL || c->relay_loan != NULL) && (c->flags & CALL_IS_LENT));
        break;
    case CALL_HELD:
        check((c->flags & CALL_HOLDS) != 0 && (c->flags & CALL_HASHED) == 0);
        break;
    case CALL_ENDED:
    case CALL_IDLE:
        check((c->flags & (CALL_HOLDS | CALL_HASHED)) == 0);
        break;
    case CALL_STATES:
        never("no state");
    }
}

void call_move(struct rpc_call *c, enum call_state next)
{
    check(c->state < CALL_STATES && state_may_move(call_moves, c->state, next));
    c->state = next;
    call_check(c);
}

bool call_is_over(const struct rpc_call *c)
{
    return c->state == CALL_HELD || c->state == CALL_ENDED;
}

static void call_ended(struct rpc_call *c)
{
    check(list_empty(&c->link));
    call_move(c, CALL_ENDED);
    loop_wake(net_loop(c->net), &c->task);
}

void call_end(struct rpc_call *c, int status, bool answered)
{
    check(!call_is_over(c) && c->state != CALL_IDLE);
    check(status <= 0);

    c->end_status = status;
    c->answered = answered;
    if (c->flags & CALL_HASHED) {
        hash_remove(&c->net->calls_by_id, &c->by_id);
        c->flags &= ~(uint32_t)CALL_HASHED;
    }
    if (c->conn != NULL)
        conn_forget_call(c->conn, c);
    if (c->loan != NULL)
        local_recall(c);
    if (c->relay_loan != NULL)
        relay_recall(c);
    if ((c->flags & CALL_IN_SEND) == 0) /* else the link is the connection's */
        list_remove(&c->link);
    if ((c->flags & CALL_HOLDS) == 0)
        call_ended(c);
    else
        call_move(c, CALL_HELD);
}

void call_unhold(struct rpc_call *c, uint32_t hold)
{
    check(c->flags & hold);

    c->flags &= ~hold;
    if (c->state == CALL_HELD && (c->flags & CALL_HOLDS) == 0)
        call_ended(c);
}

/* `c` is its caller's after this. */
static void call_finish(struct rpc_call *c)
{
    loop_timer_stop(net_loop(c->net), &c->timer);
    if (c->flags & CALL_COUNTED) {
        struct peer *p = c->peer;
        p->calls--;
        c->flags &= ~(uint32_t)CALL_COUNTED;
    }
    c->status = c->end_status;
    if (!c->answered) {
        c->reply_body = (struct slice){NULL, 0};
        c->reply_data_len = 0;
        c->reply_revision = 0;
        c->reply_incarnation = 0;
        c->reply_version = 0;
    }
    c->conn = NULL;
    call_move(c, CALL_IDLE);
    c->done(c);
}

static void call_step(struct task *task)
{
    struct rpc_call *c = container_of(task, struct rpc_call, task);

    if (c->flags & CALL_RETURNED) {
        c->flags &= ~(uint32_t)CALL_RETURNED;
        if (c->state == CALL_LENT) /* else its deadline was first, and it keeps that */
            call_end(c, c->status, c->lent_answered);
        call_unhold(c, CALL_IS_LENT);
        return; /* woken again, ENDED */
    }
    if (c->state == CALL_ENDED) {
        call_finish(c);
        return;
    }
    if ((c->flags & CALL_OVERDUE) && !call_is_over(c))
        call_end(c, -ETIMEDOUT, false);
}

static void call_on_deadline(struct loop_timer *t)
{
    struct rpc_call *c = container_of(t, struct rpc_call, timer);

    c->flags |= CALL_OVERDUE;
    loop_wake(net_loop(c->net), &c->task);
}

static void call_check_arguments(const struct rpc_call *c)
{
    size_t data_len = 0;

    check(c->done != NULL);
    check(c->deadline_ns > 0);
    check(c->body.len <= NET_BODY_MAX);
    check(c->data_count >= 0 && c->data_count <= NET_IOVS_MAX);
    for (int i = 0; i < c->data_count; i++)
        data_len += c->data[i].iov_len;
    check(data_len <= NET_DATA_MAX);
}

static void call_init(struct net *n, struct rpc_call *c, struct peer *p)
{
    call_check_arguments(c);

    c->net = n;
    c->conn = NULL;
    c->peer = p;
    c->loan = NULL;
    c->relay_loan = NULL;
    c->state = CALL_IDLE;
    c->flags = 0;
    c->oneway = false;
    c->id = ++n->id_last;
    c->end_status = 0;
    c->answered = false;
    c->from_incarnation = n->config.incarnation;
    list_init(&c->link);
    task_init(&c->task, call_step);
    loop_timer_init(&c->timer, call_on_deadline);
}

void call_open(struct net *n, struct rpc_call *c, struct peer *p)
{
    call_init(n, c, p);
    p->calls++;
    c->flags |= CALL_COUNTED;
}

void call_route(struct rpc_call *c)
{
    struct net *local = peer_local(c->peer);

    loop_timer_start(net_loop(c->net), &c->timer, c->deadline_ns);
    if (local != NULL)
        local_lend(c, local);
    else
        peer_send_call(c->peer, c);
}

static void call_start(struct net *n, struct rpc_call *c, bool oneway)
{
    struct peer *p = peer_get(n, c->to);

    if (p->calls + (p->loans_recalled > 0 && peer_local(p) != NULL ? p->loans_recalled : 0) >=
        NET_CALLS_MAX) {
        call_init(n, c, p);
        c->end_status = -EBUSY;
        call_ended(c);
        return;
    }
    call_open(n, c, p);
    c->oneway = oneway;
    call_route(c);
}

void rpc_call_start(struct net *n, struct rpc_call *c)
{
    call_start(n, c, false);
}

void rpc_send_start(struct net *n, struct rpc_call *c)
{
    call_start(n, c, true);
}

void rpc_call_cancel(struct net *n, struct rpc_call *c)
{
    if (c->state == CALL_IDLE || call_is_over(c))
        return;
    check(c->net == n);
    call_end(c, -ECANCELED, false);
}
