#include <strings.h>

#include "gw/s3/internal.h"

/*
 * Checks the optional headers and query parameters of an S3 request. One that restricts the
 * operation, or promises something about the object, is never silently ignored: we obey it, it asks
 * for what is true anyway, or we refuse the request.
 */

enum rule {
    OBEYED,   /* by the operations for which S3 has it */
    HARMLESS, /* asks for something that is the case anyway, or for more than there is to tell */
    ONLY,     /* refused unless it is one of `words` */
    NOT_IN_CHANGES, /* refused if the request may change something */
    NOT_OF_BUCKETS, /* the same, but objects obey it */
    OF_COPIES,      /* obeyed there, refused elsewhere */
    OF_PART_COPIES,
    OF_OWNER, /* the owner of the buckets compares it; below feature level 3 it must name who asks */
};

struct asked {
    const char *name; /* "...*": all that begin like this and are not above */
    enum rule rule;
    enum s3_error error;
    const char *words; /* one behind the other, each with a space behind it */
};

/* clang-format off */
static const struct asked headers[] = {
    {"x-amz-expected-bucket-owner", OF_OWNER, .error = S3_ACCESS_DENIED},
    {"x-amz-source-expected-bucket-owner", OF_OWNER, .error = S3_ACCESS_DENIED},

    /* Conditions. Parts obey none: their object appears when the upload is completed. */
    {"if-match", NOT_OF_BUCKETS, .error = S3_NOT_IMPLEMENTED},
    {"if-none-match", NOT_OF_BUCKETS, .error = S3_NOT_IMPLEMENTED},
    {"if-modified-since", NOT_IN_CHANGES, .error = S3_NOT_IMPLEMENTED},
    {"if-unmodified-since", NOT_IN_CHANGES, .error = S3_NOT_IMPLEMENTED},
    {"if-range", .rule = OBEYED},
    {"range", .rule = OBEYED},
    {"content-range", NOT_IN_CHANGES, .error = S3_NOT_IMPLEMENTED},
    {"x-amz-if-*", ONLY, S3_NOT_IMPLEMENTED, ""},
    {"x-amz-mp-object-size", .rule = OBEYED},
    {"x-amz-write-offset-bytes", ONLY, S3_NOT_IMPLEMENTED, ""},

    {"x-amz-copy-source", .rule = OBEYED},
    {"x-amz-copy-source-if-match", OF_COPIES, .error = S3_INVALID_ARGUMENT},
    {"x-amz-copy-source-if-none-match", OF_COPIES, .error = S3_INVALID_ARGUMENT},
    {"x-amz-copy-source-if-modified-since", OF_COPIES, .error = S3_INVALID_ARGUMENT},
    {"x-amz-copy-source-if-unmodified-since", OF_COPIES, .error = S3_INVALID_ARGUMENT},
    {"x-amz-copy-source-range", OF_PART_COPIES, .error = S3_INVALID_ARGUMENT},
    {"x-amz-copy-source-server-side-encryption-customer-*", OF_COPIES, .error = S3_INVALID_ARGUMENT},
    {"x-amz-copy-source-*", ONLY, S3_NOT_IMPLEMENTED, ""},
    {"x-amz-metadata-directive", ONLY, S3_INVALID_ARGUMENT, "COPY REPLACE "},
    {"x-amz-tagging-directive", ONLY, S3_INVALID_ARGUMENT, "COPY REPLACE "},

    /* What the data are. */
    {"content-length", .rule = OBEYED},
    {"content-md5", .rule = OBEYED},
    {"x-amz-checksum-algorithm", .rule = OBEYED},
    {"x-amz-checksum-type", .rule = OBEYED},
    {"x-amz-checksum-mode", .rule = OBEYED},
    {"x-amz-checksum-crc32", .rule = OBEYED},
    {"x-amz-checksum-crc32c", .rule = OBEYED},
    {"x-amz-checksum-crc64nvme", .rule = OBEYED},
    {"x-amz-checksum-sha1", .rule = OBEYED},
    {"x-amz-checksum-sha256", .rule = OBEYED},
    {"x-amz-checksum-*", ONLY, S3_INVALID_REQUEST, ""}, /* nobody here can compare them */
    {"x-amz-sdk-checksum-algorithm", .rule = OBEYED},

    {"x-amz-acl", .rule = OBEYED}, /* acl.c */
    {"x-amz-grant-read", .rule = OBEYED},
    {"x-amz-grant-write", .rule = OBEYED},
    {"x-amz-grant-read-acp", .rule = OBEYED},
    {"x-amz-grant-write-acp", .rule = OBEYED},
    {"x-amz-grant-full-control", .rule = OBEYED},
    {"x-amz-grant-*", ONLY, S3_NOT_IMPLEMENTED, ""},
    {"x-amz-object-ownership", ONLY, S3_INVALID_ARGUMENT,
     "BucketOwnerEnforced BucketOwnerPreferred ObjectWriter "},
    {"x-amz-request-payer", .rule = HARMLESS},
    {"x-amz-mfa", .rule = HARMLESS}, /* no bucket insists on it */

    /* attrs.c, encryption.c. An object must not seem to have what it cannot have here. */
    {"x-amz-bucket-object-lock-enabled", ONLY, S3_INVALID_ARGUMENT, "false False true True "},
    {"x-amz-bucket-object-lock-token", .rule = HARMLESS},
    {"x-amz-object-lock-mode", .rule = OBEYED},
    {"x-amz-object-lock-retain-until-date", .rule = OBEYED},
    {"x-amz-object-lock-legal-hold", .rule = OBEYED},
    {"x-amz-object-lock-*", ONLY, S3_NOT_IMPLEMENTED, ""},
    {"x-amz-bypass-governance-retention", .rule = OBEYED},
    {"x-amz-server-side-encryption", ONLY, S3_NOT_IMPLEMENTED, "AES256 "},
    {"x-amz-server-side-encryption-customer-*", .rule = OBEYED},
    {"x-amz-server-side-encryption-bucket-key-enabled", ONLY, S3_NOT_IMPLEMENTED, "false False "},
    {"x-amz-server-side-encryption*", ONLY, S3_NOT_IMPLEMENTED, ""},
    {"x-amz-storage-class", .rule = OBEYED},
    {"x-amz-tagging", .rule = OBEYED},
    {"x-amz-bucket-namespace", ONLY, S3_NOT_IMPLEMENTED, "global "},

    /* Kept with the object, as all of x-amz-meta-... is. */
    {"cache-control", .rule = OBEYED},
    {"content-disposition", .rule = OBEYED},
    {"content-encoding", .rule = OBEYED},
    {"content-language", .rule = OBEYED},
    {"content-type", .rule = OBEYED},
    {"expires", .rule = OBEYED},
    {"x-amz-website-redirect-location", .rule = OBEYED},

    {"x-amz-object-attributes", .rule = OBEYED},
    {"x-amz-optional-object-attributes", .rule = HARMLESS}, /* no object is being restored */
    {"x-amz-max-parts", .rule = OBEYED},
    {"x-amz-part-number-marker", .rule = OBEYED},
};
/* clang-format on */

