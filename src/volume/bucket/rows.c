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
    /* Filled from feature level 3 on. `rank` is minus the id, so that the newest is listed first. */
    {"object", "attrs",
     "ALTER TABLE object ADD COLUMN attrs BLOB;"
     "ALTER TABLE object ADD COLUMN versioned INTEGER NOT NULL DEFAULT 0;"
     "ALTER TABLE upload ADD COLUMN attrs BLOB;"
     "ALTER TABLE upload ADD COLUMN context BLOB;"
     "CREATE TABLE version (bucket INTEGER NOT NULL, key BLOB NOT NULL, rank INTEGER NOT "
     "NULL, " OBJECT " body INTEGER NOT NULL, ticket INTEGER NOT NULL, access INTEGER NOT NULL,"
     " versioned INTEGER NOT NULL, superseded INTEGER NOT NULL, user BLOB NOT NULL, attrs BLOB,"
     " headers BLOB NOT NULL, PRIMARY KEY (bucket, key, rank)) WITHOUT ROWID;"
     "CREATE INDEX version_null ON version (bucket, key) WHERE versioned = 0;"
     "CREATE TABLE inline (number INTEGER PRIMARY KEY, data BLOB NOT NULL);"
     "CREATE TABLE boundary (body INTEGER NOT NULL, part INTEGER NOT NULL, at INTEGER NOT NULL,"
     " len INTEGER NOT NULL, headers BLOB NOT NULL, PRIMARY KEY (body, part)) WITHOUT ROWID;"
     "CREATE TABLE sweep (bucket INTEGER PRIMARY KEY, turn INTEGER NOT NULL, ended INTEGER NOT "
     "NULL,"
     " phase INTEGER NOT NULL, rank INTEGER NOT NULL, examined INTEGER NOT NULL,"
     " removed INTEGER NOT NULL, key BLOB NOT NULL);"
     "CREATE TABLE unfinished (bucket INTEGER PRIMARY KEY, bytes INTEGER NOT NULL);"
     "CREATE TABLE forward (name BLOB PRIMARY KEY, volume INTEGER NOT NULL) WITHOUT ROWID;"},
};

/* Applied only at feature level 4 (hold.c), so that a volume of level 3 opens without space for a commit. */
static const struct schema_step pins_step = {
    "total", "pins_since", "ALTER TABLE total ADD COLUMN pins_since INTEGER NOT NULL DEFAULT 0;"};

/* Of buckets that an older program has deleted. */
static const char leftovers[] =
    "DELETE FROM setting WHERE bucket NOT IN (SELECT number FROM bucket);";

#define OBJECT_COLUMNS  "id, size, modified, md5, parts"
#define VERSION_COLUMNS OBJECT_COLUMNS ", body, user, headers, ticket, access, attrs, versioned"
#define VERSION_FIELDS                                                                     \
    "bucket, id, size, modified, parts, body, ticket, access, versioned, key, md5, user, " \
    "headers, attrs"
#define VERSION_VALUES "?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?11, ?12, ?13, ?14, ?15"
/* `bytes` of a segment with a content is its nonce. One without has its data there, or in the row
 * of `inline` that `offset` names. */
#define SEGMENT_COLUMNS                                                                          \
    "at, len, content, offset, iif(content = 0 AND offset <> 0, (SELECT data FROM inline WHERE " \
    "number = offset), bytes)"

