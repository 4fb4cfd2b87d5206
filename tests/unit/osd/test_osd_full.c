/*
 * Five simulated nodes are filled up, something is deleted, and they must work again (R13).
 *
 *   test_osd_full [FIRST_SEED COUNT]
 *
 * Any SCENARIOS seeds in a row cover all combinations of pool, shortage, fault and deletion.
 */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/log.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/space.h"
#include "store/internal.h"
#include "store/paged/pages.h"
#include "store/paged/space_internal.h"
#include "tests/sim/cluster/cluster.h"

enum { MIB = 1 << 20, OBJECT = CLUSTER_OBJECT, DEPTH = 16, LIMIT_S = 90 };
enum { DELETE_IMAGE, TRIM, DELETE_SNAPSHOTS, DELETIONS, SCENARIOS = 8 * DELETIONS };

static uint64_t first_seed, seeds = SCENARIOS;

static struct {
    struct sim *sim;
    struct cluster cluster;
    struct client *client;
    struct client_handle *vm, *other;
    uint32_t pool, pending;
    uint32_t len; /* that is used of each object */
    uint8_t data[OBJECT];
} w;

/* ---- The cluster ---- */

static void run_for(uint64_t seconds)
{
    sim_run_until(w.sim, sim_now(w.sim) + seconds * NS_PER_S);
}

#define AWAIT(condition) \
    assert_true(sim_run_until_true(w.sim, condition, NULL, sim_now(w.sim) + LIMIT_S * NS_PER_S))

static uint64_t command(struct meta_command c)
{
    struct meta_result result;

    if (!cluster_command(&w.cluster, 0, &c, &result))
        fail_msg("%s", result.message);
    return result.id;
}

static bool is_idle(void *arg)
{
    (void)arg;
    return w.pending == 0;
}

static bool is_merged(void *arg)
{
    (void)arg;
    return client_map(w.client)->layers_count == 0;
}

static bool all_are_up(void *arg)
{
    const struct map *m = client_map(w.client);
    uint32_t up = 0;

    (void)arg;
    for (uint32_t i = 0; m != NULL && i < m->osds_count; i++)
        up += m->osds[i].up;
    return up == CLUSTER_NODES;
}

static bool is_whole(void *arg)
{
    const struct map *m = client_map(w.client);

    (void)arg;
    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        if (!pg->active || pg->set_count < map_pool(m, w.pool)->replicas)
            return false;
    }
    return m->pgs_count > 0;
}

static struct client_handle *create_image(const char *name)
{
    struct client_handle *h;

    command(
        (struct meta_command){.kind = META_IMAGE_CREATE,
                              .image_create = {.name = name, .size = 1ull << 30, .pool = w.pool}});
    run_for(1);
    assert_int_equal(client_image_open(w.client, name, &h), 0);
    return h;
}

/* Either the blocks or the indexes run out after a few MiB. */
static void begin(uint64_t seed, uint32_t replicas, uint32_t data_shards, bool fills_logs)
{
    w.sim = sim_create(&(struct sim_config){.seed = seed});
    assert_true(cluster_create(&w.cluster, w.sim,
                               &(struct cluster_options){.nodes = CLUSTER_NODES, .bare = true}));
    for (uint32_t i = CLUSTER_FOUNDERS; i < CLUSTER_NODES; i++)
        cluster_start_node(&w.cluster, i);
    w.client = w.cluster.nodes[0].client;
    AWAIT(all_are_up);
    w.pool = (uint32_t)command((struct meta_command){.kind = META_POOL_CREATE,
                                                     .pool_create = {.name = "pool",
                                                                     .replicas = replicas,
                                                                     .data_shards = data_shards,
                                                                     .min_size = 2,
                                                                     .pg_count = 16,
                                                                     .object_size = OBJECT}});
    w.vm = create_image("vm");
    w.other = create_image("other");
    AWAIT(is_whole);
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        struct store *s = w.cluster.osds[i].object->store;
        s->slots_capacity = 32 * MIB / STORE_BLOCK;
        if (fills_logs) { /* as on a real disk, the reserve's last tier outlasts DEPTH writes */
            s->space->charge_limit -= pages_charge_limit(s) - (256 << 10);
            s->charge += 144 << 10;
        } else {
            s->slots_live += 18 * MIB / STORE_BLOCK;
        }
    }
    run_for(1);
    w.len = fills_logs ? STORE_BLOCK : OBJECT;
    for (uint32_t i = 0; i < OBJECT; i += 8)
        put_u64(w.data + i, mix64(seed + i));
}

