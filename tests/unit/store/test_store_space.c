/* The space of a paged store: rows and sums across crashes, the page quota, damage, and pages on a log device. */

#include "test_store_world.h"

#include "store/paged/space_internal.h"

enum {
    SMALL_MIB = 64,
    ZONED_MIB = 2048,  /* its zone has a whole group */
    LARGE_MIB = 16384, /* one row in doubt is not worth a rebuild */
    OBJECTS = 200,
    WIDTH = 8, /* blocks of an object */
    DEPTH = 8,
    LOGDEV = 512,
    LOGDEV_ZONE = 1500,
};

/* Only the test's own look-ups block. Those of scrub and defragmentation must pin and wait. */
static struct {
    struct world w;
    struct op *ops[DEPTH];
    uint64_t values[OBJECTS][WIDTH];
    uint64_t version;
    uint32_t reports[OBJECTS];
} t;

static void on_bad(void *arg, const struct store_id *id, uint64_t pg, uint32_t block, int error)
{
    (void)arg;
    assert_true(block == 0 && error == -EBADMSG && pg == world_pg(&t.w, id->object));
    t.reports[id->object]++;
}

static struct store_status status(void)
{
    return world_status(&t.w);
}

static uint64_t below(uint64_t end)
{
    return prng_below(sim_prng(t.w.sim), end);
}

static void format_disk(uint64_t seed, uint64_t mib)
{
    struct store_format f = world_format();

    memset(&t, 0, sizeof(t));
    world_create(&t.w, &(struct sim_config){.seed = seed});
    t.w.memory = WORLD_TINY_MEMORY;
    t.w.pins = true;
    t.w.scrub_bad = on_bad;
    f.size = mib << 20;
    assert_int_equal(store_format(t.w.loop, WORLD_PATH, &f, false), 0);
    assert_int_equal(loop_dir_sync(t.w.loop, "."), 0);
    for (uint32_t i = 0; i < DEPTH; i++)
        t.ops[i] = op_new(&t.w);
}

static void resize_logdev(uint64_t zone)
{
    struct loop_file *file = NULL;

    assert_int_equal(loop_file_open(t.w.loop, WORLD_LOGDEV, LOOP_FILE_WRITE, &file), 0);
    assert_int_equal(loop_file_resize(file, (LOGDEV + zone) * STORE_BLOCK, false), 0);
    assert_int_equal(loop_flush_now(file), 0);
    loop_file_close(file);
}

static void attach_logdev(uint64_t zone)
{
    world_attach_logdev(&t.w, LOGDEV);
    resize_logdev(zone);
}

static void end(void)
{
    assert_int_equal(t.w.failed_count, 0);
    world_deinit(&t.w);
    for (uint32_t i = 0; i < DEPTH; i++)
        op_free(t.ops[i]);
}

/* ---- A workload ---- */

static void start(struct op *op, enum store_write_kind kind, uint64_t object, uint32_t first,
                  uint32_t count)
{
    const uint64_t value = ++t.version * 1000;

    op_prepare_range(op, kind, object, t.version, first, count, value);
    for (uint32_t b = first; object < OBJECTS && b < first + count; b++)
        t.values[object][b] = kind == STORE_WRITE ? value + b - first : 0;
    store_set_blocking(t.w.store, true);
    store_write_start(t.w.store, &op->w);
    store_set_blocking(t.w.store, false);
}

static int finish(struct op *op)
{
    assert_true(world_wait(&t.w, &op->done, 60 * NS_PER_S));
    return op->w.result;
}

static int change(enum store_write_kind kind, uint64_t object, uint32_t count)
{
    start(t.ops[0], kind, object, 0, count);
    return finish(t.ops[0]);
}

/* Anywhere on the disk, so that they touch many rows. */
static void fill(void)
{
    for (uint64_t object = 0; object < OBJECTS; object++) {
        t.w.store->slots.next = object * t.w.store->slots.count / OBJECTS;
        assert_int_equal(change(STORE_WRITE, object, WIDTH), 0);
    }
    world_checkpoint(&t.w);
}

static void begin(uint64_t seed, uint64_t mib, uint64_t logdev_zone)
{
    format_disk(seed, mib);
    if (logdev_zone > 0)
        attach_logdev(logdev_zone);
    assert_int_equal(world_open(&t.w), 0);
    fill();
}

