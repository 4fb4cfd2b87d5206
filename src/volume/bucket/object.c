/* Objects: what is under a key, and what takes its place. */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/check.h"

static_assert(sizeof(struct bucket_etag) == 18, "no gaps: they are compared as bytes");

int bucket_object_read(sqlite3_stmt *st, struct bucket_object *out)
{
    struct slice md5 = query_column_bytes(st, 3);

    *out = (struct bucket_object){.id = query_column(st, 0),
                                  .size = query_column(st, 1),
                                  .modified_ns = sqlite3_column_int64(st, 2),
                                  .etag = {.parts = (uint16_t)query_column(st, 4)}};
    if (md5.len != sizeof(out->etag.md5))
        return SQLITE_CORRUPT;
    memcpy(out->etag.md5, md5.base, md5.len);
    return 0;
}

int bucket_object_open(struct bucket_call *c, struct bucket_object_row *out)
{
    const struct bucket_request *req = c->req;
    int rc = req->key.len == 0 ? -EINVAL : bucket_find(c, req->bucket, &c->bucket);

    if (rc == 0)
        rc = bucket_version_get(c, &c->bucket, req->key, req->version, out);
    /* A download goes on with its version after that has been superseded. */
    if (rc == 0 && req->id != 0 && req->id != out->object.id && bucket_has_versions(&c->bucket))
        rc = bucket_version_from(c, req->id, out);
    if (rc == 0)
        rc = bucket_may_request(c, out);
    if (rc == 0)
        rc = bucket_lock_check(c);
    if (rc != 0)
        return rc;
    bucket_version_tell(c, out);
    if (out->body == 0 && req->version != 0)
        return out->object.id == 0 ? -EIDRM : -EISDIR;
    if (out->attrs.cipher.len > 0 && req->action == ACTION_NONE)
        return -EAGAIN;
    return out->body == 0 || (req->id != 0 && req->id != out->object.id) ? -ENOENT : 0;
}

int bucket_source_open(struct bucket_call *c, struct bucket_object_row *out)
{
    struct bucket_row bucket;
    int rc = bucket_find(c, c->req->source_bucket, &bucket);

    if (rc == 0)
        rc = bucket_version_get(c, &bucket, c->req->source_key, c->req->source_version, out);
    if (rc == 0)
        rc = bucket_may_copy(c, &bucket, out);
    if (rc > 0)
        return rc;
    if (rc == 0 && c->req->copies_tags && !slice_equals(out->attrs.tags, c->req->attrs.tags))
        return -ESTALE;
    return rc == 0 && out->body != 0 && out->object.id == c->req->source_id ? 0 : -ESTALE;
}

bool bucket_must_encrypt(const struct bucket_call *c)
{
    return c->bucket.settings[BUCKET_ENCRYPTION].len > 0 && c->req->attrs.cipher.len == 0;
}

/* If the object may die, cleaning will soon want its first segment, and could only wait for that. */
static int object_touch(struct bucket_call *c, struct slice bucket, struct slice key,
                        uint64_t version, bool is_replaced)
{
    struct bucket_object_row row = {0};
    int rc = key.len > 0 ? bucket_find(c, bucket, &c->bucket) : -EINVAL;

    if (rc == 0)
        rc = bucket_version_get(c, &c->bucket, key, version, &row);
    if (rc != 0 || row.body == 0)
        return rc;
    const int64_t values[] = {(int64_t)row.body, 0};
    bool found;
    rc = query_finds(bucket_query(c->b, BUCKET_BODY_GET, 1, values), &found);
    if (rc == 0 && is_replaced && (version != 0 || !bucket_has_versions(&c->bucket)))
        rc = query_finds(bucket_query(c->b, BUCKET_SEGMENT_LIST, 2, values), &found);
    return rc;
}

void buckets_touch(struct buckets *b, const struct bucket_request *req)
{
    const bool replaces =
        req->op == BUCKET_PUT || req->op == BUCKET_COPY || req->op == BUCKET_REMOVE;
    struct bucket_reply reply;
    struct bucket_call c = {.b = b, .req = req, .reply = &reply};

    if (req->op != BUCKET_BEGIN &&
        object_touch(&c, req->bucket, req->key, req->version, replaces) == 0)
        object_touch(&c, req->source_bucket, req->source_key, req->source_version, false);
}

