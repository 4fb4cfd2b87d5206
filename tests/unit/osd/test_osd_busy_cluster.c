/* Three simulated nodes whose HDDs get more requests than they can serve. Times are virtual. */

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "osd/internal.h"
#include "osd/recovery/recovery.h"
#include "osd/recovery/session.h"
#include "store/internal.h"
#include "tests/sim/cluster/view.h"

#define TEST(f) cmocka_unit_test_teardown(f, teardown)

enum { NODES = 3, VICTIM = 2, OPS_MAX = 256, BLOCKS = CLUSTER_OBJECT / STORE_BLOCK };

struct setup {
    uint32_t pgs, data_shards;
    uint32_t objects,
        blocks;      /* the first blocks of so many objects have data, and are fragmented */
    uint64_t memory; /* of each store; 0: unlimited */
    uint32_t window; /* of recovery, in objects; 0: the default */
    bool log_devices;
    bool has_one_hdd; /* the victim's; the other disks are fast */
};

/* One request of a client, which is repeated at random places while the load lasts. */
struct request {
    struct client_op op;
    uint32_t node;
    uint64_t begun_ns;
};

static struct {
    struct setup setup;
    struct sim *sim;
    struct cluster cluster;
    struct client_handle *images[NODES];
    uint64_t pool, image_id;
    struct request requests[OPS_MAX];
    uint32_t requests_count, pending;
    bool is_loaded;
    uint64_t reads, writes, slowest_write_ns, queued_objects_max, queued_sessions_max;
} w;

static uint8_t buffers[OPS_MAX][CLUSTER_OBJECT];

/* ---- The cluster ---- */

static const struct map_pg *pg_row(uint32_t index)
{
    return map_pg(cluster_newest_map(&w.cluster), w.pool << 32 | index);
}

static struct store *store_of(uint32_t node)
{
    return w.cluster.osds[node].object->store;
}

static uint32_t pgs_with_victim(void)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < w.setup.pgs; i++)
        count += map_pg_has(pg_row(i), w.cluster.osds[VICTIM].id);
    return count;
}

static uint64_t epochs(void)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < w.setup.pgs; i++)
        sum += pg_row(i)->epoch;
    return sum;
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

/* ---- Its clients ---- */

static void request_start(struct request *r, uint64_t object, uint64_t block)
{
    r->op.offset = object * CLUSTER_OBJECT + block * STORE_BLOCK;
    r->begun_ns = sim_now(w.sim);
    w.pending++;
    client_op_start(w.cluster.nodes[r->node].client, &r->op);
}

static void request_start_anywhere(struct request *r)
{
    struct prng *p = sim_prng(w.sim);
    const uint64_t object = prng_below(p, w.setup.objects);

    request_start(r, object, prng_below(p, w.setup.blocks - r->op.len / STORE_BLOCK + 1));
}

static void request_on_done(struct client_op *op)
{
    struct request *r = container_of(op, struct request, op);
    const uint64_t took_ns = sim_now(w.sim) - r->begun_ns;

    assert_int_equal(op->result, 0);
    w.pending--;
    ++*(op->kind == CLIENT_READ ? &w.reads : &w.writes);
    if (op->kind == CLIENT_WRITE && took_ns > w.slowest_write_ns)
        w.slowest_write_ns = took_ns;
    if (w.is_loaded)
        request_start_anywhere(r);
}

static struct request *request_make(uint32_t node, enum client_op_kind kind, uint32_t blocks)
{
    assert_true(w.requests_count < OPS_MAX);
    struct request *r = &w.requests[w.requests_count];
    *r = (struct request){.node = node,
                          .op = {.kind = kind,
                                 .handle = w.images[node],
                                 .len = (uint64_t)blocks * STORE_BLOCK,
                                 .buf = buffers[w.requests_count++],
                                 .done = request_on_done}};
    return r;
}

static void load_add(uint32_t node, enum client_op_kind kind, uint32_t blocks, uint32_t depth)
{
    w.is_loaded = true;
    for (uint32_t i = 0; i < depth; i++)
        request_start_anywhere(request_make(node, kind, blocks));
}

static void load_end(void)
{
    w.is_loaded = false;
    AWAIT(w.pending == 0, 30);
    w.requests_count = 0;
}

