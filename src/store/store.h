/*
 * Versioned objects on one device (DESIGN.md section 8; README.md has the argument why it
 * survives crashes, and format.h the layouts).
 *
 * Promises
 *   - A write whose done() said 0 survives any crash; so do all earlier writes to the same object.
 *   - Writes to one object take effect, and are answered, in the order of their submission. After a
 *     crash, each object is as some submitted write left it: the last answered one or a later one.
 *     It is never a mixture, and never garbage.
 *   - Reading a block that does not match its checksum gives -EBADMSG, never wrong data.
 *   - -ENOSPC comes before anything has changed; if the write had to wait, what it showed is taken back.
 *     -EIO on a write or flush makes the store fail for
 *     good (`failed`): every op then ends with -EIO. So does a device that gives nothing back, as
 *     one that was pulled out: `failed` then says -ENODEV.
 *
 * The index changes when a write is *submitted*: look-ups and listings show it at once, answered or
 * not. A write that has to wait (more than STORE_WRITES_MAX in flight, no free slot yet, or no
 * space in the ring yet) shows its version and whether it deletes; its blocks show once its turn
 * has come. A PREPARE, COMMIT or ROLLBACK that waits shows nothing but its dedup record. A read sees submitted writes only when their data is on the device; the OSD does not
 * read a range with a write in flight (R7).
 *
 * The store keeps only part of its index in memory. An object must be pinned (store_pin()) when
 * it is looked up, and when a read or write of it starts. The operation then keeps what it needs.
 *
 * Threading: one loop. Memory: ops and what they point to belong to the caller until done().
 * Nothing allocates on the I/O path, except for the growth of the index.
 */

#ifndef STORE_STORE_H
#define STORE_STORE_H

#include <string.h>

#include "base/hash.h"
#include "base/layer.h"
#include "io/loop.h"
#include "store/crypt/key_slots.h"

struct store;

enum {
    STORE_BLOCK = 4096,
    STORE_OBJECT_MAX = 1 << 20,
    STORE_BLOCKS_MAX = STORE_OBJECT_MAX / STORE_BLOCK, /* 256 */
    STORE_SHARD_MAX = 31,
    STORE_WRITES_MAX = 1024, /* in flight; more wait inside, in order */
};

struct store_id {
    uint64_t image;
    uint64_t object;
};

/* ---- Format and open ---- */

enum {
    STORE_SIZE_MIN = 64 << 20,
    STORE_LOG_BLOCKS_MIN = 256,  /* below, it would not hold a long record, copies and reserve */
    STORE_LOGDEV_BLOCKS = 32768, /* of a log device; as much memory is taken */
    STORE_LOGDEV_PATH_MAX = 256,
};

/* In place of a path: the log device is a part of the disk itself. */
#define STORE_LOGDEV_SELF "self"

static inline bool store_logdev_is_self(const char *path)
{
    return strcmp(path, STORE_LOGDEV_SELF) == 0;
}

struct store_format {
    uint8_t cluster[16];
    uint8_t uuid[16];     /* of this store */
    uint32_t osd;         /* its id in the cluster */
    uint64_t size;        /* of the file or device; at least STORE_SIZE_MIN */
    uint32_t object_size; /* the largest object to expect; sizes the ring with `size` */
    /* Of the log ring's area; 0: what fits the size. More lets more objects be smaller
     * than `object_size`; STORE_LOG_BLOCKS_MIN to a quarter. */
    uint64_t ring_blocks;
    uint32_t boots;                     /* only of store_probe(): how often it was started */
    uint32_t claimant;                  /* likewise: the node that claimed it last; 0: none */
    char logdev[STORE_LOGDEV_PATH_MAX]; /* where its log device is; empty: it has none */
    uint64_t logdev_nonce;
    uint64_t self_blocks; /* that the disk keeps for a log device of its own; 0: none */
    bool is_legacy; /* only of store_probe(): a start would raise its format (legacy/legacy.h) */
    struct key_slots slots;     /* unused unless it is encrypted */
    const struct disk_key *key; /* of the slots; store_probe() leaves it NULL */
};

/* Blocks. Writes the superblocks and an empty ring, and an empty log device into `self_blocks`; creates the file, or grows it to `size`.
 * -EEXIST: there already is a Skerry store, and !force; -EINVAL: size, object_size, ring_blocks or self_blocks
 * is out of range; -EAGAIN: somebody has it open; otherwise an error of the device. */
int store_format(struct loop *loop, const char *path, const struct store_format *f, bool force);

/* The same with a file that is open already. */
int store_format_file(struct loop *loop, struct loop_file *file, const struct store_format *f,
                      bool force);

/* Blocks. Finds out what a file holds without opening the store. -EINVAL: no Skerry store;
 * -ENOTSUP: a newer version created it. */
int store_probe(struct loop_file *file, struct store_format *out);

/* To take a disk over from another node (claim.h): claim it, wait this long, confirm, and open it.
 * Both calls block, and need LOOP_FILE_DIRECT. -EBUSY: another node has overwritten the claim. */
enum { STORE_CLAIM_WAIT_MS = 7000 };
int store_claim(struct loop_file *file, uint32_t node);
int store_confirm_claim(struct loop_file *file, uint32_t node);

/* Blocks. Makes an empty log device (logdev.h) of `blocks`, and names it in `f`, for a store that is formatted
 * then, or gets it by store_attach_logdev(). For STORE_LOGDEV_SELF, `logdev` is the disk and `blocks` its self_blocks. */
