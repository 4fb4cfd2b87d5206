/*
 * Reads or recovers the cluster's replicated state from the Raft log in a node directory, while its
 * node is not running.
 */

#ifndef CLI_OFFLINE_OFFLINE_H
#define CLI_OFFLINE_OFFLINE_H

#include "meta/problem.h"
#include "meta/map/map.h"
#include "raft/core.h"

/* raft_core_stand_alone(); and the state passes over the numbers that lost entries may have given out.
 * From level 4 it begins a new history.
 * Returns 1; 0 if it only looks, or the cluster is of a level that cannot do that; or -errno. */
int offline_recover(const char *node_dir, uint32_t node, bool is_look,
                    struct raft_core_status *was);

/* All that the directory's log has, also what may never have been committed. It works on a copy. 0
 * and a map, to be freed with map_free(); -1 with the problem. */
int offline_map(const char *node_dir, const struct map **out, struct problem *p);

#endif /* CLI_OFFLINE_OFFLINE_H */
