/*
 * Signatures: requests that others have signed are accepted, and not one of them after anything was
 * changed in it that counts.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "tests/s3_requests.h"

static const struct s3_auth_config world = {.now = S3_EXAMPLE_NOW,
                                            .find_secret = s3_example_find_secret};

static struct s3_target target;
static struct s3_pairs headers;
static struct s3_auth auth;

static enum s3_error judge(const struct s3_auth_config *config, const struct s3_example *e)
{
    s3_example_headers(e, &headers);
    enum s3_error error =
        s3_target_parse(&target, s3_str(e->target), s3_header(&headers, "host"), "s3.test");
    return error != S3_OK ? error : s3_auth_check(config, e->method, &target, &headers, &auth);
}

/* ---- What is right ---- */

static void signed_requests_are_accepted(void **state)
{
    (void)state;
    for (int i = 0; i < S3_EXAMPLE_COUNT; i++) {
        print_message("%s %s\n", s3_examples[i].method, s3_examples[i].target);
        assert_int_equal(judge(&world, &s3_examples[i]), S3_OK);
        assert_false(auth.is_anonymous);
        assert_string_equal(auth.access_key, S3_EXAMPLE_KEY);
        assert_int_equal(auth.is_presigned, i == S3_EXAMPLE_PRESIGNED ||
                                                i == S3_EXAMPLE_ODD_PRESIGNED ||
                                                i >= S3_EXAMPLE_V2);
    }
}

static void the_payload_is_what_was_signed(void **state)
{
    static const struct {
        enum s3_example_name name;
        enum s3_payload payload;
    } right[] = {
        {S3_EXAMPLE_PUT, S3_PAYLOAD_HASHED},
        {S3_EXAMPLE_CHUNKS, S3_PAYLOAD_CHUNKS},
        {S3_EXAMPLE_CHUNKS_TRAILER, S3_PAYLOAD_CHUNKS_TRAILER},
        {S3_EXAMPLE_UNSIGNED_TRAILER, S3_PAYLOAD_UNSIGNED_TRAILER},
        {S3_EXAMPLE_PRESIGNED, S3_PAYLOAD_UNSIGNED},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(right); i++) {
        assert_int_equal(judge(&world, &s3_examples[right[i].name]), S3_OK);
        assert_int_equal(auth.payload, right[i].payload);
    }
    judge(&world, &s3_examples[S3_EXAMPLE_PUT]);
    assert_int_equal(auth.payload_sha256[0], 0x44);
    assert_int_equal(auth.payload_sha256[31], 0x72);
}

/* The same target in other words: more or less encoded, parameters in another order. */
static void spelling_does_not_matter(void **state)
{
    struct s3_example e = s3_examples[S3_EXAMPLE_LIST];

    (void)state;
    e.target = "/?prefix=%4a&max-keys=%32";
    assert_int_equal(judge(&world, &e), S3_OK);
    e = s3_examples[S3_EXAMPLE_PUT];
    e.target = "/test$file.text";
    assert_int_equal(judge(&world, &e), S3_OK);
    for (int i = 0; i < 12 && e.headers[i].name != NULL; i++) {
        if (strcmp(e.headers[i].name, "Date") == 0)
            e.headers[i].value = "Fri,\t24 May \t 2013 00:00:00\tGMT ";
    }
    assert_int_equal(judge(&world, &e), S3_OK);
}

static void without_a_signature_it_is_anonymous(void **state)
{
    static const struct s3_example plain = {"GET", "/b/k", {{"Host", "localhost"}}};
    static const struct s3_example chunks = {
        "PUT",
        "/b/k",
        {{"Host", "localhost"}, {"x-amz-content-sha256", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}}};

    (void)state;
    assert_int_equal(judge(&world, &plain), S3_OK);
    assert_true(auth.is_anonymous);
    assert_int_equal(auth.payload, S3_PAYLOAD_UNSIGNED);
    assert_int_equal(judge(&world, &chunks), S3_INVALID_REQUEST);
}

/* ---- What is wrong, by its code ---- */

