#include <strings.h>

#include "gw/s3/internal.h"

/*
 * Checks the optional headers and query parameters of an S3 request. One that restricts the
 * operation, or promises something about the object, is never silently ignored: we obey it, it asks
 * for what is true anyway, or we refuse the request.
 *
 * A header is judged only on the operations that it is for. Clients send others along, and there they
 * mean nothing, or something else: mc sends x-amz-tagging-directive with a GET (get.c).
 */

/* Sets of operations. */
enum {
    READS = 1 << 0,
    CHANGES = 1 << 1,
    BUCKET_CHANGES = 1 << 2,
    WITH_BODY = 1 << 3,
    PUT = 1 << 4, /* also by a form */
    COPY = 1 << 5,
    UPLOAD = 1 << 6,
    PUT_PART = 1 << 7,
    COPY_PART = 1 << 8,
    MAKE_BUCKET = 1 << 9,
    PUT_ACL = 1 << 10,

    ALL = READS | CHANGES,
    NEW_OBJECTS = PUT | COPY | UPLOAD,
    COPIES = COPY | COPY_PART,
    PUTS = PUT | PUT_PART,
};

struct asked {
    const char *name;    /* "...*": all that begin like this and are not above */
    unsigned judged_on;  /* these operations refuse it, */
    enum s3_error error; /* … with this error */
    const char *why;     /* … and this sentence, */
    const char *words;   /* … unless it is one of these, each with a space behind it */
};

#define OBEYED .judged_on = 0 /* by the operations for which S3 has it */
#define HARMLESS \
    .judged_on = 0 /* asks for what is the case anyway, or for more than there is to tell */

static const char other_owner[] = "The bucket does not belong to the expected owner.";
static const char no_etags[] = "Only objects can be changed on the condition of an ETag.";
static const char no_dates[] = "A change cannot have a date as its condition. Use If-Match.";
static const char no_appends[] = "An object can only be written as a whole.";
static const char no_source[] = "The request describes a copy, but has no x-amz-copy-source.";
static const char no_kms[] =
    "SSE-KMS is not supported. Use AES256 (SSE-S3), or a key of your own (SSE-C).";

