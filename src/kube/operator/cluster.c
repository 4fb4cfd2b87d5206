/*
 * Reconciles the SkerryCluster resource: carries out the action that plan.c chooses for each host,
 * and maintains the disruption budgets, and the API tokens for the CSI driver and for metrics.
 */

#include "kube/operator/internal.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/log.h"
#include "base/pool.h"

/* The host's name follows the text. */
static const struct {
    const char *reason, *text;
} events[] = {
    [HOST_MAKE_FOUNDER] = {"Founding", "Founding the cluster on"},
    [HOST_RECORD_CLUSTER] = {"ClusterRecorded", "Recorded the id of the cluster on"},
    [HOST_SET_IMAGE] = {"Upgrading", "Changing the image of"},
    [HOST_CREATE_POD] = {"PodCreated", "Created the storage pod for"},
    [HOST_DELETE_POD] = {"PodDeleted", "Deleted the storage pod of"},
    [HOST_DRAIN] = {"Draining", "Moving the data off"},
    [HOST_UNDRAIN] = {"DrainCancelled", "Stopped draining"},
    [HOST_REMOVE_OSD] = {"DiskRemoved", "Removed an empty disk of"},
    [HOST_REMOVE_NODE] = {"NodeRemoved", "Removed node"},
};

static json_t *patch_state(struct pass *pass, struct cluster_view *v, json_t *data)
{
    json_t *state = pass_patch(pass, "configmaps", v->state, json_pack("{s:o}", "data", data));

    if (state != NULL)
        v->state = state;
    return state;
}

/* A NULL record deletes it. */
static json_t *write_record(struct pass *pass, struct cluster_view *v, const char *host,
                            const json_t *record)
{
    const char *key = pass_format(pass, RECORD_PREFIX "%s", host);

    return patch_state(pass, v, json_pack("{s:o?}", key, kobj_to_string(record)));
}

static json_t *forget(struct pass *pass, struct cluster_view *v, const char *host)
{
    const char *path = "configmaps/" REPORTS_MAP;
    const json_t *reports = pass_kube(pass, "GET", path, NULL);

    if (json_object_get(kobj_at(reports, "data"), host) != NULL)
        reports = pass_kube(pass, "PATCH", path, json_pack("{s:{s:n}}", "data", host));
    return reports != NULL ? write_record(pass, v, host, NULL) : NULL;
}

static json_t *act(struct controller *c, struct cluster_view *v, const struct cluster_host *h,
                   enum host_action action)
{
    struct pass *pass = &c->pass;
    const char *node = pass_format(pass, "nodes/%s", h->name);

    switch (action) {
    case HOST_RECORD:
        return write_record(pass, v, h->name, h->wanted_record);
    case HOST_FORGET:
        return forget(pass, v, h->name);
    case HOST_MAKE_FOUNDER:
        return patch_state(
            pass, v,
            json_pack("{s:s, s:o}", "founder", h->name, "replicas",
                      json_sprintf("%lld", kobj_number(v->resource, "spec.defaultReplicas"))));
    case HOST_RECORD_CLUSTER:
        return patch_state(pass, v,
                           json_pack("{s:s, s:n, s:n}", "id", kobj_text(h->report, "cluster"),
                                     "founder", "replicas"));
    case HOST_SET_IMAGE:
        json_object_set(h->wanted_record, "image", kobj_at(v->resource, "spec.image"));
        return write_record(pass, v, h->name, h->wanted_record);
    case HOST_CREATE_POD:
        return pass_kube(pass, "POST", "pods", json_incref(h->wanted_pod));
    case HOST_DELETE_POD:
        return pass_delete(pass, "pods", h->pod);
    case HOST_ALLOW_EVICTION:
    case HOST_FORBID_EVICTION:
        return pass_patch(pass, "pods", h->pod,
                          json_pack("{s:{s:{s:s?}}}", "metadata", "labels", LABEL_EVICTABLE,
                                    action == HOST_ALLOW_EVICTION ? "true" : NULL));
    case HOST_MARK_DRAINING:
    case HOST_UNMARK_DRAINING:
        json_object_set_new(h->wanted_record, "draining",
                            json_boolean(action == HOST_MARK_DRAINING));
        return write_record(pass, v, h->name, h->wanted_record);
    case HOST_DRAIN:
    case HOST_UNDRAIN:
        return pass_skerry(pass, &c->leader, "PATCH", node,
                           json_pack("{s:b}", "leaving", action == HOST_DRAIN));
    case HOST_REMOVE_OSD:
        return pass_skerry(pass, &c->leader, "DELETE",
                           pass_format(pass, "osds/%s", kobj_text(h->osd, "name")), NULL);
    case HOST_REMOVE_NODE:
        /* The plan has waited for NVMe hosts. Other clients stay until the pod ends, and then
         * reconnect through the Service. */
        return pass_skerry(pass, &c->leader, "DELETE", pass_format(pass, "%s?force=true", node),
                           NULL);
    case HOST_WAIT:
        break;
    }
    return v->state;
}

