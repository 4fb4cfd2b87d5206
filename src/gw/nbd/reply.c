#include "gw/nbd/internal.h"

/*
 * Sends the replies of an NBD connection, in the order in which their requests were answered, and
 * batched into one send where possible. A reply whose data has not arrived yet blocks later
 * replies.
 *
 * In a structured reply, each piece (one buffer) of a READ is a chunk. An error that occurs after
 * the first chunks were sent is reported in the last chunk.
 */

/* Data are seldom zero where they begin. So this costs little, and saves sending what is not there. */
static bool piece_is_zero(const struct nbd_piece *p)
{
    return p->buf[0] == 0 && memcmp(p->buf, p->buf + 1, p->len - 1) == 0;
}

static void reply_add_iov(struct nbd_conn *c, void *base, size_t len)
{
    check(c->iov_count < NBD_IOV_MAX);
    c->iov[c->iov_count++] = (struct iovec){base, len};
}

/* What tells how the request ended, or comes before all of its data. */
static void reply_add_header(struct nbd_conn *c, struct nbd_request *r)
{
    const bool is_structured = c->terms.is_structured;

    r->header_is_sending = true;
    r->told = r->fault;
    if (is_structured && r->fault != NULL) {
        reply_add_iov(c, r->header, nbd_chunk_put_error(r->header, r->cmd.cookie, r->fault));
        reply_add_iov(c, (void *)r->fault->text, strlen(r->fault->text));
    } else if (is_structured && r->cmd.type == NBD_READ) {
        if (r->cmd.len == 0)
            reply_add_iov(c, r->header, nbd_chunk_put_none(r->header, r->cmd.cookie));
    } else if (r->cmd.type == NBD_BLOCK_STATUS && r->fault == NULL) {
        c->iov_count += nbd_status_answer(r, c->iov + c->iov_count);
    } else if (is_structured && c->magic_sent > 0) { /* the magic number of a chunk has begun */
        reply_add_iov(c, r->header, nbd_chunk_put_none(r->header, r->cmd.cookie));
    } else {
        nbd_reply_put(r->header, r->cmd.cookie, r->fault == NULL ? NBD_OK : r->fault->error);
        reply_add_iov(c, r->header, NBD_REPLY_SIZE);
    }
}

static void reply_add_piece(struct nbd_conn *c, struct nbd_piece *p)
{
    const struct nbd_command *cmd = &p->request->cmd;
    const uint64_t offset = p->op.offset;

    if (c->terms.is_structured) {
        const bool is_last = offset + p->len == cmd->offset + cmd->len;
        const bool is_zero = piece_is_zero(p);
        uint32_t size = is_zero
                            ? nbd_chunk_put_hole(p->header, cmd->cookie, offset, p->len, is_last)
                            : nbd_chunk_put_data(p->header, cmd->cookie, offset, p->len, is_last);
        reply_add_iov(c, p->header, size);
        if (is_zero)
            return;
    }
    reply_add_iov(c, p->buf, p->len);
}

/* Add what is there of a reply. True: that is all of it, the next reply may follow. */
static bool reply_add(struct nbd_conn *c, struct nbd_request *r, size_t *bytes)
{
    uint64_t left = r->cmd.type == NBD_READ && r->fault == NULL ? r->cmd.len - r->sent : 0;

    nbd_request_read_ahead(r);
    if (r->fault != NULL && r->busy > 0)
        return false; /* the rest of it comes back first */
    if (!r->header_is_sent || r->told != r->fault)
        reply_add_header(c, r);
    list_for_each (pos, &r->pieces) {
        struct nbd_piece *p = container_of(pos, struct nbd_piece, link);
        if (left == 0 || p->state != NBD_PIECE_DONE || c->iov_count > NBD_IOV_MAX - NBD_IOV_PIECE)
            break;
        p->state = NBD_PIECE_SENDING;
        reply_add_piece(c, p);
        left -= p->len;
        *bytes += p->len;
    }
    return left == 0;
}

static void replies_start_send(struct nbd_conn *c)
{
    nbd_conn_set_deadline(c, NBD_SEND_MS);
    gw_socket_send(&c->socket, c->iov, c->iov_count);
}

void nbd_replies_send(struct nbd_conn *c)
{
    size_t bytes = 0;

    if (c->socket.is_sending)
        return;
    c->iov_count = 0;
    list_for_each (pos, &c->replies) {
        struct nbd_request *r = container_of(pos, struct nbd_request, reply_link);
        if (c->iov_count > NBD_IOV_MAX - 2 * NBD_IOV_PIECE || bytes >= NBD_SEND_MAX)
            break;
        if (!reply_add(c, r, &bytes))
            break;
    }
    if (c->iov_count == 0)
        return;
    c->iov[0].iov_base = (uint8_t *)c->iov[0].iov_base + c->magic_sent;
    c->iov[0].iov_len -= c->magic_sent;
    c->magic_sent = 0;
    replies_start_send(c);
}

/* Where structured replies were negotiated, a chunk can answer any request, and a simple reply cannot. */
void nbd_reply_send_early(struct nbd_conn *c)
{
    check(c->magic_sent < NBD_MAGIC_SIZE && list_empty(&c->replies));
    if (c->terms.is_structured)
        nbd_chunk_put_none(c->early_header, 0);
    else
        nbd_reply_put(c->early_header, 0, NBD_OK);
    c->iov_count = 0;
    reply_add_iov(c, c->early_header + c->magic_sent++, 1);
    replies_start_send(c);
}

static void reply_has_left(struct nbd_request *r)
{
    if (r->header_is_sending) {
        r->header_is_sending = false;
        r->header_is_sent = true;
    }
    while (!list_empty(&r->pieces)) {
        struct nbd_piece *p = container_of(r->pieces.next, struct nbd_piece, link);
        if (p->state != NBD_PIECE_SENDING)
            return;
        nbd_request_piece_is_sent(r, p);
    }
}

void nbd_replies_have_left(struct nbd_conn *c)
{
    while (!list_empty(&c->replies)) {
        struct nbd_request *r = container_of(c->replies.next, struct nbd_request, reply_link);
        reply_has_left(r);
        if (!nbd_request_is_sent(r))
            return;
        nbd_request_free(r);
    }
}
