#include "gw/nfs/nlm/callback.h"

#include <errno.h>

#include "base/check.h"

enum { PORTMAPPER_PORT = 111, RECORD_MARK = 4, ANSWER_S = 20 };

static void callback_on_op(struct loop_op *op)
{
    struct nlm_callback *c = container_of(op, struct nlm_callback, op);

    c->is_op_done = true;
    loop_wake(c->loop, c->task);
}

static void callback_on_deadline(struct loop_timer *timer)
{
    struct nlm_callback *c = container_of(timer, struct nlm_callback, deadline);

    loop_wake(c->loop, c->task);
}

void nlm_callback_init(struct nlm_callback *c, struct loop *loop, struct task *task,
                       uint32_t program, const struct loop_addr *from,
                       const struct loop_addr *client)
{
    *c = (struct nlm_callback){
        .loop = loop, .task = task, .program = program, .has_from = from != NULL, .to = *client};
    if (from != NULL)
        memcpy(c->from.ip, from->ip, sizeof(from->ip));
    c->xid = (uint32_t)loop_random_u64(loop);
    loop_op_init(&c->op, callback_on_op);
    loop_timer_init(&c->deadline, callback_on_deadline);
}

void nlm_callback_close(struct nlm_callback *c)
{
    loop_timer_stop(c->loop, &c->deadline);
    if (c->conn != NULL)
        loop_conn_close(c->conn);
    c->conn = NULL;
}

void nlm_callback_open(struct nlm_callback *c)
{
    nlm_callback_close(c);
    if (!c->has_port)
        c->to.port = PORTMAPPER_PORT;
    c->state = NLM_CALLBACK_CONNECTING;
    loop_connect_from(c->loop, &c->op, c->has_from ? &c->from : NULL, &c->to);
}

static void callback_transmit(struct nlm_callback *c, size_t len, bool wants_reply)
{
    c->state = NLM_CALLBACK_SENDING;
    c->wants_reply = wants_reply;
    c->received = 0;
    c->iov = (struct iovec){c->bytes, len};
    loop_timer_start(c->loop, &c->deadline, loop_now(c->loop) + ANSWER_S * NS_PER_S);
    loop_send(c->loop, &c->op, c->conn, &c->iov, 1);
}

void nlm_callback_send(struct nlm_callback *c, uint32_t procedure, struct slice args)
{
    struct xdr_out call = xdr_out(c->bytes, sizeof(c->bytes));

    check(c->state == NLM_CALLBACK_IDLE && c->conn != NULL);
    onc_call_begin(&call, ++c->xid, c->program, nlm_version_of(c->program), procedure);
    xdr_put_fixed(&call, args.base, args.len);
    onc_call_end(&call);
    callback_transmit(c, call.len, c->program == ONC_NSM || procedure == NLM_GRANTED);
}

static int callback_take_connection(struct nlm_callback *c)
{
    struct xdr_out call = xdr_out(c->bytes, sizeof(c->bytes));

    c->conn = c->op.conn;
    if (c->has_port)
        return 0;
    nlm_port_call_put(&call, ++c->xid, c->program, loop_addr_is_v4(&c->to));
    callback_transmit(c, call.len, true);
    return -EINPROGRESS;
}

/* These replies are so short that nobody sends them in several fragments. */
static int callback_receive(struct nlm_callback *c)
{
    struct xdr_in in = xdr_in((struct slice){c->bytes, c->received});
    const size_t len = xdr_get_u32(&in) & INT32_MAX;

    if (len > sizeof(c->bytes) - RECORD_MARK)
        return -EMSGSIZE;
    if (c->received < RECORD_MARK + len) {
        c->state = NLM_CALLBACK_RECEIVING;
        loop_recv(c->loop, &c->op, c->conn, c->bytes + c->received, sizeof(c->bytes) - c->received);
        return -EINPROGRESS;
    }
    const int result = onc_reply_parse((struct slice){in.at, len}, c->xid, &c->result);
    if (result < 0 || c->has_port)
        return result;
    c->to.port = nlm_port_parse(c->result, loop_addr_is_v4(&c->to));
    if (c->to.port == 0)
        return -ECONNREFUSED;
    c->has_port = true;
    nlm_callback_open(c);
    return -EINPROGRESS;
}

int nlm_callback_poll(struct nlm_callback *c)
{
    const enum nlm_callback_state state = c->state;

    check(state != NLM_CALLBACK_IDLE);
    if (!loop_timer_is_running(&c->deadline))
        nlm_callback_close(c);
    if (!c->is_op_done)
        return -EINPROGRESS;
    c->is_op_done = false;
    c->state = NLM_CALLBACK_IDLE;
    if (c->op.result < 0)
        return -ENOTCONN;
    if (state == NLM_CALLBACK_CONNECTING)
        return callback_take_connection(c);
    if (c->conn == NULL || (state == NLM_CALLBACK_RECEIVING && c->op.result == 0))
        return -ENOTCONN;
    if (state == NLM_CALLBACK_RECEIVING)
        c->received += (size_t)c->op.result;
    return c->wants_reply ? callback_receive(c) : 0;
}
