#include "io/uv_internal.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "base/text.h"

/*
 * A thread does one whole op by blocking calls.
 *
 * Each loop has threads of its own, and each of its files may use FILE_THREADS of them. So a disk that
 * hangs holds up no other, and a log device does not wait behind the queue of its rotating disk.
 */
enum { FILE_THREADS = 16 };
enum { POOL_SIZE_MAX = 1024, POOL_SIZE_PER_FILE_THREAD = 4 };

/* UV_THREADPOOL_SIZE is a documented setting: a file gets a quarter of it. */
static uint32_t file_threads(void)
{
    const char *given = getenv("UV_THREADPOOL_SIZE");
    uint64_t size;

    if (given == NULL || !str_to_u64(given, &size) || size < 1 || size > POOL_SIZE_MAX)
        return FILE_THREADS;
    return size < POOL_SIZE_PER_FILE_THREAD ? 1 : (uint32_t)size / POOL_SIZE_PER_FILE_THREAD;
}

static int64_t op_run(struct loop_op *op)
{
    struct luv_state *s = luv_state(op);

    if (s->kind == LUV_FLUSH)
        return os_flush_now(&s->file->base);
    if (s->kind == LUV_DISCARD)
        return os_file_discard(s->file, s->offset, s->discard_len);
    if (s->kind == LUV_READ)
        return os_file_read(s->file, &s->v, s->offset);
    return os_file_write(s->file, &s->v, s->offset, s->kind == LUV_WRITE_DURABLE);
}

/* On a thread of the pool. The loop takes all results at once, so only the first one wakes it. */
static void work_run(struct threads_job *job)
{
    struct luv_work *w = container_of(job, struct luv_work, job);
    struct luv_loop *l = w->loop;
    const uint64_t one = 1;

    w->result = op_run(w->op);
    struct luv_work *others = atomic_load(&l->works_done);
    do
        w->next_done = others;
    while (!atomic_compare_exchange_weak(&l->works_done, &others, w));
    if (others == NULL)
        check(write(l->os.wake_fd, &one, sizeof(one)) == sizeof(one));
}

void luv_works_init(struct luv_loop *l, uint32_t entries)
{
    const uint32_t share = file_threads();

    l->os.file_share = entries < share ? entries : share;
    /* The files' shares are the limit. */
    threads_init(&l->threads, MUTANT(files_share_threads) ? share : UINT32_MAX, "file-io");
    list_init(&l->works_free);
}

void luv_works_free(struct luv_loop *l)
{
    while (!list_empty(&l->works_free))
        free(container_of(list_pop(&l->works_free), struct luv_work, link));
}

void luv_works_reap(struct luv_loop *l)
{
    struct luv_work *oldest = NULL;

    for (struct luv_work *w = atomic_exchange(&l->works_done, NULL), *next; w != NULL; w = next) {
        next = w->next_done;
        w->next_done = oldest;
        oldest = w;
    }
    for (struct luv_work *w = oldest; w != NULL; w = w->next_done) {
        struct os_file *f = luv_state(w->op)->file;
        f->ops_busy--;
        f->ops_count--;
        l->works_busy--;
        os_finish(&l->os, w->op, w->result);
        list_push(&l->works_free, &w->link);
    }
}

void luv_works_drain(struct luv_loop *l)
{
    while (l->works_busy > 0)
        uv_run(&l->uv, UV_RUN_ONCE);
}

static struct luv_work *work_get(struct luv_loop *l)
{
    if (!list_empty(&l->works_free))
        return container_of(list_pop(&l->works_free), struct luv_work, link);

    struct luv_work *w = mem_zalloc(sizeof(*w));
    *w = (struct luv_work){.job.run = work_run, .loop = l};
    list_init(&w->link);
    return w;
}

void luv_works_submit(struct luv_loop *l)
{
    for (struct loop_op *op; (op = os_files_dequeue(&l->os)) != NULL;) {
        struct luv_work *w = work_get(l);
        w->op = op;
        luv_state(op)->file->ops_busy++;
        l->works_busy++;
        if (threads_submit(&l->threads, &w->job) < 0)
            work_run(&w->job); /* blocking the loop is better than failing a healthy disk */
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
    os_file_queue(&l->os, s->file, op, false);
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
