/*
 * Writes the status of the SkerryCluster resource: the cluster's conditions, each host's state, and
 * what the operator is waiting for.
 */

#include "kube/operator/internal.h"

#include <stdlib.h>

#include "base/check.h"

static const char *host_state(const struct plan_cluster *c, const struct plan_host *h)
{
    if (!h->is_selected)
        return "Leaving";
    if (!c->is_founded || (c->has_quorum && !h->is_member))
        return "Joining";
    if (h->pod != POD_READY || !h->is_up)
        return "NotReady";
    if (plan_is_held(c, h))
        return "Held";
    return h->has_old_image || h->pod_is_outdated || h->is_draining ? "Updating" : "Ready";
}

static const char *explain_pod(struct pass *pass, const json_t *pod)
{
    const json_t *scheduled = kobj_find(kobj_at(pod, "status.conditions"), "type", "PodScheduled");
    const json_t *init = json_array_get(kobj_at(pod, "status.initContainerStatuses"), 0);
    const json_t *node = kobj_find(kobj_at(pod, "status.containerStatuses"), "name", "node");
    const char *reason = kobj_text(init, "state.waiting.reason");

    if (kobj_is(scheduled, "status", "False"))
        return pass_format(pass, "its pod is not scheduled: %s", kobj_text(scheduled, "message"));
    if (reason[0] == '\0')
        reason = kobj_text(node, "state.waiting.reason");
    return reason[0] != '\0' ? pass_format(pass, "its pod is in %s", reason)
                             : "its pod is not ready";
}

static const char *host_message(struct pass *pass, const struct cluster_view *v, size_t index)
{
    const struct cluster_host *host = &v->hosts[index];
    const struct plan_host *h = &v->plan.hosts[index];

    if (!kobj_is(host->report, "message", ""))
        return kobj_text(host->report, "message");
    if (h->is_selected && v->plan.has_quorum && h->has_run && !h->is_member)
        return "its node was removed or renamed; to reuse a removed host, clear its dataDir and "
               "devices, and delete its pod";
    if (plan_awaits_unmount(&v->plan, h))
        return "stopping it stops I/O, so its pod stays until the host has unmounted all Skerry "
               "volumes";
    if (host->obstacle != NULL)
        return host->obstacle;
    if (h->is_leaving && h->has_data)
        return "its data is moving to other hosts";
    if (h->pod == POD_RUNNING && h->is_up && host->down_osd != NULL)
        return pass_format(pass, "%s is down: if its disk has failed, replace or remove it",
                           kobj_text(host->down_osd, "name"));
    if (h->pod != POD_READY)
        return explain_pod(pass, host->pod);
    if (plan_is_held(&v->plan, h))
        return "set holdLastNode to false to finish the upgrade";
    if (h->is_cordoned)
        return "the host is cordoned";
    const char *taint = worker_taint_against(host->worker, host->pod);
    if (taint == NULL)
        return NULL;
    return pass_format(pass, "the host has the taint %s, but only a cordon lets its pod be evicted",
                       taint);
}

static json_t *host_rows(struct pass *pass, const struct cluster_view *v)
{
    json_t *rows = json_array();

    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        const struct cluster_host *h = &v->hosts[i];
        json_array_append_new(rows, json_pack("{s:s, s:s, s:s*, s:s, s:s*, s:O*}", "name", h->name,
                                              "state", host_state(&v->plan, &v->plan.hosts[i]),
                                              "message", host_message(pass, v, i), "image",
                                              kobj_text(h->wanted_record, "image"), "version",
                                              json_string_value(kobj_at(h->node, "version")),
                                              "devices", kobj_at(h->report, "devices")));
    }
    return rows;
}

/* Every selected host has looked, and none has a node of the recorded cluster. */
static bool is_data_missing(const struct cluster_view *v)
{
    bool has_selected = false;

    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        const struct plan_host *h = &v->plan.hosts[i];
        if ((h->is_selected && !h->has_reported) || kobj_is(v->state, "data.id", h->cluster))
            return false;
        has_selected |= h->is_selected;
    }
    return has_selected;
}

static const char *explain_writable(struct pass *pass, const struct cluster_view *v)
{
    const char *why = kobj_text(v->status, "writable_why");
    json_int_t selected = 0;

    for (size_t i = 0; i < v->plan.hosts_count; i++)
        selected += v->plan.hosts[i].is_selected;
    if (kobj_find(kobj_at(v->status, "checks"), "code", "NO_POOL") == NULL || selected == 0 ||
        selected >= kobj_number(v->resource, "spec.defaultReplicas"))
        return why;
    return pass_format(pass,
                       "%s: select more hosts, or set the chart's pools.default.replicas to %lld",
                       why, selected);
}

static struct condition ready_condition(struct pass *pass, const struct cluster_view *v)
{
    struct condition c = {.type = "Ready", .is_true = kobj_flag(v->status, "writable")};

