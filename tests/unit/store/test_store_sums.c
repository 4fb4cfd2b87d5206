/* The sums of lanes (T17), and the sweeps that read the index in disk order (T18). */

#include "store/index/walk.h"
#include "store/paged/space_internal.h"
#include "test_store_model.h"

enum { TINY = 64 << 10, AMPLE = 64 << 20, LANES = LANES_MIN };

/* Of all PGs. It fails if a known sum is wrong. */
static int known_lanes(struct model *m)
{
    int known = 0;

    for (uint32_t i = 0; i < m->pg_count; i++) {
        const int count = store_audit_lanes(m->w.store, (uint64_t)MODEL_POOL << 32 | i);
        assert_true(count >= 0);
        known += count;
    }
    return known;
}

static bool is_counted(void *arg)
{
    return !world_status(&((struct model *)arg)->w).is_uncounted;
}

static bool await_count(struct model *m)
{
    return sim_run_until_true(m->w.sim, is_counted, m, sim_now(m->w.sim) + 60 * NS_PER_S);
}

static void change_some(struct model *m, uint32_t count)
{
    static const enum store_write_kind kinds[] = {STORE_WRITE, STORE_COVER, STORE_DELETE,
                                                  STORE_PURGE};

    for (uint32_t i = 0; i < count; i++)
        model_write(m, model_pick(m), kinds[prng_below(&m->prng, COUNT_OF(kinds))]);
    model_drain(m);
}

/* A disk as 0.4 leaves it: its catalog has no sums. The restart begins to count them. */
static void init_uncounted(struct model *m, uint64_t seed)
{
    model_init(m, seed);
    m->w.store->placement->is_uncounted = true;
    model_fill(m, STORE_COVER);
    model_restart(m);
    assert_false(is_counted(m));
}

static struct tree_pointer first_page(struct model *m, uint32_t level)
{
    struct tree_seek seek = {.end = tree_key_end, .is_blocking = true};
    const struct tree_page *page;
    struct tree_pointer p;

    do
        assert_int_equal(tree_next_page(m->w.store->trees[TREE_OBJECTS], &seek, &p, &page), 1);
    while (p.level != level);
    return p;
}

/* In the version of a leaf's first entry, so that the page stays well-formed. */
static void flip_page(struct model *m, uint64_t slot)
{
    const uint64_t byte = slot * STORE_BLOCK + TREE_PAGE_HEADER + TREE_ITEM_HEADER + 6;

    assert_int_equal(sim_disk_flip(m->w.host, WORLD_PATH, byte * 8), 0);
}

static bool is_resolved;

static void on_resolved(struct store_resolve *r)
{
    is_resolved = r->result == 0;
}

/* The objects of the page count as absent from now on, as when their PG has moved away. */
static void lose_page(struct model *m, uint32_t level)
{
    flip_page(m, first_page(m, level).address.slot);
    model_restart(m);
    assert_true(model_verify_all(m) > 0);
    assert_true(known_lanes(m) < LANES);
    for (uint32_t i = 0; i < m->pg_count; i++) {
        const uint64_t pg = (uint64_t)MODEL_POOL << 32 | i;
        struct store_resolve r = {pg, store_unknown(m->w.store, pg), .done = on_resolved};
        is_resolved = false;
        store_resolve_start(m->w.store, &r);
        model_wait(m, &is_resolved);
    }
}

static void rebuild(struct model *m)
{
    m->rebuilds = true;
    model_restart(m);
    m->rebuilds = false;
}

/* ---- Sums ---- */

