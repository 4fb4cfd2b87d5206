/* Whether a node can leave without a loss, as a map shows it. Pure. */

#ifndef META_MAP_MAP_DRAIN_H
#define META_MAP_MAP_DRAIN_H

#include "meta/map/map.h"

/* No PG needs any of the node's disks, and none was given up as lost (map_node.has_lost_disk).
 * False below META_LEVEL_NEW_KEYS, where the map does not record such a loss. */
bool map_node_is_empty(const struct map *m, const struct map_node *n);

#endif /* META_MAP_MAP_DRAIN_H */
