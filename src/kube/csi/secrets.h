/*
 * The DH-HMAC-CHAP secrets of a volume on a worker. The controller and the worker each derive them from the
 * user's file dhchap-key in the --cluster directory, or else from the chart's generated-key. So they pass
 * through no Kubernetes object, and Skerry's API never has to show them.
 * Attachments outlive an upgrade, so the derivation is a format:
 *
 *     HMAC-SHA-256(key, "host" or "controller", a space, the volume's id, a space, the host NQN)
 */

#ifndef KUBE_CSI_SECRETS_H
#define KUBE_CSI_SECRETS_H

#include "gw/nvme/secret.h"
#include "kube/csi/call.h"

#define CSI_DHCHAP_LABEL \
    "csi-auth=dhchap" /* of an image that refuses workers which cannot authenticate */

struct csi_secrets {
    char host[DHCHAP_SECRET_TEXT], controller[DHCHAP_SECRET_TEXT];
};

bool csi_secrets_have_key(struct csi_call *c);
const struct csi_secrets *csi_secrets_derive(struct csi_call *c, const char *volume_id,
                                             const char *host_nqn);

#endif /* KUBE_CSI_SECRETS_H */
