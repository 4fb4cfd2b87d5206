/*
 * The CSI controller's read-only calls. They report volumes, the workers (Kubernetes nodes) that
 * each is published to, each volume's condition, and free capacity.
 */

#include <string.h>

#include "base/text.h"
#include "host/api.h"
#include "kube/csi/exports.h"
#include "kube/csi/methods.h"
#include "kube/csi/names.h"
#include "kube/csi/options.h"

#define TOKEN_PREFIX "after:"

static const json_t *find_pool(const json_t *pools, const char *name)
{
    for (size_t n = 0; n < json_array_size(pools); n++) {
        if (strcmp(api_text_of(json_array_get(pools, n), "name"), name) == 0)
            return json_array_get(pools, n);
    }
    return NULL;
}

static const char *why_abnormal(const json_t *pool)
{
    const json_t *free_bytes = json_object_get(pool, "free_bytes");

    if (json_integer_value(json_object_get(pool, "pgs_blocked")) > 0)
        return "part of its pool is unavailable: see skerry status";
    if (json_is_integer(free_bytes) && json_integer_value(free_bytes) == 0)
        return "its pool is full: see skerry df";
    return NULL;
}

/* The attacher publishes a volume again if a worker's current id is missing here. The
 * cluster does not know which workers can authenticate, so each is listed with both ids. */
static void set_published(struct csi_call *c, Csi__VolumeStatus *status, const json_t *ids)
{
    status->n_published_node_ids = 2 * json_array_size(ids);
    status->published_node_ids = csi_alloc(c, status->n_published_node_ids * sizeof(char *));
    for (size_t n = 0; n < json_array_size(ids); n++) {
        const char *id = json_string_value(json_array_get(ids, n));
        status->published_node_ids[2 * n] = (char *)id;
        status->published_node_ids[2 * n + 1] = csi_worker_id_marked(c, id);
    }
}

static Csi__VolumeEntry *entry_of(struct csi_call *c, const json_t *row, bool is_shared,
                                  const json_t *pools)
{
    Csi__VolumeEntry *e = csi_new(c, &csi__volume_entry__descriptor);

    e->volume = csi_new(c, &csi__volume__descriptor);
    e->volume->volume_id = csi_volume_id(c, api_text_of(row, "name"), is_shared);
    e->volume->capacity_bytes = json_integer_value(json_object_get(row, "size_bytes"));
    e->status = csi_new(c, &csi__volume_status__descriptor);
    e->status->volume_condition =
        csi_condition(c, why_abnormal(find_pool(pools, api_text_of(row, "pool"))));
    set_published(c, e->status,
                  is_shared ? csi_export_workers(c, row) : csi_attached_workers(c, row));
    return e;
}

int csi_get_volume(struct csi_call *c)
{
    const Csi__VolumeId *q = c->request;
    struct csi_volume v;
    const json_t *row = csi_volume_find(c, q->volume_id, &v);
    const json_t *pools = row != NULL ? csi_api(c, "GET", NULL, "pools") : NULL;

    if (pools == NULL)
        return -1;
    c->response = entry_of(c, row, v.is_shared, pools);
    return 0;
}

/* Fills the response up to `count` entries. */
static int list_kind(struct csi_call *c, bool is_shared, const char *after, size_t count,
                     const json_t *pools)
{
    Csi__ListVolumesResponse *r = c->response;

    if (r->n_entries == count)
        return 0;
    const json_t *rows =
        csi_api(c, "GET", NULL, "%s?after=%s&limit=%zu", is_shared ? "volumes" : "images",
                csi_escape(c, after), count - r->n_entries);
    for (size_t n = 0; n < json_array_size(rows) && r->n_entries < count; n++)
        r->entries[r->n_entries++] = entry_of(c, json_array_get(rows, n), is_shared, pools);
    return rows != NULL ? 0 : -1;
}

/* The token may see beyond the prefix. There, only published volumes are known to be the driver's. */
static void drop_foreign(struct csi_call *c)
{
    Csi__ListVolumesResponse *r = c->response;
    const char *prefix = c->driver->config.prefix, *shared = csi_volume_id(c, prefix, true);
    size_t kept = 0;

    for (size_t n = 0; n < r->n_entries; n++) {
        const char *id = r->entries[n]->volume->volume_id;
        const char *own = strncmp(id, CSI_SHARED, strlen(CSI_SHARED)) == 0 ? shared : prefix;
        if (strncmp(id, own, strlen(own)) == 0 || r->entries[n]->status->n_published_node_ids > 0)
            r->entries[kept++] = r->entries[n];
    }
    r->n_entries = kept;
}

/* Images by name, then shared volumes by name. One more than a page shows whether another follows. */
int csi_list_volumes(struct csi_call *c)
{
    const Csi__ListVolumesRequest *q = c->request;
    Csi__ListVolumesResponse *r = c->response;
    const size_t page = csi_page_size(c, q->max_entries), skip = strlen(TOKEN_PREFIX);
    struct csi_volume after = {.name = ""};

    if (page == 0)
        return -1;
    if (q->starting_token[0] != '\0' && (strncmp(q->starting_token, TOKEN_PREFIX, skip) != 0 ||
                                         csi_volume_parse(c, q->starting_token + skip, &after) < 0))
        return csi_fail(c, GRPC_ABORTED, "starting_token is not from an earlier page");
    const json_t *pools = csi_api(c, "GET", NULL, "pools");
    r->entries = csi_alloc(c, (page + 1) * sizeof(void *));
    if (pools == NULL ||
        (!after.is_shared && list_kind(c, false, after.name, page + 1, pools) < 0) ||
        list_kind(c, true, after.is_shared ? after.name : "", page + 1, pools) < 0)
        return -1;
    if (r->n_entries > page) {
        r->n_entries = page;
        r->next_token = csi_format(c, TOKEN_PREFIX "%s", r->entries[page - 1]->volume->volume_id);
    }
    drop_foreign(c);
    return 0;
}

int csi_validate_volume(struct csi_call *c)
{
    const Csi__ValidateRequest *q = c->request;
    Csi__ValidateResponse *r = c->response;
    struct csi_volume v;

    if (csi_volume_find(c, q->volume_id, &v) == NULL)
        return -1;
    for (size_t n = 0; n < q->n_volume_capabilities; n++) {
        if (csi_capability_check(c, q->volume_capabilities[n], v.is_shared) < 0) {
            r->message = c->text;
            return 0;
        }
    }
    r->confirmed = csi_new(c, &csi__confirmed__descriptor);
    r->confirmed->n_volume_capabilities = q->n_volume_capabilities;
    r->confirmed->volume_capabilities = q->volume_capabilities;
    return 0;
}

int csi_get_capacity(struct csi_call *c)
{
    const Csi__GetCapacityRequest *q = c->request;
    Csi__GetCapacityResponse *r = c->response;
    struct csi_parameters p = csi_parameters_default(c);

    if (csi_parameters_parse(c, q->parameters, q->n_parameters, false, &p) < 0)
        return -1;
    const json_t *pools = csi_api(c, "GET", NULL, "pools");
    const json_t *pool = find_pool(pools, p.pool[0] != '\0' ? p.pool : "default");
    if (p.pool[0] == '\0' && json_array_size(pools) == 1) /* the default of a token for one pool */
        pool = json_array_get(pools, 0);
    r->available_capacity = json_integer_value(json_object_get(pool, "free_bytes"));
    return pools != NULL ? 0 : -1;
}
