/* A removed file stays while it is open, also under a new owner, and is freed afterwards. */

#include "tests/unit/volume/volume_fs_world.h"

#define ASK(w, ...) ask(w, &(struct fs_request){__VA_ARGS__})
#define SECOND      INT64_C(1000000000)

enum { THE_FILE = FS_ROOT + 1, ANN = 11, BOB = 12, SIZE = 8192 };

static const struct fs_policy policy = {.lineage = 7};

static struct world *world_with_file(void)
{
    struct world *w = world_open();

    fs_set_policy(w->fs, &policy);
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"f", 1},
                         .set_mask = FS_SET_MODE, .set.mode = 0644),
                     0);
    assert_int_equal(ASK(w, .op = FS_WRITTEN, .file = THE_FILE, .len = SIZE), 0);
    return w;
}

/* It has the rows, and nothing that was in memory. */
static void change_owner(struct world *w, struct fs_policy its_policy)
{
    fs_close(w->fs);
    assert_int_equal(fs_open(w->db, &w->fs), 0);
    fs_set_policy(w->fs, &its_policy);
}

/* `client`, unless it is 0, renews its lease meanwhile. */
static void wait_s(struct world *w, int seconds, uint64_t client)
{
    for (int i = 0; i < seconds; i++) {
        w->now += SECOND;
        assert_int_equal(ASK(w, .op = FS_LOCK_RENEW, .lock.client = client), 0);
        assert_int_equal(fs_tick(w->fs, w->now), 0);
        for (bool has_more = true; has_more;) {
            has_more = false;
            assert_int_equal(fs_opens_tend(w->fs, w->now, &has_more), 0);
        }
    }
}

static int open_file(struct world *w, uint64_t client, uint64_t owner, uint64_t stateid)
{
    return ASK(w, .op = FS_OPEN, .file = THE_FILE, .count = FS_FOR_READING, .cookie = owner,
               .lock = {.client = client, .open = stateid << 32});
}

static int close_file(struct world *w, uint64_t client, uint64_t stateid)
{
    return ASK(w, .op = FS_CLOSE, .file = THE_FILE,
               .lock = {.client = client, .open = stateid << 32 | 1});
}

static void remove_file(struct world *w)
{
    assert_int_equal(ASK(w, .op = FS_REMOVE, .file = FS_ROOT, .name = {"f", 1}), 0);
}

/* It can be read and is charged, or else it is garbage. */
static bool is_kept(struct world *w)
{
    const bool exists = ASK(w, .op = FS_READ_CHECK, .file = THE_FILE) == 0;
    struct fs_usage usage;
    uint64_t garbage, size;

    assert_int_equal(fs_usage_get(w->fs, &usage), 0);
    assert_int_equal(usage.bytes, 4096 + (exists ? SIZE : 0));
    assert_int_equal(first_garbage(w, much_later, &garbage, &size), 0);
    assert_int_equal(garbage, exists ? 0 : THE_FILE);
    assert_whole(w);
    return exists;
}

static void a_removed_file_stays_until_its_last_close(void **state)
{
    struct world *w = world_with_file();

    (void)state;
    assert_int_equal(open_file(w, ANN, 1, 1), 0);
    assert_int_equal(open_file(w, ANN, 2, 2), 0);
    assert_int_equal(open_file(w, BOB, 1, 1), 0);
    remove_file(w);
    assert_int_equal(ASK(w, .op = FS_WRITTEN, .file = THE_FILE, .len = SIZE), 0);
    assert_int_equal(w->r.attr.links, 0);
    assert_int_equal(close_file(w, ANN, 1), 0);
    assert_int_equal(close_file(w, BOB, 1), 0);
    assert_int_equal(close_file(w, BOB, 2), 0);
    assert_true(is_kept(w));
    assert_int_equal(ASK(w, .op = FS_LOCK_CLOSE, .file = THE_FILE,
                         .lock = {.client = ANN, .open = UINT64_C(2) << 32 | 1}),
                     0);
    assert_false(is_kept(w));
    assert_int_equal(close_file(w, ANN, 2), -ESTALE);
    world_close(w);
}

static void a_replaced_file_stays_but_gets_no_new_name_or_open(void **state)
{
    struct world *w = world_with_file();

    (void)state;
    assert_int_equal(open_file(w, ANN, 1, 1), 0);
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"g", 1}), 0);
    assert_int_equal(ASK(w, .op = FS_RENAME, .file = FS_ROOT, .name = {"g", 1},
                         .to_folder = FS_ROOT, .to_name = {"f", 1}),
                     0);
    assert_true(is_kept(w));
    assert_int_equal(open_file(w, BOB, 1, 1), -ESTALE);
    assert_int_equal(
        ASK(w, .op = FS_LINK_TO, .file = THE_FILE, .to_folder = FS_ROOT, .to_name = {"g", 1}),
        -ENOENT);
    assert_int_equal(close_file(w, ANN, 1), 0);
    assert_false(is_kept(w));
    world_close(w);
}

