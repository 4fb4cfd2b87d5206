/* STORE_ADOPT, rule by rule (S15 to S17, T16). The random, crash and sweep tests have it too. */

#include "test_store_ledger.h"

#include "store/lost.h"

enum { LOWER = 0, UPPER = 2, UPPER_BLOCKS = 0x3c, LOWER_BLOCKS = 0x0f, SHARED = 4 };

struct layers {
    struct world w;
    struct ledger l;
};

#define STEP(x, ...) ledger_step(&(x)->l, &(struct step){.quiet = true, __VA_ARGS__})
#define RUN(x, ...)  (STEP(x, __VA_ARGS__), assert_true(ledger_wait(&(x)->l)))

/* Two layers of one object, which overlap in two blocks. They are in the tree, or in the ring. */
static void layers_init(struct layers *x, bool is_in_tree)
{
    world_create(&x->w, &(struct sim_config){.seed = 1});
    world_format_store(&x->w);
    assert_int_equal(world_open(&x->w), 0);
    ledger_init(&x->l, &x->w);
    x->l.is_layered = true;
    RUN(x, .kind = STEP_REPLACE, .item = LOWER, .present = LOWER_BLOCKS);
    RUN(x, .kind = STEP_REPLACE, .item = UPPER, .present = UPPER_BLOCKS);
    if (is_in_tree)
        world_checkpoint(&x->w);
    world_settle(&x->w);
}

static void layers_check(struct layers *x)
{
    ledger_wait(&x->l);
    ledger_check(&x->l, &x->w, true);
    assert_string_equal(x->l.error, "");
    world_audit(&x->w);
}

static void layers_deinit(struct layers *x)
{
    layers_check(x);
    ledger_restart(&x->l, true);
    assert_string_equal(x->l.error, "");
    world_deinit(&x->w);
    ledger_deinit(&x->l);
}

static struct object *resident(struct layers *x, uint32_t item)
{
    const struct store_id id = ledger_id(&x->l, item);

    return object_find(x->w.store, &id);
}

static uint64_t slot_of(struct layers *x, uint32_t item, uint32_t block)
{
    struct layout l;

    object_read(resident(x, item), &l);
    return layout_slot(&l, block);
}

static uint64_t used_slots(struct layers *x)
{
    world_settle(&x->w);
    return world_status(&x->w).used_bytes / STORE_BLOCK;
}

/* Without the ledger. Returns an op that has started. */
static struct op *adoption_start(struct world *w, uint64_t object, uint64_t version)
{
    struct op *op = op_new(w);

    op_prepare(op, STORE_ADOPT, object, version);
    op->w.from = store_layer(1, 1);
    store_write_start(w->store, &op->w);
    return op;
}

static int op_finish(struct op *op)
{
    assert_true(world_wait(op->world, &op->done, 60 * NS_PER_S));
    const int result = op->w.result;
    op_free(op);
    return result;
}

/* ---- Slots ---- */

static void a_merge_transfers_no_data_and_frees_only_the_hidden_blocks(void **state)
{
    (void)state;

    for (uint32_t is_in_tree = 0; is_in_tree < 2; is_in_tree++) {
        struct layers x;
        layers_init(&x, is_in_tree);
        const struct store_status before = world_status(&x.w);
        const uint64_t used = used_slots(&x);
        RUN(&x, .kind = STEP_ADOPT);
        assert_int_equal(slot_of(&x, LOWER, 2), slot_of(&x, UPPER, 2));
        assert_int_equal(used_slots(&x), used - 2);
        RUN(&x, .kind = STEP_DELETE, .item = UPPER);
        assert_int_equal(used_slots(&x), used - 2);
        assert_int_equal(x.w.store->linked_bytes, 0);
        assert_int_equal(world_status(&x.w).data_transfers_total, before.data_transfers_total);
        assert_int_equal(world_status(&x.w).read_transfers_total, before.read_transfers_total);
        layers_deinit(&x);
    }
}

static void an_adoption_takes_the_space_of_a_copy_but_its_repetition_none(void **state)
{
    struct layers x;
    (void)state;

    layers_init(&x, false);
    struct store *s = x.w.store;
    s->slots_capacity = s->slots_live + 1;
    RUN(&x, .kind = STEP_ADOPT);
    assert_int_equal(x.l.writes_refused, 1);
    assert_int_equal(s->linked_bytes, 0);
    s->slots_capacity++;
    RUN(&x, .kind = STEP_ADOPT);
    assert_int_equal(store_space(s).free_bytes, 0);
    RUN(&x, .kind = STEP_WRITE, .item = UPPER, .first = 2, .count = 3);
    assert_int_equal(s->slots_shared, 1);
    RUN(&x, .kind = STEP_ADOPT);
    assert_int_equal(s->slots_shared, SHARED);
    assert_int_equal(x.l.writes_refused, 1);
    layers_deinit(&x);
}

