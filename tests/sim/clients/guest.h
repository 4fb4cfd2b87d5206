/*
 * A virtual machine on the host of node 1, whose image has write-back. It outlives the node's process, but
 * not a loss of power. Now and then a rival on another host reads the image, or takes its pen and writes.
 *
 * Checked: the guest reads what it was answered last; after a loss of power, and elsewhere, at least what it
 * has flushed. Writes are only lost if the rival has come, and then no flush succeeds before one has failed.
 * Nothing that is done again overwrites the rival's data.
 */

#ifndef TESTS_SIM_GUEST_H
#define TESTS_SIM_GUEST_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct guest;

struct guest *guest_create(struct run *r);
void guest_free(struct guest *g);
void guest_lost(struct guest *g, uint32_t node, bool power); /* after its process has ended */
void guest_step(struct guest *g);                            /* time passed */
void guest_stop(struct guest *g);                            /* it flushes, and reads all */
bool guest_idle(const struct guest *g);

#endif /* TESTS_SIM_GUEST_H */
