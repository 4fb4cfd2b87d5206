#include <errno.h>
#include <stdlib.h>

#include "gw/s3/internal.h"

/*
 * What a request has with the backend. All that is under way counts in r->busy, and a request that
 * its connection has left is freed when nothing is any more.
 */

enum { AGAIN_MS = 10 };

void s3_wake(struct s3_request *r)
{
    r->events++;
    if (r->is_asleep)
        s3_resume(r);
    r->is_asleep = false;
}

/* ---- The end of a request ---- */

static void count(struct s3_request *r)
{
    struct s3_status *st = &r->server->status;
    struct s3_kind_status *k = &st->kinds[r->op != NULL ? r->op->kind : S3_KIND_OTHER];
    const uint64_t took_ns = loop_now(r->carrier->loop) - r->started_ns;

    pthread_mutex_lock(&r->server->status_lock);
    st->written_bytes_total += r->received;
    st->read_bytes_total += r->sent;
    if (r->status == 0 || r->is_abandoned)
        k->lost_total++;
    else if (r->status >= 500)
        k->failed_total++;
    else if (r->status >= 400)
        k->refused_total++;
    else {
        k->done_total++;
        metric_time(&k->times, took_ns);
    }
    pthread_mutex_unlock(&r->server->status_lock);
}

void s3_stop_if_idle(struct s3_server *s)
{
    if (atomic_load(&s->stop_msg) == NULL || atomic_load(&s->requests.used) > 0)
        return;
    struct loop_msg *msg = atomic_exchange(&s->stop_msg, NULL);
    if (msg != NULL) /* else another loop was faster */
        loop_post(s->stop_to, msg);
}

void s3_request_free(struct s3_request *r)
{
    struct s3_server *s = r->server;

    s3_body_free(r);
    free(r->cors);
    free(r->settings.bytes);
    free(r->long_room);
    explicit_bzero(&r->put.cipher, sizeof(r->put.cipher));
    explicit_bzero(&r->get.cipher, sizeof(r->get.cipher));
    if (r->op != NULL && r->op->end != NULL)
        r->op->end(r);
    r->is_taken = false;
    s3_reply_done(r);
    for (uint32_t i = 0; i < S3_DEPTH_MAX; i++)
        s3_piece_put(&r->pieces[i]);
    s3_refund(s, &r->slot);
    s3_pool_put(&s->requests, r);
}

/* A content that no object got. */
static bool forget_content(struct s3_request *r)
{
    if (r->put.content.number == 0 || r->put.is_given)
        return false;
    r->put.is_given = true;
    r->meta.request = (struct bucket_request){.op = BUCKET_FORGET,
                                              .contents = &r->put.content,
                                              .contents_count = 1,
                                              .begun_epoch = r->put.epoch};
    r->key.volume = r->put.volume;
    r->meta.changes = true;
    r->reply_is_large = false;
    r->busy++;
    s3_ask_start(r);
    return true;
}

static void free_if_left(struct s3_request *r)
{
    struct s3_server *s = r->server;

    if (!r->is_gone || r->busy > 0 || forget_content(r))
        return;
    count(r);
    s3_request_free(r);
    s3_stop_if_idle(s);
}

void s3_request_let_go(struct s3_request *r)
{
    r->busy--;
    free_if_left(r);
}

static void carried(struct s3_request *r)
{
    r->busy--;
    s3_wake(r);
    free_if_left(r);
}

bool s3_room_stop_waiting(struct s3_request *r)
{
    if (r->waiter.account == NULL)
        return false;
    ledger_stop_waiting(&r->waiter);
    r->carrier->waiting_count--;
    return true;
}

void s3_request_leave(struct s3_request *r)
{
    loop_timer_stop(r->carrier->loop, &r->log_timer);
    s3_pin_release(r);
    r->is_gone = true;
    list_remove(&r->watch.link);
    if (s3_room_stop_waiting(r))
        r->busy--;
    if (r->busy++ > 0)
        s3_request_cancel(r);
    s3_request_let_go(r);
}

/* ---- Questions ---- */

void s3_ask_begin(struct s3_request *r)
{
    r->busy++;
    r->is_asking = true;
}

void s3_ask_is_done(struct s3_request *r)
{
    r->is_asking = false;
    carried(r);
}

static void ask_bucket(struct s3_request *r);

static bool follow(struct s3_request *r, struct s3_meta *m)
{
    if (r->is_gone || !s3_shard_follow(r->server, r->key.volumes.ids[0], m))
        return false;
    r->key.volume = m->volume;
    return true;
}

