/*
 * Parses and checks what a PersistentVolumeClaim asks for: access modes, sizes, and the parameters
 * of its class. Pure: it does no I/O.
 */

#ifndef KUBE_CSI_OPTIONS_H
#define KUBE_CSI_OPTIONS_H

#include "kube/csi/call.h"

#define CSI_RESERVED "csi.storage.k8s.io/" /* parameters that the sidecars add */

struct csi_parameters {
    const char *pool;                     /* "": the default */
    const char *claim_namespace, *claim;  /* "": unknown */
    json_t *image_limits, *shared_limits; /* bodies for PATCH */
    bool needs_dhchap;
};

struct csi_parameters csi_parameters_default(struct csi_call *c);
/* Adds to *out. Only limits are mutable. */
int csi_parameters_parse(struct csi_call *c, Csi__Entry *const *entries, size_t count,
                         bool is_mutable, struct csi_parameters *out);

bool csi_mode_is_shared(const Csi__VolumeCapability *k);
bool csi_mode_is_read_only(const Csi__VolumeCapability *k);
bool csi_capability_has_option(struct csi_call *c, const Csi__VolumeCapability *k,
                               const char *mount_option);
bool csi_capability_needs_nfs(const Csi__VolumeCapability *k); /* files on several workers */
/* Can a volume of this kind be used that way? */
int csi_capability_check(struct csi_call *c, const Csi__VolumeCapability *k, bool is_shared);

/* The smallest size in the range that is at least `least`, or -1. A NULL range admits any size. */
int64_t csi_size_choose(struct csi_call *c, const Csi__CapacityRange *range, int64_t least);
bool csi_size_fits(const Csi__CapacityRange *range, int64_t size);

/* How many entries a page of a list gets. 0: an error. */
size_t csi_page_size(struct csi_call *c, int32_t max_entries);

#endif /* KUBE_CSI_OPTIONS_H */
