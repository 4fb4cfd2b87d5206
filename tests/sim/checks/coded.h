/*
 * Seeds in which all clients use an erasure-coded pool (those that end in 9), and what must hold of its shards.
 *
 *   2+1   one shard on each founder. Writes go on with k, so nothing that was acknowledged may be taken
 *   2+2   on two disks of each node, with min_size k+1: all faults, as for three replicas
 *   3+2   the same, and the last rows of an object are filled up
 *   5+1   most small writes change the parity, in place of making it anew
 *
 * Only by the knob: 3+2 that changes its parities as 8+3 does. There are too few disks for such a code.
 */

#ifndef TESTS_SIM_CODED_H
#define TESTS_SIM_CODED_H

#include "meta/command.h"
#include "store/store.h"

enum { CODED_KINDS_USUAL = 4, CODED_AS_IF_WIDE, CODED_KINDS };

struct run;

struct coded {
    uint32_t k, m; /* 0: replicas */
};

void coded_init(struct run *r);
/* The command that makes the pool of the seed. */
void coded_shape_pool(const struct run *r, struct meta_command *pool);
/* Writes are never acknowledged with less than one shard to spare. */
bool coded_spares_data(const struct run *r);
/* Writes go on without any one node. */
bool coded_spares_a_node(const struct run *r);
/* The cluster is whole and quiet: nothing is prepared, each shard is of its holder's position, and each
 * row on the devices is a code word. */
void coded_audit(struct run *r, const struct map_pg *pg, const struct store_object *object);

#endif /* TESTS_SIM_CODED_H */
