/* Export manifests. Backups outlive releases, so the text and the checksum are pinned here. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "transfer/manifest.h"

static const char version_1[] =
    "{\"skerry_manifest\": 1, \"format\": \"diff\", \"unknown\": true,"
    "\"export\": {\"length_bytes\": 9, \"crc64nvme\": \"ae8b14860a799888\"},"
    "\"base\": {\"length_bytes\": 4096, \"crc64nvme\": \"6482d367eb22b64e\"}}";

static void a_hole_counts_as_its_zeros(void **state)
{
    static const uint8_t zeros[1 << 20];
    struct digest skipped = {0}, read = {0};

    (void)state;
    for (size_t len = 0; len < sizeof(zeros); len = len * 3 + 1) {
        digest_add(&skipped, NULL, len);
        digest_add(&read, zeros, len);
        assert_true(digest_equals(skipped, read));
        digest_add(&skipped, "x", 1);
        digest_add(&read, "x", 1);
    }
}

static void version_1_is_read(void **state)
{
    struct digest content = {0}, base = {0};
    struct manifest m;

    (void)state;
    digest_add(&content, "123456789", 9);
    digest_add(&base, NULL, 4096);
    assert_null(manifest_parse(version_1, strlen(version_1), &m));
    assert_true(m.is_diff && m.has_base);
    assert_true(digest_equals(m.content, content));
    assert_true(digest_equals(m.base, base));
}

static void a_damaged_manifest_is_refused(void **state)
{
    static const char *const edits[][2] = {
        {" 1,", " 0,"}, {" 1,", " 2,"},   {"diff", "tiff"}, {"diff\"", "raw\" "},
        {" 9,", "-9,"}, {"ae8b", "0x8b"}, {"4e\"", "4\" "}, {"export", "import"},
    };
    char text[sizeof(version_1)];
    struct manifest m;

    (void)state;
    for (size_t len = 0; len < strlen(version_1); len++)
        assert_non_null(manifest_parse(version_1, len, &m));
    for (size_t i = 0; i < sizeof(edits) / sizeof(edits[0]); i++) {
        memcpy(text, version_1, sizeof(text));
        memcpy(strstr(text, edits[i][0]), edits[i][1], strlen(edits[i][0]));
        assert_non_null(manifest_parse(text, strlen(text), &m));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hole_counts_as_its_zeros),
        cmocka_unit_test(version_1_is_read),
        cmocka_unit_test(a_damaged_manifest_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