/* ---- Refusals ---- */

static void only_a_live_source_at_rest_is_adopted(void **state)
{
    struct layers x;
    (void)state;

    layers_init(&x, false);
    assert_int_equal(op_finish(adoption_start(&x.w, 77, 100)), -EBUSY);
    for (uint32_t item = LOWER; item <= UPPER; item += UPPER) {
        STEP(&x, .kind = STEP_WRITE, .item = item, .count = 1);
        assert_int_equal(op_finish(adoption_start(&x.w, 1, 100)), -EBUSY);
        RUN(&x, .kind = STEP_PREPARE, .item = item, .count = 1);
        assert_int_equal(op_finish(adoption_start(&x.w, 1, 100)), -EBUSY);
        RUN(&x, .kind = STEP_COMMIT, .item = item);
    }
    RUN(&x, .kind = STEP_DELETE, .item = UPPER);
    assert_int_equal(op_finish(adoption_start(&x.w, 1, 100)), -EBUSY);
    layers_deinit(&x);
}

static void a_deferred_adoption_that_is_refused_leaves_both_layers_in_the_tree(void **state)
{
    enum { BALLAST_BYTES = 720 << 10 }; /* more than any checkpoint could make space for */
    struct layers x;
    (void)state;

    layers_init(&x, true);
    struct store *s = x.w.store;
    s->ring_bytes += BALLAST_BYTES;
    struct op *op = adoption_start(&x.w, 1, 100);
    assert_int_equal(resident(&x, UPPER)->state, OBJECT_CLEAN);
    assert_int_equal(op_finish(op), -ENOSPC);
    s->ring_bytes -= BALLAST_BYTES;
    assert_int_equal(s->objects.count, 0);
    layers_deinit(&x);
}

static void links_take_a_small_part_of_the_ring_until_their_sources_are_deleted(void **state)
{
    struct world w;
    uint64_t count = 0;
    (void)state;

    world_create(&w, &(struct sim_config){.seed = 1});
    world_format_store(&w);
    assert_int_equal(world_open(&w), 0);
    struct op *upper = op_new(&w);
    upper->layer = 1;
    for (; store_may_link(w.store, 1, STORE_BLOCKS_MAX); count++) {
        op_prepare_range(upper, STORE_WRITE, count, 1, 0, STORE_BLOCKS_MAX, 1);
        assert_int_equal(op_run(upper), 0);
        assert_int_equal(op_finish(adoption_start(&w, count, 2)), 0);
    }
    world_checkpoint(&w);
    assert_true(count > 0 && w.store->objects.count == 2 * count);
    assert_in_range(world_status(&w).retained_bytes, 1, w.store->live_limit / 16);
    while (count-- > 0) {
        op_prepare(upper, STORE_DELETE, count, 3);
        assert_int_equal(op_run(upper), 0);
    }
    assert_true(store_may_link(w.store, 1, STORE_BLOCKS_MAX));
    world_checkpoint(&w);
    assert_int_equal(w.store->objects.count, 0);
    world_audit(&w);
    op_free(upper);
    world_deinit(&w);
}

/* ---- Order ---- */

static bool waits(struct layers *x, uint32_t item)
{
    return object_work(x->w.store, resident(x, item))->deferred > 0;
}

/* The second write frees the slots, so its record must not come first. */
static void a_write_waits_until_that_of_a_linked_layer_is_composed(void **state)
{
    struct layers x;
    (void)state;

    layers_init(&x, false);
    RUN(&x, .kind = STEP_ADOPT);
    STEP(&x, .kind = STEP_ZERO, .item = UPPER, .first = 2, .count = 2);
    STEP(&x, .kind = STEP_ZERO, .item = LOWER, .first = 2, .count = 2);
    assert_true(waits(&x, LOWER));
    writes_run_deferred(x.w.store);
    assert_true(waits(&x, LOWER));
    STEP(&x, .kind = STEP_DELETE, .item = UPPER);
    assert_true(waits(&x, UPPER));
    layers_deinit(&x);
}

/* ---- Starts ---- */

static void scrub_on_bad(void *arg, const struct store_id *id, uint64_t pg, uint32_t block,
                         int error)
{
    (void)arg, (void)id, (void)pg, (void)block;
    fail_msg("scrub finds a bad block: %d", error);
}

