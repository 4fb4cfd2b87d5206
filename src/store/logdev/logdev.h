/*
 * A log device: a write-ahead log on a fast device, in front of a slow disk. The store's own
 * metadata log stays on the disk.
 *
 * The store sees a write-through device. Each write is copied into a ring buffer in memory, and
 * completes when that part of the ring is durable on the fast device. Later, in *rounds*, the
 * oldest blocks are written back from memory to the disk, sorted and merged. Until then, reads find
 * them in memory. So the fast device is read only at startup, and a disk whose log device is empty
 * is a store like any other.
 *
 * A disk can be its own log device, using the blocks between its first superblock and the store's
 * log. A write then takes one transfer instead of two, at the place where the disk's head already
 * is. The two checkpoints are the first and the last of these blocks, so that a partition table
 * written by mistake destroys only one. A clone of such a disk includes its log device, so J4 and
 * J5 do not detect it.
 *
 * The store keeps index pages after the ring, if the fast device is larger (paged/pages.h). It
 * then needs that device even while the ring is empty.
 *
 * The fast device holds two *checkpoints*, blocks that record the ring's tail and are written in
 * turn, and then the ring. Block number n lies at position n mod size. The ring holds *entries*: a
 * header block and its data blocks. No entry wraps around the end. The byte offsets are:
 *
 *   checkpoint   0 "SKERRYLC"   8 nonce   16 count of checkpoints   24 tail   32 chain (4)
 *                36 size (4)    40 boots of the store (4)   44 mark (4)   48 blocks for pages
 *   header       0 "SKERRYLE"   8 nonce   16 its number   24 all before this number was durable
 *                32 chain (4)   36 blocks (4)   40 CRC-32 (IEEE) of the blocks (4)   48 their places on the disk
 *
 * Both end with their CRC. `chain` is the CRC of the previous header. The nonce is in the store's
 * superblock. The checkpoints are the log device's superblocks, and so its only blocks that are
 * never encrypted.
 *
 *   J1 One write to the ring is in flight at a time. So the acknowledged writes are a prefix of
 *      the ring.
 *   J2 The tail passes blocks once the disk has flushed them. Their space is reused once both
 *      checkpoints have the new tail.
 *   J3 Startup writes all entries from the tail on to the disk, up to the first incomplete one. If
 *      a later header says that this entry was durable, the log device is damaged.
 *   J4 Startup then begins a new chain, so that nothing after that entry is ever replayed. The
 *      chain has the new boot number, so that no clone of the disk takes the log device for its own.
 *   J5 Each startup raises the *mark*, a counter, first on the log device and then in the
 *      superblock. So a copy of the log device from before the last startup is refused.
 */

#ifndef STORE_LOGDEV_LOGDEV_H
#define STORE_LOGDEV_LOGDEV_H

#include "store/format.h"

enum {
    LOGDEV_CHECKPOINTS = 2,
    LOGDEV_SIZE_MIN = 64,
    LOGDEV_SIZE_MAX = 1 << 18,
    LOGDEV_ENTRY_BLOCKS = 256,
    LOGDEV_PLACES_AT = 48,
    LOGDEV_RUN_BLOCKS = 256,
    LOGDEV_RUNS = 32, /* under way on the disk */
    LOGDEV_WRITES_MAX = 4096,
};

struct logdev_block {
    struct hash_link by_slot;
    uint64_t slot;  /* 0: a header */
    uint32_t chain; /* of a header */
    bool is_newest; /* of its slot: it is in the table */
};

struct logdev_write {
    struct loop_op *op;
    const struct iovec *iov;
    struct iovec only;
    uint64_t slot;
    uint32_t blocks, copied;
    size_t iov_at; /* bytes of *iov that are copied */
};

/* Blocks that follow each other on the disk. */
struct logdev_run {
    struct logdev *logdev;
    struct loop_op op;
    uint64_t slot;
    uint32_t blocks; /* 0: it is not under way */
    struct iovec iov[LOGDEV_RUN_BLOCKS];
};

struct logdev_item {
    uint64_t slot, number;
    bool is_behind_arm;
};

enum logdev_round {
    ROUND_NONE,
    ROUND_WRITING,
    ROUND_FLUSHING,
    ROUND_CHECKPOINT,
    ROUND_OTHER_CHECKPOINT
};

struct logdev {
    struct loop *loop;
    struct loop_file *file;
    bool is_self; /* `file` is the store's */
    const struct superblock *super;
    uint32_t boot; /* of the store, and durable in all copies of its superblock */
    uint32_t mark;
    uint32_t size;            /* blocks of the ring */
    uint64_t device_blocks;   /* of the fast device, when it was loaded */
    uint64_t page_blocks_min; /* logdev_page_blocks(), as the newest checkpoint says */
    uint8_t *memory;
    struct logdev_block *blocks;
    struct hash by_slot;
    uint64_t tail, durable, head;
    uint32_t chain;
    uint64_t checkpoints;
    uint8_t *checkpoint;