int store_format_logdev(struct loop *loop, struct loop_file *logdev, const char *path,
                        uint32_t blocks, struct store_format *f);
/* A log device comes to a store that has none, or leaves it from `path`. Both block, and a crash leaves the
 * store whole, with it or without. */
int store_attach_logdev(struct loop_file *file, const struct store_format *f);
/* It is at `path` now. */
int store_rename_logdev(struct loop *loop, struct loop_file *file, const struct disk_key *key,
                        const char *path, const char **why);
/* -ENOTEMPTY: it may hold index pages. Then start the store with config.moves_pages and
 * avoids_logdev_pages, close it, and pass that incarnation in place of 0. */
int store_detach_logdev(struct loop *loop, struct loop_file *file, const struct disk_key *key,
                        const char *path, uint32_t emptied_in, const char **why);
bool store_owns_logdev(const struct store_format *of, struct loop_file *logdev);

/* Is the space of free blocks given back to the device or file system, in the background? */
enum store_discard {
    STORE_DISCARD_AUTO, /* on a device that can, and of a file that is sparse when it is opened:
                           what was reserved stays so */
    STORE_DISCARD_ON,   /* where it is possible at all */
    STORE_DISCARD_OFF,
};

/* Objects from this number on are placed differently in volumes and in images (map_pg_of()). */
enum { STORE_FILE_SHIFT = 28 };

enum store_root_kind {
    STORE_ROOT_UNKNOWN, /* only while the map is too old: listings of the PG wait meanwhile */
    STORE_ROOT_IMAGE,
    STORE_ROOT_VOLUME, /* also the answer once the whole family is gone */
};

struct store_config {
    struct loop *loop;
    const char *path;
    uint8_t cluster[16];        /* must be its own: -EPERM ("belongs to another cluster") */
    uint32_t osd;               /* must match: -EPERM */
    uint32_t node;              /* -EBUSY once another one claims the disk; 0: claims are ignored */
    const struct disk_key *key; /* read during the start, if the disk is encrypted: -ENOKEY */
    void (*failed)(void *arg, int error, const char *what); /* once, when the device failed */
    void *arg;
    uint64_t scrub_period_s; /* every block in use is read and checked once in so long; 0: none */
    uint64_t scrub_rate;     /* … bytes a second, at most; 0: 64 MiB */
    /* Optional. Called once per round for each block that does not match its checksum (-EBADMSG) or
     * cannot be read (-EIO). The store continues; the caller has to mend the block. */
    void (*scrub_bad)(void *arg, const struct store_id *id, uint64_t pg, uint32_t block, int error);
    /* Optional. While it says yes, scrub looks for no more bad blocks. */
    bool (*has_repair_backlog)(void *arg);
    bool (*is_gone)(const void *arg, uint64_t image); /* for store_trim(); NULL: none is */
    /* Optional. While it says no, defragmentation begins nothing on the device. */
    bool (*may_defrag)(void *arg);
    /* Asked for a layer with an object beyond STORE_FILE_SHIFT, until it knows. NULL: an image. */
    enum store_root_kind (*root_kind)(void *arg, uint64_t image);
    /* Optional: a layer's pool, if known. Otherwise an unknown range of any pool may hide its objects. */
    bool (*pool_of)(void *arg, uint64_t image, uint32_t *pool);
    /* For STORE_CHAIN: the layer below; 0: none. One that has a layer above it may lose layers below, but gain none. */
    uint64_t (*below)(const void *arg, uint64_t image);
    void (*lost)(void *arg); /* optional: store_unknown() has risen for some PGs */
    uint64_t memory;         /* the budget of the index, in bytes; 0: unlimited */
    enum store_discard discard;
    /* The start, which blocks, is made on another thread (io/aside.h). That may call root_kind() and pool_of(). */
    bool shares_loop;
    bool rebuilds_space;      /* the start recounts slots and objects from the leaves (T13) */
    bool moves_pages;         /* the start rewrites every page */
    bool avoids_logdev_pages; /* no new page goes to the log device */
    bool discards_log;        /* if it is damaged: see store_open.behind_boot */
    bool checks_pins;         /* tests only: a missing pin aborts even if the object is in memory */
    bool defrags_all;         /* tests only: every object is moved, again and again, on any disk */
    bool defrags_reads;       /* tests only: likewise, every object that a client reads */
};

/*
 * A write that a start did not count (S2), so the object is as it was before. Either the crash tore
 * the end of the write, or it was answered and its data has gone bad since. Only those who know
 * what was acknowledged can tell.
 */
struct store_drop {
    uint64_t pg;
    uint64_t version; /* the first that the object lacks by it */
    uint32_t boot;    /* in which it was written */
};

struct store_open {
    struct store_config config;
    void (*done)(struct store_open *o);
    /* Valid in done(). */
    /* 0; -EBADMSG: the ring is corrupt (S12), and the store must not join as a member of S;
     * -EINVAL: no store, one of another cluster or disk, or too small a device; -ENOTSUP: a newer
     * version; -EBUSY or -EAGAIN: somebody else has it open; -ENOMEM; otherwise an error of the
     * device. Nothing durable was changed, except perhaps the boot number and the
     * superblocks' version, or by discards_log. */
    int result;
    char error[160];      /* a sentence */
    struct store *store;  /* set by store_open_start(): if its loop dies before done(), close it */
    uint32_t incarnation; /* boot number, durable before done(): 1 after format, then 2, … */
    /* What this start has dropped, and what earlier ones have as far as log and catalog know,
     * ordered by PG and version. Belongs to the store while it is open. */
    const struct store_drop *drops;
    uint64_t drops_count;
    /*
     * Not 0: this start or an earlier one has discarded a damaged log (S20). Objects that were written up
     * to this boot may be older, missing or unreadable, or exist though they were deleted.
     */
    uint32_t behind_boot;
    bool can_discard_log; /* with -EBADMSG: config.discards_log would apply */
    void *priv;
};

