/* Pins, listings, counters, holes and trimming of a paged store. SWEEP=full runs more seeds. */

#include "test_store_model.h"

enum { TINY = 64 << 10, AMPLE = 64 << 20 };

static uint64_t page_reads(struct model *m)
{
    return world_status(&m->w).page_reads_total;
}

/* ---- Against the model ---- */

static void change_some(struct model *m)
{
    static const enum store_write_kind kinds[] = {STORE_WRITE,  STORE_COVER, STORE_REPLACE,
                                                  STORE_DELETE, STORE_PURGE, STORE_PURGE,
                                                  STORE_DEDUP};

    for (uint64_t n = prng_below(&m->prng, 12); n > 0; n--) {
        struct expected *e = model_pick(m);
        const enum store_write_kind kind = kinds[prng_below(&m->prng, COUNT_OF(kinds))];
        if (kind != STORE_DEDUP || model_requires(m, e))
            model_write(m, e, kind);
    }
    model_drain(m);
}

static void check_counters(struct model *m)
{
    struct store *s = m->w.store;
    const struct store_status status = world_status(&m->w);
    const uint64_t pg = model_pg(m, &model_pick(m)->id);
    uint64_t objects = 0, slots = 0, required = 0, allowed = 0, pg_min = 0, pg_max = 0;

    for (uint32_t k = 0; k < MODEL_IMAGES; k++) {
        const uint64_t image = m->objects[k].id.image, objects_before = objects,
                       slots_before = slots;
        for (uint32_t i = k; i < m->count; i += MODEL_IMAGES) {
            const struct expected *e = &m->objects[i];
            objects += e->version != 0 && !e->is_deleted;
            slots += e->value != 0;
            required += model_requires(m, e);
            allowed += e->version != 0;
            pg_min += model_requires(m, e) && model_pg(m, &e->id) == pg;
            pg_max += e->version != 0 && (model_pg(m, &e->id) == pg || m->turn > LANES_MIN);
        }
        assert_int_equal(store_image_objects(s, image), objects - objects_before);
        assert_int_equal(store_image_blocks(s, image), slots - slots_before);
    }
    assert_int_equal(status.objects, objects);
    assert_in_range(status.objects + status.tombstones, required, allowed);
    assert_int_equal(status.data_bytes - status.free_bytes, slots * STORE_BLOCK);
    assert_in_range(store_count(s, pg), pg_min, pg_max);
}

static void list_at_random(struct model *m)
{
    struct prng *p = &m->prng;
    const struct store_id id = model_pick(m)->id;
    struct model_listing l = {.pg = model_pg(m, &id),
                              .disturb = prng_chance(p, 1, 2) ? change_some : NULL};
    struct store_range range;

    l.above = prng_chance(p, 1, 3) ? 0 : m->clock - prng_below(p, m->clock / 4 + 1);
    l.cursor.graves = prng_below(p, m->clock + 1);
    l.cursor.image = prng_chance(p, 1, 3) ? id.image : 0;
    l.cursor.within = prng_chance(p, 1, 5) ? &range : NULL;
    assert_true(store_key_of(m->w.store, l.pg, &id, &range.first));
    assert_true(store_key_of(m->w.store, l.pg, &model_pick(m)->id, &range.end));
    struct store_lanes equal;
    for (uint64_t i = 0, flips = prng_below(p, 4); i < COUNT_OF(equal.words); i++)
        equal.words[i] = flips == 0 ? prng_next(p) : (prng_chance(p, 1, 4) ? 0 : UINT64_MAX);
    l.cursor.equal_lanes = l.cursor.image == 0 && prng_chance(p, 1, 2) ? &equal : NULL;
    model_list(m, l);
}

static void trim_all(struct model *m)
{
    uint64_t pg;

    for (uint32_t at = 0; store_next_pg(m->w.store, &at, &pg);)
        store_trim(m->w.store, pg, m->floor);
}

