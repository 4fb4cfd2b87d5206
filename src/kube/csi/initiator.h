/*
 * Controls the kernel's NVMe/TCP initiator, through sysfs and /dev/nvme-fabrics: lists, connects
 * and disconnects the paths to images.
 */

#ifndef KUBE_CSI_INITIATOR_H
#define KUBE_CSI_INITIATOR_H

#include "kube/csi/call.h"
#include "kube/csi/secrets.h"

/* One controller: a connection to one storage node. */
struct csi_path {
    const char *dir;
    const char *address; /* "traddr=IP,trsvcid=PORT," and perhaps more */
    bool is_live;
};

/* An image as the kernel has it at one moment. All zero if it is not connected. */
struct csi_device {
    const char *file; /* /dev/nvme0n1; NULL until the kernel has found the namespace */
    int64_t size;
    struct csi_path *paths;
    uint32_t paths_count, live_count;
    bool is_usable; /* a live path is the optimized one */
};

int csi_initiator_load(struct csi_call *c);
/* The first refuses kernels that are known to lack DH-HMAC-CHAP. The second asks for proof of it. */
int csi_initiator_check_dhchap(struct csi_call *c);
bool csi_initiator_has_dhchap(struct csi_call *c);

/* Hides the secrets of the paths that an earlier plugin has connected, and returns their target
 * ports as an array. */
const json_t *csi_adopt_paths(struct csi_call *c, const char *host_nqn);

/* The connected subsystems, for csi_device_read(). */
const json_t *csi_subsystems(struct csi_call *c);
struct csi_device csi_device_read(struct csi_call *c, const json_t *subsystems, const char *nqn);

/* A portal is {address, port}, as the admin API has it. */
bool csi_path_leads_to(struct csi_call *c, const struct csi_path *path, const json_t *portal);
int csi_path_connect(struct csi_call *c, const json_t *portal, const char *nqn,
                     const char *host_nqn, const struct csi_secrets *secrets); /* or NULL */
/* Without its last path, a device fails all I/O for good. */
int csi_path_disconnect(struct csi_call *c, const struct csi_path *path);

#endif /* KUBE_CSI_INITIATOR_H */
