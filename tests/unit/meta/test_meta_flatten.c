/* Clones that are cut loose: which layer gets what it lacks, and who may go after that. */

#include "tests/unit/meta/meta_images_world.h"

static int flatten(struct world *w, const char *name)
{
    return command(w, META_IMAGE_FLATTEN, image(w, name).id, NULL);
}

static int give_up(struct world *w, const char *name)
{
    return apply(
        w, &(struct meta_command){.kind = META_IMAGE_FLATTEN,
                                  .image_flatten = {.image = image(w, name).id, .cancel = true}});
}

static struct map_layer layer(struct world *w, uint64_t number)
{
    struct map_layer l;

    assert_true(state_layer_get(w->state, (uint32_t)number, &l));
    return l;
}

static void a_flattened_clone_outlives_its_original(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    uint32_t one = take(&w, "one", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    assert_int_equal(flatten(&w, "c"), 0);
    uint64_t number = w.result.id;
    assert_int_equal(number, image(&w, "c").head);
    assert_int_equal(flatten(&w, "c"), 0); /* once more: the same */
    assert_int_equal(w.result.id, number);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    assert_int_equal(image_delete(&w, "a"), -EBUSY); /* it has not got everything yet */
    assert_int_equal(flatten_all(&w, root), 1);
    assert_int_equal(command(&w, META_LAYER_FLATTENED, number, NULL), -ESTALE);
    assert_int_equal(layer(&w, number).parent, MAP_NO_LAYER);
    assert_int_equal(image_delete(&w, "a"), 0);
    assert_int_equal(layers(&w, root), 1);
    assert_int_equal(flatten(&w, "c"), -EINVAL);
    take(&w, "two", "c"); /* it is an image as any other */
    assert_int_equal(image(&w, "c").root, root);
    assert_int_equal(layers(&w, root), 2);
    world_close(&w);
}

/* The lowest layer that only this image needs, wherever its head is. */
static void a_clone_keeps_snapshots_of_its_own(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    uint32_t one = take(&w, "one", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    uint32_t first = image(&w, "c").head;
    uint32_t x = take(&w, "x", "c");
    take(&w, "y", "c");
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, x, NULL), 0);
    assert_int_equal(command(&w, META_IMAGE_CLONE, x, "d"), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, x, NULL), 0);
    assert_int_equal(flatten(&w, "c"), 0);
    assert_int_equal(w.result.id, first);
    assert_int_equal(flatten(&w, "d"), 0); /* at the same time, and of itself alone */
    assert_int_equal(w.result.id, image(&w, "d").head);
    assert_int_equal(flatten_all(&w, root), 2);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    fold_all(&w, root);
    assert_int_equal(image_delete(&w, "a"), 0);
    assert_int_equal(image_delete(&w, "d"), 0);
    assert_int_equal(layer(&w, first).parent, MAP_NO_LAYER);
    world_close(&w);
}

static void what_needs_no_other_image_is_not_flattened(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(flatten(&w, "a"), -EINVAL);
    assert_string_equal(w.result.message, "a is not a clone: it needs no other image");
    uint32_t one = take(&w, "one", "a");
    assert_int_equal(flatten(&w, "a"), -EINVAL);
    assert_int_equal(command(&w, META_IMAGE_FLATTEN, 99, NULL), -ENOENT);
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    assert_int_equal(give_up(&w, "c"), -ENOENT);
    assert_int_equal(command(&w, META_LAYER_FLATTENED, image(&w, "c").head, NULL), -ESTALE);
    world_close(&w);
}

/* The only one on a layer that nothing else needs: it would fold, and does when it is given up. */
static void a_layer_folds_or_is_flattened(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    take(&w, "one", "a");
    uint32_t two = take(&w, "two", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, two, "c"), 0);
    uint32_t head = image(&w, "c").head;
    assert_int_equal(flatten(&w, "c"), 0);
    struct map_snapshot t;
    assert_true(state_snapshot_by_name(w.state, root, "one", &t));
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, t.id, NULL), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, two, NULL), 0);
    assert_false(layer(&w, head).folds);
    assert_int_equal(give_up(&w, "c"), 0);
    assert_true(layer(&w, head).folds);
    /* Now what is below is its own, and gets what it lacks. */
    uint32_t below = layer(&w, head).parent;
    assert_int_equal(flatten(&w, "c"), 0);
    assert_int_equal(w.result.id, below);
    assert_int_equal(fold_all(&w, root), 1);
    assert_int_equal(image(&w, "c").head, below);
    assert_int_equal(flatten_all(&w, root), 1);
    assert_int_equal(image(&w, "c").head, below);
    world_close(&w);
}

static void a_deleted_clone_gets_nothing_more(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint32_t one = take(&w, "one", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    assert_int_equal(flatten(&w, "c"), 0);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_IMAGE_TRASH, .image_trash = {.name = "c"}}),
        0);
    assert_int_equal(flatten_all(&w, image(&w, "a").id), 0);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flattened_clone_outlives_its_original),
        cmocka_unit_test(a_clone_keeps_snapshots_of_its_own),
        cmocka_unit_test(what_needs_no_other_image_is_not_flattened),
        cmocka_unit_test(a_layer_folds_or_is_flattened),
        cmocka_unit_test(a_deleted_clone_gets_nothing_more),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