static void live(struct model *m, uint64_t seed)
{
    const uint32_t first_turn = m->turn;
    struct prng *p = &m->prng;

    model_init(m, seed);
    model_fill(m, STORE_COVER);
    m->gone_image = model_pick(m)->id.image;
    for (uint32_t round = 0; round < 80; round++) {
        change_some(m);
        if (prng_chance(p, 1, 6))
            checkpoint_want(m->w.store);
        world_run(&m->w, prng_below(p, NS_PER_MS));
        if (prng_chance(p, 1, 12))
            model_restart(m);
        if (prng_chance(p, 1, 10)) {
            const uint32_t half = first_turn << prng_below(p, 2);
            model_set_pgs(m, 2 * half, half + (uint32_t)prng_below(p, half + 1));
        }
        if (round > 40) {
            m->floor += prng_below(p, (m->clock - m->floor) / 4 + 1);
            trim_all(m);
        }
        check_counters(m);
        list_at_random(m);
        model_check_holes(m, model_pick(m)->id);
        for (uint32_t i = 0; i < 8; i++)
            assert_false(model_verify(m, model_pick(m)));
    }
    assert_int_equal(model_verify_all(m), 0);
    assert_true(model_list_all(m, 0, 0) >= world_status(&m->w).objects);
    model_checkpoint(m);
    world_settle(&m->w);
    for (uint32_t i = 0; i < 16; i++)
        model_check_gaps(m, model_pick(m)->id, true);
    if (m->turn <= LANES_MIN) /* PGs that share a lane also share its count */
        world_audit(&m->w);
    model_deinit(m);
}

static void answers_match_the_model_across_checkpoints_splits_and_crashes(void **state)
{
    /* Few PGs, PGs with few lanes, and PGs that share a lane. */
    static const uint32_t turns[] = {1, 3, 1024, LANES_MIN}, spacings[] = {1, 1, 1024, LANES_MIN};
    (void)state;

    for (uint64_t seed = 0; seed < (getenv("SWEEP") != NULL ? 120 : 6); seed++) {
        struct model m = {.count = 480,
                          .turn = turns[seed % 4],
                          .spacing = spacings[seed % 4],
                          .memory = seed % 3 == 2 ? AMPLE : TINY,
                          .trusts_pins = seed % 5 == 4};
        print_message("seed %llu\n", (unsigned long long)seed);
        live(&m, seed);
    }
}

/* ---- Pins ---- */

static void a_pin_outlasts_the_first_checkpoint(void **state)
{
    struct model m = {.count = 120, .turn = 2, .memory = TINY, .trusts_pins = true};
    struct model_pin present, absent;
    struct store_object o;
    (void)state;

    model_init(&m, 1);
    assert_false(store_may_miss(m.w.store));
    assert_int_equal(model_pin(&m, &present, &m.objects[0].id), 0);
    assert_int_equal(model_pin(&m, &absent, &(struct store_id){1, 1000}), 0);
    model_fill(&m, STORE_WRITE);
    assert_int_equal(model_verify_all(&m), 0);
    assert_int_equal(store_peek(m.w.store, &m.objects[2].id), -EAGAIN);
    assert_true(store_lookup(m.w.store, &m.objects[1].id, &o) && o.version == m.objects[1].version);
    assert_false(store_lookup(m.w.store, &absent.pin.id, &o));
    model_deinit(&m);
}

static void a_checkpoint_leaves_an_index_that_fits_in_memory(void **state)
{
    struct model m = {.count = 240, .turn = 2, .memory = AMPLE};
    (void)state;

    model_init(&m, 8);
    model_fill(&m, STORE_COVER);
    assert_int_equal(m.w.store->objects.count, 0);
    for (uint32_t i = 0; i < m.count; i++)
        assert_int_equal(store_peek(m.w.store, &m.objects[i].id), 0);
    assert_int_equal(store_peek(m.w.store, &(struct store_id){1, 1000}), 0);
    store_set_memory(m.w.store, TINY);
    world_settle(&m.w);
    assert_int_equal(model_verify_all(&m), 0);
    world_settle(&m.w);
    assert_true(cache_bytes(m.w.store) <= TINY && world_status(&m.w).misses_total > 0);
    model_deinit(&m);
}

static void waiting_pins_share_a_load_and_may_be_cancelled(void **state)
{
    struct model m = {.count = 120, .turn = 2, .memory = AMPLE};
    struct model_pin pins[3];
    (void)state;

    model_init(&m, 2);
    model_fill(&m, STORE_COVER);
    model_restart(&m);
    const uint64_t before = page_reads(&m);
    for (uint32_t i = 0; i < COUNT_OF(pins); i++) {
        pins[i] = (struct model_pin){
            .pin = {.id = {1, 1000}, .done = model_on_pinned, .is_background = i == 0}};
        assert_int_equal(store_pin(m.w.store, &pins[i].pin), -EINPROGRESS);
    }
    store_unpin(m.w.store, &pins[1].pin);
    model_wait(&m, &pins[2].is_done);
    assert_true(pins[0].is_done && !pins[1].is_done);
    assert_int_equal(page_reads(&m) - before, tree_root(m.w.store->trees[TREE_OBJECTS])->height);
    store_unpin(m.w.store, &pins[0].pin);
    store_unpin(m.w.store, &pins[2].pin);
    world_settle(&m.w);
    assert_int_equal(store_peek(m.w.store, &pins[0].pin.id), 0); /* absence is cached too */

    store_fail(m.w.store, -EIO, "a test");
    assert_int_equal(model_pin(&m, &pins[0], &m.objects[0].id), -EIO);
    model_deinit(&m);
}

