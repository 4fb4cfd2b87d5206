#include <errno.h>

#include "gw/nbd/internal.h"

/*
 * A request takes all the memory it needs when it starts: between one
 * piece and NBD_WINDOW of them. A longer request uses the same pieces again and
 * again. So no request that holds memory ever waits for more of it, and every one ends
 * when the backend answers and its client takes the reply: nothing can lock up.
 *
 * The one READ whose reply is being sent holds up all others of its connection. It takes a
 * second window if buffers are free, so that one window is read while the other is sent.
 */

static bool request_has_data(const struct nbd_request *r)
{
    return r->cmd.type == NBD_READ || r->cmd.type == NBD_WRITE ||
           nbd_command_makes_zeros(&r->cmd) || r->cmd.type == NBD_BLOCK_STATUS;
}

/* Its buffers are kept until they have been sent. */
static bool request_answers_data(const struct nbd_request *r)
{
    return r->cmd.type == NBD_READ || r->cmd.type == NBD_BLOCK_STATUS;
}

static enum gw_buffer_size request_buffers(const struct nbd_request *r)
{
    if (!request_has_data(r))
        return GW_BUFFER_NONE;
    return r->cmd.len <= NBD_SMALL_SIZE && r->cmd.type != NBD_BLOCK_STATUS ? GW_BUFFER_SMALL
                                                                           : GW_BUFFER_LARGE;
}

/* It is answered as one, so it is one piece, which is long enough (NBD_WHOLE_MAX, status.c). */
static bool request_is_whole(const struct nbd_request *r)
{
    return r->cmd.type == NBD_BLOCK_STATUS ||
           (r->cmd.type == NBD_READ && (r->cmd.flags & NBD_DF) != 0);
}

/*
 * Bytes of the piece that begins `cut` bytes into the request. Large pieces end where the
 * image has a multiple of their size, so that aligned ones are whole objects.
 */
static uint32_t request_piece_len(const struct nbd_request *r)
{
    const uint64_t left = r->cmd.len - r->cut;
    uint64_t len = NBD_ZERO_SIZE;

    if (request_is_whole(r))
        return r->cmd.len;
    if (r->buffers == GW_BUFFER_SMALL)
        len = NBD_SMALL_SIZE;
    if (r->buffers == GW_BUFFER_LARGE)
        len = NBD_LARGE_SIZE - (r->cmd.offset + r->cut) % NBD_LARGE_SIZE;
    return (uint32_t)(len < left ? len : left);
}

static uint32_t request_window(const struct nbd_request *r)
{
    if (r->buffers != GW_BUFFER_LARGE || request_is_whole(r))
        return 1;

    uint64_t end = r->cmd.offset % NBD_LARGE_SIZE + r->cmd.len;
    uint64_t pieces = (end + NBD_LARGE_SIZE - 1) / NBD_LARGE_SIZE;
    return pieces < NBD_WINDOW ? (uint32_t)pieces : NBD_WINDOW;
}

/* False: there is no buffer for it now. */
static bool request_add_piece(struct nbd_request *r)
{
    struct nbd_conn *c = r->conn;
    void *buf = NULL;

    if (r->buffers != GW_BUFFER_NONE) {
        buf = gw_buffer_get(&c->share, r->buffers);
        if (buf == NULL)
            return false;
        if (nbd_command_makes_zeros(&r->cmd))
            memset(buf, 0, r->buffers == GW_BUFFER_SMALL ? NBD_SMALL_SIZE : NBD_LARGE_SIZE);
    }
    struct nbd_piece *p = pool_get(&c->server->pieces_pool);
    check(p != NULL); /* there are enough for all buffers, and one for each request without */
    memset(p, 0, sizeof(*p));
    p->request = r;
    p->buf = buf;
    list_init(&p->link);
    list_init(&p->finished_link);
    list_push(&r->idle, &p->link);
    r->pieces_count++;
    return true;
}

/* As many pieces as there are, up to the window. False: not even one. */
static bool request_take_pieces(struct nbd_request *r)
{
    for (uint32_t i = request_window(r); i > 0 && request_add_piece(r); i--)
        ;
    return !list_empty(&r->idle);
}