static void churn(uint64_t batches)
{
    static const enum store_write_kind kinds[] = {STORE_WRITE,  STORE_WRITE, STORE_WRITE,
                                                  STORE_WRITE,  STORE_ZERO,  STORE_COVER,
                                                  STORE_DELETE, STORE_PURGE};

    while (batches-- > 0) {
        t.w.store->slots.next = below(t.w.store->slots.count);
        for (uint32_t i = 0; i < DEPTH; i++) {
            const enum store_write_kind kind = kinds[below(COUNT_OF(kinds))];
            const bool is_whole = kind == STORE_DELETE || kind == STORE_PURGE;
            const uint32_t first = is_whole ? 0 : (uint32_t)below(WIDTH);
            const uint32_t count = is_whole ? WIDTH : 1 + (uint32_t)below(WIDTH - first);
            start(t.ops[i], kind, below(OBJECTS), first, count);
        }
        for (uint32_t i = 0; i < DEPTH; i++)
            assert_int_equal(finish(t.ops[i]), 0);
    }
}

/* ---- Checks ---- */

static bool has_scrubbed(void *rounds)
{
    return t.w.store->counters.scrub_rounds_total >= *(uint64_t *)rounds;
}

/* The rest of a round, which is all of it unless the test has run scrub itself. */
static void scrub(void)
{
    uint64_t rounds = status().scrub_rounds_total + 1;

    store_scrub_set(t.w.store, 1, UINT32_MAX);
    assert_true(
        sim_run_until_true(t.w.sim, has_scrubbed, &rounds, sim_now(t.w.sim) + 60 * NS_PER_S));
    store_scrub_set(t.w.store, 0, 0);
    world_run(&t.w, 3 * NS_PER_S);
}

/* Returns how many objects are unreadable. Adds the slots of the others. */
static uint32_t read_all(uint64_t *slots)
{
    uint32_t unreadable = 0;

    store_set_blocking(t.w.store, true);
    for (uint64_t object = 0; object < OBJECTS; object++) {
        const int result = op_read(t.ops[0], object, 0, WIDTH);
        unreadable += result == -EBADMSG;
        for (size_t b = 0; b < WIDTH && result != -EBADMSG; b++) {
            assert_true(block_is(t.ops[0]->data + b * STORE_BLOCK, t.values[object][b]));
            *slots += t.values[object][b] != 0;
        }
    }
    store_set_blocking(t.w.store, false);
    return unreadable;
}

static void expect_sound(void)
{
    const uint64_t mismatches = status().scrub_mismatches_total;
    uint64_t slots = 0;

    assert_int_equal(read_all(&slots), 0);
    scrub();
    assert_int_equal(status().scrub_mismatches_total, mismatches);
    assert_int_equal(status().used_bytes, slots * STORE_BLOCK);
}

static void restart(uint64_t rebuilds)
{
    assert_int_equal(t.w.failed_count, 0);
    assert_int_equal(world_restart(&t.w, true), 0);
    assert_int_equal(status().rebuilds_total, rebuilds);
}

static int open_and_rebuild(bool empties_logdev)
{
    world_open_start(&t.w);
    t.w.store->config.moves_pages = true;
    t.w.store->config.avoids_logdev_pages = empties_logdev;
    assert_true(world_wait(&t.w, &t.w.opened, 60 * NS_PER_S));
    return t.w.open.result;
}

static void flip(uint64_t slot, uint64_t bit)
{
    const char *path = slot >= PAGES_LOGDEV_FIRST ? WORLD_LOGDEV : WORLD_PATH;

    assert_true(slot != 0);
    assert_int_equal(
        sim_disk_flip(t.w.host, path, slot % PAGES_LOGDEV_FIRST * STORE_BLOCK * 8 + bit), 0);
}

static uint64_t slot_of(uint64_t object)
{
    return map_run(world_object(&t.w, object)->map, 0).slot;
}

static struct tree_address first_page(enum tree_id tree, uint32_t level)
{
    struct tree_seek seek = {.end = tree_key_end, .is_blocking = true, .skips_leaves = true};
    struct tree_pointer pointer;
    const struct tree_page *page = NULL;

