#include "base/redact.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/prng.h"

#define HEX64     "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
#define S3_SECRET "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"

static const struct {
    const char *text, *redacted;
} secrets[] = {
    {"skerry_" HEX64, "skerry_***"},
    {"skerry_9f86d081884c7d659a2f", "skerry_***"},
    {"skerry_host_1048577_" HEX64, "skerry_host_***"},
    {"skerry3.q83vEjRWeJq83vEjRWeJqwEBAAAAAAAAAAAAAAAAAP__fwAAAeg-c", "skerry3.***"},
    {"DHHC-1:00:ia6zGodOr4SEG0Zzaw398rpY0wqipUWj4jWjUh4HWUz6aQ2n:", "DHHC-1:***"},
    {HEX64 "0a1b2c3d", "***"},
    {S3_SECRET, "***"},
    {"n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg=", "***="},
    {"https://ann:p/a@ss@s3.example:9000/b", "https://ann:***@s3.example:9000/b"},
    {"s3://ann:x@b", "s3://ann:*@b"},
    {"/b/k?X-Amz-Signature=" HEX64 "&a=b", "/b/k?X-Amz-Signature=***&a=b"},
};

static void secrets_are_masked_wherever_they_stand(void **state)
{
    static const char *const contexts[][2] = {
        {"", ""}, {"no user \"", "\" here"}, {"/mnt/", ""}, {"name=", " size=1"}, {"vm@", ","}};
    char text[400], wanted[400];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(secrets); i++) {
        for (size_t k = 0; k < COUNT_OF(contexts); k++) {
            snprintf(text, sizeof(text), "%s%s%s", contexts[k][0], secrets[i].text, contexts[k][1]);
            snprintf(wanted, sizeof(wanted), "%s%s%s", contexts[k][0], secrets[i].redacted,
                     contexts[k][1]);
            redact(text);
            assert_string_equal(text, wanted);
        }
    }
}

static void encode(const char *text, const char *percent, char *dst, size_t size)
{
    size_t len = 0;

    for (dst[0] = '\0'; *text != '\0'; text++)
        len += (size_t)snprintf(dst + len, size - len, "%s%02x", percent, *text);
}

static void percent_encoding_hides_no_secret(void **state)
{
    static const char *const percents[] = {"%", "%25"};
    char text[1000], kept[1000], visible[200];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(secrets) * COUNT_OF(percents); i++) {
        const char *percent = percents[i % COUNT_OF(percents)];
        const char *redacted = secrets[i / COUNT_OF(percents)].redacted;
        encode(secrets[i / COUNT_OF(percents)].text, percent, text, sizeof(text));
        redact(text);
        snprintf(visible, sizeof(visible), "%.*s", (int)strcspn(redacted, "*"), redacted);
        encode(visible, percent, kept, sizeof(kept));
        assert_memory_equal(text, kept, strlen(kept));
        encode(strrchr(redacted, '*') + 1, percent, visible, sizeof(visible));
        assert_string_equal(text + strlen(kept) + strlen("***"), visible);
    }
}

static void names_paths_and_hashes_stay(void **state)
{
    static const char *const texts[] = {
        ("restic/data/9f/" HEX64),
        (HEX64 HEX64),
        "da39a3ee5e6b4b0d3255bfef95601890afd80709",
        "pvc-0b9a7a52-6f3c-4c1e-9d52-7a1f0c9e8b11",
        "skerry_osd_used_bytes",
        "skerry1.storage-network-internal-east.example.com",
        "nbd://10.0.0.1:10809/vm@daily nbd://[::1]:10809/vm@daily",
        "https://HOST:PORT, not ann@example.com",
        "/projects/Backups/2024/january/Server01a",
        "/dev/disk/by-id/nvme-Samsung_SSD_980_PRO_1TB_S5GXNF0R123456A",
        "100% %zz %4",
    };
    char text[200];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        snprintf(text, sizeof(text), "%s", texts[i]);
        redact(text);
        assert_string_equal(text, texts[i]);
    }
    assert_true(redact_may_have_key(HEX64));
    assert_true(redact_may_have_key("a" S3_SECRET "b"));
    assert_false(redact_may_have_key("/var/lib/containers/storage/disks/disk1"));
}

static void hardly_any_generated_s3_secret_is_missed(void **state)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    struct prng prng;
    int missed = 0;

    (void)state;
    prng_init(&prng, 1);
    for (int n = 0; n < 100000; n++) {
        char text[41] = "";
        for (size_t i = 0; i < 40; i++)
            text[i] = letters[prng_below(&prng, 64)];
        redact(text);
        missed += strcmp(text, "***") != 0;
    }
    assert_in_range(missed, 0, 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(secrets_are_masked_wherever_they_stand),
        cmocka_unit_test(percent_encoding_hides_no_secret),
        cmocka_unit_test(names_paths_and_hashes_stay),
        cmocka_unit_test(hardly_any_generated_s3_secret_is_missed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
