/*
 * Encodes and decodes the rows of the catalog, the B+tree with a store's metadata
 * (catalog.h). Pure. The first byte of a key is its kind (enum key_kind). Sizes are in bytes; keys
 * are big-endian and padded with zeros.
 *
 *   key                                            value
 *   5, root (4)                                    pool (4), kind (1: 0 undecided, 1 image, 2 volume)
 *   6, image (8)                                   entries, objects, tombstones, slots (8 each)
 *   7, pool (4), lane / 64 (3)                     bitmap of its lanes that have entries (8), their counts (4 each)
 *   8, serial (8), pool, modulus, remainder (4 each)  first and end key of an unknown range, newest version (8);
 *                                                  its last root (4), unless that is 0
 *   9, likewise                                    none. Only in a LOST record: resolves ranges up to that serial
 *   10, pool (4)                                   turn, PG count, run shift (4 each)
 *   11, PG, version (8 each), boot (4)             none: a dropped write that has not been reported
 *   12, pool (4), lane / 64 (3)                    bitmap of its lanes whose sums are known (8), their slots and digests (8 each)
 */

#ifndef STORE_PAGED_CATALOG_ROW_H
#define STORE_PAGED_CATALOG_ROW_H

#include "store/paged/key.h"

enum {
    CATALOG_LANES = 64, /* in a row */
    CATALOG_VALUE_MAX = 8 + 16 * CATALOG_LANES,
    CATALOG_PGS_MAX = 1 << 17, /* in a pool: as many as the largest cluster has */
};

struct tally {
    uint64_t entries, objects, tombstones, slots;
};

struct lane_sum {
    uint64_t slots, digest;
};

/* Objects with a key in this range and a place with this remainder. Modulus 0: it is of markers. */
struct unknown_range {
    struct tree_key first, end;
    uint64_t serial, newest;
    uint32_t pool, modulus, remainder;
    uint32_t last_root; /* objects of higher roots are not unknown; 0: there is no such bound */
};

struct catalog_row {
    enum key_kind kind;
    union {
        struct {
            uint32_t id, pool;
            enum store_root_kind kind;
        } root;
        struct {
            uint64_t id;
            struct tally tally;
        } image;
        struct {
            uint32_t pool, group;
            uint32_t entries[CATALOG_LANES];
        } lane;
        struct {
            uint32_t pool, group;
            uint64_t known;
            struct lane_sum lanes[CATALOG_LANES];
        } sums;
        struct unknown_range range; /* KEY_UNKNOWN, KEY_RESOLVED */
        struct lanes pool;
        struct store_drop drop;
    };
};

struct tree_item catalog_row_encode(const struct catalog_row *row,
                                    uint8_t value[CATALOG_VALUE_MAX]);
/* 0, or -EBADMSG unless the item is exactly what a valid row encodes to. */
int catalog_row_decode(const struct tree_item *item, struct catalog_row *out);

#endif /* STORE_PAGED_CATALOG_ROW_H */
