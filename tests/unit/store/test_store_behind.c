/* A log that parity cannot rebuild is discarded on request, and the store goes back to its checkpoint (S20). */

#include "test_store_log.h"

enum { COLD = 200, HOT = 20, GAP = PARITY_RUN + 1, IMAGES_MAX = 256 };

/* COLD objects are in the tree, and HOT others only in the log. Closes the store, and forgets the hot ones. */
static struct superblock end_life(struct rig *r, uint32_t writes, uint64_t *tail)
{
    rig_churn(r, writes, COLD, HOT);
    rig_rest(r);

    const struct superblock sb = r->w.store->super;
    *tail = r->w.store->tail;
    assert_true(r->w.store->head > *tail + writes);
    for (uint32_t i = 0; i < 2 && r->shape.self_blocks != 0; i++)
        assert_int_equal(world_restart(&r->w, true), 0); /* the log device is emptied */
    world_crash(&r->w, true);
    memset(&r->versions[COLD], 0, HOT * sizeof(r->versions[0]));
    return sb;
}

static struct rig *rig_with_tree(struct shape shape)
{
    struct rig *r = rig_new(shape);

    rig_churn(r, COLD, 0, COLD);
    world_checkpoint(&r->w);
    return r;
}

static struct rig *rig_with_gap(struct shape shape, uint32_t writes, uint64_t gap)
{
    struct rig *r = rig_with_tree(shape);
    uint64_t tail;

    const struct superblock sb = end_life(r, writes, &tail);
    rig_zero_log(r, &sb, tail + 2, gap);
    return r;
}

static void assert_closed(struct rig *r, bool can_discard)
{
    assert_int_equal(world_open(&r->w), -EBADMSG);
    assert_int_equal(r->w.open.can_discard_log, can_discard);
}

static void discard(struct rig *r)
{
    r->w.discards_log = true;
    assert_int_equal(world_open(&r->w), 0);
    r->w.discards_log = false;
    assert_in_range(r->w.open.behind_boot, 2, r->w.open.incarnation - 1);
    world_audit(&r->w);
}

/* It takes writes, and keeps them through a restart that needs no rebuild. */
static void assert_works(struct rig *r)
{
    const uint32_t behind_boot = r->w.open.behind_boot;

    rig_churn(r, 60, 0, 60);
    assert_int_equal(world_restart(&r->w, true), 0);
    assert_true(r->w.open.behind_boot == behind_boot && world_status(&r->w).rebuilds_total == 0);
    world_checkpoint(&r->w);
    world_audit(&r->w);
    assert_true(rig_is_intact(r));
    world_crash(&r->w, true);
    assert_int_equal(rig_check(r).verdict, INSPECT_SOUND);
}

static void a_store_without_its_log_has_the_objects_of_its_checkpoint(void **state)
{
    static const struct {
        struct shape shape;
        uint32_t writes, gap;
    } cases[] = {
        {{0}, 40, GAP},
        {{.ring = 2000, .is_encrypted = true}, 220, 200},
        {{.self_blocks = 256}, 40, GAP},
        {{.ring = 4200}, 40, GAP},
        {{.ring = 4200}, 700, GAP}, /* only the replay meets the gap */
    };
    (void)state;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig *r = rig_with_gap(cases[i].shape, cases[i].writes, cases[i].gap);
        assert_closed(r, true);
        discard(r);
        assert_int_equal(world_status(&r->w).objects, COLD);
        assert_true(rig_is_intact(r));
        assert_works(r);
        rig_free(r);
    }
}

static void a_store_without_a_checkpoint_comes_back_empty(void **state)
{
    struct rig *r = rig_new((struct shape){0});
    uint64_t tail;
    (void)state;

    const struct superblock sb = end_life(r, 40, &tail);
    rig_zero_log(r, &sb, tail, GAP);
    discard(r);
    assert_int_equal(world_status(&r->w).objects, 0);
    assert_works(r);
    rig_free(r);
}

static void a_log_that_can_be_rebuilt_is_not_discarded(void **state)
{
    struct rig *r = rig_with_gap((struct shape){0}, 40, PARITY_RUN);
    (void)state;

    r->w.discards_log = true;
    assert_int_equal(world_open(&r->w), 0);
    assert_true(r->w.open.behind_boot == 0 && world_status(&r->w).objects == COLD + HOT);
    rig_free(r);
}

static void a_log_is_kept_if_its_checkpoint_is_lost_too(void **state)
{
    struct rig *r = rig_with_tree((struct shape){0});
    const struct tree_address checkpoint = r->w.store->checkpoint.address;
    uint64_t tail;
    (void)state;

    const struct superblock sb = end_life(r, 40, &tail);
    rig_zero_log(r, &sb, tail + 2, GAP);
    rig_zero_slot(r, checkpoint.slot);
    rig_zero_slot(r, checkpoint.mirror);
    r->w.discards_log = true;
    assert_closed(r, false);
    assert_int_equal(rig_check(r).super.behind_boot, 0);
    rig_free(r);
}