/* Its sums must count each shared slot once. */
static void restart_and_scrub(struct layers *x)
{
    x->w.scrub_period_s = 10;
    x->w.scrub_bad = scrub_on_bad;
    ledger_restart(&x->l, true);
    world_run(&x->w, 30 * NS_PER_S);
    const struct store_status st = world_status(&x->w);
    assert_true(st.scrub_rounds_total > 0);
    assert_int_equal(st.scrub_mismatches_total + st.rebuilds_total + st.doubtful_bytes, 0);
}

static void a_start_and_a_rebuild_find_the_shared_slots(void **state)
{
    (void)state;

    for (uint32_t rebuilds = 0; rebuilds < 2; rebuilds++) {
        struct layers x;
        layers_init(&x, true);
        RUN(&x, .kind = STEP_ADOPT);
        world_crash(&x.w, true);
        world_open_start(&x.w);
        x.w.store->config.rebuilds_space = rebuilds;
        assert_true(world_wait(&x.w, &x.w.opened, 60 * NS_PER_S));
        assert_int_equal(x.w.open.result, 0);
        assert_int_equal(world_status(&x.w).rebuilds_total, rebuilds);
        assert_int_equal(x.w.store->slots_shared, SHARED);
        restart_and_scrub(&x);
        RUN(&x, .kind = STEP_DELETE, .item = UPPER);
        world_checkpoint(&x.w);
        assert_int_equal(x.w.store->objects.count, 0);
        restart_and_scrub(&x);
        layers_deinit(&x);
    }
}

static bool lower_has_a_record(void *arg)
{
    struct layers *x = arg;

    return !list_empty(&object_work(x->w.store, resident(x, LOWER))->records);
}

static uint64_t version_after_crash(struct layers *x)
{
    struct store_object o;

    assert_true(x->w.store->mark_durable < x->w.store->seq_last);
    assert_int_equal(world_restart(&x->w, true), 0);
    assert_true(store_lookup(x->w.store, &(struct store_id){1, 1}, &o));
    return o.version;
}

static void rot_in_the_source_does_not_drop_an_adoption_that_followed_a_copy(void **state)
{
    struct layers x;
    uint64_t value;
    (void)state;

    layers_init(&x, true);
    RUN(&x, .kind = STEP_WRITE, .count = 1);
    struct store *s = x.w.store;
    s->writes_count = STORE_WRITES_MAX;
    struct op *op = adoption_start(&x.w, 1, 100);
    checkpoint_want(s);
    assert_true(sim_run_until_true(x.w.sim, lower_has_a_record, &x, sim_now(x.w.sim) + NS_PER_S));
    s->writes_count = 0;
    store_wake(s);
    assert_int_equal(op_finish(op), 0);
    assert_int_equal(sim_disk_flip(x.w.host, WORLD_PATH, slot_of(&x, LOWER, 4) * STORE_BLOCK * 8),
                     0);
    assert_int_equal(version_after_crash(&x), 100);
    assert_int_equal(world_read(&x.w, 1, 4, &value), -EBADMSG);
    assert_int_equal(world_read(&x.w, 1, 5, &value), 0);
    world_deinit(&x.w);
    ledger_deinit(&x.l);
}

/* The second write's full record has one in flight before it, so a start verifies all its blocks. */
static void an_adopted_placeholder_is_not_taken_for_a_torn_write(void **state)
{
    enum { BLOCK = 7 };
    struct layers x;
    uint64_t value;
    (void)state;

    layers_init(&x, false);
    struct op *a = op_new(&x.w), *b = op_new(&x.w);
    a->layer = 1;
    op_prepare_range(a, STORE_WRITE, 1, 100, BLOCK, 1, 100);
    store_lost_make(a->data, &a->w.id, BLOCK, a->crcs[0]);
    assert_int_equal(op_run(a), 0);
    assert_int_equal(op_finish(adoption_start(&x.w, 1, 101)), 0);
    world_settle(&x.w);
    a->layer = 0;
    op_prepare_range(a, STORE_WRITE, 1, 102, 0, 1, 200);
    store_write_start(x.w.store, &a->w);
    assert_true(sim_run_until_true(x.w.sim, lower_has_a_record, &x, sim_now(x.w.sim) + NS_PER_S));
    resident(&x, LOWER)->full_needed = true;
    op_prepare_range(b, STORE_WRITE, 1, 103, 1, 1, 300);
    store_write_start(x.w.store, &b->w);
    assert_int_equal(op_finish(b) | op_finish(a), 0);
    assert_int_equal(version_after_crash(&x), 103);
    assert_int_equal(world_read(&x.w, 1, BLOCK, &value), -EBADMSG);
    world_deinit(&x.w);
    ledger_deinit(&x.l);
}

/* ---- Flipped bits ---- */

