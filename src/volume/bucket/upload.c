/*
 * Uploads in parts. A part has a body, as an object has. COMPLETE makes one body from those of the
 * chosen parts, and leaves theirs to be taken apart later.
 *
 * COMPLETE and PART_COPY are the most expensive requests: a few rows for each of at most
 * BUCKET_SEGMENTS_MAX segments.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/check.h"

/* ---- uploads ---- */

int bucket_upload(struct bucket_call *c)
{
    uint8_t attrs[BUCKET_ATTRS_MAX];
    const struct slice stored = bucket_attrs_put(&c->req->attrs, attrs);
    const struct slice bytes[] = {c->req->key, c->req->user, c->req->object.headers, stored,
                                  c->req->context};
    int rc = bucket_call_open_key(c);

    bucket_attrs_rewrap(c->b, attrs, stored.len);
    if (rc == 0)
        rc = bucket_may_create(c);
    if (rc == 0)
        rc = bucket_object_precheck(c);
    if (rc == 0 && bucket_must_encrypt(c))
        rc = -EKEYREJECTED;
    if (rc == 0)
        rc = bucket_take(c->b, BUCKET_NUMBERS, &c->reply->upload);
    if (rc != 0)
        return rc;
    const int64_t values[] = {(int64_t)c->bucket.number, (int64_t)c->reply->upload, c->req->now_ns,
                              c->req->access};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_UPLOAD_ADD, COUNT_OF(values), values);
    rc = query_bind_slices(st, COUNT_OF(values) + 1, COUNT_OF(bytes), bytes);
    return rc != 0 ? rc : query_run(st);
}

static int upload_read(struct bucket_call *c, sqlite3_stmt *st, struct bucket_object_row *out,
                       struct slice *context)
{
    struct slice attrs = {0};
    int rc = bucket_call_keep(c, st, 0, BUCKET_USER_MAX, &out->user);

    if (rc == 0)
        rc = bucket_call_keep(c, st, 1, BUCKET_HEADERS_MAX, &out->object.headers);
    out->access = (uint8_t)query_column(st, 2);
    if (rc == 0)
        rc = bucket_call_keep(c, st, 3, BUCKET_ATTRS_MAX, &attrs);
    if (rc == 0)
        rc = bucket_call_keep(c, st, 4, BUCKET_CONTEXT_MAX, context);
    sqlite3_reset(st);
    return rc != 0 || bucket_attrs_get(attrs, &out->attrs) ? rc : SQLITE_CORRUPT;
}

int bucket_upload_open(struct bucket_call *c, struct bucket_object_row *out)
{
    struct slice context = {0};
    bool found = false;

    *out = (struct bucket_object_row){0};
    int rc = c->req->key.len == 0 ? -EINVAL : bucket_find(c, c->req->bucket, &c->bucket);

    if (rc != 0)
        return rc;
    const int64_t values[] = {(int64_t)c->bucket.number, (int64_t)c->req->upload};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_UPLOAD_GET, COUNT_OF(values), values);
    rc = query_bind_bytes(st, 3, c->req->key);
    if (rc == 0)
        rc = query_row(st, &found);
    if (rc == 0 && found)
        rc = upload_read(c, st, out, &context);
    if (rc == 0 && found)
        rc = bucket_overwrite_find(c);
    if (rc == 0)
        rc = bucket_may_continue(c, found ? out : NULL, context);
    if (rc != 0 || !found)
        return rc != 0 ? rc : -ESRCH;
    c->reply->user = out->user;
    c->reply->attrs.cipher = out->attrs.cipher;
    c->reply->attrs.storage_class = out->attrs.storage_class;
    return out->attrs.cipher.len > 0 && c->req->action == ACTION_NONE ? -EAGAIN : 0;
}

int bucket_upload_drop(struct buckets *b, uint64_t bucket, struct slice key, uint64_t number)
{
    const int64_t values[] = {(int64_t)bucket, (int64_t)number};
    sqlite3_stmt *st = bucket_query(b, BUCKET_UPLOAD_DROP, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, 3, key);

    if (rc == 0)
        rc = query_run(st);
    if (rc == 0)
        rc = query_run(bucket_query(b, BUCKET_UNFINISHED_END_UPLOAD, COUNT_OF(values), values));
    return rc != 0 ? rc : bucket_loosen(b, BUCKET_LOOSE_UPLOAD, number);
}

int bucket_abort(struct bucket_call *c)
{
    struct bucket_object_row upload;
    int rc = bucket_upload_open(c, &upload);

    return rc != 0 ? rc : bucket_upload_drop(c->b, c->bucket.number, c->req->key, c->req->upload);
}

/* ---- parts ---- */

struct part {
    struct bucket_object object; /* its id is its body's number */
    uint32_t number, segments;
    int64_t ticket;
};

/* The next part, after `after` at first; number 0: there is none. */
static int part_next(sqlite3_stmt *st, struct part *out)
{
    bool found;
    int rc = query_row(st, &found);

    *out = (struct part){0};
    if (rc != 0 || !found)
        return rc;
    out->number = (uint32_t)query_column(st, 5);
    out->segments = (uint32_t)query_column(st, 6);
    out->ticket = sqlite3_column_int64(st, 8);
    rc = bucket_object_read(st, &out->object);
    return rc != 0 ? rc : bucket_column(st, 7, BUCKET_HEADERS_MAX, &out->object.headers);
}