static void clocks_may_differ_by_a_quarter_of_an_hour(void **state)
{
    const struct s3_example *e = &s3_examples[S3_EXAMPLE_GET];
    struct s3_auth_config config = world;

    (void)state;
    for (int side = -1; side <= 1; side += 2) {
        config.now = S3_EXAMPLE_NOW + side * S3_SKEW_S;
        assert_int_equal(judge(&config, e), S3_OK);
        config.now += side;
        assert_int_equal(judge(&config, e), S3_REQUEST_TIME_TOO_SKEWED);
    }
}

static void a_presigned_url_is_valid_for_its_time(void **state)
{
    static const struct {
        int64_t at;
        enum s3_error error;
        const char *detail;
    } moments[] = {
        {-901, S3_ACCESS_DENIED, "The presigned URL is not valid yet."},
        {-900, S3_OK, NULL},
        {86400, S3_OK, NULL},
        {86401, S3_ACCESS_DENIED, "The presigned URL has expired."},
    };
    struct s3_auth_config config = world;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(moments); i++) {
        config.now = S3_EXAMPLE_NOW + moments[i].at;
        assert_int_equal(judge(&config, &s3_examples[S3_EXAMPLE_PRESIGNED]), moments[i].error);
        if (moments[i].detail != NULL)
            assert_string_equal(auth.detail, moments[i].detail);
    }
}

static void a_url_of_version_2_is_valid_until_it_expires(void **state)
{
    struct s3_auth_config config = world;

    (void)state;
    config.now = S3_EXAMPLE_V2_END;
    assert_int_equal(judge(&config, &s3_examples[S3_EXAMPLE_V2]), S3_OK);
    config.now++;
    assert_int_equal(judge(&config, &s3_examples[S3_EXAMPLE_V2]), S3_ACCESS_DENIED);
    assert_string_equal(auth.detail, "The presigned URL has expired.");
}

static void the_region_counts_if_there_is_one(void **state)
{
    struct s3_auth_config config = world;

    (void)state;
    config.region = "us-east-1";
    assert_int_equal(judge(&config, &s3_examples[S3_EXAMPLE_GET]), S3_OK);
    config.region = "eu-west-1";
    assert_int_equal(judge(&config, &s3_examples[S3_EXAMPLE_GET]),
                     S3_AUTHORIZATION_HEADER_MALFORMED);
    assert_int_equal(judge(&config, &s3_examples[S3_EXAMPLE_PRESIGNED]),
                     S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR);
}

/* The GET of the documentation with one header set to something else, NULL: left out. */
static enum s3_error judge_get_with(const char *name, const char *value)
{
    struct s3_example e = s3_examples[S3_EXAMPLE_GET];
    int at = 0;

    while (e.headers[at].name != NULL && strcmp(e.headers[at].name, name) != 0)
        at++;
    e.headers[at].name = value == NULL ? "x" : name;
    e.headers[at].value = value;
    if (value == NULL)
        e.headers[at].value = "";
    return judge(&world, &e);
}

static void errors_have_their_codes(void **state)
{
#define CREDENTIAL(text)                \
    "AWS4-HMAC-SHA256 Credential=" text \
    ", SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, Signature=" S3_EXAMPLE_NOTHING
    static const struct {
        const char *name, *value;
        enum s3_error error;
    } cases[] = {
        {"Authorization", "AWS4-HMAC-SHA256 Credential=HAHAHA", S3_AUTHORIZATION_HEADER_MALFORMED},
        {"Authorization", "Basic aGk6aG8=", S3_AUTHORIZATION_HEADER_MALFORMED},
        {"Authorization", "AWS " S3_EXAMPLE_KEY ":frJIUN8DYpKDtOLCwo//yllqDzg=", S3_ACCESS_DENIED},
        {"Authorization", CREDENTIAL("A/20130524/us-east-1/s3/aws4_request"),
         S3_INVALID_ACCESS_KEY_ID},
        {"Authorization", CREDENTIAL(S3_EXAMPLE_KEY "/20130524/us-east-1/s3/aws4_request"),
         S3_SIGNATURE_DOES_NOT_MATCH},
        {"Authorization", CREDENTIAL(S3_EXAMPLE_KEY "/20130523/us-east-1/s3/aws4_request"),
         S3_AUTHORIZATION_HEADER_MALFORMED},
        {"Authorization", CREDENTIAL(S3_EXAMPLE_KEY "/20130524/us-east-1/ec2/aws4_request"),
         S3_AUTHORIZATION_HEADER_MALFORMED},
        {"Authorization", CREDENTIAL(S3_EXAMPLE_KEY "/20130524/us-east-1/s3/aws3_request"),
         S3_AUTHORIZATION_HEADER_MALFORMED},
        {"x-amz-date", NULL, S3_ACCESS_DENIED},
        {"x-amz-date", "today", S3_ACCESS_DENIED},
        {"x-amz-date", "20130524T002000Z", S3_REQUEST_TIME_TOO_SKEWED},
        {"x-amz-date", "20130524T000001Z", S3_SIGNATURE_DOES_NOT_MATCH},
        {"x-amz-content-sha256", NULL, S3_INVALID_REQUEST},
        {"x-amz-content-sha256", "e3b0", S3_INVALID_ARGUMENT},
        {"x-amz-content-sha256", "UNSIGNED-PAYLOAD", S3_SIGNATURE_DOES_NOT_MATCH},
        {"x-amz-acl", "public-read", S3_ACCESS_DENIED},
        {"x-amz-security-token", "t", S3_INVALID_TOKEN},
        {"Range", "bytes=0-10", S3_SIGNATURE_DOES_NOT_MATCH},
        {"Range", NULL, S3_SIGNATURE_DOES_NOT_MATCH},
        {"Host", "otherbucket.s3.amazonaws.com", S3_SIGNATURE_DOES_NOT_MATCH},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        print_message("%s: %s\n", cases[i].name, cases[i].value);
        assert_int_equal(judge_get_with(cases[i].name, cases[i].value), cases[i].error);
    }
}

