#include "io/wait.h"

#include <errno.h>
#include <time.h>

static struct timespec timespec_of(uint64_t ms)
{
    return (struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
}

uint64_t monotonic_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

void sleep_ms(uint64_t ms)
{
    struct timespec left = timespec_of(ms);

    while (nanosleep(&left, &left) < 0 && errno == EINTR)
        continue;
}

struct poller poller_start(uint64_t pause_ms, uint64_t limit_ms)
{
    return (struct poller){.pause_ms = pause_ms, .start_ms = monotonic_ms(), .limit_ms = limit_ms};
}

bool poller_wait(const struct poller *poller)
{
    const uint64_t elapsed_ms = monotonic_ms() - poller->start_ms;

    if (elapsed_ms >= poller->limit_ms)
        return false;
    const uint64_t left_ms = poller->limit_ms - elapsed_ms;
    const struct timespec pause =
        timespec_of(poller->pause_ms < left_ms ? poller->pause_ms : left_ms);
    nanosleep(&pause, NULL);
    return true;
}
