/* A running store: its second checksum, a bad block of its log, and growth. */

#include "test_store_rig.h"

/* ---- The second checksum ---- */

/* All such blocks have the same CRC-32C, as those of ext4's extent trees do. */
static void fill_with_own_crc(uint8_t *block, uint64_t value)
{
    block_fill(block, value);
    put_u32(block + STORE_BLOCK - 4, crc32c(0, block, STORE_BLOCK - 4));
}

static void write_with_own_crc(struct rig *r)
{
    struct op *op = r->ops[0];

    op_prepare_range(op, STORE_WRITE, 0, 1, 0, 1, 0);
    op->w.pg = (uint64_t)POOL << 32;
    fill_with_own_crc(op->data, 2);
    op->crcs[0] = crc32c_block(1, 0, 0, op->data, STORE_BLOCK);
    assert_int_equal(op_run(op), 0);
    r->count = 1;
}

static void plant_stale_block(struct rig *r, uint64_t slot)
{
    uint8_t *block = r->ops[1]->data;

    fill_with_own_crc(block, 1);
    assert_int_equal(loop_write_now(r->w.store->file, block, STORE_BLOCK, slot * STORE_BLOCK),
                     STORE_BLOCK);
    assert_int_equal(loop_flush_now(r->w.store->file), 0);
}

/* The write is lost, and its slot holds an earlier version. Then more objects are written, and the power fails. */
static int read_after_lost_write(uint32_t objects)
{
    struct rig *r = rig_new((struct shape){.blocks = 1});
    const struct store_id id = {1, 0};

    write_with_own_crc(r);
    plant_stale_block(r, map_run(object_find(r->w.store, &id)->map, 0).slot);
    assert_int_equal(op_read(r->ops[0], 0, 0, 1), -EBADMSG);
    rig_fill(r, objects);
    world_crash(&r->w, true);
    assert_int_equal(rig_open(r), 0);
    assert_true(objects < 1000 || object_find(r->w.store, &id) == NULL);
    const int result = op_read(r->ops[0], 0, 0, 1);
    rig_free(r);
    return result;
}

static void a_lost_write_of_a_block_that_ends_in_its_own_crc_is_detected(void **state)
{
    (void)state;
    assert_int_equal(read_after_lost_write(1), -ENOENT);     /* S2 drops it */
    assert_int_equal(read_after_lost_write(20), -EBADMSG);   /* from the log */
    assert_int_equal(read_after_lost_write(1000), -EBADMSG); /* from the tree */
}

static int read_for_checking_reader(struct op *op)
{
    op->done = false;
    op->r = (struct store_read){.id = {1, 0},
                                .len = STORE_BLOCK,
                                .buf = op->data,
                                .crcs = op->crcs,
                                .leaves_crc_to_reader = true,
                                .done = op_on_read};
    store_read_start(op->world->store, &op->r);
    assert_true(world_wait(op->world, &op->done, 60 * NS_PER_S));
    return op->r.result;
}

/* Without a second checksum, the store must still compute the CRC-32C. */
static void a_read_that_leaves_the_crc_to_its_reader_is_still_checked(void **state)
{
    (void)state;
    for (int is_old = 0; is_old < 2; is_old++) {
        struct rig *r =
            is_old ? rig_new_legacy((struct shape){.legacy = LEGACY_0_3, .blocks = 1}, 1, 1, 0)
                   : rig_new((struct shape){.blocks = 1});
        struct op *op = r->ops[0];
        if (!is_old)
            write_with_own_crc(r);
        const uint32_t crc = op->crcs[0];
        const uint64_t slot =
            map_run(object_find(r->w.store, &(struct store_id){1, 0})->map, 0).slot;
        op->crcs[0] = 0;
        assert_int_equal(read_for_checking_reader(op), 0);
        assert_int_equal(op->crcs[0], crc);
        assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, slot * STORE_BLOCK * 8), 0);
        assert_int_equal(read_for_checking_reader(op), -EBADMSG);
        rig_free(r);
    }
}

