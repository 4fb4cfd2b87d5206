/*
 * A full, aged store as a formula. It holds one image, and no two blocks of an object are adjacent.
 * Each data block has its slot's number, so a wrong address never goes unnoticed.
 *
 * Leaves and data are computed when they are read. Only the pages above them are written.
 */

#ifndef BENCH_STORE_LARGE_AGED_H
#define BENCH_STORE_LARGE_AGED_H

#include "store/paged/key.h"

enum { AGED_POOL = 1, AGED_PGS = 128, AGED_IMAGE = 1, AGED_BLOCKS = 32 };

struct aged {
    struct superblock super;
    struct lanes lanes;
    uint64_t objects, lane_objects;
    uint64_t entry_leaves, leaves;
    uint64_t pages_first, data_first; /* slots */
    uint64_t data_slots, stride;      /* block n is in data slot n * stride, modulo their count */
    uint64_t inverse_stride;
    uint16_t lane_first[LANES_MIN]; /* object */
};

void aged_init(struct aged *a, const struct superblock *super);
/* Objects count in key order. Their versions are below 2^32. */
struct store_id aged_id(const struct aged *a, uint64_t index);
void aged_data(uint64_t slot, uint8_t block[STORE_BLOCK]);
void aged_page(const struct aged *a, uint64_t slot,
               uint8_t block[STORE_BLOCK]); /* if it is a leaf */
/* Turns a newly formatted store into this one. It computes every leaf once, for its checksums. */
void aged_write(const struct aged *a, void (*put)(uint64_t slot, const uint8_t *block));

#endif /* BENCH_STORE_LARGE_AGED_H */
