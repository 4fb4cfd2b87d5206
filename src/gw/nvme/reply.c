/*
 * Sends an NVMe queue's responses, read data and R2Ts. The PDUs that are ready are batched into one
 * send. Headers are built in the queue's `tx` buffer, and data is sent from the buffer into which
 * it was read.
 */

#include <stdlib.h>

#include "base/crc32c.h"
#include "gw/nvme/internal.h"

enum { BATCH_MAX = 1 << 20 };

/* For a data PDU and a response. */
static bool batch_has_space(const struct nvme_queue *q)
{
    return q->iov_count + 3 <= NVME_IOV_MAX && q->tx_len + 2 * NVME_PDU_PUT_MAX <= NVME_TX_SIZE &&
           q->batch_len <= BATCH_MAX;
}

static uint8_t *batch_tx(struct nvme_queue *q)
{
    return q->tx + q->tx_len;
}

/* Adds what was just written to batch_tx(). */
static void batch_add_tx(struct nvme_queue *q, uint32_t len)
{
    if (q->iov_count % 2 == 0) /* headers and data alternate */
        q->iov[q->iov_count++] = (struct iovec){batch_tx(q), 0};
    q->iov[q->iov_count - 1].iov_len += len;
    q->tx_len += len;
}

static void batch_add_data(struct nvme_queue *q, const struct nvme_request *r, void *data,
                           uint32_t offset, uint32_t len)
{
    const struct nvme_transfer t = {.cid = r->cid, .offset = offset, .len = len};

    batch_add_tx(q, nvme_pdu_put_data(batch_tx(q), &q->framing, t, offset + len == r->len));
    q->iov[q->iov_count++] = (struct iovec){data, len};
    q->batch_len += len;
    if (q->framing.has_data_digest) {
        put_u32(batch_tx(q), crc32c(0, data, len));
        batch_add_tx(q, NVME_DIGEST_SIZE);
    }
}

static void batch_add_response(struct nvme_queue *q, const struct nvme_request *r)
{
    const struct nvme_completion done = {r->result, q->head, q->id, r->cid, r->status};

    if (r->has_page && r->status == NVME_OK)
        batch_add_data(q, r, q->page, 0, r->len);
    q->is_sending_page |= r->has_page;
    batch_add_tx(q, nvme_pdu_put_response(batch_tx(q), &q->framing, &done));
    if (r->is_io)
        nvme_io_count(r);
}

/* Linux ignores the offset of a data PDU, so the pieces of a read go in order. */
static void batch_add_next(struct nvme_queue *q, struct nvme_request *r)
{
    struct nvme_piece *p =
        list_empty(&r->pieces) ? NULL : container_of(r->pieces.next, struct nvme_piece, link);

    if (r->needs_r2t) {
        const struct nvme_transfer all = {.cid = r->cid, .tag = r->cid, .len = r->len};
        batch_add_tx(q, nvme_pdu_put_r2t(batch_tx(q), &q->framing, all));
        r->needs_r2t = false;
    } else if (p == NULL && r->cut == r->len && r != q->current) {
        batch_add_response(q, r);
        nvme_request_free(r);
    } else if (p == NULL || !p->is_read) {
        list_remove(&r->reply_link);
    } else if (r->status != NVME_OK) {
        nvme_piece_free(q, p);
    } else {
        batch_add_data(q, r, p->buf, p->offset, p->len);
        list_remove(&p->link);
        list_push(&q->sending, &p->link);
    }
}

void nvme_replies_send(struct nvme_queue *q)
{
    q->iov_count = q->tx_len = q->batch_len = 0;
    while (!list_empty(&q->replies) && batch_has_space(q))
        batch_add_next(q, container_of(q->replies.next, struct nvme_request, reply_link));
    if (q->iov_count > 0)
        gw_socket_send(&q->socket, q->iov, (int)q->iov_count);
}

void nvme_replies_release(struct nvme_queue *q)
{
    nvme_pieces_free(q, &q->sending);
    if (q->is_sending_page) {
        free(q->page);
        q->page = NULL;
        q->is_sending_page = false;
    }
}