static void a_move_onto_an_earlier_version_is_checked_too(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1});
    struct store *s = r->w.store;
    (void)state;

    write_with_own_crc(r);
    world_settle(&r->w);
    for (uint64_t slot = 0; slot < WORLD_BLOCKS; slot++) {
        if (!slots_is_used(&s->slots, slot))
            plant_stale_block(r, slot);
    }
    world_run(&r->w, 60 * NS_PER_S); /* the time that those calls take */
    sim_disk_lie(r->w.host, WORLD_PATH, SIM_LIE_WRITE_DROPPED, 0);
    s->config.defrags_all = true;
    store_defrag_set(s, 100);
    world_run(&r->w, 2 * NS_PER_S);
    assert_int_equal(world_status(&r->w).crc_errors_total, 1);
    assert_int_equal(op_read(r->ops[0], 0, 0, 1), 0);
    assert_int_equal(block_value(r->ops[0]->data), 2);
    rig_free(r);
}

/* ---- Parity ---- */

static void an_unreadable_block_is_rebuilt_in_a_ring_that_has_wrapped(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < (sweep_is_full() ? 40u : 2u); seed++) {
        struct rig *r = rig_new((struct shape){.seed = seed, .blocks = 1, .ring = 256});
        rig_fill(r, seed % 2 == 0 ? 20 : 500);
        rig_churn(r, 300 + (uint32_t)seed * 7, 1, r->count);
        world_settle(&r->w);
        const uint64_t slot = ring_slot(&r->w.store->super, r->w.store->tail);
        sim_disk_scratch(r->w.host, WORLD_PATH, slot * STORE_BLOCK, 512);
        assert_true(rig_survives_restart(r));
        rig_free(r);
    }
}

/* ---- Growth ---- */

static uint32_t harm_of_growth(struct shape shape)
{
    struct rig *r = rig_new(shape);

    rig_fill(r, 40);
    world_settle(&r->w);
    rig_watch(r, 16, 1);
    assert_int_equal(loop_file_resize(r->w.store->file, 80 << 20, false), 0);
    assert_int_equal(store_grow(r->w.store, 72 << 20), -EINPROGRESS);
    world_settle(&r->w);
    rig_note_crash(r);
    rig_note_crash(r);
    rig_grow(r, 96 << 20);
    return rig_sweep(r);
}

static void growth_survives_a_crash_at_any_point(void **state)
{
    struct shape shape = {.blocks = 1, .has_logdev = true};
    (void)state;

    assert_int_equal(harm_of_growth(shape), 0);
    shape.has_logdev = false;
    assert_int_equal(harm_of_growth(shape), 0);
    assert_true(harm_without("store_paged_geometry_at_once", harm_of_growth, shape) > 0);
}

static void a_full_disk_takes_more_after_it_has_grown(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 32});
    (void)state;

    rig_fill(r, OBJECTS);
    const uint64_t before = world_status(&r->w).objects;
    rig_grow(r, 72 << 20);
    rig_grow(r, 80 << 20);
    rig_fill(r, OBJECTS);
    const struct store_status grown = world_status(&r->w);
    assert_in_range(grown.objects - before, 115, 128);
    assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, 100),
                     0); /* the fourth superblock is left */
    assert_true(rig_survives_restart(r));
    assert_int_equal(world_status(&r->w).data_bytes, grown.data_bytes);
    rig_free(r);
}

static void on_renewed(struct store_renew *n)
{
    assert_int_equal(n->result, 0);
}

static void growth_and_a_new_incarnation_take_turns(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1});
    struct store_renew renew = {.done = on_renewed};
    (void)state;

    rig_fill(r, 10);
    store_renew_start(r->w.store, &renew);
    rig_grow(r, 72 << 20);
    assert_int_equal(loop_file_resize(r->w.store->file, 80 << 20, false), 0);
    assert_int_equal(store_grow(r->w.store, 80 << 20), -EINPROGRESS);
    store_renew_start(r->w.store, &renew);
    world_settle(&r->w);
    assert_true(renew.incarnation == 3 && rig_survives_restart(r));
    assert_true(r->w.open.incarnation == 4 && world_status(&r->w).size_bytes == 80 << 20);
    rig_free(r);
}

