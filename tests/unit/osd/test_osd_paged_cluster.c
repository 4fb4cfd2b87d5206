/* One PG on four simulated nodes, whose stores have far less memory than objects. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "meta/index_loss.h"
#include "meta/loss.h"
#include "meta/loss_command.h"
#include "meta/record_kind.h"
#include "osd/internal.h"
#include "osd/recovery/session.h"
#include "osd/stable.h"
#include "osd/version.h"
#include "store/index/lane_sum.h"
#include "store/paged/cache.h"
#include "tests/sim/cluster/view.h"

#define TEST(f) cmocka_unit_test_teardown(f, teardown)

enum { NODES = 4, OBJECTS = 600, DEPTH = 20, WINDOW = 16, LIMIT_S = 200, VICTIM = 100 };

static struct {
    struct sim *sim;
    struct cluster cluster;
    struct client_handle *image;
    uint64_t pg, image_id, last_value, table_max;
    uint64_t values[OBJECTS]; /* in the first bytes of each object */
    uint32_t pending;
} w;

/* ---- The cluster. Node 0 has the client, and no data. ---- */

static const struct map *the_map(void)
{
    return cluster_newest_map(&w.cluster);
}

static const struct map_pg *the_pg(void)
{
    return map_pg(the_map(), w.pg);
}

static uint32_t primary(void)
{
    return cluster_find_osd(&w.cluster, the_pg()->primary);
}

static uint32_t secondary(void)
{
    return cluster_find_osd(&w.cluster, the_pg()->set[the_pg()->set[0] == the_pg()->primary]);
}

static struct store *store_of(uint32_t node)
{
    return w.cluster.osds[node].object->store;
}

static struct osd_recovery *session(void)
{
    return osd_pg_find(w.cluster.osds[primary()].object, w.pg)->recovery;
}

static void run_for(uint64_t seconds)
{
    sim_run_until(w.sim, sim_now(w.sim) + seconds * NS_PER_S);
}

static void step(uint64_t deadline_ns)
{
    assert_true(sim_now(w.sim) < deadline_ns);
    sim_run_until(w.sim, sim_now(w.sim) + NS_PER_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        struct osd *o = w.cluster.osds[i].object;
        const struct osd_pg *pg = o != NULL ? osd_pg_find(o, w.pg) : NULL;
        const struct osd_recovery *r = pg != NULL ? pg->recovery : NULL;
        /* Running copies have a limit of their own. */
        const uint64_t waiting =
            r != NULL && r->state == RECOVERY_COPYING ? r->objects.count - r->copies : 0;
        w.table_max = waiting > w.table_max ? waiting : w.table_max;
    }
}

#define AWAIT(condition)                                                                  \
    for (const uint64_t deadline_ns = sim_now(w.sim) + LIMIT_S * NS_PER_S; !(condition);) \
    step(deadline_ns)

static uint64_t command(struct meta_command c)
{
    struct meta_result result;

    if (!cluster_command(&w.cluster, 0, &c, &result))
        fail_msg("%s", result.message);
    return result.id;
}

static void take_out(uint32_t node)
{
    command((struct meta_command){
        .kind = META_OSD_SET,
        .osd_set = {
            .osd = w.cluster.osds[node].id, .held_back = MAP_OSD_OUT, .class = "", .tags = ""}});
}

static bool is_member(uint32_t node)
{
    return map_pg_has(the_pg(), w.cluster.osds[node].id);
}

static void stop_one(uint32_t node)
{
    cluster_crash_node(&w.cluster, node, false);
    AWAIT(!is_member(node) && the_pg()->active);
}

static bool loss_is_reported(void)
{
    return index_loss_next(the_map(), &(uint32_t){0}) != NULL;
}

static void submit_acceptance(void)
{
    struct loss_command_memory memory;

    AWAIT(loss_is_reported());
    command(loss_command_accept(the_map(), (uint32_t)(w.pg >> 32), LOSS_OF_INDEX, &memory));
}

static void accept_loss(void)
{
    submit_acceptance();
    AWAIT(!loss_is_reported());
}

/* ---- Its client ---- */

static void on_op(struct client_op *op)
{
    (void)op;
    w.pending--;
}

struct outcome {
    uint32_t errors, zeros, others; /* all that is not the last value */
};

/* On `count` objects, `stride` apart. */
static struct outcome each(enum client_op_kind kind, uint32_t first, uint32_t count,
                           uint32_t stride)
{
    static uint8_t blocks[DEPTH][STORE_BLOCK];
    struct client_op ops[DEPTH];
    struct outcome t = {0};

    for (uint32_t done = 0; done < count; done += DEPTH) {
        const uint32_t batch = w.pending = count - done < DEPTH ? count - done : DEPTH;
        for (uint32_t i = 0; i < batch; i++) {
            const uint64_t object = (first + (done + i) * stride) % OBJECTS;
            if (kind != CLIENT_READ)
                put_u64(blocks[i], w.values[object] = kind == CLIENT_WRITE ? ++w.last_value : 0);
            ops[i] = (struct client_op){.kind = kind,
                                        .handle = w.image,
                                        .offset = object * CLUSTER_OBJECT,
                                        .len = STORE_BLOCK,
                                        .buf = blocks[i],
                                        .done = on_op};
            client_op_start(w.cluster.nodes[0].client, &ops[i]);
        }
        AWAIT(w.pending == 0);
        for (uint32_t i = 0; i < batch; i++) {
            assert_true(ops[i].result == 0 || kind == CLIENT_READ);
            if (ops[i].result != 0)
                t.errors++;
            else if (get_u64(blocks[i]) != w.values[ops[i].offset / CLUSTER_OBJECT])
                ++*(get_u64(blocks[i]) == 0 ? &t.zeros : &t.others);
        }
    }
    return t;
}

/* Nothing may be wrong without an error. */
static uint32_t count_errors(void)
{
    const struct outcome t = each(CLIENT_READ, 0, OBJECTS, 1);

    assert_int_equal(t.zeros + t.others, 0);
    return t.errors;
}

struct setup {
    uint32_t replicas, data_shards, min_size;
    bool lacks_sums;
    uint64_t memory;    /* of each store */
    uint64_t disk_ns;   /* of each operation; 0: random */
    uint64_t osd_bytes; /* 0: few */
};

/* A disk of release 0.4 has no sums until it has counted its lanes. Here that never ends. */
static bool lacks_sums;

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's names */
bool __real_store_has_sums(struct store *s, uint64_t pg);
bool __wrap_store_has_sums(struct store *s, uint64_t pg);

bool __wrap_store_has_sums(struct store *s, uint64_t pg)
{
    return !lacks_sums && __real_store_has_sums(s, pg);
}
/* NOLINTEND(bugprone-reserved-identifier) */

