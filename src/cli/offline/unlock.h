/* Obtains the key of an encrypted disk, for the tools that work while no node serves the disk. */

#ifndef CLI_OFFLINE_UNLOCK_H
#define CLI_OFFLINE_UNLOCK_H

#include "cli/cli.h"
#include "store/store.h"

/*
 * An external key is found as the node would find it, or by --key-dir and --key-command. The cluster's key comes
 * from the recovery key (--key), or else from the node directory.
 *
 * If `path` is no encrypted disk, this succeeds with an empty key, and leaves any complaint to the caller.
 */
int offline_unlock(const struct cli *c, struct loop *loop, const char *path, struct disk_key *out,
                   struct problem *p);

#endif /* CLI_OFFLINE_UNLOCK_H */
