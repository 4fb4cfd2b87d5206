/*
 * Routes that list, change and reset the cluster's settings, and show the value that each node
 * uses.
 */

#include "admin/api/cluster/settings.h"

#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/listen.h"
#include "base/nearest.h"
#include "base/text.h"
#include "meta/disk_key.h"

/* ---- Names ---- */

/* "out_after" is as good as "osd.out_after" to guess by. */
static const char *guess(const char *name)
{
    struct nearest whole = nearest_to(name), end = nearest_to(name);

    for (size_t i = 0; i < SETTINGS; i++) {
        nearest_try(&whole, settings[i].name);
        nearest_try(&end, strchr(settings[i].name, '.') + 1);
    }
    for (size_t i = 0; i < SETTINGS && whole.word == NULL && end.word != NULL; i++) {
        if (strchr(settings[i].name, '.') + 1 == end.word)
            return settings[i].name;
    }
    return whole.word;
}

int setting_unknown(const char *name, struct problem *p)
{
    const char *near = guess(name);

    problem_set(p, PROBLEM_NOT_FOUND, "setting_not_found", "there is no setting \"%.100s\"", name);
    problem_action(p, "%s%s%ssee all settings with skerry config list",
                   near != NULL ? "did you mean " : "", near != NULL ? near : "",
                   near != NULL ? "? Otherwise, " : "");
    return -1;
}

static const struct setting *take_setting(struct admin_op *op)
{
    const struct setting *s = setting_find(op->name);
    struct problem p;

    if (s == NULL) {
        setting_unknown(op->name, &p);
        admin_answer_problem(op, &p);
    }
    return s;
}

/* ---- Answers ---- */

json_t *setting_to_json(const struct setting *s, const struct map *m)
{
    const enum setting_id id = (enum setting_id)(s - settings);
    char value[SETTING_TEXT_MAX], usual[SETTING_TEXT_MAX], takes[SETTING_TEXT_MAX * 3];

    setting_format_current(m, id, value);
    setting_format(s, s->usual, usual, sizeof(usual));
    setting_takes(s, takes, sizeof(takes));
    return json_pack("{s:s, s:s, s:b, s:s, s:s, s:s}", "name", s->name, "value", value, "set",
                     m != NULL && (m->config.is_set >> id & 1) != 0, "default", usual, "takes",
                     takes, "help", s->help);
}

static void admin_settings(struct admin_op *op)
{
    json_t *list = json_array();

    for (size_t i = 0; i < SETTINGS; i++)
        json_array_append_new(list, setting_to_json(&settings[i], op->admin->map));
    admin_answer(op, 200, list);
}

/* What a node said of it: its value, and whether that is the cluster's. Older programs may not know
 * the setting. */
static json_t *node_to_json(const struct map_node *n, const json_t *said, const char *name)
{
    const json_t *all = json_object_get(said, "settings");
    json_t *one = json_object_get(all, name), *value = json_object_get(one, "value");
    const char *state = said == NULL                                ? "silent"
                        : one == NULL                               ? "unknown"
                        : json_is_true(json_object_get(one, "own")) ? "own"
                                                                    : "cluster";

    return json_pack("{s:s, s:s, s:O?, s:O*, s:O*}", "node", n->name, "state", state, "value",
                     value, "address", json_object_get(one, "address"), "error",
                     json_object_get(one, "error"));
}

static const json_t *said_by(const json_t *nodes, const char *name)
{
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const char *its = json_string_value(json_object_get(node, "node"));
        if (its != NULL && strcmp(its, name) == 0)
            return node;
    }
    return NULL;
}

/* First it catches up, then it asks all nodes. */
static void admin_setting(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct setting *s = take_setting(op);

    if (s == NULL)
        return;
    if (op->state != ADMIN_SAY) {
        admin_say(op, ADMIN_SAY_SETTINGS);
        return;
    }
    json_t *object = setting_to_json(s, m), *nodes = json_array();
    for (uint32_t i = 0; i < m->nodes_count; i++) {
        if (m->nodes[i].incarnation > 0)
            json_array_append_new(
                nodes, node_to_json(&m->nodes[i], said_by(op->rows, m->nodes[i].name), s->name));
    }
    json_object_set_new(object, "nodes", nodes);
    admin_answer(op, 200, object);
}

/* ---- Changes ---- */

struct change {
    char name[META_NAME_MAX], value[SETTING_TEXT_MAX];
};

static void submit(struct admin_op *op, const struct setting *s, const char *value)
{
    struct change *c = admin_memory(op, sizeof(*c));

    setting_key((enum setting_id)(s - settings), c->name, sizeof(c->name));
    str_copy(c->value, sizeof(c->value), value);
    op->u.call.command = (struct meta_command){.kind = META_SETTING_SET,
                                               .setting_set = {.name = c->name, .value = c->value}};
    admin_submit(op);
}

static bool take_value(struct admin_op *op, const struct setting *s, char dst[SETTING_TEXT_MAX],
                       struct problem *p)
{
    char takes[SETTING_TEXT_MAX * 3];
    uint64_t value = 0;
    const char *text = body_text(op->body, "value");
    bool fits = setting_parse(s, text, &value);
    if (fits && s->kind == SETTING_NETWORKS && value != 0) {
        str_copy(dst, SETTING_TEXT_MAX, text);
    } else if (fits) {
        setting_format(s, value, dst, SETTING_TEXT_MAX);
    } else {
        setting_takes(s, takes, sizeof(takes));
        problem_set(p, PROBLEM_USAGE, "invalid_value", "%s cannot be \"%.100s\"", s->name, text);
        problem_why(p, "it must be %s", takes);
        problem_action(p, "see what it means with skerry config explain %s", s->name);
    }
    return fits;
}

static void admin_setting_set(struct admin_op *op)
{
    const struct setting *s = take_setting(op);
    char value[SETTING_TEXT_MAX];
    struct problem p;

    if (s == NULL)
        return;
    if (take_value(op, s, value, &p))
        submit(op, s, value);
    else
        admin_answer_problem(op, &p);
}

static void admin_setting_unset(struct admin_op *op)
{
    const struct setting *s = take_setting(op);

    if (s != NULL)
        submit(op, s, "");
}

static void admin_setting_was_set(struct admin_op *op)
{
    admin_answer(op, 200, setting_to_json(setting_find(op->name), op->admin->map));
}

/* ---- Routes ---- */

static const struct field set_fields[] = {
    {"value", FIELD_STRING, .is_required = true, .text = "with its unit, such as 800ms or 64M"},
    {0},
};

const struct route settings_routes[] = {
    {ROUTE(GET, "settings", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listSettings",
     .summary = "List settings", .lists = "Setting", .start = admin_catch_up,
     .finish = admin_settings},

    {ROUTE(GET, "settings/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getSetting",
     .summary = "Get a setting", .returns = "Setting", .start = admin_catch_up,
     .finish = admin_setting},

    {ROUTE(PATCH, "settings/{name}", ROLE_ADMIN, SCOPE_CLOSED, "set"), .id = "changeSetting",
     .query = consent_fields, .summary = "Change a setting", .body = set_fields,
     .returns = "Setting", .start = admin_setting_set, .finish = admin_setting_was_set},

    {ROUTE(DELETE, "settings/{name}", ROLE_ADMIN, SCOPE_CLOSED, "set"), .id = "resetSetting",
     .summary = "Reset a setting", .returns = "Setting", .start = admin_setting_unset,
     .finish = admin_setting_was_set},
    {0},
};
