/* libskerry's images: opening, closing and I/O. On the loop's thread, a request may wait in three
 * queues before it becomes an operation of the client: for the image's current size, for the
 * throttle, and for the write lease. */

#include "lib/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/text.h"

/* One I/O request: the caller's buffers, and the client operation that serves them. */
struct io {
    struct request request;
    struct client_op op;
    struct list waiting;     /* in the image's list `unsized`, `paced` or `waiting` */
    const struct iovec *iov; /* the caller's buffers, if there are several to copy; else NULL */
    int iov_count;
    char since[2 * META_NAME_MAX];
    struct skerry_extent *extents;
    int extents_max;
};

/* ---- Open and close ---- */

enum { OPEN_MS = 5000, LOOK_MS = 1000 };

struct image_call {
    struct skerry_image *image;
    const char *name;
    sem_t done;
};

static void image_step(struct task *task);

static int open_on_loop(void *arg)
{
    struct image_call *call = arg;
    struct skerry_image *image = call->image;
    const struct session_config config = {.name = call->name,
                                          .watcher = &image->task,
                                          .via = SESSION_VIA_LIBRARY,
                                          .mode = SESSION_WRITABLE,
                                          .timeout_ms = OPEN_MS};

    image->waiter = &call->done;
    client_session_open(&image->session, image->s->way.net.client, &config);
    return 0;
}

/* A program that reopens the image after a refused write would overwrite its successor. */
static bool image_close(struct skerry_image *image)
{
    const enum writer_loss loss = client_session_loss(&image->session);
    const bool was_refused = image->lost != 0 && loss != WRITER_LOSS_ROLLBACK;

    image->session.exit = was_refused ? SESSION_EXIT_ABRUPT : SESSION_EXIT_ORDERLY;
    return client_session_close(&image->session);
}

static int close_on_loop(void *arg)
{
    struct image_call *call = arg;

    call->image->waiter = &call->done;
    call->image->is_closing = true;
    loop_wake(call->image->s->thread.loop, &call->image->task);
    return 0;
}

static void image_call(struct skerry_image *image, int (*start)(void *arg), const char *name)
{
    struct image_call call = {.image = image, .name = name};

    sem_init(&call.done, 0, 0);
    lib_call(image->s, start, &call);
    lib_wait(image->s, &call.done);
}

int skerry_image_open(struct skerry *s, const char *name, struct skerry_image **out)
{
    struct skerry_image *image = mem_zalloc(sizeof(*image));

    image->s = s;
    list_init(&image->link);
    list_init(&image->waiting);
    list_init(&image->paced);
    list_init(&image->unsized);
    task_init(&image->task, image_step);
    image_call(image, open_on_loop, name);
    const int error = image->session.result;
    if (error != 0) {
        free(image);
        return error;
    }
    pthread_mutex_lock(&s->lock);
    list_push(&s->images, &image->link);
    pthread_mutex_unlock(&s->lock);
    *out = image;
    return 0;
}

/* An image with requests in flight keeps its session and its host's lock, so that the next host
 * must begin a new epoch, which fences those requests. */
bool lib_images_release(struct skerry *s)
{
    bool have_ended = true;

    list_for_each (pos, &s->images) {
        struct skerry_image *image = container_of(pos, struct skerry_image, link);
        if (image->requests_count == 0)
            have_ended &= image_close(image);
    }
    return have_ended;
}

struct last_flush {
    struct client *client;
    struct client_op op;
    sem_t done;
};

static void on_last_flush(struct client_op *op)
{
    sem_post(&container_of(op, struct last_flush, op)->done);
}

static int flush_on_loop(void *arg)
{
    struct last_flush *f = arg;

    client_op_start(f->client, &f->op);
    return 0;
}

