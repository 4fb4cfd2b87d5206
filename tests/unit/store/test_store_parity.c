/* Parity runs in the log (S18, S19). SWEEP=full damages the log at every position. */

#include "test_store_log.h"

enum harm { ZEROED, UNREADABLE };

/* Returns how many blocks the start has rebuilt, or its error. `store check` must foresee either. */
static int start_with_gap(const struct rig *of, const struct sim_image *image, uint64_t first,
                          uint64_t count, enum harm harm)
{
    const struct superblock *sb = &of->w.store->super;
    struct rig *r = rig_copy(of, image);
    const uint64_t adjacent = harm == UNREADABLE ? least_of(count, ring_contiguous(sb, first)) : 0;

    rig_zero_log(r, sb, first + adjacent, count - adjacent);
    if (adjacent > 0)
        sim_disk_scratch(r->w.host, WORLD_PATH, ring_slot(sb, first) * STORE_BLOCK,
                         adjacent * STORE_BLOCK);
    const struct inspect_report report = rig_check(r);
    int result = world_open(&r->w);
    assert_int_equal(report.verdict, result == 0 ? INSPECT_SOUND : INSPECT_DAMAGED);
    if (result == 0) {
        result = (int)world_status(&r->w).log_repairs_total;
        assert_int_equal(report.counts[INSPECT_LOG_REBUILT], result);
        assert_true(rig_is_intact(r));
        rig_rest(r);
        assert_true(result == 0 || r->w.store->tail_durable >= first + count);
    }
    rig_free(r);
    return result;
}

/* Near the ends of the log, each position is tried. Frees the rig. */
static void sweep_gaps(struct rig *r, uint64_t stride)
{
    const struct store *s = r->w.store;
    const char *sweep = getenv("SWEEP");

    rig_rest(r);
    if (sweep != NULL && strcmp(sweep, "full") == 0)
        stride = 1;

    struct sim_image *image = sim_image_take(r->w.host, WORLD_PATH);
    const uint64_t vouched = s->head - PARITY_RUN - 1;
    for (uint64_t n = s->tail > PARITY_RUN ? s->tail - PARITY_RUN + 1 : 1; n <= s->head; n++) {
        if (n % stride != 0 && n != s->tail && n - (vouched - 1) > 3)
            continue;
        const uint64_t needed = n + PARITY_RUN - (n > s->tail ? n : s->tail);
        assert_int_equal(start_with_gap(r, image, n, PARITY_RUN, n % 2 == 0 ? ZEROED : UNREADABLE),
                         n <= vouched ? needed : 0);
    }
    sim_image_free(image);
    rig_free(r);
}

static void any_16_adjacent_blocks_of_the_log_are_rebuilt(void **state)
{
    struct rig *r = rig_new((struct shape){0});
    (void)state;

    rig_churn(r, 90, 0, 20);
    assert_int_equal(world_restart(&r->w, true), 0); /* in the middle of a group */
    rig_churn(r, 5, 0, 5);
    rig_rest(r);
    rig_write(r, 1); /* a gap may hold all members of a short group, and parts of two runs */
    sweep_gaps(r, 3);
}

static void a_gap_is_rebuilt_in_an_encrypted_ring_that_has_wrapped(void **state)
{
    struct rig *r = rig_new((struct shape){.ring = 300, .is_encrypted = true});
    const struct store *s = r->w.store;
    (void)state;

    rig_write(r, 100);
    for (uint32_t i = 0; s->head < 320 || s->tail / 300 == s->head / 300; i++)
        rig_write(r, i % 20);
    sweep_gaps(r, 11);
}

static void a_gap_is_rebuilt_in_a_ring_that_a_start_only_probes(void **state)
{
    struct rig *r = rig_new((struct shape){.ring = 4200});
    (void)state;

    rig_write(r, 100);
    rig_churn(r, 700, 0, 10);
    sweep_gaps(r, 89);
}

static void separate_gaps_in_a_group_are_rebuilt_unless_they_share_a_parity_block(void **state)
{
    (void)state;
    for (uint64_t distance = 2ull * PARITY_RUN; distance <= 2 * PARITY_RUN + 4; distance += 4) {
        struct rig *r = rig_new((struct shape){0});
        const struct superblock sb = r->w.store->super;
        rig_rest(r);
        const uint64_t first = r->w.store->head + 5;
        rig_churn(r, 50, 0, 50);
        rig_rest(r);
        world_crash(&r->w, true);
        rig_zero_log(r, &sb, first, 4);
        rig_zero_log(r, &sb, first + distance, 4);
        assert_int_equal(world_open(&r->w), distance % PARITY_RUN == 0 ? -EBADMSG : 0);
        assert_true(r->w.store == NULL || rig_is_intact(r));
        rig_free(r);
    }
}

