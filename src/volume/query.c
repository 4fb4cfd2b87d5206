#include "volume/query.h"

#include "base/check.h"

sqlite3_stmt *query_bind(sqlite3_stmt *st, int count, const int64_t *values)
{
    for (int i = 0; i < count; i++)
        check(sqlite3_bind_int64(st, i + 1, values[i]) == SQLITE_OK);
    return st;
}

int query_bind_bytes(sqlite3_stmt *st, int i, struct slice bytes)
{
    const void *base = bytes.len > 0 ? bytes.base : ""; /* NULL would be none, not empty */
    return sqlite3_bind_blob(st, i, base, (int)bytes.len, SQLITE_STATIC);
}

int query_bind_slices(sqlite3_stmt *st, int first, int count, const struct slice *slices)
{
    int rc = 0;

    for (int i = 0; i < count && rc == 0; i++)
        rc = query_bind_bytes(st, first + i, slices[i]);
    return rc;
}

int query_row(sqlite3_stmt *st, bool *found)
{
    int rc = sqlite3_step(st);

    *found = rc == SQLITE_ROW;
    if (*found)
        return 0;
    sqlite3_reset(st);
    return rc == SQLITE_DONE ? 0 : rc;
}

int query_finds(sqlite3_stmt *st, bool *found)
{
    const int rc = query_row(st, found);

    sqlite3_reset(st);
    return rc;
}

int query_run(sqlite3_stmt *st)
{
    int rc = sqlite3_step(st);

    sqlite3_reset(st);
    return rc == SQLITE_DONE ? 0 : rc;
}

int queries_prepare(sqlite3 *db, const char *const *sql, int count, sqlite3_stmt **out)
{
    int rc = SQLITE_OK;

    for (int i = 0; i < count && rc == SQLITE_OK; i++)
        rc = sqlite3_prepare_v3(db, sql[i], -1, SQLITE_PREPARE_PERSISTENT, &out[i], NULL);
    return rc;
}

void queries_finalize(sqlite3_stmt **queries, int count)
{
    for (int i = 0; i < count; i++)
        sqlite3_finalize(queries[i]);
}

int query_garbage(sqlite3_stmt *st, struct dead_extent *out, int64_t *since_ns)
{
    bool found;
    int rc = query_row(st, &found);

    *out = (struct dead_extent){0};
    *since_ns = 0;
    if (rc != 0 || !found)
        return rc;
    *out = (struct dead_extent){.file = query_column(st, 0),
                                .from = query_column(st, 1),
                                .end = query_column(st, 2),
                                .is_tail = query_column(st, 3) != 0};
    *since_ns = sqlite3_column_int64(st, 4);
    sqlite3_reset(st);
    return 0;
}
