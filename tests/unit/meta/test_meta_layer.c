/* Snapshots, clones and the tree of layers behind them: which layer is when, and for what reason. */

#include "tests/unit/meta/meta_images_world.h"

#include "base/prng.h"

/* ---- Taking ---- */

static void an_attempt_counts_for_itself_only(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(image_create(&w, "b"), 0);
    assert_int_equal(begin(&w, "s", "a\nb"), 0);
    uint64_t first = w.result.id;
    assert_int_equal(image(&w, "a").pending, first);
    assert_int_equal(image(&w, "b").pending, first);
    assert_int_equal(begin(&w, "t", "b"), -EBUSY);
    assert_int_equal(end(&w, "s", first, true), 0); /* given up */
    assert_int_equal(image(&w, "b").pending, 0);
    assert_int_equal(begin(&w, "s", "a\nb"), 0);
    uint64_t second = w.result.id;
    assert_int_not_equal(first, second);
    assert_int_equal(end(&w, "s", first, false), -ESTALE);
    assert_int_equal(image(&w, "a").head, 0);
    assert_int_equal(end(&w, "s", second, false), 0);
    assert_int_not_equal(image(&w, "a").head, 0);
    assert_int_not_equal(image(&w, "b").head, image(&w, "a").head);
    assert_int_equal(image(&w, "a").pending, 0);
    assert_int_equal(begin(&w, "s", "a"), -EEXIST);
    assert_int_equal(begin(&w, "t", "a\nnone"), -ENOENT);
    assert_int_equal(image(&w, "a").pending, 0);
    assert_int_equal(begin(&w, "not/../a name", ""), -EINVAL);
    world_close(&w);
}

/* Nodes of release 0.2 refuse it, and all nodes must apply a command alike. */
static void a_leading_underscore_needs_level_3(void **arg)
{
    struct world w;

    (void)arg;
    world_open_at(&w, 2);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(begin(&w, "__base__", "a"), -EINVAL);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_LEVEL_RAISE, .level_raise = {.level = 3}}),
        0);
    assert_int_equal(begin(&w, "_a b", "a"), -EINVAL);
    assert_int_equal(begin(&w, "-a", "a"), -EINVAL);
    assert_int_not_equal(take(&w, "__base__", "a"), 0);
    world_close(&w);
}

/* ---- The tree ---- */

static void a_snapshot_that_goes_leaves_nothing(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    uint32_t one = take(&w, "one", "a"), two = take(&w, "two", "a");
    assert_int_equal(layers(&w, root), 2);
    assert_int_equal(image_delete(&w, "a"), -EBUSY);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), -ENOENT);
    assert_int_equal(fold_all(&w, root), 1);
    struct map_snapshot t;
    assert_true(state_snapshot_get(w.state, two, &t));
    assert_int_equal(t.layer, 0); /* the first one has all that the second had */
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, two, NULL), 0);
    assert_int_equal(fold_all(&w, root), 1);
    assert_int_equal(layers(&w, root), 0);
    assert_int_equal(image(&w, "a").head, 0); /* as if there had never been one */
    assert_int_equal(image_delete(&w, "a"), 0);
    world_close(&w);
}

static struct map_layer layer_row(struct world *w, uint32_t id)
{
    struct map_layer l;

    assert_true(state_layer_get(w->state, id, &l));
    return l;
}

/* An image with three snapshots. `ids` gets the layers above the first one, from the bottom up. */
static void make_chain(struct world *w, uint32_t snapshots[3], uint32_t ids[3])
{
    static const char *const names[] = {"one", "two", "three"};

    assert_int_equal(image_create(w, "a"), 0);
    for (uint32_t i = 0; i < 3; i++) {
        snapshots[i] = take(w, names[i], "a");
        ids[i] = image(w, "a").head;
    }
}