    do
        assert_int_equal(tree_next_page(t.w.store->trees[tree], &seek, &pointer, &page), 1);
    while (pointer.level != level);
    return pointer.address;
}

static struct row_ref *row_of(uint32_t table, uint64_t slot)
{
    return space_ref(t.w.store->space, (struct row_id){table, (uint32_t)(slot / ROW_SLOTS)});
}

/* ---- Rows and sums ---- */

static void seeds_turn_a_blocks_checksum_into_that_of_its_data(void **state)
{
    uint8_t block[STORE_BLOCK];
    (void)state;

    for (uint32_t i = 0; i < STORE_BLOCKS_MAX; i++) {
        const struct store_id id = {mix64(i) >> (i % 64), mix64(~i) >> (i / 4)};
        block_fill(block, i);
        assert_int_equal(crc32c_block(id.image, id.object, i, block, STORE_BLOCK) ^
                             sums_object_seed(&id) ^ sums_block_seed(i),
                         crc32c(0, block, STORE_BLOCK));
    }
}

static void a_delta_takes_little_for_runs_and_never_more_than_a_bitmap(void **state)
{
    struct delta d = {0};
    struct row row;
    (void)state;

    for (uint32_t slot = 0; slot < ROW_SLOTS; slot++)
        delta_add(&d, 1, slot, slot, slot % 2);
    assert_in_range(d.bytes, 1, 128);
    for (uint32_t i = 0; i < ROW_SLOTS; i++) {
        const uint32_t slot = i * 11 % ROW_SLOTS;
        if (i % 500 == 0) {
            delta_read(&d, 0, &row);
            assert_true(row_is_consistent(&row) && bitmap_has(row.words, slot));
        }
        delta_add(&d, -1, slot, slot, slot % 2);
    }
    delta_read(&d, 0, &row);
    assert_true(row_is_empty(&row) && d.bytes < STORE_BLOCK);
    delta_clear(&d);
}

/* Scrub, moves and discards run all the time, and the power fails in any state of a checkpoint. */
static void live(uint64_t seed)
{
    static const uint64_t logdev_zones[] = {0, 12, LOGDEV_ZONE};

    format_disk(seed, seed % 2 == 0 ? SMALL_MIB : ZONED_MIB);
    if (seed % 5 < COUNT_OF(logdev_zones))
        attach_logdev(logdev_zones[seed % 5]);
    t.w.discards = true;
    assert_int_equal(world_open(&t.w), 0);
    for (uint32_t boot = 0; boot < 4; boot++) {
        t.w.store->config.defrags_all = true;
        store_defrag_set(t.w.store, 100);
        store_scrub_set(t.w.store, 1, UINT32_MAX);
        sim_disk_set_slow(t.w.host, 1, 4, 30 * NS_PER_MS);
        churn(10 + below(20));
        assert_int_equal(status().scrub_mismatches_total + status().bad_rows_total, 0);
        restart(0);
        assert_int_equal(status().doubtful_bytes, 0);
    }
    scrub();
    assert_true(status().page_bytes > 0 && status().scrub_mismatches_total == 0);
    expect_sound();
    const uint64_t page_bytes = status().page_bytes;
    restart(0);
    assert_int_equal(status().page_bytes, page_bytes);
    end();
}

static void rows_and_sums_stay_exact_through_crashes(void **state)
{
    const uint64_t first = env_number("SEED", 0);
    (void)state;

    for (uint64_t seed = first; seed < first + env_number("SEEDS", 10); seed++)
        live(seed);
}

static void a_checkpoint_writes_only_the_rows_that_have_changed(void **state)
{
    (void)state;

    begin(1, ZONED_MIB, 0);
    const struct row_ref *ref = row_of(TABLE_DATA, slot_of(OBJECTS / 2));
    const uint64_t page = ref->slot;
    t.w.store->slots.next = 0;
    op_prepare_range(t.ops[0], STORE_WRITE, OBJECTS / 2, ++t.version, WIDTH, WIDTH, 1);
    store_set_blocking(t.w.store, true);
    assert_int_equal(op_run(t.ops[0]), 0);
    world_checkpoint(&t.w);
    assert_int_equal(ref->slot, page);
    end();
}

/* ---- The quota (T10) ---- */

