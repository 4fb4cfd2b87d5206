/*
 * Clients of gateways, on hosts of their own: each has an image, and by NBD a request under way on
 * each of a few blocks. When its gateway ends, when answers are late, or just so, it connects to
 * another one, or to the same one again: what was not answered it asks again there, and then newer
 * things. What it had sent before may still be on its way, or be carried out.
 *
 * Now and then the other host takes over, with or without a fence, and an operator admits it. The
 * host that has lost the image keeps reconnecting, to write.
 *
 * Checked: a block is what the last answered write made it, at every read (R15). A host that has
 * lost the image writes nothing more, and one that only changes gateways is not locked out (R21).
 */

#ifndef TESTS_SIM_MOVERS_H
#define TESTS_SIM_MOVERS_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct movers;

struct movers *movers_create(struct run *r);
void movers_free(struct movers *m);
bool movers_setup(struct movers *m); /* their images; false: there are none */
void movers_step(struct movers *m);  /* time passed */
void movers_stop(struct movers *m);  /* every block is read once more, and that is all */
bool movers_idle(const struct movers *m);

#endif /* TESTS_SIM_MOVERS_H */
