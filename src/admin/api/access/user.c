#include "admin/api/access/user.h"

#include <gnutls/crypto.h>
#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/text.h"
#include "meta/record_kind.h"

enum { TOKEN_RANDOM = 32, TOKEN_TEXT = 72, TOKEN_MIN_S = 60, TOKEN_MAX_S = 10 * 366 * 86400 };

static const char *const role_names[ROLE_COUNT] = {"none", "metrics", "viewer", "operator",
                                                   "admin"};

const char *user_role_name(enum user_role role)
{
    check(role < ROLE_COUNT);
    return role_names[role];
}

enum user_role user_role_of(const char *name)
{
    for (int role = ROLE_METRICS; role < ROLE_COUNT; role++) {
        if (strcmp(role_names[role], name) == 0)
            return (enum user_role)role;
    }
    return ROLE_NONE;
}

/* `text` is "POOL:PREFIX". */
static enum user_role read_scope(char letter, const char *text, struct scope *out)
{
    const char *colon = strchr(text, ':');

    if (colon == NULL || !str_copy(out->prefix, sizeof(out->prefix), colon + 1))
        return ROLE_NONE;
    snprintf(out->pool, sizeof(out->pool), "%.*s", (int)(colon - text), text);
    return letter == 'o' ? ROLE_OPERATOR : letter == 'v' ? ROLE_VIEWER : ROLE_NONE;
}

bool user_of_setting(const struct map_setting *t, struct user *out)
{
    char role[16];
    int len = 0;

    if (strncmp(t->name, USER_SETTING_PREFIX, strlen(USER_SETTING_PREFIX)) != 0 ||
        sscanf(t->value, "%15s %64s %n", role, out->hash, &len) != 2)
        return false;
    out->name = t->name + strlen(USER_SETTING_PREFIX);
    out->scope = (struct scope){0};
    out->role =
        role[1] == '\0' ? read_scope(role[0], t->value + len, &out->scope) : user_role_of(role);
    out->until_ms = t->until_ms;
    return out->role != ROLE_NONE && strlen(out->hash) == USER_HASH_TEXT - 1;
}

void user_record(enum user_role role, const char *hash, const struct scope *scope,
                 char dst[META_NAME_MAX])
{
    const int len = scope_is_limited(scope)
                        ? snprintf(dst, META_NAME_MAX, "%c %s %s:%s", user_role_name(role)[0], hash,
                                   scope->pool, scope->prefix)
                        : snprintf(dst, META_NAME_MAX, "%s %s", user_role_name(role), hash);

    check(len < META_NAME_MAX);
}

void user_hash(const char *token, char dst[USER_HASH_TEXT])
{
    uint8_t digest[32];

    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, token, strlen(token), digest) == 0);
    hex_encode(digest, sizeof(digest), dst, USER_HASH_TEXT);
}

/* ---- Handlers ---- */

struct user_new {
    char setting[META_NAME_MAX], value[META_NAME_MAX], token[TOKEN_TEXT];
    char name[USER_NAME_MAX];
};

static json_t *user_json(const struct user *u)
{
    return json_pack("{s:s, s:s, s:o, s:s?, s:s?}", "name", u->name, "role",
                     user_role_name(u->role), "until", admin_json_time(u->until_ms / 1000), "pool",
                     u->scope.pool[0] != '\0' ? u->scope.pool : NULL, "prefix",
                     u->scope.prefix[0] != '\0' ? u->scope.prefix : NULL);
}

static void admin_users(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    uint64_t now_ms = loop_wall_ms(op->admin->config.loop);
    json_t *list = json_array();
    struct user u;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (user_of_setting(&m->settings[i], &u) && (u.until_ms == 0 || u.until_ms > now_ms))
            json_array_append_new(list, user_json(&u));
    }
    admin_answer(op, 200, list);
}

static void admin_session(struct admin_op *op)
{
    const struct admin *a = op->admin;
    const struct map_node *self = map_node(a->map, a->config.node); /* it may have been renamed */
    const struct user u = {.name = op->req->by, .role = op->role, .scope = op->scope};
    json_t *session = user_json(&u);

    json_object_del(session, "until");
    json_object_set_new(session, "node",
                        json_string(self != NULL ? self->name : a->config.node_name));
    json_object_set_new(session, "level", json_integer(a->map->level));
    admin_answer(op, 200, session);
}

