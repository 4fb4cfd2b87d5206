/* Deleting a bucket with its objects. */

#include "volume_bucket_world.h"

#define ANN(w, name, ...)                                       \
    ask(w, &(struct bucket_request){.action = ACTION_PUT,       \
                                    .user = text_slice("ann"),  \
                                    .bucket = text_slice(name), \
                                    .guarded_ms = INT64_MAX,    \
                                    __VA_ARGS__})
#define ADMIN(w, name, what) \
    ask(w, &(struct bucket_request){.op = (what), .bucket = text_slice(name)})

enum { DAY_S = 86400, HOUR_MS = 3600 * 1000, NOW_MS = 1000000000 };

static struct world *world_create(void)
{
    struct world *w = world_open();

    buckets_set_time(w->b, NOW_MS, DAY_S);
    return w;
}

static void make(struct world *w, const char *name, bool has_lock)
{
    uint8_t bytes[64], lock[BUCKET_LOCK_SIZE];
    struct pairs list = {bytes, 0, sizeof(bytes)};

    if (has_lock) {
        bucket_settings_add(&list, BUCKET_VERSIONING, text_slice("Enabled"));
        bucket_settings_add(&list, BUCKET_LOCK, bucket_lock_put((struct bucket_lock){0}, lock));
    }
    assert_int_equal(ANN(w, name, .op = BUCKET_MAKE, .settings = pairs_slice(&list)), 0);
}

static uint64_t put(struct world *w, const char *name, const char *key, struct bucket_attrs attrs)
{
    assert_int_equal(ANN(w, name, .op = BUCKET_PUT, .key = text_slice(key), .object.size = 1,
                         .bytes = text_slice("x"), .attrs = attrs),
                     0);
    return w->r.object.id;
}

static void fill(struct world *w, const char *name, int count)
{
    char key[16];

    for (int i = 0; i < count; i++) {
        snprintf(key, sizeof(key), "k%d", i);
        put(w, name, key, (struct bucket_attrs){0});
    }
}

static int purge_number(struct world *w, const char *name, uint64_t number)
{
    return ask(
        w, &(struct bucket_request){.op = BUCKET_PURGE, .bucket = text_slice(name), .id = number});
}

static int purge(struct world *w, const char *name)
{
    return purge_number(w, name, ADMIN(w, name, BUCKET_HEAD) == 0 ? w->r.object.id : 0);
}

static bool step(struct world *w)
{
    bool has_more;

    assert_int_equal(buckets_clean(w->b, much_later, &has_more), 0);
    return has_more;
}

static void settle(struct world *w)
{
    for (int steps = 0; step(w); steps++)
        assert_true(steps < 100);
}

static void next_owner(struct world *w)
{
    buckets_close(w->b);
    assert_int_equal(buckets_open(w->db, &w->b), 0);
}

/* The only purge; without one, its name is empty. */
static struct bucket_entry listed(struct world *w)
{
    struct bucket_entry e = {0};
    size_t at = 0;

    assert_int_equal(ADMIN(w, "", BUCKET_SWEEPS), 0);
    if (bucket_entry_next(w->r.entries, &at, &e))
        assert_true(e.is_marker && at == w->r.entries.len);
    return e;
}

static void only_the_administrator_purges(void **state)
{
    struct world *w = world_create();

    (void)state;
    make(w, "b", false);
    assert_int_equal(ANN(w, "b", .op = BUCKET_PURGE), -EACCES);
    assert_int_equal(ANN(w, "b", .op = BUCKET_PURGE_STOP), -EACCES);
    assert_int_equal(purge(w, "b"), 0);
    assert_false(w->r.more); /* it was empty */
    assert_int_equal(purge(w, "b"), -ENXIO);
    world_close(w);
}