/* Lock the device, raise the boot number, read the ring, and write the start block (S3). Releases before 0.5 refuse the disk afterwards. */
void store_open_start(struct store_open *o);
/* Until this call, checkpoints keep each PG's lowest drops for later starts. */
void store_drops_reported(struct store *s);

/*
 * Raise the boot number of an open store, as if it had been closed and opened again. So its owner
 * can begin another life without reading the log again. Ops in flight continue. Only one at a time.
 * If its flush fails, they may be lost unnoticed: so no write should be under way, and no defragmentation.
 */
struct store_renew {
    void (*done)(struct store_renew *n);
    int result; /* 0; else of the device, or -EINVAL: no number is left. Then the old one counts no
                   more */
    uint32_t incarnation; /* durable before done() */
};
void store_renew_start(struct store *s, struct store_renew *n);

/* Before an orderly stop: ends the log as an idle store would, but at once, so that parity covers all of it.
 * Call it until it returns true. */
bool store_seal_log(struct store *s);

/* Free the memory. Call it when the loop has stopped or is dead, or if nothing is in flight. */
void store_close(struct store *s);

/* Changes config.memory. A smaller budget is reached by the next checkpoints. */
void store_set_memory(struct store *s, uint64_t bytes);

/* Moves the index of an earlier release's disk into the tree, in the background. Repeating it is harmless. */
void store_migrate(struct store *s);

/*
 * Extends a store whose device has grown. 0: it has at least this size. -EINPROGRESS: call again.
 * -ERANGE: the device is smaller. -E2BIG: it has grown STORE_GROWTHS_MAX times. -EIO.
 */
enum { STORE_GROWTHS_MAX = 128 };
int store_grow(struct store *s, uint64_t bytes);

/*
 * Replaces the key slots. 0: every superblock has these, durably. -EINPROGRESS: call again; a crash meanwhile leaves
 * the old or the new ones. -ENOKEY: they do not hold this store's key, or it has none. -EIO.
 */
int store_rewrap(struct store *s, const struct key_slots *slots);

/* ---- Pins ---- */

/* The layers of an object that a caller may look at. With thousands of clones, all are dear. */
enum store_reach {
    STORE_ALL_LAYERS,
    STORE_CHAIN, /* the one that it names, and those that are below it when the result is given */
    STORE_ONE_LAYER, /* the one that it names */
    STORE_NO_LAYER,  /* only those that count as pinned already */
};

/*
 * Brings layers of one object, or their absence, into memory. While it is held, every layer that has counted as
 * pinned stays so, also by other pins or by store_peek_layers(). It must not move meanwhile.
 */
struct store_pin {
    struct store_id id;
    void (*done)(struct store_pin *pin);
    uint8_t reach;      /* enum store_reach */
    bool is_background; /* the object is not worth caching afterwards */
    bool has_waited;    /* set before done(): a page had to be read */
    int result;         /* valid in done() */

    /* Private. */
    struct list link;
    void *family;
};

/*
 * 0: pinned, and none of them becomes unknown while it is. -EBADMSG: pinned, but some layer may be unknown.
 * -EIO: the store has failed, and look-ups may find nothing. -EINPROGRESS: done() follows with one of
 * these, in arrival order for each object; but a pin of fewer than all layers waits only if it lacks one.
 * Every result needs store_unpin(), which also cancels.
 * Pins that are held at store_close() are void, and must not be released.
 */
int store_pin(struct store *s, struct store_pin *pin);
void store_unpin(struct store *s, struct store_pin *pin);

/* What store_pin() would return, but -EAGAIN in place of -EINPROGRESS. With any other result, the layers
 * count as pinned until the caller returns to the loop. So does one layer after store_list() has
 * listed it, and always a layer with a write in flight, a dedup record or a prepared version. */
int store_peek_layers(struct store *s, const struct store_id *id, enum store_reach reach);

static inline int store_peek(struct store *s, const struct store_id *id)
{
    return store_peek_layers(s, id, STORE_ALL_LAYERS);
}

/* False: store_peek() need not be asked, since it would return 0 for every object. */
bool store_may_miss(const struct store *s);

/* For tests and tools: while this is set, nothing needs a pin, and pages are read by blocking calls.
 * Returns the previous setting. */
bool store_set_blocking(struct store *s, bool is_blocking);

/* ---- Placement ---- */

/*
 * Gives a pool's map_pool_turn(), PG count and run shift. Call it with each map, before listing or
 * splitting the pool's PGs. Objects that are not in memory move to their new PGs at once (T15).
 * Those of a pool that was never set stay in memory.
 */
void store_set_pool(struct store *s, uint32_t pool, uint32_t turn, uint32_t pg_count,
                    uint32_t run_shift);

/* False: the store has no object of any layer of the image's family. */
bool store_pool_of(struct store *s, uint64_t image, uint32_t *pool);

/* Listings rise by memcmp() of these keys, which are the same on all disks. */
struct store_key {
    uint8_t bytes[24];
};

