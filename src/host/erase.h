/*
 * Erases the directory of a node that was removed from its cluster.
 *
 * The file `removed` comes first, and names the node. Then every file with a secret or with the
 * cluster's state goes, and `identity` last. So after a crash, the service still starts, finds
 * `removed`, and finishes. All else is left alone, such as the node file, disks and log devices.
 *
 * The calls block. They return 0, or -1 with the problem.
 */

#ifndef HOST_ERASE_H
#define HOST_ERASE_H

#include "host/nodedir.h"

int erase_node(const char *dir, const struct identity *id, struct problem *p);

/* Whether erase_node() has begun here. False if the directory holds another node by now. */
bool erase_has_begun(const char *dir);
int erase_finish(const char *dir, struct problem *p);

#endif /* HOST_ERASE_H */
