/*
 * Routes that list, add and grow the disks of this node's machine, and rewrap their encryption
 * keys.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

/* ---- Adding one ---- */

static void admin_on_disk(struct admin_disk *d)
{
    struct admin_op *op = container_of(d, struct admin_op, u.disk);
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

static void admin_send_disk(struct admin_op *op)
{
    op->state = ADMIN_DISK;
    op->busy = true;
    op->admin->config.disk_add(op->admin->config.arg, &op->u.disk);
}

/* The node validates the name. One that is cut here is still too long for it. */
static bool admin_disk_parse_key(struct admin_disk *d, json_t *body, struct problem *p)
{
    const char *name = body_text(body, "key_name");
    const bool is_declined = json_is_false(json_object_get(body, "encrypt"));

    if (name != NULL && (name[0] == '\0' || is_declined)) {
        problem_set(p, PROBLEM_USAGE, "usage",
                    is_declined ? "an unencrypted disk takes no key name"
                                : "the key name is empty");
        return false;
    }
    snprintf(d->key_name, sizeof(d->key_name), "%s", name != NULL ? name : "");
    d->encrypt = is_declined                                  ? ADMIN_ENCRYPT_NO
                 : name != NULL || body_flag(body, "encrypt") ? ADMIN_ENCRYPT_YES
                                                              : ADMIN_ENCRYPT_DEFAULT;
    return true;
}

static bool admin_disk_parse(struct admin_op *op, json_t *body, struct problem *p)
{
    const char *path = body_text(body, "path");
    struct admin_disk *d = &op->u.disk;
    const char *device = body_text(body, "log");
    d->log[0] = '\0';
    if (path[0] != '/' || !str_copy(d->path, sizeof(d->path), path) ||
        (device != NULL && ((device[0] != '/' && strcmp(device, "self") != 0) ||
                            !str_copy(d->log, sizeof(d->log), device)))) {
        problem_set(p, PROBLEM_USAGE, "invalid_path",
                    "the path of a disk must be absolute and at most %d bytes long",
                    HTTP_PATH_MAX - 1);
        return false;
    }
    d->size = body_number(body, "size_bytes", 0);
    d->log_blocks = body_number(body, "log_blocks", 0);
    d->sparse = body_flag(body, "sparse");
    d->force = body_flag(body, "force");
    return admin_disk_parse_key(d, body, p);
}

static void admin_disk_add(struct admin_op *op)
{
    struct problem p;
    if (!admin_disk_parse(op, op->body, &p)) {
        admin_answer_problem(op, &p);
    } else {
        op->u.disk.done = admin_on_disk;
        admin_begin(op, admin_send_disk);
    }
}

static void admin_disk_added(struct admin_op *op)
{
    const struct admin_disk *d = &op->u.disk;
    if (d->problem.kind != PROBLEM_NONE) {
        admin_answer_problem(op, &d->problem);
        return;
    }
    char name[24];
    snprintf(name, sizeof(name), "osd.%u", d->osd);
    admin_answer(
        op, 201,
        json_pack("{s:i, s:s, s:s, s:o, s:I, s:b, s:I, s:o?, s:s?, s:b}", "id", (int)d->osd, "name",
                  name, "node", op->admin->config.node_name, "path", problem_text(d->path),
                  "size_bytes", (json_int_t)d->size_bytes, "returned", d->is_back, "flush_us",
                  (json_int_t)((d->flush_ns + 999) / 1000), "log",
                  d->log[0] != '\0' ? problem_text(d->log) : NULL, "key_name",
                  d->key_name[0] != '\0' ? d->key_name : NULL, "index_on_hdd", d->index_on_hdd));
}

/* ---- Growing one ---- */

static void admin_send_growth(struct admin_op *op)
{
    op->state = ADMIN_DISK;
    op->busy = true;
    op->admin->config.disk_grow(op->admin->config.arg, &op->u.disk);
}

static void admin_disk_grow(struct admin_op *op)
{
    const struct map *map = op->admin->map;

    op->u.disk = (struct admin_disk){
        .osd = admin_osd_number(op->name),
        .size = body_number(op->body, "size_bytes", 0),
        .sparse = body_flag(op->body, "sparse"),
        .done = admin_on_disk,
    };
    if (map == NULL || map_osd(map, op->u.disk.osd) == NULL)
        admin_answer_not_found(op, "osd");
    else
        admin_begin(op, admin_send_growth);
}

static void admin_disk_grown(struct admin_op *op)
{
    const struct admin_disk *d = &op->u.disk;

    if (d->problem.kind != PROBLEM_NONE) {
        admin_answer_problem(op, &d->problem);
        return;
    }
    admin_answer(op, 200,
                 json_pack("{s:o, s:o, s:I, s:I}", "name", json_sprintf("osd.%u", d->osd), "path",
                           problem_text(d->path), "size_bytes", (json_int_t)d->size_bytes,
                           "added_bytes", (json_int_t)d->added_bytes));
}

/* ---- Rewrapping its key ---- */

static void admin_send_rewrap(struct admin_op *op)
{
    op->state = ADMIN_DISK;
    op->busy = true;
    op->admin->config.disk_rewrap(op->admin->config.arg, &op->u.disk);
}

static void admin_disk_rewrap(struct admin_op *op)
{
    const struct map *map = op->admin->map;
    struct problem p;

    op->u.disk = (struct admin_disk){.osd = admin_osd_number(op->name), .done = admin_on_disk};
    if (map == NULL || map_osd(map, op->u.disk.osd) == NULL)
        admin_answer_not_found(op, "osd");
    else if (!admin_disk_parse_key(&op->u.disk, op->body, &p))
        admin_answer_problem(op, &p);
    else
        admin_begin(op, admin_send_rewrap);
}

static void admin_disk_rewrapped(struct admin_op *op)
{
    const struct admin_disk *d = &op->u.disk;

    if (d->problem.kind != PROBLEM_NONE)
        admin_answer_problem(op, &d->problem);
    else
        admin_answer(op, 200,
                     json_pack("{s:o, s:s}", "name", json_sprintf("osd.%u", d->osd), "key_name",
                               d->key_name));
}

/* ---- Which there are ---- */

static void admin_on_disks(struct admin_disks *q)
{
    struct admin_op *op = container_of(q, struct admin_op, u.disks);
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

static void admin_disks(struct admin_op *op)
{
    struct admin_disks *q = &op->u.disks;
    q->rows = admin_memory(op, ADMIN_DISKS_MAX * sizeof(q->rows[0]));
    q->done = admin_on_disks;
    op->state = ADMIN_DISK;
    op->busy = true;
    op->admin->config.disks(op->admin->config.arg, q);
}

static json_t *admin_json_disk(const struct admin_disk_row *row)
{
    return json_pack("{s:s, s:I, s:o, s:b, s:s?, s:o}", "path", row->path, "size_bytes",
                     (json_int_t)row->size_bytes, "model",
                     row->model[0] != '\0' ? problem_text(row->model) : json_null(), "free",
                     row->code == NULL, "code", row->code, "why",
                     row->code != NULL ? problem_text(row->why) : json_null());
}

static void admin_disks_listed(struct admin_op *op)
{
    const struct admin_disks *q = &op->u.disks;
    if (q->problem.kind != PROBLEM_NONE) {
        admin_answer_problem(op, &q->problem);
        return;
    }
    json_t *list = json_array();
    for (uint32_t i = 0; i < q->count; i++)
        json_array_append_new(list, admin_json_disk(&q->rows[i]));
    admin_answer(op, 200, list);
}

/* ---- Routes ---- */

static const struct field add_fields[] = {
    {"path", FIELD_STRING, .is_required = true, .text = "absolute path of a device or file"},
    {"size_bytes", FIELD_INTEGER, .max = INT64_MAX, .code = "invalid_path",
     .text = "create or grow the file to this size (default: all of an existing file or device)",
     .flag = "--size", .value = "SIZE", .form = FLAG_SIZE},
    {"log", FIELD_STRING,
     .text = "for an HDD: put a 128 MiB write log on this partition, in this directory, or at the "
             "start of the disk itself",
     .example = "self", .flag = "--log", .value = "SSD|self", .form = FLAG_CUSTOM},
    {"log_blocks", FIELD_INTEGER, .max = INT64_MAX,
     .text = "metadata log size in 4 KiB blocks, from 256 to a quarter of the disk (default: by "
             "disk size)",
     .code = "invalid_log_blocks", .message = "log_blocks must be a positive number of blocks",
     .flag = "--log-blocks", .value = "N", .flag_max = UINT32_MAX},
    {"sparse", FIELD_BOOLEAN, .text = "do not preallocate the file"},
    {"force", FIELD_BOOLEAN, .text = "overwrite existing data", .flag = "--yes"},
    {"encrypt", FIELD_BOOLEAN,
     .text = "encrypt the disk and its log device (default: the setting disk.encrypt)",
     .flag = "--encrypt"},
    {"key_name", FIELD_STRING,
     .text = "encrypt it, and wrap its key with this external key of the node, or with `cluster`",
     .flag = "--key-name", .value = "NAME"},
    {0},
};

static const struct field rewrap_fields[] = {
    {"key_name", FIELD_STRING, .is_required = true,
     .text = "an external key of the node, or `cluster`", .example = "cluster"},
    {0},
};

static const struct field grow_fields[] = {
    {"size_bytes", FIELD_INTEGER, .max = INT64_MAX,
     .text = "the new size, to which a file is extended (default: all of the file or device)",
     .flag = "--size", .value = "SIZE", .form = FLAG_SIZE},
    {"sparse", FIELD_BOOLEAN, .text = "do not preallocate the added part of a file",
     .flag = "--sparse"},
    {0},
};

const struct route disk_routes[] = {
    {ROUTE(GET, "disks", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listLocalDisks",
     .summary = "List local disks", .lists = "Disk", .start = admin_disks,
     .finish = admin_disks_listed},

    {ROUTE(POST, "disks", ROLE_ADMIN, SCOPE_CLOSED, "added"), .id = "addDisk",
     .summary = "Add a disk", .body = add_fields, .returns = "DiskAdded", .creates = true,
     .start = admin_disk_add, .finish = admin_disk_added},

    {ROUTE(POST, "osds/{name}/grow", ROLE_ADMIN, SCOPE_CLOSED, "grew"), .id = "growOsd",
     .summary = "Grow an OSD of this node", .body = grow_fields, .body_is_optional = true,
     .returns = "DiskGrown", .start = admin_disk_grow, .finish = admin_disk_grown},
    {ROUTE(POST, "osds/{name}/rewrap", ROLE_ADMIN, SCOPE_CLOSED, "rewrapped the key of"),
     .id = "rewrapOsd", .summary = "Rewrap the key of an OSD of this node", .body = rewrap_fields,
     .event_flags = EVENT_BODY, .returns = "DiskRewrapped", .start = admin_disk_rewrap,
     .finish = admin_disk_rewrapped},
    {0},
};
