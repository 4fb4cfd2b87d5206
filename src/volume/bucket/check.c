/*
 * Checks that everything is consistent. Each rule is a query for rows that break it. Rules that
 * count references work on a window of numbers at a time, so memory is bounded.
 *
 * The rules for large tables would scan them many times, and join them at one random read per row.
 * So these run only if a tally (../tally.h), which reads each table once in its own order, is off.
 */

#include "volume/bucket/internal.h"

#include <stdio.h>

#include "base/check.h"
#include "volume/tally.h"

enum { WINDOW_MAX = 1 << 20 }; /* numbers */

struct rule {
    const char *broken;
    const char *query; /* the numbers of what breaks it; with ?1 and ?2: in that window */
};

#define HAS_NO_BYTES                          \
    "(len < 1 OR (content = 0 AND len IS NOT" \
    " iif(offset = 0, length(bytes), (SELECT length(data) FROM inline WHERE number = offset))))"
#define EXCEEDS_CONTENT            \
    "(content <> 0 AND NOT EXISTS" \
    " (SELECT 1 FROM content WHERE number = segment.content AND offset + segment.len <= len))"
#define IS_NOT_LOOSE "NOT EXISTS (SELECT 1 FROM loose WHERE number = body AND kind = 3)"

static const struct rule rules[] = {
    {"a bucket with a wrong total of unfinished uploads",
     "SELECT bucket FROM unfinished u WHERE bytes <> (SELECT ifnull(sum(size), 0) FROM upload"
     " CROSS JOIN part ON part.upload = number WHERE upload.bucket = u.bucket)"},
    {"a version in no bucket",
     "SELECT id FROM version WHERE bucket NOT IN (SELECT number FROM bucket)"},
    {"a version that is out of order",
     "SELECT id FROM version v WHERE (superseded = 0 AND body <> 0) OR (superseded <> 0) <>"
     " (EXISTS (SELECT 1 FROM object WHERE bucket = v.bucket AND key = v.key) OR EXISTS"
     " (SELECT 1 FROM version WHERE bucket = v.bucket AND key = v.key AND rank < v.rank))"},
    {"an upload in no bucket",
     "SELECT number FROM upload WHERE bucket NOT IN (SELECT number FROM bucket)"
     " AND bucket NOT IN (SELECT number FROM loose WHERE kind = 1)"},
    {"a setting of no bucket",
     "SELECT bucket FROM setting WHERE bucket NOT IN (SELECT number FROM bucket)"},
    {"a part of no upload",
     "SELECT id FROM part WHERE NOT EXISTS (SELECT 1 FROM loose WHERE number = upload AND kind = 2)"
     " AND upload NOT IN (SELECT number FROM upload)"},
    {"something loose that is in use",
     "SELECT number FROM loose WHERE number IN (SELECT number FROM bucket)"
     " OR number IN (SELECT number FROM upload) OR number IN (SELECT number FROM body)"},
    {"a part whose size, or count of segments, is not that of its body",
     "SELECT id FROM part WHERE (size, segments) <>"
     " (SELECT ifnull(sum(len), 0), count(*) FROM segment WHERE body = id)"},
    {"a content in two states",
     "SELECT content FROM begun WHERE content IN (SELECT number FROM content)"
     " OR content IN (SELECT content FROM garbage)"
     " UNION ALL SELECT content FROM garbage WHERE content IN (SELECT number FROM content)"},
    {"a number that was never given",
     "SELECT number FROM (SELECT max(number) AS number FROM body"
     " UNION ALL SELECT max(number) FROM upload UNION ALL SELECT max(number) FROM bucket"
     " UNION ALL SELECT max(number) FROM loose) WHERE number > (SELECT number_last FROM total)"
     " UNION ALL SELECT number FROM (SELECT max(number) AS number FROM content"
     " UNION ALL SELECT max(content) FROM begun UNION ALL SELECT max(content) FROM garbage)"
     " WHERE number > (SELECT content_last FROM total)"},
};

