/*
 * Parity blocks in the circular log (the *ring*), so that bad log blocks do not lose the whole disk.
 *
 * A *group* of blocks ends with a *run* of 16 parity blocks. (Release 0.4 wrote runs of one, which are still read.)
 * Parity block p holds the XOR of the group's blocks whose numbers equal p modulo the run's length. The
 * whole run is written however short the group is, so any 16 adjacent blocks can be rebuilt (S18).
 *
 * Like any other block, a parity block has a number and the CRC of its predecessor (the *chain*). A run
 * always ends a batch of log writes, so it never splits a record, and its headers repeat that of the
 * group's last block. So parity blocks can be rebuilt bit for bit too, and the chain is checked across them.
 */

#ifndef STORE_LOG_PARITY_H
#define STORE_LOG_PARITY_H

#include "store/format.h"

enum {
    PARITY_GROUP = 512, /* a group ends at this size, or at one part of the ring */
    PARITY_GROUP_PARTS = 8,
};

static inline uint64_t parity_group_size(uint64_t ring_blocks)
{
    const uint64_t part = ring_blocks / PARITY_GROUP_PARTS;

    return part < PARITY_GROUP ? part : PARITY_GROUP;
}

struct parity_sum {
    uint32_t len; /* of the longest block in it. The bytes beyond count as zeros */
    uint8_t bytes[PARITY_BYTES];
};

/* The group that no parity block covers yet. */
struct parity {
    uint32_t count;
    struct parity_sum sums[PARITY_RUN];
};

/* ---- Writing ---- */

/* block_seal(), which also adds the block to the group. */
void parity_seal(struct parity *p, uint8_t block[STORE_BLOCK], struct block_head *h);
/* Makes the run in `blocks`. `h` is the header that was sealed last, and
 * becomes that of the run's last block. */
void parity_end_group(struct parity *p, uint8_t *blocks, struct block_head *h);
/* A start passes each block of the log, which ends at `last`, so that the open group continues. */
void parity_resume(struct parity *p, const uint8_t block[STORE_BLOCK], const struct block_head *h,
                   uint64_t last);

/* ---- Rebuilding ---- */

/* The adjacent bad blocks that were rebuilt last. Zeros: none. */
struct parity_gap {
    uint64_t first, end;                     /* those that fit the chain */
    uint8_t blocks[PARITY_RUN][STORE_BLOCK]; /* by number, modulo the length */
};

struct ring_reader {
    const struct superblock *super;
    bool (*read)(void *arg, uint64_t slot, uint8_t *block); /* false: unreadable */
    void *arg;
    struct parity_gap *gap;
};

struct scan;

/* Rebuilds ring block `n` as the next good block knows it. False: no parity covers it, or too many others are bad. */
bool parity_rebuild(const struct ring_reader *r, uint64_t n, uint8_t block[STORE_BLOCK],
                    struct block_head *h);
/* scan_end_from(), which counts a missing block as present if the log vouches for it and it can be rebuilt (S19). */
int parity_scan_end(const struct ring_reader *r, struct scan *sc, uint64_t floor);

#endif /* STORE_LOG_PARITY_H */
