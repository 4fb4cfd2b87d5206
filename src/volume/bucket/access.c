/*
 * Authorizes bucket requests by gathering the inputs of permit() (permit.h), and changes ACLs. Each
 * request is authorized in the transaction that answers it, so an object that replaces a public one
 * is never exposed by mistake.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "volume/bucket/policy.h"

static void ask_for_attrs(struct permit_question *q, const struct bucket_attrs *attrs)
{
    q->request_tags = attrs->tags;
    q->retention = attrs->retention;
    q->until_ms = attrs->until_ms;
    q->hold = attrs->hold;
}

static struct permit_question question(const struct bucket_call *c, const struct bucket_row *bucket,
                                       enum bucket_action action,
                                       const struct bucket_object_row *object)
{
    const struct bucket_request *req = c->req;
    struct permit_question q = {
        .action = action,
        .user = req->user,
        .scope = req->scope,
        .is_after_key = bucket->is_after_key,
        .is_read_only = req->is_read_only,
        .key_policy = c->key_policy,
        .allows_public = req->reads_public,
        .version = req->version,
        /* A repeated CompleteMultipartUpload looks for its object. */
        .upload_is_gone = req->op == BUCKET_GET && action == ACTION_PUT,
        .context = req->context,
        .now_ms = req->now_ns / 1000000,
        .bucket = bucket->name,
        .bucket_owner = bucket->user,
        .bucket_acl = acl_effective(bucket->access, bucket->settings[BUCKET_ACL]),
        .bucket_access = bucket->access,
        .policy = bucket_policy(c->b, bucket),
        .key = req->key,
        .object_exists = object != NULL ? object->object.id != 0 : c->overwrites,
    };

    ask_for_attrs(&q, &req->attrs);
    if (q.upload_is_gone)
        q.object_exists = false; /* it is the upload's own */
    if (object != NULL && object->body != 0) {
        q.object_owner = object->user;
        q.object_acl = acl_effective(object->access, object->attrs.acl);
        q.object_tags = object->attrs.tags;
    }
    return q;
}

static int decide(const struct bucket_row *bucket, const struct permit_question *q)
{
    const bool is_damaged = bucket->settings[BUCKET_POLICY].len > 0 && q->policy == NULL;
    const bool is_shut_out =
        bucket->quarantine != QUARANTINE_NONE && !slice_equals(q->user, bucket->user);

    return q->user.len == 0 || (!is_damaged && !is_shut_out && permit(q)) ? 0 : -EACCES;
}

int bucket_may(struct bucket_call *c, enum bucket_action action,
               const struct bucket_object_row *object)
{
    const struct permit_question q = question(c, &c->bucket, action, object);

    return decide(&c->bucket, &q);
}

/* In a request without an action, others can only read and list. All else needs the bucket's owner. */
static enum bucket_action action_of(const struct bucket_request *req)
{
    if (req->action != ACTION_NONE)
        return req->action;
    if (req->op == BUCKET_GET)
        return ACTION_GET;
    return req->op == BUCKET_HEAD || req->op == BUCKET_LIST || req->op == BUCKET_UPLOADS
               ? ACTION_LIST
               : ACTION_PUT_POLICY;
}

static bool has_expected_owner(const struct bucket_call *c)
{
    return c->req->expected_owner.len == 0 || slice_equals(c->req->expected_owner, c->bucket.user);
}

/* That a key does not exist is for those to know who may list it. */
static int may_miss(struct bucket_call *c)
{
    uint8_t bytes[BUCKET_CONTEXT_MAX + BUCKET_KEY_MAX + 16];
    struct pairs context = {bytes, 0, sizeof(bytes)};
    struct permit_question q = question(c, &c->bucket, ACTION_LIST, NULL);
    struct slice name, value;

    pairs_add(&context, text_slice("s3:prefix"), c->req->key);
    for (size_t at = 0; pairs_next(q.context, &at, &name, &value);)
        pairs_add(&context, name, value);
    q.context = pairs_slice(&context);
    return decide(&c->bucket, &q);
}

int bucket_may_request(struct bucket_call *c, const struct bucket_object_row *object)
{
    if (!has_expected_owner(c))
        return -EACCES;
    if (object != NULL && object->body == 0 && c->req->op == BUCKET_GET)
        return may_miss(c);
    return bucket_may(c, action_of(c->req), object);
}

