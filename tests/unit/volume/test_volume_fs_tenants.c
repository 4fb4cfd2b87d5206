/* What a file system counts and limits: holes, bytes, files and locks. */

#include "tests/unit/volume/volume_fs_world.h"

#include "base/prng.h"

#define ASK(w, ...) ask(w, &(struct fs_request){__VA_ARGS__})
#define MIB         (UINT64_C(1) << 20)
#define BLOCK       UINT64_C(4096)

enum { THE_FILE = FS_ROOT + 1 };

static struct world *world_with_file(struct fs_policy policy)
{
    struct world *w = world_open();

    fs_set_policy(w->fs, &policy);
    fs_set_room(w->fs,
                &(struct room_of_pool){.total = 900 * MIB, .left = 800 * MIB, .small_left = 99},
                false);
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"f", 1}), 0);
    return w;
}

static int resize(struct world *w, uint64_t size)
{
    return ASK(w, .op = FS_SETATTR, .file = THE_FILE, .set_mask = FS_SET_SIZE, .set.size = size);
}

static int on_bytes(struct world *w, enum fs_op op, uint64_t offset, uint64_t len)
{
    return ASK(w, .op = op, .file = THE_FILE, .offset = offset, .len = len);
}

static void a_file_uses_the_blocks_that_were_written(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});
    uint64_t blocks = 0; /* a bit for each */
    struct prng p;

    (void)state;
    prng_init(&p, 1);
    for (int i = 0; i < 3000; i++) {
        const uint64_t at = prng_below(&p, 100) * 2048, len = (1 + prng_below(&p, 8)) * 2048;
        if (prng_chance(&p, 1, 5)) {
            assert_int_equal(resize(w, at), 0);
            blocks &= (UINT64_C(1) << (at + BLOCK - 1) / BLOCK) - 1;
        } else {
            assert_int_equal(on_bytes(w, FS_WRITTEN, at, len), 0);
            for (uint64_t b = at / BLOCK; b * BLOCK < at + len; b++)
                blocks |= UINT64_C(1) << b;
        }
        assert_int_equal(w->r.attr.used, (uint64_t)__builtin_popcountll(blocks) * BLOCK);
        const struct fs_trim trim = {w->r.trim_file, w->r.trim_from, w->r.trim_end};
        assert_int_equal(fs_trim_done(w->fs, &trim), 0);
    }
    assert_whole(w);
    assert_int_equal(ASK(w, .op = FS_REMOVE, .file = FS_ROOT, .name = {"f", 1}), 0);
    world_close(w);
}

static void a_snapshot_in_the_middle_of_a_resize_counts_no_hole_past_the_end(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});

    (void)state;
    assert_int_equal(on_bytes(w, FS_WRITTEN, 0, 2 * BLOCK), 0);
    assert_int_equal(on_bytes(w, FS_NOT_WRITTEN, 2 * BLOCK, BLOCK), 0);
    assert_int_equal(resize(w, MIB), 0);
    assert_int_equal(fs_trims_abandon(w->fs), 0);
    assert_int_equal(ASK(w, .op = FS_GETATTR, .file = THE_FILE), 0);
    assert_int_equal(w->r.attr.size, 2 * BLOCK);
    assert_int_equal(w->r.attr.used, 2 * BLOCK);
    /* No snapshot is checked, so its rows of holes may stay. But world_close() checks. */
    assert_int_equal(sqlite3_exec(w->db, "DELETE FROM hole", NULL, NULL, NULL), SQLITE_OK);
    world_close(w);
}

static void a_full_volume_takes_only_what_adds_nothing(void **state)
{
    struct world *w = world_with_file((struct fs_policy){.bytes_max = 2 * MIB + BLOCK});

    (void)state;
    assert_int_equal(resize(w, 1024 * MIB), 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, 0, MIB), 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, 2048 * MIB, MIB), 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, 0, MIB), 0); /* asked again */
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, MIB, 1), -EDQUOT);
    assert_int_equal(on_bytes(w, FS_WRITTEN, 0, MIB), 0);
    assert_int_equal(on_bytes(w, FS_WRITTEN, 2048 * MIB, MIB), 0);
    assert_int_equal(ASK(w, .op = FS_STATFS, .file = FS_ROOT), 0);
    assert_int_equal(w->r.bytes_total, 2 * MIB + BLOCK);
    assert_int_equal(w->r.bytes_free, 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, 0, MIB), 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, 1, MIB), -EDQUOT);
    assert_int_equal(resize(w, 2049 * MIB + 1), -EDQUOT); /* too small for a hole */
    assert_int_equal(ASK(w, .op = FS_MKDIR, .file = FS_ROOT, .name = {"d", 1}), -EDQUOT);
    assert_int_equal(resize(w, MIB), 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, MIB, MIB), 0);
    world_close(w);
}

