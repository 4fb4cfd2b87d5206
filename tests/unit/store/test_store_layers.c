/* An object with many layers: pins of some of them (T19), and the index's crowds. SWEEP=full runs more seeds. */

#include "store/index/crowd.h"
#include "test_store_model.h"

enum { AMPLE = 64 << 20, TINY = 64 << 10, LAYERS_MAX = 2000, OBJECTS = 2, ROOT = 1 };

/* Layer 0 is the template. */
static uint32_t parents[LAYERS_MAX];
static uint64_t steps_down;

static uint64_t layer_below(const void *arg, uint64_t image)
{
    (void)arg;
    steps_down++;
    return store_layer_number(image) != 0 ? store_layer(ROOT, parents[store_layer_number(image)])
                                          : 0;
}

static struct expected *layer_of(struct model *m, uint32_t layer, uint32_t object)
{
    return &m->objects[layer * OBJECTS + object];
}

/* All layers are clones of the template, and empty. */
static void family_init(struct model *m, uint32_t layers, uint64_t seed)
{
    m->count = layers * OBJECTS;
    m->turn = 1;
    m->below = layer_below;
    model_init(m, seed);
    for (uint32_t i = 0; i < m->count; i++)
        m->objects[i].id = (struct store_id){store_layer(ROOT, i / OBJECTS), i % OBJECTS};
    memset(parents, 0, sizeof(parents));
}

static int pin_start(struct model *m, struct model_pin *p, const struct expected *e,
                     enum store_reach reach)
{
    *p = (struct model_pin){.pin = {.id = e->id, .done = model_on_pinned, .reach = (uint8_t)reach}};
    const int result = store_pin(m->w.store, &p->pin);
    p->is_done = result != -EINPROGRESS;
    p->pin.result = result;
    return result;
}

static int pin(struct model *m, struct model_pin *p, const struct expected *e,
               enum store_reach reach)
{
    pin_start(m, p, e, reach);
    model_wait(m, &p->is_done);
    return p->pin.result;
}

static void check_layer(struct model *m, const struct expected *e)
{
    struct store_object o = {0};

    assert_int_equal(store_lookup(m->w.store, &e->id, &o), e->version != 0);
    assert_int_equal(o.version, e->version);
}

static void check_pinned(struct model *m, const struct store_pin *p)
{
    uint32_t layer = store_layer_number(p->id.image);

    check_layer(m, layer_of(m, layer, (uint32_t)p->id.object));
    while (p->reach != STORE_ONE_LAYER && layer != 0)
        check_layer(m, layer_of(m, layer = parents[layer], (uint32_t)p->id.object));
}

/* ---- Work ---- */

struct cost {
    uint64_t pages, layers;
};

static struct cost cost_of_pin(struct model *m, uint32_t layer, enum store_reach reach)
{
    const uint64_t before = world_status(&m->w).page_reads_total;
    struct model_pin p;

    assert_int_equal(pin(m, &p, layer_of(m, layer, 0), reach), 0);
    check_pinned(m, &p.pin);
    struct cost cost = {.pages = world_status(&m->w).page_reads_total - before};
    for (uint32_t i = 0; i < m->count; i++)
        cost.layers += cache_find(m->w.store, &m->objects[i].id) != NULL;
    store_unpin(m->w.store, &p.pin);
    return cost;
}

static void a_clone_loads_none_of_its_siblings(void **state)
{
    struct model m = {.memory = AMPLE, .trusts_pins = true};
    (void)state;

    family_init(&m, LAYERS_MAX, 1);
    model_fill(&m, STORE_COVER);
    for (uint32_t is_tiny = 0; is_tiny < 2; is_tiny++) {
        m.memory = is_tiny ? TINY : AMPLE;
        model_restart(&m);
        const uint64_t height = tree_root(m.w.store->trees[TREE_OBJECTS])->height;
        const struct cost cost = cost_of_pin(&m, 1500, STORE_CHAIN);
        assert_int_equal(cost.layers, 2);
        assert_in_range(cost.pages, height, 2 * height);
        assert_true(cost_of_pin(&m, 3, STORE_ALL_LAYERS).pages > 4 * height);
    }
    model_deinit(&m);
}

static void a_long_chain_is_loaded_only_if_needed_and_gone_through_once(void **state)
{
    enum { CHAIN = 500 };
    struct model m = {.memory = AMPLE, .trusts_pins = true};
    (void)state;

    family_init(&m, LAYERS_MAX, 2);
    for (uint32_t i = 1; i <= CHAIN; i++)
        parents[i] = i - 1;
    model_fill(&m, STORE_COVER);
    model_restart(&m);
    assert_int_equal(cost_of_pin(&m, CHAIN, STORE_ONE_LAYER).layers, 1);
    steps_down = 0;
    assert_int_equal(cost_of_pin(&m, CHAIN - 1, STORE_CHAIN).layers, CHAIN + 1);
    assert_in_range(steps_down, CHAIN, 8 * CHAIN);
    steps_down = 0;
    assert_int_equal(cost_of_pin(&m, CHAIN, STORE_CHAIN).pages, 0);
    assert_in_range(steps_down, 1, 8);
    model_deinit(&m);
}

