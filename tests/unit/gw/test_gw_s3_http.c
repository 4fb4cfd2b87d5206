/* What S3 requests say before their bodies, in all the ways in which they may say it. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <string.h>

#include "base/check.h"
#include "gw/s3/protocol/http.h"

static struct s3_target target;

static struct slice str(const char *text)
{
    return (struct slice){text, text == NULL ? 0 : strlen(text)};
}

static void assert_slice(struct slice s, const char *text)
{
    if (!s3_slice_is(s, text))
        fail_msg("\"%.*s\" is not \"%s\"", (int)s.len, (const char *)s.base, text);
}

/* ---- The target ---- */

static void path_style_names_bucket_and_key(void **state)
{
    static const struct {
        const char *target, *bucket, *key;
    } cases[] = {
        {"/", "", ""},
        {"/b", "b", ""},
        {"/b/", "b", ""},
        {"/b?acl", "b", ""},
        {"/b/k", "b", "k"},
        {"/b/a/b/", "b", "a/b/"},
        {"/b//k", "b", "/k"},
        {"/b/../c/./d", "b", "../c/./d"},
        {"/b/a%2fb+c%2B%20%25", "b", "a/b+c+ %"},
        {"/b/\xc3\xbc%c3%bc", "b", "\xc3\xbc\xc3\xbc"},
        {"/b/k?x/y?z", "b", "k"},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        assert_int_equal(s3_target_parse(&target, str(cases[i].target), str("h"), NULL), S3_OK);
        assert_slice(target.bucket, cases[i].bucket);
        assert_slice(target.key, cases[i].key);
    }
}

static void a_host_of_a_domain_names_the_bucket(void **state)
{
    static const struct {
        const char *host, *bucket, *key;
    } cases[] = {
        {"my.b.s3.test:9000", "my.b", "a/k"},
        {"b.s3.test", "b", "a/k"},
        {"B-1.S3.Test.:80", "b-1", "a/k"},
        {"b.other.test", "b", "a/k"},
        {"b.low.s3.test", "b", "a/k"}, /* not b.low */
        {"low.s3.test", "a", "k"},
        {"s3.test", "a", "k"},
        {".s3.test", "a", "k"},
        {"bs3.test", "a", "k"},
        {"b.test", "a", "k"},
        {"127.0.0.1:9000", "a", "k"},
        {"[::1]:9000", "a", "k"},
        {"", "a", "k"},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        assert_int_equal(s3_target_parse(&target, str("/a/k?acl"), str(cases[i].host),
                                         "s3.test, other.test,low.s3.test"),
                         S3_OK);
        assert_slice(target.bucket, cases[i].bucket);
        assert_slice(target.key, cases[i].key);
        assert_slice(target.path, "/a/k");
        assert_slice(target.sent_path, "/a/k");
        assert_int_equal(target.is_virtual, strcmp(cases[i].key, "a/k") == 0);
    }
}

static void domains_are_names(void **state)
{
    static const char *const good[] = {"s3.example.org", "localhost", "a-b.c1 , 1.d", "S3.Org"};
    static const char *const bad[] = {
        "",     ",",        "a,",  "a b",   "a..b", ".a",    "a.",         "-a.b",         "a-.b",
        "a.b-", "10.0.0.1", "a.1", "a:900", "a/b",  "[::1]", "http://a.b", "\xc3\xa4.org", "*.a"};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(good); i++)
        assert_true(s3_domains_are_valid(good[i]));
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        if (s3_domains_are_valid(bad[i]))
            fail_msg("\"%s\" is no domain", bad[i]);
    }
}

static void parameters_are_decoded_once(void **state)
{
    (void)state;
    assert_int_equal(
        s3_target_parse(&target, str("/b?acl&&prefix=a+b%2Bc%2526&x=1=2&x=3&="), str(""), NULL),
        S3_OK);
    assert_int_equal(target.params.count, 5);
    assert_non_null(s3_param(&target.params, "acl").base);
    assert_slice(s3_param(&target.params, "acl"), "");
    assert_slice(s3_param(&target.params, "prefix"), "a b+c%26");
    assert_slice(s3_param(&target.params, "x"), "1=2");
    assert_null(s3_param(&target.params, "Prefix").base);
}