static void begin_with(struct setup setup)
{
    const struct cluster_options options = {.nodes = NODES,
                                            .bare = true,
                                            .memory = setup.memory,
                                            .osd_bytes = setup.osd_bytes,
                                            .checks_pins = true,
                                            .recovery_window = WINDOW};

    memset(&w, 0, sizeof(w));
    lacks_sums = setup.lacks_sums;
    views_reset();
    w.sim = sim_create(&(struct sim_config){
        .seed = 1, .disk_ns_min = setup.disk_ns, .disk_ns_max = setup.disk_ns});
    assert_true(cluster_create(&w.cluster, w.sim, &options));
    cluster_start_node(&w.cluster, NODES - 1);
    take_out(0);
    run_for(3);
    const uint64_t pool =
        command((struct meta_command){.kind = META_POOL_CREATE,
                                      .pool_create = {.name = "pool",
                                                      .replicas = setup.replicas,
                                                      .data_shards = setup.data_shards,
                                                      .min_size = setup.min_size,
                                                      .pg_count = 1,
                                                      .object_size = CLUSTER_OBJECT}});
    w.pg = pool << 32;
    w.image_id = command((struct meta_command){
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = "vm", .size = 1ull << 30, .pool = (uint32_t)pool}});
    run_for(1);
    assert_int_equal(client_image_open(w.cluster.nodes[0].client, "vm", &w.image), 0);
    each(CLIENT_WRITE, 0, OBJECTS, 1);
    run_for(3);
}

static void begin(uint32_t replicas, uint32_t data_shards, uint32_t min_size)
{
    begin_with((struct setup){replicas, data_shards, min_size, .memory = 64 << 10});
}

static int teardown(void **state)
{
    (void)state;
    if (w.pending != 0) /* a failed test has left operations on its stack */
        exit(1);
    client_handle_close(w.image);
    cluster_destroy(&w.cluster);
    sim_destroy(w.sim);
    return 0;
}

/* ---- Its stores ---- */

static void page_out(uint32_t node)
{
    for (uint32_t i = 0; i < 2; i++) {
        checkpoint_want(store_of(node));
        AWAIT(checkpoint_is_idle(store_of(node)));
    }
}

static void corrupt_leaf(uint32_t node, uint64_t object)
{
    page_out(node);
    const uint64_t slot = view_leaf_of(store_of(node), &(struct store_id){w.image_id, object});
    assert_true(slot != 0 && view_flip_slot(&w.cluster.osds[node], slot, 1000));
}

/* As a scrub would. */
static void lose_leaf(uint32_t node, uint64_t object)
{
    struct store_cursor cursor = {.pg = w.pg};
    struct store_object found;

    corrupt_leaf(node, object);
    store_set_blocking(store_of(node), true);
    while (!cursor.ended)
        store_list(store_of(node), w.pg, 0, &cursor, &found, 1);
    store_set_blocking(store_of(node), false);
    assert_true(store_unknown(store_of(node), w.pg) != 0);
}

static void assert_members_are_equal(void)
{
    for (struct store_id id = {w.image_id, 0}; id.object < OBJECTS; id.object++) {
        uint64_t first = 0;
        for (uint32_t i = 0; i < the_pg()->set_count; i++) {
            struct store_object o = {.deleted = true};
            view_lookup(store_of(cluster_find_osd(&w.cluster, the_pg()->set[i])), &id, &o);
            first = i == 0 ? o.version : first;
            assert_true(w.values[id.object] == 0 ? o.deleted : !o.deleted && o.version == first);
        }
    }
}

/* ---- Cold writes ---- */

enum { DISK_MS = 10, TRIALS = 8 };

/* The pause lets shards commit the previous write. */
static uint64_t write_ns(uint32_t object)
{
    run_for(1);
    const uint64_t begin_ns = sim_now(w.sim);
    each(CLIENT_WRITE, object, 1, 1);
    return sim_now(w.sim) - begin_ns;
}

/* Afterwards every member has the upper pages of its tree in memory, and one leaf. */
static void make_cold(uint32_t warm_object)
{
    for (uint32_t node = 1; node < NODES; node++) {
        page_out(node);
        cache_set_limit(store_of(node), 0);
        run_for(1);
        cache_set_limit(store_of(node), 1 << 20);
    }
    write_ns(warm_object);
}

/* By how many disk latencies a cold write is slower than a warm one. Logs and leaves are shared, so
 * a single trial may be off. */
static uint64_t page_reads_in_series(struct setup setup)
{
    uint32_t votes[2 * NODES] = {0}, best = 0;

    setup.memory = 8 << 20;
    setup.disk_ns = DISK_MS * NS_PER_MS;
    begin_with(setup);
    for (uint32_t object = 0; object < 2 * TRIALS; object += 2) {
        make_cold(object);
        const uint64_t cold_ns = write_ns(object + 1), warm_ns = write_ns(object + 1);
        const uint64_t reads = (cold_ns - warm_ns + setup.disk_ns / 2) / setup.disk_ns;
        if (reads < COUNT_OF(votes) && ++votes[reads] > votes[best])
            best = (uint32_t)reads;
    }
    assert_true(votes[best] > TRIALS / 2);
    assert_int_equal(count_errors(), 0);
    return best;
}

static void a_cold_write_waits_for_one_page_read(void **state)
{
    (void)state;
    assert_int_equal(page_reads_in_series((struct setup){.replicas = 3, .min_size = 2}), 1);
}

static void a_cold_write_to_shards_waits_for_one_page_read(void **state)
{
    const struct setup setup = {.replicas = 3, .data_shards = 2, .min_size = 2};

    (void)state;
    assert_int_equal(page_reads_in_series(setup), 1);
}

/* ---- Peering and recovery ---- */

/* Without sums, which would spare the same reads. */
static void peering_after_a_full_stop_reads_only_recent_pages(void **state)
{
    (void)state;
    begin_with((struct setup){3, 0, 2, .lacks_sums = true, .memory = 64 << 10});
    const uint32_t epoch = the_pg()->epoch;
    for (uint32_t i = 1; i < NODES; i++)
        page_out(i);
    for (uint32_t i = 1; i < NODES; i++)
        cluster_crash_node(&w.cluster, i, true);
    for (uint32_t i = 1; i < NODES; i++)
        cluster_start_node(&w.cluster, i);
    AWAIT(store_of(1) != NULL);
    const uint64_t before = tree_cache_status(store_of(1)->tree_cache)->reads_total;
    AWAIT(the_pg()->activated > epoch);
    assert_int_equal(the_pg()->set_count, 3);
    assert_in_range(tree_cache_status(store_of(1)->tree_cache)->reads_total - before, 0, 4);
    assert_int_equal(count_errors(), 0);
}

static void a_member_catches_up_through_a_window_while_clients_write(void **state)
{
    (void)state;
    begin(3, 0, 2);
    const uint32_t node = secondary();
    stop_one(node);
    each(CLIENT_WRITE, 0, OBJECTS / 2, 2);
    each(CLIENT_ZERO, 0, OBJECTS / 5, 5);
    cluster_start_node(&w.cluster, node);
    AWAIT(w.table_max > 0);
    for (uint32_t i = 0; !is_member(node); i++) {
        assert_true(i < OBJECTS);
        each(i % 4 == 0 ? CLIENT_ZERO : CLIENT_WRITE, 7 * i, 1, 1);
    }
    assert_in_range(w.table_max, 1, 3 * WINDOW);
    assert_members_are_equal();
}

/* Stops the node, and starts it with a log that it has to discard. */
static void restart_with_a_gap(uint32_t node)
{
    enum { LOST_BLOCKS = 2 * PARITY_RUN };
    struct cluster_osd *osd = &w.cluster.osds[node];
    const struct store *s = store_of(node);

    assert_true(s->durable_said > s->tail + LOST_BLOCKS && !osd_is_dispensable(the_map(), osd->id));
    for (uint64_t n = s->tail; n < s->tail + LOST_BLOCKS; n++)
        assert_true(view_flip_slot(osd, ring_slot(&s->super, n), 1000));
    stop_one(node);
    AWAIT(osd_is_dispensable(the_map(), osd->id));
    osd->discards_log = true;
    cluster_start_node(&w.cluster, node);
}

