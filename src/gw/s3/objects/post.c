/*
 * PostObject: an S3 upload from an HTML form. Its signature is in its body, so the request passes
 * the usual authentication as anonymous, and is authenticated here before any byte of its file is
 * accepted. From then on, its form fields act as headers, and it runs like a PUT of unknown size.
 *
 *   FIELDS -> KEY -> CONTENT -> FILE
 */

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/pool.h"
#include "gw/s3/protocol/form.h"
#include "gw/s3/internal.h"
#include "gw/s3/protocol/tags.h"

struct post {
    enum { POST_FIELDS, POST_KEY, POST_CONTENT, POST_FILE } state;
    struct s3_form form;
    struct s3_form_limits limits;
};

static enum s3_step post_admit(struct s3_request *r)
{
    struct post *p = r->more = mem_zalloc(sizeof(*p));
    const enum s3_error error = s3_form_init(&p->form, s3_header(&r->headers, "content-type"));

    if (!r->auth.is_anonymous || r->auth.payload != S3_PAYLOAD_UNSIGNED)
        return s3_refuse(r, S3_METHOD_NOT_ALLOWED,
                         "A form is signed in its fields, not in headers.");
    r->body.form = &p->form;
    p->limits.size_max = UINT64_MAX;
    return error == S3_OK ? S3_GO_ON : s3_refuse(r, error, NULL);
}

/* ---- Before the file ---- */

/* Of the HTTP headers only those stay that describe the browser. No field can stand in for them. */
static enum s3_step fields_become_headers(struct s3_request *r, struct post *p)
{
    static const char of_browser[] = "host origin referer user-agent content-length";
    uint32_t kept = 0;

    for (uint32_t i = 0; i < r->headers.count; i++) {
        if (wildcard_matches_word(r->headers.at[i].name, of_browser))
            r->headers.at[kept++] = r->headers.at[i];
    }
    r->headers.count = kept;
    for (uint32_t i = 0; i < p->form.fields.count; i++) {
        const struct s3_pair *field = &p->form.fields.at[i];
        const struct slice name =
            wildcard_matches_word(field->name, "acl") ? s3_slice("x-amz-acl") : field->name;
        if (!wildcard_matches_word(name, of_browser) &&
            !s3_pairs_add(&r->headers, name, field->value))
            return s3_refuse(r, S3_POST_FIELDS_TOO_LONG, NULL);
    }
    const struct slice key = s3_header(&p->form.fields, "key");
    if (key.len > BUCKET_KEY_MAX)
        return s3_refuse(r, S3_KEY_TOO_LONG, NULL);
    r->meta.request.key = r->target.key = key;
    return r->target.key.len > 0 && s3_slice_is_text(r->target.key)
               ? S3_GO_ON
               : s3_refuse(r, S3_INVALID_ARGUMENT,
                           "The form needs a field named key, in UTF-8, before its file.");
}

static enum s3_step ask_key(struct s3_request *r, struct post *p)
{
    if (fields_become_headers(r, p) == S3_REFUSED)
        return S3_REFUSED;
    const enum s3_error error = s3_auth_read_form(&p->form.fields, &r->auth);
    if (error != S3_OK)
        return s3_refuse(r, error, r->auth.detail);
    memcpy(r->key.access, r->auth.access_key, sizeof(r->key.access));
    s3_ask_key(r);
    return S3_WAIT;
}

static enum s3_step authenticate(struct s3_request *r, struct post *p)
{
    if (r->meta.result != 0)
        return s3_refuse(
            r, r->meta.result == -ENOENT ? S3_INVALID_ACCESS_KEY_ID : S3_SERVICE_UNAVAILABLE, NULL);
    if (r->auth.is_anonymous)
        return r->server->config.is_private ? s3_refuse(r, S3_ACCESS_DENIED, NULL) : S3_GO_ON;
    const bool is_signed = s3_auth_form_is_signed(&p->form.fields, r->key.secret);
    memset(r->key.secret, 0, sizeof(r->key.secret));
    r->is_authenticated = is_signed;
    const enum s3_error error =
        is_signed ? s3_form_check_policy(&p->form.fields, r->target.bucket, time(NULL), &p->limits)
                  : S3_SIGNATURE_DOES_NOT_MATCH;
    return error == S3_OK ? s3_key_check_expiry(r) : s3_refuse(r, error, p->limits.why);
}

static enum s3_step take_tags(struct s3_request *r)
{
    const struct slice text = s3_header(&r->headers, "tagging");
    struct pairs tags = {r->tags, 0, sizeof(r->tags)};

    if (text.len == 0)
        return S3_GO_ON;
    r->body.tree = s3_xml_tree(text, "Tagging");
    const enum s3_error error =
        s3_tags_from_tree(json_object_get(r->body.tree, "TagSet"), S3_OBJECT_TAGS_MAX, &tags);
    r->meta.request.attrs.tags = pairs_slice(&tags);
    return error == S3_OK ? S3_GO_ON : s3_refuse(r, error, NULL);
}

