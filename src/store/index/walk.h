/*
 * A background walk over all objects that have blocks, for scrub and defragmentation. Its memory does not depend on their number.
 * An object may be missed if it is created, or its PG is split, meanwhile.
 *
 * It lists one PG after another. But if the index is on an HDD, it sweeps the leaves in disk order (paged/sweep.h), and then lists
 * only the resident objects. Then an object may be outdated, or come twice, and a checkpoint may move one behind the walk.
 */

#ifndef STORE_INDEX_WALK_H
#define STORE_INDEX_WALK_H

#include "store/internal.h"
#include "store/paged/sweep.h"

struct object_walk {
    struct store *s;
    void (*done)(struct object_walk *w); /* a completion: `is_waiting` has become false */
    struct store_cursor cursor;          /* has the PG of the last object */
    bool is_waiting;
    bool has_ended;

    /* Private. */
    bool has_begun, has_swept, has_pg, has_pin;
    uint32_t place;
    struct task task;
    struct store_pin pin;
    struct sweep *sweep; /* NULL: it lists */
    uint64_t generation; /* of the tree, at the beginning */
    struct swept_page leaf;
    uint32_t items_left; /* of that leaf */
    struct object entry; /* the last of them */
};

void object_walk_init(struct object_walk *w, struct store *s, void (*done)(struct object_walk *w));
void object_walk_deinit(
    struct object_walk *w); /* without a pin, unless the store is being closed */
void object_walk_rewind(struct object_walk *w);
/* At its end: a checkpoint may have hidden objects from it. */
bool object_walk_is_overtaken(const struct object_walk *w);

/* Releases the pin, and takes one step. The object is valid until the next call or turn of the loop. NULL: there was none in this
 * step; see `is_waiting` and `has_ended`. */
const struct object *object_walk_next(struct object_walk *w);
/* Keeps the last object in memory. It may set `is_waiting`. */
void object_walk_pin(struct object_walk *w);
/* The same for any object, in place of the last one. The walk keeps its position. */
void object_walk_pin_other(struct object_walk *w, const struct store_id *id);
void object_walk_unpin(struct object_walk *w);
/* That object as it is now. NULL: it is gone or unknown. */
const struct object *object_walk_pinned(const struct object_walk *w);

#endif /* STORE_INDEX_WALK_H */
