/*
 * Seeds over RDMA. Nodes fall back to TCP by themselves, so each seed must show that devices have carried something.
 *
 * With rdma=2 there are faults that leave TCP alone: the fabric is cut, or passes only small packets, for a while;
 * a device fails, or may lock no more memory, until its node is restarted.
 */

#ifndef TESTS_SIM_FABRIC_H
#define TESTS_SIM_FABRIC_H

#include <stdbool.h>

#include "base/prng.h"

struct run;

struct fabric {
    struct prng prng;
    bool has_faults, has_carried;
    uint64_t heals_ns;
};

void fabric_begin(struct run *r);
void fabric_step(struct run *r);
void fabric_end(struct run *r); /* of its faults */

#endif /* TESTS_SIM_FABRIC_H */