static void bad_targets_are_refused(void **state)
{
    static const char *const bad[] = {
        "",           "b/k",       "*",       "http://h/b", "/b/%",
        "/b/%4",      "/b/%4g",    "/b/%00",  "/b?x=%00",   "/b/%ff",
        "/b/%c3",     "/b/%c0%80", "/b/%c3/", "/%ed%a0%80", "/%f4%90%80%80",
        "/%e0%80%80", "/b?%80",
    };
    char text[S3_TARGET_MAX + 2];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_int_equal(s3_target_parse(&target, str(bad[i]), str(""), NULL), S3_INVALID_URI);

    memset(text, 'a', sizeof(text));
    memcpy(text, "/b/", 3);
    assert_int_equal(s3_target_parse(&target, (struct slice){text, 3 + 1024}, str(""), NULL),
                     S3_OK);
    assert_int_equal(s3_target_parse(&target, (struct slice){text, 3 + 1025}, str(""), NULL),
                     S3_KEY_TOO_LONG);
    assert_int_equal(s3_target_parse(&target, (struct slice){text, S3_TARGET_MAX}, str(""), NULL),
                     S3_KEY_TOO_LONG);
    assert_int_equal(
        s3_target_parse(&target, (struct slice){text, S3_TARGET_MAX + 1}, str(""), NULL),
        S3_INVALID_URI);

    memset(text, '&', sizeof(text));
    memcpy(text, "/?", 2);
    for (size_t i = 2; i < 2 + 2 * S3_PAIRS_MAX; i += 2)
        text[i] = 'x';
    size_t len = 2 + 2 * S3_PAIRS_MAX;
    assert_int_equal(s3_target_parse(&target, (struct slice){text, len}, str(""), NULL), S3_OK);
    text[len++] = 'x';
    assert_int_equal(s3_target_parse(&target, (struct slice){text, len}, str(""), NULL),
                     S3_INVALID_URI);
}

static void a_copy_source_is_an_object(void **state)
{
    (void)state;
    assert_int_equal(s3_copy_source_parse(&target, str("b/a%20k?versionId=7")), S3_OK);
    assert_slice(target.bucket, "b");
    assert_slice(target.key, "a k");
    assert_slice(s3_param(&target.params, "versionId"), "7");
    assert_int_equal(s3_copy_source_parse(&target, str("/b//k")), S3_OK);
    assert_slice(target.key, "/k");
    assert_int_equal(s3_copy_source_parse(&target, str("/b")), S3_INVALID_ARGUMENT);
    assert_int_equal(s3_copy_source_parse(&target, str("b/")), S3_INVALID_ARGUMENT);
    assert_int_equal(s3_copy_source_parse(&target, str("")), S3_INVALID_ARGUMENT);
}

static void names_of_buckets_follow_the_rules(void **state)
{
    static const char *const good[] = {"abc",     "a-b.c9",          "1.2.3",
                                       "1.2.3.a", "192.168.1.1000x", "a--b"};
    static const char *const bad[] = {"ab",   "Abc",  "a_b",  "-abc",        "abc-", "a..b",
                                      ".abc", "abc.", "a-.b", "192.168.5.4", "a b",  "a/b"};
    char name[64];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(good); i++)
        assert_true(s3_bucket_name_is_valid(str(good[i])));
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(s3_bucket_name_is_valid(str(bad[i])));
    memset(name, 'a', sizeof(name));
    assert_true(s3_bucket_name_is_valid((struct slice){name, 63}));
    assert_false(s3_bucket_name_is_valid((struct slice){name, 64}));
}

