#include "osd/layers/scan.h"

#include "base/prng.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"

/* A layer's number is higher than those of all below it. */
uint64_t layer_range_pop(const struct osd *o, struct layer_range *range)
{
    const uint64_t layer = range->tops[0] > range->tops[1] ? range->tops[0] : range->tops[1];

    if (layer <= range->floor)
        return 0;
    for (size_t i = 0; i < COUNT_OF(range->tops); i++) {
        if (range->tops[i] == layer)
            range->tops[i] = osd_layer_below(o, layer);
    }
    return layer;
}

uint64_t layer_range_below(const struct osd *o, struct layer_range range, uint64_t layer)
{
    uint64_t next;

    do
        next = layer_range_pop(o, &range);
    while (next != 0 && next >= layer);
    return next;
}

uint64_t layer_range_hash(const struct osd *o, struct layer_range range)
{
    uint64_t hash = 0;

    for (uint64_t layer; (layer = layer_range_pop(o, &range)) != 0;)
        hash = mix64(hash ^ layer);
    return hash;
}

bool layer_scan_step(struct osd *o, struct layer_scan *scan)
{
    struct store_run *run = &scan->run;

    do {
        if (run->first.image != 0 && run->count > 0 && !store_find_empty_run(o->store, run))
            return false;
        *run = (struct store_run){.first = {layer_range_pop(o, &scan->layers), run->first.object},
                                  .stride = run->stride,
                                  .count = run->count,
                                  .lookups = run->lookups,
                                  .is_one_layer = true,
                                  .wake = run->wake,
                                  .bits = run->bits,
                                  .count_min = run->count_min};
    } while (run->first.image != 0);
    return true;
}
