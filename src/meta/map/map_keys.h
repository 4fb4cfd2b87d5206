/*
 * Reads from the cluster map the keys by which nodes and client hosts authenticate, and whether
 * those keys are enforced.
 */

#ifndef META_MAP_MAP_KEYS_H
#define META_MAP_MAP_KEYS_H

#include "meta/map/map.h"
#include "net/host_list.h"

bool map_keys_are_enforced(const struct map *m);

const struct map_host_key *map_host_key_by_name(const struct map *m, const char *name);

/* `out` is to be freed with host_list_free(). */
void map_node_keys(const struct map *m, struct host_list *out);
void map_add_client_keys(const struct map *m, struct host_list *list);

#endif /* META_MAP_MAP_KEYS_H */