/* ---- Work follows what changed ---- */

static void a_few_changes_among_many_objects_take_few_page_reads(void **state)
{
    enum { CHANGES = 10 };
    struct model m = {.count = 36000, .turn = 2, .memory = AMPLE};
    const uint64_t layer = store_layer(1, 1);
    (void)state;

    model_init(&m, 3);
    for (uint32_t i = 0; i < m.count; i++) {
        if (m.objects[i].id.image != layer)
            model_write(&m, &m.objects[i], STORE_ZERO);
    }
    const uint64_t stable = m.clock;
    for (uint32_t i = 0; i < CHANGES; i++)
        model_write(&m, &m.objects[1 + i * 531 * MODEL_IMAGES], STORE_WRITE);
    model_checkpoint(&m);
    assert_true(world_status(&m.w).page_bytes / STORE_BLOCK > (uint64_t)40 * CHANGES);
    for (uint32_t by_layer = 0; by_layer < 2; by_layer++) {
        model_restart(&m);
        const uint64_t before = page_reads(&m);
        assert_int_equal(model_list_all(&m, by_layer ? 0 : stable, by_layer ? layer : 0), CHANGES);
        printf("%llu page reads for %d changes\n", (unsigned long long)(page_reads(&m) - before),
               CHANGES);
        assert_in_range(page_reads(&m) - before, 1, 4 * CHANGES);
    }
    model_restart(&m);
    const uint64_t before = page_reads(&m);
    struct store_run run = {{layer, 6000}, m.turn, 1 << 20, .is_one_layer = true};
    model_find_run(&m, &run);
    assert_int_equal(run.count, 1 << 20);
    assert_in_range(page_reads(&m) - before, 1, 5);
    model_deinit(&m);
}

static void a_hole_beyond_all_objects_takes_no_lookups(void **state)
{
    struct model m = {.count = 600, .turn = 1, .memory = AMPLE};
    const struct store_id starts[] = {{4711, 0}, {1, 1 << 20}}; /* an image without objects first */
    (void)state;

    model_init(&m, 5);
    model_fill(&m, STORE_ZERO);
    for (size_t i = 0; i < COUNT_OF(starts); i++) {
        struct store_run run = {starts[i], 1, 1 << 30, .lookups = 4, .wake = &m.wake};
        while (!store_find_empty_run(m.w.store, &run))
            model_await_wake(&m);
        assert_int_equal(run.count, 1 << 30);
    }
    model_deinit(&m);
}

/* Goes from object to object of one layer, with few look-ups for each, and returns how many it has met. */
static uint32_t objects_behind_gaps(struct model *m, uint64_t layer)
{
    uint64_t at = model_first_object(layer);
    uint32_t met = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct expected *e = &m->objects[i];
        if (e->id.image != layer || e->version == 0)
            continue;
        struct store_run run = {.first = {layer, at},
                                .stride = 1,
                                .count = UINT32_MAX,
                                .lookups = 3 * REGION_OBJECTS,
                                .is_one_layer = true,
                                .wake = &m->wake,
                                .count_min = 1};
        while (!store_find_empty_run(m->w.store, &run))
            model_await_wake(m);
        assert_int_equal(at + run.count, e->id.object);
        at = e->id.object + 1;
        met++;
    }
    return met;
}

static void a_hole_between_objects_takes_no_lookups(void **state)
{
    static const uint64_t spacings[] = {700, 1000000007, (uint64_t)3 << STORE_FILE_SHIFT};
    (void)state;

    for (size_t i = 0; i < COUNT_OF(spacings); i++) {
        struct model m = {.count = 120, .turn = 4, .memory = AMPLE, .spacing = spacings[i]};
        model_init(&m, 5);
        for (uint32_t k = 0; k < m.count; k++)
            model_write(&m, &m.objects[k * 7 % m.count], STORE_ZERO);
        model_drain(&m);
        for (int is_paged = 0; is_paged < 2; is_paged++) {
            for (uint32_t k = 0; k < MODEL_IMAGES; k++)
                assert_int_equal(objects_behind_gaps(&m, m.objects[k].id.image), 20);
            model_checkpoint(&m);
        }
        model_deinit(&m);
    }
}

