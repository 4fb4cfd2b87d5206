#include "store/index/map.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

/* A run is one word: first block (8 bits), count - 1 (8 bits), slot (46 bits). */
enum { RUN_COUNT_SHIFT = 8, RUN_SLOT_SHIFT = 16, MALLOC_HEADER = 8, MALLOC_ALIGN = 16 };

static uint32_t run_first(uint64_t run)
{
    return (uint32_t)(run & 0xff);
}

static uint32_t run_count(uint64_t run)
{
    return (uint32_t)(run >> RUN_COUNT_SHIFT & 0xff) + 1;
}

static uint32_t run_end(uint64_t run)
{
    return run_first(run) + run_count(run);
}

static uint64_t run_slot(uint64_t run)
{
    return (run & ~(MAP_HAS_ZEROS | MAP_HAS_CRCS2)) >> RUN_SLOT_SHIFT;
}

/* How many runs a search for `block` can skip. If run number `block` begins at that block, as after random writes all over an
 * object, each run before it is one block. */
static uint32_t runs_to_skip(const uint64_t *words, uint32_t runs, uint32_t block)
{
    return block < runs && run_first(words[block]) == block ? block : 0;
}

static uint32_t map_size(uint32_t runs, uint32_t blocks, bool has_crcs2)
{
    return runs * (uint32_t)sizeof(uint64_t) + (blocks << has_crcs2) * (uint32_t)sizeof(uint32_t);
}

struct map *map_copy(const struct map *m, uint32_t runs, uint32_t blocks)
{
    const uint32_t size = map_size(runs, blocks, map_has_crcs2(m));

    return m != NULL ? memcpy(mem_realloc(NULL, size), m, size) : NULL;
}

uint32_t map_bytes(const struct map *m, uint32_t runs, uint32_t blocks)
{
    uint32_t size = map_size(runs, blocks, map_has_crcs2(m));

    return size == 0 ? 0 : (size + MALLOC_HEADER + MALLOC_ALIGN - 1) / MALLOC_ALIGN * MALLOC_ALIGN;
}

void map_read(const struct map *m, uint32_t runs, uint32_t first, uint32_t count, uint64_t *slots,
              uint32_t *crcs, uint32_t *crcs2)
{
    const uint64_t *words = (const uint64_t *)m;

    memset(slots, 0, count * sizeof(*slots));
    memset(crcs, 0, count * sizeof(*crcs));
    memset(crcs2, 0, count * sizeof(*crcs2));
    if (m == NULL)
        return;
    const uint32_t *checksums = map_checksums(m, runs), end = first + count;
    const bool has_crcs2 = map_has_crcs2(m);
    for (uint32_t i = runs_to_skip(words, runs, first), before = i;
         i < runs && run_first(words[i]) < end; before += run_count(words[i++])) {
        const uint64_t run = words[i];
        if (run_end(run) <= first)
            continue;
        const uint32_t skipped = first > run_first(run) ? first - run_first(run) : 0;
        const uint32_t to = (run_end(run) < end ? run_end(run) : end) - first;
        const uint32_t *crc = checksums + ((before + skipped) << has_crcs2);
        const uint64_t step = slot_step(run_slot(run));
        uint64_t slot = run_slot(run) + skipped * step;
        for (uint32_t k = run_first(run) + skipped - first; k < to; k++, slot += step) {
            slots[k] = slot;
            crcs[k] = *crc++;
            if (has_crcs2)
                crcs2[k] = *crc++;
        }
    }
}

void map_spread(const struct map *m, uint32_t runs, struct layout *out)
{
    const uint64_t *words = (const uint64_t *)m;
    size_t b = 0;

    out->count = 0;
    if (m == NULL)
        return;
    const uint32_t *crc = map_checksums(m, runs);
    const bool has_crcs2 = map_has_crcs2(m);
    for (uint32_t i = 0; i < runs; i++) {
        const size_t first = run_first(words[i]), end = run_end(words[i]);
        uint64_t slot = run_slot(words[i]);
        const uint64_t step = slot_step(slot);
        for (; b < first; b++)
            out->slots[b] = 0;
        for (; b < end; b++, slot += step) { /* most runs are short: no memcpy() */
            out->slots[b] = slot;
            out->crcs[b] = *crc++;
            out->crcs2[b] = has_crcs2 ? *crc++ : 0;
        }
    }
    out->count = (uint32_t)b;
}

void map_present(const struct map *m, uint32_t runs, uint32_t blocks,
                 uint64_t present[STORE_BLOCKS_MAX / 64])
{
    const uint64_t *words = (const uint64_t *)m;

    memset(present, 0, STORE_BLOCKS_MAX / 8);
    if (runs > 0 && run_end(words[runs - 1]) == blocks) { /* no holes */
        bitmap_set(present, 0, blocks);
        return;
    }
    for (uint32_t i = 0; i < runs; i++)
        bitmap_set(present, run_first(words[i]), run_count(words[i]));
}

uint32_t map_count(const struct map *m, uint32_t runs, uint32_t first, uint32_t count,
                   bool only_zeros)
{
    const uint64_t *words = (const uint64_t *)m;
    const uint32_t end = first + count;
    uint32_t found = 0;

    for (uint32_t i = runs_to_skip(words, runs, first); i < runs && run_first(words[i]) < end;
         i++) {
        uint32_t from = run_first(words[i]), to = from + run_count(words[i]);
        if (to <= first || (only_zeros && run_slot(words[i]) != SLOT_ZEROS))
            continue;
        found += (to < end ? to : end) - (from > first ? from : first);
    }
    return found;
}