static void a_late_purge_spares_the_next_bucket_of_its_name(void **state)
{
    struct world *w = world_create();

    (void)state;
    make(w, "b", false);
    assert_int_equal(ADMIN(w, "b", BUCKET_HEAD), 0);
    const uint64_t first = w->r.object.id;
    assert_int_equal(purge(w, "b"), 0);
    make(w, "b", false);
    fill(w, "b", 1);
    assert_int_equal(purge_number(w, "b", first), -ENXIO);
    settle(w);
    assert_int_equal(ANN(w, "b", .op = BUCKET_GET, .key = text_slice("k0")), 0);
    world_close(w);
}

static void a_full_pool_does_not_hold_up_a_purge(void **state)
{
    struct world *w = world_create();

    (void)state;
    make(w, "b", true);
    fill(w, "b", 300);
    buckets_set_room(w->b, 0, true);
    assert_int_equal(purge(w, "b"), 0);
    settle(w);
    assert_int_equal(ADMIN(w, "b", BUCKET_HEAD), -ENXIO);
    world_close(w);
}

static void each_next_owner_goes_on_until_nothing_is_left(void **state)
{
    struct world *w = world_create();

    (void)state;
    make(w, "b", true);
    make(w, "other", false);
    fill(w, "b", 400);
    fill(w, "b", 300);
    assert_int_equal(ANN(w, "b", .op = BUCKET_REMOVE, .key = text_slice("k1")), 0);
    assert_int_equal(ANN(w, "b", .op = BUCKET_REMOVE, .key = text_slice("never")), 0);
    assert_int_equal(ANN(w, "b", .op = BUCKET_UPLOAD, .key = text_slice("u")), 0);
    const uint64_t upload = w->r.upload, source = put(w, "b", "source", (struct bucket_attrs){0});
    settle(w);
    assert_int_equal(purge(w, "b"), 0);
    assert_true(w->r.more);

    static const enum bucket_op adding[] = {BUCKET_BEGIN, BUCKET_PUT, BUCKET_UPLOAD, BUCKET_COPY};
    for (size_t i = 0; i < COUNT_OF(adding); i++)
        assert_int_equal(ANN(w, "b", .op = adding[i], .key = text_slice("new")), -EROFS);
    assert_int_equal(ANN(w, "b", .op = BUCKET_COMPLETE, .key = text_slice("u"), .upload = upload),
                     -EROFS);
    assert_int_equal(ANN(w, "other", .op = BUCKET_COPY, .key = text_slice("saved"),
                         .source_bucket = text_slice("b"), .source_key = text_slice("source"),
                         .source_id = source),
                     0);
    for (int steps = 0; ADMIN(w, "b", BUCKET_HEAD) == 0; steps++) {
        const struct bucket_entry e = listed(w);
        assert_int_equal(e.objects + e.object.size, 701);
        assert_true(steps < 10);
        step(w);
        assert_whole(w);
        next_owner(w); /* to which the time is unknown */
    }
    settle(w);
    assert_int_equal(listed(w).name.len, 0);
    assert_int_equal(ADMIN(w, "", BUCKET_TOTALS), 0);
    assert_int_equal(w->r.number, 1);
    make(w, "b", false);
    fill(w, "b", 1);
    settle(w);
    assert_int_equal(ANN(w, "b", .op = BUCKET_GET, .key = text_slice("k0")), 0);
    world_close(w);
}

