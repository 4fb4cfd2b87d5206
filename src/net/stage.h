/*
 * The stage lies between the socket and the framing. The plain stage passes bytes on; another one
 * encrypts them (tls.h), and others have them go over an RDMA device (rdma.h) or through shared memory (shm.h).
 *
 * recv and send keep the contract of loop_recv() and loop_send(): one of each at a time, done()
 * exactly once and never before the call has returned, and the same results. close() ends both with
 * -ECANCELED, and the stage with them. The handshake of TLS is done under the first recv or send; if it
 * fails because the peer is none of ours, they end with -EACCES.
 *
 * Memory: it is part of its owner, and may be copied while no op is in flight. There is nothing to
 * free: what TLS needs belongs to the struct net_tls.
 */

#ifndef NET_STAGE_H
#define NET_STAGE_H

#include "io/loop.h"
#include "net/host_id.h"

struct net_tls;
struct rdma_conn;
struct shm_conn;
struct stage;
struct tls_conn;

struct stage_ops {
    void (*recv)(struct stage *s, struct loop_op *op, void *buf, size_t len);
    void (*send)(struct stage *s, struct loop_op *op, const struct iovec *iov, int iov_count);
    void (*close)(struct stage *s);
    void (*move)(struct stage *s, struct loop *to); /* no op in flight; as loop_conn_move() */
};

struct stage {
    const struct stage_ops *ops;
    struct loop *loop;
    struct loop_conn *conn; /* NULL once closed */
    struct tls_conn *tls;   /* NULL: plain */
    struct rdma_conn *rdma; /* NULL: nothing goes over an RDMA device (net/rdma.h) */
    struct shm_conn *shm;   /* NULL: nothing goes through shared memory (net/shm.h) */
};

/* An op of the stage's user, which the stage keeps until it can do it. */
struct stage_wanted {
    struct loop_op *op; /* NULL: none */
    void *buf;
    size_t len;
    const struct iovec *iov;
    int iov_count;
};

void stage_wanted_end(struct stage_wanted *w, int64_t result); /* harmless if there is none */

bool stage_is_shared(const struct stage *s);

/* What carries its bytes, for statistics. */
enum stage_medium { STAGE_TCP, STAGE_RDMA, STAGE_SHARED, STAGE_MEDIA };

static inline enum stage_medium stage_medium(const struct stage *s)
{
    return s->rdma != NULL ? STAGE_RDMA : stage_is_shared(s) ? STAGE_SHARED : STAGE_TCP;
}

/* Bytes as they are. */
void stage_plain_init(struct stage *s, struct loop *loop, struct loop_conn *conn);

/* Encrypted. A server of members has received the first byte of all already. -errno: there is no memory; the
 * stage stays plain. */
enum { STAGE_TLS_FIRST = 22 }; /* the first byte of a client that speaks TLS */
int stage_tls_start(struct stage *s, struct net_tls *tls, bool is_server);

/* Nothing is under way, not even what TLS has to say by itself. */
bool stage_can_move(const struct stage *s);

bool stage_is_encrypted(const struct stage *s);

/* Is it plain, though connections to that peer are to be encrypted (net_tls_is_due())? */
bool stage_is_bare(const struct stage *s, struct net_tls *tls);
bool stage_needs_encryption(const struct stage *s, struct net_tls *tls);

/* TLS was only needed to authenticate. Both sides say so before their next send, and end it at the same point of
 * the stream. False: the peer has sent more. */
void stage_tls_plan_end(struct stage *s);
bool stage_tls_end(struct stage *s);

/* What the peer has proven in TLS. NULL: there was no TLS. */
struct stage_peer {
    uint8_t key[HOST_FINGERPRINT]; /* zeros: it has shown no certificate */
    bool is_certified;             /* by the cluster's CA */
    bool has_grant;                /* a valid one, of a listed node */
};
const struct stage_peer *stage_peer(const struct stage *s);

/* Was it made when certificates were accepted that are worth nothing now? */
bool stage_is_outdated(const struct stage *s);

/* The token that the client has shown in place of a certificate, and its secret; 0: none. */
uint64_t stage_token(const struct stage *s, uint8_t secret[32]);

/* The name of the key that a client of another server (net_tls_create_server()) has shown; NULL: none. */
const char *stage_key_name(const struct stage *s);

static inline void stage_recv(struct stage *s, struct loop_op *op, void *buf, size_t len)
{
    s->ops->recv(s, op, buf, len);
}

static inline void stage_send(struct stage *s, struct loop_op *op, const struct iovec *iov,
                              int iov_count)
{
    s->ops->send(s, op, iov, iov_count);
}

/* Harmless when it is closed already. */
static inline void stage_close(struct stage *s)
{
    if (s->conn != NULL)
        s->ops->close(s);
    s->conn = NULL;
}

static inline void stage_move(struct stage *s, struct loop *to)
{
    s->ops->move(s, to);
    s->loop = to;
}

#endif /* NET_STAGE_H */