    /* A round: the blocks from the tail up to `round_end`. */
    enum logdev_round round;
    uint64_t round_end;
    uint64_t arm;              /* the slot behind what the disk has got last */
    struct logdev_item *items; /* by slot, from `arm` on and round */
    uint32_t items_count, items_next;

    struct store *store; /* NULL: an offline tool has it */

    /* While it serves. */
    struct task task;
    struct loop_timer timer;
    bool is_due, has_failed;
    struct logdev_write *writes;
    uint64_t writes_first, writes_uncopied, writes_end;
    struct loop_op append_op, round_op;
    bool appends, round_waits;
    uint64_t append_ns, round_ns; /* when the transfer began; when the round last went on */
    struct logdev_run *runs;
    uint32_t runs_busy, runs_blocks;
};

static inline uint64_t least_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint8_t *logdev_at(const struct logdev *j, uint64_t number)
{
    return j->memory + (size_t)(number % j->size) * STORE_BLOCK;
}

static inline uint64_t logdev_checkpoint_offset(const struct logdev *j, uint64_t i)
{
    return (!j->is_self ? i : i == 0 ? 1 : j->super->ring_first - 1) * STORE_BLOCK;
}

static inline uint64_t logdev_offset(const struct logdev *j, uint64_t number)
{
    return (LOGDEV_CHECKPOINTS + number % j->size) * STORE_BLOCK;
}

/* The blocks behind the ring, where index pages may be. */
static inline uint64_t logdev_page_blocks(const struct logdev *j)
{
    const uint64_t ring_end = LOGDEV_CHECKPOINTS + j->size;

    return j->super->is_paged && !j->is_self && j->device_blocks > ring_end
               ? j->device_blocks - ring_end
               : 0;
}

/* The store's ring may take another quarter of the disk, and ends before the superblock in the middle. */
static inline bool logdev_fits_into(uint64_t disk_blocks, uint64_t blocks)
{
    return blocks >= LOGDEV_CHECKPOINTS + LOGDEV_SIZE_MIN && blocks <= LOGDEV_SIZE_MAX &&
           blocks < disk_blocks / 4;
}

/* ---- logdev_ring.c: what is in memory ---- */

/* The block with this number is the newest of the slot; 0: it is a header. */
void logdev_note(struct logdev *j, uint64_t number, uint64_t slot);
/* NULL: the disk has the newest. */
const uint8_t *logdev_find(const struct logdev *j, uint64_t slot);
/* Over what was read from the disk. `j` may be NULL. */
void logdev_overlay(const struct logdev *j, uint64_t slot, uint32_t count, uint8_t *buf);
/* Completes the header at j->head, whose blocks are noted, and goes behind them. */
void logdev_seal(struct logdev *j, uint32_t count);
/* How many blocks the entry has, if it is whole and follows the one before; else -1. */
int logdev_open_entry(const struct logdev *j, uint64_t number, uint32_t *crc);
/* Does a header say that the block with this number was durable? */
bool logdev_vouches_for(const struct logdev *j, uint64_t number);
/* Into j->checkpoint; returns where it belongs. */
uint64_t logdev_encode_checkpoint(struct logdev *j, uint64_t tail);
/* Sets size, tail and chain, if it is of this log device and newer. Returns the store's boots, or -1. */
int64_t logdev_take_checkpoint(struct logdev *j, const uint8_t *block);

void logdev_plan_round(struct logdev *j);
/* The next run of the round; how many iovecs it has. */
int logdev_next_run(struct logdev *j, struct logdev_run *run);
void logdev_end_round(struct logdev *j);

/* ---- logdev_start.c: all of it blocks ---- */

/* `super` and `disk` live as long as the log device. *why: for people. */
int logdev_open(struct loop *loop, const struct superblock *super, const struct disk_key *key,
                const char *path, struct loop_file *disk, bool may_write, struct logdev **out,
                const char **why);
int logdev_load(struct logdev *j, const char **why);
/* Then the disk has everything. The fast device is not changed. */
int logdev_replay(struct logdev *j, struct loop_file *disk);
/* J4 and J5: after a replay, and again when the store's boot number is durable. -ENODEV: another device
 * than the disk has failed. */
int logdev_begin(struct logdev *j, uint32_t boot);
int logdev_format(struct loop *loop, const struct superblock *super, const char *path,
                  struct loop_file *file, uint32_t size);
void logdev_close(struct logdev *j); /* NULL is fine */

/* ---- logdev.c ---- */

void logdev_serve(struct logdev *j);
/* As loop_writev(); when it is done, it is durable. A single iovec is copied. */
void logdev_write(struct logdev *j, struct loop_op *op, const struct iovec *iov, int iov_count,
                  uint64_t slot);
/* Starts a round now, unless one is running. */
void logdev_drain(struct logdev *j);
/* How long one of the two devices has owed an answer. */
uint64_t logdev_unanswered_ns(const struct logdev *j);
bool logdev_is_quiet(const struct logdev *j);

#endif /* STORE_LOGDEV_LOGDEV_H */