/* The object need not exist here. False: the pool was never set, or root_kind() does not know yet. */
bool store_key_of(struct store *s, uint64_t pg, const struct store_id *id, struct store_key *out);

/* ---- Unknown objects (T12) ---- */

/*
 * Whether this layer of a pinned object may have been lost with a page of the index. If so, look-ups
 * of it abort, and reads that reach it give -EBADMSG, as do all writes but REPLACE and PURGE. After a
 * REPLACE it is known. Its absence is only known once the range is resolved.
 */
bool store_is_unknown(struct store *s, const struct store_id *id);

/* The serial number of the newest range that is not resolved for this PG; 0: there is none. */
uint64_t store_unknown(struct store *s, uint64_t pg);

/* Whether such a range may hide objects of the image's family. It spares those that came to the tree later. */
bool store_unknown_in(struct store *s, uint64_t pg, uint64_t image);

struct store_range {
    struct store_key first, end;
    uint64_t newest;    /* no lost object had a higher version */
    uint32_t last_root; /* … or a higher root image; 0: that is not known */
};

/* The PG's unresolved ranges, oldest first; they may overlap. Returns how many there are, and fills in at most out_max. */
uint32_t store_unknown_ranges(struct store *s, uint64_t pg, struct store_range *out,
                              uint32_t out_max);

/* Both operations concern `pg` alone, and are durable when done() says 0. Any number may run. */
struct store_resolve {
    uint64_t pg;
    uint64_t serial; /* store_resolve_start(): what is missing in ranges up to this one is absent */
    struct store_range range; /* store_inherit_start(): what is missing here becomes unknown */
    void (*done)(struct store_resolve *r);
    int result; /* 0; -EIO; -ENOTSUP: it cannot inherit in a pool that was never set */
};
void store_resolve_start(struct store *s, struct store_resolve *r);
void store_inherit_start(struct store *s, struct store_resolve *r);

/* ---- Stable versions ---- */

/* Logs a PG's stable version within a few seconds, unless the disk has yet to migrate; 0 clears it. */
void store_set_stable(struct store *s, uint64_t history, uint64_t pg, uint64_t version);
/* As far as it is durable, and of this history; otherwise 0. */
uint64_t store_stable(struct store *s, uint64_t history, uint64_t pg);

/* ---- Writes ---- */

enum store_write_kind {
    STORE_WRITE = 1, /* data for whole blocks */
    STORE_ZERO,      /* blocks of the range become holes */
    STORE_COVER,     /* … become zeros that hide a layer below: there, but without slots */
    STORE_DELETE,    /* the object becomes a tombstone of this version; its dedup records stay */
    STORE_REPLACE,   /* the object becomes exactly this: recovery's copy; version may be lower;
                        tombstone if `deleted` */
    STORE_DEDUP,     /* only adds dedup records; version and data of the object stay (version field
                        ignored) */
    STORE_PURGE,     /* forget the object, its tombstone and its dedup records */
    /*
     * Erasure coding (DESIGN.md section 9): one more version of an object beside the one that is,
     * which stays. On an object with a prepared version WRITE, ZERO and DELETE are -EBUSY; REPLACE
     * and PURGE forget it.
     */
    STORE_PREPARE,  /* data, or holes (`zero`), for whole blocks; or a tombstone (`deleted`); or,
                       with len 0, the version alone. An older prepared version is committed by it,
                       the same one replaced. -ESTALE: `version` is not above what is */
    STORE_COMMIT,   /* the prepared `version` is what is. 0 also if it, or a later one, was before;
                       -ENOENT: it was never prepared */
    STORE_ROLLBACK, /* the prepared `version` is forgotten. 0 also if there is none; -ESTALE: it is
                       committed */
    /*
     * The blocks of `holes` become holes. All others that layer `from` of the same object has
     * replace this layer's, without any transfer: both layers name the same slots (S15). `from`
     * does not change. It needs as much space as a copy would. -EBUSY unless store_can_adopt().
     */
    STORE_ADOPT,
};

/* R10: request `seq` of the client, below STORE_SEQ_MAX, was executed as `version` on this
 * object. */
#define STORE_SEQ_MAX ((uint64_t)1 << 48)
struct store_dedup {
    uint64_t client, seq, version;
};

struct store_write {
    /* Set by the caller. */
    enum store_write_kind kind;
    struct store_id id;
    uint64_t pg;
    uint64_t version;
    uint32_t offset, len; /* WRITE, ZERO, COVER, PREPARE: multiples of STORE_BLOCK */
    const void
        *data; /* page-aligned. WRITE: len bytes. REPLACE: the blocks of `present`, in order */
    const uint32_t *crcs; /* crc32c_block() of each block of data; trusted: whoever got the data has
                             verified it */
    union {
        uint64_t present[STORE_BLOCKS_MAX / 64]; /* REPLACE: which blocks there are */
        uint64_t holes[STORE_BLOCKS_MAX / 64];   /* ADOPT */
    };
    bool deleted;          /* REPLACE, PREPARE */
    bool zero;             /* PREPARE: the range becomes holes; no data */
    bool covers;           /* REPLACE, PREPARE: blocks of zeros take no slot, as after COVER */
    uint8_t shard;         /* REPLACE, PREPARE: kept with the object; 0: it is a whole copy */
    uint64_t client, seq;  /* WRITE, ZERO, COVER, DELETE, PREPARE: dedup record stored with it;
                              client 0: none */
    uint64_t client_floor; /* … with it, what is known of the client's floor, seq at most; 0:
                              nothing. A restart drops what is below */
    const struct store_dedup
        *dedups; /* REPLACE: its records above dedup_above become these. DEDUP: added */
    uint32_t dedups_count;
    union {
        uint64_t dedup_above; /* REPLACE: own records with a higher version are dropped first */
        uint64_t from;        /* ADOPT: the `image` of its source */
    };
    void (*done)(struct store_write *w);

