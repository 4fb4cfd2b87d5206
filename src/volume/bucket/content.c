/* Contents: numbers under which gateways write bytes. Each is begun, then in use, then garbage, and
 * its row is in the table of that name. */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/check.h"

static int garbage_add(struct buckets *b, uint64_t content, uint64_t len, int64_t stamp_ns)
{
    const int64_t values[] = {(int64_t)content, (int64_t)len, stamp_ns};
    return query_run(bucket_query(b, BUCKET_GARBAGE_ADD, COUNT_OF(values), values));
}

/* *len 0: it is not. */
static int begun_get(struct buckets *b, uint64_t number, uint64_t *len)
{
    sqlite3_stmt *st = bucket_query(b, BUCKET_BEGUN_GET, 1, (int64_t[]){(int64_t)number});
    bool found;
    int rc = query_row(st, &found);

    *len = found ? query_column(st, 0) : 0;
    sqlite3_reset(st);
    return rc;
}

static int begun_add(struct bucket_call *c, uint64_t len, uint64_t *number)
{
    int rc = bucket_take(c->b, BUCKET_CONTENTS, number);

    if (rc != 0)
        return rc;
    const int64_t values[] = {(int64_t)*number, (int64_t)len, c->req->stamp_ns};
    return query_run(bucket_query(c->b, BUCKET_BEGUN_ADD, COUNT_OF(values), values));
}

/*
 * Numbers are begun in blocks and handed out from memory, so a PUT takes one commit. The lease ends
 * with this owner's epoch: what is left of it expires like any number that never came back.
 */
static int lease_take(struct bucket_call *c, uint64_t *number)
{
    enum { LEASE_NUMBERS = 128, LEASE_RENEW_S = BUCKET_GARBAGE_S / 10 };
    struct buckets *b = c->b;
    uint64_t len = 0;
    int rc = b->lease.next < b->lease.end ? begun_get(b, b->lease.next, &len) : 0;

    if (rc == 0 && len != BUCKET_LEASED_MAX) { /* used up, expired, or its transaction failed */
        for (int i = 0; i < LEASE_NUMBERS && rc == 0; i++)
            rc = begun_add(c, BUCKET_LEASED_MAX, number);
        b->lease.end = rc == 0 ? *number + 1 : 0;
        b->lease.next = *number + 1 - LEASE_NUMBERS;
        b->lease.since_ns = c->req->stamp_ns;
    } else if (rc == 0 && (c->req->stamp_ns - b->lease.since_ns) / 1000000000 >= LEASE_RENEW_S) {
        const int64_t values[] = {(int64_t)b->lease.next, (int64_t)b->lease.end, c->req->stamp_ns};
        rc = query_run(bucket_query(b, BUCKET_BEGUN_RENEW, COUNT_OF(values), values));
        b->lease.since_ns = c->req->stamp_ns;
    }
    *number = b->lease.next++;
    return rc;
}

int bucket_begin(struct bucket_call *c)
{
    const bool is_part = c->req->upload != 0 && c->req->action != ACTION_NONE;
    struct bucket_object_row upload;
    uint64_t len = c->req->object.size;
    int rc = is_part ? bucket_upload_open(c, &upload) : bucket_call_open(c);

    if (rc == 0 && !is_part)
        rc = bucket_may_create(c);
    if (rc == 0 && len > c->b->left)
        rc = -ENOSPC;
    if (rc == 0)
        rc = is_part ? bucket_part_quota_check(c, len) : bucket_quota_precheck(c, len);
    if (rc != 0)
        return rc;
    c->reply->must_encrypt = !is_part && bucket_must_encrypt(c);
    if (is_part && c->req->source_id != 0)
        c->reply->object.headers = upload.object.headers; /* they name its checksum */
    if (len == 0 || len > BUCKET_CONTENT_MAX)
        len = BUCKET_CONTENT_MAX;
    return len <= BUCKET_LEASED_MAX ? lease_take(c, &c->reply->number)
                                    : begun_add(c, len, &c->reply->number);
}

int bucket_content_forget(struct buckets *b, uint64_t number, int64_t stamp_ns)
{
    uint64_t len;
    int rc = begun_get(b, number, &len);

    if (rc != 0 || len == 0)
        return rc;
    rc = bucket_run(b, BUCKET_BEGUN_DROP, number);
    return rc != 0 ? rc : garbage_add(b, number, len, stamp_ns);
}

/* Their gateway has no write in flight, and nobody has read them. */
int bucket_forget(struct bucket_call *c)
{
    const int64_t stamp_ns = bucket_pins(c->b) != NULL ? BUCKET_NO_WAIT : c->req->stamp_ns;
    int rc = 0;

    for (uint32_t i = 0; i < c->req->contents_count && rc == 0; i++)
        rc = bucket_content_forget(c->b, c->req->contents[i].number, stamp_ns);
    return rc;
}

static bool is_named_before(const struct bucket_request *req, uint32_t i)
{
    for (uint32_t j = 0; j < i; j++) {
        if (req->contents[j].number == req->contents[i].number)
            return true;
    }
    return false;
}

int bucket_content_check(struct buckets *b, const struct bucket_request *req)
{
    uint64_t size = req->bytes.len;

    if (req->bytes.len > BUCKET_INLINE_MAX || (req->bytes.len > 0 && req->contents_count > 0))
        return -EINVAL;
    for (uint32_t i = 0; i < req->contents_count; i++) {
        const struct bucket_content *content = &req->contents[i];
        uint64_t begun;
        if (content->len == 0 || content->len > BUCKET_CONTENT_MAX)
            return -EINVAL;
        int rc = begun_get(b, content->number, &begun);
        if (rc != 0)
            return rc;
        if (begun == 0 || is_named_before(req, i))
            return -EBADF;
        size += content->len;
    }
    return size == req->object.size ? 0 : -EINVAL;
}

int bucket_content_add(struct buckets *b, const struct bucket_content *content)
{
    const int64_t values[] = {(int64_t)content->number, (int64_t)content->len};
    int rc = bucket_run(b, BUCKET_BEGUN_DROP, content->number);

    return rc != 0 ? rc : query_run(bucket_query(b, BUCKET_CONTENT_ADD, 2, values));
}

int bucket_content_release(struct buckets *b, uint64_t number, int64_t stamp_ns)
{
    struct bucket_use use;
    int rc = bucket_use(b, BUCKET_CONTENT, number, -1, &use);

    if (rc != 0 || use.refs > 0)
        return rc;
    rc = bucket_run(b, BUCKET_CONTENT_DROP, number);
    return rc != 0 ? rc : garbage_add(b, number, use.len, stamp_ns);
}

int buckets_garbage_from(struct buckets *b, struct ages ages, uint64_t number,
                         struct dead_extent *out)
{
    sqlite3_stmt *st = bucket_query(b, BUCKET_GARBAGE_GET, 1, (int64_t[]){(int64_t)number});
    int64_t since_ns;
    const int rc = query_garbage(st, out, &since_ns);

    out->is_held = since_ns != BUCKET_NO_WAIT && !ages_is_older(ages, since_ns, BUCKET_GARBAGE_S);
    return rc;
}

int buckets_garbage_done(struct buckets *b, uint64_t number)
{
    return bucket_run(b, BUCKET_GARBAGE_DROP, number);
}