static void an_empty_lower_layer_is_deleted_without_a_merge(void **arg)
{
    uint32_t snapshots[3], ids[3];
    struct world w;

    (void)arg;
    world_open(&w);
    make_chain(&w, snapshots, ids);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[2], NULL), 0);
    assert_int_equal(layer_row(&w, ids[2]).lower, MAP_LOWER_UNCHECKED);
    assert_true(merge_step(&w, ids[2], ids[1], META_MERGE_LOWER_EMPTY));
    assert_int_equal(layers(&w, image(&w, "a").id), 2);
    assert_int_equal(image(&w, "a").head, ids[2]);
    assert_int_equal(layer_row(&w, ids[2]).parent, ids[0]);
    assert_false(layer_row(&w, ids[2]).folds);
    world_close(&w);
}

static void an_empty_first_layer_stays_and_is_never_merged_into(void **arg)
{
    uint32_t snapshots[3], ids[3];
    struct world w;

    (void)arg;
    world_open(&w);
    make_chain(&w, snapshots, ids);
    const uint64_t root = image(&w, "a").id;
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[0], NULL), 0);
    assert_true(merge_step(&w, ids[0], 0, META_MERGE_LOWER_EMPTY));
    assert_int_equal(command(&w, META_IMAGE_CLONE, snapshots[2], "c"), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[1], NULL), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[2], NULL), 0);
    assert_int_equal(fold_all(&w, root), 1);
    assert_int_equal(image_delete(&w, "a"), -EBUSY); /* it is still the clone's parent */
    assert_int_equal(image_delete(&w, "c"), 0);
    assert_int_equal(fold_all(&w, root), 1);
    assert_int_equal(image(&w, "a").head, ids[0]);
    assert_int_equal(image_delete(&w, "a"), 0);
    assert_int_equal(layers(&w, root), 0);
    world_close(&w);
}

static void a_repeated_step_does_not_delete_the_next_lower_layer(void **arg)
{
    uint32_t snapshots[3], ids[3];
    struct world w;

    (void)arg;
    world_open(&w);
    make_chain(&w, snapshots, ids);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[2], NULL), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[1], NULL), 0);
    assert_true(merge_step(&w, ids[2], ids[1], META_MERGE_LOWER_EMPTY));
    assert_int_equal(layer_row(&w, ids[2]).lower, MAP_LOWER_UNCHECKED); /* the next merge */
    assert_false(merge_step(&w, ids[2], ids[1], META_MERGE_LOWER_EMPTY));
    assert_int_equal(layer_row(&w, ids[2]).parent, ids[0]);
    world_close(&w);
}

/* Two nodes may have asked, and one disk may count objects that are not its PGs'. */
static void a_lower_layer_that_receives_objects_is_not_deleted(void **arg)
{
    uint32_t snapshots[3], ids[3];
    struct world w;

    (void)arg;
    world_open(&w);
    make_chain(&w, snapshots, ids);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[2], NULL), 0);
    assert_false(merge_step(&w, ids[2], ids[1], META_MERGE_UPPER_EMPTY));
    assert_int_equal(command(&w, META_LAYER_FOLDED, ids[2], NULL), -ESTALE);
    assert_true(merge_step(&w, ids[2], ids[1], META_MERGE_LOWER_USED));
    assert_false(merge_step(&w, ids[2], ids[1], META_MERGE_LOWER_EMPTY));
    assert_true(merge_step(&w, ids[2], ids[1], META_MERGE_UPPER_EMPTY));
    assert_int_equal(image(&w, "a").head, ids[1]);
    world_close(&w);
}

static void a_lower_layer_that_a_flatten_has_filled_is_not_deleted(void **arg)
{
    (void)arg;
    for (int is_finished = 0; is_finished <= 1; is_finished++) {
        struct world w;
        world_open(&w);
        assert_int_equal(image_create(&w, "a"), 0);
        assert_int_equal(command(&w, META_IMAGE_CLONE, take(&w, "s", "a"), "c"), 0);
        const uint32_t lower = image(&w, "c").head;
        assert_int_equal(command(&w, META_SNAPSHOT_DELETE, take(&w, "t", "c"), NULL), 0);
        const uint32_t upper = image(&w, "c").head;
        assert_int_equal(command(&w, META_IMAGE_FLATTEN, image(&w, "c").id, NULL), 0);
        if (is_finished)
            assert_int_equal(command(&w, META_LAYER_FLATTENED, lower, NULL), 0);
        assert_true(merge_step(&w, upper, lower, META_MERGE_LOWER_EMPTY));
        const struct map_layer l = layer_row(&w, upper);
        assert_int_equal(l.parent, lower);
        assert_true(map_layer_moves_down(&l));
        world_close(&w);
    }
}

