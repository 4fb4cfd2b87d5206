#include "tests/sim/mutants.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "tests/sim/jobs.h"
#include "tests/sim/knobs.h"

#define CASE(called, of, what, ...)                              \
    {                                                            \
        .name = called, .rule = of, .without = what, __VA_ARGS__ \
    }
#define STORE(mutant)                .again = "store_" #mutant
#define TEST(in, named)              .program = #in, .test = #named
#define CODED(mutant, of, what, ...) CASE("coded_" mutant, of, what, .again = mutant, __VA_ARGS__)

/* By rule. Those that name a few weights of faults have a window so narrow that only seeds made for
 * it find them in time. Those that name a test have one in which hardly any seed ever is. */
static const struct mutant_case cases[] = {
    CASE("none", "", ""),
    CASE("epoch_not_compared", "R1", "a proposal of an earlier epoch changes a PG",
         TEST(test_meta_state, activation_is_for_the_primary_of_this_epoch_in_this_life)),
    CASE("versions_without_epoch", "R1", "versions begin again with each reign", .seed = 1),
    CASE("min_size_ignored", "R5", "S shrinks to one", .seed = 2),
    CASE("ack_before_all", "R2", "one member besides the primary is enough", .seed = 1),
    CASE("own_store_not_awaited", "R2", "an answer does not wait for the primary's own store",
         .seed = 1),
    CASE("order_unchecked", "R2", "a sub-write is applied on top of whatever there is",
         .set = {"subwrite_ms=100", "slow_nets=60", "scrub_s=2", "pgs=8", "upgrade=0", "disks=1",
                 "only=1", "partitions=20", "depositions=20", "gap_ms=600"},
         .seed = 11),
    CASE("no_durable_retry", "R2", "a sub-write that comes again is acked before it is durable",
         .seed = 2),
    CASE("no_fence", "R3", "members make no promises", .set = {"old_maps=20", "scrub_s=2"},
         .seed = 4),
    CASE("no_own_fence", "R3", "a primary does not keep its own promise",
         TEST(test_osd_fence, a_primary_starts_nothing_after_it_has_promised)),
    CASE("no_incarnation", "R3, R4", "a restarted OSD goes on as the one before", .seed = 2),
    CASE("no_life_check", "R3, S12", "a disk that was put back goes on as the life it had",
         TEST(test_osd_life, a_disk_that_was_put_back_is_not_taken_for_the_life_it_had)),
    CASE("no_restart_epoch", "R4", "a primary's new incarnation makes no new epoch",
         TEST(test_meta_state, a_new_life_of_a_primary_ends_its_reign)),
    CASE("ack_before_shrink", "R5", "who refuses connections is not waited for", .seed = 2),
    CASE("row_of_last_version", "R5, R8", "who leaves S has all that was begun, says its row",
         .set = {"crashes=60", "slow_disks=40", "scrub_s=2"}, .seed = 1),
    CASE("who_is_wanted_leads", "R5", "who placement wants leads, in S or not",
         TEST(test_meta_state, a_primary_that_goes_down_is_replaced_from_S)),
    CASE("expelled_has_a_row", "R8", "who is expelled has what its copy lacked, says its row",
         TEST(test_meta_state, who_is_expelled_has_no_row)),
    CASE("any_write_after_deletion", "R2", "a sub-write of any version follows a deletion",
         TEST(test_osd_write, a_sub_write_behind_a_deletion_is_the_first_of_an_object)),
    CASE("no_recovery_of_writes", "R8, R9", "what is written during a recovery is not compared",
         TEST(test_osd_recovery, what_is_written_during_a_recovery_is_copied_too)),
    CASE("equal_before_a_copy", "R8",
         "a joiner gets writes while an earlier session's copy may come",
         TEST(test_osd_recovery, what_is_written_during_a_recovery_is_copied_too)),
    CASE("purged_in_use", "R9", "what is foreign goes while somebody is at it",
         TEST(test_osd_recovery, what_moved_away_is_kept_while_it_is_read)),
    CASE("no_silence_limit", "R7", "who does not answer the primary stays in S",
         TEST(test_osd_lease, who_is_not_reached_leaves_though_nobody_writes)),
    CASE("no_progress_by_acks", "R5",
         "a member leaves for one late write, though it acknowledges others",
         TEST(test_osd_busy, the_write_timeout_counts_from_the_last_acknowledgement)),
    CASE("no_report_of_busy_disk", "R5", "a busy disk leaves if a primary has only one write there",
         TEST(test_osd_busy, the_write_timeout_counts_from_the_last_report_of_a_busy_disk)),
    CASE("no_report_of_hung_disk", "R5",
         "a hung HDD stays while its log device acknowledges writes",
         TEST(test_osd_busy_cluster, a_log_device_does_not_hide_that_its_hdd_hangs)),
    CASE("no_limit_for_busy_member", "R5",
         "a write waits for ever for a member that makes progress",
         TEST(test_osd_busy, a_member_that_never_answers_one_write_leaves_after_ten_seconds)),
    CASE("refusal_is_excused", "R5", "a member that refuses a write gets a busy one's time",
         TEST(test_osd_busy, progress_does_not_excuse_a_refused_write)),
    CASE("no_pace_of_busy_disk", "R5", "a disk that crawls counts as busy",
         TEST(test_osd_busy, only_an_hdd_that_works_through_a_queue_is_busy)),
    CASE("reads_are_progress", "R5", "a disk whose writes hang counts as busy while it reads",
         TEST(test_osd_busy, only_an_hdd_that_works_through_a_queue_is_busy)),
    CASE("no_excuse_for_busy_disk", "R5", "a disk that our own load slows down is left out as slow",
         TEST(test_osd_busy_cluster, the_only_overloaded_hdd_is_not_left_out_as_slow)),
    CASE("no_wait_for_lease_behind_writes", "R7",
         "a member whose lease requests wait behind writes seems unreachable",
         TEST(test_osd_busy, a_lease_request_behind_writes_gets_more_time)),
    CASE("no_queued_sessions", "R8", "PGs that wait for a copy slot keep diverging",
         TEST(test_osd_busy_cluster, a_returning_hdd_copies_little_more_than_it_missed)),
    CASE("no_limit_of_queued_tables", "R8", "the tables of queued sessions have no common limit",
         TEST(test_osd_busy_cluster, queued_sessions_share_a_limit_on_their_tables)),
    CASE("busy_member_is_skipped", "R2", "a write is acknowledged without a member that is busy",
         .set = {"busy=1", "slow_disks=40"}, .seed = 1),
    CASE("queued_session_ignores_writes", "R8", "a queued session does not note what is written",
         .set = {"busy=1", "crashes=30", "pgs=16", "upgrade=0", "format=2"}, .seed = 1),
    CASE("cuts_not_counted", "R7", "who reaches the most does not lead",
         .set = {"core=1", "rest=7"}, TEST(test_meta_duties, who_reaches_more_nodes_leads)),
    CASE("no_one_site", "R18", "each PG stays on the site of its primary when the link fails",
         .set = {"layout=1", "outage=0", "lead=0"}, .seed = 1),
    CASE("no_site_by_data", "R18", "the lead site is preferred, whatever it lacks",
         TEST(test_meta_sites, a_pg_that_is_on_one_site_draws_the_others_there)),
    CASE("no_witness_judges", "R18", "a leader on the other site marks the lead site down",
         TEST(test_meta_sites, a_leader_that_loses_the_preferred_site_hands_over_to_the_witness)),
    CASE("no_lease_wait", "R6a", "a candidate does not wait for grants to run out", .seed = 1),
    CASE("no_boot_grant", "R6a", "what was granted before a restart is forgotten", .seed = 13),
    CASE("drift_ignored", "R6a", "a candidate waits L by its own clock", .seed = 4),
    CASE("no_reconcile", "R6c", "activation copies nothing", .seed = 1),
    CASE("no_newest_wins", "R6c", "not the newest version wins", .seed = 5),
    CASE("no_end_of_round", "R6c", "copies of an earlier round count for this one",
         TEST(test_osd_activation, a_round_that_begins_again_ends_the_copies_of_the_last_one)),
    CASE("round_after_activate", "R6d", "another round begins when ACTIVATE has been proposed",
         TEST(test_osd_activation, an_activation_that_is_proposed_is_not_begun_again)),
    CASE("no_wait_for_copies", "R6d", "ACTIVATE is proposed before the copies are durable",
         .set = {"scrub_s=2"}, .seed = 9),
    CASE("row_after_reconciling", "R6d, R8",
         "who is left out has what activation copied, says its row",
         .set = {"crashes=60", "depositions=40", "scrub_s=2"}, .seed = 1),
    CASE("stay_too_few", "R6e", "a PG whose S became too small waits for who is gone", .seed = 2),
    CASE("joiner_gets_nothing", "R6e", "who helps out joins S with what it has",
         .set = {"scrub_s=2"}, .seed = 4),
    CASE("no_lease_check", "R7", "reads need no lease", .seed = 1),
    CASE("no_lease_at_its_turn", "R7", "the lease is not looked at again behind a queue",
         TEST(test_osd_lease, a_read_that_waited_longer_than_the_lease_is_refused)),
    CASE("lease_from_answer", "R7", "a lease counts from its answer",
         TEST(test_osd_lease, a_lease_runs_from_when_it_was_asked_for)),
    CASE("no_lease_by_pg", "R7", "a lease is granted whatever was promised of the PG",
         .set = {"scrub_s=2"}, .seed = 4),
    CASE("no_reign_of_leases", "R7", "a lease of an earlier reign counts",
         TEST(test_osd_lease, a_lease_of_an_earlier_reign_does_not_count)),
    CASE("silent_is_dead", "R7", "no wait for a primary that is only silent", .seed = 1),
    CASE("read_during_write", "R7", "reads do not wait for writes of their range", .seed = 10),
    CASE("stable_too_high", "R8", "W is not held back by writes in flight", .seed = 1),
    CASE("stable_by_own_store", "R8", "W is what the primary's own store has",
         TEST(test_osd_write, what_a_member_lacks_is_not_stable)),
    CASE("stable_without_own_store", "R8", "W is what the other members have",
         TEST(test_osd_write, what_our_own_store_lacks_is_not_stable)),
    CASE("stable_without_joiner", "R8, R9", "W does not wait for who is about to join",
         TEST(test_osd_write, what_who_is_about_to_join_lacks_is_not_stable)),
    CASE("stable_before_shrink", "R5, R8", "W does not wait for who is about to leave",
         TEST(test_osd_write, what_who_is_about_to_leave_lacks_is_not_stable)),
    CASE("stable_before_activation", "R8", "W is what an activation will make it, before it has",
         TEST(test_osd_activation,
              an_activation_makes_stable_what_it_copied_when_it_is_in_the_state)),
    CASE("row_of_last_epoch", "R8",
         "who leaves S has all up to the epoch it leaves in, says its row",
         TEST(test_meta_state, who_leaves_is_stale_from_W_and_at_least_the_last_activation)),
    CASE("no_write_age", "R8", "a late sub-write below W is applied",
         TEST(test_osd_write, a_late_sub_write_does_not_bring_back_what_was_deleted)),
    CASE("no_push_age", "R8", "a late copy of an activation below W is applied",
         TEST(test_osd_activation,
              a_late_copy_of_an_activation_does_not_bring_back_what_was_deleted)),
    CASE("no_push_numbers", "R8", "a copy is taken behind a later one",
         TEST(test_osd_recovery, a_copy_that_comes_behind_a_later_one_is_refused)),
    CASE("leftovers_stay", "R8", "what only the returning member has is left to it",
         .set = {"depositions=30", "scrub_s=2"}, .seed = 3),
    CASE("no_copy_lock", "R8", "an object is written while its copy is under way",
         .set = {"scrub_s=2"}, .seed = 1),
    CASE("no_fence_by_list", "R8", "a late copy changes what was listed",
         TEST(test_osd_recovery, a_copy_from_before_a_list_is_refused_behind_it)),
    CASE("records_not_brought", "R8, R10", "recovery brings no dedup records",
         TEST(test_osd_recovery, recovery_brings_dedup_records)),
    CASE("records_stay", "R8, R10", "dedup records of who was not in S stay",
         TEST(test_osd_recovery, dedup_records_of_who_was_not_in_the_set_go)),
    CASE("tombstones_go_early", "R8", "tombstones go without regard to who is away",
         TEST(test_osd_write, tombstones_stay_for_who_is_away)),
    CASE("no_lapse_check", "R8", "what a copy has lost is not looked for",
         .set = {"disks_put_back=40"}, .seed = 1),
    CASE("no_vetting", "R9", "a move spreads a wrong copy", .set = {"wrong_move=1"}, .seed = 1),
    CASE("no_list_below_row", "R8", "a leftover that came back with a disk stays",
         TEST(test_osd_recovery, a_leftover_below_the_row_is_removed)),
    CASE("no_row_is_a_write", "R8", "a candidate that was put back overwrites its joiner",
         TEST(test_osd_activation,
              a_candidate_that_has_nothing_as_new_as_a_row_overwrites_no_joiner)),
    CASE("no_revival_check", "R8, E10",
         "what a disk brings back counts against those that deleted it",
         TEST(test_osd_shards, two_shards_that_have_nothing_outvote_one_that_was_put_back)),
    CASE("doubt_times_out", "R8", "a PG in doubt goes on after 10 s", .set = {"doubt=1"},
         .seed = 1),
    CASE("no_spoiled_witness", "R8", "a bad block and a disk that was put back outvote who is away",
         TEST(test_osd_activation, who_has_spoiled_the_newest_stays_while_another_may_come)),
    CASE("no_grave_of_the_newest", "R8",
         "a deleted image takes along what shows how much a disk has seen",
         TEST(test_osd_recovery, the_newest_object_of_an_image_that_goes_leaves_a_tombstone)),
    CASE("drops_untold", "R8, S3", "what a start has dropped was never answered",
         TEST(test_osd_life, what_a_start_has_dropped_is_told_before_it_is_registered)),
    CASE("behind_untold", "S20", "a disk registers without saying that it has discarded its log",
         TEST(test_osd_life, a_discarded_log_is_reported_before_the_osd_registers)),
    CASE("discard_while_needed", "S20",
         "a log is discarded although an inactive PG may need the disk",
         TEST(test_osd_life, only_a_disk_that_no_pg_needs_may_discard_its_log)),
    CASE("no_drop_check", "R8", "an activation takes a copy that has dropped what counts",
         TEST(test_osd_activation, who_has_dropped_what_was_acknowledged_leaves)),
    CASE("no_doubt_of_member", "R8", "an active PG keeps a member that may have lost something",
         TEST(test_osd_activation, a_member_in_doubt_leaves_an_active_pg)),
    CASE("no_need_of_joiner", "R8, R9", "writes do not wait for who is being recovered", .seed = 1),
    CASE("joiner_lease_not_needed", "R7, R9", "reads need no lease of a pending member",
         TEST(test_osd_lease, a_read_needs_a_lease_of_who_is_about_to_join)),
    CASE("no_lease_before_grow", "R9", "GROW is proposed before the member grants leases",
         TEST(test_osd_recovery, who_joins_has_granted_a_lease_before)),
    CASE("grow_not_killed", "R9", "who is given up may still come in by a late GROW",
         TEST(test_osd_lease, a_joiner_that_is_not_reached_is_given_up)),
    CASE("purge_joining", "R9", "what is foreign goes, whoever brings it up to date",
         .set = {"only=1", "moves=100", "slow_nets=60", "join_s=6", "gap_ms=400", "scrub_s=2"},
         .seed = 8),
    CASE("no_whole_before_drop", "R9", "what is foreign goes before S is whole",
         TEST(test_osd_recovery, what_moved_away_is_kept_until_the_others_are_whole)),
    CASE("surplus_in_any_domain", "R9", "an unwanted member leaves although coverage falls",
         TEST(test_osd_domains, the_only_member_in_a_domain_stays)),
    CASE("drops_with_a_row", "R9", "what is foreign goes though a row names it",
         TEST(test_osd_recovery, what_moved_away_is_dropped)),
    CASE("no_purge_memory", "R9", "who dropped something answers a listing by its row",
         TEST(test_osd_recovery, who_dropped_something_is_brought_up_to_date_with_all_of_it)),
    CASE("no_dedup", "R10", "a retry is executed again", .seed = 1),
    CASE("retry_in_flight_unseen", "R10", "a retry does not find its first in flight",
         .set = {"slow_nets=60"}, .seed = 2),
    CASE("floor_unchecked", "R10", "a retry below the floor is executed",
         TEST(test_osd_write, a_request_below_the_floor_is_never_executed)),
    CASE("no_image_epoch", "R11", "older image epochs are as good", .seed = 1),
    CASE("epoch_on_arrival", "R11", "image epochs are not looked at again behind a queue",
         .seed = 1),
    CASE("epoch_before_dedup", "R11", "the image epoch is looked at before a retry is looked up",
         .seed = 2),
    CASE("fence_passes_writes", "R11", "FENCE does not wait for what is in flight", .seed = 1),
    CASE("no_fence_by_new_state", "R11", "FENCE is answered by whatever state", .seed = 1),
    CASE("no_snapshot_holds_writes", "L2", "writes go on while a snapshot is taken",
         .set = {"snaps=1"}, .seed = 4),
    CASE("layer_on_arrival", "L1", "a write goes to the layer that was the head when it came",
         TEST(test_osd_layers, a_write_goes_to_the_head_of_its_turn)),
    CASE("no_merge_of_layers", "L1", "part of a block is merged with what its own layer has",
         .set = {"snaps=1"}, .seed = 1),
    CASE("snapshot_on_arrival", "L2", "what waits in a queue does not wait for a snapshot",
         TEST(test_osd_layers, what_waits_for_its_turn_waits_for_a_snapshot)),
    CASE("no_snapshot_waits_for_writes", "L2", "a snapshot is taken while writes are in flight",
         TEST(test_osd_layers, an_attempt_waits_for_writes_in_flight)),
    CASE("no_snapshot_waits_for_pgs", "L2", "a snapshot does not wait for a PG that is not active",
         TEST(test_client_fence, a_snapshot_waits_for_a_pg_that_nobody_serves)),
    CASE("any_attempt_ends", "L2", "the end of an attempt that was given up ends the next one",
         TEST(test_meta_layer, an_attempt_counts_for_itself_only)),
    CASE("attempt_unchecked", "L2", "writes have ended for an attempt that is not known yet",
         TEST(test_osd_layers, an_attempt_is_answered_by_who_knows_it)),
    CASE("no_zeros_hide", "L3", "zeros let through what is below", .set = {"snaps=1"}, .seed = 1),
    CASE("no_order_in_cache", "C11", "cached writes to the same bytes are sent together",
         .set = {"cached=1"}, .seed = 2),
    CASE("no_cache_gives_way", "C11",
         "a write is cached while another one to its bytes is under way",
         TEST(test_client_cache, a_write_gives_way_to_one_that_is_under_way)),
    CASE("no_flush_of_cache", "C12", "a flush does not wait for cached writes", .set = {"cached=1"},
         .seed = 1),
    CASE("no_journal_of_cache", "C13", "cached writes end with their process", .set = {"cached=1"},
         .seed = 1),
    CASE("no_pen_of_cache", "C13", "cached writes are done again after another host has written",
         .set = {"cached=1"}, .seed = 2),
    CASE("loss_is_not_told", "C14", "a flush succeeds although cached writes were lost",
         .set = {"cached=1"}, .seed = 1),
    CASE("no_lease_for_pens", "R15", "that the pen stays is promised without a lease",
         TEST(test_osd_near, nothing_is_promised_without_leases)),
    CASE("no_end_of_promise", "C17", "the near copy is read when the promise is over",
         .set = {"near=1", "only=1", "five=0", "join_s=0", "upgrade=0", "coded=0", "disks=1",
                 "burst_den=1000", "partitions=30", "gap_ms=300"},
         .seed = 5),
    CASE("no_near_beside_writes", "C17", "the near copy is read while we write to the object",
         TEST(test_client_near, what_we_are_writing_is_read_from_the_primary)),
    CASE("no_near_before_writes", "C17",
         "a near read counts although we have begun to write meanwhile",
         TEST(test_client_near, a_read_that_a_write_has_overtaken_is_repeated)),
    CASE("no_revision_heard", "C17",
         "the near copy need not know the map by which we were answered",
         TEST(test_client_near, the_copy_has_to_know_the_map_of_our_last_write)),
    CASE("no_revision_of_answer", "C17", "a write's answer names the map of its arrival",
         TEST(test_osd_near, an_answer_names_the_map_by_which_a_member_was_left_out)),
    CASE("no_revision_of_fence", "C17",
         "the near copy need not know the map by which the pen was taken",
         TEST(test_client_near, the_copy_has_to_know_the_map_of_the_fence)),
    CASE("no_word_for_near_copy", "C17", "a copy is read that its primary has not called complete",
         TEST(test_osd_near, a_copy_answers_in_the_epoch_in_which_it_was_called_complete)),
    CASE("no_life_of_near_copy", "C17",
         "a copy is called complete in another life than it was checked in",
         TEST(test_osd_near, a_copy_is_complete_in_the_life_in_which_it_was_checked)),
    CASE("no_map_of_near_reader", "C17", "a near copy answers by an older map than it is asked by",
         .set = {"near=1", "only=1", "five=0", "join_s=0", "upgrade=0", "coded=0", "disks=1",
                 "burst_den=1000", "storage_cuts=30", "gap_ms=300", "subwrite_ms=100"},
         .seed = 2),
    CASE("no_map_of_near_writer", "C17",
         "a near copy answers although it was changed by a newer map",
         TEST(test_osd_near, a_copy_that_knows_less_than_its_primary_does_not_answer)),
    CASE("no_near_at_its_end", "C17", "a near read is not looked at again when its data is there",
         TEST(test_osd_near, what_is_read_while_the_map_changes_is_not_answered)),
    CASE("no_pen_of_near_reader", "C17", "a near copy answers although many may write",
         TEST(test_osd_near, a_copy_does_not_answer_when_nobody_has_the_pen)),
    CASE("no_same_digest", "C27", "a near read counts whatever the primary has",
         TEST(test_client_near, a_copy_with_another_digest_does_not_count)),
    CASE("no_digest_at_rest", "C27", "an object has a digest while it is being changed",
         TEST(test_osd_near, an_object_that_is_being_changed_has_no_digest)),
    CASE("no_digest_of_layers", "C27", "a digest leaves out the layers below",
         TEST(test_osd_near, a_digest_covers_the_layers_below)),
    CASE("shrink_fences_late", "R11", "deleting the tail of an image cuts off its new writer",
         .set = {"files=1", "upgrade=0"}, .seed = 1),
    CASE("no_tail_check", "R11", "late zeros of a shrink hit an image that has grown again",
         TEST(test_osd_fence, late_zeros_of_a_shrink_wipe_nothing)),
    CASE("no_map_of_growth", "R11", "a write is accepted where zeros of a shrink still are",
         TEST(test_osd_fence, late_zeros_of_a_shrink_wipe_nothing)),
    CASE("no_rollback_epoch", "L4", "a rollback begins no image epoch", .set = {"rollbacks=1"},
         .seed = 1),
    CASE("fold_of_two", "L5", "a layer folds though there are two on the one below",
         TEST(test_meta_layer, names_go_in_any_order)),
    CASE("folds_meet", "L5", "a layer is in two folds at once",
         TEST(test_meta_layer, names_go_in_any_order)),
    CASE("no_fold_hides", "L6", "a fold drops zeros that hide something", .set = {"snaps=1"},
         .seed = 1),
    CASE("fold_ends_early", "L6", "a fold is over though something is left",
         TEST(test_osd_fold, a_layer_is_done_when_nothing_is_left_of_it)),
    CASE("no_end_of_folds", "L6", "what was read in one reign is brought down in the next",
         TEST(test_osd_fold, what_an_earlier_reign_has_read_is_not_written)),
    CASE("adopt_any_source", "R19", "a member adopts whichever version of the source it has",
         TEST(test_osd_adopt, a_member_adopts_only_the_named_version)),
    CASE("no_deletion_needs_adoption", "R19",
         "the source is deleted though its adoption has failed",
         TEST(test_osd_adopt, the_source_stays_if_its_adoption_finds_no_space)),
    CASE("no_newer_source_shows_lapse", "R19", "a member with a newer source is expelled",
         TEST(test_osd_adopt, a_primary_with_an_outdated_source_hands_over)),
    CASE("no_rot_follows_adoption", "R19", "a known bad block is forgotten with its source",
         TEST(test_osd_adopt, a_bad_block_of_the_source_is_repaired_in_the_lower_layer)),
    CASE("adopt_for_joiner", "R19", "a joiner is asked to adopt a source that it lacks",
         TEST(test_osd_adopt, a_merge_copies_for_a_joiner_that_has_only_the_lower_object)),
    CASE("unchecked_layer_is_written", "L9",
         "a client writes to a lower layer that may be dropped as empty",
         TEST(test_osd_fold, nothing_is_written_to_an_unchecked_lower_layer)),
    CASE("no_lower_layer_is_counted", "L9", "a lower layer with objects is dropped as empty",
         .set = {"snaps=1"}, .seed = 1),
    CASE("no_unknown_lower_layer_is_used", "L9",
         "a lower layer is dropped though a lost page may list its objects",
         TEST(test_osd_fold, a_lower_layer_that_may_have_unknown_objects_is_used)),
    CASE("no_written_lower_layer_is_used", "L9",
         "a lower layer is dropped while it is being written",
         TEST(test_osd_fold, a_lower_layer_with_a_write_in_flight_is_used)),
    CASE("no_report_names_lower_layer", "L9",
         "a report is taken for one about the next lower layer",
         TEST(test_osd_fold, a_report_is_only_about_the_lower_layer_that_was_named)),
    CASE("no_report_of_same_pgs", "L9", "a report on half of a split PG is taken for all of it",
         TEST(test_osd_fold, no_report_is_made_for_another_number_of_pgs)),
    CASE("no_report_of_every_pg", "L9", "a layer is dropped though a PG has not reported",
         TEST(test_client_fold, no_layer_is_empty_while_a_pg_is_silent)),
    CASE("no_step_names_lower_layer", "L9", "a late step drops the next lower layer",
         TEST(test_meta_layer, a_repeated_step_does_not_delete_the_next_lower_layer)),
    CASE("no_step_fits_its_phase", "L9",
         "a late step drops a lower layer that has received objects",
         TEST(test_meta_layer, a_lower_layer_that_receives_objects_is_not_deleted)),
    CASE("no_flattened_layer_stays", "L9",
         "a lower layer is dropped though a flatten has filled it",
         TEST(test_meta_layer, a_lower_layer_that_a_flatten_has_filled_is_not_deleted)),
    CASE("flatten_ends_early", "L8", "a clone is cut loose before it has everything",
         .set = {"snaps=1"}, .seed = 2),
    CASE("no_fold_waits_for_writes", "L6", "a layer is done while it is being written",
         TEST(test_osd_shards, a_fold_waits_for_a_write_that_our_store_does_not_list_yet)),
    CASE("no_flatten_waits_for_writes", "L8",
         "a clone is cut loose though what it has is still being written",
         TEST(test_osd_flatten, what_is_being_written_is_waited_for)),
    CASE("unknown_layer_is_gone", "L1", "a layer that is not known yet is taken for a gone one",
         .set = {"snaps=1"}, .seed = 1),
    CASE("no_nothing_new_in_folds", "L6", "a layer that folds is written to as before",
         .set = {"snaps=1"}, .seed = 4),
    CASE("no_client_check", "R11",
         "a client is served by a map from before it, in which the life before it is not fenced",
         TEST(test_osd_fence, a_client_is_served_when_the_map_tells_of_it)),
    CASE("old_handle_takes_pen", "R15", "who has lost the pen writes on under the next one",
         TEST(test_client_pen, a_handle_that_is_older_than_the_pen_is_refused)),
    CASE("no_epoch_after_arrival", "R15",
         "who comes back to a gateway that has the pen goes on in its epoch",
         TEST(test_client_pen, who_comes_back_begins_a_new_epoch)),
    CASE("no_fence_before_cancel", "C26", "a cancelled write ends while it can still land",
         TEST(test_client_pen, a_cancelled_write_ends_with_the_next_fence_and_no_sooner)),
    CASE("pen_not_taken", "R15", "a client that appears elsewhere goes on in the same epoch",
         .set = {"movers=1"}, .seed = 1),
    CASE("no_detach_ends_epoch", "R16", "a detached host keeps the pen", .set = {"attachments=1"},
         .seed = 1),
    CASE("detach_fences_all", "R16", "a detach also cuts off the other host",
         .set = {"attachments=1"}, .seed = 1),
    CASE("no_pen_needs_attachment", "R16", "the state gives the pen to a detached host",
         TEST(test_meta_attachment, a_detached_host_is_refused_the_pen)),
    CASE("no_record_before_open", "C20", "an image opens before the cluster knows of it",
         TEST(test_client_session, an_open_image_is_neither_deleted_nor_moved)),
    CASE("no_record_restored", "C20", "a record that the cluster has dropped stays away",
         TEST(test_client_session, a_fence_removes_only_the_records_of_the_dead)),
    CASE("no_record_before_cache", "C21", "writes are cached under a clean record",
         TEST(test_client_session, nothing_is_cached_before_the_record_is_dirty)),
    CASE("no_record_until_drained", "C21", "a record ends while the journal has writes",
         TEST(test_client_session, refused_writes_keep_their_image_from_moving)),
    CASE("no_stranded_record", "C21", "a dirty record goes with its client",
         TEST(test_client_session, a_dirty_record_stays_until_the_image_is_fenced)),
    CASE("no_expiry", "C22", "a dead program keeps its image", .set = {"rivals=1"}, .seed = 1),
    CASE("expiry_fences", "C22", "a program that was only frozen loses its id",
         TEST(test_client_session, a_program_that_returns_first_notices_nothing)),
    CASE("deaf_leader_expires", "C22", "time without a leader counts as silence",
         TEST(test_client_session, time_without_a_leader_does_not_count)),
    CASE("dirty_claim_lapses", "C23", "another host takes an image that has write-back data",
         TEST(test_client_session, a_dirty_record_stays_until_the_image_is_fenced)),
    CASE("no_takeover_ends_epoch", "C23", "a successor shares the epoch of a frozen program",
         .set = {"rivals=1"}, .seed = 1),
    CASE("no_replaced_stays_out", "C23", "a guest reconnects after another host has had its disk",
         .set = {"rivals=1"}, .seed = 1),
    CASE("no_claim_in_map", "C24", "an old answer to a claim opens the image",
         TEST(test_client_session, an_old_answer_to_a_claim_opens_nothing)),
    CASE("no_demotion_of_import", "C25", "an import misses a writer that has come and gone",
         TEST(test_client_session, an_import_notices_a_writer_without_a_pen)),
    CASE("no_takeover_locks_out", "W2", "two hosts write in turn", .set = {"movers=1"}, .seed = 1),
    CASE("no_fence_locks_out", "W2", "a fenced host reconnects and writes", .set = {"movers=1"},
         .seed = 1),
    CASE("no_rollback_locks_out", "W2", "a guest reconnects to a rolled-back disk",
         TEST(test_client_session, a_rollback_locks_the_writer_out)),
    CASE("no_pen_of_one_host", "W2", "two hosts of one gateway share the write lease",
         TEST(test_client_session, two_hosts_of_one_gateway_share_no_epoch)),
    CASE("no_own_host_is_spared", "W2", "a host is locked out by its own tool",
         TEST(test_client_session, an_import_locks_out_only_other_hosts)),
    CASE("no_writer_restored", "W1", "a writer from before the upgrade has no row",
         TEST(test_client_session, writers_from_before_the_upgrade_are_recorded)),
    CASE("no_open_needs_admission", "W5", "a locked-out host opens the image",
         TEST(test_client_session, a_takeover_locks_the_previous_host_out)),
    CASE("no_lease_needs_admission", "W5", "a locked-out host gets the write lease",
         TEST(test_client_session, the_state_refuses_the_lease_to_a_locked_out_host)),
    CASE("no_leaving_ends_row", "W3", "a guest cannot migrate back",
         TEST(test_client_session, a_guest_migrates_there_and_back_without_an_operator)),
    CASE("lost_connection_leaves", "W3", "a lost connection counts as an orderly end",
         TEST(test_client_session, a_host_that_was_away_when_it_lost_the_image_stays_out)),
    CASE("no_row_follows_host", "W3", "a host cannot leave through its new gateway",
         TEST(test_client_session, an_idle_guest_leaves_through_its_new_gateway)),
    CASE("no_leaving_needs_last_client", "W3", "a reader at another gateway ends a lockout",
         TEST(test_client_session, a_reader_ends_no_lockout_of_its_host)),
    CASE("no_name_keeps_image", "W4", "a reconnect reaches another image",
         TEST(test_client_session, a_renamed_image_keeps_its_writer)),
    CASE("no_name_outlives_image", "W4", "a deleted image's guest gets the next of that name",
         TEST(test_client_session, a_host_gets_no_other_image_of_the_same_name)),
    CASE("no_readers_keep_name", "W4", "a guest that has not written yet gets another image",
         TEST(test_client_session, a_host_gets_no_other_image_of_the_same_name)),
    CASE("no_attach_admits", "W6", "a platform cannot migrate a guest back",
         TEST(test_client_session, attaching_a_host_again_lets_it_in)),
    CASE("all_paths_active", "R17", "every NVMe path is optimized", .set = {"nvme=1"}, .seed = 3),
    CASE("no_promotion_ends_epoch", "R17", "the old path keeps the pen",
         TEST(test_meta_attachment, a_promotion_ends_only_its_own_hosts_epoch)),
    CASE("same_node_keeps_epoch", "R17", "a promotion on the same node fences nothing",
         TEST(test_meta_attachment, a_promotion_ends_only_its_own_hosts_epoch)),
    CASE("no_drain_before_promotion", "R17", "a path is announced while older writes are in flight",
         TEST(test_gw_nvme, a_standby_serves_only_after_the_drain)),
    CASE("no_pen_needs_path", "R17", "the state gives the pen to a deposed path",
         TEST(test_meta_attachment, only_the_promoted_path_gets_the_pen)),
    CASE("controller_retakes_pen", "R17", "a controller that has lost the pen takes it again",
         .set = {"nvme=1"}, .seed = 1),
    CASE("no_path_release", "R17", "a closed controller stays the active path",
         TEST(test_gw_nvme, a_standby_serves_only_after_the_drain)),
    CASE("no_keep_alive_timeout", "R17", "a controller whose host is gone stays the active path",
         TEST(test_gw_nvme, a_path_without_keep_alives_is_replaced)),
    CASE("no_vacating_of_paths", "R17", "a silent node keeps its active paths",
         TEST(test_meta_duties, the_paths_of_a_silent_node_are_vacated)),
    CASE("promotion_fences_all", "R17", "a host that only reads cuts off the writer",
         TEST(test_meta_attachment, a_promotion_ends_only_its_own_hosts_epoch)),
    CASE("nvme_hosts_share_pen", "R17", "two hosts write in one epoch", .again = "pen_not_taken",
         .set = {"nvme=1", "movers=0", "attachments=0"}, .seed = 1),
    CASE("fence_by_old_map", "R11", "what an older map shows inactive is taken as fenced",
         .set = {"pgs=1"}, .seed = 2),
    CASE("no_end_of_nothings", "R10", "that zeros had nothing to do is remembered below the floor",
         TEST(test_osd_write, what_was_nothing_is_known_from_the_floor_on)),
    CASE("no_kept_tombstones", "R8", "tombstones go with their image",
         TEST(test_osd_recovery, a_tombstone_outlives_its_image)),
    CASE("edge_before_predecessor", "R2", "part of a block is merged before an earlier write to it",
         .seed = 1),
    CASE("no_epoch_after_merge", "R11", "the image epoch is not looked at again behind a merge",
         TEST(test_osd_fence, what_waited_when_the_image_was_fenced_is_refused)),
    CASE("no_lease_for_nothing", "R7", "that there is nothing to zero is said without a lease",
         TEST(test_osd_write, zeros_where_there_is_nothing_leave_no_record)),
    CASE("no_lease_for_holes", "R7", "objects are said to hold nothing without a lease",
         TEST(test_osd_holes, who_has_no_lease_knows_of_no_hole)),
    CASE("no_end_of_trims", "R2", "what was trimmed before a write still counts after it",
         .seed = 2),
    CASE("hole_in_use", "R7", "what is being written is said to hold nothing",
         TEST(test_osd_holes, what_is_being_written_is_no_hole)),
    CASE("no_own_writes_in_holes", "R15",
         "what a client has written since it asked is still taken for nothing",
         .set = {"movers=1", "sweeps=1"}, .seed = 1),
    CASE("no_pen_stays", "R15", "the pen is given away although it was promised to stay",
         TEST(test_osd_near, nobody_else_takes_the_pen_while_it_is_promised)),
    CASE("no_word_of_the_first", "R15",
         "the pen is taken without a word of who may have promised that it stays",
         TEST(test_client_pen, the_word_of_who_serves_the_first_object_is_needed)),
    CASE("extents_in_use", "R7", "what is being written is said to hold nothing, or not to change",
         TEST(test_osd_extents, of_what_is_being_written_nothing_is_known)),
    CASE("fence_before_the_map", "R11", "a fence asks by a map of the epoch before",
         TEST(test_client_fence, nobody_is_asked_before_the_map_shows_the_new_epoch)),
    CASE("local_call_waits_for_disk", "P3",
         "a local OSD keeps the caller's memory until its disk answers", .seed = 1),
    CASE("no_hold_of_loan", "N2", "a recalled call ends while a network loop has its memory",
         .set = {"loops=4", "depositions=40", "partitions=40"}, .seed = 1),
    CASE("recalled_loan_was_not_executed", "N2", "a recalled call counts as never sent",
         TEST(test_net_relay, a_recalled_call_counts_as_perhaps_executed)),
    CASE("lost_loan_is_sent_again", "N1", "the owner repeats a call that a network loop has lost",
         TEST(test_net_relay, a_call_that_a_relay_has_lost_is_not_sent_again)),
    CASE("no_prepare_after_decline", "N4", "a declined write is sent without its checksums",
         TEST(test_net_relay, a_declined_call_is_prepared_and_sent_by_its_owner)),
    CASE("no_single_checksum", "C28", "each attempt of a write has new checksums",
         TEST(test_client_offer, a_write_keeps_the_checksums_of_its_first_attempt)),
    CASE("no_fresh_verdict", "C28", "one verified reply vouches for the next",
         TEST(test_client_offer, a_verdict_counts_only_for_its_own_attempt)),
    CASE("refusal_excuses_all", "R10",
         "a refusal says of earlier attempts too that nothing was done",
         TEST(test_client_ops, fenced_write_that_may_have_been_executed_ends)),
    CASE("write_joins_what_was_sent", "C18", "a request grows between its attempts",
         TEST(test_client_join, nothing_joins_a_request_that_waits_to_come_again)),
    CASE("no_memory_of_lost_block", "C18",
         "a write that was refused for a lost block is executed when it comes late",
         TEST(test_osd_shards, a_write_that_was_refused_for_a_lost_row_stays_refused)),
    CASE("grow_of_any_life", "R9", "GROW takes an OSD in another life than was brought up to date",
         TEST(test_meta_state,
              growing_takes_only_who_is_up_in_the_life_that_was_brought_up_to_date)),
    CASE("no_snapshot_name_sync", "Raft", "a snapshot's name is not durable",
         TEST(test_raft_snapshot, power_lost_at_any_moment_leaves_the_old_or_the_new)),
    CASE("room_not_asked", "R13", "writes get a version whether there is room or not",
         TEST(test_osd_write, a_full_log_takes_only_what_is_there)),
    CASE("no_hold_during_cut", "F8", "a file is written, or read, while its old bytes are zeroed",
         TEST(test_volume_db, a_long_cut_holds_up_only_its_tail)),
    CASE("no_order_of_cuts", "F9", "a write that a cut has overtaken is not done again",
         TEST(test_volume_fs, a_write_that_a_cut_has_overtaken_is_done_again)),
    CASE("freed_at_once", "F10", "a removed file's bytes are freed while it is still written",
         TEST(test_volume_db, bytes_of_a_removed_file_are_freed_after_a_while)),
    CASE("no_clean_holes", "F11", "a hole shows what a failed write left there",
         TEST(test_volume_fs, what_a_failed_write_left_is_not_seen_when_the_file_grows)),
    CASE("no_clean_tails", "F17", "a file grows over what an earlier epoch left behind its end",
         .set = {"files=1"}, .seed = 1),
    CASE("no_tail_counts_as_cut", "F17",
         "a write is acknowledged after the next owner has zeroed it",
         TEST(test_volume_db, a_write_that_the_next_owner_has_zeroed_is_done_again)),
    CASE("no_wait_for_hole", "F18", "a write leaves a hole over one that was abandoned",
         .set = {"files=1"}, .seed = 1),
    CASE("no_inline_counts_as_cut", "F19", "a write is acknowledged after a spill has wiped it",
         TEST(test_volume_owner, a_write_that_a_spill_may_have_wiped_is_done_again)),
    CASE("no_fence_of_inline", "F21", "inline bytes of an ended epoch are stored",
         TEST(test_volume_owner, late_inline_bytes_undo_nothing)),
    CASE("no_wait_for_last_owner", "V3", "an owner serves during the last one's lease",
         TEST(test_volume_owner, a_lease_ends_before_the_next_owner_serves)),
    CASE("no_frozen_view", "V16", "a check reads pages of different moments",
         TEST(test_volume_owner, a_check_sees_one_moment_and_stops_nobody)),
    CASE("no_spilled_bytes", "F20", "an inline file loses its row without being written",
         .set = {"files=1", "upgrade=0"}, .seed = 1),
    CASE("no_hold_during_spill", "F20", "a spill lands after its file was changed or freed",
         TEST(test_volume_owner, a_file_is_neither_truncated_nor_freed_during_its_spill)),
    CASE("failed_piece_counts", "Q2", "garbage in a dead PG is forgotten",
         TEST(test_volume_reclaim, only_the_objects_in_a_dead_pg_wait)),
    CASE("no_restart_of_zeroing", "Q3", "a failed write survives the zeros that it overtook",
         TEST(test_volume_reclaim, zeros_that_a_failed_write_may_have_overtaken_are_repeated)),
    CASE("no_pins", "Q5", "an object is freed during its download",
         TEST(test_volume_reclaim, a_download_holds_its_own_object_while_it_renews_the_pin)),
    CASE("no_inherited_pins", "Q5", "a new owner frees what the last one had pinned",
         TEST(test_volume_reclaim, a_download_holds_its_own_object_while_it_renews_the_pin)),
    CASE("no_cut_goes_back", "F11", "what a write leaves behind a cut's progress stays",
         TEST(test_volume_fs, what_a_failed_write_left_during_a_cut_is_zeroed_too)),
    CASE("no_epoch_of_owner", "V1", "an owner serves in the epoch of the map, not of its fence",
         TEST(test_volume_owner, an_owner_whose_epoch_has_ended_begins_again)),
    CASE("no_read_from_disk", "V3", "an owner answers without looking whether it still is one",
         TEST(test_volume_db, nothing_is_answered_once_the_disk_refuses)),
    CASE("no_write_once", "X3", "a late WRITE of a session wins if its connection is newer",
         .set = {"nfs4=1"}, .seed = 1),
    CASE("no_identity_by_session", "X3", "a WRITE of a session is known only by its connection",
         .set = {"nfs4=1"}, .seed = 1),
    CASE("no_kept_replies", "V5", "a request that comes again is done again",
         TEST(test_volume_db, replies_without_order_are_kept_for_a_while)),
    CASE("reply_at_the_floor_goes", "V6", "the reply to the oldest open request is forgotten",
         TEST(test_volume_db, the_reply_at_the_floor_is_kept)),
    CASE("floor_above_open_calls", "V6", "a gateway says that it has done with open requests",
         TEST(test_volume_owner, each_call_is_done_once_whoever_owns_the_volume)),
    CASE("no_cut_wait", "V7", "growth over a tail is acknowledged before that is zeroed",
         TEST(test_volume_db, a_long_cut_holds_up_only_its_tail)),
    CASE("no_fresh_pages", "V9", "pages are read as they were before a checkpoint",
         TEST(test_volume_vfs, no_synced_transaction_is_lost_and_none_is_there_in_part)),
    CASE("no_fresh_fetches", "V20", "a page that was fetched before a checkpoint is used after it",
         TEST(test_volume_scale, a_page_that_was_fetched_before_a_checkpoint_is_not_used)),
    CASE("no_proof_after_arrival", "V21", "a parked request is answered on an earlier proof",
         TEST(test_volume_scale, a_parked_request_needs_one_proof_since_it_came)),
    CASE("size_not_written", "V10", "the WAL is taken to be shorter than it is",
         TEST(test_volume_vfs, no_synced_transaction_is_lost_and_none_is_there_in_part)),
    CASE("ages_by_wall_clock", "V12", "a clock that is set forward makes everything old",
         TEST(test_volume_db, a_clock_that_is_set_forward_makes_nothing_old)),
    CASE("no_lone_refusal", "V13", "one request that cannot be done ends its whole batch",
         TEST(test_volume_db, one_request_that_cannot_be_done_is_refused_alone)),
    CASE("no_split_epoch", "R14", "a PG goes on in its epoch when another is split off",
         .set = {"splits=1"}, .seed = 2),
    CASE("no_split_grants", "R14, R6a", "leases granted to the old PG are forgotten in the new one",
         .set = {"splits=1", "depositions=40"}, .seed = 51),
    CASE("no_split_stable", "R14, R8", "W of the old PG is that of the new one, from any epoch",
         TEST(test_osd_split, what_is_stable_since_a_split_is_so_in_one_of_them)),
    CASE("no_split_wait", "R14", "an OSD takes part before the objects are in their places",
         TEST(test_osd_split, the_new_pg_waits_for_writes_to_the_old_one)),
    CASE("no_split_drain", "R14", "… and they are put there while the old PG is written to",
         TEST(test_osd_split, the_new_pg_waits_for_writes_to_the_old_one)),
    CASE("no_split_revision", "R14", "who does not know of the split is believed what it lists",
         TEST(test_osd_split, who_does_not_know_of_the_split_is_asked_again)),
    CASE("no_split_graves", "R14, R8", "tombstones of before say what a copy must have seen",
         TEST(test_osd_split, a_tombstone_of_before_a_split_accuses_nobody)),
    CASE("no_split_majority", "R14, R8",
         "a disk that was put back to before a split accuses the others",
         TEST(test_osd_split, who_alone_has_something_of_before_a_split_leaves)),
    CASE("no_split_witness", "R14, R8", "such a disk is believed while the third copy is late",
         TEST(test_osd_split, a_late_copy_is_awaited_for_what_is_older_than_a_split)),
    CASE("no_split_doubts", "R14, R8", "what a start has dropped is told to the old PG alone",
         TEST(test_meta_split, what_was_dropped_before_a_split_is_a_doubt_of_both)),
    CASE("level_waits_for_nobody", "levels", "the feature level rises while old programs run",
         .set = {"upgrade=1"}, .seed = 5),
    CASE("level_not_asked", "levels", "a leader proposes what the feature level does not allow",
         .set = {"upgrade=1", "movers=1"}, .seed = 1),
    CASE("beat_says_too_much", "levels", "a heartbeat has fields that its reader does not know",
         .set = {"upgrade=1"}, .seed = 1),
    CASE("columns_too_soon", "levels", "a table has the columns of a later feature level",
         .set = {"upgrade=1", "snapshot_entries=100000"}, .seed = 1),
    CASE("log_not_flushed", "Raft", "Raft's log is not flushed",
         .set = {"blackouts=60", "power_losses=40"}, .seed = 1),
    CASE("store_answers_early", "S4", "a write is answered before it is durable", STORE(ack_early),
         .set = {"only=1", "power_losses=60", "slow_disks=60", "gap_ms=800"}, .seed = 1),
    CASE("store_flushes_nothing", "S10", "a volatile cache is not flushed", STORE(no_flush),
         .set = {"power_losses=60"}, .seed = 1),
    CASE("store_checks_nothing", "reads", "blocks are given out unchecked", STORE(no_crc),
         .set = {"rotten_blocks=60"}, .seed = 3),
    CASE("no_salvage", "reads", "copies are repaired by whole objects only", .set = {"salvage=1"},
         .seed = 1),
    CASE("no_full_check_after_mismatch", "reads", "a retry still leaves the CRC-32C to the client",
         TEST(test_osd_paged_cluster, a_damaged_stored_crc32c_is_repaired)),
    CASE("no_second_try_of_near_copy", "reads", "a local replica never learns of its wrong CRC-32C",
         TEST(test_client_near,
              a_near_copy_that_fails_its_checksums_is_asked_once_for_a_full_check)),
    CASE("no_crc_of_partial_blocks", "reads", "a partial block is sent with one checksum unchecked",
         TEST(test_osd_paged_cluster, a_partial_block_is_checked_by_both_checksums_in_the_osd)),
    CASE("no_version_of_block", "reads", "a block is taken from another version by its checksum",
         TEST(test_osd_salvage, a_block_of_another_version_is_not_taken)),
    CASE("no_last_copy_spared", "reads", "a block is given up that the joiner may still have",
         TEST(test_osd_salvage, what_may_be_the_last_good_copy_is_not_replaced)),
    CASE("no_row_of_position", "E2", "a row outlives the position that it speaks of",
         TEST(test_meta_code, a_row_goes_with_its_position)),
    CASE("no_position_of_leftover", "E2", "recovery takes a shard of another position as good",
         TEST(test_osd_shards, a_leftover_of_another_position_is_replaced)),
    CASE("no_position_of_shard", "E2", "a shard is read for any position",
         TEST(test_osd_shards, rows_are_given_only_for_their_position)),
    CASE("no_rows_on_all", "E3", "a new row is only on the shards that it is written to",
         .set = {"coded=1"}, .seed = 1),
    CASE("commit_at_once", "E4", "a version is committed before W has passed it",
         TEST(test_osd_shards, a_version_is_committed_when_W_has_passed_it)),
    CASE("no_old_parity_read", "E7", "a change is added to parity that could not be read",
         TEST(test_osd_shards, parity_that_cannot_be_read_is_left_as_it_is)),
    CASE("no_version_of_shard", "E8", "a shard is read at any version",
         TEST(test_osd_shards, rows_are_given_only_of_the_version_that_is_named)),
    CASE("no_prepared_shown", "E8", "only what is committed is read", .set = {"coded=1"},
         .seed = 1),
    CASE("only_what_all_have", "E9", "a version goes back although k have it",
         TEST(test_osd_code, a_version_goes_on_if_k_have_it_and_else_back)),
    CASE("no_end_of_round_of_shards", "E9", "an earlier round takes a version back",
         TEST(test_osd_shards, an_earlier_round_takes_nothing_back)),
    CASE(
        "no_there_below_prepared", "E10",
        "what is prepared hides that a shard lacks the version below",
        TEST(test_osd_shards, what_is_prepared_does_not_hide_that_a_shard_lacks_the_version_below)),
    CASE("no_name_of_primary", "E17", "a client takes a shard's rows at any version",
         .set = {"coded=1"}, .seed = 1),
    CASE("shard_written_in_place", "E3", "the slots of the version before are free at once",
         STORE(prepare_frees), .set = {"coded=1"}, .seed = 1),
    CASE("record_outlives_its_write", "E9", "a write that went back counts as done",
         STORE(rollback_keeps), .set = {"coded=1", "power_losses=30"}, .seed = 1),
    CASE("next_write_at_once", "E5",
         "writes to other blocks of an object do not wait for each other", .set = {"coded=1"},
         .seed = 1),
    CASE("change_made_twice", "E7", "a change of parity that comes again is added again",
         .set = {"coded=1"}, .seed = 1),
    CASE("newest_of_anybody", "E9", "a version goes on although fewer than k have it",
         .set = {"coded=1"}, .seed = 5),
    CASE("settled_shard_is_wrong", "E9", "an activation computes a wrong shard", .set = {"coded=3"},
         .seed = 1),
    CASE("no_record_for_settled_shard", "E9", "an activation brings a version without its request",
         .set = {"coded=3", "power_losses=30"}, .seed = 1),
    CASE("two_behind_gets_one", "E10", "who lacks two versions is given the newest only",
         TEST(test_osd_code, who_lacks_what_is_committed_is_behind)),
    CASE("untouched_shards_skipped", "E3", "shards that a write does not touch get no version",
         .set = {"coded=1"}, .seed = 1),
    CASE("commit_before_activation", "E9", "what an activation brings is committed at once",
         TEST(test_osd_shards, what_an_activation_brings_is_committed_when_that_is_in_force)),
    CASE("no_rollback_when_full", "R13",
         "a write waits for ever for a full shard that cannot be spared",
         TEST(test_osd_shards, a_write_that_a_needed_shard_has_no_space_for_is_refused)),
    CASE("no_wait_for_shards", "E10", "who has lost a write counts as somebody who never had it",
         TEST(test_osd_shards, a_version_that_one_in_doubt_lacks_waits_for_who_is_away)),
    CASE("no_return_of_shards", "E18", "a shard that has left S counts for nothing",
         .set = {"coded=1", "shutdown=1"}, .seed = 1),
    CASE("no_shard_below_prepared", "E18",
         "a write that went back hides a returner's version below it",
         TEST(test_osd_shards, a_returner_gives_the_version_below_a_write_that_went_back)),
    CASE("no_doubt_of_return", "E19", "a write in flight is committed on fewer than k shards",
         .set = {"coded=1", "shutdown=3"}, .seed = 17),
    CASE("no_hold_of_commits", "E19", "a held version is committed when W passes it",
         .set = {"coded=1", "shutdown=3"}, .seed = 17),
    CASE("no_witness_of_held", "E19", "a witness that lacks a held version cannot join",
         .set = {"coded=1", "shutdown=3"}, .seed = 17),
    CASE("no_activation_for_refuted", "E19", "a hold ends though a member lacks its version",
         .set = {"coded=1", "shutdown=3"}, .seed = 17),
    CASE("no_wait_for_held", "E19", "the retry of a held write is acknowledged",
         TEST(test_osd_shards, requests_for_a_held_object_wait)),
    CASE("no_wait_for_missed", "E20", "a missed object is lost although its disk may return",
         .set = {"coded=1", "shutdown=2"}, .seed = 1),
    CASE("no_proof_before_write", "E20", "a write to a part of a missed object destroys the rest",
         .set = {"coded=1", "shutdown=2"}, .seed = 1),
    CASE("no_repair_of_missed", "E20", "stand-ins stay until somebody reads them",
         TEST(test_osd_shards, a_returner_repairs_its_stand_ins_when_k_others_are_up)),
    CASE("no_commits_await_missed", "E20", "a joiner commits a leftover over a missed object",
         TEST(test_osd_shards, a_joiner_commits_nothing_while_objects_are_missing)),
    CODED("doubt_times_out", "E10", "a version in doubt is rolled back after 10 s",
          .set = {"doubt=1", "coded=1"}, .seed = 1),
    CODED("stable_before_activation", "E9", "W is what an activation will make it, before it has",
          .set = {"coded=1", "crashes_in_recovery=30"}, .seed = 1),
    CODED("no_zeros_hide", "E13", "rows of zeros let through what is below",
          .set = {"coded=1", "snaps=1"}, .seed = 1),
    CODED("no_fold_hides", "E15", "a fold drops rows of zeros that hide something",
          .set = {"coded=1", "snaps=1"}, .seed = 7),
    CODED("ack_before_all", "E3", "a write is answered when k shards have it", .set = {"coded=1"},
          .seed = 1),
    CODED("stable_too_high", "E4", "W passes writes in flight, and commits them",
          .set = {"coded=1"}, .seed = 1),
    CODED("no_fence", "E9", "shards make no promises", .set = {"coded=1", "old_maps=20"},
          .seed = 5),
    CODED("no_copy_lock", "E11", "an object is written while its shard is made", .set = {"coded=1"},
          .seed = 1),
    CODED("leftovers_stay", "E11", "a returning shard keeps a version that went back",
          .set = {"coded=1", "depositions=30"}, .seed = 1),
    CODED("row_of_last_version", "E11", "a shard that leaves has all that was begun, says its row",
          .set = {"coded=1", "crashes=60", "slow_disks=40"}, .seed = 8),
    CODED("no_need_of_joiner", "E11", "writes do not wait for a shard that is being made",
          .set = {"coded=1"}, .seed = 1),
    CASE("no_last_copy", "V4 of conversions",
         "what is written after the last snapshot does not move", .set = {"converts=1"}, .seed = 1),
    CASE("no_pen_of_copy", "J2 of copies", "a run of a copy writes beside a later one",
         .set = {"copies=1"}, .seed = 5),
    CASE("no_drain_before_note", "J2 of copies", "a run notes as copied what is still on its way",
         .set = {"copies=1"}, .seed = 3),
    CASE("no_one_point_in_time", "read snapshots", "an export reads the image while it is written",
         .set = {"copies=2"}, .seed = 1),
    CASE("no_read_snapshot_ends", "read snapshots", "a read snapshot outlives its client",
         TEST(test_meta_lineage, a_read_snapshot_ends_with_its_client)),
    CASE("no_inflight", "V5 of vhost", "a new server goes on behind the last answer",
         .set = {"vhost=1"}, .seed = 1),
    CASE("no_pen_of_machine", "V5 of vhost", "a new server writes in the epoch of the dead one",
         .set = {"vhost=1"}, .seed = 2),
    CASE("no_flush_of_machine", "C12", "a machine's flush is answered at once", .set = {"vhost=2"},
         .seed = 1),
    CASE("no_last_look", "vhost", "a loop sleeps although a request came without a bell",
         .set = {"vhost=1"}, .seed = 1),
    CASE("no_frozen_since", "V4 of conversions", "an image moves that was thawed meanwhile",
         TEST(test_meta_convert, a_volume_moves_in_a_later_epoch_and_not_after_a_thaw)),
    CASE("no_list_below_stable", "R8",
         "a leftover that a restored disk has brought back stays in S",
         TEST(test_osd_activation, who_alone_has_something_up_to_w_leaves)),
    CASE("no_look_while_frozen", "C16", "an image is read after its copy has taken its place",
         TEST(test_client_fence, a_frozen_image_is_only_read_if_it_has_not_moved)),
    CASE("no_writes_before_recovery", "E11", "a recovery misses a write that waits for room",
         TEST(test_osd_shards, a_recovery_waits_for_a_write_that_our_store_does_not_list_yet)),
    CASE("no_written_differs", "E11", "a write that waits for room leaves its object equal",
         TEST(test_osd_shards, a_write_that_our_store_does_not_show_yet_is_not_taken_for_equal)),
    CASE("no_logged_stable", "R8", "a restart forgets W",
         TEST(test_osd_paged_cluster, peering_after_a_full_stop_reads_only_recent_pages)),
    CASE("logged_stable_too_high", "R8", "the logged W covers writes in flight",
         TEST(test_osd_unknown, a_tombstone_stays_until_the_logged_w_covers_it)),
    CASE("no_log_before_trim", "R8", "tombstones above the logged W are trimmed",
         TEST(test_osd_unknown, a_tombstone_stays_until_the_logged_w_covers_it)),
    CASE("no_writes_behind_window", "R9", "writes behind the window bypass the joiner",
         TEST(test_osd_paged_cluster, a_member_catches_up_through_a_window_while_clients_write)),
    CASE("no_written_stays_in_table", "R9", "a write in flight stops needing the joiner",
         TEST(test_osd_unknown, a_copied_object_needs_the_joiner_until_its_write_ends)),
    CASE("window_ignores_versions", "R8", "whatever the joiner lists is equal",
         TEST(test_osd_paged_cluster, a_full_comparison_copies_only_what_differs)),
    CASE("unknown_sum_is_equal", "R20", "a lane without a sum is not compared",
         TEST(test_osd_paged_cluster, a_missing_object_is_found_with_sums_and_without)),
    CASE("no_sum_confirmation", "R20", "a lane that was written since we asked is equal",
         TEST(test_osd_paged_cluster, a_joiner_gets_the_writes_to_its_equal_lanes)),
    CASE("equal_lane_is_ahead", "R20", "writes to an equal lane wait for a listing that skips them",
         TEST(test_osd_paged_cluster, a_joiner_gets_the_writes_to_its_equal_lanes)),
    CASE("equal_lane_discards_unknown", "R20",
         "a joiner forgets a loss in a lane that nobody lists",
         TEST(test_osd_paged_cluster, a_page_that_a_joiner_loses_after_the_match_is_restored)),
    CASE("no_newest_of_probe", "R20", "objects that are left out do not count as a member's newest",
         TEST(test_osd_paged_cluster, peering_by_sums_completes_writes_in_flight)),
    CASE("equal_lane_lacks_unlisted", "R20", "who leaves an object out seems to lack it",
         TEST(test_osd_paged_cluster, a_dedup_record_on_one_shard_does_not_expel_it)),
    CASE("no_deletions_beyond_window", "R13", "a full joiner never gets to later deletions",
         TEST(test_osd_paged_cluster, a_full_member_gets_the_deletions_beyond_its_window)),
    CASE("no_unknown_abstains", "T12", "a damaged member testifies to a deletion",
         TEST(test_osd_unknown, a_damaged_member_is_no_witness_of_a_deletion)),
    CASE("unknown_is_acknowledged", "T12", "a write to an unknown object is skipped",
         TEST(test_osd_unknown, an_unknown_object_is_neither_written_nor_given_out)),
    CASE("unknown_is_absent", "T12", "an unknown object is copied as deleted",
         TEST(test_osd_unknown, an_unknown_object_is_neither_written_nor_given_out)),
    CASE("no_intact_source", "T12", "a damaged source resolves a range",
         TEST(test_osd_unknown, a_range_is_resolved_only_by_a_source_that_knows_all_of_it)),
    CASE("no_epoch_of_restore", "T12", "a repair outlives its epoch",
         TEST(test_osd_unknown, a_list_from_an_earlier_epoch_resolves_nothing)),
    CASE("no_copy_before_resolve", "T12", "a range is resolved without its objects",
         TEST(test_osd_paged_cluster, two_damaged_replicas_repair_each_other)),
    CASE("no_end_at_new_damage", "T12", "a recovery ignores a page that is lost meanwhile",
         TEST(test_osd_unknown, a_page_that_is_lost_during_a_recovery_ends_it)),
    CASE("no_inheritance", "T12", "a newcomer takes lost objects for absent",
         TEST(test_osd_paged_cluster, lost_objects_move_as_errors_until_the_loss_is_accepted)),
    CASE("no_wait_before_inheritance", "T12", "a newcomer displaces the last intact replica",
         TEST(test_osd_paged_cluster, a_newcomer_waits_while_a_former_member_may_return)),
    CASE("any_row_knows_a_range", "T12", "a stale row vouches for newer lost objects",
         TEST(test_osd_paged_cluster, outdated_objects_are_kept_but_served_only_after_acceptance)),
    CASE("live_range_is_resolved", "T12",
         "a range is resolved while an image may have lost objects",
         TEST(test_osd_paged_cluster, a_loss_ends_with_its_images_and_spares_later_ones)),
    CASE("stale_object_is_kept", "T12", "a joiner brings in objects that nobody can check",
         TEST(test_osd_paged_cluster, outdated_objects_are_kept_but_served_only_after_acceptance)),
};

