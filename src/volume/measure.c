#include "volume/measure.h"

#include "volume/query.h"
#include "volume/vfs.h"

static bool select_number(sqlite3 *db, const char *sql, uint64_t *out)
{
    sqlite3_stmt *st = NULL;
    const bool has_row =
        sqlite3_prepare_v2(db, sql, -1, &st, NULL) == SQLITE_OK && sqlite3_step(st) == SQLITE_ROW;

    if (has_row)
        *out = query_column(st, 0);
    sqlite3_finalize(st);
    return has_row;
}

static bool select_ids(sqlite3 *db, bool has_buckets, uint64_t *ids, uint64_t *needs_ids)
{
    if (!has_buckets)
        return select_number(db, "SELECT file_last FROM total", ids);
    return select_number(db, "SELECT content_last FROM total", ids) &&
           select_number(db, "SELECT EXISTS (SELECT 1 FROM bucket)", needs_ids);
}

void measure_update(struct measure *m, sqlite3 *db, bool has_buckets)
{
    const int64_t changes = sqlite3_total_changes64(db);
    uint64_t pages = 0, unused = 0, ids = 0, needs_ids = 1;

    if (m->bytes != 0 && changes == m->changes)
        return;
    if (select_number(db, "PRAGMA page_count", &pages) &&
        select_number(db, "PRAGMA freelist_count", &unused) && unused < pages &&
        select_ids(db, has_buckets, &ids, &needs_ids))
        *m = (struct measure){(pages - unused) * VFS_BLOCK, ids, needs_ids != 0, changes};
}