/* Flushes the write-back cache, whose contents would be lost when the process exits. */
static int image_flush(struct skerry_image *image)
{
    struct last_flush f = {.client = image->s->way.net.client,
                           .op = {.kind = CLIENT_FLUSH,
                                  .handle = image->session.handle,
                                  .may_cache = true,
                                  .done = on_last_flush}};

    sem_init(&f.done, 0, 0);
    lib_call(image->s, flush_on_loop, &f);
    lib_wait(image->s, &f.done);
    return f.op.result;
}

int skerry_image_close(struct skerry_image *image)
{
    struct skerry *s = image->s;

    pthread_mutex_lock(&s->lock);
    bool is_busy = image->requests_count > 0;
    if (!is_busy)
        list_remove(&image->link);
    pthread_mutex_unlock(&s->lock);
    if (is_busy)
        return -EBUSY;
    int result = image_flush(image);
    image_call(image, close_on_loop, NULL);
    free(image);
    return result;
}

struct size_query {
    const struct skerry_image *image;
    uint64_t size;
};

static int size_on_loop(void *arg)
{
    struct size_query *q = arg;

    q->size = client_handle_size(q->image->session.handle);
    return 0;
}

uint64_t skerry_image_size(struct skerry_image *image)
{
    struct size_query q = {.image = image};

    lib_call(image->s, size_on_loop, &q);
    return q.size;
}

/* ---- Completing requests ---- */

/* Maps the client's errors to the smaller set in skerry.h, which tells a program what it can do. */
static int public_error(int result)
{
    switch (result) {
    case -EPERM:
    case -EKEYREVOKED:
    case -EREMCHG:
        return -ESTALE;
    case -ENODATA:
        return -EIO;
    default:
        return result;
    }
}

static void copy_buffers(const struct io *io, bool is_read)
{
    uint8_t *at = io->request.buf;

    for (int i = 0; i < io->iov_count; i++) {
        if (is_read)
            memcpy(io->iov[i].iov_base, at, io->iov[i].iov_len);
        else
            memcpy(at, io->iov[i].iov_base, io->iov[i].iov_len);
        at += io->iov[i].iov_len;
    }
}

static int take_extents(const struct io *io)
{
    uint64_t at = io->op.offset, end = at + io->op.len;
    int count = 0;

    while (at < end && count < io->extents_max) {
        const struct client_extent e = client_extents_next(&io->op, at);
        io->extents[count++] =
            (struct skerry_extent){.offset = e.offset,
                                   .len = e.len,
                                   .flags = (e.has_data ? (uint32_t)SKERRY_DATA : 0) |
                                            (e.has_changed ? (uint32_t)SKERRY_CHANGED : 0)};
        at = e.offset + e.len;
    }
    return count;
}

static bool is_change(const struct io *io)
{
    return io->op.kind == CLIENT_WRITE || io->op.kind == CLIENT_ZERO;
}

static void on_op(struct client_op *op)
{
    struct io *io = container_of(op, struct io, op);
    struct skerry_image *image = io->request.image;
    int result = public_error(op->result);

    if (result == -ESTALE && is_change(io))
        image->lost = result;
    if (result == 0 && op->kind == CLIENT_READ && io->iov != NULL)
        copy_buffers(io, true);
    else if (result == 0 && op->kind == CLIENT_EXTENTS)
        result = take_extents(io);
    lib_request_finish(&io->request, result);
}

/* ---- Starting requests ---- */

static int find_since(struct io *io)
{
    struct client_op *op = &io->op;

    op->reach = op->len;
    if (op->len > CLIENT_EXTENTS_MAX)
        op->len = CLIENT_EXTENTS_MAX;
    io->request.buf = op->buf = mem_zalloc(client_extents_size(op->handle, op->offset, op->len));
    return io->since[0] != '\0' ? client_snapshot_find(op->handle, io->since, &op->since) : 0;
}

static bool is_beyond_end(const struct client_op *op)
{
    const uint64_t size = client_handle_size(op->handle);

    return op->offset > size || op->len > size - op->offset;
}

