/*
 * Routes that record, list and revoke single-use join tokens. A token is created without contacting
 * the cluster. The cluster gets its record afterwards (token.h), and remembers which tokens are
 * used or revoked.
 */

#include "admin/api/cluster/token.h"

#include <stdio.h>
#include <string.h>

#include "admin/api/access/host.h"
#include "admin/internal.h"
#include "admin/json.h"
#include "base/text.h"
#include "net/token.h"

/* ---- Records ---- */

int token_record_command(const json_t *body, uint32_t node, struct token_record *record,
                         struct meta_command *out, struct problem *p)
{
    const char *id = body_text(body, "id"), *pool = body_text(body, "pool");
    const char *prefix = body_text(body, "prefix");
    const uint64_t token = id != NULL ? net_token_of_name(id) : 0;
    const char *rights = !body_flag(body, "client")     ? "node"
                         : body_flag(body, "read_only") ? "reader"
                                                        : "client";

    pool = pool != NULL ? pool : "";
    prefix = prefix != NULL ? prefix : "";
    if (net_token_until(token) == 0)
        return problem_set(p, PROBLEM_USAGE, "invalid_value", "the id is not a token ID");
    if (admin_check_host_scope(pool, prefix, p) < 0)
        return -1;
    snprintf(record->name, sizeof(record->name), META_TOKEN_RECORD_PREFIX "%s", id);
    snprintf(record->value, sizeof(record->value), "%u %s %s:%s", node, rights, pool, prefix);
    *out =
        (struct meta_command){.kind = META_SETTING_SET,
                              .setting_set = {.name = record->name,
                                              .value = record->value,
                                              .until_ms = net_token_until(token) * UINT64_C(1000)}};
    return 0;
}

/* NULL: it is not a record, or its issuer was removed, which ends the token. */
static json_t *record_json(const struct map *m, const char *id, const char *value)
{
    char text[META_NAME_MAX], *prefix = text;
    uint64_t number;

    str_copy(text, sizeof(text), value);
    const char *issuer = strsep(&prefix, " "), *rights = strsep(&prefix, " ");
    const char *pool = strsep(&prefix, ":");
    const struct map_node *node =
        prefix != NULL && str_to_u64(issuer, &number) ? map_node(m, (uint32_t)number) : NULL;
    if (node == NULL)
        return NULL;
    return json_pack("{s:s, s:s, s:s?, s:s?, s:b, s:s, s:o}", "id", id, "role",
                     strcmp(rights, "node") == 0 ? "node" : "client", "pool",
                     pool[0] != '\0' ? pool : NULL, "prefix", prefix[0] != '\0' ? prefix : NULL,
                     "read_only", strcmp(rights, "reader") == 0, "created_on", node->name, "until",
                     admin_json_time(net_token_until(net_token_of_name(id))));
}

/* The rest of a setting's name, or NULL if it is of another kind. */
static const char *id_in(const struct map_setting *t, const char *prefix)
{
    return strncmp(t->name, prefix, strlen(prefix)) == 0 ? t->name + strlen(prefix) : NULL;
}

/* The IDs that are used or revoked, as the keys of an object. */
static json_t *ended_tokens(const struct map *m)
{
    char prefix[META_NAME_MAX];
    json_t *ended = json_object();

    meta_token_setting("", prefix);
    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        if (id_in(t, prefix) != NULL)
            json_object_set_new(ended, id_in(t, prefix), json_true());
    }
    return ended;
}

static void admin_tokens(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const uint64_t now_ms = loop_wall_ms(op->admin->config.loop);

    json_t *list = json_array(), *ended = ended_tokens(m);
    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        const char *id = id_in(t, META_TOKEN_RECORD_PREFIX);
        const bool is_open =
            id != NULL && t->until_ms >= now_ms && json_object_get(ended, id) == NULL;
        json_t *row = is_open ? record_json(m, id, t->value) : NULL;
        if (row != NULL)
            json_array_append_new(list, row);
    }
    json_decref(ended);
    admin_answer(op, 200, list);
}

