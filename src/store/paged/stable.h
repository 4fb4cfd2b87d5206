/*
 * Keeps the stable version of each PG in the store's log, for the OSD
 * (store_set_stable()). Every write up to a PG's *stable version* is permanently on all of its
 * in-sync replicas.
 *
 * The pairs of PG and version are grouped into numbered *sheets*. A STABLE record replaces one
 * whole sheet, and its first pair is PG 0 with the sheet's number. A record of another history of
 * the cluster (net/history.h) empties all sheets.
 */

#ifndef STORE_PAGED_STABLE_H
#define STORE_PAGED_STABLE_H

#include <stdint.h>

struct store;

/* The record begins in `block`. Returns 0 or -EBADMSG. */
int stable_replay(struct store *s, const uint8_t *record, uint32_t len, uint64_t block);
void stable_free(struct store *s);

#endif /* STORE_PAGED_STABLE_H */
