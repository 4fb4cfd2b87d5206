/*
 * Removes the tombstones (records of deletions) of a PG up to a given version, the *floor*: see
 * store_trim().
 *
 * The newest tombstone at or below the floor is kept. Its version shows how far this store has
 * come, in case another replica still has a deleted object. A tombstone of a deleted image never
 * takes that role from a tombstone of an existing image, since it does not show what other replicas
 * must have seen.
 *
 * So trimming works in passes: each drops the tombstones that are older than the newest one that
 * the previous pass found.
 */

#ifndef STORE_INDEX_TRIM_H
#define STORE_INDEX_TRIM_H

#include "store/index/order.h"

/* Versions. [0] decides for images that exist, and [1] for those that are gone. */
struct trim_pass {
    uint64_t below[2], newest[2];
};

struct pg_trim {
    uint64_t floor;
    struct order_key from;
    struct trim_pass resident;
    /* The tree is searched again when the floor reaches `due`, or a resident tombstone displaces `kept`. */
    uint64_t due, kept[2];
    struct list in_queue;
    bool is_searched; /* the trimmer's pass is about this PG as it is now */
};

void trim_halt(struct store *s);
void trim_free(struct store *s);
/* The PG has other entries than before. */
void trim_reset(struct pg_trim *trim);
void trim_note_paged_out(struct store *s, const struct object *tombstone);

#endif /* STORE_INDEX_TRIM_H */
