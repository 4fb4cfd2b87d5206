/*
 * Routes that take, show, delete and roll back to snapshots of images and volumes. In paths a
 * snapshot is IMAGE@SNAPSHOT, or volume:VOLUME@SNAPSHOT.
 */

#include "admin/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/api/fields.h"
#include "admin/in_use.h"
#include "admin/json.h"
#include "base/text.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "meta/map/map_backup.h"
#include "meta/ref.h"

enum {
    SNAPSHOT_MS = 4000, /* writes wait meanwhile, and the cluster gives up after 5 s */
};

/* What a request for snapshots is about, in the op's memory. */
struct snapshot_request {
    char name[META_NAME_MAX];
    char images[META_SNAPSHOT_IMAGES_MAX * MAP_SUBJECT_MAX]; /* one a line */
};

const struct map_image *admin_image_of_subject(const struct map *m, const char *name)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);

    if (strncmp(name, MAP_VOLUME_PREFIX, prefix) != 0)
        return map_image_by_name(m, name);
    const struct map_volume *v = map_volume_by_name(m, name + prefix);
    return v != NULL ? map_image(m, v->image) : NULL;
}

/* A kept snapshot goes by its reference: another image may have taken the name of its own. */
json_t *admin_json_snapshot(const struct admin_op *op, const struct map_snapshot *t)
{
    const struct map *m = op->admin->map;
    const struct map_image *i = map_image(m, t->image);
    const struct map_trashed *hidden = map_hidden(m, t->image);
    const char *nbd = map_image_is_device(i) ? op->admin->endpoints.nbd : NULL;
    char subject[MAP_SUBJECT_MAX], name[MAP_SUBJECT_MAX + META_NAME_MAX], ref[REF_MAX];

    map_snapshot_ref(m, t, ref);
    if (hidden != NULL)
        map_image_ref(m, i->id, subject);
    else
        map_subject(m, i, subject);
    snprintf(name, sizeof(name), "%s@%s", subject, t->name);
    json_t *object =
        json_pack("{s:s, s:s, s:s, s:s, s:o, s:o}", "name", hidden != NULL ? ref : name, "ref", ref,
                  "image", subject, "snapshot", t->name, "size_bytes",
                  i->volume != 0 ? json_null() : json_integer((json_int_t)t->size), "made",
                  admin_json_time(t->made_ms / 1000));
    admin_json_put_nbd(object, nbd, name, ref);
    json_object_set_new(object, "deleted_image",
                        hidden != NULL ? json_string(hidden->name) : json_null());
    admin_put_snapshot_usage(op, t, object);
    return object;
}

const struct map_snapshot *admin_find_snapshot(const struct map *m, const char *name)
{
    const char *at = strchr(name, '@');
    char image[MAP_SUBJECT_MAX], ref[REF_MAX];
    uint32_t id;

    if (at == NULL || (size_t)(at - name) >= sizeof(image))
        return NULL;
    memcpy(image, name, (size_t)(at - name));
    image[at - name] = '\0';
    const struct map_image *i = admin_image_of_subject(m, image);
    if (i != NULL)
        return map_snapshot_by_name(m, i->id, at + 1);
    const struct map_snapshot *kept = ref_parse(at + 1, &id) ? map_snapshot_by_ref(m, id) : NULL;
    if (kept == NULL || map_hidden(m, kept->image) == NULL)
        return NULL;
    map_snapshot_ref(m, kept, ref);
    return strcmp(ref, name) == 0 ? kept : NULL;
}

static void admin_snapshot(struct admin_op *op)
{
    const struct map_snapshot *t = admin_find_snapshot(op->admin->map, op->name);

    if (t == NULL)
        admin_answer_not_found(op, "snapshot");
    else if (admin_has_usage(op))
        admin_answer(op, 200, admin_json_snapshot(op, t));
}

/* ---- Taking ---- */

static bool subject_is_valid(const char *name)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);

    return ref_or_name_is_valid(strncmp(name, MAP_VOLUME_PREFIX, prefix) == 0 ? name + prefix
                                                                              : name);
}

static bool take_images(const struct admin_op *op, struct snapshot_request *q, struct problem *p)
{
    const json_t *images = json_object_get(op->body, "images");
    size_t count = json_array_size(images), len = 0;

    for (size_t i = 0; i < count && i < META_SNAPSHOT_IMAGES_MAX; i++) {
        const char *name = json_string_value(json_array_get(images, i));
        if (name == NULL || !subject_is_valid(name)) {
            problem_set(p, PROBLEM_USAGE, "invalid_name", "not the name of an image: \"%.128s\"",
                        name != NULL ? name : "");
            return false;
        }
        len += (size_t)snprintf(q->images + len, sizeof(q->images) - len, "%s%s", i > 0 ? "\n" : "",
                                subject_ref(op, name));
    }
    if (count > 0 && count <= META_SNAPSHOT_IMAGES_MAX)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_images", "name 1 to %d images or volumes",
                META_SNAPSHOT_IMAGES_MAX);
    return false;
}

