/* Files are deleted only on evidence: a target that lies, loses a file or is full costs no intact point. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/repo/head.h"
#include "tests/unit/backup/rig.h"

enum { POINTS = 3, USED_SLOTS = 24 };

/* Each model replaces half of the one before. */
static struct model model_for(uint64_t number)
{
    struct model m = {0};

    for (size_t slot = 0; slot < USED_SLOTS; slot++)
        m.seeds[slot * 10] = (uint16_t)(slot + 100 * (number - (slot + number) % 2));
    return m;
}

static int back_up(struct backup_repo *r, uint64_t number, size_t keeps, struct problem *p)
{
    const struct model model = model_for(number);

    return run_plan(r, &(struct plan){.number = number, .model = &model, .keeps = keeps}, p);
}

static struct memory three_points(void)
{
    struct memory memory = {0};
    struct rig rig;

    rig_open(&rig, &memory);
    for (uint64_t number = 1; number <= POINTS; number++)
        must(back_up(rig.repo, number, 0, &p));
    backup_repo_close(rig.repo);
    return memory;
}

/* As a cluster does, which has recorded the three points. */
static void expect_three_points(struct backup_repo *r)
{
    struct backup_points seen = {.points = mem_zalloc(POINTS * sizeof(*seen.points))};

    for (; seen.count < POINTS; seen.count++)
        seen.points[seen.count] =
            (struct backup_retained){.run = seen.count + 1,
                                     .time_ms = 1000 * (int64_t)(seen.count + 1),
                                     .summary = json_null()};
    backup_points_expect(r, &seen);
}

static const char *point_name(uint64_t run)
{
    static char name[BACKUP_FILE_SIZE];

    storage_name_rank((struct rank){run, STEP_POINT}, name);
    return name;
}

/* Verifies in a run of this number, and saves the result. */
static struct backup_verified verify_and_save(struct backup_repo *r, uint64_t number)
{
    struct backup_verified verified;
    struct backup_run *run;

    must(begin_run(r, number, &run, &p));
    must(backup_verify(r, &(struct backup_verify_config){.run = run}, &verified, &p));
    must(backup_run_checkpoint(run, &p));
    backup_run_close(run);
    return verified;
}

/* ---- A target that misbehaves ---- */

enum lie { NO_LIE, GARBLES, DENIES_FILES, HIDES_FILES, REPEATS_FILES, DROPS_UPLOADS, LIES };

static struct faults {
    enum lie lie;
    uint64_t from, count; /* the requests that it lies to */
    _Atomic uint64_t requests;
    uint64_t locked_point; /* its file cannot be deleted */
    bool has_cap, takes_claims, refuses_deletions, garbles_ranges;
    bool defers_deletions; /* of packs, which then are in `deferred` */
    uint64_t cap;          /* no upload is taken once so many bytes are stored */
    _Atomic uint64_t used;
} faults;

static struct memory deferred;

static bool lies(enum lie lie)
{
    const uint64_t request = faults.requests++;

    return faults.lie == lie && request >= faults.from && request < faults.from + faults.count;
}

static int faulty_put(struct backup_target *t, const char *name, struct slice data,
                      int64_t lock_until_s, struct problem *p)
{
    if (faults.has_cap && faults.used >= faults.cap && (data.len > 0 || !faults.takes_claims))
        return backup_fail(p, BACKUP_FULL, "cap exceeded");
    faults.used += data.len;
    return lies(DROPS_UPLOADS) ? 0 : memory_put(t, name, data, lock_until_s, p);
}

static int faulty_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    if (!lies(faults.lie == GARBLES ? GARBLES : DENIES_FILES) &&
        !(faults.garbles_ranges && range->offset > 0))
        return memory_get(t, range, p);
    if (faults.lie == DENIES_FILES)
        return backup_fail(p, BACKUP_MISSING, "%s is missing", range->name);
    memset(range->buf, '<', range->len);
    range->received = range->len;
    return 0;
}

/* It hides the files of runs 2 and 3, or lists every file twice. */
static int report_wrongly(void *arg, const struct backup_listed *file, struct problem *p)
{
    const struct backup_listing *l = arg;

    if (faults.lie == REPEATS_FILES)
        return l->each(l->arg, file, p) < 0 ? -1 : l->each(l->arg, file, p);
    return strstr(file->name, "0002-") != NULL || strstr(file->name, "0003-") != NULL
               ? 0
               : l->each(l->arg, file, p);
}

