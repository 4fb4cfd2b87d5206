/*
 * The flip campaign for a paged store: damage to any page or log block costs at most the objects of that
 * page, which are then unknown and never absent (T12). SWEEP=full: many more flips in each block.
 */

#include "test_store_audit.h"
#include "test_store_model.h"

enum { TARGETS_MAX = 256, OBJECTS = 360, AMPLE = 64 << 20 };

enum target_kind {
    ENTRY_LEAF,
    MARKER_LEAF,
    INNER_PAGE,
    MIRRORED_PAGE,
    CATALOG_PAGE,
    SPACE_ROW,
    CHECKPOINT_COPY,
    LOG_BLOCK,
    SUPERBLOCK,
    TARGET_KINDS
};

struct target {
    struct tree_key first, end; /* what may be lost with it */
    uint64_t slot;
    enum target_kind kind;
};

struct campaign {
    struct model m;
    struct expected saved[OBJECTS];
    struct sim_image *image;
    struct target targets[TARGETS_MAX];
    uint32_t targets_count;
};

/* ---- Targets ---- */

static struct target *target_add(struct campaign *c, enum target_kind kind, uint64_t slot)
{
    assert_true(c->targets_count < TARGETS_MAX);
    c->targets[c->targets_count] = (struct target){.kind = kind, .slot = slot};
    return &c->targets[c->targets_count++];
}

static void targets_add_tree(struct campaign *c, enum tree_id id)
{
    struct tree_seek seek = {.end = tree_key_end, .is_blocking = true};
    const struct tree_page *page;
    struct tree_pointer p;

    while (tree_next_page(c->m.w.store->trees[id], &seek, &p, &page) == 1) {
        if (p.address.mirror == 0) {
            const enum target_kind leaf =
                key_kind(&p.first) == KEY_ENTRY ? ENTRY_LEAF : MARKER_LEAF;
            struct target *t = target_add(c, p.level > 0 ? INNER_PAGE : leaf, p.address.slot);
            t->first = p.first;
            t->end = p.end;
            continue;
        }
        target_add(c, id == TREE_CATALOG ? CATALOG_PAGE : MIRRORED_PAGE, p.address.slot);
        target_add(c, id == TREE_CATALOG ? CATALOG_PAGE : MIRRORED_PAGE, p.address.mirror);
        for (uint32_t i = 0; p.level == 0 && i < page->count; i++) {
            const struct tree_item row = tree_page_item(page, i);
            if (key_kind(&row.key) < KEY_ROOT)
                target_add(c, SPACE_ROW, tree_address_get(row.value.base).slot);
        }
    }
}

static const struct target *target_of(const struct campaign *c, enum target_kind kind)
{
    for (uint32_t i = 0; i < c->targets_count; i++) {
        if (c->targets[i].kind == kind)
            return &c->targets[i];
    }
    never("the store has no such block");
}

static bool target_holds(struct campaign *c, const struct target *t, const struct expected *e)
{
    struct store_key key;

    assert_true(store_key_of(c->m.w.store, model_pg(&c->m, &e->id), &e->id, &key));
    return memcmp(&key, &t->first, sizeof(key)) >= 0 && memcmp(&key, &t->end, sizeof(key)) < 0;
}

/* Layer 0 of an object that is only in that page. */
static struct expected *target_victim(struct campaign *c, const struct target *t, uint32_t skip)
{
    for (struct expected *e = c->m.objects; e < c->m.objects + OBJECTS; e += MODEL_LAYERS) {
        if (e[0].changed <= OBJECTS && e[1].changed <= OBJECTS && target_holds(c, t, e) &&
            skip-- == 0)
            return e;
    }
    never("the page has too few objects");
}

static void target_flip(struct campaign *c, const struct target *t)
{
    const uint64_t bytes = prng_chance(&c->m.prng, 1, 2) ? 128 : STORE_BLOCK;

    assert_int_equal(sim_disk_flip(c->m.w.host, WORLD_PATH,
                                   t->slot * STORE_BLOCK * 8 + prng_below(&c->m.prng, bytes * 8)),
                     0);
}

/* ---- A store at rest, with most objects in the tree ---- */

