/* Routes that show, change, lock, unlock and fence an image (a virtual block device). */

#include "admin/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/api/fields.h"
#include "admin/api/storage/room.h"
#include "admin/in_use.h"
#include "admin/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "meta/ref.h"

enum {
    IMAGE_FENCE_MS = 20000,
    IMAGE_SECTOR = 512,
    IMAGE_SHRUNK_MIN = 4096,
    IMAGE_BURST_MAX_S = 3600,
    IMAGE_UNIT_FORGOTTEN = 10000, /* nobody wants an image of fewer bytes */
};

const struct map_image *admin_current_image(struct admin_op *op)
{
    if (admin_look_first(op))
        return NULL;
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    if (i == NULL)
        admin_answer_not_found(op, "image");
    return i;
}

static void admin_image(struct admin_op *op)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    if (i == NULL) {
        admin_answer_not_found(op, "image");
    } else if (admin_has_usage(op)) {
        json_t *image = admin_json_image(op->admin->map, i, op->admin->endpoints.nbd);
        admin_put_image_usage(op, i, image);
        json_object_set_new(image, "allowed", admin_image_rules(op->admin->map, i->id));
        json_object_set_new(image, "restricted",
                            json_boolean(map_image_is_restricted(op->admin->map, i->id)));
        admin_answer(op, 200, image);
    }
}

bool admin_image_size(json_int_t size, struct problem *p)
{
    if (size > 0 && size % IMAGE_SECTOR == 0)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_size",
                "the size of an image must be a positive multiple of %d bytes", IMAGE_SECTOR);
    problem_why(p, "clients use blocks of that size, and %lld is not a multiple of it",
                (long long)size);
    if (size > 0 && size < IMAGE_UNIT_FORGOTTEN)
        problem_action(p, "did you mean %lldG? A number without a unit means bytes",
                       (long long)size);
    else if (size > 0 && size < INT64_MAX - IMAGE_SECTOR)
        problem_action(p, "use %lld", (long long)(size / IMAGE_SECTOR + 1) * IMAGE_SECTOR);
    else
        problem_action(p, "use a size such as 10G");
    return false;
}

/* 512, 1024 and 2048 are valid sizes, but whoever shrinks an image to them has left out the unit. */
static bool image_new_size(const json_t *body, struct problem *p)
{
    const json_int_t size = json_integer_value(json_object_get(body, "size_bytes"));

    if (!admin_image_size(size, p))
        return false;
    if (size >= IMAGE_SHRUNK_MIN || !body_flag(body, "shrink"))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_size", "an image cannot be shrunk to less than %d bytes",
                IMAGE_SHRUNK_MIN);
    problem_action(p, "did you mean %lldG? A number without a unit means bytes", (long long)size);
    return false;
}

uint32_t admin_writers_flag(const struct admin_op *op)
{
    const char *writers = body_text(op->body, "writers");

    if (writers != NULL && strcmp(writers, "many") == 0)
        return META_IMAGE_MANY_WRITERS;
    return writers != NULL && strcmp(writers, "one") == 0 ? META_IMAGE_ONE_HOST : 0;
}

/* Of the command. NULL: it was deleted since; it may be in the trash. */
static const struct map_image *image_of_result(const struct admin_op *op)
{
    const struct map_image *i = map_image(op->admin->map, op->u.call.result.id);

    return i != NULL && map_image_is_device(i) ? i : NULL;
}

void admin_image_created(struct admin_op *op)
{
    const struct map_image *i = image_of_result(op);
    if (i != NULL && !admin_has_osds(op))
        return;
    if (i != NULL) {
        json_t *image = admin_json_image(op->admin->map, i, op->admin->endpoints.nbd);
        json_object_set_new(image, "warning",
                            admin_room_warning(&op->osds->room, op->admin->map, i));
        admin_answer(op, 201, image);
        return;
    }
    if (admin_shows_result(op)) {
        admin_answer_deleted(op, "image");
        return;
    }
    char id[24];
    snprintf(id, sizeof(id), "%llu", (unsigned long long)op->u.call.result.id);
    admin_answer(op, 201, json_pack("{s:s, s:s}", "id", id, "name", op->subject));
}

/* Its name and its size are changed alone. */
static bool image_changes_fit(const json_t *body, struct problem *p)
{
    bool is_other =
        json_object_get(body, "name") != NULL || json_object_get(body, "size_bytes") != NULL;

    const size_t count = json_object_size(body) - (json_object_get(body, "shrink") != NULL) -
                         (json_object_get(body, "force") != NULL);

    if (count == 1 || (count > 1 && !is_other))
        return true;
    problem_set(p, PROBLEM_USAGE, "one_at_a_time",
                "a request must change either an image's name, its size, or its other properties");
    problem_action(p, "send name, size_bytes and other properties in separate requests");
    return false;
}

