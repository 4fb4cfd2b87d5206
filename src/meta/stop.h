/*
 * Stopping a whole cluster in order (`skerry cluster stop`).
 *
 * One command, META_CLUSTER_STOP, marks the running incarnation of every node. Each node then stops
 * by itself, so the stop depends on neither the caller nor the leader. It reports its progress with
 * META_NODE_STOP, and waits for the others before each step:
 *
 *     NONE --> ORDERED --> ACCEPTED --> GATEWAYS_DONE --> VOLUMES_DONE --> (OSDs stop; exit)
 *
 * - A PG drops no member while any member that would remain is on a marked node. So the nodes that
 *   stop last cannot take the first ones for failed.
 * - A mark ends when its node starts again. The restarted nodes can therefore go on without those
 *   that do not return, and nothing has to be cleared.
 * - When a node that had accepted the order starts again, the cluster is resuming. That withdraws the
 *   order from nodes that have not accepted it, such as one that was cut off all the while.
 *
 * apply/apply_stop.c has these rules, and node/cluster_stop.c takes the steps.
 */

#ifndef META_STOP_H
#define META_STOP_H

#include "meta/map/map.h"
#include "net/rpc.h"

/* map_node.stop_phase. These numbers are stored. */
enum stop_phase {
    STOP_NONE,
    STOP_ORDERED,
    STOP_ACCEPTED,      /* the node will exit, whatever happens */
    STOP_GATEWAYS_DONE, /* it serves no clients */
    STOP_VOLUMES_DONE,  /* it sends no more I/O to any OSD */
};

/* STOP_NONE unless the map shows this incarnation of the node. `m` may be NULL. */
enum stop_phase stop_phase_of(const struct map *m, uint32_t node, uint32_t incarnation);

/* True if every marked node that is up has reached `phase`. */
bool stop_all_reached(const struct map *m, enum stop_phase phase,
                      bool (*is_up)(void *arg, uint32_t node), void *arg);

/* The result of a request to a node's cluster port, which a node closes last (R7). */
struct stop_probe {
    bool is_answered, is_refused;
    enum net_presence presence;
    bool may_be_firewall; /* the node file says that a refused connection proves nothing */
};

enum stop_verdict {
    STOP_VERDICT_UNREACHABLE, /* it may be running */
    STOP_VERDICT_RUNNING,
    STOP_VERDICT_DOWN, /* it is not running, but did not stop in order */
    STOP_VERDICT_STOPPED,
};

enum stop_verdict stop_judge(enum stop_phase phase, const struct stop_probe *probe);

static inline bool stop_is_confirmed(enum stop_verdict verdict)
{
    return verdict == STOP_VERDICT_DOWN || verdict == STOP_VERDICT_STOPPED;
}

#endif /* META_STOP_H */
