/*
 * A pool of its own is converted between copies and a code, there and back, by the real command (tools.h). That
 * is killed, paused, run twice at once, and given up. The pool has the volume of files.h, and the image of
 * converted.h: their clients go on meanwhile, and check what they find.
 * Between conversions, that image also moves to the main pool and back, by the worker of `image move`.
 *
 * Checked here: after healing the command brings a conversion or move to its end, and nothing of it is left.
 */

#ifndef TESTS_SIM_CONVERTS_H
#define TESTS_SIM_CONVERTS_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct converts;

struct converts *converts_create(struct run *r);
void converts_free(struct converts *v);
/* The pool, by its number; 0: there is none. */
uint32_t converts_setup(struct converts *v);
void converts_step(struct converts *v); /* time passed */
void converts_stop(struct converts *v); /* none begins, and commands are left alone */
bool converts_idle(const struct converts *v);
void converts_check(struct converts *v);

#endif /* TESTS_SIM_CONVERTS_H */
