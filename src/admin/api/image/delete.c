/*
 * Routes that delete images and volumes with options, and list hidden parents. A hidden parent is a
 * deleted image or volume whose data is still needed by clones or by kept snapshots.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "admin/api/cluster/dependents.h"
#include "admin/in_use.h"
#include "admin/json.h"

/* In the op's memory. */
struct deletion {
    char subject[MAP_SUBJECT_MAX];
    struct meta_command command;
};

static uint32_t flags_of(const struct map *m, const json_t *body)
{
    uint32_t flags = 0;

    if (body_flag(body, "any_order"))
        flags |= META_RETIRE_ANY_ORDER;
    if (body_flag(body, "keep_snapshots"))
        flags |= META_RETIRE_ANY_ORDER | META_RETIRE_KEEP_SNAPSHOTS;
    if (body_flag(body, "if_unused"))
        flags |= META_RETIRE_IF_UNUSED;
    if (!body_flag(body, "now") && map_config(m, SETTING_TRASH_KEEP) != 0)
        flags |= META_RETIRE_TO_TRASH;
    return flags;
}

static bool take_request(struct admin_op *op, struct deletion *d, struct problem *p)
{
    const bool is_volume = route_is_in(op->route, "volumes");
    const char *ref = admin_take_path(op);

    d->command = (struct meta_command){
        .kind = META_IMAGE_RETIRE,
        .image_retire = {.name = d->subject, .flags = flags_of(op->admin->map, op->body)}};
    if (ref == NULL) {
        admin_say_not_found(op, is_volume ? "volume" : "image", p);
        return false;
    }
    snprintf(d->subject, sizeof(d->subject), "%s%s", is_volume ? MAP_VOLUME_PREFIX : "", ref);
    return true;
}

static void refuse_in_use(struct admin_op *op, const struct map_image *i, enum reason reason,
                          const char *why)
{
    struct problem p;

    problem_set(&p, PROBLEM_SAFETY, "in_use", "%s is in use", map_image_title(op->admin->map, i));
    problem_reason(&p, reason);
    problem_why(&p, "%s", why);
    problem_action(&p, "%s, or delete it without --if-unused",
                   i->volume != 0 ? "remove its exports" : "stop and detach its clients");
    admin_answer_problem(op, &p);
}

/* Whether the map has a dependent of that kind. If so, `why` becomes "it is STATE to NAME". */
static bool has_holder(const struct admin_op *op, struct dependents_subject subject,
                       const char *kind, const char *state, char why[PROBLEM_TEXT_MAX])
{
    json_t *report = admin_dependents(op, &subject), *rows = dependents_select(report, kind);
    const bool has_any = json_array_size(rows) > 0;

    if (has_any)
        snprintf(why, PROBLEM_TEXT_MAX, "it is %s to %s", state,
                 body_text(json_array_get(rows, 0), "name"));
    json_decref(rows);
    json_decref(report);
    return has_any;
}

/* NFS clients need not say that they have mounted a volume. */
static bool is_exported(const struct admin_op *op, uint32_t volume, char why[PROBLEM_TEXT_MAX])
{
    return has_holder(op, (struct dependents_subject){DEPENDENTS_OF_VOLUME, .id = volume}, "export",
                      "exported", why);
}

static bool is_attached(const struct admin_op *op, uint64_t image, char why[PROBLEM_TEXT_MAX])
{
    return has_holder(op, (struct dependents_subject){DEPENDENTS_OF_IMAGE, .id = image},
                      "attachment", "attached", why);
}

/* Without attachments nobody can open a closed image, so silent and crowded nodes leave no doubt. */
static bool is_open(const struct map *m, const struct map_image *i, json_t *clients,
                    char why[PROBLEM_TEXT_MAX])
{
    for (size_t n = json_array_size(clients); n > 0 && i->is_closed; n--) {
        const char *name =
            json_string_value(json_object_get(json_array_get(clients, n - 1), "image"));
        if (name == NULL || strncmp(name, i->name, strlen(i->name)) != 0)
            json_array_remove(clients, n - 1);
    }
    return image_is_in_use(m, i, SESSION_THREAT_DELETE, clients, why);
}

static void submit(struct admin_op *op)
{
    const struct deletion *d = op->memory;

    op->u.call = (struct meta_call){.command = d->command};
    admin_submit(op);
}

