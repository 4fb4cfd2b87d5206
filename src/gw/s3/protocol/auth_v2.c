/*
 * Verifies AWS Signature Version 2, which old clients use, and many SDKs by default for presigned
 * URLs (S3 User Guide, "Signing and authenticating REST requests (AWS signature version 2)"). The
 * string to sign is:
 *
 *   METHOD LF  Content-MD5 LF  Content-Type LF  Expires or Date LF
 *   name:value LF, for each x-amz-... header  path, as it was sent  signed parameters
 *
 * Some clients also put x-amz-... headers into the URL. Any other query parameter is unsigned, so
 * anybody who has the URL can change it. Therefore the signed parameters always include those that
 * would make it a different request. No signed parameter may contain a line feed, or one line of
 * the string could be mistaken for another.
 */

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <strings.h>

#include "base/check.h"
#include "gw/s3/protocol/auth.h"
#include "gw/s3/protocol/sum.h"

static const char amz[] = "x-amz-";

struct sorted {
    uint32_t count;
    const struct s3_pair *at[2 * S3_PAIRS_MAX];
};

/* Behind those of the same name. */
static void sorted_add(struct sorted *s, const struct s3_pair *pair,
                       int (*compare)(struct slice, struct slice))
{
    uint32_t i = s->count++;

    for (; i > 0 && compare(s->at[i - 1]->name, pair->name) > 0; i--)
        s->at[i] = s->at[i - 1];
    s->at[i] = pair;
}

bool s3_auth_is_v2(const struct s3_target *target)
{
    return s3_param(&target->params, "AWSAccessKeyId").base != NULL ||
           s3_param(&target->params, "Signature").base != NULL;
}

static void put(gnutls_hmac_hd_t hmac, struct slice s)
{
    check(s.len == 0 || gnutls_hmac(hmac, s.base, s.len) == 0);
}

static void put_text(gnutls_hmac_hd_t hmac, const char *text)
{
    put(hmac, (struct slice){text, strlen(text)});
}

static void put_line(gnutls_hmac_hd_t hmac, struct slice s)
{
    put(hmac, s);
    put_text(hmac, "\n");
}

/* ---- Headers ---- */

static int names_compare(struct slice a, struct slice b)
{
    int order = strncasecmp(a.base, b.base, a.len < b.len ? a.len : b.len);

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static bool is_amz(struct slice name)
{
    return name.len > sizeof(amz) - 1 && strncasecmp(name.base, amz, sizeof(amz) - 1) == 0;
}

static bool has_same_value(const struct s3_pair *a, const struct s3_pair *b)
{
    struct slice p = s3_slice_trim(a->value), q = s3_slice_trim(b->value);

    return p.len == q.len && memcmp(p.base, q.base, p.len) == 0;
}

/* The URL and the headers may both have it, if they say the same: then it was signed once. */
static bool param_is_header(const struct s3_pair *param, const struct s3_pairs *headers,
                            bool *is_same)
{
    for (uint32_t i = 0; i < headers->count; i++) {
        if (names_compare(headers->at[i].name, param->name) == 0) {
            *is_same = *is_same && has_same_value(&headers->at[i], param);
            return true;
        }
    }
    return false;
}

/* False: the URL says something else than the headers. */
static bool find_headers(const struct s3_target *target, const struct s3_pairs *headers,
                         struct sorted *out)
{
    bool is_same = true;

    out->count = 0;
    for (uint32_t i = 0; i < headers->count; i++) {
        if (is_amz(headers->at[i].name))
            sorted_add(out, &headers->at[i], names_compare);
    }
    for (uint32_t i = 0; i < target->params.count; i++) {
        const struct s3_pair *param = &target->params.at[i];
        if (is_amz(param->name) && !param_is_header(param, headers, &is_same))
            sorted_add(out, param, names_compare);
    }
    return is_same;
}

static void put_name(gnutls_hmac_hd_t hmac, struct slice name)
{
    const char *p = name.base;

    for (size_t i = 0; i < name.len; i++) {
        char c = (char)(p[i] >= 'A' && p[i] <= 'Z' ? p[i] + 'a' - 'A' : p[i]);
        put(hmac, (struct slice){&c, 1});
    }
}

static void put_headers(gnutls_hmac_hd_t hmac, const struct sorted *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        bool is_first = i == 0 || names_compare(s->at[i - 1]->name, s->at[i]->name) != 0;
        if (is_first) {
            put_text(hmac, i > 0 ? "\n" : "");
            put_name(hmac, s->at[i]->name);
        }
        put_text(hmac, is_first ? ":" : ",");
        put(hmac, s3_slice_trim(s->at[i]->value));
    }
    put_text(hmac, s->count > 0 ? "\n" : "");
}

/* ---- The resource ---- */

static bool param_counts(struct slice name)
{
    static const char override[] = "response-";

    return s3_param_is_subresource(name) || s3_slice_is(name, "partNumber") ||
           s3_slice_is(name, "versionId") ||
           (name.len >= sizeof(override) - 1 &&
            memcmp(name.base, override, sizeof(override) - 1) == 0);
}