static int campaign_setup(void **state)
{
    static const enum store_write_kind kinds[] = {STORE_WRITE, STORE_DELETE, STORE_PURGE};
    struct campaign *c = mem_zalloc(sizeof(*c));
    struct model *m = &c->m;

    *m = (struct model){.count = OBJECTS, .turn = 2, .memory = AMPLE};
    model_init(m, 1);
    model_fill(m, STORE_WRITE);
    for (uint32_t i = 0; i < 24; i++)
        model_write(m, model_pick(m), kinds[i % COUNT_OF(kinds)]);
    model_drain(m);
    world_run(&m->w, 5 * NS_PER_S);

    const struct store *s = m->w.store;
    targets_add_tree(c, TREE_OBJECTS);
    targets_add_tree(c, TREE_CATALOG);
    target_add(c, CHECKPOINT_COPY, s->checkpoint.address.slot);
    target_add(c, CHECKPOINT_COPY, s->checkpoint.address.mirror);
    for (uint64_t block = s->tail_durable; block <= s->head; block++)
        target_add(c, LOG_BLOCK, ring_slot(&s->super, block));
    for (uint32_t i = 0; i < SUPER_COPIES; i++)
        target_add(c, SUPERBLOCK, superblock_place(s->super.blocks, i));
    for (enum target_kind kind = 0; kind < TARGET_KINDS; kind++)
        target_of(c, kind);
    memcpy(c->saved, m->objects, sizeof(c->saved));
    c->image = sim_image_take(m->w.host, WORLD_PATH);
    *state = c;
    return 0;
}

static int campaign_teardown(void **state)
{
    struct campaign *c = *state;

    sim_image_free(c->image);
    model_deinit(&c->m);
    free(c);
    return 0;
}

static void campaign_restore(struct campaign *c)
{
    model_crash(&c->m);
    assert_int_equal(sim_image_put(c->m.w.host, WORLD_PATH, c->image, NULL, true), 0);
    memcpy(c->m.objects, c->saved, sizeof(c->saved));
    c->m.turn = c->m.pg_count = 2;
    c->m.memory = AMPLE;
    c->m.losses = 0;
}

static struct model *campaign_open(struct campaign *c, const struct target *damaged)
{
    campaign_restore(c);
    if (damaged != NULL)
        target_flip(c, damaged);
    assert_int_equal(model_open(&c->m), 0);
    return &c->m;
}

/* ---- Repairs ---- */

struct resolution {
    struct store_resolve op;
    bool is_done;
};

static void resolution_on_done(struct store_resolve *op)
{
    assert_int_equal(op->result, 0);
    container_of(op, struct resolution, op)->is_done = true;
}

static void resolve(struct model *m, uint64_t pg, uint64_t serial)
{
    struct resolution r = {.op = {.pg = pg, .serial = serial, .done = resolution_on_done}};

    store_resolve_start(m->w.store, &r.op);
    model_wait(m, &r.is_done);
}

static void repair(struct model *m, uint64_t pg)
{
    for (struct expected *e = m->objects; e < m->objects + m->count; e++) {
        if (e->is_unknown && e->version != 0 && model_pg(m, &e->id) == pg)
            model_write(m, e, STORE_REPLACE);
    }
    model_drain(m);
    resolve(m, pg, store_unknown(m->w.store, pg));
    assert_int_equal(store_unknown(m->w.store, pg), 0);
}

static void check_listings(struct model *m)
{
    const struct store_id id = model_pick(m)->id;

    model_check_holes(m, id);
    model_list_all(m, prng_below(&m->prng, 2) * OBJECTS, 0);
    model_list_all(m, 0, id.image);
}

static void repair_all_and_verify(struct model *m)
{
    for (uint32_t i = 0; i < m->pg_count; i++)
        repair(m, (uint64_t)MODEL_POOL << 32 | i);
    if (prng_chance(&m->prng, 1, 2))
        model_checkpoint(m);
    model_restart(m);
    assert_int_equal(model_verify_all(m), 0);
    assert_int_equal(world_status(&m->w).unknown_ranges, 0);
    for (uint32_t i = 0; i < MODEL_IMAGES; i++)
        model_list_all(m, 0, m->objects[i].id.image);
}

