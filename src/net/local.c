/*
 * Calls between nets of one process. They are lent to the other loop.
 *
 * From local_lend() until local_on_returned(), the receiving loop owns the call's link and msg,
 * what the call points to, the room for the answer, and the fields that done() shows. The sending
 * loop keeps state, flags, timer and task. So a deadline or a cancel only records how the call
 * ended (CALL_HELD) and waits until it comes back. It does come back, because every request is
 * answered. A call whose deadline passes before it is admitted is returned untouched.
 *
 * But an OSD answers only when its disk does. A client of its node waits for that, which is the price
 * of having no copy. Other OSDs and the owners of volumes work for the whole cluster, and must not:
 * their calls are copied, and go back at their deadline, as if a connection lay between.
 */

#include <errno.h>

#include "net/internal.h"

enum { LOCAL_SWEEP_MS = 100 }; /* so late a call may go back after its deadline */

/* On the sender's loop. */
static void local_on_returned(struct loop_msg *msg)
{
    struct rpc_call *c = container_of(msg, struct rpc_call, msg);

    c->flags |= CALL_RETURNED;
    loop_wake(net_loop(c->net), &c->task);
}

/* On the receiver's loop: the last touch. */
static void local_return(struct rpc_call *c, int status, bool answered)
{
    c->status = status;
    c->lent_answered = answered;
    c->msg.run = local_on_returned;
    loop_post(net_loop(c->net), &c->msg);
}

/* On the receiver's loop. */
static void local_on_lent(struct loop_msg *msg)
{
    struct rpc_call *c = container_of(msg, struct rpc_call, msg);
    struct net *n = c->lent_to;

    list_push(&intake_of(n, c->net->config.self)->lines[LINE_LOCALS], &c->link);
    loop_wake(net_loop(n), &n->task);
}

/* An OSD sends a write on to other nodes from where it lies. Only a gateway's memory outlives every OSD. */
static const struct rdma_pool *local_pool(const struct rpc_call *c)
{
    const struct net *from = c->net;

    if (from->rdma.memory.count == 0 || c->data_count != 1 ||
        net_endpoint_kind(from->config.self) != NET_CLIENT || net_endpoint_kind(c->to) != NET_OSD)
        return NULL;
    return rdma_memory_pool(&from->rdma.memory, c->data[0].iov_base);
}

void local_lend(struct rpc_call *c, struct net *to)
{
    c->lent_to = to;
    c->lent_pool = local_pool(c);
    c->flags |= CALL_IS_LENT;
    call_move(c, CALL_LENT);
    c->msg.run = local_on_lent;
    loop_post(net_loop(to), &c->msg);
}

bool local_is_copied(const struct rpc_call *c)
{
    const struct net_config *from = &c->net->config;

    return net_endpoint_kind(c->to) == NET_OSD &&
           (net_endpoint_kind(from->self) != NET_CLIENT || from->serves_others);
}

/* Can the handler use the data as the sender has it? */
static bool local_data_is_one(const struct rpc_call *c)
{
    return c->data_count == 0 ||
           (c->data_count == 1 && (uintptr_t)c->data[0].iov_base % ARENA_PAGE == 0 &&
            !local_is_copied(c));
}

static uint32_t local_data_len(const struct rpc_call *c)
{
    size_t len = 0;

    for (int i = 0; i < c->data_count; i++)
        len += c->data[i].iov_len;
    return (uint32_t)len;
}

static void local_gather(const struct rpc_call *c, uint8_t *dst)
{
    for (int i = 0; i < c->data_count; i++) {
        if (c->data[i].iov_len > 0)
            memcpy(dst, c->data[i].iov_base, c->data[i].iov_len);
        dst += c->data[i].iov_len;
    }
}

static void local_fill(struct request *r, struct rpc_call *c)
{
    const struct net_config *from = &c->net->config;
    uint32_t data_len = local_data_len(c);

    r->call = c;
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
    return local_data_is_one(c) ? 0 : arena_pages(local_data_len(c));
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
    list_push(&r->net->copied, &r->link);
}

/* ---- Deadlines ---- */

