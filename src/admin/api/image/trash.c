/*
 * Routes that delete images, and list, restore and purge the trash, which holds the deleted images
 * that can still be restored. A path names such an image by its former name, or by its number,
 * which may also be written as id:NUMBER.
 */

#include "admin/internal.h"

#include "admin/json.h"
#include "base/text.h"
#include "meta/leader/trash.h"

static json_t *json_trashed(const struct map *m, const struct map_trashed *t)
{
    const struct map_image *i = map_image(m, t->id);
    const struct map_pool *pool = i != NULL ? map_pool(m, i->pool) : NULL;
    uint64_t until_ms = trash_expiry_ms(m, t);
    json_int_t snapshots = 0;

    for (uint32_t n = 0; n < m->snapshots_count; n++)
        snapshots += m->snapshots[n].image == t->id;
    return json_pack("{s:o, s:s, s:I, s:I, s:s, s:o, s:o}", "id",
                     json_sprintf("%llu", (unsigned long long)t->id), "name", t->name, "size_bytes",
                     (json_int_t)(i != NULL ? i->size : 0), "snapshots", snapshots, "pool",
                     pool != NULL ? pool->name : "", "deleted",
                     admin_json_time(t->deleted_ms / 1000), "until",
                     admin_json_time(until_ms / 1000));
}

static void admin_trash(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->trash_count; i++) {
        if (!m->trash[i].is_hidden)
            json_array_append_new(list, json_trashed(m, &m->trash[i]));
    }
    admin_answer(op, 200, list);
}

/* ---- Deleting ---- */

static void image_delete(struct admin_op *op, enum meta_kind kind)
{
    const char *ref = admin_take_path(op);

    if (ref == NULL) {
        admin_answer_not_found(op, "image");
        return;
    }
    if (kind == META_IMAGE_TRASH)
        op->u.call.command =
            (struct meta_command){.kind = META_IMAGE_TRASH, .image_trash = {.name = ref}};
    else
        op->u.call.command =
            (struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = ref}};
    admin_submit(op);
}

static void admin_image_delete(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    bool has_trash = m != NULL && map_config(m, SETTING_TRASH_KEEP) != 0;

    image_delete(op, has_trash ? META_IMAGE_TRASH : META_IMAGE_DELETE);
}

static void admin_image_delete_now(struct admin_op *op)
{
    image_delete(op, META_IMAGE_DELETE);
}

void admin_image_deleted(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct map_trashed *t = map_trashed(m, op->u.call.result.id);

    admin_answer(op, 200,
                 json_pack("{s:s, s:b, s:o, s:b}", "name", op->subject, "deleted", true, "trash",
                           t != NULL && !t->is_hidden ? json_trashed(m, t) : json_null(), "hidden",
                           t != NULL && t->is_hidden));
}

/* ---- What is in it ---- */

static void trashed_command(struct admin_op *op, enum meta_kind kind, const char *new_name)
{
    const struct map_trashed *t = map_trashed_by_name(op->admin->map, op->name);
    struct problem p;
    uint64_t number;

    if (t == NULL) {
        problem_set(&p, PROBLEM_NOT_FOUND, "image_not_found",
                    "there is no image %.128s in the trash", op->name);
        problem_why(
            &p, "it was never there, or it was purged because it expired or its space was needed");
        problem_action(&p, "see what is there with skerry trash list");
        admin_submit_missing(op, kind, &p);
        return;
    }
    if (str_to_u64(op->name, &number) && number != t->id &&
        map_trashed(op->admin->map, number) != NULL) {
        problem_set(&p, PROBLEM_USAGE, "ambiguous",
                    "%.20s is the name of one image in the trash, and the number of another",
                    op->name);
        problem_action(&p, "use id:%llu for the first, or id:%llu for the second",
                       (unsigned long long)t->id, (unsigned long long)number);
        admin_answer_problem(op, &p);
        return;
    }
    if (kind == META_IMAGE_PURGE)
        op->u.call.command =
            (struct meta_command){.kind = META_IMAGE_PURGE, .image_purge = {.image = t->id}};
    else
        op->u.call.command = (struct meta_command){
            .kind = META_IMAGE_RESTORE, .image_restore = {.image = t->id, .new_name = new_name}};
    admin_submit(op);
}

static void admin_trash_purge(struct admin_op *op)
{
    if (!admin_look_first(op))
        trashed_command(op, META_IMAGE_PURGE, NULL);
}

static void admin_trash_purged(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->name, "purged", true));
}

static void admin_trash_restore(struct admin_op *op)
{
    const char *name = body_text(op->body, "name");
    struct problem p;

    if (admin_look_first(op))
        return;
    if (name == NULL || admin_take_name(op, name, &p))
        trashed_command(op, META_IMAGE_RESTORE, name);
    else
        admin_answer_problem(op, &p);
}

static void admin_trash_restored(struct admin_op *op)
{
    const struct map_image *i = map_image(op->admin->map, op->u.call.result.id);

    if (i == NULL || !map_image_is_device(i))
        admin_answer_deleted(op, "image");
    else
        admin_answer(op, 200, admin_json_image(op->admin->map, i, op->admin->endpoints.nbd));
}

/* ---- Routes ---- */

static const struct field restore_fields[] = {
    {"name", FIELD_STRING, .text = "a new name (default: its former one)"},
    {0},
};

const struct route trash_routes[] = {
    {ROUTE(DELETE, "images/{name}", ROLE_OPERATOR, SCOPE_IMAGE, "deleted image"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "deleteImage", .query = consent_fields,
     .summary = "Delete an image", .returns = "Deletion", .start = admin_image_delete,
     .finish = admin_image_deleted},

    {ROUTE(DELETE, "images/{name}/now", ROLE_OPERATOR, SCOPE_IMAGE, "deleted image"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "deleteImagePermanently",
     .query = consent_fields, .summary = "Delete an image permanently", .returns = "Deletion",
     .start = admin_image_delete_now, .finish = admin_image_deleted},

    {ROUTE(GET, "trash", ROLE_VIEWER, SCOPE_ID_ROWS, NO_EVENT), .id = "listTrash",
     .summary = "List the trash", .lists = "Trashed", .start = admin_catch_up,
     .finish = admin_trash},

    {ROUTE(POST, "trash/{name}/restore", ROLE_OPERATOR, SCOPE_TRASHED, "brought back image"),
     .event_flags = EVENT_EVERYDAY, .id = "restoreImage", .summary = "Restore an image",
     .body = restore_fields, .returns = "Image", .start = admin_trash_restore,
     .finish = admin_trash_restored},

    {ROUTE(DELETE, "trash/{name}", ROLE_OPERATOR, SCOPE_TRASHED, "purged image"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "purgeImage",
     .summary = "Purge an image", .returns = "Purged", .start = admin_trash_purge,
     .finish = admin_trash_purged},
    {0},
};