static void a_discarded_log_never_returns(void **state)
{
    struct rig *r = rig_with_tree((struct shape){.ring = 2000});
    uint64_t tail;
    (void)state;

    const struct superblock sb = end_life(r, 40, &tail);
    sim_disk_scratch(r->w.host, WORLD_PATH, ring_slot(&sb, tail + 2) * STORE_BLOCK,
                     (uint64_t)GAP * STORE_BLOCK);
    discard(r);
    sim_disk_scratch(r->w.host, WORLD_PATH, 0, 0);
    assert_int_equal(world_restart(&r->w, true), 0);
    assert_true(r->w.open.behind_boot != 0 && world_status(&r->w).objects == COLD);

    const uint64_t first = r->w.store->super.log_first, head = r->w.store->head;
    world_crash(&r->w, true);
    rig_zero_log(r, &sb, first, head + 1 - first);
    r->w.discards_log = true;
    assert_closed(r, false);
    rig_free(r);
}

/* A crash of the first boot has left a block far beyond the end, from before the checkpoint. */
static void the_checkpoint_is_that_of_the_latest_boot(void **state)
{
    _Alignas(STORE_BLOCK) uint8_t block[STORE_BLOCK];
    struct rig *r = rig_with_tree((struct shape){.ring = 2000});
    uint64_t tail;
    (void)state;

    assert_int_equal(world_restart(&r->w, true), 0);
    struct block_head h = {.nonce = ring_nonce(&r->w.store->super),
                           .seq = r->w.store->head + 150,
                           .boot = 1,
                           .tail = 1};
    block_seal(block, &h);
    assert_int_equal(loop_write_now(r->w.store->file, block, STORE_BLOCK,
                                    ring_slot(&r->w.store->super, h.seq) * STORE_BLOCK),
                     STORE_BLOCK);
    const struct superblock sb = end_life(r, 40, &tail);
    rig_zero_log(r, &sb, tail + 2, GAP);
    discard(r);
    assert_true(r->w.store->super.log_first > h.seq && rig_is_intact(r));
    rig_free(r);
}

/* The store opens with a default period, and then hears the cluster's. */
static void the_first_scrub_round_is_short_whatever_the_period_becomes(void **state)
{
    enum { PERIOD_S = 800 };
    struct rig *r = rig_with_gap((struct shape){0}, 40, GAP);
    (void)state;

    r->w.scrub_period_s = PERIOD_S / 10;
    discard(r);
    store_scrub_set(r->w.store, PERIOD_S, 0);
    world_run(&r->w, PERIOD_S / 3 * NS_PER_S);
    assert_int_equal(world_status(&r->w).scrub_rounds_total, 1);
    rig_free(r);
}

/* ---- Shared slots ---- */

static bool upper_has(struct rig *r, uint64_t object, uint64_t value)
{
    struct op *op = op_new(&r->w);

    op->layer = 1;
    const bool has = op_read(op, object, 0, 1) == 0 && block_is(op->data, value);
    op_free(op);
    return has;
}

/* At the cut, the merge of one object has ended, another's layers are linked, and a third's has not begun. */
static void a_discarded_log_leaves_no_slot_to_two_layers(void **state)
{
    enum { MERGED, LINKED, LATER, COUNT };
    struct rig *r = rig_with_tree((struct shape){0});
    struct op *op = op_new(&r->w);
    uint64_t tail, value;
    (void)state;

    op->layer = 1;
    for (uint64_t object = 0; object < COUNT; object++) {
        op_prepare_range(op, STORE_WRITE, object, 2, 0, 1, value_of(object, 3));
        assert_int_equal(op_run(op), 0);
    }
    world_checkpoint(&r->w);
    for (uint64_t object = 0; object < COUNT; object++) {
        op->layer = 0;
        op_prepare(op, STORE_ADOPT, object, 3);
        op->w.from = store_layer(1, 1);
        assert_int_equal(op_run(op), 0);
        if (object == LINKED)
            world_checkpoint(&r->w);
        op->layer = 1;
        op_prepare(op, STORE_DELETE, object, 4);
        assert_int_equal(op_run(op), 0);
    }
    op_free(op);
    const struct superblock sb = end_life(r, 40, &tail);
    rig_zero_log(r, &sb, tail + 2, GAP);
    discard(r);
    assert_int_equal(r->w.store->slots_shared, 0);
    assert_int_equal(world_status(&r->w).objects, COLD); /* without LINKED, with the upper LATER */
    assert_true(world_read(&r->w, MERGED, 0, &value) == 0 && value == value_of(MERGED, 3));
    assert_true(upper_has(r, LATER, value_of(LATER, 3)));
    r->versions[MERGED] = 3;
    assert_works(r);
    rig_free(r);
}

/* ---- Crashes ---- */

struct images {
    struct rig *rig;
    struct sim_image *all[IMAGES_MAX];
    uint32_t count;
};

static void take_image(void *arg, enum sim_disk_op op)
{
    struct images *images = arg;

    if (op != SIM_DISK_FLUSH)
        return;
    assert_true(images->count < IMAGES_MAX);
    images->all[images->count++] = sim_image_take(images->rig->w.host, WORLD_PATH);
}

