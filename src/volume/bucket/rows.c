/*
 * The tables. Objects, parts and uploads are sorted as they are listed. Their headers come last, so
 * that a listing does not read long ones.
 *
 * A content is in one of three tables, depending on its state: begun, content, garbage. A row that
 * has lost its bucket, upload or object is named in `loose` until its rows are gone.
 */

#include "volume/bucket/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "volume/schema.h"
#include "volume/volume.h"

#define OBJECT                                                               \
    "id INTEGER NOT NULL, size INTEGER NOT NULL, modified INTEGER NOT NULL," \
    " md5 BLOB NOT NULL, parts INTEGER NOT NULL,"

static const char schema[] =
    "CREATE TABLE total (id INTEGER PRIMARY KEY CHECK (id = 1), number_last INTEGER NOT NULL,"
    " content_last INTEGER NOT NULL);"
    "INSERT INTO total VALUES (1, 0, 0);"
    "CREATE TABLE bucket (number INTEGER PRIMARY KEY, name BLOB NOT NULL UNIQUE,"
    " made INTEGER NOT NULL, objects INTEGER NOT NULL, bytes INTEGER NOT NULL,"
    " user BLOB NOT NULL);"
    "CREATE TABLE object (bucket INTEGER NOT NULL, key BLOB NOT NULL, " OBJECT
    " body INTEGER NOT NULL, user BLOB NOT NULL, headers BLOB NOT NULL, PRIMARY KEY (bucket, key))"
    " WITHOUT ROWID;"
    "CREATE TABLE upload (bucket INTEGER NOT NULL, key BLOB NOT NULL, number INTEGER NOT NULL,"
    " begun INTEGER NOT NULL, user BLOB NOT NULL, headers BLOB NOT NULL,"
    " PRIMARY KEY (bucket, key, number)) WITHOUT ROWID;"
    "CREATE TABLE part (upload INTEGER NOT NULL, part INTEGER NOT NULL, " OBJECT
    " segments INTEGER NOT NULL, headers BLOB NOT NULL, PRIMARY KEY (upload, part)) WITHOUT ROWID;"
    "CREATE TABLE body (number INTEGER PRIMARY KEY, refs INTEGER NOT NULL);"
    "CREATE TABLE segment (body INTEGER NOT NULL, at INTEGER NOT NULL, len INTEGER NOT NULL,"
    " content INTEGER NOT NULL, offset INTEGER NOT NULL, bytes BLOB, PRIMARY KEY (body, at))"
    " WITHOUT ROWID;"
    "CREATE TABLE begun (content INTEGER PRIMARY KEY, len INTEGER NOT NULL,"
    " since INTEGER NOT NULL);"
    "CREATE TABLE content (number INTEGER PRIMARY KEY, len INTEGER NOT NULL,"
    " refs INTEGER NOT NULL);"
    "CREATE TABLE garbage (number INTEGER PRIMARY KEY, content INTEGER NOT NULL UNIQUE,"
    " len INTEGER NOT NULL, since INTEGER NOT NULL);"
    "CREATE TABLE loose (number INTEGER PRIMARY KEY, kind INTEGER NOT NULL);"
    "PRAGMA user_version = 1;";

/* What was added later, in this order; each is known by its first column. Older programs can still use
 * such a database: they name all columns of `object`, `part` and `upload` when they write, and leave
 * the new ones 0. */
static const struct schema_step steps[] = {
    {"object", "ticket",
     "ALTER TABLE object ADD COLUMN ticket INTEGER NOT NULL DEFAULT 0;"
     "ALTER TABLE part ADD COLUMN ticket INTEGER NOT NULL DEFAULT 0;"
     "CREATE TABLE gone (id INTEGER PRIMARY KEY CHECK (id = 1), ticket INTEGER NOT NULL);"
     "INSERT INTO gone VALUES (1, 0);"},
    {"setting", "bucket",
     "CREATE TABLE setting (bucket INTEGER NOT NULL, kind INTEGER NOT NULL,"
     " ticket INTEGER NOT NULL, value BLOB NOT NULL, PRIMARY KEY (bucket, kind)) WITHOUT ROWID;"},
    {"object", "access",
     "ALTER TABLE object ADD COLUMN access INTEGER NOT NULL DEFAULT 0;"
     "ALTER TABLE upload ADD COLUMN access INTEGER NOT NULL DEFAULT 0;"},
};