uint32_t mutants_count(void)
{
    return COUNT_OF(cases);
}

const struct mutant_case *mutants_case(uint32_t mutant)
{
    check(mutant < COUNT_OF(cases));
    return &cases[mutant];
}

bool mutants_find(const char *name, uint32_t *out)
{
    for (uint32_t m = 0; m < COUNT_OF(cases); m++) {
        if (strcmp(cases[m].name, name) == 0) {
            *out = m;
            return true;
        }
    }
    return false;
}

/* What is listed is there, and what is there is listed: else nobody would look for it. */
void mutants_leave_out(uint32_t mutant)
{
    const struct mutant_case *left_out = mutants_case(mutant);
    const char *name = left_out->again != NULL ? left_out->again : left_out->name;
    uint32_t places = 0, listed;

    for (struct mutant *const *m = __start_skerry_mutants; m != __stop_skerry_mutants; m++) {
        check(mutants_find((*m)->name, &listed) || strncmp((*m)->name, "store_", 6) == 0);
        (*m)->on = strcmp((*m)->name, name) == 0;
        places += (*m)->on;
    }
    check(mutant == 0 || places > 0);
}

void mutants_print_tests(void)
{
    for (uint32_t m = 0; m < COUNT_OF(cases); m++) {
        if (cases[m].test != NULL)
            printf("%s %s %s\n", cases[m].name, cases[m].program, cases[m].test);
    }
}

