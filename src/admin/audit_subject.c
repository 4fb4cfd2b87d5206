/*
 * Finds the name of the image, snapshot or other thing that a request changes, so that the audit
 * log can be searched for that name. The route's scope rule (scope.h) says which kind of thing it
 * is.
 */

#include <stdio.h>

#include "admin/audit.h"
#include "admin/internal.h"

/* A deleted image goes by the name that it had. */
static void name_image(const struct map *m, uint64_t image, char dst[MAP_SUBJECT_MAX])
{
    const struct map_trashed *trashed = map_trashed(m, image);

    if (trashed != NULL)
        str_copy(dst, MAP_SUBJECT_MAX, trashed->name);
    else
        map_subject(m, map_image(m, image), dst);
}

bool admin_audit_image_name(const struct map *m, const char *given, char dst[MAP_SUBJECT_MAX])
{
    const struct map_image *i = admin_image_of_subject(m, given);

    map_subject(m, i, dst);
    return i != NULL;
}

static void resolve_snapshot(const struct map *m, const char *given, struct audit_subject *out)
{
    const struct map_snapshot *t = admin_find_snapshot(m, given);
    char image[MAP_SUBJECT_MAX];

    if (t == NULL)
        return;
    name_image(m, t->image, image);
    snprintf(out->name, sizeof(out->name), "%s@%s", image, t->name);
    map_snapshot_ref(m, t, out->ref);
}

static void resolve_volume(const struct map *m, const char *given, struct audit_subject *out)
{
    if (given != NULL && subject_find_volume(m, given, out->ref) != 0)
        str_copy(out->name, sizeof(out->name), map_volume_by_name(m, given)->name);
}

/* The path has VOLUME:NETWORK. */
static void resolve_export(struct admin_op *op, struct audit_subject *out)
{
    char volume[sizeof(op->name)], text[MAP_NETWORK_STR];
    struct map_network network;

    if (!admin_export_parse(op, volume, &network))
        return;
    resolve_volume(op->admin->map, volume, out);
    map_network_format(&network, text, sizeof(text));
    snprintf(out->detail, sizeof(out->detail), "network=%s", text);
}

static void resolve_osd(const struct map *m, const char *given, struct audit_subject *out)
{
    const struct map_osd *osd = map_osd(m, admin_osd_number(given));
    const struct map_node *node = osd != NULL ? map_node(m, osd->node) : NULL;

    if (node == NULL)
        return;
    snprintf(out->name, sizeof(out->name), "osd.%u", osd->id);
    snprintf(out->detail, sizeof(out->detail), "node=%s", node->name);
}

static void resolve_s3_key(const struct map *m, const char *given, struct audit_subject *out)
{
    const struct map_s3_key *key = map_s3_key_by_access(m, given);

    if (key != NULL)
        snprintf(out->detail, sizeof(out->detail), "user=%s", key->user);
}

void admin_audit_resolve(struct admin_op *op)
{
    struct audit_subject *out = &op->origin.subject;
    const enum scope_rule rule = op->route->scope;
    const struct map *m = op->admin->map;
    uint64_t image = 0;

    if (op->route->method == ROUTE_GET || m == NULL)
        return;
    *out = (struct audit_subject){0};
    if (rule == SCOPE_IMAGE)
        image = subject_find_image(m, op->name, out->ref);
    else if (rule == SCOPE_TRASHED)
        image = subject_find_trashed(m, op->name, out->ref);
    else if (rule == SCOPE_SNAPSHOT)
        resolve_snapshot(m, op->name, out);
    else if (rule == SCOPE_VOLUME || (rule == SCOPE_CLOSED && route_is_in(op->route, "volumes")))
        resolve_volume(m, op->name, out);
    else if (rule == SCOPE_NEW_EXPORT)
        resolve_volume(m, body_text(op->body, "volume"), out);
    else if (rule == SCOPE_EXPORT)
        resolve_export(op, out);
    else if (route_is_in(op->route, "osds"))
        resolve_osd(m, op->name, out);
    else if (route_is_in(op->route, "s3-keys"))
        resolve_s3_key(m, op->name, out);
    if (image != 0)
        name_image(m, image, out->name);
}