static void errors_of_presigned_urls_have_their_codes(void **state)
{
    static const struct {
        const char *from, *to;
        enum s3_error error;
    } cases[] = {
        {"Expires=86400", "Expires=604801", S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR},
        {"Expires=86400", "Expires=0", S3_ACCESS_DENIED},
        {"Expires=86400", "Expires=-1", S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR},
        {"Expires=86400", "Expires=604800", S3_SIGNATURE_DOES_NOT_MATCH},
        {"X-Amz-Date=2", "X-Amz-Data=2", S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR},
        {"X-Amz-Signature", "Signature", S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR},
        {"Headers=host", "Headers=", S3_ACCESS_DENIED},
        {"AKIAIOS", "AKIAIOT", S3_INVALID_ACCESS_KEY_ID},
        {"test.txt", "test.txu", S3_SIGNATURE_DOES_NOT_MATCH},
    };
    char text[1024];
    struct s3_example e = s3_examples[S3_EXAMPLE_PRESIGNED];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *all = s3_examples[S3_EXAMPLE_PRESIGNED].target;
        const char *at = strstr(all, cases[i].from);
        assert_non_null(at);
        snprintf(text, sizeof(text), "%.*s%s%s", (int)(at - all), all, cases[i].to,
                 at + strlen(cases[i].from));
        e.target = text;
        print_message("%s\n", cases[i].to);
        assert_int_equal(judge(&world, &e), cases[i].error);
    }
    e.target = s3_examples[S3_EXAMPLE_PRESIGNED].target;
    e.headers[1].name = "Authorization";
    e.headers[1].value = s3_examples[S3_EXAMPLE_GET].headers[4].value;
    assert_int_equal(judge(&world, &e), S3_INVALID_ARGUMENT);
}