static void resident_layers_do_not_lengthen_a_bucket(void **state)
{
    struct model m = {.trusts_pins = true};
    (void)state;

    family_init(&m, 300, 3);
    for (uint32_t i = 0; i < m.count; i++)
        model_write(&m, &m.objects[i * 7 % m.count], STORE_COVER);
    model_drain(&m);
    for (uint32_t left = 300; left > 0; left -= 100) {
        struct store *s = m.w.store;
        const struct store_id *id = &m.objects[0].id;
        uint32_t in_bucket = 0, layers = 0;
        for (const struct object *o = object_first_in_bucket(s, id); o != NULL;
             o = object_at(s, o->by_id))
            in_bucket++;
        assert_in_range(in_bucket, 0, OBJECTS * (CROWD_BUCKET_LAYERS + 1));
        for (const struct object *o = NULL; (o = object_next_layer(s, id, o)) != NULL;)
            layers += !o->gone;
        assert_int_equal(layers, left);
        for (uint32_t i = 0; i < m.count; i++)
            check_layer(&m, &m.objects[i]);
        world_audit(&m.w);
        for (uint32_t i = left / 100 - 1; i < 300; i += 3)
            model_write(&m, layer_of(&m, i, 0), STORE_PURGE);
        model_drain(&m);
        world_settle(&m.w);
        model_restart(&m);
    }
    model_checkpoint(&m);
    assert_int_equal(m.w.store->crowds_bytes, 0);
    model_deinit(&m);
}

enum { RESIDENTS = 100 };

static uint64_t cost_of_residents(uint32_t layers_apart, uint64_t objects_apart)
{
    struct model m = {.count = RESIDENTS, .turn = 1, .memory = AMPLE};

    model_init(&m, 7);
    for (uint32_t i = 0; i < m.count; i++) {
        m.objects[i].id = (struct store_id){store_layer(ROOT, i * layers_apart), i * objects_apart};
        model_write(&m, &m.objects[i], STORE_COVER);
    }
    model_drain(&m);
    assert_int_equal(m.w.store->objects.count, RESIDENTS);
    const uint64_t cost = budget_index_cost(m.w.store);
    model_deinit(&m);
    return cost;
}

static void regions_and_crowds_count_towards_a_checkpoint(void **state)
{
    const uint64_t adjacent = cost_of_residents(0, 1);
    const uint64_t members = (RESIDENTS - 1 - CROWD_BUCKET_LAYERS) * sizeof(struct crowd_member);
    (void)state;

    assert_int_equal(cost_of_residents(0, REGION_OBJECTS) - adjacent, regions_bytes(RESIDENTS - 1));
    assert_in_range(cost_of_residents(1, 0) - adjacent, members, 2 * members);
}

/* ---- What a pin keeps ---- */

/* Object 0 is in the tree in all layers but `lacks`, which has only the other object. */
static void family_page_out(struct model *m, uint32_t lacks)
{
    for (uint32_t i = 0; i < m->count; i++) {
        if (&m->objects[i] != layer_of(m, lacks, 0))
            model_write(m, &m->objects[i], STORE_COVER);
    }
    model_checkpoint(m);
    model_restart(m);
}

static void a_held_part_answers_while_others_load(void **state)
{
    struct model m = {.memory = AMPLE};
    struct model_pin held, others[3], again;
    (void)state;

    family_init(&m, 400, 4);
    family_page_out(&m, 5);
    assert_int_equal(pin(&m, &held, layer_of(&m, 5, 0), STORE_CHAIN), 0);
    for (uint32_t i = 0; i < COUNT_OF(others); i++)
        assert_int_equal(pin_start(&m, &others[i], layer_of(&m, 100 * (i + 1), 0), STORE_CHAIN),
                         -EINPROGRESS);
    assert_int_equal(pin_start(&m, &again, layer_of(&m, 5, 0), STORE_CHAIN), 0);
    assert_int_equal(store_peek(m.w.store, &held.pin.id), -EAGAIN);
    store_unpin(m.w.store, &others[0].pin);
    model_wait(&m, &others[2].is_done);
    assert_true(!others[0].is_done && others[1].is_done);
    check_pinned(&m, &held.pin);
    check_pinned(&m, &others[1].pin);
    check_pinned(&m, &others[2].pin);
    model_deinit(&m);
}

/* The head of a hidden parent moves to another snapshot. */
static void a_head_on_another_layer_is_loaded_anew(void **state)
{
    struct model m = {.memory = AMPLE};
    struct model_pin before, after;
    (void)state;

    family_init(&m, 20, 5);
    family_page_out(&m, 5);
    assert_int_equal(pin(&m, &before, layer_of(&m, 9, 0), STORE_CHAIN), 0);
    parents[9] = 3;
    assert_int_equal(pin_start(&m, &after, layer_of(&m, 9, 0), STORE_CHAIN), -EINPROGRESS);
    model_wait(&m, &after.is_done);
    check_pinned(&m, &after.pin);
    model_deinit(&m);
}

