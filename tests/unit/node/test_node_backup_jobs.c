/* Which backup job each target's worker runs, and when a worker counts as stuck. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <unistd.h>

#include "admin/jobs/watch.h"
#include "meta/map/map_backup.h"
#include "node/internal.h"

enum { NAS = 1, OFF = 2, HUNG = 5, WAITING = 6, OTHER = 7, NOW = 10000, HOUR_MS = 3600 * 1000 };

static struct map_backup_target targets[] = {{.id = NAS, .name = "nas"},
                                             {.id = OFF, .name = "off"}};
static struct map_backup_job jobs[] = {
    {.id = HUNG, .target = NAS, .kind = MAP_BACKUP_RUN, .due_ms = 1, .is_running = true},
    {.id = WAITING, .target = NAS, .kind = MAP_BACKUP_VERIFY, .due_ms = 1},
    {.id = OTHER, .target = OFF, .kind = MAP_BACKUP_RUN, .due_ms = 1, .is_running = true},
};
static const struct map map = {.backup_targets = targets,
                               .backup_targets_count = COUNT_OF(targets),
                               .backup_jobs = jobs,
                               .backup_jobs_count = COUNT_OF(jobs)};
static const struct job_view view = {.map = &map, .wall_ms = NOW};

static void each_target_runs_its_own_jobs(void **state)
{
    struct runner nas = {.lane = NAS, .child.pid = 1, .subject = HUNG}, off = {.lane = OFF};
    (void)state;

    assert_int_equal(node_job_choose(&nas, &job_kind_backup, &view, NOW).id, HUNG);
    assert_int_equal(node_job_choose(&off, &job_kind_backup, &view, NOW).id, OTHER);
    assert_false(node_job_choose(&off, &job_kind_restore, &view, NOW).has_jobs);
}

static void progress_of_another_target_hides_no_stall(void **state)
{
    struct job_watch watch = {0};
    (void)state;

    for (uint64_t now_ms = 0; now_ms <= HOUR_MS; now_ms += HOUR_MS / 60) {
        jobs[2].bytes++;
        job_watch_run(&watch, &view, now_ms);
    }
    assert_true(job_watch_is_stalled(&watch, &(struct job){.kind = &job_kind_backup, .id = HUNG}));
    assert_false(
        job_watch_is_stalled(&watch, &(struct job){.kind = &job_kind_backup, .id = OTHER}));
    job_watch_clear(&watch);
}

static void a_worker_is_stuck_once_it_has_printed_nothing_for_its_limit(void **state)
{
    const uint32_t limit = job_kind_backup.worker.stuck_s;
    int ends[2];
    (void)state;

    assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
    struct runner r = {.child.pid = 1, .stuck_s = limit, .output = ends[0], .heard_s = NOW};
    assert_false(runner_is_stuck(&r, NOW + limit));
    assert_int_equal(write(ends[1], "..", 2), 2);
    assert_false(runner_is_stuck(&r, NOW + 2 * limit));
    assert_false(runner_is_stuck(&r, NOW + 3 * limit));
    assert_true(runner_is_stuck(&r, NOW + 3 * limit + 1));
    close(ends[0]);
    close(ends[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_target_runs_its_own_jobs),
        cmocka_unit_test(progress_of_another_target_hides_no_stall),
        cmocka_unit_test(a_worker_is_stuck_once_it_has_printed_nothing_for_its_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
