/*
 * A gateway's buffered socket to a client. At most one receive and one send are in flight, and
 * received bytes stay in the buffer `rx` until they are consumed.
 *
 * Completions only record their result and wake the connection's task, which then polls:
 *
 *     if (gw_socket_has_received(s) && s->receive.result <= 0)
 *         the connection is lost, or the client has ended it
 *
 * One receive into `rx` can bring several small requests. The rest of a large payload can be
 * received straight into its destination. Small payloads are copied there from `rx`, which costs
 * less than a system call for each.
 */

#ifndef GW_SOCKET_H
#define GW_SOCKET_H

#include <string.h>

#include "io/loop.h"
#include "net/stage.h"

enum { GW_RX_DIRECT = 8 << 10 }; /* a longer rest is received straight into its buffer */

struct gw_socket {
    struct loop *loop;
    struct task *task;
    struct loop_conn *conn; /* NULL: closed */
    struct stage stage;     /* over conn: plain, or encrypted */
    struct loop_op receive, send;
    bool is_receiving, is_sending; /* until the task has heard that it is over */
    bool receive_is_done, send_is_done;
    bool is_direct;            /* the last receive did not go into rx */
    uint32_t rx_start, rx_end; /* what of rx is not used yet */
    uint32_t rx_size;
    size_t receive_len; /* that was asked for last */
    uint8_t *rx;
};

/* `rx` is the owner's memory, and longer than GW_RX_DIRECT. */
void gw_socket_init(struct gw_socket *s, struct loop *loop, struct loop_conn *conn,
                    struct task *task, uint8_t *rx, uint32_t rx_size);
/* What follows is encrypted, in both directions. Nothing is under way, or received and not used. -errno */
int gw_socket_encrypt(struct gw_socket *s, struct net_tls *tls);
/* To another loop, with what was received and is not used yet. Nothing is under way, not even of TLS itself. */
bool gw_socket_can_move(const struct gw_socket *s);
void gw_socket_move(struct gw_socket *s, struct loop *to);
void gw_socket_close(struct gw_socket *s);
/* What was lent to a closed one has come back: its memory may go. */
bool gw_socket_is_over(const struct gw_socket *s);

void gw_socket_receive(struct gw_socket *s); /* into rx */
void gw_socket_receive_to(struct gw_socket *s, void *buf, size_t len);
void gw_socket_send(struct gw_socket *s, const struct iovec *iov, int iov_count);

static inline uint32_t gw_socket_len(const struct gw_socket *s)
{
    return s->rx_end - s->rx_start;
}

/* Takes what there is in rx, up to `len` bytes. NULL: nobody wants them. */
static inline uint32_t gw_socket_take(struct gw_socket *s, void *to, uint32_t len)
{
    if (len > gw_socket_len(s))
        len = gw_socket_len(s);
    if (to != NULL)
        memcpy(to, s->rx + s->rx_start, len);
    s->rx_start += len;
    return len;
}

/* Both are asked at each turn of a connection: true once, when it has ended, and s->receive.result
 * or s->send.result says how. */

static inline bool gw_socket_has_received(struct gw_socket *s)
{
    if (!s->receive_is_done)
        return false;
    s->receive_is_done = false;
    s->is_receiving = false;
    if (!s->is_direct && s->receive.result > 0)
        s->rx_end += (uint32_t)s->receive.result;
    return true;
}

static inline bool gw_socket_has_sent(struct gw_socket *s)
{
    if (!s->send_is_done)
        return false;
    s->send_is_done = false;
    s->is_sending = false;
    return true;
}

#endif /* GW_SOCKET_H */