/* Block by block, so that no two of an object are adjacent on a disk. */
static void fill(void)
{
    for (uint32_t i = 0; i < w.setup.objects * w.setup.blocks; i++) {
        request_start(request_make(0, CLIENT_WRITE, 1), i % w.setup.objects, i / w.setup.objects);
        if (w.requests_count == 64)
            load_end();
    }
    load_end();
    w.writes = w.slowest_write_ns = 0;
}

static void begin(struct setup setup)
{
    const struct cluster_options options = {.nodes = NODES,
                                            .bare = true,
                                            .memory = setup.memory,
                                            .recovery_window = setup.window,
                                            .log_devices = setup.log_devices};

    memset(&w, 0, sizeof(w));
    memset(buffers, 1, sizeof(buffers));
    views_reset();
    w.setup = setup;
    w.sim = sim_create(&(struct sim_config){.seed = 1});
    assert_true(cluster_create(&w.cluster, w.sim, &options));
    run_ms(3000);
    w.pool = command((struct meta_command){.kind = META_POOL_CREATE,
                                           .pool_create = {.name = "pool",
                                                           .replicas = NODES,
                                                           .data_shards = setup.data_shards,
                                                           .min_size = 2,
                                                           .pg_count = setup.pgs,
                                                           .object_size = CLUSTER_OBJECT}});
    w.image_id = command((struct meta_command){
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = "vm", .size = 1ull << 30, .pool = (uint32_t)w.pool}});
    run_ms(1000);
    for (uint32_t i = 0; i < NODES; i++)
        assert_int_equal(client_image_open(w.cluster.nodes[i].client, "vm", &w.images[i]), 0);
    fill();
    for (uint32_t i = setup.has_one_hdd ? VICTIM : 0; i < NODES; i++) {
        sim_disk_rotate_only(w.cluster.nodes[i].host, w.cluster.osds[i].path);
        command((struct meta_command){
            .kind = META_OSD_SET,
            .osd_set = {.osd = w.cluster.osds[i].id, .class = "hdd", .tags = ""}});
    }
    run_ms(3000);
    assert_int_equal(pgs_with_victim(), setup.pgs);
}

static int teardown(void **state)
{
    (void)state;
    w.is_loaded = false;
    for (uint32_t i = 0; i < 60 && w.pending > 0; i++)
        run_ms(1000);
    for (uint32_t i = 0; i < NODES; i++) {
        if (w.images[i] != NULL)
            client_handle_close(w.images[i]);
    }
    cluster_destroy(&w.cluster);
    sim_destroy(w.sim);
    return 0;
}

/* ---- Overload ---- */

/* Nobody leaves a PG, no PG gets another primary, and a write finds few reads before it. */
static void assert_load_changes_no_pg(void)
{
    enum { LOAD_S = 30 };
    const uint64_t before = epochs();

    for (uint32_t ms = 0; ms < LOAD_S * 1000; ms += 10) {
        const struct store *s = store_of(VICTIM);
        assert_true(s->transfers_pool.used - s->transfers_writing <= STORE_HDD_READS_MAX);
        run_ms(10);
    }
    print_message("%llu reads/s, %llu writes/s, the slowest in %llu ms; %llu new epochs\n",
                  (unsigned long long)w.reads / LOAD_S, (unsigned long long)w.writes / LOAD_S,
                  (unsigned long long)(w.slowest_write_ns / NS_PER_MS),
                  (unsigned long long)(epochs() - before));
    load_end();
    assert_int_equal(epochs(), before);
}

static void read_fragments_beside_writes(struct setup setup, uint32_t write_depth)
{
    setup.pgs = 8, setup.objects = 256, setup.blocks = BLOCKS;
    begin(setup);
    for (uint32_t node = 0; node < NODES; node++)
        load_add(node, CLIENT_READ, BLOCKS, 32);
    load_add(0, CLIENT_WRITE, 1, write_depth);
    assert_load_changes_no_pg();
}

static void hdds_stay_in_their_pgs_beside_fragmented_reads(void **state)
{
    (void)state;
    read_fragments_beside_writes((struct setup){0}, 32);
}

/* No other write is acknowledged meanwhile, as with many primaries that each send few. */
static void a_lone_write_drops_no_busy_hdd(void **state)
{
    (void)state;
    read_fragments_beside_writes((struct setup){0}, 1);
}