static json_t *ensure_budget(struct pass *pass, const struct cluster_view *v, const char *name,
                             json_t *fields)
{
    const char *budgets =
        pass_format(pass, "/apis/policy/v1/namespaces/%s/poddisruptionbudgets", pass->namespace);

    return pass_ensure(pass, budgets,
                       kobj_new("policy/v1", "PodDisruptionBudget", name, v->resource, fields));
}

/* It never allows a disruption. A pod is evicted by taking it out of the budget with a label. */
static json_t *ensure_storage_budget(struct pass *pass, const struct cluster_view *v)
{
    json_t *fields = json_pack("{s:{s:I, s:{s:[{s:s, s:s}, {s:s, s:s}]}}}", "spec", "minAvailable",
                               (json_int_t)v->plan.hosts_count, "selector", "matchExpressions",
                               "key", LABEL_STORAGE, "operator", "Exists", "key", LABEL_EVICTABLE,
                               "operator", "DoesNotExist");

    return ensure_budget(pass, v, "skerry", fields);
}

/* Once evicted, the operator may find no other host, and then nobody would release the storage pod.
 * The budget outlives a rollback to 0.3, whose operator would never open it, so it has its own label. */
static json_t *ensure_operator_budget(struct pass *pass, const struct cluster_view *v)
{
    json_t *fields =
        json_pack("{s:{s:i, s:s, s:{s:{s:s}}}}", "spec", "minAvailable",
                  plan_keeps_operator(&v->plan) ? 1 : 0, "unhealthyPodEvictionPolicy",
                  "AlwaysAllow", "selector", "matchLabels", "skerry.io/evicted-last", "true");

    return ensure_budget(pass, v, "skerry-operator", fields);
}

static int ensure_users(struct controller *c, const struct cluster_view *v)
{
    const struct {
        const char *secret, *name, *role, *prefix;
    } users[] = {
        {c->options->controller_secret, "k8s-csi-controller", "operator", c->options->prefix},
        {c->options->node_secret, "k8s-csi-node", "viewer", c->options->prefix},
        {"skerry-metrics", "k8s-metrics", "metrics", NULL},
    };

    for (size_t i = 0; i < COUNT_OF(users); i++) {
        const json_t *secret =
            pass_ensure(&c->pass, "secrets",
                        kobj_new("v1", "Secret", users[i].secret, v->resource, json_object()));
        if (secret == NULL)
            return -1;
        json_t *user = json_pack("{s:s, s:s, s:s*}", "name", users[i].name, "role", users[i].role,
                                 "prefix", users[i].prefix);
        json_t *data = json_pack("{s:s, s:s}", "endpoints", v->endpoints, "ca.crt", v->ca);
        if (credentials_ensure(&c->pass, &c->leader, &c->leader, secret, user, data) < 0)
            return -1;
    }
    return 0;
}

int cluster_reconcile(struct controller *c, struct cluster_view *v)
{
    struct pass *pass = &c->pass;

    if (ensure_storage_budget(pass, v) == NULL ||
        (c->host != NULL && ensure_operator_budget(pass, v) == NULL))
        return -1;
    enum host_action *actions = mem_zalloc((v->plan.hosts_count + 1) * sizeof(*actions));
    plan_cluster(&v->plan, actions);
    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        struct cluster_host *h = &v->hosts[i];
        check(actions[i] < COUNT_OF(events));
        if (act(c, v, h, actions[i]) == NULL) {
            h->obstacle = pass_error(pass);
            log_warn("cluster", "%s: %s", h->name, h->obstacle);
        } else if (events[actions[i]].reason != NULL) {
            resource_event(pass, v->resource, false, events[actions[i]].reason,
                           pass_format(pass, "%s %s", events[actions[i]].text, h->name));
        }
    }
    free(actions);
    /* The leader may just have been told to stop. */
    return v->plan.has_quorum && !pass->has_changed ? ensure_users(c, v) : 0;
}
