/*
 * Rebuilds consistent buckets from the rows that a salvage has recovered from a damaged database
 * (../salvage/README.md). An object is kept only with all of its data. Unreferenced data becomes
 * objects in a new bucket, which belongs to a new user.
 */

#include "volume/repair.h"

#include "base/check.h"
#include "volume/bucket/internal.h"

static_assert(BUCKET_LOOSE_BUCKET == 1 && BUCKET_LOOSE_UPLOAD == 2 && BUCKET_LOOSE_BODY == 3 &&
                  BUCKET_VERSIONING == 2 && BUCKET_LOCK == 3 && BUCKET_QUOTA_BYTES == 7 &&
                  BUCKET_CONTENT_MAX == UINT64_C(5) << 30,
              "the statements say so");

/* clang-format off */

#define BUCKETS     "(SELECT number FROM bucket)"
#define LOOSE(kind) "(SELECT number FROM loose WHERE kind = " #kind ")"
#define NAME_OF(of) "(SELECT name FROM bucket WHERE number = " of ")"
#define NUMBER_LAST "(SELECT number_last FROM total)"
#define FOUND_NAME  "'lost-found-' || " FACT(tag)

#define COUNT_OBJECTS                                                            \
    "((SELECT count(*) FROM object WHERE object.bucket = bucket.number) +"       \
    " (SELECT count(*) FROM version WHERE version.bucket = bucket.number AND body <> 0))"

#define COUNT_USES                                                                       \
    "DELETE FROM body; INSERT INTO body SELECT body, count(*) FROM"                      \
    " (SELECT body FROM object UNION ALL SELECT body FROM version WHERE body <> 0"       \
    "  UNION ALL SELECT id FROM part) GROUP BY body;"

/* The gaps of a table that is sorted by bucket, key and `third`, for each bucket that they touch. */
#define REPORT_RANGES(kind, table, third, condition)                                             \
    "INSERT INTO loss (kind, bucket, after, before) SELECT DISTINCT '" kind "', bucket.name,"    \
    "  iif(bucket.number = a, b, NULL), iif(bucket.number = next_bucket, next_key, NULL)"        \
    " FROM (SELECT a, b, (SELECT bucket " NEXT_ROW(table, third) ") AS next_bucket,"             \
    "  (SELECT key " NEXT_ROW(table, third) ") AS next_key FROM gap WHERE tree = '" table "')"   \
    " CROSS JOIN bucket WHERE bucket.number BETWEEN ifnull(a, 0)"                                \
    "  AND ifnull(next_bucket, " NUMBER_MAX ") AND " condition ";"
#define NEXT_ROW(table, third)                                                                   \
    "FROM " table " WHERE (bucket, key, " third ") > (ifnull(a, 0), ifnull(b, x''), ifnull(c, 0))" \
    " ORDER BY bucket, key, " third " LIMIT 1"

#define IS_BROKEN(table)                                                                          \
    "(size <> ifnull((SELECT whole.size FROM whole WHERE whole.body = " table ".body), 0)"        \
    " OR length(md5) <> 16 OR length(key) NOT BETWEEN 1 AND 1024 OR body < 0)"

#define IS_NEWEST                                                                                  \
    "NOT EXISTS (SELECT 1 FROM object WHERE object.bucket = v.bucket AND object.key = v.key)"      \
    " AND NOT EXISTS (SELECT 1 FROM version AS newer WHERE newer.bucket = v.bucket"                \
    "  AND newer.key = v.key AND newer.rank < v.rank)"

