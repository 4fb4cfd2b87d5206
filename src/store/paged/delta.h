/*
 * A *delta* collects, in memory, the changes to space rows: the pages with the bitmap of used slots
 * and the sums of their checksums (row.h). Pure, except for malloc().
 *
 * Adding and removing a slot both flip its bit, so the order of changes does not matter. A
 * scattered slot costs two bytes of memory, a run of slots four, and no row more than its bitmap.
 */

#ifndef STORE_PAGED_DELTA_H
#define STORE_PAGED_DELTA_H

#include "store/paged/row.h"

/* Zeros are an empty one. */
struct delta {
    struct delta_row **rows; /* by number; NULL: unchanged */
    uint64_t end;            /* of that array */
    uint64_t count;          /* of changed rows */
    uint64_t bytes;          /* of their memory */
};

/* `sign`: 1 or -1. `crc` is unseeded. */
void delta_add(struct delta *d, int sign, uint64_t slot, uint32_t crc, uint32_t crc2);
void delta_add_layout(struct delta *d, int sign, const struct store_id *id, const struct layout *l);
void delta_merge(struct delta *d, int sign, const struct delta *other);

static inline bool delta_has(const struct delta *d, uint64_t number)
{
    return number < d->end && d->rows[number] != NULL;
}

/* The first changed row from `*number` on. False: there is none. */
bool delta_find(const struct delta *d, uint64_t *number);
void delta_apply(const struct delta *d, uint64_t number, struct row *row);
/* As applied to an empty row. */
void delta_read(const struct delta *d, uint64_t number, struct row *out);
void delta_drop(struct delta *d, uint64_t number);
void delta_clear(struct delta *d);

#endif /* STORE_PAGED_DELTA_H */
