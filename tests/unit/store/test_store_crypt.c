/* Encrypted stores (src/store/crypt/README.md). With STORE_ENCRYPTED=1, the crash tests use them too. */

#include "test_store_world.h"

#include <nettle/xts.h>

#include "store/crypt/xts.h"

enum { SECTOR = 512, DOMAIN = 77, LOGDEV = 512, VALUE = 0x5ec4e7 };

/* ---- The filter ---- */

static struct loop_file *filter_begin(struct world *w)
{
    const struct key_slots slots = world_slots("a");
    struct loop_file *file;

    world_create(w, &(struct sim_config){.seed = 1});
    assert_int_equal(loop_file_open(w->loop, WORLD_PATH, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &file),
                     0);
    assert_int_equal(loop_file_resize(file, WORLD_SIZE, false), 0);
    assert_int_equal(xts_stack(w->loop, &file, &slots, &world_key, DOMAIN), 0);
    return file;
}

static void a_block_is_xts_of_its_number_and_domain_as_nettle_computes_it(void **state)
{
    static const uint8_t tweak[16] = {3, 1, [8] = DOMAIN};
    uint8_t plain[STORE_BLOCK], expected[STORE_BLOCK], found[STORE_BLOCK];
    struct xts_aes256_key key;
    struct world w;
    struct loop_file *file = filter_begin(&w);
    (void)state;

    xts_aes256_set_encrypt_key(&key, world_key.bytes);
    for (uint64_t value = 0; value < 2; value++) { /* zeros are encrypted too */
        block_fill(plain, value);
        xts_aes256_encrypt_message(&key, tweak, STORE_BLOCK, expected, plain);
        loop_write_now(file, plain, STORE_BLOCK, (uint64_t)0x103 * STORE_BLOCK);
        loop_read_now(loop_file_raw(file), found, STORE_BLOCK, (uint64_t)0x103 * STORE_BLOCK);
        assert_memory_equal(found, expected, STORE_BLOCK);
    }
    loop_file_close(file);
    world_deinit(&w);
}

static void a_hole_is_zeros_and_a_torn_block_has_old_and_new_sectors(void **state)
{
    uint8_t plain[2][STORE_BLOCK], raw[2][STORE_BLOCK], block[STORE_BLOCK];
    struct world w;
    struct loop_file *file = filter_begin(&w);
    (void)state;

    assert_int_equal(loop_read_now(file, block, STORE_BLOCK, 0), STORE_BLOCK);
    assert_true(block_is(block, 0));
    for (size_t i = 0; i < 2; i++) {
        block_fill(plain[i], VALUE + i);
        loop_write_now(file, plain[i], STORE_BLOCK, 0);
        loop_read_now(loop_file_raw(file), raw[i], STORE_BLOCK, 0);
    }
    for (size_t mask = 0; mask < 256; mask++) {
        for (size_t at = 0; at < STORE_BLOCK; at += SECTOR)
            loop_write_now(loop_file_raw(file), raw[mask >> at / SECTOR & 1] + at, SECTOR, at);
        loop_read_now(file, block, STORE_BLOCK, 0);
        for (size_t at = 0; at < STORE_BLOCK; at += SECTOR)
            assert_memory_equal(block + at, plain[mask >> at / SECTOR & 1] + at, SECTOR);
    }
    loop_file_close(file);
    world_deinit(&w);
}

static size_t bytes_done;

static void on_done(struct loop_op *op)
{
    assert_true(op->result > 0);
    bytes_done += (size_t)op->result;
}

