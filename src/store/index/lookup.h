/*
 * The store's internal interface for queries: look-ups, listings and counters.
 *
 * An object is *resident* if the in-memory index has it. Either its records are in the log (the
 * *ring*), or it is *frozen*: a checkpoint is moving it into the on-disk tree. The index *hides*,
 * or overrides, the tree's entry of a resident object, and of an object that was purged since the
 * entry was written.
 */

#ifndef STORE_INDEX_LOOKUP_H
#define STORE_INDEX_LOOKUP_H

#include "base/prng.h"
#include "store/paged/cache.h"
#include "store/paged/catalog.h"
#include "store/paged/seek.h"
#include "store/paged/unknown.h"
#include "store/index/lane_sum.h"
#include "store/index/pgs.h"
#include "store/index/placement.h"

/* The same for all layers: so a read that goes through them finds them together. */
static inline uint64_t object_key(const struct store_id *id)
{
    return mix64(mix64(store_layer_root(id->image)) ^ id->object);
}

void lookup_init(struct store *s);
/* In a store with a loop, before index_deinit(): the index has no task or timer from now on. */
void lookup_halt(struct store *s);
void lookup_deinit(struct store *s);
uint64_t lookup_bytes(const struct store *s); /* of memory, besides the cache */
/* After each tree_set_root() of the object tree, and before any frozen object leaves the index. */
void lookup_published(struct store *s);
/* An entry of the tree becomes resident, or leaves the index again. */
void lookup_page_in(struct store *s, struct object *o, uint64_t pg);
void lookup_page_out(struct store *s, struct object *o);
/* As loop_wake(), but also for an offline tool's store, which has no loop. */
void lookup_wake(struct store *s, struct task *task);

struct store_key key_export(struct tree_key key);
struct tree_key key_import(struct store_key key);

/* Resident or cached, also if it is hidden. NULL proves nothing unless it is pinned and known. */
static inline const struct object *lookup_object(struct store *s, const struct store_id *id)
{
    const struct object *o = object_find(s, id);

    return o == NULL && s->may_miss ? cache_find(s, id) : o;
}

/* index.c */
bool object_exists(struct store *s, const struct store_id *id); /* resident, in any layer */
void object_trim(struct store *s, struct object *o); /* a tombstone at rest in the ring */

/* show.c */
void object_show(const struct store *s, const struct object *o, struct store_object *out);

#endif /* STORE_INDEX_LOOKUP_H */