/* The writes and deletions since its checkpoint are lost, although its stale row covers them. */
static void catch_up_after_discarding_the_log(uint32_t data_shards)
{
    enum { RECENT = 60 };

    begin_with((struct setup){3, data_shards, 2, .memory = 8 << 20});
    const uint32_t node = secondary();
    page_out(node);
    for (uint32_t i = 0; i < RECENT; i++)
        each(i % 4 == 0 ? CLIENT_ZERO : CLIENT_WRITE, 7 * i, 1, 1);
    run_for(3);
    restart_with_a_gap(node);
    AWAIT(is_member(node));
    assert_int_not_equal(store_of(node)->super.behind_boot, 0);
    assert_in_range(store_of(node)->counters.writes_total, RECENT * 3 / 4, 2 * RECENT);
    assert_members_are_equal();
    stop_one(primary());
    assert_int_equal(count_errors(), 0);
}

static void a_replica_that_has_discarded_its_log_gets_only_the_newer_objects(void **state)
{
    (void)state;
    catch_up_after_discarding_the_log(0);
}

static void a_shard_that_has_discarded_its_log_gets_only_the_newer_objects(void **state)
{
    (void)state;
    catch_up_after_discarding_the_log(2);
}

static void pause_recovery(const char *value)
{
    command((struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {.name = PAUSE_SETTING_PREFIX "recovery", .value = value}});
}

/* As if all objects had been moved since the checkpoint, and their slots reused. Scrub meets them before the disk is a member. */
static void one_scrub_round_repairs_all_that_a_discarded_log_has_spoiled(void **state)
{
    enum { PERIOD_S = 800 };
    struct layout l;

    (void)state;
    static_assert(OBJECTS > 2 * OSD_ROTTEN_MAX, "they do not fit into the list of repairs");
    begin_with((struct setup){3, 0, 2, .memory = 8 << 20});
    const uint32_t node = secondary();
    page_out(node);
    for (uint32_t i = 0; i < 4 * PARITY_RUN; i++)
        each(CLIENT_WRITE, 0, 1, 1);
    run_for(3);
    for (struct store_id id = {w.image_id, 1}; id.object < OBJECTS; id.object++) {
        assert_true(view_layout(store_of(node), &id, true, &l));
        assert_true(view_flip_slot(&w.cluster.osds[node], l.slots[0], 1000));
    }
    pause_recovery("1");
    w.cluster.options.scrub_s = PERIOD_S;
    restart_with_a_gap(node);
    run_for(PERIOD_S / 4);
    assert_false(is_member(node));
    pause_recovery("");
    AWAIT(store_of(node)->counters.scrub_rounds_total == 1 &&
          w.cluster.osds[node].object->rotten_count == 0);
    assert_true(w.cluster.osds[node].object->counters.repaired_objects_total >
                2ull * OSD_ROTTEN_MAX);
    for (struct store_id id = {w.image_id, 0}; id.object < OBJECTS; id.object++) {
        uint8_t block[STORE_BLOCK];
        assert_true(view_layout(store_of(node), &id, true, &l));
        view_read_slot(&w.cluster.osds[node], l.slots[0], block);
        assert_int_equal(crc32c_block(id.image, id.object, 0, block, STORE_BLOCK), l.crcs[0]);
    }
}

static void a_member_catches_up_while_a_client_creates_objects(void **state)
{
    static uint8_t block[STORE_BLOCK] = {1};
    struct client_op ops[2];

    (void)state;
    begin(3, 0, 2);
    const uint32_t node = secondary();
    stop_one(node);
    each(CLIENT_WRITE, 0, OBJECTS, 1);
    cluster_start_node(&w.cluster, node);
    AWAIT(w.table_max > 0);
    for (uint64_t object = OBJECTS; !is_member(node);) {
        w.pending = COUNT_OF(ops);
        for (size_t i = 0; i < COUNT_OF(ops); i++) {
            ops[i] = (struct client_op){.kind = CLIENT_WRITE,
                                        .handle = w.image,
                                        .offset = object++ * CLUSTER_OBJECT,
                                        .len = STORE_BLOCK,
                                        .buf = block,
                                        .done = on_op};
            client_op_start(w.cluster.nodes[0].client, &ops[i]);
        }
        AWAIT(w.pending == 0);
        assert_in_range(object, 0, 10 * OBJECTS);
    }
    assert_members_are_equal();
}

static void forget_row(uint32_t node)
{
    struct meta_pg_change forget = {.kind = META_PG_FORGET_STALE,
                                    .pg = w.pg,
                                    .epoch = the_pg()->epoch,
                                    .set_count = 1,
                                    .set = {w.cluster.osds[node].id}};
    assert_int_equal(
        command((struct meta_command){.kind = META_PG_CHANGE,
                                      .pg_changes = {.changes_count = 1, .changes = &forget}}),
        1);
}

static void a_full_comparison_copies_only_what_differs(void **state)
{
    (void)state;
    begin(3, 0, 2);
    const uint32_t node = secondary();
    stop_one(node);
    forget_row(node);
    each(CLIENT_WRITE, 1, 10, 2);
    each(CLIENT_ZERO, 0, 100, 6);
    run_for(10); /* the tombstones are trimmed */
    cluster_start_node(&w.cluster, node);
    AWAIT(is_member(node));
    assert_members_are_equal();
    assert_int_equal(w.cluster.osds[primary()].object->counters.recovered_objects_total, 110);
    assert_in_range(w.table_max, 1, 3 * WINDOW);
}

/* Even objects come first in key order. */
static void return_full(uint32_t written, uint32_t deleted)
{
    each(CLIENT_ZERO, written, 100, 2);
    const uint32_t node = secondary();
    stop_one(node);
    each(CLIENT_WRITE, written, 100, 2);
    each(CLIENT_ZERO, deleted, 200, 2);
    cluster_start_node(&w.cluster, node);
    struct osd *o = w.cluster.osds[node].object;
    AWAIT(o->map != NULL);
    uint64_t filled = 0;
    for (; osd_disk_has_space(o, OSD_TIER_REPAIR); filled++)
        o->store->slots_live++;
    AWAIT(is_member(node));
    assert_members_are_equal();
    o->store->slots_live -= filled;
    run_for(3);
}

static void a_full_member_gets_the_deletions_beyond_its_window(void **state)
{
    (void)state;
    begin(3, 0, 2);
    /* Either the even or the odd objects come first in key order. */
    return_full(0, 1);
    return_full(1, 0);
}

static void a_window_survives_a_stall_of_the_joiner(void **state)
{
    (void)state;
    begin(3, 2, 2);
    const uint32_t node = secondary();
    stop_one(node);
    each(CLIENT_WRITE, 0, 200, 1);
    cluster_start_node(&w.cluster, node);
    AWAIT(session() != NULL && session()->window.is_on && session()->has_copied);
    const uint64_t begun_ns = session()->begun_ns;
    sim_loop_hold(w.cluster.osds[node].loop, 2500 * NS_PER_MS);
    each(CLIENT_WRITE, 0, 200, 1);
    assert_true(session() != NULL && session()->begun_ns == begun_ns);
    AWAIT(session() == NULL || session()->state == RECOVERY_JOINING);
    assert_true(is_member(node) || session() != NULL);
    AWAIT(is_member(node));
    assert_members_are_equal();
}

