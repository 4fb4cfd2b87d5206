/* Flash merges the device reads of a scattered object, and rejoins it later: within its allowance, behind clients, and without a walk. */

#include "test_store_world.h"

#include "store/defrag/defrag_queue.h"

enum { WIDE = 32, DEPTH = 32, SHARE = 10, WEAR = 5, MINUTE_S = 60, DAY_S = 24 * 3600 };

static const uint64_t IMAGE = 1, HEAD = (uint64_t)1 << 32 | 1; /* a layer above the image */

struct flash {
    struct world w;
    struct op *ops[DEPTH];
    uint32_t next_op;
    uint64_t version;
};

/* ---- The disk and its client ---- */

static void configure(struct flash *f)
{
    store_set_blocking(f->w.store, true);
    store_defrag_set_wear(f->w.store, WEAR);
    store_defrag_set(f->w.store, SHARE);
}

static void begin(struct flash *f, uint64_t groups)
{
    struct store_format format = world_format();

    *f = (struct flash){0};
    world_create(&f->w, &(struct sim_config){.seed = 1});
    f->w.pins = true;
    format.size = groups * SLOTS_GROUP * STORE_BLOCK;
    assert_int_equal(store_format(f->w.loop, WORLD_PATH, &format, false), 0);
    assert_int_equal(loop_dir_sync(f->w.loop, "."), 0);
    sim_disk_set_info(
        f->w.host,
        &(struct loop_file_info){.is_device = true, .is_volatile = true, .io_align = STORE_BLOCK});
    assert_int_equal(world_open(&f->w), 0);
    configure(f);
    for (uint32_t i = 0; i < DEPTH; i++) {
        f->ops[i] = op_new(&f->w);
        f->ops[i]->done = true;
    }
}

static void end(struct flash *f)
{
    world_deinit(&f->w);
    for (uint32_t i = 0; i < DEPTH; i++)
        op_free(f->ops[i]);
}

static void restart(struct flash *f)
{
    assert_int_equal(world_restart(&f->w, true), 0);
    configure(f);
}

/* Only the test's own look-ups block. A move must pin, and wait. */
static void rest(struct flash *f, uint64_t ns)
{
    store_set_blocking(f->w.store, false);
    world_run(&f->w, ns);
    store_set_blocking(f->w.store, true);
}

static struct op *next_op(struct flash *f)
{
    struct op *op = f->ops[f->next_op++ % DEPTH];

    assert_true(world_wait(&f->w, &op->done, MINUTE_S * NS_PER_S));
    assert_int_equal(op->w.result, 0);
    return op;
}

static void drain(struct flash *f)
{
    for (uint32_t i = 0; i < DEPTH; i++)
        next_op(f);
}

static uint64_t value_of(struct store_id id, uint32_t block)
{
    return mix64(id.image ^ id.object << 8) + block;
}

static struct op *prepare_write(struct flash *f, struct store_id id, uint32_t first, uint32_t count)
{
    struct op *op = next_op(f);

    op_prepare(op, STORE_WRITE, id.object, ++f->version);
    op->w.id = id;
    op->w.offset = first * STORE_BLOCK;
    op->w.len = count * STORE_BLOCK;
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *block = op->data + (size_t)i * STORE_BLOCK;
        block_fill(block, value_of(id, first + i));
        op->crcs[i] = crc32c_block(id.image, id.object, first + i, block, STORE_BLOCK);
    }
    return op;
}

static void start_write(struct flash *f, struct store_id id, uint32_t first, uint32_t count)
{
    store_write_start(f->w.store, &prepare_write(f, id, first, count)->w);
}

/* Blocks 1, 3, 5 and so on, backwards: so no two of them can be merged. */
static void overwrite_odd(struct flash *f, struct store_id id, uint32_t count)
{
    for (uint32_t i = count; i-- > 0;)
        start_write(f, id, 2 * i + 1, 1);
    drain(f);
}

static void write_used(struct flash *f, uint64_t object, uint32_t blocks, uint32_t overwrites)
{
    start_write(f, (struct store_id){IMAGE, object}, 0, blocks);
    for (uint32_t i = 0; i <= STORE_GAP_BLOCKS;
         i++) /* keeps the overwrites out of a merge's reach */
        start_write(f, (struct store_id){IMAGE, 1u << 20}, i, 1);
    overwrite_odd(f, (struct store_id){IMAGE, object}, overwrites);
}

