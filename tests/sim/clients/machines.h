/*
 * A virtual machine with a disk over vhost-user, beside its server (machine_server.h).
 * It connects again when it has lost that, stops and starts its queues, and is itself killed and started anew.
 *
 * Checked: no living server refuses or drops it; each request is answered once, and without an error; a block reads as it was written last, so nothing
 * of a dead server or machine comes late; and no bell is lost: the machine only looks when it is rung, and a
 * request that needs no cluster is answered at once.
 */

#ifndef TESTS_SIM_MACHINES_H
#define TESTS_SIM_MACHINES_H

#include <stdbool.h>

struct run;
struct machines;

/* All but the first take NULL. */
struct machines *machines_create(struct run *r);
bool machines_setup(struct machines *all); /* false: the image was not created */
void machines_free(struct machines *all);  /* before the simulator goes */
void machines_stop(struct machines *all);  /* it flushes, reads all, and its server ends */
bool machines_idle(const struct machines *all);

#endif /* TESTS_SIM_MACHINES_H */
