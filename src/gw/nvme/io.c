/*
 * Executes NVMe I/O commands. A command is split into *pieces* of one buffer each, in the order of
 * the TCP stream. A piece never waits for a later one, and an R2T (ready to transfer) reserves no
 * buffer, so a shortage of buffers cannot deadlock.
 */

#include <errno.h>
#include <sys/param.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "gw/nvme/internal.h"

enum { RANGE_SIZE = 16, RANGES_SIZE_MAX = 256 * RANGE_SIZE, DSM_DEALLOCATE = 4 };

static bool is_change(uint8_t opcode)
{
    return opcode == NVME_WRITE || opcode == NVME_WRITE_ZEROES || opcode == NVME_DATASET_MANAGEMENT;
}

static bool is_inbound(uint8_t opcode)
{
    return opcode == NVME_WRITE || opcode == NVME_DATASET_MANAGEMENT;
}

static bool is_in_range(const struct nvme_controller *c, uint64_t first, uint64_t count)
{
    return first <= c->blocks && count <= c->blocks - first;
}

/* ---- The window of reads (README.md) ---- */

static void window_enter(struct nvme_queue *q, struct nvme_piece *p)
{
    p->started_ns = nvme_queue_now(q);
    list_push(&q->window, &p->window_link);
    q->window_bytes += p->len;
}

static void window_leave(struct nvme_queue *q, struct nvme_piece *p)
{
    if (!list_empty(&p->window_link))
        q->window_bytes -= p->len;
    list_remove(&p->window_link);
}

/* A queue that waits for the window is woken by its next send, or else by the timer. */
static bool window_make_room(struct nvme_queue *q)
{
    while (q->window_bytes >= NVME_READ_WINDOW) {
        struct nvme_piece *oldest = container_of(q->window.next, struct nvme_piece, window_link);
        const uint64_t leaves_ns = oldest->started_ns + NVME_READ_WINDOW_MS * NS_PER_MS;
        if (nvme_queue_now(q) < leaves_ns) {
            loop_timer_start(q->server->loop, &q->window_timer, leaves_ns);
            return false;
        }
        window_leave(q, oldest);
    }
    return true;
}

/* ---- Pieces ---- */

static void piece_on_done(struct client_op *op)
{
    struct nvme_piece *p = container_of(op, struct nvme_piece, op);

    list_push(&p->request->queue->finished, &p->finished_link);
    nvme_queue_wake(p->request->queue);
}

/* Pieces end at multiples of their size in the image, so that aligned ones are whole objects. */
static uint32_t piece_len(const struct nvme_queue *q, const struct nvme_request *r)
{
    const uint32_t left = q->current_end - r->cut;
    const uint32_t to_boundary = GW_BLOCK_LARGE - (uint32_t)((r->offset + r->cut) % GW_BLOCK_LARGE);

    return left <= GW_BLOCK_LARGE || r->opcode == NVME_WRITE_ZEROES ? left : to_boundary;
}

/* NULL: there is no buffer now. Write Zeroes takes one too, which bounds the number of pieces. */
static struct nvme_piece *piece_cut(struct nvme_queue *q, struct nvme_request *r)
{
    const uint32_t len = piece_len(q, r);
    const enum gw_buffer_size size =
        len <= GW_BLOCK_SMALL || r->opcode == NVME_WRITE_ZEROES ? GW_BUFFER_SMALL : GW_BUFFER_LARGE;
    uint8_t *buf = gw_buffer_get(&q->share, size);

    if (buf == NULL) {
        gw_buffer_wait(&q->share, size);
        return NULL;
    }
    gw_buffer_stop_waiting(&q->share);
    struct nvme_piece *p = pool_get(&q->server->pieces_pool);
    check(p != NULL);
    *p = (struct nvme_piece){.request = r, .buf = buf, .size = size, .offset = r->cut, .len = len};
    list_init(&p->link);
    list_init(&p->finished_link);
    list_init(&p->window_link);
    list_push(&r->pieces, &p->link);
    r->cut += len;
    return p;
}

void nvme_piece_free(struct nvme_queue *q, struct nvme_piece *p)
{
    list_remove(&p->link);
    window_leave(q, p);
    gw_buffer_put(&q->share, p->size, p->buf);
    pool_put(&q->server->pieces_pool, p);
}

void nvme_pieces_free(struct nvme_queue *q, struct list *pieces)
{
    while (!list_empty(pieces))
        nvme_piece_free(q, container_of(pieces->next, struct nvme_piece, link));
}

