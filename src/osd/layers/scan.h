/*
 * Finds the objects of a range of snapshot layers without loading them. It scans *markers*, the
 * keys of the store's index that list objects by layer.
 *
 * Layers are scanned from the top down. A merge writes an object to the lower layer before it
 * deletes it from the upper one, so a scan that waits for index pages still meets the object in one
 * of them.
 */

#ifndef OSD_LAYERS_SCAN_H
#define OSD_LAYERS_SCAN_H

#include <stdbool.h>

#include "store/store.h"

struct osd;

/* The layers that one or two places of an image's history show, above `floor`. */
struct layer_range {
    uint64_t tops[2]; /* 0: none */
    uint64_t floor;
};

/* Takes the highest layer out of the range; 0: it is empty. */
uint64_t layer_range_pop(const struct osd *o, struct layer_range *range);
/* The highest one below `layer`, which need not exist any more; 0: none. */
uint64_t layer_range_below(const struct osd *o, struct layer_range range, uint64_t layer);
/* It changes when a map changes the range's layers. A scan must then begin again. */
uint64_t layer_range_hash(const struct osd *o, struct layer_range range);
/* We may speak for these layers in each PG of the pool that we lead by the map of this revision. */
bool layer_range_is_known(struct osd *o, struct layer_range range, uint32_t pool,
                          uint64_t revision);

/*
 * The caller sets `layers`, and of `run` the first object, stride, count, wake and either bits or
 * lookups, perhaps with count_min. The result is that of store_find_empty_run() for all these
 * layers together.
 */
struct layer_scan {
    struct layer_range layers;
    struct store_run run;
};

bool layer_scan_step(struct osd *o, struct layer_scan *scan); /* false: call it again when woken */

#endif /* OSD_LAYERS_SCAN_H */
