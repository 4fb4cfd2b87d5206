/*
 * Reads the cluster from Kubernetes, and then from Skerry. The order matters: once a host's pod is
 * seen to be gone, Skerry's answer shows whether that pod had joined.
 */

#include "kube/operator/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/pool.h"
#include "host/api.h"

enum { EVICTION_TURN_S = 12 }; /* `kubectl drain` retries every 5 s */

/* Objects by the name of their host. */
struct sources {
    json_t *entries, *matches, *records, *pods, *reports;
};

/* ---- Kubernetes ---- */

static json_t *list_nodes(struct pass *pass, const char *query)
{
    /* From the API server's cache: a selector would make etcd return every node. */
    const char *path = pass_format(pass, "/api/v1/nodes?resourceVersion=0&%s", query);
    const json_t *list = pass_kube(pass, "GET", path, NULL);

    return list != NULL ? pass_index(pass, kobj_at(list, "items"), "metadata.name") : NULL;
}

static json_t *list_matches(struct pass *pass, json_t *selector)
{
    const char *key, *terms = "";
    json_t *value;

    if (json_object_size(selector) == 0)
        return pass_keep(pass, json_object());
    json_object_foreach(selector, key, value)
    {
        terms = pass_format(pass, "%s,%s=%s", terms, key, json_string_value(value));
    }
    return list_nodes(pass, pass_format(pass, "labelSelector=%s", pass_escape(pass, terms + 1)));
}

static json_t *list_pods(struct pass *pass)
{
    const json_t *list = pass_kube(pass, "GET", "pods?labelSelector=" LABEL_STORAGE, NULL);
    json_t *index = pass_keep(pass, json_object()), *pod;
    size_t i;

    json_array_foreach(kobj_at(list, "items"), i, pod)
    {
        json_object_set(index, kobj_annotation(pod, ANNOTATION_HOST), pod);
    }
    json_object_del(index, "");
    return list != NULL ? index : NULL;
}

static json_t *parse_entries(struct pass *pass, const json_t *map, const char *prefix)
{
    json_t *index = pass_keep(pass, json_object()), *data = kobj_at(map, "data"), *value;
    const char *key;

    json_object_foreach(data, key, value)
    {
        if (strncmp(key, prefix, strlen(prefix)) == 0)
            json_object_set_new(index, key + strlen(prefix), kobj_from_string(value));
    }
    return map != NULL ? index : NULL;
}

static json_t *ensure_map(struct pass *pass, const char *name, const json_t *owner)
{
    return pass_ensure(pass, "configmaps", kobj_new("v1", "ConfigMap", name, owner, json_object()));
}

static bool read_sources(struct pass *pass, struct cluster_view *v, struct sources *s)
{
    v->state = ensure_map(pass, STATE_MAP, NULL); /* it lasts as long as the data */
    s->entries = pass_index(pass, kobj_at(v->resource, "spec.nodes"), "name");
    return (s->records = parse_entries(pass, v->state, RECORD_PREFIX)) != NULL &&
           (s->reports = parse_entries(pass, ensure_map(pass, REPORTS_MAP, v->resource), "")) !=
               NULL &&
           (s->matches = list_matches(pass, kobj_at(v->resource, "spec.nodeSelector"))) != NULL &&
           (s->pods = list_pods(pass)) != NULL;
}

static enum pod_state state_of_pod(const json_t *pod)
{
    const json_t *node = kobj_find(kobj_at(pod, "status.containerStatuses"), "name", "node");
    const json_t *ready = kobj_find(kobj_at(pod, "status.conditions"), "type", "Ready");

    if (pod == NULL)
        return POD_NONE;
    if (kobj_is_deleted(pod))
        return POD_TERMINATING;
    if (kobj_is(pod, "status.phase", "Failed") || kobj_is(pod, "status.phase", "Succeeded"))
        return POD_FAILED;
    if (kobj_at(node, "state.running") == NULL)
        return POD_WAITING;
    return kobj_is(ready, "status", "True") ? POD_READY : POD_RUNNING;
}

