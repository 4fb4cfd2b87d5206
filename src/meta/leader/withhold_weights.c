/*
 * Turns the steps of OSDs (withhold.h) into the planner's weights. Apply uses this for new pools, so
 * the result is frozen with its feature level.
 */

#include "meta/leader/withhold.h"

#include <stdlib.h>

#include "base/pool.h"

/* The largest weight is scaled up to this many bits, so that small ones survive many steps. */
enum { WEIGHT_BITS = 28, FRACTION_BITS = 30 };

static uint64_t after_steps(uint64_t value, uint32_t steps)
{
    uint64_t fraction = UINT64_C(1) << FRACTION_BITS;

    for (uint32_t i = 0; i < steps; i++)
        fraction -= fraction / 8;
    return value * fraction >> FRACTION_BITS;
}

uint32_t withhold_percent(uint32_t steps)
{
    return steps >= WITHHOLD_STEPS_EMPTY ? 100 : 100 - (uint32_t)after_steps(100, steps);
}

/* The lowest number of steps such that the disks with no more can hold every member of a PG. */
static uint32_t steps_needed(const struct placement_osd *osds, const uint16_t *steps,
                             uint32_t count, const struct placement_rule *rule)
{
    struct placement_osd *some = mem_zalloc((count + 1) * sizeof(*some));
    const uint32_t per_domain = rule->per_domain > 1 ? rule->per_domain : 1;
    uint32_t low = 0, high = WITHHOLD_STEPS_MAX;

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        for (uint32_t i = 0; i < count; i++) {
            some[i] = osds[i];
            some[i].weight = steps[i] <= middle ? osds[i].weight : 0;
        }
        if (placement_places(some, count, per_domain) >= rule->replicas)
            high = middle;
        else
            low = middle + 1;
    }
    free(some);
    return low;
}

/* Has the disk a neighbour with far fewer steps, which can take its place in any PG? */
static bool has_substitute(const struct placement_osd *osds, const uint16_t *steps, uint32_t count,
                           const struct placement_rule *rule, uint32_t disk)
{
    for (uint32_t i = 0; i < count; i++) {
        if (osds[i].weight > 0 && steps[i] + WITHHOLD_STEPS_EMPTY <= steps[disk] &&
            osds[i].domain == osds[disk].domain &&
            (rule->per_domain <= 1 || osds[i].host == osds[disk].host))
            return true;
    }
    return false;
}

void withhold_weights(struct placement_osd *osds, const uint16_t *steps, uint32_t count,
                      const struct placement_rule *rule)
{
    uint32_t least = UINT32_MAX, most = 0, heaviest = 0, shift = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (osds[i].weight == 0)
            continue;
        least = steps[i] < least ? steps[i] : least;
        most = steps[i] > most ? steps[i] : most;
        heaviest = osds[i].weight > heaviest ? osds[i].weight : heaviest;
    }
    if (most <= least)
        return;
    while (heaviest << shift >> (WEIGHT_BITS - 1) == 0)
        shift++;

    /* The planner may leave one PG on a disk however light it is, and one PG can block its pool. */
    const uint32_t needed =
        most - least >= WITHHOLD_STEPS_EMPTY ? steps_needed(osds, steps, count, rule) : most;
    for (uint32_t i = 0; i < count; i++) {
        if (osds[i].weight == 0)
            continue;
        const uint64_t weight = after_steps((uint64_t)osds[i].weight << shift, steps[i] - least);
        const bool is_emptied = steps[i] >= needed + WITHHOLD_STEPS_EMPTY ||
                                (steps[i] >= least + WITHHOLD_STEPS_EMPTY &&
                                 has_substitute(osds, steps, count, rule, i));
        osds[i].is_withheld = steps[i] > least;
        osds[i].weight = is_emptied ? 0 : weight > 0 ? (uint32_t)weight : 1;
    }
}
