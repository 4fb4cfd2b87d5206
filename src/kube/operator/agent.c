/*
 * The operator's agent runs in each storage pod, and does everything that needs the node directory
 * or the admin socket.
 *
 * As the init container, it creates or joins the cluster, and exits once the node may start. As the
 * node's sidecar, it adds devices and keeps the other hosts' addresses (`contacts`) current in the
 * node's configuration. The leader's sidecar also issues credentials.
 */

#include "kube/operator/internal.h"

#include <errno.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "host/api.h"
#include "host/credentials.h"
#include "host/setup.h"

/* In the admin Secret. A host writes the request under its name, and the leader's agent replaces it by a token. */
#define JOIN_PREFIX  "join."
#define JOIN_REQUEST "requested"

enum { JOIN_TOKEN_S = 3600, CONTACTS_MAX = 8, REPORT_PASSES = 10 };

struct agent {
    struct pass pass;
    const char *name, *ip, *pod, *node_file;
    struct rest_client socket, https;
    json_t *attempts, *report; /* kept between passes */
    char join_error[3 * PROBLEM_TEXT_MAX];

    /* The node directory. */
    bool has_run;
    struct identity identity;
    char cluster[UUID_TEXT]; /* empty: there is no identity */
};

static const char *own_address(struct agent *a)
{
    return pass_format(&a->pass, "%s:%d", pass_host(&a->pass, a->ip), PORT_PEERS);
}

static int read_directory(struct agent *a)
{
    a->has_run = access(POD_NODE_DIR "/incarnation", F_OK) == 0 || errno != ENOENT;
    a->cluster[0] = '\0';
    if (nodedir_read_identity(POD_NODE_DIR, &a->identity, &a->pass.problem) < 0)
        return a->has_run || a->pass.problem.kind != PROBLEM_NOT_FOUND ? -1 : 0;
    uuid_encode(a->identity.cluster, a->cluster);
    return 0;
}

/* NULL: this host has none. */
static const json_t *own_record(struct agent *a, const json_t *state)
{
    const char *key = pass_format(&a->pass, RECORD_PREFIX "%s", a->name);

    return pass_keep(&a->pass, kobj_from_string(json_object_get(kobj_at(state, "data"), key)));
}

/* An unchanged report is repeated now and then, in case the ConfigMap was deleted. */
static void send_report(struct agent *a, const char *message, json_t *devices)
{
    struct pass *pass = &a->pass;
    json_t *report = pass_keep(pass, json_pack("{s:s, s:s, s:s, s:I, s:b, s:s*, s:O*}", "pod",
                                               a->pod, "address", own_address(a), "cluster",
                                               a->has_run || a->identity.founder ? a->cluster : "",
                                               "node", (json_int_t)a->identity.node, "hasRun",
                                               a->has_run, "message", message, "devices", devices));

    if (json_equal(report, a->report) && pass->number % REPORT_PASSES != 0)
        return;
    if (message != NULL)
        log_info("agent", "%s", message);
    const struct rest_request request = {
        .method = "PATCH",
        .path = pass_format(pass, "/api/v1/namespaces/%s/configmaps/" REPORTS_MAP, pass->namespace),
        .body = json_pack("{s:{s:o}}", "data", a->name, kobj_to_string(report)),
        .content_type = "application/merge-patch+json"};
    if (pass_request(pass, &pass->kube, request) == NULL) {
        log_warn("agent", "%s", pass_error(pass));
        return;
    }
    json_decref(a->report);
    a->report = json_incref(report);
}

/* ---- The node file ---- */

static bool is_peer(const struct nodedir_peers *peers, json_int_t node)
{
    for (uint32_t i = 0; i < peers->count; i++) {
        if (peers->list[i].node == node)
            return true;
    }
    return false;
}

/* The addresses that the other hosts have reported, with members of the Raft group first. */
static const char *list_contacts(struct agent *a, const json_t *reports)
{
    struct pass *pass = &a->pass;
    json_t *sorted = pass_keep(pass, json_array()), *data = kobj_at(reports, "data"), *value;
    const char *name, *list = "";
    struct nodedir_peers peers;
    struct loop_addr parsed;

    nodedir_read_peers(POD_NODE_DIR, &peers);
    json_object_foreach(data, name, value)
    {
        json_t *report = pass_keep(pass, kobj_from_string(value));
        const bool is_first = is_peer(&peers, kobj_number(report, "node"));
        if (strcmp(name, a->name) != 0 && loop_addr_parse(kobj_text(report, "address"), &parsed))
            json_array_insert(sorted, is_first ? 0 : json_array_size(sorted), report);
    }
    for (size_t i = 0; i < json_array_size(sorted) && i < CONTACTS_MAX; i++)
        list = pass_format(pass, "%s,%s", list, kobj_text(json_array_get(sorted, i), "address"));
    return list[0] != '\0' ? list + 1 : own_address(a); /* only a node with contacts rereads them */
}

