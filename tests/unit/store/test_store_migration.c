/* The disks of earlier releases (src/store/legacy/). SWEEP=full tries more crashes. */

#include "test_store_rig.h"

#include "store/inspect/inspect.h"

/* ---- The first start ---- */

static void ignore_finding(void *arg, const struct inspect_finding *f)
{
    (void)arg, (void)f;
}

static void assert_sound(struct rig *r)
{
    const struct inspect_config config = {
        .loop = r->w.loop, .path = WORLD_PATH, .found = ignore_finding};
    char error[INSPECT_ERROR_MAX];
    struct inspect_report report;
    struct inspect *in;

    assert_int_equal(inspect_open(&config, &in, error), 0);
    assert_int_equal(inspect_check(in, &report, error), 0);
    inspect_close(in);
    assert_true(report.verdict == INSPECT_SOUND && report.status.objects == r->count);
}

static bool is_legacy(struct rig *r)
{
    struct store_format found;

    assert_int_equal(world_probe(&r->w, &found), 0);
    return found.is_legacy;
}

static void only_a_start_raises_the_format_and_it_migrates_without_another(void **state)
{
    (void)state;
    for (enum legacy_kind kind = LEGACY_0_1; kind < LEGACY_KINDS; kind++) {
        struct rig *r = rig_format((struct shape){.legacy = kind, .blocks = 2});
        struct loop_file *file;
        rig_write_legacy(r, 300, 500, 100);
        assert_sound(r);
        assert_int_equal(
            loop_file_open(r->w.loop, WORLD_PATH, LOOP_FILE_WRITE | LOOP_FILE_DIRECT, &file), 0);
        assert_int_equal(store_claim(file, 1), 0);
        loop_file_close(file);
        assert_true(is_legacy(r));
        assert_true(rig_open(r) == 0 && rig_is_intact(r) && !is_legacy(r));
        assert_int_equal(world_status(&r->w).is_paged, kind == LEGACY_0_4);
        rig_migrate(r);
        assert_migrated(r->w.store);
        world_crash(&r->w, true);
        assert_sound(r);
        assert_true(rig_open(r) == 0 && rig_is_intact(r));
        rig_free(r);
    }
}

/* After each crash, the disk also migrates. */
static void the_first_start_survives_a_crash_at_any_point(void **state)
{
    (void)state;
    for (enum legacy_kind kind = LEGACY_0_1; kind < LEGACY_KINDS; kind++) {
        struct rig *r = rig_format(
            (struct shape){.legacy = kind, .blocks = 1, .has_logdev = kind == LEGACY_0_3});
        rig_write_legacy(r, 20, 1, 0);
        rig_watch(r, 1, 1);
        assert_int_equal(rig_open(r), 0);
        rig_churn(r, 2, 2, r->count);
        rig_note_crash(r);
        assert_int_equal(rig_sweep(r), 0);
    }
}

static void a_log_of_0_1_that_names_zeros_is_damaged(void **state)
{
    struct rig *r = rig_format((struct shape){.legacy = LEGACY_0_1, .blocks = 1, .covers = true});
    (void)state;

    rig_write_legacy(r, 1, 1, 0);
    assert_int_equal(rig_open(r), -EBADMSG);
    rig_free(r);
}

/* Returns how many blocks the start has rebuilt, or its error. */
static int start_with_bad_blocks(uint64_t one, uint64_t other)
{
    struct rig *r = rig_format((struct shape){.legacy = LEGACY_0_4, .blocks = 32});

    rig_write_legacy(r, 40, 1, (uint64_t)2 * LEGACY_GROUP + 10);
    assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, (1 + one) * STORE_BLOCK * 8 + 2000), 0);
    if (other != 0)
        sim_disk_scratch(r->w.host, WORLD_PATH, (1 + other) * STORE_BLOCK, 512);
    int result = rig_open(r);
    if (result == 0) {
        assert_true(rig_is_intact(r));
        world_settle(&r->w);
        result = (int)world_status(&r->w).log_repairs_total;
        assert_true(r->w.store->tail_durable > one && r->w.store->tail_durable > other);
    }
    rig_free(r);
    return result;
}

static void the_parity_of_0_4_rebuilds_one_block_of_each_group(void **state)
{
    (void)state;
    for (uint64_t n = 1; n <= LEGACY_GROUP + 2;
         n += n < 3 || n >= LEGACY_GROUP || sweep_is_full() ? 1 : 29)
        assert_int_equal(start_with_bad_blocks(n, 0), 1);
    assert_int_equal(start_with_bad_blocks(1, LEGACY_GROUP + 8), 2);
    assert_int_equal(start_with_bad_blocks(1, 3), -EBADMSG);
}

