/* Deletion in any order, and creation in one step, in the state machine. */

#include "base/layer.h"
#include "base/prng.h"
#include "meta/map/readers.h"
#include "tests/unit/meta/meta_images_world.h"

enum { ANY = META_RETIRE_ANY_ORDER, KEEP = ANY | META_RETIRE_KEEP_SNAPSHOTS };

static int retire(struct world *w, const char *name, uint32_t flags)
{
    return apply(w, &(struct meta_command){
                        .kind = META_IMAGE_RETIRE,
                        .image_retire = {.name = name, .flags = flags, .unused_epoch = 1}});
}

static void assert_nothing_is_left(struct world *w)
{
    static const enum meta_table tables[] = {META_TABLE_IMAGE, META_TABLE_LAYER, META_TABLE_TRASH,
                                             META_TABLE_SNAPSHOT, META_TABLE_NOTE};

    for (size_t n = 0; n < COUNT_OF(tables); n++)
        assert_int_equal(state_count(w->state, tables[n]), 0);
}

static void assert_chain_is_whole(struct world *w, uint64_t root, uint32_t number)
{
    struct map_layer l = {0};
    struct map_image i;

    for (; number != 0 && number != MAP_NO_LAYER; number = l.parent)
        assert_true(state_layer_get(w->state, number, &l));
    assert_true(number == MAP_NO_LAYER || state_image_get(w->state, root, &i));
}

static void assert_all_can_be_read(struct world *w)
{
    struct map_snapshot t;
    struct map_image i;

    for (uint32_t id = 1; id <= w->state->cluster.image_last; id++) {
        if (state_snapshot_get(w->state, id, &t)) {
            assert_true(state_image_get(w->state, t.image, &i));
            assert_chain_is_whole(w, t.root, t.layer);
        } else if (state_image_get(w->state, id, &i)) {
            assert_true(i.head != 0 || i.root == i.id);
            assert_chain_is_whole(w, i.root, i.head);
        }
    }
}

/* Whatever has this number: an image, a snapshot, or something in the trash. */
static void delete_any(struct world *w, uint32_t id, uint32_t flags)
{
    struct map_image i;

    if (state_image_get(w->state, id, &i) && map_image_is_device(&i))
        assert_int_equal(retire(w, i.name, flags), 0);
    else if (command(w, META_SNAPSHOT_DELETE, id, NULL) != 0)
        command(w, META_IMAGE_PURGE, id, NULL);
}

static void random_step(struct world *w, struct prng *prng, const char *name)
{
    static const enum meta_kind others[] = {
        META_IMAGE_CLONE,     META_IMAGE_CLONE,  META_IMAGE_ROLLBACK, META_IMAGE_FLATTEN,
        META_LAYER_FLATTENED, META_LAYER_FOLDED, META_IMAGE_RESTORE};
    const uint32_t id = 1 + (uint32_t)prng_below(prng, w->state->cluster.image_last);
    const uint64_t choice = prng_below(prng, 8);
    struct map_image i;
    struct map_layer l;
    const bool is_image = state_image_get(w->state, id, &i) && map_image_is_device(&i);

    if (state_layer_get(w->state, id, &l) && l.lower == MAP_LOWER_UNCHECKED) {
        merge_step(w, id, l.parent, choice < 4 ? META_MERGE_LOWER_USED : META_MERGE_LOWER_EMPTY);
    } else if (is_image && (choice == 0 || w->state->cluster.image_last < 4)) {
        take(w, name, i.name);
    } else if (is_image && choice == 1) {
        if (id % 2 == 1) /* its live clones then share a layer */
            command(w, META_IMAGE_CLOSE, 0, i.name);
        assert_int_equal(begin(w, name, i.name), 0);
        assert_int_equal(
            apply(w,
                  &(struct meta_command){
                      .kind = META_IMAGE_PROVISION,
                      .image_provision = {.name = name, .source = id, .attempt = w->result.id}}),
            0);
    } else if (choice == 2) {
        delete_any(w, id, (uint32_t)prng_below(prng, 8) | ANY);
    } else {
        command(w, others[prng_below(prng, COUNT_OF(others))], id, name);
    }
}

static void a_family_goes_in_any_order_and_leaves_nothing(void **state)
{
    struct world w;
    struct prng prng;
    char name[16];

    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        world_open(&w);
        prng_init(&prng, seed);
        assert_int_equal(image_create(&w, "first"), 0);
        for (uint32_t step = 0; step < 150; step++) {
            snprintf(name, sizeof(name), "n%u", step);
            random_step(&w, &prng, name);
            assert_all_can_be_read(&w);
        }
        for (uint32_t id = 1; id <= w.state->cluster.image_last; id++) {
            delete_any(&w, id, KEEP);
            fold_all(&w, 1);
            assert_all_can_be_read(&w);
        }
        command(&w, META_IMAGE_PURGE, 1, NULL);
        assert_nothing_is_left(&w);
        world_close(&w);
    }
}

static bool chain_has(const struct map *m, uint64_t top, uint64_t layer)
{
    while (top != 0 && top != layer)
        top = map_layer_below(m, top);
    return top != 0;
}

static bool image_reads(const struct map *m, const struct map_image *i, uint64_t layer)
{
    for (const struct map_snapshot *t = m->snapshots; t < m->snapshots + m->snapshots_count; t++) {
        if (t->image == i->id && chain_has(m, store_layer(t->root, t->layer), layer))
            return true;
    }
    return map_hidden(m, i->id) == NULL && chain_has(m, store_layer(i->root, i->head), layer);
}

