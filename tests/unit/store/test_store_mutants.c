/*
 * A store that leaves out one rule is caught: by the random lives, by a test here that is about the
 * rule, or by a test program beside this one, which must then fail. What caught it, and how soon,
 * is printed.
 *
 * MUTANTS=PREFIX: those whose names begin so, such as store_paged. VERBOSE=1: with what the store says of it.
 */

#include "test_store_lives.h"

#include <libgen.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { SEEDS = 500, NOTE_MAX = 160 };
/* A test program exits with its number of failures, or with leave_out.c's 99. */
enum { EXIT_UNKNOWN = 99, EXIT_NOT_RUN = 127 };

/* ---- Tests of single rules, for what no life comes upon ---- */

/* S7: what a full record names and no waiting write has touched is settled: what rots there does
 * not take the record, and the writes in it, along. */
static void rot_in_what_is_settled_does_not_drop_the_record(void **state)
{
    struct world w;
    uint64_t value;
    (void)state;

    world_init(&w, 1);
    assert_int_equal(world_write(&w, 5, 1, 0, 2, 100), 0);
    world_settle(&w);
    struct object *o = object_find(w.store, &(struct store_id){1, 5});
    struct layout l;
    object_read(o, &l);
    uint64_t slot = layout_slot(&l, 0);
    o->full_needed = true;
    assert_int_equal(world_write(&w, 5, 2, 1, 1, 200), 0);
    assert_true(w.store->mark_durable < w.store->seq_last);
    assert_int_equal(sim_disk_flip(w.host, WORLD_PATH, slot * STORE_BLOCK * 8), 0);
    assert_int_equal(world_restart(&w, true), 0);
    assert_int_equal(world_read(&w, 5, 0, &value), -EBADMSG);
    assert_int_equal(world_read(&w, 5, 1, &value), 0);
    assert_int_equal(value, 200);
    world_deinit(&w);
}

/* S6: it may come to nothing, with the power; then the full record before it is what there is. */
static void a_full_record_in_flight_does_not_move_the_tail(void **state)
{
    (void)state;

    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct world w;
        struct store_object o;
        world_init(&w, seed);
        assert_int_equal(world_write(&w, 5, 1, 0, 2, 100), 0);
        world_settle(&w);
        object_find(w.store, &(struct store_id){1, 5})->full_needed = true;
        struct op *a = op_new(&w), *b = op_new(&w);
        op_prepare_range(a, STORE_WRITE, 5, 2, 0, 2, 200);
        store_write_start(w.store, &a->w);
        world_run(&w, 1000); /* its block is under way, and the next one follows at once */
        op_prepare_range(b, STORE_WRITE, 7, 1, 0, 1, 300);
        store_write_start(w.store, &b->w);
        world_run(&w, 50 * 1000 + seed % 10 * 50 * 1000);
        assert_int_equal(world_restart(&w, true), 0);
        assert_true(store_lookup(w.store, &(struct store_id){1, 5}, &o));
        assert_true(o.version == 2 || (o.version == 1 && !a->done));
        op_free(a);
        op_free(b);
        world_deinit(&w);
    }
}

/* ---- The table ---- */