    /*
     * Valid in done(). 0: the write is durable, and reads show it. -ENOSPC (no slots, no room in
     * the log, or too many dedup records of an object), -EINVAL (a seq beyond STORE_SEQ_MAX), and
     * what the kinds above say (-EBUSY, -ESTALE, -ENOENT): nothing has changed, and nothing will.
     * -EIO: the store has failed, and a restart shows the state before or after the write.
     */
    int result;

    /* Private. */
    struct store *store;
    void *object;            /* struct object */
    void *record;            /* struct record, once it is composed */
    struct list link;        /* in one of the store's lists, by state */
    struct list object_link; /* in object.waiting, then in record.writes */
    struct list queue_link;  /* in store.queue until composed */
    struct list data_link;   /* in object.writing until its data is written */
    struct list flush_link;  /* in store.unsent, .written, .flushing */
    uint32_t state;
    uint32_t promised_slots, promised_bytes; /* while it is deferred */
    uint32_t queued_bytes;                   /* of a record, until it is composed */
    uint32_t blocks;                         /* that are there by it */
    uint32_t data_blocks, data_next; /* … with slots; how far its data was given to the device */
    uint64_t covered[STORE_BLOCKS_MAX / 64]; /* … which of its data get none, if there are any */
    uint32_t data_ops;                       /* on the device */
    uint32_t slots_count, slots_next, freed_count;
    bool data_written, data_durable;
    bool fua;     /* its data is durable when it is written */
    bool is_void; /* COMMIT, ROLLBACK: there is nothing to do */
    bool is_move; /* REPLACE: only the blocks of `present` get other slots */
    void *room;   /* struct room: where its data goes, and what it replaces */
    void *priv;
};

void store_write_start(struct store *s, struct store_write *w);

/*
 * Whether a STORE_ADOPT of the pinned object may start in this turn of the loop. `from` must be
 * a live replica. Neither layer may be unknown, have a prepared version, or have
 * a write in flight, which includes the store's own copies and moves.
 */
bool store_can_adopt(struct store *s, const struct store_id *id, uint64_t from);

/*
 * Layers that share slots stay in the log until one of them is deleted. Returns whether that leaves
 * enough of it to other writes, after so many more adoptions of so many blocks in all. This is advice:
 * no ADOPT is refused for it.
 */
bool store_may_link(const struct store *s, uint32_t objects, uint32_t blocks);

/* ---- Reads ---- */

struct store_read {
    struct store_id id;
    uint32_t offset, len; /* multiples of STORE_BLOCK */
    void *buf;            /* page-aligned, len bytes; holes are zeroed */
    uint32_t *crcs; /* room for one per block; holes: crc32c_block() of zeros (optional: NULL) */
    bool prepared;  /* of the prepared version, on top of what is; -ENOENT if there is none */
    bool newest;    /* … if there is one, also in what is below */
    bool prompts_defrag; /* a client's read: on flash, what it finds scattered is rejoined later */
    /* The reader checks the data against `crcs`. So a block that has a second checksum is checked by
     * that alone, and `crcs` gets its stored CRC-32C. */
    bool leaves_crc_to_reader;
    /* Optional. Where this object has holes, the object of that number in another image is looked
     * at, and then in the next one: what `below` says. It says 0 after the last one. */
    uint64_t (*below)(const void *arg, uint64_t image);
    const void *below_arg;
    void (*done)(struct store_read *r);

    /* 0; -ENOENT: the object does not exist, and buf is zeroed, too; -EBADMSG: a block does not
     * match its checksum; -EIO: the device cannot read it, or the store has failed. */
    int result;
    uint64_t version;   /* of what was read; 0 if there is none */
    uint32_t bad_block; /* with -EBADMSG, and -EIO of the device */
    uint64_t bad_image; /* … and whose that is, or would be */

    struct store *store;
    void *object;
    struct list link;         /* in store.reads from start to done */
    struct list starved_link; /* in store.reads_starved or .reads_blocked */
    struct task task;
    struct store_pin pin;
    bool is_pinned;
    bool may_merge, has_merge_failed;
    uint64_t number; /* S1: slots freed from here on stay until this read is over */
    uint32_t state, next, ops_left;
    uint32_t asked; /* so many other places, since the device gave an error */
    uint64_t slots[STORE_BLOCKS_MAX];
    uint32_t expected[STORE_BLOCKS_MAX], expected2[STORE_BLOCKS_MAX];
    uint64_t
        merged[STORE_BLOCKS_MAX / 64]; /* blocks that went with the transfer of an earlier one */
    void *priv;
};

/* Before the caller sets its fields. The private ones take 3 KiB, and need not be cleared. */
static inline void store_read_clear(struct store_read *r)
{
    memset(r, 0, offsetof(struct store_read, slots));
}

void store_read_start(struct store *s, struct store_read *r);

/* ---- Looking at the index: immediate ---- */

