/*
 * Frames out. A connection sends at the end of a turn, so all frames of that turn share one send, and
 * none waits for a later one. Its channels take turns, a frame each. A channel without credit stays
 * out until that comes, so it holds up nobody else.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "io/loop_last.h"
#include "net/internal.h"

enum { NOTES_SIZE_MIN = 4 * FRAME_HEADER };

struct batch {
    struct iovec *iov;
    int count;
    size_t bytes;
};

static uint32_t body_crc(const void *body, size_t len)
{
    return len > 0 ? crc32c(0, body, len) : 0;
}

void conn_flush(struct conn *c)
{
    if (!c->send_busy)
        loop_wake_to_send(net_loop(c->net), &c->send_task);
}

void conn_note(struct conn *c, const struct frame *f, const void *body)
{
    struct notes *notes = &c->notes;
    const uint32_t len = notes->len + FRAME_HEADER + f->body_len;
    struct frame sealed = *f;

    if (len > notes->size) {
        notes->size = MAX(2 * len, NOTES_SIZE_MIN);
        notes->bytes = mem_realloc(notes->bytes, notes->size);
    }
    sealed.body_crc = body_crc(body, f->body_len);
    frame_encode(&sealed, notes->bytes + notes->len);
    if (body != NULL)
        memcpy(notes->bytes + notes->len + FRAME_HEADER, body, f->body_len);
    notes->len = len;
    conn_flush(c);
}

/* ---- A batch ---- */

static void batch_add(struct batch *b, const void *base, size_t len)
{
    if (len == 0)
        return;
    check(b->count < CONN_IOV_MAX);
    b->iov[b->count++] = (struct iovec){(void *)(uintptr_t)base, len};
    b->bytes += len;
}

/*
 * A socket takes much, so a send is over before its first frame is answered. An RDMA device takes
 * little: there, a frame that is not read yet must not keep others from being over.
 */
static bool batch_has_room(const struct conn *c, const struct batch *b, int data_iovs, size_t bytes)
{
    if (b->count + 2 + data_iovs >= CONN_IOV_MAX) /* the last one is for notes */
        return false;
    if (c->stage.rdma == NULL)
        return b->bytes < CONN_BATCH_BYTES;
    return b->bytes == 0 || b->bytes + FRAME_HEADER + bytes <= RDMA_MESSAGE_BYTES;
}

enum take { TAKEN, TAKE_NO_ROOM, TAKE_NO_CREDIT };

static bool channel_pay(struct channel *ch, uint32_t cost)
{
    if (!ch->conn->is_link || credit_spend(&ch->purse, cost))
        return true;
    MARK(call_waits_for_credit);
    if (credit_ask(&ch->purse, cost))
        channel_note(ch, FRAME_WANT, cost);
    return false;
}

static enum take batch_take_call(struct batch *b, struct channel *ch)
{
    struct rpc_call *call = container_of(ch->queue.next, struct rpc_call, link);
    const uint32_t body_len = (uint32_t)call->body.len, data_len = call_data_len(call);

    if (!batch_has_room(ch->conn, b, call->data_count, (size_t)body_len + data_len))
        return TAKE_NO_ROOM;
    if (!channel_pay(ch, credit_cost(body_len, data_len)))
        return RULE(passing_of_blocked_channel) ? TAKE_NO_CREDIT : TAKE_NO_ROOM;

    const struct frame f = {
        .type = call->oneway ? FRAME_ONEWAY : FRAME_REQUEST,
        .kind = call->kind,
        .epoch = call->epoch,
        .id = call->id,
        .pg = call->pg,
        .revision = call->revision,
        .from_incarnation = ch->net->config.incarnation,
        .to_incarnation = call->to_incarnation,
        .body_len = body_len,
        .data_len = data_len,
        .body_crc = body_crc(call->body.base, body_len),
        .channel = ch->number,
    };
    frame_encode(&f, call->header);
    batch_add(b, call->header, FRAME_HEADER);
    batch_add(b, call->body.base, body_len);
    for (int i = 0; i < call->data_count; i++)
        batch_add(b, call->data[i].iov_base, call->data[i].iov_len);

    ch->used_ns = ch->conn->send_since_ns;
    list_remove(&call->link);
    list_push(&ch->conn->sending_calls, &call->link);
    hash_insert(&ch->net->calls_by_id, &call->by_id, call->id);
    call->flags |= CALL_HASHED | CALL_IN_SEND;
    call_move(call, CALL_SENT);
    return TAKEN;
}

static enum take batch_take_reply(struct batch *b, struct channel *ch)
{
    struct request *r = container_of(ch->queue.next, struct request, link);
    const struct rpc_request *req = &r->pub;

    if (!batch_has_room(ch->conn, b, 1, req->reply_body.len + req->reply_data_len))
        return TAKE_NO_ROOM;