/* Of buckets that an older program has deleted. */
static const char leftovers[] =
    "DELETE FROM setting WHERE bucket NOT IN (SELECT number FROM bucket);";

#define OBJECT_COLUMNS "id, size, modified, md5, parts"

static const char *const queries[BUCKET_QUERY_COUNT] = {
    [BUCKET_TOTAL_GET] = "SELECT number_last, content_last FROM total",
    [BUCKET_TOTAL_SET] = "UPDATE total SET number_last = ?1, content_last = ?2",

    [BUCKET_ROW_GET] = "SELECT number, made, objects, bytes, user FROM bucket WHERE name = ?1",
    [BUCKET_ROW_ADD] = "INSERT INTO bucket VALUES (?1, ?3, ?2, 0, 0, ?4)",
    [BUCKET_ROW_COUNT] = "SELECT count(*) FROM bucket",
    /* sum() fails where it does not fit. */
    [BUCKET_ROW_SUM] = "SELECT CAST(total(objects) AS INTEGER), CAST(total(bytes) AS INTEGER)"
                       " FROM bucket",
    [BUCKET_ROW_DROP] = "DELETE FROM bucket WHERE number = ?1",
    [BUCKET_ROW_CHANGE] = "UPDATE bucket SET objects = objects + ?2, bytes = bytes + ?3"
                          " WHERE number = ?1",
    [BUCKET_ROW_LIST] = "SELECT number, bytes, made, zeroblob(16), 0, name, user, objects"
                        " FROM bucket WHERE name >= ?3 AND (?4 = x'' OR user = ?4)"
                        " ORDER BY name",

    [BUCKET_OBJECT_GET] = "SELECT " OBJECT_COLUMNS ", body, user, headers, ticket, access"
                          " FROM object"
                          " WHERE bucket = ?1 AND key = ?2",
    [BUCKET_OBJECT_SET] = "REPLACE INTO object (bucket, id, size, modified, parts, body, ticket,"
                          " access, key, md5, user, headers)"
                          " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)",
    [BUCKET_OBJECT_DROP] = "DELETE FROM object WHERE bucket = ?1 AND key = ?2",
    [BUCKET_OBJECT_LIST] = "SELECT " OBJECT_COLUMNS ", key, user FROM object"
                           " WHERE bucket = ?1 AND key >= ?3 ORDER BY key",

    [BUCKET_UPLOAD_GET] = "SELECT user, headers, access FROM upload"
                          " WHERE bucket = ?1 AND number = ?2 AND key = ?3",
    [BUCKET_UPLOAD_ADD] = "INSERT INTO upload (bucket, number, begun, access, key, user, headers)"
                          " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    [BUCKET_UPLOAD_DROP] = "DELETE FROM upload WHERE bucket = ?1 AND number = ?2 AND key = ?3",
    [BUCKET_UPLOAD_LIST] = "SELECT number, 0, begun, zeroblob(16), 0, key, user FROM upload"
                           " WHERE bucket = ?1 AND (key, number) > (?3, ?2) ORDER BY key, number",
    [BUCKET_UPLOAD_ANY] = "SELECT number, key FROM upload WHERE bucket = ?1 LIMIT 1",

    [BUCKET_PART_SET] = "REPLACE INTO part (upload, part, id, size, modified, parts, segments,"
                        " ticket, md5, headers) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)",
    [BUCKET_PART_LIST] = "SELECT " OBJECT_COLUMNS ", part, segments, headers, ticket FROM part"
                         " WHERE upload = ?1 AND part > ?2 ORDER BY part",
    [BUCKET_PART_DROP] = "DELETE FROM part WHERE upload = ?1 AND part = ?2",

    [BUCKET_BODY_ADD] = "INSERT INTO body VALUES (?1, 1)",
    [BUCKET_BODY_GET] = "SELECT refs, 0 FROM body WHERE number = ?1",
    [BUCKET_BODY_SET] = "UPDATE body SET refs = ?2 WHERE number = ?1",
    [BUCKET_BODY_DROP] = "DELETE FROM body WHERE number = ?1",

    [BUCKET_SEGMENT_ADD] = "INSERT INTO segment VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    /* From the one on that byte ?2 is in. */
    [BUCKET_SEGMENT_LIST] =
        "SELECT at, len, content, offset, bytes FROM segment WHERE body = ?1 AND at >="
        " (SELECT max(at) FROM segment WHERE body = ?1 AND at <= ?2) ORDER BY at",
    [BUCKET_SEGMENT_FIRST] = "SELECT at, len, content, offset, bytes FROM segment WHERE body = ?1"
                             " ORDER BY at LIMIT 1",
    [BUCKET_SEGMENT_COUNT] = "SELECT count(*) FROM segment WHERE body = ?1 AND at < ?3 AND at >="
                             " (SELECT max(at) FROM segment WHERE body = ?1 AND at <= ?2)",
    [BUCKET_SEGMENT_DROP] = "DELETE FROM segment WHERE body = ?1 AND at = ?2",

    [BUCKET_BEGUN_ADD] = "INSERT INTO begun VALUES (?1, ?2, ?3)",
    [BUCKET_BEGUN_GET] = "SELECT len FROM begun WHERE content = ?1",
    [BUCKET_BEGUN_FIRST] = "SELECT content, since FROM begun ORDER BY content LIMIT 1",
    [BUCKET_BEGUN_DROP] = "DELETE FROM begun WHERE content = ?1",
    [BUCKET_CONTENT_ADD] = "INSERT INTO content VALUES (?1, ?2, 1)",
    [BUCKET_CONTENT_GET] = "SELECT refs, len FROM content WHERE number = ?1",
    [BUCKET_CONTENT_SET] = "UPDATE content SET refs = ?2 WHERE number = ?1",
    [BUCKET_CONTENT_DROP] = "DELETE FROM content WHERE number = ?1",
    [BUCKET_GARBAGE_ADD] = "INSERT INTO garbage (content, len, since) VALUES (?1, ?2, ?3)",
    [BUCKET_GARBAGE_GET] = "SELECT content, len, since FROM garbage ORDER BY number LIMIT 1",
    [BUCKET_GARBAGE_DROP] = "DELETE FROM garbage WHERE content = ?1",

    [BUCKET_LOOSE_ADD] = "INSERT INTO loose VALUES (?1, ?2)",
    [BUCKET_LOOSE_GET] = "SELECT number, kind FROM loose ORDER BY number LIMIT 1",
    [BUCKET_LOOSE_DROP] = "DELETE FROM loose WHERE number = ?1",

    [BUCKET_SETTING_READ] = "SELECT ticket, value FROM setting WHERE bucket = ?1 AND kind = ?2",
    [BUCKET_SETTING_WRITE] = "REPLACE INTO setting VALUES (?1, ?2, ?3, ?4)",
    [BUCKET_SETTING_DROP] = "DELETE FROM setting WHERE bucket = ?1",

    [BUCKET_GONE_GET] = "SELECT ticket FROM gone",
    [BUCKET_GONE_SET] = "UPDATE gone SET ticket = ?1 WHERE ticket < ?1",

    [BUCKET_ACCESS_OF_OBJECT] = "UPDATE object SET access = ?2, ticket = ?3"
                                " WHERE bucket = ?1 AND key = ?4",
};

