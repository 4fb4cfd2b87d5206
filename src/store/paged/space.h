/*
 * Tracks which slots (blocks of a device) are in use, across checkpoints and restarts. See rules T5
 * and T13 in src/store/paged/README.md.
 *
 * The stored allocation map, whose pages are the *space rows* (row.h), describes the published
 * object tree. Objects that leave or enter that tree are recorded as deltas (delta.h), which the
 * next checkpoint applies. So the slots in use are the rows, plus the deltas, plus the objects in
 * the log (the *ring*), and startup reads no leaf of the tree.
 */

#ifndef STORE_PAGED_SPACE_H
#define STORE_PAGED_SPACE_H

#include "store/paged/row.h"
#include "store/tree/tree.h"

/* For both formats: sets up store.space, store.slots and store.slots_capacity from the superblock, once a log device is loaded. */
void space_init(struct store *s);
/* After any change of the format, size or ring in the superblock (T14). */
void space_resize(struct store *s, const struct superblock *old);
void space_halt(struct store *s);
void space_free(struct store *s);                  /* also without space_init() */
uint64_t space_fixed_bytes(const struct store *s); /* memory that follows the disk's size */
uint64_t space_delta_bytes(const struct store *s); /* memory that checkpoints release */
void space_status(const struct store *s, struct store_status *out); /* used_bytes too */
/* Some index page is on the disk itself, and not on its log device. */
bool space_has_disk_pages(const struct store *s);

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
double space_update_progress(const struct store *s); /* from 0 to 1 */
/* Then the catalog's update takes their addresses, in key order. An item is valid until the next call. False: the end. */
bool space_next_change(struct store *s, struct tree_change *out);
void space_published(struct store *s); /* after the trees have their new roots */

/* ---- A start ---- */

/* 1: taken. 0: the item is not a space row's. -EBADMSG. */
int space_load_row(struct store *s, const struct tree_item *item);
/* Marks the slots of the ring's objects, in either format. -EBADMSG: one is used twice. */
int space_mark_ring(struct store *s);
/* After that: marks all other slots, and may rebuild (T13). 0 or -EBADMSG. */
void space_load_start(struct store *s, struct space_op *op);
/* The same for an inspection, which has no loop. It blocks, and names each row's page that is damaged. */
int space_load_now(struct store *s, void (*bad_row)(void *arg, uint64_t slot), void *arg);
/* After that: a checkpoint must be published before the store serves. With config.moves_pages, it must rewrite every page. */
bool space_needs_checkpoint(const struct store *s);
bool space_has_clashes(const struct store *s); /* then that checkpoint must move every page (S20) */

/* ---- Scrub ---- */

/* The groups of the disk, and then those of the log device. */
uint64_t space_groups_count(const struct store *s);

struct space_group {
    struct sums *sums; /* of its device */
    uint64_t number;   /* on that device */
    uint64_t first;    /* slot, as pages_read() takes it */
    bool is_doubtful;  /* its sum is not known (T13) */
};

struct space_group space_group(const struct store *s, uint64_t index);
/* Its used slots, without reserved blocks and the pages that a checkpoint is exchanging. */
void space_group_slots(const struct store *s, const struct space_group *g,
                       uint64_t out[SLOTS_GROUP_WORDS]);

/* The page of the first stored row from `*cursor` on, which begins at 0. False: there is none. */
bool space_find_row_page(const struct store *s, uint64_t *cursor, struct tree_address *out);
/* The next checkpoint writes that row again, or makes it invalid. */
void space_report_row(struct store *s, uint64_t cursor);

/* Invalid rows are recomputed at scrub's pace. A step adds the pages that it has read. False: it waits for `wake`, or has ended. */
bool space_is_repairing(const struct store *s);
bool space_repair_step(struct store *s, struct task *wake, uint32_t *blocks);

#endif /* STORE_PAGED_SPACE_H */
