#include "gw/s3/protocol/auth.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/check.h"
#include "base/text.h"
#include "gw/s3/protocol/sum.h"

/*
 * What is hashed and then signed ("Signature Calculations for the Authorization Header", Task 1):
 *
 *   METHOD LF  path, encoded LF  parameters, encoded and sorted LF
 *   name:value LF, for each signed header  LF  names of the signed headers LF  word for the payload
 */

static const char algorithm[] = "AWS4-HMAC-SHA256";

/* What a request says of its signature. */
struct claim {
    struct slice credential, signed_headers, signature;
    struct slice scope; /* DAY/REGION/s3/aws4_request, the end of the credential */
    struct slice day, region;
    struct slice payload;
    char date[S3_DATE_BASIC_SIZE]; /* 20130524T000000Z */
    int64_t at;                    /* the same in seconds since 1970 */
};

static enum s3_error refuse(struct s3_auth *auth, enum s3_error error, const char *detail)
{
    auth->detail = detail;
    return error;
}

/* For what is wrong with the claim itself. */
static enum s3_error refuse_form(struct s3_auth *auth, const char *detail)
{
    return refuse(auth,
                  auth->is_presigned ? S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR
                                     : S3_AUTHORIZATION_HEADER_MALFORMED,
                  detail);
}

/* ---- Reading the claim ---- */

/* "AWS4-HMAC-SHA256 Credential=..., SignedHeaders=..., Signature=..." */
static bool claim_read_header(struct claim *c, struct slice header)
{
    if (!s3_slice_is(s3_slice_cut(&header, ' '), algorithm))
        return false;
    while (header.base != NULL) {
        struct slice value = s3_slice_trim(s3_slice_cut(&header, ','));
        struct slice name = s3_slice_cut(&value, '=');
        struct slice *to = s3_slice_is(name, "Credential")      ? &c->credential
                           : s3_slice_is(name, "SignedHeaders") ? &c->signed_headers
                           : s3_slice_is(name, "Signature")     ? &c->signature
                                                                : NULL;
        if (to == NULL || to->base != NULL || value.base == NULL)
            return false;
        *to = value;
    }
    return c->credential.base != NULL && c->signed_headers.base != NULL &&
           c->signature.base != NULL;
}

static bool claim_read_params(struct claim *c, const struct s3_pairs *params)
{
    c->credential = s3_param(params, "X-Amz-Credential");
    c->signed_headers = s3_param(params, "X-Amz-SignedHeaders");
    c->signature = s3_param(params, "X-Amz-Signature");
    return s3_slice_is(s3_param(params, "X-Amz-Algorithm"), algorithm) &&
           c->credential.base != NULL && c->signed_headers.base != NULL &&
           c->signature.base != NULL;
}

/* "KEY/DAY/REGION/s3/aws4_request" */
static enum s3_error claim_split_credential(struct claim *c, const struct s3_auth_config *config,
                                            struct s3_auth *auth)
{
    struct slice rest = c->credential;
    struct slice key = s3_slice_cut(&rest, '/');

    c->scope = rest;
    c->day = s3_slice_cut(&rest, '/');
    c->region = s3_slice_cut(&rest, '/');
    if (s3_slice_is(rest, "iam/aws4_request") || s3_slice_is(rest, "sts/aws4_request"))
        return refuse(auth, S3_NOT_IMPLEMENTED, "The IAM and STS APIs are not supported.");
    if (!s3_slice_is(rest, "s3/aws4_request") || c->region.len == 0 ||
        c->scope.len >= S3_SCOPE_SIZE)
        return refuse_form(auth, "The credential is not KEY/YYYYMMDD/REGION/s3/aws4_request.");
    if (config->region != NULL && !s3_slice_is(c->region, config->region))
        return refuse_form(auth, "The credential names the wrong region.");
    return s3_slice_copy(key, auth->access_key, sizeof(auth->access_key))
               ? S3_OK
               : S3_INVALID_ACCESS_KEY_ID;
}

/* x-amz-date, or else Date in the form of either. */
static bool claim_read_date(struct claim *c, const struct s3_auth *auth,
                            const struct s3_target *target, const struct s3_pairs *headers)
{
    struct slice date = auth->is_presigned ? s3_param(&target->params, "X-Amz-Date")
                                           : s3_header(headers, "x-amz-date");

    if (date.base == NULL && !auth->is_presigned)
        date = s3_header(headers, "date");
    if (s3_date_parse_basic(date, &c->at))
        return s3_slice_copy(date, c->date, sizeof(c->date));
    if (s3_header(headers, "x-amz-date").base != NULL || !s3_date_parse(date, &c->at))
        return false;
    s3_date_basic(c->at, c->date);
    return true;
}

