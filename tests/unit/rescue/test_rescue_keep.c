/* The state's copy on a real store and a simulated disk: written by the OSD, and read back by a scan. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "io/sim/sim.h"
#include "osd/internal.h"
#include "osd/keep.h"
#include "osd/pg.h"
#include "osd/space.h"
#include "rescue/scan.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

enum { BASES = 3, CRASHES = 40 };

static struct rig {
    struct sim *sim;
    struct sim_host *host;
    struct osd osd; /* only what keeping needs */
    struct box bases[BASES];
    uint8_t *head;
    struct osd_keep keep;
    uint64_t memory;
    bool is_done;
} rig;

static bool is_done(void *arg)
{
    (void)arg;
    return rig.is_done;
}

static void await(void)
{
    assert_true(sim_run_until_true(rig.sim, is_done, NULL, sim_now(rig.sim) + 600 * NS_PER_S));
    rig.is_done = false;
}

static void on_opened(struct store_open *o)
{
    (void)o;
    rig.is_done = true;
}

static void on_written(struct store_write *w)
{
    (void)w;
    rig.is_done = true;
}

static void on_kept(struct osd_keep *k)
{
    (void)k;
    rig.is_done = true;
}

static void on_failed(void *arg, int error, const char *what)
{
    (void)arg;
    fail_msg("%s: %d", what, error);
}

static void start(void)
{
    struct loop *loop = sim_loop_create(rig.host);
    struct store_open open = {.config = {.loop = loop,
                                         .path = "disk",
                                         .osd = 1,
                                         .failed = on_failed,
                                         .memory = rig.memory,
                                         .checks_pins = true},
                              .done = on_opened};

    store_open_start(&open);
    await();
    assert_int_equal(open.result, 0);
    rig.osd = (struct osd){.loop = loop, .store = open.store, .opened = true};
    osd_keep_open(&rig.osd);
}

static void crash(void)
{
    sim_host_crash(rig.host, true);
    osd_keep_close(&rig.osd);
    store_close(rig.osd.store);
    loop_destroy(rig.osd.loop);
    rig.is_done = false;
}

static int setup(void **state)
{
    static const size_t lens[BASES] = {STORE_OBJECT_MAX + 9000, 100, 300000};
    const struct store_format format = {
        .uuid = {1}, .osd = 1, .size = STORE_SIZE_MIN, .object_size = 128 << 10};
    uint8_t *noise = mem_zalloc(lens[0]);
    struct rescue_key key;

    (void)state;
    rig = (struct rig){.sim = sim_create(&(struct sim_config){.seed = 1})};
    rig.host = sim_host_create(rig.sim, 1);
    rig.head = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    rescue_key_derive(&(struct backup_key){{1}}, &key);
    for (size_t i = 0; i < lens[0] / 8; i++)
        put_u64(noise + 8 * i, mix64(i));
    for (size_t i = 0; i < BASES; i++)
        assert_int_equal(box_seal(key.public_key, (struct slice){noise, lens[i]}, &rig.bases[i]),
                         0);
    free(noise);
    struct loop *loop = sim_loop_create(rig.host);
    assert_int_equal(store_format(loop, "disk", &format, false), 0);
    assert_int_equal(loop_dir_sync(loop, "."), 0);
    sim_host_crash(rig.host, false);
    loop_destroy(loop);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (size_t i = 0; i < BASES; i++)
        free(rig.bases[i].bytes);
    free(rig.head);
    sim_destroy(rig.sim);
    return 0;
}

/* Two stamps in a row share a base. */
static struct box base_of(uint64_t stamp)
{
    return rig.bases[stamp / 2 % BASES];
}

static void keep_start(uint64_t stamp)
{
    memset(rig.head, (int)stamp, STORE_BLOCK);
    rig.keep = (struct osd_keep){.head = {rig.head, STORE_BLOCK},
                                 .base = box_slice(base_of(stamp)),
                                 .base_serial = stamp / 2 + 1,
                                 .stamp = stamp,
                                 .done = on_kept};
    assert_true(osd_keep_start(&rig.osd, &rig.keep));
}

static int keep(uint64_t stamp)
{
    keep_start(stamp);
    await();
    return rig.keep.result;
}

static void on_found(void *arg, const struct inspect_finding *f)
{
    (void)arg;
    assert_int_not_equal(f->severity, INSPECT_DAMAGE);
}

/* The stamp of the copy on the disk, which must be whole. */
static uint64_t scanned_stamp(void)
{
    const struct inspect_config config = {
        .loop = sim_loop_create(rig.host), .path = "disk", .found = on_found};
    char error[INSPECT_ERROR_MAX];
    struct inspect_report report;
    struct inspect *in;
    struct rescue_scan scan = {0};

    assert_int_equal(inspect_open(&config, &in, error), 0);
    assert_int_equal(inspect_check(in, &report, error), 0);
    rescue_scan_add_disk(&scan, in, &report, "disk");
    inspect_close(in);
    sim_host_crash(rig.host, false);
    loop_destroy(config.loop);

    const uint64_t stamp = scan.disks[0].stamp;
    if (stamp != 0) {
        assert_int_equal(scan.disks[0].head.bytes[0], (uint8_t)stamp);
        assert_int_equal(scan.disks[0].base.len, base_of(stamp).len);
        assert_true(memcmp(scan.disks[0].base.bytes, base_of(stamp).bytes, base_of(stamp).len) ==
                    0);
    }
    rescue_scan_free(&scan);
    return stamp;
}

