/*
 * Sleeping and polling, for plain threads and commands. These calls block, so a loop uses its timers
 * instead. To wait for a condition:
 *
 *     const struct poller poller = poller_start(PAUSE_MS, LIMIT_MS);
 *     while (!is_ready())
 *         if (!poller_wait(&poller))
 *             return -ETIMEDOUT;
 */

#ifndef IO_WAIT_H
#define IO_WAIT_H

#include <stdbool.h>
#include <stdint.h>

struct poller {
    uint64_t pause_ms, start_ms, limit_ms;
};

/* Milliseconds of CLOCK_MONOTONIC, which stands still while the machine is suspended. */
uint64_t monotonic_ms(void);

/* Sleeps for the whole time, even if a signal is handled meanwhile. */
void sleep_ms(uint64_t ms);

/* The limit is measured by the clock, so it includes the time that the caller's checks take. */
struct poller poller_start(uint64_t pause_ms, uint64_t limit_ms);

/* Returns false at once if the limit has passed. Otherwise it pauses, until the limit at the latest,
 * and returns true. A signal handler ends the pause early. */
bool poller_wait(const struct poller *poller);

#endif /* IO_WAIT_H */