static enum s3_error claim_check_time(const struct claim *c, int64_t now, struct s3_auth *auth,
                                      const struct s3_target *target)
{
    uint64_t expires;

    if (!auth->is_presigned)
        return c->at > now + S3_SKEW_S || c->at < now - S3_SKEW_S ? S3_REQUEST_TIME_TOO_SKEWED
                                                                  : S3_OK;
    if (!s3_slice_to_u64(s3_param(&target->params, "X-Amz-Expires"), &expires) ||
        expires > S3_EXPIRES_MAX_S)
        return refuse_form(auth, "X-Amz-Expires is a number of seconds from 1 to 604800.");
    if (c->at > now + S3_SKEW_S)
        return refuse(auth, S3_ACCESS_DENIED, "The presigned URL is not valid yet.");
    if (expires == 0 || now > c->at + (int64_t)expires)
        return refuse(auth, S3_ACCESS_DENIED, "The presigned URL has expired.");
    return S3_OK;
}

/* ---- The payload's word ---- */

static bool payload_parse(struct slice word, struct s3_auth *auth)
{
    static const struct {
        const char *word;
        enum s3_payload payload;
    } words[] = {
        {"UNSIGNED-PAYLOAD", S3_PAYLOAD_UNSIGNED},
        {"STREAMING-AWS4-HMAC-SHA256-PAYLOAD", S3_PAYLOAD_CHUNKS},
        {"STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER", S3_PAYLOAD_CHUNKS_TRAILER},
        {"STREAMING-UNSIGNED-PAYLOAD-TRAILER", S3_PAYLOAD_UNSIGNED_TRAILER},
    };
    char digits[65];

    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (s3_slice_is(word, words[i].word)) {
            auth->payload = words[i].payload;
            return true;
        }
    }
    auth->payload = S3_PAYLOAD_HASHED;
    return s3_slice_copy(word, digits, sizeof(digits)) &&
           hex_decode(digits, auth->payload_sha256, sizeof(auth->payload_sha256));
}

static enum s3_error payload_read(struct claim *c, struct s3_auth *auth,
                                  const struct s3_target *target, const struct s3_pairs *headers)
{
    struct slice word = s3_header(headers, "x-amz-content-sha256");

    if (word.base == NULL && auth->is_presigned)
        word = s3_header(&target->params, "x-amz-content-sha256"); /* in any case */
    if (word.base == NULL && (auth->is_presigned || c->credential.base == NULL))
        word = (struct slice){"UNSIGNED-PAYLOAD", 16};
    if (word.base == NULL)
        return refuse(auth, S3_INVALID_REQUEST,
                      "A signed request needs the header x-amz-content-sha256.");
    if (!payload_parse(word, auth))
        return refuse(
            auth, S3_INVALID_ARGUMENT,
            "x-amz-content-sha256 is a SHA-256 in hex, UNSIGNED-PAYLOAD or STREAMING-...");
    if (c->credential.base == NULL &&
        (auth->payload == S3_PAYLOAD_CHUNKS || auth->payload == S3_PAYLOAD_CHUNKS_TRAILER))
        return refuse(auth, S3_INVALID_REQUEST,
                      "Chunks are signed only if the request is, with version 4.");
    c->payload = word;
    return S3_OK;
}

/* ---- The signature ---- */

static void hash_put(gnutls_hash_hd_t hash, const void *data, size_t len)
{
    check(len == 0 || gnutls_hash(hash, data, len) == 0);
}

static void hash_put_encoded(gnutls_hash_hd_t hash, struct slice s, bool encode_slash)
{
    char text[3 * 256];
    const char *p = s.base;

    for (size_t len; s.len > 0; p += len, s.len -= len) {
        len = s.len < 256 ? s.len : 256;
        hash_put(hash, text,
                 s3_uri_encode((struct slice){p, len}, encode_slash, text, sizeof(text)));
    }
}

