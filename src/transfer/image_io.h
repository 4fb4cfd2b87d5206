/*
 * Image I/O for commands that go through an image from start to end. The command is blocking code.
 * Whenever it waits, it runs the event loop of a client in its own process (host/cluster.h). That
 * client works on a *ring* of *pieces*: up to 16 requests in flight, each with a buffer of 1 MiB.
 *
 * Unless its comment says otherwise, a function that takes a struct problem returns 0, or -1 with
 * the error in it.
 *
 *   image_io.c        the client, steps for many images, and rings of pieces
 *   image_name.c      new images, which have a temporary name until they are complete
 *   image_read.c      reads an image's data and holes in order
 *   image_source.c    reads a live image as of one point in time
 *   volume_read.c     reads the files of a volume in order
 *   image_export.c    export
 *   image_import.c    import
 *   image_copy.c      copy
 *   image_copy_job.c  background copy, which the cluster runs
 *   diff.c            the format of diffs
 */

#ifndef TRANSFER_IMAGE_IO_H
#define TRANSFER_IMAGE_IO_H

#include "client/session.h"
#include "host/cluster.h"
#include "transfer/manifest.h"
#include "transfer/transfer.h"

enum { IMAGE_PIECE = 1 << 20, IMAGE_PIECES = 16, IMAGE_BLOCK = 4096 };

struct image_io {
    const struct transfer *transfer;
    struct loop *loop;
    struct cluster_way way;
    struct loop_timer timer;
    bool is_woken;        /* a reply has arrived, or the timer has fired */
    uint64_t loop_ran_ns; /* when image_io_await_file() last ran the event loop */
    struct meta_call leave;
    struct client_look look;
    struct image_session *sessions;  /* the sessions last until image_io_close() */
    struct task watcher;             /* woken when one of the sessions changes */
    struct meta_call call;           /* the request of the last image_io_command() */
    struct client_fence fence;       /* the request of the last image_io_fence() */
    struct client_snapshot snapshot; /* the request of the last image_io_snapshot() */
    struct image_piece *single;      /* an abandoned request of image_io_do(); or NULL */
    uint32_t steps_awaited;          /* by image_io_together() */
    struct image_flight *abandoned;  /* steps that it has stopped waiting for */

    /* The figures for the progress line and the final result. */
    const char *what; /* the progress line's verb, such as "exported" */
    uint64_t total;   /* the image's size; 0: unknown */
    uint64_t moved;   /* bytes of data that were read or written */
    uint64_t noted;   /* `moved` when image_io_note_is_due() last returned true */
    uint64_t begun_ns, printed_ns;
    uint64_t replies;      /* from the cluster, of any kind */
    uint32_t silent_ticks; /* ticks spent waiting since the cluster's last reply */
    bool gives_up;         /* fail after 30 s without a reply, instead of waiting forever */
};

/* Connects to the cluster, and waits for its first map. Call image_io_close() even if this
 * fails. */
int image_io_open(struct image_io *io, const struct transfer *t, const char *what,
                  struct problem *p);
void image_io_close(struct image_io *io);

/* Refreshes the client's map, so that it shows every change that was acknowledged before this call.
 * Waits while the cluster has no quorum. Fails on an interrupt, if this host was removed, or as
 * `gives_up` says. */
int image_io_look(struct image_io *io, struct problem *p);
/* Waits for a map that has this revision, such as a command's. Unlike a look, that normally adds
 * nothing to Raft's log. It fails as image_io_look() does. */
int image_io_await_revision(struct image_io *io, uint64_t revision, struct problem *p);
/* Submits a command to the cluster state, and leaves its result in io->call.result. Ctrl-C does not
 * end the wait, because the command may be part of a cleanup. */
int image_io_command(struct image_io *io, const struct meta_command *command, struct problem *p);
/* Ends this epoch of the image. On success, no request of that epoch is in flight any more, and the
 * map shows the new epoch, io->fence.epoch_next. */
int image_io_fence(struct image_io *io, uint64_t image, uint32_t epoch, struct problem *p);
/* Waits until no write from before the image's current epoch is in flight. */
int image_io_drain(struct image_io *io, const struct map_image *i, struct problem *p);
/* Takes a snapshot of `images` (one name a line), all at the same point in time. */
int image_io_snapshot(struct image_io *io, const char *name, const char *images, struct problem *p);
/* Runs the event loop for up to `ms`. Fails only on an interrupt. */
int image_io_rest(struct image_io *io, uint64_t ms, struct problem *p);

/* Opens IMAGE or IMAGE@SNAPSHOT by a refreshed map, so that a newly created one is found too. */
int image_io_find(struct image_io *io, const char *name, struct client_handle **out,
                  struct problem *p);
/* Opens a session for the handle, unless it has one, so that the image counts as in use. The caller
 * must not close the handle afterwards. */
