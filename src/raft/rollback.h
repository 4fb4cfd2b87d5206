/*
 * Taking back an uncommitted change of members, for the guard (G9).
 *
 * If a leader takes such a change back, the core reads the members from an earlier change in its
 * log. It is told which one that must be. And it crashes if that is not there any more: snapshots have replaced it, if
 * more entries than are kept behind them have passed since. So a copy of the members by the last
 * committed change is kept here, and the core is made to find the uncommitted one instead; what it
 * has read is put right behind it.
 */

#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include <raft.h>
#include <stdbool.h>

struct raft_rollback {
    struct raft_configuration members; /* by the last change that was committed */
    raft_index index;                  /* its own; 0: unknown */
    raft_index change;                 /* the uncommitted one that is lent to the core; 0: none */
};

/* Of the core's log in memory; NULL: it is not there. */
const struct raft_entry *raft_entry_at(const struct raft_log *log, raft_index index);

void raft_rollback_init(struct raft_rollback *b);
void raft_rollback_deinit(struct raft_rollback *b);

/* These are committed. */
void raft_rollback_note(struct raft_rollback *b, const struct raft_configuration *members,
                        raft_index index);

/* Around a message that may take a change back. `truncated`: the core's log was, from this index
 * on; 0: it was not. 0, or -ENOMEM: nobody knows the members. */
void raft_rollback_lend(struct raft_rollback *b, struct raft *r);
int raft_rollback_end(struct raft_rollback *b, struct raft *r, raft_index truncated);

#endif /* RAFT_ROLLBACK_H */
