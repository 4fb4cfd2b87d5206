/*
 * A channel: the calls of one endpoint to one other, and their replies (conn.h).
 *
 * Its requests are admitted in the order in which they were sent. In a link, those that have to wait
 * are parked here, within the caller's credit (credit.h), and the channel stands in line for them.
 *
 * Either side may close a channel, and frees it at once. Frames that were under way then name a
 * number that is not in use, and are dropped.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "net/internal.h"

static void channel_step(struct task *task);

/* Each side numbers the channels on which it calls. */
static uint64_t channel_key(uint32_t number, bool is_ours)
{
    return (uint64_t)number << 1 | is_ours;
}

static struct channel *channel_create(struct conn *c, struct net *n, net_endpoint remote,
                                      uint32_t number, bool is_ours)
{
    struct channel *ch = mem_zalloc(sizeof(*ch));

    check(c->state == CONN_OPEN);
    ch->conn = c;
    ch->net = n;
    ch->remote = remote;
    ch->number = number;
    list_init(&ch->link);
    list_init(&ch->ready_link);
    list_init(&ch->queue);
    list_init(&ch->waiting);
    list_init(&ch->intake_link);
    list_init(&ch->parked);
    task_init(&ch->task, channel_step);
    list_push(&c->channels, &ch->link);
    hash_insert(&c->channels_by_number, &ch->by_number, channel_key(number, is_ours));
    return ch;
}

/* Calls may follow at once: if the callee refuses the channel, they end as with a lost connection. */
struct channel *channel_open(struct conn *c, struct peer *p)
{
    check(c->may_call);
    if (c->is_link)
        c->number_last = c->number_last % UINT32_MAX + 1;

    struct channel *ch = channel_create(c, p->net, p->endpoint, c->number_last, true);
    ch->peer = p;
    ch->opened_ns = ch->used_ns = loop_now(net_loop(p->net));
    credit_purse_init(&ch->purse);
    if (c->is_link)
        conn_note(c,
                  &(struct frame){.type = FRAME_OPEN,
                                  .channel = ch->number,
                                  .caller = p->net->config.self,
                                  .callee = p->endpoint},
                  NULL);
    return ch;
}

struct channel *channel_accept(struct conn *c, struct net *n, net_endpoint caller, uint32_t number)
{
    struct channel *ch = channel_create(c, n, caller, number, false);

    ch->intake = intake_of(n, caller);
    credit_open(&ch->account,
                RULE(credit_by_class) ? &ch->intake->credit : &n->intakes[INTAKE_NODES].credit);
    n->channels_incoming++;
    return ch;
}

struct channel *channel_find(const struct conn *c, uint32_t number, bool is_ours)
{
    struct hash_link *found = hash_find(&c->channels_by_number, channel_key(number, is_ours));

    return found != NULL ? container_of(found, struct channel, by_number) : NULL;
}

/* ---- Sending ---- */

void channel_make_ready(struct channel *ch)
{
    if (!list_empty(&ch->ready_link))
        return;
    list_push(&ch->conn->ready, &ch->ready_link);
    conn_flush(ch->conn);
}

void channel_send_call(struct channel *ch, struct rpc_call *call)
{
    call->conn = ch->conn;
    list_remove(&call->link);
    list_push(&ch->queue, &call->link);
    call_move(call, CALL_QUEUED);
    channel_make_ready(ch);
}

void channel_send_reply(struct channel *ch, struct request *r)
{
    list_push(&ch->queue, &r->link);
    channel_make_ready(ch);
}

struct channel *channel_of_call(const struct rpc_call *call)
{
    const struct peer *p = call->peer;

    return p->channel != NULL && p->channel->conn == call->conn ? p->channel : p->second;
}

/* A call of this channel that has not ended, and is in the socket's hands; NULL: there is none. */
static struct rpc_call *channel_call_in_send(const struct channel *ch)
{
    list_for_each (pos, &ch->conn->sending_calls) {
        struct rpc_call *call = container_of(pos, struct rpc_call, link);
        if (call->peer == ch->peer && !call_is_over(call))
            return call;
    }
    return NULL;
}

bool channel_has_calls(const struct channel *ch)
{
    return !list_empty(&ch->queue) || !list_empty(&ch->waiting) || channel_call_in_send(ch) != NULL;
}

/* ---- Credit ---- */

void channel_note(struct channel *ch, enum frame_type type, uint32_t credit)
{
    conn_note(ch->conn,
              &(struct frame){.type = type,
                              .channel = ch->number,
                              .credit = credit,
                              .from_incarnation = ch->net->config.incarnation},
              NULL);
}

bool channel_take_credit(struct channel *ch, const struct frame *f)
{
    if (!credit_receive(&ch->purse, f->credit))
        return false;
    if (!list_empty(&ch->queue))
        channel_make_ready(ch);
    return true;
}

static void pool_wake_next(struct net *n, const struct credit_pool *pool,
                           const struct credit_account *except)
{
    struct credit_account *next = credit_next(pool);

    if (next != NULL && next != except)
        loop_wake(net_loop(n), &container_of(next, struct channel, account)->task);
}

void channel_settle(struct channel *ch)
{
    if (credit_serve(&ch->account) && ch->account.owed > 0)
        channel_note(ch, FRAME_CREDIT, credit_collect(&ch->account));
    pool_wake_next(ch->net, ch->account.pool, &ch->account);
}

