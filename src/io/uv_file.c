#include "io/uv_internal.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"

/*
 * A thread of the pool does one whole op by blocking calls.
 *
 * The pool belongs to the process: all loops share its threads. A disk that hangs blocks as many
 * threads as it has ops in the pool. So a file may use at most 1/POOL_SHARE of the threads. Its loop
 * may use a quarter more: a log device does not wait behind the queue of its rotating disk.
 */
enum { POOL_THREADS = 64, POOL_SHARE = 4 };
enum { POOL_THREADS_LIBUV = 4, POOL_THREADS_MAX = 1024 }; /* libuv's own default and limit */

static pthread_once_t pool_once = PTHREAD_ONCE_INIT;
static uint32_t pool_threads;

/* Keeps a number that was set from outside: libuv reads the same variable. */
static void pool_configure(void)
{
    const char *given = getenv("UV_THREADPOOL_SIZE");
    char text[16];
    uint64_t count;

    if (given != NULL && str_to_u64(given, &count) && count >= 1 && count <= POOL_THREADS_MAX) {
        pool_threads = (uint32_t)count;
        return;
    }
    snprintf(text, sizeof(text), "%d", POOL_THREADS);
    check(setenv("UV_THREADPOOL_SIZE", text, 1) == 0);
    pool_threads = POOL_THREADS;
}

static void pool_leave_as_it_is(void)
{
    pool_threads = POOL_THREADS_LIBUV;
}

void luv_pool_configure(void)
{
    check(pthread_once(&pool_once, pool_configure) == 0);
}

void loop_keep_environment(void)
{
    check(pthread_once(&pool_once, pool_leave_as_it_is) == 0);
}

void luv_works_init(struct luv_loop *l, uint32_t entries)
{
    uint32_t share = pool_threads / POOL_SHARE > 0 ? pool_threads / POOL_SHARE : 1;
    uint32_t most = share + (share + 3) / 4;
    uint32_t count = entries < most ? entries : most;

    l->file_share = share;
    list_init(&l->works_free);
    list_init(&l->works_given);
    l->works = mem_zalloc(count * sizeof(*l->works));
    for (uint32_t i = 0; i < count; i++) {
        list_init(&l->works[i].link);
        list_push(&l->works_free, &l->works[i].link);
    }
}

/* On a thread of the pool. */
static void work_run(uv_work_t *req)
{
    struct luv_work *w = (struct luv_work *)req;
    struct luv_state *s = luv_state(w->op);

    if (s->kind == LUV_FLUSH)
        w->result = os_flush_now(&s->file->base);
    else if (s->kind == LUV_DISCARD)
        w->result = os_file_discard(s->file, s->offset, s->discard_len);
    else if (s->kind == LUV_READ)
        w->result = os_file_read(s->file, &s->v, s->offset);
    else
        w->result = os_file_write(s->file, &s->v, s->offset, s->kind == LUV_WRITE_DURABLE);
}

static void work_done(uv_work_t *req, int status)
{
    struct luv_work *w = (struct luv_work *)req;
    struct luv_loop *l = container_of(req->loop, struct luv_loop, uv);
    struct os_file *f = luv_state(w->op)->file;

    check(status == 0 || status == UV_ECANCELED);
    f->works_busy--;
    if (status == 0) {
        f->ops_count--;
        os_finish(&l->os, w->op, w->result);
    } else {
        list_push_front(&f->waiting, &w->op->link); /* it had not begun */
    }
    l->works_busy--;
    list_remove(&w->link);
    list_push(&l->works_free, &w->link);
}

void luv_works_drain(struct luv_loop *l)
{
    list_for_each (pos, &l->works_given)
        uv_cancel((uv_req_t *)&container_of(pos, struct luv_work, link)->req);
    while (l->works_busy > 0)
        uv_run(&l->uv, UV_RUN_ONCE);
}

/* Of those with an op that waits, the one with the fewest in the pool. NULL: none may have more. */
static struct os_file *file_next(struct luv_loop *l)
{
    struct os_file *next = NULL;

    list_for_each (pos, &l->os.files) {
        struct os_file *f = container_of(pos, struct os_file, link);
        if (!list_empty(&f->waiting) &&
            f->works_busy < (next != NULL ? next->works_busy : l->file_share))
            next = f;
    }
    return next;
}

void luv_works_submit(struct luv_loop *l)
{
    struct os_file *f;

    while (!list_empty(&l->works_free) && (f = file_next(l)) != NULL) {
        struct luv_work *w = container_of(list_pop(&l->works_free), struct luv_work, link);
        w->op = container_of(list_pop(&f->waiting), struct loop_op, link);
        f->works_busy++;
        l->works_busy++;
        list_push_front(&l->works_given, &w->link);
        check(uv_queue_work(&l->uv, &w->req, work_run, work_done) == 0);
    }
}

static void file_start(struct loop *base, struct loop_op *op, struct loop_file *f,
                       enum luv_kind kind)
{
    struct luv_loop *l = luv_loop(base);
    struct luv_state *s = luv_state(op);

    s->kind = kind;
    s->file = os_file(f);
    s->file->ops_count++;
    list_push(&s->file->waiting, &op->link);
    luv_works_submit(l);
}

void luv_readv(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
               int iov_count, uint64_t offset)
{
    if (os_read_memory(l, op, f, iov, iov_count, offset))
        return;
    os_iov_init(&luv_state(op)->v, iov, iov_count);
    luv_state(op)->offset = offset;
    file_start(l, op, f, LUV_READ);
}

void luv_writev(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                int iov_count, uint64_t offset, bool is_durable)
{
    if (os_write_memory(l, op, f, iov, iov_count, offset))
        return;
    os_iov_init(&luv_state(op)->v, iov, iov_count);
    luv_state(op)->offset = offset;
    file_start(l, op, f, is_durable ? LUV_WRITE_DURABLE : LUV_WRITE);
}

void luv_discard(struct loop *l, struct loop_op *op, struct loop_file *f, uint64_t offset,
                 uint64_t len)
{
    luv_state(op)->offset = offset;
    luv_state(op)->discard_len = len;
    file_start(l, op, f, LUV_DISCARD);
}

void luv_flush(struct loop *l, struct loop_op *op, struct loop_file *f)
{
    if (!os_flush_memory(l, op, f))
        file_start(l, op, f, LUV_FLUSH);
}
