/*
 * The operator doubles the placement groups of pools (`pool set --pgs`) while everything else
 * goes on, in a part of the seeds. The leader splits them one after the other.
 */

#ifndef TESTS_SIM_SPLITS_H
#define TESTS_SIM_SPLITS_H

#include "tests/sim/cluster/cluster.h"

struct run;

struct splits {
    bool is_on, is_over;
    uint32_t pgs; /* of a pool that the image has for itself; 0: it is in the first one */
    struct prng prng;
    uint64_t next_ns;
    bool calling; /* at the node with this index, in this life of it: */
    uint32_t node, starts;
    struct meta_call call;
};

void splits_init(struct run *r);
/* What the operator does; call it now and then. */
void splits_step(struct run *r);
void splits_heal(struct run *r); /* no more from now on, but for what has begun */

#endif /* TESTS_SIM_SPLITS_H */
