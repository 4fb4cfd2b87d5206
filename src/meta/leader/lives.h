/*
 * Who speaks for a node? Its directory may have been copied: restored from a backup, or with a
 * virtual machine. Then two processes say that they are the same node, and the one that runs from
 * the older copy has forgotten what it voted for. So each connection says which start of the node it
 * is of (a count kept in the directory), and a random number of that process, its life. Whoever is
 * asked to talk with it looks here first:
 *
 *   an earlier start than one that is known    it is an old copy
 *   the same start, and another life           both were copied from one
 *   a later start, while the life before       it is a copy that was made since the last start, or
 *   is still connected                         the node died and its connections do not know it yet;
 *                                              in 3 s they do. So it may try again for a while
 *
 * Pure: it is told of time. Threading: one loop. Memory: the owner's.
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
