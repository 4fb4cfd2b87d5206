/*
 * Restores the previous Raft configuration when a new leader overwrites an uncommitted membership
 * change (rule G9 in README.md). This is part of the guard, which corrects the defects of libraft's
 * core.
 *
 * On such a rollback, the core reads the configuration from an earlier change in its log, and this
 * code tells it which one. The core crashes if that entry has been compacted, which happens once it
 * is older than the entries that are kept behind a snapshot. So this code keeps a copy of the last
 * committed configuration, and points the core at the uncommitted entry instead. Afterwards it
 * replaces the configuration that the core has read with the copy.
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