static void a_longer_gap_keeps_the_disk_closed(void **state)
{
    struct rig *r = rig_new((struct shape){0});
    (void)state;

    rig_churn(r, 50, 0, 50);
    rig_rest(r);
    struct sim_image *image = sim_image_take(r->w.host, WORLD_PATH);
    assert_int_equal(start_with_gap(r, image, 10, PARITY_RUN + 1, ZEROED), -EBADMSG);
    sim_image_free(image);
    rig_free(r);
}

/* Both writes are beyond the mark of the last record's block, and the slot of the first is reused. */
static void the_mark_that_has_freed_a_slot_survives_any_gap_at_the_end(void **state)
{
    (void)state;
    for (uint64_t before_end = PARITY_RUN; before_end <= PARITY_RUN + 1; before_end++) {
        struct rig *r = rig_new((struct shape){0});
        const struct store *s = r->w.store;
        struct op *first = op_new(&r->w);
        rig_rest(r);
        op_prepare_range(first, STORE_WRITE, 1, ++r->versions[1], 0, 1, value_of(1, 1));
        store_write_start(r->w.store, &first->w);
        world_run(&r->w, 1000);
        const uint64_t slot = map_run(world_object(&r->w, 1)->map, 0).slot;
        rig_write(r, 1);
        assert_true(s->mark_durable + 2 == s->seq_last);
        rig_rest(r);
        assert_false(slots_is_used(&s->slots, slot));

        const struct superblock sb = s->super;
        const uint64_t head = s->head;
        world_crash(&r->w, true);
        rig_zero_slot(r, slot);
        rig_zero_log(r, &sb, head - before_end, PARITY_RUN);
        assert_int_equal(world_open(&r->w), 0);
        assert_true(rig_is_intact(r));
        op_free(first);
        rig_free(r);
    }
}

/* The last batch is torn, but its run is whole. A start may have shown the state before it, and then another block went bad. */
static void a_batch_that_a_start_has_cut_off_does_not_return(void **state)
{
    struct rig *r = rig_new((struct shape){0});
    const struct store *s = r->w.store;
    const struct superblock sb = s->super;
    (void)state;

    do
        rig_write(r, 1);
    while (s->parity.count > 0);
    const uint64_t torn = s->head - PARITY_RUN;
    world_crash(&r->w, true);
    rig_zero_log(r, &sb, torn - 1, 2);
    assert_int_equal(world_open(&r->w), -EBADMSG);
    rig_free(r);
}

static void parity_takes_3_percent_of_a_busy_log(void **state)
{
    struct rig *r = rig_new((struct shape){.ring = 4200});
    (void)state;

    rig_rest(r);
    const struct store_status before = world_status(&r->w);
    const uint64_t begin_ns = sim_now(r->w.sim), head = r->w.store->head;
    rig_churn(r, PARITY_GROUP, 0, 10);
    assert_true(sim_now(r->w.sim) - begin_ns < NS_PER_S);
    const struct store_status after = world_status(&r->w);
    assert_int_equal(r->w.store->head - head, PARITY_GROUP + PARITY_RUN);
    assert_int_equal(after.log_transfers_total - before.log_transfers_total, PARITY_GROUP);
    rig_free(r);
}

/* With pauses of 20 ms the store is never idle; with those of 200 ms, after each write. */
static void a_trickle_of_writes_gets_one_run_a_second(void **state)
{
    enum { SECONDS = 20, CREDIT = 8 };
    (void)state;

    for (uint64_t pause_ms = 20; pause_ms <= 200; pause_ms *= 10) {
        struct rig *r = rig_new((struct shape){.ring = 4200});
        const uint64_t end_ns = sim_now(r->w.sim) + SECONDS * NS_PER_S;
        while (sim_now(r->w.sim) < end_ns) {
            rig_write(r, 1);
            world_run(&r->w, pause_ms * NS_PER_MS);
        }
        const struct store_status st = world_status(&r->w);
        assert_in_range((r->w.store->head - st.log_transfers_total) / PARITY_RUN, SECONDS - 2,
                        SECONDS + CREDIT + 1);
        rig_free(r);
    }
}

/* The trickle has used up the credit for runs. */
static void a_sealed_log_has_parity_up_to_its_last_record(void **state)
{
    struct rig *r = rig_new((struct shape){.ring = 2000});
    const struct superblock sb = r->w.store->super;
    (void)state;

    for (uint32_t i = 0; i < 20; i++) {
        rig_write(r, i);
        world_run(&r->w, 200 * NS_PER_MS);
    }
    rig_churn(r, 2 * PARITY_RUN, 0, 20);
    const uint64_t last = r->w.store->head;
    assert_true(r->w.store->parity.count > PARITY_RUN);
    for (uint32_t waited_ms = 0; !store_seal_log(r->w.store); waited_ms++) {
        assert_true(waited_ms * NS_PER_MS < STORE_IDLE_NS);
        world_run(&r->w, NS_PER_MS);
    }
    world_crash(&r->w, true);
    rig_zero_log(r, &sb, last + 1 - PARITY_RUN, PARITY_RUN);
    assert_int_equal(world_open(&r->w), 0);
    assert_true(rig_is_intact(r));
    rig_free(r);
}