/* ---- Tests ---- */

static void a_flipped_bit_costs_only_the_objects_of_its_page(void **state)
{
    struct campaign *c = *state;
    const uint32_t flips = c->targets_count * (getenv("SWEEP") != NULL ? 30 : 1);
    uint32_t harmless = 0;

    for (uint32_t i = 0; i < flips; i++) {
        const struct target *t = &c->targets[i % c->targets_count];
        struct model *m = campaign_open(c, t);
        if (prng_chance(&m->prng, 1, 3)) /* a checkpoint may be the first to meet the damage */
            model_checkpoint(m);
        const uint32_t unknown = model_verify_all(m);
        assert_int_equal(unknown > 0, t->kind == ENTRY_LEAF || t->kind == INNER_PAGE);
        for (const struct expected *e = m->objects; e < m->objects + OBJECTS; e++)
            assert_true(!e->is_unknown || (target_holds(c, t, e) && e->version <= OBJECTS));
        check_listings(m);
        repair_all_and_verify(m);
        harmless += unknown == 0;
    }
    printf("%u flips, of which %u cost no object\n", flips, harmless);
}

static void a_listing_that_meets_bad_markers_falls_back_on_entries(void **state)
{
    struct campaign *c = *state;
    const struct target *t = target_of(c, MARKER_LEAF);
    const struct store_id id = key_id(&t->first);

    for (uint32_t i = 0; i < 4; i++) {
        struct model *m = campaign_open(c, t);
        store_set_blocking(m->w.store, i >= 2);
        if (i % 2 == 0)
            model_check_holes(m, id);
        assert_true(model_list_all(m, 0, id.image) > 0);
        assert_int_equal(world_status(&m->w).bad_pages_total, 1);
        assert_int_equal(model_verify_all(m), 0);
    }
}

static void rebuild(struct model *m)
{
    m->rebuilds = true;
    model_restart(m);
    m->rebuilds = false;
}

static void list_each_layer(struct model *m)
{
    for (uint32_t i = 0; i < MODEL_IMAGES; i++)
        model_list_all(m, 0, m->objects[i].id.image);
}

/* The inner page takes the entries of the log's bases with it. Later rounds interrupt a checkpoint. */
static void a_rebuild_restores_lost_markers(void **state)
{
    struct campaign *c = *state;

    for (uint64_t round = 0; round < (getenv("SWEEP") != NULL ? 60 : 6); round++) {
        struct model *m = campaign_open(c, target_of(c, round % 2 == 0 ? MARKER_LEAF : INNER_PAGE));
        model_verify_all(m);
        list_each_layer(m);
        assert_true(unknown_last_markers(m->w.store) != 0);
        world_run(&m->w, NS_PER_S);
        if (round >= 2)
            checkpoint_want(m->w.store);
        world_run(&m->w, round * 50000);
        for (uint32_t i = 0; i < 20; i++)
            model_write(m, model_pick(m), i % 2 == 0 ? STORE_PURGE : STORE_REPLACE);
        model_drain(m);
        rebuild(m);
        model_checkpoint(m);
        model_restart(m);
        assert_int_equal(unknown_last_markers(m->w.store), 0);
        model_verify_all(m);
        list_each_layer(m);
        assert_null(store_audit(m->w.store, 0));
    }
}

static void markers_that_a_rebuild_finds_bad_stay_unknown_until_the_next(void **state)
{
    struct model *m = campaign_open(*state, NULL);

    target_flip(*state, target_of(*state, MARKER_LEAF));
    for (uint32_t i = 0; i < 2; i++) {
        rebuild(m);
        assert_int_equal(unknown_last_markers(m->w.store) != 0, i == 0);
        list_each_layer(m);
    }
}

