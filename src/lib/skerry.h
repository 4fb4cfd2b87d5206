/*
 * libskerry: direct access to the images of a Skerry cluster from your program, without a gateway
 * or NBD in between.
 *
 *     struct skerry *s;
 *     struct skerry_image *disk;
 *     if (skerry_open(NULL, 10000, &s) < 0 || skerry_image_open(s, "vm1", &disk) < 0) ...
 *     skerry_writev(disk, &data, 1, 0, on_written, NULL);
 *
 * It works with any event loop: when skerry_fd() is readable, call skerry_run(), which calls the
 * `done` callbacks of the finished operations.
 *
 * Guarantees: a write that completes with 0 is durable on every in-sync replica. If the image has
 * `--cache writeback`, that holds only after the next skerry_flush(). A read returns the newest
 * data, with verified checksums. If nodes die, operations wait and continue through other nodes,
 * without a timeout. Operations that are in flight together have no order, except for
 * skerry_flush().
 *
 * Results are 0 or more, or -errno. If a function returns an error, its operation was not started,
 * and its callback is not called. Otherwise the callback is called once, and may get these errors:
 *
 *   -ENOENT   the image or snapshot does not exist (any more)
 *   -EINVAL   the range is not inside the image
 *   -ENOSPC   the cluster is full, or the pool has reached its quota
 *   -EROFS    the image is a snapshot, or this host may only read it
 *   -EACCES   the image's access rules do not let this host open it
 *   -EIO      no replica of the data can be read
 *   -ESTALE   another client now writes to the image, or the image was fenced. A write that fails
 *             with this error may have been executed. The handle accepts no more writes: open the
 *             image again, and read before you write. If this host has lost the image to another
 *             host or to a fence, that needs `skerry image admit` first
 *
 * Threads: all functions may be called from any thread. skerry_run() calls the callbacks on the
 * thread that calls it. The library has one thread of its own, with all signals blocked; to do
 * without it, see SKERRY_CALLER_LOOP. Under heavy load it starts more (SKERRY_LOOPS in the
 * environment, 1 for none), which block all signals but those of faults. Do not use the library in
 * a child after fork().
 *
 * Memory: buffers, and arrays of iovecs, belong to the library until the callback is called.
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

struct skerry;       /* a connection to a cluster */
struct skerry_image; /* an open image or snapshot */

/* ---- The cluster ---- */

/* Connects to a cluster. `dir` is this host's node directory, which has the cluster's addresses and
 * secret; NULL means /var/lib/skerry. That node need not be running. Waits until some node of the
 * cluster replies, and returns -ETIMEDOUT if none does within `timeout_ms`. */
int skerry_open(const char *dir, int timeout_ms, struct skerry **out);

enum skerry_open_flags {
    /* The library's event loop runs inside skerry_run(), and not on a thread of its own. That saves
     * two changes of thread for each request. All functions may still be called from any thread.
     *
     * - Call skerry_run() whenever skerry_fd() is readable (level-triggered), even with no operation
     *   in flight: it also runs the library's timers, and sends the operations that were started.
     * - If you stop doing so, nothing progresses, not even cached writes. After 3 s the nodes drop
     *   the connections, and later the sessions expire. The library restores both when it runs again,
     *   and operations continue. If another client has taken the image meanwhile, writes fail with
     *   -ESTALE, and skerry_flush() reports lost cached writes.
     * - Functions that wait, such as skerry_image_open(), run the loop themselves. They call no
     *   callbacks. */
    SKERRY_CALLER_LOOP = 1
};

/* Like skerry_open(), with a set of skerry_open_flags. Unknown flags give -EINVAL. Since 0.5. */
int skerry_open_with(const char *dir, int timeout_ms, unsigned flags, struct skerry **out);

/* Returns a message for people: why skerry_open() failed on this thread, and what to do. */
const char *skerry_error(void);

/* Closes the connection, and frees its images too. Operations in flight never complete, and their
 * buffers are yours again. With write-back, writes that were not flushed may be lost. It takes at
 * most half a second. Do not call it from a callback. */
void skerry_close(struct skerry *s);

/* Returns a descriptor that is readable while skerry_run() has work. Poll it, but never read it. */
int skerry_fd(const struct skerry *s);

