/* Checkpoints at the limits of memory, log and disk. The random lives cover their crash safety. */

#include "test_store_world.h"

#include "store/paged/catalog.h"
#include "store/paged/space_internal.h"

enum { DEPTH = 16, OBJECT_BLOCKS = 32, CLIENT = 5 };

/* Writes of one kind to many objects, DEPTH at a time, until the first is refused. */
struct load {
    enum store_write_kind kind;
    uint32_t blocks;
    uint64_t first, count;
    uint64_t among; /* not 0: objects are drawn from so many */
    uint64_t client;

    struct world *w;
    uint64_t started, ended, written;
    uint64_t memory_max, log_max, pause_max_ns, ended_ns;
    int result;
    bool is_over;
};

static uint64_t version;

static void raise_to(uint64_t *most, uint64_t value)
{
    *most = value > *most ? value : *most;
}

static void load_on_written(struct store_write *write);

static void load_submit(struct load *l, struct op *op)
{
    if (l->started == l->count || l->result != 0)
        return;
    const uint64_t object = l->first + (l->among != 0 ? mix64(version) % l->among : l->started);
    l->started++;
    op_prepare_range(op, l->kind, object, ++version, 0, l->blocks, object + 1);
    op->w.client = l->client;
    op->w.seq = version;
    op->w.priv = l;
    op->w.done = load_on_written;
    store_write_start(l->w->store, &op->w);
}

static void load_on_written(struct store_write *write)
{
    struct load *l = write->priv;
    const struct store_status status = world_status(l->w);

    raise_to(&l->memory_max, status.memory_bytes);
    raise_to(&l->log_max, status.ring_used_blocks * STORE_BLOCK);
    raise_to(&l->pause_max_ns, sim_now(l->w->sim) - l->ended_ns);
    l->ended_ns = sim_now(l->w->sim);
    l->written += write->result == 0;
    l->result = l->result != 0 ? l->result : write->result;
    load_submit(l, container_of(write, struct op, w));
    l->is_over = ++l->ended == l->started;
}

static struct load run(struct world *w, struct load l, int expected)
{
    struct op *ops[DEPTH];

    l.w = w;
    l.ended_ns = sim_now(w->sim);
    for (uint32_t i = 0; i < DEPTH; i++) {
        ops[i] = op_new(w);
        load_submit(&l, ops[i]);
    }
    assert_true(world_wait(w, &l.is_over, 600 * NS_PER_S));
    assert_int_equal(l.result, expected);
    for (uint32_t i = 0; i < DEPTH; i++)
        op_free(ops[i]);
    return l;
}

/* Zeros take no slots, so a small disk can have a large index. */
static struct load covers(uint64_t first, uint64_t count, uint32_t blocks)
{
    return (struct load){.kind = STORE_COVER, .first = first, .count = count, .blocks = blocks};
}

static struct load purges(uint64_t first, uint64_t count)
{
    return (struct load){.kind = STORE_PURGE, .first = first, .count = count};
}

static void init_large(struct world *w, const struct sim_config *config, uint64_t memory)
{
    struct store_format f = world_format();

    world_create(w, config);
    w->memory = memory;
    f.size = (uint64_t)4 << 30;
    assert_int_equal(store_format(w->loop, WORLD_PATH, &f, false), 0);
    assert_int_equal(loop_dir_sync(w->loop, "."), 0);
    assert_int_equal(world_open(w), 0);
}

static void finish(struct world *w)
{
    const uint64_t objects = world_status(w).objects;

    world_settle(w);
    world_audit(w);
    assert_int_equal(world_restart(w, true), 0);
    world_audit(w);
    assert_int_equal(world_status(w).objects, objects);
    world_deinit(w);
}

/* ---- Memory ---- */

/* A block of the log each, three times around the ring. */
static void write_one_by_one(struct world *w, uint64_t objects)
{
    for (uint64_t i = 0; i < 3 * w->store->super.ring_blocks; i++)
        assert_int_equal(world_change(w, STORE_COVER, i % objects, ++version, 0, 1), 0);
}

static void a_small_working_set_stays_in_the_ring_once_it_is_taken(void **state)
{
    struct world w;
    (void)state;

    world_init_with_memory(&w, 1, 64 << 20);
    run(&w, covers(0, 500, OBJECT_BLOCKS), 0);
    world_checkpoint(&w);
    const uint64_t checkpoints = world_status(&w).checkpoints_total;
    write_one_by_one(&w, 100);
    assert_int_equal(world_status(&w).checkpoints_total, checkpoints + 1);
    assert_int_equal(w.store->objects.count, 100);
    finish(&w);
}

