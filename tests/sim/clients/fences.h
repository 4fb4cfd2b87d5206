/*
 * Image epochs (R11): an image of its own, whose handles everybody uses until they are refused, and
 * which is fenced every few seconds, from any node, under all faults.
 *
 * Checked: when a fence is done, or a newer handle was answered about an object, what was begun
 * under an older epoch has been executed before, or never is: its writes must fit a linearizable
 * history in which they end by then, none that was refused is ever seen, none that began later is
 * executed, and no such read is answered. (A PG that nobody served when it was fenced is over with
 * the first answer only.) No primary carries an older write through after a fence was done. What is
 * refused must be of an epoch that somebody ended.
 */

#ifndef TESTS_SIM_FENCES_H
#define TESTS_SIM_FENCES_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct fences;

#define FENCES_IMAGE "fenced"

struct fences *fences_create(struct run *r);
void fences_free(struct fences *f);
void fences_start(struct fences *f, uint32_t node);
void fences_lost(struct fences *f, uint32_t node); /* its process is gone */
void fences_step(struct fences *f);                /* time passed: maybe the image is fenced */
void fences_stop(struct fences *f);                /* nothing new; what is under way goes on */
bool fences_idle(const struct fences *f);
void fences_read_all(struct fences *f, uint32_t node); /* behind fences_stop(), for the end */
/* A primary is about to answer a write of an object of any image, as done. */
void fences_see_write(struct fences *f, uint64_t image, uint64_t object, uint32_t epoch);
void fences_check(struct fences *f);

#endif /* TESTS_SIM_FENCES_H */
