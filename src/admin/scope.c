#include "admin/scope.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/internal.h"
#include "base/text.h"
#include "meta/ref.h"

/* ---- What is inside ---- */

static bool has_pool(const struct scope *s, const struct map *m, const struct map_pool *pool)
{
    return pool != NULL && map_pool_matches(m, pool->id, s->pool);
}

/* ---- Names. Each function says whether one is inside, and if so, writes its reference. ---- */

typedef bool resolver(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX]);

static bool is_inside(const struct admin_op *op, uint64_t image)
{
    return scope_has_image(&op->scope, op->admin->map, map_image(op->admin->map, image));
}

static bool an_image(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    return is_inside(op, subject_find_image(op->admin->map, name, ref));
}

static bool a_snapshot(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    return is_inside(op, subject_find_snapshot(op->admin->map, name, ref));
}

/* What a client has open. */
static bool an_nbd_export(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    return an_image(op, name, ref) || a_snapshot(op, name, ref);
}

static bool a_volume(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    return is_inside(op, subject_find_volume(op->admin->map, name, ref));
}

/* VOLUME:NETWORK */
static bool an_export(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    char volume[HTTP_PATH_MAX];

    for (const char *colon = name; (colon = strchr(colon, ':')) != NULL; colon++) {
        snprintf(volume, sizeof(volume), "%.*s", (int)(colon - name), name);
        if (a_volume(op, volume, ref))
            return str_copy(ref + strlen(ref), HTTP_PATH_MAX - strlen(ref), colon);
    }
    return false;
}

static bool in_trash(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    return is_inside(op, subject_find_trashed(op->admin->map, name, ref));
}

static bool a_number(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    uint64_t id;

    return str_to_u64(name, &id) && is_inside(op, id) && str_copy(ref, HTTP_PATH_MAX, name);
}

static bool a_pool(const struct admin_op *op, const char *name, char ref[HTTP_PATH_MAX])
{
    return has_pool(&op->scope, op->admin->map, admin_find_pool(op->admin->map, name)) &&
           str_copy(ref, HTTP_PATH_MAX, name);
}

/* ---- Bodies ---- */

void scope_forbid(const struct scope *s, struct problem *p)
{
    problem_set(p, PROBLEM_NOT_PERMITTED, "out_of_scope", "this is outside the %s's scope",
                s->host != 0 ? "host" : "token");
    problem_why(p, "it is limited to images%s%s%s%s%s", s->host == 0 ? " and volumes" : "",
                s->pool[0] != '\0' ? " in pool " : "", s->pool,
                s->prefix[0] != '\0' ? " whose names start with " : "", s->prefix);
    problem_action(p, "stay within that, or %s",
                   s->host != 0 ? "run the command on a node" : "use another token");
}

static bool forbid(const struct admin_op *op, struct problem *p)
{
    scope_forbid(&op->scope, p);
    return false;
}

static bool say_missing(const char *noun, const char *name, struct problem *p)
{
    char code[PROBLEM_CODE_MAX];

    snprintf(code, sizeof(code), "%s_not_found", noun);
    problem_set(p, PROBLEM_NOT_FOUND, code, "there is no %s \"%.300s\"", noun, name);
    return false;
}

/* A value of the wrong type is left for the route to refuse. */
static bool pin_value(const struct admin_op *op, json_t *value, resolver *resolve, const char *noun,
                      struct problem *p)
{
    char ref[HTTP_PATH_MAX];

    if (!json_is_string(value))
        return true;
    if (!resolve(op, json_string_value(value), ref))
        return say_missing(noun, json_string_value(value), p);
    json_string_set(value, ref);
    return true;
}

static bool names(struct admin_op *op, json_t *body, struct problem *p)
{
    const char *name = body_text(body, "name");

    return name == NULL || scope_has_name(&op->scope, name) || forbid(op, p);
}

static bool creates(struct admin_op *op, json_t *body, struct problem *p)
{
    const char *pool = body_text(body, "pool"), *own = op->scope.pool;

    if (op->scope.host != 0 && route_is_in(op->route, "volumes"))
        return forbid(op, p);
    if (body_flag(body, "buckets") || (own[0] != '\0' && pool != NULL && strcmp(pool, own) != 0))
        return forbid(op, p);
    if (own[0] != '\0' && json_object_get(body, "pool") == NULL)
        json_object_set_new(body, "pool", json_string(own));
    return names(op, body, p) &&
           pin_value(op, json_object_get(body, "access_from"), an_image, "image", p);
}

static bool takes_snapshots(struct admin_op *op, json_t *body, struct problem *p)
{
    const json_t *images = json_object_get(body, "images");

    for (size_t n = 0; n < json_array_size(images); n++) {
        if (!pin_value(op, json_array_get(images, n), an_image, "image", p))
            return false;
    }
    return json_object_get(body, "of_conversion") == NULL || forbid(op, p);
}

static bool exports(struct admin_op *op, json_t *body, struct problem *p)
{
    json_t *volume = json_object_get(body, "volume");

    if (json_is_string(volume))
        str_copy(op->name_sent, sizeof(op->name_sent), json_string_value(volume));
    return pin_value(op, volume, a_volume, "volume", p);
}

/* ---- The rules ---- */