static void without_sums_a_rebuild_samples_its_size_unless_that_is_refused(void **state)
{
    (void)state;
    begin_with((struct setup){2, 0, 1, .lacks_sums = true, .memory = 64 << 10});
    const uint32_t node = secondary();
    stop_one(node);
    take_out(node);
    AWAIT(session() != NULL && session()->has_copied);
    assert_true(session()->window.is_sampled);
    assert_int_equal(session()->window.own_bytes, OBJECTS * STORE_BLOCK);

    session()->bytes_left = 1ull << 40; /* a gross overestimate, which is due for renewal */
    session()->reserved_ns = 1;
    AWAIT(session() == NULL);
    AWAIT(session() != NULL && session()->has_copied);
    assert_false(session()->window.is_sampled);
    AWAIT(the_pg()->set_count == 2);
    assert_members_are_equal();
}

/* ---- Sums (R20) ---- */

static struct osd *osd_of(uint32_t node)
{
    return w.cluster.osds[node].object;
}

static uint64_t page_reads(void)
{
    uint64_t reads = 0;

    for (uint32_t node = 1; node < NODES; node++)
        reads +=
            osd_of(node) != NULL ? tree_cache_status(store_of(node)->tree_cache)->reads_total : 0;
    return reads;
}

/* All objects are paged out, and only object 0 is cached. */
static void begin_cold(uint32_t replicas, uint32_t data_shards)
{
    begin_with((struct setup){replicas, data_shards, replicas - 1, .memory = 8 << 20,
                              .osd_bytes = 1 << 30});
    run_for(10); /* the dedup records expire */
    make_cold(0);
}

static void on_planted(struct store_write *write)
{
    assert_int_equal(write->result, 0);
    w.pending--;
}

/* Behind the OSD's back. */
static void plant(uint32_t node, struct store_write write)
{
    write.pg = w.pg;
    write.done = on_planted;
    w.pending = 1;
    store_set_blocking(store_of(node), true);
    store_write_start(store_of(node), &write);
    store_set_blocking(store_of(node), false);
    AWAIT(w.pending == 0);
}

static void plant_zeros(uint32_t node, uint64_t object, uint32_t counter)
{
    plant(node, (struct store_write){STORE_COVER,
                                     {w.image_id, object},
                                     .version = osd_version(the_pg()->activated, counter),
                                     .len = STORE_BLOCK});
}

/* The same objects on all members, beyond those of the client. */
static void plant_many(uint32_t count)
{
    for (uint32_t i = 0; i < 3 * count; i++)
        plant_zeros(1 + i % 3, OBJECTS + i / 3, 1);
    make_cold(0);
}

/* Object 0 is written all the time. */
static void compare_all(void)
{
    uint64_t rounds[NODES];

    for (uint32_t node = 1; node < NODES; node++) {
        osd_of(node)->scrub_period_s = 1;
        rounds[node] = osd_of(node)->counters.compare_rounds_total;
    }
    for (uint32_t node = 1, writes = 0; node < NODES; node++) {
        while (osd_of(node)->counters.compare_rounds_total < rounds[node] + 2) {
            assert_true(writes++ < 2000);
            each(CLIENT_WRITE, 0, 1, 1);
            sim_run_until(w.sim, sim_now(w.sim) + 20 * NS_PER_MS);
        }
    }
}

static void comparing_equal_replicas_reads_no_page(void **state)
{
    (void)state;
    begin_cold(3, 0);
    const uint64_t before = page_reads();
    compare_all();
    assert_true(osd_of(primary())->counters.compared_objects_total >= OBJECTS);
    assert_int_equal(page_reads(), before);
}

static void a_missing_object_is_found_with_sums_and_without(void **state)
{
    (void)state;
    begin_cold(3, 0);
    for (uint32_t round = 0; round < 2; round++) {
        plant(secondary(), (struct store_write){STORE_PURGE, .id = {w.image_id, VICTIM + round}});
        page_out(secondary());
        if (round == 1)
            lane_sums_taint(
                store_of(primary()),
                &(struct unknown_range){.end = tree_key_end, .pool = (uint32_t)(w.pg >> 32)});
        compare_all();
        AWAIT(osd_of(primary())->counters.mended_objects_total == round + 1);
        assert_members_are_equal();
    }
}

static void a_move_reads_no_page_to_check_and_size_its_pg(void **state)
{
    (void)state;
    begin_cold(2, 0);
    const uint32_t node = secondary();
    const uint64_t before = page_reads();
    take_out(node);
    AWAIT(session() != NULL && session()->window.is_matching);
    assert_int_equal(page_reads(), before);
    AWAIT(!session()->window.is_matching);
    assert_false(session()->window.is_sampled);
    assert_int_equal(session()->window.own_bytes, OBJECTS * STORE_BLOCK);
    assert_int_equal(session()->bytes_there, 0);
    AWAIT(!is_member(node));
    assert_members_are_equal();
}

/* It has all but the objects below 100, which were written or deleted meanwhile. */
static uint32_t return_without_a_row(uint32_t data_shards, void (*before_stop)(uint32_t node))
{
    begin_cold(3, data_shards);
    const uint32_t node = secondary();
    if (before_stop != NULL)
        before_stop(node);
    stop_one(node);
    forget_row(node);
    each(CLIENT_WRITE, 0, 50, 2);
    each(CLIENT_ZERO, 1, 50, 2);
    cluster_start_node(&w.cluster, node);
    AWAIT(session() != NULL && session()->window.is_matching);
    return node;
}

static void write_while_lanes_are_matched(uint32_t data_shards)
{
    const uint32_t node = return_without_a_row(data_shards, NULL);

    each(CLIENT_WRITE, 100, 400, 1);
    AWAIT(is_member(node));
    assert_members_are_equal();
}

static void a_joiner_gets_the_writes_to_its_equal_lanes(void **state)
{
    (void)state;
    write_while_lanes_are_matched(0);
}

static void a_joining_shard_gets_the_writes_to_its_equal_lanes(void **state)
{
    (void)state;
    write_while_lanes_are_matched(2);
}

static void return_nearly_equal(uint32_t data_shards)
{
    const uint32_t node = return_without_a_row(data_shards, NULL);

    AWAIT(!session()->window.is_matching);
    assert_int_equal(session()->window.match.equal_count, LANES_MIN - 100);
    assert_int_equal(session()->bytes_left, 0);
    assert_int_equal(session()->bytes_there, (OBJECTS - 50) * STORE_BLOCK);
    AWAIT(is_member(node));
    assert_members_are_equal();
    assert_int_equal(osd_of(primary())->counters.recovered_objects_total, 100);
}

static void a_joiner_reserves_and_lists_only_what_it_lacks(void **state)
{
    (void)state;
    return_nearly_equal(0);
}

static void a_joining_shard_reserves_and_lists_only_what_it_lacks(void **state)
{
    (void)state;
    return_nearly_equal(2);
}

static struct store_id damaged;