static void errors_of_urls_of_version_2_have_their_codes(void **state)
{
#define V2(params) "/b/k?AWSAccessKeyId=" S3_EXAMPLE_KEY params
    static const struct s3_example cases[] = {
        {"GET", V2("&Signature=x"), {{0}}},
        {"GET", V2("&Expires=1369357200"), {{0}}},
        {"GET", "/b/k?Signature=x&Expires=1369357200", {{0}}},
        {"GET", V2("&Signature=x&Expires=tomorrow"), {{0}}},
        {"GET", V2("&Signature=x&Expires=-1"), {{0}}},
        {"GET", V2("&Signature=x&Expires="), {{0}}},
        {"GET", V2("&Signature=x&Expires=1369353599"), {{0}}},
        {"GET", "/b/k?AWSAccessKeyId=A&Signature=x&Expires=1369357200", {{0}}},
        {"GET", V2("&Signature=x&Expires=1369357200&x-amz-security-token=t"), {{0}}},
        {"GET", V2("&Signature=x&Expires=1369357200"), {{"Authorization", "AWS A:x"}}},
        {"GET", V2("&Signature=&Expires=1369357200"), {{0}}},
        {"GET", V2("&Signature=x&Expires=18446744073709551615"), {{0}}},
    };
    static const enum s3_error errors[] = {
        S3_ACCESS_DENIED,
        S3_ACCESS_DENIED,
        S3_ACCESS_DENIED,
        S3_ACCESS_DENIED,
        S3_ACCESS_DENIED,
        S3_ACCESS_DENIED,
        S3_ACCESS_DENIED,
        S3_INVALID_ACCESS_KEY_ID,
        S3_INVALID_TOKEN,
        S3_INVALID_ARGUMENT,
        S3_SIGNATURE_DOES_NOT_MATCH,
        S3_SIGNATURE_DOES_NOT_MATCH,
    };
    struct s3_example chunks = s3_examples[S3_EXAMPLE_V2_PART];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        print_message("%s\n", cases[i].target);
        assert_int_equal(judge(&world, &cases[i]), errors[i]);
    }
    /* It would have to be signed, and then there is nothing to go on from. */
    chunks.target = "/b-1/k?AWSAccessKeyId=" S3_EXAMPLE_KEY
                    "&Signature=0NypPpW%2Fwibd2zm4OUJp0edfUH8%3D&Expires=1369357200"
                    "&x-amz-content-sha256=STREAMING-AWS4-HMAC-SHA256-PAYLOAD";
    assert_int_equal(judge(&world, &chunks), S3_INVALID_REQUEST);
}

/* Who may choose a value of a signed URL could choose its path, too. */
static void no_line_is_taken_for_another(void **state)
{
    /* Both have the same text to sign: PUT, 2 empty lines, Expires, then
     * "x-amz-meta-a:1", "/b/k?response-expires=", "/b/mine". */
    static const char *const targets[] = {
        "/b/mine?x-amz-meta-a=1%0A%2Fb%2Fk%3Fresponse-expires%3D",
        "/b/k?x-amz-meta-a=1&response-expires=%0A%2Fb%2Fmine",
    };
    char text[512];
    struct s3_example e = {"PUT", text, {{"Host", "localhost"}}};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(targets); i++) {
        snprintf(text, sizeof(text),
                 "%s&AWSAccessKeyId=" S3_EXAMPLE_KEY
                 "&Signature=4emx8Hn%%2B9H1qzL3pSA4GiP6j12I%%3D&Expires=1369357200",
                 targets[i]);
        assert_int_equal(judge(&world, &e), S3_SIGNATURE_DOES_NOT_MATCH);
    }
}

/* ---- Whatever is changed ---- */

static uint32_t refused_count;

static uint32_t sum_of(struct slice a, struct slice b)
{
    char text[1024];
    size_t len = 0;

    for (size_t i = 0; i < a.len; i++)
        text[len++] = (char)tolower(((const unsigned char *)a.base)[i]);
    text[len++] = '=';
    b = s3_slice_trim(b);
    memcpy(text + len, b.base, b.len);
    return crc32c(0, text, len + b.len);
}

static bool begins_with(struct slice s, const char *prefix)
{
    return s.len >= strlen(prefix) && strncasecmp(s.base, prefix, strlen(prefix)) == 0;
}

/* A sum over all that the operation is made from, in any order. */
static uint32_t meaning(const char *method)
{
    uint32_t sum = sum_of(target.bucket, target.key) + sum_of(s3_str(method), s3_str(""));

    for (uint32_t i = 0; i < headers.count; i++) {
        if (begins_with(headers.at[i].name, "x-amz-"))
            sum += sum_of(headers.at[i].name, headers.at[i].value);
    }
    for (uint32_t i = 0; i < target.params.count; i++) {
        const struct s3_pair *p = &target.params.at[i];
        char name[64];
        if (!s3_slice_copy(p->name, name, sizeof(name)))
            continue;
        if ((begins_with(p->name, "x-amz-") && s3_header(&headers, name).base == NULL) ||
            begins_with(p->name, "response-") || s3_param_is_subresource(p->name) ||
            s3_slice_is(p->name, "partNumber"))
            sum += sum_of(p->name, p->value);
    }
    return sum;
}