static void page_out(struct flash *f)
{
    if (f->w.memory != 0)
        world_checkpoint(&f->w);
    world_settle(&f->w);
}

static void begin_scattered(struct flash *f)
{
    begin(f, 4);
    write_used(f, 1, WIDE, WIDE / 2);
    page_out(f);
}

static uint64_t image_below(const void *arg, uint64_t image)
{
    (void)arg;
    return image == HEAD ? IMAGE : 0;
}

static const struct op *read_as(struct flash *f, struct store_id id, uint32_t count, bool is_client)
{
    struct op *op = next_op(f);

    op->done = false;
    op->r = (struct store_read){.id = id,
                                .len = count * STORE_BLOCK,
                                .buf = op->data,
                                .below = image_below,
                                .prompts_defrag = is_client,
                                .done = op_on_read};
    store_read_start(f->w.store, &op->r);
    assert_true(world_wait(&f->w, &op->done, MINUTE_S * NS_PER_S));
    return op;
}

/* Returns how many transfers it took. */
static uint64_t read_object(struct flash *f, uint64_t object, uint32_t count, bool is_client)
{
    const struct store_id id = {IMAGE, object};
    const uint64_t before = f->w.store->counters.read_transfers_total;
    const struct op *op = read_as(f, id, count, is_client);

    assert_int_equal(op->r.result, 0);
    for (uint32_t b = 0; b < count; b++)
        assert_int_equal(block_value(op->data + (size_t)b * STORE_BLOCK), value_of(id, b));
    return f->w.store->counters.read_transfers_total - before;
}

static uint64_t moved_blocks(struct flash *f)
{
    return world_status(&f->w).defrag_bytes_total / STORE_BLOCK;
}

/* ---- Merged reads ---- */

static void what_overwrites_have_left_of_a_run_is_one_transfer(void **state)
{
    enum { OVERWRITES = 5 };
    struct flash f;
    (void)state;

    begin(&f, 4);
    write_used(&f, 1, WIDE, OVERWRITES);
    assert_int_equal(read_object(&f, 1, WIDE, false), 1 + OVERWRITES);
    assert_int_equal(f.w.store->gaps_pool.used, 0);

    while (pool_get(&f.w.store->gaps_pool) != NULL)
        ;
    assert_int_equal(read_object(&f, 1, WIDE, false), 1 + 2 * OVERWRITES);
    end(&f);
}

static void a_merged_read_fails_only_for_a_block_that_was_asked_for(void **state)
{
    struct flash f;
    (void)state;

    begin(&f, 4);
    write_used(&f, 1, WIDE, 2);
    const uint64_t first = map_run(world_object(&f.w, 1)->map, 0).slot;
    sim_disk_scratch(f.w.host, WORLD_PATH, (first + 1) * STORE_BLOCK, STORE_BLOCK);
    assert_int_equal(read_object(&f, 1, WIDE, false), 3 + 5);

    sim_disk_scratch(f.w.host, WORLD_PATH, (first + 2) * STORE_BLOCK, STORE_BLOCK);
    const struct op *op = read_as(&f, (struct store_id){IMAGE, 1}, WIDE, false);
    assert_true(op->r.result == -EIO && op->r.bad_block == 2);
    assert_true(f.w.failed_count == 0 && f.w.store->gaps_pool.used == 0);
    end(&f);
}

/* ---- What is moved ---- */

static void an_object_that_a_client_finds_scattered_is_rejoined_once(void **state)
{
    const struct store_id id = {IMAGE, 1};
    struct flash f;
    uint64_t version;
    (void)state;

    begin_scattered(&f);
    const uint64_t digest = store_digest(f.w.store, &id, &version);
    const struct store_status before = world_status(&f.w);
    assert_true(read_object(&f, 1, WIDE, true) > WIDE / 2);
    rest(&f, NS_PER_S);
    assert_in_range(before.defrag_allowance_bytes - world_status(&f.w).defrag_allowance_bytes,
                    (uint64_t)WIDE / 2 * STORE_BLOCK, (uint64_t)(WIDE + 2) * STORE_BLOCK);
    assert_int_equal(read_object(&f, 1, WIDE, true), 1);
    rest(&f, DAY_S * NS_PER_S);
    const struct store_status after = world_status(&f.w);
    assert_int_equal(moved_blocks(&f), WIDE);
    assert_true(!after.is_defragmenting && after.defrag_queued == 0);
    assert_int_equal(after.used_bytes, before.used_bytes);
    assert_int_equal(after.defrag_allowance_bytes, before.defrag_allowance_bytes);
    restart(&f);
    assert_int_equal(store_digest(f.w.store, &id, &version), digest);
    assert_int_equal(read_object(&f, 1, WIDE, true), 1);
    world_audit(&f.w);
    end(&f);
}

