/* Deleted images that can be had back: commands, and which of them goes when. */

#include "tests/unit/meta/meta_images_world.h"

#include <string.h>

#include "base/layer.h"
#include "meta/map/needs.h"
#include "meta/leader/trash.h"

static int trash(struct world *w, const char *name, uint64_t time_ms)
{
    return apply(w, &(struct meta_command){.kind = META_IMAGE_TRASH,
                                           .image_trash = {.name = name},
                                           .time_ms = time_ms});
}

static uint64_t trashed_id(struct world *w, const char *name, uint64_t time_ms)
{
    assert_int_equal(trash(w, name, time_ms), 0);
    return w->result.id;
}

static void a_deleted_image_comes_back_as_it_was(void **arg)
{
    struct map_image i;
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const struct map_image before = image(&w, "a");
    uint64_t id = trashed_id(&w, "a", 5);
    assert_int_equal(id, before.id);
    assert_false(state_image_by_name(w.state, "a", &i));
    assert_int_equal(trash(&w, "a", 6), -ENOENT);
    assert_true(state_image_get(w.state, id, &i));
    assert_int_equal(i.epoch, before.epoch + 1);         /* its clients are cut off */
    assert_int_equal(image_delete(&w, i.name), -ENOENT); /* by no name it can be asked for */
    assert_int_equal(trash(&w, i.name, 6), -ENOENT);
    assert_int_equal(begin(&w, "s", i.name), -ENOENT);

    assert_int_equal(image_create(&w, "a"), 0); /* a script makes the next one */
    assert_int_equal(command(&w, META_IMAGE_RESTORE, id, ""), -EEXIST);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, id, "../a"), -EINVAL);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, id, "b"), 0);
    assert_int_equal(image(&w, "b").id, id);
    assert_int_equal(image(&w, "b").size, before.size);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, id, "c"), -ENOENT);
    assert_int_equal(state_count(w.state, META_TABLE_TRASH), 0);
    world_close(&w);
}

static void a_purged_image_is_gone(void **arg)
{
    struct map_image i;
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t id = image(&w, "a").id;
    assert_int_equal(command(&w, META_IMAGE_PURGE, id, NULL), -ENOENT); /* it is in use */
    assert_int_equal(trashed_id(&w, "a", 5), id);
    assert_int_equal(command(&w, META_IMAGE_PURGE, id, NULL), 0);
    assert_false(state_image_get(w.state, id, &i));
    assert_int_equal(command(&w, META_IMAGE_PURGE, id, NULL), -ENOENT);
    world_close(&w);
}

/* After a rollback they are on two branches. */
static void an_image_takes_its_snapshots_along(void **arg)
{
    struct map_snapshot t;
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint32_t one = take(&w, "one", "a"), two = take(&w, "two", "a");
    take(&w, "three", "a");
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, one, NULL), 0);
    take(&w, "four", "a");
    const struct map_image before = image(&w, "a");
    assert_int_equal(image_delete(&w, "a"), -EBUSY); /* past the trash */
    assert_int_equal(trashed_id(&w, "a", 5), before.id);
    assert_int_equal(state_count(w.state, META_TABLE_SNAPSHOT), 4);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, before.id, "b"), 0);
    assert_int_equal(image(&w, "b").head, before.head);
    assert_true(state_snapshot_by_name(w.state, before.id, "two", &t));
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, two, NULL), 0);

    assert_int_equal(command(&w, META_IMAGE_CLONE, two, "c"), 0);
    assert_int_equal(trash(&w, "b", 6), -EBUSY);
    assert_string_equal(w.result.message, "c began as a clone of b, and is still there");
    uint64_t clone = image(&w, "c").id;
    assert_int_equal(command(&w, META_IMAGE_FLATTEN, clone, NULL), 0);
    assert_int_equal(flatten_all(&w, before.id), 1);
    take(&w, "of-clone", "c");
    assert_int_equal(trashed_id(&w, "b", 7), before.id);
    assert_int_equal(command(&w, META_IMAGE_PURGE, before.id, NULL), 0);
    assert_int_equal(state_count(w.state, META_TABLE_SNAPSHOT), 1);
    assert_int_equal(layers(&w, before.id), 2); /* the clone's, which stay as they are */
    assert_int_equal(fold_all(&w, before.id), 0);
    assert_int_equal(trashed_id(&w, "c", 8), clone);
    assert_int_equal(command(&w, META_IMAGE_PURGE, clone, NULL), 0);
    assert_int_equal(layers(&w, before.id), 0);
    world_close(&w);
}