static void piece_submit(struct nvme_piece *p, enum client_op_kind kind, uint64_t offset,
                         uint64_t len)
{
    struct nvme_queue *q = p->request->queue;

    check(kind == CLIENT_READ || q->controller->session.lease == SESSION_LEASE_HELD);
    p->op.kind = kind;
    p->op.handle = q->controller->handle;
    p->op.offset = offset;
    p->op.len = len;
    p->op.buf = p->buf;
    p->op.done = piece_on_done;
    q->ops_count++;
    client_op_start(q->server->client, &p->op);
}

/*
 * A deallocated sector must read the same until it is written. OSDs would note a trimmed part of a block, and
 * free it when a later trim covers the rest (osd/trim.c). So only whole blocks are passed on.
 */
static void piece_deallocate_next(struct nvme_piece *p)
{
    const uint8_t *range = p->buf + (size_t)--p->request->ranges_left * RANGE_SIZE;
    const uint64_t offset = get_u64(range + 8) << NVME_LBA_SHIFT;
    const uint64_t len = (uint64_t)get_u32(range + 4) << NVME_LBA_SHIFT;
    const uint64_t end = (offset + len) / GW_BLOCK_SMALL * GW_BLOCK_SMALL;
    const uint64_t from = MIN(roundup(offset, (uint64_t)GW_BLOCK_SMALL), end);

    p->op.is_trim = true;
    piece_submit(p, CLIENT_ZERO, from, end - from);
}

static void piece_take_filled(struct nvme_queue *q, struct nvme_piece *p)
{
    struct nvme_request *r = p->request;

    for (size_t i = 0; i < r->ranges_left && r->status == NVME_OK; i++) {
        const uint8_t *range = p->buf + i * RANGE_SIZE;
        if (!is_in_range(q->controller, get_u64(range + 8), get_u32(range + 4)))
            r->status = NVME_OUT_OF_RANGE;
    }
    if (r->status == NVME_OK && r->opcode == NVME_WRITE)
        piece_submit(p, CLIENT_WRITE, r->offset + p->offset, p->len);
    else if (r->status == NVME_OK && r->ranges_left > 0)
        piece_deallocate_next(p);
    else
        nvme_piece_free(q, p);
}

/* ---- Starting ---- */

static uint16_t io_check_blocks(const struct nvme_queue *q, const struct nvme_pdu *pdu,
                                uint32_t *len)
{
    const uint8_t *sqe = pdu->fields;
    const uint32_t count = get_u16(sqe + SQE_CDW12) + 1u;

    *len = count << NVME_LBA_SHIFT;
    const uint32_t transfer = sqe[SQE_OPCODE] == NVME_WRITE_ZEROES ? 0 : *len;
    if (transfer > nvme_transfer_max(q))
        return NVME_INVALID_FIELD;
    if (!is_in_range(q->controller, get_u64(sqe + SQE_CDW10), count))
        return NVME_OUT_OF_RANGE;
    return nvme_pdu_check_sgl(pdu, transfer, sqe[SQE_OPCODE] == NVME_READ);
}

/* Linux sends space for all 256 ranges, however many it uses. */
static uint16_t io_check_ranges(const struct nvme_pdu *pdu, uint32_t *len)
{
    *len = get_u32(pdu->fields + SQE_SGL_LEN);
    if (*len < (pdu->fields[SQE_CDW10] + 1u) * RANGE_SIZE || *len > RANGES_SIZE_MAX)
        return NVME_INVALID_SGL_LENGTH;
    return nvme_pdu_check_sgl(pdu, *len, false);
}

static uint16_t io_check(const struct nvme_queue *q, const struct nvme_pdu *pdu, uint32_t *len)
{
    const struct nvme_controller *c = q->controller;
    const uint8_t opcode = pdu->fields[SQE_OPCODE];
    const uint32_t nsid = get_u32(pdu->fields + SQE_NSID);

    if (opcode != NVME_READ && opcode != NVME_FLUSH && !is_change(opcode))
        return NVME_INVALID_OPCODE;
    if ((pdu->fields[SQE_FLAGS] & NVME_FLAGS_FUSED) != 0)
        return NVME_INVALID_FIELD;
    if (nsid != NVME_NSID && (opcode != NVME_FLUSH || nsid != UINT32_MAX))
        return NVME_INVALID_NAMESPACE;
    if (!c->is_active)
        return NVME_PATH_INACCESSIBLE;
    if (c->is_read_only && is_change(opcode))
        return NVME_WRITE_PROTECTED;
    if (opcode == NVME_FLUSH) /* every completed write is durable already */
        return nvme_pdu_check_sgl(pdu, 0, false);
    return opcode == NVME_DATASET_MANAGEMENT ? io_check_ranges(pdu, len)
                                             : io_check_blocks(q, pdu, len);
}