/* A host that is no longer selected keeps its location, and gets no more devices. */
static json_t *wanted_record(const json_t *spec, const struct cluster_host *h, bool is_selected)
{
    json_t *devices = kobj_at(h->entry, "devices");
    const char *image = kobj_text(h->record, "image");

    if (devices == NULL)
        devices = kobj_at(spec, "devices");
    return json_pack("{s:s, s:b, s:s, s:O*, s:O*}", "image",
                     image[0] != '\0' ? image : kobj_text(spec, "image"), "draining",
                     kobj_flag(h->record, "draining"), "location",
                     kobj_text(is_selected ? h->entry : h->record, "location"), "devices",
                     is_selected ? devices : NULL, "encrypt", kobj_at(spec, "encryptDevices"));
}

static struct plan_host observe_host(struct pass *pass, const struct cluster_view *v,
                                     const struct sources *s, struct cluster_host *h)
{
    const json_t *spec = kobj_at(v->resource, "spec");

    h->entry = json_object_get(s->entries, h->name);
    h->record = json_object_get(s->records, h->name);
    h->pod = json_object_get(s->pods, h->name);
    h->report = json_object_get(s->reports, h->name);
    if (!kobj_is(h->report, "pod", kobj_text(h->pod, "metadata.uid")))
        h->report = NULL;
    const bool is_selected = h->entry != NULL || json_object_get(s->matches, h->name) != NULL;
    h->wanted_record = pass_keep(pass, wanted_record(spec, h, is_selected));
    h->wanted_pod = pass_keep(pass, pod_manifest(pass, v->resource, h->name, h->wanted_record));
    return (struct plan_host){
        .is_selected = is_selected,
        .is_recorded = h->record != NULL,
        .is_founder = kobj_is(v->state, "data.founder", h->name),
        .is_draining = kobj_flag(h->record, "draining"),
        .has_old_image = !kobj_is(h->wanted_record, "image", kobj_text(spec, "image")),
        .has_old_settings = !json_equal(h->record, h->wanted_record),
        .pod = state_of_pod(h->pod),
        .pod_is_outdated = h->pod != NULL && !kobj_has_same_hash(h->pod, h->wanted_pod),
        .is_evictable =
            json_object_get(kobj_at(h->pod, "metadata.labels"), LABEL_EVICTABLE) != NULL,
        .has_reported = h->report != NULL,
        .has_run = kobj_flag(h->report, "hasRun"),
        .cluster = kobj_text(h->report, "cluster"),
    };
}

static int compare_hosts(const void *a, const void *b)
{
    return strcmp(((const struct cluster_host *)a)->name, ((const struct cluster_host *)b)->name);
}

static void observe_hosts(struct pass *pass, struct cluster_view *v, const struct sources *s)
{
    json_t *all = pass_keep(pass, json_copy(s->entries)), *value;
    const char *name;

    json_object_update(all, s->matches);
    json_object_update(all, s->records);
    json_object_update(all, s->pods);
    v->hosts = mem_zalloc((json_object_size(all) + 1) * sizeof(*v->hosts));
    v->plan.hosts = mem_zalloc((json_object_size(all) + 1) * sizeof(*v->plan.hosts));
    json_object_foreach(all, name, value) v->hosts[v->plan.hosts_count++].name = name;
    qsort(v->hosts, v->plan.hosts_count, sizeof(*v->hosts), compare_hosts);
    for (size_t i = 0; i < v->plan.hosts_count; i++)
        v->plan.hosts[i] = observe_host(pass, v, s, &v->hosts[i]);
}

/* Those that the selector did not return are read by name: Kubernetes may have thousands. */
static int observe_workers(struct controller *c, struct cluster_view *v, const struct sources *s)
{
    struct pass *pass = &c->pass;

    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        struct plan_host *h = &v->plan.hosts[i];
        const char *name = v->hosts[i].name;
        const json_t *found = s->matches;
        if (json_object_get(found, name) == NULL)
            found = list_nodes(pass, pass_format(pass, "fieldSelector=metadata.name%%3D%s",
                                                 pass_escape(pass, name)));
        if (found == NULL)
            return -1;
        const json_t *worker = v->hosts[i].worker = json_object_get(found, name);
        h->is_cordoned = kobj_flag(worker, "spec.unschedulable");
        h->has_mounts = worker_has_mounts(pass, worker, c->options->driver_name);
        h->runs_operator = c->host != NULL && strcmp(c->host, name) == 0;
    }
    return 0;
}

