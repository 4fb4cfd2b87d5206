#include "kube/operator/pass.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "io/log_stderr.h"
#include "io/wait.h"
#include "io/whole_file.h"

#define ACCOUNT_DIR "/var/run/secrets/kubernetes.io/serviceaccount"

enum { REQUEST_MS = 15000, IDLE_MS = 3000, BUSY_MS = 200 };

/* The first process of a container ignores signals that it has no handler for. */
static void on_signal(int number)
{
    (void)number;
    _exit(0);
}

int pass_init(struct pass *pass, const char *log_name, struct problem *p)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    char *namespace;
    size_t len;

    if (host == NULL || port == NULL ||
        whole_file_read(ACCOUNT_DIR "/namespace", sizeof(pass->namespace) - 1, &namespace, &len) <
            0) {
        problem_set(p, PROBLEM_USAGE, "usage", "this command runs only in its Kubernetes pod");
        problem_why(p, "the pod's environment or service account is missing");
        problem_action(p, "install Skerry's Helm chart");
        return -1;
    }
    str_copy(pass->namespace, sizeof(pass->namespace), namespace);
    free(namespace);
    pass->memory = json_array();
    snprintf(pass->kube_url, sizeof(pass->kube_url), "https://%.255s:%.5s", pass_host(pass, host),
             port);
    pass->kube.endpoints = pass->kube_url;
    pass->kube.token_file = ACCOUNT_DIR "/token";
    pass->kube.ca_file = ACCOUNT_DIR "/ca.crt";
    log_set(log_stderr(), LOG_INFO, log_name);
    signal(SIGTERM, on_signal);
    signal(SIGINT, on_signal);
    signal(SIGPIPE, SIG_IGN);
    return 0;
}

void pass_deinit(struct pass *pass)
{
    rest_close(&pass->kube);
    json_decref(pass->memory);
}

void pass_end(struct pass *pass)
{
    const uint64_t ms = pass->has_changed ? BUSY_MS : IDLE_MS;

    json_array_clear(pass->memory);
    pass->has_changed = false;
    pass->number++;
    sleep_ms(ms);
}

/* ---- Memory ---- */

json_t *pass_keep(struct pass *pass, json_t *value)
{
    if (value != NULL)
        check(json_array_append_new(pass->memory, value) == 0);
    return value;
}

json_t *pass_index(struct pass *pass, const json_t *array, const char *path)
{
    json_t *index = pass_keep(pass, json_object()), *item;
    size_t i;

    json_array_foreach(array, i, item) json_object_set(index, kobj_text(item, path), item);
    return index;
}

const char *pass_format(struct pass *pass, const char *fmt, ...)
{
    va_list args;
    char *text;

    va_start(args, fmt);
    check(vasprintf(&text, fmt, args) >= 0);
    va_end(args);
    json_t *string = json_string(text);
    if (string == NULL) /* not UTF-8 */
        string = problem_text(text);
    free(text);
    return json_string_value(pass_keep(pass, string));
}

const char *pass_escape(struct pass *pass, const char *text)
{
    char *escaped = rest_escape(text);
    const char *kept = pass_format(pass, "%s", escaped);

    free(escaped);
    return kept;
}

const char *pass_host(struct pass *pass, const char *ip)
{
    return strchr(ip, ':') != NULL ? pass_format(pass, "[%s]", ip) : ip;
}

const char *pass_error(struct pass *pass)
{
    const struct problem *p = &pass->problem;

    return pass_format(pass, "%s%s%s", p->message, p->why[0] != '\0' ? ": " : "", p->why);
}

/* ---- Requests ---- */

json_t *pass_request(struct pass *pass, struct rest_client *client, struct rest_request request)
{
    json_t *reply;

    if (request.timeout_ms == 0)
        request.timeout_ms = REQUEST_MS;
    const int result = rest_call(client, &request, &reply, &pass->problem);
    pass->status = request.status;
    return result == 0 ? pass_keep(pass, reply) : NULL;
}

static json_t *request_logged(struct pass *pass, struct rest_client *client,
                              struct rest_request request)
{
    json_t *reply = pass_request(pass, client, request);

    if (reply == NULL || strcmp(request.method, "GET") == 0)
        return reply;
    log_info("change", "%s %s", request.method, request.path);
    /* A status shows usage, which never settles. */
    pass->has_changed |= strcmp(strrchr(request.path, '/'), "/status") != 0;
    if (pass->changes_left > 0 && --pass->changes_left == 0)
        _exit(0);
    return reply;
}

json_t *pass_skerry(struct pass *pass, struct rest_client *client, const char *method,
                    const char *path, json_t *body)
{
    const struct rest_request request = {
        .method = method, .path = pass_format(pass, "/api/v1/%s", path), .body = body};

    return request_logged(pass, client, request);
}

static const char *kube_path(struct pass *pass, const char *path)
{
    return path[0] == '/' ? path
                          : pass_format(pass, "/api/v1/namespaces/%s/%s", pass->namespace, path);
}

static const char *path_of(struct pass *pass, const char *collection, const json_t *object)
{
    return pass_format(pass, "%s/%s", kube_path(pass, collection),
                       pass_escape(pass, kobj_name(object)));
}

json_t *pass_kube(struct pass *pass, const char *method, const char *path, json_t *body)
{
    const struct rest_request request = {
        .method = method,
        .path = kube_path(pass, path),
        .body = body,
        .content_type = strcmp(method, "PATCH") == 0 ? "application/merge-patch+json" : NULL};

    return request_logged(pass, &pass->kube, request);
}

json_t *pass_ensure(struct pass *pass, const char *collection, json_t *wanted)
{
    const char *path = path_of(pass, collection, pass_keep(pass, wanted));
    json_t *found = pass_kube(pass, "GET", path, NULL);

    if (found != NULL ? kobj_contains(found, wanted) : pass->status != 404)
        return found;
    const struct rest_request request = {
        .method = "PATCH",
        .path = pass_format(pass, "%s?fieldManager=skerry-operator&force=true", path),
        .body = json_incref(wanted),
        .content_type = "application/apply-patch+yaml"};
    return request_logged(pass, &pass->kube, request);
}

static json_t *version_under(const char *key, const json_t *object)
{
    return json_pack("{s:{s:s}}", key, "resourceVersion",
                     kobj_text(object, "metadata.resourceVersion"));
}

json_t *pass_patch(struct pass *pass, const char *collection, const json_t *object, json_t *patch)
{
    check(json_object_update_recursive(patch, pass_keep(pass, version_under("metadata", object))) ==
          0);
    return pass_kube(pass, "PATCH", path_of(pass, collection, object), patch);
}

json_t *pass_delete(struct pass *pass, const char *collection, const json_t *object)
{
    return pass_kube(pass, "DELETE", path_of(pass, collection, object),
                     version_under("preconditions", object));
}