/* In the first half of the PG, but beyond what the first chunk of a list reads ahead. */
static void corrupt_early_leaf(uint32_t node)
{
    struct store_cursor cursor = {.pg = w.pg, .skip = 3 << 13};
    struct store_object found;

    plant_many(6 * OBJECTS);
    store_set_blocking(store_of(node), true);
    assert_int_equal(store_list(store_of(node), w.pg, 0, &cursor, &found, 1), 1);
    store_set_blocking(store_of(node), false);
    damaged = found.id;
    corrupt_leaf(node, damaged.object);
}

static void a_page_that_a_joiner_loses_after_the_match_is_restored(void **state)
{
    struct store_pin pin = {0};

    (void)state;
    const uint32_t node = return_without_a_row(0, corrupt_early_leaf);
    AWAIT(session()->window.match.known_count > LANES_MIN / 2);
    assert_true(session()->window.is_matching && store_unknown(store_of(node), w.pg) == 0);
    pin.id = damaged;
    store_set_blocking(store_of(node), true);
    assert_int_equal(store_pin(store_of(node), &pin), -EBADMSG);
    store_unpin(store_of(node), &pin);
    store_set_blocking(store_of(node), false);
    AWAIT(is_member(node) && store_unknown(store_of(node), w.pg) == 0);
    assert_true(view_lookup(store_of(node), &damaged, &(struct store_object){0}));
    assert_members_are_equal();
}

/* As after `recover`, no disk has a W. */
static void start_without_stable(void)
{
    for (uint32_t node = 1; node < NODES; node++) {
        osd_of(node)->stable_next_ns = UINT64_MAX;
        osd_stable_forget(osd_pg_find(osd_of(node), w.pg));
    }
    run_for(10);
    for (uint32_t node = 1; node < NODES; node++)
        cluster_crash_node(&w.cluster, node, true);
    for (uint32_t node = 1; node < NODES; node++)
        cluster_start_node(&w.cluster, node);
    for (uint32_t node = 1; node < NODES; node++)
        AWAIT(osd_of(node) != NULL && store_of(node) != NULL);
    for (uint32_t node = 1; node < NODES; node++)
        AWAIT(store_of(node)->open == NULL);
}

/* Returns the pages that the activation has read. */
static uint64_t restart_without_stable(void)
{
    const uint32_t epoch = the_pg()->epoch;

    start_without_stable();
    const uint64_t reads_of_starts = page_reads();
    AWAIT(the_pg()->activated > epoch);
    assert_int_equal(the_pg()->set_count, 3);
    return page_reads() - reads_of_starts;
}

static void peering_without_a_stable_version_lists_only_what_differs(void **state)
{
    uint64_t reads[2];

    for (uint32_t i = 0; i < 2; i++) {
        if (i > 0)
            teardown(state);
        begin_with(
            (struct setup){3, 0, 2, .lacks_sums = i > 0, .memory = 8 << 20, .osd_bytes = 1 << 30});
        plant_many(9 * OBJECTS);
        reads[i] = restart_without_stable();
        assert_int_equal(count_errors(), 0);
    }
    print_message("%llu pages, and %llu without sums\n", (unsigned long long)reads[0],
                  (unsigned long long)reads[1]);
    assert_in_range(reads[0], 1, reads[1] / 4);
}

/* The lanes from `first` on count as different. */
static void taint_lanes(uint32_t node, uint32_t first)
{
    const uint32_t pool = (uint32_t)(w.pg >> 32);

    lane_sums_taint(store_of(node), &(struct unknown_range){.first = key_of_lane(pool, first),
                                                            .end = tree_key_end,
                                                            .pool = pool});
}

static void begin_large(void)
{
    begin_with(
        (struct setup){3, 0, 2, .memory = 8 << 20, .osd_bytes = 1 << 30, .disk_ns = NS_PER_MS});
    plant_many(9 * OBJECTS);
}

/* Returns the pages that the starts have read. */
static uint64_t start_with_equal_lanes(uint32_t count)
{
    start_without_stable();
    for (uint32_t node = 1; node < NODES; node++)
        taint_lanes(node, count);
    return page_reads();
}

static void peering_skips_equal_lanes_however_few(void **state)
{
    uint64_t reads[2];

    (void)state;
    begin_large();
    for (uint32_t i = 0; i < 2; i++) {
        const uint32_t epoch = the_pg()->epoch;
        if (i > 0) { /* so that all is above the last activation again */
            teardown(state);
            begin_large();
        }
        const uint64_t before = start_with_equal_lanes(i == 0 ? LANES_MIN / 4 : 0);
        AWAIT(the_pg()->activated > epoch);
        reads[i] = page_reads() - before;
        assert_int_equal(the_pg()->set_count, 3);
    }
    print_message("%llu pages, and %llu if all lanes differ\n", (unsigned long long)reads[0],
                  (unsigned long long)reads[1]);
    assert_in_range(reads[0], 1, reads[1] * 7 / 8);
}

static void peering_keeps_its_filtered_lists_if_a_member_falls_silent(void **state)
{
    (void)state;
    begin_large();
    const uint32_t epoch = the_pg()->epoch;
    const uint64_t before = start_with_equal_lanes(LANES_MIN / 4);
    AWAIT(page_reads() > before + 60);
    const uint32_t candidate = primary();
    sim_loop_hold(w.cluster.osds[secondary()].loop, 20 * NS_PER_S);
    run_for(2);
    /* A second listing would find no page in memory. */
    cache_set_limit(store_of(candidate), 0);
    const uint64_t listed = tree_cache_status(store_of(candidate)->tree_cache)->reads_total;
    AWAIT(the_pg()->activated > epoch);
    assert_true(the_pg()->set_count == 2 && primary() == candidate);
    assert_in_range(tree_cache_status(store_of(candidate)->tree_cache)->reads_total - listed, 0, 4);
}

static void long_lists_wait_for_a_turn_and_give_it_back(void **state)
{
    (void)state;
    begin_large();
    const uint32_t epoch = the_pg()->epoch;
    const uint64_t before = start_with_equal_lanes(0);
    for (uint32_t node = 1; node < NODES; node++)
        osd_of(node)->long_listings += OSD_LONG_LISTINGS_MAX;
    run_for(10);
    const uint32_t waiting_epoch = the_pg()->epoch;
    const uint64_t waiting = page_reads() - before;
    run_for(10);
    assert_true(the_pg()->activated <= epoch && page_reads() - before == waiting);
    osd_of(primary())->long_listings--;
    AWAIT(the_pg()->activated > epoch);
    assert_true(the_pg()->epoch == waiting_epoch && the_pg()->set_count == 3);
    assert_true(page_reads() - before > 2 * waiting);
    assert_int_equal(osd_of(primary())->long_listings, OSD_LONG_LISTINGS_MAX - 1);
}

/* Each member has a write that was in flight, and is older than an object that all have. */
static void peering_by_sums_completes_writes_in_flight(void **state)
{
    struct store_object o;

    (void)state;
    begin_cold(3, 0);
    for (uint32_t node = 1; node < NODES; node++) {
        plant_zeros(node, OBJECTS + node, 4000 + node);
        plant_zeros(node, OBJECTS, 5000);
    }
    restart_without_stable();
    for (uint32_t i = 0; i < 9; i++)
        assert_true(view_lookup(store_of(1 + i / 3),
                                &(struct store_id){w.image_id, OBJECTS + 1 + i % 3}, &o));
    assert_members_are_equal();
}

