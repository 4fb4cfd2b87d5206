/*
 * What the superblocks and the blocks of the ring say before any record is read: which superblock
 * counts, where the log ends (S5), and whether something durable is missing (S12). Pure. A start
 * (recover.c) and an inspection (inspect.c) use the same code.
 */

#ifndef STORE_LOG_SCAN_H
#define STORE_LOG_SCAN_H

#include "store/internal.h"

/*
 * Chooses the superblock that counts from the SUPER_COPIES blocks that were read: the youngest
 * whole one that has the same formatting as the first whole one. (If the device has grown, the
 * places of the others hold data, which may look like anything, even like a superblock.) `copy`:
 * where it was found. -EINVAL: there is none; -ENOTSUP: one is of a newer version.
 */
int scan_supers(const uint8_t *blocks, uint64_t device_blocks, struct superblock *out,
                uint32_t *copy);

/* In place of blocks that cannot be read: nothing that anybody has written there, as zeros may be. */
void scan_fill_unreadable(uint8_t *buf, uint64_t first, uint32_t count);

/* What is kept of each block of the ring, by its place; seq 0: no block. */
struct seen {
    uint64_t seq, tail, mark, durable, scrub_at;
    uint32_t crc, prev_crc, scrub_since, flags;
    uint64_t cut, published;
    struct tree_address checkpoint;
};

enum { SCAN_CHUNK = 512 };

struct scan {
    const struct superblock *super;
    struct seen **chunks; /* of SCAN_CHUNK places each; NULL: none of them was seen */
    uint64_t highest;     /* block that was seen, or that the superblock names */
    uint64_t durable;     /* the highest block that any one that was seen vouches for */
    /* Of the log, set by scan_end() or scan_end_from(); 0: no run of blocks is whole. */
    uint64_t end;
    /* The block that was written last of all that were seen. A crash may have left higher numbers that never counted. */
    struct seen newest;
    uint32_t newest_boot;
};

/* The log has reached this block. Probes may miss one that has just begun there. */
static inline uint64_t scan_first_known(const struct superblock *super)
{
    return super->window_base > super->log_first ? super->window_base : super->log_first;
}

/* `super` must outlive it. Takes memory for the parts of the ring in which blocks are seen.
 * -ENOMEM. */
int scan_init(struct scan *sc, const struct superblock *super);
void scan_deinit(struct scan *sc);

/* When all of the ring is seen. */
static inline uint64_t scan_bytes(const struct superblock *super)
{
    return super->ring_blocks * sizeof(struct seen) +
           super->ring_blocks / SCAN_CHUNK * sizeof(void *);
}

/* The block at this place of the ring. 1: it is one of this log, `h` is its header; 0: it is not,
 * or not any more; -ENOTSUP, -ENOMEM. */
int scan_see(struct scan *sc, uint64_t place, const uint8_t *block, struct block_head *h);

/* NULL: it is not there. */
const struct seen *scan_block(const struct scan *sc, uint64_t seq);

/*
 * Where to begin if a big ring is not read completely. First, SCAN_PROBES places are read at equal
 * distances. The youngest of these blocks is less than one distance, and what may be in flight,
 * away from the end of the log.
 */
enum { SCAN_PROBES = 256, SCAN_WINDOW = 512 };
static_assert(STORE_BATCHES * STORE_BATCH_BLOCKS <= SCAN_WINDOW / 2, "in flight");

static inline uint64_t scan_spacing(const struct superblock *super)
{
    return super->ring_blocks / SCAN_PROBES + 1;
}

/*
 * Call it when every place was seen. -EBADMSG: blocks that were durable are missing (S12). With a
 * `floor`, blocks up to it are durable and were not read; all blocks from there up to a distance
 * and a window beyond `highest` were.
 */
int scan_end(struct scan *sc);
int scan_end_from(struct scan *sc, uint64_t floor);

/* What the last block says, into a store that is starting. Only with an end. */
void scan_adopt(const struct scan *sc, struct store *s);
/* Likewise of the newest block, for a log that is to be discarded. */
void scan_adopt_newest(const struct scan *sc, struct store *s);

#endif /* STORE_LOG_SCAN_H */
