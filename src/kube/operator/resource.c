/* Writes the events, conditions, status and finalizers of Skerry's custom resources. */

#include "kube/operator/internal.h"

#include <string.h>

#include "base/log.h"

#define FINALIZER "skerry.io/delete-data"

static const char *collection_of(struct pass *pass, const json_t *resource)
{
    if (kobj_is(resource, "kind", "SkerryBucket"))
        return pass_format(pass, CRD_PATH "/namespaces/%s/skerrybuckets",
                           kobj_text(resource, "metadata.namespace"));
    return kobj_is(resource, "kind", "SkerryPool") ? CRD_PATH "/skerrypools"
                                                   : CRD_PATH "/skerryclusters";
}

void resource_event(struct pass *pass, const json_t *resource, bool is_warning, const char *reason,
                    const char *message)
{
    const char *namespace = kobj_text(resource, "metadata.namespace");
    const char *kind = kobj_text(resource, "kind");
    json_t *subject =
        json_pack("{s:s, s:s, s:s, s:s, s:s}", "apiVersion", kobj_text(resource, "apiVersion"),
                  "kind", kind, "namespace", namespace, "name", kobj_name(resource), "uid",
                  kobj_text(resource, "metadata.uid"));
    const struct rest_request request = {
        .method = "POST",
        .path = pass_format(pass, "/api/v1/namespaces/%s/events",
                            namespace[0] != '\0' ? namespace : "default"),
        .body = json_pack("{s:{s:s}, s:o, s:s, s:s, s:s, s:{s:s}, s:o, s:o, s:i}", "metadata",
                          "generateName", "skerry-", "involvedObject", subject, "type",
                          is_warning ? "Warning" : "Normal", "reason", reason, "message", message,
                          "source", "component", "skerry-operator", "firstTimestamp", kobj_now(),
                          "lastTimestamp", kobj_now(), "count", 1)};

    log_info("event", "%s %s: %s: %s", kind, kobj_name(resource), reason, message);
    if (pass_request(pass, &pass->kube, request) == NULL)
        log_warn("event", "%s", pass_error(pass));
}

static const json_t *condition_of(const json_t *resource, const char *type)
{
    return kobj_find(kobj_at(resource, "status.conditions"), "type", type);
}

void resource_set_condition(struct pass *pass, const json_t *resource, json_t *status,
                            struct condition condition)
{
    const json_t *old = condition_of(resource, condition.type);
    const char *value = condition.is_true ? "True" : "False";
    json_t *since = kobj_is(old, "status", value) ? kobj_at(old, "lastTransitionTime") : NULL;

    if (!kobj_is(old, "reason", condition.reason))
        resource_event(pass, resource, condition.is_warning, condition.reason, condition.message);
    json_object_update_missing_new(status, json_pack("{s:[]}", "conditions"));
    json_array_append_new(kobj_at(status, "conditions"),
                          json_pack("{s:s, s:s, s:s, s:s, s:O, s:o}", "type", condition.type,
                                    "status", value, "reason", condition.reason, "message",
                                    condition.message, "observedGeneration",
                                    kobj_at(resource, "metadata.generation"), "lastTransitionTime",
                                    since != NULL ? json_incref(since) : kobj_now()));
}

void resource_write_status(struct pass *pass, const json_t *resource, json_t *status)
{
    json_object_set(pass_keep(pass, status), "observedGeneration",
                    kobj_at(resource, "metadata.generation"));
    if (json_equal(kobj_at(resource, "status"), status))
        return;
    json_t *updated = json_deep_copy(resource);
    json_object_set(updated, "status", status);
    const char *path =
        pass_format(pass, "%s/%s/status", collection_of(pass, resource), kobj_name(resource));
    if (pass_kube(pass, "PUT", path, updated) == NULL && pass->status != 409)
        log_warn("status", "%s", pass_error(pass));
}

bool resource_is_ready(const json_t *resource)
{
    return kobj_is(condition_of(resource, "Ready"), "status", "True") &&
           kobj_number(resource, "status.observedGeneration") ==
               kobj_number(resource, "metadata.generation");
}

/* ---- Pools and buckets ---- */

/* The number of finalizers, if ours is not among them. */
static size_t find_finalizer(const json_t *finalizers)
{
    size_t i = 0;

    while (i < json_array_size(finalizers) &&
           strcmp(json_string_value(json_array_get(finalizers, i)), FINALIZER) != 0)
        i++;
    return i;
}

struct plan_resource resource_observe(const json_t *resource, bool has_quorum)
{
    const json_t *finalizers = kobj_at(resource, "metadata.finalizers");

    return (struct plan_resource){
        .is_deleted = kobj_is_deleted(resource),
        .deletes_data = kobj_is(resource, "spec.deletionPolicy", "Delete"),
        .has_finalizer = find_finalizer(finalizers) < json_array_size(finalizers),
        .has_quorum = has_quorum};
}

static json_t *set_finalizer(struct pass *pass, const json_t *resource, bool is_wanted)
{
    json_t *finalizers = json_array();

    json_array_extend(finalizers, kobj_at(resource, "metadata.finalizers"));
    if (is_wanted)
        json_array_append_new(finalizers, json_string(FINALIZER));
    else
        json_array_remove(finalizers, find_finalizer(finalizers));
    return pass_patch(pass, collection_of(pass, resource), resource,
                      json_pack("{s:{s:o}}", "metadata", "finalizers", finalizers));
}

void resource_finish(struct pass *pass, const json_t *resource, enum resource_action action,
                     const char *failure, json_t *status)
{
    struct condition ready = {.type = "Ready"};

    if ((action == RESOURCE_ADD_FINALIZER || action == RESOURCE_DROP_FINALIZER) &&
        set_finalizer(pass, resource, action == RESOURCE_ADD_FINALIZER) == NULL)
        failure = pass_error(pass);
    if (failure != NULL) {
        ready.is_warning = true;
        ready.reason = action == RESOURCE_CONFLICT ? "Conflict"
                       : action == RESOURCE_DELETE ? "DeletionBlocked"
                                                   : "Failed";
        ready.message = failure;
    } else if (action == RESOURCE_READY) {
        ready.is_true = true;
        ready.reason = "Provisioned";
        ready.message = "it matches the spec";
    } else if (action == RESOURCE_WAIT && !resource_is_ready(resource)) {
        ready.reason = "WaitingForCluster";
        ready.message = "see `kubectl describe skerrycluster`";
    } else {
        json_decref(status);
        return;
    }
    resource_set_condition(pass, resource, status, ready);
    resource_write_status(pass, resource, status);
}