/* The disk must admit that it is behind (S20), since all its objects were in that log. */
static void a_damaged_old_log_is_discarded_only_on_request(void **state)
{
    (void)state;
    for (enum legacy_kind kind = LEGACY_0_1; kind < LEGACY_KINDS; kind++) {
        struct rig *r = rig_format((struct shape){.legacy = kind, .blocks = 2});
        rig_write_legacy(r, 300, 1, 100);
        for (uint64_t slot = 3; slot <= 4; slot++)
            assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, slot * STORE_BLOCK * 8 + 2000),
                             0);
        assert_int_equal(rig_open(r), -EBADMSG);
        assert_true(r->w.open.can_discard_log);

        r->w.discards_log = true;
        assert_int_equal(rig_open(r), 0);
        r->w.discards_log = false;
        assert_true(r->w.open.behind_boot != 0 && world_status(&r->w).objects == 0);
        memset(r->model, 0, sizeof(r->model));
        r->count = 0;
        rig_fill(r, 100);
        rig_migrate(r);
        assert_migrated(r->w.store);
        assert_true(rig_survives_restart(r) && r->w.open.behind_boot != 0);
        world_crash(&r->w, true);
        assert_sound(r);
        rig_free(r);
    }
}

/* ---- Migration ---- */

static void a_shorter_ring_keeps_the_places_of_the_live_blocks(void **state)
{
    struct prng p;
    uint32_t again = 0;
    (void)state;

    prng_init(&p, 1);
    for (uint64_t start = 1; start < 5000; start += 7) {
        struct superblock sb = {.ring_first = 1, .ring_blocks = 2400};
        for (uint64_t tail = start, blocks = 1200; blocks >= 600;
             blocks /= 2, tail += prng_below(&p, 3000)) {
            const struct superblock old = sb;
            const uint64_t head = tail + prng_below(&p, 200);
            if (!migration_find_window(&sb, blocks, tail, head)) {
                assert_true(blocks == 600);
                break;
            }
            again += blocks == 600;
            assert_true(superblock_window_is_valid(&sb) && ring_area(&sb) == 2400);
            assert_true(sb.window_base <= tail && head < sb.window_base + blocks);
            for (uint64_t n = sb.window_base; n < sb.window_base + blocks; n++)
                assert_true(ring_slot(&sb, n) == ring_slot(&old, n));
        }
    }
    assert_true(again > 600);
}

/* A node's disks take turns, because freezing needs memory. */
static void a_disk_pages_nothing_out_until_it_is_told_to_migrate(void **state)
{
    struct rig *r = rig_new_legacy((struct shape){.legacy = LEGACY_0_3, .blocks = 1}, 1000, 1, 0);
    (void)state;

    rig_churn(r, 100, 2, r->count);
    assert_int_equal(world_status(&r->w).checkpoints_total, 0);
    world_checkpoint(&r->w);
    assert_true(rig_survives_restart(r));
    assert_true(r->w.store->objects.count == r->count && !world_status(&r->w).is_paged);
    rig_migrate(r);
    assert_true(r->w.store->objects.count < r->count / 4);
    rig_free(r);
}

/* The OSD tells its peers that a paged disk logs them. Without a pool, no object reaches the tree. */
static void a_disk_that_has_logged_a_stable_version_stays_paged(void **state)
{
    const uint64_t pg = (uint64_t)POOL << 32;
    struct rig *r = rig_format((struct shape){.legacy = LEGACY_0_3, .blocks = 32, .covers = true});
    (void)state;

    rig_write_legacy(r, 1000, 1, 0);
    for (int has_begun = 0; has_begun < 2; has_begun++) {
        assert_int_equal(world_open(&r->w), 0);
        assert_false(world_status(&r->w).is_paged);
        if (has_begun)
            store_migrate(r->w.store);
        world_run(&r->w, NS_PER_MS);
        migration_free(r->w.store); /* before it shortens the ring */
        store_set_stable(r->w.store, 1, pg, 1000);
        world_run(&r->w, 10 * NS_PER_S);
        world_crash(&r->w, true);
    }
    assert_int_equal(world_open(&r->w), 0);
    assert_true(legacy_has_long_ring(&r->w.store->super) && r->w.store->objects.count == r->count);
    assert_true(world_status(&r->w).is_paged && store_stable(r->w.store, 1, pg) == 1000);
    rig_free(r);
}

