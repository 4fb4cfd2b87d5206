/*
 * Finds a deleted image that has been in the trash for long enough to be purged. Pure: the leader
 * calls it (meta_lead.c).
 */

#ifndef META_LEADER_TRASH_H
#define META_LEADER_TRASH_H

#include "meta/map/map.h"

/* When its time is up, in ms since 1970. A change of SETTING_TRASH_KEEP can only delay that. */
uint64_t trash_expiry_ms(const struct map *m, const struct map_trashed *t);

/* The number of an image that is to be purged at this time, in ms since 1970. 0: none is. */
uint64_t trash_due(const struct map *m, uint64_t wall_ms);

#endif /* META_LEADER_TRASH_H */