static void snapshot_on_done(struct admin_snapshot *s)
{
    struct admin_op *op = container_of(s, struct admin_op, u.snapshot);

    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

static void snapshot_send(struct admin_op *op)
{
    op->state = ADMIN_FENCE;
    op->busy = true;
    op->admin->config.image_snapshot(op->admin->config.arg, &op->u.snapshot);
}

void admin_snapshot_start(struct admin_op *op, const char *name, const char *images,
                          const struct meta_command *clone)
{
    op->u.snapshot = (struct admin_snapshot){.name = name,
                                             .images = images,
                                             .clone = clone,
                                             .origin = admin_origin(op),
                                             .timeout_ms = SNAPSHOT_MS,
                                             .done = snapshot_on_done};
    admin_begin(op, snapshot_send);
}

static bool all_have(const struct map *m, const json_t *images, const char *snapshot)
{
    for (size_t n = 0; n < json_array_size(images); n++) {
        const struct map_image *i =
            admin_image_of_subject(m, json_string_value(json_array_get(images, n)));
        if (i == NULL || map_snapshot_by_name(m, i->id, snapshot) == NULL)
            return false;
    }
    return true;
}

/* A conversion deletes all that are named as its own. */
static bool take_name(const json_t *body, struct snapshot_request *q, struct problem *p)
{
    str_copy(q->name, sizeof(q->name), body_text(body, "name"));
    if (q->name[0] == MAP_BACKUP_SNAPSHOT_PREFIX[0])
        q->name[0] = '\0'; /* as for any other name that is not valid */
    if (!convert_owns_snapshot(q->name) || body_flag(body, "of_conversion"))
        return true;
    problem_set(p, problem_of_errno(-EINVAL), "bad_name",
                "the name %.64s is reserved for `pool convert`", q->name);
    return false;
}

static void admin_snapshot_create(struct admin_op *op)
{
    struct snapshot_request *q = admin_memory(op, sizeof(*q));
    struct problem p;
    const json_t *body = op->body;

    if (!take_images(op, q, &p) || !take_name(body, q, &p)) {
        admin_answer_problem(op, &p);
    } else if (op->has_collided &&
               all_have(op->admin->map, json_object_get(body, "images"), q->name)) {
        op->is_unchanged = true;
        admin_answer(op, 200, json_pack("{s:s, s:b}", "snapshot", q->name, "taken", true));
    } else {
        op->exist_ok = body_flag(body, "exist_ok");
        admin_snapshot_start(op, q->name, q->images, NULL);
    }
}

bool admin_answer_no_turn(struct admin_op *op)
{
    struct problem p;

    if (op->u.snapshot.result != -EALREADY)
        return false;
    problem_set(&p, PROBLEM_UNREACHABLE, "snapshot_busy", "%s", op->u.snapshot.message);
    problem_reason(&p, REASON_SNAPSHOT_IN_PROGRESS);
    problem_action(&p, "see `skerry status`, and try again");
    admin_answer_problem(op, &p);
    return true;
}

static json_t *json_taken(const struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const json_t *images = json_object_get(op->body, "images");
    char warning[PROBLEM_TEXT_MAX];
    bool warns = false;

    for (size_t n = 0; n < json_array_size(images) && !warns; n++) {
        const char *ref = subject_ref(op, json_string_value(json_array_get(images, n)));
        warns = image_lacks_writes(m, admin_image_of_subject(m, ref), warning);
    }
    return json_pack("{s:s, s:b, s:s*}", "snapshot", op->u.snapshot.name, "taken", true, "warning",
                     warns ? warning : NULL);
}

static void admin_snapshot_created(struct admin_op *op)
{
    const struct admin_snapshot *s = &op->u.snapshot;
    struct problem p;

    if (admin_answer_no_turn(op))
        return;
    if (s->result == 0) {
        admin_answer(op, 201, json_taken(op));
        return;
    }
    subject_restore_name(op, op->u.snapshot.message, sizeof(s->message));
    problem_set(&p, problem_of_errno(s->result), "snapshot_failed", "%s: %s",
                s->result == -ETIMEDOUT ? "the snapshot may or may not have been taken"
                                        : "no snapshot was taken",
                s->message[0] != '\0' ? s->message : strerror(-s->result));
    problem_reason(&p, s->reason);
    if (s->result == -ENOTSUP)
        problem_before_upgrade(&p);
    else if (s->result == -ETIMEDOUT)
        problem_action(&p, "see `skerry status` and `skerry snapshot list`, and try again");
    else if (s->result == -EAGAIN)
        problem_action(&p, "see `skerry status`, and try again");
    else if (s->result == -EBUSY)
        problem_action(&p, "try again in a moment");
    admin_answer_problem(op, &p);
}

/* ---- Commands about one ---- */

static void snapshot_command(struct admin_op *op, enum meta_kind kind)
{
    const struct map_snapshot *t = admin_find_snapshot(op->admin->map, op->name);
    struct problem p;

    if (t == NULL) {
        admin_say_not_found(op, "snapshot", &p);
        admin_submit_missing(op, kind, &p);
        return;
    }
    op->image = t->image;
    const struct map_image *i = map_image(op->admin->map, t->image);
    const char *name = "";
    if (i != NULL && map_image_is_device(i)) { /* this map may be old */
        str_copy(op->subject, sizeof(op->subject), i->name);
        name = op->subject;
    }
    if (kind == META_SNAPSHOT_DELETE)
        op->u.call.command =
            (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                  .snapshot_delete = {.snapshot = t->id, .image_name = name}};
    else
        op->u.call.command = (struct meta_command){
            .kind = META_IMAGE_ROLLBACK, .image_rollback = {.snapshot = t->id, .image_name = name}};
    admin_submit(op);
}

static void admin_snapshot_delete(struct admin_op *op)
{
    snapshot_command(op, META_SNAPSHOT_DELETE);
}

static void admin_snapshot_deleted(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->name, "deleted", true));
}