static void local_on_sweep(struct loop_timer *t)
{
    struct net *n = container_of(t, struct net, sweep);

    n->is_sweep_due = true;
    loop_wake(net_loop(n), &n->task);
}

void local_init(struct net *n)
{
    list_init(&n->copied);
    loop_timer_init(&n->sweep, local_on_sweep);
}

static void local_sweep_later(struct net *n)
{
    if (!loop_timer_is_running(&n->sweep))
        loop_timer_start(net_loop(n), &n->sweep,
                         loop_now(net_loop(n)) + LOCAL_SWEEP_MS * NS_PER_MS);
}

static void local_sweep_line(struct intake *in, uint64_t now)
{
    struct list *line = &in->lines[LINE_LOCALS];

    for (struct list *pos = line->next; pos != line;) {
        struct rpc_call *c = container_of(pos, struct rpc_call, link);
        pos = pos->next;
        if (c->deadline_ns > now)
            continue;
        list_remove(&c->link);
        local_return(c, -ETIMEDOUT, false);
        intake_wake(in);
    }
}

/* The requests go on, and their answers go nowhere. */
static void local_sweep_copied(struct net *n, uint64_t now)
{
    for (struct list *pos = n->copied.next; pos != &n->copied;) {
        struct request *r = container_of(pos, struct request, link);
        pos = pos->next;
        if (r->call->deadline_ns > now)
            continue;
        list_remove(&r->link);
        local_return(r->call, -ETIMEDOUT, false);
        r->call = NULL;
    }
}

/* ---- Serving ---- */

static void local_handle(struct request *r, struct rpc_call *c)
{
    list_remove(&c->link);
    if (c->lent_pool != NULL)
        net_add_memory(r->net, c->lent_pool->base, c->lent_pool->len);
    local_fill(r, c);
    if (local_is_copied(c))
        local_copy_body(r, c);
    request_handle(r);
}

/* M4: a copy that waits for pages stops no client who needs none. Among themselves these keep their order. */
static void local_pass_copies(struct intake *in)
{
    struct list *line = &in->lines[LINE_LOCALS];

    for (struct list *pos = line->next; pos != line;) {
        struct rpc_call *c = container_of(pos, struct rpc_call, link);
        pos = pos->next;
        if (local_is_copied(c))
            continue;
        const bool may_pass = local_data_is_one(c) && c->deadline_ns > loop_now(net_loop(in->net));
        struct request *r = may_pass ? intake_pass(in) : NULL;
        if (r == NULL)
            return;
        local_handle(r, c);
    }
}

static void local_serve_class(struct net *n, struct intake *in)
{
    struct list *line = &in->lines[LINE_LOCALS];

    while (!list_empty(line)) {
        struct rpc_call *c = container_of(line->next, struct rpc_call, link);
        if (c->deadline_ns <= loop_turn_ns(net_loop(n))) {
            list_remove(&c->link);
            local_return(c, -ETIMEDOUT, false);
            intake_wake(in);
            continue;
        }
        struct request *r = intake_admit(in, NULL, local_data_pages(c) + local_body_pages(c));
        if (r == NULL) { /* until something is given back */
            if (in == &n->intakes[INTAKE_CLIENTS])
                local_pass_copies(in);
            local_sweep_later(n);
            return;
        }
        local_handle(r, c);
    }
}

void local_serve(struct net *n)
{
    if (n->is_sweep_due) {
        const uint64_t now = loop_now(net_loop(n));
        n->is_sweep_due = false;
        local_sweep_copied(n, now);
        for (int i = 0; i < INTAKE_COUNT; i++)
            local_sweep_line(&n->intakes[i], now);
    }
    for (int i = 0; i < INTAKE_COUNT; i++)
        local_serve_class(n, &n->intakes[i]);
    if (!list_empty(&n->copied))
        local_sweep_later(n);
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
    struct rpc_call *c = r->call;

    c->reply_revision = r->pub.reply_revision;
    c->reply_incarnation = r->net->config.incarnation;
    c->reply_version = r->pub.version;
    r->call = NULL;
    if (r->pub.oneway)
        local_return(c, 0, false);
    else if (local_copy_answer(c, &r->pub))
        local_return(c, r->pub.status, true);
    else
        local_return(c, -EPROTO, false);
}
