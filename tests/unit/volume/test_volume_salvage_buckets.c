/* Salvaging buckets: each page is damaged in turn, and the result compared with a model. Nothing may
 * be served or allowed afterwards that was not before. */

#include "tests/unit/volume/volume_salvage_world.h"

enum { PLAIN_KEYS = 24, KEYS = PLAIN_KEYS + 10, KEY_BYTES = 850, DATA_BYTES = 10000 };

#define NOW_MS (NOW / 1000000)

/* Objects are public, and only this keeps Bob and strangers from them. */
static const char policy[] = "{\"Statement\": {\"Effect\": \"Deny\", \"NotPrincipal\": {\"AWS\": "
                             "\"alice\"}, \"Action\": \"s3:*\", \"Resource\": \"*\"}}";

static struct model {
    const char *bucket;
    char key[KEY_BYTES + 1];
    uint64_t id, size; /* of the latest version; id 0: it is deleted */
    uint64_t locked_id;
} model[KEYS];

static bool is_dead[FILES_MAX]; /* contents that may be freed */

static struct bucket_reply ask(struct world *w, struct bucket_request request, const char *user,
                               const char *bucket, const char *key)
{
    struct bucket_reply reply;

    request.user = text_slice(user);
    request.bucket = text_slice(bucket);
    request.key = text_slice(key);
    request.now_ns = request.stamp_ns = NOW;
    request.ticket_now = UINT64_C(2) << 39;
    request.guarded_ms = INT64_MAX;
    request.reads_public = true;
    buckets_set_time(w->tables.buckets, NOW_MS, 86400);
    assert_int_equal(buckets_execute(w->tables.buckets, &request, &reply, w->memory), 0);
    return reply;
}

