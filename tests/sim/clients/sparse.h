/*
 * A file in the volume of files.h is written as NFS gateways do it. One WRITE behind its end is never
 * reported. Then the file grows over that range, by SETATTR or by a WRITE further on, in the same
 * epoch or a later one.
 *
 * Checked: the file holds the acknowledged WRITEs, and zeros everywhere else (F17, F18).
 */

#ifndef TESTS_SIM_CLIENTS_SPARSE_H
#define TESTS_SIM_CLIENTS_SPARSE_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct sparse;

/* The other functions accept NULL: the seed has no such client. */
struct sparse *sparse_create(struct run *r);
void sparse_free(struct sparse *s);
void sparse_step(struct sparse *s);                /* time passed */
void sparse_lost(struct sparse *s, uint32_t node); /* its process is gone */
void sparse_stop(struct sparse *s);
bool sparse_idle(const struct sparse *s);

#endif /* TESTS_SIM_CLIENTS_SPARSE_H */