static_assert(BUCKET_CORS == 1 && BUCKET_LOCATION == 10 && BUCKET_PURGE_STATE == 254,
              "the queries say so");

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
    [BUCKET_ROW_LIST] = "SELECT number, bytes, made, zeroblob(16), 0, name, user, objects,"
                        " (SELECT value FROM setting WHERE setting.bucket = number AND kind = 10)"
                        " FROM bucket WHERE name >= ?3 AND (?4 = x'' OR user = ?4)"
                        " ORDER BY name",

    [BUCKET_OBJECT_GET] =
        "SELECT " VERSION_COLUMNS ", 0 FROM object WHERE bucket = ?1 AND key = ?3",
    [BUCKET_OBJECT_SET] = "REPLACE INTO object (" VERSION_FIELDS ") VALUES (" VERSION_VALUES ")",
    [BUCKET_OBJECT_DROP] = "DELETE FROM object WHERE bucket = ?1 AND key = ?3",
    [BUCKET_OBJECT_LIST] = "SELECT " OBJECT_COLUMNS ", key, user, attrs FROM object"
                           " WHERE bucket = ?1 AND key >= ?3 ORDER BY key",

    [BUCKET_UPLOAD_GET] = "SELECT user, headers, access, attrs, context FROM upload"
                          " WHERE bucket = ?1 AND number = ?2 AND key = ?3",
    [BUCKET_UPLOAD_ADD] = "INSERT INTO upload (bucket, number, begun, access, key, user, headers,"
                          " attrs, context) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    [BUCKET_UPLOAD_DROP] = "DELETE FROM upload WHERE bucket = ?1 AND number = ?2 AND key = ?3",
    [BUCKET_UPLOAD_LIST] = "SELECT number, 0, begun, zeroblob(16), 0, key, user, attrs FROM upload"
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
        "SELECT " SEGMENT_COLUMNS " FROM segment WHERE body = ?1 AND at >="
        " (SELECT max(at) FROM segment WHERE body = ?1 AND at <= ?2) ORDER BY at",
    [BUCKET_SEGMENT_FIRST] = "SELECT at, content, offset FROM segment WHERE body = ?1"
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
    [BUCKET_GARBAGE_GET] = "SELECT content, 0, len, 0, since FROM garbage WHERE content >= ?1"
                           " ORDER BY content LIMIT 1",
    /* A long queue is extrapolated, to bound the time. What only a dead body uses counts too. */
    [BUCKET_GARBAGE_SIZE] =
        "SELECT CAST(iif(count(*) < 100000, total(len), avg(len) * (SELECT count(*) FROM garbage))"
        " + (SELECT total(dead) FROM (SELECT iif(refs = 1, content.len, 0) AS dead FROM loose"
        " CROSS JOIN segment ON body = loose.number"
        " LEFT JOIN content ON content.number = segment.content LIMIT 100000))"
        " AS INTEGER) FROM (SELECT len FROM garbage LIMIT 100000)",
    [BUCKET_GARBAGE_DROP] = "DELETE FROM garbage WHERE content = ?1",

    [BUCKET_LOOSE_ADD] = "INSERT INTO loose VALUES (?1, ?2)",
    [BUCKET_LOOSE_GET] = "SELECT number, kind FROM loose WHERE number >= ?1 ORDER BY number",
    [BUCKET_LOOSE_DROP] = "DELETE FROM loose WHERE number = ?1",

    [BUCKET_SETTING_READ] = "SELECT ticket, value FROM setting WHERE bucket = ?1 AND kind = ?2",
    [BUCKET_SETTING_WRITE] = "REPLACE INTO setting VALUES (?1, ?2, ?3, ?4)",
    [BUCKET_SETTING_DROP] = "DELETE FROM setting WHERE bucket = ?1",

    [BUCKET_GONE_GET] = "SELECT ticket FROM gone",
    [BUCKET_GONE_SET] = "UPDATE gone SET ticket = ?1 WHERE ticket < ?1",

    [BUCKET_SETTING_ALL] = "SELECT kind, value FROM setting WHERE bucket = ?1 AND kind > 1",
    [BUCKET_BEGUN_RENEW] = "UPDATE begun SET since = ?3 WHERE content >= ?1 AND content < ?2",
    [BUCKET_INLINE_ADD] =
        "INSERT INTO inline VALUES (iif(?1 <> 0, ?1,"
        " (SELECT ifnull(max(number), 0) + 1 FROM inline WHERE number < ?2)), ?3)",
    [BUCKET_INLINE_GET] = "SELECT data FROM inline WHERE number = ?1",
    [BUCKET_INLINE_DROP] = "DELETE FROM inline WHERE number = ?1",

    [BUCKET_BOUNDARY_ADD] = "INSERT INTO boundary VALUES (?1, ?2, ?3, ?4, ?5)",
    [BUCKET_BOUNDARY_LIST] = "SELECT part, at, len, headers FROM boundary"
                             " WHERE body = ?1 AND part >= ?2 ORDER BY part LIMIT ?3",
    [BUCKET_BOUNDARY_DROP] = "DELETE FROM boundary WHERE body = ?1",

    [BUCKET_VERSION_FROM] = "SELECT " VERSION_COLUMNS ", superseded FROM version"
                            " WHERE bucket = ?1 AND key = ?3 AND rank >= -?2 ORDER BY rank LIMIT 1",
    [BUCKET_VERSION_NULL] =
        "SELECT " VERSION_COLUMNS ", superseded FROM version"
        " INDEXED BY version_null WHERE bucket = ?1 AND key = ?3 AND versioned = 0",
    [BUCKET_VERSION_SET] = "REPLACE INTO version (" VERSION_FIELDS ", rank, superseded)"
                           " VALUES (" VERSION_VALUES ", -?2, ?10)",
    [BUCKET_VERSION_DROP] = "DELETE FROM version WHERE bucket = ?1 AND key = ?3 AND rank = -?2",
    [BUCKET_VERSION_ANY] = "SELECT 1 FROM version WHERE bucket = ?1 LIMIT 1",
    /* Of the key ?3, those that are older than the id ?2. */
    [BUCKET_VERSION_LIST] =
        "SELECT " OBJECT_COLUMNS ", key, user, attrs, versioned, body, 0, -id AS rank FROM object"
        " WHERE bucket = ?1 AND key >= ?3 AND (key > ?3 OR id < ?2) UNION ALL"
        " SELECT " OBJECT_COLUMNS ", key, user, attrs, versioned, body, superseded, rank"
        " FROM version WHERE bucket = ?1 AND (key, rank) > (?3, -?2) ORDER BY key, rank",
    [BUCKET_VERSION_NEWER] = "SELECT count(*) FROM (SELECT 1 FROM version WHERE bucket = ?1"
                             " AND key = ?4 AND rank < -?2 AND superseded <> 0 LIMIT ?3)",

    /* In turn, from the one after the bucket ?1. */
    [BUCKET_PURGE_LIST] = "SELECT value, name, objects FROM bucket CROSS JOIN setting"
                          " ON setting.bucket = number AND kind = 254 WHERE length(value) > 0"
                          " ORDER BY number <= ?1, number",

    [BUCKET_FORWARD_GET] = "SELECT volume FROM forward WHERE name = ?1",
    [BUCKET_FORWARD_SET] = "REPLACE INTO forward VALUES (?2, ?1)",

    [BUCKET_UNFINISHED_GET] = "SELECT bytes FROM unfinished WHERE bucket = ?1",
    [BUCKET_UNFINISHED_START] =
        "REPLACE INTO unfinished SELECT ?1, CAST(total(size) AS INTEGER) FROM upload"
        " CROSS JOIN part ON part.upload = number WHERE bucket = ?1",
    [BUCKET_UNFINISHED_ADD] = "UPDATE unfinished SET bytes = bytes + ?2 WHERE bucket = ?1",
    [BUCKET_UNFINISHED_END_UPLOAD] =
        "UPDATE unfinished SET bytes = bytes -"
        " (SELECT CAST(total(size) AS INTEGER) FROM part WHERE upload = ?2) WHERE bucket = ?1",
    [BUCKET_UNFINISHED_DROP] = "DELETE FROM unfinished WHERE bucket = ?1",

    [BUCKET_SWEEP_DUE] =
        "SELECT ended, phase, rank, examined, removed, key, name FROM sweep"
        " CROSS JOIN bucket ON number = sweep.bucket WHERE ended NOT BETWEEN ?1 AND ?2"
        " ORDER BY turn LIMIT 1",
    [BUCKET_SWEEP_SET] = "REPLACE INTO sweep VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    [BUCKET_SWEEP_DROP] = "DELETE FROM sweep WHERE bucket = ?1",
    [BUCKET_SWEEP_LIST] = "SELECT ended, examined, removed, name FROM sweep"
                          " CROSS JOIN bucket ON number = sweep.bucket ORDER BY ended <> 0, name",
    [BUCKET_SWEEP_OBJECT] = "SELECT key, 0, modified FROM object WHERE bucket = ?1 AND key >= ?3"
                            " AND (key > ?3 OR ?2 < 0) ORDER BY key LIMIT 1",
    [BUCKET_SWEEP_VERSION] = "SELECT key, rank, modified FROM version WHERE bucket = ?1"
                             " AND (key, rank) > (?3, ?2) ORDER BY key, rank LIMIT 1",
    [BUCKET_SWEEP_UPLOAD] = "SELECT key, number, begun FROM upload WHERE bucket = ?1"
                            " AND (key, number) > (?3, ?2) ORDER BY key, number LIMIT 1",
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

    if (rc == 0 && level >= SCHEMA_LEVEL_PINS)
        rc = schema_open(db, &pins_step, 1, &level);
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
    b->compliance_max_ms = INT64_MAX;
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
    const bool gains_pins = b->level < SCHEMA_LEVEL_PINS && cluster_level >= SCHEMA_LEVEL_PINS;
    int rc = gains_pins ? schema_open(b->db, &pins_step, 1, &b->level) : 0;
    int64_t last[2] = {0};

    if (rc == 0)
        rc = schema_upgrade(b->db, cluster_level, &b->level);
    /* In a volume that never had data, no download relies on the timer. */
    if (rc == 0 && gains_pins && counters_get(b, last) == 0 && last[BUCKET_CONTENTS] == 0)
        return bucket_pins_since_set(b, BUCKET_NO_WAIT);
    return rc;
}

void buckets_close(struct buckets *b)
{
    if (b == NULL)
        return;
    queries_finalize(b->queries, BUCKET_QUERY_COUNT);
    for (size_t i = 0; i < BUCKET_PARSED_SLOTS; i++) {
        bucket_parsed_free(&b->policies[i]);
        bucket_parsed_free(&b->key_policies[i]);
        bucket_parsed_free(&b->lifecycles[i]);
    }
    bucket_names_free(&b->names);
    free(b);
}
