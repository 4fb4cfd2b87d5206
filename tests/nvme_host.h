/* The host's end of an NVMe/TCP queue in the simulated network, without digests. Its owner polls it. */

#ifndef TESTS_NVME_HOST_H
#define TESTS_NVME_HOST_H

#include <stdlib.h>

#include "base/bytes.h"
#include "base/pool.h"
#include "base/text.h"
#include "gw/nvme/command.h"
#include "gw/nvme/pdu.h"
#include "io/loop.h"

struct host_bytes {
    uint8_t *base;
    size_t len;
};

struct host_queue {
    struct loop *loop;
    struct loop_conn *conn;
    struct loop_op connect, send, receive;
    struct iovec iov;
    struct host_bytes out, in; /* not sent yet, and not parsed yet */
    bool is_closed;
    uint8_t chunk[4096];
};

struct host_command {
    uint8_t opcode;
    uint16_t cid;
    uint32_t nsid, dwords[3], len;
    const void *data; /* in the capsule */
};

struct host_reply {
    enum nvme_pdu_type type; /* a response, an R2T or a termination request */
    uint16_t cid, status;
    uint32_t result;
    uint8_t data[64]; /* the start of the last data PDU before it */
};

static inline uint8_t *host_append(struct host_bytes *b, size_t len)
{
    b->base = mem_realloc(b->base, b->len + len + 1);
    b->len += len;
    return memset(b->base + b->len - len, 0, len);
}

static inline void host_close(struct host_queue *q)
{
    if (q->conn != NULL)
        loop_conn_close(q->conn);
    q->conn = NULL;
    q->is_closed = true;
}

/* Call it until `out` is empty. */
static inline void host_flush(struct host_queue *q)
{
    if (q->conn == NULL || q->iov.iov_base != NULL || q->out.len == 0)
        return;
    q->iov = (struct iovec){q->out.base, q->out.len};
    q->out = (struct host_bytes){NULL, 0};
    loop_send(q->loop, &q->send, q->conn, &q->iov, 1);
}

static inline void host_on_sent(struct loop_op *op)
{
    struct host_queue *q = container_of(op, struct host_queue, send);

    free(q->iov.iov_base);
    q->iov.iov_base = NULL;
}

static inline void host_on_received(struct loop_op *op)
{
    struct host_queue *q = container_of(op, struct host_queue, receive);

    if (op->result <= 0 || q->is_closed) {
        host_close(q);
    } else {
        memcpy(host_append(&q->in, (size_t)op->result), q->chunk, (size_t)op->result);
        loop_recv(q->loop, op, q->conn, q->chunk, sizeof(q->chunk));
    }
}

static inline void host_on_connected(struct loop_op *op)
{
    struct host_queue *q = container_of(op, struct host_queue, connect);

    q->conn = op->result == 0 ? op->conn : NULL;
    if (q->conn == NULL || q->is_closed)
        host_close(q);
    else
        loop_recv(q->loop, &q->receive, q->conn, q->chunk, sizeof(q->chunk));
}

static inline void host_open(struct host_queue *q, struct loop *loop, const struct loop_addr *to)
{
    *q = (struct host_queue){.loop = loop};
    loop_op_init(&q->connect, host_on_connected);
    loop_op_init(&q->send, host_on_sent);
    loop_op_init(&q->receive, host_on_received);
    loop_connect(loop, &q->connect, to);
}

/* Its loop is dead. */
static inline void host_deinit(struct host_queue *q)
{
    free(q->iov.iov_base);
    free(q->out.base);
    free(q->in.base);
}

/* Returns the fields after the common header. */
static inline uint8_t *host_put_pdu(struct host_queue *q, enum nvme_pdu_type type, uint8_t size,
                                    const void *data, uint32_t len)
{
    uint8_t *p = host_append(&q->out, size + len);

    p[0] = (uint8_t)type;
    p[2] = size;
    p[3] = len > 0 ? size : 0;
    put_u32(p + 4, size + len);
    if (len > 0)
        memcpy(p + size, data, len);
    return p + NVME_PDU_COMMON_SIZE;
}

