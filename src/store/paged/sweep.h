/*
 * A *sweep* reads the pages of the object tree in disk order (rule T18 in
 * src/store/paged/README.md). The space rows (row.h) say which slots hold pages. A transfer takes
 * all of them within 1 MiB, with the gaps, so an HDD streams where key order would make it seek.
 *
 * Checkpoints continue meanwhile. A page that stays in the tree is returned once, and so is its
 * mirror. Pages that come or go meanwhile may be returned or not.
 *
 * A page's checksums are in its parent, so a sweep only knows that a page is well-formed. The
 * caller must either treat it as a hint, or verify all pages together (lane_count.c, full_scan.c).
 */

#ifndef STORE_PAGED_SWEEP_H
#define STORE_PAGED_SWEEP_H

#include "store/tree/tree.h"

struct delta;
struct store;

struct swept_page {
    struct tree_page page; /* valid until the next call */
    uint64_t slot;
};

struct sweep_config {
    struct task *wake; /* a store without a loop needs none: its reads block */
    bool
        skips_retired; /* the caller passes each page that a checkpoint retires to sweep_retire() */
    /* Optional: the slots to read, in place of the space rows: the disk's, then the log device's. */
    const struct delta *slots;
};

struct sweep *sweep_new(struct store *s, struct sweep_config config);
/* Not while it is reading, unless the store is being closed. NULL is fine. */
void sweep_free(struct sweep *w);
bool sweep_is_reading(const struct sweep *w);

/*
 * 1: a page. 0: the end. -EAGAIN: call it again when `wake` is woken. -EBADMSG: a page is
 * unreadable or malformed; -ENODATA: so is a space row, which hides its pages. The sweep may
 * continue after both. -EIO: the store has failed.
 */
int sweep_next(struct sweep *w, struct swept_page *out);
/* Returns true if the sweep had yet to reach this slot. It will then skip the slot. */
bool sweep_retire(struct sweep *w, uint64_t slot);

/* Most pages are on an HDD, so a sweep is faster than a walk in key order. */
bool sweep_pays(const struct store *s);

#endif /* STORE_PAGED_SWEEP_H */
