/*
 * ControllerPublishVolume and ControllerUnpublishVolume: grant a worker (a Kubernetes node) access
 * to a volume, and revoke it. Neither call needs the worker to be alive.
 */

#include <string.h>

#include "host/api.h"
#include "kube/csi/exports.h"
#include "kube/csi/methods.h"
#include "kube/csi/names.h"
#include "kube/csi/options.h"
#include "kube/csi/secrets.h"
#include "meta/map/map.h"

/* ---- A second writer ---- */

/* An image's label csi-refused=WORKER/N says that the worker must wait for attachment N to end. */
static const char *refusal_prefix(struct csi_call *c, const struct csi_worker *w)
{
    return csi_format(c, "csi-refused=%s/", w->name);
}

/* Replaces the worker's refusal with `label`, or with none if that is empty. */
static int set_refusal(struct csi_call *c, const struct csi_volume *v, const struct csi_worker *w,
                       const json_t *image, const char *label)
{
    const char *old = api_text_of(image, "labels"), *prefix = refusal_prefix(c, w), *labels = label;

    for (char *rest = csi_format(c, "%s", old); rest != NULL && rest[0] != '\0';) {
        const char *each = strsep(&rest, ",");
        if (strncmp(each, prefix, strlen(prefix)) != 0)
            labels = csi_list_with(c, labels, each);
    }
    if (strcmp(labels, old) == 0)
        return 0;
    return csi_api(c, "PATCH", json_pack("{s:s}", "labels", labels), "%s", v->path) != NULL ? 0
                                                                                            : -1;
}

/* Returns 1 if the writer may have used the image but has no connection to it, else 0 or -1. */
static int is_lost(struct csi_call *c, const struct csi_volume *v, const json_t *writer)
{
    const char *host = api_text_of(writer, "host"), *state = api_text_of(writer, "path_state");

    if (strcmp(state, "active") == 0 || strcmp(state, "unused") == 0)
        return 0;
    /* A host's only path serves on after it is vacated. */
    const json_t *clients = csi_api(c, "GET", NULL, "clients");
    if (clients == NULL)
        return -1;
    for (size_t n = 0; n < json_array_size(clients); n++) {
        const json_t *client = json_array_get(clients, n);
        if (strcmp(api_text_of(client, "image"), v->name) == 0 &&
            strcmp(api_text_of(client, "host_nqn"), host) == 0)
            return 0;
    }
    return 1;
}

/* The source of a live migration is connected. A writer that is not may be asleep, with writes queued.
 * The refusal is recorded, or a retry would be admitted just when that writer wakes up. */
static int check_migration_source(struct csi_call *c, const struct csi_grant *g,
                                  const json_t *image, const json_t *writer)
{
    const char *label = csi_format(c, "%s%lld", refusal_prefix(c, &g->worker),
                                   json_integer_value(json_object_get(writer, "id")));

    if (!map_labels_match(api_text_of(image, "labels"), label)) {
        const int lost = is_lost(c, &g->volume, writer);
        if (lost <= 0)
            return lost;
        if (set_refusal(c, &g->volume, &g->worker, image, label) < 0)
            return -1;
    }
    return csi_fail(c, GRPC_FAILED_PRECONDITION,
                    "%s is still attached to %s, which was found disconnected and may write again. "
                    "If that worker is lost, taint it with node.kubernetes.io/out-of-service: a "
                    "manual detach does not last. If this is a live migration, cancel it and retry",
                    g->volume.id, api_text_of(writer, "host"));
}

/* ---- Images ---- */

/* A raw volume may have two writers: the source and the destination of a live migration. */
static int check_other_hosts(struct csi_call *c, const struct csi_grant *g, const json_t *image)
{
    const json_t *all = json_object_get(image, "attachments");
    const json_t *writer = NULL;

    for (size_t n = 0; n < json_array_size(all); n++) {
        const json_t *other = json_array_get(all, n);
        const char *host = api_text_of(other, "host");
        if (api_text_of(other, "snapshot")[0] != '\0')
            continue;
        if (g->is_exclusive)
            return csi_fail(c, GRPC_FAILED_PRECONDITION, "%s is still attached to %s", g->volume.id,
                            host);
        if (g->is_read_only || json_is_true(json_object_get(other, "read_only")))
            continue;
        if (writer != NULL)
            return csi_fail(c, GRPC_FAILED_PRECONDITION,
                            "%s is still attached to %s and %s: a raw volume is shared only by "
                            "the two workers of a live migration",
                            g->volume.id, api_text_of(writer, "host"), host);
        writer = other;
    }
    return writer != NULL ? check_migration_source(c, g, image, writer) : 0;
}