static void a_dedup_record_on_one_shard_does_not_expel_it(void **state)
{
    const struct store_id id = {0, VICTIM};
    struct store_write write = {STORE_DEDUP, id, .dedups_count = 1};
    struct store_object o;

    (void)state;
    begin_cold(3, 2);
    write.id.image = w.image_id;
    assert_true(view_lookup(store_of(2), &write.id, &o));
    write.dedups = &(struct store_dedup){
        .client = the_map()->clients[0].id, .seq = 1 << 30, .version = o.version};
    plant(2, write);
    restart_without_stable();
    for (uint32_t node = 1; node < NODES; node++)
        assert_int_equal(osd_of(node)->counters.recovered_objects_total, 0);
    assert_int_equal(count_errors(), 0);
}

/* Beyond those that each() knows. */
static void write_new_objects(uint32_t count)
{
    static uint8_t block[STORE_BLOCK] = {1};
    struct client_op ops[DEPTH];

    for (uint64_t object = OBJECTS; object < OBJECTS + count;) {
        w.pending = DEPTH;
        for (uint32_t i = 0; i < DEPTH; i++) {
            ops[i] = (struct client_op){.kind = CLIENT_WRITE,
                                        .handle = w.image,
                                        .offset = object++ * CLUSTER_OBJECT,
                                        .len = STORE_BLOCK,
                                        .buf = block,
                                        .done = on_op};
            client_op_start(w.cluster.nodes[0].client, &ops[i]);
        }
        AWAIT(w.pending == 0);
    }
}

/* A member returns, and gets at least `count` objects. Its recovery then ends, and is paused. */
static void interrupt_return(uint32_t node, uint64_t count)
{
    cluster_start_node(&w.cluster, node);
    AWAIT(osd_of(primary())->counters.recovered_objects_total >= count);
    session()->failed = true;
    osd_of(primary())->recovery_is_paused = true;
    pause_recovery("1");
    run_for(10); /* the dedup records expire */
    assert_true(session() == NULL && !is_member(node));
}

static void a_resumed_recovery_reads_no_pages_for_what_it_has_copied(void **state)
{
    enum { MISSED = 9 * OBJECTS };
    uint64_t reads[2];

    for (uint32_t i = 0; i < 2; i++) {
        if (i > 0)
            teardown(state);
        begin_with(
            (struct setup){3, 0, 2, .lacks_sums = i > 0, .memory = 8 << 20, .osd_bytes = 1 << 30});
        const uint32_t node = secondary();
        stop_one(node);
        write_new_objects(MISSED);
        interrupt_return(node, MISSED * 7 / 8);
        make_cold(0);
        const uint64_t before = page_reads();
        pause_recovery("");
        AWAIT(is_member(node));
        reads[i] = page_reads() - before;
        assert_int_equal(store_count(store_of(node), w.pg), OBJECTS + MISSED);
    }
    print_message("%llu pages, and %llu without sums\n", (unsigned long long)reads[0],
                  (unsigned long long)reads[1]);
    /* An eighth is left. But each list begins before the sums are compared, and reads ahead. */
    assert_in_range(reads[0], 1, reads[1] / 2);
}

/* It has missed the even objects, and got most of them. */
static uint32_t begin_interrupted(uint32_t data_shards)
{
    begin(3, data_shards, 2);
    const uint32_t node = secondary();
    stop_one(node);
    each(CLIENT_WRITE, 0, OBJECTS / 2, 2);
    interrupt_return(node, OBJECTS / 3);
    page_out(node);
    return node;
}

static void write_between_the_matches(uint32_t data_shards)
{
    const uint32_t node = begin_interrupted(data_shards);

    pause_recovery("");
    AWAIT(session() != NULL && session()->window.match.equal_count > LANES_MIN / 2);
    sim_loop_hold(w.cluster.osds[node].loop, NS_PER_S);
    each(CLIENT_WRITE, 0, 10 * WINDOW, 3);
    assert_true(session()->state < RECOVERY_COPYING);
    AWAIT(is_member(node));
    assert_members_are_equal();
}

static void a_resumed_recovery_copies_what_is_written_in_its_first_pass(void **state)
{
    (void)state;
    write_between_the_matches(0);
}

static void a_resumed_recovery_rebuilds_what_is_written_in_its_first_pass(void **state)
{
    (void)state;
    write_between_the_matches(2);
}

static void a_resumed_recovery_removes_a_leftover_below_the_row(void **state)
{
    struct store_object o = {.deleted = true};

    (void)state;
    begin(3, 0, 2);
    const uint32_t node = secondary();
    each(CLIENT_WRITE, 0, 2, 2); /* no object keeps these versions */
    run_for(3);
    stop_one(node);
    each(CLIENT_WRITE, 0, OBJECTS / 2, 2);
    interrupt_return(node, OBJECTS / 3);
    const struct store_id id = {w.image_id, (uint64_t)2 * OBJECTS};
    const uint64_t row =
        osd_pg_stale_of(osd_pg_find(osd_of(primary()), w.pg), osd_of(node)->config.id);
    plant(node, (struct store_write){STORE_COVER, id, .version = row, .len = STORE_BLOCK});
    page_out(node);
    pause_recovery("");
    AWAIT(session() != NULL && session()->window.match.lanes != 0);
    assert_int_equal(session()->bound, row);
    AWAIT(is_member(node));
    view_lookup(store_of(node), &id, &o);
    assert_true(o.deleted);
    assert_members_are_equal();
}

static void a_pool_that_was_deleted_before_a_start_is_purged(void **state)
{
    (void)state;
    begin(3, 0, 2);
    const uint32_t node = secondary();
    page_out(node);
    stop_one(node);
    command((struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}});
    command((struct meta_command){.kind = META_POOL_DELETE, .pool_delete = {.name = "pool"}});
    cluster_start_node(&w.cluster, node);
    sim_loop_hold(w.cluster.osds[node].loop, 3 * NS_PER_S); /* so its first map lacks the pool */
    AWAIT(w.cluster.osds[node].object != NULL && store_of(node) != NULL);
    assert_true(store_count(store_of(node), w.pg) > 0);
    AWAIT(store_count(store_of(node), w.pg) == 0);
}

/* ---- Lost pages ---- */

static void repair_two_members(void)
{
    const uint32_t epoch = the_pg()->epoch;

    corrupt_leaf(primary(), VICTIM);
    lose_leaf(secondary(), VICTIM + 1); /* its lane is half the pool away */
    assert_int_equal(count_errors(), 0);
    AWAIT(!view_is_damaged(store_of(primary())) && !view_is_damaged(store_of(secondary())));
    assert_members_are_equal();
    assert_int_equal(the_pg()->epoch, epoch);
}

static void two_damaged_replicas_repair_each_other(void **state)
{
    (void)state;
    begin(2, 0, 2);
    repair_two_members();
}

static void two_damaged_shards_are_rebuilt_with_one_parity(void **state)
{
    (void)state;
    begin(3, 2, 2);
    repair_two_members();
    stop_one(secondary());
    assert_int_equal(count_errors(), 0);
}

