/*
 * Builds the manifest of the storage pod, which runs Skerry's node on one host. Any change to the
 * manifest restarts all nodes, one at a time.
 */

#include "kube/operator/internal.h"

#include "base/check.h"

enum { STOP_S = 30, START_S = 3600 };

static const char *const gateways[] = {"nvme", "nfs", "s3", "nbd"};

/* 0: it is off. */
static int gateway_port(const json_t *spec, const char *name)
{
    const json_t *gateway = kobj_at(kobj_at(spec, "gateways"), name);

    return kobj_flag(gateway, "enabled") ? (int)kobj_number(gateway, "port") : 0;
}

static const char *node_file(struct pass *pass, const json_t *spec, const json_t *record)
{
    const char *text = pass_format(pass,
                                   "[net]\nlisten = " CONF_ADDRESS ":%d\n"
                                   "[http]\nlisten = " CONF_ADDRESS ":%d\ntls = on\napi = on\n"
                                   "[nfs]\nportmapper = off\nhairpin = on\n"
                                   "[node]\n",
                                   PORT_PEERS, PORT_API);

    if (!kobj_is(record, "location", ""))
        text = pass_format(pass, "%slocation = %s\n", text, kobj_text(record, "location"));
    if (kobj_at(spec, "resources.limits.cpu") != NULL) /* polling would use up the quota */
        text = pass_format(pass, "%sbusy_poll = off\n", text);
    for (size_t i = 0; i < COUNT_OF(gateways); i++) {
        const int port = gateway_port(spec, gateways[i]);
        text = pass_format(pass, "%s[%s]\nlisten = %s\n", text, gateways[i],
                           port != 0 ? pass_format(pass, CONF_ADDRESS ":%d", port) : "off");
    }
    return pass_format(pass, "%s%s\n", text, kobj_text(spec, "nodeConfig"));
}

/* ---- Containers ---- */

static void append(json_t *object, const char *key, json_t *item)
{
    if (json_object_get(object, key) == NULL)
        json_object_set_new(object, key, json_array());
    check(json_array_append_new(json_object_get(object, key), item) == 0);
}

static void add_mount(json_t *container, const char *volume, const char *path)
{
    append(container, "volumeMounts", json_pack("{s:s, s:s}", "name", volume, "mountPath", path));
}

static void add_env(json_t *container, const char *name, const char *value)
{
    append(container, "env", json_pack("{s:s, s:s}", "name", name, "value", value));
}

static void add_field(json_t *container, const char *name, const char *field)
{
    append(
        container, "env",
        json_pack("{s:s, s:{s:{s:s}}}", "name", name, "valueFrom", "fieldRef", "fieldPath", field));
}

static void add_port(json_t *container, const char *name, int port)
{
    if (port != 0)
        append(container, "ports", json_pack("{s:s, s:i}", "name", name, "containerPort", port));
}

static void add_probe(json_t *container, const char *kind, const char *path, int period_s,
                      int failures)
{
    json_object_set_new(container, kind,
                        json_pack("{s:{s:s, s:i, s:s}, s:i, s:i, s:i}", "httpGet", "path", path,
                                  "port", PORT_API, "scheme", "HTTPS", "periodSeconds", period_s,
                                  "failureThreshold", failures, "timeoutSeconds", 5));
}

static json_t *new_container(const char *name, const json_t *spec, const json_t *record,
                             json_t *command)
{
    json_t *c =
        json_pack("{s:s, s:s, s:O*, s:o, s:s}", "name", name, "image", kobj_text(record, "image"),
                  "imagePullPolicy", kobj_at(spec, "imagePullPolicy"), "command", command,
                  "terminationMessagePolicy", "FallbackToLogsOnError");

    add_env(c, "SKERRY_ADMIN", POD_SOCKET);
    add_mount(c, "node", POD_NODE_DIR);
    add_mount(c, "conf", POD_CONF_DIR);
    add_mount(c, "run", POD_RUN_DIR);
    return c;
}

static json_t *node_container(const json_t *spec, const json_t *record)
{
    json_t *c = new_container("node", spec, record, json_pack("[s, s]", "skerry", "node"));

    json_object_update_new(c, json_pack("{s:{s:b}, s:O*}", "securityContext", "privileged", true,
                                        "resources", kobj_at(spec, "resources")));
    add_mount(c, "disks", POD_FILES_DIR);
    add_mount(c, "dev", "/dev");
    add_port(c, "peers", PORT_PEERS);
    add_port(c, "api", PORT_API);
    for (size_t i = 0; i < COUNT_OF(gateways); i++)
        add_port(c, gateways[i], gateway_port(spec, gateways[i]));
    add_probe(c, "startupProbe", "/healthz", 2, START_S / 2);
    add_probe(c, "livenessProbe", "/healthz", 10, 6);
    add_probe(c, "readinessProbe", "/readyz?failed_disks=ignore", 2, 2);
    return c;
}

