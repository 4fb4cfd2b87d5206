#include "cli/bench/bench.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/crc32c.h"

#define STAMP_MAGIC 0x3148434e45424b53ull /* "SKBENCH1" */

/* A mark: the version of our last write, 0 for none, and two bits. */
enum { MARK_VERSION = (1 << 30) - 1, MARK_UNSURE = 1 << 30, BAD_TOLD_MAX = 10 };
#define MARK_BUSY (1u << 31)

static uint32_t stamp_crc(const uint8_t *block)
{
    return crc32c(crc32c(0, block, 36), block + 40, BENCH_BLOCK - 40);
}

static void stamp_put(uint8_t *block, uint64_t run, uint64_t image, uint64_t offset,
                      uint32_t version)
{
    put_u64(block, STAMP_MAGIC);
    put_u64(block + 8, run);
    put_u64(block + 16, image);
    put_u64(block + 24, offset);
    put_u32(block + 32, version);
    put_u32(block + 36, stamp_crc(block));
}

void bench_check_write(struct bench_check *k, struct bench_image *i, uint64_t block, uint8_t *buf,
                       uint64_t offset, uint64_t len)
{
    uint32_t version = (i->marks[block] & MARK_VERSION) + 1;

    i->marks[block] = MARK_BUSY | (version & MARK_VERSION);
    for (uint64_t at = 0; at + BENCH_BLOCK <= len; at += BENCH_BLOCK)
        stamp_put(buf + at, k->run, i->id, offset + at, version);
}

void bench_check_written(struct bench_image *i, uint64_t block, bool is_done)
{
    i->marks[block] &= ~MARK_BUSY;
    if (!is_done)
        i->marks[block] |= MARK_UNSURE; /* it may hold either */
}

void bench_check_reading(struct bench_image *i, uint64_t block)
{
    if (i->marks != NULL)
        i->marks[block] |= MARK_BUSY;
}

bool bench_check_is_busy(const struct bench_image *i, uint64_t block)
{
    return i->marks != NULL && (i->marks[block] & MARK_BUSY) != 0;
}

bool bench_check_was_written(const struct bench_image *i, uint64_t block)
{
    return (i->marks[block] & MARK_VERSION) != 0;
}

/* NULL: it says what it should. `version`: the one it must be of, 0 if any will do. */
static const char *stamp_fault(const struct bench_check *k, const struct bench_image *i,
                               const uint8_t *block, uint64_t offset, uint32_t version)
{
    if (get_u64(block) != STAMP_MAGIC)
        return "does not hold what was written";
    if (get_u32(block + 36) != stamp_crc(block))
        return "is damaged";
    if (get_u64(block + 16) != i->id || get_u64(block + 24) != offset)
        return "holds another block's data";
    if (version != 0 && (get_u64(block + 8) != k->run || get_u32(block + 32) != version))
        return "holds an older write";
    return NULL;
}

void bench_check_read(struct bench_check *k, struct bench_image *i, uint64_t block,
                      const uint8_t *buf, uint64_t offset, uint64_t len, bool is_done)
{
    uint32_t mark = i->marks != NULL ? i->marks[block] : 0;
    uint32_t version = (mark & MARK_UNSURE) == 0 ? mark & MARK_VERSION : 0;

    if (i->marks != NULL)
        i->marks[block] &= ~MARK_BUSY;
    for (uint64_t at = 0; is_done && at + BENCH_BLOCK <= len; at += BENCH_BLOCK) {
        if (version == 0 && get_u64(buf + at) != STAMP_MAGIC) {
            k->unstamped++;
            continue;
        }
        const char *fault = stamp_fault(k, i, buf + at, offset + at, version);
        k->checked++;
        if (fault != NULL && k->bad++ < BAD_TOLD_MAX)
            fprintf(stderr, "%s: the block at byte %" PRIu64 " %s\n", i->name, offset + at, fault);
    }
}
