/*
 * Where the clients' pool lies. A seed may give its five nodes a layout of three sites, with two,
 * two and one node, and its pool two members in each site. Independently of that, an operator regroups
 * the pool into other teams, and sets or changes its lead, while everything else goes on.
 *
 * The checks count by the simulator's own table of nodes, and use none of the product's counting.
 * Seeds that are shaped by another knob, a mutant or `regress` draw none of this.
 */

#ifndef TESTS_SIM_LAYOUTS_H
#define TESTS_SIM_LAYOUTS_H

#include "tests/sim/operators/shares.h"

enum layout_kind {
    LAYOUT_FLAT,  /* each node is a failure domain */
    LAYOUT_SITES, /* four replicas on two sites; the third is a witness */
    LAYOUT_RACKS, /* 2+2 or 3+2 on three racks */
    LAYOUTS
};

enum { LAYOUT_PER_SITE = 2 };

struct layouts {
    enum layout_kind kind;
    struct shares teams, leads; /* the operators */
    uint64_t settled_ns;        /* by then the leader has planned for their last command */
};

/* Before coded_init() and faults_init(). */
void layouts_init(struct run *r);
bool layouts_have_knob(uint32_t knob);

/* Starts the remaining nodes, and turns `pool` into the command that creates the layout's pool. */
bool layouts_setup(struct run *r, struct meta_command *pool);

void layouts_step(struct run *r);
void layouts_heal(struct run *r);
bool layouts_are_settled(struct run *r);

/* Of the workers' image. NULL: no node has a map. */
const struct map_pool *layouts_pool(const struct run *r);
/* Changes nothing of that pool, until the caller sets a field. */
struct meta_command layouts_change(const struct map_pool *pool);

uint32_t layouts_site_of(const struct run *r, uint32_t osd);
bool layouts_is_on_witness(const struct run *r, uint32_t osd);

/* No target has two members on one node, or more than LAYOUT_PER_SITE in one site. */
void layouts_check_targets(struct run *r);

#endif /* TESTS_SIM_LAYOUTS_H */
