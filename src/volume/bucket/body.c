/*
 * Bodies: the bytes of an object or of a part, as a list of segments. A copy shares the body of its
 * source. An object that is put together from others has a body of its own, which shares their
 * contents.
 *
 * So a body counts the objects and parts that use it, and a content the segments that point to it.
 */

#include "volume/bucket/internal.h"

#include "base/check.h"
#include "volume/ticket.h"

/* From here on, the number of an inline row is that of the body which it holds whole (B14). */
#define WHOLE_MIN (UINT64_C(1) << TICKET_EPOCH_SHIFT)

int bucket_body_begin(struct buckets *b, uint64_t number)
{
    return bucket_run(b, BUCKET_BODY_ADD, number);
}

/* A table with rowids keeps 2 KiB in its leaf; `segment` would need an overflow page for them. */
static int inline_add(struct buckets *b, struct bucket_segment *s, uint64_t number)
{
    sqlite3_stmt *st =
        bucket_query(b, BUCKET_INLINE_ADD, 2, (int64_t[]){(int64_t)number, WHOLE_MIN});
    int rc = query_bind_bytes(st, 3, s->bytes);

    if (rc == 0)
        rc = query_run(st);
    s->offset = (uint64_t)sqlite3_last_insert_rowid(b->db);
    s->bytes.len = 0;
    return rc;
}

static int segment_add(struct buckets *b, uint64_t body, const struct bucket_segment *segment,
                       bool is_whole)
{
    struct bucket_segment s = *segment;
    uint8_t nonce[sizeof(s.nonce)];
    const uint64_t row = is_whole && body >= WHOLE_MIN ? body : 0;
    int rc = s.number == 0 ? inline_add(b, &s, row) : 0;

    if (rc != 0)
        return rc;
    const int64_t values[] = {(int64_t)body, (int64_t)s.at, (int64_t)s.len, (int64_t)s.number,
                              (int64_t)s.offset};
    sqlite3_stmt *st = bucket_query(b, BUCKET_SEGMENT_ADD, COUNT_OF(values), values);
    put_u64(nonce, s.nonce);
    rc = query_bind_bytes(st, COUNT_OF(values) + 1,
                          s.nonce != 0 ? (struct slice){nonce, sizeof(nonce)} : s.bytes);
    return rc != 0 ? rc : query_run(st);
}

int bucket_body_put(struct buckets *b, uint64_t number, const struct bucket_request *req)
{
    struct bucket_segment s = {.len = req->bytes.len, .bytes = req->bytes};
    int rc = bucket_body_begin(b, number);

    if (rc == 0 && s.len > 0)
        rc = segment_add(b, number, &s, req->contents_count == 0);
    for (uint32_t i = 0; i < req->contents_count && rc == 0; i++) {
        const struct bucket_content *content = &req->contents[i];
        s = (struct bucket_segment){.at = s.at + s.len,
                                    .len = content->len,
                                    .number = content->number,
                                    .nonce = req->nonce};
        rc = bucket_content_add(b, content);
        if (rc == 0)
            rc = segment_add(b, number, &s, false);
    }
    return rc;
}

int bucket_body_find_whole(struct bucket_call *c, uint64_t number, uint64_t size,
                           struct bucket_segment *out)
{
    bool found;

    *out = (struct bucket_segment){0};
    if (size > BUCKET_INLINE_MAX || number < WHOLE_MIN)
        return 0;
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_INLINE_GET, 1, (int64_t[]){(int64_t)number});
    int rc = query_row(st, &found);
    if (rc != 0 || !found)
        return rc;
    rc = bucket_call_keep(c, st, 0, BUCKET_INLINE_MAX, &out->bytes);
    sqlite3_reset(st);
    out->len = size;
    return rc == 0 && out->bytes.len != size ? SQLITE_CORRUPT : rc;
}

int bucket_segment_read(sqlite3_stmt *st, struct bucket_segment *out)
{
    *out = (struct bucket_segment){.at = query_column(st, 0),
                                   .len = query_column(st, 1),
                                   .number = query_column(st, 2),
                                   .offset = query_column(st, 3)};
    if (out->number != 0) {
        const struct slice nonce = query_column_bytes(st, 4);
        out->nonce = nonce.len == sizeof(out->nonce) ? get_u64(nonce.base) : 0;
        return 0;
    }
    out->offset = 0;
    int rc = bucket_column(st, 4, BUCKET_INLINE_MAX, &out->bytes);
    return rc == 0 && out->bytes.len != out->len ? SQLITE_CORRUPT : rc;
}

/* To what lies in these bytes of its body. */
static void segment_cut(struct bucket_segment *s, uint64_t from, uint64_t end)
{
    uint64_t skip = from > s->at ? from - s->at : 0;
    uint64_t rest = s->at + s->len > end ? s->at + s->len - end : 0;

    s->at += skip;
    s->len -= skip + rest;
    if (s->number != 0)
        s->offset += skip;
    else
        s->bytes = (struct slice){(const uint8_t *)s->bytes.base + skip, s->len};
}

static int segment_share(struct buckets *b, uint64_t body, const struct bucket_segment *s)
{
    struct bucket_use use;
    int rc = segment_add(b, body, s, false);

    return rc != 0 || s->number == 0 ? rc : bucket_use(b, BUCKET_CONTENT, s->number, 1, &use);
}

int bucket_body_append(struct buckets *b, uint64_t number, uint64_t *at, uint64_t from,
                       uint64_t offset, uint64_t len)
{
    const int64_t values[] = {(int64_t)from, (int64_t)offset};
    sqlite3_stmt *st = bucket_query(b, BUCKET_SEGMENT_LIST, 2, values);
    uint64_t end = *at + len;
    int rc = 0;

    while (rc == 0 && *at < end) {
        struct bucket_segment s;
        bool found;
        rc = query_row(st, &found);
        if (rc == 0)
            rc = found ? bucket_segment_read(st, &s) : SQLITE_CORRUPT;
        if (rc != 0)
            break;
        segment_cut(&s, offset, offset + len);
        s.at = *at;
        *at += s.len;
        rc = segment_share(b, number, &s);
    }
    sqlite3_reset(st);
    return rc;
}

int bucket_body_share(struct buckets *b, uint64_t number)
{
    struct bucket_use use;
    return bucket_use(b, BUCKET_BODY, number, 1, &use);
}

int bucket_body_release(struct buckets *b, uint64_t number)
{
    struct bucket_use use;
    int rc = bucket_use(b, BUCKET_BODY, number, -1, &use);

    if (rc != 0 || use.refs > 0)
        return rc;
    rc = bucket_run(b, BUCKET_BODY_DROP, number);
    return rc != 0 ? rc : bucket_loosen(b, BUCKET_LOOSE_BODY, number);
}