static int write_node_file(struct agent *a, const json_t *reports)
{
    struct pass *pass = &a->pass;
    /* A certificate lists at most 64 names, and with IPVS a host has an address per Service. */
    const char *text =
        pass_format(pass, "[net]\ncontacts = %s\n[tls]\nnames = %s,skerry-api.%s.svc\n",
                    list_contacts(a, reports), a->ip, pass->namespace);
    const char *rest = a->node_file;

    for (const char *at; (at = strstr(rest, CONF_ADDRESS)) != NULL;
         rest = at + strlen(CONF_ADDRESS))
        text = pass_format(pass, "%s%.*s%s", text, (int)(at - rest), rest, pass_host(pass, a->ip));
    return nodedir_write_file(POD_CONF_DIR, "node.conf", pass_format(pass, "%s%s", text, rest),
                              &pass->problem);
}

/* ---- Before the node starts. Each step returns what the node is waiting for, or NULL. ---- */

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st, (void)type, (void)walk;
    return remove(path);
}

/* Removes what an abandoned founding has left. A node that never ran has no data and has promised nothing. */
static int clear_directory(struct agent *a)
{
    check(!a->has_run);
    if ((unlink(POD_NODE_DIR "/identity") < 0 && errno != ENOENT) ||
        (nftw(POD_NODE_DIR "/raft", remove_entry, 4, FTW_DEPTH | FTW_PHYS) < 0 && errno != ENOENT))
        return problem_set(&a->pass.problem, PROBLEM_FAILED, "failed",
                           "cannot clear the node directory: %s", strerror(errno));
    return 0;
}

static const char *found(struct agent *a, const json_t *state)
{
    uint64_t replicas;

    if (!str_to_u64(kobj_text(state, "data.replicas"), &replicas) || replicas == 0 ||
        replicas > META_REPLICAS_MAX)
        return "defaultReplicas is out of range";
    if (!a->identity.founder &&
        (clear_directory(a) < 0 ||
         setup_init(POD_NODE_DIR, a->name, own_address(a), (uint32_t)replicas, &a->identity,
                    &a->pass.problem) < 0 ||
         read_directory(a) < 0))
        return pass_error(&a->pass);
    return "waiting for the operator to record the new cluster";
}

static json_t *patch_secret(struct pass *pass, const char *key, const char *value)
{
    return pass_kube(pass, "PATCH", "secrets/" ADMIN_SECRET,
                     json_pack("{s:{s:s?}}", value != NULL ? "stringData" : "data", key, value));
}

static const char *join(struct agent *a)
{
    struct pass *pass = &a->pass;
    const char *key = pass_format(pass, JOIN_PREFIX "%s", a->name);
    const json_t *secret = pass_kube(pass, "GET", "secrets/" ADMIN_SECRET, NULL);
    const char *token = api_text_of(pass_keep(pass, kobj_secret_data(secret)), key);

    if (secret == NULL || (token[0] == '\0' && patch_secret(pass, key, JOIN_REQUEST) == NULL))
        return pass_error(pass);
    if (token[0] == '\0' || strcmp(token, JOIN_REQUEST) == 0)
        return a->join_error[0] != '\0' ? a->join_error
                                        : "waiting for a join token from the cluster's leader";
    /* A token is tried once: it may have expired, or hold old addresses. */
    if (patch_secret(pass, key, NULL) != NULL && clear_directory(a) == 0 &&
        setup_join(POD_NODE_DIR, token, a->name, own_address(a), &a->identity, &pass->problem) == 0)
        return "joined the cluster";
    str_copy(a->join_error, sizeof(a->join_error),
             pass->problem.kind == PROBLEM_EXISTS
                 ? pass_format(
                       pass,
                       "the cluster has a node of this name, but dataDir is empty: if it is lost "
                       "for good, run `skerry node remove %s --lost` in another storage pod",
                       a->name)
                 : pass_error(pass));
    return a->join_error;
}

