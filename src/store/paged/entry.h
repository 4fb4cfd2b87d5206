/*
 * Encodes and decodes the value of an object's *entry* in the on-disk tree: the object's version,
 * and where its blocks are. Pure. The *span* reaches from its first block to its last, and a *run*
 * is blocks in consecutive slots of the disk. Sizes are in bytes.
 *
 *   version (8), flags (1: 1 tombstone, 2 second checksums), shard (1), first block (1), span - 1 (1)
 *   a bitmap over the span of the blocks that are present, and one of those that begin a run
 *   a slot (6) for each run; SLOT_ZEROS for zeros
 *   a CRC-32C (4) for each block, then with flag 2 a second checksum (4) for each
 *
 * An object without blocks has a span of one absent block.
 */

#ifndef STORE_PAGED_ENTRY_H
#define STORE_PAGED_ENTRY_H

#include "store/index/map.h"
#include "store/tree/page.h"

enum {
    ENTRY_HEADER = 12,
    ENTRY_SLOT = 6,
    ENTRY_BLOCK_MAX = ENTRY_SLOT + 8,
    ENTRY_VALUE_MAX = ENTRY_HEADER + 2 * STORE_BLOCKS_MAX / 8 + STORE_BLOCKS_MAX * ENTRY_BLOCK_MAX,
};

enum { OBJECTS_MIRRORED_FROM = 2 }; /* the lowest level of the object tree that has mirrors */

struct entry {
    uint64_t version;
    uint8_t shard;
    bool deleted;
};

/* The most that an entry and its marker take in leaves, however its blocks are scattered (T10).
 * `span` is at least the distance from its first block to the end of its last. */
static inline uint32_t entry_charge(uint32_t blocks, uint32_t span)
{
    const uint32_t bitmap = blocks == 0 ? 1 : (span + 7) / 8;

    return 2 * TREE_ITEM_HEADER + ENTRY_HEADER + 2 * bitmap + blocks * ENTRY_BLOCK_MAX;
}

/* Returns the length. */
uint32_t entry_encode(uint8_t value[ENTRY_VALUE_MAX], const struct entry *e,
                      const struct layout *l);

/* Is it a well-formed marker, or an entry whose slots lie on a device of so many blocks? */
bool entry_is_valid(const struct tree_item *item, uint64_t device_blocks);

/* These take valid entries, as the tree returns them. `l` may be NULL. */
struct entry entry_decode(struct slice value, struct layout *l);
void entry_present(struct slice value, uint64_t present[STORE_BLOCKS_MAX / 64]);

/* The object tree's format. The device's size is read at each use, since a disk may grow. */
struct tree_format entry_tree_format(uint64_t nonce, uint64_t *device_blocks);

#endif /* STORE_PAGED_ENTRY_H */