static void ask_on_reply(struct s3_meta *m)
{
    struct s3_request *r = container_of(m, struct s3_request, meta);

    if (r->room != NULL)
        account_refund(r->room, 1);
    r->room = NULL;
    if (!follow(r, m)) {
        s3_ask_is_done(r);
        return;
    }
    s3_reply_done(r);
    ask_bucket(r);
}

void s3_ask_start(struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;
    uint8_t *room = r->reply_is_large ? r->reply_room : r->long_room;

    r->meta.memory = room != NULL ? room : r->own;
    r->meta.memory_size = room != NULL ? S3_REPLY_SIZE : S3_OWN_SIZE;
    r->meta.volume = r->key.volume;
    r->meta.ticket = s3_change_ticket(r);
    r->meta.done = ask_on_reply;
    if (r->reply_is_large) {
        r->room = s3_account_of(&r->carrier->rooms, r, r->key.volume);
        account_charge(r->room, 1);
    }
    b->ask(b, &r->meta);
}

static void many_is_done(struct s3_request *r)
{
    if (--r->many_left == 0)
        s3_ask_is_done(r);
}

static void many_on_reply(struct s3_meta *m)
{
    if (follow(m->asker, m))
        m->reply.status = -EBUSY; /* s3_change_again() sends it there */
    many_is_done(m->asker);
}

void s3_many_start(struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;

    r->many_left = 1; /* answers may come at once */
    for (uint32_t i = 0; i < r->many_count; i++) {
        if (!s3_meta_is_busy(&r->many[i]))
            continue;
        r->many_left++;
        r->many[i].volume = r->key.volume;
        r->many[i].ticket = s3_change_ticket(r);
        r->many[i].done = many_on_reply;
        b->ask(b, &r->many[i]);
    }
    many_is_done(r);
}

void s3_ask_refuse(struct s3_request *r, int status)
{
    if (r->many_count == 0) {
        r->meta.result = 0;
        r->meta.reply = (struct bucket_reply){.status = status};
    }
    for (uint32_t i = 0; i < r->many_count; i++) {
        if (s3_meta_is_busy(&r->many[i]))
            r->many[i].reply.status = status;
    }
    s3_ask_is_done(r);
}

static bool op_has_large_reply(enum bucket_op op)
{
    return op == BUCKET_ALL || op == BUCKET_GET || op == BUCKET_LIST || op == BUCKET_PARTS ||
           op == BUCKET_UPLOADS || op == BUCKET_VERSIONS || op == BUCKET_CONFIGURATION;
}

/* A leased number is not worth a commit: if its reply is lost, another one is taken. */
static bool op_changes(const struct bucket_request *q)
{
    if (q->op == BUCKET_BEGIN)
        return q->action == ACTION_NONE || q->object.size == 0 ||
               q->object.size > BUCKET_LEASED_MAX;
    return !op_has_large_reply(q->op) && q->op != BUCKET_HEAD && q->op != BUCKET_SETTING_GET &&
           q->op != BUCKET_PERMIT;
}

/* ---- Room for replies ---- */

static void serve_waiting(struct s3_carrier *c)
{
    for (struct ledger_waiter *w; (w = ledger_next(&c->rooms)) != NULL;) {
        struct s3_request *r = container_of(w, struct s3_request, waiter);
        r->reply_room = s3_pool_get(&c->replies);
        if (r->reply_room == NULL)
            return;
        s3_room_stop_waiting(r);
        s3_ask_start(r);
    }
}

void s3_rooms_step(struct task *task)
{
    serve_waiting(container_of(task, struct s3_carrier, rooms_task));
}

void s3_reply_done(struct s3_request *r)
{
    struct s3_carrier *c = r->carrier;

    if (r->reply_room == NULL)
        return;
    s3_pool_put(&c->replies, r->reply_room);
    r->reply_room = NULL;
    if (c->waiting_count > 0)
        loop_wake(c->loop, &c->rooms_task);
}

/* ---- Memory for data ---- */

bool s3_piece_take(struct s3_piece *piece, bool wants_buffer)
{
    struct s3_request *r = piece->request;

    const bool gets_buffer =
        wants_buffer && s3_charge(r, S3_BUFFERS, r->key.volume, &piece->charge);
    piece->buf = gets_buffer ? s3_pool_get(&r->server->buffers) : NULL;
    piece->room = S3_BUFFER_SIZE;
    if (piece->buf == NULL && !r->own_is_taken) {
        r->own_is_taken = true;
        piece->buf = r->own;
        piece->room = S3_OWN_SIZE;
    }
    return piece->buf != NULL;
}

