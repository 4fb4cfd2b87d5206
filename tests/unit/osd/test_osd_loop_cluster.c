/* Three simulated nodes with two disks on one loop each. One disk hangs. Times are virtual. */

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "osd/internal.h"
#include "tests/sim/cluster/cluster.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

enum { NODES = 3, PGS = 16, WRITERS = 32, HUNG = 0, NEIGHBOUR = CLUSTER_NODES };
enum { PAUSE_MS = 200, PROMPT_MS = 200, HANG_S = 12 };

/* Writes to one object again and again, through the second node. */
struct writer {
    struct client_op op;
    uint64_t begun_ns, slowest_ns; /* begun_ns 0: it pauses */
};

static struct {
    struct sim *sim;
    struct cluster cluster;
    struct client_handle *image;
    uint64_t image_id;
    struct writer writers[WRITERS];
} w;

static uint64_t command(struct meta_command c)
{
    struct meta_result result;

    if (!cluster_command(&w.cluster, 0, &c, &result))
        fail_msg("%s", result.message);
    return result.id;
}

static void run_ms(uint64_t ms)
{
    sim_run_until(w.sim, sim_now(w.sim) + ms * NS_PER_MS);
}

static void writer_on_done(struct client_op *op)
{
    struct writer *r = container_of(op, struct writer, op);

    assert_int_equal(op->result, 0);
    if (sim_now(w.sim) - r->begun_ns > r->slowest_ns)
        r->slowest_ns = sim_now(w.sim) - r->begun_ns;
    r->begun_ns = 0;
}

static void write_for(uint32_t seconds)
{
    static uint8_t block[STORE_BLOCK] = {1};

    for (uint32_t ms = 0; ms < seconds * 1000; ms += PAUSE_MS) {
        for (uint64_t i = 0; i < WRITERS; i++) {
            struct writer *r = &w.writers[i];
            if (r->begun_ns != 0)
                continue;
            r->op = (struct client_op){.kind = CLIENT_WRITE,
                                       .handle = w.image,
                                       .offset = i * CLUSTER_OBJECT,
                                       .len = sizeof(block),
                                       .buf = block,
                                       .done = writer_on_done};
            r->begun_ns = sim_now(w.sim);
            client_op_start(w.cluster.nodes[1].client, &r->op);
        }
        run_ms(PAUSE_MS);
    }
}

static const struct map_osd *row_of(uint32_t place)
{
    return map_osd(cluster_newest_map(&w.cluster), w.cluster.osds[place].id);
}

static bool writer_needs(uint32_t writer, uint32_t place)
{
    const struct map *map = cluster_newest_map(&w.cluster);
    const struct map_image *image = map_image(map, w.image_id);
    const uint64_t pg = map_pg_of(map_pool(map, image->pool), image, writer);

    return map_pg_has(map_pg(map, pg), w.cluster.osds[place].id);
}

static void hang(void)
{
    sim_disk_stick_file(w.cluster.nodes[0].host, w.cluster.osds[HUNG].path + 1, HANG_S * NS_PER_S);
}

static void await_whole(void)
{
    for (uint32_t s = 0; !cluster_is_whole(&w.cluster) || !row_of(HUNG)->up; s++) {
        assert_true(s < 60);
        run_ms(1000);
    }
}

static int setup(void **state)
{
    const struct cluster_options options = {
        .nodes = NODES, .osds = 2, .shared_loops = (1 << NODES) - 1, .bare = true};
    (void)state;

    memset(&w, 0, sizeof(w));
    w.sim = sim_create(&(struct sim_config){.seed = 1});
    assert_true(cluster_create(&w.cluster, w.sim, &options));
    run_ms(3000);
    const uint64_t pool =
        command((struct meta_command){.kind = META_POOL_CREATE,
                                      .pool_create = {.name = "pool",
                                                      .replicas = NODES,
                                                      .min_size = 2,
                                                      .pg_count = PGS,
                                                      .object_size = CLUSTER_OBJECT}});
    w.image_id = command((struct meta_command){
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = "vm", .size = 1ull << 30, .pool = (uint32_t)pool}});
    run_ms(4000);
    assert_int_equal(client_image_open(w.cluster.nodes[1].client, "vm", &w.image), 0);
    assert_ptr_equal(w.cluster.osds[HUNG].loop, w.cluster.osds[NEIGHBOUR].loop);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    run_ms(1000);
    client_handle_close(w.image);
    cluster_destroy(&w.cluster);
    sim_destroy(w.sim);
    return 0;
}

static void the_neighbour_of_a_hung_disk_serves_without_delay(void **state)
{
    bool needs_neighbour[WRITERS];
    uint32_t count = 0;
    (void)state;

    for (uint32_t i = 0; i < WRITERS; i++) {
        needs_neighbour[i] = writer_needs(i, NEIGHBOUR);
        count += needs_neighbour[i];
    }
    assert_in_range(count, 4, WRITERS - 4);
    hang();
    write_for(HANG_S - 1);
    assert_false(row_of(HUNG)->up);
    for (uint32_t i = 0; i < WRITERS; i++) {
        assert_int_equal(w.writers[i].begun_ns, 0);
        assert_int_equal(w.writers[i].slowest_ns < PROMPT_MS * NS_PER_MS, needs_neighbour[i]);
    }
    await_whole();
}

static void the_neighbour_of_a_disk_that_hangs_at_the_start_comes_up(void **state)
{
    const uint32_t before[] = {row_of(HUNG)->incarnation, row_of(NEIGHBOUR)->incarnation};
    (void)state;

    cluster_crash_node(&w.cluster, 0, false);
    hang();
    cluster_start_node(&w.cluster, 0);
    write_for(HANG_S - 2);
    assert_true(row_of(NEIGHBOUR)->up && row_of(NEIGHBOUR)->incarnation > before[1]);
    assert_int_equal(row_of(HUNG)->incarnation, before[0]);
    await_whole();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_neighbour_of_a_hung_disk_serves_without_delay),
        TEST(the_neighbour_of_a_disk_that_hangs_at_the_start_comes_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
