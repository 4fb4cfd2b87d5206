/*
 * Routes that create and clone images. One Raft command creates the image together with its labels
 * and access rules.
 *
 * With exist_ok, a request that finds its name taken starts again with a current map. It returns
 * the existing image if that matches the one that the request would have created.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "admin/api/fields.h"
#include "admin/json.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/map/map_rule.h"
#include "meta/ref.h"

/* In the op's memory. */
struct creation {
    char rules[META_PROVISION_RULES_MAX * (RULE_WHO_MAX + 4)];
    bool has_user_rules;
    char source[REF_MAX];
    struct meta_command live_clone;
};

/* ---- The body ---- */

static bool take_rules(const struct map *m, const json_t *list, struct creation *k,
                       struct problem *p)
{
    char word[RULE_WHO_MAX];
    struct map_rule rule;
    bool removes;
    size_t len = 0;

    if (json_array_size(list) > META_PROVISION_RULES_MAX) {
        problem_set(p, PROBLEM_USAGE, "invalid_access", "a new image takes at most %d rules",
                    META_PROVISION_RULES_MAX);
        problem_action(p, "add the others with skerry image allow");
        return false;
    }
    for (size_t n = 0; n < json_array_size(list); n++) {
        if (!admin_parse_rule(m, json_array_get(list, n), &rule, &removes, p))
            return false;
        if (removes)
            continue;
        k->has_user_rules |= rule_who_is_user(&rule.who);
        rule_who_to_word(&rule.who, word);
        len += (size_t)snprintf(k->rules + len, sizeof(k->rules) - len, "%s %s ", word,
                                rule_right_word(rule.right));
    }
    return true;
}

static bool take_body(struct admin_op *op, const json_t *body, struct problem *p)
{
    const json_t *size = json_object_get(body, "size_bytes");
    struct creation *k = admin_memory(op, sizeof(*k));
    const uint32_t flags = (body_flag(body, "read_only") ? META_IMAGE_READ_ONLY : 0) |
                           (body_flag(body, "closed") ? META_IMAGE_CLOSED : 0) |
                           admin_writers_flag(op);

    op->exist_ok = body_flag(body, "exist_ok");
    op->u.call.command =
        (struct meta_command){.kind = META_IMAGE_PROVISION,
                              .image_provision = {.name = op->subject,
                                                  .size = (uint64_t)json_integer_value(size),
                                                  .flags = flags,
                                                  .labels = op->tags,
                                                  .description = op->description,
                                                  .rules = k->rules}};
    return admin_take_name(op, body_text(body, "name"), p) &&
           (size == NULL || admin_image_size(json_integer_value(size), p)) &&
           admin_take_pool(op, body_text(body, "pool"), &op->u.call.command.image_provision.pool,
                           p) &&
           admin_take_note(op, p) &&
           take_rules(op->admin->map, json_object_get(body, "allow"), k, p);
}

/* False: it is answered. */
static bool take_request(struct admin_op *op)
{
    struct problem p;

    if (!take_body(op, op->body, &p)) {
        admin_answer_problem(op, &p);
        return false;
    }
    return !((const struct creation *)op->memory)->has_user_rules ||
           admin_has_level(op, META_LEVEL_GRANTS);
}

/* Without a flag, "turns" would mean the policy of the source. */
static void take_turns(struct admin_op *op)
{
    const char *writers = body_text(op->body, "writers");

    if (writers != NULL && strcmp(writers, "turns") == 0 && !admin_is_of_volume(op) &&
        op->admin->map->level >= META_LEVEL_GRANTS)
        op->u.call.command.image_provision.flags |= META_IMAGE_TURNS;
}

