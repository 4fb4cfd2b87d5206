/*
 * Requests to a target overlap, within bounds, and a head still waits for its packs. The tests count the
 * requests that are in flight: the target holds requests back until enough of them have arrived.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <time.h>
#include <unistd.h>

#include "backup/repo/internal.h"
#include "tests/unit/backup/rig.h"

enum { OVERLAP = 8, PATIENCE_MS = 30000, LOCK_S = 86400 };

struct gate {
    uint32_t passes;                  /* so many requests for packs are not held back */
    uint32_t wanted;                  /* the others wait until so many are in flight */
    uint32_t fails_from, fails_count; /* by the order of arrival, from 1 */
    _Atomic uint32_t arrived, in_flight;
    atomic_bool is_open, has_given_up;
};

static int hold_packs(struct memory_target *t, const char *name, struct problem *p)
{
    struct gate *g = t->arg;

    if (strncmp(name, PACKS_FOLDER, strlen(PACKS_FOLDER)) != 0)
        return 0;
    const uint32_t number = ++g->arrived, in_flight = ++g->in_flight;
    check(in_flight <= backup_target_calls_max(&t->target));
    if (in_flight >= g->wanted)
        g->is_open = true;
    for (int ms = 0; number > g->passes && !g->is_open && !g->has_given_up; ms++) {
        usleep(1000);
        if (ms == PATIENCE_MS)
            g->has_given_up = true;
    }
    g->in_flight--;
    return number - g->fails_from < g->fails_count ? backup_fail(p, BACKUP_FULL, "full") : 0;
}

static void set_gate(struct rig *rig, struct gate *g)
{
    rig->target.gate = g != NULL ? hold_packs : NULL;
    rig->target.arg = g;
}

static void expect_overlap(const struct gate *g)
{
    assert_true(g->is_open);
    assert_false(g->has_given_up);
}

static struct model full_model(uint16_t first_seed)
{
    struct model model;

    for (size_t slot = 0; slot < SLOTS; slot++)
        model.seeds[slot] = (uint16_t)(first_seed + slot);
    return model;
}

static void the_packs_of_one_object_are_uploaded_and_downloaded_together(void **state)
{
    const struct model model = full_model(1);
    struct gate up = {.wanted = OVERLAP}, down = {.passes = 2, .wanted = OVERLAP};
    struct memory memory = {0};
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    set_gate(&rig, &up);
    struct backup_run *run;
    must(begin_run(rig.repo, 1, &run, &p));
    must(write_object(run, &(struct plan){.model = &model}, &p));
    expect_overlap(&up);
    set_gate(&rig, &down); /* The index has two packs. */
    check_object(rig.repo, backup_run_point(run)->objects);
    expect_overlap(&down);
    backup_run_close(run);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void packs_are_verified_and_deleted_together(void **state)
{
    const struct model first = full_model(1), second = full_model(1000);
    struct gate verifying = {.wanted = OVERLAP}, deleting = {.wanted = OVERLAP};
    struct memory memory = {0};
    struct backup_verified verified;
    struct backup_run *run;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &first}, &p));
    set_gate(&rig, &verifying);
    must(backup_verify(rig.repo, &(struct backup_verify_config){0}, &verified, &p));
    expect_overlap(&verifying);
    assert_int_equal(verified.damaged, 0);

    set_gate(&rig, NULL);
    must(begin_run(rig.repo, 2, &run, &p));
    must(write_object(run, &(struct plan){.model = &second}, &p));
    backup_run_forget(run, 1);
    must(backup_run_commit(run, &(struct backup_commit){0}, &p));
    set_gate(&rig, &deleting);
    must(backup_run_prune(run, &p));
    expect_overlap(&deleting);
    assert_int_equal(backup_run_stats(run).packs_removed, verified.packs);
    backup_run_close(run);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

