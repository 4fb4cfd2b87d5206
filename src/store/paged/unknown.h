/*
 * Handles the loss of pages of the object tree. The objects that such a page may have described
 * must count as unknown, never as absent (rule T12 in src/store/paged/README.md).
 *
 * A bad page is declared *lost*: it counts as empty, and each PG that may have had entries in it
 * gets an *unknown range* of keys, until the PG is repaired. The page's markers (key.h) get an
 * unknown range too. A range of entries records the pool's highest root image in the tree, and spares
 * higher ones.
 *
 * The ranges are logged in LOST records, which take effect in memory before they are durable. That
 * is safe, because they precede the record of any repair in the log. Only the last LOST record of a
 * page names the page, so that no startup treats the page as empty without having all its ranges.
 */

#ifndef STORE_PAGED_UNKNOWN_H
#define STORE_PAGED_UNKNOWN_H

#include "store/paged/catalog_row.h"

void unknown_init(struct store *s);
void unknown_halt(struct store *s);
void unknown_free(struct store *s);

/* The tree has new damage, or the store has failed. */
void unknown_wake(struct store *s);
/* Declares the bad pages lost at once, where that is allowed. False: there was none. */
bool unknown_declare_losses(struct store *s);
/* The running checkpoint drops this bad page. */
void unknown_note_lost(struct store *s, const struct tree_pointer *page);
/* Forgets ranges of markers whose images have left the tree. */
void unknown_published(struct store *s);
/* No done() of a store_resolve is due. */
bool unknown_is_quiet(const struct store *s);

/* For the catalog. Adding a range twice is harmless. Begin a walk with NULL. */
void unknown_add(struct store *s, const struct unknown_range *range);
const struct unknown_range *unknown_next(const struct store *s, const struct unknown_range *after);
/* A LOST record. 0 or -EBADMSG. */
int unknown_replay(struct store *s, const uint8_t *record, uint32_t len);

/* Whether a range has a key that begins like the object's: TREE_KEY asks for the one layer, KEY_PREFIX_OBJECT for any. */
bool unknown_hides(struct store *s, const struct store_id *id, uint32_t prefix);
bool unknown_hides_markers(const struct store *s, uint64_t image);
uint64_t unknown_count(const struct store *s); /* ranges of entries */

/* For a rebuild. It restores the markers of the ranges up to `serial`, which it got from unknown_last_markers(). */
uint64_t unknown_last_markers(const struct store *s); /* 0: no marker is lost */
bool unknown_has_marker(const struct store *s, const struct tree_key *key);
void unknown_forget_markers(struct store *s, uint64_t serial);

#endif /* STORE_PAGED_UNKNOWN_H */