/* False: it is answered, or will be started again. */
static bool take_access_source(struct admin_op *op)
{
    const char *name = body_text(op->body, "access_from");
    struct problem p;

    if (name == NULL)
        return true;
    if (admin_look_first(op) || !admin_has_level(op, META_LEVEL_GRANTS))
        return false;
    const struct map_image *source = map_image_by_name(op->admin->map, name);
    if (source == NULL) {
        problem_set(&p, PROBLEM_NOT_FOUND, "image_not_found", "there is no image \"%.130s\"", name);
        admin_answer_problem(op, &p);
        return false;
    }
    op->u.call.command.image_provision.source = source->id;
    op->u.call.command.image_provision.flags |= META_IMAGE_EMPTY;
    take_turns(op);
    return true;
}

/* ---- What exists already ---- */

static bool is_from(const struct map_image *i, const char *source)
{
    char own[REF_MAX];

    map_source_ref(i, own);
    return strcmp(own, source) == 0;
}

bool admin_answer_existing(struct admin_op *op, bool is_volume, const char *source)
{
    const struct map *m = op->admin->map;
    const struct meta_image_provision *a = &op->u.call.command.image_provision;

    if (!op->exist_ok || !op->has_looked)
        return false;
    const struct map_volume *v = is_volume ? map_volume_by_name(m, op->subject) : NULL;
    const struct map_image *i = !is_volume  ? map_image_by_name(m, op->subject)
                                : v != NULL ? map_image(m, v->image)
                                            : NULL;
    const struct map_pool *pool = map_pool(m, a->pool);
    if (i == NULL || !scope_has_image(&op->scope, m, i) || !is_from(i, source) ||
        (a->size != 0 && a->size != (v != NULL ? v->bytes_max : i->size)))
        return false;
    if (source[0] == '\0' &&
        (pool == NULL || !map_pool_matches(m, i->pool, pool->name) ||
         (v != NULL && (v->kind != a->volume_kind || v->bytes_max != a->bytes_max))))
        return false;
    op->is_unchanged = true;
    admin_answer(op, 200,
                 v != NULL ? admin_json_volume(m, v)
                           : admin_json_image(m, i, op->admin->endpoints.nbd));
    return true;
}

/* ---- Handlers ---- */

static void admin_image_create(struct admin_op *op)
{
    if (take_request(op) && take_access_source(op) && !admin_answer_existing(op, false, ""))
        admin_submit(op);
}

/* A source that was deleted since can still be compared, if the path has its reference. */
static void clone_of_missing(struct admin_op *op, const char *noun)
{
    struct problem p;

    if (admin_answer_existing(op, admin_is_of_volume(op), op->name))
        return;
    admin_say_not_found(op, noun, &p);
    admin_submit_missing(op, META_IMAGE_PROVISION, &p);
}

static void admin_snapshot_clone(struct admin_op *op)
{
    const struct map_snapshot *t = admin_find_snapshot(op->admin->map, op->name);
    char source[REF_MAX];

    if (!take_request(op))
        return;
    if (t == NULL) {
        clone_of_missing(op, "snapshot");
        return;
    }
    map_snapshot_ref(op->admin->map, t, source);
    if (admin_answer_existing(op, admin_is_of_volume(op), source))
        return;
    op->u.call.command.image_provision.source = t->id;
    take_turns(op);
    admin_submit(op);
}

static void admin_image_clone(struct admin_op *op)
{
    const struct map_image *i = admin_image_of_subject(op->admin->map, op->name);

    if (admin_look_first(op) || !take_request(op))
        return;
    if (i == NULL) {
        clone_of_missing(op, "image");
        return;
    }
    struct creation *k = op->memory;
    map_image_ref(op->admin->map, i->id, k->source);
    if (admin_answer_existing(op, i->volume != 0, k->source))
        return;
    take_turns(op);
    k->live_clone = op->u.call.command;
    k->live_clone.image_provision.source = i->id;
    admin_request_id(op, k->live_clone.request_id);
    admin_snapshot_start(op, "live-clone.pending", k->source, &k->live_clone);
}

