#include "volume/schema.h"

#include <errno.h>

#include "meta/level.h"
#include "volume/query.h"

static int level_read(sqlite3 *db, uint32_t *level)
{
    sqlite3_stmt *st;
    bool found = false;
    int rc = sqlite3_prepare_v2(db, "PRAGMA user_version", -1, &st, NULL);

    if (rc == SQLITE_OK)
        rc = query_row(st, &found);
    *level = found ? (uint32_t)query_column(st, 0) : 0;
    sqlite3_finalize(st);
    if (rc != 0 || *level == SCHEMA_LEVEL_FIRST)
        return rc;
    if (*level == 0)
        return -ENOENT;
    return *level >= SCHEMA_LEVEL_SECOND && *level <= META_LEVEL_LAST ? 0 : -EPROTONOSUPPORT;
}

static int has_column(sqlite3 *db, const char *table, const char *column, bool *found)
{
    sqlite3_stmt *st;
    int rc = sqlite3_prepare_v2(db, "SELECT 1 FROM pragma_table_info(?1) WHERE name = ?2", -1, &st,
                                NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_bind_text(st, 1, table, -1, SQLITE_STATIC);
    if (rc == SQLITE_OK)
        rc = sqlite3_bind_text(st, 2, column, -1, SQLITE_STATIC);
    if (rc == SQLITE_OK)
        rc = query_row(st, found);
    sqlite3_finalize(st);
    return rc;
}

int schema_open(sqlite3 *db, const struct schema_step *steps, size_t count, uint32_t *level)
{
    int rc = level_read(db, level);

    if (rc == 0)
        rc = sqlite3_exec(db, "SAVEPOINT steps", NULL, NULL, NULL);
    for (size_t i = 0; i < count && rc == 0; i++) {
        bool found = false;
        rc = has_column(db, steps[i].table, steps[i].column, &found);
        if (rc == 0 && !found)
            rc = sqlite3_exec(db, steps[i].sql, NULL, NULL, NULL);
    }
    return rc != 0 ? rc : sqlite3_exec(db, "RELEASE steps", NULL, NULL, NULL);
}

int schema_upgrade(sqlite3 *db, uint32_t cluster_level, uint32_t *level)
{
    const uint32_t next = cluster_level < META_LEVEL_LAST ? cluster_level : META_LEVEL_LAST;
    char sql[64];

    if (next <= *level)
        return 0;
    sqlite3_snprintf(sizeof(sql), sql, "PRAGMA user_version = %u", next);
    const int rc = sqlite3_exec(db, sql, NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        *level = next;
    return rc;
}