static const struct left_out {
    const char *name, *rule;
    const char *without; /* what the store does without the rule */
    /* One of these catches it: */
    bool is_in_lives;
    const char *program;
    void (*test)(void **state);
} mutants[] = {
    {"store_reuse_now", "S1", "a replaced slot is free at once", .is_in_lives = true},
    {"store_reuse_composed", "S1", "a replaced slot is free when its record is composed",
     .is_in_lives = true},
    {"store_reuse_acked", "S1", "a replaced slot is free when its record is acknowledged",
     .is_in_lives = true},
    {"store_reuse_unsaid", "S1", "a replaced slot is free before a durable block has the mark",
     .is_in_lives = true},
    {"store_reuse_read", "S1", "a replaced slot is free while a read uses it",
     .program = "test_store_basic"},
    {"store_discard_early", "S1", "a replaced slot is discarded at once", .is_in_lives = true},
    {"store_trust_all", "S2", "a start verifies no record", .is_in_lives = true},
    {"store_check_all", "S2", "a start also verifies the records below the mark",
     .is_in_lives = true},
    {"store_mark_max", "S2", "the mark is the last record whose data is durable",
     .is_in_lives = true},
    {"store_no_drop_chain", "S2", "an object's records count after one of them was dropped",
     .program = "test_store_fault"},
    {"store_unsettled", "S2, S7", "settled runs are not marked",
     .test = rot_in_what_is_settled_does_not_drop_the_record},
    {"store_settled_all", "S2, S7", "all runs are marked as settled", .is_in_lives = true},
    {"store_start_on_loop", "loops", "a start blocks the loop that it shares",
     .program = "test_store_aside"},
    {"store_renewal_blocks", "loops", "a new boot number waits for the claim in a blocking read",
     .program = "test_store_aside"},
    {"store_no_start_block", "S3", "a start writes no start block", .is_in_lives = true},
    {"store_no_drops", "S3", "the start block does not name the dropped records",
     .is_in_lives = true},
    {"store_raise_early", "S3", "the first of several start blocks raises the mark",
     .program = "test_store_fault"},
    {"store_revive", "S3", "an interrupted start is not noticed", .program = "test_store_fault"},
    {"store_no_start_flush", "S3", "nothing is flushed before the ring is read",
     .is_in_lives = true},
    {"store_super_at_once", "S12", "the copies of the superblock are written together",
     .program = "test_store_crash"},
    {"store_ack_early", "S4", "a record is acknowledged before its block is durable",
     .is_in_lives = true},
    {"store_ack_out_of_turn", "S4",
     "a block does not wait for its data, nor a record for earlier ones", .is_in_lives = true},
    {"store_no_chain", "S5", "a start does not check the chain of CRCs", .is_in_lives = true},
    {"store_end_highest", "S5", "the highest block ends the log, even if earlier ones are missing",
     .is_in_lives = true},
    {"store_no_durable", "S12", "a damaged block is taken for a torn tail",
     .program = "test_store_fault"},
    {"store_tail_early", "S6", "the tail passes records in flight, and their predecessors",
     .test = a_full_record_in_flight_does_not_move_the_tail},
    {"store_full_in_flight", "S6", "the tail passes full records whose successor is in flight",
     .test = a_full_record_in_flight_does_not_move_the_tail},
    {"store_ring_reuse", "S6", "the ring's space is free before a durable block names the tail",
     .program = "test_store_basic"},
    {"store_lose_dedups", "S8", "a full record loses the dedup records", .is_in_lives = true},
    {"store_lose_prepared", "S8", "a full record loses the prepared version", .is_in_lives = true},
    {"store_lose_tombstone", "S8", "a full record loses the tombstone", .is_in_lives = true},
    {"store_trim_unsaid", "S8", "a trimmed tombstone gets no PURGE", .program = "test_store_basic"},
    {"store_rewrite", "S9", "a block that is not full is written again, with more records",
     .is_in_lives = true},
    {"store_no_flush", "S10", "a completed write counts as durable", .is_in_lives = true},
    {"store_flush_race", "S10", "a flush also counts for writes that completed after it began",
     .is_in_lives = true},
    {"store_no_empty", "S11", "no empty block is written for a write that waits for space",
     .program = "test_store_space"},
    {"store_no_idle", "S11, S12", "no empty block is written when the store is idle",
     .is_in_lives = true},
    {"store_overtake", "order", "a write passes a deferred write of its object",
     .is_in_lives = true},
    {"store_dedups_grow", "limit",
     "no full record is written when the dedup records reach their limit",
     .program = "test_store_basic"},
    {"store_submit_early", "turn", "the writes of one turn get a log block each",
     .program = "test_store_basic"},
    {"store_no_crc", "read", "reads are not verified", .program = "test_store_basic"},
    {"store_read_ahead", "read", "a read does not wait for data in flight", .is_in_lives = true},
    {"store_read_version", "read", "a read reports the version of writes that still wait for space",
     .is_in_lives = true},
    {"store_forget_request", "R10", "a replace or purge takes the dedup record of a later write",
     .is_in_lives = true},
    {"store_floor_takes", "R10", "the dedup record at the client's floor is dropped too",
     .is_in_lives = true},
    {"store_wrong_wrap", "ring", "a batch across the ring's end is one write", .is_in_lives = true},
    {"store_slots_leak", "space", "freed slots are never reused", .is_in_lives = true},
    {"store_list_short", "list", "a listing leaves out objects that are not sorted in yet",
     .program = "test_store_basic"},
    {"store_prepare_frees", "EC", "a PREPARE frees the slots of the current version",
     .is_in_lives = true},
    {"store_commit_unsaid", "EC", "the record of a COMMIT lacks its flag", .is_in_lives = true},
    {"store_rollback_keeps", "EC, R10", "a ROLLBACK keeps the dedup record", .is_in_lives = true},
    {"store_cover_clears", "zeros", "zeros become holes", .is_in_lives = true},
    {"store_cover_keeps", "zeros", "the slots that zeros replace are not freed",
     .is_in_lives = true},
    {"store_move_changed", "S13", "an object is moved although it was written meanwhile",
     .program = "test_store_defrag"},
    {"store_move_unflushed", "S13", "the data of a move counts as durable at once",
     .program = "test_store_defrag"},
    {"store_share_slot_is_freed", "S15", "a slot is freed though another layer names it",
     .is_in_lives = true},
    {"store_share_uncounted", "S15", "adopted slots do not count as shared", .is_in_lives = true},
    {"store_share_start_forgets_links", "S15", "a start links no layers", .is_in_lives = true},
    {"store_share_source_in_flight", "S16", "slots are adopted before their data is durable",
     .is_in_lives = true},
    {"store_share_unsettled", "S16", "an ADOPT's record does not wait for a copy in flight",
     .program = "test_store_adopt"},
    {"store_share_overtake", "S17", "a write passes one of a linked layer",
     .program = "test_store_adopt"},
    {"store_share_deferred_overtake", "S17",
     "deferred writes of linked layers are applied together", .program = "test_store_adopt"},
    {"store_share_paged_source_stays", "T16", "the source of an ADOPT stays in the tree",
     .is_in_lives = true},
    {"store_share_paged_freeze_linked", "T16", "a linked object is frozen", .is_in_lives = true},
    {"store_share_paged_source_is_lost", "T12, T16",
     "the source of a deferred ADOPT is lost with its page", .program = "test_store_flip_paged"},
    {"store_move_frees_unmoved", "S21", "a partial move frees the slots of all blocks",
     .program = "test_store_defrag"},
    {"store_move_unsettles", "S21", "a start verifies the blocks that a move has left in place",
     .program = "test_store_defrag"},
    {"store_paged_no_take", "T1", "the base is logged as a FULL", .is_in_lives = true},
    {"store_paged_no_shadow", "T1", "a purge uncovers the entry", .is_in_lives = true},
    {"store_paged_tail_passes_take", "T2", "a TAKE does not hold the log's tail",
     .is_in_lives = true},
    {"store_paged_tail_moves", "T2", "the tail moves during a checkpoint", .is_in_lives = true},
    {"store_paged_freeze_written", "T3", "an object with a delta after the cut is frozen",
     .is_in_lives = true},
    {"store_paged_freeze_dedups", "T3", "an object with dedup records is frozen",
     .is_in_lives = true},
    {"store_paged_frozen_changes", "T3", "the tree gets what was written since",
     .is_in_lives = true},
    {"store_paged_taken_entry_stays", "T4", "the new tree keeps a taken entry",
     .is_in_lives = true},
    {"store_paged_no_marker", "T4", "the tree's markers are not updated", .is_in_lives = true},
    {"store_paged_base_keeps_slots", "T5", "the rows do not lose a base", .is_in_lives = true},
    {"store_paged_catalog_pages_free", "T5", "a start does not mark the pages that are in no row",
     .is_in_lives = true},
    {"store_paged_publish_unflushed", "T6", "pages are published without a flush",
     .program = "test_store_crash"},
    {"store_paged_pages_reused_early", "T7", "replaced pages are freed at the publication",
     .program = "test_store_checkpoint"},
    {"store_paged_no_refreeze", "T9", "replay takes the TAKE of a resident object for a copy",
     .program = "test_store_checkpoint"},
    {"store_paged_torn_copies_stay", "T9", "batches of copies are like any others",
     .program = "test_store_checkpoint"},
    {"store_paged_tree_exceeds_quota", "T10", "freezing ignores the page quota",
     .program = "test_store_checkpoint"},
    {"store_paged_no_copy_reserve", "T11", "the ring keeps no space for a checkpoint's copies",
     .program = "test_store_checkpoint"},
    {"store_paged_stale_cache", "cache", "a publication leaves cached entries as they were",
     .program = "test_store_lookup"},
    {"store_paged_loads_siblings", "T19", "every pin loads all layers",
     .program = "test_store_layers"},
    {"store_paged_absence_is_not_noted", "T19",
     "a layer that needs no page is not kept for its pin", .program = "test_store_layers"},
    {"store_paged_purge_is_forgotten", "T19", "a pinned layer is forgotten when it leaves the tree",
     .program = "test_store_layers"},
    {"store_paged_chain_never_changes", "T19", "a head that was moved still counts as loaded",
     .program = "test_store_layers"},
    {"store_paged_spares_all_layers", "T12, T19", "a pin spares layers that it has not loaded",
     .program = "test_store_layers"},
    {"store_paged_spares_no_layer", "T12, T19", "the pinned part of an object becomes unknown",
     .program = "test_store_layers"},
    {"store_layers_fill_a_bucket", "index", "all resident layers of an object are in one bucket",
     .program = "test_store_layers"},
    {"store_crowd_is_passed_over", "index", "only the layers in the bucket are gone through",
     .program = "test_store_layers"},
    {"store_paged_list_hidden", "list", "a listing shows entries that were purged since",
     .program = "test_store_lookup"},
    {"store_paged_stale_summary", "list",
     "a write leaves the newest version of its chunk as it was", .program = "test_store_lookup"},
    {"store_paged_run_ignores_tree", "holes", "only resident objects end an empty run",
     .program = "test_store_lookup"},
    {"store_paged_run_skips_heads", "holes", "the first objects of files end no empty run",
     .program = "test_store_lookup"},
    {"store_paged_run_skips_own_region", "holes", "an empty run passes the region where it starts",
     .program = "test_store_lookup"},
    {"store_paged_trim_newest", "trim", "the newest tombstone of the tree goes too",
     .program = "test_store_lookup"},
    {"store_paged_shared_lane", "T15", "a listing takes all entries of its lanes",
     .program = "test_store_lookup"},
    {"store_paged_lost_is_absent", "T12", "a lost page's objects count as absent",
     .program = "test_store_flip_paged"},
    {"store_paged_loss_is_forgotten", "T12", "the catalog does not store unknown ranges",
     .program = "test_store_flip_paged"},
    {"store_paged_bound_too_low", "T12", "an unknown range spares the last image of its page",
     .program = "test_store_flip_paged"},
    {"store_paged_resolve_all", "T12", "one PG resolves a range for all",
     .program = "test_store_flip_paged"},
    {"store_paged_pages_bypass_logdev", "T6", "pages go straight to the disk",
     .program = "test_store_space"},
    {"store_paged_logdev_pages_unflushed", "T6", "pages on the log device are not flushed",
     .program = "test_store_space"},
    {"store_paged_data_takes_quota", "T10", "data may use the slots kept for pages",
     .program = "test_store_space"},
    {"store_paged_bad_row_is_free", "T13", "an unreadable row's slots count as free",
     .program = "test_store_space"},
    {"store_paged_rebuild_without_bases", "T13", "rebuilt rows omit the logged bases",
     .program = "test_store_space"},
    {"store_paged_scrub_unowned", "scrub", "scrub sums up slots that wait to be free",
     .program = "test_store_space"},
    {"store_paged_unpaced", "pacing", "writes use up their share at the start of a checkpoint",
     .program = "test_store_checkpoint"},
    {"store_no_crc2", "read", "a read that leaves the CRC-32C to its reader checks nothing",
     .program = "test_store_geometry"},
    {"store_paged_window_unheld", "T14", "the head may leave the coming window",
     .program = "test_store_migration"},
    {"store_paged_geometry_early", "T14", "a geometry is used before the superblocks have it",
     .program = "test_store_migration"},
    {"store_paged_geometry_at_once", "T14", "no flush between the superblocks",
     .program = "test_store_geometry"},
    {"store_paged_start_forgets_group", "S18", "a start leaves the open group without parity",
     .program = "test_store_parity"},
    {"store_paged_run_with_news", "S18", "a run may follow the only block that has the mark",
     .program = "test_store_parity"},
    {"store_paged_run_takes_reserve", "S18", "a run may use the reserve of a checkpoint",
     .program = "test_store_parity"},
    {"store_paged_runs_are_free", "S18", "each pause gets a run", .program = "test_store_parity"},
    {"store_paged_torn_batch_returns", "S19", "records that nothing vouches for are rebuilt",
     .program = "test_store_parity"},
    {"store_paged_discard_to_highest", "S20", "a block that never counted names the checkpoint",
     .program = "test_store_behind"},
    {"store_paged_clash_is_freed", "S20", "a slot that an entry names is freed with a page",
     .program = "test_store_behind"},
    {"store_sum_has_tombstones", "T17", "tombstones count in a digest",
     .program = "test_store_sums"},
    {"store_sum_lacks_ring", "T17", "resident objects do not count in a sum",
     .program = "test_store_sums"},
    {"store_sum_outlives_loss", "T17", "a lane that has lost entries keeps its sum",
     .program = "test_store_sums"},
    {"store_sum_is_stored_uncounted", "T18", "a checkpoint stores the sums of an unfinished sweep",
     .program = "test_store_sums"},
    {"store_sweep_misses_retired", "T18",
     "a page that is retired ahead of the sweep is not counted", .program = "test_store_sums"},
    {"store_sweep_counts_retired", "T18", "a retired page is counted again when it is read",
     .program = "test_store_sums"},
    {"store_sweep_counts_new_pages", "T18", "pages of later checkpoints are counted",
     .program = "test_store_sums"},
    {"store_sweep_is_not_checked", "T18", "orphans and damaged pages are counted",
     .program = "test_store_sums"},
    {"store_scan_is_not_checked", "T18", "a rebuild trusts the leaves that it has swept",
     .program = "test_store_sums"},
    {"store_equal_lane_hides_tombstones", "R20", "an equal lane's tombstones are not listed",
     .program = "test_store_sums"},
    {"store_equal_lane_hides_records", "R20", "an equal lane's dedup records are not listed",
     .program = "test_store_sums"},
    {"store_tree_stale_reads", "T8", "a read from before a publication counts",
     .program = "test_store_tree"},
};