static int faulty_list(struct backup_target *t, const struct backup_listing *l, struct problem *p)
{
    struct backup_listing honest = *l, wrong = {l->prefix, l->after, report_wrongly, &honest};

    return memory_list(
        t, lies(faults.lie == HIDES_FILES ? HIDES_FILES : REPEATS_FILES) ? &wrong : l, p);
}

static int faulty_remove(struct backup_target *t, const char *name, const char *version,
                         struct problem *p)
{
    struct rank rank;

    if (faults.refuses_deletions || (storage_parse_rank(name, &rank) == NAME_WHOLE &&
                                     rank.run == faults.locked_point && rank.step == STEP_POINT))
        return backup_fail(p, BACKUP_REFUSED, "access denied");
    if (!faults.defers_deletions || strncmp(name, PACKS_FOLDER, strlen(PACKS_FOLDER)) != 0)
        return memory_delete(t, name, version, p);
    pthread_mutex_lock(&memory_files_mutex);
    memory_write(&deferred, name, (struct slice){"", 0});
    pthread_mutex_unlock(&memory_files_mutex);
    return 0;
}

/* The count of used bytes only grows, until the next call of this. */
static void open_faulty(struct rig *rig, struct memory *memory, struct faults chosen)
{
    static const struct backup_target_ops ops = {
        .put = faulty_put, .get = faulty_get, .list = faulty_list, .remove = faulty_remove};

    rig_open(rig, memory);
    rig->target.target.ops = &ops;
    faults = chosen;
    faults.used = memory_bytes(memory);
    expect_three_points(rig->repo);
}

/* ---- Lies ---- */

/* Every point that is listed as intact restores. Returns their number. */
static size_t check_intact_points(struct backup_repo *r)
{
    struct backup_points list;
    size_t count = 0;

    must(backup_points_list(r, &list, &p));
    for (size_t i = 0; i < list.count; i++) {
        if (!list.points[i].is_damaged)
            check_point(r, list.points[i].run);
        count += !list.points[i].is_damaged;
    }
    backup_points_deinit(&list);
    return count;
}

/* Returns false if the run has ended before the lie began. */
static bool run_with_lie(const struct memory *start, struct faults chosen, size_t keeps)
{
    struct memory memory = memory_copy(start);
    struct problem problem;
    struct rig rig;

    open_faulty(&rig, &memory, chosen);
    const bool has_succeeded = back_up(rig.repo, 4, keeps, &problem) == 0;
    const bool has_come = faults.requests > chosen.from;
    backup_repo_close(rig.repo);

    rig_open(&rig, &memory);
    if (has_succeeded)
        check_point(rig.repo, 4);
    for (uint64_t run = 1; run <= POINTS && (keeps == 0 || !has_succeeded); run++)
        check_point(rig.repo, run);
    check_intact_points(rig.repo);
    if (keeps == 0) { /* A verification clears what was no damage, and pruning goes on safely. */
        verify_and_save(rig.repo, 5);
        must(back_up(rig.repo, 6, 0, &p));
        assert_in_range(check_intact_points(rig.repo), POINTS + 1, POINTS + 2);
    }
    backup_repo_close(rig.repo);
    memory_free(&memory);
    return has_come;
}

static void no_lie_at_any_request_costs_an_intact_point(void **state)
{
    static const uint64_t counts[] = {1, 4, 24};
    struct memory start = three_points();

    (void)state;
    for (enum lie lie = GARBLES; lie < LIES; lie++) {
        for (size_t i = 0; i < 2 * COUNT_OF(counts); i++) {
            uint64_t from = 0;
            while (run_with_lie(&start, (struct faults){lie, from, .count = counts[i / 2]}, i % 2))
                from++;
            assert_true(from >= 10);
        }
    }
    memory_free(&start);
}

static void a_target_that_garbles_ranges_fails_runs_and_verification(void **state)
{
    struct memory memory = three_points();
    struct backup_verified verified;
    struct problem problem;
    struct rig rig;

    (void)state;
    open_faulty(&rig, &memory, (struct faults){.garbles_ranges = true});
    must(backup_verify(rig.repo, &(struct backup_verify_config){0}, &verified, &p));
    assert_int_equal(verified.damaged, 1);
    assert_int_equal(back_up(rig.repo, 4, 1, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_DAMAGED));
    backup_repo_close(rig.repo);
    assert_int_equal(check_points(&memory), POINTS);
    memory_free(&memory);
}

