#include "base/crc.h"

#include <isa-l/crc.h>
#include <isa-l/crc64.h>
#if defined(__x86_64__) && defined(__GNUC__)
#include <wmmintrin.h>
#define HAS_CLMUL
#endif

#include "base/bytes.h"

/*
 * A CRC is the remainder of a division by a polynomial over GF(2). All of these are reflected: the
 * top bit is the coefficient of x^0, and the polynomial is written without its highest term.
 */
static const uint64_t poly_ieee = 0xedb88320, poly_32c = 0x82f63b78, poly_nvme = 0x9a6c9329ac4bc9b5;

uint32_t crc_ieee(uint32_t crc, const void *data, size_t len)
{
    return crc32_gzip_refl(crc, data, len);
}

uint64_t crc_jones(uint64_t crc, const void *data, size_t len)
{
    return crc64_jones_refl(crc, data, len);
}

/* ---- CRC-64/NVME, which this version of ISA-L does not have ---- */

/* nvme_table[n][b]: what the byte b does to the crc when n bytes follow it. */
static uint64_t nvme_table[8][256];

/* Before main(), so that no thread can see half of it. */
__attribute__((constructor)) static void nvme_table_fill(void)
{
    for (unsigned b = 0; b < 256; b++) {
        uint64_t crc = b;
        for (int bit = 0; bit < 8; bit++)
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? poly_nvme : 0);
        nvme_table[0][b] = crc;
    }
    for (unsigned b = 0; b < 256; b++) {
        for (int n = 1; n < 8; n++) {
            uint64_t crc = nvme_table[n - 1][b];
            nvme_table[n][b] = (crc >> 8) ^ nvme_table[0][crc & 0xff];
        }
    }
}

static uint64_t nvme_by_table(uint64_t crc, const uint8_t *p, size_t len)
{
    for (; len >= 8; p += 8, len -= 8) {
        uint64_t word = crc ^ get_u64(p);
        crc = 0;
        for (int n = 0; n < 8; n++)
            crc ^= nvme_table[7 - n][(word >> (8 * n)) & 0xff];
    }
    for (; len > 0; p++, len--)
        crc = (crc >> 8) ^ nvme_table[0][(crc ^ *p) & 0xff];
    return crc;
}

#ifdef HAS_CLMUL
enum { FOLD_LANES = 4, FOLD_SIZE = FOLD_LANES * 16 };

/* Carry-less multiplication moves 64 bytes onto the next 64 without changing the remainder (Gopal
 * and others, "Fast CRC Computation for Generic Polynomials Using PCLMULQDQ"). The table does the
 * last 64. `len` is a multiple of them. */
__attribute__((target("pclmul"))) static uint64_t nvme_by_folding(uint64_t crc, const uint8_t *p,
                                                                  size_t len)
{
    const __m128i powers = _mm_set_epi64x(0x62242240ace5045a, 0xc32cdb31e18a84a); /* x^511, x^575 */
    __m128i lanes[FOLD_LANES];

    memcpy(lanes, p, sizeof(lanes));
    lanes[0] ^= _mm_set_epi64x(0, (long long)crc);
    for (size_t at = FOLD_SIZE; at < len; at += FOLD_SIZE) {
#pragma GCC unroll 4
        for (size_t i = 0; i < FOLD_LANES; i++)
            lanes[i] = _mm_clmulepi64_si128(lanes[i], powers, 0x00) ^
                       _mm_clmulepi64_si128(lanes[i], powers, 0x11) ^
                       _mm_loadu_si128((const void *)(p + at + 16 * i));
    }
    return nvme_by_table(0, (const uint8_t *)lanes, sizeof(lanes));
}
#endif

uint64_t crc_nvme(uint64_t crc, const void *data, size_t len)
{
#ifdef HAS_CLMUL
    const size_t whole = len - len % FOLD_SIZE;

    if (whole > FOLD_SIZE && __builtin_cpu_supports("pclmul"))
        return ~nvme_by_table(nvme_by_folding(~crc, data, whole), (const uint8_t *)data + whole,
                              len - whole);
#endif
    return ~nvme_by_table(~crc, data, len);
}

/* ---- Joining ---- */

/* a * b mod poly. `one` is the polynomial 1: the top bit of this width. */
static uint64_t poly_times(uint64_t a, uint64_t b, uint64_t poly, uint64_t one)
{
    uint64_t product = 0;

    for (uint64_t term = one; term != 0; term >>= 1) {
        if ((a & term) != 0)
            product ^= b;
        b = (b >> 1) ^ ((b & 1) != 0 ? poly : 0);
    }
    return product;
}

/* Zeros behind data multiply their remainder by x^8 each; what follows is then added. The
 * inversions of the start value and of the result cancel out. */
static uint64_t crc_join(uint64_t first, uint64_t second, uint64_t len, uint64_t poly, uint64_t one)
{
    uint64_t power = one >> 8; /* x^8, squared for each bit of len */

    for (; len > 0; len >>= 1) {
        if ((len & 1) != 0)
            first = poly_times(first, power, poly, one);
        power = poly_times(power, power, poly, one);
    }
    return first ^ second;
}

uint32_t crc_ieee_join(uint32_t first, uint32_t second, uint64_t len)
{
    return (uint32_t)crc_join(first, second, len, poly_ieee, (uint64_t)1 << 31);
}

uint32_t crc_32c_join(uint32_t first, uint32_t second, uint64_t len)
{
    return (uint32_t)crc_join(first, second, len, poly_32c, (uint64_t)1 << 31);
}

uint64_t crc_nvme_join(uint64_t first, uint64_t second, uint64_t len)
{
    return crc_join(first, second, len, poly_nvme, (uint64_t)1 << 63);
}