static void more_and_larger_transfers_than_the_pools_hold_all_complete(void **state)
{
    enum {
        SMALL = 1000,
        BLOCKS = 3501,
        SIZE = BLOCKS * STORE_BLOCK,
        LARGE_AT = SMALL * STORE_BLOCK,
        CUT = LARGE_AT + 3 * STORE_BLOCK
    };
    static struct loop_op ops[BLOCKS];
    uint8_t *data = mem_alloc_aligned(SIZE, STORE_BLOCK), *back = mem_zalloc(SIZE);
    const struct iovec large[] = {{data + LARGE_AT, CUT - LARGE_AT}, {data + CUT, SIZE - CUT}};
    struct world w;
    struct loop_file *file = filter_begin(&w);
    (void)state;

    for (size_t i = 0; i < BLOCKS; i++) {
        block_fill(data + i * STORE_BLOCK, i);
        loop_op_init(&ops[i], on_done);
    }
    for (size_t i = 0; i < SMALL; i++) {
        loop_write(w.loop, &ops[i], file, data + i * STORE_BLOCK, STORE_BLOCK, i * STORE_BLOCK);
        if (i == SMALL / 2)
            loop_writev(w.loop, &ops[SMALL], file, large, 2, LARGE_AT);
    }
    world_run(&w, NS_PER_S);
    assert_int_equal(bytes_done, SIZE);
    for (size_t i = 0; i < BLOCKS; i++)
        loop_read(w.loop, &ops[i], file, back + i * STORE_BLOCK, STORE_BLOCK, i * STORE_BLOCK);
    world_run(&w, NS_PER_S);
    assert_int_equal(bytes_done, 2 * SIZE);
    assert_true(memcmp(data, back, SIZE) == 0 && block_is(back + CUT, CUT / STORE_BLOCK));
    free(data);
    free(back);
    loop_file_close(file);
    world_deinit(&w);
}

/* ---- The store ---- */

enum log_kind { LOG_NONE, LOG_SELF, LOG_APART, LOG_KINDS };

static void store_begin(struct world *w, uint64_t seed, enum log_kind log)
{
    world_create(w, &(struct sim_config){.seed = seed});
    w->memory = WORLD_TINY_MEMORY;
    w->is_encrypted = true;
    w->self_blocks = log == LOG_SELF ? LOGDEV : 0;
    world_format_store(w);
    if (log == LOG_APART) {
        struct loop_file *file;
        world_attach_logdev(w, LOGDEV);
        assert_int_equal(loop_file_open(w->loop, WORLD_LOGDEV, LOOP_FILE_WRITE, &file), 0);
        assert_int_equal(loop_file_resize(file, (uint64_t)4 * LOGDEV * STORE_BLOCK, false), 0);
        loop_file_close(file);
    }
    assert_int_equal(world_open(w), 0);
    assert_int_equal(world_write(w, 1, 1, 0, 8, VALUE), 0);
}

/* Of the blocks that are no holes. */
static uint32_t count_blocks_with(struct loop_file *file, const void *bytes, size_t len)
{
    _Alignas(STORE_BLOCK) uint8_t block[STORE_BLOCK];
    static const uint8_t hole[STORE_BLOCK];
    uint32_t count = 0;

    for (uint64_t at = 0; loop_read_now(file, block, STORE_BLOCK, at) > 0; at += STORE_BLOCK)
        count +=
            memcmp(block, hole, STORE_BLOCK) != 0 && memmem(block, STORE_BLOCK, bytes, len) != NULL;
    return count;
}

/* Every block of plaintext here has four zeros in a row. */
static void only_superblocks_and_checkpoints_of_the_log_device_are_plaintext(void **state)
{
    static const uint8_t zeros[4];
    (void)state;

    for (enum log_kind log = LOG_NONE; log < LOG_KINDS; log++) {
        struct world w;
        store_begin(&w, 1, log);
        world_checkpoint(&w);
        world_run(&w, 3 * NS_PER_S);
        assert_true(count_blocks_with(w.store->file, zeros, sizeof(zeros)) > 10);
        assert_int_equal(count_blocks_with(loop_file_raw(w.store->file), zeros, sizeof(zeros)),
                         SUPER_COPIES + (log == LOG_SELF ? LOGDEV_CHECKPOINTS : 0));
        if (log == LOG_APART) {
            assert_true(world_status(&w).logdev_page_bytes > 0);
            assert_int_equal(
                count_blocks_with(loop_file_raw(w.store->logdev->file), zeros, sizeof(zeros)),
                LOGDEV_CHECKPOINTS);
        }
        world_deinit(&w);
    }
}

