/*
 * Decides when an idle event loop polls for events instead of sleeping (loop_busy_poll()). Pure.
 *
 * The loop polls if it expects a short wait. The last wait alone predicts that badly: under a light
 * load, a long wait for a request alternates with a short one for its reply. So the loop remembers
 * which kind of wait has followed each pattern of four waits.
 *
 * The loop also polls only while CPUs are idle, and yields between two polls. If another thread
 * then keeps the CPU for long, polling has added the latency that it was meant to save: a sleeping
 * thread runs as soon as it is woken, but one that has yielded waits for the end of the other's
 * time slice. So the loop then stops polling for a hundred times as long as it has lost.
 */

#ifndef IO_BUSY_POLL_H
#define IO_BUSY_POLL_H

#include <stdbool.h>
#include <stdint.h>

enum {
    BUSY_POLL_YIELD_NS_MAX = 500000, /* turns of our other loops are shorter, time slices longer */
    BUSY_POLL_HISTORIES = 1 << 4,
    BUSY_POLL_TRUST_MAX = 3,
    BUSY_POLL_REST_TIMES = 100,
    BUSY_POLL_REST_NS_MAX = 1000000000, /* the whole process may have stood still */
};

struct busy_poll {
    uint64_t most_ns; /* 0: never */
    uint64_t rest_until_ns;
    uint8_t history;                    /* a bit for each of the last waits: it was short */
    uint8_t trust[BUSY_POLL_HISTORIES]; /* that a short one follows */
};

static inline bool busy_poll_is_due(const struct busy_poll *p, uint64_t idle_since_ns,
                                    uint64_t now_ns)
{
    return p->trust[p->history] > BUSY_POLL_TRUST_MAX / 2 && now_ns >= p->rest_until_ns &&
           now_ns - idle_since_ns < p->most_ns;
}

static inline void busy_poll_has_yielded(struct busy_poll *p, uint64_t before_ns, uint64_t now_ns)
{
    const uint64_t lost_ns = now_ns - before_ns, rest_ns = lost_ns * BUSY_POLL_REST_TIMES;

    if (lost_ns > BUSY_POLL_YIELD_NS_MAX)
        p->rest_until_ns =
            now_ns + (rest_ns < BUSY_POLL_REST_NS_MAX ? rest_ns : BUSY_POLL_REST_NS_MAX);
}

/* Whether it was found by looking, or has ended a sleep. */
static inline void busy_poll_has_event(struct busy_poll *p, uint64_t idle_since_ns, uint64_t now_ns)
{
    const bool was_short = now_ns - idle_since_ns < p->most_ns;
    uint8_t *trust = &p->trust[p->history];

    if (was_short && *trust < BUSY_POLL_TRUST_MAX)
        ++*trust;
    else if (!was_short && *trust > 0)
        --*trust;
    p->history = (uint8_t)((2 * p->history + was_short) % BUSY_POLL_HISTORIES);
}

#endif /* IO_BUSY_POLL_H */
