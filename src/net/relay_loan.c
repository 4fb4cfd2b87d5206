/*
 * Carries a call to a relay (relay.h), and its result back.
 *
 *     owner                          relay
 *     relay_lend() ----batch-------> loan_start(): is there a connection?
 *                                      yes: prepare, and start a call of its own, the *proxy*
 *     relay_recall() --message-----> cancels the proxy
 *                                    loan_on_answer(): verify
 *     loan_take_back() <--batch----- the result, or that the loan was *declined* and never sent
 *
 * The proxy uses the call's buffers in place, and has its deadline. So the call is held until the
 * loan is back, whatever has ended it (N2). Meanwhile the relay reads the members that the caller has
 * set, and writes those of the result. The owner changes only `answered`, and the call's private
 * members other than `relay_loan`. Messages order everything else, so a loan needs no atomic word.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "io/loop_child.h"
#include "net/relay_internal.h"
#include "net/relay_pace.h"

#define PUBLISH_NS  (10 * NS_PER_MS) /* how often a relay tells its CPU time */
#define DECLINED_NS (20 * NS_PER_MS) /* a relay gets so long to connect before the next loan */

struct relay_loan {
    /* These travel with the loan. */
    struct loop_msg msg; /* the first loan's carries its batch */
    struct relay_loan *next;
    struct relay *relay;
    struct rpc_call *call;
    const struct relay_work *work;
    struct loop_addr addr; /* where the owner's own connection leads */
    bool is_declined;

    uint8_t trips; /* the owner's: the loan itself and its recall, until they are back */
    struct loop_msg recall;
    struct list all_link;

    struct rpc_call proxy; /* the relay's */
};

/* ---- Batches ---- */

static void batch_post(struct relay_batch *b)
{
    struct relay_loan *first = b->first;

    if (first == NULL)
        return;
    b->first = b->last = NULL;
    first->msg.run = b->arrive;
    loop_post(b->to, &first->msg);
}

static void batch_step(struct task *task)
{
    batch_post(container_of(task, struct relay_batch, task));
}

static void batch_add(struct relay_batch *b, struct relay_loan *l)
{
    l->next = NULL;
    if (b->last != NULL)
        b->last->next = l;
    else
        b->first = l;
    b->last = l;
    loop_wake(b->from, &b->task);
}

/* ---- On the relay's loop ---- */

static void loan_on_answer(struct rpc_call *proxy)
{
    struct relay_loan *l = container_of(proxy, struct relay_loan, proxy);
    struct rpc_call *c = l->call;

    check(c->relay_loan == l); /* the call is still held, so its memory is ours to write */
    MARK_IF(!proxy->answered && proxy->status == -EPIPE, network_loop_loses_a_call);
    c->status = proxy->status;
    c->lent_answered = proxy->answered;
    c->reply_body = proxy->reply_body;
    c->reply_data_len = proxy->reply_data_len;
    c->reply_revision = proxy->reply_revision;
    c->reply_incarnation = proxy->reply_incarnation;
    c->reply_version = proxy->reply_version;
    if (proxy->status == 0 && l->work->verify != NULL)
        l->work->verify(c);
    l->is_declined = proxy->status == -EPIPE && MUTANT(lost_loan_is_sent_again);
    batch_add(&l->relay->back, l);
}

static void loan_start(struct relay_loan *l)
{
    struct net *net = l->relay->net;
    struct rpc_call *c = l->call, *proxy = &l->proxy;
    struct peer *p = peer_get(net, c->to);

    if (p->channel == NULL || !loop_addr_equal(&p->channel->conn->addr, &l->addr)) {
        p->lending.owner_addr = l->addr;
        peer_connect_once(p);
        l->is_declined = true;
        batch_add(&l->relay->back, l);
        return;
    }
    if (l->work->prepare != NULL)
        l->work->prepare(c);
    memcpy(proxy, c, offsetof(struct rpc_call, done));
    if (c->body_buf == NULL) {
        proxy->body_buf = c->inline_body;
        proxy->body_buf_size = sizeof(c->inline_body);
    }
    proxy->done = loan_on_answer;
    rpc_call_start(net, proxy);
}

/* What a sibling has done for itself, before its first loan or in a long gap, is not today's load. */
static void relay_publish_work(struct relay *r, uint64_t now)
{
    const int64_t work_ns = loop_work_ns(r->back.from);

    if (now < r->published_ns + RELAY_PERIOD_MS * NS_PER_MS)
        atomic_fetch_add_explicit(&r->work_ns, work_ns - r->loop_work_ns, memory_order_relaxed);
    r->loop_work_ns = work_ns;
    r->published_ns = now;
}

