/*
 * What must hold of a coded PG when it was activated or has got a member, while faults and writes go on:
 *
 *   - what one member has committed, all have. So it cannot go back, and one version at most is not everywhere
 *   - all have the same version of an object that is not being written, and its rows are code words
 *   - no record of a request outlives its write, and all name the same request for a version
 */

#ifndef TESTS_SIM_STRIPES_H
#define TESTS_SIM_STRIPES_H

#include "osd/pg.h"
#include "tests/sim/run.h"

/* `holders` are by position; NULL: it is away, or may have lost something. */
void stripes_check(struct run *r, const struct osd_pg *pg, const struct cluster_osd *const *holders,
                   const struct store_object *own);

#endif /* TESTS_SIM_STRIPES_H */