/* Calls the callbacks of all finished operations, and returns their number. It never waits.
 * With SKERRY_CALLER_LOOP, that number is often 0 although skerry_fd() was readable. */
int skerry_run(struct skerry *s);

/* ---- Images ---- */

/* Opens "IMAGE", or "IMAGE@SNAPSHOT", which is read-only. Waits for the cluster's leader for up to
 * 5 s, or 12 s if the image is limited to one host. Returns -EBUSY if another host has locked the
 * image, and -EACCES if this host may not open it or is locked out (see -ESTALE). */
int skerry_image_open(struct skerry *s, const char *name, struct skerry_image **out);

/* Flushes and closes the image, and returns the result of the flush. The image is closed even if
 * the flush fails. The exception is -EBUSY: operations are in flight, and nothing was done. */
int skerry_image_close(struct skerry_image *image);

/* Returns the image's current size in bytes, which may grow. If the image was opened without
 * quorum, this is the last known size, and requests beyond it wait for quorum. */
uint64_t skerry_image_size(struct skerry_image *image);

/* The most bytes in one read or write. Offsets and lengths need no alignment, but whole blocks of 4
 * KiB are fastest. A single buffer is used in place, and several are copied. */
#define SKERRY_IO_MAX (32 << 20)

int skerry_readv(struct skerry_image *image, const struct iovec *iov, int iov_count,
                 uint64_t offset, void (*done)(void *arg, int result), void *arg);

/* An image has one writer, unless it has `--writers many`. The first write makes this handle the
 * writer; see -ESTALE. */
int skerry_writev(struct skerry_image *image, const struct iovec *iov, int iov_count,
                  uint64_t offset, void (*done)(void *arg, int result), void *arg);

/* These two take ranges of any length. A discarded range may read as zeros, or as its old data. */
int skerry_discard(struct skerry_image *image, uint64_t offset, uint64_t len,
                   void (*done)(void *arg, int result), void *arg);
int skerry_write_zeroes(struct skerry_image *image, uint64_t offset, uint64_t len,
                        void (*done)(void *arg, int result), void *arg);

/* Completes when the writes that were started before it are durable. It might not wait for zeroes
 * or discards of more than a few MiB, which are durable when they complete. With write-back, -EIO
 * means that some writes are lost, because the image was fenced or another client began to
 * write. */
int skerry_flush(struct skerry_image *image, void (*done)(void *arg, int result), void *arg);

/* ---- Extents ---- */

enum skerry_extent_flags {
    SKERRY_DATA = 1,   /* the extent has data; else it reads as zeros */
    SKERRY_CHANGED = 2 /* it changed since the snapshot; else it reads as in that */
};

struct skerry_extent {
    uint64_t offset, len;
    uint32_t flags;
    uint32_t reserved;
};

/* Reports which parts of a range have data, and which have changed since the image's snapshot
 * `since` ("SNAPSHOT"; NULL: since the image was created). It reads no data. The result is the
 * number of extents in `out`. They are contiguous from `offset`, and may end before the range does:
 * call again from there. In an erasure-coded pool, a write may also mark the other blocks of its
 * stripe. */
int skerry_extents(struct skerry_image *image, uint64_t offset, uint64_t len, const char *since,
                   struct skerry_extent *out, int out_max, void (*done)(void *arg, int result),
                   void *arg);

/* ---- Snapshots ---- */

/* Takes a snapshot of several images at the same point in time. It contains all completed writes;
 * with write-back, all flushed ones. -EAGAIN means that writes could not be paused for it: try
 * again. */
int skerry_snapshot_create(struct skerry *s, const char *const *images, int images_count,
                           const char *name, void (*done)(void *arg, int result), void *arg);

/* Deletes the snapshot "IMAGE@SNAPSHOT". */
int skerry_snapshot_delete(struct skerry *s, const char *snapshot,
                           void (*done)(void *arg, int result), void *arg);

/* Lists the names of an image's snapshots, oldest first, each followed by a newline. The result is
 * the length of the whole list. If that is not less than `size`, `names` has only the first
 * names. */
int skerry_snapshot_list(struct skerry *s, const char *image, char *names, size_t size,
                         void (*done)(void *arg, int result), void *arg);

#pragma GCC visibility pop
#ifdef __cplusplus
}
#endif

#endif /* SKERRY_H */
