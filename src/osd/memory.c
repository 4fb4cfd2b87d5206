/*
 * Sets the store's memory budget, and detects when it is too small for the load. Also starts the
 * migration of an earlier release's disk, from which on the budget applies.
 */

#include "osd/memory.h"

#include "osd/internal.h"
#include "osd/osd.h"

enum {
    WINDOW_S = 60,
    WINDOW_MISSES_MIN = 600, /* fewer do not trouble even an HDD */
    WINDOWS_TO_WARN = 5,
};

uint64_t osd_memory_budget(const struct map *map, uint32_t node, uint64_t host_memory)
{
    const uint64_t setting = map_config(map, SETTING_DISK_MEMORY);
    uint32_t disks = 0;

    if (host_memory == 0)
        return setting;
    for (uint32_t i = 0; map != NULL && i < map->osds_count; i++)
        disks += map->osds[i].node == node;
    const uint64_t quarter = host_memory / 4 / (disks > 0 ? disks : 1);
    if (setting == 0)
        return quarter;
    /* The setting is the cluster's, and must not exhaust its smallest host. */
    return setting < 3 * quarter ? setting : 3 * quarter;
}

void osd_memory_see_map(struct osd *o)
{
    uint64_t budget = osd_memory_budget(o->map, o->config.node, o->config.host_memory);

    if (budget == 0)
        budget = o->config.memory;
    if (budget == o->memory.budget)
        return;
    o->memory.budget = budget;
    o->memory.bad_windows = 0;
    store_set_memory(o->store, budget);
}

static bool lock_migration(const struct osd *o, bool is_wanted)
{
    return o->config.lock_migration == NULL || o->config.lock_migration(o->config.arg, is_wanted);
}

/* Until its first checkpoint ends, a migration needs more memory than the old format. So a node's disks take turns. */
void osd_migration_step(struct osd *o)
{
    struct store_status st;

    if (!o->registered || o->failed || o->memory.is_past_migration)
        return;
    store_status(o->store, &st);
    if (!st.is_paged && !lock_migration(o, true))
        return;
    store_migrate(o->store);
    store_status(o->store, &st);
    o->memory.is_past_migration =
        !st.is_migrating || (st.is_paged && st.memory_bytes <= st.budget_bytes);
    lock_migration(o, !o->memory.is_past_migration);
}

void osd_memory_tick(struct osd *o, uint64_t now)
{
    struct osd_memory *m = &o->memory;
    struct store_status st;

    if (now < m->window_end_ns)
        return;
    store_status(o->store, &st);
    const uint64_t hits = o->counters.index_hits_total - m->hits;
    const uint64_t misses = o->counters.index_misses_total - m->misses;
    const bool is_warm = st.memory_bytes > m->budget / 2; /* after a start, any budget misses */
    const bool is_bad = (is_warm && misses >= WINDOW_MISSES_MIN && misses > hits) ||
                        st.retained_bytes > st.budget_bytes;

    m->bad_windows = is_bad && m->budget != 0 ? m->bad_windows + 1 : 0;
    m->hits += hits;
    m->misses += misses;
    m->window_end_ns = now + WINDOW_S * NS_PER_S;
}

void osd_memory_status(const struct osd *o, struct osd_status *out)
{
    const bool has_budget = out->store.is_paged && o->memory.budget != 0;

    out->memory_is_below_minimum = has_budget && o->memory.budget < out->store.memory_min_bytes;
    out->memory_is_too_small = has_budget && o->memory.bad_windows >= WINDOWS_TO_WARN;
}
