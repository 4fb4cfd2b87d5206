/*
 * An image in the pool that is converted (converts.h). Its users do what the command asks them not to: they
 * keep it open and write, and open it anew when they are refused. They take and delete snapshots, too.
 *
 * Checked: each register is linearizable from pool to pool, so nothing that was answered is lost (V4). A
 * snapshot has what was there at one moment, never changes, and is there in the end (V1, V2).
 */

#ifndef TESTS_SIM_CONVERTED_H
#define TESTS_SIM_CONVERTED_H

#include <stdbool.h>
#include <stdint.h>

#define CONVERTED_IMAGE "moved"

struct run;
struct converted;

struct converted *converted_create(struct run *r);
void converted_free(struct converted *c);
bool converted_setup(struct converted *c, uint32_t pool); /* the image; false: there is none */
void converted_step(struct converted *c);                 /* time passed */
void converted_lost(struct converted *c, uint32_t node);
void converted_stop(struct converted *c); /* when the conversion has ended, one reads everything */
bool converted_idle(const struct converted *c);
void converted_check(struct converted *c);

#endif /* TESTS_SIM_CONVERTED_H */