/* The order of the encoded texts: a byte that becomes %XX is before all that stay as they are. */
static int encoded_compare(struct slice a, struct slice b)
{
    const uint8_t *p = a.base, *q = b.base;
    size_t same = 0;

    while (same < a.len && same < b.len && p[same] == q[same])
        same++;
    if (same == a.len || same == b.len)
        return (a.len > b.len) - (a.len < b.len);
    char x[3], y[3];
    size_t x_len = s3_uri_encode((struct slice){p + same, 1}, true, x, sizeof(x));
    size_t y_len = s3_uri_encode((struct slice){q + same, 1}, true, y, sizeof(y));
    return memcmp(x, y, x_len < y_len ? x_len : y_len);
}

static int param_compare(const void *a, const void *b)
{
    const struct s3_pair *p = *(const struct s3_pair *const *)a;
    const struct s3_pair *q = *(const struct s3_pair *const *)b;
    int order = encoded_compare(p->name, q->name);

    return order != 0 ? order : encoded_compare(p->value, q->value);
}

/* MinIO's clients sign the values of a repeated parameter in the order in which they send them. */
static int param_compare_names(const void *a, const void *b)
{
    const struct s3_pair *p = *(const struct s3_pair *const *)a;
    const struct s3_pair *q = *(const struct s3_pair *const *)b;
    int order = encoded_compare(p->name, q->name);

    return order != 0 ? order : (p > q) - (p < q);
}

static void hash_put_params(gnutls_hash_hd_t hash, const struct s3_pairs *params, bool sorts_values)
{
    const struct s3_pair *sorted[S3_PAIRS_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < params->count; i++) {
        if (!s3_slice_is(params->at[i].name, "X-Amz-Signature"))
            sorted[count++] = &params->at[i];
    }
    qsort(sorted, count, sizeof(sorted[0]), sorts_values ? param_compare : param_compare_names);
    for (uint32_t i = 0; i < count; i++) {
        hash_put(hash, "&", i > 0);
        hash_put_encoded(hash, sorted[i]->name, true);
        hash_put(hash, "=", 1);
        hash_put_encoded(hash, sorted[i]->value, true);
    }
}

static bool is_white(char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

/* White space around a value does not count, and any in it is one space. */
static void hash_put_value(gnutls_hash_hd_t hash, struct slice value)
{
    const char *p = value.base;
    bool is_first = true;

    for (size_t at = 0, end; at < value.len; at = end) {
        for (end = at; end < value.len && !is_white(p[end]);)
            end++;
        if (end == at) {
            end++;
            continue;
        }
        hash_put(hash, " ", !is_first);
        hash_put(hash, p + at, end - at);
        is_first = false;
    }
}

static bool name_is_equal(struct slice a, struct slice b)
{
    return a.len == b.len && strncasecmp(a.base, b.base, a.len) == 0;
}

/* All values of the header `name`; false: the request does not have it. */
static bool hash_put_header(gnutls_hash_hd_t hash, const struct s3_pairs *headers,
                            struct slice name)
{
    bool is_first = true;

    hash_put(hash, name.base, name.len);
    for (uint32_t i = 0; i < headers->count; i++) {
        if (!name_is_equal(headers->at[i].name, name))
            continue;
        hash_put(hash, is_first ? ":" : ",", 1);
        hash_put_value(hash, headers->at[i].value);
        is_first = false;
    }
    hash_put(hash, "\n", 1);
    return !is_first;
}

/* The canonical request's SHA-256. False: a header that was signed did not arrive. */
static bool request_hash(const char *method, const struct s3_target *target,
                         const struct s3_pairs *headers, const struct claim *c, bool sorts_values,
                         uint8_t digest[32])
{
    struct slice names = c->signed_headers;
    gnutls_hash_hd_t hash;
    bool is_whole = true;

    check(gnutls_hash_init(&hash, GNUTLS_DIG_SHA256) == 0);
    hash_put(hash, method, strlen(method));
    hash_put(hash, "\n", 1);
    hash_put_encoded(hash, target->path, false);
    hash_put(hash, "\n", 1);
    hash_put_params(hash, &target->params, sorts_values);
    hash_put(hash, "\n", 1);
    while (names.base != NULL)
        is_whole &= hash_put_header(hash, headers, s3_slice_cut(&names, ';'));
    hash_put(hash, "\n", 1);
    hash_put(hash, c->signed_headers.base, c->signed_headers.len);
    hash_put(hash, "\n", 1);
    hash_put(hash, c->payload.base, c->payload.len);
    gnutls_hash_deinit(hash, digest);
    return is_whole;
}

static void hmac(const void *key, size_t key_len, struct slice text, uint8_t out[32])
{
    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, key_len, text.base, text.len, out) == 0);
}

