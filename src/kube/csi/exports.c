#include "kube/csi/exports.h"

#include <string.h>

#include "host/api.h"

/* An NFS export, as it concerns one worker. */
struct export_view {
    const json_t *row;
    const char *network;
    const char *others; /* its other holders, separated by commas */
    bool is_current;    /* it is to the worker's present address */
    bool is_held;       /* the worker is among its holders */
};

/* A copy for strsep(). NULL if there are none. */
static char *holders_of(struct csi_call *c, const json_t *row)
{
    const char *holders = api_text_of(row, "holders");

    return holders[0] != '\0' ? csi_format(c, "%s", holders) : NULL;
}

static struct export_view view_of(struct csi_call *c, const json_t *row, const struct csi_worker *w)
{
    struct export_view e = {.row = row, .network = api_text_of(row, "network"), .others = ""};

    e.is_current = strcmp(e.network, w->address) == 0;
    for (char *rest = holders_of(c, row); rest != NULL;) {
        const char *name = strsep(&rest, ",");
        if (strcmp(name, w->name) == 0)
            e.is_held = true;
        else
            e.others = csi_list_with(c, e.others, name);
    }
    return e;
}

static bool is_own(const struct export_view *e)
{
    return e->is_held || (e->is_current && e->others[0] == '\0');
}

const json_t *csi_export_workers(struct csi_call *c, const json_t *row)
{
    const json_t *all = json_object_get(row, "exports");
    json_t *ids = csi_keep(c, json_array());

    for (size_t n = 0; n < json_array_size(all); n++) {
        const json_t *e = json_array_get(all, n);
        for (char *rest = holders_of(c, e); rest != NULL;)
            json_array_append_new(
                ids, json_sprintf("%s@%s", strsep(&rest, ","), api_text_of(e, "network")));
    }
    return ids;
}

/* ---- Requests ---- */

static const char *export_path(struct csi_call *c, const struct csi_volume *v, const char *network)
{
    return csi_format(c, "exports/%s:%s", csi_escape(c, v->name), csi_escape(c, network));
}

/* The kubelet applies fsGroup as root. A Service's NAT keeps a privileged source port privileged. */
static const json_t *add_export(struct csi_call *c, const struct csi_grant *g)
{
    json_t *body = json_pack("{s:s, s:s, s:s, s:b, s:b}", "volume", g->volume.name, "network",
                             g->worker.address, "squash", "none", "any_port", g->needs_any_port,
                             "read_only", g->is_read_only);

    return csi_api(c, "POST", body, "exports");
}

static int remove_export(struct csi_call *c, const struct csi_volume *v, const char *network)
{
    return csi_api(c, "DELETE", NULL, "%s", export_path(c, v, network)) != NULL
               ? 0
               : csi_ok_if_missing(c);
}

static int set_holders(struct csi_call *c, const struct csi_volume *v, const char *network,
                       const char *holders)
{
    json_t *body = json_pack("{s:s}", "holders", holders);

    return csi_api(c, "PATCH", body, "%s", export_path(c, v, network)) != NULL ? 0 : -1;
}

static int release(struct csi_call *c, const struct csi_volume *v, const struct export_view *e)
{
    return e->others[0] == '\0' ? remove_export(c, v, e->network)
                                : set_holders(c, v, e->network, e->others);
}

/* The export must be gone already, so that the worker cannot take its locks again. */
static int break_locks(struct csi_call *c, const struct csi_volume *v, const char *address)
{
    json_t *body = json_pack("{s:s}", "host", address);

    return csi_api(c, "POST", body, "%s/break-locks", v->path) != NULL ? 0 : csi_ok_if_missing(c);
}

/* ---- Granting ---- */

static int check_exclusive(struct csi_call *c, const struct csi_grant *g, const json_t *all)
{
    struct export_view e = {0};

    for (size_t n = 0; n < json_array_size(all); n++) {
        e = view_of(c, json_array_get(all, n), &g->worker);
        if (is_own(&e))
            return 0;
    }
    if (e.network == NULL)
        return 0;
    return csi_fail(c, GRPC_FAILED_PRECONDITION, "%s is still exported to %s", g->volume.id,
                    e.network);
}

/* Changes nothing that is in place. So an export of release 0.5 keeps any_port, on which its mounts
 * may depend. */
static int hold(struct csi_call *c, const struct csi_grant *g, const struct export_view *e)
{
    const json_t *row = e->row;

    if (row != NULL && json_is_true(json_object_get(row, "read_only")) != g->is_read_only)
        return csi_fail(c, GRPC_ALREADY_EXISTS, "%s is already exported %s to %s", g->volume.id,
                        g->is_read_only ? "read-write" : "read-only", g->worker.address);
    if ((g->needs_any_port && !json_is_true(json_object_get(row, "any_port"))) ||
        strcmp(api_text_of(row, "squash"), "none") != 0)
        row = add_export(c, g);
    if (row == NULL)
        return -1;
    if (e->is_held)
        return 0;
    return set_holders(c, &g->volume, g->worker.address,
                       csi_list_with(c, e->others, g->worker.name));
}

/* The old address goes first, or a reader and a writer that swap addresses would wait for each other.
 * Its locks stay, because the worker may still rely on them. */
int csi_export_grant(struct csi_call *c, const struct csi_grant *g, const json_t *row)
{
    const json_t *all = json_object_get(row, "exports");
    struct export_view current = {.others = ""};

    if (g->is_exclusive && check_exclusive(c, g, all) < 0)
        return -1;
    for (size_t n = 0; n < json_array_size(all); n++) {
        const struct export_view e = view_of(c, json_array_get(all, n), &g->worker);
        if (e.is_current)
            current = e;
        else if (e.is_held && release(c, &g->volume, &e) < 0)
            return -1;
    }
    return hold(c, g, &current);
}

/* ---- Revoking ---- */

int csi_export_revoke(struct csi_call *c, const struct csi_volume *v, const struct csi_worker *w,
                      const json_t *row)
{
    const json_t *all = json_object_get(row, "exports");
    bool has_current = false;

    for (size_t n = 0; n < json_array_size(all); n++) {
        const struct export_view e = view_of(c, json_array_get(all, n), w);
        has_current |= e.is_current;
        if (!is_own(&e))
            continue;
        if (release(c, v, &e) < 0 || (e.others[0] == '\0' && break_locks(c, v, e.network) < 0))
            return -1;
    }
    /* An earlier call may have ended between the export and its locks. */
    return has_current ? 0 : break_locks(c, v, w->address);
}

int csi_export_revoke_all(struct csi_call *c, const struct csi_volume *v, const json_t *row)
{
    const json_t *all = json_object_get(row, "exports");

    for (size_t n = 0; n < json_array_size(all); n++) {
        const char *network = api_text_of(json_array_get(all, n), "network");
        if (remove_export(c, v, network) < 0 || break_locks(c, v, network) < 0)
            return -1;
    }
    return 0;
}