bool nvme_io_start(struct nvme_queue *q, const struct nvme_pdu *pdu)
{
    const uint8_t *sqe = pdu->fields;
    const uint8_t opcode = sqe[SQE_OPCODE];
    uint32_t len = 0;
    const uint16_t status = io_check(q, pdu, &len);
    const uint32_t bytes = opcode == NVME_READ || opcode == NVME_WRITE ? len : 0;
    const uint64_t offset = get_u64(sqe + SQE_CDW10) << NVME_LBA_SHIFT;

    if (status == NVME_OK && !nvme_controller_admits(q, is_change(opcode), offset, bytes))
        return false;
    struct nvme_request *r = nvme_request_create(q, sqe);
    r->is_io = true;
    r->started_ns = nvme_queue_now(q);
    r->status = status;
    r->len = status == NVME_OK ? len : pdu->data_len;
    if (opcode != NVME_DATASET_MANAGEMENT)
        r->offset = offset;
    else if ((sqe[SQE_CDW11] & DSM_DEALLOCATE) != 0)
        r->ranges_left = sqe[SQE_CDW10] + 1u;
    r->needs_r2t = is_inbound(opcode) && r->len > pdu->data_len;
    q->socket.rx_start += pdu->header_len;
    q->current = r;
    q->current_end = r->needs_r2t ? 0 : r->len;
    q->is_inbound = pdu->data_len > 0;
    return true;
}

/* A PDU is written as it comes, so it must not end inside a block or a list of ranges. */
enum nvme_fatal nvme_io_start_data(struct nvme_queue *q, const struct nvme_pdu *pdu)
{
    const struct nvme_transfer t = nvme_pdu_get_transfer(pdu);

    if (t.len != pdu->data_len || t.len == 0 || t.tag != t.cid)
        return NVME_FATAL_HEADER;
    list_for_each (pos, &q->requests) {
        struct nvme_request *r = container_of(pos, struct nvme_request, link);
        if (r->cid != t.cid || r->cut == r->len || r->needs_r2t)
            continue;
        check(is_inbound(r->opcode));
        if (t.offset != r->cut || t.len > r->len - r->cut)
            return NVME_FATAL_DATA_RANGE;
        if (r->opcode == NVME_WRITE ? t.len % NVME_LBA_SIZE != 0 : t.len != r->len)
            return NVME_FATAL_UNSUPPORTED;
        q->socket.rx_start += pdu->header_len;
        q->current = r;
        q->current_end = r->cut + t.len;
        q->is_inbound = true;
        return NVME_FATAL_NONE;
    }
    return NVME_FATAL_SEQUENCE;
}

/* ---- The current command ---- */

/* Read and Write Zeroes. */
static bool io_submit_all(struct nvme_queue *q, struct nvme_request *r)
{
    const bool is_read = r->opcode == NVME_READ;

    while (r->cut < q->current_end && r->status == NVME_OK) {
        if (is_read && !window_make_room(q))
            return false;
        struct nvme_piece *p = piece_cut(q, r);
        if (p == NULL)
            return false;
        if (is_read)
            window_enter(q, p);
        piece_submit(p, is_read ? CLIENT_READ : CLIENT_ZERO, r->offset + p->offset, p->len);
    }
    r->cut = q->current_end;
    return true;
}

/* False: more has to arrive. With a digest, the piece is all of its PDU's data. */
static bool io_fill(struct nvme_queue *q, struct nvme_piece *p)
{
    struct gw_socket *s = &q->socket;

    p->filled += gw_socket_take(s, p->buf + p->filled, p->len - p->filled);
    if (p->len - p->filled > GW_RX_DIRECT) {
        gw_socket_receive_to(s, p->buf + p->filled, p->len - p->filled);
        return false;
    }
    if (p->filled < p->len || (q->framing.has_data_digest && gw_socket_len(s) < NVME_DIGEST_SIZE)) {
        gw_socket_receive(s);
        return false;
    }
    if (q->framing.has_data_digest) {
        if (get_u32(s->rx + s->rx_start) != crc32c(0, p->buf, p->len))
            p->request->status = NVME_TRANSPORT_ERROR;
        s->rx_start += NVME_DIGEST_SIZE;
    }
    return true;
}

