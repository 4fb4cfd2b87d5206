#include "gw/nbd/be.h"
#include "gw/nbd/internal.h"

/*
 * NBD's BLOCK_STATUS command, which reports the parts of a range that hold data or have changed.
 * One backend operation returns the status of all blocks of a range. Its result fills the first
 * part of a large buffer, and the reply is built in the rest. If the range does not fit, the reply
 * covers only its start, and the client asks for the remainder.
 *
 * QEMU asks for one extent at a time, with a range up to the end of the image. For such requests,
 * we examine twice the length of the previous extent, but at least LEN_MIN. After a hole that the
 * backend has followed beyond that, LEN_MIN is enough: it would follow the next one too.
 */

enum {
    ANSWER_SIZE = 16 << 10, /* for each context */
    ROOM = NBD_LARGE_SIZE - NBD_CONTEXTS * ANSWER_SIZE,
    EXTENTS_MAX = (ANSWER_SIZE - NBD_HEADER_MAX) / 8,
    LEN_MIN = 4 << 20,
    LEN_MAX = 1 << 30,

    HOLE = 1, /* of base:allocation */
    ZERO = 2,
    CHANGED = 1, /* of qemu:dirty-bitmap */
};

uint32_t nbd_status_len(struct nbd_conn *c, const struct nbd_command *cmd)
{
    const struct nbd_backend *b = c->server->backend;
    uint64_t len = LEN_MAX;

    if ((cmd->flags & NBD_REQ_ONE) != 0)
        len = c->status_len > LEN_MIN ? c->status_len : LEN_MIN;
    if (len > cmd->len)
        len = cmd->len;
    while (b->extents_size(c->handle, cmd->offset, len) > ROOM)
        len = len / 2 / NBD_BLOCK_PREFERRED * NBD_BLOCK_PREFERRED;
    return (uint32_t)len;
}

static uint32_t status_of(const struct client_extent *e, enum nbd_context context)
{
    if (context == NBD_CHANGES)
        return e->has_changed ? CHANGED : 0;
    return e->has_data ? 0 : HOLE | ZERO;
}

/* Neighbours that are alike in this context become one. Returns how many there are. */
static uint32_t put_extents(const struct nbd_conn *c, const struct client_op *op,
                            enum nbd_context context, uint32_t count_max, uint8_t *out)
{
    const struct nbd_backend *b = c->server->backend;
    const uint64_t end = op->offset + op->len;
    uint32_t count = 0, len = 0, status = 0;

    for (uint64_t at = op->offset; at < end;) {
        const struct client_extent e = b->extents_next(op, at);
        const bool is_new = count == 0 || status_of(&e, context) != status;
        if (is_new && count == count_max)
            break;
        if (is_new) {
            count++;
            len = 0;
        }
        status = status_of(&e, context);
        len += (uint32_t)e.len;
        uint8_t *last = out + 8 * (size_t)(count - 1);
        put_be32(last, len);
        put_be32(last + 4, status);
        at += e.len;
    }
    return count;
}

int nbd_status_answer(struct nbd_request *r, struct iovec iov[NBD_CONTEXTS])
{
    struct nbd_conn *c = r->conn;
    const struct nbd_piece *p = container_of(r->pieces.next, struct nbd_piece, link);
    const bool wants_one = (r->cmd.flags & NBD_REQ_ONE) != 0;
    int chunks = 0;

    for (uint32_t context = NBD_ALLOCATION; context <= NBD_CONTEXTS; context++) {
        if ((c->terms.contexts & 1u << context) == 0)
            continue;
        uint8_t *out = p->buf + ROOM + (size_t)(context - 1) * ANSWER_SIZE;
        const uint32_t header = NBD_CHUNK_SIZE + 4;
        const uint32_t count =
            put_extents(c, &p->op, context, wants_one ? 1 : EXTENTS_MAX, out + header);
        const bool is_last = c->terms.contexts >> (context + 1) == 0;
        nbd_chunk_put_status(out, r->cmd.cookie, context, count, is_last);
        iov[chunks++] = (struct iovec){out, header + 8 * (size_t)count};
        if (wants_one)
            c->status_len = p->op.len > p->len ? 0 : 2 * (uint64_t)get_be32(out + header);
    }
    return chunks;
}
