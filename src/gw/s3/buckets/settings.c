/*
 * The S3 operations on a bucket's versioning, object lock, policy, lifecycle, encryption and tags.
 * They convert between S3's documents and the form that the bucket's volume stores.
 */

#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "gw/s3/internal.h"
#include "gw/s3/protocol/tags.h"
#include "volume/bucket/lifecycle.h"
#include "volume/bucket/policy.h"

enum { NEW, ASKED };

void s3_setting_add(struct s3_request *r, enum bucket_setting kind, struct slice value)
{
    if (r->settings.bytes == NULL)
        r->settings = (struct pairs){mem_zalloc(BUCKET_SETTINGS_MAX), 0, BUCKET_SETTINGS_MAX};
    check(bucket_settings_add(&r->settings, kind, value));
    r->meta.request.settings = pairs_slice(&r->settings);
    if (r->settings.len > BUCKET_SETTINGS_SHORT && r->long_room == NULL)
        r->long_room = mem_zalloc(S3_REPLY_SIZE);
}

enum s3_step s3_settings_ask(struct s3_request *r)
{
    return s3_ask(r, BUCKET_CONFIGURATION);
}

struct slice s3_setting(const struct s3_request *r, enum bucket_setting kind)
{
    return bucket_settings_find(r->meta.reply.entries, kind);
}

/* ---- Reading documents ---- */

static enum s3_step store(struct s3_request *r, struct slice value)
{
    s3_setting_add(r, r->route->setting, value);
    return S3_GO_ON;
}

static enum s3_step read_versioning(struct s3_request *r, json_t *tree)
{
    if (document_says(tree, "MfaDelete", "Enabled"))
        return s3_refuse(r, S3_NOT_IMPLEMENTED, "MFA delete is not supported.");
    if (!document_has_only(tree, "Status MfaDelete") ||
        (!document_says(tree, "Status", "Enabled") && !document_says(tree, "Status", "Suspended")))
        return s3_refuse(r, S3_MALFORMED_XML, "Status must be Enabled or Suspended.");
    return store(r, document_member(tree, "Status"));
}

static json_t *only_rule(json_t *tree)
{
    json_t *rules = json_object_get(tree, "Rules");

    return json_array_size(rules) == 1 ? json_array_get(rules, 0) : NULL;
}

static enum s3_step read_lock(struct s3_request *r, json_t *tree)
{
    json_t *retention = json_object_get(only_rule(tree), "DefaultRetention");
    json_t *days = json_object_get(retention, "Days"), *years = json_object_get(retention, "Years");
    const json_int_t count = json_integer_value(days != NULL ? days : years);
    struct bucket_lock lock = {.years = (uint8_t)json_integer_value(years),
                               .days = (uint16_t)json_integer_value(days)};
    const bool has_default = json_object_get(tree, "Rules") != NULL;
    uint8_t bytes[BUCKET_LOCK_SIZE];

    if (!document_has_only(tree, "ObjectLockEnabled Rules") ||
        !document_says(tree, "ObjectLockEnabled", "Enabled") ||
        !s3_retention_parse(document_member(retention, "Mode"), &lock.mode) ||
        (has_default && (lock.mode == BUCKET_UNRETAINED || (days == NULL) == (years == NULL))))
        return s3_refuse(r, S3_MALFORMED_XML, NULL);
    if (has_default &&
        (count < 1 || count > (days != NULL ? BUCKET_LOCK_DAYS_MAX : BUCKET_LOCK_YEARS_MAX)))
        return s3_refuse(r, S3_INVALID_RETENTION_PERIOD, NULL);
    return store(r, bucket_lock_put(lock, bytes));
}

static enum s3_step read_policy(struct s3_request *r, json_t *tree)
{
    const struct slice text = {r->body.document, r->body.len};
    const char *why;
    json_t *policy = policy_parse(text, &why);
    const bool is_public = policy_is_public(policy);

    (void)tree; /* it is not XML */
    if (why == NULL)
        why = policy_fault_in(policy, r->target.bucket);
    json_decref(policy);
    if (why != NULL)
        return s3_refuse(r, S3_MALFORMED_POLICY, why);
    if (is_public && r->server->config.is_private)
        return s3_refuse(r, S3_ACCESS_DENIED, "Nothing can be made public on this server.");
    return store(r, text);
}

static enum s3_step read_lifecycle(struct s3_request *r, json_t *tree)
{
    json_t *rules = json_object_get(tree, "Rules");
    uint8_t bytes[BUCKET_PACKED_MAX];

