/*
 * A snapshot is merged and a clone is flattened while a node is away (L10 to L12).
 *
 * This is the last ending of a seed, in a pool of its own: 2+1 if the seed's code has two data shards,
 * and otherwise two replicas with min_size 1. The jobs begin after the node has left, or just before.
 * In some seeds, clients also write meanwhile. Then
 *   1  the node returns: the jobs end, and nothing is lost;
 *   2  another disk is lost, and the operator removes it and accepts what the cluster reports. Only
 *      what clients wrote meanwhile may be lost, and with erasure coding what was being merged when the node left;
 *   3  the pool needs space, so the jobs end without the node, and then another disk is lost. The
 *      images that the jobs rewrote may fail, but read no older data, and all others are intact;
 *   4  the absent disk is removed: the jobs end, and nothing is lost. A node with two disks returns instead.
 * In 2 and 3 the disk is lost before the node returns, or while it catches up. An image fails only if
 * the operator was warned of that.
 */

#ifndef TESTS_SIM_ABSENCES_H
#define TESTS_SIM_ABSENCES_H

#include "tests/sim/run.h"

/* False: not in this seed. Sets `exceeded` if the operator has given up data. */
bool absences_run(struct run *r);

#endif /* TESTS_SIM_ABSENCES_H */
