#include <errno.h>
#include <string.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/text.h"
#include "gw/vhost/internal.h"

/*
 * Executes a guest's virtio-blk requests. Each request is split into *pieces*, which are single
 * operations of the client library, and is completed when they have all ended.
 *
 * The library sends data with its checksum, so the data must not change during a write. A guest
 * cannot promise that, because kernels write pages back while programs modify them. So write data
 * is copied first. Read data goes straight into guest memory if that is contiguous.
 *
 * No piece waits for another: each ends when the cluster replies, and then releases its buffer. So
 * requests that wait for buffers cannot deadlock.
 */

/* ---- Data and where it is ---- */

/* Copies between `buf` and the segments, from a place in them. */
static void copy(const struct vhost_command *c, uint32_t at, uint64_t skip, uint8_t *buf,
                 uint64_t len, bool is_read)
{
    while (len > 0) {
        const struct iovec *iov = &c->iov[at++];
        uint64_t part = iov->iov_len - skip < len ? iov->iov_len - skip : len;
        uint8_t *guest = (uint8_t *)iov->iov_base + skip;
        if (is_read)
            memcpy(guest, buf, part);
        else
            memcpy(buf, guest, part);
        buf += part;
        len -= part;
        skip = 0;
    }
}

static void advance(struct vhost_request *r, uint64_t len)
{
    r->cut += len;
    r->iov_skip += len;
    while (r->iov_at < r->command.iov_count && r->iov_skip >= r->command.iov[r->iov_at].iov_len)
        r->iov_skip -= r->command.iov[r->iov_at++].iov_len;
}

static bool has_data(const struct vhost_command *c)
{
    return c->kind == VHOST_READ || c->kind == VHOST_WRITE;
}

/* ---- Pieces ---- */

static void piece_on_done(struct client_op *op)
{
    struct vhost_piece *p = container_of(op, struct vhost_piece, op);
    struct vhost_session *s = p->session;

    list_push(&s->finished, &p->link);
    loop_wake(s->server->loop, &s->task);
}

static void piece_submit(struct vhost_session *s, struct vhost_piece *p)
{
    s->ops++;
    client_op_start(s->server->client, &p->op);
}

static void piece_free(struct vhost_piece *p)
{
    struct vhost_session *s = p->request->queue->session;

    if (p->buffer != GW_BUFFER_NONE)
        gw_buffer_put(&s->share, p->buffer, p->op.buf);
    p->request->pieces--;
    pool_put(&s->server->pieces, p);
}

/* Objects are written and read apart from each other. */
static uint64_t piece_len(const struct vhost_request *r)
{
    const uint64_t left = r->command.len - r->cut;
    const uint64_t most = VHOST_LARGE_SIZE - (r->command.offset + r->cut) % VHOST_LARGE_SIZE;

    return !has_data(&r->command) || left < most ? left : most;
}

/* False: there is no buffer now. */
static bool piece_get_memory(struct vhost_session *s, const struct vhost_request *r,
                             struct vhost_piece *p)
{
    const struct iovec *iov = &r->command.iov[r->iov_at];

    p->buffer = GW_BUFFER_NONE;
    p->op.buf = NULL;
    if (!has_data(&r->command))
        return true;
    if (r->command.kind == VHOST_READ && iov->iov_len - r->iov_skip >= p->op.len) {
        p->op.buf = (uint8_t *)iov->iov_base + r->iov_skip;
        return true;
    }
    p->buffer = p->op.len <= VHOST_SMALL_SIZE ? GW_BUFFER_SMALL : GW_BUFFER_LARGE;
    p->op.buf = gw_buffer_get(&s->share, p->buffer);
    if (p->op.buf == NULL)
        gw_buffer_wait(&s->share, p->buffer);
    else if (r->command.kind == VHOST_WRITE)
        copy(&r->command, r->iov_at, r->iov_skip, p->op.buf, p->op.len, false);
    return p->op.buf != NULL;
}

static enum client_op_kind op_kind(enum vhost_command_kind kind)
{
    if (kind == VHOST_FLUSH)
        return CLIENT_FLUSH;
    return kind == VHOST_READ ? CLIENT_READ : kind == VHOST_WRITE ? CLIENT_WRITE : CLIENT_ZERO;
}

