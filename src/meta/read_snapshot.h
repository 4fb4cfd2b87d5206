/*
 * A *read snapshot* is an internal snapshot from which an export or a copy reads a live image
 * (transfer/image_source.h). Its name, "~read.CLIENT", ties it to the command's client: the cluster
 * state deletes it when that client leaves, is fenced, or expires (apply/apply_read_snapshot.c).
 * Pure.
 */

#ifndef META_READ_SNAPSHOT_H
#define META_READ_SNAPSHOT_H

#include "meta/map/map.h"

#define READ_SNAPSHOT_PREFIX "~read."

/* Even if `session.timeout` is off, a client with a read snapshot expires after this silence. */
#define READ_SNAPSHOT_TIMEOUT_NS (60 * NS_PER_S)

void read_snapshot_name(uint64_t client, char dst[META_NAME_MAX]);
/* Returns the client that the name refers to, or 0 for the name of any other snapshot. */
uint64_t read_snapshot_client(const char *name);
/* Returns NULL if the client has none. */
const struct map_snapshot *read_snapshot_of(const struct map *m, uint64_t client);

#endif /* META_READ_SNAPSHOT_H */