static void migration_survives_a_crash_at_any_point(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < (sweep_is_full() ? 4u : 2u); seed++) {
        const struct shape shape = {.seed = seed,
                                    .legacy = LEGACY_0_3,
                                    .ring = 800,
                                    .blocks = 1,
                                    .has_logdev = seed % 2 != 0};
        struct rig *r = rig_new_legacy(shape, 200, 400 + seed * 60, 250); /* the window will wrap */
        const uint64_t capacity = world_status(&r->w).data_bytes;
        rig_watch(r, 20, 1);
        rig_migrate(r);
        rig_churn(r, 10, 2, r->count);
        assert_migrated(r->w.store);
        assert_int_equal(world_status(&r->w).data_bytes, capacity);
        assert_int_equal(rig_sweep(r), 0);
    }
}

/* With as many objects as an earlier release took. Its log lacks the reserve, as in the middle of a round of cleaning. */
static struct rig *rig_new_full(struct shape shape)
{
    struct rig *r = rig_new_legacy(shape, 0, 1, 0);
    const struct store_status st = world_status(&r->w);
    uint64_t count = st.log_bytes / (OBJECT_BYTES + shape.blocks * OBJECT_BLOCK_BYTES);

    rig_free(r);
    if (!shape.covers)
        count = least_of(count, st.data_bytes / STORE_BLOCK / shape.blocks);
    const uint64_t reserve =
        clean_reserve(count * (OBJECT_BYTES + shape.blocks * OBJECT_BLOCK_BYTES));
    r = rig_new_legacy(shape, (uint32_t)count, 300, st.ring_blocks - reserve + 8);
    rig_fill(r, r->count + 1);
    assert_int_equal(r->refused, 1);
    return r;
}

static void migrate_when_full(struct shape shape)
{
    struct rig *r = rig_new_full(shape);

    rig_watch(r, sweep_is_full() ? 1 : 400, shape.covers ? 100 : 2);
    rig_migrate(r);
    assert_migrated(r->w.store);
    assert_true(rig_is_intact(r));
    assert_int_equal(rig_sweep(r), 0);
}

static void a_full_disk_migrates(void **state)
{
    (void)state;
    migrate_when_full((struct shape){.legacy = LEGACY_0_1, .blocks = 8});
}

static void a_full_log_migrates(void **state)
{
    (void)state;
    migrate_when_full(
        (struct shape){.legacy = LEGACY_0_3, .blocks = 4, .covers = true, .size = 256 << 20});
}

/* Its log is shorter than the distance between probes, and the rest of the window is from the old ring. */
static void a_start_finds_the_log_in_a_large_new_window(void **state)
{
    const struct shape shape = {
        .legacy = LEGACY_0_3, .size = 256 << 20, .ring = 10000, .blocks = 1};
    struct rig *r = rig_new_legacy(shape, 10, 1, 3000);
    (void)state;

    rig_migrate(r);
    assert_migrated(r->w.store);
    assert_true(rig_survives_restart(r));
    rig_free(r);
}

static bool has_checkpointed(void *arg)
{
    const struct store *s = arg;

    return s->checkpoint.published != 0 && checkpoint_is_idle(s);
}

static bool is_shrinking(void *arg)
{
    const struct store *s = arg;

    return s->geometry != NULL && s->geometry->next.ring_spare > 0;
}

/* A superblock's write hangs, while more is written than the new ring holds. */
static uint32_t harm_of_a_slow_change(struct shape shape)
{
    struct rig *r = rig_new_legacy(shape, 10, 1, 0);

    store_migrate(r->w.store);
    assert_true(sim_run_until_true(r->w.sim, has_checkpointed, r->w.store, 60 * NS_PER_S));
    sim_disk_set_slow(r->w.host, 1, 1, 20 * NS_PER_S);
    assert_true(sim_run_until_true(r->w.sim, is_shrinking, r->w.store, 60 * NS_PER_S));
    world_run(&r->w, 1000);
    sim_disk_clear_faults(r->w.host);
    rig_churn(r, 600, 1, r->count);
    assert_int_equal(is_shrinking(r->w.store),
                     shape.mutant != NULL); /* or the writes have waited */
    rig_note_crash(r);
    rig_watch(r, 1, 1);
    world_run(&r->w, 21 * NS_PER_S);
    rig_note_crash(r);
    return rig_sweep(r);
}

static void the_head_stays_in_both_rings_until_the_change_is_durable(void **state)
{
    const struct shape shape = {.legacy = LEGACY_0_3, .ring = 2048, .blocks = 1};
    (void)state;

    assert_int_equal(harm_of_a_slow_change(shape), 0);
    assert_true(harm_without("store_paged_window_unheld", harm_of_a_slow_change, shape) > 0);
    assert_true(harm_without("store_paged_geometry_early", harm_of_a_slow_change, shape) > 0);
}

/* ---- A disk whose tree would not fit ---- */