int image_io_use(struct image_io *io, struct client_handle *h, struct problem *p);
/* Refreshes the map after a resize, and fails unless the image now has at least `size` bytes. */
int image_io_await_size(struct image_io *io, const struct client_handle *h, uint64_t size,
                        struct problem *p);
/* Takes the image's write lease, which fences its previous writer. */
int image_io_take_lease(struct image_io *io, struct client_handle *h, struct problem *p);
/* Takes the write lease too, but fails if another session writes to the image. */
int image_io_take_alone(struct image_io *io, struct client_handle *h, struct problem *p);
/* After image_io_take_alone(), returns false if the map shows that another client may have written
 * to the image since. */
bool image_io_is_alone(const struct image_io *io, const struct client_handle *h);

/* Runs one operation, and waits for it. If the wait is interrupted or times out, `io` takes over
 * the buffer and op->buf becomes NULL. The caller must then call image_ring_abandon() before any
 * further operation. */
int image_io_do(struct image_io *io, struct client_op *op, struct problem *p);
/* Returns -1 with the problem if the process was interrupted, as by Ctrl-C, and 0 otherwise. */
int image_io_interrupted(struct problem *p);
/* Waits until a file or pipe can be read or written (POLLIN, POLLOUT). It runs the event loop
 * meanwhile, because the cluster would consider a silent client dead. `io` is NULL if there is no
 * client. Fails only on an interrupt. */
int image_io_await_file(struct image_io *io, int file, short events, struct problem *p);

/* Returns true when a transfer should save its progress in the cluster state: often enough that a
 * crash loses little work, and seldom enough to keep the commands few. */
bool image_io_note_is_due(struct image_io *io);
/* Updates the progress line on a terminal: `done` bytes of the image are finished. */
void image_io_progress(struct image_io *io, uint64_t done);
/* Prints the final progress line. */
void image_io_progress_end(struct image_io *io);

/* ---- One step for many images ---- */

enum { IMAGE_STEPS_MAX = 64 }; /* so many images make a batch of a job */

enum image_step_kind {
    IMAGE_STEP_NONE, /* nothing is sent, and the result stays as it is */
    IMAGE_STEP_COMMAND,
    IMAGE_STEP_FENCE,
    IMAGE_STEP_DRAIN, /* as a fence, but `epoch` has ended already */
    IMAGE_STEP_SNAPSHOT,
};

/* The arguments are those of image_io_command(), image_io_fence() and image_io_snapshot(). */
struct image_step {
    enum image_step_kind kind;
    struct meta_command command;
    uint64_t image;
    uint32_t epoch;
    const char *name, *images;
    struct meta_result result; /* a fence's `id` is the epoch that follows */
};

/*
 * Starts all steps at once, so that their commands share entries of Raft's log, and waits for all.
 * They take effect in any order, and each has its own result. Ctrl-C ends only the wait for fences.
 */
void image_io_together(struct image_io *io, struct image_step *steps, uint32_t count);
/* The same, and then waits for a map that shows those that have succeeded. */
int image_io_together_shown(struct image_io *io, struct image_step *steps, uint32_t count,
                            struct problem *p);
/* Returns 0 if the step has succeeded. */
int image_step_check(const struct image_step *s, struct problem *p);

/* ---- Rings of pieces ---- */

struct image_piece {
    struct client_op op;
    struct image_io *io;
    bool is_busy; /* the request is in flight */
    bool is_used; /* the piece was started, and is not retired yet */
    uint8_t *buf; /* IMAGE_PIECE bytes */
};

/* A window of requests to one image. To *retire* a piece is to wait for its request and pass it to
 * the callback. Pieces are retired in the order in which they were started. */
struct image_ring {
    struct image_io *io;
    struct client_handle *handle;
    uint64_t file;  /* client_op.file of the pieces that are started next */
    uint32_t since; /* client_op.since of those pieces */
    /* Optional, with only_changed: changed ranges are rounded outwards to multiples of this
     * size. */
    uint32_t grain;
    /* Where the last rounded range ended; zero both before each pass. */
    uint64_t grain_file, grain_end;
    /* Optional: called for each piece that has completed successfully. */
    int (*retire)(void *arg, struct image_piece *piece, struct problem *p);
    bool retires_lost; /* `retire` also gets the reads that have failed with -ENODATA */
    void *arg;

    struct image_piece pieces[IMAGE_PIECES];
    uint32_t next;
    /* The pool's count of data losses when the ring was opened (meta/loss.h). */
    uint64_t pool_losses;
};

void image_ring_open(struct image_ring *r, struct image_io *io, struct client_handle *h);
void image_ring_close(struct image_ring *r); /* call it after image_io_close() */

/* Retires the oldest piece, and returns it for reuse: the caller may fill its buffer. Returns NULL
 * with the problem if its previous request or the callback failed. */
struct image_piece *image_ring_take(struct image_ring *r, struct problem *p);
/* Starts a read, a write or a zeroing. With kind 0, nothing is sent, and the piece is only retired
 * in its turn. */
