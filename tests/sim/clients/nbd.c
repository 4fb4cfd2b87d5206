#include "tests/sim/clients/nbd.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

/*
 *   CONNECTING -> GREETED_BY: the server's greeting -> ASKED_FOR: the export -> READY
 *
 * Each waits for bytes; a connection that ends, in any of them, is lost.
 */
enum nbd_link_state { LINK_CONNECTING, LINK_GREETING, LINK_NAMING, LINK_READY };

enum {
    OUT_MAX = NBD_CLIENT_DEPTH * (NBD_REQUEST_SIZE + NBD_CLIENT_LEN) + 256,
    IN_MAX = NBD_CLIENT_DEPTH * (NBD_REPLY_SIZE + NBD_CLIENT_LEN) + 256,
    EXPORT_SIZE = 10, /* size and flags; no zeros behind */
    FLAGS = 3,        /* fixed newstyle, no zeros */
    OPTION_EXPORT_NAME = 1,
};

static const uint32_t request_magic = 0x25609513;

struct nbd_link {
    struct list link;
    struct nbd_link_config config;
    char export[NBD_NAME_MAX];
    enum nbd_link_state state;
    struct loop_conn *socket;
    struct loop_op connect, send, recv;
    struct iovec iov;
    uint32_t busy; /* of these */
    bool is_sending, is_lost;
    bool is_left; /* nobody is called any more */
    bool is_closed;
    uint8_t out[OUT_MAX], sent[OUT_MAX], in[IN_MAX]; /* `sent` is on its way */
    uint32_t out_len, in_len;
    uint32_t lens[NBD_CLIENT_DEPTH]; /* of READs that are not answered, by cookie modulo depth */
};

static void put_be16(uint8_t *p, uint16_t v)
{
    v = htobe16(v);
    memcpy(p, &v, sizeof(v));
}

static void put_be32(uint8_t *p, uint32_t v)
{
    v = htobe32(v);
    memcpy(p, &v, sizeof(v));
}

static void put_be64(uint8_t *p, uint64_t v)
{
    v = htobe64(v);
    memcpy(p, &v, sizeof(v));
}

static uint32_t get_be32(const uint8_t *p)
{
    uint32_t v;

    memcpy(&v, p, sizeof(v));
    return be32toh(v);
}

static uint64_t get_be64(const uint8_t *p)
{
    uint64_t v;

    memcpy(&v, p, sizeof(v));
    return be64toh(v);
}

/* ---- Its end ---- */

static void link_free_if_over(struct nbd_link *l)
{
    if (!l->is_closed || l->busy > 0)
        return;
    list_remove(&l->link);
    free(l);
}

/* An operation has come back, and what is to be done about it is done. */
static void link_settle(struct nbd_link *l)
{
    l->busy--;
    link_free_if_over(l);
}

static void link_lose(struct nbd_link *l)
{
    if (l->is_lost || l->is_left)
        return;
    l->is_lost = true;
    l->config.lost(l->config.arg);
}

void nbd_leave(struct nbd_link *l)
{
    l->is_left = true;
}

void nbd_close(struct nbd_link *l)
{
    check(!l->is_closed);
    l->is_left = l->is_closed = true;
    if (l->socket != NULL)
        loop_conn_close(l->socket);
    l->socket = NULL;
    link_free_if_over(l);
}

void nbd_free_all(struct list *links)
{
    struct list *pos;

    while ((pos = list_pop(links)) != NULL)
        free(container_of(pos, struct nbd_link, link));
}

/* ---- Sending ---- */

static void link_on_sent(struct loop_op *op);

static void link_flush(struct nbd_link *l)
{
    if (l->is_sending || l->out_len == 0 || l->socket == NULL)
        return;
    memcpy(l->sent, l->out, l->out_len);
    l->iov = (struct iovec){l->sent, l->out_len};
    l->out_len = 0;
    l->is_sending = true;
    l->busy++;
    loop_op_init(&l->send, link_on_sent);
    loop_send(l->config.loop, &l->send, l->socket, &l->iov, 1);
}

static void link_on_sent(struct loop_op *op)
{
    struct nbd_link *l = container_of(op, struct nbd_link, send);

    l->is_sending = false;
    if (!l->is_left && op->result < 0)
        link_lose(l);
    else if (!l->is_left)
        link_flush(l);
    link_settle(l);
}

static uint8_t *link_put(struct nbd_link *l, uint32_t len)
{
    uint8_t *at = l->out + l->out_len;

    check(l->out_len + len <= OUT_MAX);
    l->out_len += len;
    return at;
}

