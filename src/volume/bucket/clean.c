/*
 * What requests leave to be done later. The uploads of a bucket that is gone, the parts of an
 * upload and the segments of a body lose their owner at once, in the request's transaction, which
 * names it in `loose`; their own rows go here, a piece at a time. So no request has to delete more
 * than a few rows.
 */

#include "volume/bucket/internal.h"

#include "base/check.h"
#include "volume/bucket/pins.h"

enum { CLEAN_ROWS_MAX = 1000 }; /* at once */

int bucket_loosen(struct buckets *b, enum bucket_loose kind, uint64_t number)
{
    return query_run(bucket_query(b, BUCKET_LOOSE_ADD, 2, (int64_t[]){(int64_t)number, kind}));
}

/* Each of these takes a row from what is loose; *found is false if it has none. */

static int take_upload(struct buckets *b, uint64_t bucket, bool *found)
{
    uint8_t key[BUCKET_KEY_MAX];
    struct slice s;
    sqlite3_stmt *st = bucket_query(b, BUCKET_UPLOAD_ANY, 1, (int64_t[]){(int64_t)bucket});
    int rc = query_row(st, found);

    if (rc != 0 || !*found)
        return rc;
    uint64_t number = query_column(st, 0);
    rc = bucket_column(st, 1, sizeof(key), &s);
    if (rc == 0)
        memcpy(key, s.base, s.len);
    sqlite3_reset(st);
    return rc != 0 ? rc : bucket_upload_drop(b, bucket, (struct slice){key, s.len}, number);
}

static int take_part(struct buckets *b, uint64_t upload, bool *found)
{
    sqlite3_stmt *st = bucket_query(b, BUCKET_PART_LIST, 2, (int64_t[]){(int64_t)upload, 0});
    int rc = query_row(st, found);

    if (rc != 0 || !*found)
        return rc;
    uint64_t body = query_column(st, 0);
    int64_t part = sqlite3_column_int64(st, 5);
    sqlite3_reset(st);
    rc = query_run(bucket_query(b, BUCKET_PART_DROP, 2, (int64_t[]){(int64_t)upload, part}));
    return rc != 0 ? rc : bucket_body_release(b, body);
}

static int take_segment(struct buckets *b, uint64_t body, int64_t stamp_ns, bool *found)
{
    sqlite3_stmt *st = bucket_query(b, BUCKET_SEGMENT_FIRST, 1, (int64_t[]){(int64_t)body});
    int rc = query_row(st, found);

    if (rc != 0 || !*found)
        return rc != 0 ? rc : bucket_run(b, BUCKET_BOUNDARY_DROP, body);
    const struct bucket_segment s = {
        .at = query_column(st, 0), .number = query_column(st, 1), .offset = query_column(st, 2)};
    sqlite3_reset(st);
    if (s.number == 0 && s.offset != 0)
        rc = bucket_run(b, BUCKET_INLINE_DROP, s.offset);
    if (rc == 0)
        rc = query_run(
            bucket_query(b, BUCKET_SEGMENT_DROP, 2, (int64_t[]){(int64_t)body, (int64_t)s.at}));
    return rc != 0 || s.number == 0 ? rc : bucket_content_release(b, s.number, stamp_ns);
}

/* *found is false: from *cursor on, nothing is loose that is not pinned. */
static int clean_loose(struct buckets *b, uint64_t *cursor, int64_t stamp_ns, bool *found)
{
    sqlite3_stmt *st = bucket_query(b, BUCKET_LOOSE_GET, 1, (int64_t[]){(int64_t)*cursor});
    bool has_row = false;
    int rc;

    while ((rc = query_row(st, found)) == 0 && *found && b->pins != NULL &&
           pins_has(b->pins, query_column(st, 0)))
        *cursor = query_column(st, 0) + 1;
    if (rc != 0 || !*found)
        return rc;
    uint64_t number = query_column(st, 0), kind = query_column(st, 1);
    sqlite3_reset(st);
    if (kind == BUCKET_LOOSE_BUCKET)
        rc = take_upload(b, number, &has_row);
    else if (kind == BUCKET_LOOSE_UPLOAD)
        rc = take_part(b, number, &has_row);
    else
        rc = take_segment(b, number, stamp_ns, &has_row);
    return rc != 0 || has_row ? rc : bucket_run(b, BUCKET_LOOSE_DROP, number);
}

/* The oldest, if it was begun too long ago. From here on a PUT with its number is refused, so its
 * bytes may be freed. */
static int clean_begun(struct buckets *b, struct ages ages, bool *found)
{
    sqlite3_stmt *st = b->queries[BUCKET_BEGUN_FIRST];
    int rc = query_row(st, found);

    if (rc != 0 || !*found)
        return rc;
    uint64_t content = query_column(st, 0);
    *found = ages_is_older(ages, sqlite3_column_int64(st, 1), BUCKET_BEGUN_S);
    sqlite3_reset(st);
    return *found ? bucket_content_forget(b, content, ages.now_ns) : 0;
}

int buckets_clean(struct buckets *b, struct ages ages, bool *has_more)
{
    int64_t stamp_ns;
    int rc = bucket_holds_tick(b, ages, &stamp_ns);
    uint64_t cursor = bucket_pins(b) != NULL ? b->pins->inherited_end : 0;

    *has_more = true;
    for (int i = 0; i < CLEAN_ROWS_MAX && *has_more && rc == 0; i++) {
        rc = clean_loose(b, &cursor, stamp_ns, has_more);
        if (rc == 0 && !*has_more)
            rc = clean_begun(b, ages, has_more);
    }
    if (rc != 0 || *has_more)
        return rc;
    rc = bucket_sweep(b, ages, has_more);
    return rc != 0 ? rc : bucket_purge(b, has_more);
}
