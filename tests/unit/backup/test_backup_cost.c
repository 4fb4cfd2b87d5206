/* What a repository costs in space, bytes and requests. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/backup/rig.h"

enum { KEPT = 5, IMAGE_CHUNKS = (1 << 30) / BACKUP_CHUNK, WRITES = 100 };

/* The distinct chunks of these models. */
static uint64_t retained_bytes(const struct model models[KEPT])
{
    uint8_t data[2048];
    uint64_t sum = 0;

    for (size_t slot = 0; slot < SLOTS; slot++) {
        for (size_t i = 0; i < KEPT; i++) {
            size_t first = 0;
            while (models[first].seeds[slot] != models[i].seeds[slot])
                first++;
            sum += first == i ? seed_data(models[i].seeds[slot], data) : 0;
        }
    }
    return sum;
}

/* Index pages and points weigh far more here than with chunks of 64 KiB. */
static void keeping_five_of_200_runs_takes_under_2_5_times_their_data(void **state)
{
    struct model model = {0}, kept[KEPT] = {0};
    struct memory memory = {0};
    uint64_t worst = 0, moved = 0, changed = 0;
    struct prng prng;
    struct rig rig;

    (void)state;
    prng_init(&prng, 2);
    rig_open(&rig, &memory);
    model_change(&model, &prng, 2000);
    for (uint64_t number = 1; number <= 200; number++) {
        struct plan plan = {.number = number, .model = &model, .keeps = KEPT};
        model_change(&model, &prng, 8);
        kept[number % KEPT] = model;
        must(run_plan(rig.repo, &plan, &p));
        const uint64_t percent = memory_bytes(&memory) * 100 / retained_bytes(kept);
        worst = percent > worst ? percent : worst;
        moved += plan.stats.chunks_moved;
        changed += plan.stats.chunks_stored - plan.stats.chunks_moved;
    }
    print_message("at most %llu %% of the retained data; %llu chunks moved for %llu changed\n",
                  (unsigned long long)worst, (unsigned long long)moved,
                  (unsigned long long)changed);
    assert_in_range(worst, 100, 250);
    assert_in_range(moved, 1, changed);
    assert_int_equal(check_points(&memory), 200);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void small_packs_are_merged(void **state)
{
    struct memory memory = {0};
    struct model model = {0};
    struct rig rig = {.target = memory_target(&memory)};
    struct backup_repo_config config = rig_config(&rig);

    (void)state;
    config.pack_size = 1 << 20;
    must(backup_repo_create(&config, "owner", &rig.repo, &p));
    for (uint16_t number = 1; number <= 260; number++) {
        model.seeds[number] = number;
        must(run_plan(rig.repo, &(struct plan){.number = number, .model = &model, .keeps = 1}, &p));
    }
    assert_in_range(memory.count, 4, 100);
    check_points(&memory);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

/* The unchanged chunks are short, which leaves the index as large as that of a full image. */
static int write_image(struct backup_writer *w, bool is_full, bool is_changed, struct problem *p)
{
    static uint8_t data[BACKUP_CHUNK];

    for (uint64_t key = 0; key < IMAGE_CHUNKS; key++) {
        const bool is_written = is_changed && key % (IMAGE_CHUNKS / WRITES + 1) == 7;
        const size_t len = is_written ? BACKUP_CHUNK : 8;
        for (size_t at = 0; at < len; at += 8)
            put_u64(data + at, mix64(key << 20 | (at + 1)));
        if ((is_full || is_written) && backup_writer_put(w, key, data, len, p) < 0)
            return -1;
    }
    return backup_writer_finish(w, p);
}

/* A whole run from a new process, which prunes the point before it. */
static struct backup_run_stats run_image(struct rig *rig, uint64_t number, bool is_full)
{
    const struct backup_writer_config writing = {.name = "a",
                                                 .full_from = is_full ? 0 : BACKUP_KEY_END};
    struct backup_writer *w;
    struct backup_run *run;

    rig->target = memory_target(rig->target.memory);
    const struct backup_repo_config config = {.target = &rig->target.target,
                                              .key = rig_config(rig).key};
    must(backup_repo_open(&config, &rig->repo, &p));
    must(begin_run(rig->repo, number, &run, &p));
    must(backup_writer_open(run, &writing, &w, &p));
    must(write_image(w, is_full, number > 1, &p));
    backup_writer_close(w);
    backup_run_take(run, "a");
    must(end_run(run, &(struct plan){.number = number, .keeps = 1}, &p));
    const struct backup_run_stats stats = backup_run_stats(run);
    backup_run_close(run);
    backup_repo_close(rig->repo);
    return stats;
}

static void scattered_writes_to_1_gib_upload_under_10_mib_in_under_20_requests(void **state)
{
    struct memory memory = {0};
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    backup_repo_close(rig.repo);
    assert_int_equal(run_image(&rig, 1, true).chunks_stored, IMAGE_CHUNKS);

    assert_int_equal(run_image(&rig, 2, false).chunks_stored, WRITES);
    const struct backup_counters cost = backup_target_counters(&rig.target.target);
    print_message("%llu bytes up and %llu down, in %llu requests\n",
                  (unsigned long long)cost.bytes_sent, (unsigned long long)cost.bytes_received,
                  (unsigned long long)cost.requests);
    assert_in_range(cost.bytes_sent, WRITES * BACKUP_CHUNK, (10 << 20) - 1);
    assert_in_range(cost.requests, 1, 19);

    const struct backup_run_stats unchanged = run_image(&rig, 3, true);
    assert_int_equal(unchanged.chunks_unchanged, IMAGE_CHUNKS);
    assert_int_equal(unchanged.packs_written, 0);
    memory_free(&memory);
}

static void a_restore_makes_one_request_for_each_pack(void **state)
{
    struct memory memory = {0};
    struct model model = {0};
    struct plan plan = {.number = 1, .model = &model};
    struct backup_point *point;
    struct prng prng;
    struct rig rig;

    (void)state;
    prng_init(&prng, 3);
    model_change(&model, &prng, 2000);
    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &plan, &p));
    backup_repo_close(rig.repo); /* The run's sample has left index pages in its cache. */
    rig_open(&rig, &memory);
    must(backup_point_load(rig.repo, 1, &point, &p));
    const uint64_t requests = rig.target.target.requests;
    check_object(rig.repo, point->objects);
    assert_int_equal(rig.target.target.requests - requests, plan.stats.packs_written);
    backup_point_free(point);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keeping_five_of_200_runs_takes_under_2_5_times_their_data),
        cmocka_unit_test(small_packs_are_merged),
        cmocka_unit_test(scattered_writes_to_1_gib_upload_under_10_mib_in_under_20_requests),
        cmocka_unit_test(a_restore_makes_one_request_for_each_pack),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
