/* The route that sets an image's access rules, which say which clients may open it over NBD. */

#include "admin/internal.h"

#include <string.h>

#include "admin/json.h"
#include "client/access.h"

struct allow {
    uint64_t image;
    char setting[META_NAME_MAX];
};

static const struct field rule_fields[] = {
    {"who", FIELD_STRING, .is_required = true, .text = "a network, an address, key:NAME or all"},
    {"access", FIELD_STRING, .is_required = true, .choices = "write|read|none|default",
     .text = "what they may do; default removes the rule", .code = "invalid_access",
     .message = "access must be write, read, none or default, not"},
    {0},
};

static const char *const access_names[] = {
    [ACCESS_NONE] = "none", [ACCESS_READ] = "read", [ACCESS_WRITE] = "write"};

json_t *admin_image_rules(const struct map *m, uint64_t image)
{
    json_t *list = json_array();
    struct access_rule r;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (access_rule_of(&m->settings[i], image, &r))
            json_array_append_new(
                list, json_pack("{s:s, s:s}", "who", r.who, "access", access_names[r.right]));
    }
    return list;
}

/* "default": there is to be no rule. */
static const char *value_of(const char *access)
{
    for (int right = ACCESS_NONE; right <= ACCESS_WRITE; right++) {
        if (strcmp(access, access_names[right]) == 0)
            return access_rule_value((enum access_right)right);
    }
    return "";
}

const char *admin_parse_rule(json_t *body, uint64_t image, char setting[META_NAME_MAX],
                             struct problem *p)
{
    char who[ACCESS_WHO_MAX];

    if (!body_validate(body, rule_fields, p))
        return NULL;
    const char *text = body_text(body, "who");
    const char *access = body_text(body, "access");
    const char *why = access_rule_who(text, who), *value = value_of(access);
    if (why != NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_client", "\"%.100s\" is not a valid client", text);
        problem_why(p, "%s", why);
        problem_action(p, "use a network such as 10.0.0.0/8, an address, key:NAME or all");
        return NULL;
    }
    access_rule_name(image, who, setting);
    return value;
}

static void admin_image_allow(struct admin_op *op)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    struct allow *a = admin_memory(op, sizeof(*a));
    struct problem p;

    if (i == NULL) {
        admin_answer_not_found(op, "image");
        return;
    }
    a->image = i->id;
    const char *value = admin_parse_rule(op->body, i->id, a->setting, &p);
    op->u.call.command =
        (struct meta_command){.kind = META_SETTING_SET, .name = a->setting, .value = value};
    if (value == NULL)
        admin_answer_problem(op, &p);
    else
        admin_submit(op);
}

static void admin_image_allowed(struct admin_op *op)
{
    const struct allow *a = op->memory;

    admin_answer(op, 200,
                 json_pack("{s:s, s:o}", "name", op->name, "allowed",
                           admin_image_rules(op->admin->map, a->image)));
}

/* ---- Routes ---- */

const struct route allow_routes[] = {
    {ROUTE(POST, "images/{name}/allow", ROLE_OPERATOR, SCOPE_IMAGE, "changed who may open image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "setAccessRule",
     .summary = "Set an access rule", .body = rule_fields, .returns = "ImageRules",
     .start = admin_image_allow, .finish = admin_image_allowed},
    {0},
};
