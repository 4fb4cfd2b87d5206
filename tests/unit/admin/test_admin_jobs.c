/* Background jobs over maps made by hand: when they count as stalled, and what health says of them. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "admin/health/status.h"
#include "admin/jobs/watch.h"
#include "base/text.h"
#include "meta/copy.h"

/* Two of everything: images, each in its own pool, and pools to convert to. Nothing is pending. */
static struct world {
    struct map map;
    struct map_image images[2];
    struct map_layer layers[2];
    struct map_note notes[2];
    struct map_pool pools[4];
    struct map_pg pgs[2];
    struct map_osd osd;
    struct map_setting settings[2];
    struct probes probes;
    struct job_watch watch;
    struct status_report report;
    uint64_t now_ms;
} w;

static int set_up(void **state)
{
    static const uint64_t by_name[] = {1, 2};

    (void)state;
    w = (struct world){
        .map = {.images = w.images,
                .images_by_name = by_name,
                .images_count = 2,
                .layers = w.layers,
                .layers_count = 2,
                .notes = w.notes,
                .notes_count = 2,
                .pools = w.pools,
                .pools_count = 4,
                .pgs = w.pgs,
                .pgs_count = 2,
                .osds = &w.osd,
                .osds_count = 1,
                .settings = w.settings,
                .settings_count = 2},
        .images = {{.id = 1, .name = "a", .pool = 1}, {.id = 2, .name = "b", .pool = 2}},
        .layers = {{.id = 3, .root = 1, .pool = 1}, {.id = 4, .root = 2, .pool = 2}},
        .notes = {{.id = 1}, {.id = 2}},
        .pools = {{.id = 1, .name = "p"},
                  {.id = 2, .name = "q"},
                  {.id = 3, .name = "p.new"},
                  {.id = 4, .name = "q.new"}},
        .pgs = {{.id = 1ull << 32, .active = true}, {.id = 2ull << 32, .active = true}},
        .osd = {.id = 1, .up = true, .size = 1 << 30},
        .settings = {{.id = 1, .name = "convert.1.3", .value = "-"},
                     {.id = 2, .name = "convert.2.4", .value = "-"}},
        .probes = {.all_report = true, .reports = {&w.probes.own}, .reports_count = 1},
    };
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    job_watch_clear(&w.watch);
    return 0;
}

/* How many jobs are stalled afterwards. `progress`, if not NULL, rises each second. */
static uint32_t stalled_after(uint32_t seconds, uint64_t *progress)
{
    const struct job_view view = {.map = &w.map, .probes = &w.probes, .wall_ms = 1};

    for (uint32_t i = 0; i < seconds; i++) {
        w.now_ms += 1000;
        if (progress != NULL)
            ++*progress;
        job_watch_run(&w.watch, &view, w.now_ms);
    }
    w.report.checks_count = 0;
    status_check_watched_jobs(&w.watch, &w.report);
    const struct status_check *c = status_find(&w.report, "JOB_STALLED");
    return c != NULL ? c->count : 0;
}

static void assert_check(const char *code, const char *job, const char *reason)
{
    const struct status_check *c = status_find(&w.report, code);

    assert_non_null(c);
    assert_non_null(strstr(c->message, job));
    assert_non_null(strstr(c->action, reason));
}

static void a_slow_job_is_not_stalled_until_it_stops(void **state)
{
    (void)state;
    assert_int_equal(stalled_after(100, NULL), 0);
    w.layers[0].folds = true;
    for (int i = 0; i < 10; i++, w.probes.layer_steps++)
        assert_int_equal(stalled_after(15, NULL), 0);
    assert_int_equal(stalled_after(25, NULL), 1);
    assert_check("JOB_STALLED", "snapshot deletion of a", "skerry jobs");
    assert_int_equal(stalled_after(1, &w.probes.layer_steps), 0);
}

