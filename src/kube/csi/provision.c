/* The CSI controller's calls that create, clone, expand, modify and delete volumes. */

#include <string.h>

#include "base/text.h"
#include "host/api.h"
#include "kube/csi/methods.h"
#include "kube/csi/names.h"
#include "kube/csi/options.h"
#include "kube/csi/secrets.h"
#include "meta/map/map.h"

/* Below these, mkfs leaves out the journal, or refuses. */
enum { EXT4_SIZE_MIN = 16 << 20, XFS_SIZE_MIN = 300 << 20 };

struct order {
    const char *name;
    bool is_shared;
    struct csi_parameters parameters;
    const Csi__CapacityRange *range;
    int64_t size_min;
    const char *source; /* an id, or NULL */
    bool is_from_snapshot;
    const char *source_label; /* lets a retry compare sources, even after they are deleted */
};

static int64_t size_of(const json_t *row)
{
    return json_integer_value(json_object_get(row, "size_bytes"));
}

static int set_limits(struct csi_call *c, const struct csi_volume *v,
                      const struct csi_parameters *p)
{
    json_t *limits = v->is_shared ? p->shared_limits : p->image_limits;

    if (json_object_size(limits) == 0)
        return 0;
    return csi_api(c, "PATCH", json_incref(limits), "%s", v->path) != NULL ? 0 : -1;
}

/* ---- CreateVolume ---- */

static int take_source(struct csi_call *c, const Csi__ContentSource *source, struct order *o)
{
    if ((source->snapshot == NULL) == (source->volume == NULL))
        return csi_fail(c, GRPC_INVALID_ARGUMENT, "a source is either a snapshot or a volume");
    o->is_from_snapshot = source->snapshot != NULL;
    o->source = o->is_from_snapshot ? source->snapshot->snapshot_id : source->volume->volume_id;
    o->source_label = csi_format(c, "csi-source=%s", csi_word(c, o->source));
    o->is_shared = strncmp(o->source, CSI_SHARED, strlen(CSI_SHARED)) == 0;
    return 0;
}

static int take_order(struct csi_call *c, const Csi__CreateVolumeRequest *q, struct order *o)
{
    *o = (struct order){.name =
                            csi_format(c, "%s%s", c->driver->config.prefix, csi_word(c, q->name)),
                        .parameters = csi_parameters_default(c),
                        .range = q->capacity_range,
                        .source_label = "csi-source=none"};
    for (size_t n = 0; n < q->n_volume_capabilities; n++)
        o->is_shared |= csi_capability_needs_nfs(q->volume_capabilities[n]);
    if (q->volume_content_source != NULL && take_source(c, q->volume_content_source, o) < 0)
        return -1;
    for (size_t n = 0; n < q->n_volume_capabilities; n++) {
        const Csi__VolumeCapability *k = q->volume_capabilities[n];
        if (csi_capability_check(c, k, o->is_shared) < 0)
            return -1;
        if (!o->is_shared && k->mount != NULL && o->size_min < XFS_SIZE_MIN)
            o->size_min = strcmp(k->mount->fs_type, "xfs") == 0 ? XFS_SIZE_MIN : EXT4_SIZE_MIN;
    }
    if (csi_parameters_parse(c, q->parameters, q->n_parameters, false, &o->parameters) < 0)
        return -1;
    if (o->is_shared && o->parameters.needs_dhchap)
        return csi_fail(c, GRPC_INVALID_ARGUMENT,
                        "a shared volume uses NFS, which cannot authenticate: use a StorageClass "
                        "without the parameter authentication");
    return csi_parameters_parse(c, q->mutable_parameters, q->n_mutable_parameters, true,
                                &o->parameters);
}

static bool is_in_pool(const struct order *o, const json_t *row)
{
    return o->parameters.pool[0] == '\0' ||
           strcmp(api_text_of(row, "pool"), o->parameters.pool) == 0;
}

/* Returns the route that clones it, and raises the order's size to the source's. */
static const char *find_source(struct csi_call *c, struct order *o)
{
    struct csi_volume v;
    const json_t *row = o->is_from_snapshot ? csi_snapshot_find(c, o->source, "")
                                            : csi_volume_find(c, o->source, &v);

    if (row == NULL)
        return NULL;
    const bool is_near = o->is_from_snapshot
                             ? csi_snapshot_find(c, o->source, o->parameters.pool) != NULL
                             : is_in_pool(o, row);
    if (!is_near) {
        if (!o->is_from_snapshot || c->code == GRPC_NOT_FOUND)
            csi_set_error(c, GRPC_INVALID_ARGUMENT,
                          "%s is not in pool %s, and a clone stays in its source's pool: use the "
                          "source's StorageClass",
                          o->source, o->parameters.pool);
        return NULL;
    }
    if (size_of(row) > o->size_min)
        o->size_min = size_of(row);
    return o->is_from_snapshot
               ? csi_format(c, "snapshots/%s/clone", csi_escape(c, api_text_of(row, "ref")))
               : csi_format(c, "images/%s/clone", csi_escape(c, o->source));
}

