/*
 * An image shrinks and grows again. Its writer connects, through any node, as soon as the shrink has
 * returned.
 *
 * Checked: that connection is never cut off; the range that was removed comes back as zeros; and what
 * is then written there stays.
 */

#ifndef TESTS_SIM_CLIENTS_RESIZES_H
#define TESTS_SIM_CLIENTS_RESIZES_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct resizes;

/* The other functions accept NULL: the seed has no such client. */
struct resizes *resizes_create(struct run *r);
void resizes_free(struct resizes *s);
void resizes_step(struct resizes *s);                /* time passed */
void resizes_lost(struct resizes *s, uint32_t node); /* its process is gone */
void resizes_stop(struct resizes *s);
bool resizes_idle(const struct resizes *s);

#endif /* TESTS_SIM_CLIENTS_RESIZES_H */
