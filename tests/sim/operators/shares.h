/*
 * The operator changes how much data OSDs get (`osd out`, `osd in`, `osd reweight`) while everything
 * else goes on, in a part of the seeds. At the end all of them get their share again. Another one
 * changes the classes of OSDs, and which a pool takes. A third one drains nodes, takes them back, and
 * removes those that are gone.
 */

#ifndef TESTS_SIM_SHARES_H
#define TESTS_SIM_SHARES_H

#include "tests/sim/cluster/cluster.h"

struct run;

/* A command that was given to a node. */
struct shares_request {
    bool is_open;
    uint32_t starts; /* of the node: a restart ends the request */
    uint64_t overdue_ns;
    struct meta_call call;
};

struct shares {
    bool is_on, is_over;
    struct prng prng;
    uint64_t next_ns;
    uint32_t victim; /* of shares_take_out() */
    struct shares_request requests[CLUSTER_NODES];
};

/* What an operator does next; false: nothing. */
typedef bool operator_next(struct run *r, struct shares *s, const struct map *map,
                           struct meta_command *out);

/* Now and then submits the operator's next command at some node. */
void shares_operate(struct run *r, struct shares *s, operator_next *next);
bool shares_operator_waits(const struct run *r, struct shares *s);

void shares_init(struct run *r);
/* What the operator does; call it now and then. */
void shares_step(struct run *r);
/* From now on only what makes the cluster whole. */
void shares_heal(struct run *r);

/* `osd out`, until the next shares_step(). */
void shares_take_out(struct run *r, uint32_t osd);

/* No node is drained any more, and none is left that is gone. */
bool shares_nodes_are_settled(struct run *r);

/* No process runs under its number any more, nor will, and no OSD is its. */
bool shares_node_is_gone(const struct run *r, const struct map *map, const struct map_node *node);

#endif /* TESTS_SIM_SHARES_H */
