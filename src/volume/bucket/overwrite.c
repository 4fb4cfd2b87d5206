/*
 * Detects whether an upload would overwrite an object, for access keys whose policy only allows
 * adding objects. The check runs at each step of the upload, so that a refusal comes early, and
 * finally in the transaction that creates the object.
 *
 * A delete marker counts as an object. Writing over it would replace a null version if versioning
 * is suspended, and would bring older versions closer to their expiry.
 */

#include "volume/bucket/internal.h"

#include "volume/bucket/policy.h"

static uint8_t cipher_mode(const struct bucket_attrs *attrs)
{
    return attrs->cipher.len > 0 ? *(const uint8_t *)attrs->cipher.base : 0;
}

/* Customers' keys cannot be compared. */
static bool has_attrs(const struct bucket_attrs *stored, const struct bucket_attrs *wanted)
{
    return slice_equals(stored->tags, wanted->tags) && slice_equals(stored->acl, wanted->acl) &&
           stored->storage_class == wanted->storage_class && stored->hold == wanted->hold &&
           cipher_mode(stored) != BUCKET_CIPHER_SSE_C &&
           (cipher_mode(wanted) == 0 || cipher_mode(wanted) == cipher_mode(stored)) &&
           (wanted->retention == BUCKET_UNRETAINED ||
            (stored->retention == wanted->retention && stored->until_ms >= wanted->until_ms));
}

/* A client that has missed the reply sends its PUT again. That succeeds, and changes nothing. */
static bool may_be_repeat(const struct bucket_request *req, const struct bucket_object_row *there)
{
    if (req->upload != 0 || req->object.size != there->object.size)
        return false;
    if (req->op == BUCKET_BEGIN)
        return true; /* the bytes are not known yet */
    return req->op == BUCKET_PUT && !req->if_match && req->access == there->access &&
           memcmp(&req->object.etag, &there->object.etag, sizeof(req->object.etag)) == 0 &&
           slice_equals(req->object.headers, there->object.headers) &&
           has_attrs(&there->attrs, &req->attrs);
}

int bucket_overwrite_find(struct bucket_call *c)
{
    struct bucket_object_row there;

    if (c->key_policy == NULL || c->req->action != ACTION_PUT ||
        !policy_tests_existence(c->key_policy))
        return 0;
    const int rc = bucket_version_get(c, &c->bucket, c->req->key, 0, &there);
    if (rc != 0 || there.object.id == 0)
        return rc;
    if (there.body != 0 && c->req->if_absent)
        return 0; /* its own condition refuses it, with the error that the client expects */
    c->is_repeat = there.body != 0 && may_be_repeat(c->req, &there);
    c->overwrites = !c->is_repeat;
    return 0;
}
