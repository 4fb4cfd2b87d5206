/* What gateways keep with a bucket: whose it is, how long it stays, and which change of it wins. */

#include "base/check.h"
#include "tests/unit/volume/volume_bucket_world.h"
#include "volume/ticket.h"

static struct slice text(const char *s)
{
    return (struct slice){s, strlen(s)};
}

static int run(struct world *w, enum bucket_op op, const char *user, const char *value,
               uint64_t ticket)
{
    struct bucket_request req = {.op = op,
                                 .user = text(user),
                                 .bucket = text("b"),
                                 .setting = BUCKET_CORS,
                                 .object = {.headers = text(value)},
                                 .ticket = ticket};
    return ask(w, &req);
}

static int set(struct world *w, const char *value, uint64_t ticket)
{
    return run(w, BUCKET_SETTING_SET, "ann", value, ticket);
}

static void assert_value(struct world *w, const char *value)
{
    assert_int_equal(run(w, BUCKET_SETTING_GET, "", "", 0), 0);
    assert_int_equal(w->r.object.headers.len, strlen(value));
    assert_memory_equal(w->r.object.headers.base, value, strlen(value));
}

static struct world *world_with_bucket(void)
{
    struct world *w = world_open();

    assert_int_equal(run(w, BUCKET_MAKE, "ann", "", 0), 0);
    return w;
}

static void a_setting_is_its_owners(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_value(w, "");
    assert_int_equal(set(w, "one", 0), 0);
    assert_int_equal(set(w, "two", 0), 0);
    assert_int_equal(run(w, BUCKET_SETTING_SET, "bob", "three", 0), -EACCES);
    assert_int_equal(run(w, BUCKET_SETTING_GET, "bob", "", 0), -EACCES);
    assert_value(w, "two");
    assert_int_equal(set(w, "", 0), 0);
    assert_value(w, "");
    world_close(w);
}

static void a_setting_goes_with_its_bucket(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(set(w, "value", 0), 0);
    assert_int_equal(run(w, BUCKET_DROP, "ann", "", 0), 0);
    assert_whole(w);
    assert_int_equal(set(w, "value", 0), -ENXIO);
    assert_int_equal(run(w, BUCKET_SETTING_GET, "ann", "", 0), -ENXIO);
    assert_int_equal(run(w, BUCKET_MAKE, "ann", "", 0), 0);
    assert_value(w, "");
    world_close(w);
}

static void a_late_change_does_not_replace_a_newer_one(void **state)
{
    const uint64_t owner = ticket_of_epoch(3);
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(set(w, "newer", owner + 8), 0);
    assert_int_equal(set(w, "late", owner + 7), 0);
    assert_value(w, "newer");
    assert_int_equal(set(w, "late", ticket_of_epoch(2) + 9), -EBUSY);
    assert_int_equal(set(w, "", owner + 10), 0);
    assert_int_equal(set(w, "late", owner + 9), 0);
    assert_value(w, "");
    assert_int_equal(set(w, "newest", owner + 11), 0);
    assert_value(w, "newest");
    world_close(w);
}

static void full_disks_take_no_settings_but_lose_them(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(set(w, "value", 0), 0);
    buckets_set_room(w->b, 0, true);
    assert_int_equal(set(w, "more", 0), -ENOSPC);
    assert_value(w, "value");
    assert_int_equal(set(w, "", 0), 0);
    assert_value(w, "");
    world_close(w);
}

/* It knows nothing of settings. */
static void settings_that_an_older_program_has_left_are_cleaned_up(void **state)
{
    struct world *w = world_with_bucket();

    (void)state;
    assert_int_equal(set(w, "value", 0), 0);
    sql(w, "DELETE FROM bucket; COMMIT");
    buckets_close(w->b);
    assert_int_equal(buckets_open(w->db, &w->b), 0);
    sql(w, "BEGIN");
    assert_whole(w);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_setting_is_its_owners),
        cmocka_unit_test(a_setting_goes_with_its_bucket),
        cmocka_unit_test(a_late_change_does_not_replace_a_newer_one),
        cmocka_unit_test(full_disks_take_no_settings_but_lose_them),
        cmocka_unit_test(settings_that_an_older_program_has_left_are_cleaned_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
