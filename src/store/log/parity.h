/*
 * Parity blocks in the circular log (the *ring*) of a paged store, so that one bad log block does
 * not lose the whole disk.
 *
 * A parity block holds the XOR of the blocks before it, its *group*. Like any other block, it has a
 * number and the CRC of its predecessor (the *chain*). It always ends a batch of log writes, so it
 * never splits a record, and its header repeats that of the previous block. So a parity block can
 * be rebuilt bit for bit too, and the chain is checked across it.
 */

#ifndef STORE_LOG_PARITY_H
#define STORE_LOG_PARITY_H

#include "store/format.h"

/* A group ends with the batch that brings it to this size, or when the store is idle. */
enum { PARITY_GROUP = 32 };

/* The group that no parity block covers yet. */
struct parity {
    uint8_t sum[PARITY_BYTES];
    uint32_t count;
};

/* ---- Writing ---- */

/* block_seal(), which also adds a block of a paged store to the group. */
void parity_seal(struct parity *p, uint8_t block[STORE_BLOCK], struct block_head *h);
/* Makes the parity block. `h` is the header that was sealed last, and becomes the new one. */
void parity_end_group(struct parity *p, uint8_t block[STORE_BLOCK], struct block_head *h);
/* A start passes each block of the log, which ends at `last`, so that the open group continues. */
void parity_resume(struct parity *p, const uint8_t block[STORE_BLOCK], const struct block_head *h,
                   uint64_t last);

/* ---- Rebuilding ---- */

struct ring_reader {
    const struct superblock *super;
    bool (*read)(void *arg, uint64_t slot, uint8_t *block); /* false: unreadable */
    void *arg;
};

struct scan;

/* Rebuilds ring block `n` as the next one knows it. False: it is not covered, or its group has another bad block. */
bool parity_rebuild(const struct ring_reader *r, uint64_t n, uint8_t block[STORE_BLOCK],
                    struct block_head *h);
/* scan_end_from(), which counts a missing block as present if the log vouches for it and it can be rebuilt. */
int parity_scan_end(const struct ring_reader *r, struct scan *sc, uint64_t floor);

#endif /* STORE_LOG_PARITY_H */
