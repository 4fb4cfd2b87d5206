/*
 * The data of images, for commands that go through them from the beginning to the end. The command
 * runs step by step; meanwhile a client in its own process (cluster.h) works on many pieces at once.
 *
 *   image_io.c      the client, and rings of pieces
 *   image_name.c    images under a name that nobody uses until they are complete
 *   image_read.c    what an image has, in order
 *   volume_read.c   the same of a volume
 *   image_export.c  export
 *   image_import.c  import
 *   image_copy.c    copy
 *   image_copy_job.c  a copy that is left to the cluster
 *   diff.c          the form of differences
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
    bool is_woken; /* something was answered, or time has passed */
    struct meta_call leave;
    struct client_look look;
    struct image_session *sessions;  /* they last until image_io_close() */
    struct task watcher;             /* of these */
    struct meta_call call;           /* of the last image_io_command() */
    struct client_fence fence;       /* … and image_io_fence() */
    struct client_snapshot snapshot; /* … and image_io_snapshot() */
    struct image_piece *single;      /* one that was begun by itself, and has not ended; or NULL */

    /* What is said to a terminal, and in the end. */
    const char *what; /* "exported" */
    uint64_t total;   /* of the image; 0: not known */
    uint64_t moved;   /* bytes of data that were read or written */
    uint64_t noted;   /* `moved`, when a note was last due */
    uint64_t begun_ns, told_ns;
    uint32_t silent_ticks; /* of waiting for the cluster, since a request has last ended */
    bool gives_up;         /* after a long silence; else it waits without a limit */
};

/* Reaches the cluster. -1 with the problem: image_io_close() frees what there is. */
int image_io_open(struct image_io *io, const struct transfer *t, const char *what,
                  struct problem *p);
void image_io_close(struct image_io *io);

/* The map shows all that was answered anywhere before. Without a majority it waits; -1: interrupted. */
int image_io_look(struct image_io *io, struct problem *p);
/* io->call.result has the answer. Ctrl-C does not end it: it may be one that tidies up. */
int image_io_command(struct image_io *io, const struct meta_command *command, struct problem *p);
/* All that was begun in this epoch of the image is over, and the map shows io->fence.epoch_next. */
int image_io_fence(struct image_io *io, uint64_t image, uint32_t epoch, struct problem *p);
/* Waits until no write from before the image's current epoch is in flight. */
int image_io_drain(struct image_io *io, const struct map_image *i, struct problem *p);
/* Takes a snapshot of these images (one a line) at one moment. */
int image_io_snapshot(struct image_io *io, const char *name, const char *images, struct problem *p);
/* -1: interrupted. */
int image_io_rest(struct image_io *io, uint64_t ms, struct problem *p);

/* The image, or IMAGE@SNAPSHOT: also one that was just made. */
int image_io_find(struct image_io *io, const char *name, struct client_handle **out,
                  struct problem *p);
/* Opens a session for the handle, unless it has one: the image counts as in use. The handle must not be closed. */
int image_io_use(struct image_io *io, struct client_handle *h, struct problem *p);
/* It has grown to this size. */
int image_io_await_size(struct image_io *io, const struct client_handle *h, uint64_t size,
                        struct problem *p);
/* Nobody else writes to it from now on. */
int image_io_take_pen(struct image_io *io, struct client_handle *h, struct problem *p);
/* The same, but refused if somebody writes to it. */
int image_io_take_alone(struct image_io *io, struct client_handle *h, struct problem *p);
/* After that. False: by the map, somebody else may have written since. */
bool image_io_is_alone(const struct image_io *io, const struct client_handle *h);

/* Carries out one operation. If it is interrupted, op.buf is NULL: it was the last one. */
int image_io_do(struct image_io *io, struct client_op *op, struct problem *p);
/* Somebody pressed Ctrl-C. */
int image_io_interrupted(struct problem *p);
/* Until a pipe can be read or written (POLLIN, POLLOUT). That may take long, and a client that is
 * silent meanwhile would be taken for dead. `io` is NULL without a client. -1: interrupted. */
int image_io_await_file(struct image_io *io, int file, short events, struct problem *p);

/* Is it time to tell the state how far a copy is? A run that dies then loses little, and the state hears little. */
bool image_io_note_is_due(struct image_io *io);
/* So much of the image is done: a terminal shows it. */
void image_io_progress(struct image_io *io, uint64_t done);
/* … and the last line. */
void image_io_progress_end(struct image_io *io);

/* ---- Rings of pieces ---- */

struct image_piece {
    struct client_op op;
    struct image_io *io;
    bool is_busy; /* the client has it */
    bool is_used; /* … or it is not retired yet */
    uint8_t *buf; /* IMAGE_PIECE bytes */
};