void nbd_ask(struct nbd_link *l, enum nbd_command_type type, uint64_t cookie, uint64_t offset,
             uint32_t len, const uint8_t *data)
{
    uint8_t *p = link_put(l, NBD_REQUEST_SIZE);

    check(l->state == LINK_READY && (len <= NBD_CLIENT_LEN || type == NBD_WRITE_ZEROES));
    put_be32(p, request_magic);
    put_be16(p + 4, 0);
    put_be16(p + 6, (uint16_t)type);
    put_be64(p + 8, cookie);
    put_be64(p + 16, offset);
    put_be32(p + 24, len);
    if (type == NBD_WRITE)
        memcpy(link_put(l, len), data, len);
    l->lens[cookie % NBD_CLIENT_DEPTH] = type == NBD_READ ? len : 0;
    link_flush(l);
}

/* ---- Receiving ---- */

static void link_name(struct nbd_link *l)
{
    uint32_t len = (uint32_t)strlen(l->export);
    uint8_t *p = link_put(l, 4 + NBD_OPTION_HEADER_SIZE + len);

    put_be32(p, FLAGS);
    memcpy(p + 4, "IHAVEOPT", 8);
    put_be32(p + 12, OPTION_EXPORT_NAME);
    put_be32(p + 16, len);
    memcpy(p + 20, l->export, len);
    l->state = LINK_NAMING;
    link_flush(l);
}

/* How much of `in` was one thing that is all there; 0: nothing. */
static uint32_t link_take_one(struct nbd_link *l)
{
    if (l->state == LINK_GREETING && l->in_len >= NBD_GREETING_SIZE) {
        link_name(l);
        return NBD_GREETING_SIZE;
    }
    if (l->state == LINK_NAMING && l->in_len >= EXPORT_SIZE) {
        l->state = LINK_READY;
        return EXPORT_SIZE;
    }
    if (l->state != LINK_READY || l->in_len < NBD_REPLY_SIZE)
        return 0;
    uint32_t error = get_be32(l->in + 4);
    uint64_t cookie = get_be64(l->in + 8);
    uint32_t len = error == 0 ? l->lens[cookie % NBD_CLIENT_DEPTH] : 0;
    if (l->in_len < NBD_REPLY_SIZE + len)
        return 0;
    l->config.answered(l->config.arg, cookie, error, l->in + NBD_REPLY_SIZE);
    return NBD_REPLY_SIZE + len;
}

static void link_on_received(struct loop_op *op);

static void link_receive(struct nbd_link *l)
{
    l->busy++;
    loop_op_init(&l->recv, link_on_received);
    loop_recv(l->config.loop, &l->recv, l->socket, l->in + l->in_len, IN_MAX - l->in_len);
}

static void link_on_received(struct loop_op *op)
{
    struct nbd_link *l = container_of(op, struct nbd_link, recv);
    uint32_t taken;

    if (!l->is_left && op->result > 0) {
        l->in_len += (uint32_t)op->result;
        while (!l->is_left && (taken = link_take_one(l)) > 0) {
            l->in_len -= taken;
            memmove(l->in, l->in + taken, l->in_len);
        }
    }
    if (!l->is_left && op->result > 0)
        link_receive(l);
    else if (!l->is_left)
        link_lose(l);
    link_settle(l);
}

/* ---- Its beginning ---- */

static void link_on_connected(struct loop_op *op)
{
    struct nbd_link *l = container_of(op, struct nbd_link, connect);

    if (op->result == 0 && l->is_left)
        loop_conn_close(op->conn);
    if (!l->is_left && op->result == 0) {
        l->socket = op->conn;
        l->state = LINK_GREETING;
        link_receive(l);
    } else if (!l->is_left) {
        link_lose(l);
    }
    link_settle(l);
}

struct nbd_link *nbd_open(const struct nbd_link_config *config)
{
    struct nbd_link *l = mem_zalloc(sizeof(*l));

    l->config = *config;
    list_init(&l->link);
    list_push(config->links, &l->link);
    check(strlen(config->export) < sizeof(l->export));
    memcpy(l->export, config->export, strlen(config->export));
    l->busy = 1;
    loop_op_init(&l->connect, link_on_connected);
    loop_connect(config->loop, &l->connect, &l->config.addr);
    return l;
}

bool nbd_is_ready(const struct nbd_link *l)
{
    return l->state == LINK_READY && !l->is_lost;
}