sqlite3_stmt *bucket_query(struct buckets *b, enum bucket_query query, int count,
                           const int64_t *values)
{
    return query_bind(b->queries[query], count, values);
}

int bucket_run(struct buckets *b, enum bucket_query query, uint64_t number)
{
    return query_run(bucket_query(b, query, 1, (int64_t[]){(int64_t)number}));
}

/* By enum bucket_counter. */
static int counters_get(struct buckets *b, int64_t last[2])
{
    sqlite3_stmt *st = b->queries[BUCKET_TOTAL_GET];
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    last[0] = sqlite3_column_int64(st, 0);
    last[1] = sqlite3_column_int64(st, 1);
    sqlite3_reset(st);
    return 0;
}

int bucket_number_last(struct buckets *b, uint64_t *number)
{
    int64_t last[2] = {0};
    int rc = counters_get(b, last);

    if (rc == 0)
        *number = (uint64_t)last[BUCKET_NUMBERS];
    return rc;
}

int bucket_take(struct buckets *b, enum bucket_counter counter, uint64_t *number)
{
    int64_t last[2] = {0};
    int rc = counters_get(b, last);

    if (rc != 0)
        return rc;
    if (counter == BUCKET_CONTENTS && last[counter] >= (int64_t)VOLUME_FILES_MAX)
        return -ENOSPC;
    if (counter == BUCKET_NUMBERS && last[counter] < (int64_t)b->number_min)
        last[counter] = (int64_t)b->number_min;
    *number = (uint64_t)++last[counter];
    return query_run(bucket_query(b, BUCKET_TOTAL_SET, COUNT_OF(last), last));
}