static enum s3_step ask_content(struct s3_request *r, struct post *p)
{
    uint64_t body_len;

    if (authenticate(r, p) == S3_REFUSED || s3_asked_check(r) == S3_REFUSED ||
        s3_body_begin(r) == S3_REFUSED || s3_put_conditions(r) == S3_REFUSED ||
        s3_stored_from_headers(r) == S3_REFUSED || s3_attrs_take_headers(r) == S3_REFUSED ||
        take_tags(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_context_describe(r);
    r->put.is_open_ended = true;
    r->put.size = p->limits.size_max < BUCKET_CONTENT_MAX ? p->limits.size_max : BUCKET_CONTENT_MAX;
    if (!s3_slice_to_u64(s3_header(&r->headers, "content-length"), &body_len))
        return s3_put_begin(r, 0);
    return s3_put_begin(r, body_len < r->put.size ? body_len : r->put.size);
}

enum s3_step s3_post_prepare(struct s3_request *r, struct slice *in)
{
    struct post *p = r->more;

    if (r->is_asking)
        return S3_WAIT;
    if (p->state == POST_FIELDS) {
        const enum s3_error error = s3_form_read_fields(&p->form, in);
        if (error != S3_OK)
            return s3_refuse(r, error, NULL);
        if (in->len == 0)
            return S3_WAIT;
        p->state = POST_KEY;
        return ask_key(r, p);
    }
    if (p->state == POST_KEY) {
        p->state = POST_CONTENT;
        return ask_content(r, p);
    }
    if (p->state == POST_CONTENT) {
        p->state = POST_FILE;
        return s3_put_begun(r);
    }
    return S3_GO_ON;
}

/* ---- The answer ---- */

static enum s3_step answer(struct s3_request *r, const struct post *p)
{
    const struct slice status = s3_header(&p->form.fields, "success_action_status"),
                       host = s3_header(&r->headers, "host");
    const struct slice to = s3_header(&p->form.fields, "success_action_redirect"),
                       bucket = r->target.bucket;
    const bool redirects = wildcard_matches(s3_slice("http*://*"), to, true);
    char key[3 * BUCKET_KEY_MAX], etag[S3_ETAG_SIZE], url[S3_FORM_HEAD_MAX + 2 * sizeof(key)];
    const int key_len = (int)s3_uri_encode(r->target.key, redirects, key, sizeof(key));
    struct s3_xml_out out;

    s3_etag_put(&r->meta.request.object.etag, etag);
    if (redirects)
        snprintf(url, sizeof(url), "%.*s%cbucket=%.*s&key=%.*s&etag=%%22%.32s%%22", (int)to.len,
                 (const char *)to.base, memchr(to.base, '?', to.len) != NULL ? '&' : '?',
                 (int)bucket.len, (const char *)bucket.base, key_len, key, etag + 1);
    else
        snprintf(url, sizeof(url), "http%s://%.*s/%.*s%s%.*s",
                 r->server->config.is_https ? "s" : "", (int)host.len,
                 host.len > 0 ? (const char *)host.base : "",
                 r->target.is_virtual ? 0 : (int)bucket.len, (const char *)bucket.base,
                 r->target.is_virtual ? "" : "/", key_len, key);
    if (!redirects && s3_slice_is(status, "201")) {
        s3_xml_out_init_plain(&out, S3_XML_BODY_MAX, "PostResponse");
        s3_xml_put_str(&out, "Location", url);
        s3_xml_put(&out, "Bucket", bucket);
        s3_xml_put(&out, "Key", r->target.key);
        s3_xml_put_str(&out, "ETag", etag);
        if (s3_answer_xml(r, &out, "PostResponse") == S3_REFUSED)
            return S3_REFUSED;
        r->status = 201;
    } else {
        s3_answer_empty(r, redirects ? 303 : s3_slice_is(status, "200") ? 200 : 204);
    }
    s3_answer_header(r, "Location", url);
    s3_answer_header(r, "ETag", etag);
    return S3_GO_ON;
}

static enum s3_step post_run(struct s3_request *r)
{
    const struct post *p = r->more;

    if (r->put.size < p->limits.size_min)
        return s3_refuse(r, S3_ENTITY_TOO_SMALL,
                         "The file is smaller than the form's policy allows.");
    const enum s3_step step = s3_put_commit(r, BUCKET_PUT);
    return step == S3_GO_ON ? answer(r, p) : step;
}

static void post_end(struct s3_request *r)
{
    free(r->more);
}

const struct s3_op s3_op_post = {.kind = S3_KIND_PUT,
                                 .body = S3_BODY_DATA,
                                 .admit = post_admit,
                                 .run = post_run,
                                 .end = post_end};