static void nothing_else_is_worth_the_wear(void **state)
{
    enum { DOES, NO_CLIENT, SHORT_READ, FEW_BREAKS, NO_WEAR, OFF, ROTATES, SPARSE, CASES };
    (void)state;

    for (int c = DOES; c < CASES; c++) {
        struct flash f;
        begin(&f, 4);
        write_used(&f, 1, WIDE, c == FEW_BREAKS ? 2 : 3);
        store_defrag_set_wear(f.w.store, c == NO_WEAR ? 0 : WEAR);
        store_defrag_set(f.w.store, c == OFF ? 0 : SHARE);
        store_set_rotating(f.w.store, c == ROTATES);
        f.w.store->slots.is_sparse = c == SPARSE;
        read_object(&f, 1, c == SHORT_READ ? DEFRAG_READ_BLOCKS - 1 : WIDE, c != NO_CLIENT);
        rest(&f, MINUTE_S * NS_PER_S);
        assert_int_equal(moved_blocks(&f), c == DOES ? WIDE : 0);
        assert_int_equal(f.w.store->defrag != NULL, c == DOES); /* nor the memory */
        end(&f);
    }
}

static void each_layer_that_a_read_shows_is_rejoined(void **state)
{
    enum { IN_HEAD = 7 };
    const struct store_id head = {HEAD, 1}, below = {IMAGE, 1};
    struct flash f;
    (void)state;

    begin_scattered(&f);
    overwrite_odd(&f, head, IN_HEAD);
    page_out(&f);
    read_as(&f, head, WIDE, true);
    rest(&f, MINUTE_S * NS_PER_S);
    assert_int_equal(moved_blocks(&f), WIDE + IN_HEAD);

    const uint64_t before = world_status(&f.w).read_transfers_total;
    const struct op *op = read_as(&f, head, WIDE, true);
    assert_int_equal(world_status(&f.w).read_transfers_total - before, 2);
    for (uint32_t b = 0; b < WIDE; b++) {
        assert_true(block_is(op->data + (size_t)b * STORE_BLOCK,
                             value_of(b % 2 == 1 && b < 2 * IN_HEAD ? head : below, b)));
    }
    assert_int_equal(read_object(&f, 1, WIDE, true), 1);
    world_audit(&f.w);
    end(&f);
}

static void a_shard_keeps_its_position_and_stays_while_a_version_is_prepared(void **state)
{
    enum { ROWS = 4, SHARD = 3 };
    const struct store_id id = {IMAGE, 1};
    struct store_object shown;
    struct flash f;
    (void)state;

    begin(&f, 4);
    for (uint32_t i = 0; i <= ROWS; i++) {
        struct op *op = prepare_write(&f, id, ROWS - 1 - i % ROWS, 1);
        op->w.kind = STORE_PREPARE;
        op->w.shard = SHARD;
        assert_int_equal(op_run(op), 0);
    }
    read_object(&f, 1, ROWS, true);
    rest(&f, MINUTE_S * NS_PER_S);
    assert_int_equal(moved_blocks(&f), 0);

    assert_int_equal(world_change(&f.w, STORE_ROLLBACK, 1, f.version, 0, 0), 0);
    read_object(&f, 1, ROWS, true);
    rest(&f, MINUTE_S * NS_PER_S);
    restart(&f);
    assert_int_equal(read_object(&f, 1, ROWS, true), 1);
    assert_true(store_lookup(f.w.store, &id, &shown));
    assert_true(shown.shard == SHARD && shown.version == f.version - 1 && shown.prepared == 0);
    end(&f);
}

static bool never_may(void *arg)
{
    (void)arg;
    return false;
}