static void request_drop_pieces(struct nbd_request *r, struct list *pieces)
{
    struct nbd_conn *c = r->conn;
    struct list *link;

    while ((link = list_pop(pieces)) != NULL) {
        struct nbd_piece *p = container_of(link, struct nbd_piece, link);
        check(list_empty(&p->finished_link));
        if (p->buf != NULL)
            gw_buffer_put(&c->share, r->buffers, p->buf);
        pool_put(&c->server->pieces_pool, p);
    }
}

/* ---- Pieces and the backend ---- */

/* A completion: it records and wakes. */
static void request_on_op(struct client_op *op)
{
    struct nbd_piece *p = container_of(op, struct nbd_piece, op);
    struct nbd_conn *c = p->request->conn;

    list_push(&c->finished, &p->finished_link);
    loop_wake(c->server->loop, &c->task);
}

static enum client_op_kind request_op_kind(const struct nbd_request *r)
{
    switch (r->cmd.type) {
    case NBD_READ:
        return CLIENT_READ;
    case NBD_WRITE:
        return CLIENT_WRITE;
    case NBD_FLUSH:
        return CLIENT_FLUSH;
    case NBD_BLOCK_STATUS:
        return CLIENT_EXTENTS;
    default:
        return nbd_command_makes_zeros(&r->cmd) ? CLIENT_WRITE : CLIENT_ZERO;
    }
}

static struct nbd_piece *request_cut(struct nbd_request *r)
{
    struct nbd_piece *p = container_of(list_pop(&r->idle), struct nbd_piece, link);

    p->op.kind = request_op_kind(r);
    p->op.handle = r->conn->handle;
    p->op.file = 0;
    p->op.is_trim = r->cmd.type == NBD_TRIM;
    p->op.may_cache =
        r->conn->is_local && (r->cmd.type == NBD_FLUSH || (r->cmd.flags & NBD_FUA) == 0);
    p->op.offset = r->cmd.offset + r->cut;
    p->op.since = r->conn->terms.since;
    p->op.only_changes = r->conn->terms.contexts == 1u << NBD_CHANGES;
    p->op.may_be_coarse = r->conn->terms.contexts == 1u << NBD_ALLOCATION;
    p->op.buf = p->buf;
    p->op.done = request_on_op;
    p->len = request_piece_len(r);
    p->op.len = p->len;
    p->op.reach = r->asked_len;
    p->filled = 0;
    r->cut += p->len;
    list_push(&r->pieces, &p->link);
    return p;
}

bool nbd_request_changes(const struct nbd_request *r)
{
    return r->cmd.type == NBD_WRITE || r->cmd.type == NBD_TRIM || r->cmd.type == NBD_WRITE_ZEROES;
}

void nbd_piece_submit(struct nbd_piece *p)
{
    struct nbd_conn *c = p->request->conn;

    c->ops_count++;
    c->server->backend->submit(c->server->backend, &p->op);
}

static void request_submit(struct nbd_request *r, struct nbd_piece *p)
{
    r->busy++;
    if (nbd_request_changes(r)) {
        nbd_change_start(p);
        return;
    }
    p->state = NBD_PIECE_BUSY;
    nbd_piece_submit(p);
}

static void request_put_idle(struct nbd_request *r, struct nbd_piece *p)
{
    list_remove(&p->link);
    p->state = NBD_PIECE_IDLE;
    list_push(&r->idle, &p->link);
}

/* Everything but a WRITE, whose pieces the socket fills first. Nothing is begun for a lost client.
 */
static void request_pump(struct nbd_request *r)
{
    if (r->conn->state == NBD_CONN_CLOSING)
        return;
    while (r->fault == NULL && r->cut < r->cmd.len && !list_empty(&r->idle))
        request_submit(r, request_cut(r));
}

/* ---- Answering ---- */

/*
 * A READ longer than its window is answered when the first window is there: what
 * goes wrong later can only be told by dropping the connection.
 */
static bool request_is_ready(const struct nbd_request *r)
{
    if (r->busy > 0)
        return false;
    if (r->cmd.type == NBD_WRITE)
        return r->received == r->cmd.len;
    return r->fault != NULL || r->cmd.type == NBD_READ || r->cut == r->cmd.len;
}

