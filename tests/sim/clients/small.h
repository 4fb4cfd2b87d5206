/*
 * Small files in the volume of files.h are written and resized as NFS gateways do it, so that they move
 * between the database and their objects. From time to time all but one are removed together.
 *
 * Checked: each file holds what was acknowledged (F19 to F21). Once the owner has nothing left to free,
 * the objects of removed files are empty (F10). `volume check` finds no fault while others write (V16).
 */

#ifndef TESTS_SIM_CLIENTS_SMALL_H
#define TESTS_SIM_CLIENTS_SMALL_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct small;

/* The other functions accept NULL: the seed has no such client. */
struct small *small_create(struct run *r);
void small_free(struct small *s);
void small_step(struct small *s);                /* time passed */
void small_lost(struct small *s, uint32_t node); /* its process is gone */
void small_stop(struct small *s);
bool small_idle(const struct small *s);

#endif /* TESTS_SIM_CLIENTS_SMALL_H */