/* Each run changes one chunk, so each leaf of the index ends up in a pack of its own. */
static void the_index_pages_of_an_aged_point_are_downloaded_together(void **state)
{
    struct gate g = {.passes = 3, .wanted = OVERLAP};
    struct memory memory = {0};
    struct model model = full_model(1);
    struct rig rig = {.target = memory_target(&memory)};
    struct backup_repo_config config = rig_config(&rig);
    struct backup_point *point;
    struct applier a = {0};

    (void)state;
    config.page_entries = 24;
    must(backup_repo_create(&config, "owner", &rig.repo, &p));
    for (uint16_t number = 1; number <= 17; number++) {
        model.seeds[(size_t)number % 16 * 24 + 1] = (uint16_t)(1000 + number);
        must(run_plan(rig.repo, &(struct plan){.number = number, .model = &model}, &p));
    }
    backup_repo_close(rig.repo);
    rig_open(&rig, &memory);
    must(backup_point_load(rig.repo, 17, &point, &p));
    set_gate(&rig, &g);
    const struct backup_sink sink = {applier_take, &a, .skips_data = true};
    must(backup_read(rig.repo, &point->objects->index, NULL, 0, BACKUP_KEY_END, &sink, &p));
    expect_overlap(&g);
    assert_int_equal(a.chunks, SLOTS);
    assert_in_range(g.arrived, OVERLAP, 17); /* No pack was read twice. */
    backup_point_free(point);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

/* Objects of one chunk, and so of two packs each. */
static int write_small_objects(struct backup_run *run, size_t count, uint16_t seed,
                               struct problem *p)
{
    char name[32];

    for (size_t i = 0; i < count; i++) {
        snprintf(name, sizeof(name), "object-%zu", i);
        struct plan plan = {.model = &(struct model){{seed}}, .name = name, .overlaps = true};
        if (write_object(run, &plan, p) < 0)
            return -1;
    }
    return 0;
}

static void the_requests_of_small_objects_overlap(void **state)
{
    struct gate up = {.wanted = 2 * OVERLAP}, down = {.wanted = OVERLAP};
    struct memory memory = {0};
    struct backup_run *run;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(begin_run(rig.repo, 1, &run, &p));
    set_gate(&rig, &up);
    must(write_small_objects(run, 100, 1, &p));
    must(write_small_objects(run, 100, 2, &p)); /* It reads pages that may still be in flight. */
    must(end_run(run, &(struct plan){.number = 1}, &p));
    expect_overlap(&up);
    backup_run_close(run);
    backup_repo_close(rig.repo);

    rig_open(&rig, &memory);
    must(begin_run(rig.repo, 2, &run, &p));
    set_gate(&rig, &down);
    const struct backup_object *objects = backup_run_point(run)->objects;
    for (size_t i = 0; i < BACKUP_PREFETCH_MAX; i++)
        backup_writer_prefetch(run, objects[i].name);
    for (size_t i = 0; i < BACKUP_PREFETCH_MAX; i++)
        check_object(rig.repo, &objects[i]);
    expect_overlap(&down);
    assert_int_equal(down.arrived, 2 * BACKUP_PREFETCH_MAX);
    backup_run_close(run);
    backup_repo_close(rig.repo);
    assert_int_equal(check_points(&memory), 1);
    memory_free(&memory);
}

/* All writers have finished before the first upload ends. */
static void no_head_is_written_after_an_overlapping_upload_has_failed(void **state)
{
    (void)state;
    for (uint32_t failing = 1; failing <= OVERLAP; failing++) {
        struct gate g = {.wanted = OVERLAP, .fails_from = failing, .fails_count = 1};
        struct memory memory = {0};
        struct backup_points list;
        struct backup_run *run;
        struct problem problem;
        struct rig rig;
        rig_open(&rig, &memory);
        must(begin_run(rig.repo, 1, &run, &p));
        set_gate(&rig, &g);
        must(write_small_objects(run, OVERLAP / 2, 1, &p));
        for (int attempt = 0; attempt < 2; attempt++) {
            assert_int_equal(backup_run_checkpoint(run, &problem), -1);
            assert_true(backup_error_is(&problem, BACKUP_FULL));
        }
        assert_int_equal(end_run(run, &(struct plan){.number = 1}, &problem), -1);
        backup_run_close(run);
        must(backup_points_list(rig.repo, &list, &p));
        assert_int_equal(list.count + list.stored_bytes, 0);
        backup_points_deinit(&list);
        backup_repo_close(rig.repo);
        memory_free(&memory);
    }
}

static void a_low_rate_limit_allows_few_requests_at_once(void **state)
{
    struct gate g = {.wanted = 4};
    struct memory memory = {0};
    struct rig rig = {.target = memory_target(&memory)};
    const struct backup_repo_config config = rig_config(&rig);
    struct backup_run *run;

    (void)state;
    rig.target.target.rate = 1 << 20;
    assert_int_equal(backup_target_calls_max(&rig.target.target), g.wanted);
    must(backup_repo_create(&config, "owner", &rig.repo, &p));
    must(begin_run(rig.repo, 1, &run, &p));
    set_gate(&rig, &g);
    must(write_small_objects(run, 20, 1, &p));
    must(backup_run_flush(run, &p));
    expect_overlap(&g);
    backup_run_close(run);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static int time_out(struct memory_target *t, uint64_t moment, struct problem *p)
{
    (void)t, (void)moment;
    return backup_fail(p, BACKUP_UNREACHABLE, "no reply");
}

static void queued_requests_are_not_sent_to_a_target_that_was_found_unreachable(void **state)
{
    static struct storage_read reads[4 * BACKUP_CALLS_MAX];
    struct gate g = {.wanted = UINT32_MAX};
    struct memory memory = {0};
    struct problem problem;
    struct rig rig;
    uint8_t byte;

    (void)state;
    rig_open(&rig, &memory);
    set_gate(&rig, &g);
    rig.target.hook = time_out;
    for (size_t i = 0; i < COUNT_OF(reads); i++)
        storage_read_start(&rig.repo->storage, &reads[i], (struct file_id){1, i}, 0, 1, &byte);
    g.is_open = true;
    for (size_t i = 0; i < COUNT_OF(reads); i++) {
        assert_int_equal(storage_wait(&rig.repo->storage, &reads[i].call, &problem), -1);
        assert_true(backup_error_is(&problem, BACKUP_UNREACHABLE));
    }
    assert_in_range(g.arrived, 1, BACKUP_CALLS_MAX);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

/* ---- Locks ---- */

enum { LOCKED_PACKS = 600 };

static int kill_after_locks(struct memory_target *t, uint64_t moment, struct problem *p)
{
    const struct gate *g = t->arg;

    (void)moment;
    return g->arrived >= g->fails_from ? backup_fail(p, BACKUP_UNREACHABLE, "killed") : 0;
}

static int extend_locks(struct memory *memory, uint64_t number, struct gate *g, bool is_killed)
{
    const struct backup_run_config config = {.number = number, .owner = "owner", .lock_s = LOCK_S};
    struct backup_run *run;
    struct problem problem;
    struct rig rig;

    rig_open(&rig, memory);
    must(backup_run_begin(rig.repo, &config, &run, &p));
    set_gate(&rig, g);
    rig.target.hook = is_killed ? kill_after_locks : NULL;
    const int result = backup_run_extend_locks(run, &problem);
    rig.target.gate = NULL;
    if (result == 0)
        must(end_run(run, &(struct plan){.number = number}, &p));
    backup_run_close(run);
    backup_repo_close(rig.repo);
    return result;
}

static void locks_are_extended_together_and_a_failed_run_leaves_only_the_rest(void **state)
{
    const int64_t needed_s = time(NULL) + LOCK_S;
    struct memory start = {0};
    struct backup_run *run;
    struct rig rig;

    (void)state;
    rig_open(&rig, &start);
    must(begin_run(rig.repo, 1, &run, &p));
    must(write_small_objects(run, LOCKED_PACKS / 2, 1, &p));
    must(end_run(run, &(struct plan){.number = 1}, &p));
    backup_run_close(run);
    backup_repo_close(rig.repo);
    for (int is_killed = 0; is_killed < 2; is_killed++) {
        struct gate first = {.wanted = OVERLAP, .fails_from = 401, .fails_count = LOCKED_PACKS};
        struct gate second = {0};
        struct memory memory = memory_copy(&start);
        assert_int_equal(extend_locks(&memory, 2, &first, is_killed), -1);
        expect_overlap(&first);
        assert_int_equal(extend_locks(&memory, 3, &second, false), 0);
        /* A run that is killed keeps only its last checkpoint, which came after 256 packs. */
        const uint32_t rest = LOCKED_PACKS - (is_killed ? 256 : 400);
        assert_in_range(second.arrived, rest, rest + 1);
        for (size_t i = 0; i < memory.count; i++) {
            if (strncmp(memory.files[i].name, PACKS_FOLDER, strlen(PACKS_FOLDER)) == 0)
                assert_true(memory.files[i].locked_until_s >= needed_s);
        }
        memory_free(&memory);
    }
    memory_free(&start);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_packs_of_one_object_are_uploaded_and_downloaded_together),
        cmocka_unit_test(packs_are_verified_and_deleted_together),
        cmocka_unit_test(the_index_pages_of_an_aged_point_are_downloaded_together),
        cmocka_unit_test(the_requests_of_small_objects_overlap),
        cmocka_unit_test(no_head_is_written_after_an_overlapping_upload_has_failed),
        cmocka_unit_test(a_low_rate_limit_allows_few_requests_at_once),
        cmocka_unit_test(queued_requests_are_not_sent_to_a_target_that_was_found_unreachable),
        cmocka_unit_test(locks_are_extended_together_and_a_failed_run_leaves_only_the_rest),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