static void a_point_is_not_made_while_a_listing_hides_a_pack_from_its_lock(void **state)
{
    const struct backup_run_config locking = {.number = 4, .owner = "owner", .lock_s = 3600};
    struct memory memory = three_points();
    struct backup_run *run;
    struct problem problem;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(backup_run_begin(rig.repo, &locking, &run, &p));
    must(backup_run_prove(run, &p));
    rig.target.hides = PACKS_FOLDER;
    assert_int_equal(backup_run_commit(run, &(struct backup_commit){0}, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_UNREACHABLE));
    backup_run_close(run);
    backup_repo_close(rig.repo);
    assert_int_equal(check_points(&memory), POINTS);
    memory_free(&memory);
}

/* ---- Lost files ---- */

static void losing_any_one_file_costs_only_the_points_that_need_it(void **state)
{
    struct memory start = three_points();

    (void)state;
    for (size_t i = 0; i < start.count; i++) {
        struct memory memory = memory_copy(&start);
        const char *name = start.files[i].name;
        const bool is_marker =
            strcmp(name, MARKER_NAME) == 0 || strcmp(name, MARKER_COPY_NAME) == 0;
        struct rig rig;
        memory_remove(&memory, name);
        rig_open(&rig, &memory); /* with only the key */
        for (uint64_t run = 1; run <= POINTS && strncmp(name, "packs/", 6) != 0; run++) {
            if (strcmp(name, point_name(run)) != 0)
                check_point(rig.repo, run);
        }
        expect_three_points(rig.repo);
        must(back_up(rig.repo, 4, 0, &p));
        check_point(rig.repo, 4);
        const size_t intact = check_intact_points(rig.repo);
        assert_true(is_marker ? intact == POINTS + 1 && memory_find(&memory, name) != NULL
                              : intact >= 2 && intact <= POINTS);
        backup_repo_close(rig.repo);
        memory_free(&memory);
    }
    memory_free(&start);
}

static void a_newest_point_that_comes_back_is_whole_and_expires_in_its_time(void **state)
{
    struct memory start = three_points(), memory = memory_copy(&start);
    const struct memory_file *file = memory_find(&start, point_name(POINTS));
    struct backup_points list;
    struct rig rig;

    (void)state;
    check(file != NULL);
    memory_remove(&memory, file->name);
    rig_open(&rig, &memory);
    expect_three_points(rig.repo);
    must(backup_points_list(rig.repo, &list, &p));
    assert_true(list.count == POINTS && list.points[2].is_lost && list.points[2].time_ms == 3000);
    backup_points_deinit(&list);
    must(back_up(rig.repo, 4, 0, &p));
    must(back_up(rig.repo, 5, 3, &p)); /* Its predecessors expire. */

    memory_write(&memory, file->name, (struct slice){file->bytes, file->len});
    const struct backup_verified verified = verify_and_save(rig.repo, 6);
    assert_true(verified.damaged == 0 && verified.repaired == 1);
    assert_int_equal(check_intact_points(rig.repo), 3);

    must(back_up(rig.repo, 7, 1, &p));
    const struct backup_verified left = verify_and_save(rig.repo, 8);
    assert_int_equal(memory.count, 2 + 2 + left.points + left.packs); /* markers, and run 8 */
    backup_repo_close(rig.repo);
    memory_free(&memory);
    memory_free(&start);
}

/* The schedule has lost its lock meanwhile. A run repairs the marker, or a verification does. */
static void a_marker_that_is_written_again_keeps_its_lock(void **state)
{
    const struct backup_run_config locking = {.number = 4, .owner = "owner", .lock_s = 3600};
    const struct model model = model_for(4);

    (void)state;
    for (int verifies = 0; verifies < 2; verifies++) {
        struct memory memory = three_points();
        struct plan plan = {.number = 4, .model = &model};
        struct backup_run *run;
        struct rig rig;
        rig_open(&rig, &memory);
        must(backup_run_begin(rig.repo, &locking, &run, &p));
        must(write_object(run, &plan, &p));
        must(end_run(run, &plan, &p));
        backup_run_close(run);
        backup_repo_close(rig.repo);
        const int64_t until_s = memory_find(&memory, MARKER_NAME)->locked_until_s;
        assert_true(until_s > 0);

        memory_remove(&memory, MARKER_NAME);
        rig_open(&rig, &memory);
        if (verifies)
            verify_and_save(rig.repo, 5);
        else
            must(back_up(rig.repo, 5, 0, &p));
        assert_int_equal(memory_find(&memory, MARKER_NAME)->locked_until_s, until_s);
        backup_repo_close(rig.repo);
        memory_free(&memory);
    }
}

/* ---- Space ---- */