/* Its name, or its size. */
static void image_change(struct admin_op *op, const json_t *body)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    const json_t *name = json_object_get(body, "name"), *size = json_object_get(body, "size_bytes");
    struct problem p;

    if (i == NULL) {
        admin_say_not_found(op, "image", &p);
        admin_submit_missing(op, META_IMAGE_CHANGE, &p);
    } else if ((name != NULL && !admin_take_name(op, json_string_value(name), &p)) ||
               (size != NULL && !image_new_size(body, &p))) {
        admin_answer_problem(op, &p);
    } else if (name != NULL && op->state != ADMIN_SAY && !body_flag(body, "force") &&
               strcmp(op->subject, i->name) != 0 && image_has_nbd_writer(op->admin->map, i)) {
        admin_say(op, ADMIN_SAY_CLIENTS);
    } else {
        const char *old_name = ref_is_valid(op->name) ? "" : op->name; /* this map may be old */
        op->u.call.command =
            (struct meta_command){.kind = META_IMAGE_CHANGE,
                                  .image_change = {.image = i->id,
                                                   .old_name = old_name,
                                                   .new_name = name != NULL ? op->subject : "",
                                                   .size = (uint64_t)json_integer_value(size),
                                                   .may_shrink = body_flag(body, "shrink")}};
        admin_submit(op);
    }
}

static void admin_image_was_set(struct admin_op *op)
{
    const enum meta_kind kind = op->u.call.command.kind;
    const struct map_image *i = kind != META_IMAGE_UPDATE
                                    ? image_of_result(op)
                                    : map_image_by_name(op->admin->map, subject_ref(op, op->name));
    if (i == NULL)
        admin_answer_not_found(op, "image");
    else
        admin_answer(op, 200, admin_json_image(op->admin->map, i, op->admin->endpoints.nbd));
}

/* The nodes have said how their clients opened the image. A writer that reconnects by the old name
 * would find no image, or another one. */
static void rename_on_clients(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct map_image *i = map_image_by_name(m, subject_ref(op, op->name));
    json_t *clients = admin_take_clients(op, true);
    char why[PROBLEM_TEXT_MAX];
    struct problem p;

    if (i != NULL && image_is_written_by_name(m, i, clients, why)) {
        problem_set(&p, PROBLEM_SAFETY, "in_use", "%s is in use", i->name);
        problem_reason(&p, REASON_HAS_CLIENTS);
        problem_why(&p, "%s, and would not find it again after a reconnect", why);
        problem_action(&p, "stop that client, or add --force. To change the image's pool, use "
                           "skerry image move");
        admin_answer_problem(op, &p);
    } else {
        op->u.call = (struct meta_call){0};
        image_change(op, op->body);
    }
    json_decref(clients);
}

static void image_set_finish(struct admin_op *op)
{
    if (op->state == ADMIN_SAY)
        rename_on_clients(op);
    else
        admin_image_was_set(op);
}

static void image_set_flag(uint32_t *set, uint32_t *clear, const json_t *is_set,
                           enum meta_image_flag flag)
{
    if (is_set != NULL)
        *(json_is_true(is_set) ? set : clear) |= flag;
}

bool admin_take_note(struct admin_op *op, struct problem *p)
{
    const char *labels = body_text(op->body, "labels");
    const char *description = body_text(op->body, "description");

    op->tags[0] = op->description[0] = '\0';
    if (labels != NULL && !map_labels_parse(labels, op->admin->map->level, op->tags)) {
        problem_set(p, PROBLEM_USAGE, "invalid_labels", "\"%.80s\" is not a valid list of labels",
                    labels);
        problem_action(p, "use comma-separated words such as team=web, up to %d characters in all",
                       META_LABELS_MAX - 1);
        return false;
    }
    if (description != NULL && !str_copy(op->description, sizeof(op->description), description)) {
        problem_set(p, PROBLEM_USAGE, "invalid_description", "the description is too long");
        problem_action(p, "use at most %d bytes", META_NAME_MAX - 1);
        return false;
    }
    return true;
}

static void image_set(struct admin_op *op, const json_t *body, struct problem *p)
{
    uint32_t set = admin_writers_flag(op), clear = 0;

    if (body_text(body, "writers") != NULL)
        clear = (META_IMAGE_MANY_WRITERS | META_IMAGE_ONE_HOST) & ~set;
    if (!admin_check_properties(op, p)) {
        admin_answer_problem(op, p);
        return;
    }
    image_set_flag(&set, &clear, json_object_get(body, "read_only"), META_IMAGE_READ_ONLY);
    image_set_flag(&set, &clear, json_object_get(body, "protected"), META_IMAGE_PROTECTED);
    if (admin_take_path(op) != NULL)
        admin_submit_properties(op, "", set, clear);
    else
        admin_answer_not_found(op, "image");
}