static void an_object_is_judged_again_when_its_turn_comes(void **state)
{
    enum { STAYS, REWRITTEN, DELETED, PURGED, CASES };
    (void)state;

    for (int c = STAYS; c < CASES; c++) {
        struct flash f;
        begin_scattered(&f);
        f.w.store->config.may_defrag = never_may;
        read_object(&f, 1, WIDE, true);
        if (c == REWRITTEN)
            start_write(&f, (struct store_id){IMAGE, 1}, 0, WIDE);
        else if (c != STAYS)
            assert_int_equal(
                world_change(&f.w, c == DELETED ? STORE_DELETE : STORE_PURGE, 1, 1000, 0, 0), 0);
        page_out(&f);
        rest(&f, MINUTE_S * NS_PER_S);
        assert_true(world_status(&f.w).defrag_queued == 1 && moved_blocks(&f) == 0);
        f.w.store->config.may_defrag = NULL;
        rest(&f, MINUTE_S * NS_PER_S);
        assert_int_equal(world_status(&f.w).defrag_queued, 0);
        assert_int_equal(moved_blocks(&f), c == STAYS ? WIDE : 0);
        end(&f);
    }
}

static void a_move_reads_only_its_own_part_of_a_paged_index(void **state)
{
    enum { OTHERS = 3000 };
    struct flash f;
    (void)state;

    begin_scattered(&f);
    for (uint64_t i = 0; i < OTHERS; i++)
        start_write(&f, (struct store_id){IMAGE, 2 + i}, 0, 1);
    drain(&f);
    page_out(&f);
    restart(&f);
    f.w.store->config.may_defrag = never_may;
    read_object(&f, 1, WIDE, true);
    for (uint64_t i = 0; i < OTHERS; i++) /* evicts it */
        read_object(&f, 2 + i, 1, true);
    const uint64_t before = world_status(&f.w).page_reads_total;
    f.w.store->config.may_defrag = NULL;
    rest(&f, DAY_S * NS_PER_S);
    assert_int_equal(moved_blocks(&f), WIDE);
    assert_in_range(world_status(&f.w).page_reads_total - before, f.w.memory != 0, 3);
    end(&f);
}

/* ---- How fast, and how much ---- */

static void a_writer_goes_first(void **state)
{
    enum { SCATTERED = 150, BESIDE_MS = 200 };
    struct flash f;
    (void)state;

    begin(&f, 6);
    for (uint64_t object = 1; object <= SCATTERED; object++)
        write_used(&f, object, WIDE, 3);
    for (uint64_t object = 1; object <= SCATTERED; object++)
        read_object(&f, object, WIDE, true);
    const uint64_t before = moved_blocks(&f);
    for (const uint64_t until = sim_now(f.w.sim) + BESIDE_MS * NS_PER_MS; sim_now(f.w.sim) < until;)
        start_write(&f, (struct store_id){IMAGE, 0}, f.next_op % WIDE, 1);
    assert_in_range(moved_blocks(&f) - before, 0, WIDE);
    assert_in_range(before, 0, SCATTERED / 5 * WIDE);
    rest(&f, 3 * NS_PER_S);
    assert_int_equal(moved_blocks(&f), SCATTERED * WIDE);
    end(&f);
}

/* Returns how many moves it takes until one is refused. */
static uint64_t scatter_and_read(struct flash *f, uint32_t overwrites)
{
    for (uint64_t moves = 0;; moves++) {
        const uint64_t before = moved_blocks(f);
        overwrite_odd(f, (struct store_id){IMAGE, 1}, overwrites);
        read_object(f, 1, STORE_BLOCKS_MAX, true);
        rest(f, 200 * NS_PER_MS);
        if (moved_blocks(f) == before)
            return moves;
    }
}