static void a_bad_block_of_the_only_source_costs_only_that_block(void **state)
{
    struct layout layout;

    (void)state;
    begin(2, 0, 2);
    const uint32_t node = secondary();
    assert_true(
        view_layout(store_of(primary()), &(struct store_id){w.image_id, VICTIM}, false, &layout));
    assert_true(view_flip_slot(&w.cluster.osds[primary()], layout.slots[0], 1000));
    lose_leaf(node, VICTIM);
    AWAIT(!view_is_damaged(store_of(node)));
    AWAIT(w.cluster.unreadable_layer == w.image_id);
    assert_members_are_equal();
    assert_int_equal(count_errors(), 1);

    /* If the block comes back, it replaces the stand-in. */
    const uint64_t *repaired = &w.cluster.osds[node].object->counters.repaired_objects_total;
    const uint64_t before = *repaired;
    assert_true(view_flip_slot(&w.cluster.osds[primary()], layout.slots[0], 1000));
    AWAIT(*repaired > before);
}

static void lost_objects_move_as_errors_until_the_loss_is_accepted(void **state)
{
    (void)state;
    begin(1, 0, 1);
    const uint32_t node = primary();
    lose_leaf(node, VICTIM);
    const uint32_t lost = count_errors();
    assert_in_range(lost, 1, OBJECTS / 6);
    take_out(node);
    AWAIT(!is_member(node) && !view_is_damaged(store_of(node)));
    assert_int_equal(count_errors(), lost);

    run_for(2); /* for the new primary's report */
    accept_loss();
    const struct outcome t = each(CLIENT_READ, 0, OBJECTS, 1);
    assert_int_equal(t.errors + t.others, 0);
    assert_in_range(t.zeros, lost - DEPTH, lost); /* the last ones written were still in memory */
    assert_int_equal(pool_loss_count(the_map(), (uint32_t)(w.pg >> 32)), 1);

    each(CLIENT_WRITE, 0, OBJECTS, 1);
    lose_leaf(primary(), VICTIM); /* the acceptance does not cover this */
    run_for(10);
    assert_true(count_errors() > 0 && loss_is_reported());
}

/* The client goes on with a new image. */
static void switch_to_new_image(const char *name)
{
    client_handle_close(w.image);
    memset(w.values, 0, sizeof(w.values));
    w.image_id = command((struct meta_command){
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = name, .size = 1ull << 30, .pool = (uint32_t)(w.pg >> 32)}});
    run_for(1);
    assert_int_equal(client_image_open(w.cluster.nodes[0].client, name, &w.image), 0);
}

static void on_snapshot(struct client_snapshot *s)
{
    assert_int_equal(s->result, 0);
    w.pending--;
}

static void take_snapshot(const char *image)
{
    struct client_snapshot s = {.name = "s",
                                .images = image,
                                .deadline_ns =
                                    loop_now(w.cluster.nodes[0].client_loop) + 20 * NS_PER_S,
                                .done = on_snapshot};

    w.pending = 1;
    client_snapshot_start(w.cluster.nodes[0].client, &s);
    AWAIT(w.pending == 0);
}

static void a_loss_ends_with_its_images_and_spares_later_ones(void **state)
{
    (void)state;
    begin(1, 0, 1);
    const uint32_t node = primary();
    lose_leaf(node, VICTIM);
    take_out(node); /* the next member inherits the bound */
    AWAIT(!is_member(node) && loss_is_reported());

    switch_to_new_image("new");
    assert_int_equal(count_errors(), 0);
    each(CLIENT_WRITE, 0, OBJECTS, 1);
    take_snapshot("new");
    each(CLIENT_WRITE, 0, OBJECTS, 1);
    command((struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                  .snapshot_delete = {.snapshot = the_map()->snapshots[0].id}});
    AWAIT(map_image(the_map(), w.image_id)->head == 0);
    assert_int_equal(count_errors(), 0);
    assert_true(loss_is_reported());

    lose_leaf(primary(), 3ull * VICTIM); /* a second range, with a higher bound */
    const uint32_t lost = count_errors();
    command((struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}});
    run_for(20);
    assert_true(lost > 0 && count_errors() == lost && loss_is_reported());
    command((struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "new"}});
    AWAIT(!loss_is_reported() && store_unknown(store_of(primary()), w.pg) == 0);
}

static void a_loss_on_all_replicas_ends_with_its_image_and_expels_nobody(void **state)
{
    (void)state;
    begin(3, 0, 2);
    const uint32_t epoch = the_pg()->epoch;
    for (uint32_t node = 1; node < NODES; node++)
        page_out(node);
    for (uint32_t node = 1; node < NODES; node++) {
        const struct store_id id = {w.image_id, VICTIM};
        assert_true(view_flip_slot(&w.cluster.osds[node], view_leaf_of(store_of(node), &id), 1000));
    }
    assert_true(count_errors() > 0);
    AWAIT(loss_is_reported());
    command((struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}});
    switch_to_new_image("new");
    each(CLIENT_WRITE, 0, OBJECTS, 1);
    for (uint32_t node = 1; node < NODES; node++) {
        AWAIT(store_unknown(store_of(node), w.pg) == 0);
    }
    AWAIT(!loss_is_reported());
    assert_true(the_pg()->epoch == epoch && count_errors() == 0);
}

/* An OSD that starts with an old map must not take a younger image for deleted. */
static void a_range_is_obsolete_only_by_a_map_that_knew_its_images(void **state)
{
    (void)state;
    begin(1, 0, 1);
    command((struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}});
    run_for(2);
    const struct osd_pg *pg = osd_pg_find(w.cluster.osds[primary()].object, w.pg);
    struct store_range range = {.last_root = (uint32_t)the_map()->image_last};
    const struct osd_ranges ranges = {.items = &range, .count = 1};

    assert_true(osd_ranges_are_obsolete(&ranges, pg));
    range.last_root++;
    assert_false(osd_ranges_are_obsolete(&ranges, pg));
    range.last_root = 0;
    assert_false(osd_ranges_are_obsolete(&ranges, pg));
}

static void the_last_member_is_repaired_by_one_that_returns(void **state)
{
    (void)state;
    begin(2, 0, 1);
    const uint32_t node = secondary(), last = primary();
    stop_one(node);
    lose_leaf(last, VICTIM);
    AWAIT(loss_is_reported());
    cluster_start_node(&w.cluster, node);
    AWAIT(!view_is_damaged(store_of(last)) && !loss_is_reported());
    assert_int_equal(count_errors(), 0);
    assert_members_are_equal();
}

static void a_newcomer_waits_while_a_former_member_may_return(void **state)
{
    (void)state;
    begin(2, 0, 1);
    const uint32_t node = secondary();
    stop_one(node);
    lose_leaf(primary(), VICTIM);
    take_out(node);
    run_for(20);
    assert_false(map_pg_is_target(the_pg(), w.cluster.osds[node].id));
    assert_int_equal(the_pg()->set_count, 1);
}