void s3_piece_put(struct s3_piece *piece)
{
    struct s3_request *r = piece->request;
    uint8_t *buf = piece->buf;

    piece->buf = NULL;
    if (buf == r->own)
        r->own_is_taken = false;
    else if (buf != NULL)
        s3_pool_put(&r->server->buffers, buf);
    s3_refund(r->server, &piece->charge);
}

/* ---- From a request to its questions ---- */

static void ask_volume(struct s3_request *r)
{
    if (!s3_charge_slot(r, r->key.volume)) {
        s3_ask_refuse(r, -EUSERS);
        return;
    }
    if (r->meta.changes) {
        s3_change_start(r, s3_ask_start);
        return;
    }
    if (!r->reply_is_large || r->reply_room != NULL) {
        s3_ask_start(r);
        return;
    }
    r->carrier->waiting_count++;
    ledger_wait(&r->waiter, s3_account_of(&r->carrier->rooms, r, r->key.volume));
    serve_waiting(r->carrier);
}

static void ask_bucket(struct s3_request *r)
{
    if (r->key.volume == 0)
        s3_shard_find(r, r->meta.request.bucket, ask_volume);
    else
        ask_volume(r);
}

enum s3_step s3_ask(struct s3_request *r, enum bucket_op op)
{
    r->meta.request.op = op;
    r->meta.request.user = s3_slice(r->key.user);
    r->meta.changes = op_changes(&r->meta.request);
    r->reply_is_large = op_has_large_reply(op);
    r->many_count = r->meta.hops = 0;
    s3_ask_begin(r);
    ask_bucket(r);
    return S3_WAIT;
}

enum s3_step s3_ask_many(struct s3_request *r, struct s3_meta *metas, uint32_t count)
{
    r->many = metas;
    r->many_count = count;
    for (uint32_t i = 0; i < count; i++) {
        metas[i].asker = r;
        metas[i].result = 0;
        metas[i].hops = 0;
        metas[i].reply.status = -EBUSY; /* not done yet */
    }
    s3_ask_begin(r);
    s3_change_start(r, s3_many_start);
    return S3_WAIT;
}

enum s3_error s3_status_error(int status)
{
    switch (status) {
    case -EACCES:
        return S3_ACCESS_DENIED;
    case -EOPNOTSUPP:
        return S3_ACL_NOT_SUPPORTED;
    case -ENOKEY:
        return S3_INVALID_ACCESS_KEY_ID;
    case -ECONNABORTED:
        return S3_CLIENT_GONE;
    case -ENOENT:
        return S3_NO_SUCH_KEY;
    case -EREMOTE:
    case -ENXIO:
        return S3_NO_SUCH_BUCKET;
    case -ESRCH:
        return S3_NO_SUCH_UPLOAD;
    case -ECANCELED:
        return S3_PRECONDITION_FAILED;
    case -ENOTEMPTY:
        return S3_BUCKET_NOT_EMPTY;
    case -EROFS:
        return S3_BUCKET_BEING_DELETED;
    case -ESTALE:
        return S3_OPERATION_ABORTED;
    case -EBADMSG:
        return S3_INVALID_PART;
    case -EBADF:
        return S3_REQUEST_TIMEOUT;
    case -EFBIG:
        return S3_ENTITY_TOO_LARGE;
    case -EDQUOT:
        return S3_TOO_MANY_BUCKETS;
    case -ENOSPC:
        return S3_STORAGE_FULL;
    case -EOVERFLOW:
        return S3_QUOTA_EXCEEDED;
    case -EIDRM:
        return S3_NO_SUCH_VERSION;
    case -EISDIR:
        return S3_METHOD_NOT_ALLOWED;
    case -ETXTBSY:
        return S3_LOCKED;
    case -ENOTTY:
        return S3_BUCKET_WITHOUT_LOCK;
    case -ERANGE:
        return S3_RETENTION_IN_PAST;
    case -E2BIG:
        return S3_RETENTION_TOO_LONG;
    case -EPERM:
        return S3_INVALID_BUCKET_STATE;
    case -EUSERS:
        return S3_SLOW_DOWN;
    case -EAGAIN:
    case -EBUSY:
        return S3_SERVICE_UNAVAILABLE;
    default:
        return S3_INTERNAL_ERROR;
    }
}

