/*
 * The format of a *space row*, one page of the on-disk allocation map. For each of seven groups of
 * 4,096 slots, it has a bitmap of the used slots and the sums of their checksums (scrub/sums.h).
 * Data and the pages of the object tree have separate rows. Pure.
 *
 * The page's own checksums are in the address that points to it. The layout, in bytes:
 *
 *     0  "SKSR"    4  kind (4)    8  row number (8)    16  reserved
 *    64  for each group: bitmap (512), sum of CRC-32Cs (4), sum of second checksums (4), slots (2),
 *        slots without a second checksum (2)
 *
 * The catalog (catalog.h) points to each row. The key is 3 for data or 4 for pages (1), and the row
 * number (8, big-endian). The value is the page's address, or empty if the row is *invalid*: a
 * checkpoint could not read it. A row that the catalog lacks has no slot in use. See rules T5 and
 * T13 in src/store/paged/README.md.
 */

#ifndef STORE_PAGED_ROW_H
#define STORE_PAGED_ROW_H

#include "store/scrub/sums.h"
#include "store/tree/page.h"

enum {
    ROW_GROUPS = 7,
    ROW_SLOTS = ROW_GROUPS * SLOTS_GROUP,
    ROW_WORDS = ROW_GROUPS * SLOTS_GROUP_WORDS,
};

enum row_kind { ROW_DATA, ROW_PAGES, ROW_KINDS };

/* Row n begins at slot n * ROW_SLOTS. */
struct row {
    uint64_t words[ROW_WORDS];
    struct group_sum sums[ROW_GROUPS];
};

void row_encode(const struct row *row, enum row_kind kind, uint64_t number,
                uint8_t page[STORE_BLOCK]);
/* 0; -EBADMSG: it is no such row. The counts are left to row_is_consistent(). */
int row_decode(const uint8_t page[STORE_BLOCK], enum row_kind kind, uint64_t number,
               struct row *out);
/* Each group counts as many slots as its bitmap has. */
bool row_is_consistent(const struct row *row);
bool row_is_empty(const struct row *row);
uint16_t row_used_slots(const struct row *row);

struct tree_key row_key(enum row_kind kind, uint64_t number);
/* False: the key is no space row's. */
bool row_key_parse(const struct tree_key *key, enum row_kind *kind, uint64_t *number);

#endif /* STORE_PAGED_ROW_H */
