/* Parses every page of a B-tree, in key order, for `volume check`. That finds damage which no query meets. It uses
 * SQLite's table `dbstat`, and does nothing in a build without it. Functions return 0 or an error of SQLite. */

#ifndef VOLUME_PAGE_WALK_H
#define VOLUME_PAGE_WALK_H

#include "volume/query.h"

struct page_walk {
    sqlite3_stmt *st; /* NULL: it has ended */
    uint64_t cells;   /* on the pages so far */
};

int page_walk_begin(struct page_walk *w, sqlite3 *db, const char *tree);
/* Until it has passed so many cells; in a table without rowids, each is a row. SQLITE_CORRUPT: a page is malformed. */
int page_walk_advance(struct page_walk *w, uint64_t cells);
/* Walks the rest, unless `rc` is an error, which is returned. */
int page_walk_end(struct page_walk *w, int rc);

int page_walk_all(sqlite3 *db, const char *except);

#endif /* VOLUME_PAGE_WALK_H */