static void the_allowance_ends_is_kept_for_the_worst_objects_and_refills(void **state)
{
    enum { DAILY_MIB = (64 << 10) / 100 };
    struct flash f;
    (void)state;

    begin(&f, 4);
    store_defrag_set(f.w.store, 100);
    store_defrag_set_wear(f.w.store, 1);
    write_used(&f, 1, STORE_BLOCKS_MAX, 0);
    assert_in_range(scatter_and_read(&f, 10), DAILY_MIB / 2 - 2, DAILY_MIB / 2 + 2);
    assert_in_range(scatter_and_read(&f, 64), DAILY_MIB / 2 - 3, DAILY_MIB / 2 + 2);
    const struct store_status spent = world_status(&f.w);
    assert_true(spent.defrag_queued == 1 && !spent.is_defragmenting);
    assert_in_range(spent.defrag_bytes_total >> 20, DAILY_MIB - 4, DAILY_MIB);

    const uint64_t spent_ns = loop_now(f.w.loop); /* the host's clock drifts */
    rest(&f, DAY_S / 4 * NS_PER_S);
    assert_int_equal(world_status(&f.w).defrag_bytes_total,
                     spent.defrag_bytes_total + STORE_OBJECT_MAX);
    const uint64_t rested_ms = (loop_now(f.w.loop) - spent_ns) / NS_PER_MS;
    const uint64_t refill = ((uint64_t)64 << 30) / 100 * rested_ms / DAY_S / 1000;
    const uint64_t left = spent.defrag_allowance_bytes + refill - STORE_OBJECT_MAX;
    /* The log's blocks are charged too, with two parity runs. */
    assert_in_range(world_status(&f.w).defrag_allowance_bytes,
                    left - (uint64_t)3 * PARITY_RUN * STORE_BLOCK, left);
    end(&f);
}

static void an_allowance_that_falls_short_for_a_day_is_reported(void **state)
{
    enum { HOURLY = 32 }; /* objects, of which 27 can be moved */
    struct flash f;
    (void)state;

    begin(&f, 24);
    store_defrag_set(f.w.store, 100);
    store_defrag_set_wear(f.w.store, 1);
    for (uint64_t object = 1; object <= 2ull * HOURLY; object++)
        write_used(&f, object, STORE_BLOCKS_MAX, 0);
    while (world_status(&f.w).defrag_allowance_bytes > (uint64_t)HOURLY / 8 * STORE_OBJECT_MAX) {
        overwrite_odd(&f, (struct store_id){IMAGE, 1}, 80);
        read_object(&f, 1, STORE_BLOCKS_MAX, true);
        rest(&f, NS_PER_S);
    }
    for (uint64_t hour = 0; hour <= 24; hour++) {
        assert_true(hour == 24 || world_status(&f.w).defrag_obstacle == STORE_DEFRAG_UNHINDERED);
        for (uint64_t i = 1; i <= HOURLY; i++) {
            overwrite_odd(&f, (struct store_id){IMAGE, hour % 2 * HOURLY + i}, 80);
            read_object(&f, hour % 2 * HOURLY + i, STORE_BLOCKS_MAX, true);
        }
        rest(&f, DAY_S / 24 * NS_PER_S);
    }
    assert_int_equal(world_status(&f.w).defrag_obstacle, STORE_DEFRAG_NO_ALLOWANCE);
    store_defrag_set_wear(f.w.store, 3);
    rest(&f, MINUTE_S * NS_PER_S);
    assert_int_equal(world_status(&f.w).defrag_obstacle, STORE_DEFRAG_UNHINDERED);
    end(&f);
}

/* ---- Aged disks ---- */

/* Fills so many per cent of it, and overwrites as many blocks at random. Returns the objects. */
static uint64_t begin_aged(struct flash *f, uint64_t groups, uint32_t percent)
{
    begin(f, groups);
    if (f->w.memory != 0)
        store_set_memory(f->w.store, 16 << 20);
    const uint64_t objects = f->w.store->slots_capacity * percent / 100 / WIDE;
    struct prng *p = sim_prng(f->w.sim);

    for (uint64_t i = 0; i < objects; i++)
        start_write(f, (struct store_id){IMAGE, i}, 0, WIDE);
    for (uint64_t i = 0; i < objects * WIDE; i++) {
        const uint64_t block = prng_below(p, objects * WIDE);
        start_write(f, (struct store_id){IMAGE, block / WIDE}, block % WIDE, 1);
    }
    drain(f);
    return objects;
}

static uint64_t read_pass(struct flash *f, uint64_t objects, bool is_client)
{
    uint64_t transfers = 0;

    for (uint64_t i = 0; i < objects; i++)
        transfers += read_object(f, i, WIDE, is_client);
    return transfers;
}

