/*
 * Images that come and go: made, written here and there, and deleted, at times with much under way,
 * under names that are used again.
 *
 * Checked: nothing is read of an image but what was written to it, and only what is deleted is not
 * there. That nobody keeps anything of them is a matter of audit.c.
 */

#ifndef TESTS_SIM_IMAGES_H
#define TESTS_SIM_IMAGES_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct images;

struct images *images_create(struct run *r);
void images_free(struct images *m);
void images_step(struct images *m);                /* time passed */
void images_lost(struct images *m, uint32_t node); /* its process is gone */
void images_stop(struct images *m);
bool images_idle(const struct images *m);

#endif /* TESTS_SIM_IMAGES_H */