/*
 * A request that is sent again under its Idempotency-Key gets the same token. So it follows from the key and from
 * a secret of the nodes, and is not kept anywhere. Nor is the key: a node directory would give the token away.
 */
static void token_make(struct admin_op *op, const char *name, char dst[TOKEN_TEXT])
{
    uint8_t id[16], digest[TOKEN_RANDOM];
    char hex[2 * sizeof(id) + 1], text[128], digits[2 * TOKEN_RANDOM + 1];

    admin_request_id(op, id);
    if (op->req->key[0] == '\0')
        loop_random(op->admin->config.loop, id, sizeof(id));
    hex_encode(id, sizeof(id), hex, sizeof(hex));
    int len = snprintf(text, sizeof(text), "skerry user %s %s", hex, name);
    check(len > 0 && (size_t)len < sizeof(text));
    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, keys_shown(op->admin->config.keys), 32, text,
                           (size_t)len, digest) == 0);
    hex_encode(digest, sizeof(digest), digits, sizeof(digits));
    snprintf(dst, TOKEN_TEXT, "skerry_%s", digits);
    gnutls_memset(digest, 0, sizeof(digest));
}

static bool take_user(struct admin_op *op, const char *name, struct user_new *u, struct problem *p)
{
    if (!admin_take_name(op, name, p))
        return false;
    if (str_copy(u->name, sizeof(u->name), name))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_name", "a user name can have at most %d characters",
                USER_NAME_MAX - 1);
    return false;
}

/* An empty prefix, as from an unset shell variable, must not yield a token without a scope. */
static bool take_scope(struct admin_op *op, const json_t *body, enum user_role role,
                       struct scope *out, struct problem *p)
{
    const char *pool = body_text(body, "pool");
    const char *prefix = body_text(body, "prefix");

    if (pool == NULL && prefix == NULL)
        return true;
    if (role != ROLE_VIEWER && role != ROLE_OPERATOR) {
        problem_set(p, PROBLEM_USAGE, "invalid_role",
                    "only a viewer or an operator can have a scope");
        problem_action(p, "choose one of these roles, or leave out the pool and the prefix");
    } else if ((prefix != NULL &&
                (!name_is_valid(prefix) || !str_copy(out->prefix, sizeof(out->prefix), prefix))) ||
               (pool != NULL &&
                !str_copy(out->pool, sizeof(out->pool) - strlen(out->prefix), pool))) {
        problem_set(p, PROBLEM_USAGE, "invalid_name", "the scope is not valid");
        problem_why(p,
                    "a prefix is the start of a valid name, and has at most %d characters together "
                    "with the pool",
                    SCOPE_TEXT_MAX);
        problem_action(p, "use a prefix such as team-a/");
    } else {
        return admin_take_pool(op, pool, &(uint32_t){0}, p);
    }
    return false;
}

