/*
 * Forgetting tombstones (store_trim()). The newest one that may go stays: it says how much this store
 * has seen, in case another still has what was deleted. One of an image that is gone displaces no
 * other, since it does not say what others must have seen.
 *
 * So trimming goes in passes: each drops what is older than the newest that its predecessor met.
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

void trim_free(struct store *s);
/* The PG has other entries than before. */
void trim_reset(struct pg_trim *trim);
void trim_note_paged_out(struct store *s, const struct object *tombstone);

#endif /* STORE_INDEX_TRIM_H */
