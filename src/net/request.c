/*
 * A request, from admission to replied().
 *
 *     RECEIVING --whole--> HANDLING --rpc_reply--> QUEUED --its turn--> SENDING --+
 *         |                   |                       |                           |
 *         |                   +--in-process, oneway,  +--connection lost----------+
 *         |                   |  connection lost                                  v
 *         |                   +----------------------------------------------> FINISHED
 *         +--connection lost: freed                                    --task--> replied(), freed
 *
 * Admission gives a request all the memory that it will need, at once. So no request waits for
 * memory while it holds some, and what is admitted ends by the handler's work alone.
 */

#include <errno.h>

#include "base/state.h"
#include "net/internal.h"

static const uint32_t request_moves[REQUEST_STATES] = {
    [REQUEST_RECEIVING] = TO(REQUEST_HANDLING),
    [REQUEST_HANDLING] = TO(REQUEST_QUEUED) | TO(REQUEST_FINISHED),
    [REQUEST_QUEUED] = TO(REQUEST_SENDING) | TO(REQUEST_FINISHED),
    [REQUEST_SENDING] = TO(REQUEST_FINISHED),
};

static void request_move(struct request *r, enum request_state next)
{
    check(state_may_move(request_moves, r->state, next));
    r->state = next;
}

/* ---- Admission ---- */

struct intake *intake_of(struct net *n, net_endpoint from)
{
    switch (net_endpoint_kind(from)) {
    case NET_CONTROL:
    case NET_OSD:
        return &n->intakes[INTAKE_NODES];
    case NET_CLIENT:
    case NET_JOINER:
    case NET_VOLUMES:
        break;
    }
    return &n->intakes[INTAKE_CLIENTS];
}

/* The first of each line looks whether it can go now. */
void intake_wake(struct intake *in)
{
    struct loop *l = net_loop(in->net);

    for (int i = LINE_SMALL; i < LINE_COUNT; i++) {
        if (!list_empty(&in->lines[i]))
            loop_wake(l, &container_of(in->lines[i].next, struct channel, intake_link)->task);
    }
    if (!list_empty(&in->lines[LINE_LOCALS]))
        loop_wake(l, &in->net->task);
}

void intake_leave(struct channel *ch)
{
    if (list_empty(&ch->intake_link))
        return;
    list_remove(&ch->intake_link);
    intake_wake(ch->intake);
}

static enum intake_line intake_line_of(const struct channel *ch, uint32_t pages)
{
    if (ch == NULL)
        return LINE_LOCALS;
    return pages > 0 ? LINE_LARGE : LINE_SMALL;
}

static bool intake_is_first(const struct intake *in, enum intake_line line,
                            const struct channel *ch)
{
    const struct list *head = &in->lines[line];

    return ch == NULL || list_empty(head) || head->next == &ch->intake_link;
}

/* Is nobody waiting in the lines between the one that was served last and this one? */
static bool intake_is_turn(const struct intake *in, enum intake_line line)
{
    for (int i = 1; i <= LINE_COUNT; i++) {
        unsigned next = ((unsigned)in->served + (unsigned)i) % LINE_COUNT;
        if (next == (unsigned)line)
            return true;
        if (!list_empty(&in->lines[next]))
            return false;
    }
    never("no line");
}

/* The line whose turn it is may be waiting for pages. Passing it takes nothing from it, except for
 * the last request struct. */
static bool intake_may_pass(const struct intake *in, uint32_t pages)
{
    return pages == 0 && in->requests.count - in->requests.used >= 2;
}

static void request_step(struct task *task);

static struct request *intake_take(struct intake *in, uint32_t pages)
{
    void *run = NULL;

    if (in->requests.used == in->requests.count)
        return NULL;
    if (pages > 0) {
        run = arena_get(&in->arena, pages);
        if (run == NULL)
            return NULL;
    }
    struct request *r = pool_get(&in->requests);
    check(r != NULL);
    r->run = run;
    r->run_pages = pages;
    r->state = REQUEST_RECEIVING;
    r->net = in->net;
    r->intake = in;
    r->channel = NULL;
    r->loan = NULL;
    r->reply_run = NULL;
    r->reply_pages = 0;
    list_init(&r->link);
    task_init(&r->task, request_step);
    return r;
}

struct request *intake_pass(struct intake *in)
{
    return intake_may_pass(in, 0) ? intake_take(in, 0) : NULL;
}

struct request *intake_admit(struct intake *in, struct channel *ch, uint32_t pages)
{
    if (ch != NULL && ch->requests >= in->channel_requests_max) {
        intake_leave(ch); /* it waits for its own, and nobody waits behind it */
        return NULL;
    }
    enum intake_line line = intake_line_of(ch, pages);
    bool is_turn = intake_is_turn(in, line);
    struct request *r = NULL;
    if (intake_is_first(in, line, ch) && (is_turn || intake_may_pass(in, pages)))
        r = intake_take(in, pages);
    if (r == NULL) {
        if (ch != NULL && list_empty(&ch->intake_link))
            list_push(&in->lines[line], &ch->intake_link);
        return NULL;
    }