static void the_hash_is_a_part_of_the_format(void **state)
{
    const struct store_id id = {3, 5};
    struct layout l = {0};
    (void)state;

    layout_set(&l, 1, 700, 0x11111111, 1);
    layout_set(&l, 9, SLOT_ZEROS, 0x22222222, 2);
    const struct lane_sum sum = lane_sum_of_entry(&id, &(struct entry){.version = 7}, &l);
    assert_int_equal(sum.slots, 1);
    assert_int_equal(sum.digest, 0xa514958d3dd0a50);
    layout_set(&l, 9, 900, 0x22222222, 3);
    assert_int_equal(lane_sum_of_entry(&id, &(struct entry){.version = 7}, &l).digest, sum.digest);
    assert_int_equal(lane_sum_of_entry(&id, &(struct entry){7, .deleted = true}, &l).digest, 0);
    assert_int_equal(lane_sum_of_entry(&id, &(struct entry){0}, &l).digest, 0);

    for (uint8_t shard = 1; shard <= (uint8_t)STORE_SHARD_MAX; shard++) {
        layout_set(&l, 1, 700, shard, 1);
        const uint64_t digest = lane_sum_of_entry(&id, &(struct entry){7, shard, false}, &l).digest;
        assert_int_equal(store_digest_without_shard(digest, shard), 0x7c772ed26f81c350);
        assert_int_not_equal(store_digest_without_shard(digest, shard + 1u), 0x7c772ed26f81c350);
    }
}

static void sums_follow_writes_checkpoints_splits_and_crashes(void **state)
{
    struct model m = {.count = 600, .turn = 2, .memory = TINY};
    (void)state;

    model_init(&m, 1);
    model_fill(&m, STORE_WRITE);
    for (uint32_t round = 0; round < 24; round++) {
        change_some(&m, 20);
        if (round % 3 == 0)
            checkpoint_want(m.w.store);
        world_run(&m.w, prng_below(&m.prng, 2 * NS_PER_MS));
        if (round % 4 == 0)
            model_restart(&m);
        if (round == 10)
            model_set_pgs(&m, 4, 3);
        const uint64_t reads = world_status(&m.w).page_reads_total;
        struct store_lane_sum sums[64];
        assert_int_equal(store_lane_sums(m.w.store, (uint64_t)MODEL_POOL << 32, 0, sums, 64), 64);
        assert_int_equal(world_status(&m.w).page_reads_total, reads);
        assert_int_equal(known_lanes(&m), LANES);
    }
    model_deinit(&m);
}

static void a_pg_has_no_sums_in_the_middle_of_a_split(void **state)
{
    struct model m = {.count = 120, .turn = 1};
    (void)state;

    model_init(&m, 2);
    change_some(&m, 100);
    store_set_pool(m.w.store, MODEL_POOL, 2, 2, 0);
    assert_int_equal(known_lanes(&m), 0);
    model_set_pgs(&m, 2, 2);
    assert_int_equal(known_lanes(&m), LANES);
    model_deinit(&m);
}

static void pgs_that_share_a_lane_have_sums(void **state)
{
    struct model m = {.count = 120, .turn = 2 * LANES, .spacing = LANES / 2, .memory = AMPLE};
    uint64_t pg;
    (void)state;

    model_init(&m, 10);
    model_fill(&m, STORE_WRITE);
    for (uint32_t round = 0; round < 3; round++) {
        change_some(&m, 20);
        if (round == 1)
            model_restart(&m);
        uint32_t pgs = 0;
        for (uint32_t place = 0; store_next_pg(m.w.store, &place, &pg); pgs++) {
            assert_true(store_has_sums(m.w.store, pg));
            assert_int_equal(store_audit_lanes(m.w.store, pg), 1);
        }
        assert_true(pgs >= 4);
    }
    model_deinit(&m);
}

static void lanes_that_lost_entries_have_no_sums_until_a_rebuild(void **state)
{
    struct model m = {.count = 600, .turn = 2, .memory = AMPLE};
    (void)state;

    model_init(&m, 3);
    model_fill(&m, STORE_WRITE);
    lose_page(&m, 0);
    for (uint32_t i = 0; i < 3; i++) {
        assert_in_range(known_lanes(&m), LANES / 2, LANES - 1);
        if (i == 1)
            model_checkpoint(&m);
        model_restart(&m);
    }
    rebuild(&m);
    assert_int_equal(known_lanes(&m), LANES);
    model_deinit(&m);
}

