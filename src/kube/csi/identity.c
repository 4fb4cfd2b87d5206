/*
 * The calls with which the CSI sidecars and the kubelet's plugin watcher learn the driver's name
 * and capabilities, probe the driver, and register it.
 */

#include "base/check.h"
#include "base/log.h"
#include "kube/csi/initiator.h"
#include "kube/csi/methods.h"
#include "kube/csi/names.h"

enum { VOLUMES_PER_WORKER = 128 };

/* The specification's numbers. */
enum { CONTROLLER_SERVICE = 1, ONLINE_EXPANSION = 1 };
static const int32_t controller_features[] = {
    1,  /* CREATE_DELETE_VOLUME */
    2,  /* PUBLISH_UNPUBLISH_VOLUME */
    3,  /* LIST_VOLUMES */
    4,  /* GET_CAPACITY */
    5,  /* CREATE_DELETE_SNAPSHOT */
    6,  /* LIST_SNAPSHOTS */
    7,  /* CLONE_VOLUME */
    8,  /* PUBLISH_READONLY */
    9,  /* EXPAND_VOLUME */
    10, /* LIST_VOLUMES_PUBLISHED_NODES */
    11, /* VOLUME_CONDITION */
    12, /* GET_VOLUME */
    13, /* SINGLE_NODE_MULTI_WRITER */
    14, /* MODIFY_VOLUME */
};
static const int32_t node_features[] = {
    1, /* STAGE_UNSTAGE_VOLUME */
    2, /* GET_VOLUME_STATS */
    3, /* EXPAND_VOLUME */
    4, /* VOLUME_CONDITION */
    5, /* SINGLE_NODE_MULTI_WRITER */
};

static Csi__Feature *feature(struct csi_call *c, int32_t type)
{
    Csi__Feature *f = csi_new(c, &csi__feature__descriptor);

    f->type = type;
    return f;
}

static int list_features(struct csi_call *c, const int32_t *types, size_t count)
{
    Csi__ServiceCapabilities *r = c->response;

    r->n_capabilities = count;
    r->capabilities = csi_alloc(c, count * sizeof(void *));
    for (size_t n = 0; n < count; n++) {
        r->capabilities[n] = csi_new(c, &csi__service_capability__descriptor);
        r->capabilities[n]->rpc = feature(c, types[n]);
    }
    return 0;
}

int csi_controller_capabilities(struct csi_call *c)
{
    return list_features(c, controller_features, COUNT_OF(controller_features));
}

int csi_node_capabilities(struct csi_call *c)
{
    return list_features(c, node_features, COUNT_OF(node_features));
}

int csi_plugin_capabilities(struct csi_call *c)
{
    Csi__PluginCapabilities *r = c->response;

    r->n_capabilities = 2;
    r->capabilities = csi_alloc(c, r->n_capabilities * sizeof(void *));
    r->capabilities[0] = csi_new(c, &csi__plugin_capability__descriptor);
    r->capabilities[0]->service = feature(c, CONTROLLER_SERVICE);
    r->capabilities[1] = csi_new(c, &csi__plugin_capability__descriptor);
    r->capabilities[1]->volume_expansion = feature(c, ONLINE_EXPANSION);
    return 0;
}

int csi_plugin_info(struct csi_call *c)
{
    Csi__PluginInfo *r = c->response;

    r->name = (char *)c->driver->config.driver_name;
    r->vendor_version = SKERRY_VERSION;
    return 0;
}

/* It does not ask the cluster: restarting the driver cures no outage there. */
int csi_probe(struct csi_call *c)
{
    (void)c;
    return 0;
}

int csi_node_info(struct csi_call *c)
{
    Csi__NodeInfo *r = c->response;

    r->node_id = csi_worker_id(c);
    if (csi_secrets_have_key(c) && csi_initiator_has_dhchap(c))
        r->node_id = csi_worker_id_marked(c, r->node_id);
    else
        log_info("csi", "this worker lacks the DH-HMAC-CHAP key or a kernel that can use it");
    r->max_volumes_per_node = VOLUMES_PER_WORKER;
    return 0;
}

/* Without an endpoint in the answer, the kubelet makes its CSI calls on this same socket. */
int csi_registration_info(struct csi_call *c)
{
    static char *versions[] = {"1.0.0"};
    Csi__RegistrationInfo *r = c->response;

    r->type = "CSIPlugin";
    r->name = (char *)c->driver->config.driver_name;
    r->n_supported_versions = COUNT_OF(versions);
    r->supported_versions = versions;
    return 0;
}

int csi_registration_status(struct csi_call *c)
{
    const Csi__RegistrationStatus *q = c->request;

    if (q->plugin_registered)
        log_info("csi", "registered with the kubelet");
    else
        log_error("csi", "the kubelet could not register the driver: %s", q->error);
    return 0;
}
