/* Damage to what Raft keeps on a node: its log, its term, its snapshots (raft/README.md says what
 * must be survived: one place). */

#ifndef TESTS_SIM_LOGS_H
#define TESTS_SIM_LOGS_H

#include "tests/sim/cluster/cluster.h"

/* The node is down; its next start finds it. False: there was nothing to damage. */
bool cluster_damage_log(struct cluster *c, uint32_t index, struct prng *p);

#endif /* TESTS_SIM_LOGS_H */
