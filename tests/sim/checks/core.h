/*
 * Liveness of a core: before everything is healed, in some seeds all but one node is. That one
 * stays down, cut off, half cut off, or slow; the others must serve all the same: every PG is
 * active within ACTIVE_LIMIT_S, and every client of theirs is answered what it asks from then on.
 */

#ifndef TESTS_SIM_CORE_H
#define TESTS_SIM_CORE_H

#include "tests/sim/run.h"

enum { ACTIVE_LIMIT_S = 30 };

void core_run(struct run *r);

#endif /* TESTS_SIM_CORE_H */
