/*
 * Frames in. Bytes go to rx_buf, many small frames at once. If the rest of a part is at least a page
 * long, it is received straight into its place. What nobody wants any more, such as a reply after the
 * deadline, is read and dropped.
 *
 * A request that cannot be admitted is parked if it came by a link. On any other connection it stops
 * the reading (RX_ADMIT), and the rest waits in the socket. Replies are never stopped.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/log.h"
#include "base/mutant.h"
#include "net/internal.h"

static const char garbage[] = "garbage came";

static void rx_part(struct conn *c, enum rx_state part, void *dst, uint32_t len)
{
    c->rx = part;
    c->rx_dst = dst;
    c->rx_left = len;
}

/* With `body` NULL, the rest of the frame is dropped. */
static void rx_begin_body(struct conn *c, void *body)
{
    c->rx_since_ns = c->heard_ns;
    rx_part(c, RX_BODY, body, c->rx_frame.body_len);
}

static void rx_begin_on_heap(struct conn *c)
{
    const struct frame *f = &c->rx_frame;

    c->rx_parked = mem_realloc(NULL, sizeof(struct parked) + f->body_len + f->data_len);
    c->rx_parked->frame = *f;
    list_init(&c->rx_parked->link);
    rx_begin_body(c, c->rx_parked->bytes);
}

/* ---- Replies ---- */

/* NULL: nobody waits for it any more, or it does not fit. */
static struct rpc_call *rx_reply_call(const struct channel *ch, const struct frame *f)
{
    struct hash_link *found = hash_find(&ch->net->calls_by_id, f->id);
    struct rpc_call *call = found != NULL ? container_of(found, struct rpc_call, by_id) : NULL;

    if (call == NULL || call->conn != ch->conn || call->peer != ch->peer || call->oneway)
        return NULL;
    const uint32_t body_room = call->body_buf != NULL ? call->body_buf_size : NET_BODY_INLINE;
    const uint32_t data_room = call->data_buf != NULL ? call->data_buf_size : 0;
    if (f->body_len <= body_room && f->data_len <= data_room)
        return call;
    log_warn("net", "a reply is too large self=%s kind=%u body=%u data=%u", ch->net->name, f->kind,
             f->body_len, f->data_len);
    call_end(call, -EPROTO, false);
    return NULL;
}

static void *call_reply_body(struct rpc_call *call)
{
    return call->body_buf != NULL ? call->body_buf : call->inline_body;
}

static const char *rx_reply_begin(struct conn *c)
{
    const struct frame *f = &c->rx_frame;
    struct channel *ch = channel_find(c, f->channel, true);

    if (ch == NULL) {
        rx_begin_body(c, NULL);
        return c->is_link && c->number_last != 0 ? NULL : garbage;
    }
    if (!channel_take_credit(ch, f))
        return garbage;
    peer_hear(ch->peer, f);
    c->rx_call = rx_reply_call(ch, f);
    rx_begin_body(c, c->rx_call != NULL ? call_reply_body(c->rx_call) : NULL);
    return NULL;
}

static void rx_reply_end(struct conn *c)
{
    const struct frame *f = &c->rx_frame;
    struct rpc_call *call = c->rx_call;

    c->rx_call = NULL;
    call->reply_body = (struct slice){call_reply_body(call), f->body_len};
    call->reply_data_len = f->data_len;
    call->reply_revision = f->revision;
    call->reply_incarnation = f->from_incarnation;
    call->reply_version = c->version;
    call_end(call, f->status, true);
}

/* Nobody waits for the reply that is coming in. */
static void rx_drop_call(struct conn *c)
{
    c->rx_call = NULL;
    c->rx_dst = NULL;
}

void conn_forget_call(struct conn *c, struct rpc_call *call)
{
    /* The next one may need less credit. */
    if (call->state == CALL_QUEUED && RULE(send_after_cancel))
        channel_make_ready(channel_of_call(call));
    if (c->rx_call != call)
        return;
    if (c->recv_busy && c->recv_direct)
        call->flags |= CALL_IN_RECV; /* conn_received() lets go */
    else
        rx_drop_call(c);
}

/* ---- Requests ---- */

