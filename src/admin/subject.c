#include "admin/subject.h"

#include <ctype.h>
#include <stdio.h>

#include "admin/internal.h"

#define REF_OF_NOTHING REF_PREFIX "0"

/* A node that catches up faster was merely a moment behind the others. */
enum { LONG_WAIT_MS = 2000 };

uint64_t subject_find_image(const struct map *m, const char *name, char ref[REF_MAX])
{
    const struct map_image *i = admin_image_of_subject(m, name);

    if (i == NULL)
        return 0;
    map_image_ref(m, i->id, ref);
    return i->id;
}

uint64_t subject_find_snapshot(const struct map *m, const char *name, char ref[REF_MAX])
{
    const struct map_snapshot *t = admin_find_snapshot(m, name);

    if (t == NULL)
        return 0;
    map_snapshot_ref(m, t, ref);
    return t->image;
}

uint64_t subject_find_volume(const struct map *m, const char *name, char ref[REF_MAX])
{
    const struct map_volume *v = map_volume_by_name(m, name);

    if (v == NULL)
        return 0;
    snprintf(ref, REF_MAX, REF_PREFIX "%u", v->id);
    return v->image;
}

uint64_t subject_find_trashed(const struct map *m, const char *name, char ref[REF_MAX])
{
    const struct map_trashed *t = map_trashed_by_name(m, name);

    if (t == NULL)
        return 0;
    snprintf(ref, REF_MAX, REF_PREFIX "%llu", (unsigned long long)t->id);
    return t->id;
}

/* A route's scope rule says what it is about. */
static uint64_t (*const finders[SCOPE_RULES])(const struct map *, const char *, char[REF_MAX]) = {
    [SCOPE_IMAGE] = subject_find_image,       [SCOPE_NEW_SNAPSHOT] = subject_find_image,
    [SCOPE_SNAPSHOT] = subject_find_snapshot, [SCOPE_TRASHED] = subject_find_trashed,
    [SCOPE_VOLUME] = subject_find_volume,     [SCOPE_EXPORT] = subject_find_volume,
    [SCOPE_NEW_EXPORT] = subject_find_volume,
};

static void note_name(struct admin_op *op, const char *name)
{
    char ref[REF_MAX] = REF_OF_NOTHING;

    if (name == NULL || ref_is_valid(name))
        return;
    finders[op->route->scope](op->admin->map, name, ref);
    json_object_set_new_nocheck(op->refs, name, json_string(ref));
}

/* The body has not been validated yet. */
static void note_body(struct admin_op *op)
{
    struct problem ignored;
    json_t *body = body_parse(op->req->body, op->req->body_len, &ignored);
    const json_t *images = json_object_get(body, "images");

    note_name(op, body_text(body, "volume"));
    for (size_t n = 0; n < json_array_size(images) && n < META_SNAPSHOT_IMAGES_MAX; n++)
        note_name(op, json_string_value(json_array_get(images, n)));
    json_decref(body);
}

static void note_path(struct admin_op *op)
{
    const char *colon = op->route->scope == SCOPE_EXPORT ? admin_export_colon(op) : NULL;
    char name[sizeof(op->name)];

    str_copy(name, sizeof(name), op->name);
    if (colon != NULL)
        name[colon - op->name] = '\0';
    note_name(op, name);
}

void subject_note(struct admin_op *op)
{
    if (op->route->method == ROUTE_GET || finders[op->route->scope] == NULL)
        return;
    op->refs = json_object();
    op->arrived_ns = loop_now(op->admin->config.loop);
    if (route_has_name(op->route))
        note_path(op);
    else
        note_body(op);
}

static bool is_ambiguous(const struct admin_op *op, const char *before, const char *now)
{
    const struct route *r = op->route;
    const bool waited =
        loop_now(op->admin->config.loop) - op->arrived_ns > LONG_WAIT_MS * NS_PER_MS;
    const bool had_holder = strcmp(before, REF_OF_NOTHING) != 0;

    if (strcmp(now, before) == 0 || strcmp(now, REF_OF_NOTHING) == 0)
        return false;
    /* In the trash, each deletion passes the name on. */
    if (r->destroys || body_flag(op->body, "shrink"))
        return waited || (had_holder && r->scope != SCOPE_TRASHED);
    /* After a power cut, the map may be weeks old, and VMs must start. */
    return waited && had_holder && !op->was_held && !r->follows_name;
}

/* Drivers would resend a 503 to the next node, and take a 404 for a successful deletion. */
static void refuse(struct admin_op *op, const char *name, const char *ref)
{
    struct problem p;

    problem_set(
        &p, PROBLEM_SAFETY, "name_reused",
        "this attempt changed nothing: the name may have been reused while the request waited");
    problem_why(&p, "this node was behind, and has only now learned that %.270s is %s", name, ref);
    problem_action(&p, "if you mean that one, try again");
    admin_answer_problem(op, &p);
}

bool subject_pin(struct admin_op *op)
{
    const char *name;
    json_t *noted;

    if (json_object_size(op->refs) > 0 && admin_look_first(op))
        return false;
    json_object_foreach(op->refs, name, noted)
    {
        char ref[REF_MAX] = REF_OF_NOTHING;

        finders[op->route->scope](op->admin->map, name, ref);
        if (is_ambiguous(op, json_string_value(noted), ref)) {
            refuse(op, name, ref);
            return false;
        }
        json_string_set(noted, ref);
    }
    return true;
}

const char *subject_ref(const struct admin_op *op, const char *name)
{
    const char *ref = json_string_value(json_object_get(op->refs, name));

    return ref != NULL ? ref : name;
}

static bool replace_ref(char *message, size_t size, const char *ref, const char *name)
{
    char *at = strstr(message, ref), rest[PROBLEM_TEXT_MAX];

    if (at == NULL || isdigit((unsigned char)at[strlen(ref)]))
        return false;
    str_copy(rest, sizeof(rest), at + strlen(ref));
    snprintf(at, size - (size_t)(at - message), "%.80s%s", name, rest);
    return true;
}

void subject_restore_name(const struct admin_op *op, char *message, size_t size)
{
    const char *name;
    json_t *ref;

    json_object_foreach(op->refs, name, ref)
    {
        if (replace_ref(message, size, json_string_value(ref), name))
            return;
        /* The refusal may have been recorded under its Idempotency-Key before the name existed. */
        if (json_object_size(op->refs) == 1)
            replace_ref(message, size, REF_OF_NOTHING, name);
    }
}