    for (size_t i = 0; i < json_array_size(rules); i++) {
        if (document_member(json_array_get(rules, i), "ID").len == 0)
            json_object_set_new(json_array_get(rules, i), "ID", json_sprintf("%s-%zu", r->id, i));
    }
    const struct slice packed = document_pack(tree, bytes, sizeof(bytes));
    const char *why = lifecycle_fault(packed);
    if (why == NULL)
        return store(r, packed);
    return s3_refuse(r,
                     why == lifecycle_malformed        ? S3_MALFORMED_XML
                     : why == lifecycle_no_transitions ? S3_NOT_IMPLEMENTED
                                                       : S3_INVALID_ARGUMENT,
                     why);
}

static bool read_encryption_options(json_t *rule, uint8_t *options)
{
    json_t *blocked = json_object_get(rule, "BlockedEncryptionTypes"), *type;

    *options = json_is_true(json_object_get(rule, "BucketKeyEnabled")) ? BUCKET_KEY_ENABLED : 0;
    for (size_t i = 0;
         (type = document_item(json_object_get(blocked, "EncryptionTypes"), i)) != NULL; i++) {
        if (s3_slice_is(document_text(type), "SSE-C"))
            *options |= BUCKET_BLOCKS_SSE_C;
        else if (s3_slice_is(document_text(type), "NONE"))
            *options |= BUCKET_BLOCKS_NONE;
        else
            return false;
    }
    return blocked == NULL || document_has_only(blocked, "EncryptionTypes");
}

/* A rule that only blocks has AWS's default, which is AES256. */
static enum s3_step read_encryption(struct s3_request *r, json_t *tree)
{
    json_t *rule = only_rule(tree),
           *how = json_object_get(rule, "ApplyServerSideEncryptionByDefault");
    const bool only_blocks = how == NULL && json_object_get(rule, "BlockedEncryptionTypes") != NULL;
    const size_t len = strlen(BUCKET_ALGORITHM);
    uint8_t value[] = BUCKET_ALGORITHM, options;

    if ((!only_blocks && document_member(how, "SSEAlgorithm").len == 0) ||
        !read_encryption_options(rule, &options))
        return s3_refuse(r, S3_MALFORMED_XML, NULL);
    if ((!only_blocks && !document_says(how, "SSEAlgorithm", BUCKET_ALGORITHM)) ||
        document_member(how, "KMSMasterKeyID").len > 0)
        return s3_refuse(r, S3_NOT_IMPLEMENTED, "The only default encryption is AES256 (SSE-S3).");
    if (!document_has_only(
            rule, "ApplyServerSideEncryptionByDefault BucketKeyEnabled BlockedEncryptionTypes"))
        return s3_refuse(r, S3_NOT_IMPLEMENTED, "The rule has an unsupported element.");
    value[len] = options;
    return store(r, (struct slice){value, len + (options != 0)});
}

enum s3_step s3_setting_add_tags(struct s3_request *r, json_t *set)
{
    struct pairs tags = {r->tags, 0, sizeof(r->tags)};
    const enum s3_error error = s3_tags_from_tree(set, S3_BUCKET_TAGS_MAX, &tags);

    s3_setting_add(r, BUCKET_TAGS, pairs_slice(&tags));
    return error == S3_OK ? S3_GO_ON : s3_refuse(r, error, NULL);
}

static enum s3_step read_tags(struct s3_request *r, json_t *tree)
{
    return s3_setting_add_tags(r, json_object_get(tree, "TagSet"));
}

/* ---- Showing them ---- */

static void show_tree(struct s3_xml_out *out, json_t *tree)
{
    s3_xml_put_tree(out, tree);
    json_decref(tree);
}

static void show_versioning(struct s3_xml_out *out, struct slice value)
{
    s3_xml_put(out, "Status", value);
}

static void show_lock(struct s3_xml_out *out, struct slice value)
{
    const struct bucket_lock lock = bucket_lock_get(value);

    s3_xml_put_str(out, "ObjectLockEnabled", "Enabled");
    if (lock.mode != BUCKET_UNRETAINED)
        show_tree(out, json_pack("{s:{s:{s:s, s:i}}}", "Rule", "DefaultRetention", "Mode",
                                 s3_retention_names[lock.mode], lock.years > 0 ? "Years" : "Days",
                                 lock.years + lock.days));
}

