/*
 * Grants and revokes the access of workers (Kubernetes nodes) to shared volumes, through NFS
 * exports.
 *
 * An export admits an address, and its *holders* are the names of the workers to which the volume
 * was published at that address. An export has several holders when an address passes to another
 * worker before Kubernetes has moved or detached the first. It is removed with its last holder.
 *
 * An export without holders belongs to whichever worker has its address. It was made before release
 * 0.4, by hand, or by an interrupted call.
 *
 * `row` is the volume as the admin API shows it.
 */

#ifndef KUBE_CSI_EXPORTS_H
#define KUBE_CSI_EXPORTS_H

#include "kube/csi/names.h"

struct csi_grant {
    struct csi_volume volume;
    struct csi_worker worker;
    bool is_read_only, is_exclusive;
    bool needs_any_port; /* its mount options ask for an unprivileged source port */
};

/* Exports the volume to the worker's address, and withdraws it from the worker's earlier ones. */
int csi_export_grant(struct csi_call *c, const struct csi_grant *g, const json_t *row);
int csi_export_revoke(struct csi_call *c, const struct csi_volume *v, const struct csi_worker *w,
                      const json_t *row);
int csi_export_revoke_all(struct csi_call *c, const struct csi_volume *v, const json_t *row);

/* The ids of the workers that hold an export, as an array. */
const json_t *csi_export_workers(struct csi_call *c, const json_t *row);

#endif /* KUBE_CSI_EXPORTS_H */