/* May an object of that size take the place of what is there? */
static int object_judge(const struct bucket_call *c, const struct bucket_object_row *row,
                        uint64_t size)
{
    const struct bucket_request *req = c->req;
    const struct bucket_object *there = &row->object;
    bool is_there = row->body != 0;
    const bool matches = is_there && memcmp(&req->match, &there->etag, sizeof(req->match)) == 0;

    if (req->if_absent && is_there)
        return -ECANCELED;
    if ((req->if_match || req->if_match_any) && !is_there)
        return -ENOENT;
    if (req->if_match && !matches)
        return -ECANCELED;
    return size > BUCKET_OBJECT_MAX || c->bucket.bytes - there->size + size > BUCKET_BYTES_MAX
               ? -EFBIG
               : 0;
}

/* ---- changes ---- */

int bucket_object_precheck(struct bucket_call *c)
{
    struct bucket_object_row there;

    if (!c->req->if_absent && !c->req->if_match && !c->req->if_match_any)
        return 0;
    const int rc = bucket_version_get(c, &c->bucket, c->req->key, 0, &there);
    return rc != 0 ? rc : object_judge(c, &there, 0);
}

int bucket_object_prepare(struct bucket_call *c, struct bucket_object_row *there,
                          struct bucket_object_row *now)
{
    int rc = bucket_version_get(c, &c->bucket, c->req->key, 0, there);

    if (rc == 0)
        rc = object_judge(c, there, now->object.size);
    if (rc == 0)
        rc = bucket_quarantine_may_replace(c, there);
    if (rc == 0)
        rc = bucket_quota_check(c, there, now->object.size);
    if (rc == 0)
        rc = bucket_lock_new(c, &now->attrs);
    if (rc == 0)
        rc = there->object.id != 0 ? bucket_order_judge(c, there->ticket, there->object.id)
                                   : bucket_order_judge_gone(c);
    if (rc == 0 && !c->is_past)
        rc = bucket_take(c->b, BUCKET_NUMBERS, &now->object.id);
    now->user = bucket_owner_of_new(c, now);
    now->object.modified_ns = c->req->now_ns;
    return rc;
}

static void tell(struct bucket_call *c, const struct bucket_object *object, struct slice user)
{
    c->reply->object = *object;
    c->reply->object.headers = (struct slice){0};
    c->reply->user = user;
}

int bucket_object_skip(struct bucket_call *c, const struct bucket_object *now)
{
    tell(c, now, c->req->user);
    return bucket_forget(c);
}

int bucket_object_replace(struct bucket_call *c, const struct bucket_object_row *there,
                          struct bucket_object_row *now)
{
    int rc = bucket_version_push(c, there, now);

    tell(c, &now->object, now->user);
    bucket_expiry_tell(c, now);
    return rc;
}

/* A copy that rewrites its data ends as a PUT. Onto its own key, it must not undo a change that was
 * made while it was reading. */
static int rewritten_source_check(struct bucket_call *c)
{
    const struct bucket_request *req = c->req;
    struct bucket_object_row source;

    return req->source_id != 0 && bucket_copies_onto_itself(req) ? bucket_source_open(c, &source)
                                                                 : 0;
}

/* Answers as the first time, and frees the new bytes. */
static int put_again(struct bucket_call *c)
{
    struct bucket_object_row there;
    const int rc = bucket_version_get(c, &c->bucket, c->req->key, 0, &there);

    bucket_version_tell(c, &there);
    return rc != 0 ? rc : bucket_object_skip(c, &there.object);
}

int bucket_put(struct bucket_call *c)
{
    struct bucket_object_row there, now = {
                                        .object = c->req->object,
                                        .user = c->req->user,
                                        .access = c->req->access,
                                        .attrs = c->req->attrs,
                                    };
    int rc = bucket_call_open_key(c);

    if (rc == 0)
        rc = bucket_may_create(c);
    if (rc == 0 && c->req->contents_count == 0 && bucket_must_encrypt(c)) /* else BEGIN said so */
        rc = -EKEYREJECTED;
    if (rc == 0)
        rc = bucket_content_check(c->b, c->req);
    if (rc == 0)
        rc = rewritten_source_check(c);
    if (rc == 0 && c->is_repeat)
        return put_again(c);
    if (rc == 0)
        rc = bucket_object_prepare(c, &there, &now);
    if (rc != 0 || c->is_past)
        return rc != 0 ? rc : bucket_object_skip(c, &now.object);
    now.body = now.object.id;
    rc = bucket_body_put(c->b, now.body, c->req);
    return rc != 0 ? rc : bucket_object_replace(c, &there, &now);
}