/* The data of a failed command still has to be read: the next PDU follows it. */
static bool io_drop_data(struct nvme_queue *q, struct nvme_request *r)
{
    struct gw_socket *s = &q->socket;
    const uint32_t trailer = q->framing.has_data_digest ? NVME_DIGEST_SIZE : 0;

    r->cut += gw_socket_take(s, NULL, q->current_end - r->cut);
    if (r->cut < q->current_end || gw_socket_len(s) < trailer) {
        gw_socket_receive(s);
        return false;
    }
    s->rx_start += trailer;
    return true;
}

static bool io_receive_all(struct nvme_queue *q, struct nvme_request *r)
{
    do {
        if (q->filling == NULL && r->status != NVME_OK)
            return io_drop_data(q, r);
        if (q->filling == NULL)
            q->filling = piece_cut(q, r);
        if (q->filling == NULL || !io_fill(q, q->filling))
            return false;
        piece_take_filled(q, q->filling);
        q->filling = NULL;
        q->filling_ms = 0;
    } while (r->cut < q->current_end);
    return true;
}

bool nvme_io_continue(struct nvme_queue *q)
{
    struct nvme_request *r = q->current;

    if (r->status != NVME_OK)
        gw_buffer_stop_waiting(&q->share);
    if (!(q->is_inbound ? io_receive_all(q, r) : io_submit_all(q, r)))
        return false;
    q->current = NULL;
    if (list_empty(&r->pieces))
        nvme_request_reply(r);
    return true;
}

/* ---- Results ---- */

static uint16_t status_of(int error)
{
    switch (error) {
    case -ENOSPC:
        return NVME_CAPACITY_EXCEEDED;
    case -EINVAL:
        return NVME_OUT_OF_RANGE;
    case -EROFS:
        return NVME_WRITE_PROTECTED;
    case -ENODATA:
        return NVME_READ_ERROR;
    default:
        return NVME_INTERNAL_ERROR;
    }
}

/* What is only wrong with this path must not reach the host's file system as an error. */
static void request_fail(struct nvme_request *r, int error)
{
    struct nvme_controller *c = r->queue->controller;

    MARK_IF(error == -EREMCHG, nvme_late_write_is_refused);
    if (error == -EREMCHG)
        nvme_controller_close(c, "it has lost the write lease");
    else if (error == -EPERM || error == -ECANCELED || error == -ENOENT || error == -EKEYREVOKED)
        nvme_controller_close(c, "this node has lost access to the image");
    if (r->status == NVME_OK)
        r->status = status_of(error);
}

void nvme_io_take_results(struct nvme_queue *q)
{
    struct list *link;

    while ((link = list_pop(&q->finished)) != NULL) {
        struct nvme_piece *p = container_of(link, struct nvme_piece, finished_link);
        struct nvme_request *r = p->request;
        const bool is_open = q->state == NVME_QUEUE_READY;
        q->ops_count--;
        q->stalled_ms = 0;
        if (p->op.result != 0 && is_open)
            request_fail(r, p->op.result);
        if (is_open && r->opcode == NVME_READ)
            p->is_read = true;
        else if (is_open && r->status == NVME_OK && r->ranges_left > 0)
            piece_deallocate_next(p);
        else
            nvme_piece_free(q, p);
        nvme_request_reply(r);
    }
}

void nvme_io_count(const struct nvme_request *r)
{
    struct nvme_status *st = &r->queue->server->status;
    struct gw_counts *counts = &r->queue->controller->counts;
    const uint64_t ns = nvme_queue_now(r->queue) - r->started_ns;

    if (r->status != NVME_OK) {
        st->errors_total += r->status != NVME_PATH_INACCESSIBLE;
    } else if (r->opcode == NVME_READ) {
        metric_time(&st->read_times, ns);
        st->read_bytes_total += r->len;
        counts->reads++;
        counts->read_bytes += r->len;
    } else if (r->opcode == NVME_WRITE) {
        metric_time(&st->write_times, ns);
        st->written_bytes_total += r->len;
        counts->writes++;
        counts->written_bytes += r->len;
    } else if (r->opcode == NVME_FLUSH) {
        metric_time(&st->flush_times, ns);
    } else {
        metric_time(r->opcode == NVME_WRITE_ZEROES ? &st->zero_times : &st->trim_times, ns);
    }
}