struct map_run map_run(const struct map *m, uint32_t i)
{
    uint64_t word = ((const uint64_t *)m)[i];

    return (struct map_run){run_first(word), run_count(word), run_slot(word)};
}

static bool layout_has_crcs2(const struct layout *l)
{
    for (uint32_t b = 0; b < l->count; b++) {
        if (l->slots[b] != 0 && l->crcs2[b] != 0)
            return true;
    }
    return false;
}

struct map *map_pack(struct map *m, uint32_t *runs, uint32_t *blocks, const struct layout *l)
{
    const uint32_t old = map_size(*runs, *blocks, map_has_crcs2(m));
    const bool has_crcs2 = layout_has_crcs2(l);
    uint64_t words[STORE_BLOCKS_MAX], slots = 0;
    uint32_t crcs[2 * STORE_BLOCKS_MAX], words_count = 0, crcs_count = 0;

    for (uint32_t b = 0; b < l->count;) {
        if (l->slots[b] == 0) {
            b++;
            continue;
        }
        uint32_t count = layout_run(l, b);
        words[words_count++] =
            b | (uint64_t)(count - 1) << RUN_COUNT_SHIFT | l->slots[b] << RUN_SLOT_SHIFT;
        slots |= l->slots[b];
        for (const uint32_t end = b + count; b < end; b++) {
            crcs[crcs_count++] = l->crcs[b];
            if (has_crcs2)
                crcs[crcs_count++] = l->crcs2[b];
        }
    }
    *runs = words_count;
    *blocks = crcs_count >> has_crcs2;

    uint32_t size = map_size(*runs, *blocks, has_crcs2);
    if (size == 0) {
        free(m);
        return NULL;
    }
    if ((slots & SLOT_ZEROS) != 0) /* a bit that no other slot has */
        words[0] |= MAP_HAS_ZEROS;
    if (has_crcs2)
        words[0] |= MAP_HAS_CRCS2;
    if (size != old) {
        free(m);
        m = mem_realloc(NULL, size);
    }
    memcpy(m, words, words_count * sizeof(*words));
    memcpy((uint8_t *)m + words_count * sizeof(*words), crcs, crcs_count * sizeof(*crcs));
    return m;
}

/* Blocks first .. end - 1 of a run that is not zeros. */
static uint64_t run_part(uint64_t run, uint32_t first, uint32_t end)
{
    return first | (uint64_t)(end - first - 1) << RUN_COUNT_SHIFT |
           (run_slot(run) + first - run_first(run)) << RUN_SLOT_SHIFT;
}

struct map *map_isolate(struct map *m, uint32_t *runs, uint32_t blocks, uint32_t block)
{
    uint64_t *words = (uint64_t *)m;
    uint32_t i = *runs;

    while (i > 0 && run_first(words[i - 1]) > block)
        i--;
    if (i-- == 0 || run_end(words[i]) <= block || run_count(words[i]) == 1 || map_has_zeros(m))
        return m;
    const uint64_t run = words[i];
    const bool has_before = run_first(run) < block, has_after = block + 1 < run_end(run);
    const uint32_t more = (uint32_t)has_before + has_after;
    const size_t size = map_size(*runs, blocks, map_has_crcs2(m));

    /* A small block can seldom grow in place, and realloc() bypasses the thread's cache. */
    words = memcpy(mem_realloc(NULL, size + more * sizeof(*words)), m, i * sizeof(*words));
    memcpy(words + i + more, (const uint64_t *)m + i, size - i * sizeof(*words));
    free(m);
    if (has_before)
        words[i++] = run_part(run, run_first(run), block);
    words[i++] = run_part(run, block, block + 1);
    if (has_after)
        words[i] = run_part(run, block + 1, run_end(run));
    words[0] |= run & MAP_HAS_CRCS2;
    *runs += more;
    return (struct map *)words;
}

/* Would they be one run? */
static bool run_goes_on(uint64_t run, uint64_t next)
{
    return run_end(run) == run_first(next) && run_slot(run) + run_count(run) == run_slot(next);
}

struct map_block map_move(struct map *m, uint32_t runs, uint32_t block, uint64_t slot, uint32_t crc,
                          uint32_t crc2)
{
    uint64_t *words = (uint64_t *)m;
    const uint64_t moved = block | slot << RUN_SLOT_SHIFT;
    uint32_t i = runs_to_skip(words, runs, block), blocks_before = i;

    while (i < runs && run_first(words[i]) < block)
        blocks_before += run_count(words[i++]);
    if (i == runs || run_first(words[i]) != block || run_count(words[i]) != 1 || map_has_zeros(m) ||
        map_has_crcs2(m) != (crc2 != 0))
        return (struct map_block){0};
    if ((i > 0 && run_goes_on(words[i - 1], moved)) ||
        (i + 1 < runs && run_goes_on(moved, words[i + 1])))
        return (struct map_block){0};
    uint32_t *checksums = (uint32_t *)(words + runs) + (blocks_before << map_has_crcs2(m));
    const struct map_block before = {run_slot(words[i]), checksums[0],
                                     crc2 != 0 ? checksums[1] : 0};
    words[i] = moved | (words[i] & MAP_HAS_CRCS2);
    checksums[0] = crc;
    if (crc2 != 0)
        checksums[1] = crc2;
    return before;
}