static void a_paged_disk_holds_as_much_data_as_an_old_one(void **state)
{
    (void)state;

    for (uint64_t mib = SMALL_MIB; mib <= LARGE_MIB; mib = mib * 2 + 7) {
        uint64_t bytes[2];
        for (int is_old = 0; is_old <= 1; is_old++) {
            format_disk(1, mib);
            if (is_old)
                legacy_end(legacy_begin(t.w.loop, WORLD_PATH, LEGACY_0_3, 1));
            assert_int_equal(world_open(&t.w), 0);
            bytes[is_old] = status().data_bytes;
            assert_true(slots_for_data(&t.w.store->slots) >=
                        t.w.store->slots_capacity + STORE_BLOCKS_MAX);
            assert_true(pages_charge_limit(t.w.store) >
                        2 * bytes[0] / (128 << 10) * entry_charge(32, 32));
            end();
        }
        assert_int_equal(bytes[0], bytes[1]);
    }
}

static void the_smallest_disk_checkpoints_and_deletes_when_it_is_full(void **state)
{
    static const uint32_t widths[] = {STORE_BLOCKS_MAX, 1}; /* of data; of entries */
    (void)state;

    for (const uint32_t *width = widths; width < widths + COUNT_OF(widths); width++) {
        uint64_t last = OBJECTS;
        format_disk(1, SMALL_MIB);
        t.w.memory = 1 << 20;
        assert_int_equal(world_open(&t.w), 0);
        while (change(STORE_WRITE, last, *width) == 0)
            last++;
        assert_int_equal(t.ops[0]->w.result, -ENOSPC);
        assert_true(*width == 1 ? last > 5000 : status().free_bytes < STORE_OBJECT_MAX);
        while (change(STORE_WRITE, last, 1) == 0)
            last++;
        for (uint64_t i = 0; i < DEPTH; i++)
            start(t.ops[i], STORE_WRITE, OBJECTS + i, 0, *width);
        assert_true(t.w.store->slots.free + status().page_bytes / STORE_BLOCK >=
                    2 * tree_pages_max(pages_charge_limit(t.w.store)));
        world_checkpoint(&t.w);
        for (uint32_t i = 0; i < DEPTH; i++)
            assert_int_equal(finish(t.ops[i]), 0);
        world_crash(&t.w, true);
        assert_int_equal(open_and_rebuild(false), 0); /* replaces every page */
        while (last-- > OBJECTS)
            assert_int_equal(change(STORE_PURGE, last, 0), 0);
        world_checkpoint(&t.w);
        assert_true(status().used_bytes == 0 && status().page_bytes / STORE_BLOCK <= 4);
        end();
    }
}

static void data_stays_out_of_a_zone_and_pages_go_there(void **state)
{
    (void)state;

    begin(1, ZONED_MIB, 0);
    struct slots *sl = &t.w.store->slots;
    const uint64_t zone_free = sl->zone_free, pages = status().page_bytes / STORE_BLOCK;
    assert_true(zone_free > 0 && pages > 0 && (zone_free + pages) % SLOTS_GROUP == 0);
    const struct tree_address root = tree_root(t.w.store->trees[TREE_OBJECTS])->address;
    assert_true(llabs((long long)(root.slot - root.mirror)) >= 256);
    for (uint64_t first; sl->free > 0; sl->has_arm = below(2) == 0) {
        slots_take_in_row(sl);
        slots_take(sl, 1 + (uint32_t)below(STORE_BLOCKS_MAX), &first);
    }
    assert_int_equal(sl->zone_free, zone_free);
    end();
}

/* ---- Damaged rows (T13) ---- */

static void a_bad_row_costs_its_free_slots_until_it_is_repaired_or_rebuilt(void **state)
{
    (void)state;

    for (uint32_t i = 0; i < 4; i++) {
        const uint32_t table = i % 2 == 0 ? TABLE_DATA : TABLE_DISK_PAGES;
        begin(i, LARGE_MIB, 0);
        const uint64_t capacity = status().data_bytes;
        const uint64_t slot = table == TABLE_DATA ? slot_of(100) : first_page(TREE_OBJECTS, 0).slot;
        flip(row_of(table, slot)->slot, 999);
        if (i < 2) /* otherwise a checkpoint finds it first */
            restart(0);
        fill();
        assert_true(row_of(table, slot)->is_invalid);
        restart(0);
        assert_in_range(status().doubtful_bytes / STORE_BLOCK, SLOTS_GROUP, ROW_SLOTS);
        assert_int_equal(status().data_bytes, capacity - status().doubtful_bytes);
        churn(20);
        if (i % 3 == 0) {
            world_crash(&t.w, true);
            assert_int_equal(open_and_rebuild(false), 0);
        }
        expect_sound(); /* its scrub repairs the row */
        restart(0);
        assert_int_equal(status().data_bytes, capacity);
        expect_sound();
        end();
    }
}

