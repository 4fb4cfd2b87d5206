/*
 * Calls between nets of one process.
 *
 * The sender posts a loan that points to the call, and the receiver posts it back with the answer.
 * The receiver touches the call and its memory only while it has the loan pinned. At a deadline or a
 * cancel, the sender recalls the loan. If it is not pinned, the call ends at once, even if the
 * receiver's thread is blocked, and the loan comes back empty later. Otherwise the call waits for it
 * (CALL_HELD).
 *
 * An OSD answers only when its disk does, and memory that was given to a hung disk cannot be taken
 * back. So a call to an OSD is pinned only while its request or its answer is copied. Other receivers
 * use the caller's memory in place, and keep the call pinned from admission to answer.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "net/internal.h"

enum { LOAN_PINNED = 1, LOAN_RECALLED = 2 };

/* Allocated by the sender's net, which reuses it. */
struct loan {
    atomic_uint state;
    struct loop_msg msg;
    struct list link;      /* in the receiver's LINE_LOCALS, or in the sender's loans_free */
    struct list all_link;  /* in the sender's loans */
    struct rpc_call *call; /* NULL: recalled */
    struct peer *peer;
    struct net *from, *to;
    net_endpoint target; /* `to` may be renamed before it takes the loan */
    uint64_t deadline_ns;
    uint32_t pages; /* that its request needs */
    bool is_copied;
};

/* ---- What is copied ---- */

static bool local_is_copied(const struct rpc_call *c)
{
    return net_endpoint_kind(c->to) == NET_OSD && !MUTANT(local_call_waits_for_disk);
}

/* Can the handler use the data as the sender has it? */
static bool local_data_is_one(const struct rpc_call *c)
{
    return c->data_count == 0 ||
           (c->data_count == 1 && (uintptr_t)c->data[0].iov_base % ARENA_PAGE == 0 &&
            !local_is_copied(c));
}

static void local_gather(const struct rpc_call *c, uint8_t *dst)
{
    for (int i = 0; i < c->data_count; i++) {
        if (c->data[i].iov_len > 0)
            memcpy(dst, c->data[i].iov_base, c->data[i].iov_len);
        dst += c->data[i].iov_len;
    }
}

static void local_fill(struct request *r, const struct rpc_call *c)
{
    const struct net_config *from = &c->net->config;
    uint32_t data_len = call_data_len(c);

    r->id = c->id;
    r->to_incarnation = c->to_incarnation;
    r->pub = (struct rpc_request){
        .from = from->self,
        .from_node = from->identity.node,
        .from_incarnation = c->from_incarnation,
        .from_advertise = from->identity.advertise,
        .version = net_version_of(&from->identity),
        .kind = c->kind,
        .oneway = c->oneway,
        .pg = c->pg,
        .epoch = c->epoch,
        .revision = c->revision,
        .body = c->body,
        .data_len = data_len,
    };
    if (data_len == 0)
        return;
    if (local_data_is_one(c)) {
        r->pub.data = c->data[0].iov_base;
    } else {
        local_gather(c, r->run);
        r->pub.data = r->run;
    }
}

static uint32_t local_data_pages(const struct rpc_call *c)
{
    return local_data_is_one(c) ? 0 : arena_pages(call_data_len(c));
}

static uint32_t local_body_pages(const struct rpc_call *c)
{
    return local_is_copied(c) && c->body.len > REQUEST_BODY_INLINE
               ? arena_pages((uint32_t)c->body.len)
               : 0;
}

/* From now on the handler sees nothing of the call's memory. */
static void local_copy_body(struct request *r, const struct rpc_call *c)
{
    uint8_t *body = r->body_inline;

    if (local_body_pages(c) > 0)
        body = (uint8_t *)r->run + (size_t)local_data_pages(c) * ARENA_PAGE;
    if (c->body.len > 0)
        memcpy(body, c->body.base, c->body.len);
    r->pub.body.base = body;
}

/* Both handlers only queue the loan and wake a task, so within a loop they need no message. */
static void loan_send(struct loan *l, const struct net *to, void (*run)(struct loop_msg *msg))
{
    l->msg.run = run;
    if (net_loop(l->from) == net_loop(l->to))
        run(&l->msg);
    else
        loop_post(net_loop(to), &l->msg);
}

/* ---- The sender ---- */

static void local_on_lent(struct loop_msg *msg);

static struct loan *loan_get(struct net *n)
{
    struct list *link = list_pop(&n->loans_free);

    if (link != NULL)
        return container_of(link, struct loan, link);
    struct loan *l = mem_zalloc(sizeof(*l));
    l->from = n;
    list_init(&l->link);
    list_init(&l->all_link);
    list_push(&n->loans, &l->all_link);
    return l;
}

void local_lend(struct rpc_call *c, struct net *to)
{
    struct loan *l = loan_get(c->net);

    atomic_store_explicit(&l->state, 0, memory_order_relaxed);
    l->call = c;
    l->peer = c->peer;
    l->to = to;
    l->target = c->to;
    l->deadline_ns = c->deadline_ns;
    l->pages = local_data_pages(c) + local_body_pages(c);
    l->is_copied = local_is_copied(c);
    c->loan = l;
    c->flags |= CALL_IS_LENT;
    call_move(c, CALL_LENT);
    loan_send(l, to, local_on_lent);
}

void local_recall(struct rpc_call *c)
{
    struct loan *l = c->loan;

    if (atomic_fetch_or(&l->state, LOAN_RECALLED) & LOAN_PINNED)
        return;
    l->call = NULL;
    l->peer->loans_recalled++;
    c->loan = NULL;
    c->flags &= ~(uint32_t)CALL_IS_LENT;
}