static void signing_key(const char *secret, const struct claim *c, uint8_t key[32])
{
    char first[4 + S3_SECRET_SIZE];
    int len = snprintf(first, sizeof(first), "AWS4%s", secret);

    check(len > 0 && (size_t)len < sizeof(first));
    hmac(first, (size_t)len, c->day, key);
    hmac(key, 32, c->region, key);
    hmac(key, 32, (struct slice){"s3", 2}, key);
    hmac(key, 32, (struct slice){"aws4_request", 12}, key);
    gnutls_memset(first, 0, sizeof(first));
}

/* Signs `what` LF DATE LF SCOPE LF and `rest`. */
static void chain_sign(struct s3_chain *chain, const char *what, const char *rest)
{
    char text[512];
    uint8_t digest[32];
    int len = snprintf(text, sizeof(text), "%s\n%s\n%s\n%s", what, chain->date, chain->scope, rest);

    check(len > 0 && (size_t)len < sizeof(text));
    hmac(chain->key, sizeof(chain->key), (struct slice){text, (size_t)len}, digest);
    hex_encode(digest, sizeof(digest), chain->signature, sizeof(chain->signature));
}

/* Signs and compares: in constant time, or the right signature could be found out digit by digit. */
static bool chain_next(struct s3_chain *chain, const char *what, const char *rest,
                       const char claimed[64])
{
    chain_sign(chain, what, rest);
    return gnutls_memcmp(chain->signature, claimed, 64) == 0;
}

void s3_auth_sign(const struct s3_signer *signer, const char *method,
                  const struct s3_target *target, const struct s3_pairs *headers,
                  char out[S3_AUTHORIZATION_SIZE])
{
    struct s3_chain chain;
    char names[256], request[65];
    uint8_t digest[32];
    size_t len = 0;

    for (const struct s3_pair *h = headers->at; h < headers->at + headers->count; h++) {
        check(s3_slice_copy(h->name, names + len, sizeof(names) - len));
        len += h->name.len;
        names[len++] = ';';
    }
    check(s3_slice_copy(s3_header(headers, "x-amz-date"), chain.date, sizeof(chain.date)));
    snprintf(chain.scope, sizeof(chain.scope), "%.8s/%.64s/s3/aws4_request", chain.date,
             signer->region);
    const struct claim c = {.signed_headers = {names, len - 1},
                            .day = {chain.date, 8},
                            .region = {signer->region, strlen(signer->region)},
                            .payload = s3_header(headers, "x-amz-content-sha256")};
    check(request_hash(method, target, headers, &c, true, digest));
    hex_encode(digest, sizeof(digest), request, sizeof(request));
    signing_key(signer->secret, &c, chain.key);
    chain_sign(&chain, algorithm, request);
    gnutls_memset(chain.key, 0, sizeof(chain.key));
    check(snprintf(out, S3_AUTHORIZATION_SIZE,
                   "%s Credential=%s/%s, SignedHeaders=%.*s, Signature=%s", algorithm,
                   signer->access_key, chain.scope, (int)c.signed_headers.len, names,
                   chain.signature) < S3_AUTHORIZATION_SIZE);
}

bool s3_chain_next_chunk(struct s3_chain *chain, const uint8_t data_sha256[32],
                         const char claimed[64])
{
    static const char of_nothing[] =
        "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    char data[65], rest[3 * 65];

    hex_encode(data_sha256, 32, data, sizeof(data));
    snprintf(rest, sizeof(rest), "%s\n%s\n%s", chain->signature, of_nothing, data);
    return chain_next(chain, "AWS4-HMAC-SHA256-PAYLOAD", rest, claimed);
}

bool s3_chain_next_trailer(struct s3_chain *chain, const uint8_t lines_sha256[32],
                           const char claimed[64])
{
    char lines[65], rest[2 * 65];

    hex_encode(lines_sha256, 32, lines, sizeof(lines));
    snprintf(rest, sizeof(rest), "%s\n%s", chain->signature, lines);
    return chain_next(chain, "AWS4-HMAC-SHA256-TRAILER", rest, claimed);
}