static void invalidate_row(uint32_t table, uint64_t slot)
{
    struct row_ref *ref = row_of(table, slot);

    world_settle(&t.w);
    flip(ref->slot, 999);
    ref->must_rewrite = true;
    world_checkpoint(&t.w);
    assert_true(ref->is_invalid);
}

static void ignore_wake(struct task *task)
{
    (void)task;
}

/* All objects and pages are in these rows. The walk stops at each cache miss. */
static void rows_are_repaired_while_their_slots_change_owners(void **state)
{
    (void)state;

    for (uint64_t seed = 0; seed < env_number("SEEDS", 4); seed++) {
        const uint32_t pages = seed % 2 == 0 ? TABLE_DISK_PAGES : TABLE_LOGDEV_PAGES;
        uint32_t blocks = 0;
        struct task wake;
        task_init(&wake, ignore_wake);
        begin(seed, SMALL_MIB, seed % 2 * LOGDEV_ZONE);
        invalidate_row(seed % 4 < 2 ? TABLE_DATA : pages, 0);
        invalidate_row(seed % 4 < 2 ? pages : TABLE_DATA, 0);
        const uint64_t checkpoints = status().checkpoints_total;
        for (uint32_t i = 0; row_of(TABLE_DATA, 0)->is_invalid || row_of(pages, 0)->is_invalid;
             i++) {
            assert_true(i < 1000);
            checkpoint_want(t.w.store);
            space_repair_step(t.w.store, &wake, &blocks);
            churn(1);
        }
        world_settle(&t.w);
        assert_in_range(status().checkpoints_total - checkpoints, 3, 1000);
        restart(0);
        world_audit(&t.w);
        expect_sound();
        end();
    }
}

static void a_repair_may_be_interrupted_at_any_write(void **state)
{
    uint64_t writes = 0;
    (void)state;

    begin(1, LARGE_MIB, 0);
    const uint64_t slot = slot_of(100);
    invalidate_row(TABLE_DATA, slot);
    store_set_memory(t.w.store, t.w.memory = 0);
    assert_int_equal(change(STORE_WRITE, 100, 1), 0);
    for (; row_of(TABLE_DATA, slot)->is_invalid; writes++) {
        assert_true(writes < 100);
        sim_disk_fail(t.w.host, "", SIM_DISK_WRITE, writes, -ENODEV, false);
        store_scrub_set(t.w.store, 3600, 0);
        world_run(&t.w, NS_PER_S);
        t.w.failed_count = 0;
        restart(0);
    }
    assert_true(writes > 5);
    world_audit(&t.w);
    expect_sound();
    end();
}

static void a_row_with_slots_of_lost_objects_is_left_to_a_rebuild(void **state)
{
    (void)state;

    begin(1, SMALL_MIB, 0);
    flip(first_page(TREE_OBJECTS, 0).slot, 999);
    restart(0);
    invalidate_row(TABLE_DATA, 0);
    scrub();
    scrub();
    assert_true(row_of(TABLE_DATA, 0)->is_invalid && !space_is_repairing(t.w.store));
    end();
}

/* The log has bases, and every other time on both sides of a cut. */
static void a_small_disk_rebuilds_a_bad_row_wherever_that_is_interrupted(void **state)
{
    uint32_t cuts = 0, interrupted = 0;
    (void)state;

    begin(1, SMALL_MIB, 0);
    for (uint64_t writes = 0; writes < 24; writes++) {
        store_set_memory(t.w.store, 0);
        world_checkpoint(&t.w);
        const uint64_t page = row_of(TABLE_DATA, 0)->slot;
        churn(3);
        if (writes % 2 == 0)
            checkpoint_want(t.w.store);
        world_run(&t.w, 1);
        churn(1);
        cuts += t.w.store->checkpoint.cut != 0;
        world_crash(&t.w, true);
        flip(page, 999);
        sim_disk_fail(t.w.host, "", SIM_DISK_WRITE, 3 + 2 * writes, -ENODEV, false);
        interrupted += world_open(&t.w) != 0;
        assert_int_equal(world_restart(&t.w, true), 0);
        assert_int_equal(status().doubtful_bytes, 0);
        restart(0);
    }
    assert_true(cuts >= 6 && interrupted >= 6 && interrupted < 24);
    expect_sound();
    end();
}