static void an_index_that_fits_needs_no_checkpoint(void **state)
{
    struct world w;
    struct load overwrites = covers(0, 20000, 1);
    (void)state;

    world_init_with_memory(&w, 1, 64 << 20);
    run(&w, covers(0, 100, OBJECT_BLOCKS), 0);
    store_set_stable(w.store, 1, 1, 7);
    world_run(&w, 20 * NS_PER_S);
    overwrites.among = 50;
    run(&w, overwrites, 0);
    write_one_by_one(&w, 100);
    assert_true(w.store->head > 2 * w.store->super.ring_blocks);
    assert_int_equal(world_status(&w).checkpoints_total, 0);
    assert_int_equal(store_stable(w.store, 1, 1), 7);
    finish(&w);
}

static void memory_and_log_stay_within_the_budget(void **state)
{
    enum { BUDGET = 4 << 20, COUNT = 40000 };
    struct world w;
    struct load overwrites = covers(0, COUNT / 4, 1);
    (void)state;

    init_large(&w, &(struct sim_config){.seed = 2}, BUDGET);
    overwrites.among = COUNT;
    const struct load filled = run(&w, covers(0, COUNT, 8), 0);
    const struct load aged = run(&w, overwrites, 0);
    assert_in_range(filled.memory_max, BUDGET / 2, BUDGET);
    assert_in_range(aged.memory_max, BUDGET / 2, BUDGET);
    assert_in_range(filled.log_max, 1, BUDGET * 45 / 100);
    /* An upgraded store's catalog has the sums of its lanes, and its log is shorter by as much. */
    const uint64_t sums_bytes = catalog_sums_bytes(w.store);
    assert_in_range(aged.log_max, 1, BUDGET * 45 / 100 - sums_bytes);
    assert_int_equal(world_restart(&w, true), 0);
    assert_in_range(world_status(&w).memory_bytes, 1, BUDGET);
    assert_in_range(world_status(&w).page_reads_total, 1,
                    32 + sums_bytes / STORE_BLOCK); /* no leaf */
    finish(&w);
}

static void a_lower_budget_releases_memory_without_any_write(void **state)
{
    enum { BUDGET = 3 << 20 };
    struct world w;
    (void)state;

    init_large(&w, &(struct sim_config){.seed = 3}, 0);
    run(&w, covers(0, 30000, 4), 0);
    assert_true(world_status(&w).memory_bytes > BUDGET + BUDGET / 3);
    store_set_memory(w.store, BUDGET);
    world_run(&w, 5 * NS_PER_S);
    assert_in_range(world_status(&w).memory_bytes, 1, BUDGET);
    assert_int_equal(world_status(&w).checkpoints_total, 1);
    finish(&w);
}

static bool has_begun_the_tree(void *arg)
{
    return ((struct world *)arg)->store->checkpoint.state >= CHECKPOINT_OBJECTS;
}

static void writes_get_their_share_in_step_with_the_checkpoint(void **state)
{
    enum { BUDGET = 256 << 10, COUNT = 30000 };
    struct world w;
    (void)state;

    init_large(&w, &(struct sim_config){.seed = 4}, 0);
    run(&w, covers(0, COUNT, 16), 0);
    world_checkpoint(&w);
    run(&w, (struct load){.kind = STORE_ZERO, .count = COUNT / 4, .among = COUNT, .blocks = 1}, 0);
    const uint64_t checkpoints = world_status(&w).checkpoints_total;
    store_set_memory(w.store, BUDGET);
    assert_true(sim_run_until_true(w.sim, has_begun_the_tree, &w, sim_now(w.sim) + NS_PER_S));
    const uint64_t began_ns = sim_now(w.sim);
    const struct load paced = run(&w, covers(COUNT, 160, 1), 0);
    assert_true(world_status(&w).throttled_total > 0 &&
                world_status(&w).checkpoints_total > checkpoints);
    assert_in_range(paced.pause_max_ns, 1, (sim_now(w.sim) - began_ns) / 3);
    finish(&w);
}

static void writes_trickle_on_while_a_checkpoint_makes_no_progress(void **state)
{
    struct world w;
    (void)state;

    world_init_with_memory(&w, 13, WORLD_TINY_MEMORY);
    checkpoint_want(w.store);
    while (!checkpoint_is_releasing(w.store))
        world_run(&w, 1000);
    w.store->checkpoint.is_waiting = true;
    const struct load paced = run(&w, covers(0, 200, 1), 0);
    assert_in_range(paced.pause_max_ns, 50 * NS_PER_MS, 120 * NS_PER_MS);
    w.store->checkpoint.is_waiting = false;
    finish(&w);
}

