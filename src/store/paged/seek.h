/*
 * Searches of the on-disk object tree for callers that keep no state in the store, such as a
 * listing whose cursor comes from the network. A search that misses the page cache continues in the
 * background, and its result is kept for the next call with the same query. So a caller makes
 * progress however small the page cache is.
 */

#ifndef STORE_PAGED_SEEK_H
#define STORE_PAGED_SEEK_H

#include "store/paged/key.h"
#include "store/tree/tree.h"

/* It has no padding, so memcmp() compares two. */
struct seek_query {
    struct tree_key from, end;
    uint64_t version_min;
    /* Not 0: it asks for the newest entry of `pg` up to this version that a cursor may note. */
    uint64_t version_max;
    uint64_t pg, graves;
    bool (*is_gone)(const void *arg, uint64_t image);
    const void *arg;
    uint32_t read_ahead;
    uint32_t is_background;
    /* Optional, for the entries of one PG: in these lanes it finds only tombstones. They count from
     * `first_lane`. A search compares and copies the set, and keeps no pointer to it. */
    uint32_t first_lane, lanes_count;
    const struct store_lanes *equal_lanes;
};

struct seek_answer {
    struct tree_item item; /* valid until the next search; no value with version_max */
    uint64_t version;      /* with version_max */
    bool is_truncated;     /* the search gave up, so there may be a newer entry */
};

void seeks_init(struct store *s);
void seeks_halt(struct store *s);
void seeks_free(struct store *s);

/* 1: found. 0: there is none. -EAGAIN: ask again when `wake`, which may be NULL, is woken. -EIO.
 * Only in blocking mode: -EBADMSG for a bad page that cannot be declared lost yet, and -EINTR if one
 * just was, so that markers may be unknown and other objects resident. */
int seek_ask(struct store *s, const struct seek_query *query, struct task *wake,
             struct seek_answer *out);
/* As tree_next(), but it waits until a bad page is lost or replaced. The owner ends with store_cancel_wake(). */
int seek_step(struct store *s, struct tree_seek *seek, struct tree_item *out);

/* Wakes the task after a while, or at seeks_invalidate(). */
void seeks_sleep(struct store *s, struct task *wake);
/* After a publication, or the loss of a page. */
void seeks_invalidate(struct store *s);

#endif /* STORE_PAGED_SEEK_H */