static void admin_image_set(struct admin_op *op)
{
    struct problem p;
    const json_t *body = op->body;

    if (!image_changes_fit(body, &p))
        admin_answer_problem(op, &p);
    else if (json_object_get(body, "name") != NULL || json_object_get(body, "size_bytes") != NULL)
        image_change(op, body);
    else
        image_set(op, body, &p);
}

/* ---- Images that one host has ---- */

static void admin_image_lock(struct admin_op *op)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    struct meta_command *c = &op->u.call.command;
    struct map_network host;
    struct problem p;

    if (admin_look_first(op))
        return;
    if (i == NULL) {
        admin_answer_not_found(op, "image");
    } else if (map_client_host_by_name(op->admin->map, body_text(op->body, "host")) != NULL) {
        *c = (struct meta_command){
            .kind = META_IMAGE_LOCK,
            .image_lock = {.image = i->id, .holder = body_text(op->body, "host")}};
        admin_submit(op);
    } else if (map_network_parse(body_text(op->body, "host"), &host) != NULL || host.bits != 128) {
        problem_set(&p, PROBLEM_USAGE, "invalid_host", "the host is not an IP address");
        problem_action(&p, "use the address that its clients come from, as in skerry client list");
        admin_answer_problem(op, &p);
    } else {
        map_network_format(&host, op->description, sizeof(op->description));
        if (strcmp(op->description, "127.0.0.1") == 0 || strcmp(op->description, "::1") == 0)
            map_host_name(op->admin->map, op->admin->config.node, op->description);
        *c = (struct meta_command){.kind = META_IMAGE_LOCK,
                                   .image_lock = {.image = i->id, .holder = op->description}};
        admin_submit(op);
    }
}

static void admin_image_unlock(struct admin_op *op)
{
    const struct map_image *i = admin_current_image(op);

    if (i == NULL)
        return;
    op->u.call.command =
        (struct meta_command){.kind = META_IMAGE_UNLOCK, .image_unlock = {.image = i->id}};
    admin_submit(op);
}