static void busy_hdds_keep_their_shards(void **state)
{
    (void)state;
    read_fragments_beside_writes((struct setup){.data_shards = 2}, 32);
}

static void hdds_stay_while_their_log_devices_are_full(void **state)
{
    (void)state;
    read_fragments_beside_writes((struct setup){.log_devices = true}, 64);
}

static void the_only_overloaded_hdd_is_not_left_out_as_slow(void **state)
{
    (void)state;
    read_fragments_beside_writes((struct setup){.has_one_hdd = true}, 128);
}

static void hdds_stay_while_they_read_their_index(void **state)
{
    (void)state;
    begin((struct setup){.pgs = 8, .objects = 4096, .blocks = 1, .memory = 64 << 10});
    for (uint32_t node = 0; node < NODES; node++) {
        load_add(node, CLIENT_WRITE, 1, 64);
        load_add(node, CLIENT_READ, 1, 16);
    }
    assert_load_changes_no_pg();
}

/* ---- A disk that hangs ---- */

static void assert_hang_drops_victim_in_time(void)
{
    enum { COMMIT_MS = 100 };
    const uint64_t hung_ns = sim_now(w.sim);

    sim_disk_stick(w.cluster.nodes[VICTIM].host, 10 * NS_PER_S);
    AWAIT(pgs_with_victim() < w.setup.pgs, 10);
    const uint64_t took_ms = (sim_now(w.sim) - hung_ns) / NS_PER_MS;
    print_message("dropped after %llu ms\n", (unsigned long long)took_ms);
    assert_true(took_ms < OSD_SUBWRITE_MS + COMMIT_MS);
}

static void a_busy_hdd_that_hangs_is_dropped_after_the_write_timeout(void **state)
{
    (void)state;
    begin((struct setup){.pgs = 8, .objects = 64, .blocks = 1});
    load_add(0, CLIENT_WRITE, 1, 64);
    run_ms(2000);
    assert_hang_drops_victim_in_time();
}

/* A PG that the hung disk leads waits until that reports itself down, so each object gets a write. */
static void an_idle_hdd_that_hangs_is_dropped_after_the_write_timeout(void **state)
{
    (void)state;
    begin((struct setup){.pgs = 8, .objects = 16, .blocks = 1});
    for (uint32_t object = 0; object < w.setup.objects; object++)
        request_start(request_make(0, CLIENT_WRITE, 1), object, 0);
    assert_hang_drops_victim_in_time();
}

/* The log device goes on acknowledging writes to a cached object. The others need index pages from the HDD. */
static void a_log_device_does_not_hide_that_its_hdd_hangs(void **state)
{
    enum { COLD = 8, PAUSE_MS = 100, COMMIT_MS = 100 };

    (void)state;
    begin((struct setup){
        .pgs = 1, .objects = 2048, .blocks = 1, .memory = 64 << 10, .log_devices = true});
    const uint32_t member = pg_row(0)->primary == w.cluster.osds[1].id ? 2 : 1;
    request_start(request_make(0, CLIENT_WRITE, 1), 0, 0);
    load_end();
    const uint64_t hung_ns = sim_now(w.sim);
    sim_disk_stick_arm(w.cluster.nodes[member].host, 10 * NS_PER_S);
    for (uint32_t object = 1; object <= COLD; object++)
        request_start(request_make(0, CLIENT_WRITE, 1), object, 0);
    for (uint32_t ms = 0; map_pg_has(pg_row(0), w.cluster.osds[member].id); ms++) {
        if (ms % PAUSE_MS == 0)
            request_start(request_make(0, CLIENT_WRITE, 1), 0, 0);
        if (ms == OSD_SUBWRITE_MS - PAUSE_MS / 2)
            assert_in_range(w.pending, 1, COLD);
        run_ms(1);
    }
    assert_in_range((sim_now(w.sim) - hung_ns) / NS_PER_MS, OSD_SUBWRITE_MS,
                    OSD_SUBWRITE_MS + 2 * COMMIT_MS);
}

/* ---- A disk that returns ---- */

static void assert_replicas_are_equal(void)
{
    for (struct store_id id = {w.image_id, 0}; id.object < w.setup.objects; id.object++) {
        struct store_object objects[NODES];
        for (uint32_t node = 0; node < NODES; node++) {
            assert_true(view_lookup(store_of(node), &id, &objects[node]));
            assert_int_equal(objects[node].version, objects[0].version);
        }
    }
}

