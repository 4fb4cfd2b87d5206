/*
 * The cache of objects that were read from the on-disk tree (*clean* objects), and of the knowledge
 * that an object does not exist. It also implements *pins*, which keep an object in memory while it
 * is in use.
 *
 * The cache's unit is the *family*: the layers of one object. It is *complete* if it has them all.
 * Otherwise it *knows* single layers, present or absent, and forgets none until it is evicted (T19).
 * The cache matches the published tree wherever the in-memory index does not override that tree, so
 * the index and the checkpoint need not know of pins.
 *
 * An object that a peek or a listing finds stays cached until the caller returns to the loop.
 */

#ifndef STORE_PAGED_CACHE_H
#define STORE_PAGED_CACHE_H

#include "base/prefetch.h"
#include "store/internal.h"
#include "store/tree/tree.h"

#define CACHE_PLACE \
    ((uint32_t)INT32_MAX) /* object.pg_place of a cached object, which is in no PG's list */

void cache_init(struct store *s);
void cache_halt(struct store *s);
void cache_free(struct store *s);
/* Both cover the page cache too. Pinned objects may exceed the limit. */
void cache_set_limit(struct store *s, uint64_t bytes);
uint64_t cache_bytes(const struct store *s);

/* Sets store.may_miss for good, before the first object leaves memory or becomes unknown. */
void cache_enable(struct store *s);
/* A start has found entries in the tree. */
void cache_start_cold(struct store *s);
/* After a publication, before the index stops hiding an id: the tree has `o` there, or nothing. */
void cache_update(struct store *s, const struct store_id *id, const struct object *o);

/* ---- Only while store.may_miss ---- */

/* The cached entry, unless the index hides it. NULL proves nothing without cache_require(). */
const struct object *cache_find(struct store *s, const struct store_id *id);
/* Aborts unless this layer counts as pinned. 0, or -EBADMSG if it is unknown. */
int cache_require(struct store *s, const struct store_id *id);
/* For a read that goes down under cache_hold(): aborts if a pin of a chain has left this layer out. */
void cache_require_held(struct store *s, const struct store_id *id);
/* As cache_require() for a write, of which some kinds are allowed on unknown objects. */
int cache_admit(struct store *s, const struct store_write *w);
/* This one layer counts as pinned for the turn. The entry must not be hidden. */
const struct object *cache_list_entry(struct store *s, const struct tree_item *entry);
void cache_list_resident(struct store *s, const struct store_id *id);

/* ---- At any time ---- */

/* Keeps the layers that are in memory now until store_unpin(), and reads nothing. */
void cache_hold(struct store *s, struct store_pin *pin);
/* Before a range becomes unknown: pinned families keep knowing which layers they lack. */
void cache_spare_pinned(struct store *s);
/* After the loss of a page: evicts all that it can, and visits the remaining entries. each() may start a write. */
void cache_evacuate(struct store *s,
                    void (*each)(struct store *s, const struct object *o, const void *arg),
                    const void *arg);

/* Fetches an object's map into the CPU's caches: a word for each run, and two checksums for each block. */
static inline void object_prefetch_map(const struct object *o)
{
    prefetch_range(o->map, o->runs * sizeof(uint64_t) + o->blocks * sizeof(uint32_t[2]));
}

#endif /* STORE_PAGED_CACHE_H */
