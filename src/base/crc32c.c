#include "base/crc32c.h"

#include <isa-l/crc.h>

#include "base/bytes.h"

#ifdef __x86_64__
#include <nmmintrin.h>

/* Up to this length, the processor's CRC instruction is done before ISA-L has set up its vectors. Frame headers and most message
 * bodies are that short. */
enum { CRC_SHORT_MAX = 128 };

__attribute__((target("sse4.2"))) static uint32_t crc32c_short(uint32_t start, const uint8_t *p,
                                                               size_t len)
{
    uint64_t wide = ~start;

    for (; len >= 8; p += 8, len -= 8)
        wide = _mm_crc32_u64(wide, get_u64(p));
    uint32_t crc = (uint32_t)wide;
    if (len >= 4)
        crc = _mm_crc32_u32(crc, get_u32(p));
    for (size_t i = len & 4; i < len; i++)
        crc = _mm_crc32_u8(crc, p[i]);
    return ~crc;
}

__attribute__((target("sse4.2"))) static uint32_t seed_in_registers(uint64_t image, uint64_t object,
                                                                    uint32_t block)
{
    const uint64_t crc = _mm_crc32_u64(_mm_crc32_u64(UINT32_MAX, (uint32_t)image), object);

    return ~_mm_crc32_u32((uint32_t)crc, block);
}
#endif

/* ISA-L takes lengths as int. */
enum { CRC_CHUNK_MAX = 1 << 30 };

/* ISA-L's function neither inverts the start value nor the result; the standard does both. */
uint32_t crc32c(uint32_t crc, const void *data, size_t len)
{
    const unsigned char *p = data;

#ifdef __x86_64__
    if (len <= CRC_SHORT_MAX && __builtin_cpu_supports("sse4.2"))
        return crc32c_short(crc, p, len);
#endif
    crc = ~crc;
    while (len > CRC_CHUNK_MAX) {
        crc = crc32_iscsi((unsigned char *)(uintptr_t)p, CRC_CHUNK_MAX, crc);
        p += CRC_CHUNK_MAX;
        len -= CRC_CHUNK_MAX;
    }
    if (len > 0)
        crc = crc32_iscsi((unsigned char *)(uintptr_t)p, (int)len, crc);
    return ~crc;
}

/*
 * The identity is 20 bytes that come before the data: u64 image without its layer, u64 object, u32
 * block, little-endian.
 */
__attribute__((noinline)) static uint32_t seed_in_memory(uint64_t image, uint64_t object,
                                                         uint32_t block)
{
    uint8_t identity[20];

    put_u64(identity, (uint32_t)image);
    put_u64(identity + 8, object);
    put_u32(identity + 16, block);
    return crc32c(0, identity, sizeof(identity));
}

uint32_t crc32c_block_seed(uint64_t image, uint64_t object, uint32_t block)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("sse4.2"))
        return seed_in_registers(image, object, block);
#endif
    return seed_in_memory(image, object, block);
}

uint32_t crc32c_block(uint64_t image, uint64_t object, uint32_t block, const void *data, size_t len)
{
    return crc32c(crc32c_block_seed(image, object, block), data, len);
}