int bucket_copy(struct bucket_call *c)
{
    struct bucket_object_row there, now;
    int rc = bucket_call_open_key(c);

    if (rc == 0)
        rc = bucket_may_create(c);
    if (rc == 0)
        rc = bucket_must_encrypt(c) ? -EKEYREJECTED : bucket_source_open(c, &now);
    if (rc != 0)
        return rc;
    if (now.attrs.cipher.len != c->req->attrs.cipher.len)
        return -EINVAL; /* the bytes are shared */
    now.user = c->req->user;
    now.access = c->req->access; /* that of the source does not count */
    now.attrs = c->req->attrs;
    rc = bucket_object_prepare(c, &there, &now);
    if (rc != 0 || c->is_past)
        return rc != 0 ? rc : bucket_object_skip(c, &now.object);
    if (c->req->set_headers)
        now.object.headers = c->req->object.headers;
    rc = bucket_body_share(c->b, now.body);
    return rc != 0 ? rc : bucket_object_replace(c, &there, &now);
}

int bucket_object_delete(struct bucket_call *c, const struct bucket_object_row *there)
{
    struct bucket_object_row marker = {.object.modified_ns = c->req->now_ns,
                                       .user = c->bucket.user};

    if (!bucket_has_versions(&c->bucket))
        return there->object.id != 0 ? bucket_version_delete(c, there)
                                     : bucket_order_set_gone(c, c->req->key);
    int rc = bucket_take(c->b, BUCKET_NUMBERS, &marker.object.id);
    return rc != 0 ? rc : bucket_version_push(c, there, &marker);
}

int bucket_remove(struct bucket_call *c)
{
    const struct bucket_request *req = c->req;
    struct bucket_object_row there;
    int rc = req->key.len == 0 ? -EINVAL : bucket_find(c, req->bucket, &c->bucket);

    if (rc == 0)
        rc = bucket_version_get(c, &c->bucket, req->key, req->version, &there);
    if (rc == 0)
        rc = bucket_may_request(c, &there);
    if (rc == 0)
        rc = object_judge(c, &there, 0);
    if (rc == 0)
        rc = bucket_quarantine_may_replace(c, &there);
    if (rc == 0 && there.object.id != 0)
        rc = bucket_order_judge(c, there.ticket, there.object.id);
    else if (rc == 0 && req->version == 0 && bucket_has_versions(&c->bucket))
        rc = bucket_order_judge_gone(c);
    if (rc != 0 || c->is_past)
        return rc;
    tell(c, &there.object, (struct slice){0});
    if (req->version == 0)
        return bucket_object_delete(c, &there);
    bucket_version_tell(c, &there);
    rc = bucket_lock_may_delete(c, &there);
    return rc != 0 || there.object.id == 0 ? rc : bucket_version_delete(c, &there);
}

int bucket_amend(struct bucket_call *c)
{
    struct bucket_object_row row;
    int rc = bucket_object_open(c, &row);

    if (rc == 0)
        rc = bucket_order_judge(c, row.ticket, row.object.id);
    if (rc != 0)
        return rc;
    if (c->req->action == ACTION_PUT_RETENTION)
        rc = bucket_lock_amend(c, &row);
    else if (c->req->action == ACTION_PUT_HOLD)
        row.attrs.hold = c->req->attrs.hold;
    else if (c->req->action == ACTION_PUT_TAGS || c->req->action == ACTION_DELETE_TAGS)
        row.attrs.tags = c->req->attrs.tags;
    else
        rc = -EINVAL;
    row.ticket = bucket_order_ticket(c->req);
    return rc != 0 ? rc : bucket_version_write(c, &row);
}

/* ---- GET ---- */