/* ---- A full disk, tree or ring ---- */

static void a_full_disk_takes_overwrites_and_deletions(void **state)
{
    struct world w;
    struct load writes = {.kind = STORE_WRITE, .count = UINT32_MAX, .blocks = OBJECT_BLOCKS};
    uint64_t value;
    (void)state;

    world_init_with_memory(&w, 5, WORLD_TINY_MEMORY);
    const uint64_t count = run(&w, writes, -ENOSPC).written;
    assert_in_range(world_status(&w).free_bytes, 0, (uint64_t)OBJECT_BLOCKS * STORE_BLOCK - 1);
    writes.count = writes.among = count;
    run(&w, writes, 0);
    assert_int_equal(world_restart(&w, true), 0);
    for (uint64_t i = 0; i < count; i++) {
        assert_int_equal(world_read(&w, i, 0, &value), 0);
        assert_int_equal(value, i + 1);
    }
    run(&w, (struct load){.kind = STORE_DELETE, .count = count, .client = CLIENT}, 0);
    assert_int_equal(world_status(&w).free_bytes, world_status(&w).data_bytes);
    finish(&w);
}

static void a_full_tree_refuses_only_growth(void **state)
{
    struct world w;
    (void)state;

    world_init_with_memory(&w, 6, WORLD_TINY_MEMORY);
    const uint64_t count = run(&w, covers(0, UINT32_MAX, OBJECT_BLOCKS), -ENOSPC).written - DEPTH;
    assert_true(world_status(&w).log_free_bytes < world_status(&w).log_bytes / 100);
    run(&w, (struct load){.kind = STORE_WRITE, .count = count, .blocks = 1}, 0);
    run(&w, purges(0, count), 0);
    run(&w, covers(2 * count, count / 2, OBJECT_BLOCKS), 0);
    finish(&w);
}

static void trimmed_tombstones_return_their_quota_without_further_writes(void **state)
{
    enum { COUNT = 200, PGS = 2 };
    struct world w;
    (void)state;

    world_init(&w, 15);
    run(&w, (struct load){.kind = STORE_DELETE, .count = COUNT}, 0);
    world_checkpoint(&w);
    run(&w, (struct load){.kind = STORE_DELETE, .first = COUNT, .count = COUNT}, 0);
    for (uint64_t i = 0; i < COUNT; i++)
        store_trim(w.store, world_pg(&w, i), version);
    world_run(&w, NS_PER_S);
    const struct store_status status = world_status(&w);
    assert_int_equal(status.tombstones, PGS);
    assert_int_equal(status.log_bytes - status.log_free_bytes, PGS * entry_charge(0, 0));
    finish(&w);
}

static void a_commit_takes_no_quota_beyond_that_of_its_prepared_version(void **state)
{
    struct world w;
    (void)state;

    world_init(&w, 16);
    assert_int_equal(world_write(&w, 3, 1, STORE_BLOCKS_MAX - 1, 1, 100), 0);
    struct op *op = op_new(&w);
    op_prepare_range(op, STORE_WRITE, 3, 2, 0, OBJECT_BLOCKS, 200);
    op->w.kind = STORE_PREPARE;
    bitmap_set(op->w.present, 0, OBJECT_BLOCKS);
    assert_int_equal(op_run(op), 0);
    const uint64_t charge = w.store->charge;
    op_prepare(op, STORE_COMMIT, 3, 2);
    assert_int_equal(op_run(op), 0);
    assert_in_range(w.store->charge, entry_charge(OBJECT_BLOCKS + 1, STORE_BLOCKS_MAX), charge);
    op_free(op);
    finish(&w);
}

static void freezing_stops_at_the_quota_and_resumes_when_it_grows(void **state)
{
    struct world w;
    (void)state;

    world_init(&w, 7);
    run(&w, covers(0, 400, OBJECT_BLOCKS), 0);
    w.store->space->charge_max -=
        pages_charge_max(w.store) - w.store->charge / 2; /* as during a migration */
    world_checkpoint(&w);
    assert_in_range(w.store->objects.count, 190, 210);
    space_set_limits(w.store->space);
    checkpoint_retry(w.store);
    world_settle(&w);
    assert_int_equal(w.store->objects.count, 0);
    finish(&w);
}

