/*
 * SQLite over a disk that a cluster keeps. The database of a volume and its WAL are two regions of
 * file 0 of the volume's image.
 *
 * Promise: after a successful COMMIT, its changes are durable, and whoever opens the disk next
 * finds them. An error of the disk is an error of the transaction that meets it, and the end of the
 * connection: from then on everything fails until the disk is opened again. README.md has the
 * argument for what a crash leaves behind.
 *
 * layout.h says where they lie on the disk.
 *
 * Threading: all calls come from one thread at a time, and block. Memory: the WAL, which is about 4
 * MiB, or more for a large database (README.md, V18). A large transaction makes it longer, up to
 * VFS_WAL_MAX, until the next transaction after a checkpoint; then at most VFS_WAL_KEPT is left.
 */

#ifndef VOLUME_VFS_H
#define VOLUME_VFS_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

struct sqlite3;
struct vfs;

enum {
    VFS_BLOCK = 4096,
    VFS_WRITES_MAX = 1024,   /* of one call */
    VFS_WRITE_MAX = 4 << 20, /* bytes of one call */
    VFS_WAL_MAX = 256 << 20, /* SQLITE_FULL: a transaction needs more */
    VFS_WAL_KEPT = 16 << 20,
    VFS_WAL_PACKED_MAX = 96 << 20, /* then a checkpoint is due */
    VFS_WAL_LONG_S = 60,
};

struct volume_write {
    const void *buf;
    uint64_t offset;
    uint32_t len;
    bool is_zero; /* all bytes are 0, so their blocks may be freed */
};

enum {
    ZERO_BATCH_MAX = 128,
    ZERO_OBJECTS_MAX = 256, /* with data, in one piece of a range */
};

/* Bytes of a file that are to be freed. A result covers the first piece, and `len` says how long that is. */
struct zero_range {
    uint64_t tag; /* the caller's; not 0 */
    uint64_t file, offset, len;
    const void *bytes; /* for spill(): written in place of zeros, and copied before it returns */
    int result;
};

struct zero_batch {
    uint32_t count;
    struct zero_range ranges[ZERO_BATCH_MAX];
};

/* There is no space, a PG is down, or a block of which a part stays is lost. The volume can go on. */
static inline bool zero_must_wait(int result)
{
    return result == -ENOSPC || result == -EAGAIN || result == -ENODATA;
}

struct volume_disk {
    /* Whole blocks; what was never written is zeros. 0 or -errno; -ENODATA: one is lost. */
    int (*read)(void *arg, void *buf, uint64_t offset, uint32_t len);
    /* All of them, in any order, none overlaps another; 0 when all are durable. NULL: the disk is
     * read-only and never changes. What is committed, such as a schema step, stays in memory. */
    int (*write)(void *arg, const struct volume_write *writes, uint32_t count);
    /* Starts to zero ranges of other files of the volume, in the background. */
    int (*zero_start)(void *arg, struct zero_batch *batch);
    /* Returns ranges that have ended. If the one with the tag `awaited` has not, it gets a moment. */
    int (*zero_collect)(void *arg, uint64_t awaited, struct zero_batch *out);
    void *arg;
    uint32_t object_size, unit; /* as in struct client_grain */
    /* As zero_start() and then zero_collect(), for ranges that have bytes and lie within one object. */
    int (*spill)(void *arg, uint64_t awaited, struct zero_batch *batch);
};

/* Pages of the database that are read apart from the worker (fetch.h). */
struct vfs_fetch {
    uint64_t offset;
    uint64_t version; /* of the database on the disk, when they were missed */
    uint32_t len;
    const uint8_t *bytes;
};

/* For one request: a listing of 1,000 scattered objects. Each fetch repeats its work so far. */
enum { VFS_FETCHES_MAX = 64 };

/* A request that is tried without waiting for the disk, and again when what it missed was fetched. */
struct vfs_attempt {
    uint32_t count;
    struct vfs_fetch *fetched[VFS_FETCHES_MAX];
    struct vfs_fetch missed; /* by the last try, without bytes. len 0: nothing */
};

/* Recovers what is there, or makes an empty database. 0; -errno of the disk; -EBADMSG: what is
 * there is no database of ours; -EUCLEAN: a salvage has not finished. */
int vfs_open(const struct volume_disk *disk, struct vfs **out);

/* Without a last checkpoint: the next who opens it reads the WAL. */
void vfs_close(struct vfs *v);

struct sqlite3 *vfs_db(struct vfs *v);

/* Memory for cached pages. Until it is set, SQLite takes 2 MB. */
void vfs_set_cache(struct vfs *v, uint64_t bytes);

/* Until it is set to NULL, a query that would wait for the disk fails instead, unless the attempt has fetched
 * that page. SQLite then ends its transaction, which must not have written. The connection goes on. */
void vfs_set_attempt(struct vfs *v, struct vfs_attempt *attempt);

/* How often SQLite has lacked a page of the database, since vfs_open(). */
uint64_t vfs_misses(const struct vfs *v);

/* Reads from the object that vfs_open() reads first, where an OSD needs no device to answer. */
int vfs_probe(struct vfs *v);

/* The WAL is packed from its next restart on, for good. Older programs would take it for empty, so a
 * commit that makes them refuse the database comes first. */
void vfs_pack_wal(struct vfs *v);

/* From now on the WAL may grow in order to save checkpoints. Older programs would unpack all of it in memory. */
void vfs_allow_long_wal(struct vfs *v);
/* What it may take of the pool for that. Until it is set: nothing. */
void vfs_set_wal_room(struct vfs *v, uint64_t bytes);
/* These two are called outside a transaction. After the first, the next one has all of VFS_WAL_MAX.
 * The second empties a WAL that has been long for VFS_WAL_LONG_S, and returns what SQLite says. */
void vfs_checkpoint(struct vfs *v);
int vfs_age_wal(struct vfs *v, uint64_t now_ns);
/* Outside a transaction: leaves no earlier version of a page on the disk, neither in the database nor in a
 * packed WAL. Returns what SQLite says. */
int vfs_erase_old_pages(struct vfs *v);

/* Where the database is on the disk. Once a read-only disk is open, nothing else is read. */
struct vfs_range {
    uint64_t from, end;
};
struct vfs_range vfs_pages(const struct vfs *v);

/* A durable number that only rises. It is overwritten in place, so unlike a commit it allocates nothing.
 * Raise it outside a transaction. After -ENOSPC, the connection goes on. */
uint64_t vfs_watermark(const struct vfs *v);
int vfs_raise_watermark(struct vfs *v, uint64_t watermark);

/* Calls to write that are done, since vfs_open(). */
uint64_t vfs_writes(const struct vfs *v);

/* After a ROLLBACK: what the transaction had written already need not become durable. */
void vfs_forget(struct vfs *v);

/* The first error of the disk; 0: none yet. Also one that no statement told of: a checkpoint
 * after a COMMIT may fail, and the COMMIT does not. A lost page is none: it fails the
 * statements that need it. */
int vfs_error(const struct vfs *v);

#endif /* VOLUME_VFS_H */
