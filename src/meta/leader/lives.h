/*
 * Detects a process that runs from a copy of a node's directory, such as one that was restored from
 * a backup or cloned with a virtual machine. Two processes then claim to be the same node, and the
 * one with the older copy has forgotten its Raft votes.
 *
 * So each connection states the node's start count, which is kept in the directory, and a random
 * number that identifies the process, its *life*. The receiver checks both before it accepts the
 * connection:
 *
 * - An earlier start than a known one comes from an old copy.
 * - The same start with another life means that both processes were copied from one directory.
 * - A later start, while the previous life is still connected, has two possible causes. The
 *   directory was copied since the last start, or the node died and its old connections have not
 *   timed out yet, which takes 3 s. So the process may retry for a while.
 *
 * Pure: the caller passes the time in. Threading: one loop. Memory: the owner's.
 */

#ifndef META_LEADER_LIVES_H
#define META_LEADER_LIVES_H

#include <stdbool.h>

#include "net/rpc.h"

enum {
    LIVES_PROOF_MS = 5000, /* longer than a dead connection lasts (net/internal.h) */
    LIVES_HEARD_MS = 3000, /* over one that lives, something comes more often */
    LIVES_AGAIN_MS = 3000, /* it tries more often than that */
};

/* Of somebody who is taken for a node. */
enum lives_sign {
    LIVES_SILENT,
    LIVES_TOLD, /* no proof: its connection is silent, or the leader has just heard it, perhaps the new life */
    LIVES_CONNECTED,
};

struct lives_node {
    uint32_t starts;
    uint64_t life;                              /* 0: nobody was heard yet */
    uint64_t next_life, next_since_ns, next_ns; /* of a later start, that has to wait */
};

struct lives {
    struct lives_node *nodes; /* by id, up to META_NODES_MAX */
};

void lives_init(struct lives *l);
void lives_deinit(struct lives *l);

/*
 * `starts`: the last start that is in the cluster's state. 0: it is who it says. -ESTALE: it runs
 * from a copy. -EAGAIN: that is not known yet.
 */
int lives_judge(struct lives *l, const struct net_claim *claim, uint32_t starts,
                enum lives_sign sign, uint64_t now);

#endif /* META_LEADER_LIVES_H */