static void short_refused_and_late_opens_keep_nothing(void **state)
{
    struct world *w = world_with_file();
    const struct fs_request close = {.file = THE_FILE, .lock.client = ANN};
    const int64_t changes = sqlite3_total_changes64(w->db);

    (void)state;
    assert_int_equal(open_file(w, ANN, 1, 1), 0);
    assert_true(fs_close_is_lookup(w->fs, &close));
    assert_int_equal(close_file(w, ANN, 1), 0);
    assert_int_equal(ASK(w, .op = FS_OPEN, .file = THE_FILE, .count = FS_FOR_WRITING,
                         .cred.uid = 1000, .lock.client = BOB),
                     0);
    wait_s(w, 2, 0);
    assert_int_equal(sqlite3_total_changes64(w->db), changes);
    assert_int_equal(open_file(w, ANN, 1, 2), 0);
    wait_s(w, 1, 0);
    assert_false(fs_close_is_lookup(w->fs, &close));
    assert_int_equal(close_file(w, ANN, 2), 0);
    assert_int_equal(open_file(w, ANN, 1, 2), 0); /* a late copy */
    remove_file(w);
    assert_false(is_kept(w));
    world_close(w);
}

static void a_new_owner_knows_lasting_opens_and_those_of_removed_files(void **state)
{
    (void)state;
    for (int is_removed_first = 0; is_removed_first < 2; is_removed_first++) {
        struct world *w = world_with_file();
        assert_int_equal(open_file(w, ANN, 1, 1), 0);
        if (is_removed_first)
            remove_file(w);
        else
            wait_s(w, 1, 0);
        change_owner(w, policy);
        if (!is_removed_first)
            remove_file(w);
        wait_s(w, 3 * FS_LEASE_S, ANN);
        assert_true(is_kept(w));
        assert_int_equal(close_file(w, ANN, 1), 0);
        assert_false(is_kept(w));
        world_close(w);
    }
}

/* After a gateway's failover, Linux gets a new stateid for a file that it has open, and never closes the old one. */
static void a_new_stateid_replaces_that_of_the_same_owner(void **state)
{
    (void)state;
    for (int seconds = 0; seconds < 2; seconds++) {
        struct world *w = world_with_file();
        assert_int_equal(open_file(w, ANN, 1, 1), 0);
        wait_s(w, 1, 0);
        assert_int_equal(open_file(w, ANN, 1, 2), 0);
        wait_s(w, seconds, 0);
        assert_int_equal(close_file(w, ANN, 2), 0);
        remove_file(w);
        assert_false(is_kept(w));
        world_close(w);
    }
}

static void the_opens_of_a_silent_client_end_with_its_lease(void **state)
{
    struct world *w = world_with_file();

    (void)state;
    for (uint64_t client = 1; client <= 600; client++)
        assert_int_equal(open_file(w, client << 54, 1, 1), 0);
    remove_file(w);
    wait_s(w, FS_LEASE_S - 1, 0);
    assert_true(is_kept(w));
    wait_s(w, FS_LEASE_S, UINT64_C(599) << 54);
    assert_true(is_kept(w));
    wait_s(w, FS_LEASE_S + 2, 0);
    assert_false(is_kept(w));
    world_close(w);
}

static void a_clone_frees_what_only_its_source_has_open(void **state)
{
    struct world *w = world_with_file();

    (void)state;
    assert_int_equal(open_file(w, ANN, 1, 1), 0);
    remove_file(w);
    change_owner(w, (struct fs_policy){.lineage = 8});
    assert_true(is_kept(w));
    wait_s(w, 1, ANN);
    assert_false(is_kept(w));
    world_close(w);
}

static void a_removal_that_is_rolled_back_and_repeated_keeps_the_file(void **state)
{
    struct world *w = world_with_file();

    (void)state;
    assert_int_equal(open_file(w, ANN, 1, 1), 0);
    sql(w, "SAVEPOINT batch");
    remove_file(w);
    sql(w, "ROLLBACK TO batch");
    remove_file(w);
    assert_true(is_kept(w));
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_removed_file_stays_until_its_last_close),
        cmocka_unit_test(a_replaced_file_stays_but_gets_no_new_name_or_open),
        cmocka_unit_test(short_refused_and_late_opens_keep_nothing),
        cmocka_unit_test(a_new_owner_knows_lasting_opens_and_those_of_removed_files),
        cmocka_unit_test(a_new_stateid_replaces_that_of_the_same_owner),
        cmocka_unit_test(the_opens_of_a_silent_client_end_with_its_lease),
        cmocka_unit_test(a_clone_frees_what_only_its_source_has_open),
        cmocka_unit_test(a_removal_that_is_rolled_back_and_repeated_keeps_the_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
