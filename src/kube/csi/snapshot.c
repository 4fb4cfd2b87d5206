/*
 * The CSI controller's calls that create, delete and list snapshots. A snapshot outlives its
 * volume.
 */

#include <string.h>
#include <time.h>

#include "base/date.h"
#include "host/api.h"
#include "kube/csi/methods.h"
#include "kube/csi/names.h"
#include "kube/csi/options.h"

static Csi__SnapshotEntry *entry_of(struct csi_call *c, const json_t *row)
{
    Csi__SnapshotEntry *e = csi_new(c, &csi__snapshot_entry__descriptor);
    Csi__Snapshot *s = csi_new(c, &csi__snapshot__descriptor);
    const char *made = api_text_of(row, "made");
    int64_t made_ms;

    e->snapshot = s;
    s->snapshot_id = csi_snapshot_id(c, row);
    s->source_volume_id = csi_snapshot_source(c, row);
    s->size_bytes = json_integer_value(json_object_get(row, "size_bytes"));
    s->ready_to_use = true;
    s->creation_time = csi_new(c, &csi__timestamp__descriptor);
    if (date_parse((struct slice){made, strlen(made)}, &made_ms))
        s->creation_time->seconds = made_ms / 1000;
    return e;
}

static const json_t *take(struct csi_call *c, const char *source, const char *name)
{
    struct csi_volume v;

    if (csi_volume_find(c, source, &v) == NULL)
        return NULL;
    json_t *body = json_pack("{s:s, s:[s], s:b}", "name", name, "images", source, "exist_ok", true);
    if (csi_api(c, "POST", body, "snapshots") == NULL)
        return NULL;
    return csi_snapshot_find(c, csi_format(c, "%s@%s", source, name), "");
}

int csi_create_snapshot(struct csi_call *c)
{
    const Csi__CreateSnapshotRequest *q = c->request;
    const char *name = csi_word(c, q->name);

    for (size_t n = 0; n < q->n_parameters; n++) {
        if (strncmp(q->parameters[n]->key, CSI_RESERVED, strlen(CSI_RESERVED)) != 0)
            return csi_fail(c, GRPC_INVALID_ARGUMENT,
                            "unknown parameter \"%.100s\": a VolumeSnapshotClass takes none",
                            q->parameters[n]->key);
    }
    /* In CSI, a snapshot's name is unique across all volumes. */
    const json_t *rows = csi_api(c, "GET", NULL, "snapshots?limit=1&snapshot=%s", name);
    if (rows == NULL)
        return -1;
    const json_t *row =
        json_array_size(rows) > 0 ? json_array_get(rows, 0) : take(c, q->source_volume_id, name);
    if (row == NULL)
        return -1;
    if (strcmp(csi_snapshot_source(c, row), q->source_volume_id) != 0)
        return csi_fail(c, GRPC_ALREADY_EXISTS, "the name is taken by %s", csi_snapshot_id(c, row));
    c->response = entry_of(c, row);
    return 0;
}

int csi_delete_snapshot(struct csi_call *c)
{
    const Csi__SnapshotId *q = c->request;
    const json_t *row = csi_snapshot_find(c, q->snapshot_id, "");

    if (row == NULL ||
        csi_api(c, "DELETE", NULL, "snapshots/%s", csi_escape(c, api_text_of(row, "ref"))) == NULL)
        return csi_ok_if_missing(c);
    return 0;
}

/* A source is matched by prefix, because only that filter finds the snapshots of a deleted volume. */
static const json_t *find_candidates(struct csi_call *c, const Csi__ListSnapshotsRequest *q,
                                     size_t count)
{
    struct csi_volume v = {.name = c->driver->config.prefix};

    if (q->snapshot_id[0] != '\0') {
        json_t *row = csi_snapshot_find(c, q->snapshot_id, "");
        return row != NULL ? csi_keep(c, json_pack("[O]", row)) : NULL;
    }
    if (q->source_volume_id[0] != '\0' && csi_volume_parse(c, q->source_volume_id, &v) < 0)
        return NULL;
    const json_t *rows = csi_api(c, "GET", NULL, "snapshots?prefix=%s&after=%s&limit=%zu",
                                 csi_escape(c, v.name), csi_escape(c, q->starting_token), count);
    if (rows == NULL && c->code == GRPC_INVALID_ARGUMENT)
        csi_set_error(c, GRPC_ABORTED, "starting_token is not from an earlier page");
    return rows;
}

int csi_list_snapshots(struct csi_call *c)
{
    const Csi__ListSnapshotsRequest *q = c->request;
    Csi__ListSnapshotsResponse *r = c->response;
    const size_t page = csi_page_size(c, q->max_entries);
    const json_t *rows = page != 0 ? find_candidates(c, q, page + 1) : NULL;

    if (rows == NULL)
        return csi_ok_if_missing(c);
    r->entries = csi_alloc(c, page * sizeof(void *));
    for (size_t n = 0; n < json_array_size(rows) && n < page; n++) {
        Csi__SnapshotEntry *e = entry_of(c, json_array_get(rows, n));
        if (q->source_volume_id[0] == '\0' ||
            strcmp(q->source_volume_id, e->snapshot->source_volume_id) == 0)
            r->entries[r->n_entries++] = e;
    }
    if (json_array_size(rows) > page)
        r->next_token = (char *)api_text_of(json_array_get(rows, page - 1), "ref");
    return 0;
}