/* As `skerry backup prune` does. */
static int free_space(struct rig *rig, uint64_t number, size_t keeps, struct backup_run_stats *out,
                      struct problem *p)
{
    const struct backup_run_config config = {number, "owner", .may_lack_claim = true};
    struct backup_run *run;

    if (backup_run_begin(rig->repo, &config, &run, p) < 0)
        return -1;
    backup_run_discard_draft(run, "a");
    while (backup_run_retained(run)->count > keeps)
        backup_run_forget(run, backup_run_retained(run)->points[0].run);
    const int result = backup_run_free_space(run, p);
    *out = backup_run_stats(run);
    backup_run_close(run);
    return result;
}

/* The older run has its claim and its packs, but no head. */
static void a_target_that_refuses_every_upload_is_freed_and_its_running_backup_fails(void **state)
{
    struct memory memory = three_points();
    const struct model model = model_for(4);
    struct plan plan = {.number = 4, .model = &model};
    struct backup_run_stats stats;
    struct backup_run *running;
    struct problem problem;
    struct rig rig, other;

    (void)state;
    rig_open(&other, &memory);
    must(begin_run(other.repo, 4, &running, &p));
    must(write_object(running, &plan, &p));
    const uint64_t before = memory_bytes(&memory);

    open_faulty(&rig, &memory, (struct faults){.has_cap = true, .cap = 0});
    assert_int_equal(free_space(&rig, 5, 1, &stats, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_FULL) && stats.files_evicted > 2);
    assert_true(stats.bytes_removed > 0 && memory_bytes(&memory) < before - stats.bytes_removed);
    assert_int_equal(check_intact_points(other.repo), 1);

    assert_int_equal(end_run(running, &plan, &problem), -1);
    backup_run_close(running);
    faults.has_cap = false;
    must(free_space(&rig, 6, 1, &stats, &p));
    assert_int_equal(check_points(&memory), POINTS);
    backup_repo_close(other.repo);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

/* Point 1 was made under a lock, and has expired. Point 2 is to go now. */
static void only_a_listed_point_that_stays_keeps_a_full_target_from_freeing_packs(void **state)
{
    (void)state;
    for (uint64_t locked = 1; locked <= 2; locked++) {
        struct memory memory = three_points();
        struct backup_run_stats stats;
        struct problem problem;
        struct rig rig;
        open_faulty(&rig, &memory, (struct faults){.locked_point = 1});
        must(back_up(rig.repo, 4, 3, &p));
        assert_non_null(memory_find(&memory, point_name(1)));

        faults = (struct faults){.locked_point = locked, .has_cap = true};
        assert_int_equal(free_space(&rig, 5, 1, &stats, &problem), -1);
        assert_int_equal(stats.packs_removed > 0, locked == 1);
        assert_int_equal(check_intact_points(rig.repo), locked);
        backup_repo_close(rig.repo);
        memory_free(&memory);
    }
}

/* The older run has uploaded everything, with or without checkpoints. It may be dead, or only frozen. */
static void free_leftovers(size_t checkpoint_every, bool takes_claims)
{
    struct memory memory = three_points();
    const uint64_t before = memory_bytes(&memory);
    const struct model model = model_for(9);
    struct plan plan = {.number = 4, .model = &model, .checkpoint_every = checkpoint_every};
    struct backup_run_stats stats = {.files_evicted = 1};
    struct backup_run *frozen;
    struct problem problem;
    struct rig rig, other;

    rig_open(&other, &memory);
    must(begin_run(other.repo, 4, &frozen, &p));
    must(write_object(frozen, &plan, &p));
    must(backup_run_prove(frozen, &p));

    open_faulty(&rig, &memory, (struct faults){.has_cap = true, .takes_claims = takes_claims});
    for (uint64_t number = 5; number <= 7 && stats.files_evicted > 0; number++)
        assert_int_equal(free_space(&rig, number, POINTS, &stats, &problem), -1);
    assert_int_equal(memory_bytes(&memory), before);
    assert_int_equal(check_points(&memory), POINTS);

    plan.keeps = 1;
    assert_int_equal(end_run(frozen, &plan, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_SUPERSEDED));
    backup_run_close(frozen);
    expect_three_points(other.repo);
    for (uint64_t run = 1; run <= POINTS; run++)
        check_point(other.repo, run);
    must(back_up(other.repo, 9, 1, &p));
    assert_int_equal(check_points(&memory), 9);
    backup_repo_close(other.repo);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_target_that_a_killed_run_has_filled_is_freed_and_that_run_prunes_nothing(void **state)
{
    (void)state;
    for (int variant = 0; variant < 4; variant++)
        free_leftovers(variant % 2 == 0 ? 0 : 100, variant >= 2);
}

/* The evicting run freezes before its deletions arrive, and a newer run completes the draft. */
static void a_late_eviction_of_a_draft_harms_no_newer_point(void **state)
{
    struct memory memory = three_points();
    const struct model model = model_for(9);
    struct plan plan = {.number = 4, .model = &model, .checkpoint_every = 300};
    struct backup_run_stats stats;
    struct backup_run *killed;
    struct problem problem;
    struct rig rig, other;

    (void)state;
    rig_open(&other, &memory);
    must(begin_run(other.repo, 4, &killed, &p));
    must(write_object(killed, &plan, &p));
    backup_run_close(killed);

    open_faulty(&rig, &memory,
                (struct faults){.has_cap = true, .takes_claims = true, .defers_deletions = true});
    assert_int_equal(free_space(&rig, 5, POINTS, &stats, &problem), -1);
    must(back_up(other.repo, 9, 1, &p));
    for (size_t i = 0; i < deferred.count; i++)
        memory_remove(&memory, deferred.files[i].name);
    assert_int_equal(check_points(&memory), 9);
    backup_repo_close(other.repo);
    backup_repo_close(rig.repo);
    memory_free(&deferred);
    memory_free(&memory);
}

static void a_run_that_fills_the_target_at_any_upload_leaves_nothing(void **state)
{
    struct memory start = three_points();
    const struct model model = model_for(9);
    struct problem problem;
    size_t failures = 0;

    (void)state;
    for (uint64_t space = 1, has_failed = true; has_failed; space += 2000) {
        struct memory memory = memory_copy(&start);
        struct plan plan = {.number = 4, .model = &model};
        struct backup_run *run;
        struct rig rig;
        open_faulty(&rig, &memory,
                    (struct faults){.has_cap = true, .cap = memory_bytes(&start) + space});
        must(begin_run(rig.repo, 4, &run, &p));
        has_failed = write_object(run, &plan, &problem) < 0 || end_run(run, &plan, &problem) < 0;
        if (has_failed)
            backup_run_clean_up(run, &problem);
        backup_run_close(run);
        backup_repo_close(rig.repo);
        assert_true(!has_failed || memory_bytes(&memory) == memory_bytes(&start));
        assert_int_equal(check_points(&memory), has_failed ? 3 : 4);
        failures += has_failed;
        memory_free(&memory);
    }
    assert_true(failures > 5);
    memory_free(&start);
}

static void refused_deletions_are_counted_with_the_bytes_that_stay(void **state)
{
    struct memory memory = three_points();
    struct backup_run_stats stats;
    struct rig rig;

    (void)state;
    open_faulty(&rig, &memory, (struct faults){.refuses_deletions = true});
    must(free_space(&rig, 4, 1, &stats, &p));
    assert_true(stats.removals_denied > 3);
    assert_int_equal(stats.bytes_left, memory_bytes(&memory) - UINT64_C(2) * MARKER_SIZE);
    faults.refuses_deletions = false;
    must(free_space(&rig, 5, 1, &stats, &p));
    assert_true(stats.removals_denied == 0 && stats.bytes_removed > 0);
    assert_int_equal(stats.bytes_left, memory_bytes(&memory) - UINT64_C(2) * MARKER_SIZE);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_lie_at_any_request_costs_an_intact_point),
        cmocka_unit_test(a_target_that_garbles_ranges_fails_runs_and_verification),
        cmocka_unit_test(a_point_is_not_made_while_a_listing_hides_a_pack_from_its_lock),
        cmocka_unit_test(losing_any_one_file_costs_only_the_points_that_need_it),
        cmocka_unit_test(a_newest_point_that_comes_back_is_whole_and_expires_in_its_time),
        cmocka_unit_test(a_marker_that_is_written_again_keeps_its_lock),
        cmocka_unit_test(a_target_that_refuses_every_upload_is_freed_and_its_running_backup_fails),
        cmocka_unit_test(only_a_listed_point_that_stays_keeps_a_full_target_from_freeing_packs),
        cmocka_unit_test(a_late_eviction_of_a_draft_harms_no_newer_point),
        cmocka_unit_test(
            a_target_that_a_killed_run_has_filled_is_freed_and_that_run_prunes_nothing),
        cmocka_unit_test(a_run_that_fills_the_target_at_any_upload_leaves_nothing),
        cmocka_unit_test(refused_deletions_are_counted_with_the_bytes_that_stay),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