static void outdated_objects_are_kept_but_served_only_after_acceptance(void **state)
{
    (void)state;
    begin(2, 0, 1);
    const uint32_t node = secondary();
    stop_one(node);
    each(CLIENT_WRITE, VICTIM, 1, 1);
    each(CLIENT_WRITE, VICTIM + 1, DEPTH, 2); /* they release its dedup record, and the cache */
    lose_leaf(primary(), VICTIM);
    cluster_start_node(&w.cluster, node);
    run_for(15);
    assert_false(is_member(node));
    submit_acceptance();

    /* One failed attempt does not give them up, though a pass ends before the next. */
    struct osd_pg *pg = osd_pg_find(w.cluster.osds[primary()].object, w.pg);
    AWAIT(session() != NULL && session()->unknown.is_accepted);
    session()->failed = true;
    AWAIT(session() == NULL);
    pg->unknown.retry_ns = 0;
    pg->recovery_retry_ns += 5 * NS_PER_S;
    AWAIT(!loss_is_reported());
    const struct outcome t = each(CLIENT_READ, 0, OBJECTS, 1);
    assert_true(t.others == 1 && t.errors + t.zeros == 0);
    assert_members_are_equal();
}

/* ---- Reads that leave the CRC-32C to their client ---- */

/* Returns the primary's index entry of the victim. The dedup record of its last write keeps it in memory. */
static const struct object *begin_with_victim(void)
{
    begin(3, 0, 2);
    each(CLIENT_WRITE, VICTIM, 1, 1);
    run_for(3);
    const struct object *o =
        object_find(store_of(primary()), &(struct store_id){w.image_id, VICTIM});
    assert_true(o != NULL && map_has_crcs2(o->map));
    return o;
}

static void damage_victim_past(struct view_crc crc)
{
    const uint64_t slot = map_run(begin_with_victim()->map, 0).slot;

    assert_true(view_flip_past_crc(&w.cluster.osds[primary()], slot, 0, crc));
}

/* `which`: 0 for the CRC-32C, 1 for the second checksum. */
static void damage_stored_checksum(uint32_t which)
{
    const struct object *o = begin_with_victim();

    ((uint32_t *)(uintptr_t)map_checksums(o->map, o->runs))[which] ^= 1u << 20;
}

/* Reads the first `len` bytes twice. The client must see a mismatch only where it alone checks. */
static void expect_repair_by_read(uint32_t len, uint64_t client_mismatches)
{
    static uint8_t block[STORE_BLOCK];
    struct client *c = w.cluster.nodes[0].client;
    struct client_status status;

    for (uint32_t i = 0; i < 2; i++) {
        struct client_op op = {.kind = CLIENT_READ,
                               .handle = w.image,
                               .offset = (uint64_t)VICTIM * CLUSTER_OBJECT,
                               .len = len,
                               .buf = block,
                               .done = on_op};
        w.pending = 1;
        client_op_start(c, &op);
        AWAIT(w.pending == 0);
        assert_int_equal(op.result, 0);
        assert_int_equal(get_u64(block), w.values[VICTIM]);
    }
    client_status(c, &status);
    assert_int_equal(status.crc_errors_total, client_mismatches);
    assert_int_equal(w.cluster.osds[primary()].object->counters.repaired_objects_total, 1);
}

static void damage_that_passes_the_second_checksum_is_refused_and_repaired(void **state)
{
    (void)state;
    damage_victim_past(VIEW_CRC_64);
    expect_repair_by_read(STORE_BLOCK, 1);
}

static void damage_that_passes_the_crc32c_stays_in_the_osd(void **state)
{
    (void)state;
    damage_victim_past(VIEW_CRC_32C);
    expect_repair_by_read(STORE_BLOCK, 0);
}

static void a_partial_block_is_checked_by_both_checksums_in_the_osd(void **state)
{
    (void)state;
    damage_victim_past(VIEW_CRC_64);
    expect_repair_by_read(STORE_BLOCK / 2, 0);
}

static void a_damaged_stored_crc32c_is_repaired(void **state)
{
    (void)state;
    damage_stored_checksum(0);
    expect_repair_by_read(STORE_BLOCK, 1);
}

static void a_damaged_second_checksum_is_repaired(void **state)
{
    (void)state;
    damage_stored_checksum(1);
    expect_repair_by_read(STORE_BLOCK, 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(a_cold_write_waits_for_one_page_read),
        TEST(a_cold_write_to_shards_waits_for_one_page_read),
        TEST(peering_after_a_full_stop_reads_only_recent_pages),
        TEST(a_member_catches_up_through_a_window_while_clients_write),
        TEST(a_replica_that_has_discarded_its_log_gets_only_the_newer_objects),
        TEST(a_shard_that_has_discarded_its_log_gets_only_the_newer_objects),
        TEST(one_scrub_round_repairs_all_that_a_discarded_log_has_spoiled),
        TEST(a_member_catches_up_while_a_client_creates_objects),
        TEST(a_full_comparison_copies_only_what_differs),
        TEST(a_full_member_gets_the_deletions_beyond_its_window),
        TEST(a_window_survives_a_stall_of_the_joiner),
        TEST(without_sums_a_rebuild_samples_its_size_unless_that_is_refused),
        TEST(comparing_equal_replicas_reads_no_page),
        TEST(a_missing_object_is_found_with_sums_and_without),
        TEST(a_move_reads_no_page_to_check_and_size_its_pg),
        TEST(a_joiner_gets_the_writes_to_its_equal_lanes),
        TEST(a_joining_shard_gets_the_writes_to_its_equal_lanes),
        TEST(a_joiner_reserves_and_lists_only_what_it_lacks),
        TEST(a_joining_shard_reserves_and_lists_only_what_it_lacks),
        TEST(a_page_that_a_joiner_loses_after_the_match_is_restored),
        TEST(peering_without_a_stable_version_lists_only_what_differs),
        TEST(peering_skips_equal_lanes_however_few),
        TEST(peering_keeps_its_filtered_lists_if_a_member_falls_silent),
        TEST(long_lists_wait_for_a_turn_and_give_it_back),
        TEST(peering_by_sums_completes_writes_in_flight),
        TEST(a_dedup_record_on_one_shard_does_not_expel_it),
        TEST(a_resumed_recovery_reads_no_pages_for_what_it_has_copied),
        TEST(a_resumed_recovery_copies_what_is_written_in_its_first_pass),
        TEST(a_resumed_recovery_rebuilds_what_is_written_in_its_first_pass),
        TEST(a_resumed_recovery_removes_a_leftover_below_the_row),
        TEST(a_pool_that_was_deleted_before_a_start_is_purged),
        TEST(two_damaged_replicas_repair_each_other),
        TEST(two_damaged_shards_are_rebuilt_with_one_parity),
        TEST(a_bad_block_of_the_only_source_costs_only_that_block),
        TEST(lost_objects_move_as_errors_until_the_loss_is_accepted),
        TEST(a_loss_ends_with_its_images_and_spares_later_ones),
        TEST(a_loss_on_all_replicas_ends_with_its_image_and_expels_nobody),
        TEST(a_range_is_obsolete_only_by_a_map_that_knew_its_images),
        TEST(the_last_member_is_repaired_by_one_that_returns),
        TEST(a_newcomer_waits_while_a_former_member_may_return),
        TEST(outdated_objects_are_kept_but_served_only_after_acceptance),
        TEST(damage_that_passes_the_second_checksum_is_refused_and_repaired),
        TEST(damage_that_passes_the_crc32c_stays_in_the_osd),
        TEST(a_partial_block_is_checked_by_both_checksums_in_the_osd),
        TEST(a_damaged_stored_crc32c_is_repaired),
        TEST(a_damaged_second_checksum_is_repaired),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    log_set(NULL, LOG_INFO, "paged");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