/* These, and the next two, hold if the tally of everything is balanced. */
static const struct rule tallied_rules[] = {
    {"a bucket with wrong totals",
     "SELECT number FROM bucket WHERE objects <> (SELECT count(*) FROM object WHERE bucket = "
     "number)"
     " + (SELECT count(*) FROM version WHERE bucket = number AND body <> 0)"
     " OR bytes <> (SELECT ifnull(sum(size), 0) FROM object WHERE bucket = number)"
     " + (SELECT ifnull(sum(size), 0) FROM version WHERE bucket = number)"},
    {"a version whose size is not that of its body",
     "SELECT id FROM version WHERE size <>"
     " (SELECT ifnull(sum(len), 0) FROM segment WHERE segment.body = version.body)"},
    {"inline bytes of no segment",
     "SELECT (SELECT count(*) FROM inline) - count(*) AS extra FROM segment"
     " WHERE content = 0 AND offset <> 0 HAVING extra > 0"},
    {"an object in no bucket",
     "SELECT id FROM object WHERE bucket NOT IN (SELECT number FROM bucket)"},
    {"a segment of no body",
     "SELECT DISTINCT body FROM segment WHERE body NOT IN (SELECT number FROM body)"
     " AND " IS_NOT_LOOSE},
    {"an object whose size is not that of its body",
     "SELECT id FROM object WHERE size <>"
     " (SELECT ifnull(sum(len), 0) FROM segment WHERE segment.body = object.body)"},
    {"a body with a gap",
     "SELECT body FROM (SELECT body, at, lag(at + len, 1, 0) OVER (PARTITION BY body ORDER BY at)"
     " AS end FROM segment) WHERE at <> end AND body IN (SELECT number FROM body)"},
    {"a segment without bytes", "SELECT body FROM segment WHERE " HAS_NO_BYTES},
    {"a segment that its content does not have", "SELECT body FROM segment WHERE " EXCEEDS_CONTENT},
    {"a number that was never given",
     "SELECT max(id) FROM object HAVING max(id) > (SELECT number_last FROM total)"},
};

static const struct rule bodies = {
    "a body with a wrong count of references",
    "SELECT number FROM body LEFT JOIN (SELECT owned, count(*) AS found FROM"
    " (SELECT body AS owned FROM object UNION ALL SELECT id FROM part"
    " UNION ALL SELECT body FROM version)"
    " WHERE owned BETWEEN ?1 AND ?2 GROUP BY owned) ON owned = number"
    " WHERE number BETWEEN ?1 AND ?2 AND refs IS NOT found"};

static const struct rule contents = {
    "a content with a wrong count of references",
    "SELECT number FROM content LEFT JOIN (SELECT content AS used, count(*) AS found FROM segment"
    " WHERE content BETWEEN ?1 AND ?2 GROUP BY content) ON used = number"
    " WHERE number BETWEEN ?1 AND ?2 AND refs IS NOT found"};

/* The same two rules for tally.h. A row without references never balances. */
static const char body_references[] =
    "SELECT body, 0, 1 FROM object WHERE body <> 0 UNION ALL SELECT id, 0, 1 FROM part"
    " UNION ALL SELECT body, 0, 1 FROM version WHERE body <> 0"
    " UNION ALL SELECT number, 0, iif(refs > 0, -refs, 1) FROM body";

static const char content_references[] =
    "SELECT content, 0, 1 FROM segment WHERE content <> 0"
    " UNION ALL SELECT number, 0, iif(refs > 0, -refs, 1) FROM content";

/*
 * The tally of everything. A body's kinds are offsets: its references start at 0, each segment carries
 * all of them from its start to its end, and they leave at the size of the row that has them. That
 * balances only if the count is right, no segment is off the path, and each size is where it ends.
 */
#define OBJECTS "-1" /* of a bucket */
#define BYTES   "-2"
#define USES    "-3" /* of a content */
#define INLINES "0, -4"
#define FAULTS  "0, -5"

static const char object_sums[] =
    "SELECT body, size, 1, bucket, " OBJECTS ", 1, bucket, " BYTES ", size, " FAULTS
    ", id > (SELECT number_last FROM total) FROM object";

static const char *const other_sums[] = {
    "SELECT body, size, body <> 0 OR size <> 0, bucket, " OBJECTS ", body <> 0,"
    " bucket, " BYTES ", size FROM version",
    "SELECT id, size, 1 FROM part",
    "SELECT number, " OBJECTS ", -objects, number, " BYTES ", -bytes FROM bucket",
    "SELECT number, 0, -refs, " FAULTS ", refs < 1 FROM body",
    "SELECT body, at, b.refs, body, at + len, -b.refs, content, " USES ", content <> 0, " INLINES
    ", content = 0 AND offset <> 0, " FAULTS ", at < 0 OR (b.refs IS NULL AND " IS_NOT_LOOSE
    ") OR " HAS_NO_BYTES " OR " EXCEEDS_CONTENT
    " FROM segment LEFT JOIN body AS b ON b.number = segment.body",
    "SELECT number, " USES ", -refs, " FAULTS ", refs < 1 FROM content",
    "SELECT " INLINES ", -count(*) FROM inline",
};

static void fault(struct bucket_faults *out, const char *what, uint64_t number)
{
    if (out->count < BUCKET_FAULTS_MAX) {
        out->first[out->count].what = what;
        out->first[out->count].number = number;
    }
    out->count++;
}

