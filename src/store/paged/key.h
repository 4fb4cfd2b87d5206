/*
 * The keys of the on-disk object tree. Pure. Each object has an *entry*, which holds its state, and
 * a *marker*, an empty item by which the objects of one layer are found. Entries are ordered by
 * (pool, lane, root image, object, layer), and markers by (root image, layer, lane, object).
 *
 * An object's *place* is its placement hash (base/place.h). A PG holds the objects whose place has
 * some remainder modulo m * 2^j, where m is odd and fixed for a pool. A *lane* is the place modulo
 * m, followed by its low bits in reverse order. So a PG is a range of lanes, a split halves that
 * range, and no key ever changes (rule T15 in src/store/paged/README.md). A pool has the fewest such lanes
 * that are at least 8,192, on all disks: more would scatter a sequential write over too many leaves. In a
 * larger pool PGs share lanes, and their listings are filtered.
 *
 * Keys are big-endian, so that memcmp() orders them. In bytes:
 *
 *     entry   1, pool (4), lane (3), root (4), object (8), layer (4)
 *     marker  2, root (4), layer (4), lane (3), object (8)
 */

#ifndef STORE_PAGED_KEY_H
#define STORE_PAGED_KEY_H

#include "store/store.h"
#include "store/tree/page.h"

/* The first byte of a key, in both trees. */
enum key_kind {
    KEY_ENTRY = 1,
    KEY_MARKER,
    KEY_DATA_ROW,
    KEY_PAGE_ROW,
    KEY_ROOT,
    KEY_IMAGE,
    KEY_LANE,
    KEY_UNKNOWN,
    KEY_RESOLVED,
    KEY_POOL,
    KEY_DROP,
    KEY_SUM,
};

enum {
    LANES_MIN = 8192,
    LANES_TURN_MAX = 1 << 23, /* so that the end of the last lane fits into a key */
};

/* How a pool spreads its objects. */
struct lanes {
    uint32_t pool, turn, pg_count, run_shift; /* as in store_set_pool() */
    uint32_t odd, bits;                       /* there are odd << bits lanes */
};

/* False: no pool has these numbers. */
bool lanes_init(struct lanes *l, uint32_t pool, uint32_t turn, uint32_t pg_count,
                uint32_t run_shift);
uint64_t lanes_place(const struct lanes *l, bool is_volume, const struct store_id *id);
uint32_t lanes_lane(const struct lanes *l, uint64_t place);
uint64_t lanes_pg(const struct lanes *l, uint64_t place); /* as map_pg_of() */

/* The places with this remainder, and their lanes. */
struct lane_range {
    uint32_t modulus, remainder;
    uint32_t first, end;
    bool is_shared; /* its one lane also has other places */
};

/* `modulus` is l->odd times a power of two. */
struct lane_range lanes_of_places(const struct lanes *l, uint32_t modulus, uint32_t remainder);
/* Empty if the pool has no such PG. */
struct lane_range lanes_of_pg(const struct lanes *l, uint64_t pg);

struct tree_key key_of_entry(uint32_t pool, uint32_t lane, const struct store_id *id);
struct tree_key key_of_marker(uint32_t lane, const struct store_id *id);
/* The lower bound of a lane's entries. `lane` may be the end of a range. */
struct tree_key key_of_lane(uint32_t pool, uint32_t lane);

/* For tree_key_after(). */
enum {
    KEY_PREFIX_POOL = 5,    /* the entries of a pool */
    KEY_PREFIX_OBJECT = 20, /* the entries of an object's layers */
    KEY_PREFIX_ROOT = 5,    /* the markers of a root image's layers */
    KEY_PREFIX_LAYER = 9,   /* the markers of one layer */
};

static inline enum key_kind key_kind(const struct tree_key *key)
{
    return (enum key_kind)key->bytes[0];
}

uint32_t key_pool(const struct tree_key *key);      /* of an entry */
uint32_t key_lane(const struct tree_key *key);      /* of an entry or marker */
struct store_id key_id(const struct tree_key *key); /* likewise */

#endif /* STORE_PAGED_KEY_H */