static int params_compare(struct slice a, struct slice b)
{
    int order = memcmp(a.base, b.base, a.len < b.len ? a.len : b.len);

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static bool lines_are_clear(const struct s3_pairs *params)
{
    for (uint32_t i = 0; i < params->count; i++) {
        const struct s3_pair *p = &params->at[i];
        if ((is_amz(p->name) || param_counts(p->name)) &&
            (memchr(p->name.base, '\n', p->name.len) != NULL ||
             memchr(p->value.base, '\n', p->value.len) != NULL))
            return false;
    }
    return true;
}

static void put_params(gnutls_hmac_hd_t hmac, const struct s3_pairs *params)
{
    struct sorted s = {0};

    for (uint32_t i = 0; i < params->count; i++) {
        if (param_counts(params->at[i].name))
            sorted_add(&s, &params->at[i], params_compare);
    }
    for (uint32_t i = 0; i < s.count; i++) {
        put_text(hmac, i == 0 ? "?" : "&");
        put(hmac, s.at[i]->name);
        put_text(hmac, s.at[i]->value.len > 0 ? "=" : "");
        put(hmac, s.at[i]->value);
    }
}

/* ---- The request ---- */

struct claim {
    const char *method;
    const struct s3_target *target;
    const struct s3_pairs *headers;
    struct sorted amz_headers;
    struct slice access, signature, time;
};

/* `end`: of the path. In constant time, or the right signature could be found out byte by byte. */
static bool is_signed(const struct claim *c, const char *secret, const char *end)
{
    const struct s3_target *target = c->target;
    char signature[S3_SUM_TEXT_SIZE];
    uint8_t digest[S3_SUM_MAX];
    gnutls_hmac_hd_t hmac;

    check(gnutls_hmac_init(&hmac, GNUTLS_MAC_SHA1, secret, strlen(secret)) == 0);
    put_line(hmac, (struct slice){c->method, strlen(c->method)});
    put_line(hmac, s3_header(c->headers, "content-md5"));
    put_line(hmac, s3_header(c->headers, "content-type"));
    put_line(hmac, c->time);
    put_headers(hmac, &c->amz_headers);
    if (target->is_virtual) {
        put_text(hmac, "/");
        put(hmac, target->bucket);
    }
    put(hmac, target->sent_path);
    put_text(hmac, end);
    put_params(hmac, &target->params);
    gnutls_hmac_deinit(hmac, digest);
    s3_sum_put(S3_SHA1, digest, signature);
    return c->signature.len == strlen(signature) &&
           gnutls_memcmp(signature, c->signature.base, c->signature.len) == 0;
}

/* Of a bucket, boto3 signs "/bucket/" for "/bucket", and "/bucket?acl?acl" for "/bucket?acl". */
static bool is_signed_by_boto(const struct claim *c, const char *secret)
{
    const struct s3_target *target = c->target;
    const char *path = target->sent_path.base;
    char again[32] = "?";

    if (target->key.len > 0 || path[target->sent_path.len - 1] == '/')
        return false;
    return is_signed(c, secret, "/") ||
           (target->params.count > 0 && s3_param_is_subresource(target->params.at[0].name) &&
            s3_slice_copy(target->params.at[0].name, again + 1, sizeof(again) - 1) &&
            is_signed(c, secret, again));
}

static enum s3_error refuse(struct s3_auth *auth, const char *detail)
{
    auth->detail = detail;
    return S3_ACCESS_DENIED;
}

static enum s3_error read_url(struct claim *c, int64_t now, struct s3_auth *auth)
{
    uint64_t end;

    c->access = s3_param(&c->target->params, "AWSAccessKeyId");
    c->signature = s3_param(&c->target->params, "Signature");
    c->time = s3_param(&c->target->params, "Expires");
    if (c->access.base == NULL || c->signature.base == NULL || c->time.base == NULL)
        return refuse(auth, "A presigned URL of version 2 has the parameters AWSAccessKeyId, "
                            "Expires and Signature.");
    if (!s3_slice_to_u64(c->time, &end))
        return refuse(auth, "Expires must be a number of seconds since 1970.");
    return end < (uint64_t)now ? refuse(auth, "The presigned URL has expired.") : S3_OK;
}

/* "AWS KEY:SIGNATURE". If there is an x-amz-date, it is signed with its like, and Date is not. */
static enum s3_error read_header(struct claim *c, int64_t now, struct s3_auth *auth)
{
    struct slice date = s3_header(c->headers, "x-amz-date");
    int64_t at;

    c->signature = s3_header(c->headers, "authorization");
    s3_slice_cut(&c->signature, ' ');
    c->access = s3_slice_cut(&c->signature, ':');
    if (date.base == NULL)
        date = c->time = s3_header(c->headers, "date");
    if (!s3_date_parse(date, &at))
        return refuse(auth, "A request that is signed with version 2 needs an HTTP date.");
    return at > now + S3_SKEW_S || at < now - S3_SKEW_S ? S3_REQUEST_TIME_TOO_SKEWED : S3_OK;
}

enum s3_error s3_auth_check_v2(const struct s3_auth_config *config, const char *method,
                               const struct s3_target *target, const struct s3_pairs *headers,
                               struct s3_auth *auth)
{
    struct claim c = {.method = method, .target = target, .headers = headers};
    const enum s3_error error =
        auth->is_presigned ? read_url(&c, config->now, auth) : read_header(&c, config->now, auth);
    char secret[S3_SECRET_SIZE];

    if (error != S3_OK)
        return error;
    if (s3_header(headers, "x-amz-security-token").len > 0 ||
        s3_param(&target->params, "x-amz-security-token").len > 0)
        return S3_INVALID_TOKEN;
    if (!s3_slice_copy(c.access, auth->access_key, sizeof(auth->access_key)) ||
        !config->find_secret(config->arg, auth->access_key, secret))
        return S3_INVALID_ACCESS_KEY_ID;
    bool is_good = find_headers(target, headers, &c.amz_headers) &&
                   lines_are_clear(&target->params) &&
                   (is_signed(&c, secret, "") || is_signed_by_boto(&c, secret));
    gnutls_memset(secret, 0, sizeof(secret));
    return is_good ? S3_OK : S3_SIGNATURE_DOES_NOT_MATCH;
}
