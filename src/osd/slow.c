#include "osd/slow.h"

#include <stdlib.h>

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

/* The median of the others' means; of an even number the longer one, so that of two others both
 * must be faster. 0: too few. */
static uint64_t usual_of_others(struct slow_gauge *const gauges[], uint32_t count, uint32_t who)
{
    uint64_t means[SLOW_COMPARED];
    uint32_t n = 0;

    for (uint32_t i = 0; i < count && n < SLOW_COMPARED; i++) {
        if (i != who && gauges[i]->mean_ns != 0)
            means[n++] = gauges[i]->mean_ns;
    }
    if (n < SLOW_OTHERS)
        return 0;
    qsort(means, n, sizeof(means[0]), compare_u64);
    return means[n / 2];
}

static bool gauge_is_slow(const struct slow_gauge *g, uint64_t usual)
{
    return usual != 0 && g->mean_ns > SLOW_MIN_NS && g->mean_ns > SLOW_TIMES * usual;
}

static void gauge_leave_out(struct slow_gauge *g, uint64_t now, uint64_t out_ns)
{
    bool again = g->until_ns != 0 && now < g->until_ns + 10 * g->out_ns;

    g->times = again && g->times < SLOW_DOUBLINGS ? g->times + 1 : again ? g->times : 0;
    g->out_ns = out_ns << g->times;
    g->until_ns = now + g->out_ns;
    g->periods = 0;
}

/* True: its answers up to now say something. */
static bool gauge_take(struct slow_gauge *g)
{
    bool says = g->count >= SLOW_SAMPLES;

    g->age++;
    if (!says && g->age < SLOW_AGE)
        return false;
    g->mean_ns = says ? g->sum_ns / g->count : 0;
    g->sum_ns = 0;
    g->count = g->age = 0;
    return says;
}

uint32_t slow_judge(struct slow_gauge *const gauges[], uint32_t count, uint64_t now,
                    uint64_t out_ns, uint64_t *usual_ns)
{
    uint32_t worst = UINT32_MAX, slow = 0;
    bool says[SLOW_COMPARED] = {false};

    for (uint32_t i = 0; i < count && i < SLOW_COMPARED; i++)
        says[i] = gauge_take(gauges[i]);
    for (uint32_t i = 0; i < count && i < SLOW_COMPARED; i++) {
        struct slow_gauge *g = gauges[i];
        uint64_t usual = g->mean_ns > SLOW_MIN_NS ? usual_of_others(gauges, count, i) : 0;
        if (g->mean_ns == 0)
            g->periods = 0;
        else if (says[i])
            g->periods = gauge_is_slow(g, usual) ? g->periods + 1 : 0;
        slow += g->periods > 0;
        if (g->periods >= SLOW_PERIODS && !slow_is_out(g, now)) {
            worst = i;
            *usual_ns = usual;
        }
    }
    if (slow != 1 || worst == UINT32_MAX)
        return UINT32_MAX;
    gauge_leave_out(gauges[worst], now, out_ns);
    return worst;
}