static void a_rebuild_frees_the_slots_of_lost_objects(void **state)
{
    (void)state;

    for (uint32_t level = 0; level <= 1; level++) {
        uint64_t slots = 0;
        begin(1, SMALL_MIB, 0);
        store_set_memory(t.w.store, 0);
        churn(4); /* some entries of the page are hidden by bases */
        flip(first_page(TREE_OBJECTS, level).slot, 999);
        world_crash(&t.w, true);
        assert_int_equal(open_and_rebuild(false), 0);
        assert_int_equal(status().bad_pages_total, 1);
        restart(0);
        assert_in_range(read_all(&slots), 5, OBJECTS - 5);
        scrub();
        assert_int_equal(status().used_bytes, slots * STORE_BLOCK);
        assert_int_equal(status().doubtful_bytes + status().scrub_mismatches_total, 0);
        end();
    }
}

static void rebuilds_keep_dropped_writes_until_they_are_reported(void **state)
{
    (void)state;

    begin(1, SMALL_MIB, 0);
    store_set_memory(t.w.store, 0);
    assert_int_equal(change(STORE_WRITE, 7, 1), 0);
    flip(slot_of(7), 0);
    for (uint32_t i = 0; i < 3; i++) {
        world_crash(&t.w, true);
        assert_int_equal(open_and_rebuild(false), 0);
        assert_int_equal(t.w.open.drops_count, 1);
        const struct store_drop *d = t.w.open.drops;
        assert_true(d->pg == world_pg(&t.w, 7) && d->version == t.version && d->boot == 1);
    }
    store_drops_reported(t.w.store);
    world_checkpoint(&t.w);
    restart(0);
    assert_int_equal(t.w.open.drops_count, 0);
    end();
}

/* During a checkpoint, three reads fail or all of them. Writes still work. */
static void a_device_that_fails_reads_for_a_moment_loses_no_page(void **state)
{
    uint32_t outcomes[2] = {0};
    (void)state;

    for (uint64_t zone = 0; zone <= LOGDEV_ZONE; zone += LOGDEV_ZONE) {
        begin(1, SMALL_MIB, zone);
        for (uint64_t after = 0; after < 16; after++) {
            store_set_memory(t.w.store, 0);
            churn(1);
            restart(0);
            for (uint64_t i = 0; i < (after % 2 == 0 ? 1 : 3); i++)
                sim_disk_fail(t.w.host, "", SIM_DISK_READ, after / 2 + i, -EIO, after % 2 == 1);
            checkpoint_want(t.w.store);
            world_settle(&t.w);
            outcomes[t.w.failed_count]++;
            assert_true(t.w.failed_count == 0 || t.w.failed_error == -ENODEV);
            t.w.failed_count = 0;
            restart(0);
        }
        expect_sound();
        end();
    }
    assert_true(outcomes[0] >= 16 && outcomes[1] >= 8);
}

/* ---- Scrub ---- */

static void scrub_reads_the_index_only_for_mismatches_and_takes_them_together(void **state)
{
    (void)state;

    begin(1, LARGE_MIB, 0);
    restart(0);
    const uint64_t reads = status().page_reads_total;
    scrub();
    assert_int_equal(status().page_reads_total, reads);
    assert_int_equal(status().scrub_blocks_total * STORE_BLOCK,
                     status().used_bytes + status().page_bytes);
    flip(slot_of(0), 0);
    scrub();
    const uint64_t one_search = status().page_reads_total - reads;
    for (uint64_t object = 2; object < OBJECTS; object += 2)
        flip(slot_of(object), object);
    flip(row_of(TABLE_DATA, slot_of(100))->slot, 999); /* no sum is known there */
    restart(0);
    scrub();
    memset(t.reports, 0, sizeof(t.reports));
    const uint64_t before = status().page_reads_total;
    scrub();
    for (uint64_t object = 0; object < OBJECTS; object++)
        assert_int_equal(t.reports[object], object % 2 == 0);
    assert_in_range(status().page_reads_total - before, 1, 10 * one_search);
    end();
}

