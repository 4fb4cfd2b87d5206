/*
 * Disks that are nearly full, and the pools that move off them (meta/leader/withhold.h). Only seeds
 * with volumes run the search for that.
 *
 * Half of those seeds end with a disk that stays full, on a whole and idle cluster. Every pool that
 * has enough other disks must leave it, and take writes again; if no pool has, nothing may be
 * withheld. The decision must then last, even if a node restarts. Once the disk has space again,
 * it must get its share back.
 */

#ifndef TESTS_SIM_CROWDING_H
#define TESTS_SIM_CROWDING_H

#include "tests/sim/run.h"

/* After healing: waits until the disks that were full have their shares back. */
void crowding_await_release(struct run *r);
bool crowding_run(struct run *r); /* false: not in this seed */

#endif /* TESTS_SIM_CROWDING_H */
