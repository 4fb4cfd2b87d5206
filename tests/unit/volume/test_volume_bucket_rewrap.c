/* Rewrapping the keys of encrypted objects with a new master key. */

#include "volume/bucket/internal.h"
#include "volume/bucket/object_key.h"
#include "volume/bucket/rewrap.h"
#include "volume_bucket_world.h"

#define ANN(w, name, ...)                                      \
    ask(w, &(struct bucket_request){.action = ACTION_PUT,      \
                                    .user = text_slice("ann"), \
                                    .bucket = text_slice("b"), \
                                    .key = text_slice(name),   \
                                    __VA_ARGS__})

enum { STORED = 1 + OBJECT_KEY_WRAPPED, OBJECTS = BUCKET_REWRAP_ROWS + 10, MASTERS = 3 };

static const struct master_key masters[MASTERS] = {{true, {1}}, {true, {2}}, {true, {3}}};
static const uint8_t object_key[OBJECT_KEY_SIZE] = {42};
static struct bucket_keys keys;

/* Valid until the next call. */
static struct bucket_attrs encrypted(uint8_t mode, int master)
{
    static uint8_t cipher[STORED];

    cipher[0] = mode;
    object_key_wrap(masters[master].bytes, object_key, cipher + 1);
    return (struct bucket_attrs){.storage_class = 1, .cipher = {cipher, STORED}};
}

static uint64_t put(struct world *w, const char *key, struct bucket_attrs attrs)
{
    assert_int_equal(
        ANN(w, key, .op = BUCKET_PUT, .object.size = 1, .bytes = text_slice("x"), .attrs = attrs),
        0);
    return w->r.object.id;
}

static uint64_t begin_upload(struct world *w, int master)
{
    assert_int_equal(
        ANN(w, "upload", .op = BUCKET_UPLOAD, .attrs = encrypted(BUCKET_CIPHER_SSE_S3, master)), 0);
    return w->r.upload;
}

static struct world *open_versioned(void)
{
    struct world *w = world_open();
    uint8_t bytes[64];
    struct pairs list = {bytes, 0, sizeof(bytes)};

    bucket_settings_add(&list, BUCKET_VERSIONING, text_slice("Enabled"));
    assert_int_equal(ANN(w, "", .op = BUCKET_MAKE, .settings = pairs_slice(&list)), 0);
    return w;
}

static void switch_to(struct world *w, int master)
{
    keys.current = masters[master];
    buckets_set_keys(w->b, &keys);
}

/* Of SSE-S3, in all tables. */
static int rows_that_open(struct world *w, int master)
{
    static const char all[] = "SELECT attrs FROM object UNION ALL SELECT attrs FROM version"
                              " UNION ALL SELECT attrs FROM upload";
    uint8_t key[OBJECT_KEY_SIZE];
    struct bucket_attrs attrs;
    sqlite3_stmt *st;
    int count = 0;

    assert_int_equal(sqlite3_prepare_v2(w->db, all, -1, &st, NULL), SQLITE_OK);
    while (sqlite3_step(st) == SQLITE_ROW) {
        assert_true(bucket_attrs_get(query_column_bytes(st, 0), &attrs));
        const uint8_t *cipher = attrs.cipher.base;
        if (attrs.cipher.len != STORED || cipher[0] != BUCKET_CIPHER_SSE_S3 ||
            !object_key_unwrap(masters[master].bytes, cipher + 1, key))
            continue;
        assert_memory_equal(key, object_key, sizeof(key));
        assert_int_equal(attrs.storage_class, 1);
        count++;
    }
    sqlite3_finalize(st);
    return count;
}

static void finish(struct world *w, struct bucket_cursor at)
{
    while (!bucket_cursor_is_at_end(&at))
        assert_int_equal(buckets_rewrap(w->b, &at), 0);
}

