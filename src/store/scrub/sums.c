#include "store/scrub/sums.h"

#include <stdlib.h>

#include "base/crc32c.h"
#include "store/internal.h"

/* ---- Seeds. A CRC is linear, so each byte of a block's identity contributes a constant of its own. ---- */

uint32_t sums_block_seeds[STORE_BLOCKS_MAX];
static uint32_t image_seeds[4][256], object_seeds[8][256];

static const uint8_t zeros[STORE_BLOCK];

static uint32_t crc_of_zeros(uint64_t image, uint64_t object, uint32_t block)
{
    return crc32c_block(image, object, block, zeros, STORE_BLOCK);
}

static void seeds_add_bit(uint32_t table[256], uint32_t bit, uint32_t seed)
{
    for (uint32_t i = 0; i < 1u << bit; i++)
        table[i | 1u << bit] = table[i] ^ seed;
}

__attribute__((constructor)) static void seeds_fill(void)
{
    const uint32_t base = crc_of_zeros(0, 0, 0);

    sums_block_seeds[0] = base ^ crc32c(0, zeros, STORE_BLOCK);
    for (uint32_t bit = 0; bit < 8; bit++)
        seeds_add_bit(sums_block_seeds, bit, base ^ crc_of_zeros(0, 0, 1u << bit));
    for (uint32_t bit = 0; bit < 32; bit++)
        seeds_add_bit(image_seeds[bit / 8], bit % 8, base ^ crc_of_zeros(1ull << bit, 0, 0));
    for (uint32_t bit = 0; bit < 64; bit++)
        seeds_add_bit(object_seeds[bit / 8], bit % 8, base ^ crc_of_zeros(0, 1ull << bit, 0));
}

uint32_t sums_object_seed(const struct store_id *id)
{
    uint32_t seed = 0;

    for (uint64_t i = 0, rest = (uint32_t)id->image; rest != 0; i++, rest >>= 8)
        seed ^= image_seeds[i][rest & 0xff];
    for (uint64_t i = 0, rest = id->object; rest != 0; i++, rest >>= 8)
        seed ^= object_seeds[i][rest & 0xff];
    return seed;
}

/* ---- Sums ---- */

void group_sum_merge(struct group_sum *sum, int sign, const struct group_sum *other)
{
    sum->crcs += (uint32_t)sign * other->crcs;
    sum->crcs2 += (uint32_t)sign * other->crcs2;
    sum->slots = (uint16_t)(sum->slots + sign * other->slots);
    sum->slots_without_crc2 =
        (uint16_t)(sum->slots_without_crc2 + sign * other->slots_without_crc2);
}

void sums_grow(struct sums *sums, uint64_t groups_count)
{
    check(groups_count >= sums->groups_count);
    if (sums->groups == NULL)
        sums->watched = UINT64_MAX;
    sums->groups = array_extend(sums->groups, sums->groups_count * sizeof(*sums->groups),
                                groups_count * sizeof(*sums->groups));
    sums->groups_count = groups_count;
}

void sums_deinit(struct sums *sums)
{
    free(sums->groups);
    *sums = (struct sums){0};
}

void sums_strike_off(struct sums *sums, uint64_t slot, uint32_t crc, uint32_t crc2)
{
    if (!bitmap_has(sums->members, slot % SLOTS_GROUP))
        return;
    slots_clear_bits(sums->members, sums->watched, slot, 1);
    group_sum_add(&sums->expected, -1, slot, crc, crc2);
}

void sums_add_layout(struct sums *sums, const struct store_id *id, const struct layout *l)
{
    const uint32_t seed = sums_object_seed(id);

    for (uint32_t b = 0; b < l->count; b++) {
        if (slot_is_real(l->slots[b]))
            sums_add(sums, l->slots[b], l->crcs[b] ^ seed ^ sums_block_seed(b), l->crcs2[b]);
    }
}