/* ---- All of them ---- */

enum { RANGES = 3, RANGE_GAP = 1000 }; /* of a table */

struct mutant_fate {
    uint32_t mutant;
    bool caught;
    uint64_t seeds, seed;
    char why[sizeof(((struct run_result *)0)->why)];
};

static void mutants_on_result(void *arg, const struct job_result *j)
{
    struct mutant_fate *fate = (struct mutant_fate *)arg + j->job;

    fate->seeds++;
    if (j->run.held || fate->caught)
        return;
    fate->caught = true;
    fate->seed = j->run.seed;
    snprintf(fate->why, sizeof(fate->why), "%s", j->run.why);
    printf("%s: caught after %llu seeds, by %llu: %s\n", cases[fate->mutant].name,
           (unsigned long long)fate->seeds, (unsigned long long)fate->seed, fate->why);
    fflush(stdout);
}

static void print_json(const struct mutant_fate *fates, uint32_t count, double took_s)
{
    uint32_t survivors = 0;

    printf("{\"mutants\": [");
    for (uint32_t i = 0; i < count; i++) {
        const struct mutant_fate *f = &fates[i];
        survivors += !f->caught;
        printf("%s{\"name\": \"%s\", \"caught\": %s, \"biased\": %s, \"seeds\": %llu, "
               "\"seed\": %llu, \"why\": \"%s\"}",
               i > 0 ? ", " : "", cases[f->mutant].name, f->caught ? "true" : "false",
               cases[f->mutant].set[0] != NULL ? "true" : "false", (unsigned long long)f->seeds,
               (unsigned long long)f->seed, f->why);
    }
    printf("], \"count\": %u, \"survivors\": %u, \"took_s\": %.1f, \"ok\": %s}\n", count, survivors,
           took_s, survivors == 0 ? "true" : "false");
}