static void a_merge_that_began_at_level_4_ends_at_level_5(void **arg)
{
    uint32_t snapshots[3], ids[3];
    struct world w;

    (void)arg;
    world_open_at(&w, 4);
    make_chain(&w, snapshots, ids);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[2], NULL), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshots[0], NULL), 0);
    assert_int_equal(layer_row(&w, ids[2]).lower, MAP_LOWER_USED);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_LEVEL_RAISE, .level_raise = {.level = 5}}),
        0);
    assert_false(merge_step(&w, ids[2], ids[1], META_MERGE_LOWER_EMPTY));
    const struct meta_merge_step steps[] = {{ids[0], 0, META_MERGE_UPPER_EMPTY},
                                            {ids[2], ids[1], META_MERGE_UPPER_EMPTY}};
    assert_int_equal(apply(&w, &(struct meta_command){.kind = META_MERGES_ADVANCE,
                                                      .merges_advance = {steps, 2}}),
                     0);
    assert_int_equal(layers(&w, image(&w, "a").id), 1);
    world_close(&w);
}

static void a_layer_under_a_clone_stays(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    uint32_t one = take(&w, "one", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), -EEXIST);
    assert_int_equal(image(&w, "c").root, root);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    assert_int_equal(fold_all(&w, root), 0); /* two need it */
    assert_int_equal(image_delete(&w, "a"), -EBUSY);
    assert_int_equal(image_delete(&w, "c"), 0);
    assert_int_equal(fold_all(&w, root), 1);
    assert_int_equal(image(&w, "a").head, 0);
    assert_int_equal(image_delete(&w, "a"), 0);
    world_close(&w);
}

static void a_rollback_drops_what_was_written_since(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    uint32_t one = take(&w, "one", "a"), before = image(&w, "a").head;
    uint32_t epoch = image(&w, "a").epoch;
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, one, NULL), 0);
    assert_int_equal(image(&w, "a").epoch, epoch + 1);
    assert_int_not_equal(image(&w, "a").head, before);
    assert_int_equal(layers(&w, root), 1); /* the new head alone */
    world_close(&w);
}

static void an_image_grows_and_gets_another_name(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(image_create(&w, "b"), 0);
    struct meta_command c = {.kind = META_IMAGE_CHANGE,
                             .image_change = {.image = image(&w, "a").id, .size = 1 << 19}};
    assert_int_equal(apply(&w, &c), -EINVAL);
    c.image_change.size = 1 << 21;
    assert_int_equal(apply(&w, &c), 0);
    assert_int_equal(image(&w, "a").size, 1 << 21);
    c.image_change.size = 0;
    c.image_change.new_name = "b";
    assert_int_equal(apply(&w, &c), -EEXIST);
    c.image_change.new_name = "../b";
    assert_int_equal(apply(&w, &c), -EINVAL);
    c.image_change.new_name = "c";
    assert_int_equal(apply(&w, &c), 0);
    assert_int_equal(image(&w, "c").id, c.image_change.image);
    assert_int_equal(image(&w, "c").size, 1 << 21);
    assert_int_equal(image_create(&w, "a"), 0); /* its old name is free */
    world_close(&w);
}

/* ---- Any order ---- */

static void flatten(struct world *w, const char *name, bool lost)
{
    struct map_image i;

    if (state_image_by_name(w->state, name, &i))
        apply(w, &(struct meta_command){.kind = META_IMAGE_FLATTEN,
                                        .image_flatten = {.image = i.id, .cancel = lost}});
}

static void find_lower_layers_empty(struct world *w, uint64_t root)
{
    uint32_t count;
    uint64_t *ids = state_layers_of(w->state, root, &count);
    struct map_layer l;

    for (uint32_t i = 0; i < count; i++) {
        if (state_layer_get(w->state, (uint32_t)ids[i], &l) && l.parent != 0)
            merge_step(w, l.id, l.parent, META_MERGE_LOWER_EMPTY);
    }
    free(ids);
}