static void end(void)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++)
        assert_false(w.cluster.nodes[i].stopped);
    client_handle_close(w.vm);
    client_handle_close(w.other);
    cluster_destroy(&w.cluster);
    sim_destroy(w.sim);
}

static void lose_disk(uint32_t index)
{
    cluster_crash_node(&w.cluster, index, false);
    command((struct meta_command){
        .kind = META_OSD_SET,
        .osd_set = {
            .osd = w.cluster.osds[index].id, .held_back = MAP_OSD_OUT, .class = "", .tags = ""}});
    run_for(10);
}

static void set_pool(uint32_t replicas, uint32_t min_size)
{
    command((struct meta_command){.kind = META_POOL_SET,
                                  .pool_set = {.pool = w.pool,
                                               .replicas = replicas,
                                               .min_size = min_size,
                                               .domain = META_KEPT,
                                               .class = "",
                                               .tags = ""}});
}

/* ---- Its client ---- */

static void on_op(struct client_op *op)
{
    (void)op;
    w.pending--;
}

/* The same operation on a range of objects. Returns how many found no space. */
static uint32_t each(struct client_op op, uint32_t first, uint32_t count)
{
    struct client_op ops[DEPTH];
    uint32_t refused = 0;

    op.done = on_op;
    for (uint32_t done = 0; done < count; done += DEPTH) {
        const uint32_t batch = w.pending = count - done < DEPTH ? count - done : DEPTH;
        for (uint32_t i = 0; i < batch; i++) {
            ops[i] = op;
            ops[i].offset += (uint64_t)(first + done + i) * OBJECT;
            client_op_start(w.client, &ops[i]);
        }
        AWAIT(is_idle);
        for (uint32_t i = 0; i < batch; i++) {
            assert_true(ops[i].result == 0 || ops[i].result == -ENOSPC);
            refused += ops[i].result != 0;
        }
    }
    return refused;
}

static struct client_op writing(struct client_handle *h)
{
    return (struct client_op){.kind = CLIENT_WRITE, .handle = h, .len = w.len, .buf = w.data};
}

static struct client_op trimming(void)
{
    return (struct client_op){.kind = CLIENT_ZERO, .handle = w.vm, .len = OBJECT, .is_trim = true};
}

/* Until no PG takes more. Returns the next object. */
static uint32_t fill(uint32_t object, bool uses_reserve)
{
    struct client_op op = writing(w.vm);

    op.reserve = uses_reserve;
    for (uint32_t round = 0; round < 2; round++) {
        while (each(op, object, DEPTH) < DEPTH)
            object += DEPTH;
        run_for(1); /* shards commit, which frees a little */
    }
    return object;
}

static void assert_data(struct client_handle *h, uint32_t objects)
{
    static uint8_t found[OBJECT];

    for (uint32_t i = 0; i < objects; i++) {
        each((struct client_op){.kind = CLIENT_READ, .handle = h, .len = w.len, .buf = found}, i,
             1);
        assert_true(memcmp(found, w.data, w.len) == 0);
    }
}

static void on_snapshot(struct client_snapshot *s)
{
    assert_int_equal(s->result, 0);
    w.pending--;
}