static const struct rule {
    resolver *resolve; /* the name in the path; or, in each row of a list, the value of `word` */
    const char *word;  /* what the path names; or that key */
    bool (*check_body)(struct admin_op *op, json_t *body, struct problem *p);
} rules[SCOPE_RULES] = {
    [SCOPE_IMAGE] = {an_image, "image", names},
    [SCOPE_SNAPSHOT] = {a_snapshot, "snapshot", names},
    [SCOPE_VOLUME] = {a_volume, "volume", names},
    [SCOPE_EXPORT] = {an_export, "export", names},
    [SCOPE_TRASHED] = {in_trash, "image", names},
    [SCOPE_POOL] = {a_pool, "pool", names},
    [SCOPE_NEW_NAME] = {NULL, NULL, creates},
    [SCOPE_NEW_SNAPSHOT] = {NULL, NULL, takes_snapshots},
    [SCOPE_NEW_EXPORT] = {NULL, NULL, exports},
    [SCOPE_IMAGE_ROWS] = {an_nbd_export, "image", NULL},
    [SCOPE_ID_ROWS] = {a_number, "id", NULL},
    [SCOPE_VOLUME_ROWS] = {a_volume, "volume", NULL},
    [SCOPE_POOL_ROWS] = {a_pool, "name", NULL},
};

/* ---- Requests ---- */

static bool pin_path(struct admin_op *op, const struct rule *r, struct problem *p)
{
    str_copy(op->name_sent, sizeof(op->name_sent), op->name);
    return r->resolve(op, op->name_sent, op->name) || say_missing(r->word, op->name_sent, p);
}

static bool pin_body(struct admin_op *op, const struct rule *r, struct problem *p)
{
    if (r->check_body == NULL ||
        (r->check_body == names && field_find(op->route->body, "name") == NULL))
        return true;
    json_t *body = body_parse(op->req->body, op->req->body_len, p);
    const bool is_allowed = body != NULL && r->check_body(op, body, p);

    if (is_allowed) {
        free(op->req->body);
        op->req->body = json_dumps(body, JSON_COMPACT);
        check(op->req->body != NULL);
        op->req->body_len = strlen(op->req->body);
    }
    json_decref(body);
    return is_allowed;
}

/* Or a tenant could use up another's Idempotency-Key. */
static void make_key_private(struct http_request *req)
{
    char text[HTTP_USER_MAX + HTTP_KEY_MAX];

    if (req->scope.host != 0) /* its name may be truncated */
        snprintf(text, sizeof(text), "host:%u %s", req->scope.host, req->key);
    else
        snprintf(text, sizeof(text), "%s %s", req->by, req->key);
    if (req->key[0] != '\0')
        user_hash(text, req->key);
}

bool scope_admit(struct admin_op *op)
{
    struct problem p;

    if (!scope_is_limited(&op->scope) || op->is_in_scope)
        return true;
    const struct rule *r = &rules[op->route->scope];
    if (op->route->scope == SCOPE_CLOSED) {
        scope_forbid(&op->scope, &p);
    } else if (admin_look_first(op)) {
        return false;
    } else {
        op->is_in_scope =
            (!route_has_name(op->route) || pin_path(op, r, &p)) && pin_body(op, r, &p);
    }
    if (!op->is_in_scope) {
        admin_answer_problem(op, &p);
        return false;
    }
    make_key_private(op->req);
    return true;
}

/* ---- Answers ---- */

/* An operator may have cloned another tenant's image into this scope. A clone stays in its pool. */
static void filter_row(const struct admin_op *op, json_t *row)
{
    const char *parent = json_string_value(json_object_get(row, "clone_of"));

    if (parent != NULL && !scope_has_name(&op->scope, parent))
        json_object_set_new(row, "clone_of", json_null());
    if (op->scope.pool[0] != '\0' && json_object_get(row, "move") != NULL)
        json_object_set_new(row, "move", json_null()); /* it names another pool */
    if (route_is_in(op->route, "pools")) {
        json_object_set_new(row, "images", json_null());
        json_object_set_new(row, "conversion", json_null());
    }
}

/* Routes that echo the name have seen only the reference. */
static void restore_name(struct admin_op *op, json_t *body)
{
    json_t *name = json_object_get(body, "name"), *volume = json_object_get(body, "volume");

    if (json_is_string(name) && strcmp(json_string_value(name), op->name) == 0)
        json_string_set(name, op->name_sent);
    if (json_is_string(volume) && strncmp(op->name_sent, REF_PREFIX, strlen(REF_PREFIX)) != 0)
        json_string_setn(volume, op->name_sent, strcspn(op->name_sent, ":"));
    str_copy(op->name, sizeof(op->name), op->name_sent); /* for the list of events */
}

void scope_filter_answer(struct admin_op *op, json_t *body)
{
    char ref[HTTP_PATH_MAX];

    if (!scope_is_limited(&op->scope))
        return;
    check(op->is_in_scope);
    const struct rule *r = &rules[op->route->scope];
    for (size_t n = json_array_size(body); n > 0; n--) {
        json_t *row = json_array_get(body, n - 1);
        const char *name =
            r->word != NULL ? json_string_value(json_object_get(row, r->word)) : NULL;
        if (r->resolve == NULL || (name != NULL && r->resolve(op, name, ref)))
            filter_row(op, row);
        else
            json_array_remove(body, n - 1);
    }
    if (json_is_object(body)) {
        filter_row(op, body);
        restore_name(op, body);
    }
}

/* Two kinds of error name something that the request did not: a similar name, and a clone in the way. */
void scope_filter_problem(const struct admin_op *op, struct problem *p)
{
    if (!scope_is_limited(&op->scope))
        return;
    if (p->kind == PROBLEM_NOT_FOUND) {
        problem_action(p, "list what this %s can see: its scope hides everything else",
                       op->scope.host != 0 ? "host" : "token");
    } else if (problem_has_reason(p, REASON_HAS_CLONES)) {
        problem_set(p, PROBLEM_SAFETY, "in_use", "%.140s has clones", op->name_sent);
        problem_reason(p, REASON_HAS_CLONES);
        problem_action(p, "delete or flatten them first, or delete it with --any-order");
    }
}