/* What may be, by the words of apply_layer.c, after anything that was done. */
static void tree_check(struct world *w, uint64_t root)
{
    uint32_t count;
    uint64_t *ids = state_layers_of(w->state, root, &count);
    struct map_layer l, parent;

    for (uint32_t i = 0; i < count; i++) {
        assert_true(state_layer_get(w->state, (uint32_t)ids[i], &l));
        if (l.parent != 0 && l.parent != MAP_NO_LAYER)
            assert_true(state_layer_get(w->state, l.parent, &parent));
        assert_false(l.flattens != 0 && (l.folds || l.parent == MAP_NO_LAYER));
        uint32_t children = 0;
        struct map_layer other;
        for (uint32_t k = 0; k < count; k++) {
            assert_true(state_layer_get(w->state, (uint32_t)ids[k], &other));
            children += other.parent == l.id;
            assert_false(l.folds && other.folds && other.parent == l.id); /* one fold at a time */
            assert_false(l.folds && other.id != l.id && other.parent == l.parent);
        }
        bool is_named = l.image != 0 || state_snapshots_of(w->state, root, l.id) > 0;
        assert_true(is_named || children > 0);
        if (l.folds) {
            assert_int_equal(state_snapshots_of(w->state, root, l.parent), 0);
        }
    }
    free(ids);
}

static void names_go_in_any_order(void **arg)
{
    struct world w;
    struct prng p;

    (void)arg;
    prng_init(&p, 11);
    for (uint32_t round = 0; round < 60; round++) {
        uint32_t snapshots[32], count = 0, clones = 0;
        char name[16];
        world_open(&w);
        assert_int_equal(image_create(&w, "a"), 0);
        uint64_t root = image(&w, "a").id;
        for (uint32_t step = 0; step < 30; step++) {
            uint32_t what = (uint32_t)prng_below(&p, 9);
            snprintf(name, sizeof(name), "n%u", step);
            if (what < 2 || count == 0) {
                snapshots[count++] = take(&w, name, "a");
            } else if (what == 2) {
                clones +=
                    command(&w, META_IMAGE_CLONE, snapshots[prng_below(&p, count)], name) == 0;
            } else if (what == 3) {
                command(&w, META_IMAGE_ROLLBACK, snapshots[prng_below(&p, count)], NULL);
            } else if (what == 4) {
                command(&w, META_SNAPSHOT_DELETE, snapshots[prng_below(&p, count)], NULL);
            } else if (what == 5) {
                fold_all(&w, root);
            } else if (what == 6) {
                snprintf(name, sizeof(name), "n%u", (uint32_t)prng_below(&p, step + 1));
                flatten(&w, name, prng_chance(&p, 1, 4));
            } else if (what == 7) {
                find_lower_layers_empty(&w, root);
            } else {
                flatten_all(&w, root);
            }
            tree_check(&w, root);
        }
        for (uint32_t i = 0; i < count; i++)
            command(&w, META_SNAPSHOT_DELETE, snapshots[i], NULL);
        for (uint32_t step = 0; step < 30; step++) {
            snprintf(name, sizeof(name), "n%u", step);
            clones -= image_delete(&w, name) == 0;
            tree_check(&w, root);
        }
        assert_int_equal(clones, 0);
        fold_all(&w, root);
        assert_int_equal(layers(&w, root), 0);
        assert_int_equal(image_delete(&w, "a"), 0);
        world_close(&w);
    }
}

