/*
 * Which slots are in use, across checkpoints and starts (T5, T13).
 */

#ifndef STORE_PAGED_SPACE_H
#define STORE_PAGED_SPACE_H

#include "store/paged/row.h"

/* For both formats: sets up store.space, store.slots and store.slots_capacity from the superblock, once a log device is loaded. */
void space_init(struct store *s);
void space_resize(struct store *s, const struct superblock *old); /* after any change of T14 */
void space_free(struct store *s);                                 /* also without space_init() */
uint64_t space_fixed_bytes(const struct store *s);                /* memory that follows the disk's size */
uint64_t space_delta_bytes(const struct store *s);              /* memory that checkpoints release */
void space_status(const struct store *s, struct store_status *out); /* used_bytes too */

/* ---- Checkpoints. Replay calls the first three in the log's order. ---- */

void space_take(struct store *s, const struct store_id *id, const struct layout *base);
void space_cut(struct store *s);
void space_freeze(struct store *s, const struct store_id *id, const struct layout *l);

struct space_op {
    void (*done)(struct space_op *op);
    int result;
};

/* After the object tree is written: writes the changed rows, without a flush. An error has failed the store. */
void space_update_start(struct store *s, struct space_op *op);
uint32_t space_update_permille(const struct store *s);
/* Then the catalog's update takes their addresses, in key order. An item is valid until the next call. False: the end. */
bool space_next_change(struct store *s, struct tree_item *out);

/* ---- A start ---- */

/* 1: taken. 0: the item is not a space row's. -EBADMSG. */
int space_load_row(struct store *s, const struct tree_item *item);
/* Marks the slots of a ring object, or its prepared version, in either format. -EBADMSG: one is used twice. */
int space_mark(struct store *s, const struct store_id *id, const struct layout *l);
/* On a paged store, after replay and space_mark(): marks all other slots, and may rebuild (T13). 0 or -EBADMSG. */
void space_load_start(struct store *s, struct space_op *op);
/* After that: a checkpoint must be published before the store serves. With config.moves_pages, it must rewrite every page. */
bool space_needs_checkpoint(const struct store *s);

#endif /* STORE_PAGED_SPACE_H */
