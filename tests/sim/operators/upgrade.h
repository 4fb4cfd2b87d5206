/*
 * Programs of two levels side by side (meta/level.h), in a part of the seeds. The nodes begin with
 * one of the previous level: it says so in handshakes, and stops at an entry or a snapshot that needs
 * more. Whoever starts again may have been upgraded meanwhile, or gone back, and the operator restarts
 * nodes for that alone. From some time on he restarts those that are left, one by one. Then the level
 * rises by itself. Every workload runs meanwhile, but the endings after healing come later.
 *
 * The old program is today's code, limited to that level. Clients on other hosts have the new one.
 */

#ifndef TESTS_SIM_UPGRADE_H
#define TESTS_SIM_UPGRADE_H

#include "meta/level.h"
#include "tests/sim/cluster/cluster.h"
#include "tests/sim/operators/shares.h"

struct run;

enum { UPGRADE_OLD_LEVEL = META_LEVEL_LAST - 1 };
enum { UPGRADE_SNAPSHOT = 60 }; /* entries between snapshots: each program reads the other's */

struct upgrade {
    bool is_on;
    struct prng prng;
    uint64_t next_ns; /* when the operator restarts a node */
    uint64_t all_ns;  /* from then on nobody begins with the old program */
    uint32_t regrets; /* a node that goes back just as the level rises; CLUSTER_NODES: none */
    bool has_regretted;
    struct shares impatient; /* an operator who tries a command of the new level too soon */
    /* All nodes had the new program at once: the entry that raises the level may be on its way. */
    bool may_rise;
    uint32_t level;                      /* the highest that a node was seen at */
    uint64_t snapshots[CLUSTER_NODES];   /* up to which entry its newest snapshot is ... */
    bool snapshot_is_new[CLUSTER_NODES]; /* ... and whether the new program wrote it */
    bool is_registered[CLUSTER_NODES];   /* one that is not does not count */
    bool is_too_old[CLUSTER_NODES];      /* its program has stopped, and is to be replaced */
};

void upgrade_init(struct run *r);
/* The node is about to start: with which program? */
void upgrade_install(struct run *r, uint32_t index);
/* What the operator does; call it now and then. */
void upgrade_step(struct run *r);
/* Call it after each step of time. */
void upgrade_look(struct run *r);
/* Every node has begun with the new program. */
bool upgrade_has_all(const struct run *r);
/* The level has risen, or there is none to rise: who is silent is not waited for. */
bool upgrade_is_over(const struct run *r);
/* The level has risen, and no running gateway has a map from before that. */
bool upgrade_has_reached_gateways(const struct run *r);
/* A node has stopped. True: its old program came back too late, and is replaced. */
bool upgrade_takes_stop(struct run *r, uint32_t index);

#endif /* TESTS_SIM_UPGRADE_H */