static bool is_named(const char *name, struct slice given)
{
    size_t len = strlen(name);

    if (name[len - 1] == '*')
        return given.len >= len - 1 && strncasecmp(name, given.base, len - 1) == 0;
    return given.len == len && strncasecmp(name, given.base, len) == 0;
}

static bool is_one_of(struct slice value, const char *words)
{
    struct slice rest = s3_slice(words);

    while (rest.len > 0) {
        struct slice word = s3_slice_cut(&rest, ' ');
        if (word.len == value.len &&
            (value.len == 0 || memcmp(word.base, value.base, word.len) == 0))
            return true;
    }
    return false;
}

static bool may_change(const struct s3_request *r)
{
    return strcmp(r->method, "GET") != 0 && !r->is_head;
}

static bool is_granted(const struct s3_request *r, const struct asked *a, struct slice value)
{
    switch (a->rule) {
    case OBEYED:
    case HARMLESS:
        break;
    case ONLY:
        return is_one_of(value, a->words);
    case NOT_IN_CHANGES:
        return !may_change(r);
    case NOT_OF_BUCKETS:
        return !may_change(r) || r->target.key.len > 0;
    case OF_COPIES:
        return r->op == &s3_op_copy || r->op == &s3_op_copy_part;
    case OF_PART_COPIES:
        return r->op == &s3_op_copy_part;
    case OF_OWNER:
        return r->key.knows_versions ? value.len > 0 && value.len <= BUCKET_USER_MAX
                                     : s3_slice_is(value, r->key.user);
    }
    return true;
}

static enum s3_step check_header(struct s3_request *r, const struct s3_pair *header)
{
    for (size_t i = 0; i < COUNT_OF(headers); i++) {
        if (!is_named(headers[i].name, header->name))
            continue;
        if (is_granted(r, &headers[i], s3_slice_trim(header->value)))
            return S3_GO_ON;
        return s3_refuse(r, headers[i].error,
                         headers[i].error == S3_ACCESS_DENIED
                             ? "The bucket does not belong to the expected owner."
                             : headers[i].name);
    }
    return S3_GO_ON;
}

/* ---- Parameters ---- */