    c.is_warning = !c.is_true && v->plan.is_founded;
    if (v->status != NULL) {
        c.reason = c.is_true ? "Writable" : "NotWritable";
        c.message = explain_writable(pass, v);
    } else if (v->plan.is_founded && is_data_missing(v)) {
        c.reason = "DataMissing";
        c.message = "no selected host has the recorded cluster in its dataDir: check both, or, "
                    "if you erased that cluster, delete ConfigMap " STATE_MAP;
    } else if (v->plan.is_founded) {
        c.reason = "NoQuorum";
        c.message = v->silence;
    } else if (plan_has_conflict(&v->plan)) {
        c.reason = "ConflictingData";
        c.message = "the selected hosts hold nodes of different clusters, or damaged ones: see "
                    "ConfigMap " REPORTS_MAP;
        c.is_warning = true;
    } else {
        c.reason = "Founding";
        c.message = "waiting for a pod on every selected host";
    }
    return c;
}

static struct condition degraded_condition(const struct cluster_view *v)
{
    const json_t *worst = json_array_get(kobj_at(v->status, "checks"), 0);

    if (kobj_is(v->status, "health", "ok"))
        return (struct condition){"Degraded", false, false, "Healthy", "no health check fails"};
    if (v->status == NULL)
        return (struct condition){"Degraded", true, false, "HealthUnknown", v->silence};
    return (struct condition){"Degraded", true, true, kobj_text(worst, "code"),
                              kobj_text(worst, "message")};
}

static struct condition progress_condition(struct pass *pass, const struct cluster_view *v,
                                           const json_t *rows)
{
    static const char *const states[] = {"NotReady", "Joining", "Updating", "Leaving", "Held"};
    bool has_selected = false;

    for (size_t i = 0; i < v->plan.hosts_count; i++)
        has_selected |= v->plan.hosts[i].is_selected;
    if (v->error != NULL)
        return (struct condition){"Progressing", true, true, "Error", v->error};
    if (!has_selected)
        return (struct condition){"Progressing", true, true, "NoHosts",
                                  "spec.nodes and spec.nodeSelector select no host"};
    for (size_t i = 0; i < COUNT_OF(states); i++) {
        const json_t *row = kobj_find(rows, "state", states[i]);
        const char *why = kobj_text(row, "message");
        if (row != NULL)
            return (struct condition){"Progressing", true, false, states[i],
                                      pass_format(pass, "%s%s%s", kobj_text(row, "name"),
                                                  why[0] != '\0' ? ": " : "", why)};
    }
    return (struct condition){"Progressing", false, false, "UpToDate", "all nodes match the spec"};
}

/* As in Kubernetes, a limit without a request is also the request. */
static bool is_requested(const json_t *cluster, const char *name)
{
    const json_t *amount = kobj_at(kobj_at(cluster, "spec.resources.requests"), name);

    if (amount == NULL)
        amount = kobj_at(kobj_at(cluster, "spec.resources.limits"), name);
    return json_is_string(amount) ? strtod(json_string_value(amount), NULL) > 0
                                  : json_number_value(amount) > 0;
}

static struct condition resources_condition(const json_t *cluster)
{
    if (is_requested(cluster, "cpu") && is_requested(cluster, "memory"))
        return (struct condition){"ResourcesReserved", true, false, "Requested",
                                  "the storage pods request CPU and memory"};
    return (struct condition){"ResourcesReserved", false, true, "NoRequests",
                              "other pods can starve the storage pods: set both cpu and memory in "
                              "spec.resources.requests"};
}

void cluster_write_status(struct pass *pass, const struct cluster_view *v)
{
    json_t *rows = host_rows(pass, v);
    size_t ready = 0;

    for (size_t i = 0; i < v->plan.hosts_count; i++)
        ready += v->plan.hosts[i].pod == POD_READY;
    json_t *status =
        json_pack("{s:O*, s:o, s:o, s:O*, s:O*, s:o*, s:o*}", "id", kobj_at(v->state, "data.id"),
                  "nodes", rows, "readyNodes", json_sprintf("%zu/%zu", ready, v->plan.hosts_count),
                  "disks", kobj_at(v->status, "osds.up"), "health", kobj_at(v->status, "health"),
                  "capacity", kobj_size_text(kobj_at(v->status, "disks.size_bytes")), "used",
                  kobj_size_text(kobj_at(v->status, "disks.used_bytes")));
    if (v->is_complete) {
        resource_set_condition(pass, v->resource, status, ready_condition(pass, v));
        resource_set_condition(pass, v->resource, status, degraded_condition(v));
    }
    resource_set_condition(pass, v->resource, status, progress_condition(pass, v, rows));
    resource_set_condition(pass, v->resource, status, resources_condition(v->resource));
    resource_write_status(pass, v->resource, status);
}