static void regions_are_found_in_order_while_objects_come_and_go(void **state)
{
    enum { PLACES = 300, APART = 3 * REGION_OBJECTS };
    uint32_t objects[PLACES] = {0};
    struct regions r = {0};
    struct region_span span;
    struct prng prng;
    (void)state;

    prng_init(&prng, 3);
    for (uint32_t step = 0; step < 20000; step++) {
        const uint64_t i = prng_below(&prng, PLACES),
                       from = prng_below(&prng, (uint64_t)PLACES * APART);
        if (objects[i] > 0 && prng_below(&prng, 4) != 0)
            assert_int_equal(regions_remove(&r, i * APART), --objects[i] == 0);
        else
            assert_int_equal(regions_add(&r, i * APART), objects[i]++ == 0);
        uint64_t next = from / APART + (from % APART >= REGION_OBJECTS);
        while (next < PLACES && objects[next] == 0)
            next++;
        assert_int_equal(regions_find(&r, from, &span), next < PLACES);
        assert_true(next == PLACES || span.first == next * APART);
    }
    regions_clear(&r);
    assert_false(
        regions_add(&r, (uint64_t)9 << STORE_FILE_SHIFT)); /* a small file takes no memory */
    assert_false(regions_find(&r, UINT64_MAX - 1, &span));
}

/* The spans from `from` on move ahead, and one of them has the object. */
static void assert_spans_reach(const struct regions *r, uint64_t from, uint64_t object)
{
    struct region_span span;

    do {
        assert_true(regions_find(r, from, &span));
        assert_true(span.first <= object && span.last >= from);
        from = span.last + 1;
    } while (span.last < object);
}

static void no_object_at_the_edge_of_a_head_or_region_is_passed(void **state)
{
    const uint64_t file = (uint64_t)1 << STORE_FILE_SHIFT;
    const uint64_t edges[] = {
        0, HEAD_OBJECTS - 1, HEAD_OBJECTS, REGION_OBJECTS - 1, REGION_OBJECTS, file - 1};
    const uint64_t bases[] = {0, UINT64_MAX - 3 * file + 1}; /* the first files, and the last */
    uint64_t places[3 * COUNT_OF(edges)];
    (void)state;

    for (size_t b = 0; b < COUNT_OF(bases); b++) {
        for (size_t i = 0; i < COUNT_OF(places); i++)
            places[i] = bases[b] + i / COUNT_OF(edges) * file + edges[i % COUNT_OF(edges)];
        for (size_t pair = 0; pair < COUNT_OF(places) * COUNT_OF(places); pair++) {
            const size_t sought = pair / COUNT_OF(places), other = pair % COUNT_OF(places);
            struct regions r = {0};
            regions_add(&r, places[sought]);
            regions_add(&r, places[other]);
            for (size_t from = 0; from <= sought; from++)
                assert_spans_reach(&r, places[from], places[sought]);
            regions_remove(&r, places[other]);
            assert_spans_reach(&r, bases[b], places[sought]);
            regions_remove(&r, places[sought]);
            assert_false(regions_find(&r, 0, &(struct region_span){0}));
        }
    }
}

static void a_listing_does_not_read_all_of_a_deleted_image(void **state)
{
    struct model m = {.count = 36000, .turn = 1, .memory = AMPLE, .gone_image = 1};
    struct store_cursor cursor = {.wake = &m.wake, .is_gone = model_is_gone, .arg = &m.w};
    struct store_object o;
    (void)state;

    model_init(&m, 7);
    for (uint32_t i = 0; i < m.count; i += MODEL_IMAGES)
        model_write(&m, &m.objects[i], STORE_ZERO);
    model_checkpoint(&m);
    model_restart(&m);
    const uint64_t before = page_reads(&m), pg = model_pg(&m, &m.objects[0].id);
    while (store_list(m.w.store, pg, m.clock, &cursor, &o, 1) == 0 && cursor.is_waiting)
        model_await_wake(&m);
    assert_true(cursor.ended && cursor.below == m.clock && cursor.there == 0);
    assert_true(cursor.there_is_inexact);
    assert_in_range(page_reads(&m) - before, 1, 12);
    model_deinit(&m);
}