/* ---- Skerry ---- */

/* Of the pods in this state (POD_NONE: in any), on this host (NULL: on any). */
static const char *endpoints_of(struct pass *pass, const struct cluster_view *v,
                                enum pod_state state, const char *host)
{
    enum { ENDPOINTS_MAX = 16 };
    const char *list = "";

    for (size_t i = 0, count = 0; i < v->plan.hosts_count && count < ENDPOINTS_MAX; i++) {
        const char *ip = kobj_text(v->hosts[i].pod, "status.hostIP");
        if (ip[0] != '\0' && (state == POD_NONE || v->plan.hosts[i].pod == state) &&
            (host == NULL || strcmp(host, v->hosts[i].name) == 0))
            list = pass_format(pass, "%s%shttps://%s:%d", list, count++ > 0 ? "," : "",
                               pass_host(pass, ip), PORT_API);
    }
    return list;
}

static int log_in(struct controller *c, struct cluster_view *v)
{
    struct pass *pass = &c->pass;
    const json_t *secret = pass_ensure(
        pass, "secrets", kobj_new("v1", "Secret", ADMIN_SECRET, v->resource, json_object()));
    const json_t *data = pass_keep(pass, kobj_secret_data(secret));

    if (secret == NULL)
        return -1;
    c->any_node.token = c->leader.token = api_text_of(data, "token");
    v->ca = api_text_of(data, "ca.crt");
    if (ftruncate(c->ca_fd, 0) < 0 || pwrite(c->ca_fd, v->ca, strlen(v->ca), 0) < 0)
        return problem_set(&pass->problem, PROBLEM_FAILED, "failed", "cannot store the CA: %s",
                           strerror(errno));
    return 0;
}

/* Points c->leader at the leader, whose view is current, and returns its status. */
static json_t *find_leader(struct controller *c, const struct cluster_view *v)
{
    struct pass *pass = &c->pass;
    const char *ready = endpoints_of(pass, v, POD_READY, NULL);

    c->any_node.endpoints = ready[0] != '\0' ? ready : endpoints_of(pass, v, POD_RUNNING, NULL);
    if (v->ca[0] != '\0' && c->any_node.endpoints[0] != '\0') {
        json_t *status = pass_skerry(pass, &c->any_node, "GET", "status", NULL);
        const char *leader = endpoints_of(pass, v, POD_NONE, kobj_text(status, "raft.leader_name"));
        c->leader.endpoints = leader[0] != '\0' ? leader : c->any_node.endpoints;
        if (status != NULL && !kobj_is(status, "node", kobj_text(status, "raft.leader_name")))
            status = pass_skerry(pass, &c->leader, "GET", "status", NULL);
        if (status == NULL || kobj_number(status, "raft.leader") != 0)
            return status;
    }
    problem_set(&pass->problem, PROBLEM_UNREACHABLE, "no_quorum",
                "waiting for a majority of the voters to run");
    return NULL;
}

static void observe_members(struct pass *pass, struct cluster_view *v, const json_t *nodes,
                            const json_t *osds)
{
    const json_t *node_of = pass_index(pass, nodes, "name");
    json_t *osd;
    size_t i;

    for (i = 0; i < v->plan.hosts_count; i++) {
        struct plan_host *h = &v->plan.hosts[i];
        const json_t *node = v->hosts[i].node = json_object_get(node_of, v->hosts[i].name);
        h->is_member = node != NULL;
        h->id = (uint32_t)kobj_number(node, "id");
        h->is_up = kobj_flag(node, "up");
        h->is_leader = kobj_flag(node, "leader");
        h->is_leaving = kobj_flag(node, "leaving");
    }
    json_array_foreach(osds, i, osd)
    {
        const struct cluster_host key = {.name = kobj_text(osd, "node")};
        struct cluster_host *h =
            bsearch(&key, v->hosts, v->plan.hosts_count, sizeof(key), compare_hosts);
        if (h == NULL)
            continue;
        h->osd = osd;
        if (!kobj_flag(osd, "up"))
            h->down_osd = osd;
        v->plan.hosts[h - v->hosts].has_osds = true;
        v->plan.hosts[h - v->hosts].has_data |= kobj_number(osd, "pgs_needed") > 0;
    }
}