/* As its newest version has it, which may be a prepared one. */
struct store_object {
    struct store_id id;
    uint64_t pg;
    uint64_t version;
    bool deleted; /* a tombstone */
    bool waits;   /* writes of it wait for room: `present`, `shard` and reads are still as before */
    uint64_t present[STORE_BLOCKS_MAX / 64];
    uint64_t prepared; /* version; 0: none. It shows once its write's turn has come */
    uint32_t dedups;   /* records of requests it has */
    uint8_t shard;     /* as it was last written */
};

/* False: never heard of. */
bool store_lookup(struct store *s, const struct store_id *id, struct store_object *out);
/* The same as it would be after a ROLLBACK, but for `prepared` and `dedups`. */
bool store_lookup_committed(struct store *s, const struct store_id *id, struct store_object *out);
/* As store_lookup(), but false unless it has a prepared version. It needs no pin. */
bool store_lookup_prepared(struct store *s, const struct store_id *id, struct store_object *out);
/* The blocks that its prepared version writes, or makes holes of. */
void store_prepared_range(struct store *s, const struct store_id *id, uint32_t *first,
                          uint32_t *count);

/*
 * A number that stands for an object's contents: made of its version and the checksums of its
 * blocks, from memory alone. Two stores with the same object give the same number.
 * STORE_DIGEST_NOTHING: a tombstone, or unknown here (`version` 0). STORE_DIGEST_BUSY: the object
 * is being changed, or has a prepared version.
 */
enum { STORE_DIGEST_BUSY, STORE_DIGEST_NOTHING, STORE_DIGEST_MIN };
uint64_t store_digest(struct store *s, const struct store_id *id, uint64_t *version);

/* Which of its blocks are zeros that take no slot (STORE_COVER)? */
void store_zeros(struct store *s, const struct store_id *id, uint64_t zeros[STORE_BLOCKS_MAX / 64]);

/* The crc of one present block. */
bool store_block_crc(struct store *s, const struct store_id *id, uint32_t block, uint32_t *crc);

/* ---- Sums (T17). A PG's keys are divided into *lanes*, which count from 0 and are the same on all disks. ---- */

enum { STORE_PG_LANES_MAX = 8192 };

/* A set of a PG's lanes. */
struct store_lanes {
    uint64_t words[STORE_PG_LANES_MAX / 64];
};

static inline bool store_lanes_have(const struct store_lanes *set, uint32_t lane)
{
    return (set->words[lane / 64] >> lane % 64 & 1) != 0;
}

static inline void store_lanes_add(struct store_lanes *set, uint32_t lane)
{
    set->words[lane / 64] |= (uint64_t)1 << lane % 64;
}

/* Of a lane's objects in their newest versions, as a listing would show them now. */
struct store_lane_sum {
    uint64_t slots;
    /* Of their IDs, versions, blocks and checksums. Tombstones and dedup records do not count. */
    uint64_t digest;
    bool is_known; /* otherwise all else is zero */
    bool has_prepared;
};

uint32_t store_pg_lanes(struct store *s, uint64_t pg); /* 0 until store_set_pool() */
/* False: none of its lanes that have paged-out objects has a known sum. */
bool store_has_sums(struct store *s, uint64_t pg);
/* Whether the object, which need not exist, belongs in one of these lanes. */
bool store_lanes_hold(struct store *s, uint64_t pg, const struct store_lanes *set,
                      const struct store_id *id);
/* The sums from lane `first` on, from memory alone. Returns how many. A call does limited work, so
 * that may be fewer than there are, even 0: continue in another turn of the loop. */
uint32_t store_lane_sums(struct store *s, uint64_t pg, uint32_t first, struct store_lane_sum *out,
                         uint32_t out_max);
/* Makes the digests of different shards comparable. An object of another `shard` still differs. */
uint64_t store_digest_without_shard(uint64_t digest, uint32_t shard);

/* ---- Listings ---- */

/*
 * Lists the objects of `pg` with version > above, in the order of their keys
 * (new objects may be missed or seen). Start with a zeroed cursor. Returns how many were put into
 * out.
 *
 * A call looks at no more than STORE_LIST_STEP objects; the same goes for all calls of one cursor
 * between two that return 0. If that limit is reached, 0 is returned without `ended`: continue in
 * another turn of the loop. The list includes objects that only have dedup records (version 0), and
 * those with a prepared version. The cursor notes the highest version among the objects that were
 * looked at and are not listed, tombstones included, and the image it belongs to; and the newest of
 * these objects whose image is not gone. These notes are complete once it has ended, and are not taken with `image`.
 * `there` may be too low if hundreds of newer objects are of images that are gone: see `there_is_inexact`.
 *
 * If a page has to be read, 0 is returned with `is_waiting`, and `wake` is woken when it is worth
 * calling again. The store keeps no pointer to the cursor, which may be copied, or rebuilt from
 * `position` and `started`. Unknown objects are left out: ask store_unknown() at the end.
 * A listing that needs pages of a failed store never ends.
 */
