/*
 * PGs in doubt (meta/doubt.h), and the operator who accepts the loss.
 *
 * A quarter of the seeds end with one of these, on a whole and idle cluster:
 *   1  An acknowledged write goes bad on one disk, the power fails, and the member that could supply
 *      it stays away. The PG must wait. When the member returns, the write is there.
 *   2  The same, but the operator accepts the loss. The PG serves the older data, and still does once
 *      the member is back.
 *   3  The power fails everywhere during writes, and one node stays dead. Three replicas must come back
 *      with no operator; 2+1 may need one. No acknowledged write is lost.
 */

#ifndef TESTS_SIM_DOUBTS_H
#define TESTS_SIM_DOUBTS_H

#include "tests/sim/run.h"

/* Accepts the loss for PGs that wait only for disks that are gone for good, or for the node with index
 * `dead` (CLUSTER_NODES: none); but not while a disk may really lack a write. Time may pass. */
void doubts_operate(struct run *r, uint32_t dead);
bool doubts_run(struct run *r); /* false: not in this seed */

#endif /* TESTS_SIM_DOUBTS_H */