#define REQUEST(name, what, ...) \
    ((struct bucket_request){.op = BUCKET_##name, .action = ACTION_##what, __VA_ARGS__})

static struct bucket_reply must(struct world *w, struct bucket_request request, const char *bucket,
                                const char *key)
{
    const struct bucket_reply reply = ask(w, request, "alice", bucket, key);

    assert_int_equal(reply.status, 0);
    return reply;
}

static void configure(struct world *w, const char *bucket, enum bucket_setting kind,
                      struct slice value)
{
    uint8_t bytes[512];
    struct pairs list = {bytes, 0, sizeof(bytes)};

    bucket_settings_add(&list, kind, value);
    must(w, REQUEST(CONFIGURE, PUT_POLICY, .settings = pairs_slice(&list)), bucket, NULL);
}

/* Inline, or of one or two contents. */
static uint64_t store(struct world *w, struct bucket_request request, struct model *m, size_t form)
{
    static const char bytes[1500];
    struct bucket_content contents[2];

    request.contents = contents;
    request.contents_count = (uint32_t)(form % 3);
    request.bytes = (struct slice){bytes, form % 3 == 0 ? 700 : 0};
    request.object.size = request.bytes.len + (uint64_t)DATA_BYTES * request.contents_count;
    request.object.headers = (struct slice){bytes, form % 16 == 5 ? sizeof(bytes) : 0};
    for (uint32_t i = 0; i < request.contents_count; i++) {
        contents[i].number =
            must(w, REQUEST(BEGIN, PUT, .object.size = DATA_BYTES), m->bucket, m->key).number;
        w->data[contents[i].number] = contents[i].len = DATA_BYTES;
    }
    m->size = request.object.size;
    return must(w, request, m->bucket, m->key).object.id;
}

static void put(struct world *w, struct model *m, size_t form, bool is_locked)
{
    const struct bucket_attrs lock = {.retention = BUCKET_COMPLIANCE, .until_ms = NOW_MS + 9999};

    m->id = store(w,
                  REQUEST(PUT, PUT, .access = BUCKET_PUBLIC_READ,
                          .attrs = is_locked ? lock : (struct bucket_attrs){0}),
                  m, form);
    m->locked_id = is_locked ? m->id : m->locked_id;
}

static void key_delete(struct world *w, struct model *m)
{
    must(w, REQUEST(REMOVE, DELETE), m->bucket, m->key);
    m->id = 0;
}

static void note_dead_contents(struct world *w)
{
    for (int i = 0; i < FILES_MAX; i++)
        is_dead[i] =
            w->data[i] > 0 &&
            !sql_number(w, "SELECT 1 FROM segment JOIN body ON body = number WHERE content = %d",
                        i);
}

static struct world *world_filled(void)
{
    struct world *w = world_create(MAP_VOLUME_BUCKETS);
    struct model upload = {.bucket = "plain", .key = "upload"};
    bool has_more;

    world_upgrade(w);
    memset(model, 0, sizeof(model));
    sql(w, "BEGIN");
    must(w, REQUEST(MAKE, CREATE_BUCKET), "plain", NULL);
    must(w, REQUEST(MAKE, CREATE_BUCKET), "vault", NULL);
    configure(w, "plain", BUCKET_POLICY, text_slice(policy));
    configure(w, "vault", BUCKET_POLICY, text_slice(policy));
    configure(w, "vault", BUCKET_VERSIONING, text_slice("Enabled"));
    configure(w, "vault", BUCKET_LOCK, (struct slice){"\0\0\0", BUCKET_LOCK_SIZE});
    for (size_t i = 0; i < KEYS; i++) {
        struct model *m = &model[i];
        m->bucket = i < PLAIN_KEYS ? "plain" : "vault";
        snprintf(m->key, sizeof(m->key), "%02zu%0*d", i, KEY_BYTES - 2, 0);
        put(w, m, i, i >= PLAIN_KEYS);
        if (i >= PLAIN_KEYS && i % 2 == 0)
            put(w, m, i + 1, false);
        if (i % 5 == 0)
            key_delete(w, m);
        if (i == PLAIN_KEYS / 2)
            assert_int_equal(buckets_clean(w->tables.buckets, (struct ages){NOW, NOW}, &has_more),
                             0);
    }
    const uint64_t number = must(w, REQUEST(UPLOAD, PUT), upload.bucket, upload.key).upload;
    store(w, REQUEST(PART_PUT, PUT, .upload = number, .part = 1), &upload, 1);
    sql(w, "COMMIT");
    note_dead_contents(w);
    world_checkpoint(w);
    return w;
}

static bool is_in_range(const struct world *w, const char *kind, const struct model *m)
{
    for (const struct line *l = w->lines; l < w->lines + w->lines_count; l++) {
        if (strcmp(l->kind, kind) == 0 && strcmp(l->bucket, m->bucket) == 0 &&
            strcmp(m->key, l->after) >= 0 &&
            (l->before[0] == '\0' || strcmp(m->key, l->before) <= 0))
            return true;
    }
    return false;
}

/* It is as it was, or is reported, and no other version has taken its place. */
static bool key_is_intact(struct world *w, const struct model *m)
{
    const char *owner = is_reported(w, "owner", m->bucket, NULL) ? "" : "alice";
    const struct bucket_request get = REQUEST(GET, GET);
    const struct bucket_request destroy = REQUEST(REMOVE, DELETE, .version = m->locked_id);

    assert_int_equal(ask(w, get, "bob", m->bucket, m->key).status, -EACCES);
    assert_int_equal(ask(w, get, BUCKET_STRANGER, m->bucket, m->key).status, -EACCES);
    if (m->locked_id != 0 &&
        ask(w, REQUEST(GET, GET, .version = m->locked_id), "", m->bucket, m->key).status == 0)
        assert_int_equal(ask(w, destroy, "", m->bucket, m->key).status, -ETXTBSY);
    else if (m->locked_id != 0)
        assert_true(is_in_range(w, "versions", m) || is_in_range(w, "keys", m) ||
                    is_reported(w, "version", m->bucket, m->key) ||
                    is_reported(w, "object", m->bucket, m->key));

    const struct bucket_reply found = ask(w, get, owner, m->bucket, m->key);
    if (found.status == 0) {
        assert_int_equal(found.object.id, m->id);
        assert_int_equal(found.object.size, m->size);
        return true;
    }
    assert_int_equal(found.status, -ENOENT);
    assert_true(m->id == 0 || is_in_range(w, "keys", m) ||
                is_reported(w, "object", m->bucket, m->key));
    return m->id == 0;
}

static void assert_consistent(struct world *w)
{
    struct bucket_faults faults;

    assert_int_equal(buckets_check(w->tables.buckets, &faults), 0);
    assert_int_equal(faults.count, 0);
}

/* After all cleaning, each content that had a use still has one, and new ones get new numbers. */
static void assert_data_is_kept(struct world *w)
{
    const struct ages later = {0, INT64_MAX / 2};

    for (bool has_more = true; has_more;)
        assert_int_equal(buckets_clean(w->tables.buckets, later, &has_more), 0);
    assert_consistent(w);
    const uint64_t next = ask(w, REQUEST(BEGIN, PUT), "", "plain", "new").number;
    for (uint64_t i = 0; i < FILES_MAX; i++) {
        assert_true(w->data[i] == 0 || i < next);
        if (w->data[i] > 0 && !is_dead[i])
            assert_int_equal(sql_number(w, "SELECT len FROM content WHERE number = %lld", i),
                             w->data[i]);
    }
}

/* Returns how many keys are not as they were. Closes the volume. */
static uint32_t compare_with_model(struct world *w)
{
    uint32_t affected = 0;

    assert_consistent(w);
    sql(w, "BEGIN");
    for (const struct model *m = model; m < model + KEYS; m++)
        affected += !key_is_intact(w, m);
    assert_data_is_kept(w);
    sql(w, "ROLLBACK");
    world_close(w);
    return affected;
}

static uint32_t rows_at_stake(const struct page_use *page)
{
    const bool is_leaf = strcmp(page->type, "leaf") == 0;

    return strcmp(page->tree, "object") == 0 || strcmp(page->tree, "segment") == 0 ||
                   (strcmp(page->tree, "inline") == 0 && is_leaf)
               ? page->rows
               : 0;
}

static void damage_each_page(enum damage how)
{
    struct world *w = world_filled();
    uint32_t affected = 0;

    assert_true(sql_number(w, "SELECT count(*) FROM dbstat WHERE name = 'object' AND pagetype = "
                              "'internal'") > 1);
    world_keep(w);
    for (uint32_t page = 1; page <= w->pages_count; page++) {
        const struct page_use *use = &w->pages[page];
        if (how == GARBAGE && !page_is_sample(w, page))
            continue;
        world_reset(w);
        world_damage(w, DB_BLOCK + page - 1, 1, how);
        world_recover(w);
        assert_int_equal(is_reported(w, "settings", NULL, NULL),
                         strcmp(use->tree, "setting") == 0 || strcmp(use->tree, "bucket") == 0);
        assert_int_equal(is_reported(w, "quarantine", NULL, NULL),
                         is_reported(w, "settings", NULL, NULL));
        assert_int_equal(sql_number(w, "SELECT count(*) > 0 FROM setting WHERE kind = 253"),
                         is_reported(w, "quarantine", NULL, NULL));
        const uint32_t count = compare_with_model(w);
        if (count > rows_at_stake(use))
            fail_msg("%s page %u of %s costs %u keys", use->type, page, use->tree, count);
        affected += count;
    }
    assert_true(affected > (how == LOST ? KEYS : 0));
    world_destroy(w);
}

static void a_lost_page_costs_only_its_own_rows(void **state)
{
    (void)state;
    damage_each_page(LOST);
}

static void so_does_a_malformed_one(void **state)
{
    (void)state;
    damage_each_page(GARBAGE);
}

static void an_intact_volume_is_not_changed(void **state)
{
    struct world *w = world_filled();

    (void)state;
    world_keep(w);
    world_recover(w);
    assert_false(w->findings.is_damaged);
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void data_that_lost_its_key_is_private_and_stays_locked(void **state)
{
    const char *bucket = "lost-found-0a0b0c0d", *user = "salvage-0a0b0c0d";
    struct world *w = world_filled();
    uint32_t found = 0;

    (void)state;
    world_keep(w);
    world_damage(w, DB_BLOCK + page_find(w, "version", "leaf") - 1, 1, LOST);
    world_recover(w);
    for (const struct line *l = w->lines; l < w->lines + w->lines_count; l++) {
        if (strcmp(l->kind, "found") != 0)
            continue;
        const struct bucket_reply reply = ask(w, REQUEST(GET, GET), user, bucket, l->name);
        assert_int_equal(reply.status, 0);
        assert_int_equal(reply.attrs.retention, BUCKET_COMPLIANCE);
        assert_int_equal(ask(w, REQUEST(GET, GET), "alice", bucket, l->name).status, -EACCES);
        assert_int_equal(
            ask(w, REQUEST(REMOVE, DELETE, .version = reply.version), user, bucket, l->name).status,
            -ETXTBSY);
        found++;
    }
    assert_true(found > 0);
    world_close(w);
    assert_int_equal(world_salvage(w, true), 0);
    assert_true(!w->findings.is_damaged && is_reported(w, "found", bucket, NULL));
    world_destroy(w);
}

static void a_damaged_wal_does_not_undo_a_policy_or_serve_freed_data(void **state)
{
    struct world *w = world_filled();
    struct model late = {.bucket = "plain", .key = "late"}, *gone = &model[1];

    (void)state;
    configure(w, "plain", BUCKET_POLICY, text_slice(""));
    assert_int_equal(ask(w, REQUEST(GET, GET), "bob", "plain", gone->key).status, 0);
    vfs_pack_wal(w->vfs);
    world_checkpoint(w);
    configure(w, "plain", BUCKET_POLICY, text_slice(policy));
    w->data[sql_number(w, "SELECT content FROM segment WHERE body = %lld", gone->id)] = 0;
    key_delete(w, gone);
    put(w, &late, 1, false);
    world_keep(w);
    world_damage(w, WAL_BLOCK, 1, LOST);
    world_recover(w);
    assert_true(is_reported(w, "recent_changes", NULL, NULL) &&
                is_reported(w, "found", NULL, NULL));
    assert_true(is_reported(w, "settings", "plain", NULL));
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static int lift_quarantine(struct world *w, const char *user, const char *bucket)
{
    uint8_t bytes[16];
    struct pairs list = {bytes, 0, sizeof(bytes)};

    bucket_settings_add(&list, BUCKET_QUARANTINE, text_slice(""));
    return ask(w, REQUEST(CONFIGURE, PUT_POLICY, .settings = pairs_slice(&list)), user, bucket,
               NULL)
        .status;
}

/* The buckets are open to all. The WAL then loses a legal hold, and a policy that closes "plain". */
static struct world *world_with_lost_hold(const struct model *held, bool is_mixed)
{
    struct world *w = world_filled();

    w->is_mixed = is_mixed;
    configure(w, "plain", BUCKET_POLICY, text_slice(""));
    configure(w, "vault", BUCKET_POLICY, text_slice(""));
    vfs_pack_wal(w->vfs);
    world_checkpoint(w);
    must(w, REQUEST(AMEND, PUT_HOLD, .version = held->id, .attrs.hold = BUCKET_HOLD_ON), "vault",
         held->key);
    configure(w, "plain", BUCKET_POLICY, text_slice(policy));
    world_keep(w);
    world_damage(w, WAL_BLOCK, 1, LOST);
    world_recover(w);
    return w;
}

static void
after_a_damaged_wal_only_the_administrator_frees_versions_and_opens_buckets(void **state)
{
    struct model *held = &model[26], *open = &model[1];
    struct world *w = world_with_lost_hold(held, false);
    const struct bucket_request get = REQUEST(GET, GET);
    const struct bucket_request destroy =
        REQUEST(REMOVE, DELETE, .version = held->id, .bypasses_governance = true);

    (void)state;
    assert_string_equal(reported_command(w, "quarantine"),
                        "skerry bucket set plain --quarantine off");
    configure(w, "plain", BUCKET_POLICY, text_slice(""));
    configure(w, "vault", BUCKET_POLICY, text_slice(""));
    assert_int_equal(lift_quarantine(w, "alice", "vault"), -EACCES);
    assert_int_equal(ask(w, destroy, "alice", "vault", held->key).status, -ETXTBSY);
    assert_int_equal(ask(w, get, BUCKET_STRANGER, "plain", open->key).status, -EACCES);
    assert_int_equal(ask(w, get, "bob", "plain", open->key).status, -EACCES);
    assert_int_equal(ask(w, REQUEST(REMOVE, DELETE), "alice", "plain", open->key).status, -ETXTBSY);
    assert_int_equal(ask(w, REQUEST(PUT, PUT), "alice", "plain", open->key).status, -ETXTBSY);
    must(w, get, "plain", open->key);
    must(w, REQUEST(PUT, PUT), "plain", "new");
    must(w, REQUEST(PUT, PUT), "vault", held->key);
    must(w, REQUEST(REMOVE, DELETE), "vault", held->key);

    assert_int_equal(lift_quarantine(w, "", "plain"), 0);
    assert_int_equal(ask(w, get, BUCKET_STRANGER, "plain", open->key).status, 0);
    must(w, REQUEST(REMOVE, DELETE), "plain", open->key);
    assert_int_equal(ask(w, destroy, "alice", "vault", held->key).status, -ETXTBSY);
    assert_int_equal(lift_quarantine(w, "", "vault"), 0);
    must(w, destroy, "vault", held->key);
    assert_consistent(w);
    world_close(w);
    world_destroy(w);
}

static int64_t objects_after_a_year(struct world *w)
{
    buckets_set_time(w->tables.buckets, NOW_MS + INT64_C(365) * 86400 * 1000, 86400);
    for (bool has_more = true; has_more;)
        assert_int_equal(buckets_clean(w->tables.buckets, (struct ages){NOW, NOW}, &has_more), 0);
    return sql_number(w, "SELECT objects FROM bucket WHERE name = CAST('plain' AS BLOB)");
}

static void lifecycle_rules_expire_nothing_in_a_quarantine(void **state)
{
    const struct slice rules = text_slice(
        "{\"Rules\": [{\"Status\": \"Enabled\", \"Filter\": {}, \"Expiration\": {\"Days\": 1}}]}");
    struct world *w = world_with_lost_hold(&model[26], false);
    const int64_t before = objects_after_a_year(w);

    (void)state;
    configure(w, "plain", BUCKET_LIFECYCLE, rules);
    assert_true(before > 0 && objects_after_a_year(w) == before);
    assert_int_equal(lift_quarantine(w, "", "plain"), 0);
    configure(w, "plain", BUCKET_LIFECYCLE, rules);
    assert_int_equal(objects_after_a_year(w), 0);
    world_close(w);
    world_destroy(w);
}

static void below_level_6_a_policy_closes_the_buckets(void **state)
{
    struct world *w = world_with_lost_hold(&model[26], true);

    (void)state;
    assert_true(is_reported(w, "closing_policy", "plain", NULL));
    assert_int_equal(sql_number(w, "SELECT count(*) FROM setting WHERE kind = 253"), 0);
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void a_damaged_wal_does_not_resume_a_cancelled_purge(void **state)
{
    struct world *w = world_filled();
    struct model late = {.bucket = "plain", .key = "late"};

    (void)state;
    struct bucket_request purge = REQUEST(PURGE, NONE);
    purge.id = ask(w, REQUEST(HEAD, NONE), "", "plain", NULL).object.id;
    assert_true(ask(w, purge, "", "plain", NULL).more);
    vfs_pack_wal(w->vfs);
    world_checkpoint(w);
    assert_int_equal(ask(w, REQUEST(PURGE_STOP, NONE), "", "plain", NULL).status, 0);
    put(w, &late, 1, false);
    world_keep(w);
    world_damage(w, WAL_BLOCK, 1, LOST);
    world_recover(w);
    assert_true(is_reported(w, "recent_changes", NULL, NULL));
    assert_int_equal(ask(w, REQUEST(SWEEPS, NONE), "", NULL, NULL).entries.len, 0);
    world_close(w);
    world_destroy(w);
}

static void zeros_that_are_locked_or_beside_data_outlast_a_damaged_wal(void **state)
{
    struct world *w = world_filled();
    const struct model *partly = &model[2], *locked = &model[31], *older = &model[28];
    const uint64_t bodies[] = {partly->id, locked->locked_id, older->locked_id};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(bodies); i++) {
        const int64_t content =
            sql_number(w, "SELECT content FROM segment WHERE body = %lld", bodies[i]);
        assert_true(w->data[content] > 0);
        w->data[content] = 0;
    }
    world_keep(w);
    world_damage(w, WAL_BLOCK, 1, LOST);
    world_recover(w);
    assert_true(is_reported(w, "zeros", "plain", partly->key));
    assert_true(is_reported(w, "zeros", "vault", locked->key));
    assert_true(is_reported(w, "zeros", "vault", older->key));
    assert_false(is_reported(w, "zeros", "plain", model[1].key));
    assert_false(is_reported(w, "object", NULL, NULL) || is_reported(w, "version", NULL, NULL));
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void buckets_whose_names_are_lost_twice_get_new_ones(void **state)
{
    struct world *w = world_filled();

    (void)state;
    const int64_t objects = sql_number(w, "SELECT sum(objects) FROM bucket");
    world_keep(w);
    world_damage(w, DB_BLOCK + page_find(w, "bucket", "leaf") - 1, 2, LOST);
    world_recover(w);
    assert_consistent(w);
    assert_true(is_reported(w, "buckets", NULL, NULL));
    assert_int_equal(sql_number(w, "SELECT sum(objects) FROM bucket WHERE instr(name, '0d-')"),
                     objects);
    world_close(w);
    world_destroy(w);
}

static void any_flipped_bit_leaves_consistent_buckets(void **state)
{
    struct world *w = world_filled();
    uint32_t damaged = 0;

    (void)state;
    world_keep(w);
    for (uint64_t i = 0; i < number_from("FLIPS", 20); i++) {
        const uint64_t at = prng_below(&w->prng, 80), page = prng_below(&w->prng, w->pages_count);
        world_reset(w);
        lossy_at(&w->disk, DB_BLOCK + page)[i % 4 == 0 ? at / 4 : VFS_BLOCK - 1 - at] ^=
            (uint8_t)(1 << i % 7);
        world_recover(w);
        assert_consistent(w);
        damaged += w->findings.is_damaged;
        world_close(w);
    }
    assert_true(damaged > 2);
    world_destroy(w);
}

/* Its rows are shorter than today's, and after an upgrade the later tables have other roots. */
static void a_volume_of_the_first_release_is_salvaged_before_and_after_its_upgrade(void **state)
{
    (void)state;
    for (int is_upgraded = 0; is_upgraded < 2; is_upgraded++) {
        struct world *w = world_create(MAP_VOLUME_BUCKETS);
        sql(w, "INSERT INTO bucket VALUES (1, x'6f6c64', 0, 99, 99, CAST('alice' AS BLOB));"
               "INSERT INTO body WITH n (i) AS (SELECT 2 UNION SELECT i + 1 FROM n WHERE i < 100)"
               " SELECT i, 1 FROM n; UPDATE total SET number_last = 100;"
               "INSERT INTO segment SELECT number, 0, 1, 0, 0, x'41' FROM body;"
               "INSERT INTO object SELECT 1, CAST(number AS BLOB), number, 1, 0, zeroblob(16), 0,"
               " number, x'', zeroblob(300) FROM body");
        if (is_upgraded) {
            world_upgrade(w);
            configure(w, "old", BUCKET_POLICY, text_slice(policy));
        }
        world_checkpoint(w);
        world_keep(w);
        for (uint32_t page = 1; page <= w->pages_count; page++) {
            const bool is_schema = strcmp(w->pages[page].tree, "sqlite_schema") == 0;
            if (!is_schema &&
                (strcmp(w->pages[page].tree, "object") != 0 || !page_is_sample(w, page)))
                continue;
            world_reset(w);
            world_damage(w, DB_BLOCK + page - 1, 1, LOST);
            world_recover(w);
            assert_consistent(w);
            assert_int_equal(sql_number(w, "SELECT objects FROM bucket WHERE number = 1"),
                             99 - rows_at_stake(&w->pages[page]));
            assert_int_equal(sql_number(w, "SELECT sum(objects) FROM bucket"), 99);
            if (is_upgraded)
                assert_true(sql_number(w, "SELECT 1 FROM setting WHERE instr(value, 'alice')"));
            world_close(w);
        }
        world_destroy(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_intact_volume_is_not_changed),
        cmocka_unit_test(a_lost_page_costs_only_its_own_rows),
        cmocka_unit_test(so_does_a_malformed_one),
        cmocka_unit_test(data_that_lost_its_key_is_private_and_stays_locked),
        cmocka_unit_test(a_damaged_wal_does_not_undo_a_policy_or_serve_freed_data),
        cmocka_unit_test(
            after_a_damaged_wal_only_the_administrator_frees_versions_and_opens_buckets),
        cmocka_unit_test(lifecycle_rules_expire_nothing_in_a_quarantine),
        cmocka_unit_test(below_level_6_a_policy_closes_the_buckets),
        cmocka_unit_test(a_damaged_wal_does_not_resume_a_cancelled_purge),
        cmocka_unit_test(zeros_that_are_locked_or_beside_data_outlast_a_damaged_wal),
        cmocka_unit_test(buckets_whose_names_are_lost_twice_get_new_ones),
        cmocka_unit_test(any_flipped_bit_leaves_consistent_buckets),
        cmocka_unit_test(a_volume_of_the_first_release_is_salvaged_before_and_after_its_upgrade),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