static void a_stuck_flatten_is_noticed_while_another_advances(void **state)
{
    (void)state;
    w.layers[0].flattens = 1;
    w.layers[1].flattens = 2;
    assert_int_equal(stalled_after(100, &w.probes.layer_steps), 0);
    obstacles_add(&w.probes.own.obstacles, &w.map, (struct obstacle){4, OBSTACLE_LAYER_UNREADABLE});
    assert_int_equal(stalled_after(25, &w.probes.layer_steps), 1);
    assert_check("JOB_STALLED", "flatten of b", "unreadable");
    w.settings[0] = (struct map_setting){.name = "pause.flatten", .value = "1"};
    assert_int_equal(stalled_after(100, NULL), 0);
    assert_int_equal(w.watch.kinds[JOB_KIND_flatten].states[JOB_PAUSED], 2);
}

static void a_merge_that_is_stuck_for_no_known_cause_is_noticed_while_another_advances(void **state)
{
    const struct obstacle stuck = {4, OBSTACLE_LAYER_STUCK};

    (void)state;
    w.layers[0].folds = w.layers[1].folds = true;
    obstacles_add(&w.probes.own.obstacles, &w.map, stuck);
    assert_int_equal(stalled_after(25, &w.probes.layer_steps), 1);
    assert_string_equal(w.watch.kinds[JOB_KIND_merge].stalled.name, "b");
    obstacles_remove(&w.probes.own.obstacles, stuck);
    assert_int_equal(stalled_after(1, &w.probes.layer_steps), 0);
}

static void lifecycle_passes_stall_if_their_volume_keeps_failing(void **state)
{
    static struct map_volume volume = {.id = 7, .name = "s3", .kind = MAP_VOLUME_BUCKETS};

    (void)state;
    w.map.volumes = &volume;
    w.map.volumes_count = 1;
    assert_int_equal(stalled_after(100, NULL), 0);
    obstacles_add(&w.probes.own.obstacles, &w.map, (struct obstacle){7, OBSTACLE_CLEANING_FAILS});
    obstacles_add(&w.probes.own.obstacles, &w.map, (struct obstacle){1, OBSTACLE_MOVE_NO_SPACE});
    assert_int_equal(stalled_after(50, NULL), 0);
    assert_int_equal(stalled_after(20, NULL), 1);
    assert_string_equal(w.watch.kinds[JOB_KIND_lifecycle].stalled.name, "s3");
    w.probes.own.obstacles.count = 0;
    assert_int_equal(stalled_after(1, NULL), 0);
}

static void only_an_obstacle_counts_while_a_node_does_not_report(void **state)
{
    (void)state;
    w.layers[0].flattens = 1;
    w.probes.all_report = false;
    assert_int_equal(stalled_after(100, NULL), 0);
    w.pgs[0].active = false;
    assert_int_equal(stalled_after(15, NULL), 0);
    assert_int_equal(stalled_after(10, NULL), 1);
    assert_check("JOB_STALLED", "flatten of a", "blocked");
}

static void a_conversion_that_is_copying_gets_more_time(void **state)
{
    (void)state;
    w.pools[0].converts_to = 3;
    assert_int_equal(stalled_after(500, NULL), 0);
    assert_int_equal(stalled_after(200, NULL), 1);
    w.notes[0].copy_done++;
    w.notes[0].copy_moment = 9;
    str_copy(w.settings[0].value, META_NAME_MAX, "-a client");
    assert_int_equal(stalled_after(100, NULL), 0);
    w.notes[0].copy_moment = 0;
    assert_int_equal(stalled_after(1, NULL), 1);
    w.notes[0].copy_moment = 10; /* a retry */
    assert_int_equal(stalled_after(1, NULL), 1);
}

static void a_conversion_may_wait_for_its_turn_but_is_not_hidden_by_another(void **state)
{
    (void)state;
    w.pools[0].converts_to = 3;
    w.pools[1].converts_to = 4;
    assert_int_equal(stalled_after(2000, &w.notes[0].copy_done), 0);
    str_copy(w.settings[1].value, META_NAME_MAX, "-this: no space");
    assert_int_equal(stalled_after(25, &w.notes[0].copy_done), 1);
    assert_check("JOB_STALLED", "conversion of pool q", "q: no space");
}

