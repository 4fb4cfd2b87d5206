/* A run is killed or frozen before and after each of its calls. Every listed point must restore. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <poll.h>

#include "tests/unit/backup/rig.h"

enum { USED_SLOTS = 36 };

/* Each model replaces a different half of the one before, so that each run has packs to prune. */
static struct model model_for(uint64_t number)
{
    struct model m = {0};

    for (size_t slot = 0; slot < USED_SLOTS; slot++) {
        const bool is_changed =
            number > 1 && (slot + number * USED_SLOTS / 3) % USED_SLOTS < USED_SLOTS / 2;
        m.seeds[slot * 10] = (uint16_t)(slot + 100 * (is_changed ? number : 1));
    }
    return m;
}

static struct memory first_point(void)
{
    const struct model model = model_for(1);
    struct memory memory = {0};
    struct rig rig;

    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &model}, &p));
    backup_repo_close(rig.repo);
    return memory;
}

struct fault {
    uint64_t at;
    bool has_come;
    struct memory *memory;
    struct rig newer;
    struct backup_run *newer_run;
};

static int kill_hook(struct memory_target *t, uint64_t moment, struct problem *p)
{
    struct fault *f = t->arg;

    f->has_come |= moment >= f->at;
    return f->has_come ? backup_fail(p, BACKUP_UNREACHABLE, "killed") : 0;
}

/* Run 2, which keeps only its own point. */
static int run_with_fault(struct fault *f,
                          int (*hook)(struct memory_target *, uint64_t, struct problem *),
                          struct problem *p)
{
    const struct model model = model_for(2);
    struct plan plan = {
        .number = 2, .model = &model, .keeps = 1, .overlaps = true, .checkpoint_every = 150};
    struct rig rig;

    rig_open(&rig, f->memory);
    rig.target.hook = hook;
    rig.target.arg = f;
    const int result = run_plan(rig.repo, &plan, p);
    backup_repo_close(rig.repo);
    return result;
}

/* It leaves no garbage of the runs before. */
static struct backup_run_stats run_cleanly(struct memory *memory, uint64_t number, uint64_t like)
{
    const struct model model = model_for(like);
    struct plan plan = {.number = number, .model = &model, .keeps = 1};
    struct backup_verified verified;
    struct rig rig;

    rig_open(&rig, memory);
    must(run_plan(rig.repo, &plan, &p));
    must(backup_verify(rig.repo, &(struct backup_verify_config){0}, &verified, &p));
    check(verified.damaged == 0 && plan.stats.packs_damaged == 0);
    check(memory->count == 2 + verified.points + verified.packs); /* with the markers */
    check_point(rig.repo, number);
    backup_repo_close(rig.repo);
    return plan.stats;
}

static void a_run_that_is_killed_at_any_call_harms_no_point(void **state)
{
    struct memory start = first_point();
    uint64_t at = 0, least_stored = UINT64_MAX;
    struct problem problem;

    (void)state;
    for (bool has_come = true; has_come; at++) {
        struct memory memory = memory_copy(&start);
        struct fault f = {.at = at, .memory = &memory};
        const int result = run_with_fault(&f, kill_hook, &problem);
        has_come = f.has_come;
        assert_int_equal(result, has_come ? -1 : 0);
        const uint64_t newest = check_points(&memory);
        assert_in_range(newest, has_come ? 1 : 2, 2);
        const struct backup_run_stats next = run_cleanly(&memory, 3, 2 + at % 2);
        if (newest == 1 && at % 2 == 0 && next.chunks_stored - next.chunks_moved < least_stored)
            least_stored = next.chunks_stored - next.chunks_moved;
        memory_free(&memory);
    }
    assert_in_range(at, 40, 200);
    assert_in_range(least_stored, 0, USED_SLOTS / 4); /* it went on from a checkpoint */
    memory_free(&start);
}

static int overtake_hook(struct memory_target *t, uint64_t moment, struct problem *p)
{
    struct fault *f = t->arg;

    (void)p;
    if (moment == f->at) {
        f->has_come = true;
        run_cleanly(f->memory, 3, 3);
    }
    return 0;
}

static void a_frozen_run_that_wakes_after_a_newer_one_has_pruned_harms_no_point(void **state)
{
    struct memory start = first_point();
    struct problem problem;
    size_t superseded = 0;

    (void)state;
    for (uint64_t at = 0, has_come = true; has_come; at++) {
        struct memory memory = memory_copy(&start);
        struct fault f = {.at = at, .memory = &memory};
        if (run_with_fault(&f, overtake_hook, &problem) < 0)
            superseded += backup_error_is(&problem, BACKUP_SUPERSEDED);
        has_come = f.has_come;
        assert_int_equal(check_points(&memory), has_come ? 3 : 2);
        run_cleanly(&memory, 4, 3);
        memory_free(&memory);
    }
    assert_true(superseded > 10);
    memory_free(&start);
}

static int begin_newer_hook(struct memory_target *t, uint64_t moment, struct problem *ignored)
{
    struct fault *f = t->arg;

    (void)ignored;
    if (moment == f->at) {
        rig_open(&f->newer, f->memory);
        must(begin_run(f->newer.repo, 3, &f->newer_run, &p));
    }
    return 0;
}

