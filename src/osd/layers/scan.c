#include "osd/layers/scan.h"

#include "base/prng.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/lease.h"
#include "osd/pg.h"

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

bool layer_range_is_known(struct osd *o, struct layer_range range, uint32_t pool, uint64_t revision)
{
    const struct map *m = o->map;
    const struct map_pg *row = map_pg(m, (uint64_t)pool << 32);

    if (revision != m->revision || row == NULL)
        return false;
    for (; row < m->pgs + m->pgs_count && row->id >> 32 == pool; row++) {
        if (row->primary != o->config.id)
            continue;
        const struct osd_pg *pg = osd_pg_find(o, row->id);
        if (pg == NULL || pg->view.epoch != row->epoch || !osd_pg_acting(pg) || !osd_leased(pg) ||
            osd_pg_damaged_layer(pg, range.tops[0]) != 0 ||
            osd_pg_damaged_layer(pg, range.tops[1]) != 0)
            return false;
    }
    return true;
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
