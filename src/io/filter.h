/*
 * A filter stacked on a file, on any back end. The result is a file like any other for io/loop.h. Its reads and
 * writes go to the filter, and all other calls go to the raw file.
 */

#ifndef IO_FILTER_H
#define IO_FILTER_H

#include "io/loop.h"

struct loop_transfer {
    const struct iovec *iov;
    uint64_t offset;
    int iov_count;
    bool is_write, is_durable;
};

/* A filter keeps the promises of a back end. Like one, it may use an op's `link` and priv[0..7]. */
struct loop_filter {
    void (*start)(struct loop_filter *f, struct loop_op *op, struct loop_transfer t);
    int64_t (*read_now)(struct loop_filter *f, void *buf, size_t len, uint64_t offset);
    int64_t (*write_now)(struct loop_filter *f, const void *buf, size_t len, uint64_t offset);
    void (*close)(struct loop_filter *f); /* also on a dead loop */
    int (*gate)(void *arg);               /* may be NULL */
    void *gate_arg;
    struct loop *loop; /* the file's, which may change while it is idle (io/aside.h) */
};

/* The result owns both, and must be closed even if the loop is dead. */
struct loop_file *loop_file_stack(struct loop_file *raw, struct loop_filter *filter);
/* Closes only the filter, if there is one, and returns the raw file. */
struct loop_file *loop_file_unstack(struct loop_file *f);
/* `f` itself, if it has no filter. */
struct loop_file *loop_file_raw(struct loop_file *f);

/* A filter may queue a write until its owner has lost the right to write. So it asks `gate` before it passes one on.
 * 0: go ahead; -EAGAIN: ask again later; any other error fails the write. Without a filter, this does nothing. */
void loop_file_gate_writes(struct loop_file *f, int (*gate)(void *arg), void *arg);

/* The general form of loop_readv() and the writes. */
void loop_transfer_start(struct loop *l, struct loop_op *op, struct loop_file *f,
                         const struct loop_transfer *t);

#endif /* IO_FILTER_H */
