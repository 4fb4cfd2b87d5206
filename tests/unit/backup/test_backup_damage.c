/* Damaged, missing and foreign files: each is told apart, read past, and repaired by the next run. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/repo/head.h"
#include "backup/repo/page.h"
#include "base/crc32c.h"
#include "tests/unit/backup/rig.h"

enum harm { FLIP, TRUNCATE, REMOVE, HARMS };

static const char second_point[] = "runs/0000000000000002-ffffffff.point";

static struct memory two_points(struct model *model)
{
    struct memory memory = {0};
    struct prng prng;
    struct rig rig;

    prng_init(&prng, 4);
    *model = (struct model){0};
    rig_open(&rig, &memory);
    for (uint64_t number = 1; number <= 2; number++) {
        model_change(model, &prng, number == 1 ? 90 : 6);
        must(run_plan(rig.repo, &(struct plan){.number = number, .model = model}, &p));
    }
    backup_repo_close(rig.repo);
    return memory;
}

static void harm(struct memory *memory, const char *name, enum harm how)
{
    struct memory_file *file = memory_find(memory, name);

    if (how == FLIP)
        file->bytes[file->len / 2] ^= 0x10;
    else if (how == TRUNCATE)
        file->len /= 2;
    else
        memory_remove(memory, name);
}

struct finding {
    char file[BACKUP_FILE_SIZE];
    bool is_missing;
};

static void note_damage(void *arg, const struct backup_damage *damage)
{
    struct finding *f = arg;

    str_copy(f->file, sizeof(f->file), damage->file);
    f->is_missing = backup_error_is(damage->problem, BACKUP_MISSING);
}

static void expect_damage(struct backup_repo *r, struct backup_run *run, const char *name,
                          enum harm how)
{
    struct finding f = {0};
    const struct backup_verify_config config = {.run = run, .on_damage = note_damage, .arg = &f};
    struct backup_verified verified;

    must(backup_verify(r, &config, &verified, &p));
    assert_int_equal(verified.damaged, 1);
    assert_string_equal(f.file, name);
    assert_int_equal(f.is_missing, how == REMOVE);
}

/* Salvage gives every chunk or names it as lost, and a plain read fails exactly if one is lost. */
static size_t salvage(struct backup_repo *r, uint64_t run)
{
    struct applier a = {0}, plain = {0};
    struct backup_sink sink = applier_sink(&a);
    struct backup_point *point;
    struct problem problem;

    must(backup_point_load(r, run, &point, &p));
    const struct model model = model_of(point->objects);
    sink.salvages = true;
    must(backup_read(r, &point->objects->index, NULL, 0, BACKUP_KEY_END, &sink, &p));
    for (size_t slot = 0; slot < SLOTS; slot++)
        assert_true(a.model.seeds[slot] == model.seeds[slot] || a.model.seeds[slot] == SEED_LOST);
    sink = applier_sink(&plain);
    const int result =
        backup_read(r, &point->objects->index, NULL, 0, BACKUP_KEY_END, &sink, &problem);
    assert_true(a.lost > 0 ? result < 0 && backup_error_is_loss(&problem) : result == 0);
    backup_point_free(point);
    return a.lost;
}

/* The run that verifies saves what it found, and the next one repairs it. */
static void check_repair(struct memory *memory, const struct model *model, const char *name,
                         enum harm how)
{
    struct plan plan = {.number = 4, .model = model, .keeps = 1, .checkpoint_every = 120};
    struct backup_verified verified;
    struct backup_points list;
    struct backup_run *run;
    struct rig rig;

    rig_open(&rig, memory);
    must(begin_run(rig.repo, 3, &run, &p));
    assert_int_equal(backup_run_stats(run).packs_damaged, how != FLIP);
    expect_damage(rig.repo, run, name, how);
    must(backup_run_checkpoint(run, &p));
    backup_run_close(run);
    must(backup_points_list(rig.repo, &list, &p));
    assert_true(list.points[0].is_damaged || list.points[1].is_damaged);
    for (size_t i = 0; i < list.count; i++)
        assert_true(salvage(rig.repo, list.points[i].run) == 0 || list.points[i].is_damaged);
    backup_points_deinit(&list);

    must(run_plan(rig.repo, &plan, &p));
    assert_int_equal(check_points(memory), 4);
    assert_null(memory_find(memory, name));
    must(backup_verify(rig.repo, &(struct backup_verify_config){0}, &verified, &p));
    assert_int_equal(verified.damaged, 0);
    backup_repo_close(rig.repo);
}