static void scrub_finds_what_only_the_second_checksum_shows(void **state)
{
    const uint64_t polynomial = 0x105ec76f1; /* of CRC-32C, in the order of the bits on disk */
    uint8_t before[STORE_BLOCK], after[STORE_BLOCK];
    (void)state;

    begin(1, SMALL_MIB, 0);
    sim_disk_peek(t.w.host, WORLD_PATH, slot_of(7) * STORE_BLOCK, before, STORE_BLOCK);
    for (uint64_t rest = polynomial; rest != 0; rest &= rest - 1)
        flip(slot_of(7), (uint64_t)__builtin_ctzll(rest));
    sim_disk_peek(t.w.host, WORLD_PATH, slot_of(7) * STORE_BLOCK, after, STORE_BLOCK);
    assert_int_equal(crc32c(0, before, STORE_BLOCK), crc32c(0, after, STORE_BLOCK));
    scrub();
    assert_int_equal(t.reports[7], 1);
    end();
}

static void scrub_ignores_an_unreadable_slot_that_is_free(void **state)
{
    (void)state;

    begin(1, SMALL_MIB, 0);
    const uint64_t slot = slot_of(OBJECTS - 10) + WIDTH;
    assert_false(slots_is_used(&t.w.store->slots, slot));
    sim_disk_scratch(t.w.host, WORLD_PATH, slot * STORE_BLOCK, 512);
    store_set_rotating(t.w.store, true);
    expect_sound();
    end();
}

enum { ROOT, ROOT_MIRROR, CATALOG_MIRROR, CHECKPOINT_MIRROR, ROW, LEAF, PAGE_KINDS };

static uint64_t page_of_kind(uint32_t kind)
{
    const struct tree_address root = tree_root(t.w.store->trees[TREE_OBJECTS])->address;
    const uint64_t slots[PAGE_KINDS] = {root.slot,
                                        root.mirror,
                                        first_page(TREE_CATALOG, 0).mirror,
                                        t.w.store->checkpoint.address.mirror,
                                        row_of(TABLE_DATA, 0)->slot,
                                        first_page(TREE_OBJECTS, 0).slot};

    return slots[kind];
}

static void scrub_finds_a_bad_page_and_a_checkpoint_replaces_it(void **state)
{
    (void)state;

    for (uint64_t zone = 0; zone <= LOGDEV_ZONE; zone += LOGDEV_ZONE) {
        begin(1, SMALL_MIB, zone);
        restart(0);
        for (uint32_t kind = 0; kind < PAGE_KINDS; kind++) {
            if (kind == LEAF) {
                restart(0); /* a cached leaf would be rewritten */
                scrub();
            }
            assert_int_equal(page_of_kind(kind) >= PAGES_LOGDEV_FIRST, zone > 0);
            const uint64_t mismatches = status().scrub_mismatches_total;
            flip(page_of_kind(kind), 999);
            scrub();
            assert_int_equal(status().scrub_mismatches_total, mismatches + 1);
            assert_int_equal(status().unknown_ranges, kind == LEAF);
            scrub();
            assert_int_equal(status().scrub_mismatches_total, mismatches + 1);
        }
        end();
    }
}

/* ---- Pages and the log device ---- */

/* The slots that the pages get were data a moment ago, which is still in the log device's ring. */
static void the_logdev_does_not_overwrite_a_page_with_older_data(void **state)
{
    (void)state;

    format_disk(1, SMALL_MIB);
    attach_logdev(0);
    assert_int_equal(world_open(&t.w), 0);
    t.w.store->slots.next = 1;
    for (uint64_t i = 0; i < 4; i++)
        assert_int_equal(change(STORE_WRITE, 0, WIDTH), 0);
    world_checkpoint(&t.w);
    assert_non_null(logdev_find(t.w.store->logdev, first_page(TREE_OBJECTS, 0).slot));
    restart(0);
    expect_sound();
    end();
}