/* Dedup records keep objects in the ring, so that less and less space is left for runs. */
static void an_idle_store_stops_writing_and_keeps_its_reserve(void **state)
{
    enum { DEDUPS = 400 };
    struct rig *r = rig_new((struct shape){.ring = RING_BLOCKS_MIN, .memory = WORLD_TINY_MEMORY});
    const struct store *s = r->w.store;
    struct store_dedup dedups[DEDUPS];
    struct op *op = op_new(&r->w);
    int result = 0;
    (void)state;

    for (uint64_t object = 0; result == 0; object++) {
        for (uint32_t i = 0; i < DEDUPS; i++)
            dedups[i] =
                (struct store_dedup){.client = 1, .seq = object * DEDUPS + i + 1, .version = 1};
        op_prepare(op, STORE_DEDUP, object, 1);
        op->w.dedups = dedups;
        op->w.dedups_count = DEDUPS;
        result = op_run(op);
        for (uint32_t i = 0; i < 200; i++) {
            world_run(&r->w, 10 * NS_PER_MS);
            assert_true(ring_slack(s) >= -2); /* the blocks of T6 and T7 */
        }
        const uint64_t head = s->head;
        world_run(&r->w, 5 * NS_PER_S);
        assert_int_equal(s->head, head);
    }
    assert_int_equal(result, -ENOSPC);
    assert_int_equal(world_change(&r->w, STORE_PURGE, 0, 0, 0, 0), 0);
    op_free(op);
    rig_free(r);
}

/* A checkpoint stalls, while writes fill the ring until they have to wait. */
static void a_run_never_takes_the_reserve_of_a_checkpoint(void **state)
{
    (void)state;
    for (uint64_t ring = RING_BLOCKS_MIN; ring < RING_BLOCKS_MIN + 48; ring += 8) {
        struct rig *r = rig_new((struct shape){.ring = ring});
        struct store *s = r->w.store;
        struct op *op = op_new(&r->w);
        rig_rest(r);
        checkpoint_want(s);
        checkpoint_step(s);
        s->checkpoint.is_waiting = true;
        do {
            op_prepare_range(op, STORE_WRITE, 1, ++r->versions[1], 0, 1, 1);
            store_write_start(s, &op->w);
            world_wait(&r->w, &op->done, 2 * NS_PER_S);
            assert_true(ring_slack(s) >= 0);
        } while (op->done);
        assert_true(s->deferred_blocked);
        s->checkpoint.is_waiting = false;
        store_wake(s);
        assert_true(world_wait(&r->w, &op->done, 60 * NS_PER_S) && op->w.result == 0);
        op_free(op);
        rig_free(r);
    }
}

/* Also if the power fails before the checkpoint that replaces it. */
static void the_log_of_release_0_4_gets_runs_by_one_checkpoint(void **state)
{
    (void)state;
    for (int crashes = 0; crashes < 2; crashes++) {
        struct rig *r = rig_format((struct shape){0});
        struct legacy_writer *old = legacy_begin(r->w.loop, WORLD_PATH, LEGACY_0_4, 1);
        struct op *op = op_new(&r->w);
        for (uint32_t i = 0; i < 50; i++) {
            const struct record_head h = {
                .id = {1, i}, .pg = world_pg(&r->w, i), .version = ++r->versions[i]};
            block_fill(op->data, value_of(i, h.version));
            legacy_put_object(old, h, 1, op->data);
            legacy_end_block(old);
        }
        legacy_end(old);
        op_free(op);
        assert_int_equal(world_open(&r->w), 0);
        if (crashes)
            assert_int_equal(world_restart(&r->w, true), 0);
        rig_churn(r, 40, 0, 40);
        rig_rest(r);
        assert_int_equal(world_status(&r->w).checkpoints_total, 1);
        sweep_gaps(r, 7);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_16_adjacent_blocks_of_the_log_are_rebuilt),
        cmocka_unit_test(a_gap_is_rebuilt_in_an_encrypted_ring_that_has_wrapped),
        cmocka_unit_test(a_gap_is_rebuilt_in_a_ring_that_a_start_only_probes),
        cmocka_unit_test(separate_gaps_in_a_group_are_rebuilt_unless_they_share_a_parity_block),
        cmocka_unit_test(a_longer_gap_keeps_the_disk_closed),
        cmocka_unit_test(the_mark_that_has_freed_a_slot_survives_any_gap_at_the_end),
        cmocka_unit_test(a_batch_that_a_start_has_cut_off_does_not_return),
        cmocka_unit_test(parity_takes_3_percent_of_a_busy_log),
        cmocka_unit_test(a_trickle_of_writes_gets_one_run_a_second),
        cmocka_unit_test(a_sealed_log_has_parity_up_to_its_last_record),
        cmocka_unit_test(an_idle_store_stops_writing_and_keeps_its_reserve),
        cmocka_unit_test(a_run_never_takes_the_reserve_of_a_checkpoint),
        cmocka_unit_test(the_log_of_release_0_4_gets_runs_by_one_checkpoint),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