static sqlite3_stmt *parts_after(struct bucket_call *c, uint32_t after)
{
    return bucket_query(c->b, BUCKET_PART_LIST, 2, (int64_t[]){(int64_t)c->req->upload, after});
}

static int part_set(struct bucket_call *c, const struct part *part)
{
    const struct bucket_object *o = &part->object;
    const int64_t values[] = {
        (int64_t)c->req->upload, part->number,  (int64_t)o->id, (int64_t)o->size,
        o->modified_ns,          o->etag.parts, part->segments, bucket_order_ticket(c->req)};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_PART_SET, COUNT_OF(values), values);
    const struct slice bytes[] = {{o->etag.md5, sizeof(o->etag.md5)}, o->headers};
    int rc = query_bind_slices(st, COUNT_OF(values) + 1, COUNT_OF(bytes), bytes);

    return rc != 0 ? rc : query_run(st);
}

/* The request's part, without its headers; all zeros if there is none. */
static int part_get(struct bucket_call *c, struct part *out)
{
    sqlite3_stmt *st = parts_after(c, c->req->part - 1);
    const int rc = part_next(st, out);

    sqlite3_reset(st);
    if (out->number != c->req->part)
        *out = (struct part){0};
    return rc;
}

int bucket_part_quota_check(struct bucket_call *c, uint64_t size)
{
    struct part there;
    const int rc = part_get(c, &there);

    return rc != 0 ? rc : bucket_quota_check_bytes(c, there.object.size, size);
}

/* The part takes the place of the one with its number. */
static int part_replace(struct bucket_call *c, const struct part *now)
{
    struct part there;
    int rc = part_get(c, &there);
    const int64_t growth[] = {(int64_t)c->bucket.number,
                              (int64_t)(now->object.size - there.object.size)};

    if (rc == 0)
        rc = query_run(bucket_query(c->b, BUCKET_UNFINISHED_ADD, COUNT_OF(growth), growth));
    if (rc == 0)
        rc = part_set(c, now);
    c->reply->object = now->object;
    c->reply->object.headers = (struct slice){0};
    return rc != 0 || there.number != now->number ? rc : bucket_body_release(c->b, there.object.id);
}

/* May the request put a part there? Or c->is_past. */
static int part_open(struct bucket_call *c, uint64_t size)
{
    struct bucket_object_row upload;
    struct part there;

    if (c->req->part < 1 || c->req->part > BUCKET_PARTS_MAX)
        return -EINVAL;
    int rc = bucket_upload_open(c, &upload);
    if (rc == 0 && c->req->object.size > 0 &&
        !bucket_ciphers_match(c->b, upload.attrs.cipher, c->req->attrs.cipher))
        rc = -EKEYREJECTED;
    if (rc != 0)
        return rc;
    rc = part_get(c, &there);
    if (rc == 0)
        rc = bucket_quota_check_bytes(c, there.object.size, size);
    return rc != 0 || there.number != c->req->part
               ? rc
               : bucket_order_judge(c, there.ticket, there.object.id);
}

int bucket_part_put(struct bucket_call *c)
{
    struct part now = {.number = c->req->part, .object = c->req->object};
    int rc = part_open(c, now.object.size);

    now.object.modified_ns = c->req->now_ns;
    if (rc == 0)
        rc = bucket_content_check(c->b, c->req);
    if (rc == 0 && c->is_past)
        return bucket_object_skip(c, &now.object);
    if (rc == 0)
        rc = bucket_take(c->b, BUCKET_NUMBERS, &now.object.id);
    if (rc != 0)
        return rc;
    now.segments = c->req->bytes.len > 0 ? 1 : c->req->contents_count;
    rc = bucket_body_put(c->b, now.object.id, c->req);
    return rc != 0 ? rc : part_replace(c, &now);
}

/* How many segments are in the range that is to be copied? */
static int source_judge(struct bucket_call *c, const struct bucket_object_row *source,
                        uint32_t *segments)
{
    uint64_t from = c->req->source_from, len = c->req->source_len;

    if (source->attrs.cipher.len > 0 || len > source->object.size ||
        from > source->object.size - len)
        return -EINVAL;
    const int64_t values[] = {(int64_t)source->body, (int64_t)from, (int64_t)(from + len)};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_SEGMENT_COUNT, COUNT_OF(values), values);
    bool found;
    int rc = query_row(st, &found);

    *segments = found && len > 0 ? (uint32_t)query_column(st, 0) : 0;
    sqlite3_reset(st);
    return rc == 0 && *segments > BUCKET_SEGMENTS_MAX ? -EFBIG : rc;
}

