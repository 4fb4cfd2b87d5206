#include "volume/page_walk.h"

int page_walk_begin(struct page_walk *w, sqlite3 *db, const char *tree)
{
    *w = (struct page_walk){0};
    const int rc = sqlite3_prepare_v2(
        db, "SELECT ncell, pagetype = 'corrupted' FROM dbstat WHERE name = ?1", -1, &w->st, NULL);

    if (rc != SQLITE_OK)
        return rc == SQLITE_ERROR ? 0 : rc;
    return sqlite3_bind_text(w->st, 1, tree, -1, SQLITE_STATIC);
}

static void page_walk_stop(struct page_walk *w)
{
    sqlite3_finalize(w->st);
    w->st = NULL;
}

int page_walk_advance(struct page_walk *w, uint64_t cells)
{
    int rc = 0;

    while (rc == 0 && w->st != NULL && w->cells < cells) {
        bool found;
        rc = query_row(w->st, &found);
        if (!found)
            page_walk_stop(w);
        else if (query_column(w->st, 1) != 0)
            rc = SQLITE_CORRUPT;
        else
            w->cells += query_column(w->st, 0);
    }
    return rc;
}

int page_walk_end(struct page_walk *w, int rc)
{
    if (rc == 0)
        rc = page_walk_advance(w, UINT64_MAX);
    page_walk_stop(w);
    return rc;
}

int page_walk_all(sqlite3 *db, const char *except)
{
    sqlite3_stmt *st = NULL;
    bool found = false;
    int rc = sqlite3_prepare_v2(db,
                                "SELECT 'sqlite_schema' UNION ALL SELECT name FROM sqlite_schema"
                                " WHERE rootpage <> 0 AND name IS NOT ?1",
                                -1, &st, NULL);

    if (rc == 0)
        rc = sqlite3_bind_text(st, 1, except, -1, SQLITE_STATIC);
    while (rc == 0 && (rc = query_row(st, &found)) == 0 && found) {
        struct page_walk w;
        rc = page_walk_begin(&w, db, (const char *)sqlite3_column_text(st, 0));
        rc = page_walk_end(&w, rc);
    }
    sqlite3_finalize(st);
    return rc;
}
