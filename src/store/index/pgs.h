/*
 * Groups the resident objects (those in the in-memory index) by placement group (PG). A new object
 * first joins its PG's unsorted array, which costs a write next to nothing. It moves into the PG's
 * ordered sets (order.h) when the array gets long, or the PG is listed.
 *
 * A PG exists here while it has an object, resident or not, or an unknown range: keys whose index
 * page was lost (paged/unknown.h).
 */

#ifndef STORE_INDEX_PGS_H
#define STORE_INDEX_PGS_H

#include "store/index/order.h"
#include "store/index/trim.h"

struct pg {
    struct hash_link by_id;
    uint64_t id;
    struct pool_use *pool;
    uint32_t index;     /* in pgs.by_index */
    uint32_t objects;   /* resident */
    uint32_t *unsorted; /* handles, at their object.pg_place */
    uint32_t unsorted_count, unsorted_capacity;
    struct order orders[ORDER_KINDS];
    struct order_key split_from;
    struct pg_trim trim;
};

struct pgs {
    struct hash by_id;
    struct pg **by_index; /* NULL: free */
    uint32_t capacity, first_free;
    struct slab chunks;
    uint64_t bytes; /* besides the chunks */
};

void pgs_init(struct store *s);
void pgs_free(struct store *s);
uint64_t pgs_bytes(const struct store *s);

struct pg *pgs_find(const struct store *s, uint64_t id);
struct pg *pgs_get(struct store *s, uint64_t id);
void pgs_add(struct store *s, struct object *o, uint64_t id);
void pgs_remove(struct store *s, struct object *o);
/* The object's version, or whether it is a tombstone, may change. Once it has work, no call is needed. */
void pgs_touch(struct store *s, const struct object *o);

/* Sorts up to `limit` objects in. Returns how many; those whose lane is undecided stay out. */
uint32_t pgs_sort(struct store *s, struct pg *pg, uint32_t limit);
/* Before a pool's lanes change. */
void pgs_unsort(struct store *s, const struct pool_use *pool);

#endif /* STORE_INDEX_PGS_H */
