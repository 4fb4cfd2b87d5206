/*
 * For each group of 4,096 slots (blocks of a device), a weighted sum of the checksums of its
 * blocks. Scrub compares the sum with what it reads, so it needs no index to check a group.
 *
 * The checksums are not seeded with the block's identity, since scrub does not know a block's
 * owner. The weight is odd, so one changed checksum always changes the sum. It depends on the slot,
 * so swapped blocks change the sum too.
 */

#ifndef STORE_SCRUB_SUMS_H
#define STORE_SCRUB_SUMS_H

#include "store/index/map.h"
#include "store/space/slots.h"

/* All fields wrap around, so this also expresses a difference. */
struct group_sum {
    uint32_t crcs, crcs2;
    uint16_t slots;
    uint16_t slots_without_crc2;
};

/* `sign`: 1 or -1. */
static inline void group_sum_add(struct group_sum *sum, int sign, uint64_t slot, uint32_t crc,
                                 uint32_t crc2)
{
    const uint32_t mixed = (uint32_t)slot * 0x9e3779b1u;
    const uint32_t weight = ((mixed ^ mixed >> 15) | 1) * (uint32_t)sign;

    sum->crcs += weight * crc;
    sum->crcs2 += weight * crc2;
    sum->slots = (uint16_t)(sum->slots + sign);
    if (crc2 == 0)
        sum->slots_without_crc2 = (uint16_t)(sum->slots_without_crc2 + sign);
}

void group_sum_merge(struct group_sum *sum, int sign, const struct group_sum *other);

/* A block's crc32c_block(), XOR its object's seed, XOR its own, is the plain crc32c() of its data. */
uint32_t sums_object_seed(const struct store_id *id);

extern uint32_t sums_block_seeds[STORE_BLOCKS_MAX];

static inline uint32_t sums_block_seed(uint32_t block)
{
    return sums_block_seeds[block];
}

/*
 * The sums of one device, over the blocks that the index names and the settled pages.
 *
 * Scrub *watches* one group while it reads it. Blocks that arrive meanwhile are ignored, and those that leave are struck off.
 * So writes neither wait for scrub nor make it start over.
 */
struct sums {
    struct group_sum *groups;
    uint64_t groups_count;
    uint64_t watched;                    /* UINT64_MAX: none */
    uint64_t members[SLOTS_GROUP_WORDS]; /* of the watched group */
    struct group_sum expected;           /* of the members */
};

void sums_grow(struct sums *sums, uint64_t groups_count); /* from zeros at first */
void sums_deinit(struct sums *sums);
void sums_strike_off(struct sums *sums, uint64_t slot, uint32_t crc, uint32_t crc2);

static inline void sums_add(struct sums *sums, uint64_t slot, uint32_t crc, uint32_t crc2)
{
    group_sum_add(&sums->groups[slot / SLOTS_GROUP], 1, slot, crc, crc2);
}

static inline void sums_remove(struct sums *sums, uint64_t slot, uint32_t crc, uint32_t crc2)
{
    group_sum_add(&sums->groups[slot / SLOTS_GROUP], -1, slot, crc, crc2);
    if (slot / SLOTS_GROUP == sums->watched)
        sums_strike_off(sums, slot, crc, crc2);
}

void sums_add_layout(struct sums *sums, const struct store_id *id, const struct layout *l);

#endif /* STORE_SCRUB_SUMS_H */