/* False: not now. */
static bool cut_piece(struct vhost_session *s, struct vhost_request *r)
{
    struct vhost_piece *p = pool_get(&s->server->pieces);

    if (p == NULL)
        return false;
    memset(&p->op, 0, sizeof(p->op));
    p->session = s;
    p->request = r;
    p->op.kind = op_kind(r->command.kind);
    p->op.is_trim = r->command.kind == VHOST_DISCARD;
    p->op.may_cache = (s->features & 1ull << VIRTIO_BLK_F_FLUSH) != 0;
    p->op.handle = s->image.handle;
    p->op.offset = r->command.offset + r->cut;
    p->op.len = piece_len(r);
    p->op.done = piece_on_done;
    p->iov_at = r->iov_at;
    p->iov_skip = r->iov_skip;
    list_init(&p->link);
    if (!piece_get_memory(s, r, p) || vhost_session_is_torn(s)) {
        if (p->buffer != GW_BUFFER_NONE && p->op.buf != NULL)
            gw_buffer_put(&s->share, p->buffer, p->op.buf);
        pool_put(&s->server->pieces, p);
        return false;
    }
    gw_buffer_stop_waiting(&s->share);
    r->pieces++;
    if (has_data(&r->command))
        advance(r, p->op.len);
    else
        r->cut = r->command.len;
    r->has_to_flush = false;
    if (p->op.kind == CLIENT_READ || p->op.kind == CLIENT_FLUSH || vhost_image_may_change(s))
        piece_submit(s, p);
    else
        list_push(&s->waiting, &p->link);
    return true;
}

void vhost_pieces_submit(struct vhost_session *s)
{
    struct list *link;

    while ((link = list_pop(&s->waiting)) != NULL)
        piece_submit(s, container_of(link, struct vhost_piece, link));
}

/* ---- Requests ---- */

static void request_free(struct vhost_request *r)
{
    struct vhost_queue *q = r->queue;

    list_remove(&r->link);
    vhost_table_put(r->table);
    q->requests--;
    q->session->requests--;
    pool_put(&q->session->server->requests, r);
}

static void request_count(struct vhost_status *st, const struct vhost_command *c)
{
    if (c->kind == VHOST_READ) {
        st->reads++;
        st->read_bytes += c->len;
    } else if (c->kind == VHOST_WRITE) {
        st->writes++;
        st->written_bytes += c->len;
    }
}

/* Bytes of the guest's memory that were written, with the status. */
static uint32_t written_len(const struct vhost_request *r)
{
    if (r->status != VIRTIO_BLK_S_OK)
        return 1;
    return r->command.kind == VHOST_READ ? (uint32_t)r->command.len + 1
           : r->command.kind == VHOST_ID ? VIRTIO_BLK_ID_BYTES + 1
                                         : 1;
}

/* A machine that we are through with hears no more: the next server does it again. */
static void request_answer(struct vhost_request *r)
{
    struct vhost_queue *q = r->queue;
    struct vhost_session *s = q->session;

    if (s->state == VHOST_SERVING && !vhost_session_is_torn(s)) {
        *r->command.status = r->status;
        vhost_ring_use(&q->ring, r->chain.head, written_len(r));
        if (list_empty(&q->link))
            list_push(&s->awake, &q->link);
        if (r->status == VIRTIO_BLK_S_OK)
            request_count(&s->server->status, &r->command);
    }
    request_free(r);
}

static void request_go_on(struct vhost_request *r)
{
    struct vhost_session *s = r->queue->session;

    while ((r->cut < r->command.len || r->has_to_flush) && r->status == VIRTIO_BLK_S_OK) {
        if (cut_piece(s, r))
            continue;
        if (list_empty(&r->link))
            list_push(&s->uncut, &r->link);
        return;
    }
    list_remove(&r->link);
    if (r->pieces == 0)
        request_answer(r);
}

/* As long as the guest wants it, and no longer than it may be. */
static void answer_id(struct vhost_request *r)
{
    char id[VIRTIO_BLK_ID_BYTES] = "";
    uint64_t room = 0;

    strncpy(id, r->queue->session->server->image, sizeof(id) - 1);
    for (uint32_t i = 0; i < r->command.iov_count; i++)
        room += r->command.iov[i].iov_len;
    if (room < sizeof(id))
        r->status = VIRTIO_BLK_S_IOERR;
    else
        copy(&r->command, 0, 0, (uint8_t *)id, sizeof(id), true);
}

static void request_begin(struct vhost_request *r)
{
    r->cut = r->iov_skip = 0;
    r->iov_at = r->pieces = 0;
    r->status = r->command.kind == VHOST_REFUSED ? r->command.refusal : VIRTIO_BLK_S_OK;
    if (r->command.kind == VHOST_ID)
        answer_id(r);
    r->has_to_flush = r->command.kind == VHOST_FLUSH &&
                      client_cache_is_there(r->queue->session->image.handle) &&
                      RULE(flush_of_machine);
    request_go_on(r);
}

