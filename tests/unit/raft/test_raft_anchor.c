/* Deleted segments of the log are noticed, and no crash looks like a deletion (L6). */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "io/sim/sim.h"
#include "raft/disk.h"

enum { SEGMENT = 64 << 10, ENTRY = 20000, ENTRIES = 6 }; /* three segments */

static const char newest[] = "raft/log/0000000000000003";

struct world {
    struct sim *sim;
    struct sim_host *host;
    struct loop *loop;
    struct raft_disk disk;
};

static int world_open(struct world *w, bool accepts_short_log)
{
    const struct raft_disk_config config = {.loop = w->loop,
                                            .dir = "raft",
                                            .id = 1,
                                            .segment_size = SEGMENT,
                                            .accepts_short_log = accepts_short_log};

    return raft_disk_open(&w->disk, &config);
}

static void world_crash(struct world *w)
{
    sim_host_crash(w->host, true);
    raft_disk_close(&w->disk);
    loop_destroy(w->loop);
    sim_disk_clear_faults(w->host);
    w->loop = sim_loop_create(w->host);
}

static int append(struct world *w)
{
    static uint8_t data[ENTRY];
    const struct raft_entry e = {.term = 1, .type = RAFT_COMMAND, .buf = {data, sizeof(data)}};
    int error = 0;

    for (int i = 0; i < ENTRIES && error == 0; i++)
        error = raft_log_append_now(&w->disk.log, &e);
    return error;
}

static void on_snapshot(struct raft_snapshot_op *op)
{
    assert_int_equal(op->result, 0);
}

/* With a snapshot, even a missing log could be the trace of a crash. */
static void take_snapshot(struct world *w)
{
    uint8_t state[8] = {0};
    struct raft_buffer buf = {state, sizeof(state)};
    struct raft_snapshot snapshot = {
        .index = 1, .term = 1, .configuration_index = 1, .bufs = &buf, .n_bufs = 1};
    struct raft_snapshot_op op = {
        .store = &w->disk.snapshots, .snapshot = &snapshot, .done = on_snapshot};

    assert_int_equal(raft_configuration_add(&snapshot.configuration, 1, "1", RAFT_VOTER), 0);
    raft_snapshot_put_start(&op);
    sim_run_until(w->sim, sim_now(w->sim) + NS_PER_S);
    raft_configuration_close(&snapshot.configuration);
}

static void world_init(struct world *w, uint64_t seed)
{
    w->sim = sim_create(&(struct sim_config){.seed = seed});
    w->host = sim_host_create(w->sim, 1);
    w->loop = sim_loop_create(w->host);
    assert_int_equal(loop_dir_create(w->loop, "raft"), 0);
    assert_int_equal(loop_dir_sync(w->loop, "."), 0);
    assert_int_equal(raft_disk_create(w->loop, "raft", SEGMENT, NULL), 0);
    assert_int_equal(world_open(w, false), 0);
    assert_int_equal(raft_disk_anchor(&w->disk), 0);
    world_crash(w);
    assert_int_equal(world_open(w, false), 0);
    assert_int_equal(append(w), 0);
    assert_int_equal(raft_term_set(&w->disk.term, 2), 0);
    take_snapshot(w);
}

static void world_deinit(struct world *w)
{
    sim_host_crash(w->host, false);
    raft_disk_close(&w->disk);
    loop_destroy(w->loop);
    sim_destroy(w->sim);
}

static void a_log_without_its_newest_segment_is_refused_until_that_is_back(void **unused)
{
    (void)unused;
    struct world w;

    world_init(&w, 1);
    world_crash(&w);
    assert_int_equal(loop_rename(w.loop, newest, "raft/log/moved"), 0);
    assert_int_equal(world_open(&w, false), -EBADMSG);
    assert_int_equal(loop_rename(w.loop, "raft/log/moved", newest), 0);
    assert_int_equal(world_open(&w, false), 0);
    assert_int_equal(raft_log_last_index(&w.disk.log), ENTRIES);
    world_deinit(&w);
}

static void a_deleted_log_is_refused_even_after_an_interrupted_recovery(void **unused)
{
    (void)unused;
    struct world w;

    world_init(&w, 2);
    assert_int_equal(raft_log_truncate_now(&w.disk.log, 3), 0);
    world_crash(&w);
    assert_int_equal(loop_unlink(w.loop, "raft/log/0000000000000001"), 0);
    assert_int_equal(world_open(&w, false), -EBADMSG);
    assert_int_equal(world_open(&w, true), 0);
    world_crash(&w);
    assert_int_equal(world_open(&w, false), -EBADMSG);
    world_deinit(&w);
}

static void no_crash_while_segments_come_and_go_looks_like_a_deletion(void **unused)
{
    (void)unused;
    bool is_done = false;

    for (uint64_t calls = 0; !is_done; calls++) {
        struct world w;
        world_init(&w, calls);
        sim_disk_fail(w.host, "", SIM_DISK_ANY, calls, EIO, false);
        is_done = raft_log_truncate_now(&w.disk.log, 2) == 0 && append(&w) == 0 &&
                  raft_log_reset_now(&w.disk.log, 2) == 0 && append(&w) == 0;
        assert_true(!is_done || calls > 100);
        world_crash(&w);
        assert_int_equal(world_open(&w, false), 0);
        world_deinit(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_log_without_its_newest_segment_is_refused_until_that_is_back),
        cmocka_unit_test(a_deleted_log_is_refused_even_after_an_interrupted_recovery),
        cmocka_unit_test(no_crash_while_segments_come_and_go_looks_like_a_deletion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