/* What is owed must reach the caller, or its window would never shrink. */
bool channel_review(struct channel *ch)
{
    if (ch->peer == NULL) {
        if (ch->account.owed > 0)
            channel_note(ch, FRAME_CREDIT, credit_collect(&ch->account));
        return credit_review(&ch->account);
    }
    const uint32_t unused = credit_purse_review(&ch->purse);
    if (unused > 0) {
        channel_note(ch, FRAME_RETURN, unused);
        channel_make_ready(ch);
    }
    return true;
}

/* ---- Admission ---- */

struct request *channel_admit(struct channel *ch, const struct frame *f)
{
    const struct conn *c = ch->conn;
    const uint32_t data_pages = arena_pages(f->data_len);
    const uint32_t body_pages = f->body_len > REQUEST_BODY_INLINE ? arena_pages(f->body_len) : 0;
    struct request *r = intake_admit(ch->intake, ch, data_pages + body_pages);

    if (r == NULL)
        return NULL;
    r->id = f->id;
    r->to_incarnation = f->to_incarnation;
    r->body = body_pages > 0 ? (uint8_t *)r->run + (size_t)data_pages * ARENA_PAGE : r->body_inline;
    r->pub = (struct rpc_request){
        .from = ch->remote,
        .from_node = c->remote_node,
        .from_host = c->remote_host,
        .from_incarnation = f->from_incarnation,
        .from_advertise = c->addr,
        .version = c->version,
        .kind = f->kind,
        .oneway = f->type == FRAME_ONEWAY,
        .pg = f->pg,
        .epoch = f->epoch,
        .revision = f->revision,
        .body = {r->body, f->body_len},
        .data = f->data_len > 0 ? r->run : NULL,
        .data_len = f->data_len,
    };
    if (c->is_link) {
        credit_admit(&ch->account, credit_cost(f->body_len, f->data_len));
        channel_settle(ch);
        /* No reply will carry the credit of a one-way message. */
        if (r->pub.oneway && credit_is_mostly_owed(&ch->account) && RULE(credit_without_reply))
            channel_note(ch, FRAME_CREDIT, credit_collect(&ch->account));
    }
    return r;
}

void channel_park(struct channel *ch, struct parked *request)
{
    MARK(request_is_parked);
    if (list_empty(&ch->parked))
        loop_wake(net_loop(ch->net), &ch->task);
    list_push(&ch->parked, &request->link);
}

/* One in each step, since its handler may close the channel. */
static void channel_admit_parked(struct channel *ch)
{
    struct parked *first = container_of(ch->parked.next, struct parked, link);
    const struct frame *f = &first->frame;
    struct request *r = channel_admit(ch, f);

    if (r == NULL)
        return;
    memcpy(r->body, first->bytes, f->body_len);
    if (f->data_len > 0)
        memcpy(r->pub.data, first->bytes + f->body_len, f->data_len);
    list_remove(&first->link);
    free(first);
    if (!list_empty(&ch->parked))
        loop_wake(net_loop(ch->net), &ch->task);
    request_handle(r);
}

static void channel_step(struct task *task)
{
    struct channel *ch = container_of(task, struct channel, task);

    if (ch->conn->rx == RX_ADMIT) {
        loop_wake(net_loop(ch->net), &ch->conn->task);
        return;
    }
    channel_settle(ch);
    if (!list_empty(&ch->parked))
        channel_admit_parked(ch);
}

/* ---- The end ---- */

/* Calls in a send stay on its list until it comes back. */
static void channel_end_calls(struct channel *ch)
{
    while (!list_empty(&ch->queue))
        call_end(container_of(ch->queue.next, struct rpc_call, link), -EPIPE, false);
    while (!list_empty(&ch->waiting))
        call_end(container_of(ch->waiting.next, struct rpc_call, link), -EPIPE, false);
    for (struct rpc_call *call; (call = channel_call_in_send(ch)) != NULL;)
        call_end(call, -EPIPE, false);
}

static void channel_leave_requests(struct channel *ch)
{
    struct conn *c = ch->conn;

    while (!list_empty(&ch->queue))
        request_finish(container_of(ch->queue.next, struct request, link));
    for (struct list *link; (link = list_pop(&ch->waiting)) != NULL;)
        request_leave_channel(container_of(link, struct request, link));
    list_for_each (pos, &c->sending_replies) {
        struct request *r = container_of(pos, struct request, link);
        if (r->channel == ch)
            request_leave_channel(r);
    }
    if (c->rx_channel == ch && c->rx_request != NULL)
        request_leave_channel(c->rx_request);
    if (c->rx_channel == ch)
        c->rx_channel = NULL;
    check(ch->requests == 0);
    intake_leave(ch);
    if (RULE(refund_at_close))
        credit_close(&ch->account);
    list_remove(&ch->account.link);
    pool_wake_next(ch->net, ch->account.pool, NULL);
    ch->net->channels_incoming--;
}

void channel_close(struct channel *ch, int why, bool tells_other_side)
{
    struct conn *c = ch->conn;

    if (tells_other_side && c->is_link)
        channel_note(ch, ch->peer != NULL ? FRAME_CLOSE : FRAME_RESET, 0);
    if (ch->peer != NULL) {
        channel_end_calls(ch);
        peer_channel_lost(ch->peer, ch, why);
    } else {
        channel_leave_requests(ch);
    }
    list_remove(&ch->ready_link);
    list_remove(&ch->link);
    hash_remove(&c->channels_by_number, &ch->by_number);
    task_cancel(&ch->task);
    channel_destroy(ch);
    if (c->state == CONN_OPEN && list_empty(&c->channels) && !c->may_be_called)
        conn_lose(c, 0, NULL);
}

void channel_destroy(struct channel *ch)
{
    for (struct list *link; (link = list_pop(&ch->parked)) != NULL;)
        free(container_of(link, struct parked, link));
    free(ch);
}
