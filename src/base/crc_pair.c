/*
 * Computes the CRC-32C and the CRC-64 of a 4 KiB block in one pass.
 *
 * CRC-32C has its own instruction, and CRC-64 is computed by carry-less multiplication (crc.c).
 * They use different units of the CPU, so one loop does both in the time of either. ISA-L has no
 * such function, and multiplies 256 bits at once only with AVX-512. On a CPU with AVX-512, both
 * checksums are left to ISA-L.
 */

#include "base/crc_pair.h"

#include <isa-l/crc.h>
#include <stdbool.h>

#include "base/bytes.h"
#include "base/crc.h"

#ifdef __x86_64__
#include <immintrin.h>

#define WIDE __attribute__((target("avx2,pclmul,vpclmulqdq")))

/* Each instruction waits for the last one of its lane, so there are several. */
enum { LANES = 4, LANE = sizeof(__m256i), QUARTER = CRC_PAIR_BLOCK / LANES };

static bool one_pass_is_faster(void)
{
    return __builtin_cpu_supports("vpclmulqdq") && __builtin_cpu_supports("avx2") &&
           !__builtin_cpu_supports("avx512f");
}

/* As if a quarter of zeros followed. */
WIDE static uint64_t skip_quarter(uint64_t crc)
{
    const __m128i factors = _mm_set_epi64x(0x170076fa /* x^8159 */, (long long)crc);

    return _mm_crc32_u64(0, (uint64_t)_mm_clmulepi64_si128(factors, factors, 0x01)[0]);
}

WIDE static struct crc_pair in_one_pass(uint32_t seed, const uint8_t *block)
{
    const __m256i powers =
        _mm256_broadcastsi128_si256(/* x^1023, x^1087 */
                                    _mm_set_epi64x((long long)0x768361524d29ed0b,
                                                   (long long)0xcc26fa7c57f8054c));
    __m256i folded[LANES] = {{-1}}, sums[LANES];
    uint64_t quarters[LANES] = {~seed};

    for (size_t at = 0; at < QUARTER; at += LANE) {
#pragma GCC unroll 4
        for (size_t i = 0; i < LANES; i++) {
            const uint8_t *next = block + at * LANES + i * LANE;
            __builtin_prefetch(next + CRC_PAIR_BLOCK);
            sums[i] = folded[i] ^ _mm256_loadu_si256((const void *)next);
            folded[i] = _mm256_clmulepi64_epi128(sums[i], powers, 0x00) ^
                        _mm256_clmulepi64_epi128(sums[i], powers, 0x11);
#pragma GCC unroll 4
            for (size_t q = 0; q < LANES; q++)
                quarters[q] = _mm_crc32_u64(quarters[q], get_u64(block + q * QUARTER + at + 8 * i));
        }
    }
    for (size_t q = 1; q < LANES; q++)
        quarters[q] ^= skip_quarter(quarters[q - 1]);
    return (struct crc_pair){~(uint32_t)quarters[LANES - 1],
                             crc_jones(UINT64_MAX, sums, sizeof(sums))};
}
#endif

struct crc_pair crc_pair(uint32_t seed, const void *block)
{
#ifdef __x86_64__
    if (one_pass_is_faster())
        return in_one_pass(seed, block);
#endif
    return (struct crc_pair){~crc32_iscsi((uint8_t *)(uintptr_t)block, CRC_PAIR_BLOCK, ~seed),
                             crc_jones(0, block, CRC_PAIR_BLOCK)};
}

uint64_t crc_pair_jones(const void *block)
{
#ifdef __x86_64__
    if (one_pass_is_faster())
        return in_one_pass(0, block).jones;
#endif
    return crc_jones(0, block, CRC_PAIR_BLOCK);
}