static void objects_without_a_placement_fill_the_ring_until_they_get_one(void **state)
{
    struct world w;
    (void)state;

    world_create(&w, &(struct sim_config){.seed = 8});
    w.pg_count = 0;
    w.ring = RING_BLOCKS_MIN;
    world_format_store(&w);
    assert_int_equal(world_open(&w), 0);
    const uint64_t count = run(&w, covers(0, UINT32_MAX, STORE_BLOCKS_MAX), -ENOSPC).written;
    assert_int_equal(w.store->objects.count, count);
    run(&w, purges(0, 1), 0);
    world_set_pgs(&w, 2);
    world_settle(&w);
    assert_int_equal(w.store->objects.count, 0);
    run(&w, covers(1000, count, STORE_BLOCKS_MAX), 0);
    finish(&w);
}

/* With dedup records, until not even one more fits. */
static void fill_with_retained(struct world *w, uint64_t first)
{
    static struct store_dedup dedups[RECORD_DEDUPS_MAX];
    struct op *op = op_new(w);

    for (uint32_t count = RECORD_DEDUPS_MAX / 2; count > 0; first++) {
        op_prepare(op, STORE_DEDUP, first, 0);
        for (uint32_t i = 0; i < count; i++)
            dedups[i] = (struct store_dedup){CLIENT + first, ++version, 1};
        op->w.dedups = dedups;
        op->w.dedups_count = count;
        if (op_run(op) == -ENOSPC)
            count /= 2;
    }
    op_free(op);
}

static void cold_objects_are_purged_though_dedup_records_fill_the_ring(void **state)
{
    struct world w;
    struct load requests = covers(0, 1, 1);
    (void)state;

    world_create(&w, &(struct sim_config){.seed = 9});
    w.ring = RING_BLOCKS_MIN;
    world_format_store(&w);
    assert_int_equal(world_open(&w), 0);
    run(&w, covers(0, 60, STORE_BLOCKS_MAX), 0);
    fill_with_retained(&w, 100);
    requests.client = CLIENT;
    run(&w, requests, -ENOSPC);
    assert_int_equal(world_status(&w).log_free_bytes, 0);
    run(&w, covers(0, 60, 1), 0);
    for (uint32_t i = 0; i < 2 * RING_BLOCKS_MIN;
         i++) /* a block each, while a TAKE holds the tail */
        assert_int_equal(world_change(&w, STORE_ZERO, 1, ++version, 1, STORE_BLOCKS_MAX - 1), 0);
    run(&w, purges(1, 59), 0);
    store_dedup_floor(w.store, world_pg(&w, 100), CLIENT + 100, UINT64_MAX);
    run(&w, requests, 0);
    finish(&w);
}

/* ---- Crashes ---- */

static bool is_copying(void *arg)
{
    const struct store *s = ((struct world *)arg)->store;

    return s->checkpoint.cut != 0 && s->head >= s->checkpoint.cut;
}

static void erase(struct world *w, uint64_t slot)
{
    static const uint8_t zeros[STORE_BLOCK];
    struct loop_file *file;

    assert_int_equal(loop_file_open(w->loop, WORLD_PATH, LOOP_FILE_WRITE, &file), 0);
    assert_int_equal(loop_write_now(file, zeros, STORE_BLOCK, slot * STORE_BLOCK), STORE_BLOCK);
    loop_file_close(file);
}

/* Each batch of copies is torn near its end. */
static void repeated_crashes_in_a_checkpoint_use_no_space_in_the_ring(void **state)
{
    struct world w;
    uint64_t head = 0;
    (void)state;

    world_init(&w, 10);
    fill_with_retained(&w, 0);
    world_settle(&w);
    for (uint32_t crashes = 0; crashes < 4; crashes++) {
        checkpoint_want(w.store);
        assert_true(sim_run_until_true(w.sim, is_copying, &w, sim_now(w.sim) + NS_PER_S));
        const struct batch *b = container_of(w.store->batches.next, struct batch, link);
        const uint64_t torn = ring_slot(&w.store->super, b->first + b->count - 2);
        assert_in_range(b->count, 8, STORE_BATCH_BLOCKS);
        assert_int_equal(b->first, head != 0 ? head : w.store->checkpoint.cut);
        head = b->first;
        while (b->state == BATCH_WRITING)
            world_run(&w, 1000);
        world_crash(&w, false);
        erase(&w, torn);
        assert_int_equal(world_open(&w), 0);
    }
    world_checkpoint(&w);
    finish(&w);
}