/* Returns how many layers cannot be read, or -1 if the start refuses the disk. Nothing else may differ. */
static int flip_and_count(struct probe *p, struct layers *x, const struct sim_image *image,
                          uint64_t slot)
{
    world_crash(&p->w, false);
    ledger_copy(&p->ledger, &x->l);
    assert_int_equal(sim_image_put(p->w.host, WORLD_PATH, image, NULL, true), 0);
    assert_int_equal(sim_disk_flip(p->w.host, WORLD_PATH, (slot * STORE_BLOCK + 130) * 8), 0);
    p->w.pg_count = x->w.pg_count;
    const int result = world_open(&p->w);
    if (result == -EBADMSG)
        return -1;
    assert_int_equal(result, 0);
    p->ledger.device_lost = true;
    p->ledger.losses = 0;
    ledger_check(&p->ledger, &p->w, false);
    assert_string_equal(p->ledger.error, "");
    assert_int_equal(p->w.store->slots_shared, SHARED);
    return (int)p->ledger.losses;
}

static void a_flipped_bit_fails_each_layer_that_names_its_slot_and_no_other(void **state)
{
    (void)state;

    for (uint32_t is_in_tree = 0; is_in_tree < 2; is_in_tree++) {
        struct layers x;
        struct probe p;
        layers_init(&x, is_in_tree);
        probe_init(&p, 2);
        RUN(&x, .kind = STEP_ADOPT);
        world_run(&x.w, 5 * NS_PER_S);
        const struct store *s = x.w.store;
        struct sim_image *image = sim_image_take(x.w.host, WORLD_PATH);
        for (uint32_t b = 0; b < 6; b++)
            assert_int_equal(flip_and_count(&p, &x, image, slot_of(&x, LOWER, b)),
                             1 + (UPPER_BLOCKS >> b & 1));
        for (uint64_t block = s->tail_durable; block <= s->head; block++) {
            const int failed = flip_and_count(&p, &x, image, ring_slot(&s->super, block));
            assert_int_equal(failed, 0);
        }
        sim_image_free(image);
        probe_deinit(&p);
        layers_deinit(&x);
    }
}

/* ---- Scrub ---- */

static uint32_t bad_layers; /* a bit for each */

static void scrub_note_layer(void *arg, const struct store_id *id, uint64_t pg, uint32_t block,
                             int error)
{
    (void)arg, (void)pg, (void)block, (void)error;
    bad_layers |= 1u << store_layer_number(id->image);
}

static uint32_t scrub_layers(struct layers *x)
{
    bad_layers = 0;
    world_run(&x->w, 30 * NS_PER_S);
    return bad_layers;
}

static void scrub_names_each_layer_of_a_bad_slot_until_that_layer_is_repaired(void **state)
{
    (void)state;

    for (uint32_t is_in_tree = 0; is_in_tree < 2; is_in_tree++) {
        struct layers x;
        layers_init(&x, is_in_tree);
        x.w.scrub_period_s = 10;
        x.w.scrub_bad = scrub_note_layer;
        ledger_restart(&x.l, true);
        RUN(&x, .kind = STEP_ADOPT);
        world_settle(&x.w);
        const uint64_t slot = slot_of(&x, LOWER, 4);
        assert_int_equal(sim_disk_flip(x.w.host, WORLD_PATH, slot * STORE_BLOCK * 8), 0);
        assert_int_equal(scrub_layers(&x), 3);
        RUN(&x, .kind = STEP_REPLACE, .item = UPPER, .present = UPPER_BLOCKS);
        assert_int_equal(scrub_layers(&x), 1);
        RUN(&x, .kind = STEP_ADOPT);
        assert_int_equal(scrub_layers(&x), 0);
        layers_deinit(&x);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_merge_transfers_no_data_and_frees_only_the_hidden_blocks),
        cmocka_unit_test(an_adoption_takes_the_space_of_a_copy_but_its_repetition_none),
        cmocka_unit_test(only_a_live_source_at_rest_is_adopted),
        cmocka_unit_test(a_deferred_adoption_that_is_refused_leaves_both_layers_in_the_tree),
        cmocka_unit_test(links_take_a_small_part_of_the_ring_until_their_sources_are_deleted),
        cmocka_unit_test(a_write_waits_until_that_of_a_linked_layer_is_composed),
        cmocka_unit_test(a_start_and_a_rebuild_find_the_shared_slots),
        cmocka_unit_test(rot_in_the_source_does_not_drop_an_adoption_that_followed_a_copy),
        cmocka_unit_test(an_adopted_placeholder_is_not_taken_for_a_torn_write),
        cmocka_unit_test(a_flipped_bit_fails_each_layer_that_names_its_slot_and_no_other),
        cmocka_unit_test(scrub_names_each_layer_of_a_bad_slot_until_that_layer_is_repaired),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