static void an_object_that_is_repaired_while_a_scan_waits_is_no_hole(void **state)
{
    struct campaign *c = *state;
    const struct target *t = target_of(c, ENTRY_LEAF);
    struct model *m = campaign_open(c, t);
    const struct store_id id = target_victim(c, t, 0)->id;
    uint64_t bits[4] = {0};
    struct store_run run = {.first = id,
                            .stride = m->turn,
                            .count = 64 * COUNT_OF(bits),
                            .is_one_layer = true,
                            .wake = &m->wake,
                            .bits = bits};

    for (uint32_t i = 0; i < c->targets_count; i++) {
        if (c->targets[i].kind == MARKER_LEAF)
            target_flip(c, &c->targets[i]);
    }
    model_verify_all(m);
    list_each_layer(m);
    model_drain(m);
    model_restart(m);
    assert_false(store_find_empty_run(m->w.store, &run));
    repair(m, model_pg(m, &id));
    model_find_run(m, &run);
    assert_true(bitmap_has(bits, 0));
}

static void losing_both_copies_of_the_catalog_is_refused(void **state)
{
    struct campaign *c = *state;
    const struct target *firsts[] = {target_of(c, CATALOG_PAGE), target_of(c, CHECKPOINT_COPY)};

    for (size_t i = 0; i < COUNT_OF(firsts); i++) {
        campaign_restore(c);
        target_flip(c, firsts[i]);
        target_flip(c, firsts[i] + 1);
        assert_int_equal(model_open(&c->m), -EBADMSG);
    }
}

static void a_loss_is_final_even_if_the_page_returns(void **state)
{
    struct campaign *c = *state;
    const uint64_t bit = target_of(c, ENTRY_LEAF)->slot * STORE_BLOCK * 8;
    struct model *m = campaign_open(c, NULL);

    assert_int_equal(sim_disk_flip(m->w.host, WORLD_PATH, bit), 0);
    const uint32_t unknown = model_verify_all(m);
    assert_true(unknown > 0 && m->losses == 1);
    assert_int_equal(sim_disk_flip(m->w.host, WORLD_PATH, bit), 0);
    for (uint32_t i = 0; i < 3; i++) {
        model_restart(m);
        assert_int_equal(model_verify_all(m), unknown);
        model_checkpoint(m);
    }
    repair_all_and_verify(m);
}

static void a_crash_at_any_moment_of_a_loss_leaves_nothing_absent(void **state)
{
    struct campaign *c = *state;
    const struct target *t = target_of(c, INNER_PAGE);
    const uint64_t bit = t->slot * STORE_BLOCK * 8;

    for (uint64_t us = 0; us < 4000; us += getenv("SWEEP") != NULL ? 20 : 400) {
        struct model *m = campaign_open(c, NULL);
        assert_int_equal(sim_disk_flip(m->w.host, WORLD_PATH, bit), 0);
        checkpoint_want(m->w.store);
        world_run(&m->w, us * 1000);
        model_crash(m);
        assert_int_equal(sim_disk_flip(m->w.host, WORLD_PATH, bit), 0);
        assert_int_equal(model_open(m), 0);
        model_verify_all(m);
        repair_all_and_verify(m);
    }
}

/* Of the published tree, and without a mirror. It may be cached, or already read by a checkpoint. */
static void damage_any_page(struct campaign *c)
{
    struct tree_seek seek = {.end = tree_key_end, .is_blocking = true, .skips_leaves = true};
    struct target t = {0};
    const struct tree_page *page;
    struct tree_pointer p;

    for (uint32_t count = 0;
         tree_next_page(c->m.w.store->trees[TREE_OBJECTS], &seek, &p, &page) == 1;) {
        if (p.address.mirror == 0 && prng_chance(&c->m.prng, 1, ++count))
            t.slot = p.address.slot;
    }
    if (t.slot != 0)
        target_flip(c, &t);
}

/* As recovery does: it resolves only the ranges that it began with. */
static void repair_while_pages_fail(struct model *m, uint64_t pg)
{
    const uint64_t serial = store_unknown(m->w.store, pg);

    for (struct expected *e = m->objects; e < m->objects + m->count; e++) {
        if (model_pg(m, &e->id) == pg && model_verify(m, e) && e->version != 0) {
            model_write(m, e, STORE_REPLACE);
            model_drain(m);
        }
    }
    resolve(m, pg, serial);
}