static const char *const repair_objects[] = {
    "CREATE TEMP TABLE reborn (number INTEGER PRIMARY KEY, name);"
    "CREATE TEMP TABLE miscounted (number INTEGER PRIMARY KEY);"
    "CREATE TEMP TABLE whole (body INTEGER PRIMARY KEY, size, segments);"
    "CREATE TEMP TABLE blank (body INTEGER PRIMARY KEY, segments);"
    "CREATE TEMP TABLE hidden (number INTEGER PRIMARY KEY, bucket, key);",

    /* A lost bucket gets its name from the index, or else a new one. */
    "INSERT OR IGNORE INTO reborn SELECT number, name FROM spare_bucket WHERE " HAS_GAP("bucket")
    " AND number NOT IN " BUCKETS " AND name NOT IN (SELECT name FROM bucket);"
    "INSERT OR IGNORE INTO reborn SELECT bucket, CAST(" FOUND_NAME " || '-' || bucket AS BLOB)"
    " FROM (SELECT bucket FROM object UNION SELECT bucket FROM version) WHERE bucket NOT IN " BUCKETS ";"
    "INSERT INTO bucket SELECT number, name, now, -1, 0, owner FROM reborn, fact;"
    "INSERT INTO loss (kind, bucket, user) SELECT 'owner', name, owner FROM reborn, fact;"
    "INSERT INTO loss (kind) SELECT 'buckets'"
    " WHERE " HAS_GAP("bucket") " AND " HAS_GAP("sqlite_autoindex_bucket_1") ";",

    "INSERT INTO miscounted SELECT number FROM bucket WHERE objects <> " COUNT_OBJECTS ";"
    REPORT_RANGES("keys", "object", "id", "bucket.number IN miscounted"),
    REPORT_RANGES("versions", "version", "rank", "(" HAS_GAP("setting") " OR bucket.number IN"
                  " (SELECT bucket FROM setting WHERE kind = 2))"),
    REPORT_RANGES("uploads", "upload", "number", "1"),

    "INSERT OR IGNORE INTO total VALUES (1, 0, 0, 0);"
    "UPDATE total SET number_last = " COUNTER_MARGIN " + (SELECT max(number) FROM"
    "  (SELECT number_last AS number FROM total UNION ALL SELECT max(number) FROM bucket UNION ALL"
    "   SELECT max(max(id, body)) FROM object UNION ALL SELECT max(max(id, body)) FROM version"
    "   UNION ALL SELECT max(number) FROM upload UNION ALL SELECT max(id) FROM part UNION ALL"
    "   SELECT max(body) FROM segment UNION ALL SELECT max(number) FROM loose"
    "   UNION ALL SELECT max(number) FROM inline));"
    "INSERT OR IGNORE INTO gone VALUES (1, 0);"
    "UPDATE gone SET ticket = max(ticket, " FACT(ticket) ");",

    /* In lost changes, objects may have been deleted and their data freed, and uploads finished.
     * But zeros look like freed data, so a body goes only if it has nothing else, and no lock. */
    "DELETE FROM segment WHERE len NOT BETWEEN 1 AND 5 << 30 OR at NOT BETWEEN 0 AND 1 << 50"
    " OR content NOT BETWEEN 0 AND " FILE_MAX " OR offset < 0 OR (content <> 0 AND offset > 5 << 30)"
    " OR (content = 0 AND len IS NOT"
    "  iif(offset = 0, length(bytes), (SELECT length(data) FROM inline WHERE number = offset)));"
    "INSERT INTO blank SELECT body, count(*) FROM segment WHERE CASE WHEN content <> 0"
    " AND " FACT(has_lost_changes) " THEN " STORED("content") " = 0 END GROUP BY body;"
    "DELETE FROM segment WHERE body IN (SELECT body FROM blank"
    "  WHERE segments = (SELECT count(*) FROM segment AS s WHERE s.body = blank.body)"
    "  EXCEPT SELECT body FROM object WHERE " IS_LOCKED
    "  EXCEPT SELECT body FROM version WHERE " IS_LOCKED ");"
    "DELETE FROM begun WHERE " FACT(has_lost_changes) ";"
    "INSERT INTO whole SELECT body, sum(len), count(*) FROM segment GROUP BY body"
    " HAVING min(at) = 0 AND sum(len) = max(at + len);",

    "INSERT INTO loss (kind, bucket, key, bytes) SELECT 'object', " NAME_OF("bucket") ", key, size"
    " FROM object WHERE body = 0 OR " IS_BROKEN("object") ";"
    "DELETE FROM object WHERE body = 0 OR " IS_BROKEN("object") ";"
    "INSERT INTO loss (kind, bucket, key, bytes) SELECT 'version', " NAME_OF("bucket") ", key, size"
    " FROM version WHERE " IS_BROKEN("version") ";"
    "DELETE FROM version WHERE " IS_BROKEN("version") ";"
    "INSERT INTO loss (kind, bucket, key, bytes) SELECT 'zeros', " NAME_OF("bucket") ", key, size"
    " FROM (SELECT bucket, key, size FROM object JOIN blank USING (body)"
    "  UNION ALL SELECT bucket, key, size FROM version JOIN blank USING (body));",

    /* What hid a version may have been a delete marker, so no older one takes its place. */
    "UPDATE version AS v SET superseded = " FACT(now)
    " WHERE superseded = 0 AND (body <> 0 OR NOT (" IS_NEWEST "));"
    "INSERT INTO hidden (bucket, key) SELECT bucket, key FROM version AS v"
    " WHERE superseded <> 0 AND " IS_NEWEST ";"
    "INSERT INTO version (bucket, key, rank, id, size, modified, md5, parts, body, ticket, access,"
    "  versioned, superseded, user, headers)"
    " SELECT bucket, key, -(number_last + hidden.number), number_last + hidden.number, 0, now,"
    "  zeroblob(16), 0, 0, 0, 0, 1, 0, user, x''"
    " FROM hidden JOIN bucket ON bucket.number = hidden.bucket, total, fact;"
    "UPDATE total SET number_last = number_last + (SELECT count(*) FROM hidden);"
    "INSERT INTO loss (kind, bucket, key) SELECT 'latest', " NAME_OF("bucket") ", key FROM hidden;",

    "DELETE FROM upload WHERE bucket NOT IN " BUCKETS " AND bucket NOT IN " LOOSE(1) ";"
    "CREATE TEMP TABLE bad_part AS SELECT upload, part FROM part"
    " WHERE (size, segments) <> (SELECT total(size), total(segments) FROM whole WHERE body = part.id)"
    " OR (upload NOT IN (SELECT number FROM upload) AND upload NOT IN " LOOSE(2) ");"
    "INSERT INTO loss (kind, bucket, key) SELECT 'parts', name, key"
    " FROM upload JOIN bucket ON bucket.number = upload.bucket"
    " WHERE upload.number IN (SELECT upload FROM bad_part) OR EXISTS (SELECT 1 FROM gap"
    "  WHERE tree = 'part' AND upload.number BETWEEN ifnull(a, 0) AND ifnull((SELECT part.upload"
    "   FROM part WHERE (part.upload, part) > (ifnull(a, 0), ifnull(b, 0))"
    "   ORDER BY part.upload, part LIMIT 1), " NUMBER_MAX "));"
    "DELETE FROM part WHERE (upload, part) IN bad_part;",

    COUNT_USES
    "DELETE FROM loose WHERE kind NOT BETWEEN 1 AND 3 OR number IN " BUCKETS
    " OR number IN (SELECT number FROM upload) OR number IN (SELECT number FROM body);",
};

