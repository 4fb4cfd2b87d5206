/* Reads the bitmap `present`, which has a bit for each allocated block of an object. */

#ifndef OSD_BLOCKS_H
#define OSD_BLOCKS_H

#include "store/store.h"

static inline bool osd_has_block(const uint64_t *present, uint32_t block)
{
    return (present[block / 64] >> (block % 64) & 1) != 0;
}

/* The first allocated block from `block` on. STORE_BLOCKS_MAX: there is none. */
static inline uint32_t osd_next_block(const uint64_t *present, uint32_t block)
{
    while (block < STORE_BLOCKS_MAX && !osd_has_block(present, block))
        block++;
    return block;
}

static inline uint32_t osd_count_blocks(const uint64_t present[STORE_BLOCKS_MAX / 64])
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < STORE_BLOCKS_MAX / 64; i++)
        count += (uint32_t)__builtin_popcountll(present[i]);
    return count;
}

#endif /* OSD_BLOCKS_H */