static void admin_token_record(struct admin_op *op)
{
    struct token_record *record = admin_memory(op, sizeof(*record));
    struct problem p;

    if (token_record_command(op->body, op->admin->config.node, record, &op->u.call.command, &p) < 0)
        admin_answer_problem(op, &p);
    else
        admin_submit(op);
}

static void admin_token_recorded(struct admin_op *op)
{
    const struct token_record *record = op->memory;
    json_t *row = record_json(op->admin->map, body_text(op->body, "id"), record->value);

    if (row != NULL)
        admin_answer(op, 201, row);
    else
        admin_answer_deleted(op, "the token");
}

/* ---- Revoking ---- */

struct revoked {
    char name[META_NAME_MAX];
    bool was_used, was_known;
};

/* A token without a record can be revoked too: its node may have been down ever since. */
static void admin_token_revoke(struct admin_op *op)
{
    uint64_t token = net_token_of_name(op->name);
    char record[META_NAME_MAX];
    struct problem p;

    if (token == 0) {
        problem_set(&p, PROBLEM_NOT_FOUND, "token_not_found", "\"%.100s\" is not a token ID",
                    op->name);
        problem_action(&p, "see the IDs with skerry token list");
        admin_answer_problem(op, &p);
        return;
    }
    if (admin_look_first(op))
        return;
    struct revoked *r = admin_memory(op, sizeof(*r));
    meta_token_setting(op->name, r->name);
    snprintf(record, sizeof(record), META_TOKEN_RECORD_PREFIX "%.16s", op->name);
    const struct map_setting *before = map_setting(op->admin->map, r->name);
    r->was_used = before != NULL && strcmp(before->value, "revoked") != 0;
    r->was_known = r->was_used || map_setting(op->admin->map, record) != NULL;
    op->u.call.command =
        (struct meta_command){.kind = META_SETTING_SET,
                              .setting_set = {.name = r->name,
                                              .value = r->was_used ? "used" : "revoked",
                                              .until_ms = meta_token_kept_ms(token)}};
    admin_submit(op);
}

static void admin_token_revoked(struct admin_op *op)
{
    const struct revoked *r = op->memory;

    admin_answer(op, 200,
                 json_pack("{s:s, s:b, s:b}", "token", op->name, "was_used", r->was_used,
                           "was_known", r->was_known));
}

/* ---- Routes ---- */

static const struct field record_fields[] = {
    {"id", FIELD_STRING, .is_required = true, .text = "the token's ID"},
    {"client", FIELD_BOOLEAN, .text = "it is for a client host"},
    {"pool", FIELD_STRING, .text = "the pool to which it limits that host"},
    {"prefix", FIELD_STRING, .text = "the prefix to which it limits that host"},
    {"read_only", FIELD_BOOLEAN, .text = "that host may only read"},
    {0},
};

const struct route token_routes[] = {
    {ROUTE(GET, "tokens", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT), .id = "listJoinTokens",
     .returns_no_secret = true, .summary = "List unused join tokens", .lists = "JoinToken",
     .start = admin_catch_up, .finish = admin_tokens},

    {ROUTE(POST, "tokens", ROLE_ADMIN, SCOPE_CLOSED, "created a join token"),
     .event_flags = EVENT_NO_NAME, .id = "recordJoinToken",
     .summary = "Record a join token that this node has created", .body = record_fields,
     .returns = "JoinToken", .creates = true, .start = admin_token_record,
     .finish = admin_token_recorded},

    {ROUTE(DELETE, "tokens/{name}", ROLE_ADMIN, SCOPE_CLOSED, "revoked a join token"),
     .event_flags = EVENT_NO_NAME, .id = "revokeJoinToken", .summary = "Revoke a join token",
     .returns = "TokenRevoked", .start = admin_token_revoke, .finish = admin_token_revoked},
    {0},
};
