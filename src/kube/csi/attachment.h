/*
 * Manages the NVMe/TCP connections of this worker (a Kubernetes node) to images. The kernel carries
 * their I/O and fails over by itself. Each connected image has a record in the state directory, so
 * that it can be disconnected without the cluster:
 *
 *   {"volume": ID, "nqn": NQN, "read_only": BOOL, "formatting": BOOL}
 *
 * A record is written before the first NVMe path is connected, and removed after the last is gone.
 */

#ifndef KUBE_CSI_ATTACHMENT_H
#define KUBE_CSI_ATTACHMENT_H

#include "kube/csi/initiator.h"
#include "kube/csi/names.h"

struct csi_attachment {
    struct csi_volume volume;
    const char *nqn; /* of its subsystem, which is a new one for each attachment */
    bool is_read_only;
    bool is_locked_out; /* when it was connected: another worker had taken the image over */
    bool is_formatting; /* the image was blank under this NQN, and only mkfs has written since */
    struct csi_device device;
};

/* The caller sets a->volume. NOT_FOUND: there is no record. */
int csi_attachment_load(struct csi_call *c, struct csi_attachment *a);
int csi_attachment_save(struct csi_call *c, const struct csi_attachment *a); /* durably */

/* Connects a->volume as the cluster has attached it, replacing what a fenced attachment has left. */
int csi_attachment_connect(struct csi_call *c, struct csi_attachment *a);
int csi_attachment_disconnect(struct csi_call *c, struct csi_attachment *a);
/* Ends a connected worker's lockout by reconnecting it. Nothing may be using its device. */
int csi_attachment_readmit(struct csi_call *c, struct csi_attachment *a);
/* Until the device is usable and has at least that size. */
int csi_attachment_wait(struct csi_call *c, struct csi_attachment *a, int64_t size);

/* Follows storage nodes to new addresses, and fails the I/O of fenced attachments so that their pods
 * can end. To be called every few seconds, one call at a time. */
csi_handler csi_attachments_repair;

#endif /* KUBE_CSI_ATTACHMENT_H */