/* ---- The request ---- */

static bool names_have(struct slice names, struct slice name)
{
    while (names.base != NULL) {
        if (name_is_equal(s3_slice_cut(&names, ';'), name))
            return true;
    }
    return false;
}

/* Each header is looked up and hashed when it is named, before it is known who asks: so it is named
 * once, and there are no more names than a request has headers. */
static bool names_are_possible(struct slice names)
{
    const char *p = names.base;
    uint32_t count = 1;

    for (size_t i = 0; i < names.len; i++)
        count += p[i] == ';';
    while (count <= S3_PAIRS_MAX && names.base != NULL) {
        struct slice name = s3_slice_cut(&names, ';');
        if (names_have(names, name))
            return false;
    }
    return count <= S3_PAIRS_MAX;
}

static bool is_signed_enough(const struct claim *c, const struct s3_pairs *headers)
{
    for (uint32_t i = 0; i < headers->count; i++) {
        struct slice name = headers->at[i].name;
        if (name.len > 6 && strncasecmp(name.base, "x-amz-", 6) == 0 &&
            !names_have(c->signed_headers, name))
            return false;
    }
    return names_have(c->signed_headers, (struct slice){"host", 4});
}

/* Which kind of signature is it, if any? */
static enum s3_error claim_read(struct claim *c, const struct s3_target *target,
                                const struct s3_pairs *headers, struct s3_auth *auth)
{
    const struct slice header = s3_header(headers, "authorization");
    const bool is_v4 = s3_param(&target->params, "X-Amz-Algorithm").base != NULL ||
                       s3_param(&target->params, "X-Amz-Signature").base != NULL;

    auth->is_presigned = is_v4 || s3_auth_is_v2(target);
    if (auth->is_presigned && header.len > 0)
        return refuse(auth, S3_INVALID_ARGUMENT,
                      "The request is signed twice, in its header and in its parameters.");
    if (auth->is_presigned && !is_v4)
        return S3_OK; /* auth_v2.c reads it */
    if (is_v4)
        return claim_read_params(c, &target->params)
                   ? S3_OK
                   : refuse_form(auth, "X-Amz-Algorithm must be AWS4-HMAC-SHA256, and come with "
                                       "-Credential, -Date, -Expires, -SignedHeaders, -Signature.");
    if (header.len >= 4 && memcmp(header.base, "AWS ", 4) == 0)
        return S3_OK; /* that too */
    auth->is_anonymous = header.len == 0;
    if (auth->is_anonymous || claim_read_header(c, header))
        return S3_OK;
    return refuse_form(auth, "It must be: AWS4-HMAC-SHA256 Credential=..., SignedHeaders=..., "
                             "Signature=...");
}

/* What can be said without the secret. */
static enum s3_error claim_check(struct claim *c, const struct s3_auth_config *config,
                                 const struct s3_target *target, const struct s3_pairs *headers,
                                 struct s3_auth *auth)
{
    enum s3_error error = claim_split_credential(c, config, auth);

    if (error != S3_OK)
        return error;
    if (!names_are_possible(c->signed_headers))
        return refuse_form(auth, "SignedHeaders names too many headers, or one of them twice.");
    if (!claim_read_date(c, auth, target, headers))
        return auth->is_presigned ? refuse_form(auth, "X-Amz-Date must be like 20130524T000000Z.")
                                  : refuse(auth, S3_ACCESS_DENIED,
                                           "A signed request needs the header x-amz-date.");
    error = claim_check_time(c, config->now, auth, target);
    if (error != S3_OK)
        return error;
    if (c->day.len != 8 || memcmp(c->day.base, c->date, 8) != 0)
        return refuse_form(auth, "The credential's date does not match the request's.");
    if (s3_header(headers, "x-amz-security-token").len > 0 ||
        s3_param(&target->params, "X-Amz-Security-Token").len > 0)
        return S3_INVALID_TOKEN;
    if (!is_signed_enough(c, headers))
        return refuse(auth, S3_ACCESS_DENIED, "Host and all x-amz-... headers must be signed.");
    return S3_OK;
}