    const struct frame f = {
        .type = FRAME_REPLY,
        .kind = req->kind,
        .epoch = req->epoch,
        .id = r->id,
        .pg = req->pg,
        .revision = req->reply_revision,
        .from_incarnation = ch->net->config.incarnation,
        .to_incarnation = req->from_incarnation,
        .status = req->status,
        .body_len = (uint32_t)req->reply_body.len,
        .data_len = req->reply_data_len,
        .body_crc = body_crc(req->reply_body.base, req->reply_body.len),
        .channel = ch->number,
        .credit = credit_collect(&ch->account),
    };
    frame_encode(&f, r->header);
    batch_add(b, r->header, FRAME_HEADER);
    batch_add(b, req->reply_body.base, req->reply_body.len);
    batch_add(b, req->reply_data, req->reply_data_len);

    list_remove(&r->link);
    list_push(&ch->conn->sending_replies, &r->link);
    request_sending(r);
    return TAKEN;
}

static void batch_take_frames(struct batch *b, struct conn *c)
{
    while (!list_empty(&c->ready)) {
        struct channel *ch = container_of(c->ready.next, struct channel, ready_link);
        bool has_more = !list_empty(&ch->queue);
        if (has_more) {
            const enum take took =
                ch->peer != NULL ? batch_take_call(b, ch) : batch_take_reply(b, ch);
            if (took == TAKE_NO_ROOM)
                return;
            has_more = took == TAKEN && !list_empty(&ch->queue);
        }
        list_remove(&ch->ready_link);
        if (has_more)
            list_push(&c->ready, &ch->ready_link);
    }
}

/* Notes go first, except those that come up on the way: they count on the frames before them. */
static void batch_fill(struct batch *b, struct conn *c)
{
    const uint32_t early = c->notes.len;

    batch_add(b, c->notes.bytes, early);
    batch_take_frames(b, c);
    if (c->notes.len == 0)
        return;
    if (early > 0)
        b->iov[0].iov_base = c->notes.bytes; /* they may have moved */
    batch_add(b, c->notes.bytes + early, c->notes.len - early);
    c->sending_notes = c->notes;
    c->notes = (struct notes){0};
}

/* A stage that starts with the welcome expects it in a send of its own. */
static void conn_send_step(struct task *task)
{
    struct conn *c = container_of(task, struct conn, send_task);
    struct batch b = {.iov = c->iov};

    if (c->send_busy || c->state != CONN_OPEN)
        return;
    c->send_busy = true;
    c->send_since_ns = loop_turn_ns(net_loop(c->net));
    if (c->preface_len > 0)
        batch_add(&b, c->preface, c->preface_len);
    else
        batch_fill(&b, c);
    c->preface_len = 0;
    c->send_busy = b.count > 0;
    if (!c->send_busy)
        return;
    c->sent_ns = c->send_since_ns;
    stage_send(&c->stage, &c->send, c->iov, b.count);
}

/* ---- When it is over ---- */

static void conn_on_sent(struct loop_op *op)
{
    struct conn *c = container_of(op, struct conn, send);

    c->send_came = true;
    loop_wake(net_loop(c->net), &c->task);
}

/* The socket has given back the memory of a call. Its answer may have arrived earlier. */
static void call_was_sent(struct rpc_call *call, bool is_ok)
{
    const bool is_over = call_is_over(call);

    call_unhold(call, CALL_IN_SEND);
    if (is_over)
        return;
    if (call->oneway && is_ok)
        call_end(call, 0, false);
    else
        list_push(&channel_of_call(call)->waiting, &call->link);
}

void conn_sent(struct conn *c)
{
    const int64_t result = c->send.result;
    struct list *link;

    c->send_came = false;
    c->send_busy = false;
    c->net->sent[stage_medium(&c->stage)] += result > 0 ? (uint64_t)result : 0;
    while ((link = list_pop(&c->sending_calls)) != NULL)
        call_was_sent(container_of(link, struct rpc_call, link), result >= 0);
    while ((link = list_pop(&c->sending_replies)) != NULL)
        request_finish(container_of(link, struct request, link));
    if (c->sending_notes.bytes != NULL) {
        free(c->sending_notes.bytes);
        c->sending_notes = (struct notes){0};
    }
    if (result < 0 && c->state == CONN_OPEN)
        conn_broke(c, result, "send failed");
    else if (!list_empty(&c->ready) || c->notes.len > 0)
        conn_flush(c);
}

void conn_send_init(struct conn *c)
{
    list_init(&c->ready);
    list_init(&c->sending_calls);
    list_init(&c->sending_replies);
    task_init(&c->send_task, conn_send_step);
    loop_op_init(&c->send, conn_on_sent);
}