int bucket_may_delete_some(struct bucket_call *c)
{
    struct permit_question q = question(c, &c->bucket, ACTION_DELETE, NULL);
    const bool by_policy = policy_may_allow(&q);

    q.policy = NULL; /* its Deny may be for other keys */
    return has_expected_owner(c) && (by_policy || permit(&q)) ? 0 : -EACCES;
}

int bucket_may_copy(struct bucket_call *c, const struct bucket_row *bucket,
                    const struct bucket_object_row *source)
{
    struct permit_question q = question(c, bucket, ACTION_GET, source);

    q.key = c->req->source_key;
    q.version = c->req->source_version;
    return decide(bucket, &q);
}

/* Parts do not repeat the headers and tags that a policy may demand. Those of the upload count. */
int bucket_may_continue(struct bucket_call *c, const struct bucket_object_row *upload,
                        struct slice context)
{
    uint8_t bytes[2 * BUCKET_CONTEXT_MAX];
    struct pairs both = {bytes, 0, sizeof(bytes)};
    struct permit_question q = question(c, &c->bucket, action_of(c->req), NULL);
    struct slice name, value;

    for (size_t at = 0; pairs_next(context, &at, &name, &value);) {
        if (slice_starts_with(name, text_slice("s3:x-amz-")) &&
            !slice_equals(name, text_slice(CONTEXT_SOURCE)))
            pairs_add(&both, name, value);
    }
    for (size_t at = 0; pairs_next(q.context, &at, &name, &value);)
        pairs_add(&both, name, value);
    q.context = pairs_slice(&both);
    q.upload_is_gone = upload == NULL;
    if (upload != NULL) {
        ask_for_attrs(&q, &upload->attrs);
        q.is_initiator = slice_equals(q.user, upload->user) &&
                         !slice_equals(q.user, text_slice(BUCKET_STRANGER));
    }
    if (upload == NULL && decide(&c->bucket, &q) != 0)
        q.action = ACTION_PUT; /* whoever could have started it may learn that it is gone */
    if (!has_expected_owner(c) || decide(&c->bucket, &q) != 0)
        return -EACCES;
    return c->bucket.is_purged && upload != NULL && q.action == ACTION_PUT ? -EROFS : 0;
}

/* ---- New objects ---- */

static bool has_no_acls(uint8_t access)
{
    return (access & BUCKET_OWNERSHIP) == BUCKET_OWNER_ENFORCED;
}

static bool shares(const struct bucket_call *c)
{
    return acl_grants_others(acl_effective(c->req->access, c->req->attrs.acl), c->bucket.user);
}

bool bucket_acl_conflicts(const struct bucket_request *make, struct slice owner)
{
    return has_no_acls(make->access) &&
           acl_grants_others(acl_effective(make->access, make->attrs.acl), owner);
}

/* A key must not get, by creating a bucket, the settings that its policy keeps it from changing. */
int bucket_may_make(struct bucket_call *c)
{
    int rc = bucket_may_request(c, NULL);

    if (rc == 0 && shares(c))
        rc = bucket_may(c, ACTION_PUT_BUCKET_ACL, NULL);
    if (rc == 0 && bucket_settings_find(c->req->settings, BUCKET_LOCK).len > 0)
        rc = bucket_may(c, ACTION_PUT_LOCK, NULL);
    if (rc == 0 && bucket_settings_find(c->req->settings, BUCKET_TAGS).len > 0)
        rc = bucket_may(c, ACTION_PUT_BUCKET_TAGS, NULL);
    return rc;
}

static int acl_check(const struct bucket_call *c)
{
    if (has_no_acls(c->bucket.access) && shares(c))
        return -EOPNOTSUPP;
    return (c->bucket.access & BUCKET_BLOCKS_PUBLIC) &&
                   acl_is_public(acl_effective(c->req->access, c->req->attrs.acl))
               ? -EACCES
               : 0;
}

static int may_add(struct bucket_call *c, enum bucket_action action)
{
    struct permit_question q = question(c, &c->bucket, action, NULL);

    q.is_upload = true;
    return decide(&c->bucket, &q);
}

static bool blocks_cipher(const struct bucket_row *bucket, struct slice cipher)
{
    return cipher.len > 0 && *(const uint8_t *)cipher.base == BUCKET_CIPHER_SSE_C &&
           (bucket_encryption_options(bucket->settings[BUCKET_ENCRYPTION]) & BUCKET_BLOCKS_SSE_C);
}

