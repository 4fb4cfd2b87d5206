#include <errno.h>

#include "gw/s3/internal.h"

/* Operations on buckets as such, and the settings that clients ask for. */

enum { NEW, ASKED, RESETS };

static enum s3_step ask_once(struct s3_request *r, enum bucket_op op)
{
    r->state = ASKED;
    return s3_ask(r, op);
}

static enum s3_step read_configuration(struct s3_request *r)
{
    const struct slice location = document_member(r->body.tree, "LocationConstraint");
    json_t *tags = json_object_get(r->body.tree, "Tags");
    uint8_t lock[BUCKET_LOCK_SIZE];

    if (r->body.tree != NULL && !document_has_only(r->body.tree, "LocationConstraint Tags"))
        return s3_refuse(r, S3_NOT_IMPLEMENTED, "Only general purpose buckets are supported.");
    if (location.len > BUCKET_NAME_MAX)
        return s3_refuse(r, S3_LOCATION_CONSTRAINT, NULL);
    if (json_object_size(tags) > 0 && s3_setting_add_tags(r, tags) == S3_REFUSED)
        return S3_REFUSED;
    if (s3_header_is_true(&r->headers, "x-amz-bucket-object-lock-enabled")) {
        s3_setting_add(r, BUCKET_VERSIONING, s3_slice("Enabled"));
        s3_setting_add(r, BUCKET_LOCK, bucket_lock_put((struct bucket_lock){0}, lock));
    }
    if (location.len > 0 && !s3_slice_is(location, S3_REGION))
        s3_setting_add(r, BUCKET_LOCATION, location);
    return s3_ownership_take_header(r);
}

/* The bucket's ACL becomes that of the request, and so does its ownership, if the request names one. */
static enum s3_step reset_access(struct s3_request *r)
{
    const bool names_ownership = s3_header(&r->headers, "x-amz-object-ownership").base != NULL;
    const uint8_t mask = BUCKET_PUBLIC_READ | (names_ownership ? BUCKET_OWNERSHIP : 0);

    r->meta.request.action = ACTION_PUT_BUCKET_ACL;
    r->meta.request.access &= mask;
    r->state = RESETS;
    return s3_acl_ask(r, mask);
}

/* Creating a bucket that one already owns succeeds, as in us-east-1: tools rely on it. */
static enum s3_step make_run(struct s3_request *r)
{
    char path[BUCKET_NAME_MAX + 2] = "/";

    if (r->state == NEW) {
        r->key.volume = r->key.volumes.ids[0]; /* a hint may be from before a rollback */
        bucket_make_aim(
            &r->meta.request, r->key.volume,
            s3_volumes_pick(&r->key.for_new, r->target.bucket.base, r->target.bucket.len),
            r->key.level);
        return read_configuration(r) == S3_REFUSED ? S3_REFUSED : ask_once(r, BUCKET_MAKE);
    }
    bool is_there = r->state == ASKED && r->meta.result == 0 && r->meta.reply.status == -EEXIST;
    if (is_there && !r->meta.reply.mine)
        return s3_refuse(r, S3_BUCKET_ALREADY_EXISTS, NULL);
    if (is_there && (bucket_settings_find(r->meta.request.settings, BUCKET_LOCK).len > 0 ||
                     bucket_settings_find(r->meta.request.settings, BUCKET_TAGS).len > 0))
        return s3_refuse(r, S3_BUCKET_ALREADY_OWNED_BY_YOU, NULL); /* it would not get them */
    if (is_there && r->key.policy.len > 0) /* which may not allow what follows */
        return s3_refuse(r, S3_BUCKET_ALREADY_OWNED_BY_YOU, NULL);
    if (is_there)
        return reset_access(r);
    if (r->state == ASKED && r->meta.result == 0 && r->meta.reply.status == -EOPNOTSUPP)
        return s3_refuse(r, S3_ACL_WITH_OWNERSHIP, NULL);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    memcpy(path + 1, r->target.bucket.base, r->target.bucket.len);
    path[1 + r->target.bucket.len] = '\0';
    s3_answer_empty(r, 200);
    s3_answer_header(r, "Location", path);
    return S3_GO_ON;
}

static enum s3_step head_run(struct s3_request *r)
{
    char region[BUCKET_NAME_MAX + 1] = "";

    if (r->state == NEW) {
        r->state = ASKED;
        return s3_settings_ask(r);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_answer_empty(r, 200);
    s3_slice_copy(s3_setting(r, BUCKET_LOCATION), region, sizeof(region));
    s3_answer_header(r, "x-amz-bucket-region", region[0] != '\0' ? region : S3_REGION);
    return S3_GO_ON;
}

static enum s3_step drop_run(struct s3_request *r)
{
    if (r->state == NEW)
        return ask_once(r, BUCKET_DROP);
    return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 204);
}

/* ---- Settings ---- */

static enum s3_step answer_setting(struct s3_request *r)
{
    const struct s3_route *route = r->route;
    struct s3_xml_out out;

    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    if (route->error != S3_OK)
        return s3_refuse(r, route->error, route->value);
    if (strcmp(r->method, "DELETE") == 0)
        return s3_answer_empty(r, 204); /* it is not there, as was wished */
    if (s3_param(&r->target.params, "id").base != NULL)
        return s3_refuse(r, S3_NO_CONFIGURATION, NULL); /* one of a list, which is empty */
    if (route->root == NULL)
        return s3_acl_answer(r);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, route->root);
    if (route->element != NULL)
        s3_xml_put_str(&out, route->element, route->value);
    return s3_answer_xml(r, &out, route->root);
}

static enum s3_step bucket_setting_run(struct s3_request *r)
{
    return r->state == NEW ? ask_once(r, BUCKET_HEAD) : answer_setting(r);
}

/* Notifications and logging have no DELETE: an empty document, the route's `element`, turns them off. */
static enum s3_step put_nothing_run(struct s3_request *r)
{
    static const char repeating[] = "TopicConfiguration QueueConfiguration "
                                    "CloudFunctionConfiguration Event FilterRule Grant";

    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 200);
    r->body.tree = s3_xml_tree_repeating((struct slice){r->body.document, r->body.len},
                                         r->route->element, repeating);
    if (r->body.tree == NULL)
        return s3_refuse(r, S3_MALFORMED_XML, NULL);
    return json_object_size(r->body.tree) == 0
               ? ask_once(r, BUCKET_HEAD)
               : s3_refuse(r, S3_NOT_IMPLEMENTED,
                           "This feature is not supported: its configuration must be empty.");
}

const struct s3_op s3_op_make_bucket = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_DOCUMENT, .admit = s3_acl_take_header, .run = make_run};
const struct s3_op s3_op_head_bucket = {.kind = S3_KIND_BUCKET, .run = head_run};
const struct s3_op s3_op_drop_bucket = {.kind = S3_KIND_BUCKET, .run = drop_run};
const struct s3_op s3_op_bucket_setting = {.kind = S3_KIND_BUCKET, .run = bucket_setting_run};
const struct s3_op s3_op_put_nothing = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_DOCUMENT, .run = put_nothing_run};
