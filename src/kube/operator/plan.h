/*
 * The operator's decisions: pure functions from the observed state to the next actions. They
 * remember nothing, and each action is valid by itself, so a pass (one iteration of the control
 * loop) can end anywhere. README.md has the rules.
 */

#ifndef KUBE_OPERATOR_PLAN_H
#define KUBE_OPERATOR_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* ---- The cluster ---- */

enum pod_state {
    POD_NONE,
    POD_WAITING, /* for the scheduler, its image or its init container, or after a crash */
    POD_RUNNING,
    POD_READY, /* and all its disks are up */
    POD_TERMINATING,
    POD_FAILED, /* the kubelet will not restart it */
};

/* A Kubernetes node that is selected for storage, or still has a record or a pod. */
struct plan_host {
    const char *cluster;  /* that its node directory names; empty: none */
    uint64_t last_path_s; /* for how long its restart has waited for NVMe hosts */
    uint32_t id;          /* of its node; 0 without a quorum */
    enum pod_state pod;
    bool is_selected, is_cordoned;
    bool has_mounts; /* its kubelet uses one of our volumes */
    bool runs_operator;

    /* Its record in the state ConfigMap. */
    bool is_recorded, is_founder, is_draining;
    bool has_old_image, has_old_settings;

    bool pod_is_outdated; /* its pod differs from the one that would be created now */
    bool is_evictable;    /* the disruption budget does not cover it */

    /* What the agent in that pod found in the node directory. */
    bool has_reported, has_run;

    /* What Skerry says. All zero without a quorum. */
    bool is_member, is_up, is_leader, is_leaving;
    bool has_osds, has_data;
    bool ok_to_drain;
    bool ok_to_stop;      /* together with every member whose pod is not ready */
    bool may_strand_nvme; /* it is an NVMe host's last path, or Skerry did not say */
    bool is_last_path;    /* of an NVMe host, and nothing else keeps it from stopping */
};

struct plan_cluster {
    struct plan_host *hosts; /* sorted by name */
    size_t hosts_count;
    bool is_founded; /* its id is recorded */
    bool has_quorum;
    bool allows_downtime, holds_last_node;
    uint64_t turn; /* rises with time: cordoned hosts take turns at being evictable */
};

enum host_action {
    HOST_WAIT,
    HOST_RECORD,
    HOST_FORGET,
    HOST_MAKE_FOUNDER,
    HOST_RECORD_CLUSTER, /* the one that it has reported */
    HOST_SET_IMAGE,
    HOST_CREATE_POD,
    HOST_DELETE_POD,
    HOST_ALLOW_EVICTION,
    HOST_FORBID_EVICTION,
    HOST_MARK_DRAINING,
    HOST_UNMARK_DRAINING,
    HOST_DRAIN,
    HOST_UNDRAIN,
    HOST_REMOVE_OSD,
    HOST_REMOVE_NODE,
};

/* Fills in one action for each host. Any subset of them may be carried out. */
void plan_cluster(const struct plan_cluster *c, enum host_action *actions);

/* Do the selected hosts hold nodes of different clusters, or unreadable ones? */
bool plan_has_conflict(const struct plan_cluster *c);

/* Does this host keep its old image until the user lets the upgrade finish? */
bool plan_is_held(const struct plan_cluster *c, const struct plan_host *h);

/* Would evicting its pod leave the host with volumes that it can no longer unmount? */
bool plan_awaits_unmount(const struct plan_cluster *c, const struct plan_host *h);
/* Its restart or eviction waits, for a limited time, until NVMe hosts have another path. */
bool plan_awaits_paths(const struct plan_host *h);

/* Must the operator be kept from eviction, because the storage pod beside it has yet to go? */
bool plan_keeps_operator(const struct plan_cluster *c);

/* ---- Pools and buckets ---- */

struct plan_resource {
    bool is_deleted, deletes_data, has_finalizer;
    bool has_quorum; /* without it, nothing below is known */
    bool exists;     /* in Skerry */
    bool is_foreign; /* what has that name is not what the resource describes */
    bool differs;
    bool has_class, has_old_class;         /* of a pool */
    bool has_key, has_old_key, has_secret; /* of a bucket */
};

enum resource_action {
    RESOURCE_READY,
    RESOURCE_GONE,
    RESOURCE_WAIT,
    RESOURCE_CONFLICT,
    RESOURCE_ADD_FINALIZER,
    RESOURCE_DROP_FINALIZER,
    RESOURCE_CREATE,
    RESOURCE_UPDATE,
    RESOURCE_DELETE,
    RESOURCE_PUBLISH,   /* create the StorageClass, or a key and its Secret */
    RESOURCE_UNPUBLISH, /* delete an outdated StorageClass or key */
};

enum resource_action plan_pool(const struct plan_resource *r);
enum resource_action plan_bucket(const struct plan_resource *r);

#endif /* KUBE_OPERATOR_PLAN_H */