static void say_broken(struct vhost_session *s, const char *why)
{
    log_error("vhost", "a virtual machine loses its disk: %s image=%s", why, s->server->image);
    vhost_session_end(s);
}

/* False: there is none, or the guest breaks the rules. */
static bool take_request(struct vhost_queue *q, struct vhost_request *r)
{
    struct vhost_session *s = q->session;
    const char *why = NULL;

    int result = vhost_ring_next(&q->ring, &s->table->memory, &r->chain, &why);
    if (result == 1)
        result = vhost_command_parse(&r->chain, &s->terms, &r->command, &why) == 0 ? 1 : -EPROTO;
    if (result < 0)
        say_broken(s, why);
    return result == 1;
}

void vhost_requests_begin(struct vhost_queue *q)
{
    struct vhost_session *s = q->session;

    while (throttle_admits(&s->image.throttle) && s->state == VHOST_SERVING && !s->is_stopping &&
           q->is_running && list_empty(&s->uncut)) {
        struct vhost_request *r = pool_get(&s->server->requests);
        if (r == NULL)
            return;
        if (!take_request(q, r)) {
            pool_put(&s->server->requests, r);
            return;
        }
        r->queue = q;
        r->table = s->table;
        s->table->refs++;
        q->requests++;
        s->requests++;
        list_init(&r->link);
        throttle_charge(&s->image.throttle, 1, has_data(&r->command) ? r->command.len : 0);
        request_begin(r);
    }
}

void vhost_requests_go_on(struct vhost_session *s)
{
    while (!list_empty(&s->uncut)) {
        struct vhost_request *r = container_of(s->uncut.next, struct vhost_request, link);
        request_go_on(r);
        if (!list_empty(&s->uncut) && s->uncut.next == &r->link)
            return;
    }
}

/* ---- Results ---- */

/* The machine is disconnected: it connects again, and then all is done that was not answered. */
static void lose(struct vhost_session *s, int result)
{
    log_warn("vhost", "a virtual machine has to connect again: %s image=%s",
             result == -EREMCHG ? "another client writes to its image now"
                                : "this process was taken for dead",
             s->server->image);
    vhost_session_end(s);
}

static void say_error(struct vhost_session *s, int result)
{
    if (!s->has_said_error)
        log_error("vhost", "a virtual machine gets I/O errors: %s image=%s",
                  result == -EREMCHG       ? "another host has taken its image over"
                  : result == -EKEYREVOKED ? "its image was fenced, rolled back or deleted"
                                           : strerror(-result),
                  s->server->image);
    s->has_said_error = true;
}

static void piece_take_result(struct vhost_session *s, struct vhost_piece *p)
{
    struct vhost_request *r = p->request;
    const int result = p->op.result;

    s->ops--;
    if (result == 0 && r->command.kind == VHOST_READ && p->buffer != GW_BUFFER_NONE)
        copy(&r->command, p->iov_at, p->iov_skip, p->op.buf, p->op.len, true);
    piece_free(p);
    if (s->state == VHOST_SERVING &&
        (result == -EPERM || result == -ECANCELED || vhost_image_must_reopen(s, result)))
        lose(s, result);
    if (result != 0) {
        if (s->state == VHOST_SERVING)
            say_error(s, result);
        r->status = VIRTIO_BLK_S_IOERR;
    }
    if (r->pieces == 0 && list_empty(&r->link))
        request_answer(r);
}

void vhost_requests_finish(struct vhost_session *s)
{
    struct list *link;

    while ((link = list_pop(&s->finished)) != NULL)
        piece_take_result(s, container_of(link, struct vhost_piece, link));
}

void vhost_pieces_drop(struct vhost_session *s)
{
    struct list *link;

    if (s->image.handle != NULL) {
        client_handle_stop_waiting(s->image.handle);
        client_handle_cancel(s->image.handle);
    }
    gw_buffer_stop_waiting(&s->share);
    while ((link = list_pop(&s->uncut)) != NULL) {
        struct vhost_request *r = container_of(link, struct vhost_request, link);
        if (r->pieces == 0)
            request_free(r);
    }
    while ((link = list_pop(&s->waiting)) != NULL) {
        struct vhost_piece *p = container_of(link, struct vhost_piece, link);
        struct vhost_request *r = p->request;
        piece_free(p);
        if (r->pieces == 0)
            request_free(r);
    }
}
