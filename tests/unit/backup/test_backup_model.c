/* Runs of every kind against a model: what is read, what is shared, and what the table says is used. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/repo/cursor.h"
#include "backup/repo/head.h"
#include "tests/unit/backup/rig.h"

/* Walks the index, and takes its blobs off the table. Only the last page of a level may be nearly empty. */
static void subtract_index(struct backup_repo *r, struct repo_head *h,
                           const struct backup_object *o)
{
    const struct page_entry *e;
    struct index_cursor c;

    must(cursor_init(&c, r, &o->index, 0, BACKUP_KEY_END, &p));
    while ((e = cursor_peek(&c)) != NULL) {
        struct pack_row *row = table_find(&h->packs, e->place.pack);
        assert_true(row != NULL && row->object == o->number && row->live >= e->place.len);
        row->live -= e->place.len;
        if (cursor_level(&c) == 0) {
            cursor_skip(&c);
            continue;
        }
        must(cursor_enter(&c, &p));
        assert_true(cursor_frame(&c)->page.count >= 2 || cursor_frame(&c)->limit == BACKUP_KEY_END);
    }
    cursor_deinit(&c);
}

/* The table counts exactly what the indexes use, and the target has exactly the table's packs. */
static void audit(struct rig *rig)
{
    struct repo_head *h;

    must(head_fetch_newest(rig->repo, &h, &p));
    assert_int_equal(rig->target.memory->count, 2 + h->retained.count + h->packs.count);
    for (size_t i = 0; i < h->point.objects_count; i++)
        subtract_index(rig->repo, h, &h->point.objects[i]);
    for (size_t i = 0; i < h->packs.count; i++)
        assert_true(h->packs.rows[i].live == 0 && h->packs.rows[i].draft == 0);
    head_free(h);
}

static size_t count_new_chunks(const struct model *from, const struct model *to)
{
    size_t count = 0;

    for (size_t slot = 0; slot < SLOTS; slot++)
        count += to->seeds[slot] != 0 && to->seeds[slot] != from->seeds[slot];
    return count;
}

static struct backup_object object_of(struct backup_repo *r, uint64_t run, struct model *model)
{
    struct backup_point *point;

    must(backup_point_load(r, run, &point, &p));
    const struct backup_object object = *backup_point_find(point, "a");
    *model = model_of(&object);
    backup_point_free(point);
    return object;
}

/* Over a range of slots, from an index and from local data. */
static void check_difference(struct backup_repo *r, uint64_t from_run, uint64_t to_run,
                             size_t first, size_t end)
{
    struct model from, to;
    const struct backup_index base = object_of(r, from_run, &from).index;
    const struct backup_index index = object_of(r, to_run, &to).index;
    struct applier a = {.model = from};
    const struct backup_sink sink = applier_sink(&a);
    struct model expected = from;
    uint8_t data[2048];

    memcpy(expected.seeds + first, to.seeds + first, (end - first) * sizeof(uint16_t));
    must(backup_read(r, &index, &base, slot_key(first), slot_key(end), &sink, &p));
    assert_true(model_equals(&a.model, &expected));
    assert_int_equal(a.chunks, count_new_chunks(&from, &expected));

    a = (struct applier){.model = from};
    memcpy(expected.seeds + first, to.seeds + first, (SLOTS - first) * sizeof(uint16_t));
    struct backup_comparison *c = backup_comparison_open(r, &index, slot_key(first), &sink);
    for (size_t slot = first; slot < SLOTS; slot++) {
        if (from.seeds[slot] != 0 || slot % 2 == 0)
            must(backup_comparison_put(c, slot_key(slot), data, seed_data(from.seeds[slot], data),
                                       &p));
    }
    must(backup_comparison_finish(c, &p));
    backup_comparison_close(c);
    assert_true(model_equals(&a.model, &expected));
    assert_int_equal(a.chunks, count_new_chunks(&from, &expected));
}

