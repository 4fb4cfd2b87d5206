/* Which clients may open an image over NBD. */

#include "admin/internal.h"

#include <string.h>

#include "admin/body.h"
#include "admin/json.h"
#include "gw/nbd/rules.h"

struct allow {
    uint64_t image;
    char setting[META_NAME_MAX];
};

static const char *const access_names[] = {
    [NBD_RIGHT_NONE] = "none", [NBD_RIGHT_READ] = "read", [NBD_RIGHT_WRITE] = "write"};

json_t *admin_image_rules(const struct map *m, uint64_t image)
{
    json_t *list = json_array();
    struct nbd_rule r;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (nbd_rule_of(&m->settings[i], image, &r))
            json_array_append_new(
                list, json_pack("{s:s, s:s}", "who", r.who, "access", access_names[r.right]));
    }
    return list;
}

/* "default": there is to be no rule. NULL: it is none of them. */
static const char *value_of(const char *access)
{
    if (strcmp(access, "default") == 0)
        return "";
    for (int right = NBD_RIGHT_NONE; right <= NBD_RIGHT_WRITE; right++) {
        if (strcmp(access, access_names[right]) == 0)
            return nbd_rule_value((enum nbd_right)right);
    }
    return NULL;
}

const char *admin_parse_rule(json_t *body, uint64_t image, char setting[META_NAME_MAX],
                             struct problem *p)
{
    static const struct admin_key keys[] = {{"who", JSON_STRING, true},
                                            {"access", JSON_STRING, true}};
    char who[NBD_WHO_MAX];

    if (!admin_body_fits(body, keys, COUNT_OF(keys), p))
        return NULL;
    const char *text = json_string_value(json_object_get(body, "who"));
    const char *access = json_string_value(json_object_get(body, "access"));
    const char *why = nbd_rule_who(text, who), *value = value_of(access);
    if (why != NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_client", "\"%.100s\" means no clients", text);
        problem_why(p, "%s", why);
        problem_action(p, "use a network such as 10.0.0.0/8, an address, key:NAME or all");
        return NULL;
    }
    if (value == NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_access",
                    "access is write, read, none or default, not \"%.40s\"", access);
        return NULL;
    }
    nbd_rule_name(image, who, setting);
    return value;
}

void admin_image_allow(struct admin_op *op)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    struct allow *a = admin_memory(op, sizeof(*a));
    struct problem p;

    if (i == NULL) {
        admin_answer_not_found(op, "image");
        return;
    }
    a->image = i->id;
    json_t *body = admin_body(op, &p);
    const char *value = body != NULL ? admin_parse_rule(body, i->id, a->setting, &p) : NULL;
    op->u.call.command =
        (struct meta_command){.kind = META_SETTING_SET, .name = a->setting, .value = value};
    if (value == NULL)
        admin_answer_problem(op, &p);
    else
        admin_submit(op);
    json_decref(body);
}

void admin_image_allowed(struct admin_op *op)
{
    const struct allow *a = op->memory;

    admin_answer(op, 200,
                 json_pack("{s:s, s:o}", "name", op->name, "allowed",
                           admin_image_rules(op->admin->map, a->image)));
}
