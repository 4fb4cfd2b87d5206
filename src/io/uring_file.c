#include "io/uring.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mutant.h"
#include "io/disk_error.h"

/* From Linux 6.12, <linux/blkdev.h>; it has a number space of its own. */
enum { BLOCK_CMD_DISCARD = _IO(0x12, 0) };

static void *discard_main(void *arg)
{
    struct uring_state *s = arg;
    const int ended_fd = s->discard_ended_fd;

    s->discard_result = os_file_discard(s->file, s->discard_from, s->discard_len);
    check(eventfd_write(ended_fd, 1) == 0);
    return NULL;
}

/* The ring waits for the end of a thread that discards. False: there is none to be had. */
static bool discard_by_thread(struct io_uring_sqe *sqe, struct uring_state *s)
{
    s->discard_ended_fd = eventfd(0, EFD_CLOEXEC);
    if (s->discard_ended_fd < 0)
        return false;
    if (pthread_create(&s->discard_thread, NULL, discard_main, s) != 0) {
        close(s->discard_ended_fd);
        return false;
    }
    io_uring_prep_poll_add(sqe, s->discard_ended_fd, POLLIN);
    return true;
}

/*
 * A file gets a hole. For a device the ring has a command since Linux 6.12. Before that it has
 * nothing: a hole in a device is a write of zeros, which frees nothing on many.
 */
static void discard_prepare(const struct uring_loop *l, struct io_uring_sqe *sqe,
                            struct uring_state *s)
{
    if (!s->file->is_device) {
        s->discard_way = URING_BY_HOLE;
        /* The range is set directly: its parameters are signed or not, by liburing's version. */
        io_uring_prep_fallocate(sqe, s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 0);
        sqe->off = s->discard_from;
        sqe->addr = s->discard_len;
    } else if (l->has_uring_cmd && !s->file->has_no_discard_cmd) {
        s->discard_way = URING_BY_COMMAND;
        io_uring_prep_rw(IORING_OP_URING_CMD, sqe, s->fd, NULL, 0, BLOCK_CMD_DISCARD);
        sqe->addr = s->discard_from;
        sqe->addr3 = s->discard_len;
    } else if (discard_by_thread(sqe, s)) {
        s->discard_way = URING_BY_THREAD;
    } else {
        s->discard_way = URING_BY_NOBODY;
        io_uring_prep_nop(sqe);
    }
}

/* What the discard has come to, where its entry has ended with `res`. */
static int discard_end(struct uring_state *s, int res)
{
    if (s->discard_way == URING_BY_COMMAND && res == -EOPNOTSUPP) {
        s->file->has_no_discard_cmd = true;
        return -EAGAIN;
    }
    if (s->discard_way == URING_BY_THREAD) {
        pthread_join(s->discard_thread, NULL);
        close(s->discard_ended_fd);
        return s->discard_result;
    }
    return s->discard_way == URING_BY_NOBODY ? -EIO : res;
}

/* For registered memory, the kernel does not have to look up and hold the pages for each
 * transfer. */
static void one_prepare(const struct uring_loop *l, struct io_uring_sqe *sqe,
                        const struct uring_state *s, const struct iovec *iov, uint64_t offset)
{
    unsigned len = iov->iov_len > 1u << 30 ? 1u << 30 : (unsigned)iov->iov_len;
    int region = uring_region_find(l, iov->iov_base, len);

    if (region >= 0 && s->kind == URING_READ)
        io_uring_prep_read_fixed(sqe, s->fd, iov->iov_base, len, offset, region);
    else if (region >= 0)
        io_uring_prep_write_fixed(sqe, s->fd, iov->iov_base, len, offset, region);
    else if (s->kind == URING_READ)
        io_uring_prep_read(sqe, s->fd, iov->iov_base, len, offset);
    else
        io_uring_prep_write(sqe, s->fd, iov->iov_base, len, offset);
}

