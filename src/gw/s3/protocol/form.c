#include "gw/s3/protocol/form.h"

#include <gnutls/gnutls.h>
#include <strings.h>

#include "base/check.h"
#include "base/date.h"
#include "volume/bucket/document.h"

static bool is_named(struct slice name, const char *pattern)
{
    return wildcard_matches(text_slice(pattern), name, true);
}

static struct slice take(struct slice *s, size_t len)
{
    const struct slice first = {s->base, len};

    *s = (struct slice){(const char *)s->base + len, s->len - len};
    return first;
}

/* Of a header such as: form-data; name="file"; filename="a;b.txt" */
static struct slice parameter(struct slice header, const char *wanted)
{
    const char *p = header.base;
    bool is_quoted = false;

    for (size_t from = 0, at = 0; header.len > 0 && at <= header.len; at++) {
        if (at < header.len && (is_quoted || p[at] != ';')) {
            is_quoted ^= p[at] == '"';
            continue;
        }
        struct slice value = s3_slice_trim((struct slice){p + from, at - from});
        if (is_named(s3_slice_cut(&value, '='), wanted))
            return s3_slice_unquote(value);
        from = at + 1;
    }
    return (struct slice){0};
}

/* Some browsers send a file's whole path. */
static struct slice base_name(struct slice path)
{
    const char *p = path.base;

    for (size_t at = path.len; at > 0; at--) {
        if (p[at - 1] == '/' || p[at - 1] == '\\')
            return (struct slice){p + at, path.len - at};
    }
    return path;
}

enum s3_error s3_form_init(struct s3_form *f, struct slice content_type)
{
    static const char start[] = {'\r', '\n', '-', '-'};
    const struct slice boundary = parameter(content_type, "boundary");

    if (!is_named(content_type, "multipart/form-data*") || boundary.len == 0 ||
        boundary.len > S3_FORM_BOUNDARY_MAX || memchr(boundary.base, '\r', boundary.len) != NULL)
        return S3_MALFORMED_POST;
    /* The first delimiter has no line before it. */
    *f = (struct s3_form){.head = "\r\n", .len = 2, .delimiter_len = sizeof(start) + boundary.len};
    memcpy(f->delimiter, start, sizeof(start));
    memcpy(f->delimiter + sizeof(start), boundary.base, boundary.len);
    return S3_OK;
}

/* ---- Fields ---- */

/* Before the policy is checked, since that is about the values that take effect. */
static enum s3_error insert_filename(struct s3_form *f)
{
    const struct slice variable = text_slice("${filename}");
    size_t len = 0;

    for (uint32_t i = 0; i < f->fields.count; i++) {
        const size_t start = len;
        for (struct slice rest = f->fields.at[i].value; rest.len > 0;) {
            const bool is_variable = slice_starts_with(rest, variable);
            const struct slice taken = take(&rest, is_variable ? variable.len : 1),
                               piece = is_variable ? f->filename : taken;
            if (piece.len > sizeof(f->values) - len)
                return S3_POST_FIELDS_TOO_LONG;
            if (piece.len > 0)
                memcpy(f->values + len, piece.base, piece.len);
            len += piece.len;
        }
        f->fields.at[i].value = (struct slice){f->values + start, len - start};
    }
    return S3_OK;
}

static enum s3_error end_headers(struct s3_form *f, struct slice lines)
{
    f->name = (struct slice){0};
    while (lines.len > 0) {
        const struct slice line = s3_slice_cut(&lines, '\r');
        if (is_named(line, "\ncontent-disposition:*")) {
            f->name = parameter(line, "name");
            f->filename = base_name(parameter(line, "filename"));
        }
    }
    f->state = is_named(f->name, "file") ? S3_FORM_FILE : S3_FORM_VALUE;
    if (f->state == S3_FORM_FILE)
        return insert_filename(f);
    return f->name.len > 0 ? S3_OK : S3_MALFORMED_POST;
}

/* A field that came twice could meet the policy with one value and act with the other. */
static enum s3_error end_value(struct s3_form *f, struct slice value)
{
    static const char token[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    char name[256];

    f->state = S3_FORM_HEADERS;
    if (f->name.len == 0) /* the preamble */
        return S3_OK;
    return s3_slice_copy(f->name, name, sizeof(name)) && strspn(name, token) == f->name.len &&
                   s3_header_count(&f->fields, name) == 0 &&
                   s3_pairs_add(&f->fields, f->name, value)
               ? S3_OK
               : S3_MALFORMED_POST;
}

enum s3_error s3_form_read_fields(struct s3_form *f, struct slice *in)
{
    enum s3_error error = S3_OK;