    r->channel = ch;
    if (is_turn)
        in->served = line;
    if (ch != NULL) {
        ch->requests++;
        list_remove(&ch->intake_link);
    }
    intake_wake(in);
    return r;
}

/* ---- Handling ---- */

void request_handle(struct request *r)
{
    struct net *n = r->net;

    request_move(r, REQUEST_HANDLING);
    if (r->channel != NULL)
        list_push(&r->channel->waiting, &r->link);
    if (r->to_incarnation != 0 && r->to_incarnation != n->config.incarnation) {
        rpc_reply_status(&r->pub, -ESTALE);
        return;
    }
    n->config.handle(n->config.arg, &r->pub);
}

/* M5. Answers keep their pages until they have left, which over a slow link takes long. */
static bool reply_is_beyond_share(const struct request *r, uint32_t pages)
{
    const struct arena *a = &r->net->replies;
    const uint32_t taken = a->used + pages, left = taken < a->pages ? a->pages - taken : 0;

    return left < a->pages / 4 &&
           (r->channel != NULL ? r->channel->reply_pages : r->net->local_reply_pages) > left / 2;
}

void rpc_request_address(struct rpc_request *req, char dst[LOOP_ADDR_STR])
{
    const struct channel *ch = container_of(req, struct request, pub)->channel;
    struct loop_addr peer;

    dst[0] = '\0';
    if (ch == NULL)
        return;
    loop_conn_peer(ch->conn->stage.conn, &peer);
    loop_addr_format(&peer, dst, LOOP_ADDR_STR);
}

void *rpc_reply_buffer(struct rpc_request *req, uint32_t len)
{
    struct request *r = container_of(req, struct request, pub);

    check(r->state == REQUEST_HANDLING && r->reply_run == NULL);
    check(len > 0 && len <= NET_DATA_MAX);

    void *callers = r->loan != NULL ? local_reply_buffer(r->loan, len) : NULL;
    if (callers != NULL)
        return callers;
    const uint32_t pages = arena_pages(len);
    r->reply_run = reply_is_beyond_share(r, pages) ? NULL : arena_get(&r->net->replies, pages);
    r->reply_pages = r->reply_run != NULL ? pages : 0;
    if (r->channel != NULL)
        r->channel->reply_pages += r->reply_pages;
    else if (r->loan != NULL)
        r->net->local_reply_pages += r->reply_pages;
    return r->reply_run;
}

/* A short body is copied: the handler need not keep it. */
static void request_keep_body(struct request *r)
{
    struct slice *body = &r->pub.reply_body;

    if (body->len == 0 || body->len > NET_BODY_INLINE)
        return;
    memcpy(r->reply_inline, body->base, body->len);
    body->base = r->reply_inline;
}

void rpc_reply(struct rpc_request *req)
{
    struct request *r = container_of(req, struct request, pub);

    check(r->state == REQUEST_HANDLING);
    check(req->status <= 0 && req->status > -4096);
    check(req->reply_body.len <= NET_BODY_MAX && req->reply_data_len <= NET_DATA_MAX);

    list_remove(&r->link);
    if (r->loan != NULL) {
        r->net->local_reply_pages -= r->reply_pages;
        local_reply(r);
        request_finish(r);
    } else if (r->channel == NULL || req->oneway) {
        request_finish(r);
    } else {
        request_keep_body(r);
        request_move(r, REQUEST_QUEUED);
        channel_send_reply(r->channel, r);
    }
}

/* ---- The end ---- */

void request_sending(struct request *r)
{
    request_move(r, REQUEST_SENDING);
}

void request_leave_channel(struct request *r)
{
    if (r->channel == NULL)
        return;
    if (r->channel->requests-- == r->intake->channel_requests_max) /* it may take another one */
        loop_wake(net_loop(r->net), &r->channel->task);
    r->channel->reply_pages -= r->reply_pages;
    r->channel = NULL;
}

void request_finish(struct request *r)
{
    list_remove(&r->link);
    request_leave_channel(r);
    request_move(r, REQUEST_FINISHED);
    loop_wake(net_loop(r->net), &r->task);
}

void request_free(struct request *r)
{
    struct intake *in = r->intake;

    list_remove(&r->link);
    request_leave_channel(r);
    if (r->run != NULL)
        arena_put(&in->arena, r->run, r->run_pages);
    if (r->reply_run != NULL)
        arena_put(&r->net->replies, r->reply_run, r->reply_pages);
    pool_put(&in->requests, r);
    intake_wake(in);
}

static void request_step(struct task *task)
{
    struct request *r = container_of(task, struct request, task);

    check(r->state == REQUEST_FINISHED);
    if (r->pub.replied != NULL)
        r->pub.replied(&r->pub, r->pub.replied_arg);
    request_free(r);
}
