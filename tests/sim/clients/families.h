/*
 * A family of images grows by snapshots, clones and live clones. Its members are written, flattened
 * and deleted in random order, through any node, so parents become hidden.
 *
 * Checked: no deletion is refused; each image reads what it inherited or was given, whoever was deleted
 * meanwhile; and once the last member is gone, no hidden parent and no layer of the family is left.
 */

#ifndef TESTS_SIM_CLIENTS_FAMILIES_H
#define TESTS_SIM_CLIENTS_FAMILIES_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct families;

/* The other functions accept NULL: the seed has no such client. */
struct families *families_create(struct run *r);
void families_free(struct families *f);
void families_step(struct families *f);                /* time passed */
void families_lost(struct families *f, uint32_t node); /* its process is gone */
void families_stop(struct families *f);
bool families_idle(const struct families *f);

#endif /* TESTS_SIM_CLIENTS_FAMILIES_H */