/* Version 2 signs neither the host nor parameters that do not count. 0: all is signed. */
static uint32_t meant;

static void must_be_refused(const struct s3_example *e, const char *what)
{
    if (judge(&world, e) == S3_OK && !auth.is_anonymous &&
        (meant == 0 || meaning(e->method) != meant))
        fail_msg("accepted: %s %s, changed in: %s", e->method, e->target, what);
    refused_count++;
}

/* Each byte of *text replaced, left out and doubled. Spaces and empty parameters mean nothing, so
 * there a byte is only replaced. */
static void change_each_byte(const struct s3_example *e, const char **text)
{
    const char *all = *text;
    const int len = (int)strlen(all);
    char changed[1024];

    assert_true((size_t)len + 2 < sizeof(changed));
    *text = changed;
    for (int i = 0; i < len; i++) {
        snprintf(changed, sizeof(changed), "%.*s%c%s", i, all, all[i] ^ 1, all + i + 1);
        must_be_refused(e, changed);
        if (all[i] == ' ' || all[i] == '&')
            continue;
        snprintf(changed, sizeof(changed), "%.*s%s", i, all, all + i + 1);
        must_be_refused(e, changed);
        snprintf(changed, sizeof(changed), "%.*s%c%s", i, all, all[i], all + i);
        must_be_refused(e, changed);
    }
    *text = all;
}

static void change_headers(struct s3_example *e)
{
    int count = 0;

    for (; e->headers[count].name != NULL; count++) {
        const char *name = e->headers[count].name;
        change_each_byte(e, &e->headers[count].value);
        change_each_byte(e, &e->headers[count].name);
        e->headers[count].name = "left-out";
        must_be_refused(e, name);
        e->headers[count].name = name;
    }
    for (int i = 0; i < count; i++) { /* one of them a second time */
        if (strcmp(e->headers[i].name, "Authorization") == 0)
            continue;
        e->headers[count] = e->headers[i];
        must_be_refused(e, "a header that comes twice");
    }
    e->headers[count].name = "x-amz-acl";
    e->headers[count].value = "public-read";
    must_be_refused(e, "a header more");
    e->headers[count].name = e->headers[count].value = NULL;
}

static void nothing_can_be_changed(void **state)
{
    static const char *const methods[] = {"GET", "PUT", "HEAD", "DELETE", "POST", "get", ""};
    char longer[1024];

    (void)state;
    refused_count = 0;
    for (int i = 0; i < S3_EXAMPLE_COUNT; i++) {
        struct s3_example e = s3_examples[i];
        assert_int_equal(judge(&world, &e), S3_OK);
        meant = i >= S3_EXAMPLE_V2 ? meaning(e.method) : 0;
        change_each_byte(&e, &e.target);
        change_headers(&e);
        for (size_t m = 0; m < COUNT_OF(methods); m++) {
            e.method = methods[m];
            if (strcmp(e.method, s3_examples[i].method) != 0)
                must_be_refused(&e, "the method");
        }
        e = s3_examples[i];
        snprintf(longer, sizeof(longer), "%s%cacl", e.target,
                 strchr(e.target, '?') == NULL ? '?' : '&');
        e.target = longer;
        must_be_refused(&e, "a parameter more");
        assert_int_equal(judge(&world, &s3_examples[i]), S3_OK);
    }
    print_message("%u changed requests were refused\n", refused_count);
    assert_true(refused_count > 10000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signed_requests_are_accepted),
        cmocka_unit_test(the_payload_is_what_was_signed),
        cmocka_unit_test(spelling_does_not_matter),
        cmocka_unit_test(without_a_signature_it_is_anonymous),
        cmocka_unit_test(clocks_may_differ_by_a_quarter_of_an_hour),
        cmocka_unit_test(a_presigned_url_is_valid_for_its_time),
        cmocka_unit_test(the_region_counts_if_there_is_one),
        cmocka_unit_test(errors_have_their_codes),
        cmocka_unit_test(errors_of_presigned_urls_have_their_codes),
        cmocka_unit_test(a_url_of_version_2_is_valid_until_it_expires),
        cmocka_unit_test(errors_of_urls_of_version_2_have_their_codes),
        cmocka_unit_test(no_line_is_taken_for_another),
        cmocka_unit_test(nothing_can_be_changed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
