/* Zeros that are there and take no slot: what STORE_COVER leaves, and a copy of it. */

#include "test_store_world.h"

static struct store_object lookup(struct world *w, uint64_t object)
{
    struct store_object o = {0};

    assert_true(store_lookup(w->store, &(struct store_id){1, object}, &o));
    return o;
}

static uint64_t used_blocks(struct world *w)
{
    return world_status(w).used_bytes / STORE_BLOCK;
}

static uint32_t crc_of_zeros(uint64_t object, uint32_t block)
{
    static const uint8_t zeros[STORE_BLOCK];

    return crc32c_block(1, object, block, zeros, STORE_BLOCK);
}

static void zeros_are_there_like_data_and_take_no_slot(void **state)
{
    struct world w;
    (void)state;

    world_init(&w, 1);
    uint64_t used = used_blocks(&w);
    assert_int_equal(world_write(&w, 5, 10, 0, 4, 100), 0);
    assert_int_equal(world_change(&w, STORE_COVER, 5, 11, 2, 6), 0);
    world_settle(&w);
    for (int pass = 0; pass < 2; pass++) {
        struct op *op = op_new(&w);
        assert_int_equal(lookup(&w, 5).version, 11);
        assert_int_equal(lookup(&w, 5).present[0], 0xff);
        uint64_t zeros[STORE_BLOCKS_MAX / 64];
        store_zeros(w.store, &(struct store_id){1, 5}, zeros);
        assert_int_equal(zeros[0], 0xfc);
        assert_int_equal(used_blocks(&w), used + 2);
        assert_int_equal(store_image_blocks(w.store, 1), 2);
        assert_int_equal(op_read(op, 5, 0, 10), 0);
        for (uint32_t b = 0; b < 10; b++) {
            uint32_t crc = 0;
            assert_true(block_is(op->data + (size_t)b * STORE_BLOCK, b < 2 ? 100 + b : 0));
            assert_int_equal(store_block_crc(w.store, &(struct store_id){1, 5}, b, &crc), b < 8);
            assert_true(b < 2 || b >= 8 || crc == crc_of_zeros(5, b));
        }
        op_free(op);
        assert_int_equal(world_restart(&w, true), 0);
    }
    world_deinit(&w);
}

/* Two members compare them, and one may have slots for them. */
static void an_object_has_the_same_digest_with_and_without_slots(void **state)
{
    uint64_t digests[2], version;
    (void)state;

    for (uint32_t i = 0; i < 2; i++) {
        struct world w;
        world_init(&w, 2);
        assert_int_equal(i == 0 ? world_write(&w, 5, 10, 1, 1, COVERED)
                                : world_change(&w, STORE_COVER, 5, 10, 1, 1),
                         0);
        world_settle(&w);
        digests[i] = store_digest(w.store, &(struct store_id){1, 5}, &version);
        assert_int_equal(version, 10);
        assert_int_equal(store_image_blocks(w.store, 1), 1 - i);
        world_deinit(&w);
    }
    assert_true(digests[0] == digests[1] && digests[0] >= STORE_DIGEST_MIN);
}

/* Blocks 1 to 6, of which 1, 3, 4 and 6 are zeros. */
static int copy_with_zeros(struct world *w, uint64_t version, bool covers)
{
    struct op *op = op_new(w);

    op_prepare(op, STORE_REPLACE, 5, version);
    op->w.present[0] = 0x7e;
    op->w.covers = covers;
    for (uint32_t n = 0; n < 6; n++) {
        uint8_t *block = op->data + (size_t)n * STORE_BLOCK;
        block_fill(block, (0x5a >> (n + 1) & 1) != 0 ? COVERED : 200 + n);
        op->crcs[n] = crc32c_block(1, 5, n + 1, block, STORE_BLOCK);
    }
    int result = op_run(op);
    op_free(op);
    return result;
}

static void a_copy_keeps_slots_for_zeros_only_if_it_is_told(void **state)
{
    struct world w;
    uint64_t value;
    (void)state;

    world_init(&w, 3);
    for (uint32_t covers = 0; covers < 2; covers++) {
        assert_int_equal(copy_with_zeros(&w, 10 + covers, covers == 1), 0);
        assert_int_equal(world_restart(&w, true), 0);
        assert_int_equal(store_image_blocks(w.store, 1), covers == 1 ? 2 : 6);
        assert_int_equal(lookup(&w, 5).present[0], 0x7e);
        for (uint32_t b = 0; b < 8; b++) {
            assert_int_equal(world_read(&w, 5, b, &value), 0);
            assert_int_equal(value, b == 2 ? 201 : b == 5 ? 204 : 0);
        }
    }
    world_deinit(&w);
}

static uint64_t layer_below(const void *arg, uint64_t image)
{
    (void)arg;
    return image == store_layer(1, 1) ? 1 : 0;
}

static void zeros_hide_what_a_layer_below_has(void **state)
{
    struct world w;
    (void)state;

    world_init(&w, 4);
    assert_int_equal(world_write(&w, 5, 10, 0, 4, 100), 0);
    struct op *op = op_new(&w);
    op_prepare_range(op, STORE_COVER, 5, 11, 1, 2, 0);
    op->w.id.image = store_layer(1, 1);
    assert_int_equal(op_run(op), 0);
    op->done = false;
    op->r = (struct store_read){.id = {store_layer(1, 1), 5},
                                .len = 5 * STORE_BLOCK,
                                .buf = op->data,
                                .below = layer_below,
                                .done = op_on_read};
    store_read_start(w.store, &op->r);
    assert_true(world_wait(&w, &op->done, NS_PER_S));
    assert_int_equal(op->r.result, 0);
    for (uint32_t b = 0; b < 5; b++)
        assert_true(block_is(op->data + (size_t)b * STORE_BLOCK, b == 0 || b == 3 ? 100 + b : 0));
    op_free(op);
    world_deinit(&w);
}

/* They give slots back when there are none left, and data over them needs slots again. */
static void a_full_store_takes_zeros_and_then_data_elsewhere(void **state)
{
    struct world w;
    (void)state;

    world_init(&w, 5);
    w.store->slots_capacity = 8;
    assert_int_equal(world_write(&w, 5, 10, 0, 8, 100), 0);
    assert_int_equal(world_write(&w, 6, 11, 0, 1, 200), -ENOSPC);
    assert_int_equal(world_change(&w, STORE_COVER, 5, 12, 0, 3), 0);
    assert_int_equal(world_change(&w, STORE_COVER, 5, 13, 8, 20), 0);
    assert_int_equal(world_write(&w, 6, 14, 0, 2, 200), 0);
    assert_int_equal(world_write(&w, 5, 15, 0, 2, 300), -ENOSPC);
    assert_int_equal(world_write(&w, 5, 16, 2, 3, 300), 0); /* one over zeros, two in place */
    assert_int_equal(store_image_blocks(w.store, 1), 8);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zeros_are_there_like_data_and_take_no_slot),
        cmocka_unit_test(an_object_has_the_same_digest_with_and_without_slots),
        cmocka_unit_test(a_copy_keeps_slots_for_zeros_only_if_it_is_told),
        cmocka_unit_test(zeros_hide_what_a_layer_below_has),
        cmocka_unit_test(a_full_store_takes_zeros_and_then_data_elsewhere),
    };

    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    return failed + cmocka_run_group_tests(tests, world_page_all, world_end_group);
}