void image_ring_start(struct image_ring *r, struct image_piece *piece, enum client_op_kind kind,
                      uint64_t offset, uint64_t len);
/* Retires all pieces. */
int image_ring_drain(struct image_ring *r, struct problem *p);
/* After a failure, cancels the ring's requests and waits for them, so that the ring and its handle
 * can be reused or closed. Fails only on an interrupt. */
int image_ring_abandon(struct image_ring *r, struct problem *p);
/* Fails if the image's pool has lost data since the ring was opened: the ring's writes may be among
 * that data. */
int image_ring_check_no_loss(struct image_ring *r, struct problem *p);

/* Reads the ring's image in order, and retires a piece for each extent: CLIENT_READ with its data,
 * or kind 0 for a hole. With `only_changed`, it skips extents that are unchanged since the snapshot
 * `since`, where 0 stands for an empty image. */
int image_read(struct image_ring *r, bool only_changed, uint32_t since, struct problem *p);
/* Like image_read(), but starts at `offset`. */
int image_read_from(struct image_ring *r, uint64_t offset, bool only_changed, uint32_t since,
                    struct problem *p);
/* Like image_read(), but for a range of the ring's current file. It does not retire the last
 * pieces. */
int image_read_range(struct image_ring *r, uint64_t offset, uint64_t end, bool only_changed,
                     uint32_t since, struct problem *p);
/* Writes a piece from image_read() to the same offset of another image. `is_empty` says that the
 * destination has no data there, so zeros need not be written (image_copy.c). */
int image_copy_piece(struct image_ring *to, const struct image_piece *piece, bool is_empty,
                     struct problem *p);

/* Sets the problem that the source shrank between two snapshots, and returns -1. */
int image_copy_cannot_shrink(struct problem *p);

/* Sets *out to whether the image was written to since the snapshot `since`; with 0, whether it has
 * any data. */
int image_has_changed(struct image_io *io, struct client_handle *h, uint32_t since, bool *out,
                      struct problem *p);

/* Reads a whole snapshot of the image to compute its digest. Opens `r`, which the caller closes. */
int image_digest_snapshot(struct image_ring *r, struct image_io *io,
                          const struct client_handle *image, uint32_t snapshot, struct digest *out,
                          struct problem *p);

/* ---- Zeros ---- */

/* Returns the length of the first run in `data`, where len > 0. A run is either all zeros
 * (*is_zero), or data without a stretch of zeros that is worth skipping. */
size_t image_run(const uint8_t *data, size_t len, bool *is_zero);

/* ---- New images, under a temporary name (image_name.c) ---- */

struct image_new {
    char name[META_NAME_MAX];      /* the image's final name */
    char temp_name[META_NAME_MAX]; /* its name until it is complete */
    char id[24];                   /* its ID; empty: any image with the temporary name matches */
    uint64_t source;               /* the image whose access it inherits; 0: none */
    bool has_many_writers;         /* once it is complete */
};

/* Before the image is created or finished: it is to be no more open than `source`. */
void image_new_set_source(struct image_new *n, const struct map *m, uint64_t source);
/* Fails if a background copy is creating an image of this name. */
int image_new_check_no_job(const struct image_io *io, const char *name, struct problem *p);
/* Creates the image as NAME.unready, so that nobody uses it before it is complete. */
int image_new_create(struct image_new *n, const struct image_io *io, const char *name,
                     uint64_t size, struct problem *p);
/* Creates the image too, but with the two names that the caller has set in `n`. */
int image_new_create_named(struct image_new *n, const struct transfer *t, uint64_t size,
                           struct problem *p);
/* Opens the new image and takes its write lease, so that `pool convert` sees that it is in use. */
int image_new_open(const struct image_new *n, struct image_io *io, struct client_handle **out,
                   struct problem *p);
/* Fails if the temporary name now belongs to another image. */
int image_new_check(const struct image_new *n, const struct transfer *t, struct problem *p);
int image_new_rename(const struct transfer *t, const char *name, const char *to, struct problem *p);
int image_new_grow(const struct transfer *t, const char *name, uint64_t size, struct problem *p);
int image_new_snapshot(const struct transfer *t, const char *image, const char *name,
                       struct problem *p);
/* Records the origin of the handle's snapshot `name`, by the current map (meta/lineage.h). It does
 * nothing in a cluster that cannot store that yet. */
int image_new_inherit(struct image_io *io, const struct client_handle *h, const char *name,
                      uint64_t lineage, bool has_known_origin, struct problem *p);
/* Gives the complete image its final name. The image is kept even if this fails, since filling it
 * may have taken hours. */
int image_new_finish(const struct image_new *n, const struct transfer *t, struct problem *p);
/* Deletes the partial image and its snapshots. Returns false if the image remains, and then adds
 * that to the problem. */
bool image_new_drop(const struct image_new *n, const struct transfer *t, struct problem *p);

#endif /* TRANSFER_IMAGE_IO_H */
