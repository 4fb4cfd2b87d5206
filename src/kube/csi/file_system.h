/*
 * Formats, mounts and grows an ext4 or XFS file system on an image that is connected over NVMe/TCP.
 */

#ifndef KUBE_CSI_FILE_SYSTEM_H
#define KUBE_CSI_FILE_SYSTEM_H

#include "kube/csi/attachment.h"
#include "kube/csi/mounts.h"

/* Formats the image first if it is blank, or if another worker's mkfs was interrupted. An empty type accepts either file
 * system, and makes ext4. Each of the options begins with a comma. */
int csi_fs_mount(struct csi_call *c, struct csi_attachment *a, const char *type, const char *path,
                 const char *options);
/* Makes the image blank again if mkfs was interrupted. */
int csi_fs_undo_format(struct csi_call *c, struct csi_attachment *a);
int csi_fs_grow(struct csi_call *c, const struct csi_attachment *a, const struct csi_mount *m);

#endif /* KUBE_CSI_FILE_SYSTEM_H */
