/* Which slots are given out: what an aged device looks like. */

#include "test_store_world.h"

enum {
    SLOTS = 1 << 18,
    WAITING = 64, /* what was replaced comes back only then */
    WHOLE = 32,   /* blocks of an object */
    WHOLES = 2000,
    TOGETHER = 16, /* single blocks */
};

struct aged {
    struct slots slots;
    uint64_t *at; /* where each block of data lies */
    uint64_t used;
    struct prng p;
};

static void aged_init(struct aged *a, uint32_t percent)
{
    a->used = (uint64_t)SLOTS * percent / 100 / WHOLE * WHOLE;
    slots_init(&a->slots, SLOTS);
    prng_init(&a->p, 1);
    a->at = mem_zalloc(a->used * sizeof(*a->at));
    for (uint64_t i = 0; i < a->used;) {
        uint64_t first;
        uint32_t len = slots_take(&a->slots, WHOLE, &first);
        for (uint32_t k = 0; k < len && i < a->used; k++)
            a->at[i++] = first + k;
    }
}

static void aged_deinit(struct aged *a)
{
    slots_deinit(&a->slots);
    free(a->at);
}

/* Each block once, on average. Returns how many of them do not lie behind the one before. */
static double overwrite_blocks(struct aged *a, bool together)
{
    uint64_t waiting[WAITING] = {0}, pieces = 0, last = 0;

    for (uint64_t n = 0; n < a->used; n++) {
        uint64_t i = prng_below(&a->p, a->used), slot;
        if (together)
            slot = slots_take_in_row(&a->slots);
        else
            assert_int_equal(slots_take(&a->slots, 1, &slot), 1);
        pieces += slot != last + 1;
        last = slot;
        if (n >= WAITING)
            slots_mark(&a->slots, waiting[n % WAITING], false);
        waiting[n % WAITING] = a->at[i];
        a->at[i] = slot;
    }
    for (uint64_t n = 0; n < WAITING; n++)
        slots_mark(&a->slots, waiting[n], false);
    return (double)pieces / (double)a->used;
}

/* Into how many runs of slots an object falls that is written whole, on average. */
static double overwrite_wholes(struct aged *a)
{
    uint64_t pieces = 0;

    for (uint32_t n = 0; n < WHOLES; n++) {
        uint64_t *at = &a->at[prng_below(&a->p, a->used / WHOLE) * WHOLE], now[WHOLE], first;
        for (uint32_t have = 0; have < WHOLE; pieces++) {
            uint32_t len = slots_take(&a->slots, WHOLE - have, &first);
            for (uint32_t k = 0; k < len; k++)
                now[have++] = first + k;
        }
        for (uint32_t k = 0; k < WHOLE; k++) {
            slots_mark(&a->slots, at[k], false);
            at[k] = now[k];
        }
    }
    return (double)pieces / WHOLES;
}

static void blocks_overwritten_at_random_leave_long_runs(void **state)
{
    struct aged a;
    (void)state;

    aged_init(&a, 80);
    assert_true(overwrite_wholes(&a) <= 1.1);
    for (uint32_t round = 1; round <= 4; round++) {
        overwrite_blocks(&a, round % 2 == 0);
        double pieces = overwrite_wholes(&a);
        printf("80 %% full, overwritten %u times in single blocks: %.2f runs for 128 KiB\n", round,
               pieces);
        assert_true(pieces < 9); /* 14 when all take the next free slot */
        assert_int_equal(a.slots.free, SLOTS - a.used);
    }
    aged_deinit(&a);
}

static void every_slot_is_given_out_once(void **state)
{
    struct slots sl;
    uint64_t first, given = 0;
    uint32_t len;
    (void)state;

    slots_init(&sl, 10000); /* two groups, and a part of one */
    while ((len = slots_take(&sl, given % 3 == 0 ? 1 : 40, &first)) > 0) {
        assert_true(first + len <= 10000);
        given += len;
    }
    assert_int_equal(given, 10000);
    assert_int_equal(sl.free, 0);
    slots_mark(&sl, 9999, false);
    slots_mark(&sl, 0, false);
    assert_int_equal(slots_take(&sl, 40, &first), 1);
    assert_int_equal(slots_take(&sl, 1, &first), 1);
    assert_int_equal(slots_take(&sl, 1, &first), 0);
    slots_deinit(&sl);
}

