/*
 * Snapshots of an image are copied in the background, again and again, by the real commands (tools.h). Runs are killed,
 * paused and run two at once, and jobs are cancelled.
 *
 * Checked: a copy that has its name has all data, and so has each of its snapshots, with its lineage. No late run changes what its user
 * writes to it. After healing each job ends, and no order is left.
 */

#ifndef TESTS_SIM_COPIERS_H
#define TESTS_SIM_COPIERS_H

#include <stdbool.h>

struct run;
struct copiers;

struct copiers *copiers_create(struct run *r);
void copiers_free(struct copiers *v);
void copiers_setup(struct copiers *v);
void copiers_step(struct copiers *v); /* time passed */
void copiers_stop(struct copiers *v); /* none begins, and commands are left alone */
bool copiers_idle(const struct copiers *v);

#endif /* TESTS_SIM_COPIERS_H */