static void admin_user_create(struct admin_op *op)
{
    struct scope scope = {0};
    struct user_new *u = admin_memory(op, sizeof(*u));
    struct problem p;
    const enum user_role role = user_role_of(body_text(op->body, "role"));
    const uint64_t seconds = body_number(op->body, "seconds", 0);
    const uint64_t until_ms =
        seconds != 0 ? loop_wall_ms(op->admin->config.loop) + seconds * 1000 : 0;
    char hash[USER_HASH_TEXT];

    if (!take_user(op, body_text(op->body, "name"), u, &p) ||
        !take_scope(op, op->body, role, &scope, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    token_make(op, u->name, u->token);
    user_hash(u->token, hash);
    snprintf(u->setting, sizeof(u->setting), USER_SETTING_PREFIX "%s", u->name);
    user_record(role, hash, &scope, u->value);
    op->u.call.command = (struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {
            .name = u->setting, .value = u->value, .until_ms = until_ms, .is_new = true}};
    admin_request_id_for(op, "user", op->u.call.command.request_id);
    op->has_request_id = true;
    admin_submit(op);
}

static void admin_user_created(struct admin_op *op)
{
    const struct user_new *u = op->memory;
    const struct map_setting *t = map_setting(op->admin->map, u->setting);
    struct user now;
    char hash[USER_HASH_TEXT];

    user_hash(u->token, hash);
    if (t == NULL || !user_of_setting(t, &now) || strcmp(now.hash, hash) != 0) {
        admin_answer_deleted(op, "the user");
        return;
    }
    json_t *object = user_json(&now);
    json_object_set_new(object, "token", json_string(u->token));
    admin_answer(op, 201, object);
}

/* Whoever finds a leaked token may not know its user. From here on, the request names that user. */
static void resolve_token(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    char hash[USER_HASH_TEXT];
    struct user u;

    user_hash(op->name, hash);
    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        if (user_of_setting(t, &u) && strcmp(u.hash, hash) == 0) {
            str_copy(op->name, sizeof(op->name), u.name);
            return;
        }
    }
}

/*
 * Deleting nothing would be a commit too, and the unknown name, which may be a secret, would reach the Raft log and
 * the audit log. So only the name of a user that exists is submitted.
 */
static void admin_user_delete(struct admin_op *op)
{
    struct problem p;

    if (admin_look_first(op))
        return;
    resolve_token(op);
    struct user_new *u = admin_memory(op, sizeof(*u));
    snprintf(u->setting, sizeof(u->setting), USER_SETTING_PREFIX "%.100s", op->name);
    if (map_setting(op->admin->map, u->setting) != NULL) {
        op->u.call.command = (struct meta_command){
            .kind = META_SETTING_SET, .setting_set = {.name = u->setting, .value = ""}};
        admin_submit(op);
        return;
    }
    admin_say_not_found(op, "user", &p);
    admin_submit_missing(op, META_SETTING_SET, &p);
}

static void admin_user_deleted(struct admin_op *op)
{
    if (op->u.call.result.id == 0)
        admin_answer_not_found(op, "user");
    else
        admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->name, "deleted", true));
}

/* ---- Routes ---- */

static const struct field create_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the user's name"},
    {"role", FIELD_STRING, .is_required = true, .choices = "metrics|viewer|operator|admin",
     .text = "`metrics` (read metrics and status), `viewer` (read everything), `operator` (also "
             "manage client storage, drain disks and nodes) or `admin`",
     .code = "invalid_role", .message = "there is no role",
     .action = "use metrics, viewer, operator or admin", .flag = "--role", .value = "ROLE"},
    {"seconds", FIELD_INTEGER, .min = TOKEN_MIN_S, .max = TOKEN_MAX_S,
     .text = "token lifetime (default: never expires)", .code = "invalid_time",
     .message = "a token's lifetime must be between a minute and 10 years", .flag = "--for",
     .value = "TIME", .form = FLAG_TIME, .example = "12h or 90d",
     .help = "token lifetime, such as 12h or 90d (default: never expires)"},
    {"pool", FIELD_STRING, .text = "limit the token to images and volumes in this pool",
     .flag = "--pool", .value = "POOL"},
    {"prefix", FIELD_STRING, .text = "limit the token to names with this prefix",
     .flag = "--prefix", .value = "TEXT"},
    {0},
};

const struct route user_routes[] = {
    {ROUTE(GET, "session", ROLE_METRICS, SCOPE_PUBLIC, NO_EVENT), .id = "getSession",
     .summary = "Show who is asking, and which node answers", .tag = "users", .returns = "Session",
     .start = admin_session},

    {ROUTE(GET, "users", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT), .id = "listUsers",
     .returns_no_secret = true, .summary = "List users", .lists = "User", .start = admin_catch_up,
     .finish = admin_users},

    {ROUTE(POST, "users", ROLE_ADMIN, SCOPE_CLOSED, "created user"), .event_flags = EVENT_BODY,
     .id = "createUser", .summary = "Create a user", .body = create_fields, .returns = "User",
     .creates = true, .start = admin_user_create, .finish = admin_user_created},

    {ROUTE(DELETE, "users/{name}", ROLE_ADMIN, SCOPE_CLOSED, "deleted user"), .id = "deleteUser",
     .summary = "Delete a user", .returns = "Deleted", .start = admin_user_delete,
     .finish = admin_user_deleted},
    {0},
};