static const char *prepare(struct agent *a, const json_t *state)
{
    const char *id = kobj_text(state, "data.id");

    if (id[0] == '\0' && !a->has_run && kobj_is(state, "data.founder", a->name))
        return found(a, state);
    if (id[0] == '\0')
        return "waiting for a pod on every selected host";
    if (a->has_run && strcmp(a->identity.name, a->name) != 0)
        return pass_format(&a->pass, "dataDir holds the node of another host, %s",
                           a->identity.name);
    if (strcmp(id, a->cluster) == 0)
        return NULL;
    if (a->has_run)
        return pass_format(&a->pass, "dataDir holds a node of another cluster, %s", a->cluster);
    return join(a);
}

/* True: the node may start. */
static bool init_pass(struct agent *a)
{
    struct pass *pass = &a->pass;

    if (read_directory(a) < 0) {
        send_report(a, pass_error(pass), NULL);
        return false;
    }
    const json_t *state = pass_kube(pass, "GET", "configmaps/" STATE_MAP, NULL);
    const char *obstacle = state != NULL ? prepare(a, state) : pass_error(pass);
    if (obstacle == NULL && write_node_file(a, NULL) < 0)
        obstacle = pass_error(pass);
    send_report(a, obstacle, NULL);
    return obstacle == NULL;
}

/* ---- Beside the node ---- */

static int issue_join_tokens(struct pass *pass, const struct identity *identity,
                             const json_t *secret)
{
    json_t *data = pass_keep(pass, kobj_secret_data(secret)), *value;
    char token[TOKEN_TEXT_MAX];
    const char *key;

    json_object_foreach(data, key, value)
    {
        if (strcmp(json_string_value(value), JOIN_REQUEST) != 0)
            continue;
        if (credentials_join_token(POD_NODE_DIR, identity, time(NULL) + JOIN_TOKEN_S, NULL, token,
                                   &pass->problem) < 0 ||
            patch_secret(pass, key, token) == NULL)
            return -1;
    }
    return 0;
}

static int issue_credentials(struct agent *a)
{
    struct pass *pass = &a->pass;
    const json_t *secret = pass_kube(pass, "GET", "secrets/" ADMIN_SECRET, NULL);
    char ca[CREDENTIALS_CA_MAX];

    if (secret == NULL || credentials_ca(POD_NODE_DIR, ca, &pass->problem) < 0 ||
        nodedir_write_file(POD_CONF_DIR, "ca.crt", ca, &pass->problem) < 0 ||
        issue_join_tokens(pass, &a->identity, secret) < 0)
        return -1;
    a->https.endpoints = pass_format(pass, "https://%s:%d", pass_host(pass, a->ip), PORT_API);
    return credentials_ensure(pass, &a->socket, &a->https, secret,
                              json_pack("{s:s, s:s}", "name", "k8s-operator", "role", "admin"),
                              json_pack("{s:s}", "ca.crt", ca));
}

static int serve(struct agent *a, json_t **devices)
{
    struct pass *pass = &a->pass;
    const json_t *status = pass_skerry(pass, &a->socket, "GET", "status", NULL);

    if (read_directory(a) < 0)
        return -1;
    if (kobj_number(status, "raft.leader") == 0) {
        const json_t *reports = pass_kube(pass, "GET", "configmaps/" REPORTS_MAP, NULL);
        return reports != NULL ? write_node_file(a, reports) : -1;
    }
    if (kobj_number(status, "raft.leader") == a->identity.node && issue_credentials(a) < 0)
        return -1;
    const json_t *state = pass_kube(pass, "GET", "configmaps/" STATE_MAP, NULL);
    if (state == NULL)
        return -1;
    *devices = devices_add(pass, &a->socket, own_record(a, state), a->attempts);
    return 0;
}

int operator_agent_main(bool is_init, struct problem *p)
{
    struct agent a = {.name = getenv("HOST_NAME"),
                      .ip = getenv("HOST_IP"),
                      .pod = getenv("POD_UID"),
                      .node_file = getenv("NODE_FILE"),
                      .socket = {.endpoints = POD_SOCKET},
                      .https = {.ca_file = POD_CONF_DIR "/ca.crt"}};

    if (a.name == NULL || a.ip == NULL || a.pod == NULL || a.node_file == NULL)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "the agent runs only in the pods that the operator creates");
    if (pass_init(&a.pass, a.name, p) < 0)
        return -1;
    if (is_init) {
        while (!init_pass(&a))
            pass_end(&a.pass);
        json_decref(a.report);
        pass_deinit(&a.pass);
        return 0;
    }
    a.attempts = json_object();
    for (;;) {
        json_t *devices = kobj_at(a.report, "devices");
        const char *error = serve(&a, &devices) < 0 ? pass_error(&a.pass) : NULL;
        send_report(&a, error, devices);
        pass_end(&a.pass);
    }
}
