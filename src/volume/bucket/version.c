/*
 * The versions of a key, ordered by id. The latest one is in the table `object`, unless it is a
 * delete marker. All others are in `version`. So reads and listings of current objects never step
 * over history. A key has at most one null version, which the next one replaces.
 */

#include "volume/bucket/internal.h"

#include "base/check.h"
#include "base/mutant.h"

bool bucket_has_versions(const struct bucket_row *bucket)
{
    return bucket->settings[BUCKET_VERSIONING].len > 0;
}

bool bucket_keeps_versions(const struct bucket_row *bucket)
{
    return slice_equals(bucket->settings[BUCKET_VERSIONING], text_slice("Enabled"));
}

static bool is_current(const struct bucket_object_row *row)
{
    return row->superseded_ns == 0 && row->body != 0;
}

static uint64_t version_of(const struct bucket_object_row *row)
{
    return row->is_versioned ? row->object.id : BUCKET_NULL_VERSION;
}

void bucket_version_tell(struct bucket_call *c, const struct bucket_object_row *row)
{
    if (row->object.id == 0 || !bucket_has_versions(&c->bucket))
        return;
    c->reply->version = version_of(row);
    c->reply->is_marker = row->body == 0;
}

/* ---- Reading ---- */

static int row_get(struct bucket_call *c, enum bucket_query query, uint64_t bucket,
                   struct slice key, uint64_t id, struct bucket_object_row *out)
{
    sqlite3_stmt *st = bucket_query(c->b, query, 2, (int64_t[]){(int64_t)bucket, (int64_t)id});
    struct slice attrs = {0};
    bool found = false;
    int rc = query_bind_bytes(st, 3, key);

    *out = (struct bucket_object_row){0};
    if (rc == 0)
        rc = query_row(st, &found);
    if (rc != 0 || !found)
        return rc;
    rc = bucket_object_read(st, &out->object);
    out->body = query_column(st, 5);
    if (rc == 0)
        rc = bucket_call_keep(c, st, 6, BUCKET_USER_MAX, &out->user);
    if (rc == 0)
        rc = bucket_call_keep(c, st, 7, BUCKET_HEADERS_MAX, &out->object.headers);
    out->ticket = sqlite3_column_int64(st, 8);
    out->access = (uint8_t)query_column(st, 9);
    if (rc == 0)
        rc = bucket_call_keep(c, st, 10, BUCKET_ATTRS_MAX, &attrs);
    out->is_versioned = query_column(st, 11) != 0;
    out->superseded_ns = sqlite3_column_int64(st, 12);
    sqlite3_reset(st);
    return rc != 0 || bucket_attrs_get(attrs, &out->attrs) ? rc : SQLITE_CORRUPT;
}

int bucket_version_from(struct bucket_call *c, uint64_t id, struct bucket_object_row *out)
{
    return row_get(c, BUCKET_VERSION_FROM, c->bucket.number, c->req->key, id, out);
}

int bucket_version_get(struct bucket_call *c, const struct bucket_row *bucket, struct slice key,
                       uint64_t version, struct bucket_object_row *out)
{
    int rc = row_get(c, BUCKET_OBJECT_GET, bucket->number, key, 0, out);

    if (rc != 0 || (out->object.id != 0 && (version == 0 || version == version_of(out))))
        return rc;
    if (bucket_has_versions(bucket))
        rc = row_get(c, version == BUCKET_NULL_VERSION ? BUCKET_VERSION_NULL : BUCKET_VERSION_FROM,
                     bucket->number, key, version == 0 ? INT64_MAX : version, out);
    if (version != 0 && version != version_of(out))
        *out = (struct bucket_object_row){0};
    return rc;
}

/* ---- Writing ---- */