static void a_range_is_marked_as_its_slots_are_one_by_one(void **state)
{
    enum { COUNT = 3 * SLOTS_GROUP + 100, GROUPS = 4 };
    struct prng p;
    (void)state;

    prng_init(&p, 1);
    for (uint32_t round = 0; round < 200; round++) {
        const uint64_t first = prng_below(&p, COUNT);
        const uint64_t end = first + prng_below(&p, COUNT - first + 1);
        struct slots a, b;
        slots_init(&a, COUNT);
        slots_init(&b, COUNT);
        slots_mark_used(&a, first, end);
        for (uint64_t slot = first; slot < end; slot++)
            slots_mark(&b, slot, true);
        assert_memory_equal(a.words, b.words, (COUNT + 63) / 64 * sizeof(*a.words));
        assert_memory_equal(a.groups, b.groups, GROUPS * sizeof(*a.groups));
        assert_memory_equal(a.ranks, b.ranks, SLOTS_RANKS * sizeof(*a.ranks));
        assert_memory_equal(a.ranks_count, b.ranks_count, sizeof(a.ranks_count));
        assert_int_equal(a.crumbs[0], b.crumbs[0]);
        assert_int_equal(a.crumbs_count, b.crumbs_count);
        assert_int_equal(a.roomy_count, b.roomy_count);
        assert_int_equal(a.free, b.free);
        slots_deinit(&a);
        slots_deinit(&b);
    }
}

/* The lowest free one of the group that gives now, and of the next one only when it has none. */
static void crumbs_are_taken_from_the_front_of_a_group(void **state)
{
    struct slots sl;
    struct prng p;
    uint64_t first, group = 0;
    (void)state;

    prng_init(&p, 3);
    slots_init(&sl, (uint64_t)4 * SLOTS_GROUP);
    while (slots_take(&sl, 40, &first) > 0)
        ;
    for (uint32_t n = 0; n < 20000; n++) {
        uint64_t slot = prng_below(&p, sl.count);
        if (slots_is_used(&sl, slot) && sl.groups[slot / SLOTS_GROUP] < 100)
            slots_mark(&sl, slot, false);
        if (sl.free == 0 || prng_chance(&p, 1, 8))
            continue;
        while (sl.groups[group] == 0)
            group = (group + 1) % 4;
        uint64_t lowest = group * SLOTS_GROUP;
        while (slots_is_used(&sl, lowest))
            lowest++;
        assert_int_equal(slots_take(&sl, 1, &first), 1);
        assert_int_equal(first, lowest);
    }
    slots_deinit(&sl);
}

static void blocks_that_come_together_lie_in_rows_and_leave_long_runs(void **state)
{
    static const struct {
        uint32_t percent;
        double pieces; /* 0.97 and more when they take crumbs */
        double wholes; /* these fill a quarter of the device */
    } cases[] = {{20, 0.3, 1.1}, {50, 0.35, 1.2}, {65, 0.8, 1.6}};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(cases); i++) {
        struct aged a;
        aged_init(&a, cases[i].percent);
        overwrite_blocks(&a, true);
        overwrite_blocks(&a, true);
        double pieces = overwrite_blocks(&a, true);
        a.slots.next = 0; /* as after a start */
        double wholes = overwrite_wholes(&a);
        printf("%u %% full: %.2f runs for a single block, %.2f for 128 KiB\n", cases[i].percent,
               pieces, wholes);
        assert_true(pieces < cases[i].pieces);
        assert_true(wholes < cases[i].wholes);
        aged_deinit(&a);
    }
}

static void rows_leave_the_last_quarter_of_the_device_to_long_runs(void **state)
{
    struct aged alone, together;
    (void)state;

    aged_init(&alone, 76);
    aged_init(&together, 76);
    overwrite_blocks(&alone, false);
    overwrite_blocks(&together, true);
    assert_memory_equal(alone.at, together.at, alone.used * sizeof(*alone.at));
    aged_deinit(&alone);
    aged_deinit(&together);
}

/* Otherwise a sparse file would grow to its full size. */
static void rows_do_not_wander_over_an_empty_device(void **state)
{
    struct aged a;
    (void)state;

    aged_init(&a, 10);
    for (uint32_t round = 0; round < 10; round++) {
        overwrite_blocks(&a, true);
        for (uint64_t i = 0; i < a.used; i++)
            assert_true(a.at[i] < 2 * a.used);
    }
    aged_deinit(&a);
}

static void an_arm_does_not_wander_over_a_sparse_file(void **state)
{
    struct aged a;
    (void)state;

    aged_init(&a, 10);
    a.slots.has_arm = a.slots.is_sparse = true;
    for (uint32_t round = 0; round < 10; round++) {
        overwrite_blocks(&a, true);
        for (uint64_t i = 0; i < a.used; i++)
            assert_true(a.at[i] < 3 * a.used);
    }
    aged_deinit(&a);
}