static void unchanged_resident_objects_are_skipped_too(void **state)
{
    struct model m = {.count = 4800, .turn = 1};
    struct store_object some[2];
    (void)state;

    model_init(&m, 4);
    for (uint32_t i = 0; i < m.count; i += MODEL_LAYERS)
        model_write(&m, &m.objects[i], STORE_ZERO);
    model_write(&m, &m.objects[1], STORE_ZERO);
    model_drain(&m);
    const uint64_t pg = model_pg(&m, &m.objects[1].id);
    struct store_cursor cursor = {.image = m.objects[1].id.image};
    assert_int_equal(store_list(m.w.store, pg, 0, &cursor, some, 2), 1);
    assert_true(cursor.ended && cursor.looked == 1);
    for (uint32_t i = 0; i < 20; i++) {
        model_write(&m, &m.objects[prng_below(&m.prng, m.count / MODEL_LAYERS) * MODEL_LAYERS],
                    STORE_ZERO);
        model_drain(&m);
        cursor = (struct store_cursor){0};
        assert_int_equal(store_list(m.w.store, pg, m.clock - 1, &cursor, some, 2), 1);
        assert_true(cursor.ended && cursor.looked < m.count / MODEL_LAYERS / 2);
    }
    model_deinit(&m);
}

/* ---- Placement and trimming ---- */

static void objects_of_an_undecided_root_wait_for_the_map(void **state)
{
    struct model m = {.count = 60, .turn = 1, .memory = AMPLE, .lacks_map = true};
    struct store_cursor cursor = {.wake = &m.wake};
    struct store_object o;
    (void)state;

    model_init(&m, 5);
    model_fill(&m, STORE_WRITE);
    assert_int_equal(m.w.store->objects.count, 40);
    assert_int_equal(model_verify_all(&m), 0);
    assert_int_equal(store_list(m.w.store, model_pg(&m, &m.objects[0].id), 0, &cursor, &o, 1), 0);
    assert_true(cursor.is_waiting && !cursor.ended);
    m.lacks_map = false;
    model_await_wake(&m);
    assert_int_equal(model_list_all(&m, 0, 0), m.count);
    model_checkpoint(&m);
    assert_int_equal(m.w.store->objects.count, 0);
    m.lacks_map = true; /* the catalog knows now */
    model_restart(&m);
    assert_int_equal(model_list_all(&m, 0, 0), m.count);
    model_deinit(&m);
}

static uint64_t tombstones_after_trim(struct model *m, uint64_t floor)
{
    m->floor = floor;
    trim_all(m);
    world_settle(&m->w);
    return world_status(&m->w).tombstones;
}

static void tombstones_leave_the_tree_except_the_newest(void **state)
{
    struct model m = {.count = 600, .turn = 1, .memory = TINY};
    (void)state;

    model_init(&m, 6);
    model_fill(&m, STORE_DELETE);
    assert_int_equal(tombstones_after_trim(&m, 200), 401);
    assert_int_equal(model_list_all(&m, 199, 0), 401);
    const uint64_t before = page_reads(&m);
    assert_int_equal(tombstones_after_trim(&m, 200), 401);
    assert_int_equal(page_reads(&m), before);

    m.gone_image = m.objects[599].id.image; /* its tombstone displaces no other */
    assert_int_equal(tombstones_after_trim(&m, 600), 2);
    model_restart(&m);
    assert_int_equal(model_list_all(&m, 598, 0), 2);
    assert_false(store_has_image(m.w.store, 1));

    model_fill(&m, STORE_PURGE);
    assert_int_equal(catalog_bytes(m.w.store), 0);
    model_deinit(&m);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pin_outlasts_the_first_checkpoint),
        cmocka_unit_test(a_checkpoint_leaves_an_index_that_fits_in_memory),
        cmocka_unit_test(waiting_pins_share_a_load_and_may_be_cancelled),
        cmocka_unit_test(unchanged_resident_objects_are_skipped_too),
        cmocka_unit_test(objects_of_an_undecided_root_wait_for_the_map),
        cmocka_unit_test(tombstones_leave_the_tree_except_the_newest),
        cmocka_unit_test(answers_match_the_model_across_checkpoints_splits_and_crashes),
        cmocka_unit_test(a_listing_does_not_read_all_of_a_deleted_image),
        cmocka_unit_test(a_few_changes_among_many_objects_take_few_page_reads),
        cmocka_unit_test(a_hole_beyond_all_objects_takes_no_lookups),
        cmocka_unit_test(a_hole_between_objects_takes_no_lookups),
        cmocka_unit_test(regions_are_found_in_order_while_objects_come_and_go),
        cmocka_unit_test(no_object_at_the_edge_of_a_head_or_region_is_passed),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