static inline void host_put(struct host_queue *q, struct host_command c)
{
    uint8_t *sqe = host_put_pdu(q, NVME_PDU_COMMAND, NVME_PDU_COMMAND_SIZE, c.data,
                                c.data != NULL ? c.len : 0);

    sqe[SQE_OPCODE] = c.opcode;
    put_u16(sqe + SQE_CID, c.cid);
    put_u32(sqe + SQE_NSID, c.nsid);
    put_u32(sqe + SQE_SGL_LEN, c.len);
    sqe[SQE_SGL_TYPE] = c.data != NULL ? NVME_SGL_IN_CAPSULE : NVME_SGL_TRANSPORT;
    for (size_t i = 0; i < COUNT_OF(c.dwords); i++)
        put_u32(sqe + SQE_CDW10 + 4 * i, c.dwords[i]);
}

/* At the start of the image. */
static inline void host_put_io(struct host_queue *q, uint8_t opcode, uint16_t cid, uint32_t len,
                               const void *data)
{
    host_put(q, (struct host_command){
                    opcode, cid, NVME_NSID, {0, 0, len / NVME_LBA_SIZE - 1}, len, data});
}

static inline void host_put_data(struct host_queue *q, uint16_t cid, uint32_t offset,
                                 const void *data, uint32_t len)
{
    uint8_t *p = host_put_pdu(q, NVME_PDU_H2C_DATA, NVME_PDU_SHORT_SIZE, data, len);

    put_u16(p, cid);
    put_u16(p + 2, cid);
    put_u32(p + 4, offset);
    put_u32(p + 8, len);
}

/* ICReq and Connect: of an admin queue if `controller` is 0, otherwise of its first I/O queue. */
static inline void host_put_connect(struct host_queue *q, const char *subsystem, const char *host,
                                    uint32_t controller, uint32_t keep_alive_ms)
{
    const uint32_t qid = controller != 0;
    char data[CONNECT_SIZE] = {0};

    put_u16(data + CONNECT_CNTLID, qid != 0 ? (uint16_t)controller : UINT16_MAX);
    str_copy(data + CONNECT_SUBNQN, 256, subsystem);
    str_copy(data + CONNECT_HOSTNQN, 256, host);
    host_put_pdu(q, NVME_PDU_IC_REQUEST, NVME_PDU_IC_SIZE, NULL, 0);
    host_put(
        q, (struct host_command){
               NVME_FABRICS, 0, NVME_CONNECT, {qid << 16, 127, keep_alive_ms}, sizeof(data), data});
}

/* Its opcode serves as its id. */
static inline void host_put_admin(struct host_queue *q, uint8_t opcode, uint32_t cdw10,
                                  uint32_t cdw11, uint32_t cdw12)
{
    const uint32_t len = opcode == NVME_GET_LOG_PAGE ? ((cdw10 >> 16) + 1) * 4 : 0;

    host_put(q, (struct host_command){opcode, opcode, 0, {cdw10, cdw11, cdw12}, len, NULL});
}

static inline bool host_take(struct host_queue *q, struct host_reply *out)
{
    *out = (struct host_reply){.cid = 0};
    for (size_t at = 0; q->in.len - at >= NVME_PDU_SHORT_SIZE;) {
        const uint8_t *p = q->in.base + at;
        at += get_u32(p + 4);
        if (at > q->in.len)
            break;
        if (p[0] == NVME_PDU_C2H_DATA && get_u32(p + 16) >= sizeof(out->data))
            memcpy(out->data, p + p[3], sizeof(out->data));
        if (p[0] == NVME_PDU_C2H_DATA || p[0] == NVME_PDU_IC_RESPONSE)
            continue;
        out->type = (enum nvme_pdu_type)p[0];
        out->result = get_u32(p + 8);
        out->cid = get_u16(p + 20);
        out->status = get_u16(p + 22) >> 1;
        q->in.len -= at;
        memmove(q->in.base, q->in.base + at, q->in.len);
        return true;
    }
    return false;
}

#endif /* TESTS_NVME_HOST_H */
