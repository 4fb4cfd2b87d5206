#include "node/disks/loop_plan.h"

#include <sys/param.h>

#include "base/check.h"

static uint32_t weight(const struct loop_disks *l)
{
    return l->flash * HDDS_PER_LOOP + l->hdds;
}

static bool is_any(const struct loop_disks *l)
{
    (void)l;
    return true;
}

static bool is_used(const struct loop_disks *l)
{
    return weight(l) > 0;
}

static bool has_only_hdds(const struct loop_disks *l)
{
    return l->hdds > 0 && l->flash == 0;
}

static uint32_t count_loops(const struct loop_plan *p, bool (*fits)(const struct loop_disks *l))
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < DISK_LOOPS_MAX; i++)
        count += fits(&p->loops[i]);
    return count;
}

/* Among the first `end` loops. Of equals, the first: so the numbers stay low, and hosts that are alike agree. */
static uint32_t lightest(const struct loop_plan *p, uint32_t end,
                         bool (*fits)(const struct loop_disks *l))
{
    uint32_t best = end;

    for (uint32_t i = 0; i < end; i++) {
        if (fits(&p->loops[i]) && (best == end || weight(&p->loops[i]) < weight(&p->loops[best])))
            best = i;
    }
    check(best < end);
    return best;
}

/* An empty loop while fewer than `wanted` fit, and then the lightest of these. */
static uint32_t share(const struct loop_plan *p, uint32_t wanted,
                      bool (*fits)(const struct loop_disks *l))
{
    return lightest(p, DISK_LOOPS_MAX, count_loops(p, fits) < wanted ? is_any : fits);
}

static uint32_t choose(const struct loop_plan *p, bool is_hdd)
{
    const uint32_t pairs = p->cores / 2;
    uint32_t flash = !is_hdd, hdds = is_hdd;

    if (p->setting != 0)
        return lightest(p, p->setting, is_any);
    for (uint32_t i = 0; i < DISK_LOOPS_MAX; i++) {
        flash += p->loops[i].flash;
        hdds += p->loops[i].hdds;
    }
    if (flash > pairs)
        return share(p, MAX(pairs, 1), is_used);
    if (!is_hdd)
        return lightest(p, DISK_LOOPS_MAX, is_any);
    return share(p, MIN(MAX(pairs - flash, 1), howmany(hdds, HDDS_PER_LOOP)), has_only_hdds);
}

uint32_t loop_plan_add(struct loop_plan *p, bool is_hdd)
{
    check(p->setting <= DISK_LOOPS_MAX);
    const uint32_t loop = choose(p, is_hdd);
    p->loops[loop].flash += !is_hdd;
    p->loops[loop].hdds += is_hdd;
    return loop;
}

enum loop_remedy loop_plan_remedy(const struct loop_plan *p, uint32_t loop)
{
    if (p->loops[loop].flash + p->loops[loop].hdds <= 1)
        return LOOP_REMEDY_DISKS;
    return count_loops(p, is_used) < p->cores ? LOOP_REMEDY_LOOPS : LOOP_REMEDY_CORES;
}

void loop_load_sample(struct loop_load *l, int64_t work_ns, uint64_t elapsed_ns)
{
    l->permille = (uint32_t)MIN((uint64_t)MAX(work_ns, 0) * 1000 / elapsed_ns, 1000);
    l->full_samples = l->permille >= LOOP_SATURATED_PERMILLE ? l->full_samples + 1 : 0;
    if (l->full_samples >= LOOP_SATURATED_SAMPLES)
        l->is_saturated = true;
    else if (l->permille < LOOP_RELIEVED_PERMILLE)
        l->is_saturated = false;
}