struct store_cursor {
    uint64_t pg;
    uint64_t position[2]; /* image and object of the last one that was passed */
    uint64_t image;     /* set by the caller: only this layer, at the cost of its objects; 0: all */
    struct task *wake;  /* set by the caller; NULL: it polls */
    bool only_prepared; /* set by the caller: only objects with a prepared version; reads no page */
    bool only_resident; /* set by the caller: only objects in the in-memory index; likewise */
    bool is_waiting;    /* set by each call */
    uint16_t skip;      /* set by the caller: begin about so many 65,536ths into the PG */
    uint64_t graves;    /* set by the caller: tombstones below this version are not noted */
    const struct store_range
        *within; /* set by the caller: only these keys, and no notes; NULL: all */
    /* Set by the caller, without `image`; may be NULL. In these lanes it lists only what a sum lacks:
     * tombstones, and objects with dedup records or a prepared version. Other objects are not noted either. */
    const struct store_lanes *equal_lanes;
    bool (*is_gone)(const void *arg, uint64_t image); /* set by the caller; NULL: none is */
    const void *arg;
    uint32_t looked; /* private: since a call returned 0 */
    bool started;
    bool ended; /* set by each call: there are no more */
    bool there_is_inexact;
    uint64_t below, below_image;
    uint64_t there; /* version */
    struct store_id there_id;
};
uint32_t store_list(struct store *s, uint64_t pg, uint64_t above, struct store_cursor *cursor,
                    struct store_object *out, uint32_t out_max);

/* Call it before freeing a task that was given as `wake`, unless the store is closed. */
void store_cancel_wake(struct store *s, struct task *wake);

/*
 * R14: `pg` was split, and `pg_of` says where each of its objects belongs now. Its dedup records go
 * with it. The store asks only about those that it cannot place itself. This changes the index alone, and a restart may find an object where it was: then it is
 * done again. Nobody may write to these PGs meanwhile. Begin with `place` 0. False: it has looked at
 * as many objects as `looks` said; call it again, in another turn of the loop.
 */
bool store_split(struct store *s, uint64_t pg, uint32_t *place, uint32_t *looks,
                 uint64_t (*pg_of)(void *arg, const struct store_id *id, uint64_t pg), void *arg);

/* Dedup records of one object with version > above. Returns how many there are; fills in at most
 * out_max. */
uint32_t store_dedup_list(struct store *s, const struct store_id *id, uint64_t above,
                          struct store_dedup *out, uint32_t out_max);

/* R10: was (client, seq) executed in this PG? */
bool store_dedup_find(struct store *s, uint64_t pg, uint64_t client, uint64_t seq,
                      uint64_t *version);

/*
 * Records of `client` in `pg` with seq < floor are no longer needed (floor UINT64_MAX: the client
 * is gone). Objects change PGs in a split, so a client keeps the parent's floor below every unanswered write
 * that may be recorded under the parent (client/lane.c). The floor is kept in memory:
 * cleaning no longer copies the records below it. The next record of this client stores it, so that
 * a restart does not gather them all again.
 */
void store_dedup_floor(struct store *s, uint64_t pg, uint64_t client, uint64_t floor);

/*
 * Lists the clients that have records here, a few per call. Begin with `cursor` 0; it is 0 again
 * after the last one. A client that is there all the time is met at least once. Returns how many
 * were put into out, which needs room for at least 64.
 */
struct store_client {
    uint64_t pg, client;
};
uint32_t store_dedup_clients(struct store *s, uint64_t *cursor, struct store_client *out,
                             uint32_t out_max);

/* R8: tombstones of `pg` with version <= floor may be forgotten. The newest of them stays (and of images that are not gone), so that
 * store_list() tells how much this store has seen. Each call does a limited amount of work; repeat
 * it now and then. */
void store_trim(struct store *s, uint64_t pg, uint64_t floor);
/* How many objects it has, tombstones too. With more than 8,192 PGs in the pool, it may be too high. */
uint32_t store_count(struct store *s, uint64_t pg);
bool store_has_paged_out(struct store *s, uint64_t pg); /* some are only in the on-disk tree */
/* The PGs that have objects or unknown ranges here, in no order. Begin with `place` 0. False: there are no more. */
bool store_next_pg(struct store *s, uint32_t *place, uint64_t *pg);

/* The part of the status that writers ask for, at a fraction of its cost. */
struct store_space {
    uint64_t data_bytes, free_bytes;
    uint64_t log_bytes, log_free_bytes, log_reserve_bytes;
};
struct store_space store_space(const struct store *s);

/* Why flash cannot rejoin the objects that wait for it. */
enum store_defrag_obstacle {
    STORE_DEFRAG_UNHINDERED,
    STORE_DEFRAG_NO_SPACE,     /* too little is free, or clearing has made no long runs of it */
    STORE_DEFRAG_NO_ALLOWANCE, /* the wear budget has not sufficed for a day */
};