static void relay_on_loans(struct loop_msg *msg)
{
    struct relay_loan *l = container_of(msg, struct relay_loan, msg), *next;
    struct relay *r = l->relay;
    const uint64_t now = loop_turn_ns(r->back.from);

    if (now >= r->published_ns + PUBLISH_NS)
        relay_publish_work(r, now);
    for (; l != NULL; l = next) {
        next = l->next;
        loan_start(l);
    }
}

static void loan_on_recall_back(struct loop_msg *msg);

/* The proxy may have ended, or never have started. Cancelling it is harmless then. */
static void loan_on_recall(struct loop_msg *msg)
{
    struct relay_loan *l = container_of(msg, struct relay_loan, recall);

    MARK_IF(l->proxy.state == CALL_SENT, recalled_loan_was_sent);
    rpc_call_cancel(l->relay->net, &l->proxy);
    l->recall.run = loan_on_recall_back;
    loop_post(l->relay->back.to, &l->recall);
}

/* ---- On the owner's loop ---- */

static struct relay_loan *loan_get(struct relay *r)
{
    struct relay_loan *l = r->spare;

    if (l != NULL) {
        r->spare = l->next;
        return l;
    }
    l = mem_alloc_aligned(sizeof(*l), RELAY_CACHE_LINE);
    *l = (struct relay_loan){.relay = r};
    list_init(&l->all_link);
    list_push(&r->loans, &l->all_link);
    return l;
}

static void loan_end_trip(struct relay_loan *l)
{
    check(l->trips > 0);
    if (--l->trips > 0)
        return;
    l->next = l->relay->spare;
    l->relay->spare = l;
}

void relay_lend(struct relay *r, struct rpc_call *c, const struct relay_work *work)
{
    const struct peer *p = c->peer;
    struct relay_loan *l = loan_get(r);

    l->call = c;
    l->work = work;
    l->addr = p->channel->conn->addr;
    l->trips = 1;
    c->relay_loan = l;
    c->flags |= CALL_IS_LENT;
    call_move(c, CALL_LENT);
    batch_add(&r->out, l);
}

void relay_recall(struct rpc_call *c)
{
    struct relay_loan *l = c->relay_loan;

    check(l->trips == 1);
    if (MUTANT(recalled_loan_was_not_executed))
        c->end_status = -EBUSY;
    if (!RULE(hold_of_loan)) {
        c->relay_loan = NULL;
        c->flags &= ~(uint32_t)CALL_IS_LENT;
    }
    batch_post(&l->relay->out); /* the recall must not overtake its loan */
    l->trips++;
    l->recall.run = loan_on_recall;
    loop_post(l->relay->out.to, &l->recall);
}

static void loan_on_recall_back(struct loop_msg *msg)
{
    loan_end_trip(container_of(msg, struct relay_loan, recall));
}

/* Nothing was sent, so the owner makes the call itself (N1). */
static void call_take_declined(struct rpc_call *c, const struct relay_work *work)
{
    struct peer *p = c->peer;

    MARK(loan_is_declined);
    p->lending.paused_until_ns = loop_turn_ns(net_loop(c->net)) + DECLINED_NS;
    if (work->prepare != NULL && RULE(prepare_after_decline))
        work->prepare(c);
    if (call_is_over(c))
        return;
    c->flags &= ~(uint32_t)CALL_IS_LENT;
    call_move(c, CALL_IDLE);
    call_route(c);
}

static void loan_take_back(struct relay_loan *l)
{
    struct rpc_call *c = l->call;
    const bool is_recalled = call_is_over(c);

    check(c->relay_loan == l);
    c->relay_loan = NULL;
    c->net->lent += !l->is_declined;
    MARK_IF(!l->is_declined && c->lent_answered, lent_call_is_answered);
    if (l->is_declined)
        call_take_declined(c, l->work);
    else if (!is_recalled)
        call_end(c, c->status, c->lent_answered);
    if (is_recalled || !l->is_declined)
        call_unhold(c, CALL_IS_LENT);
}

static void owner_on_loans(struct loop_msg *msg)
{
    for (struct relay_loan *l = container_of(msg, struct relay_loan, msg), *next; l != NULL;
         l = next) {
        next = l->next;
        loan_take_back(l);
        loan_end_trip(l);
    }
}

void relay_init(struct relay *r, struct net *owner, struct net *net)
{
    *r = (struct relay){
        .net = net,
        .out = {.from = net_loop(owner), .to = net_loop(net), .arrive = relay_on_loans},
        .back = {.from = net_loop(net), .to = net_loop(owner), .arrive = owner_on_loans},
    };
    task_init(&r->out.task, batch_step);
    task_init(&r->back.task, batch_step);
    list_init(&r->loans);
}

void relay_deinit(struct relay *r)
{
    struct list *link;

    while ((link = list_pop(&r->loans)) != NULL)
        free(container_of(link, struct relay_loan, all_link));
}