/* Asks about this host and `others`, each of which follows a comma. No answer means no. */
static const json_t *ask(struct controller *c, struct cluster_host *h, const char *others,
                         const char *verb)
{
    struct pass *pass = &c->pass;
    const char *path = pass_format(pass, "osds/%s%s/ok-to-%s", h->name, others, verb);
    const json_t *reply = pass_skerry(pass, &c->leader, "GET", path, NULL);

    if (!kobj_flag(reply, "ok"))
        h->obstacle = pass_format(pass, "cannot %s yet: %s", verb,
                                  reply != NULL ? kobj_text(reply, "why") : pass_error(pass));
    return reply;
}

static void time_last_paths(struct controller *c, struct cluster_view *v)
{
    const json_int_t now = time(NULL);
    json_t *waiting = json_object();

    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        if (!plan_awaits_paths(&v->plan.hosts[i]))
            continue;
        json_int_t since =
            json_integer_value(json_object_get(c->last_path_since, v->hosts[i].name));
        if (since == 0 || since > now)
            since = now;
        json_object_set_new(waiting, v->hosts[i].name, json_integer(since));
        v->plan.hosts[i].last_path_s = (uint64_t)(now - since);
    }
    json_decref(c->last_path_since);
    c->last_path_since = waiting;
}

static void ask_permissions(struct controller *c, struct cluster_view *v)
{
    const char *unready = "";

    /* Skerry still counts on a node whose pod is being deleted. */
    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        if (v->plan.hosts[i].is_member && v->plan.hosts[i].pod != POD_READY)
            unready = pass_format(&c->pass, "%s,%s", unready, v->hosts[i].name);
    }
    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        struct plan_host *h = &v->plan.hosts[i];
        if (!h->is_member)
            continue;
        if (!h->is_selected || h->is_cordoned || h->has_old_image || h->pod_is_outdated) {
            const json_t *reply = ask(c, &v->hosts[i], unready, "stop");
            h->ok_to_stop = kobj_flag(reply, "ok");
            h->may_strand_nvme =
                reply == NULL || json_array_size(json_object_get(reply, "nvme_hosts")) > 0;
            h->is_last_path = h->may_strand_nvme && kobj_flag(reply, "cluster_ok");
        }
        if (!h->is_selected)
            h->ok_to_drain = kobj_flag(ask(c, &v->hosts[i], "", "drain"), "ok");
    }
    time_last_paths(c, v);
}

static void observe_skerry(struct controller *c, struct cluster_view *v)
{
    struct pass *pass = &c->pass;
    json_t *status, *nodes, *osds;

    if ((status = find_leader(c, v)) == NULL ||
        (nodes = pass_skerry(pass, &c->leader, "GET", "nodes", NULL)) == NULL ||
        (osds = pass_skerry(pass, &c->leader, "GET", "osds", NULL)) == NULL) {
        v->silence = pass_error(pass);
        return;
    }
    v->status = status;
    v->plan.has_quorum = true;
    observe_members(pass, v, nodes, osds);
    ask_permissions(c, v);
    /* A disk that is down halts a rollout, since the new image may be the cause. */
    for (size_t i = 0; i < v->plan.hosts_count; i++) {
        if (v->plan.hosts[i].pod == POD_READY && v->hosts[i].down_osd != NULL)
            v->plan.hosts[i].pod = POD_RUNNING;
    }
}

int observe_cluster(struct controller *c, struct cluster_view *v)
{
    struct sources sources;

    if (log_in(c, v) < 0 || !read_sources(&c->pass, v, &sources))
        return -1;
    v->plan.is_founded = !kobj_is(v->state, "data.id", "");
    v->plan.allows_downtime = kobj_flag(v->resource, "spec.allowDowntime");
    v->plan.holds_last_node = kobj_flag(v->resource, "spec.holdLastNode");
    v->plan.turn = (uint64_t)time(NULL) / EVICTION_TURN_S;
    observe_hosts(&c->pass, v, &sources);
    if (observe_workers(c, v, &sources) < 0) {
        v->plan.hosts_count = 0;
        return -1;
    }
    v->endpoints = endpoints_of(&c->pass, v, POD_NONE, NULL);
    observe_skerry(c, v);
    v->is_complete = true;
    return 0;
}