static void an_equal_lane_lists_only_tombstones_and_dedup_records(void **state)
{
    struct model m = {.count = 6000, .turn = 1, .memory = AMPLE};
    const uint64_t pg = (uint64_t)MODEL_POOL << 32;
    struct store_lanes equal;
    struct store_object listed[8];
    uint32_t count = 0;
    (void)state;

    memset(&equal, 0xff, sizeof(equal));
    model_init(&m, 4);
    model_fill(&m, STORE_COVER);
    model_write(&m, &m.objects[3000], STORE_DELETE);
    model_checkpoint(&m);
    model_write(&m, &m.objects[10], STORE_DELETE);
    model_write(&m, &m.objects[20], STORE_WRITE);
    model_drain(&m);
    model_restart(&m);
    struct op op = {.w = {.kind = STORE_DEDUP,
                          .id = m.objects[20].id,
                          .pg = pg,
                          .dedups = &(struct store_dedup){1, 1, m.clock},
                          .dedups_count = 1,
                          .done = op_on_written},
                    .world = &m.w};
    model_write(&m, &m.objects[30], STORE_WRITE);
    model_drain(&m);
    struct model_pin pin;
    assert_int_equal(model_pin(&m, &pin, &op.w.id), 0);
    assert_int_equal(op_run(&op), 0);
    store_unpin(m.w.store, &pin.pin);

    const uint64_t reads = world_status(&m.w).page_reads_total;
    for (struct store_cursor c = {.wake = &m.wake, .equal_lanes = &equal}; !c.ended;) {
        count += store_list(m.w.store, pg, 0, &c, &listed[count], 1);
        assert_in_range(count, 0, 3);
        if (c.is_waiting)
            model_await_wake(&m);
    }
    assert_int_equal(count, 3);
    assert_in_range(world_status(&m.w).page_reads_total - reads, 1, 3);
    model_deinit(&m);
}

/* ---- The count of an existing disk ---- */

/* With a tiny budget, the transfers are so short that checkpoints overtake the sweep. */
static void a_count_is_exact_beside_checkpoints_and_crashes(void **state)
{
    uint32_t overlaps = 0;
    (void)state;

    for (uint64_t seed = 0; seed < (getenv("SWEEP") != NULL ? 60 : 6); seed++) {
        struct model m = {.count = 2400, .turn = 2, .memory = TINY};
        init_uncounted(&m, seed);
        for (uint32_t round = 0; !is_counted(&m); round++) {
            assert_true(round < 100);
            while (m.w.store->space->sweep_bytes == 0)
                world_run(&m.w, 1000);
            world_run(&m.w, prng_below(&m.prng, 300000));
            overlaps += !is_counted(&m);
            known_lanes(&m);
            if (round == 0 && seed % 2 == 0) {
                change_some(&m, 30);
                model_checkpoint(&m);
                model_restart(&m);
                continue;
            }
            for (uint32_t i = 0; i < 3; i++) {
                change_some(&m, 30);
                model_checkpoint(&m);
            }
            assert_true(await_count(&m));
        }
        assert_int_equal(known_lanes(&m), LANES);
        model_checkpoint(&m);
        model_restart(&m);
        assert_true(is_counted(&m));
        assert_int_equal(known_lanes(&m), LANES);
        model_deinit(&m);
    }
    assert_true(overlaps > 0);
}

static void an_idle_disk_is_counted_once(void **state)
{
    struct model m = {.count = 600, .turn = 2, .memory = TINY};
    (void)state;

    init_uncounted(&m, 5);
    assert_true(known_lanes(&m) < LANES);
    assert_int_equal(catalog_sums_bytes(m.w.store), 0);
    assert_true(await_count(&m));
    world_run(&m.w, NS_PER_S);
    model_restart(&m);
    assert_true(is_counted(&m));
    assert_int_equal(known_lanes(&m), LANES);
    model_deinit(&m);
}

static void orphans_of_a_lost_inner_page_are_not_counted(void **state)
{
    struct model m = {.count = 600, .turn = 2, .memory = AMPLE};
    (void)state;

    init_uncounted(&m, 6);
    lose_page(&m, 1);
    model_checkpoint(&m);
    model_restart(&m);
    assert_false(await_count(&m));
    known_lanes(&m);
    rebuild(&m);
    assert_int_equal(known_lanes(&m), LANES);
    model_deinit(&m);
}