int bucket_part_copy(struct bucket_call *c)
{
    struct part now = {.number = c->req->part, .object = c->req->object};
    struct bucket_object_row source;
    uint64_t at = 0;
    int rc = part_open(c, c->req->source_len);

    if (rc == 0)
        rc = bucket_source_open(c, &source);
    if (rc == 0)
        rc = source_judge(c, &source, &now.segments);
    now.object.modified_ns = c->req->now_ns;
    if (rc == 0 && c->is_past)
        return bucket_object_skip(c, &now.object);
    if (rc == 0)
        rc = bucket_take(c->b, BUCKET_NUMBERS, &now.object.id);
    if (rc != 0)
        return rc;
    now.object.size = c->req->source_len;
    rc = bucket_body_begin(c->b, now.object.id);
    if (rc == 0)
        rc = bucket_body_append(c->b, now.object.id, &at, source.body, c->req->source_from,
                                c->req->source_len);
    return rc != 0 ? rc : part_replace(c, &now);
}

int bucket_parts(struct bucket_call *c)
{
    uint32_t left = c->req->count == 0 ? UINT32_MAX : c->req->count;
    struct part part;
    size_t len = 0, used = 1;
    struct bucket_object_row upload;
    int rc = bucket_upload_open(c, &upload);

    if (rc == 0)
        rc = bucket_number_last(c->b, &c->reply->number);
    if (rc != 0)
        return rc;
    sqlite3_stmt *st = parts_after(c, c->req->after_part);
    rc = part_next(st, &part);
    while (rc == 0 && part.number != 0 && used > 0) {
        struct bucket_entry e = {.object = part.object, .part = part.number};
        used = left-- > 0 ? bucket_entry_put(c->memory + len, BUCKET_LIST_MAX - len, &e) : 0;
        len += used;
        if (used > 0)
            rc = part_next(st, &part);
    }
    sqlite3_reset(st);
    c->reply->more = part.number != 0;
    c->reply->upload = c->req->upload;
    c->reply->object.headers = upload.object.headers;
    c->reply->access = upload.access;
    c->reply->entries = (struct slice){c->memory, len};
    return rc;
}

/* ---- COMPLETE ---- */

static bool is_chosen(const struct bucket_request *req, uint32_t part)
{
    return req->chosen[part / 8] >> part % 8 & 1;
}

static uint32_t chosen_count(const struct bucket_request *req)
{
    uint32_t count = 0;

    for (uint32_t part = 0; part < 8 * sizeof(req->chosen); part++)
        count += is_chosen(req, part);
    return count;
}

/* Are these the parts that the gateway has looked at? Their size is *size. */
static int parts_judge(struct bucket_call *c, uint64_t *size)
{
    sqlite3_stmt *st = parts_after(c, 0);
    uint32_t count = 0, segments = 0;
    uint64_t id_max = 0;
    struct part part;
    int rc = part_next(st, &part);

    *size = 0;
    while (rc == 0 && part.number != 0) {
        if (is_chosen(c->req, part.number)) {
            count++;
            segments += part.segments;
            *size += part.object.size;
            id_max = part.object.id > id_max ? part.object.id : id_max;
        }
        rc = part_next(st, &part);
    }
    sqlite3_reset(st);
    if (rc != 0)
        return rc;
    if (count == 0 || count != chosen_count(c->req) || id_max != c->req->id)
        return -EBADMSG;
    return segments > BUCKET_SEGMENTS_MAX ? -EFBIG : 0;
}

static int boundary_add(struct buckets *b, uint64_t body, uint32_t number, uint64_t at,
                        const struct part *part)
{
    const int64_t values[] = {(int64_t)body, number, (int64_t)at, (int64_t)part->object.size};
    sqlite3_stmt *st = bucket_query(b, BUCKET_BOUNDARY_ADD, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, COUNT_OF(values) + 1, part->object.headers);

    return rc != 0 ? rc : query_run(st);
}

static int parts_join(struct bucket_call *c, uint64_t body)
{
    sqlite3_stmt *st = parts_after(c, 0);
    struct part part;
    uint64_t at = 0;
    uint32_t count = 0;
    int rc = bucket_body_begin(c->b, body);

    if (rc == 0)
        rc = part_next(st, &part);
    while (rc == 0 && part.number != 0) {
        if (is_chosen(c->req, part.number))
            rc = boundary_add(c->b, body, ++count, at, &part);
        if (rc == 0 && is_chosen(c->req, part.number))
            rc = bucket_body_append(c->b, body, &at, part.object.id, 0, part.object.size);
        if (rc == 0)
            rc = part_next(st, &part);
    }
    sqlite3_reset(st);
    return rc;
}

int bucket_complete(struct bucket_call *c)
{
    struct bucket_object_row there, now;
    int rc = bucket_upload_open(c, &now);

    now.object = c->req->object;
    if (rc == 0)
        rc = parts_judge(c, &now.object.size);
    if (rc == 0)
        rc = bucket_object_prepare(c, &there, &now);
    if (rc != 0)
        return rc;
    now.body = now.object.id;
    if (!c->is_past)
        rc = parts_join(c, now.body);
    if (rc == 0)
        rc = bucket_upload_drop(c->b, c->bucket.number, c->req->key, c->req->upload);
    if (rc != 0)
        return rc;
    return c->is_past ? bucket_object_skip(c, &now.object) : bucket_object_replace(c, &there, &now);
}
