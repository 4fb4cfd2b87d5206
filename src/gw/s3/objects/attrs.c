/*
 * The attributes of an S3 object other than its data and headers: version, storage class, tags,
 * retention and legal hold.
 */

#include <stdio.h>

#include "base/date.h"
#include "gw/s3/internal.h"
#include "gw/s3/protocol/tags.h"

#define LOCK_MODE  "x-amz-object-lock-mode"
#define LOCK_UNTIL "x-amz-object-lock-retain-until-date"
#define LOCK_HOLD  "x-amz-object-lock-legal-hold"

enum { NEW, ASKED };

/* Their numbers are stored. The archive classes are missing: clients would ask for a restore. */
static const char *const classes[] = {"STANDARD",   "REDUCED_REDUNDANCY",  "STANDARD_IA",
                                      "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"};
static const char *const holds[] = {"", "OFF", "ON"};
const char *const s3_retention_names[] = {"", "GOVERNANCE", "COMPLIANCE"};

static bool find_word(struct slice text, const char *const *words, size_t count, uint8_t *index)
{
    for (size_t i = 0; i < count; i++) {
        if (s3_slice_is(text, words[i])) {
            *index = (uint8_t)i;
            return true;
        }
    }
    return false;
}

bool s3_retention_parse(struct slice text, uint8_t *mode)
{
    return find_word(text, s3_retention_names, COUNT_OF(s3_retention_names), mode);
}

const char *s3_class_name(uint32_t storage_class)
{
    return classes[storage_class < COUNT_OF(classes) ? storage_class : 0];
}

bool s3_version_parse(struct slice text, uint64_t *version)
{
    *version = text.base == NULL ? 0 : BUCKET_NULL_VERSION;
    return text.base == NULL || s3_slice_is(text, "null") ||
           (s3_upload_id_parse(text, version) && *version != 0);
}

const char *s3_version_text(uint64_t version, char out[S3_ID_SIZE])
{
    s3_upload_id_put(version, out);
    return version == 0 || version == BUCKET_NULL_VERSION ? "null" : out;
}

/* Both or neither. Dates are shown from nanoseconds, which end in the year 2262. */
static bool read_retention(struct slice mode, struct slice until, struct bucket_attrs *attrs)
{
    if (mode.len == 0)
        return until.len == 0;
    return s3_retention_parse(mode, &attrs->retention) && date_parse(until, &attrs->until_ms) &&
           attrs->until_ms < INT64_MAX / (int64_t)NS_PER_MS;
}

/* ---- Headers ---- */

enum s3_step s3_attrs_take_headers(struct s3_request *r)
{
    const struct slice storage_class = s3_header(&r->headers, "x-amz-storage-class");
    struct bucket_attrs *attrs = &r->meta.request.attrs;
    struct pairs tags = {r->tags, 0, sizeof(r->tags)};

    if (storage_class.base != NULL &&
        !find_word(storage_class, classes, COUNT_OF(classes), &attrs->storage_class))
        return s3_refuse(r, S3_INVALID_STORAGE_CLASS, NULL);
    if (!read_retention(s3_header(&r->headers, LOCK_MODE), s3_header(&r->headers, LOCK_UNTIL),
                        attrs))
        return s3_refuse(
            r, S3_INVALID_ARGUMENT,
            "Retention needs a mode, GOVERNANCE or COMPLIANCE, and an ISO 8601 date before 2262.");
    if (!find_word(s3_header(&r->headers, LOCK_HOLD), holds, COUNT_OF(holds), &attrs->hold))
        return s3_refuse(r, S3_INVALID_ARGUMENT, "A legal hold is ON or OFF.");
    if (s3_tags_from_header(s3_header(&r->headers, "x-amz-tagging"), &tags) != S3_OK)
        return s3_refuse(r, S3_INVALID_TAG, NULL);
    attrs->tags = pairs_slice(&tags);
    return s3_acl_take_header(r) == S3_REFUSED ? S3_REFUSED : s3_encrypt_as_asked(r);
}

void s3_attrs_keep(struct s3_request *r)
{
    const struct bucket_reply *reply = &r->meta.reply;

    r->found = (struct s3_found){.version = reply->version,
                                 .is_marker = reply->is_marker,
                                 .storage_class = reply->attrs.storage_class,
                                 .retention = reply->attrs.retention,
                                 .hold = reply->attrs.hold,
                                 .until_ms = reply->attrs.until_ms,
                                 .tags_count = pairs_count(reply->attrs.tags),
                                 .expires_s = reply->expires_s};
    s3_slice_copy(reply->expiry_rule, r->found.expiry_rule, sizeof(r->found.expiry_rule));
}