/* Pieces are begun and retired in the same order. */
struct image_ring {
    struct image_io *io;
    struct client_handle *handle;
    uint64_t file;  /* of the pieces that are begun next, as in a client_op */
    uint32_t since; /* likewise */
    /* Optional, for only_changed: what has changed is rounded outwards to multiples of this. */
    uint32_t grain;
    uint64_t grain_file, grain_end; /* how far that has come; zero them for each pass */
    /* Optional: what to do with one that has been carried out. */
    int (*retire)(void *arg, struct image_piece *piece, struct problem *p);
    void *arg;

    struct image_piece pieces[IMAGE_PIECES];
    uint32_t next;
    uint64_t pool_losses; /* when it was opened (meta/loss.h) */
};

void image_ring_open(struct image_ring *r, struct image_io *io, struct client_handle *h);
void image_ring_close(struct image_ring *r); /* after image_io_close() */

/* The next piece, whose buffer may be filled; NULL with the problem: an earlier one went wrong. */
struct image_piece *image_ring_take(struct image_ring *r, struct problem *p);
/* Read, write or zero. kind 0: only retire it in its turn. */
void image_ring_start(struct image_ring *r, struct image_piece *piece, enum client_op_kind kind,
                      uint64_t offset, uint64_t len);
/* All of them are retired. */
int image_ring_drain(struct image_ring *r, struct problem *p);
/* After a failure: forgets its pieces, so that it and its handle can be used or closed. -1: interrupted. */
int image_ring_abandon(struct image_ring *r, struct problem *p);
/* -1: its pool has lost data since it was opened, perhaps some that it has written. */
int image_ring_check_no_loss(struct image_ring *r, struct problem *p);

/*
 * Retires a piece for each part of the image: READ with its data, or of kind 0 where it has none.
 * only_changed: since that snapshot, or, if it is 0, since there was nothing.
 */
int image_read(struct image_ring *r, bool only_changed, uint32_t since, struct problem *p);
/* The same from this byte on. */
int image_read_from(struct image_ring *r, uint64_t offset, bool only_changed, uint32_t since,
                    struct problem *p);
/* The same of a range of the ring's file. The last pieces are not retired yet. */
int image_read_range(struct image_ring *r, uint64_t offset, uint64_t end, bool only_changed,
                     uint32_t since, struct problem *p);
/* Writes what such a piece has to the same place of another image. is_empty: nothing is there that
 * zeros would have to replace (image_copy.c). */
int image_copy_piece(struct image_ring *to, const struct image_piece *piece, bool is_empty,
                     struct problem *p);

/* Always -1. */
int image_copy_cannot_shrink(struct problem *p);

/* Was anything written since that snapshot? */
int image_has_changed(struct image_io *io, struct client_handle *h, uint32_t since, bool *out,
                      struct problem *p);

/* Reads a whole snapshot of the image to compute its digest. Opens `r`, which the caller closes. */
int image_digest_snapshot(struct image_ring *r, struct image_io *io,
                          const struct client_handle *image, uint32_t snapshot, struct digest *out,
                          struct problem *p);

/* ---- Zeros ---- */

/* The length of the run at the beginning of `data` that is all zeros, or has none that are worth
 * leaving out. len > 0. */
size_t image_run(const uint8_t *data, size_t len, bool *is_zero);

/* ---- Images that are being made (image_name.c) ---- */

struct image_new {
    char name[META_NAME_MAX];    /* that it will have */
    char unready[META_NAME_MAX]; /* … and until then */
    char id[24];                 /* empty: any of that name is meant */
};

/* -1: the cluster makes a copy of this name. */
int image_new_check_no_job(const struct image_io *io, const char *name, struct problem *p);
/* Makes an image that has another name for now, so that nobody uses it before it is complete. */
int image_new_create(struct image_new *n, const struct image_io *io, const char *name,
                     uint64_t size, struct problem *p);
/* The same with the names that `n` has. */
int image_new_create_named(struct image_new *n, const struct transfer *t, uint64_t size,
                           struct problem *p);
/* With its pen: so `pool convert` sees that it is in use. */
int image_new_open(const struct image_new *n, struct image_io *io, struct client_handle **out,
                   struct problem *p);
/* -1: its name is another image's by now. */
int image_new_check(const struct image_new *n, const struct transfer *t, struct problem *p);
int image_new_rename(const struct transfer *t, const char *name, const char *to, struct problem *p);
int image_new_grow(const struct transfer *t, const char *name, uint64_t size, struct problem *p);
int image_new_snapshot(const struct transfer *t, const char *image, const char *name,
                       struct problem *p);
/* It is complete, and stays whatever this returns: moving it may have taken hours. */
int image_new_finish(const struct image_new *n, const struct transfer *t, struct problem *p);
/* It will never be. False: even that went wrong, and the problem says so, too. */
bool image_new_drop(const struct image_new *n, const struct transfer *t, struct problem *p);

#endif /* TRANSFER_IMAGE_IO_H */
