/*
 * libskerry: images of a Skerry cluster, from a program of yours, without a node or NBD between.
 *
 *     struct skerry *s;
 *     struct skerry_image *disk;
 *     if (skerry_open(NULL, 10000, &s) < 0 || skerry_image_open(s, "vm1", &disk) < 0) ...
 *     skerry_writev(disk, &data, 1, 0, on_written, NULL);
 *
 * Any event loop will do: when skerry_fd() can be read, call skerry_run(), which calls the done
 * functions of what is finished.
 *
 * Promise: a write that ends with 0 is durable on every in-sync copy; if the image has `--cache
 * writeback`, after the next skerry_flush(). A read returns the newest
 * data, and its checksums were checked. If nodes die, operations wait and go on through others, for
 * as long as it takes; there is no timeout. Operations that are in flight together have no order,
 * but for skerry_flush().
 *
 * Results are 0 or more, or -errno. An operation whose function returned an error was not begun,
 * and its done function is not called. Otherwise it is called once, and may say:
 *
 *   -ENOENT   there is no such image or snapshot (any more)
 *   -EINVAL   the range is not inside the image
 *   -ENOSPC   the cluster is full, or the pool's quota reached
 *   -EROFS    it is a snapshot, or this host may only read the image
 *   -EACCES   the image has rules, which do not let this host open it
 *   -EIO      no copy of the data can be read
 *   -ESTALE   another client writes to the image now, or it was fenced. A write that ends so may
 *             have been carried out. The image writes no more: open it again, and read before you
 *             write
 *
 * Threads: all functions may be called from any thread. skerry_run() calls done functions on the
 * thread that calls it. The library has one thread of its own, with all signals blocked. Do not use
 * it in a child after fork().
 *
 * Memory: buffers, and arrays of iovecs, belong to the library until the done function is called.
 */

#ifndef SKERRY_H
#define SKERRY_H

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#ifdef __cplusplus
extern "C" {
#endif
#pragma GCC visibility push(default)

struct skerry;       /* a way to a cluster */
struct skerry_image; /* or a snapshot */

/* ---- The cluster ---- */

/*
 * `dir`: the node directory of this host, which has the cluster's addresses and secret; NULL:
 * /var/lib/skerry. The node need not run. Waits until a node of the cluster answers: -ETIMEDOUT if
 * none does in `timeout_ms`.
 */
int skerry_open(const char *dir, int timeout_ms, struct skerry **out);

/* Why skerry_open() has failed on this thread, and what to do: a text for people. */
const char *skerry_error(void);

/* What is in flight never comes back, and its buffers are yours again; what was written back and not
 * flushed may be lost. Frees images, too. Takes half a
 * second at most. Not from a done function. */
void skerry_close(struct skerry *s);

/* Can be read while there is something for skerry_run(). Only poll it. */
int skerry_fd(const struct skerry *s);

/* Call the done functions of all that is finished. How many there were; never waits. */
int skerry_run(struct skerry *s);

/* ---- Images ---- */

/* "IMAGE", or "IMAGE@SNAPSHOT", which can only be read. Waits for the cluster's leader, for up to
 * 5 s, and 12 s if the image is for one host. -EBUSY: another host has the image to itself. */
int skerry_image_open(struct skerry *s, const char *name, struct skerry_image **out);

/* Flushes first, and says how that ended; the image is closed in any case. But -EBUSY: operations are in
 * flight, and nothing was done. */
int skerry_image_close(struct skerry_image *image);

/* In bytes, now: it may grow. If the image was opened without quorum, this is the last size known, and
 * requests beyond it wait for quorum. */
uint64_t skerry_image_size(struct skerry_image *image);

/* Any bytes; whole blocks of 4 KiB are fastest. One buffer is used where it is, several are copied.
 * Together at most SKERRY_IO_MAX. */
#define SKERRY_IO_MAX (32 << 20)

int skerry_readv(struct skerry_image *image, const struct iovec *iov, int iov_count,
                 uint64_t offset, void (*done)(void *arg, int result), void *arg);

/* An image has one writer, unless it was made for many. The first write makes this handle the
 * writer; see -ESTALE. */
int skerry_writev(struct skerry_image *image, const struct iovec *iov, int iov_count,
                  uint64_t offset, void (*done)(void *arg, int result), void *arg);

/* Of any length. What was discarded may be read as zeros, or as it was. */
int skerry_discard(struct skerry_image *image, uint64_t offset, uint64_t len,
                   void (*done)(void *arg, int result), void *arg);
int skerry_write_zeroes(struct skerry_image *image, uint64_t offset, uint64_t len,
                        void (*done)(void *arg, int result), void *arg);

/* Ends when the writes that were begun before it are durable. It may not wait for zeroes or discards of more
 * than a few MiB: these are durable when they end. -EIO: with write-back, some writes are lost, as the image
 * was fenced or another client has begun to write. */
int skerry_flush(struct skerry_image *image, void (*done)(void *arg, int result), void *arg);

/* ---- What is there ---- */

enum skerry_extent_flags {
    SKERRY_DATA = 1,   /* else it reads as zeros */
    SKERRY_CHANGED = 2 /* since the snapshot; else it reads as there */
};

struct skerry_extent {
    uint64_t offset, len;
    uint32_t flags;
    uint32_t reserved;
};

/*
 * Which parts of a range have data, and have changed since a snapshot of the image ("SNAPSHOT";
 * NULL: since it was made)? No data is read. The result is how many of `out` were filled. They
 * follow each other from `offset` on, and may end before the range does: ask again from there.
 * In a pool with a code, the other blocks of a row that was written to may be named, too.
 */
int skerry_extents(struct skerry_image *image, uint64_t offset, uint64_t len, const char *since,
                   struct skerry_extent *out, int out_max, void (*done)(void *arg, int result),
                   void *arg);

/* ---- Snapshots ---- */

/* Of several images at one moment. All writes that have ended are in it; with write-back, those that were flushed. -EAGAIN: writes could not
 * be held up for it; try again. */
int skerry_snapshot_create(struct skerry *s, const char *const *images, int images_count,
                           const char *name, void (*done)(void *arg, int result), void *arg);

/* "IMAGE@SNAPSHOT". */
int skerry_snapshot_delete(struct skerry *s, const char *snapshot,
                           void (*done)(void *arg, int result), void *arg);

/* The names of an image's snapshots, oldest first, each with a newline behind it. The result is the
 * length of all; if that is not less than `size`, `names` has only the first of them. */
int skerry_snapshot_list(struct skerry *s, const char *image, char *names, size_t size,
                         void (*done)(void *arg, int result), void *arg);

#pragma GCC visibility pop
#ifdef __cplusplus
}
#endif

#endif /* SKERRY_H */