static struct rig *rig_new_blocked(uint64_t ring)
{
    struct rig *r = rig_new_full((struct shape){
        .legacy = LEGACY_0_5_UNMIGRATED, .ring = ring, .blocks = 32, .covers = true});

    store_migrate(r->w.store);
    world_settle(&r->w);
    assert_true(world_status(&r->w).cannot_migrate && !world_status(&r->w).is_paged);
    return r;
}

static int change(struct rig *r, enum store_write_kind kind, uint64_t object, uint64_t client)
{
    struct op *op = r->ops[0];

    op_prepare(op, kind, object, 1000);
    op->w.pg = (uint64_t)POOL << 32;
    op->w.client = client;
    op->w.seq = object;
    if (kind == STORE_REPLACE)
        op->w.present[0] = 1;
    op_fill(op, object, 0, 1, 1);
    return op_run(op);
}

static void a_disk_that_cannot_migrate_serves_and_survives_crashes(void **state)
{
    struct rig *r = rig_new_blocked(0);
    (void)state;

    rig_watch(r, 100, 4);
    rig_churn(r, 600, 2, r->count / 2);
    assert_true(world_status(&r->w).checkpoints_total >= 2 && world_status(&r->w).cannot_migrate);
    assert_true(rig_is_intact(r));
    assert_int_equal(rig_sweep(r), 0);
}

/* Its PGs may have no other disks. Their activation copies objects, and records deletions. */
static void a_full_disk_that_cannot_migrate_takes_what_an_activation_writes(void **state)
{
    struct rig *r = rig_new_blocked(0);
    (void)state;

    for (uint64_t i = 0; i < 20; i++) {
        assert_int_equal(change(r, STORE_REPLACE, OBJECTS + 2 * i, 0), 0);
        assert_int_equal(change(r, STORE_DELETE, OBJECTS + 2 * i + 1, 1), 0);
    }
    rig_churn(r, 200, 1, r->count / 2);
    assert_true(rig_survives_restart(r));
    for (uint64_t i = 0; i < 40; i++)
        assert_int_equal(world_object(&r->w, OBJECTS + i)->deleted, i % 2);
    rig_free(r);
}

/* R13: a request's dedup record is paid for by the blocks that go, though no floor rises. */
static void a_disk_migrates_once_enough_is_deleted_or_drained(void **state)
{
    (void)state;
    for (int is_drained = 0; is_drained < 2; is_drained++) {
        struct rig *r = rig_new_blocked(is_drained ? WORLD_RING : 0);
        for (const uint32_t kept = r->count * 2 / 3; r->count > kept;)
            assert_int_equal(is_drained ? change(r, STORE_PURGE, --r->count, 0)
                                        : change(r, STORE_DELETE, --r->count, 1),
                             0);
        world_run(&r->w, 3 * NS_PER_S);
        assert_migrated(r->w.store);
        assert_true(rig_survives_restart(r));
        rig_free(r);
    }
}

static void a_disk_migrates_once_it_has_grown(void **state)
{
    struct rig *r = rig_new_blocked(0);
    (void)state;

    rig_grow(r, (uint64_t)3 * WORLD_SIZE);
    world_run(&r->w, 3 * NS_PER_S);
    assert_migrated(r->w.store);
    assert_true(rig_survives_restart(r));
    rig_free(r);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_start_raises_the_format_and_it_migrates_without_another),
        cmocka_unit_test(the_first_start_survives_a_crash_at_any_point),
        cmocka_unit_test(a_log_of_0_1_that_names_zeros_is_damaged),
        cmocka_unit_test(the_parity_of_0_4_rebuilds_one_block_of_each_group),
        cmocka_unit_test(a_damaged_old_log_is_discarded_only_on_request),
        cmocka_unit_test(a_shorter_ring_keeps_the_places_of_the_live_blocks),
        cmocka_unit_test(a_disk_pages_nothing_out_until_it_is_told_to_migrate),
        cmocka_unit_test(a_disk_that_has_logged_a_stable_version_stays_paged),
        cmocka_unit_test(migration_survives_a_crash_at_any_point),
        cmocka_unit_test(a_full_disk_migrates),
        cmocka_unit_test(a_full_log_migrates),
        cmocka_unit_test(a_start_finds_the_log_in_a_large_new_window),
        cmocka_unit_test(the_head_stays_in_both_rings_until_the_change_is_durable),
        cmocka_unit_test(a_disk_that_cannot_migrate_serves_and_survives_crashes),
        cmocka_unit_test(a_full_disk_that_cannot_migrate_takes_what_an_activation_writes),
        cmocka_unit_test(a_disk_migrates_once_enough_is_deleted_or_drained),
        cmocka_unit_test(a_disk_migrates_once_it_has_grown),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
