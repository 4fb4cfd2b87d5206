/*
 * Finds the client programs that have been silent for SETTING_SESSION_TIMEOUT, so that their
 * sessions expire (C22 in client/README.md). Only the time in which this leader was listening
 * counts: after an election, a pause or a change of the setting, every client's timeout starts
 * over. If the setting is off, only clients with a read snapshot expire (meta/read_snapshot.h).
 *
 * Pure. A zeroed struct expiry is ready for use.
 */

#ifndef META_LEADER_EXPIRY_H
#define META_LEADER_EXPIRY_H

#include "meta/map/map.h"

struct expiry_client {
    uint64_t id, heard_ns;
};

struct expiry {
    struct expiry_client *clients; /* by id */
    uint32_t count, cursor;
    uint64_t scanned_ns, timeout_ns;
};

void expiry_deinit(struct expiry *e);

/* Several times a second while this node leads, which it has done since `reign_ns`. */
void expiry_watch(struct expiry *e, const struct map *map, uint64_t reign_ns, uint64_t now);
void expiry_renew(struct expiry *e, uint64_t client, uint64_t now);
/* A client that is overdue, and is then not named for another period. 0: there is none. */
uint64_t expiry_next(struct expiry *e);

#endif /* META_LEADER_EXPIRY_H */