static void an_aged_disk_rejoins_what_is_read_and_leaves_runs_to_writes(void **state)
{
    enum { LARGE_WRITES = 50 };
    static const struct {
        uint32_t full, read; /* per cent of the disk, and of its objects */
        bool fits;
        uint64_t
            write_transfers; /* From 95 %, no space is left for a window that is wider than needed. */
    } cases[] = {{60, 100, true, 6}, {85, 5, true, 6}, {95, 10, true, 8}, {99, 100, false, 8}};
    (void)state;

    for (size_t c = 0; c < COUNT_OF(cases); c++) {
        struct flash f;
        const uint64_t objects = begin_aged(&f, 24, cases[c].full),
                       read = objects * cases[c].read / 100;
        assert_true(read_pass(&f, read, true) > 20 * read);
        rest(&f, MINUTE_S * NS_PER_S);
        const struct store_status rested = world_status(&f.w);
        assert_true(!rested.is_defragmenting && rested.defrag_dropped_total == 0);
        assert_int_equal(rested.defrag_queued == 0, cases[c].fits);
        assert_int_equal(rested.defrag_obstacle == STORE_DEFRAG_UNHINDERED, cases[c].fits);
        assert_in_range(read_pass(&f, read, false), read, (cases[c].fits ? 3 : WIDE) * read);

        for (uint64_t i = 1; i <= LARGE_WRITES; i++)
            start_write(&f, (struct store_id){IMAGE, objects - i}, 0, WIDE);
        drain(&f);
        assert_in_range(world_status(&f.w).data_transfers_total - rested.data_transfers_total, 1,
                        cases[c].write_transfers * LARGE_WRITES);
        world_settle(&f.w);
        world_audit(&f.w);
        end(&f);
    }
}

/* Data that was moved, the log, and the index. */
static uint64_t written_bytes(struct flash *f)
{
    return (moved_blocks(f) + f->w.store->head + world_status(&f->w).page_writes_total) *
           STORE_BLOCK;
}

static void clearing_outlasts_writers_and_crashes_within_its_allowance(void **state)
{
    enum { CRASHES = 3, WRITES = 40, SCRUB_S = 2 };
    enum { LAST_BYTES = 64 * STORE_BLOCK }; /* of the log, which the next step charges */
    struct flash f;
    (void)state;

    const uint64_t objects = begin_aged(&f, 12, 80);
    struct prng *p = sim_prng(f.w.sim);
    for (uint32_t crash = 0; crash < CRASHES; crash++) {
        store_defrag_set(f.w.store, 100);
        store_scrub_set(f.w.store, SCRUB_S, UINT32_MAX);
        read_pass(&f, objects, true);
        for (uint32_t i = 0; i < WRITES; i++) {
            start_write(&f, (struct store_id){IMAGE, prng_below(p, objects)}, i % WIDE, 1);
            drain(&f);
            rest(&f, prng_below(p, 50 * NS_PER_MS));
        }
        const struct store_status status = world_status(&f.w);
        assert_true(status.is_defragmenting && moved_blocks(&f) > 0);
        assert_true(status.scrub_blocks_total > 0 && status.scrub_mismatches_total == 0);
        restart(&f);
        assert_int_equal(f.w.open.drops_count, 0);
    }
    const uint64_t allowance = world_status(&f.w).defrag_allowance_bytes;
    const uint64_t written = written_bytes(&f), begin_ns = sim_now(f.w.sim);
    read_pass(&f, objects, true);
    while (world_status(&f.w).is_defragmenting)
        rest(&f, NS_PER_S);
    const uint64_t charged = allowance - world_status(&f.w).defrag_allowance_bytes;
    const uint64_t refill = (sim_now(f.w.sim) - begin_ns) / NS_PER_S * (allowance / DAY_S);
    assert_in_range(written_bytes(&f) - written, 1, charged + refill + LAST_BYTES);
    assert_in_range(read_pass(&f, objects, false), objects, 2 * objects);
    world_settle(&f.w);
    world_audit(&f.w);
    end(&f);
}

/* ---- Crashes ---- */

