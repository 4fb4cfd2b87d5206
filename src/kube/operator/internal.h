/*
 * The names, types and functions that the files of the operator and its agent share. A function
 * that fails leaves its error in `problem` of the current struct pass (pass.h).
 */

#ifndef KUBE_OPERATOR_INTERNAL_H
#define KUBE_OPERATOR_INTERNAL_H

#include "kube/operator/operator.h"
#include "kube/operator/pass.h"
#include "kube/operator/plan.h"

/* How the operator and the agents talk: see README.md. */
#define STATE_MAP     "skerry-state"
#define REPORTS_MAP   "skerry-reports"
#define ADMIN_SECRET  "skerry-admin"
#define RECORD_PREFIX "node."

#define LABEL_STORAGE   "skerry.io/storage-pod"
#define LABEL_EVICTABLE "skerry.io/evictable"
#define ANNOTATION_HOST "skerry.io/host"

/* Within a storage pod. */
#define POD_NODE_DIR  "/var/lib/skerry"
#define POD_FILES_DIR "/var/lib/skerry-disks"
#define POD_CONF_DIR  "/etc/skerry"
#define POD_RUN_DIR   "/run/skerry"
#define POD_SOCKET    POD_RUN_DIR "/admin.sock"
#define POD_HOST_ROOT "/host"     /* the agent sees the host's /dev below it */
#define CONF_ADDRESS  "{address}" /* in the node file: the agent puts the host's address there */

enum { PORT_PEERS = 7400, PORT_API = 7480 };

struct controller {
    struct pass pass;
    const struct operator_options *options;
    const char *host; /* where the operator runs; NULL if its pod does not say */
    struct rest_client any_node, leader;
    int ca_fd; /* libcurl reads CAs only from files */
    char ca_path[32];
    json_t *last_path_since; /* by host: when its restart began to wait for NVMe hosts */
};

/* ---- The cluster, as one pass sees it ---- */

struct cluster_host {
    const char *name;
    json_t *entry;  /* in spec.nodes */
    json_t *worker; /* its Node in Kubernetes; may be NULL */
    json_t *record, *pod, *report;
    json_t *node, *osd; /* Skerry's rows; any one of its OSDs */
    json_t *down_osd;   /* may be NULL */
    json_t *wanted_record, *wanted_pod;
    const char *obstacle; /* why it cannot stop or drain, or why its action failed; may be NULL */
};

struct cluster_view {
    json_t *resource, *state;
    bool is_complete;      /* Kubernetes has answered every request */
    json_t *status;        /* Skerry's; NULL without a quorum */
    const char *silence;   /* why there is none */
    const char *error;     /* what else has failed; may be NULL */
    const char *endpoints; /* of all storage pods */
    const char *ca;
    struct plan_cluster plan;
    struct cluster_host *hosts; /* parallel to plan.hosts */
};

/* observe.c. The caller sets `resource`, and frees both arrays of hosts. */
int observe_cluster(struct controller *c, struct cluster_view *v);

/* cluster.c, cluster_status.c */
int cluster_reconcile(struct controller *c, struct cluster_view *v);
void cluster_write_status(struct pass *pass, const struct cluster_view *v);

/* pod.c. Returns a new reference. */
json_t *pod_manifest(struct pass *pass, const json_t *cluster, const char *host,
                     const json_t *record);

/* worker.c */
bool worker_has_mounts(struct pass *pass, const json_t *worker, const char *driver_name);
const char *worker_taint_against(const json_t *worker, const json_t *pod); /* its key, or NULL */

/* pool.c, bucket.c */
int pools_reconcile(struct controller *c, bool has_quorum);
int buckets_reconcile(struct controller *c, bool has_quorum);

/* ---- What all custom resources have (resource.c) ---- */

struct condition {
    const char *type;
    bool is_true, is_warning;
    const char *reason, *message;
};

void resource_event(struct pass *pass, const json_t *resource, bool is_warning, const char *reason,
                    const char *message);

/* Adds it to `status`, and records an event if it has changed. */
void resource_set_condition(struct pass *pass, const json_t *resource, json_t *status,
                            struct condition condition);

/* Writes it if it has changed. Takes `status`. */
void resource_write_status(struct pass *pass, const json_t *resource, json_t *status);

bool resource_is_ready(const json_t *resource); /* at its current generation */
struct plan_resource resource_observe(const json_t *resource, bool has_quorum);

/* Handles what is the same for pools and buckets: finalizers, and the status. `failure` is why the
 * caller could not carry out the action, or NULL. Takes `status`. */
void resource_finish(struct pass *pass, const json_t *resource, enum resource_action action,
                     const char *failure, json_t *status);

/* ---- credentials.c ---- */

/*
 * Keeps a working token of `user` (a body for POST users) in the Secret, along with `data`. Takes both.
 * The token is issued through `admin`, and tested through `https`, which may be the same client.
 */
int credentials_ensure(struct pass *pass, struct rest_client *admin, struct rest_client *https,
                       const json_t *secret, json_t *user, json_t *data);

/* ---- devices.c ---- */

/* Offers the devices of a host's record to the local node, and returns a row for each. `attempts` is an object
 * that lasts from pass to pass. */
json_t *devices_add(struct pass *pass, struct rest_client *node, const json_t *record,
                    json_t *attempts);

#endif /* KUBE_OPERATOR_INTERNAL_H */
