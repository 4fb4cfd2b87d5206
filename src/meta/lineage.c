#include "meta/lineage.h"

#include "base/bytes.h"
#include "base/prng.h"
#include "meta/ref.h"

/* The time is included because a cluster that was recovered from an old state may reuse numbers. */
uint64_t lineage_of(const struct map *m, const struct map_snapshot *t)
{
    const uint64_t parts[] = {get_u64(m->cluster), get_u64(m->cluster + 8), map_snapshot_number(t),
                              t->made_ms};
    uint64_t hash = 0;

    if (t->lineage != 0)
        return t->lineage;
    for (size_t i = 0; i < COUNT_OF(parts); i++)
        hash = mix64(hash ^ parts[i]);
    return 1 + hash % LINEAGE_MAX;
}

enum lineage_match lineage_compare(const struct map *m, const struct map_snapshot *t, uint64_t base)
{
    if (base == lineage_of(m, t))
        return LINEAGE_SAME;
    return base != 0 && t->has_known_origin ? LINEAGE_OTHER : LINEAGE_UNKNOWN;
}