/* The unflushed pages are old, torn and new in turn; `fate` says which the first one is. */
static struct rig *rig_after_crash(const struct rig *of, const struct sim_image *image,
                                   uint32_t fate)
{
    struct rig *r = rig_copy(of, image);
    const uint32_t pages = sim_image_open_pages(image);
    struct sim_page_choice *choices = mem_zalloc((pages + 1) * sizeof(*choices));

    for (uint32_t i = 0; i < pages; i++)
        memset(choices[i].sectors, (int)sim_image_contents(image, i) - 1,
               (size_t)4 * ((fate + i) % 3));
    assert_int_equal(sim_image_put(r->w.host, WORLD_PATH, image, choices, true), 0);
    free(choices);
    return r;
}

/* The disk is as damaged as before, or it knows that it is behind. Frees the rig. */
static void sweep_discard(struct rig *of)
{
    struct images images = {.rig = of};
    uint32_t closed = 0;

    sim_disk_watch(of->w.host, take_image, &images);
    discard(of);
    sim_disk_watch(of->w.host, NULL, NULL);
    for (uint32_t i = 0; i < 3 * images.count; i++) {
        struct rig *r = rig_after_crash(of, images.all[i / 3], i % 3);
        const enum inspect_verdict verdict = rig_check(r).verdict;
        const int result = world_open(&r->w);
        assert_int_equal(verdict, result == 0 ? INSPECT_SOUND : INSPECT_DAMAGED);
        if (result != 0) {
            assert_true(result == -EBADMSG && r->w.open.can_discard_log);
            discard(r);
            closed++;
        }
        assert_true(r->w.open.behind_boot != 0 && world_status(&r->w).objects == COLD);
        world_audit(&r->w);
        rig_free(r);
    }
    assert_in_range(closed, 1, 3 * images.count - 1);
    for (uint32_t i = 0; i < images.count; i++)
        sim_image_free(images.all[i]);
    rig_free(of);
}

static void discarding_survives_a_crash_at_any_point(void **state)
{
    (void)state;
    sweep_discard(rig_with_gap((struct shape){0}, 40, GAP));
    sweep_discard(rig_with_gap((struct shape){.self_blocks = 256, .is_encrypted = true}, 40, GAP));
}

/* ---- Pages in the slots of entries ---- */

/* Objects are deleted after the cut, and the checkpoint's pages get their slots. The disk has no zone for pages. */
static struct rig *rig_with_clashes(void)
{
    struct rig *r = rig_with_tree((struct shape){.ring = 2000});
    struct checkpoint *c = &r->w.store->checkpoint;
    uint64_t tail;

    rig_write(r, COLD - 1);
    checkpoint_want(r->w.store);
    checkpoint_step(r->w.store);
    assert_int_equal(c->state, CHECKPOINT_FREEZING);
    c->is_waiting = true;
    for (uint32_t object = 0; object < 40; object++)
        assert_int_equal(world_change(&r->w, STORE_DELETE, object, 2, 0, 0), 0);
    rig_rest(r);
    c->is_waiting = false;
    store_wake(r->w.store);
    rig_rest(r);
    assert_true(checkpoint_is_idle(r->w.store));

    const struct superblock sb = end_life(r, 40, &tail);
    rig_zero_log(r, &sb, tail + 2, GAP);
    return r;
}

static void an_entry_keeps_a_slot_that_a_page_has_taken(void **state)
{
    struct rig *r = rig_with_clashes();
    uint32_t unreadable = 0;
    uint64_t value;
    (void)state;

    discard(r);
    assert_int_equal(world_status(&r->w).rebuilds_total, 1);
    for (uint32_t object = 0; object < COLD; object++) {
        const int result = world_read(&r->w, object, 0, &value);
        assert_true(result == 0 ? value == value_of(object, r->versions[object])
                                : result == -EBADMSG && object < 40);
        unreadable += result != 0;
    }
    assert_int_not_equal(unreadable, 0);
    assert_works(r);
    rig_free(r);
}

static void moving_the_pages_that_clash_survives_a_crash_at_any_point(void **state)
{
    (void)state;
    sweep_discard(rig_with_clashes());
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_store_without_its_log_has_the_objects_of_its_checkpoint),
        cmocka_unit_test(a_store_without_a_checkpoint_comes_back_empty),
        cmocka_unit_test(a_log_that_can_be_rebuilt_is_not_discarded),
        cmocka_unit_test(a_log_is_kept_if_its_checkpoint_is_lost_too),
        cmocka_unit_test(a_discarded_log_never_returns),
        cmocka_unit_test(the_checkpoint_is_that_of_the_latest_boot),
        cmocka_unit_test(the_first_scrub_round_is_short_whatever_the_period_becomes),
        cmocka_unit_test(a_discarded_log_leaves_no_slot_to_two_layers),
        cmocka_unit_test(discarding_survives_a_crash_at_any_point),
        cmocka_unit_test(an_entry_keeps_a_slot_that_a_page_has_taken),
        cmocka_unit_test(moving_the_pages_that_clash_survives_a_crash_at_any_point),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