/* The longest value of each that is used as it is: nobody behind this needs to ask. Those that are
 * numbers, or one of some words, are too long when they are read. */
static const struct {
    const char *name;
    size_t max;
    enum s3_error error;
} param_limits[] = {
    {"prefix", BUCKET_KEY_MAX, S3_KEY_TOO_LONG},
    {"delimiter", BUCKET_KEY_MAX, S3_KEY_TOO_LONG},
    {"marker", BUCKET_KEY_MAX, S3_KEY_TOO_LONG},
    {"start-after", BUCKET_KEY_MAX, S3_KEY_TOO_LONG},
    {"key-marker", BUCKET_KEY_MAX, S3_KEY_TOO_LONG},
    {"continuation-token", (size_t)2 * BUCKET_KEY_MAX, S3_INVALID_ARGUMENT},
    {"upload-id-marker", BUCKET_KEY_MAX, S3_INVALID_ARGUMENT},
    {"version-id-marker", BUCKET_KEY_MAX, S3_INVALID_ARGUMENT},
    {"response-cache-control", BUCKET_HEADERS_MAX, S3_INVALID_ARGUMENT},
    {"response-content-disposition", BUCKET_HEADERS_MAX, S3_INVALID_ARGUMENT},
    {"response-content-encoding", BUCKET_HEADERS_MAX, S3_INVALID_ARGUMENT},
    {"response-content-language", BUCKET_HEADERS_MAX, S3_INVALID_ARGUMENT},
    {"response-content-type", BUCKET_HEADERS_MAX, S3_INVALID_ARGUMENT},
    {"response-expires", BUCKET_HEADERS_MAX, S3_INVALID_ARGUMENT},
    {"max-directory-buckets", 0, S3_NOT_IMPLEMENTED}, /* there are none of that kind */
};

static enum s3_step check_param(struct s3_request *r, const struct s3_pair *param)
{
    for (size_t i = 0; i < COUNT_OF(param_limits); i++) {
        if (param->value.len > param_limits[i].max &&
            s3_slice_is(param->name, param_limits[i].name))
            return s3_refuse(r, param_limits[i].error, NULL);
    }
    /* Whoever sends somebody a link could make another thing of what it leads to. */
    if (r->auth.is_anonymous && is_named("response-*", param->name))
        return s3_refuse(r, S3_INVALID_REQUEST,
                         "Only signed requests can override response headers.");
    /* A part that has lost its upload would take the place of the object. */
    if (s3_slice_is(param->name, "partNumber") && may_change(r) &&
        s3_param(&r->target.params, "uploadId").base == NULL)
        return s3_refuse(r, S3_INVALID_ARGUMENT, "A part number needs an upload id.");
    return S3_GO_ON;
}

/* ---- Both ---- */

/* Some clients send what the URL says as a header, too. */
static bool has_header(const struct s3_request *r, const struct s3_pair *param)
{
    for (uint32_t i = 0; i < r->headers.count; i++) {
        const struct s3_pair *h = &r->headers.at[i];
        struct slice value = s3_slice_trim(h->value), said = s3_slice_trim(param->value);
        if (h->name.len == param->name.len && value.len == said.len &&
            strncasecmp(h->name.base, param->name.base, h->name.len) == 0 &&
            memcmp(value.base, said.base, value.len) == 0)
            return true;
    }
    return false;
}

enum s3_step s3_asked_take_params(struct s3_request *r)
{
    static const char *const of_data[] = {"x-amz-checksum-crc*", "x-amz-checksum-sha*",
                                          "x-amz-sdk-checksum-algorithm"};
    const struct s3_pairs *params = &r->target.params;

    for (uint32_t i = 0; i < params->count; i++) {
        bool is_header = is_named("x-amz-*", params->at[i].name);
        for (size_t n = 0; n < COUNT_OF(of_data); n++)
            is_header = is_header && !is_named(of_data[n], params->at[i].name);
        if (is_header && !has_header(r, &params->at[i]) &&
            !s3_pairs_add(&r->headers, params->at[i].name, params->at[i].value))
            return s3_refuse(r, S3_INVALID_REQUEST, "The request has too many headers.");
    }
    return S3_GO_ON;
}

enum s3_step s3_asked_check(struct s3_request *r)
{
    for (uint32_t i = 0; i < r->target.params.count; i++) {
        if (check_param(r, &r->target.params.at[i]) == S3_REFUSED)
            return S3_REFUSED;
    }
    for (uint32_t i = 0; i < r->headers.count; i++) {
        if (check_header(r, &r->headers.at[i]) == S3_REFUSED)
            return S3_REFUSED;
    }
    return S3_GO_ON;
}
