/*
 * Evens out how many volumes each node owns, after restarts and when nodes join.
 *
 * A move pauses a volume and empties its cache, so one is made per SETTING_VOLUME_BALANCE, and only if
 * no node has started, stopped or lost a link for that long. It goes from a node that has at least two
 * more than the receiver, so every move lowers the sum of the squares of the counts, and moves end.
 *
 * - A node that fails soon after it got a volume must stay up twice as long for its next one.
 * - An operator's move suspends all of this for BALANCE_HOLD_S, since moving any other volume could
 *   defeat its purpose. Afterwards, such a volume is the last to leave its node.
 *
 * Pure. A zeroed struct balance is ready for use. A new leader starts afresh.
 */

#ifndef META_LEADER_BALANCE_H
#define META_LEADER_BALANCE_H

#include "meta/sites.h"

enum { BALANCE_HOLD_S = 3600 };

struct balance_node {
    uint32_t life;     /* its incarnation while it is up and staying; otherwise 0 */
    uint32_t relapses; /* failures in a row, each soon after it got a volume */
    uint64_t since_ns; /* of `life` */
    uint64_t given_ns; /* when it last got a volume in this life; 0: never */
};

struct balance {
    struct balance_node *nodes; /* by ID */
    uint32_t nodes_size;
    uint64_t calm_ns; /* the last disturbance, or the last search for a move */
};

struct balance_view {
    const struct map *map;
    uint64_t now, wall_ms;
    bool (*is_up)(const void *arg, uint32_t node, uint64_t now);
    const void *arg;
    bool is_disturbed;         /* links are broken, or a volume has to move for another reason */
    const struct sites *sites; /* of the pools that have them */
    uint32_t sites_count;
};

void balance_deinit(struct balance *b);

/* Call it at least once a second. True: balance_choose() is due. */
bool balance_watch(struct balance *b, const struct balance_view *view);

/* The volume that should move to `*node` now, or NULL. */
const struct map_volume *balance_choose(struct balance *b, const struct balance_view *view,
                                        uint32_t *node);

#endif /* META_LEADER_BALANCE_H */