static void
any_flipped_truncated_or_missing_pack_is_reported_and_the_next_point_is_whole(void **state)
{
    struct model model;
    struct memory start = two_points(&model);
    size_t cases = 0;

    (void)state;
    for (size_t i = 0; i < start.count * HARMS; i++) {
        const char *name = start.files[i / HARMS].name;
        if (strncmp(name, PACKS_FOLDER, strlen(PACKS_FOLDER)) != 0)
            continue;
        struct memory memory = memory_copy(&start);
        struct rig rig;
        harm(&memory, name, i % HARMS);
        rig_open(&rig, &memory);
        expect_damage(rig.repo, NULL, name, i % HARMS);
        assert_true(salvage(rig.repo, 1) + salvage(rig.repo, 2) > 0);
        backup_repo_close(rig.repo);
        check_repair(&memory, &model, name, i % HARMS);
        memory_free(&memory);
        cases++;
    }
    assert_true(cases >= 24);
    memory_free(&start);
}

static void a_diff_that_meets_a_damaged_page_asks_for_a_full_pass(void **state)
{
    struct model model;
    struct memory memory = two_points(&model);
    struct plan plan = {.number = 3, .model = &model, .keeps = 1};
    char name[BACKUP_FILE_SIZE];
    struct index_page root;
    struct backup_run *run;
    struct problem problem;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(begin_run(rig.repo, 3, &run, &p));
    assert_true(index_page_of_root(&backup_run_point(run)->objects->index, &root));
    storage_name_pack(root.entries[0].place.pack, name);
    memory_find(&memory, name)->bytes[root.entries[0].place.offset] ^= 1;
    model.seeds[0] = 77;
    assert_false(backup_run_needs_full_pass(run, "a"));
    assert_int_equal(write_object(run, &plan, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_DAMAGED) && backup_run_needs_full_pass(run, "a"));
    must(write_object(run, &plan, &p));
    must(end_run(run, &plan, &p));
    assert_int_equal(memory.count,
                     3 + backup_run_stats(run).packs_written); /* no old pack is left */
    backup_run_close(run);
    assert_int_equal(check_points(&memory), 3);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static int fail_hook(struct memory_target *t, uint64_t moment, struct problem *p)
{
    return moment == *(const uint64_t *)t->arg ? backup_fail(p, BACKUP_UNREACHABLE, "down") : 0;
}

static int garble_hook(struct memory_target *t, uint64_t moment, struct problem *p)
{
    (void)p;
    t->bad_downloads += moment == *(const uint64_t *)t->arg;
    return 0;
}

static void a_failed_or_garbled_download_is_not_damage(void **state)
{
    struct model model;
    struct memory memory = two_points(&model);
    struct backup_verified verified;
    struct problem problem;
    struct rig rig;
    uint64_t at = 0;

    (void)state;
    for (int result = -1; result < 0; at++) {
        rig_open(&rig, &memory);
        rig.target.arg = &at;
        rig.target.hook = fail_hook;
        result = backup_verify(rig.repo, &(struct backup_verify_config){0}, &verified, &problem);
        assert_true(result == 0 || backup_error_is(&problem, BACKUP_UNREACHABLE));
        assert_int_equal(verified.damaged, 0);
        rig.target.hook = garble_hook;
        rig.target.moments = 0;
        must(backup_verify(rig.repo, &(struct backup_verify_config){0}, &verified, &p));
        assert_int_equal(verified.damaged, 0);
        rig.target.moments = 0;
        check_point(rig.repo, 2);
        backup_repo_close(rig.repo);
    }
    assert_true(at > 20);
    memory_free(&memory);
}

static void prune_meanwhile(void *arg, uint64_t done, uint64_t total)
{
    struct memory **memory = arg;
    struct rig rig;

    assert_in_range(done, 1, total);
    if (*memory == NULL)
        return;
    rig_open(&rig, *memory);
    must(run_plan(rig.repo, &(struct plan){.number = 3, .model = &(struct model){{1}}, .keeps = 1},
                  &p));
    backup_repo_close(rig.repo);
    *memory = NULL;
}

static void shares_cover_everything_once_and_pruned_packs_are_not_missing(void **state)
{
    struct model model;
    struct memory memory = two_points(&model), *once = &memory;
    struct backup_verified whole, share, sum = {0};
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(backup_verify(rig.repo, &(struct backup_verify_config){0}, &whole, &p));
    assert_int_equal(whole.packs + whole.points, memory.count - 2); /* the markers */
    for (uint64_t turn = 7; turn < 10; turn++) {
        must(backup_verify(rig.repo, &(struct backup_verify_config){.turn = turn, .shares = 3},
                           &share, &p));
        assert_in_range(share.packs, 1, whole.packs - 1);
        sum.packs += share.packs;
        sum.points += share.points;
        sum.bytes += share.bytes;
    }
    assert_memory_equal(&sum, &whole, sizeof(sum));

    const struct backup_verify_config racing = {.on_progress = prune_meanwhile, .arg = &once};
    must(backup_verify(rig.repo, &racing, &whole, &p));
    assert_true(once == NULL && whole.damaged == 0);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_damaged_newest_point_is_listed_as_lost_and_keeps_its_packs(void **state)
{
    struct model model;
    struct memory memory = two_points(&model);
    struct backup_points list;
    struct rig rig;

    (void)state;
    harm(&memory, second_point, FLIP);
    rig_open(&rig, &memory);
    must(backup_points_list(rig.repo, &list, &p));
    assert_true(list.count == 2 && list.points[1].is_lost && list.last_run == 2);
    assert_int_equal(backup_points_at(&list, 1999)->run, 1);
    assert_int_equal(backup_points_at(&list, 2000)->run, 2);
    backup_points_deinit(&list);
    expect_damage(rig.repo, NULL, second_point, FLIP);
    must(run_plan(rig.repo, &(struct plan){.number = 3, .model = &model}, &p));

    /* With no readable point, a run still takes no pack for garbage. */
    const char *const others[] = {"runs/0000000000000001-ffffffff.point",
                                  "runs/0000000000000003-ffffffff.point"};
    for (size_t i = 0; i < COUNT_OF(others); i++)
        harm(&memory, others[i], FLIP);
    must(run_plan(rig.repo, &(struct plan){.number = 4, .model = &model}, &p));
    for (size_t i = 0; i < COUNT_OF(others); i++)
        harm(&memory, others[i], FLIP);
    harm(&memory, second_point, FLIP);
    for (uint64_t run = 1; run <= 4; run++)
        check_point(rig.repo, run);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_point_under_another_name_is_not_accepted(void **state)
{
    struct model model;
    struct memory memory = two_points(&model);
    const struct memory_file *file = memory_find(&memory, second_point);
    struct backup_point *point;
    struct problem problem;
    struct rig rig;

    (void)state;
    memory_write(&memory, "runs/0000000000000009-ffffffff.point",
                 (struct slice){file->bytes, file->len});
    rig_open(&rig, &memory);
    assert_int_equal(backup_point_load(rig.repo, 9, &point, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_DAMAGED));
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void expect_refusal(const struct backup_repo_config *config, const char *code)
{
    struct backup_repo *r;
    struct problem problem;

    assert_int_equal(backup_repo_open(config, &r, &problem), -1);
    assert_string_equal(problem.code, code);
    assert_int_equal(backup_repo_create(config, "owner", &r, &problem), -1);
    assert_int_equal(problem.kind, PROBLEM_EXISTS);
}

static void a_wrong_key_and_a_damaged_newer_or_missing_marker_are_told_apart(void **state)
{
    struct model model;
    struct memory memory = two_points(&model);
    struct rig rig = {.target = memory_target(&memory)};
    struct backup_repo_config config = rig_config(&rig);
    uint8_t *marker = memory_find(&memory, MARKER_NAME)->bytes;

    (void)state;
    memory_remove(&memory, MARKER_COPY_NAME);
    config.key.bytes[31] ^= 1;
    expect_refusal(&config, "backup_wrong_key");
    config.key.bytes[31] ^= 1;
    marker[8] = 2;
    expect_refusal(&config, "backup_damaged");
    put_u32(marker + 124, crc32c(0, marker, 124));
    expect_refusal(&config, "backup_newer_format");
    memory_remove(&memory, MARKER_NAME);
    expect_refusal(&config, "backup_no_repository");
    memory_free(&memory);
}

static void a_point_of_a_newer_format_stops_runs(void **state)
{
    struct model model;
    struct memory memory = two_points(&model);
    uint8_t file[256] = "SKRYHEAD", newer[4] = {REPO_FORMAT + 1};
    struct backup_run *run;
    struct problem problem;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    codec_select(&rig.repo->codec, FILE_HEAD, (struct file_id){3, 0});
    const size_t len = codec_seal(&rig.repo->codec, 16, (struct slice){newer, 4}, file + 16);
    memory_write(&memory, "runs/0000000000000003-ffffffff.point", (struct slice){file, 16 + len});
    assert_int_equal(begin_run(rig.repo, 4, &run, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_NEWER_FORMAT));
    check_point(rig.repo, 2);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            any_flipped_truncated_or_missing_pack_is_reported_and_the_next_point_is_whole),
        cmocka_unit_test(a_diff_that_meets_a_damaged_page_asks_for_a_full_pass),
        cmocka_unit_test(a_failed_or_garbled_download_is_not_damage),
        cmocka_unit_test(shares_cover_everything_once_and_pruned_packs_are_not_missing),
        cmocka_unit_test(a_damaged_newest_point_is_listed_as_lost_and_keeps_its_packs),
        cmocka_unit_test(a_point_under_another_name_is_not_accepted),
        cmocka_unit_test(a_wrong_key_and_a_damaged_newer_or_missing_marker_are_told_apart),
        cmocka_unit_test(a_point_of_a_newer_format_stops_runs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
