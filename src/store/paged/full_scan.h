/*
 * Visits every page of an object tree that does not change, for a rebuild (T13) and for
 * `skerry store check`. It trusts no space row, and reads the leaves in disk order (T18):
 *
 * 1. The inner pages, in key order, give each leaf's slot and checksums.
 * 2. A sweep (sweep.h) reads those slots. The leaves of a group of slots are returned once their
 *    checksums add up, so up to 16 MiB of them are buffered.
 * 3. The leaves of all other groups are read through the tree, which notes the bad ones.
 */

#ifndef STORE_PAGED_FULL_SCAN_H
#define STORE_PAGED_FULL_SCAN_H

#include "store/tree/tree.h"

struct store;

enum { FULL_SCAN_END, FULL_SCAN_PAGE, FULL_SCAN_LEAF };

/* A store without a loop needs no `wake`: its reads block. */
struct full_scan *full_scan_new(struct store *s, struct task *wake);
void full_scan_free(
    struct full_scan *f); /* after its end or an error, or with the store; NULL is fine */

/*
 * FULL_SCAN_PAGE: the address of a page, which may be bad. FULL_SCAN_LEAF: a good leaf, valid until
 * the next call, whose address has come before. -EAGAIN: call it again when `wake` is woken. -EIO.
 */
int full_scan_next(struct full_scan *f, struct tree_address *address,
                   const struct tree_page **leaf);

#endif /* STORE_PAGED_FULL_SCAN_H */