int bucket_version_write(struct bucket_call *c, const struct bucket_object_row *row)
{
    const struct bucket_object *o = &row->object;
    uint8_t attrs[BUCKET_ATTRS_MAX];
    const int64_t values[] = {(int64_t)c->bucket.number,
                              (int64_t)o->id,
                              (int64_t)o->size,
                              o->modified_ns,
                              o->etag.parts,
                              (int64_t)row->body,
                              row->ticket,
                              row->access,
                              row->is_versioned,
                              row->superseded_ns};
    const struct slice bytes[] = {c->req->key,
                                  {o->etag.md5, sizeof(o->etag.md5)},
                                  row->user,
                                  o->headers,
                                  bucket_attrs_put(&row->attrs, attrs)};
    sqlite3_stmt *st = bucket_query(c->b, is_current(row) ? BUCKET_OBJECT_SET : BUCKET_VERSION_SET,
                                    COUNT_OF(values), values);

    if (row->attrs.cipher.len > 0 && RULE(rewrap_on_write))
        bucket_attrs_rewrap(c->b, attrs, bytes[COUNT_OF(bytes) - 1].len);
    int rc = query_bind_slices(st, COUNT_OF(values) + 1, COUNT_OF(bytes), bytes);

    return rc != 0 ? rc : query_run(st);
}

static int row_drop(struct bucket_call *c, const struct bucket_object_row *row)
{
    const int64_t values[] = {(int64_t)c->bucket.number, (int64_t)row->object.id};
    sqlite3_stmt *st = bucket_query(
        c->b, is_current(row) ? BUCKET_OBJECT_DROP : BUCKET_VERSION_DROP, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, 3, c->req->key);

    return rc != 0 ? rc : query_run(st);
}

static int row_move(struct bucket_call *c, struct bucket_object_row row, int64_t superseded_ns)
{
    int rc = row_drop(c, &row);

    row.superseded_ns = superseded_ns;
    return rc != 0 ? rc : bucket_version_write(c, &row);
}

/* Updates the bucket's totals, in which delete markers do not count, and frees what is gone. */
static int account(struct bucket_call *c, const struct bucket_object_row *gone,
                   const struct bucket_object_row *added)
{
    const int64_t change[] = {(int64_t)c->bucket.number, (added->body != 0) - (gone->body != 0),
                              (int64_t)(added->object.size - gone->object.size)};
    int rc = query_run(bucket_query(c->b, BUCKET_ROW_CHANGE, COUNT_OF(change), change));

    return rc != 0 || gone->body == 0 ? rc : bucket_body_release(c->b, gone->body);
}

int bucket_version_push(struct bucket_call *c, const struct bucket_object_row *there,
                        struct bucket_object_row *now)
{
    struct bucket_object_row gone = {0};
    int rc = 0;

    now->is_versioned = bucket_keeps_versions(&c->bucket);
    now->superseded_ns = 0;
    now->ticket = bucket_order_ticket(c->req);
    if (!now->is_versioned && !there->is_versioned)
        gone = *there;
    else if (!now->is_versioned)
        rc = row_get(c, BUCKET_VERSION_NULL, c->bucket.number, c->req->key, 0, &gone);
    if (rc == 0 && gone.object.id != 0 && !(is_current(&gone) && is_current(now)))
        rc = row_drop(c, &gone);
    if (rc == 0 && there->object.id != gone.object.id)
        rc = row_move(c, *there, c->req->now_ns > 0 ? c->req->now_ns : 1);
    if (rc == 0)
        rc = bucket_version_write(c, now);
    bucket_version_tell(c, now);
    return rc != 0 ? rc : account(c, &gone, now);
}

int bucket_version_delete(struct bucket_call *c, const struct bucket_object_row *row)
{
    struct bucket_object_row next = {0};
    int rc = row_drop(c, row);

    if (rc == 0)
        rc = account(c, row, &next);
    if (rc != 0 || row->superseded_ns != 0)
        return rc;
    if (bucket_has_versions(&c->bucket))
        rc = bucket_version_from(c, INT64_MAX, &next);
    if (rc != 0 || next.object.id == 0)
        return rc != 0 ? rc : bucket_order_set_gone(c, c->req->key);
    next.ticket = bucket_order_ticket(c->req);
    return row_move(c, next, 0);
}