struct inheritance {
    struct store_resolve op;
    bool is_done;
};

static void on_inherited(struct store_resolve *op)
{
    container_of(op, struct inheritance, op)->is_done = true;
}

static void an_unknown_range_spares_only_the_layers_that_were_pinned(void **state)
{
    struct model m = {.memory = AMPLE};
    struct model_pin early, late;
    (void)state;

    family_init(&m, 20, 6);
    model_write(&m, layer_of(&m, 6, 1), STORE_COVER);
    model_write(&m, layer_of(&m, 5, 1), STORE_COVER);
    model_checkpoint(&m);
    model_restart(&m);
    const struct expected *spared = layer_of(&m, 5, 0), *other = layer_of(&m, 6, 0);
    struct inheritance range = {{.pg = model_pg(&m, &spared->id),
                                 .range = {.end = key_export(tree_key_end), .newest = 77},
                                 .done = on_inherited},
                                false};
    assert_int_equal(pin(&m, &early, spared, STORE_CHAIN), 0);
    store_inherit_start(m.w.store, &range.op);
    model_wait(&m, &range.is_done);
    assert_int_equal(pin(&m, &late, other, STORE_CHAIN), -EBADMSG);
    assert_true(store_is_unknown(m.w.store, &other->id));
    check_pinned(&m, &early.pin);
    store_unpin(m.w.store, &early.pin);
    store_unpin(m.w.store, &late.pin);
    world_settle(&m.w);
    assert_int_equal(pin(&m, &late, spared, STORE_CHAIN), -EBADMSG);
    assert_true(store_is_unknown(m.w.store, &spared->id));
    model_deinit(&m);
}

/* ---- Against the model ---- */

enum { LAYERS = 24, PINS = 6 };

static void change_a_layer(struct model *m)
{
    static const enum store_write_kind kinds[] = {STORE_COVER, STORE_WRITE, STORE_PURGE,
                                                  STORE_PURGE};

    model_write(m, model_pick(m), kinds[prng_below(&m->prng, COUNT_OF(kinds))]);
    model_drain(m);
}

static void live(struct model *m, uint64_t seed)
{
    struct model_pin pins[PINS];
    bool is_held[PINS] = {0};
    struct prng *p = &m->prng;

    family_init(m, LAYERS, seed);
    m->write_reach = STORE_ONE_LAYER;
    for (uint32_t i = 1; i < LAYERS; i++)
        parents[i] = (uint32_t)prng_below(p, i);
    for (uint32_t round = 0; round < 400; round++) {
        const uint64_t i = prng_below(p, PINS);
        const uint32_t merged = (uint32_t)prng_below(p, 4 * (uint64_t)LAYERS);
        const enum store_reach reach = prng_chance(p, 1, 40)  ? STORE_ALL_LAYERS
                                       : prng_chance(p, 1, 3) ? STORE_ONE_LAYER
                                                              : STORE_CHAIN;
        if (is_held[i])
            store_unpin(m->w.store, &pins[i].pin);
        else
            pin_start(m, &pins[i], model_pick(m), reach);
        is_held[i] = !is_held[i];
        if (merged < LAYERS && prng_chance(p, 1, 4))
            parents[merged] = parents[parents[merged]];
        if (prng_chance(p, 2, 3))
            change_a_layer(m);
        if (prng_chance(p, 1, 6))
            checkpoint_want(m->w.store);
        world_run(&m->w, prng_below(p, NS_PER_MS));
        for (uint32_t k = 0; k < PINS; k++) {
            if (is_held[k] && pins[k].is_done)
                check_pinned(m, &pins[k].pin);
        }
        if (prng_chance(p, 1, 30)) {
            model_restart(m);
            memset(is_held, 0, sizeof(is_held));
        }
    }
    model_restart(m);
    assert_int_equal(model_verify_all(m), 0);
    world_audit(&m->w);
    model_deinit(m);
}

static void pinned_layers_match_the_model_across_checkpoints_merges_and_crashes(void **state)
{
    (void)state;

    for (uint64_t seed = 0; seed < (getenv("SWEEP") != NULL ? 200 : 12); seed++) {
        struct model m = {.memory = seed % 3 == 2 ? AMPLE : TINY, .trusts_pins = seed % 2 == 1};
        print_message("seed %llu\n", (unsigned long long)seed);
        live(&m, seed);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_clone_loads_none_of_its_siblings),
        cmocka_unit_test(a_long_chain_is_loaded_only_if_needed_and_gone_through_once),
        cmocka_unit_test(resident_layers_do_not_lengthen_a_bucket),
        cmocka_unit_test(regions_and_crowds_count_towards_a_checkpoint),
        cmocka_unit_test(a_held_part_answers_while_others_load),
        cmocka_unit_test(a_head_on_another_layer_is_loaded_anew),
        cmocka_unit_test(an_unknown_range_spares_only_the_layers_that_were_pinned),
        cmocka_unit_test(pinned_layers_match_the_model_across_checkpoints_merges_and_crashes),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