static void local_on_returned(struct loop_msg *msg)
{
    struct loan *l = container_of(msg, struct loan, msg);
    struct rpc_call *c = l->call;

    list_push_front(&l->from->loans_free, &l->link);
    if (c == NULL) {
        l->peer->loans_recalled--;
        return;
    }
    c->loan = NULL;
    c->flags |= CALL_RETURNED;
    loop_wake(net_loop(c->net), &c->task);
}

void local_init(struct net *n)
{
    list_init(&n->loans);
    list_init(&n->loans_free);
}

void local_deinit(struct net *n)
{
    struct list *link;

    while ((link = list_pop(&n->loans)) != NULL)
        free(container_of(link, struct loan, all_link));
}

/* ---- The receiver ---- */

static void local_on_lent(struct loop_msg *msg)
{
    struct loan *l = container_of(msg, struct loan, msg);

    list_push(&intake_of(l->to, l->from->config.self)->lines[LINE_LOCALS], &l->link);
    loop_wake(net_loop(l->to), &l->to->task);
}

/* NULL: the call has ended, and only the loan is left to return. */
static struct rpc_call *loan_pin(struct loan *l)
{
    return atomic_fetch_or(&l->state, LOAN_PINNED) & LOAN_RECALLED ? NULL : l->call;
}

/* False: the call has ended meanwhile, and waits for the loan. */
static bool loan_unpin(struct loan *l)
{
    return (atomic_fetch_and(&l->state, ~(unsigned)LOAN_PINNED) & LOAN_RECALLED) == 0;
}

static void loan_return(struct loan *l)
{
    loan_send(l, l->from, local_on_returned);
}

static bool loan_is_over(struct loan *l)
{
    return (atomic_load(&l->state) & LOAN_RECALLED) != 0 || net_has_left(l->to, l->target) ||
           l->deadline_ns <= loop_turn_ns(net_loop(l->to));
}

static void local_drop(struct intake *in, struct loan *l)
{
    struct rpc_call *c = loan_pin(l);

    if (c != NULL) {
        c->status = -ETIMEDOUT;
        c->lent_answered = false;
    }
    list_remove(&l->link);
    loan_return(l);
    intake_wake(in);
}

static void local_handle(struct request *r, struct loan *l)
{
    const struct rpc_call *c = loan_pin(l);

    list_remove(&l->link);
    if (c != NULL)
        local_fill(r, c);
    if (c != NULL && l->is_copied)
        local_copy_body(r, c);
    if (c == NULL || (l->is_copied && !loan_unpin(l))) {
        loan_return(l);
        request_free(r);
        return;
    }
    r->loan = l;
    request_handle(r);
}

/* A write that waits for an OSD's pages stops no read (M4). */
static void local_serve_class(struct intake *in)
{
    struct list *line = &in->lines[LINE_LOCALS];

    for (struct list *pos = line->next; pos != line;) {
        struct loan *l = container_of(pos, struct loan, link);
        const bool is_first = pos == line->next;
        struct request *r = NULL;
        pos = pos->next;
        if (loan_is_over(l))
            local_drop(in, l);
        else if (is_first)
            r = intake_admit(in, NULL, l->pages);
        else if (!l->is_copied)
            return;
        else if (l->pages == 0)
            r = intake_pass(in);
        if (r != NULL)
            local_handle(r, l);
    }
}

void local_serve(struct net *n)
{
    for (int i = 0; i < INTAKE_COUNT; i++)
        local_serve_class(&n->intakes[i]);
}

void *local_reply_buffer(const struct loan *l, uint32_t len)
{
    if (l->is_copied || l->call->data_buf_size < len ||
        (uintptr_t)l->call->data_buf % ARENA_PAGE != 0)
        return NULL;
    return l->call->data_buf;
}

/* Copies the answer's body and data to the caller's memory. False: they do not fit. */
static bool local_copy_answer(struct rpc_call *c, const struct rpc_request *req)
{
    void *body = c->body_buf != NULL ? c->body_buf : c->inline_body;
    size_t body_room = c->body_buf != NULL ? c->body_buf_size : NET_BODY_INLINE;
    size_t data_room = c->data_buf != NULL ? c->data_buf_size : 0;

    if (req->reply_body.len > body_room || req->reply_data_len > data_room)
        return false;
    if (req->reply_body.len > 0)
        memcpy(body, req->reply_body.base, req->reply_body.len);
    if (req->reply_data_len > 0 && req->reply_data != c->data_buf)
        memcpy(c->data_buf, req->reply_data, req->reply_data_len);
    c->reply_body = (struct slice){body, req->reply_body.len};
    c->reply_data_len = req->reply_data_len;
    return true;
}

void local_reply(struct request *r)
{
    struct rpc_call *c = loan_pin(r->loan);

    MARK_IF(c == NULL && r->loan->is_copied && net_endpoint_kind(r->pub.from) == NET_CLIENT,
            local_call_ends_before_its_osd_answers);
    if (c != NULL) {
        c->reply_revision = r->pub.reply_revision;
        c->reply_incarnation = r->net->config.incarnation;
        c->reply_version = r->pub.version;
        c->lent_answered = !r->pub.oneway && local_copy_answer(c, &r->pub);
        c->status = c->lent_answered ? r->pub.status : r->pub.oneway ? 0 : -EPROTO;
    }
    loan_return(r->loan);
    r->loan = NULL;
}