static void a_move_of_two_layers_that_loses_its_power_changes_no_data(void **state)
{
    enum { IN_HEAD = 7, STEP_US = 100 };
    const struct store_id head = {HEAD, 1};
    uint32_t outcomes[3] = {0};
    (void)state;

    for (uint64_t us = 0; outcomes[2] < 3; us += STEP_US) {
        struct flash f;
        assert_true(us < 1000ull * STEP_US);
        begin_scattered(&f);
        overwrite_odd(&f, head, IN_HEAD);
        page_out(&f);
        f.w.store->config.defrags_reads = true; /* for its short pauses */
        store_defrag_set(f.w.store, 100);
        read_as(&f, head, WIDE, true);
        rest(&f, us * 1000);
        restart(&f);
        assert_int_equal(f.w.open.drops_count, 0);
        const uint64_t before = world_status(&f.w).read_transfers_total;
        assert_int_equal(read_as(&f, head, WIDE, false)->r.result, 0);
        const bool are_both = world_status(&f.w).read_transfers_total - before == 2;
        assert_true(store_lookup(f.w.store, &head, &(struct store_object){0}));
        const struct map *map = lookup_object(f.w.store, &head)->map;
        const bool is_one = map_run(map, 0).slot < map_run(map, 1).slot;
        outcomes[is_one + are_both]++;
        read_object(&f, 1, WIDE, false);
        world_settle(&f.w);
        world_audit(&f.w);
        end(&f);
    }
    assert_true(outcomes[0] > 0 && outcomes[1] > 0);
}

/* ---- The queue ---- */

static void the_queue_keeps_its_order_and_forgets_the_oldest(void **state)
{
    struct defrag_queue *q = mem_zalloc(sizeof(*q));
    const uint64_t most = (uint64_t)DEFRAG_SPANS * DEFRAG_SPAN_OBJECTS;
    struct store_id id;
    (void)state;

    for (uint64_t i = 0; i < 2 * (most + DEFRAG_SPAN_OBJECTS); i++)
        defrag_queue_add(q, &(struct store_id){IMAGE, i / 2});
    assert_true(q->objects == most && q->dropped_total == DEFRAG_SPAN_OBJECTS);
    for (uint64_t i = 0; i < most; i++) {
        assert_true(defrag_queue_pop(q, &id) && id.object == DEFRAG_SPAN_OBJECTS + i);
        if (i == 0)
            defrag_queue_add(q, &id);
    }
    assert_true(defrag_queue_pop(q, &id) && id.object == DEFRAG_SPAN_OBJECTS);
    assert_false(defrag_queue_pop(q, &id));

    defrag_queue_add(q, &(struct store_id){IMAGE, UINT64_MAX});
    defrag_queue_add(q, &(struct store_id){HEAD, UINT64_MAX});
    assert_true(defrag_queue_pop(q, &id) && id.image == IMAGE && id.object == UINT64_MAX);
    defrag_queue_drop_all(q);
    assert_true(q->dropped_total == DEFRAG_SPAN_OBJECTS + 1 && !defrag_queue_pop(q, &id));
    free(q);
}

int main(void)
{
    const struct CMUnitTest once[] = {
        cmocka_unit_test(the_queue_keeps_its_order_and_forgets_the_oldest),
        cmocka_unit_test(the_allowance_ends_is_kept_for_the_worst_objects_and_refills),
        cmocka_unit_test(an_allowance_that_falls_short_for_a_day_is_reported),
    };
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_overwrites_have_left_of_a_run_is_one_transfer),
        cmocka_unit_test(a_merged_read_fails_only_for_a_block_that_was_asked_for),
        cmocka_unit_test(an_object_that_a_client_finds_scattered_is_rejoined_once),
        cmocka_unit_test(nothing_else_is_worth_the_wear),
        cmocka_unit_test(each_layer_that_a_read_shows_is_rejoined),
        cmocka_unit_test(a_shard_keeps_its_position_and_stays_while_a_version_is_prepared),
        cmocka_unit_test(an_object_is_judged_again_when_its_turn_comes),
        cmocka_unit_test(a_move_reads_only_its_own_part_of_a_paged_index),
        cmocka_unit_test(a_writer_goes_first),
        cmocka_unit_test(an_aged_disk_rejoins_what_is_read_and_leaves_runs_to_writes),
        cmocka_unit_test(clearing_outlasts_writers_and_crashes_within_its_allowance),
        cmocka_unit_test(a_move_of_two_layers_that_loses_its_power_changes_no_data),
    };

    int failed = cmocka_run_group_tests(once, NULL, NULL);
    failed += cmocka_run_group_tests(tests, NULL, NULL);
    return failed + cmocka_run_group_tests(tests, world_page_all, world_end_group);
}
