/* Which loop serves a disk, and when a loop is saturated (node/disks/loop_plan.h). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/param.h>

#include <cmocka.h>

#include "node/disks/loop_plan.h"

struct tally {
    uint32_t loops, hdd_loops; /* in use; with HDDs alone */
    uint32_t lone_flash;       /* disks with a loop of their own */
    uint32_t fewest, most;     /* disks of a loop in use */
};

static struct tally tally_of(const struct loop_plan *p)
{
    struct tally t = {.fewest = UINT32_MAX};

    for (const struct loop_disks *l = p->loops; l < p->loops + DISK_LOOPS_MAX; l++) {
        if (l->flash + l->hdds == 0)
            continue;
        t.loops++;
        t.hdd_loops += l->flash == 0;
        t.lone_flash += l->flash == 1 && l->hdds == 0;
        t.fewest = MIN(t.fewest, l->flash + l->hdds);
        t.most = MAX(t.most, l->flash + l->hdds);
    }
    return t;
}

/* As at the start of a node. */
static struct loop_plan plan_of(uint32_t cores, uint32_t setting, uint32_t flash, uint32_t hdds)
{
    struct loop_plan p = {.cores = cores, .setting = setting};

    for (uint32_t i = 0; i < flash + hdds; i++)
        loop_plan_add(&p, i >= flash);
    return p;
}

static void check_default(uint32_t cores, uint32_t flash, uint32_t hdds)
{
    const struct loop_plan p = plan_of(cores, 0, flash, hdds);
    const struct tally t = tally_of(&p);

    if (cores < 2 * flash) {
        assert_int_equal(t.loops, MAX(cores / 2, 1));
        assert_true(hdds > 0 || t.most - t.fewest <= 1);
        return;
    }
    assert_int_equal(t.lone_flash, flash);
    assert_int_equal(t.hdd_loops, MIN(MAX(cores / 2 - flash, 1), howmany(hdds, HDDS_PER_LOOP)));
    assert_int_equal(t.loops, flash + t.hdd_loops);
}

static void flash_has_its_own_loop_with_two_cores_for_each_and_otherwise_shares(void **state)
{
    (void)state;

    for (uint32_t cores = 1; cores <= 130; cores += cores < 18 ? 1 : 7) {
        for (uint32_t flash = 0; flash <= DISK_LOOPS_MAX; flash += flash < 10 ? 1 : 9) {
            for (uint32_t hdds = 0; flash + hdds <= DISK_LOOPS_MAX; hdds += hdds < 6 ? 1 : 11)
                check_default(cores, flash, hdds);
        }
    }
}

static void a_setting_overrides_cores_and_kinds(void **state)
{
    (void)state;

    for (uint32_t cores = 1; cores <= 64; cores *= 8) {
        struct loop_plan p = plan_of(cores, 1, 5, 5);
        assert_int_equal(tally_of(&p).loops, 1);
        p = plan_of(cores, 3, 7, 0);
        assert_true(tally_of(&p).loops == 3 && tally_of(&p).most == 3);
        p = plan_of(cores, DISK_LOOPS_MAX, 30, 34);
        assert_int_equal(tally_of(&p).most, 1);
    }
}

static void a_disk_that_is_added_gets_the_best_loop_that_is_left(void **state)
{
    struct loop_plan p = plan_of(8, 0, 3, 4);
    (void)state;

    assert_int_equal(loop_plan_add(&p, false), 4); /* its own, since the HDDs cannot move */
    assert_int_equal(loop_plan_add(&p, false), 0); /* there are no cores for a fifth */
    p.loops[2].flash = p.loops[0].flash = 0;
    assert_int_equal(loop_plan_add(&p, false), 0); /* the loop of a disk that is gone */
}

static void the_remedy_depends_on_disks_and_cores(void **state)
{
    struct loop_plan p = plan_of(4, 0, 3, 0);
    (void)state;

    assert_int_equal(loop_plan_remedy(&p, 0), LOOP_REMEDY_LOOPS);
    assert_int_equal(loop_plan_remedy(&p, 1), LOOP_REMEDY_DISKS);
    p = plan_of(2, 2, 4, 0);
    assert_int_equal(loop_plan_remedy(&p, 0), LOOP_REMEDY_CORES);
}

static void sample(struct loop_load *l, uint32_t times, int64_t permille)
{
    while (times-- > 0)
        loop_load_sample(l, permille * 5000000, 5000000000);
}

static void only_a_lasting_load_saturates_and_a_dip_does_not_end_that(void **state)
{
    struct loop_load l = {0};
    (void)state;

    sample(&l, LOOP_SATURATED_SAMPLES - 1, 1200);
    assert_int_equal(l.permille, 1000);
    sample(&l, 1, LOOP_SATURATED_PERMILLE - 1);
    sample(&l, LOOP_SATURATED_SAMPLES - 1, LOOP_SATURATED_PERMILLE);
    assert_false(l.is_saturated);
    sample(&l, 1, LOOP_SATURATED_PERMILLE);
    sample(&l, 3, LOOP_RELIEVED_PERMILLE);
    assert_true(l.is_saturated);
    sample(&l, 1, -3); /* a loop that polls may seem to have worked less than not at all */
    assert_true(!l.is_saturated && l.permille == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(flash_has_its_own_loop_with_two_cores_for_each_and_otherwise_shares),
        cmocka_unit_test(a_setting_overrides_cores_and_kinds),
        cmocka_unit_test(a_disk_that_is_added_gets_the_best_loop_that_is_left),
        cmocka_unit_test(the_remedy_depends_on_disks_and_cores),
        cmocka_unit_test(only_a_lasting_load_saturates_and_a_dip_does_not_end_that),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