/* Its data is an image, too, but what begins with it is a volume. */
static void volumes_have_snapshots(void **state)
{
    (void)state;
    struct map_snapshot t;
    struct map_volume v, clone;
    struct world w;

    world_open(&w);
    const struct meta_command create = {
        .kind = META_VOLUME_CREATE,
        .volume_create = {.name = "files", .kind = MAP_VOLUME_FILES, .pool = 1}};
    assert_int_equal(apply(&w, &create), 0);
    assert_int_equal(image_create(&w, "files"), 0);
    assert_true(state_volume_by_name(w.state, "files", &v));
    assert_int_equal(begin(&w, "s", "volume:none"), -ENOENT);
    assert_int_equal(begin(&w, "s", "volume:files\nfiles"), 0);
    assert_int_equal(end(&w, "s", w.result.id, false), 0);
    assert_true(state_snapshot_by_name(w.state, image(&w, "files").id, "s", &t));
    assert_true(state_snapshot_by_name(w.state, v.image, "s", &t));

    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, t.id, NULL), -EINVAL);
    assert_int_equal(command(&w, META_IMAGE_CLONE, t.id, "files"), -EEXIST);
    assert_int_equal(command(&w, META_IMAGE_CLONE, t.id, "clone"), 0);
    assert_true(state_volume_by_name(w.state, "clone", &clone));
    assert_int_equal(clone.kind, MAP_VOLUME_FILES);
    assert_int_equal(clone.id, w.result.id);
    const struct meta_command delete = {.kind = META_VOLUME_DELETE,
                                        .volume_delete = {.name = "files"}};
    assert_int_equal(apply(&w, &delete), -EBUSY);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, t.id, NULL), 0);
    assert_int_equal(apply(&w, &delete), -EBUSY);
    assert_int_equal(apply(&w, &(struct meta_command){.kind = META_VOLUME_DELETE,
                                                      .volume_delete = {.name = "clone"}}),
                     0);
    assert_int_equal(apply(&w, &delete), 0);
    assert_int_equal(layers(&w, v.image), 0);
    world_close(&w);
}

static void one_snapshot_has_many_images_of_long_names(void **state)
{
    static char list[META_SNAPSHOT_IMAGES_MAX * META_NAME_MAX];
    char name[META_NAME_MAX];
    size_t len = 0;
    struct world w;

    (void)state;
    world_open(&w);
    for (uint32_t i = 0; i < META_SNAPSHOT_IMAGES_MAX; i++) {
        snprintf(name, sizeof(name), "disk-%0100u", i);
        assert_int_equal(image_create(&w, name), 0);
        len += (size_t)snprintf(list + len, sizeof(list) - len, "%s%s", i > 0 ? "\n" : "", name);
    }
    take(&w, "all", list);
    assert_int_equal(state_count(w.state, META_TABLE_SNAPSHOT), META_SNAPSHOT_IMAGES_MAX);
    world_close(&w);
}

static void without_numbers_a_clone_or_a_rollback_changes_nothing(void **state)
{
    struct world w;

    (void)state;
    world_open(&w);
    assert_int_equal(image_create(&w, "last"), 0);
    const uint32_t snapshot = take(&w, "one", "last");
    w.state->cluster.image_last = UINT32_MAX - 1;
    assert_int_equal(command(&w, META_IMAGE_CLONE, snapshot, "clone"), -ENOSPC);
    w.state->cluster.image_last = UINT32_MAX;
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, snapshot, NULL), -ENOSPC);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_attempt_counts_for_itself_only),
        cmocka_unit_test(a_leading_underscore_needs_level_3),
        cmocka_unit_test(a_snapshot_that_goes_leaves_nothing),
        cmocka_unit_test(an_empty_lower_layer_is_deleted_without_a_merge),
        cmocka_unit_test(an_empty_first_layer_stays_and_is_never_merged_into),
        cmocka_unit_test(a_repeated_step_does_not_delete_the_next_lower_layer),
        cmocka_unit_test(a_lower_layer_that_receives_objects_is_not_deleted),
        cmocka_unit_test(a_lower_layer_that_a_flatten_has_filled_is_not_deleted),
        cmocka_unit_test(a_merge_that_began_at_level_4_ends_at_level_5),
        cmocka_unit_test(a_layer_under_a_clone_stays),
        cmocka_unit_test(a_rollback_drops_what_was_written_since),
        cmocka_unit_test(an_image_grows_and_gets_another_name),
        cmocka_unit_test(names_go_in_any_order),
        cmocka_unit_test(volumes_have_snapshots),
        cmocka_unit_test(one_snapshot_has_many_images_of_long_names),
        cmocka_unit_test(without_numbers_a_clone_or_a_rollback_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