static void mutate(struct model *m, struct prng *prng)
{
    const size_t first = prng_below(prng, SLOTS), count = prng_below(prng, SLOTS - first + 1);

    if (prng_chance(prng, 1, 3))
        memset(m->seeds + first, 0, count * sizeof(uint16_t));
    if (prng_chance(prng, 1, 20))
        *m = (struct model){0};
    model_change(m, prng, prng_below(prng, prng_chance(prng, 1, 3) ? 400 : 6));
}

static void random_runs_restore_and_differ_as_their_models_do(void **state)
{
    struct memory memory = {0};
    struct model model = {0};
    struct prng prng;
    struct rig rig;

    (void)state;
    prng_init(&prng, 1);
    rig_open(&rig, &memory);
    for (uint64_t number = 1; number <= 80; number++) {
        const struct model before = model;
        mutate(&model, &prng);
        struct plan plan = {.number = number,
                            .model = &model,
                            .keeps = 3,
                            .is_full = prng_chance(&prng, 1, 4),
                            .checkpoint_every =
                                prng_chance(&prng, 1, 4) ? 40 + prng_below(&prng, 200) : 0};
        must(run_plan(rig.repo, &plan, &p));
        assert_int_equal(plan.stats.chunks_stored - plan.stats.chunks_moved,
                         count_new_chunks(&before, &model));
        audit(&rig);
        if (number < 3)
            continue;
        const size_t first = prng_below(&prng, SLOTS);
        check_point(rig.repo, number - 2);
        check_difference(rig.repo, number - 1, number, 0, SLOTS);
        check_difference(rig.repo, number, number - 2, first,
                         first + prng_below(&prng, SLOTS - first + 1));
    }
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_diff_reads_only_the_pages_that_differ(void **state)
{
    struct memory memory = {0};
    struct model model = {0}, same;
    struct applier a = {0};
    const struct backup_sink sink = applier_sink(&a);
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    for (size_t slot = 0; slot < SLOTS; slot++)
        model.seeds[slot] = 1;
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &model}, &p));
    model.seeds[200] = 2;
    must(run_plan(rig.repo, &(struct plan){.number = 2, .model = &model, .is_full = true}, &p));
    const struct backup_index base = object_of(rig.repo, 1, &same).index;
    const struct backup_index index = object_of(rig.repo, 2, &same).index;
    const uint64_t pages = rig.repo->pages_read;
    must(backup_read(rig.repo, &index, &base, 0, BACKUP_KEY_END, &sink, &p));
    assert_int_equal(a.chunks, 1);
    assert_int_equal(index.root[0], 3);
    assert_int_equal(rig.repo->pages_read - pages, 2 * 3);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_draft_counts_only_once_it_is_taken(void **state)
{
    struct memory memory = {0};
    struct model first = {{1, 2, 3}}, second = {{4, 5}}, seen;
    struct plan plan = {.number = 2, .model = &second, .keeps = 1};
    const struct backup_writer_config config = {.name = "a",
                                                .description.info = model_to_json(&second)};
    struct backup_writer *w;
    struct backup_run *run;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &first}, &p));
    must(begin_run(rig.repo, 2, &run, &p));
    must(backup_writer_open(run, &config, &w, &p));
    must(write_slots(w, &plan, NULL, 0, &p));
    backup_writer_close(w);
    must(end_run(run, &plan, &p));
    backup_run_close(run);
    object_of(rig.repo, 2, &seen);
    assert_true(model_equals(&seen, &first));
    check_points(&memory);

    plan.number = 3;
    must(run_plan(rig.repo, &plan, &p));
    assert_int_equal(plan.stats.packs_written, 0);
    object_of(rig.repo, 3, &seen);
    assert_true(model_equals(&seen, &second));
    check_points(&memory);
    audit(&rig);
    json_decref(config.description.info);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_dropped_object_is_pruned_with_its_last_point(void **state)
{
    struct memory memory = {0};
    struct model model = {{1, 2, 3}};
    struct backup_run *run;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &model, .name = "b"}, &p));
    must(run_plan(rig.repo, &(struct plan){.number = 2, .model = &model}, &p));
    must(begin_run(rig.repo, 3, &run, &p));
    backup_run_drop(run, backup_run_point(run)->objects[1].name);
    must(end_run(run, &(struct plan){.number = 3, .keeps = 2}, &p));
    assert_int_equal(backup_run_stats(run).packs_removed, 0);
    backup_run_close(run);
    check_points(&memory);

    struct plan plan = {.number = 4, .model = &model, .keeps = 2};
    must(run_plan(rig.repo, &plan, &p));
    assert_int_equal(plan.stats.packs_removed, 2);
    assert_int_equal(check_points(&memory), 4);
    audit(&rig);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void a_renamed_object_keeps_its_packs_and_replaces_another(void **state)
{
    struct memory memory = {0};
    struct model replaced = {{1, 2, 3}}, model = {{4, 5}};
    struct plan plan = {.number = 3, .model = &model, .keeps = 1, .is_full = true};
    struct backup_run *run;
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 1, .model = &replaced}, &p));
    must(run_plan(rig.repo, &(struct plan){.number = 2, .model = &model, .name = "b"}, &p));
    must(begin_run(rig.repo, 3, &run, &p));
    backup_run_rename(run, "b", "a");
    must(write_object(run, &plan, &p));
    must(end_run(run, &plan, &p));
    assert_int_equal(backup_run_point(run)->objects_count, 1);
    assert_int_equal(backup_run_stats(run).packs_written, 0);
    assert_int_equal(backup_run_stats(run).packs_removed, 2);
    backup_run_close(run);
    assert_int_equal(check_points(&memory), 3);
    audit(&rig);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static void points_are_found_by_time_and_by_polling(void **state)
{
    struct memory memory = {0};
    struct model model = {{1}};
    struct backup_points list;
    struct backup_point *point;
    struct backup_run *run;
    struct problem problem;
    struct rig rig;
    uint64_t found;

    (void)state;
    rig_open(&rig, &memory);
    must(run_plan(rig.repo, &(struct plan){.number = 3, .model = &model}, &p));
    must(begin_run(rig.repo, 17, &run, &p));
    json_t *config = json_pack("{s:s#}", "text", "a\0b", 3), *summary = json_integer(7);
    must(backup_run_commit(run, &(struct backup_commit){17000, config, summary}, &p));
    backup_run_close(run);
    must(begin_run(rig.repo, 20, &run, &p));
    must(backup_run_checkpoint(run, &p));
    backup_run_close(run);

    must(backup_points_list(rig.repo, &list, &p));
    assert_true(list.count == 2 && list.last_run == 20 &&
                json_equal(list.points[1].summary, summary));
    assert_null(backup_points_at(&list, 2999));
    assert_int_equal(backup_points_at(&list, 16999)->run, 3);
    assert_int_equal(backup_points_at(&list, 17000)->run, 17);
    must(backup_point_load(rig.repo, 17, &point, &p));
    assert_true(json_equal(point->config, config));
    backup_point_free(point);
    assert_int_equal(backup_point_load(rig.repo, 20, &point, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_MISSING));

    const uint64_t requests = rig.target.target.requests;
    must(backup_points_poll(rig.repo, 0, &found, &p));
    assert_int_equal(found, 17);
    must(backup_points_poll(rig.repo, 17, &found, &p));
    assert_int_equal(found, 0);
    assert_int_equal(rig.target.target.requests - requests, 2);
    json_decref(config);
    json_decref(summary);
    backup_points_deinit(&list);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_runs_restore_and_differ_as_their_models_do),
        cmocka_unit_test(a_diff_reads_only_the_pages_that_differ),
        cmocka_unit_test(a_draft_counts_only_once_it_is_taken),
        cmocka_unit_test(a_dropped_object_is_pruned_with_its_last_point),
        cmocka_unit_test(a_renamed_object_keeps_its_packs_and_replaces_another),
        cmocka_unit_test(points_are_found_by_time_and_by_polling),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