static void fence_on_done(struct admin_fence *f)
{
    struct admin_op *op = container_of(f, struct admin_op, u.fence);
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

static void fence_set(struct admin_op *op, const struct map_image *i)
{
    op->u.fence = (struct admin_fence){
        .image = i->id, .epoch = i->epoch, .timeout_ms = IMAGE_FENCE_MS, .done = fence_on_done};
}

static void fence_send(struct admin_op *op)
{
    op->state = ADMIN_FENCE;
    op->busy = true;
    op->admin->config.image_fence(op->admin->config.arg, &op->u.fence);
}

void admin_fence_image(struct admin_op *op, const struct map_image *i)
{
    char purpose[24];

    fence_set(op, i);
    snprintf(purpose, sizeof(purpose), "fence %u", op->fences++);
    admin_request_id_for(op, purpose, op->u.fence.request_id);
    fence_send(op);
}

static void admin_image_fence(struct admin_op *op)
{
    const struct map_image *i = admin_current_image(op);
    char warning[PROBLEM_TEXT_MAX];

    if (i == NULL)
        return;
    if (image_fence_discards(op->admin->map, i, warning))
        str_copy(op->description, sizeof(op->description), warning);
    fence_set(op, i);
    admin_request_id(op, op->u.fence.request_id);
    admin_begin(op, fence_send);
}

/* Meanwhile a client has begun to write: what it does is to end too. */
static bool fence_again(struct admin_op *op)
{
    const struct admin_fence *f = &op->u.fence;
    const struct map_image *i = map_image_by_name(op->admin->map, subject_ref(op, op->name));

    if (f->result != -ESTALE || i == NULL || i->epoch <= f->epoch || i->pen == 0)
        return false;
    fence_set(op, i);
    fence_send(op);
    return true;
}

void admin_image_fenced(struct admin_op *op)
{
    const struct admin_fence *f = &op->u.fence;
    struct problem p;

    if (fence_again(op))
        return;
    if (f->result == 0) {
        admin_answer(op, 200,
                     json_pack("{s:s, s:I, s:s*}", "name", op->name, "epoch",
                               (json_int_t)f->epoch_next, "warning",
                               op->description[0] != '\0' ? op->description : NULL));
        return;
    }
    if (f->result == -ENOENT) {
        admin_answer_not_found(op, "image");
        return;
    }
    if (f->result == -ESTALE) {
        problem_set(&p, PROBLEM_EXISTS, "fenced_already",
                    "image %.128s has a newer epoch than this node knew", op->name);
        problem_why(&p, "somebody else has fenced it, or this node is behind");
        problem_action(&p, "try again");
    } else if (f->result == -ETIMEDOUT && f->epoch_next != 0) {
        problem_set(&p, PROBLEM_TIMED_OUT, "fence_unfinished",
                    "image %.128s is not fenced everywhere yet", op->name);
        problem_why(&p, "%u %s did not confirm it within %d s",
                    COUNTED(f->pgs_left, "placement group"), IMAGE_FENCE_MS / 1000);
        problem_action(&p, "check skerry status, and repeat the command until it succeeds");
    } else {
        problem_set(&p, problem_of_errno(f->result), "fence_failed",
                    "image %.128s may not be fenced: %s", op->name, strerror(-f->result));
        problem_action(&p, "check skerry status, and repeat the command until it succeeds");
    }
    admin_answer_problem(op, &p);
}

/* ---- Routes ---- */

static const struct field show_fields[] = {
    {USAGE_FIELD},
    {0},
};

static const struct field set_fields[] = {
    {WRITERS_FIELD,
     .text = "policy for a second host. turns: its first write locks the first host out; "
             "one: it is refused; many: both write, for cluster file systems"},
    {"name", FIELD_STRING, .text = "a new name; send it alone, or with force"},
    {"force", FIELD_BOOLEAN, .text = "rename it even if a writer would reconnect by the old name",
     .flag = "--force", .is_separate = true},
    {"size_bytes", FIELD_INTEGER, .text = "a new size; send it alone, or with shrink"},
    {"shrink", FIELD_BOOLEAN, .text = "allow shrinking; data beyond the new size is lost",
     .flag = "--shrink", .is_separate = true},
    {READ_ONLY_FIELD, .label = "read-only"},
    {"protected", FIELD_BOOLEAN, .text = "refuse to delete, shrink or roll it back",
     .flag = "--protect", .value = "on|off"},
    {"writeback", FIELD_BOOLEAN, .text = "acknowledge local clients' writes from memory",
     .flag = "--cache", .value = "writeback|none",
     .help = "writeback: acknowledge local clients' writes from memory; they are durable after a "
             "flush"},
    {LABELS_FIELD, .value = "WORDS",
     .help = "replace its labels, such as team=web,env=test; empty clears them"},
    {DESCRIPTION_FIELD, .help = "free-form description; empty clears it"},
    {"iops", FIELD_INTEGER, .max = NS_PER_S, .text = "requests per second; 0: no limit",
     .flag = "--iops", .value = "N", .form = FLAG_RATE,
     .help = "limit in requests per second, or none"},
    {"bytes_per_second", FIELD_INTEGER, .max = INT64_MAX, .text = "read and written; 0: no limit",
     .flag = "--bandwidth", .value = "SIZE", .form = FLAG_BANDWIDTH, .is_byte_limit = true,
     .help = "limit in bytes read and written per second, or none"},
    {"burst_seconds", FIELD_INTEGER, .max = IMAGE_BURST_MAX_S,
     .text = "how much unused allowance may accumulate", .flag = "--burst", .value = "TIME",
     .form = FLAG_PERIOD,
     .help = "how much unused allowance may accumulate, such as 10s (default: none)"},
    {SNAPSHOT_EVERY_FIELD},
    {SNAPSHOTS_KEPT_FIELD},
    {0},
};

static const struct field lock_fields[] = {
    {"host", FIELD_STRING, .is_required = true, .text = "the IP address of its clients"},
    {0},
};

const struct route image_routes[] = {
    {ROUTE(GET, "images/{name}", ROLE_VIEWER, SCOPE_IMAGE, NO_EVENT), .id = "getImage",
     .summary = "Get an image", .query = show_fields, .returns = "Image", .start = admin_catch_up,
     .finish = admin_image},

    {ROUTE(PATCH, "images/{name}", ROLE_OPERATOR, SCOPE_IMAGE, "changed image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "changeImage", .query = consent_fields,
     .summary = "Change an image", .body = set_fields, .returns = "Image", .start = admin_image_set,
     .finish = image_set_finish},

    {ROUTE(POST, "images/{name}/lock", ROLE_OPERATOR, SCOPE_IMAGE, "locked image"),
     .event_flags = EVENT_EVERYDAY, .id = "lockImage", .summary = "Lock an image",
     .body = lock_fields, .returns = "Image", .start = admin_image_lock,
     .finish = admin_image_was_set},

    {ROUTE(DELETE, "images/{name}/lock", ROLE_OPERATOR, SCOPE_IMAGE, "unlocked image"),
     .event_flags = EVENT_EVERYDAY, .id = "unlockImage", .summary = "Unlock an image",
     .returns = "Image", .start = admin_image_unlock, .finish = admin_image_was_set},

    {ROUTE(POST, "images/{name}/fence", ROLE_OPERATOR, SCOPE_IMAGE, "fenced image"),
     .event_flags = EVENT_EVERYDAY, .id = "fenceImage", .summary = "Fence an image",
     .follows_name = true, .returns = "Fenced", .start = admin_image_fence,
     .finish = admin_image_fenced},
    {0},
};
