/* Read snapshots end with their clients, and a snapshot's lineage identifies its source. */

#include "tests/unit/meta/meta_images_world.h"

#include "meta/leader/expiry.h"
#include "meta/lineage.h"
#include "meta/read_snapshot.h"

#define OK(w, ...) assert_int_equal(apply(w, &(struct meta_command){.kind = __VA_ARGS__}), 0)

struct reader {
    uint64_t client;
    char name[META_NAME_MAX];
};

static struct reader add_client(struct world *w)
{
    struct reader r;

    OK(w, META_CLIENT_ADD, .client_add = {.join_id = {9, (uint8_t)w->index}});
    r.client = w->result.id;
    read_snapshot_name(r.client, r.name);
    return r;
}

static struct reader add_reader(struct world *w)
{
    const struct reader r = add_client(w);

    OK(w, META_SESSION_SET,
       .session_set = {.client = r.client,
                       .serial = 1,
                       .image = image(w, "a").id,
                       .node = 1,
                       .via = SESSION_VIA_TOOL});
    return r;
}

static bool exists(struct world *w, uint32_t snapshot)
{
    return state_snapshot_get(w->state, snapshot, &(struct map_snapshot){0});
}

static void open_with_image(struct world *w, uint32_t level)
{
    world_open_at(w, level);
    assert_int_equal(image_create(w, "a"), 0);
}

static void a_read_snapshot_ends_with_its_client(void **arg)
{
    struct world w;

    (void)arg;
    open_with_image(&w, META_LEVEL_LAST);
    const struct reader leaves = add_reader(&w), dies = add_reader(&w);
    const uint32_t first = take(&w, leaves.name, "a"), second = take(&w, dies.name, "a");
    OK(&w, META_CLIENT_REMOVE, .client_remove = {.client = leaves.client});
    assert_false(exists(&w, first));
    assert_true(exists(&w, second));
    OK(&w, META_CLIENT_EXPIRE, .client_expire = {dies.client});
    assert_false(exists(&w, second));
    fold_all(&w, image(&w, "a").id);
    assert_int_equal(layers(&w, image(&w, "a").id), 0);
    world_close(&w);
}

static void a_read_snapshot_needs_a_live_client_that_can_expire(void **arg)
{
    struct world w;

    (void)arg;
    open_with_image(&w, META_LEVEL_LINEAGE - 1);
    const struct reader r = add_reader(&w), without_session = add_client(&w);
    assert_int_equal(begin(&w, r.name, "a"), -EINVAL);
    OK(&w, META_LEVEL_RAISE, .level_raise = {.level = META_LEVEL_LINEAGE});
    assert_int_equal(begin(&w, without_session.name, "a"), -EINVAL);
    assert_int_equal(begin(&w, READ_SNAPSHOT_PREFIX "99", "a"), -EINVAL);
    assert_int_equal(begin(&w, r.name, "a"), 0);
    const uint64_t attempt = w.result.id;
    OK(&w, META_CLIENT_EXPIRE, .client_expire = {r.client});
    assert_int_equal(end(&w, r.name, attempt, false), -EINVAL);
    assert_int_equal(end(&w, r.name, attempt, true), 0);
    assert_int_equal(state_count(w.state, META_TABLE_SNAPSHOT), 0);
    world_close(&w);
}

static void a_read_snapshot_takes_no_place_of_a_users_and_prevents_no_deletion(void **arg)
{
    struct world w;

    (void)arg;
    open_with_image(&w, META_LEVEL_LAST);
    const struct reader r = add_reader(&w), late = add_reader(&w);
    const uint32_t snapshot = take(&w, r.name, "a");
    assert_int_equal(image_create(&w, "b"), 0);
    for (uint32_t n = 1; n < META_SNAPSHOTS_MAX; n++)
        state_snapshot_put(w.state, &(struct map_snapshot){.id = 1000 + n, .image = 999});
    assert_int_equal(begin(&w, late.name, "a"), -ENOSPC);
    take(&w, "last", "b");
    assert_int_equal(begin(&w, "beyond", "b"), -ENOSPC);
    assert_int_equal(image_delete(&w, "a"), 0);
    assert_false(exists(&w, snapshot));
    world_close(&w);
}

static void without_a_session_timeout_only_readers_expire(void **arg)
{
    struct map_client clients[] = {{.id = 1, .can_expire = true}, {.id = 2, .can_expire = true}};
    struct map_snapshot snapshot = {.id = 5, .name = READ_SNAPSHOT_PREFIX "2"};
    const struct map m = {.clients = clients,
                          .clients_count = 2,
                          .snapshots = &snapshot,
                          .snapshots_count = 1,
                          .config.is_set = UINT64_C(1) << SETTING_SESSION_TIMEOUT};
    struct expiry e = {0};
    uint64_t now = NS_PER_S;

    (void)arg;
    assert_int_equal(map_config(&m, SETTING_SESSION_TIMEOUT), 0);
    for (; now <= READ_SNAPSHOT_TIMEOUT_NS; now += NS_PER_S) {
        expiry_watch(&e, &m, 0, now);
        assert_int_equal(expiry_next(&e), 0);
    }
    expiry_watch(&e, &m, 0, now);
    assert_int_equal(expiry_next(&e), 2);
    assert_int_equal(expiry_next(&e), 0);
    expiry_deinit(&e);
}

static struct map_snapshot row_of(struct world *w, uint32_t snapshot)
{
    struct map_snapshot t;

    assert_true(state_snapshot_get(w->state, snapshot, &t));
    return t;
}

static void only_a_snapshot_of_known_origin_refuses_another_lineage(void **arg)
{
    const struct map here = {.cluster = {1}}, there = {.cluster = {2}};
    struct world w;

    (void)arg;
    open_with_image(&w, META_LEVEL_LINEAGE - 1);
    const struct map_snapshot old = row_of(&w, take(&w, "old", "a"));
    OK(&w, META_LEVEL_RAISE, .level_raise = {.level = META_LEVEL_LINEAGE});
    struct map_snapshot t = row_of(&w, take(&w, "new", "a"));
    const uint64_t foreign = lineage_of(&there, &t);
    assert_int_equal(lineage_compare(&here, &old, lineage_of(&here, &old)), LINEAGE_SAME);
    assert_int_equal(lineage_compare(&here, &old, foreign), LINEAGE_UNKNOWN);
    assert_int_equal(lineage_compare(&here, &t, lineage_of(&here, &old)), LINEAGE_OTHER);
    assert_int_equal(lineage_compare(&here, &t, foreign), LINEAGE_OTHER);
    assert_int_equal(lineage_compare(&here, &t, 0), LINEAGE_UNKNOWN);

    OK(&w, META_SNAPSHOT_INHERIT, .snapshot_inherit = {t.id, foreign, true});
    t = row_of(&w, t.id);
    assert_int_equal(lineage_compare(&here, &t, foreign), LINEAGE_SAME);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_SNAPSHOT_INHERIT,
                                         .snapshot_inherit = {t.id, LINEAGE_MAX + 1, true}}),
        -EINVAL);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_snapshot_ends_with_its_client),
        cmocka_unit_test(a_read_snapshot_needs_a_live_client_that_can_expire),
        cmocka_unit_test(a_read_snapshot_takes_no_place_of_a_users_and_prevents_no_deletion),
        cmocka_unit_test(without_a_session_timeout_only_readers_expire),
        cmocka_unit_test(only_a_snapshot_of_known_origin_refuses_another_lineage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
