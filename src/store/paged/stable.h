/*
 * The stable versions of PGs, which a paged store keeps in its log for the OSD (store_set_stable()).
 *
 * They are grouped into numbered sheets. A STABLE record replaces one whole sheet, and its first pair
 * is PG 0 with the sheet's number. A record of another history empties all sheets.
 */

#ifndef STORE_PAGED_STABLE_H
#define STORE_PAGED_STABLE_H

#include <stdint.h>

struct store;

/* The record begins in `block`. Returns 0 or -EBADMSG. */
int stable_replay(struct store *s, const uint8_t *record, uint32_t len, uint64_t block);
void stable_free(struct store *s);

#endif /* STORE_PAGED_STABLE_H */