/* A clone in the middle goes with its snapshots, and what is above it keeps what it needs. */
static void a_clone_with_a_clone_is_purged_with_its_snapshots(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint64_t root = image(&w, "a").id;
    assert_int_equal(command(&w, META_IMAGE_CLONE, take(&w, "one", "a"), "b"), 0);
    assert_int_equal(command(&w, META_IMAGE_CLONE, take(&w, "two", "b"), "c"), 0);
    take(&w, "three", "b");
    uint64_t middle = trashed_id(&w, "b", 5);
    assert_int_equal(command(&w, META_IMAGE_PURGE, middle, NULL), 0);
    assert_int_equal(state_count(w.state, META_TABLE_SNAPSHOT), 1);
    assert_int_equal(fold_all(&w, root), 1); /* what b had, and c lies on, becomes c's */
    assert_int_equal(layers(&w, root), 2);   /* the heads of a and c */
    world_close(&w);
}

/* A script that deletes clones, their snapshot and the template goes on working. */
static void a_template_follows_its_clones_into_the_trash(void **arg)
{
    struct world w;

    (void)arg;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    uint32_t one = take(&w, "one", "a");
    uint64_t root = image(&w, "a").id;
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    assert_int_equal(trash(&w, "a", 5), -EBUSY);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    assert_int_equal(trash(&w, "a", 5), -EBUSY);
    uint64_t clone = trashed_id(&w, "c", 6);
    assert_int_equal(image_delete(&w, "a"), -EBUSY);
    assert_non_null(strstr(w.result.message, "c, in the trash, began as a clone of a"));
    assert_int_equal(trashed_id(&w, "a", 6), root);
    assert_int_equal(command(&w, META_IMAGE_PURGE, root, NULL), -EBUSY);
    assert_int_equal(command(&w, META_IMAGE_PURGE, clone, NULL), 0);
    fold_all(&w, root);
    assert_int_equal(command(&w, META_IMAGE_PURGE, root, NULL), 0);
    assert_int_equal(layers(&w, root), 0);
    world_close(&w);
}

static void the_trash_holds_so_many_and_no_more(void **arg)
{
    struct map_trashed t;
    struct world w;
    char name[16];

    (void)arg;
    world_open(&w);
    uint64_t first = 0, second = 0;
    assert_int_equal(image_create(&w, "a"), 0); /* the oldest of all stays for its clone */
    uint32_t one = take(&w, "one", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, one, "c"), 0);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, one, NULL), 0);
    uint64_t clone = trashed_id(&w, "c", 1), root = trashed_id(&w, "a", 2);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, clone, ""), 0);
    for (uint32_t i = 0; i <= META_TRASH_MAX; i++) {
        snprintf(name, sizeof(name), "i%u", i);
        assert_int_equal(image_create(&w, name), 0);
        uint64_t id = trashed_id(&w, name, 10 + i);
        first = i == 0 ? id : first;
        second = i == 1 ? id : second;
    }
    assert_int_equal(state_count(w.state, META_TABLE_TRASH), META_TRASH_MAX);
    assert_false(state_trashed_get(w.state, first, &t));
    assert_false(state_trashed_get(w.state, second, &t));
    assert_true(state_trashed_get(w.state, root, &t));
    world_close(&w);
}

/* ---- Which one goes when ---- */