static void a_count_that_met_a_damaged_leaf_is_repeated(void **state)
{
    struct model m = {.count = 600, .turn = 2, .memory = AMPLE};
    (void)state;

    init_uncounted(&m, 7);
    const uint64_t slot = first_page(&m, 0).address.slot;
    flip_page(&m, slot);
    assert_false(await_count(&m));
    flip_page(&m, slot);
    world_run(&m.w, 3600 * NS_PER_S);
    assert_int_equal(known_lanes(&m), LANES);
    model_deinit(&m);
}

/* ---- Other walks ---- */

static void on_walked(struct object_walk *w)
{
    (void)w;
}

static void a_walk_of_an_hdd_meets_every_object_without_a_seek(void **state)
{
    struct model m = {.count = 3000, .turn = 2, .memory = AMPLE};
    bool *is_met = mem_zalloc(m.count);
    struct object_walk walk;
    (void)state;

    model_init(&m, 8);
    model_fill(&m, STORE_COVER);
    change_some(&m, 200);
    model_checkpoint(&m);
    change_some(&m, 50);
    model_restart(&m);
    store_set_rotating(m.w.store, true);
    const uint64_t seeks = tree_cache_status(m.w.store->tree_cache)->reads_total;
    for (object_walk_init(&walk, m.w.store, on_walked); !walk.has_ended;) {
        const struct object *o = object_walk_next(&walk);
        const struct expected *e = o != NULL ? model_find(&m, &o->id) : NULL;
        if (e != NULL && e->version == o->version) {
            assert_false(is_met[e - m.objects]);
            assert_int_equal(walk.cursor.pg, model_pg(&m, &e->id));
            is_met[e - m.objects] = true;
        }
        while (walk.is_waiting)
            world_run(&m.w, NS_PER_MS);
    }
    assert_false(object_walk_is_overtaken(&walk));
    object_walk_deinit(&walk);
    assert_int_equal(tree_cache_status(m.w.store->tree_cache)->reads_total, seeks);
    for (uint32_t i = 0; i < m.count; i++)
        assert_int_equal(is_met[i], m.objects[i].version != 0 && !m.objects[i].is_deleted);
    free(is_met);
    model_deinit(&m);
}

static void a_rebuild_seeks_only_for_inner_pages_and_damaged_groups(void **state)
{
    struct model m = {.count = 3000, .turn = 2, .memory = AMPLE};
    (void)state;

    init_uncounted(&m, 9);
    rebuild(&m);
    const uint64_t pages = world_status(&m.w).page_bytes / STORE_BLOCK;
    assert_in_range(tree_cache_status(m.w.store->tree_cache)->reads_total, 1, pages / 4);
    assert_int_equal(known_lanes(&m), LANES);
    world_audit(&m.w);

    flip_page(&m, first_page(&m, 0).address.slot);
    rebuild(&m);
    assert_int_equal(world_status(&m.w).bad_pages_total, 1);
    assert_in_range(model_verify_all(&m), 1, 100);
    assert_int_equal(world_status(&m.w).objects, m.count - model_verify_all(&m));
    model_deinit(&m);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_hash_is_a_part_of_the_format),
        cmocka_unit_test(sums_follow_writes_checkpoints_splits_and_crashes),
        cmocka_unit_test(a_pg_has_no_sums_in_the_middle_of_a_split),
        cmocka_unit_test(pgs_that_share_a_lane_have_sums),
        cmocka_unit_test(lanes_that_lost_entries_have_no_sums_until_a_rebuild),
        cmocka_unit_test(an_equal_lane_lists_only_tombstones_and_dedup_records),
        cmocka_unit_test(a_count_is_exact_beside_checkpoints_and_crashes),
        cmocka_unit_test(an_idle_disk_is_counted_once),
        cmocka_unit_test(orphans_of_a_lost_inner_page_are_not_counted),
        cmocka_unit_test(a_count_that_met_a_damaged_leaf_is_repeated),
        cmocka_unit_test(a_walk_of_an_hdd_meets_every_object_without_a_seek),
        cmocka_unit_test(a_rebuild_seeks_only_for_inner_pages_and_damaged_groups),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