static int check_request(const struct io *io)
{
    const struct client_op *op = &io->op;

    if (client_is_revoked(io->request.image->s->way.net.client))
        return -ESTALE;
    if (io->request.image->session.right == ACCESS_NONE)
        return -EACCES;
    if (is_change(io) &&
        (client_handle_is_snapshot(op->handle) || io->request.image->session.right != ACCESS_WRITE))
        return -EROFS;
    return is_beyond_end(op) ? -EINVAL : 0;
}

/* Starts a request, or queues a write until the write lease is decided. A flush is queued too, so
 * that it stays behind the writes that it covers. */
static void start(struct io *io)
{
    struct skerry_image *image = io->request.image;
    struct client_session *session = &image->session;

    if (is_change(io) && session->lease == SESSION_LEASE_NONE)
        client_session_take_lease(session, SESSION_TAKE_RESIDENT);
    if (session->lease == SESSION_LEASE_REFUSED)
        image->lost = public_error(session->take.result);
    if (session->lease == SESSION_LEASE_ASKED && (is_change(io) || io->op.kind == CLIENT_FLUSH))
        list_push(&image->waiting, &io->waiting);
    else if (image->lost != 0 && is_change(io))
        lib_request_finish(&io->request, image->lost);
    else
        client_op_start(image->s->way.net.client, &io->op);
}

/* Starts the queued requests that the write lease and the throttle now allow. */
static void start_some(struct skerry_image *image)
{
    while (!list_empty(&image->waiting) && image->session.lease != SESSION_LEASE_ASKED)
        start(container_of(list_pop(&image->waiting), struct io, waiting));
    while (!list_empty(&image->paced) && throttle_admits(&image->session.throttle)) {
        struct io *io = container_of(list_pop(&image->paced), struct io, waiting);
        const bool has_data = io->op.kind == CLIENT_READ || io->op.kind == CLIENT_WRITE;
        throttle_charge(&image->session.throttle, 1, has_data ? io->op.len : 0);
        start(io);
    }
}

static void admit(struct io *io)
{
    struct skerry_image *image = io->request.image;
    int error = check_request(io);
    bool is_over = error != 0 || (io->op.len == 0 && io->op.kind != CLIENT_FLUSH);

    if (!is_over && io->op.kind == CLIENT_EXTENTS)
        is_over = (error = find_since(io)) != 0;
    if (is_over) {
        lib_request_finish(&io->request, error);
        return;
    }
    list_push(&image->paced, &io->waiting);
    start_some(image);
}

static void on_looked(struct client_look *look)
{
    struct skerry_image *image = container_of(look, struct skerry_image, look);

    image->is_looking = false;
    image->session.is_unconfirmed = !client_look_was_answered(look);
    loop_wake(image->s->thread.loop, &image->task);
}

/* Refreshes the map for the requests in `unsized`, and then admits them: an image that was opened
 * without quorum may be larger than the map says. Those requests keep the image open during the
 * refresh. */
static void admit_unsized(struct skerry_image *image)
{
    struct client *client = image->s->way.net.client;

    if (image->is_looking || list_empty(&image->unsized))
        return;
    if (image->session.is_unconfirmed && !client_is_revoked(client)) {
        image->is_looking = true;
        image->look = (struct client_look){.done = on_looked, .is_impatient = true};
        client_look_start(client, &image->look,
                          loop_now(image->s->thread.loop) + LOOK_MS * NS_PER_MS);
        return;
    }
    while (!list_empty(&image->unsized))
        admit(container_of(list_pop(&image->unsized), struct io, waiting));
}

static void image_step(struct task *task)
{
    struct skerry_image *image = container_of(task, struct skerry_image, task);
    sem_t *waiter = image->waiter;

    admit_unsized(image);
    start_some(image);
    if (waiter == NULL || client_session_is_opening(&image->session) ||
        (image->is_closing && !image_close(image)))
        return;
    image->waiter = NULL;
    sem_post(waiter); /* the waiter may now free the image */
}

/* Returns true if a request must wait for the image's current size. A flush waits whenever other
 * requests do, so that it stays behind the writes that it covers. */
