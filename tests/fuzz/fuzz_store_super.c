/* A superblock of any bytes is refused, or means the same when written again. */

#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "store/format.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Zones and reserved blocks lie apart and on the device, and the ring is reserved. */
static void check_ranges(const struct superblock *sb, uint64_t n)
{
    struct slot_range r[2 * SUPER_RANGES_MAX];
    const uint32_t reserved = superblock_reserved(sb, r),
                   count = reserved + superblock_zones(sb, r + reserved);
    const uint64_t first = ring_slot(sb, n), end = first + ring_contiguous(sb, n);
    bool has_ring = false;

    for (uint32_t i = 0; i < count; i++) {
        check(r[i].count > 0 && r[i].first + r[i].count <= sb->blocks);
        for (uint32_t k = 0; k < i; k++)
            check(r[k].first + r[k].count <= r[i].first || r[i].first + r[i].count <= r[k].first);
        has_ring |= i < reserved && r[i].first <= first && end <= r[i].first + r[i].count;
    }
    check(has_ring);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t block[STORE_BLOCK], again[STORE_BLOCK], third[STORE_BLOCK];
    struct superblock sb, twice;

    memset(block, 0, sizeof(block));
    memcpy(block, data, size < STORE_BLOCK ? size : STORE_BLOCK);
    superblock_decode(block, &sb);

    /* Every other input changes the geometry of a valid paged superblock. */
    if (size % 2 != 0) {
        sb = (struct superblock){.object_size = STORE_BLOCK,
                                 .blocks = 16384,
                                 .ring_first = 1,
                                 .ring_blocks = 600,
                                 .ring_spare = 1800,
                                 .is_paged = true,
                                 .is_upgraded = size % 4 == 3};
        superblock_encode(&sb, block);
        for (size_t i = 0; i < size && 364 + i < STORE_BLOCK; i++)
            block[364 + i] ^= data[i];
    }
    /* Past magic and crc, which no mutation would find. */
    memcpy(block, "SKERRYST", 8);
    put_u32(block + STORE_BLOCK - 4, crc32c(0, block, STORE_BLOCK - 4));
    if (superblock_decode(block, &sb) != 0)
        return 0;
    check(sb.copy < SUPER_COPIES && sb.ring_first + sb.ring_blocks <= sb.blocks / 2);
    check_ranges(&sb, sb.boot);
    superblock_encode(&sb, again);
    check(superblock_decode(again, &twice) == 0);
    superblock_encode(&twice, third);
    check(memcmp(again, third, STORE_BLOCK) == 0);
    return 0;
}
