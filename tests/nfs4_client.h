/*
 * A small NFSv4 client for simulated networks: it builds requests, reads replies, and has
 * connections that carry one request at a time and are polled.
 *
 * For tests/unit/gw/test_gw_nfs_v4.c, tests/fuzz/fuzz_gw_nfs_v4.c and tests/sim/clients/sessions.c.
 */

#ifndef TESTS_NFS4_CLIENT_H
#define TESTS_NFS4_CLIENT_H

#include "base/check.h"
#include "gw/nfs/v4/proto.h"
#include "io/loop.h"

enum {
    V4_RECORD_MAX = 48 << 10,
    V4_COUNT_AT = 72,       /* of a request's operations */
    V4_REPLY_HEAD = 28,     /* record mark and RPC header */
    V4_RPC_REFUSED = 99999, /* in place of a status */
};

struct v4_client {
    uint64_t id;
    uint8_t session[NFS4_SESSION_SIZE];
    uint32_t uid, sequence, ops_count;
    bool speaks_4_2; /* else 4.1 */
    struct xdr_out out;
    uint8_t request[V4_RECORD_MAX];
};

/* ---- Requests ---- */

static inline void v4_put_words(struct v4_client *c, const uint32_t *words, size_t size)
{
    for (size_t i = 0; i < size / sizeof(*words); i++)
        xdr_put_u32(&c->out, words[i]);
}

#define V4_WORDS(c, ...) \
    v4_put_words(c, (uint32_t[]){__VA_ARGS__}, sizeof((uint32_t[]){__VA_ARGS__}))
/* An opcode, and the first words of its arguments. */
#define V4_OP(c, ...) ((c)->ops_count++, V4_WORDS(c, __VA_ARGS__))

static inline void v4_text(struct v4_client *c, const char *text)
{
    xdr_put_opaque(&c->out, text, strlen(text));
}

static inline void v4_named(struct v4_client *c, uint32_t opcode, const char *name)
{
    V4_OP(c, opcode);
    v4_text(c, name);
}

static inline void v4_begin_sessionless(struct v4_client *c)
{
    c->out = xdr_out(c->request, sizeof(c->request));
    c->ops_count = 0;
    V4_WORDS(c, 0, c->sequence, 0, 2, ONC_NFS, 4, NFS4_COMPOUND);
    V4_WORDS(c, 1, 20, 0, 0, c->uid, c->uid, 0, 0, 0); /* AUTH_SYS */
    V4_WORDS(c, 0, c->speaks_4_2 ? 2 : 1, 0);
}

/* With SEQUENCE, and with PUTFH unless `handle` is NULL. */
static inline void v4_begin(struct v4_client *c, const uint8_t *handle)
{
    c->sequence++;
    v4_begin_sessionless(c);
    V4_OP(c, NFS4_SEQUENCE);
    xdr_put_fixed(&c->out, c->session, sizeof(c->session));
    V4_WORDS(c, c->sequence, 0, 0, true);
    if (handle != NULL) {
        V4_OP(c, NFS4_PUTFH);
        xdr_put_opaque(&c->out, handle, NFS_HANDLE_SIZE);
    }
}

static inline void v4_begin_in(struct v4_client *c, const char *volume)
{
    v4_begin(c, NULL);
    V4_OP(c, NFS4_PUTROOTFH);
    v4_named(c, NFS4_LOOKUP, volume);
}

static inline void v4_exchange_id(struct v4_client *c, const char *name, uint32_t boot)
{
    v4_begin_sessionless(c);
    V4_OP(c, NFS4_EXCHANGE_ID, 0, boot);
    v4_text(c, name);
    V4_WORDS(c, 0, 0, 0);
}

static inline void v4_create_session(struct v4_client *c)
{
    c->sequence = 0;
    v4_begin_sessionless(c);
    V4_OP(c, NFS4_CREATE_SESSION, (uint32_t)(c->id >> 32), (uint32_t)c->id, 1, 0);
    for (int channel = 0; channel < 2; channel++)
        V4_WORDS(c, 0, V4_RECORD_MAX - 4, V4_RECORD_MAX - 4, V4_RECORD_MAX, 64, 8, 0);
    V4_WORDS(c, 0, 0);
}

