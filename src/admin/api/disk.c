/* Requests about the disks of the machine that the node runs on. */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "admin/body.h"
#include "base/text.h"
#include "meta/level.h"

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

static bool admin_disk_parse(struct admin_op *op, json_t *body, struct problem *p)
{
    static const struct admin_key keys[] = {
        {"path", JSON_STRING, true},  {"size_bytes", JSON_INTEGER, false},
        {"log", JSON_STRING, false},  {"log_blocks", JSON_INTEGER, false},
        {"sparse", JSON_TRUE, false}, {"force", JSON_TRUE, false}};
    if (!admin_body_fits(body, keys, COUNT_OF(keys), p))
        return false;
    const char *path = json_string_value(json_object_get(body, "path"));
    json_int_t size = json_integer_value(json_object_get(body, "size_bytes"));
    json_int_t log = json_integer_value(json_object_get(body, "log_blocks"));
    struct admin_disk *d = &op->u.disk;
    const char *device = json_string_value(json_object_get(body, "log"));
    d->log[0] = '\0';
    if (path[0] != '/' || !str_copy(d->path, sizeof(d->path), path) || size < 0 ||
        (device != NULL && ((device[0] != '/' && strcmp(device, "self") != 0) ||
                            !str_copy(d->log, sizeof(d->log), device)))) {
        problem_set(p, PROBLEM_USAGE, "invalid_path",
                    "the path of a disk must be absolute and at most %d bytes long",
                    HTTP_PATH_MAX - 1);
        return false;
    }
    if (log < 0) {
        problem_set(p, PROBLEM_USAGE, "invalid_log_blocks",
                    "log_blocks must be a positive number of blocks");
        return false;
    }
    d->size = (uint64_t)size;
    d->log_blocks = (uint64_t)log;
    d->sparse = json_is_true(json_object_get(body, "sparse"));
    d->force = json_is_true(json_object_get(body, "force"));
    return true;
}

/* Until an upgrade has ended a node may go back, and its old program could never open such a disk. */
static bool admin_disk_is_known_to_all(const struct admin_op *op, struct problem *p)
{
    const struct map *map = op->admin->map;

    if (op->u.disk.log[0] == '\0' || (map != NULL && map->level >= META_LEVEL_OWN_LOGS))
        return true;
    problem_set(p, PROBLEM_FAILED, "refused",
                "a disk can only have a log device when all nodes are upgraded");
    problem_action(p, "see which are not in skerry status");
    return false;
}

void admin_disk_add(struct admin_op *op)
{
    struct problem p;
    json_t *body = admin_body(op, &p);
    if (body == NULL || !admin_disk_parse(op, body, &p) || !admin_disk_is_known_to_all(op, &p)) {
        admin_answer_problem(op, &p);
    } else {
        op->u.disk.done = admin_on_disk;
        admin_begin(op, admin_send_disk);
    }
    json_decref(body);
}

void admin_disk_added(struct admin_op *op)
{
    const struct admin_disk *d = &op->u.disk;
    if (d->problem.kind != PROBLEM_NONE) {
        admin_answer_problem(op, &d->problem);
        return;
    }
    char name[24];
    snprintf(name, sizeof(name), "osd.%u", d->osd);
    admin_answer(op, 201,
                 json_pack("{s:i, s:s, s:s, s:o, s:I, s:b, s:I, s:o?}", "id", (int)d->osd, "name",
                           name, "node", op->admin->config.node_name, "path", problem_text(d->path),
                           "size_bytes", (json_int_t)d->size_bytes, "returned", d->is_back,
                           "flush_us", (json_int_t)((d->flush_ns + 999) / 1000), "log",
                           d->log[0] != '\0' ? problem_text(d->log) : NULL));
}

/* ---- Which there are ---- */

static void admin_on_disks(struct admin_disks *q)
{
    struct admin_op *op = container_of(q, struct admin_op, u.disks);
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

void admin_disks(struct admin_op *op)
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

void admin_disks_listed(struct admin_op *op)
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
