/*
 * The stores in a seed: their budget, encryption, growing disks, and rotting index pages.
 * All choices come from a random stream of their own.
 */

#ifndef TESTS_SIM_PAGING_H
#define TESTS_SIM_PAGING_H

#include "tests/sim/cluster/cluster.h"

struct run;

struct paging_disk {
    uint64_t wanted_bytes; /* while it grows */
    uint32_t osd;          /* … its id then */
    uint32_t growths, rots;
    bool may_leak; /* it may have lost a page, whose objects' slots then stay in use */
};

struct paging {
    struct prng prng;
    bool grows;
    bool has_lost_pages; /* some disk may have */
    uint64_t rot_gap_ms; /* 0: no page rots */
    struct paging_disk disks[CLUSTER_OSDS];
};

void paging_init(struct run *r, struct cluster_options *options);
void paging_step(struct run *r); /* under faults */
/* After healing. True: no disk is growing; until then, call it at every step. */
bool paging_settle(struct run *r);
void paging_expect_damage(struct run *r, uint32_t place);
/* An index is damaged, or may be on a disk that is down. */
bool paging_has_damage(struct run *r);

#endif /* TESTS_SIM_PAGING_H */