static void snapshot(const char *name)
{
    struct client_snapshot s = {.name = name,
                                .images = "vm",
                                .deadline_ns =
                                    loop_now(w.cluster.nodes[0].client_loop) + 5 * NS_PER_S,
                                .done = on_snapshot};

    w.pending = 1;
    client_snapshot_start(w.client, &s);
    AWAIT(is_idle);
}

/* The newest first, so that it merges above another one. */
static void delete_snapshots(void)
{
    for (const struct map *m; (m = client_map(w.client))->snapshots_count > 0; run_for(1))
        command((struct meta_command){
            .kind = META_SNAPSHOT_DELETE,
            .snapshot_delete = {.snapshot = m->snapshots[m->snapshots_count - 1].id}});
    /* These nodes lack volume/shortage.c, which ends the wait for a lost disk in a full pool (L10). */
    command((struct meta_command){.kind = META_POOL_SHORTAGE, .pool_shortage = {w.pool, true}});
    AWAIT(is_merged);
}

static void assert_works_again(void)
{
    AWAIT(is_whole);
    run_for(5);
    assert_int_equal(each(writing(w.other), 0, DEPTH), 0);
    assert_data(w.other, DEPTH);
}

/* ---- Tests ---- */

static void fill_and_delete(uint64_t seed)
{
    const bool is_ec = (seed & 1) != 0, fills_logs = (seed & 2) != 0, degrades = (seed & 4) != 0;
    const uint64_t deletion = seed / 8 % DELETIONS;

    print_message("seed %llu\n", (unsigned long long)seed);
    begin(seed, 3, is_ec ? 2 : 0, fills_logs);
    assert_int_equal(each(writing(w.vm), 0, DEPTH), 0);
    if (deletion == DELETE_SNAPSHOTS)
        snapshot("early");
    assert_int_equal(each(writing(w.vm), 0, DEPTH), 0);
    uint32_t objects = fill(DEPTH, false);
    assert_int_equal(each(writing(w.vm), 0, DEPTH), 0); /* in place */
    if (deletion == DELETE_SNAPSHOTS) {
        struct client_op removal = trimming(); /* of files that the snapshot holds */
        snapshot("late");
        removal.reserve = true;
        each(removal, DEPTH, objects / 2);
    }
    objects = fill(objects, true);
    if (degrades)
        lose_disk(1 + (uint32_t)(mix64(seed) % (CLUSTER_NODES - 1)));

    delete_snapshots();
    assert_data(w.vm, DEPTH);
    if (deletion == DELETE_IMAGE)
        command((struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}});
    else
        assert_int_equal(each(trimming(), 0, objects), 0);
    assert_works_again();
    end();
}

static void deletions_get_a_full_cluster_going_again(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds; seed++)
        fill_and_delete(seed);
}

static void data_over_zeros_in_an_ec_pool_is_new_data(void **state)
{
    static uint8_t zeros[OBJECT];

    (void)state;
    begin(first_seed, 3, 2, false);
    struct client_op op = writing(w.other);
    op.buf = zeros;
    assert_int_equal(each(op, 0, DEPTH), 0);
    op = writing(w.other);
    op.len = STORE_BLOCK;
    assert_int_equal(each(op, 0, DEPTH), 0);
    fill(0, true);

    assert_int_equal(each(op, 0, DEPTH), 0);
    op.offset = (uint64_t)CODE_CHUNK * STORE_BLOCK; /* the same row, on the other shard */
    assert_int_equal(each(op, 0, DEPTH), DEPTH);
    assert_int_equal(each(writing(w.other), 0, DEPTH), DEPTH);
    end();
}

static void assert_copies_wait_at_the_limit(void)
{
    bool is_reported = false;

    assert_false(is_whole(NULL));
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        struct osd_status st;
        if (w.cluster.osds[i].object == NULL)
            continue;
        osd_status(w.cluster.osds[i].object, &st);
        assert_true(st.store.free_bytes >= st.store.data_bytes / 4);
        is_reported |=
            obstacles_has(&st.obstacles, (struct obstacle){st.id, OBSTACLE_MOVE_NO_SPACE});
    }
    assert_true(is_reported);
}

