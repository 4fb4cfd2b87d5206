#include "host/interrupt.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <time.h>

enum { ECHO_MS = 500 };

static _Atomic int64_t first_ms; /* 0: none has come */

static void on_signal(int number)
{
    struct timespec now;
    int64_t first = 0;

    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t now_ms = 1 + now.tv_sec * 1000 + now.tv_nsec / 1000000;
    if (atomic_compare_exchange_strong(&first_ms, &first, now_ms) || now_ms - first < ECHO_MS)
        return;
    signal(number, SIG_DFL);
    raise(number);
}

void interrupt_catch(void)
{
    const struct sigaction action = {.sa_handler = on_signal};

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

bool interrupt_has_come(void)
{
    return atomic_load(&first_ms) != 0;
}
