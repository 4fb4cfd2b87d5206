/* One request: finds the function that does it, and the bucket that it names. */

#include "volume/bucket/bucket.h"

#include <errno.h>

#include "base/check.h"
#include "meta/level.h"
#include "volume/ticket.h"
#include "volume/bucket/internal.h"

int bucket_call_keep(struct bucket_call *c, sqlite3_stmt *st, int i, size_t max, struct slice *out)
{
    int rc = bucket_column(st, i, max, out);

    if (rc != 0)
        return rc;
    check(c->kept + out->len <= BUCKET_ROWS_SIZE);
    if (out->len > 0)
        memcpy(c->b->rows + c->kept, out->base, out->len);
    out->base = c->b->rows + c->kept;
    c->kept += out->len;
    return 0;
}

int bucket_find(struct bucket_call *c, struct slice name, struct bucket_row *out)
{
    sqlite3_stmt *st = c->b->queries[BUCKET_ROW_GET];
    bool found;
    int rc = query_bind_bytes(st, 1, name);

    if (rc == 0)
        rc = query_row(st, &found);
    if (rc != 0 || !found)
        return rc != 0 ? rc : bucket_forward_find(c, name);
    *out = (struct bucket_row){.number = query_column(st, 0),
                               .name = name,
                               .made_ns = sqlite3_column_int64(st, 1),
                               .objects = query_column(st, 2),
                               .bytes = query_column(st, 3)};
    rc = bucket_call_keep(c, st, 4, BUCKET_USER_MAX, &out->user);
    sqlite3_reset(st);
    return rc != 0 ? rc : bucket_settings_load(c, out);
}

int bucket_call_open(struct bucket_call *c)
{
    int rc = bucket_find(c, c->req->bucket, &c->bucket);

    if (rc == 0)
        rc = bucket_overwrite_find(c);
    return rc != 0 ? rc : bucket_may_request(c, NULL);
}

int bucket_call_open_key(struct bucket_call *c)
{
    return c->req->key.len == 0 ? -EINVAL : bucket_call_open(c);
}

/* ---- buckets ---- */

static void found(struct bucket_call *c)
{
    c->reply->user = c->bucket.user;
    c->reply->mine = slice_equals(c->req->user, c->bucket.user);
    c->reply->object = (struct bucket_object){
        .id = c->bucket.number, .size = c->bucket.bytes, .modified_ns = c->bucket.made_ns};
}

static int buckets_count(struct buckets *b, uint64_t *count)
{
    sqlite3_stmt *st = b->queries[BUCKET_ROW_COUNT];
    bool found_row;
    int rc = query_row(st, &found_row);

    *count = found_row ? query_column(st, 0) : 0;
    sqlite3_reset(st);
    return rc;
}

/* The key that creates the bucket may use it, even if it was made for an earlier one. */
static int exclude_earlier_keys(struct bucket_call *c)
{
    uint8_t value[BUCKET_KEY_FLOOR_SIZE];
    uint64_t floor_ms;
    const int rc = bucket_floor_read(c, &floor_ms);

    if (rc != 0 || floor_ms == 0 || c->req->keeps_keys != 0)
        return rc;
    put_u64(value, floor_ms);
    put_u64(value + sizeof(uint64_t), c->req->key_made_ms);
    return bucket_setting_write(c, c->bucket.number, BUCKET_KEY_FLOOR,
                                (struct slice){value, sizeof(value)});
}

static int bucket_add(struct bucket_call *c)
{
    uint64_t number;
    int rc = bucket_take(c->b, BUCKET_NUMBERS, &number);

    if (rc != 0)
        return rc;
    c->reply->number = c->bucket.number = number;
    const int64_t values[] = {(int64_t)number, c->req->now_ns};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_ROW_ADD, COUNT_OF(values), values);
    rc = query_bind_slices(st, 3, 2, (struct slice[]){c->req->bucket, c->req->user});
    if (rc == 0)
        rc = query_run(st);
    if (rc == 0 && (c->req->access != 0 || c->req->attrs.acl.len > 0))
        rc = bucket_access_set(c, c->req->access);
    if (rc == 0 && c->b->restored.stamp != 0)
        rc = bucket_quarantine_lift(c);
    if (rc == 0)
        rc = bucket_forward_end(c);
    if (rc == 0)
        rc = exclude_earlier_keys(c);
    return rc != 0 ? rc : bucket_settings_write(c);
}

/* Tools such as rclone create their bucket before an upload, and go on if it exists. */
static int make_refuse(struct bucket_call *c)
{
    const int rc = c->key_policy != NULL ? bucket_find(c, c->req->bucket, &c->bucket) : -ENXIO;

    if (rc != 0)
        return rc == -ENXIO ? -EACCES : rc;
    if (bucket_may(c, ACTION_LIST_BUCKETS, NULL) != 0)
        return -EACCES;
    found(c);
    return -EEXIST;
}

