/* For LD_PRELOAD: the clock that users see is CLOCK_AHEAD_S seconds ahead. All others are right. */

#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

int clock_gettime(clockid_t id, struct timespec *t)
{
    static int (*real)(clockid_t, struct timespec *);

    if (real == NULL)
        real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(id, t);
    const char *ahead = getenv("CLOCK_AHEAD_S");
    if (result == 0 && id == CLOCK_REALTIME && ahead != NULL)
        t->tv_sec += atoll(ahead);
    return result;
}

time_t time(time_t *out)
{
    struct timespec t = {0};

    clock_gettime(CLOCK_REALTIME, &t);
    if (out != NULL)
        *out = t.tv_sec;
    return t.tv_sec;
}