static void rebuilds_and_added_replicas_stop_at_the_limit_for_clients(void **state)
{
    enum { OBJECTS = 68 }; /* their replicas fit on five disks, but not on four */

    (void)state;
    for (uint32_t is_added = 0; is_added < 2; is_added++) {
        begin(first_seed, 3, 0, false);
        assert_int_equal(each(writing(w.vm), 0, OBJECTS), 0);
        if (is_added)
            set_pool(4, 2);
        else
            lose_disk(4);
        run_for(20);
        assert_copies_wait_at_the_limit();
        assert_int_equal(each(trimming(), 0, OBJECTS), 0);
        assert_works_again();
        end();
    }
}

static void a_full_disk_that_returns_without_its_stale_rows_catches_up(void **state)
{
    (void)state;
    begin(first_seed, 3, 0, false);
    assert_int_equal(each(writing(w.vm), 0, 3 * DEPTH), 0);
    cluster_crash_node(&w.cluster, 4, false);
    struct client_op op = writing(w.other);
    op.len = STORE_BLOCK;
    assert_int_equal(each(op, 0, DEPTH), 0);
    for (uint32_t i = 0; i < client_map(w.client)->pgs_count; i++) {
        const struct map_pg *pg = &client_map(w.client)->pgs[i];
        struct meta_pg_change c = {.kind = META_PG_FORGET_STALE,
                                   .pg = pg->id,
                                   .epoch = pg->epoch,
                                   .set_count = 1,
                                   .set = {w.cluster.osds[4].id}};
        if (pg->stale_count > 0)
            command((struct meta_command){.kind = META_PG_CHANGE,
                                          .pg_changes = {.changes_count = 1, .changes = &c}});
    }
    assert_false(is_whole(NULL));
    cluster_start_node(&w.cluster, 4);
    AWAIT(all_are_up);
    struct store *s = w.cluster.osds[4].object->store;
    s->slots_live = s->slots_capacity / 5 * 4;
    AWAIT(is_whole);
    end();
}

static void a_burst_does_not_exhaust_the_only_full_disk(void **state)
{
    (void)state;
    begin(first_seed, 3, 0, false);
    for (uint32_t i = 1; i < CLUSTER_NODES; i++)
        w.cluster.osds[i].object->store->slots_live = 0;
    struct client_op op = writing(w.vm);
    op.len = CLIENT_IO_MAX;
    op.buf = memset(mem_zalloc(op.len), 1, op.len);
    assert_int_equal(each(op, 0, 1), 1);
    assert_true(is_whole(NULL));
    assert_true(osd_disk_has_space(w.cluster.osds[0].object, OSD_TIER_METADATA));
    free(op.buf);
    end();
}

/* As health advises. */
static void a_lower_min_size_lets_read_only_groups_delete(void **state)
{
    (void)state;
    begin(first_seed, 2, 0, false);
    const uint32_t objects = fill(0, true);
    lose_disk(4);
    assert_true(each(writing(w.vm), 0, DEPTH) > 0);
    set_pool(2, 1);
    run_for(1);
    assert_int_equal(each(trimming(), 0, objects), 0);
    assert_works_again();
    end();
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(data_over_zeros_in_an_ec_pool_is_new_data),
        cmocka_unit_test(rebuilds_and_added_replicas_stop_at_the_limit_for_clients),
        cmocka_unit_test(a_full_disk_that_returns_without_its_stale_rows_catches_up),
        cmocka_unit_test(a_burst_does_not_exhaust_the_only_full_disk),
        cmocka_unit_test(a_lower_min_size_lets_read_only_groups_delete),
        cmocka_unit_test(deletions_get_a_full_cluster_going_again),
    };

    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds = strtoull(argv[2], NULL, 10);
    }
    log_set(NULL, LOG_INFO, "full");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
