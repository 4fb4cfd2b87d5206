/*
 * What must hold of a coded PG when it was activated or has got a member, while faults and writes go on:
 *
 *   - what a member has ever committed, all have. So one version at most is not everywhere
 *   - all have the same version and rows of an object that is not being written, and these are code words
 *   - no record of a request outlives its write, and all have the records that a client may still ask for
 */

#ifndef TESTS_SIM_STRIPES_H
#define TESTS_SIM_STRIPES_H

#include "osd/pg.h"
#include "tests/sim/run.h"

void stripes_see_commit(struct run *r, const struct store_write *commit);
/* `holders` are by position; NULL: it is away, or may have lost something. One of them has the object. */
void stripes_check(struct run *r, const struct osd_pg *pg, const struct cluster_osd *const *holders,
                   const struct store_id *id);

#endif /* TESTS_SIM_STRIPES_H */