/* Every other slot is free, up to a last group that is not whole. */
static void where_no_slots_lie_in_a_row_each_is_still_given_out(void **state)
{
    struct slots sl;
    (void)state;

    slots_init(&sl, 10000);
    for (uint64_t slot = 0; slot < sl.count; slot += 2)
        slots_mark(&sl, slot, true);
    for (uint32_t n = 0; n < 5000; n++)
        assert_int_equal(slots_take_in_row(&sl) % 2, 1);
    assert_int_equal(sl.free, 0);
    slots_deinit(&sl);
}

/* Groups that rows went through have much room, and no long run. */
static void a_long_run_leaves_scattered_groups_for_an_empty_one(void **state)
{
    struct slots sl;
    uint64_t first;
    (void)state;

    slots_init(&sl, (uint64_t)5 * SLOTS_GROUP);
    for (uint64_t slot = 0; slot < (uint64_t)4 * SLOTS_GROUP; slot += 2)
        slots_mark(&sl, slot, true);
    assert_int_equal(slots_take(&sl, WHOLE, &first), WHOLE);
    assert_int_equal(first, 4 * SLOTS_GROUP);
    slots_deinit(&sl);
}

/* A seek takes as long as it takes to pass over about so many slots. */
static uint64_t way_of_the_arm(uint64_t from, uint64_t to)
{
    enum { SEEK = 400 };

    return to >= from && to - from < SEEK ? to - from : SEEK;
}

/* Slots that pass below the head for each that is written, while a tenth of the data is. */
static double sweep_with(struct aged *a, uint32_t blocks)
{
    uint64_t way = 0, arm = 0, written = 0, now[WHOLE], first;

    for (; written < a->used / 10; written += blocks) {
        uint64_t *at = &a->at[prng_below(&a->p, a->used / blocks) * blocks];
        for (uint32_t have = 0; have < blocks;) {
            uint32_t len = slots_take(&a->slots, blocks - have, &first);
            way += way_of_the_arm(arm, first) + len;
            arm = first + len;
            for (uint32_t k = 0; k < len; k++)
                now[have++] = first + k;
        }
        for (uint32_t k = 0; k < blocks; k++) {
            slots_mark(&a->slots, at[k], false);
            at[k] = now[k];
        }
    }
    return (double)way / (double)written;
}

static void an_arm_passes_over_little_more_than_is_in_use(void **state)
{
    static const struct {
        uint32_t percent;
        double way;
    } cases[] = {{50, 1.5}, {80, 3.2}, {95, 12}};
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(cases); i++) {
        struct aged a;
        aged_init(&a, cases[i].percent);
        a.slots.has_arm = true;
        for (uint32_t round = 0; round < 3; round++)
            overwrite_blocks(&a, round % 2 == 0);
        const double single = sweep_with(&a, 1), whole = sweep_with(&a, WHOLE);
        printf("%u %% full: the arm passes %.2f slots for a single block, %.2f for one of 128 KiB; "
               "%.2f runs\n",
               cases[i].percent, single, whole, overwrite_wholes(&a));
        assert_true(single < cases[i].way && whole < cases[i].way);
        aged_deinit(&a);
    }
}

/* Slots come back anywhere, also behind the arm, and in a last group that is not whole. */
static void an_arm_finds_every_slot(void **state)
{
    struct slots sl;
    struct prng p;
    uint64_t first;
    (void)state;

    prng_init(&p, 5);
    slots_init(&sl, 10000);
    sl.has_arm = true;
    for (uint32_t round = 0; round < 2000; round++) {
        sl.is_sparse = round % 4 < 2;
        for (uint64_t left = sl.free; left > 0; left = sl.free) {
            const uint32_t len = slots_take(&sl, 1 + (uint32_t)prng_below(&p, 40), &first);
            assert_true(len > 0 && first + len <= sl.count && sl.free == left - len);
        }
        assert_int_equal(slots_take(&sl, 1, &first), 0);
        for (uint64_t n = prng_below(&p, round % 2 == 0 ? 4 : 2000); n > 0; n--) {
            const uint64_t slot = prng_below(&p, sl.count);
            if (slots_is_used(&sl, slot))
                slots_mark(&sl, slot, false);
        }
    }
    slots_deinit(&sl);
}