static void pages_that_fail_under_load_never_make_an_object_absent(void **state)
{
    struct campaign *c = *state;

    for (uint32_t life = 0; life < (getenv("SWEEP") != NULL ? 150 : 3); life++) {
        struct model *m = campaign_open(c, NULL);
        struct prng *p = &m->prng;
        m->memory = (uint64_t)64 << 10 << life % 3 * 3;
        store_set_memory(m->w.store, m->memory);
        for (uint32_t round = 0; round < 10; round++) {
            for (uint64_t n = prng_below(p, 12); n > 0; n--)
                model_write(m, model_pick(m), n % 4 == 0 ? STORE_PURGE : STORE_REPLACE);
            checkpoint_want(m->w.store);
            world_run(&m->w, prng_below(p, 4 * NS_PER_MS));
            damage_any_page(c);
            model_drain(m);
            for (uint64_t n = prng_below(p, 12); n > 0; n--)
                model_verify(m, model_pick(m));
            if (prng_chance(p, 1, 2))
                repair_while_pages_fail(m, model_pg(m, &model_pick(m)->id));
            if (prng_chance(p, 1, 3))
                model_restart(m);
        }
        model_restart(m);
        model_verify_all(m);
        check_listings(m);
    }
}

static void an_unknown_layer_fails_reads_from_above_and_writes(void **state)
{
    struct campaign *c = *state;
    const struct target *t = target_of(c, ENTRY_LEAF);
    struct model *m = campaign_open(c, t);
    struct expected *lower = target_victim(c, t, 0), *upper = lower + 1;
    struct op *op = op_new(&m->w);
    struct model_pin p;

    assert_int_equal(model_pin(m, &p, &lower->id), -EBADMSG);
    model_write(m, upper, STORE_REPLACE);
    model_drain(m);
    assert_int_equal(model_read(m, &upper->id, 0, true), 0);
    assert_int_equal(model_read(m, &upper->id, 1, true), -EBADMSG);
    op_prepare_range(op, STORE_COVER, 0, m->clock + 1, 0, 1, 0);
    op->w.id = lower->id;
    op->w.pg = model_pg(m, &lower->id);
    assert_int_equal(op_run(op), -EBADMSG);
    store_unpin(m->w.store, &p.pin);
    op_free(op);
}

static void cached_objects_survive_their_page(void **state)
{
    struct campaign *c = *state;
    const struct target *t = target_of(c, ENTRY_LEAF);
    struct model *m = campaign_open(c, NULL);
    struct expected *cached = target_victim(c, t, 0);
    struct model_pin p;

    assert_int_equal(model_pin(m, &p, &cached->id), 0);
    cache_set_limit(m->w.store, 0); /* empties the page cache */
    world_settle(&m->w);
    target_flip(c, t);
    assert_true(model_verify(m, target_victim(c, t, 1)));
    assert_int_equal(store_peek(m->w.store, &cached->id), 0);
    store_unpin(m->w.store, &p.pin);
    model_verify_all(m);
    assert_false(cached->is_unknown);
    repair_all_and_verify(m);
}

static void a_page_that_a_rebuild_finds_bad_is_unknown_too(void **state)
{
    struct campaign *c = *state;
    struct model *m = campaign_open(c, NULL);
    uint64_t pg;

    model_checkpoint(m);
    model_restart(m);
    struct tree_seek seek = {.end = tree_key_end, .is_blocking = true};
    const struct tree_page *page;
    struct tree_pointer p;
    do
        assert_int_equal(tree_next_page(m->w.store->trees[TREE_OBJECTS], &seek, &p, &page), 1);
    while (p.address.mirror != 0);
    target_flip(c, &(struct target){.slot = p.address.slot});
    rebuild(m);
    model_restart(m);
    assert_int_equal(world_status(&m->w).objects, 0);
    assert_true(store_next_pg(m->w.store, &(uint32_t){0}, &pg));
    assert_true(model_verify_all(m) > 0);
    repair_all_and_verify(m);
}

