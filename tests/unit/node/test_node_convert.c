/* Which conversion the leader runs next, over a map made by hand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "admin/jobs/job.h"
#include "node/internal.h"

enum { NONE, FIRST, SECOND, NOW = 10000, HOUR = 3600 };

static struct map_pool pools[] = {
    {.id = FIRST, .converts_to = 3}, {.id = SECOND, .converts_to = 4}, {.id = 3}, {.id = 4}};
static struct map_setting orders[] = {{.name = "convert.1.3", .value = "-"},
                                      {.name = "convert.2.4", .value = "-"},
                                      {.name = "pause.convert", .value = "1"}};
static struct map_image image = {.id = 1, .pool = SECOND};
static struct map_note frozen = {.id = 1, .frozen = 1};

static struct map two_conversions(void)
{
    return (struct map){.pools = pools,
                        .pools_count = 4,
                        .settings = orders,
                        .settings_count = 2,
                        .images = &image,
                        .images_count = 1,
                        .notes = &frozen};
}

static uint32_t chosen(struct runner *c, const struct map *m, uint64_t now)
{
    return node_job_choose(c, &job_kind_convert, &(struct job_view){.map = m}, now).id;
}

static void pools_take_turns_and_rest(void **state)
{
    const struct map m = two_conversions();
    struct runner c = {.rests = {{.subject = FIRST, .len_s = 60, .end_s = NOW + 60}}};
    (void)state;

    assert_int_equal(chosen(&c, &m, NOW), SECOND);
    c.rests[1] = (struct runner_rest){.subject = SECOND, .len_s = 2, .end_s = NOW + 2};
    assert_int_equal(chosen(&c, &m, NOW + 1), NONE);
    assert_int_equal(chosen(&c, &m, NOW + 100), SECOND);
    c.rests[1].end_s = NOW + 61;
    assert_int_equal(chosen(&c, &m, NOW + 100), FIRST);
}

static void a_run_goes_on_until_its_conversion_is_taken_back(void **state)
{
    struct map m = two_conversions();
    struct runner c = {.child.pid = 1, .subject = SECOND};
    (void)state;

    assert_int_equal(chosen(&c, &m, NOW), SECOND);
    m.settings_count = 1;
    assert_int_equal(chosen(&c, &m, NOW), NONE);
}

static void an_image_that_was_left_read_only_waits_for_no_other_pool_and_no_long_rest(void **state)
{
    struct map m = two_conversions();
    struct runner c = {.rests = {{.subject = SECOND, .len_s = HOUR, .end_s = NOW + HOUR}}};
    (void)state;

    assert_int_equal(chosen(&c, &m, NOW), FIRST);
    m.notes_count = 1;
    assert_int_equal(chosen(&c, &m, NOW), NONE);
    assert_int_equal(chosen(&c, &m, NOW + 10), SECOND);
}

static void a_pause_stops_the_worker_but_leaves_no_image_read_only(void **state)
{
    struct map m = two_conversions();
    struct runner c = {.child.pid = 1, .subject = SECOND};
    (void)state;

    m.settings_count = 3;
    assert_int_equal(chosen(&c, &m, NOW), NONE);
    c.child.pid = 0;
    m.notes_count = 1;
    assert_int_equal(chosen(&c, &m, NOW), SECOND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pause_stops_the_worker_but_leaves_no_image_read_only),
        cmocka_unit_test(pools_take_turns_and_rest),
        cmocka_unit_test(a_run_goes_on_until_its_conversion_is_taken_back),
        cmocka_unit_test(an_image_that_was_left_read_only_waits_for_no_other_pool_and_no_long_rest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