int bucket_use(struct buckets *b, enum bucket_counted what, uint64_t number, int change,
               struct bucket_use *out)
{
    static const enum bucket_query get[] = {BUCKET_BODY_GET, BUCKET_CONTENT_GET},
                                   set[] = {BUCKET_BODY_SET, BUCKET_CONTENT_SET};
    sqlite3_stmt *st = bucket_query(b, get[what], 1, (int64_t[]){(int64_t)number});
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    *out = (struct bucket_use){sqlite3_column_int64(st, 0) + change, query_column(st, 1)};
    sqlite3_reset(st);
    return query_run(bucket_query(b, set[what], 2, (int64_t[]){(int64_t)number, out->refs}));
}

int bucket_column(sqlite3_stmt *st, int i, size_t max, struct slice *out)
{
    *out = query_column_bytes(st, i);
    return out->len <= max ? 0 : SQLITE_CORRUPT;
}

/* ---- open ---- */

int buckets_format(sqlite3 *db)
{
    return sqlite3_exec(db, schema, NULL, NULL, NULL);
}

int buckets_open(sqlite3 *db, struct buckets **out)
{
    uint32_t level;
    int rc = schema_open(db, steps, COUNT_OF(steps), &level);

    if (rc == 0)
        rc = sqlite3_exec(db, leftovers, NULL, NULL, NULL);
    if (rc != 0)
        return rc;
    struct buckets *b = calloc(1, sizeof(*b));
    if (b == NULL)
        return -ENOMEM;
    b->db = db;
    b->level = level;
    b->left = UINT64_MAX;
    rc = queries_prepare(db, queries, BUCKET_QUERY_COUNT, b->queries);
    if (rc == SQLITE_OK)
        rc = bucket_order_open(b);
    if (rc != SQLITE_OK) {
        buckets_close(b);
        return rc;
    }
    *out = b;
    return 0;
}

int buckets_upgrade(struct buckets *b, uint32_t cluster_level)
{
    return schema_upgrade(b->db, cluster_level, &b->level);
}

void buckets_close(struct buckets *b)
{
    if (b == NULL)
        return;
    queries_finalize(b->queries, BUCKET_QUERY_COUNT);
    free(b);
}
