/*
 * Three clients read, write and delete hundreds of small objects at random. Other workloads stay on a
 * few objects, which never leave memory; this one makes look-ups miss, and gives recoveries long lists.
 *
 * Checked: each object is linearizable, including a last read of all of them.
 */

#ifndef TESTS_SIM_SCATTER_H
#define TESTS_SIM_SCATTER_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct scatter;

/* All but the first take NULL. */
struct scatter *scatter_create(struct run *r);
bool scatter_setup(struct scatter *s);
void scatter_step(struct scatter *s);
void scatter_lost(struct scatter *s, uint32_t node); /* its process is gone */
void scatter_read_all(struct scatter *s);
bool scatter_idle(const struct scatter *s);
void scatter_check(struct scatter *s);
void scatter_free(struct scatter *s);

#endif /* TESTS_SIM_SCATTER_H */