static void a_copy_stalls_unless_those_ahead_of_it_finish(void **state)
{
    (void)state;
    const struct copy_order orders[] = {{.name = "a", .moment = 9}, {.name = "b", .moment = 9}};

    for (uint32_t i = 0; i < COUNT_OF(orders); i++) {
        copy_order_write(&orders[i], &w.settings[i]);
        copy_unready_name(&orders[i], w.images[i].name);
        w.settings[i].id = i + 1;
    }
    assert_int_equal(stalled_after(500, NULL), 0);
    str_copy(w.images[0].name, META_NAME_MAX, "a");
    assert_int_equal(stalled_after(500, NULL), 0);
    assert_int_equal(stalled_after(200, NULL), 1);
    assert_check("JOB_STALLED", "copy to b", "skerry jobs");
}

static void a_schedule_may_fail_once(void **state)
{
    (void)state;
    w.notes[0].every_s = 3600;
    assert_int_equal(stalled_after(40, NULL), 0);
    assert_int_equal(stalled_after(10, NULL), 1);
}

static void a_merge_that_outlasts_its_schedules_interval_is_behind(void **state)
{
    (void)state;
    w.settings[0] = (struct map_setting){.name = "pause.schedule", .value = "1"};
    w.layers[0].folds = w.layers[1].folds = true;
    w.notes[1].every_s = 900;
    stalled_after(890, &w.probes.layer_steps);
    assert_int_equal(w.report.checks_count, 0);
    assert_int_equal(stalled_after(20, &w.probes.layer_steps), 0);
    assert_check("JOB_BEHIND", "snapshot deletion of b", "2 merges take turns");
}

static void a_rebalance_that_does_not_fit_says_why(void **state)
{
    (void)state;
    static struct map_trashed trashed = {.id = 1};

    w.pgs[0].target[w.pgs[0].target_count++] = 1;
    assert_int_equal(stalled_after(1000, NULL), 0);
    obstacles_add(&w.probes.own.obstacles, &w.map, (struct obstacle){1, OBSTACLE_MOVE_NO_SPACE});
    assert_int_equal(stalled_after(25, NULL), 1); /* a rebuild */
    w.pgs[0].set[w.pgs[0].set_count++] = 2;
    w.pgs[1].target[w.pgs[1].target_count++] = 1; /* pending for no known reason */
    assert_int_equal(stalled_after(25, NULL), 1);
    assert_check("JOB_STALLED", "rebalancing", "osd.1 has no space");
    w.map.trash = &trashed;
    w.map.trash_count = 1;
    stalled_after(1, NULL);
    assert_check("JOB_STALLED", "rebalancing", "until the trash is emptied");
}

static void every_kind_is_complete(void **state)
{
    (void)state;
    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        const struct job_kind *kind = job_kinds[k];
        const struct job_cancel *cancel = &kind->cancel;
        assert_ptr_equal(job_kind_find(kind->name), kind);
        assert_non_null(kind->title);
        assert_true(kind->pause == NULL || job_kind_owns_pause(job_kind_find(kind->pause)));
        assert_true(kind->held_up_code == NULL || health_code_find(kind->held_up_code) != NULL);
        assert_true(kind->worker.noun == NULL || kind->worker.failed_s > 0);
        if (cancel->done != NULL)
            assert_true(cancel->drops_image || cancel->route != NULL);
        else
            assert_true(cancel->why != NULL || cancel->refusal != NULL);
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_slow_job_is_not_stalled_until_it_stops),
        TEST(a_stuck_flatten_is_noticed_while_another_advances),
        TEST(a_merge_that_is_stuck_for_no_known_cause_is_noticed_while_another_advances),
        TEST(lifecycle_passes_stall_if_their_volume_keeps_failing),
        TEST(only_an_obstacle_counts_while_a_node_does_not_report),
        TEST(a_conversion_that_is_copying_gets_more_time),
        TEST(a_conversion_may_wait_for_its_turn_but_is_not_hidden_by_another),
        TEST(a_copy_stalls_unless_those_ahead_of_it_finish),
        TEST(a_schedule_may_fail_once),
        TEST(a_merge_that_outlasts_its_schedules_interval_is_behind),
        TEST(a_rebalance_that_does_not_fit_says_why),
        TEST(every_kind_is_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