static uint64_t objects_copied(void)
{
    uint64_t count = 0;

    for (uint32_t node = 0; node < VICTIM; node++)
        count += w.cluster.osds[node].object->counters.recovered_objects_total;
    return count;
}

static bool victim_has_caught_up(void)
{
    for (uint32_t node = 0; node < VICTIM; node++) {
        const struct osd *o = w.cluster.osds[node].object;
        uint64_t objects = 0, copying = 0;
        list_for_each (pos, &o->recoveries) {
            const struct osd_recovery *r = container_of(pos, struct osd_recovery, link);
            objects += osd_recovery_is_queued(r->pg) ? r->objects.count : 0;
            copying += osd_recovery_is_copying(r->pg);
        }
        assert_true(copying <= o->sessions_max);
        if (o->recovery_queue.sessions > w.queued_sessions_max)
            w.queued_sessions_max = o->recovery_queue.sessions;
        w.queued_objects_max = objects > w.queued_objects_max ? objects : w.queued_objects_max;
    }
    return pgs_with_victim() == w.setup.pgs;
}

/* The victim misses about a thousand writes, and returns while they go on. Returns their number. */
static uint64_t reboot_under_load(void)
{
    client_handle_close(w.images[VICTIM]);
    w.images[VICTIM] = NULL;
    load_add(0, CLIENT_WRITE, 1, 32);
    cluster_crash_node(&w.cluster, VICTIM, false);
    AWAIT(w.writes >= 1000, 60);
    cluster_start_node(&w.cluster, VICTIM);
    AWAIT(osd_is_up(w.cluster.osds[0].object, w.cluster.osds[VICTIM].id), 60);
    const uint64_t back_ns = sim_now(w.sim), missed = w.writes;
    AWAIT(victim_has_caught_up(), 300);
    print_message("%llu writes missed, %llu objects copied in %llu ms, beside %llu writes\n",
                  (unsigned long long)missed, (unsigned long long)objects_copied(),
                  (unsigned long long)((sim_now(w.sim) - back_ns) / NS_PER_MS),
                  (unsigned long long)(w.writes - missed));
    load_end();
    assert_replicas_are_equal();
    return missed;
}

static void a_returning_hdd_copies_little_more_than_it_missed(void **state)
{
    (void)state;
    begin((struct setup){.pgs = 128, .objects = 4096, .blocks = 2});
    const uint64_t missed = reboot_under_load();
    assert_true(objects_copied() < missed * 3 / 2);
}

/* Writes into holes are not sent to a joiner, so they add to every table. */
static void queued_sessions_share_a_limit_on_their_tables(void **state)
{
    enum { WINDOW = 24, BETWEEN_STEPS = 8 };

    (void)state;
    begin((struct setup){.pgs = 128, .objects = 4096, .blocks = 1, .window = WINDOW});
    w.setup.blocks = 2;
    reboot_under_load();
    print_message("%llu objects in queued tables\n", (unsigned long long)w.queued_objects_max);
    assert_in_range(w.queued_objects_max, WINDOW, 8 * WINDOW + BETWEEN_STEPS);
}

/* Without the budget, this load queues almost twice as many. */
static void a_small_memory_budget_allows_fewer_queued_sessions(void **state)
{
    (void)state;
    begin((struct setup){.pgs = 256, .objects = 4096, .blocks = 2, .memory = 64 << 20});
    reboot_under_load();
    assert_int_equal(w.queued_sessions_max, 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(hdds_stay_in_their_pgs_beside_fragmented_reads),
        TEST(a_lone_write_drops_no_busy_hdd),
        TEST(busy_hdds_keep_their_shards),
        TEST(hdds_stay_while_their_log_devices_are_full),
        TEST(the_only_overloaded_hdd_is_not_left_out_as_slow),
        TEST(hdds_stay_while_they_read_their_index),
        TEST(a_busy_hdd_that_hangs_is_dropped_after_the_write_timeout),
        TEST(an_idle_hdd_that_hangs_is_dropped_after_the_write_timeout),
        TEST(a_log_device_does_not_hide_that_its_hdd_hangs),
        TEST(a_returning_hdd_copies_little_more_than_it_missed),
        TEST(queued_sessions_share_a_limit_on_their_tables),
        TEST(a_small_memory_budget_allows_fewer_queued_sessions),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