    while (in->len > 0 && f->state < S3_FORM_FILE && error == S3_OK) {
        const struct slice end = f->state == S3_FORM_VALUE
                                     ? (struct slice){f->delimiter, f->delimiter_len}
                                     : text_slice("\r\n\r\n");
        if (f->len == sizeof(f->head))
            return S3_POST_FIELDS_TOO_LONG;
        f->head[f->len++] = *(const char *)take(in, 1).base;
        if (f->len - f->start < end.len ||
            memcmp(f->head + f->len - end.len, end.base, end.len) != 0)
            continue;
        const struct slice text = {f->head + f->start, f->len - f->start - end.len};
        f->start = f->len;
        error = f->state == S3_FORM_VALUE ? end_value(f, text) : end_headers(f, text);
    }
    return error;
}

/* ---- The file ---- */

/* Only the delimiter's first byte is a CR, so no match begins inside one that has failed. */
struct slice s3_form_read_file(struct s3_form *f, struct slice *in)
{
    if (f->held.len > 0)
        return take(&f->held, f->held.len < in->len ? f->held.len : in->len);
    if (f->state == S3_FORM_END)
        return (struct slice){take(in, in->len).base, 0};
    if (f->matched == 0 && in->len > 0 && *(const char *)in->base != '\r') {
        const char *next = memchr(in->base, '\r', in->len);
        return take(in, next != NULL ? (size_t)(next - (const char *)in->base) : in->len);
    }
    while (in->len > 0 && f->matched < f->delimiter_len &&
           *(const char *)in->base == f->delimiter[f->matched])
        f->matched += take(in, 1).len;
    if (f->matched == f->delimiter_len) {
        f->state = S3_FORM_END;
    } else if (in->len > 0) {
        f->held = (struct slice){f->delimiter, f->matched};
        f->matched = 0;
    }
    return (struct slice){0};
}

/* ---- The policy ---- */

struct verdict {
    const struct s3_pairs *fields;
    struct slice bucket;
    bool is_met, names_bucket, is_covered[S3_PAIRS_MAX];
    struct s3_form_limits *limits;
};

static bool compare(struct verdict *v, const char *name, const json_t *wanted, bool is_prefix)
{
    struct slice value = {0};

    for (uint32_t i = 0; i < v->fields->count; i++) {
        const struct s3_pair *field = &v->fields->at[i];
        if (field->name.len == strlen(name) &&
            strncasecmp(field->name.base, name, field->name.len) == 0) {
            value = field->value;
            v->is_covered[i] = true;
        }
    }
    if (strcasecmp(name, "bucket") == 0) {
        value = v->bucket;
        v->names_bucket = true;
    }
    /* Browsers go by the last of several types, so each must fit. */
    const bool is_list = is_prefix && strcasecmp(name, "content-type") == 0;
    do {
        const struct slice one = is_list ? s3_slice_trim(s3_slice_cut(&value, ',')) : value;
        v->is_met &= (is_prefix ? slice_starts_with : slice_equals)(one, document_text(wanted));
    } while (is_list && value.base != NULL);
    return json_is_string(wanted);
}

static bool read_size(const json_t *value, uint64_t *size)
{
    *size = (uint64_t)json_integer_value(value);
    return json_is_integer(value) ? json_integer_value(value) >= 0
                                  : s3_slice_to_u64(document_text(value), size);
}

/* False: it is malformed. */
static bool apply_condition(struct verdict *v, json_t *condition)
{
    const struct slice how = document_text(json_array_get(condition, 0));
    const json_t *first = json_array_get(condition, 1), *second = json_array_get(condition, 2);
    uint64_t min, max;

    if (json_object_size(condition) == 1) {
        void *only = json_object_iter(condition);
        return compare(v, json_object_iter_key(only), json_object_iter_value(only), false);
    }
    if (json_array_size(condition) != 3)
        return false;
    if (is_named(how, "eq") || is_named(how, "starts-with"))
        return is_named(document_text(first), "$*") &&
               compare(v, json_string_value(first) + 1, second, !is_named(how, "eq"));
    if (!is_named(how, "content-length-range") || !read_size(first, &min) ||
        !read_size(second, &max))
        return false;
    v->limits->size_min = min > v->limits->size_min ? min : v->limits->size_min;
    v->limits->size_max = max < v->limits->size_max ? max : v->limits->size_max;
    return true;
}

static bool covers_all(const struct verdict *v)
{
    static const char *const exempt[] = {"policy",         "signature",  "x-amz-signature",
                                         "AWSAccessKeyId", "x-ignore-*", "x-amz-checksum-*"};

    for (uint32_t i = 0; i < v->fields->count; i++) {
        bool is_covered = v->is_covered[i];
        for (size_t k = 0; k < COUNT_OF(exempt); k++)
            is_covered = is_covered || is_named(v->fields->at[i].name, exempt[k]);
        if (!is_covered)
            return false;
    }
    return v->names_bucket;
}

static enum s3_error judge(struct verdict *v, json_t *policy, int64_t now_s)
{
    json_t *conditions = json_object_get(policy, "conditions");
    int64_t expires_ms;

    if (!document_has_only(policy, "expiration conditions") || json_array_size(conditions) == 0 ||
        !date_parse(document_member(policy, "expiration"), &expires_ms))
        return S3_INVALID_POLICY_DOCUMENT;
    for (size_t i = 0; i < json_array_size(conditions); i++) {
        if (!apply_condition(v, json_array_get(conditions, i)))
            return S3_INVALID_POLICY_DOCUMENT;
    }
    if (expires_ms / 1000 < now_s)
        v->limits->why = "The form's policy has expired.";
    else if (!v->is_met)
        v->limits->why = "A field does not meet the form's policy.";
    else if (!covers_all(v))
        v->limits->why =
            "The form's policy must have a condition for the bucket and for each field.";
    return v->limits->why == NULL ? S3_OK : S3_ACCESS_DENIED;
}

enum s3_error s3_form_check_policy(const struct s3_pairs *fields, struct slice bucket,
                                   int64_t now_s, struct s3_form_limits *out)
{
    const struct slice text = s3_header(fields, "policy");
    const gnutls_datum_t encoded = {(unsigned char *)(uintptr_t)text.base,
                                    (unsigned)text.len}; /* NOLINT(performance-no-int-to-ptr) */
    struct verdict v = {.fields = fields, .bucket = bucket, .is_met = true, .limits = out};
    gnutls_datum_t decoded;

    *out = (struct s3_form_limits){.size_max = UINT64_MAX};
    if (text.len == 0 || gnutls_base64_decode2(&encoded, &decoded) != 0)
        return S3_INVALID_POLICY_DOCUMENT;
    json_t *policy = document_parse((struct slice){decoded.data, decoded.size});
    const enum s3_error error = judge(&v, policy, now_s);
    json_decref(policy);
    gnutls_free(decoded.data);
    return error;
}