static const char *const keep_data[] = {
    "CREATE TEMP TABLE piece (number INTEGER PRIMARY KEY, key, len, content, offset, bytes);"
    "CREATE TEMP TABLE kept (number INTEGER PRIMARY KEY, key, body, size);"
    "CREATE TEMP TABLE used (content INTEGER PRIMARY KEY, len, refs);",

    "INSERT INTO used SELECT content, max(offset + len), 0 FROM segment WHERE content <> 0"
    " GROUP BY content;"
    "DELETE FROM content WHERE number NOT BETWEEN 1 AND " FILE_MAX " OR len NOT BETWEEN 1 AND 5 << 30;"
    "DELETE FROM garbage WHERE content NOT BETWEEN 1 AND " FILE_MAX
    " OR content IN (SELECT content FROM used) OR content IN (SELECT number FROM content);"
    "DELETE FROM begun WHERE content NOT BETWEEN 1 AND " FILE_MAX
    " OR content IN (SELECT content FROM used) OR content IN (SELECT number FROM content)"
    " OR content IN (SELECT content FROM garbage);"
    "UPDATE total SET content_last = min(" FILE_MAX ", " COUNTER_MARGIN " + (SELECT max(number) FROM"
    "  (SELECT content_last AS number FROM total UNION ALL SELECT max(number) FROM content"
    "   UNION ALL SELECT max(content) FROM used UNION ALL SELECT max(content) FROM begun"
    "   UNION ALL SELECT max(content) FROM garbage UNION ALL SELECT max(file) FROM span)));",

    /* Each of these gets a body: segments of a broken body, inline data and contents of no segment. */
    "INSERT INTO piece SELECT NULL, 'object-' || body || '-at-' || at, len, content, offset, bytes"
    " FROM segment WHERE body NOT IN (SELECT body FROM whole) AND body NOT IN " LOOSE(3) ";"
    "INSERT INTO piece SELECT NULL, 'small-' || number, length(data), 0, number, x'' FROM inline"
    " WHERE number NOT IN (SELECT offset FROM segment WHERE content = 0);"
    "INSERT INTO piece SELECT NULL, 'data-' || file, max(data_end(file, start, stop)), file, 0, x''"
    " FROM span WHERE file NOT IN (SELECT content FROM used) AND file NOT IN (SELECT content FROM begun)"
    " AND file NOT IN (SELECT content FROM garbage) GROUP BY file;"
    "DELETE FROM inline WHERE length(data) = 0;"
    "DELETE FROM piece WHERE len = 0;"
    "UPDATE piece SET len = content.len FROM content"
    " WHERE content.number = piece.content AND piece.content NOT IN (SELECT content FROM used);"
    "DELETE FROM segment WHERE body NOT IN (SELECT body FROM whole) AND body NOT IN " LOOSE(3) ";"
    "INSERT INTO segment SELECT " NUMBER_LAST " + number, 0, len, content, offset, bytes FROM piece;"
    "INSERT INTO kept SELECT NULL, key, " NUMBER_LAST " + number, len FROM piece;"
    "UPDATE total SET number_last = number_last + (SELECT ifnull(max(number), 0) FROM piece);"
    "INSERT INTO kept SELECT NULL, 'object-' || body, body, size FROM whole"
    " WHERE body NOT IN (SELECT number FROM body) AND body NOT IN " LOOSE(3) ";",

    /* The data may have been locked, and then stays so. Its ETag, of one part, claims no MD5. */
    "CREATE TEMP TABLE found AS SELECT " NUMBER_LAST " + 1 AS bucket,"
    " CAST(" FOUND_NAME " AS BLOB) AS name, CAST('salvage-' || " FACT(tag) " AS BLOB) AS user,"
    " is_retained OR EXISTS (SELECT 1 FROM setting WHERE kind = 3) AS is_locked"
    " FROM lock WHERE EXISTS (SELECT 1 FROM kept);"
    "INSERT INTO bucket SELECT bucket, name, now, 0, 0, user FROM found, fact;"
    "INSERT INTO setting SELECT bucket, 2, 0, CAST('Enabled' AS BLOB) FROM found WHERE is_locked"
    " UNION ALL SELECT bucket, 3, 0, zeroblob(4) FROM found WHERE is_locked;"
    "INSERT INTO object (bucket, key, id, size, modified, md5, parts, body, user, headers, attrs,"
    "  versioned) SELECT bucket, CAST(key AS BLOB), bucket + number, size, now, zeroblob(16), 1,"
    "  body, user, x'', iif(is_locked, locked_attrs, NULL), is_locked FROM kept, found, fact, lock;"
    "UPDATE total SET number_last = number_last + 1 + (SELECT count(*) FROM kept);"
    "INSERT INTO loss (kind, bucket, key, user, bytes) SELECT 'found', name, key, user, size"
    " FROM kept, found;",

    COUNT_USES
    "DELETE FROM used; INSERT INTO used SELECT content, max(offset + len), count(*) FROM segment"
    " WHERE content <> 0 GROUP BY content;"
    "DELETE FROM content WHERE number NOT IN (SELECT content FROM used);"
    "INSERT INTO content SELECT content, " STORED("content") ", 0 FROM used"
    " WHERE content NOT IN (SELECT number FROM content);"
    "UPDATE content SET len = max(content.len, used.len), refs = used.refs FROM used"
    " WHERE used.content = number;"
    "DELETE FROM boundary WHERE body IN (SELECT body FROM boundary GROUP BY body"
    " HAVING total(len) <> (SELECT total(size) FROM whole WHERE whole.body = boundary.body));"
    "UPDATE bucket SET objects = " COUNT_OBJECTS ","
    " bytes = (SELECT ifnull(sum(size), 0) FROM object WHERE object.bucket = bucket.number)"
    "  + (SELECT ifnull(sum(size), 0) FROM version WHERE version.bucket = bucket.number);"
    "DELETE FROM unfinished; INSERT INTO unfinished SELECT bucket, (SELECT ifnull(sum(size), 0)"
    "  FROM upload CROSS JOIN part ON part.upload = number WHERE upload.bucket = setting.bucket)"
    " FROM setting WHERE kind = 7 AND length(value) > 0;",
};