static enum s3_error claim_verify(const struct claim *c, const struct s3_auth_config *config,
                                  const char *method, const struct s3_target *target,
                                  const struct s3_pairs *headers, struct s3_auth *auth)
{
    char secret[S3_SECRET_SIZE], request[65];
    uint8_t digest[32];

    if (!config->find_secret(config->arg, auth->access_key, secret))
        return S3_INVALID_ACCESS_KEY_ID;
    signing_key(secret, c, auth->chain.key);
    gnutls_memset(secret, 0, sizeof(secret));
    memcpy(auth->chain.date, c->date, sizeof(c->date));
    s3_slice_copy(c->scope, auth->chain.scope, sizeof(auth->chain.scope));

    for (int attempt = 0; attempt < (target->params.count > 1 ? 2 : 1); attempt++) {
        if (!request_hash(method, target, headers, c, attempt == 0, digest) ||
            c->signature.len != 64)
            break;
        hex_encode(digest, sizeof(digest), request, sizeof(request));
        if (chain_next(&auth->chain, algorithm, request, c->signature.base))
            return S3_OK;
    }
    return S3_SIGNATURE_DOES_NOT_MATCH;
}

enum s3_error s3_auth_check(const struct s3_auth_config *config, const char *method,
                            const struct s3_target *target, const struct s3_pairs *headers,
                            struct s3_auth *out)
{
    struct claim c = {0};

    *out = (struct s3_auth){0};
    enum s3_error error = claim_read(&c, target, headers, out);
    const bool is_v4 = c.credential.base != NULL;
    if (error == S3_OK && is_v4)
        error = claim_check(&c, config, target, headers, out);
    else if (error == S3_OK && !out->is_anonymous)
        error = s3_auth_check_v2(config, method, target, headers, out);
    if (error == S3_OK)
        error = payload_read(&c, out, target, headers);
    if (error == S3_OK && is_v4)
        error = claim_verify(&c, config, method, target, headers, out);
    return error;
}

/* ---- Forms ---- */

static enum s3_error claim_read_form(struct claim *c, const struct s3_pairs *fields,
                                     struct s3_auth *auth)
{
    const struct slice v2_key = s3_header(fields, "awsaccesskeyid"),
                       policy = s3_header(fields, "policy");

    *c = (struct claim){.credential = s3_header(fields, "x-amz-credential")};
    const bool is_v4 = c->credential.len > 0;
    c->signature = s3_header(fields, is_v4 ? "x-amz-signature" : "signature");
    *auth =
        (struct s3_auth){.is_anonymous = !is_v4 && v2_key.len + policy.len + c->signature.len == 0};
    if (auth->is_anonymous)
        return S3_OK;
    if (policy.len == 0 || c->signature.len == 0 ||
        (is_v4 ? !s3_slice_is(s3_header(fields, "x-amz-algorithm"), algorithm) : v2_key.len == 0))
        return refuse(
            auth, S3_INVALID_ARGUMENT,
            "A signed form needs policy, x-amz-algorithm, x-amz-credential and x-amz-signature.");
    if (s3_header(fields, "x-amz-security-token").len > 0)
        return S3_INVALID_TOKEN;
    if (is_v4)
        return claim_split_credential(c, &(struct s3_auth_config){0}, auth);
    return s3_slice_copy(v2_key, auth->access_key, sizeof(auth->access_key))
               ? S3_OK
               : S3_INVALID_ACCESS_KEY_ID;
}

enum s3_error s3_auth_read_form(const struct s3_pairs *fields, struct s3_auth *out)
{
    struct claim c;

    return claim_read_form(&c, fields, out);
}

bool s3_auth_form_is_signed(const struct s3_pairs *fields, const char *secret)
{
    const struct slice policy = s3_header(fields, "policy");
    uint8_t key[32], digest[S3_SUM_MAX];
    struct s3_auth auth;
    struct claim c;
    char right[S3_SUM_TEXT_SIZE];

    if (claim_read_form(&c, fields, &auth) != S3_OK || auth.is_anonymous)
        return false;
    if (c.credential.len > 0) {
        signing_key(secret, &c, key);
        hmac(key, sizeof(key), policy, digest);
        hex_encode(digest, s3_sum_info[S3_SHA256].len, right, sizeof(right));
    } else {
        check(gnutls_hmac_fast(GNUTLS_MAC_SHA1, secret, strlen(secret), policy.base, policy.len,
                               digest) == 0);
        s3_sum_put(S3_SHA1, digest, right);
    }
    return c.signature.len == strlen(right) &&
           gnutls_memcmp(right, c.signature.base, c.signature.len) == 0;
}
