/*
 * Computes an object's placement group (PG) and its keys in the on-disk tree, from the parameters
 * of its pool. It also counts the tree's entries in each *lane*, a slice of the pool's placement
 * hash (paged/key.h).
 *
 * An entry's PG is always computed, never stored. So splitting a PG, or undoing a split, changes
 * only the pool's parameters (rule T15 in src/store/paged/README.md).
 */

#ifndef STORE_INDEX_PLACEMENT_H
#define STORE_INDEX_PLACEMENT_H

#include "store/index/usage.h"

enum { PLACEMENT_BYTES = 16 };

struct lane_group {
    uint32_t entries[TALLY_KINDS][CATALOG_LANES];
    struct lane_sum sums[TALLY_KINDS][CATALOG_LANES]; /* lane_sum.h */
    uint64_t tainted;   /* a bit for each lane whose sums may include lost entries */
    uint64_t recounted; /* a bit for each lane that had entries before a rebuild */
};

struct pool_use {
    struct hash_link by_id;
    struct list in_all;
    struct lanes lanes;
    struct lane_group **groups; /* NULL: it never had an entry */
    uint32_t groups_count;
    uint32_t
        last_root; /* no entry in the tree has a higher one. It never falls while the store is open */
    bool is_set;   /* otherwise `lanes` has only its number, and all objects are in lane 0 */
    bool is_current; /* by store_set_pool(), and not only from the disk */
};

struct placement {
    struct hash pools;
    struct list all_pools;
    uint64_t bytes;
    uint64_t lanes;           /* of all pools */
    bool is_uncounted;        /* the catalog lacked sums, so those in memory are only differences */
    struct lane_count *count; /* paged/lane_count.h; NULL unless it is under way */
};

void placement_init(struct store *s);
void placement_free(struct store *s);

struct pool_use *placement_find_pool(const struct store *s, uint32_t id);
struct pool_use *placement_get_pool(struct store *s, uint32_t id);
/* Ignored if it would change the keys of entries. */
void placement_set_pool(struct store *s, const struct lanes *lanes);

/* ---- Any object, as if it were in this pool ---- */

/* Asks config.root_kind() if the place depends on it. True: place and lane are final. */
bool placement_decide(struct store *s, const struct pool_use *pool, const struct store_id *id);
uint64_t placement_place(const struct store *s, const struct pool_use *pool,
                         const struct store_id *id);
uint32_t placement_lane(const struct store *s, const struct pool_use *pool,
                        const struct store_id *id);
/* It is decided, and its root belongs to this pool, which is set. */
bool placement_is_known(struct store *s, const struct pool_use *pool, const struct store_id *id);
/* T3: it is known, and yields the object's PG. */
bool placement_matches(struct store *s, const struct object *o);

/* ---- Objects whose placement is known ---- */

uint64_t placement_pg(const struct store *s, const struct store_id *id);
struct tree_key placement_entry_key(const struct store *s, const struct store_id *id);
struct tree_key placement_marker_key(const struct store *s, const struct store_id *id);

/* A TAKE carries the placement, since no published catalog may have it yet (T9): pool, turn and
 * PG count (4 bytes each), run shift and the root's kind (2 each). Replay returns 0 or -EBADMSG. */
void placement_put(const struct store *s, const struct store_id *id, uint8_t out[PLACEMENT_BYTES]);
int placement_replay(struct store *s, const struct store_id *id, const uint8_t in[PLACEMENT_BYTES]);

/* ---- Counters ---- */

struct lane_group *placement_get_group(struct store *s, struct pool_use *pool, uint32_t index);
struct lane_group *placement_find_group(const struct pool_use *pool, uint32_t lane); /* or NULL */
void placement_tally(struct store *s, const struct store_id *id, enum tally_kind which,
                     struct lane_sum sum, int sign);
void placement_recount_begin(struct store *s);
/* Paged-out entries in the PG's lanes, including those of other PGs that share its lane. */
uint64_t placement_count(const struct pool_use *pool, uint64_t pg);
/* False: no page, readable or not, has an entry of this PG. */
bool placement_may_have_entries(const struct pool_use *pool, uint64_t pg);

#endif /* STORE_INDEX_PLACEMENT_H */
