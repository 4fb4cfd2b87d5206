/* S3's checksums: of data in pieces, of parts, and as text. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <string.h>

#include "base/check.h"
#include "gw/s3/protocol/sum.h"

enum { ALL = (1 << S3_SUM_COUNT) - 1 };

static struct slice str(const char *text)
{
    return (struct slice){text, strlen(text)};
}

static void sum_of(enum s3_sum_kind kind, const void *data, size_t len, uint8_t digest[S3_SUM_MAX])
{
    struct s3_sums sums;

    s3_sums_init(&sums, 1u << kind);
    s3_sums_add(&sums, data, len);
    s3_sums_end(&sums, kind, digest);
    s3_sums_deinit(&sums);
}

/* By md5sum, sha1sum, sha256sum, sha512sum and the CRCs' check values, in base64. */
static void sums_are_those_of_other_tools(void **state)
{
    static const char *const right[S3_SUM_COUNT] = {
        [S3_MD5] = "JfnnlDI7RTiF9RgfG2JNCw==",
        [S3_CRC32] = "y/Q5Jg==",
        [S3_CRC32C] = "4waSgw==",
        [S3_CRC64NVME] = "rosUhgp5mIg=",
        [S3_SHA1] = "98O8HYCOBHMq32eZZczDTKeuNEE=",
        [S3_SHA256] = "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=",
        [S3_SHA512] = "2eZ2LdHI6vbWGzxhkvxAjU1tXxF20MKRabwk5xw/J0rS"
                      "f81YEbMT1oH35V7ALXPUmclUVba1u1A6z1dPuo/+hQ==",
    };
    struct s3_sums sums;
    uint8_t digest[S3_SUM_MAX];
    char text[S3_SUM_TEXT_SIZE];

    (void)state;
    s3_sums_init(&sums, ALL);
    s3_sums_add(&sums, "1234", 4);
    s3_sums_add(&sums, "", 0);
    s3_sums_add(&sums, "56789", 5);
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        s3_sums_end(&sums, kind, digest);
        s3_sum_put(kind, digest, text);
        assert_string_equal(text, right[kind]);
    }
    s3_sums_deinit(&sums);
    s3_sums_deinit(&sums);
}

static void nothing_has_sums_too(void **state)
{
    struct s3_sums sums;
    uint8_t digest[S3_SUM_MAX];
    char text[S3_SUM_TEXT_SIZE];

    (void)state;
    s3_sums_init(&sums, ALL);
    s3_sums_end(&sums, S3_MD5, digest);
    s3_sum_put(S3_MD5, digest, text);
    assert_string_equal(text, "1B2M2Y8AsgTpgAmY7PhCfg==");
    s3_sums_end(&sums, S3_CRC64NVME, digest);
    s3_sum_put(S3_CRC64NVME, digest, text);
    assert_string_equal(text, "AAAAAAAAAAA=");
    s3_sums_deinit(&sums);
}

static void parts_join_to_the_sum_of_all(void **state)
{
    static uint8_t data[3000];

    (void)state;
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)(i * i);
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        uint8_t total[S3_SUM_MAX] = {0}, next[S3_SUM_MAX], right[S3_SUM_MAX];
        if (!s3_sum_info[kind].can_join)
            continue;
        for (size_t at = 0, len = 1; at < sizeof(data); at += len, len *= 3) {
            if (len > sizeof(data) - at)
                len = sizeof(data) - at;
            sum_of(kind, data + at, len, next);
            s3_sum_join(kind, total, next, len);
        }
        sum_of(kind, data, sizeof(data), right);
        assert_memory_equal(total, right, s3_sum_info[kind].len);
    }
}

static void text_is_read_as_written_and_in_no_other_way(void **state)
{
    uint8_t digest[S3_SUM_MAX], again[S3_SUM_MAX];
    char text[S3_SUM_TEXT_SIZE + 1];

    (void)state;
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        sum_of(kind, "abc", 3, digest);
        s3_sum_put(kind, digest, text);
        assert_true(s3_sum_parse(kind, str(text), again));
        assert_memory_equal(digest, again, s3_sum_info[kind].len);

        const size_t len = strlen(text);
        assert_false(s3_sum_parse(kind, (struct slice){text, len - 1}, again));
        for (size_t i = 0; i < len; i++) {
            const char c = text[i];
            text[i] = '-';
            assert_false(s3_sum_parse(kind, str(text), again));
            text[i] = '\0';
            assert_false(s3_sum_parse(kind, (struct slice){text, len}, again));
            text[i] = c;
        }
        memcpy(text + len, "=", 2);
        assert_false(s3_sum_parse(kind, str(text), again));
    }
    assert_false(s3_sum_parse(S3_CRC32, str("y/Q5Jh=="), again)); /* bits that mean nothing */
    assert_false(s3_sum_parse(S3_CRC32, str(""), again));
}

static void a_request_has_one_checksum_or_none(void **state)
{
    struct s3_pairs headers = {0};
    enum s3_sum_kind kind;
    uint8_t digest[S3_SUM_MAX];
    bool has;

    (void)state;
    assert_int_equal(s3_sum_of_headers(&headers, &has, &kind, digest), S3_OK);
    assert_false(has);
    s3_pairs_add(&headers, str("X-Amz-Checksum-CRC32"), str("y/Q5Jg=="));
    assert_int_equal(s3_sum_of_headers(&headers, &has, &kind, digest), S3_OK);
    assert_true(has);
    assert_int_equal(kind, S3_CRC32);
    assert_memory_equal(digest, "\xcb\xf4\x39\x26", 4);
    s3_pairs_add(&headers, str("x-amz-checksum-crc32c"), str("4waSgw=="));
    assert_int_equal(s3_sum_of_headers(&headers, &has, &kind, digest), S3_INVALID_REQUEST);
    headers.count = 0;
    s3_pairs_add(&headers, str("x-amz-checksum-sha1"), str("y/Q5Jg=="));
    assert_int_equal(s3_sum_of_headers(&headers, &has, &kind, digest), S3_BAD_DIGEST);

    assert_true(s3_sum_kind_parse(str("crc64nvme"), &kind));
    assert_int_equal(kind, S3_CRC64NVME);
    assert_true(s3_sum_kind_parse(str("MD5"), &kind));
    assert_false(s3_sum_kind_parse(str("XXHASH3"), &kind));
    assert_false(s3_sum_kind_parse(str("CRC"), &kind));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sums_are_those_of_other_tools),
        cmocka_unit_test(nothing_has_sums_too),
        cmocka_unit_test(parts_join_to_the_sum_of_all),
        cmocka_unit_test(text_is_read_as_written_and_in_no_other_way),
        cmocka_unit_test(a_request_has_one_checksum_or_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
