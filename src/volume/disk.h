/*
 * The disk of a volume's database (vfs.h), kept by the cluster. What the worker asks for is done by
 * the client of the loop, with all parts of a call in flight together.
 */

#ifndef VOLUME_DISK_H
#define VOLUME_DISK_H

#include "client/client.h"
#include "io/worker.h"
#include "volume/frozen.h"
#include "volume/vfs.h"
#include "volume/zeroer.h"

struct cluster_op {
    struct client_op op; /* first */
    struct cluster_disk *disk;
    /* While it first reads what it will overwrite: into where, and what it really is. */
    uint8_t *old;
    void *buf;
    enum client_op_kind kind;
};

struct cluster_disk {
    struct volume_disk disk; /* for db_open() */
    struct worker *worker;   /* NULL: it is gone, and so is the disk */
    struct loop *loop;
    struct client *client;
    struct client_handle *image; /* in its epoch all is done */
    /* When a write was last refused, to take of the room that is kept back; 0: never. */
    uint64_t full_ns;
    uint64_t misses_total; /* pages of the database that were read; the loop's */
    /* NULL, or the view that this disk keeps if it can be written, and shows if not. The loop's. */
    struct frozen *frozen;
    struct zeroer *zeroer, *spiller; /* set by the caller, unless the disk is read-only */
    /* Private. */
    struct zero_call zero_call;
    struct worker_ask ask;
    uint32_t count, left;
    int result;
    struct cluster_op ops[VFS_WRITES_MAX];
};

void cluster_disk_init(struct cluster_disk *d, struct worker *worker, struct loop *loop,
                       struct client *client, struct client_handle *image);

/* Releases `frozen`, if there is one. Nothing is in flight, or the loop is dead. */
void cluster_disk_thaw(struct cluster_disk *d);

#endif /* VOLUME_DISK_H */
