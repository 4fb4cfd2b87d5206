/*
 * What merges and flattens owe to the disks that are absent from a PG (L10 and L11 in
 * docs/design/DESIGN.md).
 *
 * Both jobs *fill* a layer with old data, and then drop the source of that data. A disk that was
 * absent meanwhile has the source only, and so has lost data that no client has touched. That
 * matters once the PG depends on it: as the *heir* of a replicated PG whose members are all lost,
 * or as the k-th shard. So the jobs wait while one more fault would lead to that. If an heir lacks
 * a filled layer all the same, that layer is *damaged* in its PG (meta/apply/apply_absent.c).
 *
 * Pure. Threading: any.
 */

#ifndef META_MAP_MAP_ABSENT_H
#define META_MAP_MAP_ABSENT_H

#include "meta/map/map.h"

/* ---- The wait ---- */

/* An absent OSD on which the PG would depend after the loss of one failure domain; 0: there is none. */
uint32_t map_pg_fallback(const struct map *m, const struct map_pg *g);
uint32_t map_pool_fallback(const struct map *m, uint32_t pool); /* of any of its PGs */

/* The OSD for which merges and flattens wait: the same, unless the pool needs space. */
uint32_t map_pg_awaited(const struct map *m, const struct map_pg *g);
uint32_t map_pool_awaited(const struct map *m, uint32_t pool);

/* ---- Heirs ---- */

/* NULL: the OSD is not a former member of the PG. */
const struct map_stale *map_pg_former(const struct map_pg *g, uint32_t osd);

/* The OSD that continues a replicated PG whose members are lost; 0: none can. `is_lost` is indexed
 * like `osds`. */
uint32_t map_pg_heir(const struct map_pg *g, const struct map_osd *osds, const bool *is_lost,
                     uint32_t count);

/* The OSD lacks the layers whose `filled` is higher than this. */
uint64_t map_pg_filled_on(const struct map_pg *g, uint32_t osd);

/* ---- Damage. Layers are given as the store names them (base/layer.h). ---- */

/* The highest damaged layer, from `top` down; 0: there is none. */
uint64_t map_layer_damaged_below(const struct map *m, uint64_t top);

/* The layers that the removal of these OSDs would damage. `is_lost` is indexed like m->osds. The
 * caller frees the result. */
uint64_t *map_layers_at_risk(const struct map *m, const bool *is_lost, uint32_t *count);

#endif /* META_MAP_MAP_ABSENT_H */
