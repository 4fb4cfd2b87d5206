#include "gw/s3/protocol/grants.h"
#include "gw/s3/internal.h"

/*
 * Takes an ACL from an S3 request's headers or body, and implements the operations that get and put
 * the ACL of a bucket or object.
 */

enum { NEW, ASKED };

static enum s3_step take_grants(struct s3_request *r, struct slice acl)
{
    bool is_public;
    const bool is_simple = s3_grants_are_simple(acl, &is_public);

    if (r->server->config.is_private && acl_is_public(acl))
        return s3_refuse(r, S3_ACCESS_DENIED, "Nothing can be made public on this server.");
    r->has_acl = acl.len > 0;
    r->meta.request.access = is_simple && is_public ? BUCKET_PUBLIC_READ : 0;
    r->meta.request.attrs.acl = is_simple ? (struct slice){0} : acl;
    return S3_GO_ON;
}

enum s3_step s3_acl_take_header(struct s3_request *r)
{
    struct pairs acl = {r->acl, 0, sizeof(r->acl)};
    const enum s3_error error = s3_grants_from_headers(&r->headers, &acl);

    return error != S3_OK ? s3_refuse(r, error, NULL) : take_grants(r, pairs_slice(&acl));
}

/* ---- PutBucketAcl, PutObjectAcl ---- */

static enum s3_step take_acl(struct s3_request *r)
{
    struct pairs acl = {r->acl, 0, sizeof(r->acl)};
    bool has_header = r->has_acl, has_document = r->body.len > 0;

    if (has_header && has_document)
        return s3_refuse(r, S3_INVALID_REQUEST,
                         "The ACL is given twice, in a header and the body.");
    if (!has_header && !has_document)
        return s3_refuse(r, S3_MISSING_SECURITY_HEADER, "The request has no ACL.");
    if (has_header)
        return S3_GO_ON;
    const enum s3_error error = s3_grants_from_tree(r->body.tree, &acl);
    return error != S3_OK ? s3_refuse(r, error, NULL) : take_grants(r, pairs_slice(&acl));
}

static enum s3_step put_run(struct s3_request *r)
{
    if (r->state == NEW) {
        if (take_acl(r) == S3_REFUSED)
            return S3_REFUSED;
        r->state = ASKED;
        return s3_acl_ask(r, BUCKET_PUBLIC_READ);
    }
    return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 200);
}

enum s3_step s3_acl_ask(struct s3_request *r, uint8_t mask)
{
    r->meta.request.access_mask = mask;
    return s3_ask(r, BUCKET_ACCESS);
}

/* ---- GetBucketAcl, GetObjectAcl ---- */

enum s3_step s3_acl_answer(struct s3_request *r)
{
    const struct bucket_reply *reply = &r->meta.reply;
    struct s3_xml_out out;

    s3_xml_out_init(&out, S3_XML_BODY_MAX, "AccessControlPolicy");
    s3_grants_put(&out, acl_effective(reply->access, reply->attrs.acl), reply->user,
                  reply->bucket_owner);
    return s3_answer_xml(r, &out, "AccessControlPolicy");
}

const struct s3_op s3_op_put_acl = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_DOCUMENT, .admit = s3_acl_take_header, .run = put_run};