static void encoding_says_how_long_it_is(void **state)
{
    char text[32];

    (void)state;
    assert_int_equal(s3_uri_encode(str("a/b ~\xc3\xbc"), false, text, sizeof(text)), 13);
    assert_memory_equal(text, "a/b%20~%C3%BC", 13);
    assert_int_equal(s3_uri_encode(str("a/b"), true, text, 2), 5);
    assert_memory_equal(text, "a%", 2);
}

/* ---- Range ---- */

static void ranges_are_those_of_http(void **state)
{
    static const struct {
        const char *header;
        uint64_t size;
        enum s3_range range;
        uint64_t from, len;
    } cases[] = {
        {"bytes=0-9", 100, S3_RANGE_PART, 0, 10},
        {"bytes=0-0", 100, S3_RANGE_PART, 0, 1},
        {"bytes=90-200", 100, S3_RANGE_PART, 90, 10},
        {"bytes=99-", 100, S3_RANGE_PART, 99, 1},
        {"bytes=-10", 100, S3_RANGE_PART, 90, 10},
        {"bytes=-200", 100, S3_RANGE_PART, 0, 100},
        {"bytes=0-18446744073709551615", 100, S3_RANGE_PART, 0, 100},
        {"Bytes = 1 - 2 ", 100, S3_RANGE_PART, 1, 2},
        {"bytes=100-", 100, S3_RANGE_BAD, 0, 0},
        {"bytes=-0", 100, S3_RANGE_BAD, 0, 0},
        {"bytes=0-", 0, S3_RANGE_BAD, 0, 0},
        {"bytes=-1", 0, S3_RANGE_BAD, 0, 0},
        {NULL, 100, S3_RANGE_NONE, 0, 0},
        {"", 100, S3_RANGE_NONE, 0, 0},
        {"bytes=", 100, S3_RANGE_NONE, 0, 0},
        {"bytes=-", 100, S3_RANGE_NONE, 0, 0},
        {"bytes=9-0", 100, S3_RANGE_NONE, 0, 0},
        {"bytes=a-b", 100, S3_RANGE_NONE, 0, 0},
        {"bytes=0-1,5-6", 100, S3_RANGE_NONE, 0, 0},
        {"bytes=0-18446744073709551616", 100, S3_RANGE_PART, 0, 100},
        {"bytes=-18446744073709551616", 100, S3_RANGE_PART, 0, 100},
        {"bytes=18446744073709551616-", 100, S3_RANGE_BAD, 0, 0},
        {"lines=0-1", 100, S3_RANGE_NONE, 0, 0},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        uint64_t from = 0, len = 0;
        assert_int_equal(s3_range_parse(str(cases[i].header), cases[i].size, &from, &len),
                         cases[i].range);
        assert_int_equal(from, cases[i].from);
        assert_int_equal(len, cases[i].len);
    }
}

static void ranges_of_copies_are_exact(void **state)
{
    uint64_t from, len;

    (void)state;
    assert_int_equal(s3_copy_range_parse(str("bytes=2-4"), 5, &from, &len), S3_OK);
    assert_int_equal(from, 2);
    assert_int_equal(len, 3);
    assert_int_equal(s3_copy_range_parse(str("bytes=0-5"), 5, &from, &len), S3_INVALID_RANGE);
    static const char *const bad[] = {"0-4",         "bytes=0",       "bytes=0-",  "bytes=-4",
                                      "bytes=hello", "bytes=0-4,5-6", "bytes=4-2", ""};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_int_equal(s3_copy_range_parse(str(bad[i]), 10, &from, &len), S3_INVALID_ARGUMENT);
}

/* ---- Dates ---- */