static uint64_t blocks_kept(void)
{
    return store_image_blocks(rig.osd.store, KEEP_IMAGE);
}

static void a_power_cut_leaves_the_old_copy_or_the_new_one(void **state)
{
    uint32_t olds = 0;

    (void)state;
    for (uint64_t stamp = 1; stamp < 2 * (uint64_t)CRASHES; stamp += 2) {
        start();
        assert_int_equal(keep(stamp), 0);
        assert_int_equal(blocks_kept(), 1 + base_of(stamp).len / STORE_BLOCK);
        keep_start(stamp + 1);
        sim_run_until(rig.sim, sim_now(rig.sim) + stamp * stamp * 2000);
        const bool was_done = rig.is_done;
        crash();
        const uint64_t found = scanned_stamp();
        assert_in_range(found, stamp + was_done, stamp + 1);
        olds += found == stamp;
    }
    assert_in_range(olds, 3, CRASHES - 3);
}

static void a_change_costs_one_write(void **state)
{
    struct store_status before, after;

    (void)state;
    start();
    assert_int_equal(keep(6), 0);
    store_status(rig.osd.store, &before);
    assert_int_equal(keep(7), 0);
    store_status(rig.osd.store, &after);
    assert_int_equal(after.writes_total - before.writes_total, 1);
    crash();
}

static uint64_t writes_of_repeat(void)
{
    struct store_status before, after;

    store_status(rig.osd.store, &before);
    rig.keep.is_repeat = true;
    assert_true(osd_keep_start(&rig.osd, &rig.keep));
    await();
    store_status(rig.osd.store, &after);
    return after.writes_total - before.writes_total;
}

static void a_repeat_writes_only_a_copy_that_is_distrusted(void **state)
{
    (void)state;
    start();
    assert_int_equal(keep(2), 0);
    assert_int_equal(writes_of_repeat(), 0);
    osd_keep_distrust(&rig.osd);
    assert_true(writes_of_repeat() >= 2);
    crash();
    assert_int_equal(scanned_stamp(), 2);
}

static void a_state_without_a_copy_removes_the_old_one(void **state)
{
    (void)state;
    start();
    assert_int_equal(keep(2), 0);
    rig.keep = (struct osd_keep){.base_serial = 9, .stamp = 3, .done = on_kept};
    assert_true(osd_keep_start(&rig.osd, &rig.keep));
    await();
    assert_int_equal(blocks_kept(), 0);
    crash();
}

static void on_pinned(struct store_pin *pin)
{
    (void)pin;
    rig.is_done = true;
}

static void write_object(uint64_t object, uint32_t len)
{
    static _Alignas(STORE_BLOCK) uint8_t data[128 << 10] = {1};
    uint32_t crcs[sizeof(data) / STORE_BLOCK];
    struct store_pin pin = {.id = {1, object}, .done = on_pinned};
    struct store_write w = {.kind = STORE_WRITE,
                            .id = pin.id,
                            .pg = (uint64_t)1 << 32,
                            .version = object + 1,
                            .len = len,
                            .data = data,
                            .crcs = crcs,
                            .done = on_written};

    for (uint32_t b = 0; b < len / STORE_BLOCK; b++)
        crcs[b] = crc32c_block(1, object, b, data + (size_t)b * STORE_BLOCK, STORE_BLOCK);
    store_set_pool(rig.osd.store, 1, 1, 1, 0);
    if (store_pin(rig.osd.store, &pin) == -EINPROGRESS)
        await();
    store_write_start(rig.osd.store, &w);
    store_unpin(rig.osd.store, &pin);
    await();
    assert_int_equal(w.result, 0);
}

static void a_copy_moves_into_the_paged_index(void **state)
{
    struct store_status status = {0};

    (void)state;
    rig.memory = 64 << 10;
    start();
    assert_int_equal(keep(1), 0);
    for (uint64_t object = 0; status.checkpoints_total < 2; object++) {
        write_object(object, STORE_BLOCK);
        store_status(rig.osd.store, &status);
    }
    crash();
    assert_int_equal(scanned_stamp(), 1);
    start();
    assert_int_equal(keep(2), 0);
    assert_int_equal(blocks_kept(), 2);
    crash();
    assert_int_equal(scanned_stamp(), 2);
}

static void a_disk_without_space_keeps_no_outdated_copy(void **state)
{
    (void)state;
    start();
    assert_int_equal(keep(2), 0);
    for (uint64_t object = 0; store_space(rig.osd.store).free_bytes > 5 << 19; object++)
        write_object(object, 128 << 10);
    assert_false(osd_disk_has_space(&rig.osd, OSD_TIER_METADATA));
    assert_int_equal(keep(3), 0);
    assert_int_equal(keep(6), -ENOSPC);
    assert_int_equal(blocks_kept(), 0);
    crash();
    assert_int_equal(scanned_stamp(), 0);
    start();
    assert_int_equal(keep(8), 0);
    crash();
    assert_int_equal(scanned_stamp(), 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_power_cut_leaves_the_old_copy_or_the_new_one),
        TEST(a_change_costs_one_write),
        TEST(a_repeat_writes_only_a_copy_that_is_distrusted),
        TEST(a_state_without_a_copy_removes_the_old_one),
        TEST(a_copy_moves_into_the_paged_index),
        TEST(a_disk_without_space_keeps_no_outdated_copy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