static int list_segments(struct bucket_call *c, uint64_t body)
{
    const int64_t values[] = {(int64_t)body, (int64_t)c->req->from};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_SEGMENT_LIST, COUNT_OF(values), values);
    uint32_t left = c->req->count == 0 ? UINT32_MAX : c->req->count;
    struct bucket_segment s;
    size_t len = 0, used = 1;
    bool found, has_content = false;
    int rc = query_row(st, &found);

    while (rc == 0 && found && used > 0) {
        rc = bucket_segment_read(st, &s);
        has_content |= s.number != 0;
        used = rc == 0 && left-- > 0
                   ? bucket_segment_put(c->memory + len, BUCKET_LIST_MAX - len, &s)
                   : 0;
        len += used;
        if (used > 0)
            rc = query_row(st, &found);
    }
    sqlite3_reset(st);
    if (has_content || found)
        bucket_pin_body(c, body);
    c->reply->more = found;
    c->reply->segments = (struct slice){c->memory, len};
    return rc;
}

static int list_data(struct bucket_call *c, const struct bucket_object_row *row)
{
    struct bucket_segment whole;
    const int rc = bucket_body_find_whole(c, row->body, row->object.size, &whole);

    if (rc != 0 || whole.len == 0)
        return rc != 0 ? rc : list_segments(c, row->body);
    c->reply->segments =
        (struct slice){c->memory, bucket_segment_put(c->memory, BUCKET_LIST_MAX, &whole)};
    return 0;
}

static int list_boundaries(struct bucket_call *c, uint64_t body)
{
    const int64_t values[] = {(int64_t)body, c->req->part, c->req->count};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_BOUNDARY_LIST, COUNT_OF(values), values);
    size_t len = 0, used = 1;
    bool found;
    int rc = 0;

    while (used > 0 && (rc = query_row(st, &found)) == 0 && found) {
        struct bucket_entry e = {.part = (uint32_t)query_column(st, 0),
                                 .offset = query_column(st, 1),
                                 .object.size = query_column(st, 2)};
        rc = bucket_column(st, 3, BUCKET_HEADERS_MAX, &e.object.headers);
        used = rc == 0 ? bucket_entry_put(c->memory + len, BUCKET_LIST_MAX - len, &e) : 0;
        len += used;
    }
    sqlite3_reset(st);
    c->reply->entries = (struct slice){c->memory, len};
    return rc;
}

/* Tags and locks need permissions of their own. */
static struct bucket_attrs visible_attrs(struct bucket_call *c, const struct bucket_object_row *row)
{
    struct bucket_attrs attrs = row->attrs;

    if (attrs.tags.len > 0 && bucket_may(c, ACTION_GET_TAGS, row) != 0)
        attrs.tags.len = 0;
    if (attrs.retention != BUCKET_UNRETAINED && bucket_may(c, ACTION_GET_RETENTION, row) != 0)
        attrs.retention = BUCKET_UNRETAINED;
    if (attrs.hold != BUCKET_HOLD_UNSET && bucket_may(c, ACTION_GET_HOLD, row) != 0)
        attrs.hold = BUCKET_HOLD_UNSET;
    return attrs;
}

/* A download continues after its object or bucket has gone, while the body is intact. */
static int get_pinned(struct bucket_call *c)
{
    const int rc = bucket_pin(c);

    return rc != 0 ? rc : list_segments(c, c->req->body);
}

int bucket_get(struct bucket_call *c)
{
    struct bucket_object_row row;
    int rc = bucket_object_open(c, &row);

    if ((rc == -ENOENT || rc == -EIDRM || rc == -ENXIO) && c->req->id != 0 && c->req->body != 0)
        return get_pinned(c);
    if (rc == 0 && c->req->copies_tags && row.attrs.tags.len > 0)
        rc = bucket_may(c, ACTION_GET_TAGS, &row);
    if (rc != 0)
        return rc;
    c->reply->must_encrypt = bucket_must_encrypt(c);
    c->reply->object = row.object;
    c->reply->user =
        (c->bucket.access & BUCKET_OWNERSHIP) == BUCKET_OWNER_ENFORCED ? c->bucket.user : row.user;
    c->reply->access = row.access;
    c->reply->attrs = visible_attrs(c, &row);
    bucket_expiry_tell(c, &row);
    if (c->req->action != ACTION_NONE && c->req->part != 0)
        return list_boundaries(c, row.body);
    return c->req->from < row.object.size ? list_data(c, &row) : 0;
}