/* clang-format on */

/* A legal hold, and compliance retention for as long as any object of the cluster has it. */
static int lock_describe(sqlite3 *db, int64_t retained_ms)
{
    const struct bucket_attrs attrs = {.hold = BUCKET_HOLD_ON,
                                       .retention =
                                           retained_ms != 0 ? BUCKET_COMPLIANCE : BUCKET_UNRETAINED,
                                       .until_ms = retained_ms};
    uint8_t bytes[BUCKET_ATTRS_MAX];
    sqlite3_stmt *st;
    int rc = sqlite3_prepare_v2(
        db, "CREATE TEMP TABLE lock AS SELECT ?1 <> 0 AS is_retained, ?2 AS locked_attrs", -1, &st,
        NULL);

    if (rc == 0)
        rc = query_bind_bytes(query_bind(st, 1, &retained_ms), 2, bucket_attrs_put(&attrs, bytes));
    if (rc == 0)
        rc = query_run(st);
    sqlite3_finalize(st);
    return rc;
}

int buckets_repair(sqlite3 *db, int64_t retained_ms)
{
    int rc = lock_describe(db, retained_ms);

    if (rc == 0)
        rc = repair_run(db, repair_objects, COUNT_OF(repair_objects));
    if (rc == 0)
        rc = buckets_repair_settings(db);
    return rc != 0 ? rc : repair_run(db, keep_data, COUNT_OF(keep_data));
}