/* A line a mutant: after how many seeds it was caught, from each of the beginnings. */
static void print_table(const struct mutant_fate *fates, uint32_t count)
{
    printf("| mutant | rule | without it | seeds |\n|---|---|---|---|\n");
    for (uint32_t i = 0; i < count; i += RANGES) {
        const struct mutant_case *m = &cases[fates[i].mutant];
        printf("| %s | %s | %s | ", m->name, m->rule, m->without);
        for (uint32_t k = 0; k < RANGES; k++)
            printf(fates[i + k].caught ? "%s%llu" : "%s>%llu", k > 0 ? ", " : "",
                   (unsigned long long)fates[i + k].seeds);
        printf("%s |\n", m->set[0] != NULL ? " of its own" : "");
    }
}

static void options_for(struct run_options *options, const struct run_options *o, uint32_t mutant)
{
    *options = *o;
    options->mutant = mutant;
    options->knobs.own[KNOB_CODED] = 0; /* unless the rule is one of shards */
    if (o->knobs.own[KNOB_LOOPS] == KNOB_UNSET)
        options->knobs.own[KNOB_LOOPS] = 1;
    if (o->knobs.own[KNOB_FORMAT] == KNOB_UNSET) /* their seeds were chosen for its timing */
        options->knobs.own[KNOB_FORMAT] = PAGING_OLD;
    for (uint32_t i = 0; i < MUTANT_SETS_MAX; i++)
        check(cases[mutant].set[i] == NULL || knobs_set(&options->knobs, cases[mutant].set[i]));
}