void uring_file_prepare(struct uring_loop *l, struct io_uring_sqe *sqe, struct uring_state *s)
{
    if (s->kind == URING_FLUSH) {
        io_uring_prep_fsync(sqe, s->fd, IORING_FSYNC_DATASYNC);
        return;
    }
    if (s->kind == URING_DISCARD) {
        discard_prepare(l, sqe, s);
        return;
    }

    struct iovec part;
    int count;
    const struct iovec *iov = os_iov_next(&s->v, &part, &count);
    uint64_t offset = s->offset + s->v.moved;
    if (count == 1)
        one_prepare(l, sqe, s, iov, offset);
    else if (s->kind == URING_READ)
        io_uring_prep_readv(sqe, s->fd, iov, (unsigned)count, offset);
    else
        io_uring_prep_writev(sqe, s->fd, iov, (unsigned)count, offset);
    if (s->kind == URING_WRITE_DURABLE)
        sqe->rw_flags = RWF_DSYNC;
    /* The kernel first tries a transfer in our thread, and FUSE would wait there for its server. */
    if (s->file->is_fuse && RULE(thread_for_fuse))
        sqe->flags |= IOSQE_ASYNC;
}

static void file_finish(struct uring_loop *l, struct loop_op *op, int64_t result)
{
    uring_state(op)->file->ops_count--;
    os_finish(&l->os, op, result);
}

static int file_error(const struct uring_state *s, int error)
{
    static const enum disk_call calls[] = {
        [URING_READ] = DISK_READ,           [URING_WRITE] = DISK_WRITE,
        [URING_WRITE_DURABLE] = DISK_WRITE, [URING_FLUSH] = DISK_FLUSH,
        [URING_DISCARD] = DISK_DISCARD,
    };

    check(s->kind < COUNT_OF(calls));
    return disk_error(error, calls[s->kind], s->file->is_device);
}

void uring_file_complete(struct uring_loop *l, struct loop_op *op, int res)
{
    struct uring_state *s = uring_state(op);

    if (s->kind == URING_DISCARD)
        res = discard_end(s, res);
    int error = res < 0 ? file_error(s, res) : 0;
    if (error == -EAGAIN) {
        uring_resume(l, op);
        return;
    }
    if (error < 0) {
        file_finish(l, op, error);
        return;
    }
    if (s->kind == URING_FLUSH || s->kind == URING_DISCARD) {
        file_finish(l, op, res);
        return;
    }
    bool is_all = os_iov_advance(&s->v, (uint64_t)res);
    bool is_end = s->kind == URING_READ &&
                  (res == 0 || (s->file->is_direct && (unsigned)res % OS_SECTOR != 0));
    if (is_all || is_end)
        file_finish(l, op, (int64_t)s->v.moved);
    else if (res == 0)
        file_finish(l, op, -EIO); /* a write that writes nothing and names no error */
    else
        uring_resume(l, op);
}

void uring_file_run(struct uring_loop *l, struct loop_op *op)
{
    struct uring_state *s = uring_state(op);

    if (s->kind == URING_FLUSH)
        file_finish(l, op, os_flush_now(&s->file->base));
    else if (s->kind == URING_READ)
        file_finish(l, op, os_file_read(s->file, &s->v, s->offset));
    else
        file_finish(l, op, os_file_write(s->file, &s->v, s->offset, false));
}

static void file_start(struct loop *l, struct loop_op *op, struct loop_file *f,
                       enum uring_kind kind)
{
    struct uring_state *s = uring_state(op);

    s->kind = kind;
    s->file = os_file(f);
    s->fd = s->file->fd;
    s->file->ops_count++;
    uring_start(uring_loop(l), op);
}

void uring_readv(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                 int iov_count, uint64_t offset)
{
    os_iov_init(&uring_state(op)->v, iov, iov_count);
    uring_state(op)->offset = offset;
    file_start(l, op, f, URING_READ);
}

void uring_writev(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                  int iov_count, uint64_t offset, bool is_durable)
{
    os_iov_init(&uring_state(op)->v, iov, iov_count);
    uring_state(op)->offset = offset;
    file_start(l, op, f, is_durable ? URING_WRITE_DURABLE : URING_WRITE);
}

void uring_discard(struct loop *l, struct loop_op *op, struct loop_file *f, uint64_t offset,
                   uint64_t len)
{
    struct uring_state *s = uring_state(op);

    if (!uring_loop(l)->has_fallocate) {
        os_finish(&uring_loop(l)->os, op, -EOPNOTSUPP);
        return;
    }
    s->discard_from = offset;
    s->discard_len = len;
    file_start(l, op, f, URING_DISCARD);
}

void uring_flush(struct loop *l, struct loop_op *op, struct loop_file *f)
{
    file_start(l, op, f, URING_FLUSH);
}

void uring_file_info(const struct loop_file *f, struct loop_file_info *out)
{
    os_file_info(f, out);
    if (!uring_loop(f->loop)->has_fallocate)
        out->can_discard = false;
}
