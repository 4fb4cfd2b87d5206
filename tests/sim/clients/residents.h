/*
 * Clients on three nodes that read one image all the time. One of them has its pen: it writes too, and
 * reads from the copy on its own node (C17). Now and then another one takes the pen, the image is
 * fenced, or a snapshot of it is taken or deleted.
 *
 * Checked: each block is a linearizable register; when a fence is done, nothing older is read any more.
 */

#ifndef TESTS_SIM_RESIDENTS_H
#define TESTS_SIM_RESIDENTS_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct residents;

struct residents *residents_create(struct run *r);
void residents_free(struct residents *all);
bool residents_setup(struct residents *all); /* their image; false: there is none */
void residents_start(struct residents *all, uint32_t node);
void residents_lost(struct residents *all, uint32_t node); /* its process is gone */
void residents_step(struct residents *all);                /* time passed */
void residents_stop(struct residents *all); /* nothing new; what is under way goes on */
bool residents_idle(const struct residents *all);
void residents_check(struct residents *all);

#endif /* TESTS_SIM_RESIDENTS_H */
