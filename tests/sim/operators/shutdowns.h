/*
 * A whole cluster is shut down node by node, in any order, and something is dead at power-on (E18 to E20).
 *
 * Most seeds with erasure coding end so, and some others. After the first node has stopped, clients
 *   1, 4  are idle,
 *   2, 5  write and delete some objects,
 *   3, 6  do that too, and start more writes when only the last node is left.
 * In 1 to 3 a node stays away for minutes. All that it does not hold alone must be served meanwhile, and the
 * rest must wait. When the node returns, nothing is lost.
 * In 4 to 6 one disk is replaced by a blank one. The operator accepts what the cluster reports, and it becomes
 * whole. Only objects that were written during the shutdown may fail, and none reads older data.
 */

#ifndef TESTS_SIM_SHUTDOWNS_H
#define TESTS_SIM_SHUTDOWNS_H

#include "tests/sim/run.h"

/* False: not in this seed. Sets `exceeded` if the operator has given up data. */
bool shutdowns_run(struct run *r);

#endif /* TESTS_SIM_SHUTDOWNS_H */