static char program_path[4096];

/* ---- In a process of its own, which may also die of a check ---- */

static void note(int to, const char *text)
{
    ssize_t written = write(to, text, strlen(text));

    _exit(written < 0 ? 2 : 1);
}

static void child_lives(uint64_t first, int to)
{
    for (uint64_t seed = first + 1; seed <= first + SEEDS; seed++) {
        char text[NOTE_MAX];
        struct life l;
        /* Last words of who dies of a check. */
        snprintf(text, sizeof(text), "seed %llu", (unsigned long long)seed);
        if (pwrite(to, text, strlen(text), 0) < 0)
            _exit(2);
        lives(&l, seed);
        if (l.error[0] == 0)
            continue;
        snprintf(text, sizeof(text), "seed %llu: %.120s", (unsigned long long)seed, l.error);
        lseek(to, 0, SEEK_SET);
        note(to, text);
    }
    _exit(0);
}

static void child_test(const struct left_out *m)
{
    const struct CMUnitTest tests[] = {{m->name, m->test, NULL, NULL, NULL}};

    _exit(cmocka_run_group_tests(tests, NULL, NULL) == 0 ? 0 : 1);
}

static void child_program(const struct left_out *m)
{
    char path[sizeof(program_path) + 64];

    snprintf(path, sizeof(path), "%s/%s", program_path, m->program);
    execl(path, m->program, (char *)NULL);
    _exit(EXIT_NOT_RUN);
}