/* So many single blocks at once, over and over. Returns transfers of data a write. */
static double world_overwrite(struct world *w, uint64_t objects, uint32_t together, uint32_t rounds)
{
    struct store_status before = world_status(w);
    struct prng *p = sim_prng(w->sim);
    struct op *ops[TOGETHER];

    for (uint32_t i = 0; i < together; i++)
        ops[i] = op_new(w);
    for (uint32_t round = 0; round < rounds; round++) {
        for (uint32_t i = 0; i < together; i++) {
            uint64_t version = before.writes_total + 1 + (uint64_t)round * together + i;
            op_prepare_range(ops[i], STORE_WRITE, 1 + prng_below(p, objects), version,
                             (uint32_t)prng_below(p, WHOLE), 1, version);
            store_write_start(w->store, &ops[i]->w);
        }
        for (uint32_t i = 0; i < together; i++) {
            assert_true(world_wait(w, &ops[i]->done, NS_PER_S));
            assert_int_equal(ops[i]->w.result, 0);
        }
    }
    for (uint32_t i = 0; i < together; i++)
        op_free(ops[i]);
    return (double)(world_status(w).data_transfers_total - before.data_transfers_total) /
           (together * rounds);
}

static void an_aged_store_gives_the_device_fewer_transfers_than_it_gets_writes(void **state)
{
    enum { OBJECTS = WORLD_BLOCKS / WHOLE * 2 / 5 };
    struct world w;
    (void)state;

    world_init(&w, 1);
    for (uint64_t object = 1; object <= OBJECTS; object++)
        assert_int_equal(world_write(&w, object, 1, 0, WHOLE, 1), 0);
    world_overwrite(&w, OBJECTS, TOGETHER, 2000);
    double transfers = world_overwrite(&w, OBJECTS, TOGETHER, 1000);
    printf("40 %% full, %d at once: %.2f transfers of data a write\n", TOGETHER, transfers);
    assert_true(transfers < 0.4);

    /* A write that is alone has nothing to gain from a row. */
    uint64_t row_next = w.store->slots.row_next;
    assert_true(world_overwrite(&w, OBJECTS, 1, 10) == 1);
    assert_int_equal(w.store->slots.row_next, row_next);
    world_deinit(&w);
}

static bool has_transfers(void *store)
{
    return ((struct store *)store)->transfers_pool.used > 0;
}

/* Every other slot is free, so these writes alone would take all transfers, twice over. */
static void a_read_does_not_wait_behind_writes_in_many_pieces(void **state)
{
    enum { WRITES = 2 * STORE_TRANSFERS_MAX / WHOLE };
    struct world w;
    struct op *ops[WRITES];
    (void)state;

    world_init(&w, 1);
    assert_int_equal(world_write(&w, WRITES + 1, 1, 0, 1, 1), 0);
    store_set_rotating(w.store, true);
    for (uint64_t slot = 0; slot < w.store->slots.count; slot += 2) {
        if (!slots_is_used(&w.store->slots, slot))
            slots_mark(&w.store->slots, slot, true);
    }
    for (uint32_t i = 0; i < WRITES; i++) {
        ops[i] = op_new(&w);
        op_prepare_range(ops[i], STORE_WRITE, 1 + i, 2 + i, 0, WHOLE, i);
        store_write_start(w.store, &ops[i]->w);
    }
    assert_true(sim_run_until_true(w.sim, has_transfers, w.store, sim_now(w.sim) + NS_PER_S));
    assert_false(list_empty(&w.store->unsent));
    struct op *read = op_new(&w);
    op_read_start(read, WRITES + 1, 0, 1);
    assert_true(list_empty(&w.store->reads_starved));
    assert_true(world_wait(&w, &read->done, NS_PER_S) && read->r.result == 0);
    op_free(read);
    for (uint32_t i = 0; i < WRITES; i++) {
        assert_true(world_wait(&w, &ops[i]->done, NS_PER_S) && ops[i]->w.result == 0);
        op_free(ops[i]);
    }
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(blocks_overwritten_at_random_leave_long_runs),
        cmocka_unit_test(every_slot_is_given_out_once),
        cmocka_unit_test(a_range_is_marked_as_its_slots_are_one_by_one),
        cmocka_unit_test(crumbs_are_taken_from_the_front_of_a_group),
        cmocka_unit_test(blocks_that_come_together_lie_in_rows_and_leave_long_runs),
        cmocka_unit_test(rows_leave_the_last_quarter_of_the_device_to_long_runs),
        cmocka_unit_test(rows_do_not_wander_over_an_empty_device),
        cmocka_unit_test(where_no_slots_lie_in_a_row_each_is_still_given_out),
        cmocka_unit_test(a_long_run_leaves_scattered_groups_for_an_empty_one),
        cmocka_unit_test(an_arm_passes_over_little_more_than_is_in_use),
        cmocka_unit_test(an_arm_finds_every_slot),
        cmocka_unit_test(an_arm_does_not_wander_over_a_sparse_file),
        cmocka_unit_test(a_read_does_not_wait_behind_writes_in_many_pieces),
        cmocka_unit_test(an_aged_store_gives_the_device_fewer_transfers_than_it_gets_writes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
