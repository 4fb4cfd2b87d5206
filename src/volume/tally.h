/* Compares references with their recorded counts in one pass and in constant memory, for `volume check`.
 * Each reference adds a hash of its target, and each count subtracts that hash so many times. Only a
 * range of numbers whose sum is not zero has to be counted exactly, which takes a pass of its own. */

#ifndef VOLUME_TALLY_H
#define VOLUME_TALLY_H

#include "volume/page_walk.h"

enum { TALLY_SUMS = 1024, TALLY_SPAN = 1 << 20 /* consecutive numbers that share a sum */ };

struct tally {
    uint64_t sums[TALLY_SUMS];
};

/* Each three columns of the query are a number, a kind of reference, and a signed count. 0, or an error of SQLite. */
int tally_take(struct tally *t, sqlite3 *db, const char *query);

/* The same, on top of what it has. With `pages`, the query scans that table, and its pages are parsed while they are cached. */
int tally_add(struct tally *t, sqlite3 *db, const char *query, struct page_walk *pages);

/* True: for each of these numbers and each kind, the counts add up to zero. */
bool tally_is_balanced(const struct tally *t, uint64_t first, uint64_t last);

#endif /* VOLUME_TALLY_H */