/* The newer run retains the first point, which the older one would prune. */
static void a_frozen_run_that_wakes_during_a_newer_one_leaves_its_parent_alone(void **state)
{
    const struct model model = model_for(3);
    struct memory start = first_point();
    struct problem problem;

    (void)state;
    for (uint64_t at = 0, has_come = true; has_come; at++) {
        struct memory memory = memory_copy(&start);
        struct fault f = {.at = at, .memory = &memory};
        struct plan plan = {.number = 3, .model = &model};
        if (run_with_fault(&f, begin_newer_hook, &problem) < 0)
            assert_true(backup_error_is(&problem, BACKUP_SUPERSEDED));
        has_come = f.newer_run != NULL;
        if (has_come) {
            must(write_object(f.newer_run, &plan, &p));
            must(end_run(f.newer_run, &plan, &p));
            backup_run_close(f.newer_run);
            backup_repo_close(f.newer.repo);
        }
        assert_int_equal(check_points(&memory), has_come ? 3 : 2);
        memory_free(&memory);
    }
    memory_free(&start);
}

static void a_used_number_and_another_owner_are_refused(void **state)
{
    struct memory memory = first_point();
    struct backup_run *run;
    struct problem problem;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    assert_int_equal(begin_run(rig.repo, 1, &run, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_SUPERSEDED));
    const struct backup_run_config other = {.number = 2, .owner = "other"};
    assert_int_equal(backup_run_begin(rig.repo, &other, &run, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_REFUSED));
    assert_int_equal(check_points(&memory), 1);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void an_empty_listing_deletes_nothing(void **state)
{
    const struct model model = model_for(2);
    struct memory memory = first_point();
    struct plan plan = {.number = 2, .model = &model};
    struct problem problem;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    rig.target.hides = "runs/";
    assert_int_equal(run_plan(rig.repo, &plan, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_UNREACHABLE));
    rig.target.hides = "packs/";
    plan.number = 3;
    plan.keeps = 1;
    assert_int_equal(run_plan(rig.repo, &plan, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_DAMAGED));
    assert_int_equal(check_points(&memory), 1);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static int fill_hook(struct memory_target *t, uint64_t moment, struct problem *p)
{
    struct fault *f = t->arg;

    f->has_come |= moment == f->at;
    return moment == f->at ? backup_fail(p, BACKUP_FULL, "full") : 0;
}

static void a_run_goes_on_after_one_object_has_failed(void **state)
{
    const struct model model = model_for(2);
    struct memory start = first_point();
    struct problem problem;

    (void)state;
    for (uint64_t at = 0, has_come = true; has_come; at++) {
        struct memory memory = memory_copy(&start);
        struct plan plan = {.number = 2, .model = &model, .keeps = 1, .checkpoint_every = 150};
        struct backup_run *run;
        struct rig rig;
        rig_open(&rig, &memory);
        must(begin_run(rig.repo, 2, &run, &p));
        struct fault f = {.at = at};
        rig.target.hook = fill_hook;
        rig.target.arg = &f;
        if (write_object(run, &plan, &problem) < 0)
            assert_true(backup_error_is(&problem, BACKUP_FULL));
        has_come = f.has_come;
        rig.target.hook = NULL;
        plan = (struct plan){.number = 2, .model = &model, .keeps = 1, .name = at % 2 ? "a" : "b"};
        must(write_object(run, &plan, &p));
        must(end_run(run, &plan, &p));
        backup_run_close(run);
        backup_repo_close(rig.repo);
        assert_int_equal(check_points(&memory), 2);
        memory_free(&memory);
    }
    memory_free(&start);
}

static int hang_hook(struct memory_target *t, uint64_t moment, struct problem *p)
{
    (void)moment;
    return target_sleep(&t->target, 3600 * UINT64_C(1000)) ? 0 : target_cancelled(p);
}

static int await_unless_hung(void *arg, int fd, struct problem *p)
{
    const struct memory_target *t = arg;

    if (t->hook != NULL)
        return problem_set(p, PROBLEM_INTERRUPTED, "stopped", "stopped");
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1) == 1 ? 0 : -1;
}

static void the_caller_can_interrupt_a_target_that_hangs(void **state)
{
    struct memory memory = first_point();
    struct rig rig = {.target = memory_target(&memory)};
    struct backup_repo_config config = rig_config(&rig);
    struct backup_run *run;
    struct problem problem;

    (void)state;
    config.await = await_unless_hung;
    config.arg = &rig.target;
    must(backup_repo_open(&config, &rig.repo, &p));
    rig.target.hook = hang_hook;
    assert_int_equal(begin_run(rig.repo, 2, &run, &problem), -1);
    assert_string_equal(problem.code, "stopped");
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_run_that_is_killed_at_any_call_harms_no_point),
        cmocka_unit_test(a_frozen_run_that_wakes_after_a_newer_one_has_pruned_harms_no_point),
        cmocka_unit_test(a_frozen_run_that_wakes_during_a_newer_one_leaves_its_parent_alone),
        cmocka_unit_test(a_used_number_and_another_owner_are_refused),
        cmocka_unit_test(an_empty_listing_deletes_nothing),
        cmocka_unit_test(a_run_goes_on_after_one_object_has_failed),
        cmocka_unit_test(the_caller_can_interrupt_a_target_that_hangs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
