/*
 * The guard is a filter between libraft's core and any struct raft_io. It closes from outside the
 * holes through which the core of 0.15 loses committed entries. README.md has the argument. The
 * rules:
 *
 *   G1  After an election, the leader proposes a barrier at once. No append result counts before
 *       that barrier is on our own disk, so nothing of an old term is ever committed by counting.
 *   G2  A follower never acknowledges more than the leader of this term has verified, nor
 *       more than it has stored.
 *   G3  A follower's commit index never goes beyond that, either.
 *   G4  No candidacy and no TimeoutNow while appends or the installation of a snapshot are in
 *       flight.
 *   G5  A failed append, truncate, set_term, set_vote or installation stops the node before the
 *       core sees it.
 *   G6  A follower that was sent a snapshot it does not need is asked for its log again.
 *   G7  A candidate that asks for too low a term is told the term.
 *   G8  A leader whose log has taken nothing for 3 s sends no heartbeats.
 *   G9  A change of members is taken back to the one before, also if that is not applied yet or in
 *       no log any more, or if a snapshot takes the place of the log.
 *  G10  A server votes also if it does not know yet that it is a voter.
 *  G11  An only voter begins a new term whenever it begins to lead.
 *  G12  Where votes are slow, elections get more time.
 *  G13  A server votes once in a term, and a hand-over ends with the lead.
 *  G14  After an election that has failed, a candidate asks before it begins the next term.
 *  G15  The log is not cut while entries are being written or sent.
 *  G16  Entries that begin before our log are answered with the end of our snapshot.
 *  G17  A snapshot replaces a log that has another entry at its end.
 *  G18  A follower applies a long backlog in batches, so that its loop keeps running.
 *  G19  Loaded entries belong to no batch, so that discarding them takes linear time. `inner`
 *       must load each entry as a batch of its own.
 *
 * Besides, followers hear at once that an entry is committed (raft_guard_tell()).
 *
 * The core is given guard.io; the guard calls `inner`. Threading: the core's loop. Memory: the
 * guard is part of its owner; it allocates one small struct for each append and snapshot in flight.
 */

#ifndef RAFT_GUARD_H
#define RAFT_GUARD_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "raft/core.h"
#include "raft/rollback.h"

enum { RAFT_APPLY_BATCH = 256 }; /* G18: entries */

struct raft_guard {
    struct raft_io io; /* what the core sees; first, so that io is the guard */
    struct raft_io *inner;
    struct raft *raft;

    /* Storage failed, or the core gave up: nothing may be answered any more. */
    void (*fatal)(void *arg, const char *what, int raft_error);
    /* Optional: the barrier of this term is committed and applied here. */
    void (*barrier_applied)(void *arg, raft_term term);
    /* Optional: the core has just run, and may be in another state. Records and wakes. */
    void (*polled)(void *arg);
    void *arg;
    bool stopped; /* fatal was called: the core is not run any more */
    bool closing;

    raft_io_tick_cb tick;
    raft_io_recv_cb recv;
    raft_io_close_cb close;

    /* G1: the term in which our barrier was proposed, the barrier's index, and its request. */
    raft_term led_term;
    raft_index barrier_index;
    struct raft_barrier barrier;
    raft_term barrier_term;
    bool barrier_busy;

    /* G2: in match_term, entries up to match_index are known to be equal to the leader's. */
    raft_term match_term;
    raft_index match_index;
    raft_index message_index; /* last entry the message being handled speaks of */
    bool in_message;

    /* G4 */
    uint32_t appends_count;
    raft_time append_ms; /* G8: when the last append ended, or the first of those in flight began */
    raft_term append_term; /* G15: ours, when the last append began */
    uint32_t installs_count;

    raft_term snapshot_term; /* G17: of the last entry that the message being handled covers */

    raft_index withheld_commit; /* G18: the last commit index that the core was not shown */

    /* G9 */
    struct raft_rollback rollback;
    raft_index truncated; /* by the message being handled, from here on; 0: nothing was */

    /* G12 */
    bool has_voted; /* since the last tick */
    raft_time voted_ms;
    unsigned patience;         /* the time for an election is doubled so often, … */
    raft_index patient_commit; /* … until more than this is committed */

    /* Of each server, by its place in the configuration: what it was last told to be committed, and
     * since when it has stored no more although there is more. */
    raft_index told[RAFT_SERVERS_MAX];
    struct raft_guard_log {
        raft_index stored;
        raft_time since_ms, seen_ms;
    } logs[RAFT_SERVERS_MAX];

    uint64_t dropped, capped, commit_capped, ticks_skipped;
};

/* Build guard.io over `inner`. Call it before raft_init(raft, &guard.io, ...). */
void raft_guard_init(struct raft_guard *g, struct raft *raft, struct raft_io *inner);

/* When the core is closed. */
void raft_guard_deinit(struct raft_guard *g);

/*
 * The core tells followers what is committed with the next entry, or the next heartbeat. If there is
 * no next entry, they would hear of each change up to 60 ms late, and so would whoever waits for
 * them. So those that have the entries are told now. Call it when no entry waits to be proposed.
 */
void raft_guard_tell(struct raft_guard *g);

/* We lead, and the server at this place of the configuration answers, but has stored nothing of what it lacks for 10 s. */
bool raft_guard_is_stuck(const struct raft_guard *g, unsigned place);

/* Call it after raft_start(), and after anything else that may have changed the core's state. */
void raft_guard_poll(struct raft_guard *g);

bool raft_guard_is_hung(struct raft_guard *g); /* G8 */

/* G18: while there is a backlog, apply one batch in each turn of the loop. */
bool raft_guard_has_backlog(const struct raft_guard *g);
void raft_guard_apply_batch(struct raft_guard *g);

#endif /* RAFT_GUARD_H */
