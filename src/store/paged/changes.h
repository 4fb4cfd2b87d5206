/*
 * Collects the changes that the next checkpoint makes to the on-disk object tree. T1 and T3 are
 * rules in src/store/paged/README.md.
 *
 * The tree loses the entries that were *taken*: before a write changes an object of the tree, the
 * object's old state, its *base*, is logged in a TAKE record (T1). The tree gains the objects that
 * were *frozen*: the checkpoint has made them immutable, and removed them from the log, or *ring*
 * (T3). *Publication* makes the new tree the current one. An object has these states, where a
 * SHADOW hides the entry of a purged object:
 *
 *                     a write                      its turn: the base is saved
 *     only in the tree -------> CLEAN -------------------------------------------> RING --purged--> SHADOW
 *            ^                  |   ^                                              |  ^                |
 *            +--no write waits--+   +--publication-- FROZEN <------checkpoint------+  |           publication
 *                                                      +----a write: base saved-------+                v
 *                                                                                                   nowhere
 */

#ifndef STORE_PAGED_CHANGES_H
#define STORE_PAGED_CHANGES_H

#include "base/hash.h"
#include "store/paged/entry.h"
#include "store/tree/tree.h"

struct object;
struct store;

struct change_list {
    struct change *items;
    uint32_t count, capacity;
};

struct changes {
    struct change_list taken;   /* since the last cut */
    struct change_list removed; /* taken before it */
    struct change_list frozen;
    struct hash retaken;       /* frozen states of objects that have been written since */
    struct keyed_change *heap; /* what the tree's update has yet to get, lowest key first */
    uint64_t heap_count, heap_capacity;
    uint64_t
        frozen_ring_bytes; /* part of store.ring_bytes, since a start finds them in the ring (T11) */
    uint64_t charge;       /* by which the next tree grows (T10); wraps around */
    uint64_t merged;       /* progress of the update: two for each entry of the heap */
    uint64_t
        restored_serial; /* the heap gets the lost markers of the ranges up to this one; 0: none */
    uint32_t restored;   /* markers */
    uint32_t gathered;   /* of `removed`, into the heap */
    uint8_t value[ENTRY_VALUE_MAX];
};

void changes_init(struct changes *c);
void changes_deinit(struct store *s);
uint64_t changes_bytes(const struct changes *c); /* of memory */

/* Brings a clean or frozen object, which has work, into the ring. Its TAKE is due. */
void changes_take(struct store *s, struct object *o);
/* That TAKE is composed or replayed, which decides its side of the cut. */
void changes_log_take(struct store *s, struct object *o, const struct object *base, uint64_t block);

/*
 * A rebuild (T13) restores the markers that were lost before it began. It passes the key of every entry, and ends
 * before its checkpoint updates the tree. One publication then adds the markers and drops their unknown ranges.
 */
void changes_restore_begin(struct store *s);
void changes_restore_marker(struct store *s, const struct tree_key *entry);
void changes_restore_end(struct store *s);

/* A checkpoint calls these in order. Those that return a bool do limited work, until they return true. */
void changes_cut(struct store *s);
bool changes_gather(struct store *s);
void changes_freeze(struct store *s, struct object *o);
int changes_next(struct store *s, struct tree_change *out); /* as tree_update.next() */
bool changes_release(struct store *s);                      /* once the publication is durable */

#endif /* STORE_PAGED_CHANGES_H */