void s3_answer_version(struct s3_request *r)
{
    const struct s3_found *f = &r->found;
    char id[S3_ID_SIZE], date[S3_DATE_HTTP_SIZE], rule[3 * BUCKET_RULE_MAX],
        text[sizeof(rule) + 64];

    if (f->version != 0 && (f->version != BUCKET_NULL_VERSION || r->route->action != ACTION_PUT))
        s3_answer_header(r, "x-amz-version-id", s3_version_text(f->version, id));
    if (f->is_marker)
        s3_answer_header(r, "x-amz-delete-marker", "true");
    if (f->expires_s == 0)
        return;
    s3_date_http(f->expires_s, date);
    const size_t len = s3_uri_encode(s3_slice(f->expiry_rule), false, rule, sizeof(rule));
    snprintf(text, sizeof(text), "expiry-date=\"%s\", rule-id=\"%.*s\"", date, (int)len, rule);
    s3_answer_header(r, "x-amz-expiration", text);
}

void s3_answer_attrs(struct s3_request *r)
{
    const struct s3_found *f = &r->found;
    char text[S3_DATE_ISO_SIZE];

    if (f->storage_class != 0)
        s3_answer_header(r, "x-amz-storage-class", s3_class_name(f->storage_class));
    if (f->hold != BUCKET_HOLD_UNSET)
        s3_answer_header(r, LOCK_HOLD, holds[f->hold]);
    if (f->retention != BUCKET_UNRETAINED) {
        s3_date_iso(f->until_ms * (int64_t)NS_PER_MS, text);
        s3_answer_header(r, LOCK_MODE, s3_retention_names[f->retention]);
        s3_answer_header(r, LOCK_UNTIL, text);
    }
    if (f->tags_count > 0) {
        snprintf(text, sizeof(text), "%u", f->tags_count);
        s3_answer_header(r, "x-amz-tagging-count", text);
    }
    if (r->get.tags.len > 0) {
        char tags[S3_TAGS_HEADER_SIZE];
        s3_tags_to_header(r->get.tags, tags);
        s3_answer_header(r, "x-amz-tagging", tags);
    }
    s3_answer_encryption(r, &r->get.cipher);
}

/* ---- ?tagging, ?retention, ?legal-hold ---- */

static enum s3_error read_document(struct s3_request *r)
{
    struct bucket_attrs *attrs = &r->meta.request.attrs;
    struct pairs tags = {r->tags, 0, sizeof(r->tags)};
    json_t *tree = r->body.tree;

    if (r->route->action == ACTION_PUT_RETENTION)
        return document_has_only(tree, "Mode RetainUntilDate") &&
                       read_retention(document_member(tree, "Mode"),
                                      document_member(tree, "RetainUntilDate"), attrs)
                   ? S3_OK
                   : S3_MALFORMED_XML;
    if (r->route->action == ACTION_PUT_HOLD)
        return find_word(document_member(tree, "Status"), holds, COUNT_OF(holds), &attrs->hold) &&
                       attrs->hold != BUCKET_HOLD_UNSET
                   ? S3_OK
                   : S3_MALFORMED_XML;
    const enum s3_error error =
        s3_tags_from_tree(json_object_get(tree, "TagSet"), S3_OBJECT_TAGS_MAX, &tags);
    attrs->tags = pairs_slice(&tags);
    return error;
}

static enum s3_step put_run(struct s3_request *r)
{
    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 200);
    const enum s3_error error = read_document(r);
    r->state = ASKED;
    return error != S3_OK ? s3_refuse(r, error, NULL) : s3_ask(r, BUCKET_AMEND);
}

static enum s3_step drop_run(struct s3_request *r)
{
    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 204);
    r->state = ASKED;
    return s3_ask(r, BUCKET_AMEND);
}

static enum s3_step get_run(struct s3_request *r)
{
    const struct bucket_attrs *attrs = &r->meta.reply.attrs;
    const enum bucket_action action = r->route->action;
    char date[S3_DATE_ISO_SIZE];
    struct s3_xml_out out;

    if (r->state == NEW) {
        r->state = ASKED;
        r->meta.request.count = 1;
        return s3_ask(r, BUCKET_GET);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    if (action == ACTION_GET_ACL)
        return s3_acl_answer(r);
    if (action != ACTION_GET_TAGS &&
        (action == ACTION_GET_HOLD ? attrs->hold : attrs->retention) == 0)
        return s3_refuse(r, S3_NO_RETENTION, NULL);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, r->route->root);
    if (action == ACTION_GET_TAGS) {
        s3_tags_put(&out, attrs->tags);
    } else if (action == ACTION_GET_HOLD) {
        s3_xml_put_str(&out, "Status", holds[attrs->hold]);
    } else {
        s3_date_iso(attrs->until_ms * (int64_t)NS_PER_MS, date);
        s3_xml_put_str(&out, "Mode", s3_retention_names[attrs->retention]);
        s3_xml_put_str(&out, "RetainUntilDate", date);
    }
    return s3_answer_xml(r, &out, r->route->root);
}

const struct s3_op s3_op_get_attr = {.kind = S3_KIND_GET, .run = get_run};
const struct s3_op s3_op_put_attr = {.kind = S3_KIND_PUT, .body = S3_BODY_DOCUMENT, .run = put_run};
const struct s3_op s3_op_drop_tags = {.kind = S3_KIND_DELETE, .run = drop_run};