static struct metric_times *request_times(const struct nbd_request *r, struct nbd_status *st)
{
    switch (r->cmd.type) {
    case NBD_READ:
        return &st->read_times;
    case NBD_WRITE:
        return &st->write_times;
    case NBD_FLUSH:
        return &st->flush_times;
    case NBD_TRIM:
        return &st->trim_times;
    default:
        return &st->zero_times;
    }
}

static void counts_add(struct gw_counts *c, const struct nbd_command *cmd)
{
    if (cmd->type == NBD_READ) {
        c->reads++;
        c->read_bytes += cmd->len;
    } else if (cmd->type == NBD_WRITE) {
        c->writes++;
        c->written_bytes += cmd->len;
    }
}

static void request_count(const struct nbd_request *r, struct nbd_status *st)
{
    if (r->fault != NULL) {
        st->errors_total++;
        return;
    }
    if (r->cmd.type == NBD_CACHE || r->cmd.type == NBD_BLOCK_STATUS)
        return;
    metric_time(request_times(r, st), nbd_conn_now(r->conn) - r->started_ns);
    if (r->cmd.type == NBD_READ)
        st->read_bytes_total += r->cmd.len;
    else if (r->cmd.type == NBD_WRITE)
        st->written_bytes_total += r->cmd.len;
    counts_add(&r->conn->export->counts, &r->cmd);
    counts_add(&r->conn->counts, &r->cmd);
}

static void request_answer_if_ready(struct nbd_request *r)
{
    struct nbd_conn *c = r->conn;

    if (r->answered || !request_is_ready(r))
        return;
    r->answered = true;
    list_push(&c->replies, &r->reply_link);
    request_count(r, &c->server->status);
}

/* ---- The life of a request ---- */

void nbd_request_free(struct nbd_request *r)
{
    struct nbd_conn *c = r->conn;

    check(r->busy == 0);
    request_drop_pieces(r, &r->pieces);
    request_drop_pieces(r, &r->idle);
    list_remove(&r->link);
    list_remove(&r->reply_link);
    c->requests_count--;
    c->server->status.requests_in_flight--;
    pool_put(&c->server->requests_pool, r);
}

struct nbd_request *nbd_request_start(struct nbd_conn *c, const struct nbd_command *cmd,
                                      const struct nbd_fault *fault)
{
    struct nbd_server *s = c->server;
    struct nbd_request *r = pool_get(&s->requests_pool);

    check(r != NULL); /* there is room for NBD_DEPTH_MAX for each connection */
    *r =
        (struct nbd_request){.conn = c, .cmd = *cmd, .fault = fault, .started_ns = nbd_conn_now(c)};
    if (cmd->type == NBD_BLOCK_STATUS && fault == NULL) {
        r->asked_len = cmd->len;
        r->cmd.len = nbd_status_len(c, cmd);
    }
    if (fault != NULL && fault->error == NBD_EPERM)
        nbd_conn_audit_refusal(c, "write", c->export->name, "read_only");
    r->buffers = request_buffers(r);
    list_init(&r->link);
    list_init(&r->reply_link);
    list_init(&r->pieces);
    list_init(&r->idle);
    list_push(&c->requests, &r->link);
    c->requests_count++;
    s->status.requests_in_flight++;

    bool needs_piece = cmd->type == NBD_WRITE ? cmd->len > 0 : fault == NULL;
    if (cmd->type == NBD_CACHE) { /* there is nothing to do */
        r->cut = cmd->len;
        needs_piece = false;
    }
    if (needs_piece && !request_take_pieces(r)) {
        gw_buffer_wait(&c->share, r->buffers);
        nbd_request_free(r);
        return NULL;
    }
    gw_buffer_stop_waiting(&c->share);
    s->status.requests_total++;
    if (cmd->type == NBD_FLUSH && fault == NULL) {
        r->cmd.len = 0;
        request_submit(r, request_cut(r));
    } else if (cmd->type != NBD_WRITE) {
        request_pump(r);
    }
    request_answer_if_ready(r);
    return r;
}

struct nbd_piece *nbd_request_next_piece(struct nbd_request *r)
{
    if (list_empty(&r->idle))
        return NULL;

    struct nbd_piece *p = request_cut(r);
    p->state = NBD_PIECE_FILLING;
    return p;
}

