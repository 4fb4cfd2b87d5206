/* Secrets of others in the cluster's state: what opens them, and what does not. */

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "net/seal.h"

static const uint8_t secret[32] = {1, 2, 3}, nonce[SEAL_NONCE] = {9};
static const struct keys keys = {.now = {1, 2, 3}}, other = {.now = {1, 2, 4}};

static void a_secret_of_any_length_comes_back(void **unused)
{
    (void)unused;
    char plain[SEAL_PLAIN_MAX + 2], sealed[SEAL_TEXT], out[129];

    memset(plain, '.', sizeof(plain));
    plain[sizeof(plain) - 1] = '\0';
    assert_false(seal_close(secret, "key", nonce, plain, sealed));
    for (size_t len = SEAL_PLAIN_MAX; len > 0; len--) {
        plain[len] = '\0';
        assert_true(seal_close(secret, "key", nonce, plain, sealed));
        assert_true(seal_is_text(sealed));
        assert_null(strstr(sealed, plain));
        assert_true(seal_open(&keys, "key", sealed, out, sizeof(out)));
        assert_string_equal(out, plain);
    }
}

static void nobody_else_opens_it(void **unused)
{
    (void)unused;
    char sealed[SEAL_TEXT], out[129];

    assert_true(seal_close(secret, "key", nonce, "very/secret", sealed));
    assert_false(seal_open(&other, "key", sealed, out, sizeof(out)));
    assert_false(seal_open(&keys, "kez", sealed, out, sizeof(out)));
    assert_false(seal_open(&keys, "key", sealed, out, strlen("very/secret"))); /* no room */
    assert_string_equal(out, "");
}

static void damage_is_noticed_wherever_it_is(void **unused)
{
    (void)unused;
    char sealed[SEAL_TEXT], out[129];

    assert_true(seal_close(secret, "key", nonce, "very/secret", sealed));
    size_t len = strlen(sealed);
    for (size_t i = 1; i < len; i++) {
        char was = sealed[i];
        sealed[i] = was == 'A' ? 'B' : 'A';
        assert_false(seal_open(&keys, "key", sealed, out, sizeof(out)));
        sealed[i] = ' ';
        assert_false(seal_open(&keys, "key", sealed, out, sizeof(out)));
        sealed[i] = '\0';
        assert_false(seal_open(&keys, "key", sealed, out, sizeof(out)));
        sealed[i] = was;
    }
    char long_text[300];
    memset(long_text, 'A', sizeof(long_text));
    long_text[0] = SEAL_MARK;
    long_text[sizeof(long_text) - 1] = '\0';
    assert_false(seal_open(&keys, "key", long_text, out, sizeof(out)));
}

static void it_is_open_while_its_secret_is_replaced(void **unused)
{
    (void)unused;
    const struct keys steps[] = {{.now = {1, 2, 3}, .next = {5}, .step = KEYS_SPREAD},
                                 {.now = {1, 2, 3}, .next = {5}, .step = KEYS_USE},
                                 {.now = {5}, .before = {1, 2, 3}}};
    static const struct keys later = {.now = {6}, .before = {5}};
    static const uint8_t next[32] = {5};
    char first[SEAL_TEXT], second[SEAL_TEXT], out[129];

    assert_true(seal_close(secret, "key", nonce, "very/secret", first));
    assert_true(seal_close(next, "key", nonce, "very/secret", second));
    for (int i = 0; i < 3; i++) {
        assert_true(seal_open(&steps[i], "key", first, out, sizeof(out)));
        assert_true(seal_open(&steps[i], "key", second, out, sizeof(out)));
        assert_string_equal(out, "very/secret");
    }
    assert_false(seal_open(&later, "key", first, out, sizeof(out)));
    assert_true(seal_open(&later, "key", second, out, sizeof(out)));
}

static void what_was_never_sealed_is_given_back(void **unused)
{
    (void)unused;
    char out[129];

    assert_true(seal_open(&keys, "key", "plain/+secret", out, sizeof(out)));
    assert_string_equal(out, "plain/+secret");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_secret_of_any_length_comes_back),
        cmocka_unit_test(nobody_else_opens_it),
        cmocka_unit_test(damage_is_noticed_wherever_it_is),
        cmocka_unit_test(what_was_never_sealed_is_given_back),
        cmocka_unit_test(it_is_open_while_its_secret_is_replaced),
    };
    return cmocka_run_group_tests_name("net seal", tests, NULL, NULL);
}