static void the_oldest_goes_when_its_time_has_come(void **arg)
{
    static const uint64_t day_ms = 86400000;
    struct map_image images[] = {{.id = 1, .root = 1, .pool = 1},
                                 {.id = 2, .root = 2, .pool = 2},
                                 {.id = 3, .root = 1, .pool = 1}};
    struct map_trashed trashed[] = {{.id = 1, .name = "a", .deleted_ms = 1000},
                                    {.id = 2, .name = "b", .deleted_ms = 2000},
                                    {.id = 3, .name = "a", .deleted_ms = 3000}};
    struct map_layer clone = {.id = 9, .root = 1, .image = 3};
    struct map m = {.images = images, .images_count = 3, .trash = trashed, .trash_count = 3};

    (void)arg;
    assert_int_equal(trash_due(&m, 500), 0); /* by a clock that was set back */
    assert_int_equal(trash_due(&m, 7 * day_ms), 0);
    assert_int_equal(trash_due(&m, 7 * day_ms + 1000), 1);
    assert_int_equal(map_trash_oldest(&m, 2)->id, 2);
    assert_null(map_trash_oldest(&m, 5));
    assert_int_equal(map_trashed_by_name(&m, "a")->id, 3);
    assert_int_equal(map_trashed_by_name(&m, "1")->id, 1);
    assert_null(map_trashed_by_name(&m, "4"));
    m.layers = &clone;
    m.layers_count = 1;
    assert_int_equal(trash_due(&m, 8 * day_ms), 2); /* the clone before its root */
}

/*
 * Image 1 and its clones 2 and 3. Layers: 0 <- 10 <- 11 (head of 1), 10 <- 12 <- 13 (head of 2, with a
 * snapshot of 12), 0 <- 14 (head of 3). Image 4 never had a snapshot.
 */
static void a_layer_knows_what_needs_it(void **arg)
{
    struct map_image images[] = {{.id = 1, .root = 1, .head = 11},
                                 {.id = 2, .root = 1, .head = 13},
                                 {.id = 3, .root = 1, .head = 14},
                                 {.id = 4, .root = 4}};
    struct map_layer layers[] = {{.id = 10, .root = 1, .parent = 0},
                                 {.id = 11, .root = 1, .parent = 10, .image = 1},
                                 {.id = 12, .root = 1, .parent = 10},
                                 {.id = 13, .root = 1, .parent = 12, .image = 2},
                                 {.id = 14, .root = 1, .parent = 0, .image = 3}};
    struct map_snapshot snapshots[] = {{.id = 20, .image = 2, .root = 1, .layer = 12}};
    struct map_trashed trashed[] = {{.id = 2, .name = "b", .deleted_ms = 1},
                                    {.id = 3, .name = "c", .deleted_ms = 2},
                                    {.id = 4, .name = "d", .deleted_ms = 3}};
    struct map m = {.revision = 1,
                    .images = images,
                    .images_count = COUNT_OF(images),
                    .layers = layers,
                    .layers_count = COUNT_OF(layers),
                    .snapshots = snapshots,
                    .snapshots_count = COUNT_OF(snapshots),
                    .trash = trashed,
                    .trash_count = COUNT_OF(trashed)};
    struct needs n = {0};

    (void)arg;
    needs_look(&n, &m);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 0)), NEEDS_LIVE);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 10)), NEEDS_LIVE);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 12)), 2);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 13)), 2);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 14)), 3);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 15)), 0);
    assert_int_equal(needs_of(&n, &m, store_layer(4, 0)), 4);
    assert_int_equal(needs_of(&n, &m, store_layer(5, 0)), 0);

    trashed[0].id = 1; /* in place of its clone */
    snapshots[0].image = 1;
    m.revision++;
    needs_look(&n, &m);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 11)), 1);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 12)), NEEDS_LIVE); /* of the clone */
    layers[4].parent = 10;
    layers[2].image = layers[3].image = 0;
    m.revision++;
    needs_look(&n, &m);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 12)), 1);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 13)), 0);
    assert_int_equal(needs_of(&n, &m, store_layer(1, 10)), 3); /* also if it has no data itself */
    assert_int_equal(needs_of(&n, &m, store_layer(1, 0)), 3);
    needs_free(&n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_image_comes_back_as_it_was),
        cmocka_unit_test(a_purged_image_is_gone),
        cmocka_unit_test(an_image_takes_its_snapshots_along),
        cmocka_unit_test(a_clone_with_a_clone_is_purged_with_its_snapshots),
        cmocka_unit_test(a_template_follows_its_clones_into_the_trash),
        cmocka_unit_test(the_trash_holds_so_many_and_no_more),
        cmocka_unit_test(a_layer_knows_what_needs_it),
        cmocka_unit_test(the_oldest_goes_when_its_time_has_come),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
