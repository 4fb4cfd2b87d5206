#include "gw/socket.h"

#include <string.h>

static void socket_on_received(struct loop_op *op)
{
    struct gw_socket *s = container_of(op, struct gw_socket, receive);

    s->receive_is_done = true;
    loop_wake(s->loop, s->task);
}

static void socket_on_sent(struct loop_op *op)
{
    struct gw_socket *s = container_of(op, struct gw_socket, send);

    s->send_is_done = true;
    loop_wake(s->loop, s->task);
}

void gw_socket_init(struct gw_socket *s, struct loop *loop, struct loop_conn *conn,
                    struct task *task, uint8_t *rx, uint32_t rx_size)
{
    check(rx_size > GW_RX_DIRECT);

    memset(s, 0, sizeof(*s));
    s->rx = rx;
    s->rx_size = rx_size;
    s->loop = loop;
    s->task = task;
    s->conn = conn;
    stage_plain_init(&s->stage, loop, conn);
    loop_op_init(&s->receive, socket_on_received);
    loop_op_init(&s->send, socket_on_sent);
}

int gw_socket_encrypt(struct gw_socket *s, struct net_tls *tls)
{
    check(!s->is_receiving && !s->is_sending && gw_socket_len(s) == 0);
    return stage_tls_start(&s->stage, tls, true);
}

bool gw_socket_can_move(const struct gw_socket *s)
{
    return !s->is_receiving && !s->is_sending && stage_can_move(&s->stage);
}

void gw_socket_move(struct gw_socket *s, struct loop *to)
{
    check(gw_socket_can_move(s));
    stage_move(&s->stage, to);
    s->loop = to;
}

void gw_socket_close(struct gw_socket *s)
{
    stage_close(&s->stage);
    s->conn = NULL;
}

bool gw_socket_is_over(const struct gw_socket *s)
{
    /* What is done was under way until the task hears of it. */
    return s->is_receiving == s->receive_is_done && s->is_sending == s->send_is_done;
}

static void socket_receive(struct gw_socket *s, void *buf, size_t len, bool is_direct)
{
    check(!s->is_receiving && len > 0);

    s->is_receiving = true;
    s->is_direct = is_direct;
    s->receive_len = len;
    stage_recv(&s->stage, &s->receive, buf, len);
}

void gw_socket_receive(struct gw_socket *s)
{
    const uint32_t len = gw_socket_len(s);
    /* After a large request there is mostly another one, of which little is to be copied. */
    const uint32_t end = s->is_direct ? GW_RX_DIRECT : s->rx_size;

    if (len > 0) /* seldom */
        memmove(s->rx, s->rx + s->rx_start, len);
    s->rx_start = 0;
    s->rx_end = len;
    socket_receive(s, s->rx + len, end - len, false);
}

void gw_socket_receive_to(struct gw_socket *s, void *buf, size_t len)
{
    check(gw_socket_len(s) == 0); /* that comes first */
    socket_receive(s, buf, len, true);
}

void gw_socket_send(struct gw_socket *s, const struct iovec *iov, int iov_count)
{
    check(!s->is_sending);

    s->is_sending = true;
    stage_send(&s->stage, &s->send, iov, iov_count);
}