/* As open() with O_RDWR | O_CREAT | O_TRUNC; then GETFH. */
static inline void v4_open(struct v4_client *c, const char *name, enum fs_create_how how,
                           uint32_t mode)
{
    V4_OP(c, NFS4_OPEN, 0, NFS4_SHARE_BOTH, 0, 0, 0, 0, true, how);
    V4_WORDS(c, 2, 1 << FATTR4_SIZE, 1 << (FATTR4_MODE - 32), 12, 0, 0, mode, 0);
    v4_text(c, name);
    V4_OP(c, NFS4_GETFH);
}

static inline void v4_read(struct v4_client *c, struct nfs4_stateid stateid, uint32_t offset,
                           uint32_t len)
{
    V4_OP(c, NFS4_READ);
    nfs4_stateid_put(&c->out, stateid);
    V4_WORDS(c, 0, offset, len);
}

static inline void v4_write(struct v4_client *c, struct nfs4_stateid stateid, uint32_t offset,
                            uint32_t len, uint8_t fill)
{
    V4_OP(c, NFS4_WRITE);
    nfs4_stateid_put(&c->out, stateid);
    V4_WORDS(c, 0, offset, 0, len);
    for (uint32_t at = 0; at < len; at += 4)
        xdr_put_u32(&c->out, fill * 0x01010101U);
}

/* ALLOCATE or DEALLOCATE. */
static inline void v4_on_range(struct v4_client *c, uint32_t opcode, struct nfs4_stateid stateid,
                               uint64_t offset, uint64_t len)
{
    V4_OP(c, opcode);
    nfs4_stateid_put(&c->out, stateid);
    xdr_put_u64(&c->out, offset);
    xdr_put_u64(&c->out, len);
}

/* From the saved file to the current one, as Linux asks for a large one. */
static inline void v4_copy(struct v4_client *c, struct nfs4_stateid from_stateid,
                           struct nfs4_stateid to_stateid, uint64_t from, uint64_t to, uint64_t len)
{
    V4_OP(c, NFS4_COPY);
    nfs4_stateid_put(&c->out, from_stateid);
    nfs4_stateid_put(&c->out, to_stateid);
    xdr_put_u64(&c->out, from);
    xdr_put_u64(&c->out, to);
    xdr_put_u64(&c->out, len);
    V4_WORDS(c, true, false, 0);
}

static inline void v4_seek(struct v4_client *c, struct nfs4_stateid stateid, uint32_t offset,
                           uint32_t what)
{
    V4_OP(c, NFS4_SEEK);
    nfs4_stateid_put(&c->out, stateid);
    V4_WORDS(c, 0, offset, what);
}

static inline void v4_set_xattr(struct v4_client *c, uint32_t option, const char *name,
                                uint32_t len, uint8_t fill)
{
    V4_OP(c, NFS4_SETXATTR, option);
    v4_text(c, name);
    V4_WORDS(c, len);
    for (uint32_t at = 0; at < len; at += 4)
        xdr_put_u32(&c->out, fill * 0x01010101U);
}

/* Of the whole file. */
static inline void v4_lock(struct v4_client *c, struct nfs4_stateid open)
{
    V4_OP(c, NFS4_LOCK, NFS4_WRITE_LOCK, false, 0, 0, UINT32_MAX, UINT32_MAX, true, 0);
    nfs4_stateid_put(&c->out, open);
    V4_WORDS(c, 0, 0, 0);
    v4_text(c, "owner");
}

static inline void v4_unlock(struct v4_client *c, struct nfs4_stateid lock)
{
    V4_OP(c, NFS4_LOCKU, NFS4_WRITE_LOCK, 0);
    nfs4_stateid_put(&c->out, lock);
    V4_WORDS(c, 0, 0, UINT32_MAX, UINT32_MAX);
}

static inline void v4_close(struct v4_client *c, struct nfs4_stateid open)
{
    V4_OP(c, NFS4_CLOSE, 0);
    nfs4_stateid_put(&c->out, open);
}

/* ---- Connections ---- */

struct v4_link {
    struct loop *loop;
    struct loop_conn *conn; /* NULL: not yet, or closed */
    struct loop_op connect, send, recv;
    struct iovec iov;
    bool is_lost, is_due;
    size_t in_len;
    uint8_t out[V4_RECORD_MAX], in[V4_RECORD_MAX + 4];
};

static inline void v4_link_close(struct v4_link *l)
{
    if (l->conn != NULL)
        loop_conn_close(l->conn);
    l->conn = NULL;
    l->is_lost = true;
}

static inline bool v4_link_has_reply(const struct v4_link *l)
{
    struct xdr_in in = xdr_in((struct slice){l->in, l->in_len});

    return l->in_len == 4 + (xdr_get_u32(&in) & INT32_MAX);
}