static void show_lifecycle(struct s3_xml_out *out, struct slice value)
{
    show_tree(out, document_unpack(value));
}

static void show_encryption(struct s3_xml_out *out, struct slice value)
{
    const uint8_t options = bucket_encryption_options(value);
    json_t *blocked = NULL;

    if (options & (BUCKET_BLOCKS_SSE_C | BUCKET_BLOCKS_NONE))
        blocked =
            json_pack("{s:s}", "EncryptionType", options & BUCKET_BLOCKS_SSE_C ? "SSE-C" : "NONE");
    show_tree(out,
              json_pack("{s:{s:{s:s}, s:b, s:o*}}", "Rule", "ApplyServerSideEncryptionByDefault",
                        "SSEAlgorithm", BUCKET_ALGORITHM, "BucketKeyEnabled",
                        options & BUCKET_KEY_ENABLED, "BlockedEncryptionTypes", blocked));
}

static void show_location(struct s3_xml_out *out, struct slice value)
{
    s3_xml_put_text(out, value);
}

/* ---- Operations ---- */

static const struct {
    enum s3_step (*read)(struct s3_request *r, json_t *tree);
    void (*show)(struct s3_xml_out *out, struct slice value); /* NULL: it is JSON */
    enum s3_error if_unset;
} kinds[BUCKET_SETTING_COUNT] = {
    [BUCKET_VERSIONING] = {read_versioning, show_versioning, S3_OK},
    [BUCKET_LOCK] = {read_lock, show_lock, S3_NO_OBJECT_LOCK},
    [BUCKET_POLICY] = {read_policy, NULL, S3_NO_BUCKET_POLICY},
    [BUCKET_LIFECYCLE] = {read_lifecycle, show_lifecycle, S3_NO_LIFECYCLE},
    [BUCKET_ENCRYPTION] = {read_encryption, show_encryption, S3_NO_ENCRYPTION},
    [BUCKET_TAGS] = {read_tags, s3_tags_put, S3_NO_TAGS},
    [BUCKET_LOCATION] = {NULL, show_location, S3_OK},
};

static enum s3_step put_run(struct s3_request *r)
{
    const enum bucket_setting kind = r->route->setting;

    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED
                   ? S3_REFUSED
                   : s3_answer_empty(r, kind == BUCKET_POLICY || kind == BUCKET_TAGS ? 204 : 200);
    r->state = ASKED;
    return kinds[kind].read(r, r->body.tree) == S3_REFUSED ? S3_REFUSED
                                                           : s3_ask(r, BUCKET_CONFIGURE);
}

static enum s3_step drop_run(struct s3_request *r)
{
    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 204);
    r->state = ASKED;
    store(r, (struct slice){0});
    return s3_ask(r, BUCKET_CONFIGURE);
}

static enum s3_step get_run(struct s3_request *r)
{
    const enum bucket_setting kind = r->route->setting;
    struct s3_xml_out out;

    if (r->state == NEW) {
        r->state = ASKED;
        return s3_settings_ask(r);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    const struct slice value = s3_setting(r, kind);
    if (value.len == 0 && kinds[kind].if_unset != S3_OK)
        return s3_refuse(r, kinds[kind].if_unset, NULL);
    if (kinds[kind].show == NULL) {
        void *copy = memcpy(mem_zalloc(value.len), value.base, value.len);
        s3_answer_data(r, 200,
                       MHD_create_response_from_buffer(value.len, copy, MHD_RESPMEM_MUST_FREE));
        s3_answer_header(r, "Content-Type", "application/json");
        return S3_GO_ON;
    }
    s3_xml_out_init(&out, S3_XML_BODY_MAX, r->route->root);
    if (value.len > 0)
        kinds[kind].show(&out, value);
    if (s3_answer_xml(r, &out, r->route->root) == S3_REFUSED)
        return S3_REFUSED;
    if (kind == BUCKET_LIFECYCLE) /* Terraform's provider waits until it reads this back */
        s3_answer_header(r, "x-amz-transition-default-minimum-object-size",
                         "all_storage_classes_128K");
    return S3_GO_ON;
}

const struct s3_op s3_op_get_setting = {.kind = S3_KIND_BUCKET, .run = get_run};
const struct s3_op s3_op_put_setting = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_DOCUMENT, .run = put_run};
const struct s3_op s3_op_drop_setting = {.kind = S3_KIND_BUCKET, .run = drop_run};
