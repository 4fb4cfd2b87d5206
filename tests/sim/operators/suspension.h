/*
 * An ending in which one node is paused together with its clock, as a virtual machine may be. Its
 * kernel receives nothing meanwhile. Another node overwrites blocks of an image, fills holes, and
 * changes an attribute in the volume of files.h. At the moment at which the paused node resumes, its
 * own client reads all of that, asks for extents, and zeroes the former holes. In half of the
 * scenes, another handle of that client had the write lease, and was reading its local replicas.
 *
 * Checked: each block and the attribute are linearizable registers (R7, V3).
 *
 * No other fault is under way, since a client that is also cut off from the cluster's state may read
 * stale data from such a node (docs/explanation/fault-model.md).
 */

#ifndef TESTS_SIM_SUSPENSION_H
#define TESTS_SIM_SUSPENSION_H

struct run;

void suspension_run(struct run *r); /* in a whole cluster, whose other clients have stopped */

#endif /* TESTS_SIM_SUSPENSION_H */
