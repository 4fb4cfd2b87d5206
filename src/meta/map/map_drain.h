/* Whether a node's drain has finished, as a map shows it. Pure. */

#ifndef META_MAP_MAP_DRAIN_H
#define META_MAP_MAP_DRAIN_H

#include "meta/map/map.h"

/* The node is being drained, no PG needs any of its disks, and none was given up as lost meanwhile.
 * False below META_LEVEL_NEW_KEYS, where the map does not record such a loss. */
bool map_node_is_drained(const struct map *m, const struct map_node *n);

#endif /* META_MAP_MAP_DRAIN_H */