/* The write is refused in the end, so nothing else would log the object. */
static void an_object_whose_write_waits_survives_its_page(void **state)
{
    struct campaign *c = *state;
    const struct target *t = target_of(c, ENTRY_LEAF);
    struct model *m = campaign_open(c, NULL);
    struct expected *e = target_victim(c, t, 0);
    struct store *s = m->w.store;
    struct op op = {.w = {.kind = STORE_ROLLBACK,
                          .id = e->id,
                          .pg = model_pg(m, &e->id),
                          .version = 1,
                          .done = op_on_written}};
    struct model_pin p;

    assert_int_equal(model_pin(m, &p, &e->id), 0);
    cache_set_limit(s, 0);
    world_settle(&m->w);
    target_flip(c, t);
    s->budget.is_throttled = true;
    store_write_start(s, &op.w);
    store_unpin(s, &p.pin);
    assert_false(list_empty(&s->deferred));
    store_set_blocking(s, true);
    assert_true(store_is_unknown(s, &target_victim(c, t, 1)->id));
    model_wait(m, &op.done);
    assert_int_equal(op.w.result, -ESTALE);
    resolve(m, op.w.pg, store_unknown(s, op.w.pg));
    model_restart(m);
    assert_false(model_verify(m, e));
}

/* The source gets a write of its own, which holds back the resolution until its TAKE is durable. */
static void the_source_of_a_deferred_adoption_survives_its_page(void **state)
{
    struct campaign *c = *state;
    struct model *m = campaign_open(c, NULL);
    const struct target *t = target_of(c, ENTRY_LEAF);
    struct expected *e = target_victim(c, t, 0);
    struct store *s = m->w.store;
    struct op op = {.w = {.kind = STORE_ADOPT,
                          .id = e[0].id,
                          .from = e[1].id.image,
                          .pg = model_pg(m, &e->id),
                          .version = ++m->clock,
                          .done = op_on_written}};
    struct model_pin p;

    assert_int_equal(model_pin(m, &p, &e->id), 0);
    cache_set_limit(s, 0);
    world_settle(&m->w);
    target_flip(c, t);
    s->budget.is_throttled = true;
    store_write_start(s, &op.w);
    store_unpin(s, &p.pin);
    assert_false(list_empty(&s->deferred));
    store_set_blocking(s, true);
    assert_true(store_is_unknown(s, &target_victim(c, t, 1)->id));
    assert_int_equal(object_work(s, object_find(s, &e[1].id))->deferred, 1);
    model_wait(m, &op.done);
    assert_int_equal(op.w.result, 0);
    e[0].version = op.w.version;
    e[0].value = e[1].value;
    resolve(m, op.w.pg, store_unknown(s, op.w.pg));
    model_restart(m);
    assert_false(model_verify(m, &e[0]) || model_verify(m, &e[1]));
}

static void each_half_of_a_split_resolves_for_itself(void **state)
{
    struct campaign *c = *state;
    struct model *m = campaign_open(c, target_of(c, INNER_PAGE));
    const uint64_t first = (uint64_t)MODEL_POOL << 32;
    const uint32_t before = model_verify_all(m);

    store_set_pool(m->w.store, MODEL_POOL + 1, 1, 1, 0);
    assert_int_equal(store_unknown(m->w.store, (uint64_t)(MODEL_POOL + 1) << 32), 0);
    model_set_pgs(m, 8, 8);
    repair(m, first + 2);
    const uint32_t after = model_verify_all(m);
    assert_in_range(after, before * 3 / 4, before - 1);
    model_restart(m);
    assert_int_equal(model_verify_all(m), after);
    model_checkpoint(m);
    model_set_pgs(m, 2, 2);
    model_restart(m);
    assert_int_equal(model_verify_all(m), after);
    repair_all_and_verify(m);
}

static void an_inherited_range_hides_only_what_is_missing(void **state)
{
    struct model *m = campaign_open(*state, NULL);
    struct expected *missing = &m->objects[0];
    const uint64_t pg = model_pg(m, &missing->id);
    struct resolution r = {
        .op = {.pg = pg,
               .range = {.end = key_export(tree_key_end), .newest = 77, .last_root = MODEL_ROOTS},
               .done = resolution_on_done}};
    struct store_range range;

    model_write(m, missing, STORE_PURGE);
    model_drain(m);
    store_inherit_start(m->w.store, &r.op);
    model_wait(m, &r.is_done);
    model_restart(m);
    model_verify_all(m);
    for (const struct expected *e = m->objects; e < m->objects + OBJECTS; e++)
        assert_int_equal(e->is_unknown, e->version == 0 && model_pg(m, &e->id) == pg);
    model_check_holes(m, missing->id);
    resolve(m, pg, store_unknown(m->w.store, pg) - 1);
    assert_int_equal(store_unknown_ranges(m->w.store, pg, &range, 1), 1);
    assert_int_equal(range.newest, 77);
    assert_int_equal(range.last_root, MODEL_ROOTS);
    repair_all_and_verify(m);
}