/* The data of a request that failed has to be read all the same: the next request follows it. */
void nbd_request_piece_is_filled(struct nbd_request *r, struct nbd_piece *p)
{
    check(p->filled == p->len);

    r->received += p->len;
    if (r->fault == NULL)
        request_submit(r, p);
    else
        request_put_idle(r, p);
    request_answer_if_ready(r);
}

static const struct nbd_fault *request_fault(int result, bool is_locked_out)
{
    static const struct nbd_fault locked_out = {
        NBD_EPERM, "this host has lost the image: disconnect, or see skerry image admit"};
    static const struct nbd_fault no_space = {NBD_ENOSPC, "the cluster has no space for this"};
    static const struct nbd_fault read_only = {NBD_EPERM, "the image is read-only"};
    static const struct nbd_fault invalid = {NBD_EINVAL, "the image does not have this range"};
    /* For as long as it stays connected. */
    static const struct nbd_fault fenced = {
        NBD_EPERM, "an operator has fenced the image since this client connected: connect again"};
    static const struct nbd_fault deleted = {NBD_EIO, "the image or snapshot was deleted"};
    static const struct nbd_fault unreadable = {NBD_EIO, "no replica of this data can be read"};
    static const struct nbd_fault lost = {NBD_EIO, "writes that were not flushed are lost"};
    static const struct nbd_fault other = {NBD_EIO, "the cluster cannot do this with the image"};

    switch (result) {
    case -ENOSPC:
        return &no_space;
    case -EINVAL:
        return &invalid;
    case -EROFS:
        return &read_only;
    case -EKEYREVOKED:
    case -EREMCHG:
        return is_locked_out ? &locked_out : &fenced;
    case -ENOENT:
        return &deleted;
    case -ENODATA:
        return &unreadable;
    case -EIO:
        return &lost;
    default:
        return &other;
    }
}

/*
 * A fenced client and one that is being closed say nothing about the write, and where another
 * client of the same host has the pen there is nobody to tell: the connection ends. All else is the
 * image's trouble.
 */
static bool request_take_error(struct nbd_request *r, int result)
{
    const bool is_locked_out = client_session_is_locked_out(&r->conn->session);

    if (result == -EREMCHG)
        nbd_pen_say_lost(r->conn);
    if (result == -EPERM || result == -ECANCELED || result == -EINTR ||
        (result == -EREMCHG && !is_locked_out))
        return false;
    if (result == -EKEYREVOKED && nbd_conn_right(r->conn, r->conn->image) == ACCESS_NONE)
        return false; /* the image is in the trash */
    if (r->answered && !r->conn->terms.is_structured)
        return false; /* the header said that all is well */
    if (r->fault != NULL)
        return true;
    r->fault = request_fault(result, is_locked_out);
    if (r->answered)
        r->conn->server->status.errors_total++;
    return true;
}

bool nbd_request_take_result(struct nbd_request *r, struct nbd_piece *p)
{
    check(p->state == NBD_PIECE_BUSY && r->busy > 0);

    r->busy--;
    r->conn->ops_count--;
    p->state = NBD_PIECE_DONE;
    if (nbd_request_changes(r))
        nbd_change_end(p);
    if (p->op.result != 0 && !request_take_error(r, p->op.result))
        return false;
    if (!request_answers_data(r))
        request_put_idle(r, p);
    if (!request_answers_data(r) && r->cmd.type != NBD_WRITE)
        request_pump(r);
    request_answer_if_ready(r);
    return true;
}

void nbd_request_read_ahead(struct nbd_request *r)
{
    while (r->cmd.type == NBD_READ && r->fault == NULL && r->cut < r->cmd.len &&
           r->pieces_count < NBD_WINDOW_SENDING &&
           !gw_share_is_in_demand(&r->conn->share, r->buffers) && request_add_piece(r))
        request_submit(r, request_cut(r));
}

void nbd_request_piece_is_sent(struct nbd_request *r, struct nbd_piece *p)
{
    check(p->state == NBD_PIECE_SENDING);

    r->sent += p->len;
    request_put_idle(r, p);
    request_pump(r);
}

bool nbd_request_is_sent(const struct nbd_request *r)
{
    if (!r->header_is_sent || r->told != r->fault)
        return false;
    return r->cmd.type != NBD_READ || r->fault != NULL || r->sent == r->cmd.len;
}