static int make(struct bucket_call *c)
{
    uint64_t count = 0;

    c->bucket = (struct bucket_row){.name = c->req->bucket, .user = c->req->user};
    if (slice_equals(c->req->user, text_slice(BUCKET_STRANGER)) || bucket_may_make(c) != 0)
        return make_refuse(c);
    int rc = bucket_find(c, c->req->bucket, &c->bucket);
    if (rc == 0) {
        found(c);
        return -EEXIST;
    }
    if (rc == -ENXIO && bucket_acl_conflicts(c->req, c->req->user))
        return -EOPNOTSUPP;
    if (rc == -ENXIO && c->req->shard != 0 && c->req->action == ACTION_CREATE_BUCKET)
        return bucket_forward_add(c);
    if (rc == -ENXIO && c->b->is_full)
        return -ENOSPC;
    if (rc == -ENXIO)
        rc = c->req->bucket.len == 0 ? -EINVAL : buckets_count(c->b, &count);
    if (rc == 0 && count >= BUCKET_BUCKETS_MAX)
        rc = -EDQUOT;
    if (rc == 0)
        rc = bucket_settings_check(c);
    if (rc == 0)
        rc = bucket_order_judge_bucket(c);
    if (rc == 0)
        rc = bucket_order_set_gone(c, (struct slice){0});
    return rc != 0 ? rc : bucket_add(c);
}

int bucket_head(struct bucket_call *c)
{
    int rc = bucket_call_open(c);

    if (rc != 0)
        return rc;
    found(c);
    c->reply->access = c->bucket.access;
    c->reply->attrs.acl = c->bucket.settings[BUCKET_ACL];
    return 0;
}

static int permit_only(struct bucket_call *c)
{
    struct bucket_object_row row;

    if (!slice_equals(c->req->user, text_slice(BUCKET_STRANGER))) {
        int rc = bucket_find(c, c->req->bucket, &c->bucket);
        return rc == 0 && !slice_equals(c->req->expected_owner, c->bucket.user) ? -EACCES : rc;
    }
    if (c->req->action == ACTION_DELETE && c->req->key.len == 0) { /* DeleteObjects */
        const int rc = bucket_find(c, c->req->bucket, &c->bucket);
        return rc != 0 ? rc : bucket_may_delete_some(c);
    }
    if (c->req->upload != 0)
        return bucket_upload_open(c, &row);
    return c->req->action == ACTION_PUT_ACL || c->req->action == ACTION_PUT_TAGS
               ? bucket_object_open(c, &row)
               : bucket_call_open(c);
}

/* A limited key could create this one again, without its quota. */
static bool would_shed_quota(const struct bucket_call *c)
{
    return (c->req->scope.len > 0 || c->key_policy != NULL) &&
           (c->bucket.settings[BUCKET_QUOTA_BYTES].len > 0 ||
            c->bucket.settings[BUCKET_QUOTA_OBJECTS].len > 0);
}

int bucket_drop(struct bucket_call *c)
{
    int rc = bucket_call_open(c);

    if (rc == 0 && would_shed_quota(c))
        rc = -EACCES;
    if (rc != 0)
        return rc;
    sqlite3_stmt *st =
        bucket_query(c->b, BUCKET_VERSION_ANY, 1, (int64_t[]){(int64_t)c->bucket.number});
    bool has_history;
    rc = query_row(st, &has_history);
    sqlite3_reset(st);
    if (rc == 0)
        rc = c->bucket.objects > 0 || has_history ? -ENOTEMPTY : bucket_order_judge_bucket(c);
    if (rc == 0)
        rc = bucket_sweep_restart(c, false);
    if (rc == 0)
        rc = bucket_order_set_gone(c, (struct slice){0});
    if (rc == 0)
        rc = bucket_floor_raise(c);
    if (rc == 0)
        rc = bucket_run(c->b, BUCKET_SETTING_DROP, c->bucket.number);
    if (rc == 0)
        rc = bucket_run(c->b, BUCKET_UNFINISHED_DROP, c->bucket.number);
    if (rc == 0)
        rc = bucket_run(c->b, BUCKET_ROW_DROP, c->bucket.number);
    return rc != 0 ? rc : bucket_loosen(c->b, BUCKET_LOOSE_BUCKET, c->bucket.number);
}

static int list_passes(struct bucket_call *c)
{
    const int rc = bucket_purges(c);

    return rc != 0 ? rc : bucket_sweeps(c);
}

/* ---- a request ---- */

