/* Three simulated nodes, a busy guest, and a schedule that keeps one snapshot. Times are virtual. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/sim/cluster/view.h"

#define TEST(f) cmocka_unit_test_teardown(f, teardown)

enum { NODES = 3, PGS = 12, DEPTH_MAX = 1200, OBJECTS = 1 << 13, SNAPSHOTS = 20, LAYERS_MAX = 10 };

struct setup {
    uint32_t data_shards;
    uint32_t depth;  /* of the guest, which writes through all nodes */
    uint32_t writes; /* between two snapshots */
    bool has_hdds;
};

static struct {
    struct sim *sim;
    struct cluster cluster;
    struct client_handle *images[NODES];
    struct client_op ops[DEPTH_MAX];
    uint32_t pending, writes, failures;
    bool is_loaded, is_taken;
} w;

static uint8_t block[STORE_BLOCK] = {1};

static const struct map *the_map(void)
{
    return cluster_newest_map(&w.cluster);
}

static void run_ms(uint64_t ms)
{
    sim_run_until(w.sim, sim_now(w.sim) + ms * NS_PER_MS);
}

#define AWAIT(condition, limit_s)                                                           \
    for (const uint64_t deadline_ns = sim_now(w.sim) + (limit_s)*NS_PER_S; !(condition);) { \
        assert_true(sim_now(w.sim) < deadline_ns);                                          \
        run_ms(1);                                                                          \
    }

static uint64_t command(struct meta_command c)
{
    struct meta_result result;

    if (!cluster_command(&w.cluster, 0, &c, &result))
        fail_msg("%s", result.message);
    return result.id;
}

/* ---- The guest ---- */

static void write_anywhere(struct client_op *op)
{
    op->offset = prng_below(sim_prng(w.sim), OBJECTS) * CLUSTER_OBJECT;
    w.pending++;
    client_op_start(w.cluster.nodes[(op - w.ops) % NODES].client, op);
}

static void write_on_done(struct client_op *op)
{
    w.failures += op->result != 0;
    w.pending--;
    w.writes++;
    if (w.is_loaded)
        write_anywhere(op);
}

static void begin(struct setup setup)
{
    const struct cluster_options options = {.nodes = NODES, .bare = true, .osd_bytes = 8ull << 30};
    const uint64_t disk_ns = setup.has_hdds ? 0 : 5 * NS_PER_MS;

    memset(&w, 0, sizeof(w));
    views_reset();
    w.sim =
        sim_create(&(struct sim_config){.seed = 1, .disk_ns_min = disk_ns, .disk_ns_max = disk_ns});
    assert_true(cluster_create(&w.cluster, w.sim, &options));
    run_ms(3000);
    const uint64_t pool =
        command((struct meta_command){.kind = META_POOL_CREATE,
                                      .pool_create = {.name = "pool",
                                                      .replicas = NODES,
                                                      .data_shards = setup.data_shards,
                                                      .min_size = 2,
                                                      .pg_count = PGS,
                                                      .object_size = CLUSTER_OBJECT}});
    command((struct meta_command){.kind = META_IMAGE_CREATE,
                                  .image_create = {.name = "vm",
                                                   .size = (uint64_t)OBJECTS * CLUSTER_OBJECT,
                                                   .pool = (uint32_t)pool}});
    for (uint32_t i = 0; i < NODES && setup.has_hdds; i++) {
        sim_disk_rotate_only(w.cluster.nodes[i].host, w.cluster.osds[i].path);
        command((struct meta_command){
            .kind = META_OSD_SET,
            .osd_set = {.osd = w.cluster.osds[i].id, .class = "hdd", .tags = ""}});
    }
    run_ms(3000);
    for (uint32_t i = 0; i < NODES; i++)
        assert_int_equal(client_image_open(w.cluster.nodes[i].client, "vm", &w.images[i]), 0);
    w.is_loaded = true;
    for (uint32_t i = 0; i < setup.depth; i++) {
        w.ops[i] = (struct client_op){.kind = CLIENT_WRITE,
                                      .handle = w.images[i % NODES],
                                      .len = sizeof(block),
                                      .buf = block,
                                      .done = write_on_done};
        write_anywhere(&w.ops[i]);
    }
}

static int teardown(void **state)
{
    (void)state;
    w.is_loaded = false;
    for (uint32_t i = 0; i < 6000 && w.pending > 0; i++)
        run_ms(10);
    for (uint32_t i = 0; i < NODES; i++) {
        if (w.images[i] != NULL)
            client_handle_close(w.images[i]);
    }
    cluster_destroy(&w.cluster);
    sim_destroy(w.sim);
    return 0;
}

/* ---- The schedule ---- */

static void snapshot_on_done(struct client_snapshot *s)
{
    w.failures += s->result != 0;
    w.is_taken = true;
}

static void replace_snapshot(uint32_t number)
{
    const struct cluster_node *node = &w.cluster.nodes[0];
    const char name[] = {'s', (char)('a' + number % 2), '\0'};
    struct client_snapshot s = {.name = name,
                                .images = "vm",
                                .deadline_ns = loop_now(node->client_loop) + 20 * NS_PER_S,
                                .done = snapshot_on_done};

    w.is_taken = false;
    client_snapshot_start(node->client, &s);
    AWAIT(w.is_taken, 30);
    assert_int_equal(w.failures, 0);
    if (number > 0)
        command((struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                      .snapshot_delete = {.snapshot = the_map()->snapshots[0].id}});
}

/* The schedule follows the guest's writes, so slowing it down does not make the layers smaller. */
static void assert_merges_keep_up(struct setup setup)
{
    uint32_t layers_max = 0;

    begin(setup);
    const uint64_t began_ns = sim_now(w.sim);
    for (uint32_t i = 0; i < SNAPSHOTS; i++) {
        const uint32_t due = w.writes + setup.writes;
        AWAIT(w.writes >= due, 120);
        replace_snapshot(i);
        if (the_map()->layers_count > layers_max)
            layers_max = the_map()->layers_count;
    }
    print_message("%llu writes/s, at most %u layers\n",
                  (unsigned long long)(w.writes * NS_PER_S / (sim_now(w.sim) - began_ns)),
                  layers_max);
    assert_in_range(layers_max, 2, LAYERS_MAX);
}

static void replicas_keep_up_with_400_writes_in_flight_on_each_disk(void **state)
{
    (void)state;
    assert_merges_keep_up((struct setup){.depth = DEPTH_MAX, .writes = 1500});
}

static void shards_keep_up_with_400_writes_in_flight_on_each_disk(void **state)
{
    (void)state;
    assert_merges_keep_up((struct setup){.data_shards = 2, .depth = DEPTH_MAX, .writes = 1500});
}

static void shards_on_hdds_keep_up_with_a_busy_guest(void **state)
{
    (void)state;
    assert_merges_keep_up(
        (struct setup){.data_shards = 2, .depth = 768, .writes = 1000, .has_hdds = true});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(replicas_keep_up_with_400_writes_in_flight_on_each_disk),
        TEST(shards_keep_up_with_400_writes_in_flight_on_each_disk),
        TEST(shards_on_hdds_keep_up_with_a_busy_guest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