/* Nothing vouches for the last block, so a start takes it for torn if it is bad. */
static void the_old_tree_outlives_a_publication_that_may_yet_be_lost(void **state)
{
    struct world w;
    uint64_t value;
    (void)state;

    world_init(&w, 14);
    assert_int_equal(world_write(&w, 3, 1, 0, 1, 100), 0);
    world_checkpoint(&w);
    const uint64_t old_page = w.store->checkpoint.address.slot;
    checkpoint_want(w.store);
    while (!checkpoint_is_releasing(w.store) ||
           w.store->head_durable < w.store->checkpoint.published)
        world_run(&w, 1000);
    const struct superblock super = w.store->super;
    const uint64_t published = w.store->checkpoint.published;
    assert_true(slots_is_used(&w.store->slots, old_page));
    world_crash(&w, true);
    erase(&w, ring_slot(&super, published));
    erase(&w, ring_slot(&super, published + 1));
    assert_int_equal(world_open(&w), 0);
    assert_int_equal(w.store->checkpoint.address.slot, old_page);
    assert_int_equal(world_read(&w, 3, 0, &value), 0);
    assert_int_equal(value, 100);
    finish(&w);
}

static void a_start_refreezes_an_object_whose_pool_it_never_learns(void **state)
{
    struct world w;
    uint64_t value;
    (void)state;

    world_init(&w, 11);
    assert_int_equal(world_write(&w, 3, 1, 0, 2, 100), 0);
    checkpoint_want(w.store);
    assert_true(sim_run_until_true(w.sim, has_begun_the_tree, &w, sim_now(w.sim) + NS_PER_S));
    assert_int_equal(world_write(&w, 3, 2, 1, 1, 200), 0);
    assert_int_equal(w.store->checkpoint.published, 0);
    w.pg_count = 0;
    assert_int_equal(world_restart(&w, true), 0);
    assert_int_equal(w.store->changes.frozen.count, 1);
    world_checkpoint(&w);
    assert_int_equal(w.store->objects.count, 0);
    assert_int_equal(world_read(&w, 3, 1, &value), 0);
    assert_int_equal(value, 200);
    finish(&w);
}

static void a_start_has_a_bounded_amount_of_data_to_verify(void **state)
{
    enum { COUNT = BUDGET_WRITING_BLOCKS / STORE_BLOCKS_MAX + 1 };
    static struct store_write writes[COUNT];
    struct world w;
    (void)state;

    init_large(&w, &(struct sim_config){.seed = 12}, 0);
    struct op *op = op_new(&w);
    op_prepare_range(op, STORE_WRITE, 0, 1, 0, STORE_BLOCKS_MAX, 1);
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_true(list_empty(&w.store->deferred));
        writes[i] = op->w;
        store_write_start(w.store, &writes[i]);
    }
    assert_int_equal(w.store->writes_count, COUNT - 1);
    world_deinit(&w);
    op_free(op);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_working_set_stays_in_the_ring_once_it_is_taken),
        cmocka_unit_test(an_index_that_fits_needs_no_checkpoint),
        cmocka_unit_test(memory_and_log_stay_within_the_budget),
        cmocka_unit_test(a_lower_budget_releases_memory_without_any_write),
        cmocka_unit_test(writes_get_their_share_in_step_with_the_checkpoint),
        cmocka_unit_test(writes_trickle_on_while_a_checkpoint_makes_no_progress),
        cmocka_unit_test(a_full_disk_takes_overwrites_and_deletions),
        cmocka_unit_test(a_full_tree_refuses_only_growth),
        cmocka_unit_test(trimmed_tombstones_return_their_quota_without_further_writes),
        cmocka_unit_test(a_commit_takes_no_quota_beyond_that_of_its_prepared_version),
        cmocka_unit_test(freezing_stops_at_the_quota_and_resumes_when_it_grows),
        cmocka_unit_test(objects_without_a_placement_fill_the_ring_until_they_get_one),
        cmocka_unit_test(cold_objects_are_purged_though_dedup_records_fill_the_ring),
        cmocka_unit_test(repeated_crashes_in_a_checkpoint_use_no_space_in_the_ring),
        cmocka_unit_test(the_old_tree_outlives_a_publication_that_may_yet_be_lost),
        cmocka_unit_test(a_start_refreezes_an_object_whose_pool_it_never_learns),
        cmocka_unit_test(a_start_has_a_bounded_amount_of_data_to_verify),
    };

    cmocka_set_test_filter(getenv("FILTER"));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