enum s3_step s3_reply_check(struct s3_request *r)
{
    if (r->meta.result == 0)
        s3_attrs_keep(r);
    if (r->meta.result == 0 && r->meta.reply.status == 0)
        return S3_GO_ON;
    r->error = r->meta.result == 0         ? s3_status_error(r->meta.reply.status)
               : r->meta.result == -EAGAIN ? S3_SERVICE_UNAVAILABLE
                                           : S3_INTERNAL_ERROR;
    return S3_REFUSED;
}

static void key_on_volume(struct s3_request *r)
{
    if (!s3_charge_slot(r, r->key.volume))
        r->meta.result = -EUSERS;
    else if (!r->is_gone && r->draw.at == NULL && strcmp(r->method, "GET") != 0 && !r->is_head &&
             !s3_cors_is_preflight(r))
        s3_change_begin(r);
    s3_ask_is_done(r);
}

void s3_ask_key(struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;
    struct s3_key key;

    s3_ask_begin(r);
    r->started_ns = loop_now(r->carrier->loop);
    r->meta.result = b->find_key(b, r->auth.is_anonymous ? NULL : r->key.access, &key);
    if (r->meta.result != 0) {
        s3_ask_is_done(r);
        return;
    }
    s3_key_keep(r, &key);
    s3_watch_add(r);
    s3_shard_find(r, r->target.bucket, key_on_volume);
}

/* ---- Bytes ---- */

void s3_piece_is_done(struct s3_piece *piece)
{
    struct s3_request *r = piece->request;

    if (piece->io.kind == CLIENT_WRITE)
        s3_piece_put(piece);
    piece->is_moving = false;
    carried(r);
}

/* The next run of blocks that are to be written: what is between them stays a hole. */
static void piece_write_next(struct s3_piece *piece)
{
    uint32_t first = (uint32_t)__builtin_ctzll(piece->blocks);
    uint64_t rest = ~(piece->blocks >> first);
    uint32_t blocks = rest == 0 ? 64 - first : (uint32_t)__builtin_ctzll(rest);
    uint64_t from = (uint64_t)first * 4096, end = from + (uint64_t)blocks * 4096;

    piece->blocks &= blocks == 64 ? 0 : ~((((uint64_t)1 << blocks) - 1) << first);
    piece->io.offset = piece->offset + from;
    piece->io.buf = piece->buf + from;
    piece->io.len = (end < piece->len ? end : piece->len) - from;
    piece->request->carrier->backend->submit(piece->request->carrier->backend, &piece->io);
}

static void piece_on_timer(struct loop_timer *timer)
{
    struct s3_piece *piece = container_of(timer, struct s3_piece, timer);
    struct s3_backend *b = piece->request->carrier->backend;

    b->submit(b, &piece->io);
}

/* The buckets have another owner since it was begun, and their bytes are the same: again, until
 * this node has heard of him. */
static void piece_move_again(struct s3_piece *piece)
{
    struct loop *l = piece->request->carrier->loop;

    loop_timer_start(l, &piece->timer, loop_now(l) + AGAIN_MS * NS_PER_MS);
}

static void piece_on_io(struct volume_io *io)
{
    struct s3_piece *piece = container_of(io, struct s3_piece, io);

    if (io->result == -EKEYREVOKED) {
        piece_move_again(piece);
        return;
    }
    piece->result = io->result;
    if (io->kind == CLIENT_READ && piece->result == 0)
        s3_pin_verify(piece);
    else if (io->kind == CLIENT_WRITE && piece->result == 0 && piece->blocks != 0)
        piece_write_next(piece);
    else
        s3_piece_is_done(piece);
}

void s3_piece_move(struct s3_piece *piece, enum client_op_kind kind)
{
    struct s3_request *r = piece->request;
    struct s3_backend *b = r->carrier->backend;

    check(kind == CLIENT_READ || piece->blocks != 0);
    piece->result = 0;
    piece->is_moving = true;
    r->busy++;
    piece->io.kind = kind;
    piece->io.volume = kind == CLIENT_WRITE ? r->put.volume : r->key.volume;
    piece->io.file = piece->content;
    piece->io.named_epoch = kind == CLIENT_WRITE ? r->put.epoch : r->named_epoch;
    piece->io.done = piece_on_io;
    loop_timer_init(&piece->timer, piece_on_timer);
    if (kind == CLIENT_WRITE) {
        piece_write_next(piece);
        return;
    }
    piece->io.offset = piece->offset;
    piece->io.len = piece->len;
    piece->io.buf = piece->buf;
    s3_pin_hold(piece);
    b->submit(b, &piece->io);
}