static void dates_have_three_forms(void **state)
{
    static const char *const same[] = {
        "Sun, 06 Nov 1994 08:49:37 GMT", "Sun, 06 Nov 1994 08:49:37 -0000",
        "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994"};
    int64_t seconds;
    char text[S3_DATE_HTTP_SIZE];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(same); i++) {
        assert_true(s3_date_parse(str(same[i]), &seconds));
        assert_int_equal(seconds, 784111777);
    }
    s3_date_http(784111777, text);
    assert_string_equal(text, same[0]);
    assert_false(s3_date_parse(str("tomorrow"), &seconds));
    assert_false(s3_date_parse(str("Fri, 30 Feb 2035 00:00:00 GMT"), &seconds));
    /* What is read can be written, also behind a leap second. */
    assert_true(s3_date_parse(str("Fri, 31 Dec 9999 23:59:59 GMT"), &seconds));
    s3_date_http(seconds, text);
    assert_string_equal(text, "Fri, 31 Dec 9999 23:59:59 GMT");
    assert_false(s3_date_parse(str("Fri, 31 Dec 9999 23:59:60 GMT"), &seconds));
    assert_false(s3_date_parse(str(""), &seconds));
    assert_false(s3_date_parse(str("Sun, 06 Nov 1994 08:49:37 GMT, or later"), &seconds));
}

static void dates_of_aws_have_two(void **state)
{
    static const char *const bad[] = {"20130524T000000",  "20130524 000000Z",  "2013 524T000000Z",
                                      "20131324T000000Z", "20130524T000000ZZ", ""};
    int64_t seconds;
    char basic[S3_DATE_BASIC_SIZE], iso[S3_DATE_ISO_SIZE];

    (void)state;
    assert_true(s3_date_parse_basic(str("20130524T010203Z"), &seconds));
    assert_int_equal(seconds, 1369353600 + 3723);
    s3_date_basic(seconds, basic);
    assert_string_equal(basic, "20130524T010203Z");
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(s3_date_parse_basic(str(bad[i]), &seconds));
    s3_date_iso(1369353600045999999, iso);
    assert_string_equal(iso, "2013-05-24T00:00:00.045Z");
    s3_date_iso(-1, iso);
    assert_string_equal(iso, "1969-12-31T23:59:59.999Z");
}

/* ---- ETags and conditions ---- */

#define MD5   "9b2cf535f27731c974343645a3985328"
#define OTHER "d41d8cd98f00b204e9800998ecf8427e"

static void etags_are_read_as_written(void **state)
{
    static const char *const texts[] = {"\"" MD5 "\"", "\"" MD5 "-1\"", "\"" MD5 "-10000\""};
    static const char *const bad[] = {
        "",      "*",          "\"\"",    "\"",       MD5 "-",  MD5 "-0",       MD5 "-01",
        MD5 "0", MD5 "-10001", MD5 "-1x", "9b2cf535", "\"" MD5, "W/\"" MD5 "\""};
    struct bucket_etag etag;
    char text[S3_ETAG_SIZE];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        assert_true(s3_etag_parse(str(texts[i]), &etag));
        s3_etag_put(&etag, text);
        assert_string_equal(text, texts[i]);
    }
    assert_true(s3_etag_parse(str(MD5 "-12"), &etag));
    assert_int_equal(etag.parts, 12);
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(s3_etag_parse(str(bad[i]), &etag));
}

