/*
 * Reads this host's mount table, and mounts and unmounts volumes. Reading the table never touches a
 * mounted file system, which might hang.
 */

#ifndef KUBE_CSI_MOUNTS_H
#define KUBE_CSI_MOUNTS_H

#include <sys/types.h>

#include "kube/csi/call.h"

struct csi_mount {
    const struct csi_mount *next;
    const char *path, *type, *source;
    const char *root; /* what it shows of its file system: for a raw volume, "/nvme0n1" */
    dev_t device;
    bool is_read_only;
    bool has_failed; /* it was mounted read-write, but its file system has stopped writing */
};

/* A list, the newest first. */
const struct csi_mount *csi_mounts(struct csi_call *c);
/* Sets *out to the top mount at that path, or to NULL. */
int csi_mount_find(struct csi_call *c, const char *path, const struct csi_mount **out);

/* Creates `to`, as a file or a directory. */
int csi_mount_bind(struct csi_call *c, const char *from, const char *to, bool is_file,
                   bool is_read_only);
int csi_mount_nfs(struct csi_call *c, const char *volume, const char *path, const char *options);
long long csi_nfs_port(struct csi_call *c); /* of the driver's NFS address; 0 without one */
/* Succeeds if nothing is mounted there. */
int csi_unmount(struct csi_call *c, const char *path);

#endif /* KUBE_CSI_MOUNTS_H */