struct store_status {
    uint64_t size_bytes, data_bytes, used_bytes,
        free_bytes; /* slots; used includes what waits to be reusable */
    uint64_t ring_blocks, ring_used_blocks;
    uint64_t log_bytes, log_free_bytes; /* of records of live state: beyond, writes are refused */
    uint64_t log_reserve_bytes;         /* … what is left to those that take no new blocks */
    uint64_t log_small_bytes;           /* … what an object of one block takes */
    uint64_t objects, tombstones, dedups;
    uint64_t writes_total, reads_total, blocks_total, cleaned_total, flushes_total,
        crc_errors_total;
    uint64_t data_transfers_total, log_transfers_total; /* writes that the device was given */
    uint64_t read_transfers_total;                      /* … and reads of objects */
    uint64_t index_bytes;
    /* The paged index. */
    uint64_t memory_bytes, budget_bytes; /* in use; config.memory, or the minimum if that is more */
    uint64_t memory_min_bytes;           /* fixed costs */
    uint64_t retained_bytes;             /* of objects that no checkpoint can release */
    uint64_t hits_total, misses_total;   /* of pins, while store_may_miss() */
    uint64_t page_reads_total, page_writes_total, bad_pages_total, checkpoints_total;
    uint64_t throttled_total; /* writes that waited for a checkpoint */
    bool index_lacks_ssd;     /* a large HDD, and no log device has space for its pages */
    uint64_t page_bytes, logdev_page_bytes; /* all pages; those on the log device */
    uint64_t logdev_zone_bytes;             /* its space for pages */
    uint64_t doubtful_bytes;                /* counted as used since their row is invalid (T13) */
    uint64_t unknown_ranges;                /* that are not resolved */
    uint64_t log_repairs_total, scrub_mismatches_total;
    uint64_t bad_rows_total, rebuilds_total; /* of the space map (T13) */
    bool is_paged; /* false: it has yet to migrate, and keeps its whole index in memory */
    bool is_migrating, cannot_migrate, is_checkpointing;
    bool is_uncounted; /* the lanes of paged-out objects have no sums yet (T17) */
    /* Scrub: 0 where it is off. */
    uint32_t scrub_permille;   /* of this round */
    uint64_t scrub_started_s;  /* when it began, seconds since 1970 */
    uint64_t scrub_finished_s; /* when the last whole one ended; 0: none since the start */
    bool scrub_late;           /* this round should have ended; it goes on */
    uint64_t scrub_rounds_total, scrub_blocks_total, scrub_bad_total;
    uint64_t discarded_bytes_total;
    uint64_t defrag_bytes_total;
    uint64_t defrag_queued, defrag_dropped_total; /* objects on flash */
    uint64_t defrag_allowance_bytes;              /* what is left of its wear budget */
    enum store_defrag_obstacle defrag_obstacle;
    bool is_defragmenting; /* not while it rests, or waits for may_defrag() */
    bool is_moving;        /* it has something on its way to or from the device */
    const char *logdev;    /* where its log device is, while the store is open; NULL: it has none */
    bool failed;
};
void store_status(struct store *s, struct store_status *out);

/* From now on data goes where it suits such a disk, or one without an arm. At first, a disk is taken to rotate if it
 * has a log device. */
void store_set_rotating(struct store *s, bool rotates);

/* It joins what is scattered: while others use it, in about so much of its time. 0, as at first: never.
 * If it is taken to rotate by now, it begins an hour after the first call, or at once when a later one changes the share. */
void store_defrag_set(struct store *s, uint32_t percent);
/* Flash joins only what clients read, and writes at most this share of its size a day for that. 0, as at first: nothing. */
void store_defrag_set_wear(struct store *s, uint32_t percent);

/* From now on: as in the configuration. A round goes on where it was, also after a time without. */
void store_scrub_set(struct store *s, uint64_t period_s, uint64_t rate);

/* How long the device has answered nothing although it was asked something; 0: nothing was
 * asked. If it answers reads and no write, half of that time counts. */
uint64_t store_unanswered_ns(const struct store *s);

struct store_activity {
    bool is_rotating;
    bool index_seeks;     /* it rotates, and has index pages that are not on a log device */
    uint32_t queued;      /* operations that its devices have yet to complete */
    uint64_t completions; /* ever */
    uint64_t written_ns;  /* the last completion; of a write, if writes are waiting */
    uint64_t hung_ns; /* for so long, a disk behind a log device has had work and completed none */
};

struct store_activity store_activity(const struct store *s);

/* Nothing of it is in flight: it may be closed although its loop runs. True in the end, once it has
 * failed. */
bool store_is_quiet(const struct store *s);

/* Any object of it, be it deleted or only being written. */
bool store_has_image(struct store *s, uint64_t image);
/*
 * Of `count` objects, `stride` apart: how many in a row are in no layer of the image's family, not even as a tombstone or
 * a write in flight? It stops early after `lookups`. A long distance between two objects takes few of them.
 *
 * `stride` is a multiple of the pool's period. True: `count` has
 * been lowered to the answer, which holds now, and ends before any unknown object. False: call again with
 * the same struct when `wake` is woken.
 */
struct store_run {
    struct store_id first;
    uint32_t stride, count, lookups;
    bool is_one_layer; /* other layers than that of `first` do not count */
    struct task *wake;
    /* Optional, with is_one_layer. Then `count` stays and `lookups` is ignored: a bit is set for each
     * object that is unknown, or exists from the first call to the last, and perhaps for others. */
    uint64_t *bits;
    /* Optional, without `bits`. Then `stride` is 1, whatever the period, and the answer may be 0 in place of
     * any that is lower than this. */
    uint32_t count_min;

    /* Private; zero at first. */
    uint64_t generation, layer, nearest;
    uint32_t step, period, restarts;
};
bool store_find_empty_run(struct store *s, struct store_run *run);

/* Objects of one image that are not tombstones, plus its prepared versions. Like all counters, it includes lost ones (T12). */
uint64_t store_image_objects(struct store *s, uint64_t image);

/* Slots in use by one image (exact). Zeros of STORE_COVER take none. */
uint64_t store_image_blocks(struct store *s, uint64_t image);
/* … by all images of which `is_meant` is true. Goes through all there are. */
uint64_t store_image_blocks_where(struct store *s,
                                  bool (*is_meant)(const void *arg, uint64_t image),
                                  const void *arg);

/* All images of store_has_image(), each once, `buckets` of the index at a time. False: it was gone through to the end;
 * the next call begins anew. */
struct store_images {
    uint64_t at, size; /* zeros: from the beginning */
};
bool store_images_walk(struct store *s, struct store_images *w, uint64_t buckets,
                       void (*each)(void *arg, uint64_t image, uint64_t blocks), void *arg);

#endif /* STORE_STORE_H */