static void child_run(const struct left_out *m, int to)
{
    const bool is_paged = strstr(m->name, "_paged_") != NULL;
    const bool is_layered = strstr(m->name, "_share_") != NULL;

    if (getenv("VERBOSE") == NULL &&
        (freopen("/dev/null", "w", stderr) == NULL || freopen("/dev/null", "w", stdout) == NULL))
        _exit(EXIT_NOT_RUN);
    if (!mutant_set(m->name, true))
        _exit(EXIT_UNKNOWN);
    setenv("LEAVE_OUT", m->name, 1);
    if (is_paged)
        setenv("ONLY_PAGED", "1", 1);
    if (m->program != NULL)
        child_program(m);
    if (m->test != NULL)
        child_test(m);
    child_lives((is_paged ? LIVES_PAGED : 0u) | (is_layered ? LIVES_LAYERED : 0u), to);
}

static double seconds(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static bool mutant_is_caught(const struct left_out *m)
{
    char text[NOTE_MAX] = "";
    double began = seconds();
    FILE *notes = tmpfile();
    int status = 0;

    assert_non_null(notes);
    fflush(NULL);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0)
        child_run(m, fileno(notes));
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(pread(fileno(notes), text, sizeof(text) - 1, 0) >= 0);
    fclose(notes);
    /* A check that fails, or a comparison; another signal is a store that is broken in a way nobody
     * meant. */
    bool caught = WIFSIGNALED(status) ? WTERMSIG(status) == SIGABRT : WEXITSTATUS(status) != 0;
    assert_true(WIFSIGNALED(status) ||
                (WEXITSTATUS(status) != EXIT_NOT_RUN && WEXITSTATUS(status) != EXIT_UNKNOWN));
    printf("%-36s %-8s %5.1f s  %-22s %s%s\n", m->name, m->rule, seconds() - began,
           !caught              ? "SURVIVED"
           : m->program != NULL ? m->program
           : m->test != NULL    ? "a test here"
                                : "the lives",
           text, WIFSIGNALED(status) ? ": a check fails" : "");
    if (!caught)
        printf("    %s\n", m->without);
    return caught;
}