static void locked_versions_stay_and_never_come_to_light(void **state)
{
    const struct bucket_attrs none = {0}, held = {.hold = BUCKET_HOLD_ON};
    struct world *w = world_create();

    (void)state;
    make(w, "b", true);
    put(w, "b", "covered",
        (struct bucket_attrs){.retention = BUCKET_GOVERNANCE, .until_ms = NOW_MS + 1});
    put(w, "b", "covered", none);
    const uint64_t latest = put(w, "b", "covered", none);
    put(w, "b", "deleted",
        (struct bucket_attrs){.retention = BUCKET_COMPLIANCE, .until_ms = NOW_MS + 1});
    assert_int_equal(ANN(w, "b", .op = BUCKET_REMOVE, .key = text_slice("deleted")), 0);
    put(w, "b", "held", none);
    put(w, "b", "held", held);
    fill(w, "b", 3);
    assert_int_equal(purge(w, "b"), 0);
    settle(w);
    struct bucket_entry e = listed(w);
    assert_true(e.object.modified_ns != 0 && e.object.id == 3 && e.objects == 4 &&
                e.object.size == 5);
    assert_int_equal(ANN(w, "b", .op = BUCKET_GET, .key = text_slice("deleted")), -ENOENT);
    assert_int_equal(ANN(w, "b", .op = BUCKET_GET, .key = text_slice("covered")), 0);
    assert_int_equal(w->r.object.id, latest);

    const int changes = sqlite3_total_changes(w->db);
    buckets_set_time(w->b, NOW_MS + HOUR_MS - 1, DAY_S);
    assert_false(step(w));
    assert_int_equal(sqlite3_total_changes(w->db), changes);
    buckets_set_time(w->b, NOW_MS + HOUR_MS, DAY_S);
    settle(w);
    e = listed(w);
    assert_true(e.object.id == 1 && e.objects == 1);

    assert_int_equal(ask(w, &(struct bucket_request){.op = BUCKET_AMEND,
                                                     .action = ACTION_PUT_HOLD,
                                                     .bucket = text_slice("b"),
                                                     .key = text_slice("held"),
                                                     .attrs.hold = BUCKET_HOLD_OFF}),
                     0);
    assert_int_equal(purge(w, "b"), 0); /* which does not wait for the hour */
    settle(w);
    assert_int_equal(ADMIN(w, "b", BUCKET_HEAD), -ENXIO);
    world_close(w);
}

static void a_marker_that_appears_behind_the_pass_goes_too(void **state)
{
    struct world *w = world_create();

    (void)state;
    make(w, "b", true);
    fill(w, "b", 300);
    assert_int_equal(purge(w, "b"), 0);
    assert_true(step(w));
    assert_int_equal(ANN(w, "b", .op = BUCKET_REMOVE, .key = text_slice("k99")), 0);
    settle(w);
    assert_int_equal(listed(w).object.modified_ns, 0);
    settle(w);
    assert_int_equal(ADMIN(w, "b", BUCKET_HEAD), -ENXIO);
    world_close(w);
}

static void purges_take_turns_and_can_be_paused_and_stopped(void **state)
{
    struct world *w = world_create();

    (void)state;
    make(w, "large", false);
    make(w, "small", false);
    fill(w, "large", 1000);
    fill(w, "small", 1);
    assert_int_equal(purge(w, "large"), 0);
    assert_int_equal(purge(w, "small"), 0);
    buckets_pause_lifecycle(w->b, true);
    assert_false(step(w));
    buckets_pause_lifecycle(w->b, false);
    for (int steps = 0; ADMIN(w, "small", BUCKET_HEAD) == 0; steps++)
        assert_true(steps < 2 && step(w));
    const uint64_t left = listed(w).objects;
    assert_in_range(left, 500, 999);
    assert_int_equal(ADMIN(w, "large", BUCKET_PURGE_STOP), 0);
    put(w, "large", "new", (struct bucket_attrs){0});
    next_owner(w);
    settle(w);
    assert_int_equal(listed(w).name.len, 0);
    assert_int_equal(ADMIN(w, "", BUCKET_TOTALS), 0);
    assert_int_equal(w->r.number, left + 1);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_administrator_purges),
        cmocka_unit_test(a_late_purge_spares_the_next_bucket_of_its_name),
        cmocka_unit_test(a_full_pool_does_not_hold_up_a_purge),
        cmocka_unit_test(each_next_owner_goes_on_until_nothing_is_left),
        cmocka_unit_test(locked_versions_stay_and_never_come_to_light),
        cmocka_unit_test(a_marker_that_appears_behind_the_pass_goes_too),
        cmocka_unit_test(purges_take_turns_and_can_be_paused_and_stopped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
