/*
 * Decides how many relays (relay.h) a net uses, from the CPU time that its own loop and its relays
 * have needed in the last period. Pure.
 *
 * Every further relay makes batches smaller, and so costs CPU time. One is added only when a thread
 * is nearly full, and when there is enough work in all to occupy it. The threshold for dropping one
 * is lower, so that a steady load keeps a steady number.
 *
 * A thread that has to share its CPU never looks full. So a host without idle CPUs uses no relays.
 */

#ifndef NET_RELAY_PACE_H
#define NET_RELAY_PACE_H

#include <stdint.h>

enum {
    RELAY_PERIOD_MS = 100,
    /* In percent of one CPU. */
    RELAY_FULL = 70,      /* the load of a thread that needs help */
    RELAY_WORTH_ONE = 45, /* the total load that it takes for each relay to be added, … */
    RELAY_KEEPS_ONE = 35, /* … and to be kept */
};

/* Of the owner's loop and the relays in use, in percent of one CPU. */
struct relay_load {
    uint32_t busiest, total;
};

/* Returns the number of relays for the next period. */
static inline uint32_t relay_pace(uint32_t count, uint32_t count_max, struct relay_load load)
{
    if (count < count_max && load.busiest >= RELAY_FULL &&
        load.total >= RELAY_WORTH_ONE * (count + 1))
        return count + 1;
    return load.total / RELAY_KEEPS_ONE < count ? load.total / RELAY_KEEPS_ONE : count;
}

#endif /* NET_RELAY_PACE_H */
