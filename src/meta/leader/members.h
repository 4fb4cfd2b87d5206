/*
 * Who should be a member of the Raft group: 1, 3 or 5 voters and up to two standbys. A pure
 * function of who is there, where, and who is what now; it answers with the next single change.
 *
 * How many: 5 from five nodes on, 3 from three on, else 1: of two voters either one's death stops
 * the group. Nodes that are dead do not count, but three voters never become one because nodes
 * died: what one voter alone acknowledged, one disk alone holds. Nobody counts for growing who is
 * not heard now, and nobody for shrinking before he is dead; in between all stays as it is.
 *
 * But three rather than five if they survive the loss of a wider domain: with racks of 3, 1 and 1
 * nodes, five voters would have their majority in the first.
 *
 * Who: the leader; then, one at a time, the node with the fewest chosen voters around it, comparing
 * the parts of the locations from the first. Only among equals, a voter goes before a standby, and
 * that before the lowest id; so a cluster whose voters are crowded heals. A node that is slow or
 * unsteady comes after all these, and thus displaces no voter. Who is being drained comes after all others
 * that live, the leader too: it votes only while there would not be three without it.
 *
 * In which order:
 *
 *   1. a dead voter that is not wanted goes. The majority of 2n + 1 is that of 2n, so nobody's
 * death stops a group that it would not have stopped before. (With the newcomer first, four would
 *      need three, and the newcomer's death would stop them.) It goes only when there is
 *      somebody in its place, or too many are there
 *   2. who is wanted becomes a voter, when it has caught up
 *   3. who is gone from the cluster, or is being drained and not wanted, goes, unless that would
 *      stop the group; the leader, when another leads
 *   4. a live voter that is not wanted goes, while all wanted voters are heard: others have been
 *      promoted before, as far as the group has places. It does not become
 *      a standby in one step: if only it got that entry, it would neither stand for election nor
 *      vote for those with a shorter log
 *   5. standbys
 */

#ifndef META_LEADER_MEMBERS_H
#define META_LEADER_MEMBERS_H

#include <stdbool.h>
#include <stdint.h>

#include "raft/core.h"

enum { MEMBERS_STANDBYS_MAX = 2 };

struct members_node {
    uint32_t id;
    const char *location; /* never NULL */
    bool alive;           /* heard from just now */
    bool dead;            /* silent for so long that nobody waits for it */
    bool is_slow;     /* it was to become a voter lately, and did not catch up: others go first */
    bool is_unsteady; /* it keeps dying and returning: others go first, too */
    bool draining;    /* on its way out of the cluster: a member only while it is wanted */
    bool leaving;     /* gone from the cluster: it shall not be a member */
    bool member;      /* of the Raft group, as: */
    enum raft_core_role role;
    bool wanted; /* out: as a voter */
};

enum members_change { MEMBERS_NONE, MEMBERS_ASSIGN, MEMBERS_REMOVE };

struct members_step {
    enum members_change change;
    uint32_t id;
    enum raft_core_role role;
};

/*
 * nodes[] by id; every member of the group is among them, and `self`, the leader, which is alive.
 * Not `settled`: we have not led long enough to know who is there, so nobody alive is demoted.
 */
void members_next(struct members_node *nodes, uint32_t count, uint32_t self, bool settled,
                  struct members_step *out);

#endif /* META_LEADER_MEMBERS_H */