static json_t *create(struct csi_call *c, struct order *o)
{
    const struct csi_parameters *p = &o->parameters;
    const char *route = o->source != NULL ? find_source(c, o) : o->is_shared ? "volumes" : "images";
    const int64_t size = route != NULL ? csi_size_choose(c, o->range, o->size_min) : -1;
    const char *labels = o->source_label;

    if (size < 0)
        return NULL;
    if (p->needs_dhchap)
        labels = csi_list_with(c, labels, CSI_DHCHAP_LABEL);
    if (name_is_valid(p->claim_namespace) && name_is_valid(p->claim))
        labels = csi_format(c, "%s,namespace=%s,claim=%s", labels, p->claim_namespace, p->claim);
    json_t *body = json_pack("{s:s, s:I, s:s, s:b}", "name", o->name, "size_bytes",
                             (json_int_t)size, "labels", labels, "exist_ok", true);
    if (!o->is_shared)
        json_object_set_new(body, "closed", json_true());
    if (o->source == NULL && p->pool[0] != '\0')
        json_object_set_new(body, "pool", json_string(p->pool));
    return csi_api(c, "POST", body, "%s", route);
}

static int refuse_existing(struct csi_call *c, const struct order *o, const char *difference)
{
    return csi_fail(c, GRPC_ALREADY_EXISTS, "%s exists with another %s", o->name, difference);
}

static int check_matches(struct csi_call *c, const struct order *o, const json_t *row)
{
    if (!csi_size_fits(o->range, size_of(row)))
        return refuse_existing(c, o, "size");
    if (!is_in_pool(o, row))
        return refuse_existing(c, o, "pool");
    if (!map_labels_match(api_text_of(row, "labels"), o->source_label))
        return refuse_existing(c, o, "source");
    if (map_labels_match(api_text_of(row, "labels"), CSI_DHCHAP_LABEL) !=
        o->parameters.needs_dhchap)
        return refuse_existing(c, o, "authentication");
    return 0;
}

int csi_create_volume(struct csi_call *c)
{
    const Csi__CreateVolumeRequest *q = c->request;
    Csi__CreateVolumeResponse *r = c->response;
    struct csi_volume v;
    struct order o;

    if (take_order(c, q, &o) < 0)
        return -1;
    if (csi_volume_find(c, csi_volume_id(c, o.name, !o.is_shared), &v) != NULL)
        return refuse_existing(c, &o, "access mode");
    if (c->code != GRPC_NOT_FOUND)
        return -1;
    char *id = csi_volume_id(c, o.name, o.is_shared);
    const json_t *row = csi_volume_find(c, id, &v);
    if (row == NULL && c->code == GRPC_NOT_FOUND)
        row = create(c, &o);
    if (row == NULL || check_matches(c, &o, row) < 0 || set_limits(c, &v, &o.parameters) < 0)
        return -1;
    r->volume = csi_new(c, &csi__volume__descriptor);
    r->volume->volume_id = id;
    r->volume->capacity_bytes = size_of(row);
    r->volume->content_source = q->volume_content_source;
    return 0;
}

/* ---- The rest of its life ---- */

/* Past the trash: a class that wants to keep data says so with its reclaim policy. */
int csi_delete_volume(struct csi_call *c)
{
    const Csi__VolumeId *q = c->request;
    struct csi_volume v;

    if (csi_volume_parse(c, q->volume_id, &v) < 0)
        return csi_ok_if_missing(c);
    json_t *body =
        json_pack("{s:b, s:b, s:b}", "keep_snapshots", true, "if_unused", true, "now", true);
    return csi_api(c, "POST", body, "%s/delete", v.path) != NULL ? 0 : csi_ok_if_missing(c);
}

int csi_expand_volume(struct csi_call *c)
{
    const Csi__ControllerExpandRequest *q = c->request;
    Csi__ControllerExpandResponse *r = c->response;
    struct csi_volume v;
    const json_t *row = csi_volume_find(c, q->volume_id, &v);

    if (row == NULL)
        return -1;
    r->node_expansion_required = !v.is_shared;
    r->capacity_bytes = size_of(row);
    if (csi_size_fits(q->capacity_range, r->capacity_bytes))
        return 0;
    r->capacity_bytes = csi_size_choose(c, q->capacity_range, size_of(row));
    if (r->capacity_bytes < 0)
        return -1;
    json_t *body = json_pack("{s:I}", "size_bytes", (json_int_t)r->capacity_bytes);
    return csi_api(c, "PATCH", body, "%s", v.path) != NULL ? 0 : -1;
}

int csi_modify_volume(struct csi_call *c)
{
    const Csi__ControllerModifyRequest *q = c->request;
    struct csi_parameters p = csi_parameters_default(c);
    struct csi_volume v;

    if (csi_volume_find(c, q->volume_id, &v) == NULL ||
        csi_parameters_parse(c, q->mutable_parameters, q->n_mutable_parameters, true, &p) < 0)
        return -1;
    return set_limits(c, &v, &p);
}