/* clang-format off */
static const struct asked headers[] = {
    {"x-amz-expected-bucket-owner", ALL, S3_ACCESS_DENIED, .why = other_owner},
    {"x-amz-source-expected-bucket-owner", COPIES, S3_ACCESS_DENIED, .why = other_owner},

    /* Conditions are for every change. Parts obey none: their object appears when the upload is completed. */
    {"if-match", BUCKET_CHANGES, S3_NOT_IMPLEMENTED, .why = no_etags},
    {"if-none-match", BUCKET_CHANGES, S3_NOT_IMPLEMENTED, .why = no_etags},
    {"if-modified-since", CHANGES, S3_NOT_IMPLEMENTED, .why = no_dates},
    {"if-unmodified-since", CHANGES, S3_NOT_IMPLEMENTED, .why = no_dates},
    {"if-range", OBEYED},
    {"range", OBEYED},
    {"content-range", PUTS | COPIES, S3_NOT_IMPLEMENTED, .why = no_appends},
    {"x-amz-if-*", CHANGES, S3_NOT_IMPLEMENTED,
     .why = "The conditions x-amz-if-... are not supported. Use If-Match."},
    {"x-amz-mp-object-size", OBEYED},
    {"x-amz-write-offset-bytes", PUTS | COPIES, S3_NOT_IMPLEMENTED, .why = no_appends},

    /* A copy that has lost its source would store an empty object. */
    {"x-amz-copy-source", OBEYED},
    {"x-amz-copy-source-if-match", PUTS, S3_INVALID_ARGUMENT, .why = no_source},
    {"x-amz-copy-source-if-none-match", PUTS, S3_INVALID_ARGUMENT, .why = no_source},
    {"x-amz-copy-source-if-modified-since", PUTS, S3_INVALID_ARGUMENT, .why = no_source},
    {"x-amz-copy-source-if-unmodified-since", PUTS, S3_INVALID_ARGUMENT, .why = no_source},
    {"x-amz-copy-source-range", PUTS | COPY, S3_INVALID_ARGUMENT,
     .why = "x-amz-copy-source-range is only for UploadPartCopy."},
    {"x-amz-copy-source-server-side-encryption-customer-*", PUTS, S3_INVALID_ARGUMENT, .why = no_source},
    {"x-amz-copy-source-*", PUTS | COPIES, S3_NOT_IMPLEMENTED,
     .why = "A header x-amz-copy-source-... is not supported."},
    {"x-amz-metadata-directive", COPY, S3_INVALID_ARGUMENT,
     "x-amz-metadata-directive must be COPY or REPLACE.", "COPY REPLACE "},
    {"x-amz-tagging-directive", COPY, S3_INVALID_ARGUMENT,
     "x-amz-tagging-directive must be COPY or REPLACE.", "COPY REPLACE "},

    /* What the data are. */
    {"content-length", OBEYED},
    {"content-md5", OBEYED},
    {"x-amz-checksum-algorithm", OBEYED},
    {"x-amz-checksum-type", OBEYED},
    {"x-amz-checksum-mode", OBEYED},
    {"x-amz-checksum-crc32", OBEYED},
    {"x-amz-checksum-crc32c", OBEYED},
    {"x-amz-checksum-crc64nvme", OBEYED},
    {"x-amz-checksum-md5", OBEYED},
    {"x-amz-checksum-sha1", OBEYED},
    {"x-amz-checksum-sha256", OBEYED},
    {"x-amz-checksum-sha512", OBEYED},
    {"x-amz-checksum-*", WITH_BODY, .error = S3_UNKNOWN_CHECKSUM},
    {"x-amz-sdk-checksum-algorithm", OBEYED},

    {"x-amz-acl", OBEYED}, /* acl.c */
    {"x-amz-grant-read", OBEYED},
    {"x-amz-grant-write", OBEYED},
    {"x-amz-grant-read-acp", OBEYED},
    {"x-amz-grant-write-acp", OBEYED},
    {"x-amz-grant-full-control", OBEYED},
    {"x-amz-grant-*", NEW_OBJECTS | MAKE_BUCKET | PUT_ACL, S3_NOT_IMPLEMENTED,
     .why = "The grants are read, write, read-acp, write-acp and full-control."},
    {"x-amz-object-ownership", MAKE_BUCKET, S3_INVALID_ARGUMENT,
     "x-amz-object-ownership must be BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter.",
     "BucketOwnerEnforced BucketOwnerPreferred ObjectWriter "},
    {"x-amz-request-payer", HARMLESS},
    {"x-amz-mfa", HARMLESS}, /* no bucket insists on it */

    /* attrs.c, encryption.c. An object must not seem to have what it cannot have here. */
    {"x-amz-bucket-object-lock-enabled", MAKE_BUCKET, S3_INVALID_ARGUMENT,
     "x-amz-bucket-object-lock-enabled must be true or false.", "false False true True "},
    {"x-amz-bucket-object-lock-token", HARMLESS},
    {"x-amz-object-lock-mode", OBEYED},
    {"x-amz-object-lock-retain-until-date", OBEYED},
    {"x-amz-object-lock-legal-hold", OBEYED},
    {"x-amz-object-lock-*", NEW_OBJECTS, S3_NOT_IMPLEMENTED,
     .why = "Object lock has only a mode, a retain-until date and a legal hold."},
    {"x-amz-bypass-governance-retention", OBEYED},
    {"x-amz-server-side-encryption", NEW_OBJECTS, S3_NOT_IMPLEMENTED, no_kms, "AES256 "},
    {"x-amz-server-side-encryption-customer-*", OBEYED},
    {"x-amz-server-side-encryption-bucket-key-enabled", NEW_OBJECTS, S3_NOT_IMPLEMENTED, no_kms, "false False "},
    {"x-amz-server-side-encryption*", NEW_OBJECTS, S3_NOT_IMPLEMENTED, .why = no_kms},
    {"x-amz-storage-class", OBEYED},
    {"x-amz-tagging", OBEYED},
    {"x-amz-bucket-namespace", MAKE_BUCKET, S3_NOT_IMPLEMENTED, "The only namespace of buckets is global.", "global "},

    /* Kept with the object, as all of x-amz-meta-... is. */
    {"cache-control", OBEYED},
    {"content-disposition", OBEYED},
    {"content-encoding", OBEYED},
    {"content-language", OBEYED},
    {"content-type", OBEYED},
    {"expires", OBEYED},
    {"x-amz-website-redirect-location", OBEYED},

    {"x-amz-object-attributes", OBEYED},
    {"x-amz-optional-object-attributes", HARMLESS}, /* no object is being restored */
    {"x-amz-max-parts", OBEYED},
    {"x-amz-part-number-marker", OBEYED},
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

/* All those that the request's operation is in. */
static unsigned sets_of(const struct s3_request *r)
{
    static const struct {
        const struct s3_op *op;
        unsigned set;
    } single[] = {
        {&s3_op_put, PUT},
        {&s3_op_post, PUT},
        {&s3_op_copy, COPY},
        {&s3_op_upload, UPLOAD},
        {&s3_op_put_part, PUT_PART},
        {&s3_op_copy_part, COPY_PART},
        {&s3_op_make_bucket, MAKE_BUCKET},
        {&s3_op_put_acl, PUT_ACL},
    };
    unsigned sets = may_change(r) ? CHANGES : READS;

    if (sets == CHANGES && r->target.key.len == 0)
        sets |= BUCKET_CHANGES;
    if (r->op->body != S3_BODY_NONE)
        sets |= WITH_BODY;
    for (size_t i = 0; i < COUNT_OF(single); i++)
        sets |= single[i].op == r->op ? single[i].set : 0;
    return sets;
}

/* The owner of the buckets compares it. */
static bool may_be_owner(struct slice value)
{
    return value.len > 0 && value.len <= BUCKET_USER_MAX;
}

static enum s3_step check_header(struct s3_request *r, unsigned sets, const struct s3_pair *header)
{
    const struct slice value = s3_slice_trim(header->value);

    for (const struct asked *a = headers; a < headers + COUNT_OF(headers); a++) {
        if (!is_named(a->name, header->name))
            continue;
        if ((a->judged_on & sets) == 0 || (a->words != NULL && is_one_of(value, a->words)) ||
            (a->why == other_owner && may_be_owner(value)))
            return S3_GO_ON;
        return s3_refuse(r, a->error, a->why);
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
                                          "x-amz-checksum-md5", "x-amz-checksum-xxhash*",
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
    const unsigned sets = sets_of(r);

    for (uint32_t i = 0; i < r->target.params.count; i++) {
        if (check_param(r, &r->target.params.at[i]) == S3_REFUSED)
            return S3_REFUSED;
    }
    for (uint32_t i = 0; i < r->headers.count; i++) {
        if (check_header(r, sets, &r->headers.at[i]) == S3_REFUSED)
            return S3_REFUSED;
    }
    return S3_GO_ON;
}
