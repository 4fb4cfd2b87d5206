/*
 * The gRPC methods that the CSI driver serves, and the decoding and validation of a request before
 * its handler runs.
 */

#ifndef KUBE_CSI_METHODS_H
#define KUBE_CSI_METHODS_H

#include "kube/csi/call.h"

struct csi_method {
    const char *name;
    csi_handler *run;
    const char *required[4]; /* fields of the request */
    bool takes_turns;        /* with other calls whose first required field has the same value */
};

/* Decodes and checks a request, and sets the call's request and response. */
const struct csi_method *csi_method_prepare(struct csi_call *c, const struct grpc_request *q);
/* The value by which the call takes turns, or NULL. */
const char *csi_method_subject(const struct csi_method *m, const struct csi_call *c);

/* identity.c */
csi_handler csi_plugin_info, csi_plugin_capabilities, csi_probe, csi_controller_capabilities,
    csi_node_capabilities, csi_node_info, csi_registration_info, csi_registration_status;
/* provision.c */
csi_handler csi_create_volume, csi_delete_volume, csi_expand_volume, csi_modify_volume;
/* inventory.c */
csi_handler csi_get_volume, csi_list_volumes, csi_validate_volume, csi_get_capacity;
/* access.c */
csi_handler csi_controller_publish, csi_controller_unpublish;
/* snapshot.c */
csi_handler csi_create_snapshot, csi_delete_snapshot, csi_list_snapshots;
/* node.c */
csi_handler csi_node_stage, csi_node_unstage, csi_node_publish, csi_node_unpublish, csi_node_expand,
    csi_node_stats;

#endif /* KUBE_CSI_METHODS_H */