static int (*const operations[BUCKET_OP_LAST + 1])(struct bucket_call *c) = {
    [BUCKET_MAKE] = make,
    [BUCKET_HEAD] = bucket_head,
    [BUCKET_DROP] = bucket_drop,
    [BUCKET_ALL] = bucket_list,
    [BUCKET_BEGIN] = bucket_begin,
    [BUCKET_PUT] = bucket_put,
    [BUCKET_GET] = bucket_get,
    [BUCKET_REMOVE] = bucket_remove,
    [BUCKET_COPY] = bucket_copy,
    [BUCKET_LIST] = bucket_list,
    [BUCKET_UPLOAD] = bucket_upload,
    [BUCKET_PART_PUT] = bucket_part_put,
    [BUCKET_PART_COPY] = bucket_part_copy,
    [BUCKET_PARTS] = bucket_parts,
    [BUCKET_COMPLETE] = bucket_complete,
    [BUCKET_ABORT] = bucket_abort,
    [BUCKET_UPLOADS] = bucket_list,
    [BUCKET_FORGET] = bucket_forget,
    [BUCKET_TOTALS] = bucket_totals,
    [BUCKET_CHECK] = bucket_check,
    [BUCKET_SETTING_SET] = bucket_setting_set,
    [BUCKET_SETTING_GET] = bucket_setting_get,
    [BUCKET_ACCESS] = bucket_access,
    [BUCKET_PERMIT] = permit_only,
    [BUCKET_VERSIONS] = bucket_list,
    [BUCKET_CONFIGURE] = bucket_configure,
    [BUCKET_CONFIGURATION] = bucket_configuration,
    [BUCKET_AMEND] = bucket_amend,
    [BUCKET_SWEEPS] = list_passes,
    [BUCKET_PIN] = bucket_pin,
    [BUCKET_PURGE] = bucket_purge_start,
    [BUCKET_PURGE_STOP] = bucket_purge_stop,
};

/* What was begun may be completed: its bytes are there. And a full volume still hands a name on. */
static bool adds_something(const struct bucket_request *req)
{
    const enum bucket_op op = req->op;

    return (op == BUCKET_SETTING_SET && req->object.headers.len > 0) ||
           (op == BUCKET_MAKE && req->turn == 0) || op == BUCKET_BEGIN || op == BUCKET_PUT ||
           op == BUCKET_COPY || op == BUCKET_UPLOAD || op == BUCKET_PART_PUT ||
           op == BUCKET_PART_COPY;
}

/* Its bucket may be in another pool. */
static int refuse_as_full(struct bucket_call *c)
{
    const int rc = bucket_forward_find(c, c->req->bucket);

    return rc == -ENXIO ? -ENOSPC : rc;
}

void buckets_set_room(struct buckets *b, uint64_t left, bool is_full)
{
    b->left = left;
    b->is_full = is_full;
}

void buckets_set_time(struct buckets *b, int64_t agreed_ms, int64_t day_s)
{
    b->agreed_ms = agreed_ms;
    b->day_s = day_s;
}

int buckets_execute(struct buckets *b, const struct bucket_request *req, struct bucket_reply *reply,
                    uint8_t *memory)
{
    struct bucket_call c = {.b = b, .req = req, .reply = reply, .memory = memory};
    struct bucket_request bound;

    *reply = (struct bucket_reply){0};
    if (req->op < BUCKET_MAKE || req->op > BUCKET_OP_LAST) {
        reply->status = -EINVAL;
        return 0;
    }
    if (req->action == ACTION_CREATE_BUCKET && req->turn != 0 && b->level < META_LEVEL_RIGHTS) {
        reply->status = -EAGAIN;
        return 0;
    }
    if (bucket_names_concern(&b->names, req)) {
        bound = *req;
        c.req = &bound;
        if (!bucket_names_bind(&b->names, &bound)) {
            reply->status = -EINVAL;
            return 0;
        }
    }
    if (req->key_policy.len > 0 && (c.key_policy = bucket_key_policy(b, req->key_policy)) == NULL) {
        reply->status = -EACCES;
        return 0;
    }
    b->number_min = req->ticket_now >> TICKET_EPOCH_SHIFT << TICKET_EPOCH_SHIFT;
    int rc = b->is_full && adds_something(req) ? refuse_as_full(&c) : operations[req->op](&c);
    if (rc > 0)
        return rc;
    if (rc < 0)
        *reply = (struct bucket_reply){.status = rc,
                                       .mine = reply->mine,
                                       .number = rc == -EREMOTE ? reply->number : 0,
                                       .turn = rc == -EREMOTE ? reply->turn : 0,
                                       .object.id = rc == -EREMOTE ? reply->object.id : 0,
                                       .version = reply->version,
                                       .is_marker = reply->is_marker,
                                       .attrs.until_ms = reply->attrs.until_ms};
    else
        reply->bucket_owner = c.bucket.user;
    if (b->names.users_count > 0)
        bucket_names_show(&b->names, reply);
    reply->is_extended = req->action != ACTION_NONE;
    return 0;
}