static void a_device_error_during_growth_loses_nothing(void **state)
{
    (void)state;
    for (uint32_t call = 0; call < 2 * (SUPER_COPIES + 1); call++) {
        struct rig *r = rig_new((struct shape){.blocks = 1});
        rig_fill(r, 10);
        world_settle(&r->w);
        assert_int_equal(loop_file_resize(r->w.store->file, 80 << 20, false), 0);
        sim_disk_fail(r->w.host, WORLD_PATH, call % 2 == 0 ? SIM_DISK_WRITE : SIM_DISK_FLUSH,
                      call / 2, -EIO, true);
        assert_int_equal(store_grow(r->w.store, 80 << 20), -EINPROGRESS);
        world_settle(&r->w);
        assert_int_equal(store_grow(r->w.store, 80 << 20), -EIO);
        assert_true(store_is_quiet(r->w.store) && rig_survives_restart(r));
        rig_grow(r, 80 << 20);
        rig_free(r);
    }
}

static bool is_flushing(void *arg)
{
    return ((const struct store *)arg)->geometry->state == GEOMETRY_FLUSHING;
}

/* Linux reports a failed write-back to one flush only, so a concurrent one proves nothing. */
static void no_flush_overtakes_that_of_a_superblock(void **state)
{
    (void)state;
    for (int has_logdev = 0; has_logdev <= 1; has_logdev++) {
        struct rig *r = rig_new((struct shape){.blocks = 128, .has_logdev = has_logdev});
        struct store *s = r->w.store;
        assert_int_equal(loop_file_resize(s->file, 80 << 20, false), 0);
        world_run(&r->w, 60 * NS_PER_S);
        const uint64_t tail = has_logdev ? s->logdev->tail : 0;
        sim_disk_set_slow(r->w.host, 1, 1, 20 * NS_PER_S);
        sim_disk_fail(r->w.host, WORLD_PATH, SIM_DISK_FLUSH, 0, -EIO, true);
        assert_int_equal(store_grow(s, 80 << 20), -EINPROGRESS);
        assert_true(sim_run_until_true(r->w.sim, is_flushing, s, 100 * NS_PER_S));
        sim_disk_clear_faults(r->w.host);
        rig_fill(r, 1);
        world_run(&r->w, 21 * NS_PER_S);
        assert_int_equal(r->w.failed_count, 1);
        assert_true(has_logdev ? s->logdev->tail == tail : r->refused == 1);
        rig_free(r);
    }
}

static void growth_has_limits(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1});
    (void)state;

    rig_fill(r, 10);
    assert_int_equal(store_grow(r->w.store, 80 << 20), -ERANGE);
    assert_int_equal(store_grow(r->w.store, 32 << 20), 0);
    for (uint64_t i = 1; i <= STORE_GROWTHS_MAX; i++) {
        const uint64_t capacity = world_status(&r->w).data_bytes;
        rig_grow(r, WORLD_SIZE + i * i * STORE_BLOCK);
        assert_true(world_status(&r->w).data_bytes >= capacity);
    }
    assert_int_equal(loop_file_resize(r->w.store->file, 256 << 20, false), 0);
    assert_int_equal(store_grow(r->w.store, 256 << 20), -E2BIG);
    assert_true(rig_survives_restart(r));
    rig_free(r);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_write_of_a_block_that_ends_in_its_own_crc_is_detected),
        cmocka_unit_test(a_read_that_leaves_the_crc_to_its_reader_is_still_checked),
        cmocka_unit_test(a_move_onto_an_earlier_version_is_checked_too),
        cmocka_unit_test(an_unreadable_block_is_rebuilt_in_a_ring_that_has_wrapped),
        cmocka_unit_test(growth_survives_a_crash_at_any_point),
        cmocka_unit_test(a_full_disk_takes_more_after_it_has_grown),
        cmocka_unit_test(growth_and_a_new_incarnation_take_turns),
        cmocka_unit_test(a_device_error_during_growth_loses_nothing),
        cmocka_unit_test(no_flush_overtakes_that_of_a_superblock),
        cmocka_unit_test(growth_has_limits),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
