#include "base/date.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"

static struct slice slice_of(const char *text)
{
    return (struct slice){text, strlen(text)};
}

static void dates_are_in_utc_unless_they_have_an_offset(void **state)
{
    static const struct {
        const char *text;
        int64_t ms;
    } cases[] = {
        {"1970-01-02", 86400000},
        {"2000-02-29", 951782400000},
        {"2000-02-29T00:00:01.5Z", 951782401500},
        {"2000-02-29T02:00:00+02:00", 951782400000},
        {"2016-12-31T23:59:60Z", 1483228800000},
    };
    int64_t ms;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        assert_true(date_parse(slice_of(cases[i].text), &ms));
        assert_int_equal(ms, cases[i].ms);
    }
}

static void a_day_that_does_not_exist_is_refused_unless_it_was_stored(void **state)
{
    static const char *const impossible[] = {"2035-02-30", "2035-02-29", "2100-02-29",
                                             "2035-04-31T12:00:00Z"};
    static const char *const malformed[] = {"", "2035-13-01", "2035-01-32", "2035-01-01 x", "1y"};
    int64_t ms, march_ms;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(impossible); i++)
        assert_false(date_parse(slice_of(impossible[i]), &ms));
    for (size_t i = 0; i < COUNT_OF(malformed); i++)
        assert_false(date_parse_stored(slice_of(malformed[i]), &ms));
    assert_true(date_parse_stored(slice_of("2035-02-30"), &ms));
    assert_true(date_parse(slice_of("2035-03-02"), &march_ms));
    assert_int_equal(ms, march_ms);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dates_are_in_utc_unless_they_have_an_offset),
        cmocka_unit_test(a_day_that_does_not_exist_is_refused_unless_it_was_stored),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
