/*
 * An ordered set of resident objects (those in the in-memory index), at about six bytes each. It is
 * a sorted array of chunks of object handles. A chunk is itself sorted only when it is read or
 * split, so an insertion rarely touches other objects.
 */

#ifndef STORE_INDEX_ORDER_H
#define STORE_INDEX_ORDER_H

#include "store/internal.h"

enum {
    ORDER_CHUNK_SIZE = 512,
    ORDER_CHUNK_OBJECTS = 125,
};

/* In object.pg_place: the other bits are the handle of its chunk in ORDER_BY_ENTRY. */
#define ORDER_PLACED       ((uint32_t)1 << 31)
#define ORDER_NEWEST_STALE UINT64_MAX

enum order_kind { ORDER_BY_ENTRY, ORDER_BY_MARKER, ORDER_KINDS }; /* as those keys of the tree */

struct order_key {
    uint64_t words[3];
};

struct order_chunk {
    uint64_t newest; /* version; while it is stale, so is has_tombstones */
    uint16_t count;
    bool is_sorted, has_tombstones;
    uint32_t handles[ORDER_CHUNK_OBJECTS];
};

static_assert(sizeof(struct order_chunk) == ORDER_CHUNK_SIZE, "a power of two for the slab");

struct order_fence {
    struct order_key first; /* a lower bound of the chunk; ignored for the first one */
    struct order_chunk *chunk;
};

struct pool_use;

struct order {
    struct store *store;
    const struct pool_use *pool;
    struct order_fence *fences;
    uint32_t count, capacity;
    enum order_kind kind;
};

static inline bool order_key_less(const struct order_key *a, const struct order_key *b)
{
    if (a->words[0] != b->words[0])
        return a->words[0] < b->words[0];
    return a->words[1] != b->words[1] ? a->words[1] < b->words[1] : a->words[2] < b->words[2];
}

struct order_key order_key_make(enum order_kind kind, uint32_t lane, const struct store_id *id);
struct order_key order_key_of(const struct order *order, const struct store_id *id);
struct order_key order_key_after(struct order_key key);

/* An object's lane must not change while it is in the set. */
void order_insert(struct order *order, struct object *o);
void order_remove(struct order *order, const struct object *o);
void order_clear(struct order *order);

/* Valid until the set changes. Its filters skip whole chunks, and need ORDER_BY_ENTRY. They never
 * skip an object that has work, or version 0. */
struct order_scan {
    const struct order *order;
    uint64_t version_min;
    uint32_t fence, index;
    bool wants_tombstones;
};

struct order_scan order_seek(const struct order *order, const struct order_key *from);
struct object *order_next(struct order_scan *scan); /* NULL: the end */

#endif /* STORE_INDEX_ORDER_H */