static int check_rule(struct buckets *b, const struct rule *rule, int64_t first,
                      struct bucket_faults *out)
{
    sqlite3_stmt *st;
    int rc = sqlite3_prepare_v2(b->db, rule->query, -1, &st, NULL);

    if (rc != SQLITE_OK)
        return rc;
    if (sqlite3_bind_parameter_count(st) > 0)
        query_bind(st, 2, (int64_t[]){first, first + WINDOW_MAX - 1});
    while ((rc = sqlite3_step(st)) == SQLITE_ROW)
        fault(out, rule->broken, query_column(st, 0));
    sqlite3_finalize(st);
    return rc == SQLITE_DONE ? 0 : rc;
}

/* For each window in which the table has numbers, and whose tally is off. */
static int check_windows(struct buckets *b, const char *next, const char *references,
                         const struct rule *rule, struct bucket_faults *out)
{
    sqlite3_stmt *st;
    struct tally tally;
    int64_t first = 0;
    int rc = sqlite3_prepare_v2(b->db, next, -1, &st, NULL);

    if (rc == 0)
        rc = tally_take(&tally, b->db, references);
    while (rc == 0) {
        bool found;
        rc = query_row(query_bind(st, 1, &first), &found);
        if (rc != 0 || !found)
            break;
        first = sqlite3_column_int64(st, 0);
        sqlite3_reset(st);
        if (!tally_is_balanced(&tally, (uint64_t)first, (uint64_t)first + WINDOW_MAX - 1))
            rc = check_rule(b, rule, first, out);
        first += WINDOW_MAX;
    }
    sqlite3_finalize(st);
    return rc;
}

static int tally_everything(struct buckets *b, bool *is_balanced)
{
    struct tally tally = {0};
    struct page_walk pages;
    int rc = page_walk_begin(&pages, b->db, BUCKET_CHECK_PARSES);

    if (rc == 0)
        rc = tally_add(&tally, b->db, object_sums, &pages);
    rc = page_walk_end(&pages, rc);
    for (size_t i = 0; i < COUNT_OF(other_sums) && rc == 0; i++)
        rc = tally_add(&tally, b->db, other_sums[i], NULL);
    *is_balanced = tally_is_balanced(&tally, 0, UINT64_MAX);
    return rc;
}

static int check_tallied(struct buckets *b, struct bucket_faults *out)
{
    int rc = 0;

    for (size_t i = 0; i < COUNT_OF(tallied_rules) && rc == 0; i++)
        rc = check_rule(b, &tallied_rules[i], 0, out);
    if (rc == 0)
        rc = check_windows(b, "SELECT number FROM body WHERE number >= ?1 ORDER BY number LIMIT 1",
                           body_references, &bodies, out);
    if (rc == 0)
        rc = check_windows(b,
                           "SELECT number FROM content WHERE number >= ?1 ORDER BY number LIMIT 1",
                           content_references, &contents, out);
    return rc;
}

int buckets_check(struct buckets *b, struct bucket_faults *out)
{
    bool is_balanced;
    int rc = tally_everything(b, &is_balanced);

    *out = (struct bucket_faults){0};
    if (rc == 0 && !is_balanced)
        rc = check_tallied(b, out);
    for (size_t i = 0; i < COUNT_OF(rules) && rc == 0; i++)
        rc = check_rule(b, &rules[i], 0, out);
    return rc;
}

/* ---- requests ---- */

int bucket_totals(struct bucket_call *c)
{
    sqlite3_stmt *st = c->b->queries[BUCKET_ROW_SUM];
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    c->reply->number = query_column(st, 0);
    c->reply->object.size = query_column(st, 1);
    sqlite3_reset(st);

    st = c->b->queries[BUCKET_GARBAGE_SIZE];
    rc = query_row(st, &found);
    c->reply->bytes_freeing = found ? query_column(st, 0) : 0;
    sqlite3_reset(st);
    return rc;
}

int bucket_check(struct bucket_call *c)
{
    struct bucket_faults faults;
    char line[128];
    size_t len = 0;
    int rc = buckets_check(c->b, &faults);

    for (uint64_t i = 0; rc == 0 && i < faults.count && i < BUCKET_FAULTS_MAX; i++) {
        int size = snprintf(line, sizeof(line), "%s: %llu", faults.first[i].what,
                            (unsigned long long)faults.first[i].number);
        struct bucket_entry e = {.name = {line, (size_t)size}};
        len += bucket_entry_put(c->memory + len, BUCKET_LIST_MAX - len, &e);
    }
    c->reply->entries = (struct slice){c->memory, len};
    c->reply->more = rc == 0 && faults.count > BUCKET_FAULTS_MAX;
    return rc != 0 ? rc : bucket_totals(c);
}
