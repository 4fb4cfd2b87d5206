/*
 * Computes both checksums of a stored block, CRC-32C and CRC-64/Jones, in one pass where the CPU
 * allows.
 */

#ifndef BASE_CRC_PAIR_H
#define BASE_CRC_PAIR_H

#include <stdint.h>

enum { CRC_PAIR_BLOCK = 4096 };

struct crc_pair {
    uint32_t castagnoli; /* crc32c(seed, block) */
    uint64_t jones;      /* crc_jones(0, block) */
};

struct crc_pair crc_pair(uint32_t seed, const void *block);

/* The second alone, by whichever way is faster. */
uint64_t crc_pair_jones(const void *block);

#endif /* BASE_CRC_PAIR_H */