static const char *rx_request_begin(struct conn *c)
{
    const struct frame *f = &c->rx_frame;
    struct channel *ch = channel_find(c, f->channel, false);

    if (ch == NULL) {
        rx_begin_body(c, NULL);
        return c->is_link ? NULL : garbage;
    }
    if (c->is_link && !credit_arrive(&ch->account, credit_cost(f->body_len, f->data_len)))
        return "it sent more than its credit";
    c->rx_channel = ch;
    c->rx = RX_ADMIT;
    return NULL;
}

/* False: not now. */
static bool rx_admit(struct conn *c)
{
    struct channel *ch = c->rx_channel;
    const bool is_first = list_empty(&ch->parked) || !RULE(order_of_parked);

    c->rx_request = is_first ? channel_admit(ch, &c->rx_frame) : NULL;
    if (c->rx_request != NULL) {
        rx_begin_body(c, c->rx_request->body);
        return true;
    }
    if (!c->is_link || !RULE(link_is_always_read))
        return false;
    if (is_first) /* nobody shall wait in line behind a frame that is still coming */
        intake_leave(ch);
    channel_settle(ch);
    rx_begin_on_heap(c);
    return true;
}

static void rx_request_end(struct conn *c, const struct channel *ch)
{
    struct request *r = c->rx_request;

    c->rx_request = NULL;
    if (ch != NULL)
        request_handle(r);
    else
        request_free(r);
}

static void rx_parked_end(struct conn *c, struct channel *ch)
{
    struct parked *parked = c->rx_parked;

    c->rx_parked = NULL;
    if (parked->frame.type == FRAME_ROSTER)
        link_take_roster(c, parked);
    else if (ch != NULL)
        channel_park(ch, parked);
    else
        free(parked);
}

/* ---- Frames ---- */

static void rx_ping(struct conn *c)
{
    const struct channel *only = c->is_link ? NULL : channel_find(c, 0, true);

    if (only != NULL)
        peer_hear(only->peer, &c->rx_frame);
}

static bool frame_is_large(const struct frame *f)
{
    return f->data_len >= CONN_RX_SIZE;
}

/* A link has replies and notes between its large requests, so a few short frames change nothing. */
static void rx_predict(struct conn *c, const struct frame *f)
{
    if (frame_is_large(f)) {
        c->rx_large_head = FRAME_HEADER + f->body_len;
        c->rx_large_within = CONN_RX_DIRECT;
    } else if (c->rx_large_within > 0) {
        c->rx_large_within -= MIN(c->rx_large_within, FRAME_HEADER + f->body_len + f->data_len);
    }
}

/* Returns why the connection must end, or NULL. */
static const char *rx_frame_begin(struct conn *c)
{
    struct frame *f = &c->rx_frame;

    rx_predict(c, f);
    if (!c->is_link)
        f->channel = f->credit = 0;
    if (f->type == FRAME_REQUEST || f->type == FRAME_ONEWAY)
        return rx_request_begin(c);
    if (f->type == FRAME_REPLY)
        return rx_reply_begin(c);
    if (f->type == FRAME_PING)
        rx_ping(c);
    else if (!c->is_link)
        return garbage;
    else if (f->type == FRAME_ROSTER)
        rx_begin_on_heap(c);
    else
        return link_take_note(c, f);
    return NULL;
}

/* False: no whole header yet. */
static bool rx_header(struct conn *c)
{
    if (c->rx_end - c->rx_begin < FRAME_HEADER)
        return false;

    const int error = frame_decode(c->rx_buf.bytes + c->rx_begin, &c->rx_frame);
    c->rx_begin += FRAME_HEADER;
    const char *fault = error == 0                  ? rx_frame_begin(c)
                        : error == -EMSGSIZE        ? "received an oversized frame"
                        : error == -EPROTONOSUPPORT ? "received a frame of another version"
                                                    : garbage;
    if (fault != NULL)
        conn_lose(c, -EPIPE, fault);
    return true;
}

/* Takes what has come of this part. True: all of it. */
static bool rx_take(struct conn *c)
{
    const uint32_t have = c->rx_end - c->rx_begin;
    const uint32_t n = have < c->rx_left ? have : c->rx_left;

    if (n > 0 && c->rx_dst != NULL) {
        memcpy(c->rx_dst, c->rx_buf.bytes + c->rx_begin, n);
        c->rx_dst += n;
    }
    c->rx_begin += n;
    c->rx_left -= n;
    return c->rx_left == 0;
}

