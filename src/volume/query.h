/* Prepared statements: what the tables of files and those of buckets need from SQLite. Functions
 * return 0 or an error of SQLite (> 0). */

#ifndef VOLUME_QUERY_H
#define VOLUME_QUERY_H

#include <sqlite3.h>
#include <stdbool.h>

#include "base/bytes.h"
#include "volume/extent.h"

/* Binds the first parameters; the others are the caller's. Returns the statement. */
sqlite3_stmt *query_bind(sqlite3_stmt *st, int count, const int64_t *values);
/* Not copied: the bytes stay until the query has run. */
int query_bind_bytes(sqlite3_stmt *st, int i, struct slice bytes);
int query_bind_slices(sqlite3_stmt *st, int first, int count, const struct slice *slices);

/* The first row, or *found is false and the statement reset. After a row: sqlite3_reset(). */
int query_row(sqlite3_stmt *st, bool *found);
int query_finds(sqlite3_stmt *st, bool *found); /* only whether there is one */
int query_run(sqlite3_stmt *st);                /* one that yields no rows */

static inline uint64_t query_column(sqlite3_stmt *st, int i)
{
    return (uint64_t)sqlite3_column_int64(st, i);
}

/* Until the statement goes on. */
static inline struct slice query_column_bytes(sqlite3_stmt *st, int i)
{
    const void *base = sqlite3_column_blob(st, i);
    return (struct slice){base, (size_t)sqlite3_column_bytes(st, i)};
}

/* Runs a query for one dead extent: file, from, end, is a tail, since when. File 0: none, or an error. */
int query_garbage(sqlite3_stmt *st, struct dead_extent *out, int64_t *since_ns);

/* Those that were prepared are in `out`, also after an error: queries_finalize(). */
int queries_prepare(sqlite3 *db, const char *const *sql, int count, sqlite3_stmt **out);
void queries_finalize(sqlite3_stmt **queries, int count);

#endif /* VOLUME_QUERY_H */