/* An attachment keeps the secrets that it has. One without gets none later, unless the image demands
 * them: a first secret would close the paths that a pod is using. */
static int attach(struct csi_call *c, const struct csi_grant *g, const json_t *image)
{
    const bool is_new = csi_worker_attachment(&g->worker, image) == NULL;

    if (is_new && check_other_hosts(c, g, image) < 0)
        return -1;
    const bool needs_dhchap = (is_new && g->worker.can_authenticate) ||
                              map_labels_match(api_text_of(image, "labels"), CSI_DHCHAP_LABEL);
    const struct csi_secrets *secrets =
        needs_dhchap ? csi_secrets_derive(c, g->volume.id, g->worker.nqn) : NULL;
    if (needs_dhchap && secrets == NULL)
        return -1;
    json_t *body =
        json_pack("{s:s, s:s, s:b, s:b}", "host", g->worker.nqn, "from", g->worker.address,
                  "read_only", g->is_read_only, "shared", !g->is_exclusive);
    if (needs_dhchap) {
        json_object_set_new(body, "dhchap_secret", json_string(secrets->host));
        json_object_set_new(body, "dhchap_ctrl_secret", json_string(secrets->controller));
    }
    return csi_api(c, "POST", body, "%s/attach", g->volume.path) != NULL ? 0 : -1;
}

/*
 * A migration that is called off after its destination has written leaves the source locked out.
 * That worker is let in again if it is the last writer, and is connected as a source would be.
 */
static int admit_source(struct csi_call *c, const struct csi_volume *v, const json_t *image)
{
    const json_t *all = json_object_get(image, "attachments");
    const json_t *source = NULL;

    for (size_t n = 0; n < json_array_size(all); n++) {
        const json_t *other = json_array_get(all, n);
        if (json_is_true(json_object_get(other, "read_only")))
            continue;
        if (source != NULL || !csi_is_locked_out(image, other))
            return 0;
        source = other;
    }
    const int lost = source != NULL ? is_lost(c, v, source) : 1;
    if (lost != 0)
        return lost < 0 ? -1 : 0;
    json_t *body = json_pack("{s:s}", "host", api_text_of(source, "host"));
    return csi_api(c, "POST", body, "%s/admit", v->path) != NULL ? 0 : -1;
}

/* It asks even if the attachment is gone: an earlier call may have ended before its fence did. */
static int detach(struct csi_call *c, const struct csi_volume *v, const struct csi_worker *w)
{
    json_t *body = w != NULL ? json_pack("{s:s}", "host", w->nqn) : json_pack("{s:b}", "all", true);
    const json_t *image = csi_api(c, "POST", body, "%s/detach", v->path);

    return image != NULL ? admit_source(c, v, image) : csi_ok_if_missing(c);
}

/* ---- Calls ---- */

int csi_controller_publish(struct csi_call *c)
{
    const Csi__ControllerPublishRequest *q = c->request;
    struct csi_grant g = {
        .is_read_only = q->readonly || csi_mode_is_read_only(q->volume_capability),
        .is_exclusive = !csi_mode_is_shared(q->volume_capability),
        .needs_any_port = csi_capability_has_option(c, q->volume_capability, "noresvport")};
    const json_t *row = csi_volume_find(c, q->volume_id, &g.volume);

    if (row == NULL || csi_worker_parse(c, q->node_id, &g.worker) < 0 ||
        csi_capability_check(c, q->volume_capability, g.volume.is_shared) < 0)
        return -1;
    return g.volume.is_shared ? csi_export_grant(c, &g, row) : attach(c, &g, row);
}

int csi_controller_unpublish(struct csi_call *c)
{
    const Csi__ControllerUnpublishRequest *q = c->request;
    struct csi_volume v;
    struct csi_worker w;
    const json_t *row = csi_volume_find(c, q->volume_id, &v);

    if (row != NULL && q->node_id[0] == '\0')
        return v.is_shared ? csi_export_revoke_all(c, &v, row) : detach(c, &v, NULL);
    if (row == NULL || csi_worker_parse(c, q->node_id, &w) < 0)
        return csi_ok_if_missing(c);
    if (v.is_shared)
        return csi_export_revoke(c, &v, &w, row);
    return detach(c, &v, &w) < 0 ? -1 : set_refusal(c, &v, &w, row, "");
}