static bool rx_body(struct conn *c)
{
    const struct frame *f = &c->rx_frame;

    if (!rx_take(c))
        return false;
    if (c->rx_dst != NULL && frame_check_body(f, c->rx_dst - f->body_len) != 0) {
        conn_lose(c, -EPIPE, "received a corrupt body");
        return false;
    }
    void *data = c->rx_request != NULL ? c->rx_request->pub.data
                 : c->rx_call != NULL  ? c->rx_call->data_buf
                                       : c->rx_dst; /* behind a parked body, or nowhere */
    rx_part(c, RX_DATA, data, f->data_len);
    return true;
}

static bool rx_data(struct conn *c)
{
    struct channel *ch = c->rx_channel;

    if (!rx_take(c))
        return false;
    rx_part(c, RX_HEADER, NULL, 0);
    c->rx_channel = NULL;
    if (c->rx_call != NULL)
        rx_reply_end(c);
    else if (c->rx_request != NULL)
        rx_request_end(c, ch);
    else if (c->rx_parked != NULL)
        rx_parked_end(c, ch);
    return true;
}

void conn_parse(struct conn *c)
{
    bool more = true;

    while (more && c->state == CONN_OPEN) {
        switch (c->rx) {
        case RX_HEADER:
            more = rx_header(c);
            break;
        case RX_ADMIT:
            more = rx_admit(c);
            break;
        case RX_BODY:
            more = rx_body(c);
            break;
        case RX_DATA:
            more = rx_data(c);
            break;
        }
    }
}

/* ---- Bytes ---- */

/*
 * How many bytes to ask for when receiving through rx_buf. Usually it is as many as fit, so that
 * many small frames come at once. But if frames carry more data than rx_buf holds, the next one
 * probably does, too. Then we only ask for the bytes before its data, so that the data is received
 * in its place and not copied.
 */
static uint32_t rx_buf_wanted(const struct conn *c)
{
    const uint32_t room = c->rx_buf.size - c->rx_end;

    if (c->rx_large_within == 0)
        return room;
    if (c->rx == RX_BODY && frame_is_large(&c->rx_frame))
        return MIN(room, c->rx_left);
    return MIN(room, c->rx_left + c->rx_large_head - c->rx_end);
}

void conn_receive(struct conn *c)
{
    if (c->recv_busy || c->rx == RX_ADMIT)
        return;
    if (c->rx_begin == c->rx_end) {
        c->rx_begin = 0;
        c->rx_end = 0;
    } else if (c->rx_begin > 0) {
        memmove(c->rx_buf.bytes, c->rx_buf.bytes + c->rx_begin, c->rx_end - c->rx_begin);
        c->rx_end -= c->rx_begin;
        c->rx_begin = 0;
    }
    c->recv_busy = true;
    c->recv_direct = c->rx_dst != NULL && c->rx_left >= CONN_RX_DIRECT && c->rx_end == 0;
    if (c->recv_direct)
        stage_recv(&c->stage, &c->recv, c->rx_dst, c->rx_left);
    else
        stage_recv(&c->stage, &c->recv, c->rx_buf.bytes + c->rx_end, rx_buf_wanted(c));
}

static void conn_on_received(struct loop_op *op)
{
    struct conn *c = container_of(op, struct conn, recv);

    c->recv_came = true;
    loop_wake(net_loop(c->net), &c->task);
}

void conn_received(struct conn *c)
{
    const int64_t result = c->recv.result;

    c->recv_came = false;
    c->recv_busy = false;
    if (result > 0) {
        c->heard_ns = c->received_ns = loop_turn_ns(net_loop(c->net));
        c->net->received[stage_medium(&c->stage)] += (uint64_t)result;
        if (c->recv_direct) {
            check(result <= (int64_t)c->rx_left);
            c->rx_dst += result;
            c->rx_left -= (uint32_t)result;
        } else {
            c->rx_end += (uint32_t)result;
            elastic_adapt(&c->rx_buf, c->rx_end, c->received_ns);
        }
    }
    if (c->rx_call != NULL && call_is_over(c->rx_call)) {
        call_unhold(c->rx_call, CALL_IN_RECV);
        rx_drop_call(c);
    }
    if (result <= 0 && c->state == CONN_OPEN)
        conn_broke(c, result, result == 0 ? "the peer closed it" : "receive failed");
}

void conn_receive_init(struct conn *c)
{
    elastic_init(&c->rx_buf, CONN_RX_SIZE);
    loop_op_init(&c->recv, conn_on_received);
}