static void without_its_key_a_store_is_neither_started_nor_formatted(void **state)
{
    const struct disk_key *const wrong[] = {NULL, &(struct disk_key){{9}}};
    struct store_format f = world_format();
    struct world w;
    (void)state;

    store_begin(&w, 1, LOG_APART);
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        w.key = wrong[i];
        assert_int_equal(world_restart(&w, true), -ENOKEY);
    }
    assert_int_equal(store_format(w.loop, WORLD_PATH, &f, false), -EEXIST);
    assert_int_equal(world_probe(&w, &f), 0);
    assert_int_equal(f.boots, 2); /* the log device and one start */
    world_deinit(&w);
}

static void grow_twice(struct world *w)
{
    for (uint64_t size = WORLD_SIZE + (1 << 20); size <= WORLD_SIZE + (2 << 20); size += 1 << 20) {
        assert_int_equal(loop_file_resize(w->store->file, size, false), 0);
        while (store_grow(w->store, size) == -EINPROGRESS)
            world_run(w, NS_PER_MS);
    }
}

/* Returns whether the rewrap had ended. Once the new slots count, no copy of the old ones may be left. */
static bool rewrap_and_lose_power(uint64_t step, bool has_grown)
{
    const struct key_slots old = world_slots("a"), next = world_slots("b");
    struct world w;
    uint64_t value;

    store_begin(&w, step, (enum log_kind)(step % LOG_KINDS));
    if (has_grown)
        grow_twice(&w);
    assert_int_equal(store_rewrap(w.store, &next), -EINPROGRESS);
    world_run(&w, step * 50000);
    const bool has_ended = store_rewrap(w.store, &next) == 0;
    assert_int_equal(world_restart(&w, true), 0);
    const bool is_old = memcmp(&w.store->super.slots, &old, sizeof(old)) == 0;
    assert_false(is_old && has_ended);
    if (!is_old) {
        assert_memory_equal(&w.store->super.slots, &next, sizeof(next));
        assert_int_equal(
            count_blocks_with(loop_file_raw(w.store->file), old.wrapped, sizeof(old.wrapped)), 0);
    }
    assert_int_equal(world_read(&w, 1, 0, &value), 0);
    assert_int_equal(value, VALUE);
    world_deinit(&w);
    return has_ended;
}

static void a_rewrap_leaves_the_old_or_the_new_slots_whenever_the_power_goes(void **state)
{
    (void)state;
    for (int has_grown = 0; has_grown < 2; has_grown++) {
        uint64_t step = 0;
        for (uint32_t ended = 0; ended < LOG_KINDS; step++)
            ended += rewrap_and_lose_power(step, has_grown);
        assert_true(step > 10);
    }
}

static void the_slots_of_another_key_are_refused(void **state)
{
    struct key_slots other;
    struct world w;
    (void)state;

    store_begin(&w, 1, LOG_NONE);
    key_slots_wrap(&other, &(struct disk_key){{9}}, &(struct kek){.name = "a"}, world_key.bytes);
    assert_int_equal(store_rewrap(w.store, &other), -ENOKEY);
    assert_int_equal(store_rewrap(w.store, &(struct key_slots){.kek_name = ""}), -ENOKEY);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_block_is_xts_of_its_number_and_domain_as_nettle_computes_it),
        cmocka_unit_test(a_hole_is_zeros_and_a_torn_block_has_old_and_new_sectors),
        cmocka_unit_test(more_and_larger_transfers_than_the_pools_hold_all_complete),
        cmocka_unit_test(only_superblocks_and_checkpoints_of_the_log_device_are_plaintext),
        cmocka_unit_test(without_its_key_a_store_is_neither_started_nor_formatted),
        cmocka_unit_test(a_rewrap_leaves_the_old_or_the_new_slots_whenever_the_power_goes),
        cmocka_unit_test(the_slots_of_another_key_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