static bool must_await_size(const struct io *io)
{
    const struct skerry_image *image = io->request.image;

    if (io->op.kind == CLIENT_FLUSH)
        return !list_empty(&image->unsized);
    return image->session.is_unconfirmed && is_beyond_end(&io->op);
}

static void on_loop(struct loop_msg *msg)
{
    struct io *io = container_of(msg, struct io, request.msg);
    struct skerry_image *image = io->request.image;

    io->op.handle = image->session.handle;
    io->op.done = on_op;
    if (!must_await_size(io)) {
        admit(io);
        return;
    }
    list_push(&image->unsized, &io->waiting);
    loop_wake(image->s->thread.loop, &image->task);
}

static struct io *io_make(struct skerry_image *image, enum client_op_kind kind, uint64_t offset,
                          uint64_t len, void (*done)(void *arg, int result), void *arg)
{
    struct io *io = mem_zalloc(sizeof(*io));

    io->request = (struct request){.s = image->s, .image = image, .done = done, .arg = arg};
    io->op = (struct client_op){.kind = kind, .offset = offset, .len = len, .may_cache = true};
    list_init(&io->waiting);
    return io;
}

static int io_start(struct io *io)
{
    lib_request_start(&io->request, on_loop);
    return 0;
}

static int start_buffers(struct skerry_image *image, enum client_op_kind kind,
                         const struct iovec *iov, int iov_count, uint64_t offset,
                         void (*done)(void *arg, int result), void *arg)
{
    size_t len = 0;

    if (iov_count < 0 || iov_count > LOOP_IOV_MAX)
        return -EINVAL;
    for (int i = 0; i < iov_count; i++) {
        if (iov[i].iov_len > SKERRY_IO_MAX - len)
            return -EINVAL;
        len += iov[i].iov_len;
    }
    struct io *io = io_make(image, kind, offset, len, done, arg);
    if (iov_count == 1) {
        io->op.buf = iov->iov_base;
    } else if (len > 0) {
        io->iov = iov;
        io->iov_count = iov_count;
        io->request.buf = io->op.buf = mem_alloc_aligned(len, 4096);
        if (kind == CLIENT_WRITE)
            copy_buffers(io, false);
    }
    return io_start(io);
}

int skerry_readv(struct skerry_image *image, const struct iovec *iov, int iov_count,
                 uint64_t offset, void (*done)(void *arg, int result), void *arg)
{
    return start_buffers(image, CLIENT_READ, iov, iov_count, offset, done, arg);
}

int skerry_writev(struct skerry_image *image, const struct iovec *iov, int iov_count,
                  uint64_t offset, void (*done)(void *arg, int result), void *arg)
{
    return start_buffers(image, CLIENT_WRITE, iov, iov_count, offset, done, arg);
}

int skerry_discard(struct skerry_image *image, uint64_t offset, uint64_t len,
                   void (*done)(void *arg, int result), void *arg)
{
    struct io *io = io_make(image, CLIENT_ZERO, offset, len, done, arg);

    io->op.is_trim = true;
    return io_start(io);
}

int skerry_write_zeroes(struct skerry_image *image, uint64_t offset, uint64_t len,
                        void (*done)(void *arg, int result), void *arg)
{
    return io_start(io_make(image, CLIENT_ZERO, offset, len, done, arg));
}

int skerry_flush(struct skerry_image *image, void (*done)(void *arg, int result), void *arg)
{
    return io_start(io_make(image, CLIENT_FLUSH, 0, 0, done, arg));
}

int skerry_extents(struct skerry_image *image, uint64_t offset, uint64_t len, const char *since,
                   struct skerry_extent *out, int out_max, void (*done)(void *arg, int result),
                   void *arg)
{
    struct io *io = io_make(image, CLIENT_EXTENTS, offset, len, done, arg);

    if (out_max < 1 || (since != NULL && !str_copy(io->since, sizeof(io->since), since))) {
        free(io);
        return -EINVAL;
    }
    io->extents = out;
    io->extents_max = out_max;
    return io_start(io);
}