static void control_on_result(void *arg, const struct job_result *j)
{
    struct mutant_fate *fate = ((struct mutant_fate **)arg)[j->job];

    if (j->run.held)
        return;
    fate->caught = false;
    printf("%s: seed %llu fails without it too: %s\n", cases[fate->mutant].name,
           (unsigned long long)fate->seed, j->run.why);
}

/* Seeds that are made for a mutant must hold when nothing is left out. */
static void run_controls(struct mutant_fate *fates, uint32_t count, struct run_options *options,
                         uint32_t processes)
{
    struct mutant_fate **of = mem_zalloc((count + 1) * sizeof(struct mutant_fate *));
    struct job *jobs = mem_zalloc((count + 1) * sizeof(*jobs));
    uint32_t jobs_count = 0;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t m = fates[i].mutant;
        if (!fates[i].caught || cases[m].set[0] == NULL)
            continue;
        options[m].mutant = 0;
        of[jobs_count] = &fates[i];
        jobs[jobs_count++] =
            (struct job){.options = &options[m], .from = fates[i].seed, .count = 1};
    }
    jobs_run(jobs, jobs_count, processes, control_on_result, of);
    free(jobs);
    free(of);
}

int mutants_run(const struct run_options *o, uint64_t from, uint64_t count, uint32_t processes,
                bool table)
{
    uint32_t ranges = table ? RANGES : 1, jobs_count = 0, caught = 0;
    struct mutant_fate *fates = mem_zalloc(COUNT_OF(cases) * ranges * sizeof(*fates));
    struct run_options *options = mem_zalloc(COUNT_OF(cases) * sizeof(*options));
    struct job *jobs = mem_zalloc(COUNT_OF(cases) * ranges * sizeof(*jobs));
    struct timespec begin, end;

    clock_gettime(CLOCK_MONOTONIC, &begin);
    for (uint32_t m = 1; m < COUNT_OF(cases); m++) {
        if (o->mutant != 0 ? o->mutant != m : cases[m].test != NULL)
            continue;
        options_for(&options[m], o, m);
        for (uint32_t k = 0; k < ranges; k++) {
            fates[jobs_count].mutant = m;
            jobs[jobs_count++] = (struct job){
                .options = &options[m],
                .first = table ? 0 : cases[m].seed,
                .from = from + (uint64_t)k * RANGE_GAP,
                .count = count,
                .until_caught = true,
            };
        }
    }
    jobs_run(jobs, jobs_count, processes, mutants_on_result, fates);
    if (table)
        run_controls(fates, jobs_count, options, processes);
    clock_gettime(CLOCK_MONOTONIC, &end);
    for (uint32_t i = 0; i < jobs_count; i++)
        caught += fates[i].caught;
    if (table)
        print_table(fates, jobs_count);
    print_json(fates, jobs_count, difftime(end.tv_sec, begin.tv_sec));
    free(jobs);
    free(options);
    free(fates);
    return caught == jobs_count ? 0 : 1;
}