static void assert_readers(const struct map *m, uint64_t layer, uint64_t other_layer)
{
    struct readers readers = readers_find(m, (uint64_t[]){layer, other_layer}, 2);
    char name[READERS_NAME_MAX];
    uint32_t count = 0;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (!image_reads(m, i, layer) && !image_reads(m, i, other_layer))
            continue;
        assert_true(count < readers.count);
        assert_ptr_equal(readers.images[count++], i);
        readers_name(m, i, name);
        assert_int_equal(strncmp(name, "deleted:", 8) == 0, map_image_is_deleted(i));
    }
    assert_int_equal(readers.count, count);
    readers_free(&readers);
}

static void the_readers_of_a_layer_are_the_images_whose_chains_have_it(void **state)
{
    struct world w;
    struct prng prng;
    struct pack rows;
    struct map *m;
    char name[16];

    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        world_open(&w);
        prng_init(&prng, seed);
        assert_int_equal(image_create(&w, "first"), 0);
        for (uint32_t step = 0; step < 150; step++) {
            snprintf(name, sizeof(name), "n%u", step);
            random_step(&w, &prng, name);
        }
        pack_init_growing(&rows);
        meta_state_rows_all(w.state, &rows);
        assert_int_equal(map_build(NULL, (struct slice){rows.base, rows.len}, 1, &m), 0);
        assert_readers(m, 1, 1);
        for (const struct map_layer *l = m->layers; l < m->layers + m->layers_count; l++) {
            const struct map_layer *other = &m->layers[prng_below(&prng, m->layers_count)];
            assert_readers(m, store_layer(1, l->id), store_layer(1, UINT32_MAX - 1));
            assert_readers(m, store_layer(1, l->id), store_layer(1, other->id));
        }
        map_free(m);
        pack_deinit(&rows);
        world_close(&w);
    }
}

static void a_hidden_parent_cannot_come_back_and_goes_when_its_clone_is_flat(void **state)
{
    struct world w;

    (void)state;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    const uint32_t snapshot = take(&w, "s", "a");
    assert_int_equal(command(&w, META_IMAGE_CLONE, snapshot, "b"), 0);
    assert_int_equal(retire(&w, "a", 0), -EBUSY);
    assert_int_equal(retire(&w, "a", KEEP), 0);
    assert_int_equal(command(&w, META_IMAGE_RESTORE, 1, ""), -ENOENT);
    assert_int_equal(command(&w, META_IMAGE_PURGE, 1, NULL), -ENOENT);
    assert_int_equal(command(&w, META_IMAGE_ROLLBACK, snapshot, NULL), -EINVAL);
    assert_int_equal(command(&w, META_SNAPSHOT_DELETE, snapshot, NULL), 0);
    assert_int_equal(command(&w, META_IMAGE_FLATTEN, image(&w, "b").id, NULL), 0);
    assert_true(apply_is_hidden(w.state, 1));
    assert_int_equal(flatten_all(&w, 1), 1);
    assert_int_equal(state_count(w.state, META_TABLE_IMAGE), 1);
    world_close(&w);
}

static void a_new_epoch_since_the_question_counts_as_use(void **state)
{
    struct world w;

    (void)state;
    world_open(&w);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(image_create(&w, "b"), 0);
    assert_int_equal(apply(&w, &(struct meta_command){.kind = META_IMAGE_FENCE,
                                                      .image_fence = {.image = 1, .epoch = 1}}),
                     0);
    assert_int_equal(retire(&w, "a", META_RETIRE_IF_UNUSED), -EBUSY);
    assert_int_equal(retire(&w, "b", META_RETIRE_IF_UNUSED), 0);
    world_close(&w);
}

static void level_2_behaves_as_it_was_released(void **state)
{
    char label[200] = "";
    const struct meta_command resize = {.kind = META_IMAGE_CHANGE,
                                        .image_change = {.image = 1, .size = 1 << 20}};
    const struct meta_command relabel = {.kind = META_IMAGE_SET,
                                         .image_set = {.name = "a", .labels = label}};
    struct world w;

    (void)state;
    for (uint32_t level = 2; level <= 3; level++) {
        world_open_at(&w, level);
        assert_int_equal(image_create(&w, "a"), 0);
        assert_int_equal(apply(&w, &resize), level == 2 ? -EINVAL : 0);
        memset(label, 'x', 64);
        assert_int_equal(apply(&w, &relabel), level == 2 ? -EINVAL : 0);
        memset(label, 'x', sizeof(label) - 1);
        assert_int_equal(apply(&w, &relabel), level == 2 ? -ENOTSUP : 0);
        assert_int_equal(retire(&w, "a", ANY), level == 2 ? -ENOTSUP : 0);
        world_close(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_family_goes_in_any_order_and_leaves_nothing),
        cmocka_unit_test(the_readers_of_a_layer_are_the_images_whose_chains_have_it),
        cmocka_unit_test(a_hidden_parent_cannot_come_back_and_goes_when_its_clone_is_flat),
        cmocka_unit_test(a_new_epoch_since_the_question_counts_as_use),
        cmocka_unit_test(level_2_behaves_as_it_was_released),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
