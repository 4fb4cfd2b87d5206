/*
 * Opens a store's two B+trees, the object tree and the catalog, on its devices. At startup, it
 * loads their roots and the catalog from the last published checkpoint.
 */

#ifndef STORE_PAGED_TREES_H
#define STORE_PAGED_TREES_H

#include "store/tree/tree.h"

/* Both are empty at first, and stay so in a store that is not paged. */
void trees_open(struct store *s);
void trees_halt(struct store *s);
void trees_close(struct store *s); /* also if they were never opened */

/* Call both between scan_adopt() and replay. This one blocks for a page. 0 or -EBADMSG. */
int trees_load_roots(struct store *s);
/* `seek` is zero at first, except for `wake` or `is_blocking`. 0; -EAGAIN: repeat it when woken; -EBADMSG; -EIO. */
int trees_load_catalog(struct store *s, struct tree_seek *seek);

#endif /* STORE_PAGED_TREES_H */
