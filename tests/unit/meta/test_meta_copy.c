/* What the state allows of an image that the cluster is copying into. */

#include "tests/unit/meta/meta_images_world.h"

#include "meta/copy.h"

#define UNREADY "b.unready.7"

enum { SIZE = 1 << 20, GROWN = 2 << 20 };

static int change(struct world *w, const char *was, const char *name, uint64_t size)
{
    return apply(w, &(struct meta_command){.kind = META_IMAGE_CHANGE,
                                           .image_change = {.image = image(w, was).id,
                                                            .old_name = was,
                                                            .new_name = name,
                                                            .size = size,
                                                            .may_shrink = true}});
}

static int try_order(struct world *w, uint32_t moment, uint64_t done)
{
    const struct copy_order o = {
        .name = "b", .number = 7, .with_snapshots = true, .moment = moment, .done = done};
    struct map_setting t;

    copy_order_write(&o, &t);
    return apply(w, &(struct meta_command){.kind = META_SETTING_SET,
                                           .setting_set = {.name = t.name, .value = t.value}});
}

static void order(struct world *w, uint32_t moment, uint64_t done)
{
    assert_int_equal(try_order(w, moment, done), 0);
}

/* Returns the snapshot that is copied. */
static uint32_t copy_begin(struct world *w)
{
    world_open(w);
    assert_int_equal(image_create(w, "a"), 0);
    assert_int_equal(change(w, "a", "", GROWN), 0);
    const uint32_t moment = take(w, "one", "a");
    assert_int_equal(image_create(w, UNREADY), 0);
    order(w, moment, 0);
    return moment;
}

static void only_a_complete_copy_gets_the_name(void **arg)
{
    struct world w;

    (void)arg;
    const uint32_t moment = copy_begin(&w);
    assert_int_equal(image_create(&w, "b"), -EINPROGRESS);
    assert_int_equal(change(&w, "a", "b", 0), -EINPROGRESS);
    assert_int_equal(command(&w, META_IMAGE_CLONE, moment, "b"), -EINPROGRESS);
    assert_int_equal(image_create(&w, "old"), 0);
    assert_int_equal(command(&w, META_IMAGE_TRASH, 0, "old"), 0);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, w.result.id, "b"), -EINPROGRESS);
    assert_int_equal(change(&w, UNREADY, "b", 0), -EINPROGRESS);
    order(&w, 0, 0);
    assert_int_equal(change(&w, UNREADY, "c", 0), -EINPROGRESS);
    assert_int_equal(change(&w, UNREADY, "b", 0), 0);
    assert_int_equal(change(&w, "b", "c", 0), 0);
    assert_int_equal(image_create(&w, "b"), 0);
    world_close(&w);
}

static void a_copy_changes_only_as_its_order_needs(void **arg)
{
    struct world w;

    (void)arg;
    const uint32_t moment = copy_begin(&w);
    assert_int_equal(change(&w, UNREADY, "", SIZE / 2), -EINPROGRESS);
    assert_int_equal(change(&w, UNREADY, "", GROWN + SIZE), -EINPROGRESS);
    assert_int_equal(change(&w, UNREADY, "", GROWN), 0);
    assert_int_equal(command(&w, META_IMAGE_SET, 0, UNREADY), -EINPROGRESS);
    assert_int_equal(command(&w, META_IMAGE_TRASH, 0, UNREADY), -EINPROGRESS);
    order(&w, moment, GROWN - 1);
    assert_int_equal(begin(&w, "one", UNREADY), -EINPROGRESS);
    order(&w, moment, GROWN);
    assert_int_equal(begin(&w, "two", UNREADY), -EINPROGRESS);
    const uint32_t twin = take(&w, "one", UNREADY);
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, twin, NULL), -EINPROGRESS);
    assert_int_equal(command(&w, META_IMAGE_CLONE, twin, "c"), -EINPROGRESS);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, twin, NULL), -EINPROGRESS);

    assert_int_equal(change(&w, UNREADY, "b.dropped.7", 0), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, twin, NULL), 0);
    assert_int_equal(image_create(&w, "b"), 0);
    assert_int_equal(change(&w, "b.dropped.7", UNREADY, 0), -EINVAL);
    assert_int_equal(image_create(&w, UNREADY), -EINVAL);
    world_close(&w);
}

static void an_image_that_only_has_such_a_name_is_as_any_other(void **arg)
{
    struct world w;

    (void)arg;
    copy_begin(&w);
    assert_int_equal(image_create(&w, "b.unready.8"), 0);
    assert_int_equal(change(&w, "b.unready.8", "c", 0), 0);
    world_close(&w);
}

/* Its node has found the image by an old map. */
static void a_late_cancel_spares_the_complete_copy(void **arg)
{
    struct world w;

    (void)arg;
    copy_begin(&w);
    const struct meta_command cancel = {.kind = META_IMAGE_CHANGE,
                                        .image_change = {.image = image(&w, UNREADY).id,
                                                         .old_name = UNREADY,
                                                         .new_name = "b.dropped.7"}};
    order(&w, 0, 0);
    assert_int_equal(change(&w, UNREADY, "b", 0), 0);
    assert_int_equal(apply(&w, &cancel), -ENOENT);
    assert_int_equal(image(&w, "b").id, cancel.image_change.image);
    world_close(&w);
}

static void no_copy_begins_for_a_name_that_was_taken_meanwhile(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const uint32_t moment = take(&w, "one", "a");
    assert_int_equal(image_create(&w, UNREADY), 0);
    assert_int_equal(image_create(&w, "b"), 0);
    assert_int_equal(try_order(&w, moment, 0), -EEXIST);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_complete_copy_gets_the_name),
        cmocka_unit_test(a_copy_changes_only_as_its_order_needs),
        cmocka_unit_test(an_image_that_only_has_such_a_name_is_as_any_other),
        cmocka_unit_test(a_late_cancel_spares_the_complete_copy),
        cmocka_unit_test(no_copy_begins_for_a_name_that_was_taken_meanwhile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