int bucket_may_create(struct bucket_call *c)
{
    const struct bucket_attrs *attrs = &c->req->attrs;
    int rc = blocks_cipher(&c->bucket, attrs->cipher) ? -EACCES : acl_check(c);

    if (rc == 0 && shares(c))
        rc = may_add(c, ACTION_PUT_ACL);
    if (rc == 0 && attrs->tags.len > 0)
        rc = may_add(c, ACTION_PUT_TAGS);
    if (rc == 0 && attrs->retention != BUCKET_UNRETAINED)
        rc = may_add(c, ACTION_PUT_RETENTION);
    if (rc == 0 && attrs->hold != BUCKET_HOLD_UNSET)
        rc = may_add(c, ACTION_PUT_HOLD);
    if (rc == 0 && c->bucket.is_purged)
        rc = -EROFS;
    return rc != 0 ? rc : bucket_lock_check(c);
}

struct slice bucket_owner_of_new(const struct bucket_call *c, const struct bucket_object_row *row)
{
    static const uint8_t full = ACL_FULL_CONTROL;
    const uint8_t ownership = c->bucket.access & BUCKET_OWNERSHIP;
    const bool is_handed_over = slice_equals(
        pairs_find(row->attrs.acl, text_slice(ACL_BUCKET_OWNER)), (struct slice){&full, 1});
    const bool is_writers = ownership == 0 || ownership == BUCKET_WRITER_OWNS ||
                            (ownership == BUCKET_OWNER_PREFERRED && !is_handed_over);

    if (row->user.len == 0 || (is_writers && !slice_equals(row->user, text_slice(BUCKET_STRANGER))))
        return row->user;
    return c->bucket.user;
}

/* ---- Changes ---- */

int bucket_access_set(struct bucket_call *c, uint8_t access)
{
    const bool sets_acl = c->req->op == BUCKET_MAKE || (c->req->access_mask & BUCKET_PUBLIC_READ);
    int rc =
        bucket_setting_write(c, c->bucket.number, BUCKET_ACCESS_BITS, (struct slice){&access, 1});

    if (rc != 0 || !sets_acl || slice_equals(c->req->attrs.acl, c->bucket.settings[BUCKET_ACL]))
        return rc;
    return bucket_setting_write(c, c->bucket.number, BUCKET_ACL, c->req->attrs.acl);
}

static uint8_t with_changes(const struct bucket_request *req, uint8_t access)
{
    return (uint8_t)((access & ~req->access_mask) | (req->access & req->access_mask));
}

/* Only the administrator may disable ACLs while the bucket's own still grants something. */
static bool would_void_grants(const struct bucket_call *c)
{
    const struct bucket_row *b = &c->bucket;

    return c->req->user.len > 0 && !(c->req->access_mask & BUCKET_PUBLIC_READ) &&
           !has_no_acls(b->access) && has_no_acls(with_changes(c->req, b->access)) &&
           acl_grants_others(acl_effective(b->access, b->settings[BUCKET_ACL]), b->user);
}

static int change_bucket(struct bucket_call *c)
{
    struct bucket_setting_row row;
    int rc = bucket_call_open(c);

    if (rc == 0)
        rc = would_void_grants(c) ? -EOPNOTSUPP : acl_check(c);
    if (rc == 0)
        rc = bucket_setting_read(c, c->bucket.number, BUCKET_ACCESS_BITS, &row);
    if (rc == 0)
        rc = bucket_setting_judge(c, &row);
    return rc != 0 ? rc : bucket_access_set(c, with_changes(c->req, c->bucket.access));
}

static int change_object(struct bucket_call *c)
{
    struct bucket_object_row row;

    if ((c->req->access | c->req->access_mask) & ~BUCKET_PUBLIC_READ)
        return -EINVAL;
    int rc = bucket_object_open(c, &row);
    if (rc == 0)
        rc = acl_check(c);
    if (rc == 0)
        rc = bucket_order_judge(c, row.ticket, row.object.id);
    if (rc != 0)
        return rc;
    row.access = with_changes(c->req, row.access);
    row.attrs.acl = c->req->attrs.acl;
    row.ticket = bucket_order_ticket(c->req);
    return bucket_version_write(c, &row);
}

int bucket_access(struct bucket_call *c)
{
    return c->req->key.len > 0 ? change_object(c) : change_bucket(c);
}