static json_t *agent_container(const json_t *spec, const json_t *record, const char *conf,
                               bool is_init)
{
    json_t *command =
        json_pack("[s, s, s, s*]", "skerry", "operator", "agent", is_init ? "--init" : NULL);
    json_t *c = new_container(is_init ? "init" : "agent", spec, record, command);

    /* Under SELinux, only spc_t may write to a hostPath. */
    json_object_set_new(c, "securityContext",
                        json_pack("{s:b, s:b, s:{s:[s]}, s:{s:s}}", "allowPrivilegeEscalation",
                                  false, "readOnlyRootFilesystem", true, "capabilities", "drop",
                                  "ALL", "seLinuxOptions", "type", "spc_t"));
    json_object_set_new(c, "resources",
                        json_pack("{s:{s:s, s:s}}", "requests", "cpu", "10m", "memory", "32Mi"));
    add_mount(c, "dev", POD_HOST_ROOT "/dev");
    add_field(c, "HOST_NAME", "spec.nodeName");
    add_field(c, "HOST_IP", "status.hostIP");
    add_field(c, "POD_UID", "metadata.uid");
    add_env(c, "NODE_FILE", conf);
    return c;
}

/* ---- The pod ---- */

static void add_host_path(json_t *pod, const char *name, const char *path)
{
    append(pod, "volumes",
           json_pack("{s:s, s:{s:s, s:s}}", "name", name, "hostPath", "path", path, "type",
                     "DirectoryOrCreate"));
}

/* By affinity rather than nodeName, so that the pod stays off a cordoned host. It can run nowhere
 * else, so it tolerates a host in trouble, as the pods of a DaemonSet do. */
static void pin_to_host(json_t *pod, const char *host)
{
    static const struct {
        const char *key, *effect;
    } taints[] = {
        {"node.kubernetes.io/not-ready", "NoExecute"},
        {"node.kubernetes.io/unreachable", "NoExecute"},
        {"node.kubernetes.io/disk-pressure", "NoSchedule"},
        {"node.kubernetes.io/memory-pressure", "NoSchedule"},
        {"node.kubernetes.io/pid-pressure", "NoSchedule"},
        {"node.kubernetes.io/network-unavailable", "NoSchedule"},
    };

    json_object_set_new(pod, "affinity",
                        json_pack("{s:{s:{s:[{s:[{s:s, s:s, s:[s]}]}]}}}", "nodeAffinity",
                                  "requiredDuringSchedulingIgnoredDuringExecution",
                                  "nodeSelectorTerms", "matchFields", "key", "metadata.name",
                                  "operator", "In", "values", host));
    for (size_t i = 0; i < COUNT_OF(taints); i++)
        append(pod, "tolerations",
               json_pack("{s:s, s:s, s:s}", "key", taints[i].key, "operator", "Exists", "effect",
                         taints[i].effect));
}

json_t *pod_manifest(struct pass *pass, const json_t *cluster, const char *host,
                     const json_t *record)
{
    static const char *const copied[] = {"imagePullSecrets", "priorityClassName", "tolerations"};
    const json_t *spec = kobj_at(cluster, "spec");
    const char *conf = node_file(pass, spec, record), *dir = kobj_text(spec, "dataDir");
    json_t *pod =
        json_pack("{s:b, s:b, s:s, s:i, s:{s:i, s:i}}", "hostNetwork", true, "enableServiceLinks",
                  false, "serviceAccountName", "skerry-node", "terminationGracePeriodSeconds",
                  STOP_S, "securityContext", "runAsUser", 0, "runAsGroup", 0);

    for (size_t i = 0; i < COUNT_OF(copied); i++)
        json_object_set_new(pod, copied[i], json_deep_copy(kobj_at(spec, copied[i])));
    pin_to_host(pod, host);
    append(pod, "initContainers", agent_container(spec, record, conf, true));
    append(pod, "containers", node_container(spec, record));
    append(pod, "containers", agent_container(spec, record, conf, false));
    add_host_path(pod, "node", pass_format(pass, "%s/node", dir));
    add_host_path(pod, "disks", pass_format(pass, "%s/disks", dir));
    add_host_path(pod, "dev", "/dev");
    /* `kubectl drain` refuses pods that have an emptyDir. */
    add_host_path(pod, "conf", "/run/skerry-pod/conf");
    add_host_path(pod, "run", "/run/skerry-pod/run");

    json_t *fields = json_pack("{s:o, s:{s:{s:s}, s:{s:s, s:s}}}", "spec", pod, "metadata",
                               "labels", LABEL_STORAGE, "true", "annotations", ANNOTATION_HOST,
                               host, "kubectl.kubernetes.io/default-container", "node");
    json_t *manifest =
        kobj_new("v1", "Pod", pass_format(pass, "skerry-node-%s", host), cluster, fields);
    kobj_set_hash(manifest);
    return manifest;
}