static void conditions_are_judged_in_their_order(void **state)
{
    static const char before[] = "Sun, 06 Nov 1994 08:49:36 GMT";
    static const char at[] = "Sun, 06 Nov 1994 08:49:37 GMT";
    static const struct {
        const char *name, *value, *name2, *value2;
        enum s3_verdict verdict;
    } cases[] = {
        {"If-Match", MD5, NULL, NULL, S3_PROCEED},
        {"If-Match", "*", NULL, NULL, S3_PROCEED},
        {"If-Match", "\"x\", \"" OTHER "\" , \"" MD5 "\"", NULL, NULL, S3_PROCEED},
        {"If-Match", "\"" OTHER "\"", NULL, NULL, S3_FAILED},
        {"If-Match", "W/\"" MD5 "\"", NULL, NULL, S3_FAILED},
        {"If-Match", "", NULL, NULL, S3_FAILED},
        {"If-None-Match", "W/\"" MD5 "\"", NULL, NULL, S3_NOT_MODIFIED},
        {"If-None-Match", "*", NULL, NULL, S3_NOT_MODIFIED},
        {"If-None-Match", OTHER, NULL, NULL, S3_PROCEED},
        {"If-Modified-Since", at, NULL, NULL, S3_NOT_MODIFIED},
        {"If-Modified-Since", before, NULL, NULL, S3_PROCEED},
        {"If-Modified-Since", "never", NULL, NULL, S3_PROCEED},
        {"If-Unmodified-Since", at, NULL, NULL, S3_PROCEED},
        {"If-Unmodified-Since", before, NULL, NULL, S3_FAILED},
        /* An ETag counts, the date beside it does not. */
        {"If-Match", MD5, "If-Unmodified-Since", before, S3_PROCEED},
        {"If-None-Match", OTHER, "If-Modified-Since", at, S3_PROCEED},
        {"If-Match", OTHER, "If-None-Match", MD5, S3_FAILED},
        {"If-Match", MD5, "If-None-Match", MD5, S3_NOT_MODIFIED},
    };
    const int64_t modified_ns = 784111777999999999;
    struct bucket_etag etag;

    (void)state;
    assert_true(s3_etag_parse(str(MD5), &etag));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct s3_pairs headers = {0}, of_copy = {0};
        char names[2][64] = {"x-amz-copy-source-", "x-amz-copy-source-"};
        s3_pairs_add(&headers, str(cases[i].name), str(cases[i].value));
        s3_pairs_add(&of_copy, str(strcat(names[0], cases[i].name)), str(cases[i].value));
        if (cases[i].name2 != NULL) {
            s3_pairs_add(&headers, str(cases[i].name2), str(cases[i].value2));
            s3_pairs_add(&of_copy, str(strcat(names[1], cases[i].name2)), str(cases[i].value2));
        }
        assert_int_equal(s3_conditions_judge(&headers, &etag, modified_ns), cases[i].verdict);
        assert_int_equal(s3_copy_conditions_judge(&headers, &etag, modified_ns), S3_PROCEED);
        assert_int_equal(s3_copy_conditions_judge(&of_copy, &etag, modified_ns),
                         cases[i].verdict == S3_PROCEED ? S3_PROCEED : S3_FAILED);
    }
}

static void a_range_is_for_the_object_it_was_meant_for(void **state)
{
    static const struct {
        const char *value;
        bool counts;
    } cases[] = {
        {"\"" MD5 "\"", true},
        {"\"" OTHER "\"", false},
        {"W/\"" MD5 "\"", false},
        {"Sun, 06 Nov 1994 08:49:37 GMT", true},
        {"Sun, 06 Nov 1994 08:49:38 GMT", false},
        {"", false},
    };
    struct s3_pairs headers = {0};
    struct bucket_etag etag;

    (void)state;
    assert_true(s3_etag_parse(str(MD5), &etag));
    assert_true(s3_range_counts(&headers, &etag, 784111777500000000));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        headers.count = 0;
        s3_pairs_add(&headers, str("If-Range"), str(cases[i].value));
        assert_int_equal(s3_range_counts(&headers, &etag, 784111777500000000), cases[i].counts);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(path_style_names_bucket_and_key),
        cmocka_unit_test(a_host_of_a_domain_names_the_bucket),
        cmocka_unit_test(domains_are_names),
        cmocka_unit_test(parameters_are_decoded_once),
        cmocka_unit_test(bad_targets_are_refused),
        cmocka_unit_test(a_copy_source_is_an_object),
        cmocka_unit_test(names_of_buckets_follow_the_rules),
        cmocka_unit_test(encoding_says_how_long_it_is),
        cmocka_unit_test(ranges_are_those_of_http),
        cmocka_unit_test(ranges_of_copies_are_exact),
        cmocka_unit_test(dates_have_three_forms),
        cmocka_unit_test(dates_of_aws_have_two),
        cmocka_unit_test(etags_are_read_as_written),
        cmocka_unit_test(conditions_are_judged_in_their_order),
        cmocka_unit_test(a_range_is_for_the_object_it_was_meant_for),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