/* On a full pool the spill fails, and the WRITE with it. */
static void a_refused_write_keeps_no_reservation(void **state)
{
    struct world *w = world_with_file((struct fs_policy){.bytes_max = 2 * MIB});

    (void)state;
    assert_int_equal(ASK(w, .op = FS_WRITTEN, .file = THE_FILE, .len = 1, .text = {"x", 1}), 0);
    assert_int_equal(on_bytes(w, FS_WRITE_CHECK, 0, MIB), FS_MUST_SPILL);
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"g", 1}), 0);
    assert_int_equal(ASK(w, .op = FS_WRITE_CHECK, .file = THE_FILE + 1, .len = MIB), 0);
    world_close(w);
}

static void a_failed_write_counts_where_it_may_have_filled_a_hole(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});

    (void)state;
    assert_int_equal(resize(w, MIB), 0);
    assert_int_equal(on_bytes(w, FS_NOT_WRITTEN, BLOCK, 3 * BLOCK), 0);
    assert_int_equal(ASK(w, .op = FS_GETATTR, .file = THE_FILE), 0);
    assert_int_equal(w->r.attr.used, 3 * BLOCK);
    world_close(w);
}

static void files_are_limited(void **state)
{
    struct world *w = world_with_file((struct fs_policy){.files_max = 2});

    (void)state;
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"g", 1}), -EDQUOT);
    assert_int_equal(ASK(w, .op = FS_REMOVE, .file = FS_ROOT, .name = {"f", 1}), 0);
    assert_int_equal(ASK(w, .op = FS_STATFS, .file = FS_ROOT), 0);
    assert_true(w->r.files_total == 2 && w->r.files_free == 1);
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"g", 1}), 0);
    world_close(w);
}

#define ON_LOCK(w, operation, ...) \
    ASK(w, .op = (operation), .file = THE_FILE, .lock = {__VA_ARGS__})

static void one_client_cannot_fill_the_lock_table(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});

    (void)state;
    for (uint64_t i = 0; i < FS_CLIENT_LOCKS_MAX; i++)
        assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .first = 4 * i, .last = 4 * i + 2), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .pid = 1), -ENOLCK);
    assert_int_equal(ON_LOCK(w, FS_UNLOCK, .client = 1, .first = 1, .last = 1), -ENOLCK);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 2), 0);
    assert_int_equal(ON_LOCK(w, FS_UNLOCK, .client = 1, .last = 2), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .pid = 1), 0);
    world_close(w);
}

static void a_full_lock_table_drops_expired_clients(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});

    (void)state;
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = UINT64_MAX, .has_lease = true), 0);
    sql(w, "UPDATE lock_total SET ranges = 65536");
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 2), -ENOLCK);
    w->now += (FS_LEASE_S + 1) * INT64_C(1000000000);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 2), 0);
    world_free(w);
}

static void a_withdrawn_offer_leaves_what_its_owner_had(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});

    (void)state;
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .is_exclusive = true, .is_offer = true), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK_TEST, .client = 2), FS_LOCKED);
    assert_int_equal(ON_LOCK(w, FS_LOCK_CANCEL, .client = 1, .is_exclusive = true), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK_TEST, .client = 2), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK_TEST, .client = 2, .is_exclusive = true), FS_LOCKED);

    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .is_exclusive = true, .is_offer = true), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .is_exclusive = true), 0); /* asked again */
    assert_int_equal(ON_LOCK(w, FS_LOCK_CANCEL, .client = 1, .is_exclusive = true), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK_TEST, .client = 2), FS_LOCKED);
    world_close(w);
}

static void locks_survive_neither_a_reboot_nor_cloning(void **state)
{
    struct world *w = world_with_file((struct fs_policy){.lineage = 1});

    (void)state;
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .boot = 3, .is_exclusive = true), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 1, .boot = 5, .pid = 1), 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK_REVOKE, .client = 1, .boot = 5), 0); /* told late */
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 2, .is_exclusive = true), FS_LOCKED);
    fs_set_policy(w->fs, &(struct fs_policy){.lineage = 2});
    assert_int_equal(ASK(w, .op = FS_LOCK_LIST, .count = 4096), 0);
    assert_int_equal(w->r.entries.len, 0);
    assert_int_equal(ON_LOCK(w, FS_LOCK, .client = 2, .is_exclusive = true), 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_uses_the_blocks_that_were_written),
        cmocka_unit_test(a_full_volume_takes_only_what_adds_nothing),
        cmocka_unit_test(a_snapshot_in_the_middle_of_a_resize_counts_no_hole_past_the_end),
        cmocka_unit_test(a_refused_write_keeps_no_reservation),
        cmocka_unit_test(a_failed_write_counts_where_it_may_have_filled_a_hole),
        cmocka_unit_test(files_are_limited),
        cmocka_unit_test(one_client_cannot_fill_the_lock_table),
        cmocka_unit_test(a_full_lock_table_drops_expired_clients),
        cmocka_unit_test(a_withdrawn_offer_leaves_what_its_owner_had),
        cmocka_unit_test(locks_survive_neither_a_reboot_nor_cloning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