/* Of the first objects of an image that the model has never written to. */
static uint32_t count_unknown(struct model *m, uint64_t image)
{
    const bool was_blocking = store_set_blocking(m->w.store, true);
    uint32_t count = 0;
    bool is_in_a_pg = false;

    for (struct store_id id = {image, 0}; id.object < LANES_MIN; id.object += 7)
        count += store_is_unknown(m->w.store, &id);
    for (uint32_t i = 0; i < m->pg_count; i++)
        is_in_a_pg |= store_unknown_in(m->w.store, (uint64_t)MODEL_POOL << 32 | i, image);
    assert_int_equal(is_in_a_pg, count > 0);
    store_set_blocking(m->w.store, was_blocking);
    return count;
}

static void an_unknown_range_spares_later_images_but_no_later_layers(void **state)
{
    enum { LOST, REPLAYED, IN_CATALOG, SPLIT, REBUILT, STAGES };
    struct campaign *c = *state;

    for (int has_bound = 0; has_bound <= 1; has_bound++) { /* the ranges of 0.4 have none */
        struct model *m = campaign_open(c, NULL);
        model_crash(m);
        target_flip(c, target_of(c, INNER_PAGE));
        assert_int_equal(model_open(m), 0);
        if (!has_bound)
            container_of(m->w.store->placement->all_pools.next, struct pool_use, in_all)
                ->last_root = 0;
        const uint32_t lost = model_verify_all(m);
        assert_true(lost > 0);
        for (int stage = LOST; stage < STAGES; stage++) {
            world_settle(&m->w);
            if (stage == IN_CATALOG)
                model_checkpoint(m);
            if (stage == SPLIT)
                model_set_pgs(m, 8, 8);
            if (stage == REBUILT)
                rebuild(m);
            if (stage != LOST)
                model_restart(m);
            assert_int_equal(model_verify_all(m), lost);
            assert_true(count_unknown(m, store_layer(MODEL_ROOTS, 9)) > 0);
            assert_int_equal(count_unknown(m, MODEL_ROOTS + 1) == 0, has_bound);
        }
        repair_all_and_verify(m);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loss_is_final_even_if_the_page_returns),
        cmocka_unit_test(an_unknown_layer_fails_reads_from_above_and_writes),
        cmocka_unit_test(cached_objects_survive_their_page),
        cmocka_unit_test(a_page_that_a_rebuild_finds_bad_is_unknown_too),
        cmocka_unit_test(an_object_whose_write_waits_survives_its_page),
        cmocka_unit_test(the_source_of_a_deferred_adoption_survives_its_page),
        cmocka_unit_test(each_half_of_a_split_resolves_for_itself),
        cmocka_unit_test(an_inherited_range_hides_only_what_is_missing),
        cmocka_unit_test(an_unknown_range_spares_later_images_but_no_later_layers),
        cmocka_unit_test(a_listing_that_meets_bad_markers_falls_back_on_entries),
        cmocka_unit_test(a_rebuild_restores_lost_markers),
        cmocka_unit_test(markers_that_a_rebuild_finds_bad_stay_unknown_until_the_next),
        cmocka_unit_test(an_object_that_is_repaired_while_a_scan_waits_is_no_hole),
        cmocka_unit_test(losing_both_copies_of_the_catalog_is_refused),
        cmocka_unit_test(a_crash_at_any_moment_of_a_loss_leaves_nothing_absent),
        cmocka_unit_test(pages_that_fail_under_load_never_make_an_object_absent),
        cmocka_unit_test(a_flipped_bit_costs_only_the_objects_of_its_page),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, campaign_setup, campaign_teardown);
}
