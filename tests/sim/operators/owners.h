/*
 * Volumes that change owners without a failure (meta/leader/balance.h). With `--set owners=1` there are
 * several, which the leader evens out every second while faults go on. With 2, an operator moves the
 * clients' volume as well.
 *
 * In the end all volumes are put on one node. They must even out, and then stay. An operator's move
 * must be served within OWNERS_PAUSE_MS, far less than any failure takes to be noticed, and must stay too.
 */

#ifndef TESTS_SIM_OWNERS_H
#define TESTS_SIM_OWNERS_H

#include "tests/sim/run.h"

enum { OWNERS_PAUSE_MS = 500 };

bool owners_setup(struct run *r); /* before the clients' volume; false: a volume was not created */
void owners_operate(struct run *r);
void owners_run(struct run *r);

#endif /* TESTS_SIM_OWNERS_H */