static int detach(uint32_t emptied_in)
{
    struct loop_file *file = NULL;
    const char *why = NULL;

    assert_int_equal(loop_file_open(t.w.loop, WORLD_PATH, LOOP_FILE_WRITE, &file), 0);
    const int result = store_detach_logdev(t.w.loop, file, t.w.key, WORLD_LOGDEV, emptied_in, &why);
    loop_file_close(file);
    return result;
}

static void pages_move_to_a_logdev_and_back_wherever_that_is_interrupted(void **state)
{
    uint64_t writes = 0;
    (void)state;

    begin(1, SMALL_MIB, 0);
    world_crash(&t.w, true);
    attach_logdev(LOGDEV_ZONE);
    assert_int_equal(open_and_rebuild(false), 0);
    assert_true(status().page_bytes > 0 && status().logdev_page_bytes == status().page_bytes);
    for (;; writes++) {
        churn(2);
        world_crash(&t.w, true);
        assert_int_equal(detach(0), -ENOTEMPTY);
        sim_disk_fail(t.w.host, WORLD_LOGDEV, SIM_DISK_WRITE, writes, -ENODEV, false);
        if (open_and_rebuild(true) == 0)
            break;
        restart(0);
    }
    assert_true(writes > 8 && status().logdev_page_bytes == 0);
    world_crash(&t.w, true);
    sim_disk_clear_faults(t.w.host);
    assert_int_equal(detach(t.w.open.incarnation), 0);
    restart(0);
    assert_null(t.w.store->logdev);
    expect_sound();
    end();
}

static void a_logdev_with_pages_may_grow_but_not_shrink(void **state)
{
    enum { TINY_ZONE = 8 };
    (void)state;

    begin(1, SMALL_MIB, TINY_ZONE);
    assert_true(status().page_bytes > status().logdev_zone_bytes);
    world_crash(&t.w, true);
    resize_logdev(LOGDEV_ZONE);
    restart(0);
    fill();
    assert_true(status().logdev_page_bytes / STORE_BLOCK > TINY_ZONE);
    expect_sound();
    world_crash(&t.w, true);
    resize_logdev(LOGDEV_ZONE - 1);
    assert_int_equal(world_open(&t.w), -ENXIO);
    end();
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(seeds_turn_a_blocks_checksum_into_that_of_its_data),
        cmocka_unit_test(a_delta_takes_little_for_runs_and_never_more_than_a_bitmap),
        cmocka_unit_test(rows_and_sums_stay_exact_through_crashes),
        cmocka_unit_test(a_checkpoint_writes_only_the_rows_that_have_changed),
        cmocka_unit_test(a_paged_disk_holds_as_much_data_as_an_old_one),
        cmocka_unit_test(the_smallest_disk_checkpoints_and_deletes_when_it_is_full),
        cmocka_unit_test(data_stays_out_of_a_zone_and_pages_go_there),
        cmocka_unit_test(a_bad_row_costs_its_free_slots_until_it_is_repaired_or_rebuilt),
        cmocka_unit_test(rows_are_repaired_while_their_slots_change_owners),
        cmocka_unit_test(a_repair_may_be_interrupted_at_any_write),
        cmocka_unit_test(a_row_with_slots_of_lost_objects_is_left_to_a_rebuild),
        cmocka_unit_test(a_small_disk_rebuilds_a_bad_row_wherever_that_is_interrupted),
        cmocka_unit_test(a_rebuild_frees_the_slots_of_lost_objects),
        cmocka_unit_test(rebuilds_keep_dropped_writes_until_they_are_reported),
        cmocka_unit_test(a_device_that_fails_reads_for_a_moment_loses_no_page),
        cmocka_unit_test(scrub_reads_the_index_only_for_mismatches_and_takes_them_together),
        cmocka_unit_test(scrub_finds_what_only_the_second_checksum_shows),
        cmocka_unit_test(scrub_ignores_an_unreadable_slot_that_is_free),
        cmocka_unit_test(scrub_finds_a_bad_page_and_a_checkpoint_replaces_it),
        cmocka_unit_test(the_logdev_does_not_overwrite_a_page_with_older_data),
        cmocka_unit_test(pages_move_to_a_logdev_and_back_wherever_that_is_interrupted),
        cmocka_unit_test(a_logdev_with_pages_may_grow_but_not_shrink),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