static void a_store_that_leaves_out_one_rule_is_caught(void **state)
{
    const char *only = getenv("MUTANTS");
    uint32_t missed = 0;
    (void)state;

    for (uint32_t i = 0; i < COUNT_OF(mutants); i++) {
        if (only == NULL || strncmp(only, mutants[i].name, strlen(only)) == 0)
            missed += !mutant_is_caught(&mutants[i]);
    }
    assert_int_equal(missed, 0);
}

static void every_mutant_of_the_store_is_in_the_table(void **state)
{
    (void)state;

    for (struct mutant *const *m = __start_skerry_mutants; m != __stop_skerry_mutants; m++) {
        uint32_t i = 0;
        while (i < COUNT_OF(mutants) && strcmp(mutants[i].name, (*m)->name) != 0)
            i++;
        if (i == COUNT_OF(mutants))
            fail_msg("%s is not in the table", (*m)->name);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rot_in_what_is_settled_does_not_drop_the_record),
        cmocka_unit_test(a_full_record_in_flight_does_not_move_the_tail),
        cmocka_unit_test(every_mutant_of_the_store_is_in_the_table),
        cmocka_unit_test(a_store_that_leaves_out_one_rule_is_caught),
    };

    check(argc >= 1);
    snprintf(program_path, sizeof(program_path), "%s", dirname(argv[0]));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
