/* The records of disks, their steps, and the tag `encrypted`. Each test starts with osd.1 up on node 1. */

#include "tests/unit/meta/meta_images_world.h"

#include <string.h>

#include "meta/level_replay.h"

static int setup(void **arg)
{
    static struct world w;

    *arg = &w;
    world_open(&w);
    return 0;
}

static int teardown(void **arg)
{
    world_close(*arg);
    return 0;
}

static int record_from(struct world *w, uint32_t node, const struct meta_disk *d)
{
    return apply(w,
                 &(struct meta_command){.kind = META_DISKS_RECORD, .disks_record = {node, d, 1}});
}

static int record_key(struct world *w, const char *key_name)
{
    return record_from(w, 1,
                       &(struct meta_disk){.osd = 1, .path = "/dev/sdb", .key_name = key_name});
}

static int set_tags(struct world *w, const char *tags)
{
    return apply(
        w,
        &(struct meta_command){
            .kind = META_OSD_SET,
            .osd_set = {.osd = 1, .held_back = META_KEPT, .class = META_TEXT_KEPT, .tags = tags}});
}

static const struct map_osd *osd(struct world *w)
{
    static struct map_osd o;

    assert_true(state_osd_get(w->state, 1, &o));
    return &o;
}

static void only_the_node_of_a_disk_records_it(void **arg)
{
    const struct meta_disk d = {1, "/dev/sdb", "ST4000", "ZC11", "rack1", 7, true, true};

    assert_int_equal(record_from(*arg, 2, &d), 0);
    assert_false(map_disk_is_recorded(&osd(*arg)->disk));
    assert_int_equal(record_from(*arg, 1, &d), 0);
    const struct map_disk *got = &osd(*arg)->disk;
    assert_string_equal(got->path, "/dev/sdb");
    assert_string_equal(got->model, "ST4000");
    assert_string_equal(got->serial, "ZC11");
    assert_string_equal(got->key_name, "rack1");
    assert_true(got->key_worked_ms == 7 && got->key_fails && got->is_locked);
}

static void a_record_with_control_characters_is_refused(void **arg)
{
    assert_int_equal(
        record_from(*arg, 1, &(struct meta_disk){.osd = 1, .path = "/a", .model = "\033[2J"}),
        -EINVAL);
    assert_int_equal(record_from(*arg, 1, &(struct meta_disk){.osd = 1, .path = "/\xff"}), -EINVAL);
    assert_false(map_disk_is_recorded(&osd(*arg)->disk));
}

static void an_encrypted_disk_gets_and_keeps_its_tag(void **arg)
{
    char long_tags[META_NAME_MAX];

    assert_int_equal(set_tags(*arg, "a,z"), 0);
    assert_int_equal(record_key(*arg, "cluster"), 0);
    assert_string_equal(osd(*arg)->tags, "a,encrypted,z");
    assert_int_equal(set_tags(*arg, "rack-a"), 0);
    assert_string_equal(osd(*arg)->tags, "encrypted,rack-a");
    assert_int_equal(set_tags(*arg, ""), 0);
    assert_string_equal(osd(*arg)->tags, "encrypted");
    snprintf(long_tags, sizeof(long_tags), "%030d,%030d,%030d,%030d", 1, 2, 3, 4);
    assert_int_equal(set_tags(*arg, long_tags), -EINVAL);
    assert_string_equal(osd(*arg)->tags, "encrypted");
}

static void a_plain_or_unknown_disk_cannot_be_tagged_encrypted(void **arg)
{
    assert_int_equal(set_tags(*arg, "encrypted"), -EINVAL);
    assert_int_equal(record_key(*arg, ""), 0);
    assert_int_equal(set_tags(*arg, "a,encrypted"), -EINVAL);
    assert_int_equal(set_tags(*arg, "encrypted2"), 0);
}

static void a_tag_from_before_the_upgrade_stays_until_a_record_refutes_it(void **arg)
{
    struct world *w = *arg;

    world_close(w);
    world_open_at(w, META_LEVEL_DISKS - 1);
    assert_int_equal(record_key(w, "cluster"), -ENOTSUP);
    assert_int_equal(set_tags(w, "encrypted"), 0);
    assert_int_equal(apply(w, &(struct meta_command){.kind = META_LEVEL_RAISE,
                                                     .level_raise = {.level = META_LEVEL_DISKS}}),
                     0);
    assert_int_equal(set_tags(w, "old"), 0);
    assert_string_equal(osd(w)->tags, "encrypted,old");
    assert_int_equal(record_key(w, ""), 0);
    assert_string_equal(osd(w)->tags, "old");
}

static int withhold(struct world *w, const struct meta_withheld *osds, uint32_t count)
{
    return apply(
        w, &(struct meta_command){.kind = META_OSDS_WITHHOLD, .osds_withhold = {osds, count}});
}

static void steps_are_withheld_only_by_a_search_that_knew_the_last_ones(void **arg)
{
    assert_int_equal(withhold(*arg, &(struct meta_withheld){1, 0, 5}, 1), 0);
    assert_int_equal(withhold(*arg, &(struct meta_withheld){1, 0, 7}, 1), 0);
    assert_int_equal(withhold(*arg, (struct meta_withheld[]){{1, 5, 7}, {2, 0, 7}}, 2), 0);
    assert_int_equal(withhold(*arg, &(struct meta_withheld){1, 5, 1000}, 1), -EINVAL);
    assert_int_equal(osd(*arg)->withheld, 5);

    world_close(*arg);
    world_open_at(*arg, META_LEVEL_PLACEMENT - 1);
    assert_int_equal(withhold(*arg, &(struct meta_withheld){1, 0, 5}, 1), -ENOTSUP);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_node_of_a_disk_records_it),
        TEST(steps_are_withheld_only_by_a_search_that_knew_the_last_ones),
        TEST(a_record_with_control_characters_is_refused),
        TEST(an_encrypted_disk_gets_and_keeps_its_tag),
        TEST(a_plain_or_unknown_disk_cannot_be_tagged_encrypted),
        TEST(a_tag_from_before_the_upgrade_stays_until_a_record_refutes_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