static void admin_delete(struct admin_op *op)
{
    struct deletion *d = admin_memory(op, sizeof(*d));
    char why[PROBLEM_TEXT_MAX];
    struct problem p;

    if (admin_look_first(op))
        return;
    if (!take_request(op, d, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    const struct map_image *i = admin_image_of_subject(op->admin->map, d->subject);
    const bool must_be_unused =
        i != NULL && (d->command.image_retire.flags & META_RETIRE_IF_UNUSED) != 0;
    if (must_be_unused && i->volume == 0) {
        d->command.image_retire.image = i->id;
        d->command.image_retire.unused_epoch = i->epoch;
        admin_say(op, ADMIN_SAY_CLIENTS);
    } else if (must_be_unused && is_exported(op, i->volume, why)) {
        refuse_in_use(op, i, REASON_EXPORTED, why);
    } else {
        submit(op);
    }
}

static void admin_deleted(struct admin_op *op)
{
    const struct deletion *d = op->memory;
    char why[PROBLEM_TEXT_MAX];

    if (op->state != ADMIN_SAY) {
        admin_image_deleted(op);
        return;
    }
    const struct map_image *i = map_image(op->admin->map, d->command.image_retire.image);
    json_t *clients = admin_take_clients(op, true);
    if (i != NULL && is_attached(op, i->id, why))
        refuse_in_use(op, i, REASON_ATTACHED, why);
    else if (i != NULL && is_open(op->admin->map, i, clients, why))
        refuse_in_use(op, i, REASON_HAS_CLIENTS, why);
    else
        submit(op);
    json_decref(clients);
}

/* ---- Hidden parents ---- */

static void admin_hidden(struct admin_op *op)
{
    const struct map *m = op->admin->map;

    op->query.with_usage = false;
    for (uint32_t n = 0; n < m->trash_count; n++)
        op->query.with_usage = op->query.with_usage || m->trash[n].is_hidden;
    if (!admin_has_usage(op))
        return;
    json_t *list = json_array();
    for (uint32_t n = 0; n < m->trash_count; n++) {
        const struct map_trashed *t = &m->trash[n];
        if (!t->is_hidden)
            continue;
        const struct map_image *i = map_image(m, t->id);
        json_t *row = json_pack(
            "{s:o, s:s, s:s, s:s, s:o}", "id", json_sprintf("%llu", (unsigned long long)t->id),
            "name", t->name, "kind", i->volume != 0 ? "volume" : "image", "pool",
            map_pool(m, i->pool)->name, "deleted", admin_json_time(t->deleted_ms / 1000));
        admin_put_hidden_usage(op, i, row);
        json_array_append_new(list, row);
    }
    admin_answer(op, 200, list);
}

/* ---- Routes ---- */

static const struct field delete_fields[] = {
    {"now", FIELD_BOOLEAN, .text = "skip the trash and free the space now", .flag = "--now"},
    {"any_order", FIELD_BOOLEAN,
     .text = "even if it has snapshots or clones: what clones need stays hidden",
     .flag = "--any-order"},
    {"keep_snapshots", FIELD_BOOLEAN, .text = "like any_order, but its snapshots stay",
     .flag = "--keep-snapshots",
     .help = "like --any-order, but its snapshots stay and can be cloned"},
    {"if_unused", FIELD_BOOLEAN, .text = "refuse if it is attached, open or exported",
     .flag = "--if-unused", .help = "refuse if it is attached or open"},
    {0},
};

const struct route delete_routes[] = {
    {ROUTE(POST, "images/{name}/delete", ROLE_OPERATOR, SCOPE_IMAGE, "deleted image"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "deleteImageWithOptions",
     .query = consent_fields, .summary = "Delete an image with options", .body = delete_fields,
     .body_name = "DeleteRequest", .returns = "Deletion", .start = admin_delete,
     .finish = admin_deleted},

    {ROUTE(GET, "hidden", ROLE_VIEWER, SCOPE_ID_ROWS, NO_EVENT), .id = "listHiddenParents",
     .summary = "List hidden parents", .lists = "HiddenParent", .start = admin_catch_up,
     .finish = admin_hidden},

    {ROUTE(POST, "volumes/{name}/delete", ROLE_OPERATOR, SCOPE_VOLUME, "deleted volume"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "deleteVolumeWithOptions",
     .summary = "Delete a volume with options", .body = delete_fields, .body_name = "DeleteRequest",
     .returns = "Deletion", .start = admin_delete, .finish = admin_deleted},
    {0},
};
