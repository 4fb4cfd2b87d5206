/*
 * The atlas of faults: what each kind takes away, and so what may not be away at the same time. The
 * generator asks before a fault begins. Within these bounds the cluster must go on, lose nothing
 * and heal; what is beyond them is for `run --beyond`.
 */

#ifndef TESTS_SIM_ATLAS_H
#define TESTS_SIM_ATLAS_H

#include "tests/sim/run.h"

enum atlas_takes {
    TAKES_PROCESS = 1, /* a process, for a while: any number of them, all at once too */
    TAKES_TIME = 2,    /* the network, a clock, the speed of a disk: of anybody, at any time */
    TAKES_BLOCK = 4,   /* a block of one copy: another copy in S has it, and no device lies */
    TAKES_WRITE = 8,   /* a write that was said to be done: the other copies are sound. Does its
                          node fall soon after, that is as if it had lost its end */
    TAKES_TAIL = 16,   /* what one disk took last: all copies are in S, and nothing else is lost
                          until they are so again */
    TAKES_LOG = 64,    /* a place of what one node's Raft keeps: the others' is whole */
    TAKES_DISK = 32,   /* a whole copy: one at a time, when every node serves and S has another
                          sound copy of each PG */
};

/* May a fault of this kind begin? By what is going on; what the copies hold is looked at by
 * cluster_can_spare(). */
bool atlas_takes_data(enum fault_kind kind); /* that was acknowledged, of one OSD */
bool atlas_allows(const struct run *r, enum fault_kind kind);
/* A node whose Raft keeps something damaged has not come back so far. */
bool atlas_log_is_away(const struct run *r);
/* Its device (of an index) has lied a moment ago: does it fall, its start may drop what it was to
 * write. */
bool atlas_is_frail(const struct run *r, uint32_t node);

#endif /* TESTS_SIM_ATLAS_H */
