/*
 * Where the blocks of one object lie: runs of slots, and a crc for each block that has one, in one
 * allocation of minimal size: a word for each run, and 4 bytes for each checksum. Pure, except for malloc().
 *
 * Memory: a map belongs to its object; NULL is the empty map. A change that needs another size
 * allocates a new map.
 */

#ifndef STORE_INDEX_MAP_H
#define STORE_INDEX_MAP_H

#include "store/format.h"

/* `runs` words, then a crc for each of `blocks` blocks; the owner keeps the counts. If any block
 * has a second checksum, each crc is followed by one. */
struct map;

/* The whole of it, spread out. slots[i] 0: a hole; so are the blocks from `count` on, of which
 * nothing is written here. SLOT_ZEROS: zeros that are there, with a crc, but take no slot. */
struct layout {
    uint32_t count;
    uint32_t crcs[STORE_BLOCKS_MAX];
    uint32_t crcs2[STORE_BLOCKS_MAX]; /* block_crc2(); 0: none */
    uint64_t slots[STORE_BLOCKS_MAX];
};

static inline uint64_t layout_slot(const struct layout *l, uint32_t block)
{
    return block < l->count ? l->slots[block] : 0;
}

static inline void layout_set(struct layout *l, uint32_t block, uint64_t slot, uint32_t crc,
                              uint32_t crc2)
{
    while (l->count <= block)
        l->slots[l->count++] = 0;
    l->slots[block] = slot;
    l->crcs[block] = crc;
    l->crcs2[block] = crc2;
}

/* How many blocks from `first` on, which is no hole, lie in slots that follow each other, or are all
 * zeros. */
static inline uint32_t layout_run(const struct layout *l, uint32_t first)
{
    const uint64_t step = l->slots[first] != SLOT_ZEROS;
    uint64_t next = l->slots[first] + step;
    uint32_t b = first + 1;

    for (; b < l->count && l->slots[b] == next; b++)
        next += step;
    return b - first;
}

static inline void bitmap_set(uint64_t *words, uint32_t first, uint32_t count)
{
    for (uint32_t b = first, end = first + count, next; b < end; b = next) {
        next = (b | 63) + 1 < end ? (b | 63) + 1 : end;
        words[b / 64] |= UINT64_MAX >> (64 - (next - b)) << (b % 64);
    }
}

/* Blocks first .. first + count - 1 of the object into slots and crcs [0 .. count - 1]. */
void map_read(const struct map *m, uint32_t runs, uint32_t first, uint32_t count, uint64_t *slots,
              uint32_t *crcs, uint32_t *crcs2);
void map_spread(const struct map *m, uint32_t runs, struct layout *out);
void map_present(const struct map *m, uint32_t runs, uint32_t blocks,
                 uint64_t present[STORE_BLOCKS_MAX / 64]);

/* In the first run's word: some run is zeros. Hardly any map has it, and then nobody looks for them. */
#define MAP_HAS_ZEROS ((uint64_t)1 << 63)

static inline bool map_has_zeros(const struct map *m)
{
    return m != NULL && (*(const uint64_t *)m & MAP_HAS_ZEROS) != 0;
}

#define MAP_HAS_CRCS2 ((uint64_t)1 << 62) /* in the same word */

static inline bool map_has_crcs2(const struct map *m)
{
    return m != NULL && (*(const uint64_t *)m & MAP_HAS_CRCS2) != 0;
}

/* How many of the blocks first .. first + count - 1 are there; or only those without a slot. */
uint32_t map_count(const struct map *m, uint32_t runs, uint32_t first, uint32_t count,
                   bool only_zeros);

static inline uint32_t map_zeros(const struct map *m, uint32_t runs)
{
    return map_has_zeros(m) ? map_count(m, runs, 0, STORE_BLOCKS_MAX, true) : 0;
}

/* The i-th run, in its order: its first block, how many there are, the slot of the first. */
struct map_run {
    uint32_t first, count;
    uint64_t slot;
};
struct map_run map_run(const struct map *m, uint32_t i);

static inline const uint32_t *map_checksums(const struct map *m, uint32_t runs)
{
    return (const uint32_t *)((const uint64_t *)m + runs);
}

/* The checksums of the i-th block that is not a hole. */
static inline uint32_t map_crc(const struct map *m, uint32_t runs, uint32_t i)
{
    return map_checksums(m, runs)[i << map_has_crcs2(m)];
}

static inline uint32_t map_crc2(const struct map *m, uint32_t runs, uint32_t i)
{
    return map_has_crcs2(m) ? map_checksums(m, runs)[2 * i + 1] : 0;
}

/* Replace `m` (which it frees, or uses again) by what `l` says; tells the new counts. */
struct map *map_pack(struct map *m, uint32_t *runs, uint32_t *blocks, const struct layout *l);

struct map_block {
    uint64_t slot;
    uint32_t crc, crc2;
};

/* The same for one block that goes to another slot, if that leaves the runs as they are: most do in an
 * object that is overwritten at random. Returns what it was; slot 0: it takes map_pack(). */
struct map_block map_move(struct map *m, uint32_t runs, uint32_t block, uint64_t slot, uint32_t crc,
                          uint32_t crc2);

/* Gives a block of a longer run one of its own, for map_move(). Returns the map, which may have moved. */
struct map *map_isolate(struct map *m, uint32_t *runs, uint32_t blocks, uint32_t block);

struct map *map_copy(const struct map *m, uint32_t runs, uint32_t blocks);

/* Bytes of a map with these counts, with what the allocator takes for it. */
uint32_t map_bytes(const struct map *m, uint32_t runs, uint32_t blocks);

#endif /* STORE_INDEX_MAP_H */