static inline void v4_link_on_received(struct loop_op *op)
{
    struct v4_link *l = container_of(op, struct v4_link, recv);

    if (op->result <= 0 || l->is_lost) {
        v4_link_close(l);
        return;
    }
    l->in_len += (size_t)op->result;
    if (!v4_link_has_reply(l))
        loop_recv(l->loop, op, l->conn, l->in + l->in_len, sizeof(l->in) - l->in_len);
}

static inline void v4_link_on_sent(struct loop_op *op)
{
    struct v4_link *l = container_of(op, struct v4_link, send);

    if (op->result < 0 || l->is_lost)
        v4_link_close(l);
    else
        loop_recv(l->loop, &l->recv, l->conn, l->in, sizeof(l->in));
}

/* Copies the client's request, for v4_link_send(). */
static inline void v4_link_load(struct v4_link *l, struct v4_client *c)
{
    struct xdr_out count = xdr_out(c->request + V4_COUNT_AT, 4);

    xdr_put_u32(&count, c->ops_count);
    onc_call_end(&c->out);
    memcpy(l->out, c->request, c->out.len);
    l->iov = (struct iovec){l->out, c->out.len};
    l->in_len = 0;
}

static inline void v4_link_send(struct v4_link *l)
{
    l->is_due = true;
    if (l->conn != NULL)
        loop_send(l->loop, &l->send, l->conn, &l->iov, 1);
}

static inline void v4_link_on_connected(struct loop_op *op)
{
    struct v4_link *l = container_of(op, struct v4_link, connect);

    l->conn = op->result == 0 ? op->conn : NULL;
    if (op->result != 0 || l->is_lost)
        v4_link_close(l);
    else if (l->is_due)
        v4_link_send(l);
}

/* `l` is zeroed, and outlives the loop. */
static inline void v4_link_open(struct v4_link *l, struct loop *loop, const struct loop_addr *addr)
{
    l->loop = loop;
    loop_op_init(&l->connect, v4_link_on_connected);
    loop_op_init(&l->send, v4_link_on_sent);
    loop_op_init(&l->recv, v4_link_on_received);
    loop_connect(loop, &l->connect, addr);
}

/* ---- Replies ---- */

/* The status of the COMPOUND. `results` is for v4_result(). */
static inline uint32_t v4_status(const struct v4_link *l, struct xdr_in *results)
{
    *results = xdr_in((struct slice){l->in, l->in_len});
    xdr_get_fixed(results, V4_REPLY_HEAD - 4);
    if (xdr_get_u32(results) != 0)
        return V4_RPC_REFUSED;
    const uint32_t status = xdr_get_u32(results);
    xdr_get_u64(results); /* an empty tag, and the count */
    return status;
}

/* Moves on to the result of `opcode`, past those of a fixed size. */
static inline struct xdr_in *v4_result(struct xdr_in *in, uint32_t opcode)
{
    static const uint8_t sizes[NFS4_OPCODES] = {[NFS4_SEQUENCE] = 36, [NFS4_WRITE] = 16};

    for (;;) {
        const uint32_t found = xdr_get_u32(in);
        check(xdr_get_u32(in) == NFS4_OK && !in->is_bad && found < NFS4_OPCODES);
        if (found == opcode)
            return in;
        xdr_get_fixed(in, sizes[found]);
    }
}

static inline void v4_take_session(struct v4_client *c, struct xdr_in *in)
{
    memcpy(c->session, v4_result(in, NFS4_CREATE_SESSION)->at, NFS4_SESSION_SIZE);
}

static inline struct nfs4_stateid v4_take_open(struct xdr_in *in, uint8_t handle[NFS_HANDLE_SIZE])
{
    memcpy(handle, in->end - NFS_HANDLE_SIZE, NFS_HANDLE_SIZE);
    return nfs4_stateid_get(v4_result(in, NFS4_OPEN));
}

/* Has the next READ brought `len` times this byte? */
static inline bool v4_has_read(struct xdr_in *in, uint32_t len, uint8_t fill)
{
    xdr_get_bool(v4_result(in, NFS4_READ));
    const struct slice data = xdr_get_opaque(in, len);
    const uint8_t *bytes = data.base;

    return data.len == len && bytes[0] == fill && memcmp(bytes, bytes + 1, len - 1) == 0;
}

#endif /* TESTS_NFS4_CLIENT_H */
