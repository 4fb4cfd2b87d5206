/*
 * A cache of users' supplementary groups, for exports that look them up on the server instead of
 * relying on the at most 16 groups that an NFS call carries.
 */

#ifndef GW_NFS_GROUPS_H
#define GW_NFS_GROUPS_H

#include "base/hash.h"
#include "base/list.h"
#include "volume/fs/fs.h"

struct nfs_groups {
    struct hash by_uid;
    struct list idle, pending; /* the oldest first */
    uint32_t pending_count;
};

void nfs_groups_init(struct nfs_groups *g);
void nfs_groups_deinit(struct nfs_groups *g);

/* Replaces the supplementary groups in `cred`; they are valid until the next call. False: they are
 * being looked up, so ask again soon. */
bool nfs_groups_fill(struct nfs_groups *g, struct fs_cred *cred, uint64_t now_ns);

#endif /* GW_NFS_GROUPS_H */
