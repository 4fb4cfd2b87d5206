/*
 * Computes the rows that turn one cluster map into another, as input for map_build(). It only reads
 * the maps, so any thread that holds both may call it.
 */

#ifndef META_MAP_DIFF_H
#define META_MAP_DIFF_H

#include "meta/map/rows.h"

/* Appends them for one table. `before` NULL: from an empty map. */
void map_diff(const struct map *before, const struct map *after, enum meta_table table,
              struct pack *out);

#endif /* META_MAP_DIFF_H */
