/* Orders for copies in the background, and which one the leader runs next, over a map made by hand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "admin/jobs/job.h"
#include "meta/copy.h"
#include "node/internal.h"

enum { NONE, OLDER = 7, NEWER = 9, NOW = 10000 };

/* Two that are ordered at once get the same number. */
static struct map_setting orders[] = {{.id = NEWER, .name = "copy/a", .value = "5 3 0 0 3 0 0 "},
                                      {.id = 1, .name = "convert.1.3", .value = "-"},
                                      {.id = OLDER, .name = "copy/b", .value = "5 3 0 0 3 0 0 "}};

static uint32_t chosen(struct runner *r, uint32_t orders_count, uint64_t now)
{
    const struct map m = {.settings = orders, .settings_count = orders_count};

    return node_job_choose(r, &job_kind_copy, &(struct job_view){.map = &m}, now).id;
}

static void the_oldest_is_first_and_one_that_fails_lets_others_pass(void **state)
{
    struct runner r = {0};
    (void)state;

    assert_int_equal(chosen(&r, 3, NOW), OLDER);
    r.rests[0] = (struct runner_rest){.subject = OLDER, .end_s = NOW + 2};
    assert_int_equal(chosen(&r, 3, NOW + 100), NEWER);
    r.rests[1] = (struct runner_rest){.subject = NEWER, .end_s = NOW + 4};
    assert_int_equal(chosen(&r, 3, NOW + 1), NONE);
    assert_int_equal(chosen(&r, 3, NOW + 100), OLDER);
}

static void no_rest_is_forgotten_however_many_copies_fail(void **state)
{
    struct runner r = {0};
    (void)state;

    for (r.subject = 1; r.subject <= META_SETTINGS_MAX; r.subject++)
        runner_rest(&r, 60);
    for (uint32_t subject = 1; subject <= META_SETTINGS_MAX; subject++)
        assert_non_null(runner_rest_of(&r, subject));
}

static void a_run_goes_on_until_its_order_is_gone(void **state)
{
    struct runner r = {.child.pid = 1, .subject = NEWER};
    (void)state;

    assert_int_equal(chosen(&r, 3, NOW), NEWER);
    r.subject = OLDER;
    assert_int_equal(chosen(&r, 2, NOW), NONE);
}

/* A run compares what it has read and written again with what the state has. */
static void the_longest_order_is_written_as_it_was_read(void **state)
{
    struct copy_order o = {.number = UINT32_MAX,
                           .last = UINT32_MAX,
                           .with_snapshots = true,
                           .since = UINT32_MAX - 2,
                           .moment = UINT32_MAX - 1,
                           .done = 1ull << 60,
                           .turn = UINT32_MAX};
    struct map_setting first, second;
    char unready[META_NAME_MAX];
    (void)state;

    memset(o.name, 'n', COPY_NAME_MAX);
    memset(o.trouble, 0xc3, sizeof(o.trouble) - 1);
    copy_order_write(&o, &first);
    assert_true(copy_order_read(&first, &o));
    copy_order_write(&o, &second);
    assert_string_equal(first.value, second.value);
    assert_true(o.since == UINT32_MAX - 2 && o.done == 1ull << 60 && o.trouble[0] == '?');
    copy_unready_name(&o, unready);
    assert_string_equal(unready + COPY_NAME_MAX, ".unready.4294967295");
}

static void what_is_no_order_is_not_read(void **state)
{
    static const struct map_setting others[] = {
        {.name = "user/a", .value = "9 3 0 0 3 0 0 "},
        {.name = "copy/a", .value = "9 3 0 0 3 0 0"},
        {.name = "copy/a", .value = "9 3 0 0 3  0 "},
        {.name = "copy/a", .value = "4294967296 3 0 0 3 0 0 "},
    };
    struct copy_order o;
    (void)state;

    for (size_t i = 0; i < COUNT_OF(others); i++)
        assert_false(copy_order_read(&others[i], &o));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_oldest_is_first_and_one_that_fails_lets_others_pass),
        cmocka_unit_test(no_rest_is_forgotten_however_many_copies_fail),
        cmocka_unit_test(a_run_goes_on_until_its_order_is_gone),
        cmocka_unit_test(the_longest_order_is_written_as_it_was_read),
        cmocka_unit_test(what_is_no_order_is_not_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