/* The next owner begins again, with the same key or after another rotation. Returns whether the pass had ended. */
static bool crash_in_step(int step, int next_master)
{
    enum { ROWS = 2 * OBJECTS + 2 };
    struct world *w = open_versioned();
    struct bucket_cursor at = {0};
    char name[16];

    for (int i = 0; i < 2 * OBJECTS; i++) {
        snprintf(name, sizeof(name), "k%d", i % OBJECTS);
        put(w, name, encrypted(BUCKET_CIPHER_SSE_S3, 0));
    }
    begin_upload(w, 0);
    begin_upload(w, 0);
    switch_to(w, 1);
    for (int i = 0; i <= step && !bucket_cursor_is_at_end(&at); i++) {
        sql(w, "COMMIT; BEGIN");
        assert_int_equal(buckets_rewrap(w->b, &at), 0);
    }
    sql(w, "ROLLBACK; BEGIN");
    assert_int_equal(rows_that_open(w, 0) + rows_that_open(w, 1), ROWS);
    assert_int_not_equal(rows_that_open(w, 0), 0);
    switch_to(w, next_master);
    finish(w, (struct bucket_cursor){0});
    assert_int_equal(rows_that_open(w, next_master), ROWS);
    world_close(w);
    return bucket_cursor_is_at_end(&at);
}

static void every_row_is_rewrapped_after_a_crash_in_any_step(void **state)
{
    (void)state;
    for (int next_master = 1; next_master < MASTERS; next_master++) {
        int step = 0;
        while (!crash_in_step(step, next_master))
            step++;
        assert_true(step > BUCKET_REWRAP_TABLES);
    }
}

static void no_old_key_gets_behind_the_cursor(void **state)
{
    struct world *w = open_versioned();
    struct bucket_cursor at = {0};

    (void)state;
    put(w, "k", encrypted(BUCKET_CIPHER_SSE_S3, 0));
    const uint64_t latest = put(w, "k", encrypted(BUCKET_CIPHER_SSE_S3, 0));
    switch_to(w, 1);
    assert_int_equal(buckets_rewrap(w->b, &at), 0);
    assert_int_equal(at.table, 1);
    assert_int_equal(ANN(w, "k", .op = BUCKET_REMOVE, .version = latest), 0);
    finish(w, at);
    put(w, "late", encrypted(BUCKET_CIPHER_SSE_S3, 0));
    begin_upload(w, 0);
    assert_int_equal(rows_that_open(w, 0), 0);
    assert_int_equal(rows_that_open(w, 1), 3);
    world_close(w);
}

static int put_part(struct world *w, uint64_t upload, struct bucket_attrs attrs)
{
    return ANN(w, "upload", .op = BUCKET_PART_PUT, .upload = upload, .part = 1, .object.size = 1,
               .bytes = text_slice("x"), .attrs.cipher = attrs.cipher);
}

static void a_part_in_flight_still_fits_its_rewrapped_upload(void **state)
{
    struct world *w = open_versioned();
    const uint64_t upload = begin_upload(w, 0);
    uint8_t foreign[STORED] = {BUCKET_CIPHER_SSE_S3};

    (void)state;
    switch_to(w, 1);
    finish(w, (struct bucket_cursor){0});
    assert_int_equal(put_part(w, upload, encrypted(BUCKET_CIPHER_SSE_S3, 0)), 0);
    object_key_wrap(masters[0].bytes, (uint8_t[OBJECT_KEY_SIZE]){43}, foreign + 1);
    assert_int_equal(put_part(w, upload, (struct bucket_attrs){.cipher = {foreign, STORED}}),
                     -EKEYREJECTED);
    world_close(w);
}

static void other_objects_are_left_alone(void **state)
{
    struct world *w = open_versioned();
    const uint8_t unknown[STORED] = {BUCKET_CIPHER_SSE_S3, 7};

    (void)state;
    put(w, "plain", (struct bucket_attrs){0});
    put(w, "customer", encrypted(BUCKET_CIPHER_SSE_C, 0));
    put(w, "unknown", (struct bucket_attrs){.cipher = {unknown, STORED}});
    put(w, "current", encrypted(BUCKET_CIPHER_SSE_S3, 1));
    const sqlite3_int64 changes = sqlite3_total_changes64(w->db);
    switch_to(w, 1);
    finish(w, (struct bucket_cursor){0});
    assert_int_equal(sqlite3_total_changes64(w->db), changes);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_row_is_rewrapped_after_a_crash_in_any_step),
        cmocka_unit_test(no_old_key_gets_behind_the_cursor),
        cmocka_unit_test(a_part_in_flight_still_fits_its_rewrapped_upload),
        cmocka_unit_test(other_objects_are_left_alone),
    };

    for (uint64_t i = 0; i < MASTERS; i++)
        master_keyring_add(&keys.all, i + 1, &masters[i]);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    master_keyring_free(&keys.all);
    return failed;
}
