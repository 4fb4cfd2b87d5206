#include "gw/s3/internal.h"
#include "volume/bucket/policy.h"

/*
 * The S3 operations on a bucket's public access block and object ownership, and
 * GetBucketPolicyStatus. The owner of a bucket rules out public access with the block, or with an
 * object ownership that disables ACLs. Both settings are stored in the bucket's access bits, as a
 * simple ACL is.
 */

enum { NEW, ASKED };

/* ---- Changes ---- */

static enum s3_step change(struct s3_request *r, uint8_t mask, uint8_t access)
{
    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED
                   ? S3_REFUSED
                   : s3_answer_empty(r, strcmp(r->method, "DELETE") == 0 ? 204 : 200);
    r->state = ASKED;
    r->meta.request.access = access;
    r->meta.request.access_mask = mask;
    return s3_ask(r, BUCKET_ACCESS);
}

static enum s3_step put_block_run(struct s3_request *r)
{
    return change(r, BUCKET_BLOCK, r->body.said->access | BUCKET_HAS_BLOCK);
}

static enum s3_step put_ownership_run(struct s3_request *r)
{
    if (r->state == ASKED && r->meta.result == 0 && r->meta.reply.status == -EOPNOTSUPP)
        return s3_refuse(r, S3_ACL_WITH_OWNERSHIP, NULL);
    return change(r, BUCKET_OWNERSHIP, r->body.said->access);
}

static enum s3_step drop_block_run(struct s3_request *r)
{
    return change(r, BUCKET_BLOCK, 0);
}

static enum s3_step drop_ownership_run(struct s3_request *r)
{
    return change(r, BUCKET_OWNERSHIP, 0);
}

enum s3_step s3_ownership_take_header(struct s3_request *r)
{
    struct slice name = s3_header(&r->headers, "x-amz-object-ownership");
    struct bucket_request *q = &r->meta.request;

    if (name.base == NULL) {
        q->access |= r->key.default_ownership;
        return S3_GO_ON; /* the bucket may exist, so the volume's owner checks the ACL */
    }
    for (size_t i = 0; i < COUNT_OF(s3_xml_ownerships); i++) {
        if (s3_slice_is(name, s3_xml_ownerships[i].name))
            q->access |= s3_xml_ownerships[i].bits;
    }
    return bucket_acl_conflicts(q, s3_key_user_name(&r->key))
               ? s3_refuse(r, S3_ACL_WITH_OWNERSHIP, NULL)
               : S3_GO_ON;
}

/* ---- Answers ---- */

static enum s3_step answer_block(struct s3_request *r, uint8_t access)
{
    struct s3_xml_out out;

    if (!(access & BUCKET_HAS_BLOCK))
        return s3_refuse(r, S3_NO_PUBLIC_ACCESS_BLOCK, NULL);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "PublicAccessBlockConfiguration");
    for (size_t i = 0; i < COUNT_OF(s3_xml_blocks); i++)
        s3_xml_put_bool(&out, s3_xml_blocks[i].name, access & s3_xml_blocks[i].bits);
    return s3_answer_xml(r, &out, "PublicAccessBlockConfiguration");
}

static enum s3_step answer_ownership(struct s3_request *r, uint8_t access)
{
    struct s3_xml_out out;
    size_t i = 0;

    while (i < COUNT_OF(s3_xml_ownerships) &&
           s3_xml_ownerships[i].bits != (access & BUCKET_OWNERSHIP))
        i++;
    if (i == COUNT_OF(s3_xml_ownerships))
        return s3_refuse(r, S3_NO_OWNERSHIP_CONTROLS, NULL);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "OwnershipControls");
    s3_xml_begin(&out, "Rule");
    s3_xml_put_str(&out, "ObjectOwnership", s3_xml_ownerships[i].name);
    s3_xml_finish(&out, "Rule");
    return s3_answer_xml(r, &out, "OwnershipControls");
}

/* Of the bucket itself: its objects have their own ACLs. */
static enum s3_step answer_status(struct s3_request *r, uint8_t access)
{
    struct s3_xml_out out;

    json_t *policy = document_parse(s3_setting(r, BUCKET_POLICY));
    const bool has_acls =
        !(access & BUCKET_IGNORES_PUBLIC) && (access & BUCKET_OWNERSHIP) != BUCKET_OWNER_ENFORCED;
    const bool is_public =
        policy_is_public(policy) ||
        (has_acls && acl_is_public(acl_effective(access, r->meta.reply.attrs.acl)));
    json_decref(policy);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "PolicyStatus");
    s3_xml_put_bool(&out, "IsPublic", is_public && !r->server->config.is_private);
    return s3_answer_xml(r, &out, "PolicyStatus");
}

static enum s3_step get_run(struct s3_request *r)
{
    if (r->state == NEW) {
        r->state = ASKED;
        return s3_settings_ask(r);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    return r->op == &s3_op_get_block       ? answer_block(r, r->meta.reply.access)
           : r->op == &s3_op_get_ownership ? answer_ownership(r, r->meta.reply.access)
                                           : answer_status(r, r->meta.reply.access);
}

const struct s3_op s3_op_put_block = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_XML, .xml = S3_XML_BLOCK, .run = put_block_run};
const struct s3_op s3_op_put_ownership = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_XML, .xml = S3_XML_OWNERSHIP, .run = put_ownership_run};
const struct s3_op s3_op_drop_block = {.kind = S3_KIND_BUCKET, .run = drop_block_run};
const struct s3_op s3_op_drop_ownership = {.kind = S3_KIND_BUCKET, .run = drop_ownership_run};
const struct s3_op s3_op_get_block = {.kind = S3_KIND_BUCKET, .run = get_run};
const struct s3_op s3_op_get_ownership = {.kind = S3_KIND_BUCKET, .run = get_run};
const struct s3_op s3_op_policy_status = {.kind = S3_KIND_BUCKET, .run = get_run};