/* From here on it is like any other command. */
static void live_clone_ended(struct admin_op *op)
{
    const struct admin_snapshot s = op->u.snapshot;

    if (admin_answer_no_turn(op))
        return;
    op->u.call = (struct meta_call){.command = *s.clone, .result = s.cloned};
    if (s.result != 0)
        meta_refuse(&op->u.call.result, s.result, s.reason, "%s", s.message);
    op->state = ADMIN_COMMAND;
    loop_wake(op->admin->config.loop, &op->task);
}

static void admin_cloned(struct admin_op *op)
{
    if (op->state == ADMIN_FENCE)
        live_clone_ended(op);
    else if (admin_is_of_volume(op))
        admin_volume_created(op);
    else
        admin_image_created(op);
}

/* ---- Routes ---- */

#define CLOSED_FIELD \
    "closed", FIELD_BOOLEAN, .text = "only attached hosts can open it", .flag = "--closed"

#define ALLOW_FIELD                                                                   \
    "allow", FIELD_ARRAY,                                                             \
        .items = "Rule", .text = "only these clients can open it", .flag = "--allow", \
        .value = "RULES", .form = FLAG_CUSTOM,                                        \
        .help = "only these clients can open it, such as 10.0.0.0/8,key:backup=read"

static const struct field create_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the image's name"},
    {"size_bytes", FIELD_INTEGER, .is_required = true, .text = "a positive multiple of 512"},
    {POOL_FIELD},
    {WRITERS_FIELD, .text = "policy for a second host. turns (default): its first write locks the "
                            "first host out; one: it "
                            "is refused; many: both write, for cluster file systems"},
    {LABELS_FIELD, .value = "LABELS"},
    {EXIST_OK_FIELD},
    {DESCRIPTION_FIELD},
    {READ_ONLY_FIELD},
    {CLOSED_FIELD},
    {ALLOW_FIELD},
    {"access_from", FIELD_STRING,
     .text = "for a copy: it inherits this image's access rules, closure and writers=one"},
    {0},
};

/* A clone stays in the pool of its source. */
static const struct field clone_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the clone's name"},
    {"size_bytes", FIELD_INTEGER, .text = "make it larger than its source", .flag = "--size",
     .value = "SIZE", .form = FLAG_SIZE},
    {WRITERS_FIELD, .text = "as for image create; by default, as its source"},
    {LABELS_FIELD, .value = "LABELS"},
    {EXIST_OK_FIELD},
    {DESCRIPTION_FIELD},
    {READ_ONLY_FIELD},
    {CLOSED_FIELD},
    {ALLOW_FIELD},
    {0},
};

const struct route create_routes[] = {
    {ROUTE(POST, "images", ROLE_OPERATOR, SCOPE_NEW_NAME, "created image"),
     .event_flags = EVENT_EVERYDAY, .id = "createImage", .summary = "Create an image",
     .body = create_fields, .returns = "Image", .creates = true, .start = admin_image_create,
     .finish = admin_image_created},

    {ROUTE(POST, "images/{name}/clone", ROLE_OPERATOR, SCOPE_IMAGE, "cloned"),
     .event_flags = EVENT_EVERYDAY | EVENT_NEW_NAME, .id = "cloneLiveImageOrVolume",
     .summary = "Clone a live image or volume", .body = clone_fields, .body_name = "CloneRequest",
     .returns = "Clone", .creates = true, .start = admin_image_clone, .finish = admin_cloned},

    {ROUTE(POST, "snapshots/{name}/clone", ROLE_OPERATOR, SCOPE_SNAPSHOT, "cloned snapshot"),
     .event_flags = EVENT_EVERYDAY | EVENT_NEW_NAME, .id = "cloneSnapshot",
     .summary = "Clone a snapshot", .body = clone_fields, .body_name = "CloneRequest",
     .returns = "Clone", .creates = true, .start = admin_snapshot_clone, .finish = admin_cloned},
    {0},
};