static void admin_snapshot_rollback(struct admin_op *op)
{
    snapshot_command(op, META_IMAGE_ROLLBACK);
}

static void answer_unfenced(struct admin_op *op, int result)
{
    struct problem p;

    problem_set(&p, result == -ETIMEDOUT ? PROBLEM_TIMED_OUT : PROBLEM_FAILED, "fence_unfinished",
                "the rollback to %.128s is done, but not all disks may have confirmed it",
                op->name);
    problem_why(&p, "writes that were in flight may still be applied; a second rollback would undo "
                    "all that was written since");
    problem_action(&p, "check skerry status%s",
                   admin_is_of_volume(op) ? "" : ", and end it with skerry image fence");
    admin_answer_problem(op, &p);
}

/*
 * A writer or a volume's owner may begin an epoch before us. The rollback is done all the same, and
 * must not be asked for again. It may take some fences until our map has that epoch; and under the
 * same key, the same fences get the same results.
 */
static bool is_overtaken(const struct admin_op *op, const struct admin_fence *f)
{
    enum { FENCES_MAX = 100 };

    return f->result == -ESTALE && op->fences < FENCES_MAX;
}

/* What clients had under way is over before this is answered. */
static void admin_snapshot_rolled_back(struct admin_op *op)
{
    const struct map_image *i = map_image(op->admin->map, op->image);
    const struct admin_fence *f = op->state == ADMIN_FENCE ? &op->u.fence : NULL;

    if (i != NULL && f != NULL && f->result == 0 && i->volume != 0) { /* its shards come next */
        const struct map_volume *shard = map_next_volume_of_buckets(op->admin->map, i->volume);
        if (shard != NULL) {
            op->image = shard->image;
            i = map_image(op->admin->map, op->image);
            f = NULL;
        }
    }
    if (i != NULL && (f == NULL || is_overtaken(op, f)))
        admin_fence_image(op, i);
    else if (f != NULL && f->result == 0)
        admin_image_fenced(op);
    else if (f != NULL && f->result != -ENOENT)
        answer_unfenced(op, f->result);
    else if (op->missing != NULL) /* done before, to an image that we cannot name */
        answer_unfenced(op, -ENOENT);
    else
        admin_answer_not_found(op, "snapshot"); /* deleted meanwhile */
}

/* ---- Routes ---- */

static const struct field show_fields[] = {
    {USAGE_FIELD},
    {0},
};

static const struct field create_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the name after the @"},
    {"images", FIELD_ARRAY, .items = "String", .is_required = true,
     .text = "images, or volume:NAME, to snapshot at one moment"},
    {"of_conversion", FIELD_BOOLEAN, .text = "internal: allow the names that pool convert uses"},
    {EXIST_OK_FIELD, .help = "succeed if all of them already exist"},
    {0},
};

const struct route snapshot_routes[] = {
    {ROUTE(GET, "snapshots/{name}", ROLE_VIEWER, SCOPE_SNAPSHOT, NO_EVENT), .id = "getSnapshot",
     .summary = "Get a snapshot", .query = show_fields, .returns = "Snapshot",
     .start = admin_catch_up, .finish = admin_snapshot},

    {ROUTE(POST, "snapshots", ROLE_OPERATOR, SCOPE_NEW_SNAPSHOT, "took snapshot"),
     .event_flags = EVENT_EVERYDAY, .id = "createSnapshots", .summary = "Create snapshots",
     .body = create_fields, .returns = "SnapshotTaken", .creates = true,
     .start = admin_snapshot_create, .finish = admin_snapshot_created},

    {ROUTE(DELETE, "snapshots/{name}", ROLE_OPERATOR, SCOPE_SNAPSHOT, "deleted snapshot"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "deleteSnapshot",
     .summary = "Delete a snapshot", .returns = "Deleted", .start = admin_snapshot_delete,
     .finish = admin_snapshot_deleted},

    {ROUTE(POST, "snapshots/{name}/rollback", ROLE_OPERATOR, SCOPE_SNAPSHOT,
           "rolled back to snapshot"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "rollBackToSnapshot",
     .query = consent_fields, .summary = "Roll back to a snapshot", .returns = "Fenced",
     .start = admin_snapshot_rollback, .finish = admin_snapshot_rolled_back},
    {0},
};
