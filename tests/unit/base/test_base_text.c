#include "base/nearest.h"
#include "base/text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/check.h"

static void numbers_are_whole_decimal_texts_that_fit(void **state)
{
    static const char *const bad[] = {"",
                                      "-1",
                                      "+1",
                                      " 1",
                                      "1 ",
                                      "0x10",
                                      "1.5",
                                      "18446744073709551616",
                                      "99999999999999999999999"};
    uint64_t x = 5;

    (void)state;
    assert_true(str_to_u64("0", &x) && x == 0);
    assert_true(str_to_u64("18446744073709551615", &x) && x == UINT64_MAX);
    assert_true(str_to_u64("007", &x) && x == 7);
    for (uint32_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(str_to_u64(bad[i], &x));
    assert_int_equal(x, 7);
}

static void sizes_are_bytes_or_powers_of_1024(void **state)
{
    static const char *const bad[] = {"",
                                      "K",
                                      "k",
                                      "1Kx",
                                      "1,5G",
                                      "1.G",
                                      "1.5",
                                      "1 G B",
                                      "-1G",
                                      "16384P",
                                      ".5G",
                                      "1 kib b",
                                      "18446744073709551615K"};
    static const struct {
        const char *text;
        uint64_t bytes;
    } cases[] = {
        {"1GB", 1ULL << 30},      {"1GiB", 1ULL << 30},   {"1 G", 1ULL << 30}, {"1.5G", 3ULL << 29},
        {"1.00 GiB", 1ULL << 30}, {"64 MB", 64ULL << 20}, {"512 B", 512},      {"1.5k", 1536},
        {"0.5 tb", 1ULL << 39},   {"1.1G", 1181114368}, /* of whole blocks */
    };
    uint64_t x;

    (void)state;
    assert_true(str_to_size("512", &x) && x == 512);
    assert_true(str_to_size("4K", &x) && x == 4096);
    assert_true(str_to_size("4k", &x) && x == 4096);
    assert_true(str_to_size("3p", &x) && x == 3ull << 50);
    assert_true(str_to_size("3M", &x) && x == 3ull << 20);
    assert_true(str_to_size("8G", &x) && x == 8ull << 30);
    assert_true(str_to_size("2T", &x) && x == 2ull << 40);
    assert_true(str_to_size("16383P", &x) && x == 16383ull << 50);
    for (uint32_t i = 0; i < COUNT_OF(cases); i++) {
        assert_true(str_to_size(cases[i].text, &x));
        assert_int_equal(x, cases[i].bytes);
    }
    for (uint32_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(str_to_size(bad[i], &x));
}

static void times_have_a_unit(void **state)
{
    static const struct {
        const char *text;
        uint64_t ns;
    } cases[] = {
        {"50us", 50000},           {"800 ms", 800000000},     {"2.5s", 2500000000},
        {"90 min", 5400000000000}, {"1 Hour", 3600000000000}, {"14 days", 1209600000000000},
        {"2w", 1209600000000000},  {"1y", 31536000000000000}, {"2 Years", 63072000000000000},
        {"1M", 60000000000},
    };
    static const char *const bad[] = {"",        "14",  "s",    "14 days ago",      "1 m s",
                                      "1 month", "-1s", "1,5s", "99999999999 weeks"};
    uint64_t ns;

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(cases); i++) {
        assert_true(str_to_ns(cases[i].text, &ns));
        assert_int_equal(ns, cases[i].ns);
    }
    for (uint32_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(str_to_ns(bad[i], &ns));
    assert_true(str_may_mean_months("6M") && str_may_mean_months("1.5 M"));
    assert_false(str_may_mean_months("6m") || str_may_mean_months("6MIN") ||
                 str_may_mean_months("M"));
}

static void sizes_are_shown_in_the_unit_that_keeps_them_short(void **state)
{
    static const struct {
        uint64_t bytes;
        const char *text;
    } cases[] = {
        {0, "0 B"},
        {1023, "1023 B"},
        {1024, "1.00 KiB"},
        {1536, "1.50 KiB"},
        {1048575, "1.00 MiB"},
        {8ull << 30, "8.00 GiB"},
        {(8ull << 30) + (8ull << 30) / 10, "8.80 GiB"},
        {UINT64_MAX, "16384.00 PiB"},
    };
    char text[32];

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(cases); i++) {
        size_to_str(cases[i].bytes, text, sizeof(text));
        assert_string_equal(text, cases[i].text);
    }
}

static void times_are_shown_in_the_largest_unit_of_which_there_are_two(void **state)
{
    (void)state;
    static const struct {
        uint64_t ms;
        const char *text;
    } cases[] = {{0, "0.0 s"},          {1999, "1.9 s"},          {119999, "119.9 s"},
                 {120000, "2 minutes"}, {7200000, "2 hours"},     {172799999, "47 hours"},
                 {172800000, "2 days"}, {34560000000, "400 days"}};
    char text[32];

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        ms_to_str(cases[i].ms, text, sizeof(text));
        assert_string_equal(text, cases[i].text);
    }
}

