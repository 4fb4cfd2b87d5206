/*
 * Loads and stores the *catalog*, the second B+tree of a store. The catalog holds the
 * placement parameters of pools and images, the usage counters, the sums of lanes, the key ranges of
 * lost index pages (*unknown ranges*), and the writes that a startup has dropped. catalog_row.h has
 * the formats.
 *
 * A checkpoint encodes all rows at one point in time, and writes those that differ from the
 * published ones.
 */

#ifndef STORE_PAGED_CATALOG_H
#define STORE_PAGED_CATALOG_H

#include "store/paged/catalog_row.h"
#include "store/tree/tree.h"

void catalog_init(struct store *s);
void catalog_free(struct store *s);
uint64_t catalog_bytes(const struct store *s);      /* of memory */
uint64_t catalog_sums_bytes(const struct store *s); /* of its items with the sums of lanes */
/* T10: the most that its other items would take if all objects were frozen now. */
uint64_t catalog_charge(const struct store *s);

/* A start gives it each row in key order, and then calls catalog_loaded(). Both return 0 or -EBADMSG. */
int catalog_load_row(struct store *s, const struct tree_item *item);
int catalog_loaded(struct store *s);

/* Once all bases and frozen objects are counted. The result must be published before the next call. */
void catalog_seal(struct store *s);
/* In key order. 1: a change, valid until the next call. 0: the end. */
int catalog_next_change(struct store *s, struct tree_change *out);

#endif /* STORE_PAGED_CATALOG_H */