static void names_begin_with_a_letter_or_digit_and_hold_128_characters(void **state)
{
    char long_name[130];

    (void)state;
    assert_true(name_is_valid("a"));
    assert_true(name_is_valid("0/vm.disk_1-x"));
    assert_false(name_is_valid(""));
    assert_false(name_is_valid("-a"));
    assert_false(name_is_valid(".a"));
    assert_false(name_is_valid("a@b"));
    assert_false(name_is_valid("a b"));
    assert_false(name_is_valid("\xc3\xa4"));
    memset(long_name, 'a', sizeof(long_name));
    long_name[129] = '\0';
    assert_false(name_is_valid(long_name));
    long_name[128] = '\0';
    assert_true(name_is_valid(long_name));
}

static void hex_goes_there_and_back_and_takes_exactly_its_digits(void **state)
{
    static const uint8_t data[] = {0x00, 0x1f, 0xa0, 0xff};
    uint8_t back[4];
    char text[9];

    (void)state;
    hex_encode(data, 4, text, sizeof(text));
    assert_string_equal(text, "001fa0ff");
    assert_true(hex_decode("001FA0ff", back, 4));
    assert_memory_equal(data, back, 4);
    assert_false(hex_decode("001fa0f", back, 4));
    assert_false(hex_decode("001fa0fff", back, 4));
    assert_false(hex_decode("001fa0fg", back, 4));
    assert_false(hex_decode("", back, 4));
}

static void a_copy_that_does_not_fit_leaves_nothing(void **state)
{
    char dst[4] = "xyz";

    (void)state;
    assert_true(str_copy(dst, sizeof(dst), "abc"));
    assert_string_equal(dst, "abc");
    assert_false(str_copy(dst, sizeof(dst), "abcd"));
    assert_string_equal(dst, "");
}

static void a_word_is_quoted_if_a_shell_would_read_more_into_it(void **state)
{
    static const struct {
        const char *src, *word;
    } cases[] = {
        {"/var/lib/skerry", "/var/lib/skerry"},
        {"nbd://10.0.0.1:10809/vol1", "nbd://10.0.0.1:10809/vol1"},
        {"", "''"},
        {"a b;echo hi", "'a b;echo hi'"},
        {"$(id)`id`\"\\", "'$(id)`id`\"\\'"},
        {"it's", "'it'\\''s'"},
        {"'", "''\\'''"},
        {"~root", "'~root'"},
        {"http://[::1]:9000", "'http://[::1]:9000'"},
        {"two\nlines", "'two\nlines'"},
    };
    char word[64];

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(cases); i++)
        assert_string_equal(shell_word(cases[i].src, word, sizeof(word)), cases[i].word);
}

static void a_word_is_never_cut(void **state)
{
    char word[8];

    (void)state;
    assert_string_equal(shell_word("1234567", word, sizeof(word)), "1234567");
    assert_string_equal(shell_word("12345678", word, sizeof(word)), "...");
    assert_string_equal(shell_word("1 345", word, sizeof(word)), "'1 345'");
    assert_string_equal(shell_word("1 3456", word, sizeof(word)), "...");
    assert_string_equal(shell_word("1'", word, sizeof(word)), "'1'\\'''");
    assert_string_equal(shell_word("12'", word, sizeof(word)), "...");
}

static void a_mistyped_word_has_a_nearest_one(void **state)
{
    static const struct {
        const char *asked, *word;
    } cases[] = {
        {"imgae", "image"}, {"vloume", "volume"}, {"statsu", "status"}, {"IMAGE", "image"},
        {"vol", "volume"},  {"pol", "pool"},      {"xyz", NULL},        {"", NULL},
    };
    static const char *const words[] = {"image", "volume", "pool", "status"};
    char longest[200];

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(cases); i++) {
        struct nearest n = nearest_to(cases[i].asked);
        for (uint32_t k = 0; k < COUNT_OF(words); k++)
            nearest_try(&n, words[k]);
        if (cases[i].word == NULL)
            assert_null(n.word);
        else
            assert_string_equal(n.word, cases[i].word);
    }
    assert_int_equal(nearest_distance("abcd", "acbd"), 1);
    assert_int_equal(nearest_distance("kitten", "sitting"), 3);
    memset(longest, 'x', sizeof(longest) - 1);
    longest[sizeof(longest) - 1] = '\0';
    struct nearest n = nearest_to(longest);
    nearest_try(&n, "image");
    assert_null(n.word);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_are_whole_decimal_texts_that_fit),
        cmocka_unit_test(sizes_are_bytes_or_powers_of_1024),
        cmocka_unit_test(times_have_a_unit),
        cmocka_unit_test(sizes_are_shown_in_the_unit_that_keeps_them_short),
        cmocka_unit_test(times_are_shown_in_the_largest_unit_of_which_there_are_two),
        cmocka_unit_test(names_begin_with_a_letter_or_digit_and_hold_128_characters),
        cmocka_unit_test(hex_goes_there_and_back_and_takes_exactly_its_digits),
        cmocka_unit_test(a_copy_that_does_not_fit_leaves_nothing),
        cmocka_unit_test(a_word_is_quoted_if_a_shell_would_read_more_into_it),
        cmocka_unit_test(a_word_is_never_cut),
        cmocka_unit_test(a_mistyped_word_has_a_nearest_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
