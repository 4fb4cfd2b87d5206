/* Routes that set an image's access rules, which say which clients may open it over NBD. */

#include "admin/internal.h"

#include <string.h>

#include "admin/bystanders.h"
#include "admin/consent.h"
#include "admin/json.h"
#include "meta/level.h"
#include "meta/map/map_rule.h"

struct allow {
    struct map_rule rule;
    struct map_setting setting; /* below META_LEVEL_GRANTS */
    struct bystanders bystanders;
    struct meta_rule_set changes[1 + BYSTANDERS_MAX];
};

static const struct field allow_fields[] = {
    {"keep_clients", FIELD_BOOLEAN, .flag = "--keep-clients",
     .text = "with the first rule, also admit the hosts that have the image open"},
    {"who", FIELD_STRING, .is_required = true,
     .text = "a network, an address, key:NAME, user:NAME-OR-UID@NODE or all"},
    {"access", FIELD_STRING, .is_required = true, .choices = "write|read|none|default",
     .text = "what they may do; default removes the rule", .code = "invalid_access",
     .message = "access must be write, read, none or default, not"},
    {0},
};
static const struct field *const rule_fields = allow_fields + 1; /* those of the rule itself */

static const char *const access_names[] = {
    [ACCESS_NONE] = "none", [ACCESS_READ] = "read", [ACCESS_WRITE] = "write"};

json_t *admin_image_rules(const struct map *m, uint64_t image)
{
    json_t *list = json_array();
    char who[RULE_WHO_MAX];
    struct map_rule r;

    for (uint32_t cursor = 0; map_rule_next(m, image, &cursor, &r);) {
        rule_who_format(m, &r.who, who);
        json_array_append_new(list, json_pack("{s:s, s:s, s:o*}", "who", who, "access",
                                              access_names[r.right], "kept",
                                              r.is_kept ? json_true() : NULL));
    }
    return list;
}

static bool parse_rule(const struct map *m, const json_t *body, struct map_rule *out, bool *removes,
                       struct problem *p)
{
    const char *text = body_text(body, "who"), *access = body_text(body, "access");
    *out = (struct map_rule){0};
    *removes = strcmp(access, "default") == 0;
    for (size_t right = 0; right < COUNT_OF(access_names); right++) {
        if (strcmp(access, access_names[right]) == 0)
            out->right = (uint8_t)right;
    }
    const char *why = rule_who_parse(m, text, &out->who);
    if (why == NULL && out->who.kind == RULE_OF_NEXT_USER && !*removes)
        why = "only an upgrade makes such a grant";
    if (why == NULL)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_client", "\"%.100s\" is not a valid client", text);
    problem_why(p, "%s", why);
    problem_action(p,
                   "use a network such as 10.0.0.0/8, an address, key:NAME, user:NAME@NODE or all");
    return false;
}

bool admin_parse_rule(const struct map *m, json_t *body, struct map_rule *out, bool *removes,
                      struct problem *p)
{
    return body_validate(body, rule_fields, p) && parse_rule(m, body, out, removes, p);
}

/* A denial is urgent and means only those whom it names. So it keeps the others by itself, unless
 * that would admit somebody new. */
static bool keeps_bystanders(const struct admin_op *op, const struct allow *a)
{
    return !a->bystanders.has_more && (body_flag(op->body, "keep_clients") ||
                                       (a->rule.right == ACCESS_NONE &&
                                        op->consent != CONSENT_ANY && !a->bystanders.opens_port));
}

static struct meta_command command_keeping_bystanders(struct allow *a)
{
    a->changes[0] = meta_rule_set_of(&a->rule, false);
    for (uint32_t n = 0; n < a->bystanders.count; n++)
        a->changes[1 + n] = meta_rule_set_of(&a->bystanders.grants[n], false);
    return (struct meta_command){
        .kind = META_GRANTS_KEEP,
        .grants_keep = {.changes = a->changes, .changes_count = 1 + a->bystanders.count}};
}

/* False: the request is answered instead. */
static bool may_disconnect_bystanders(struct admin_op *op, const struct bystanders *b)
{
    struct consent_loss loss = {0};
    char text[PROBLEM_TEXT_MAX];

    bystanders_describe(b, op->name, &loss, text);
    if (consent_allows(op->consent, &loss))
        return true;
    admin_answer_loss(op, text, consent_code(&loss));
    return false;
}

static void admin_image_allow(struct admin_op *op)
{
    if (admin_look_first(op)) /* so that the map has every session */
        return;
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);
    struct allow *a = admin_memory(op, sizeof(*a));
    struct problem p;
    bool removes;

    if (i == NULL) {
        admin_answer_not_found(op, "image");
        return;
    }
    if (!parse_rule(op->admin->map, op->body, &a->rule, &removes, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    a->rule.id = i->id << 32;
    rule_to_setting(&a->rule, &a->setting);
    if (!removes)
        bystanders_find(op->admin->map, &a->rule, &a->bystanders);
    if (a->bystanders.count > 0 && keeps_bystanders(op, a))
        op->u.call.command = command_keeping_bystanders(a);
    else if (a->bystanders.count > 0 && !may_disconnect_bystanders(op, &a->bystanders))
        return;
    else if (op->admin->map->level >= META_LEVEL_GRANTS || rule_who_is_user(&a->rule.who))
        op->u.call.command = (struct meta_command){.kind = META_RULE_SET,
                                                   .rule_set = meta_rule_set_of(&a->rule, removes)};
    else
        op->u.call.command = (struct meta_command){
            .kind = META_SETTING_SET,
            .setting_set = {.name = a->setting.name, .value = removes ? "" : a->setting.value}};
    admin_submit(op);
}

static void admin_image_unrestrict(struct admin_op *op)
{
    const struct map_image *i = admin_current_image(op);

    if (i == NULL)
        return;
    struct allow *a = admin_memory(op, sizeof(*a));
    a->rule.id = i->id << 32;
    op->u.call.command = (struct meta_command){.kind = META_RULES_CLEAR, .rules_clear = {i->id}};
    admin_submit(op);
}

static void admin_image_allowed(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const uint64_t image = ((const struct allow *)op->memory)->rule.id >> 32;

    admin_answer(op, 200,
                 json_pack("{s:s, s:o, s:b}", "name", op->name, "allowed",
                           admin_image_rules(m, image), "restricted",
                           map_image_is_restricted(m, image)));
}

/* ---- Routes ---- */

const struct route allow_routes[] = {
    {ROUTE(POST, "images/{name}/allow", ROLE_OPERATOR, SCOPE_IMAGE, "changed who may open image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "setAccessRule",
     .summary = "Set an access rule", .query = consent_fields, .body = allow_fields,
     .returns = "ImageRules", .start = admin_image_allow, .finish = admin_image_allowed},

    {ROUTE(DELETE, "images/{name}/allow", ROLE_OPERATOR, SCOPE_IMAGE, "removed all rules of image"),
     .event_flags = EVENT_EVERYDAY, .id = "unrestrictImage",
     .summary = "Remove all access rules, and end the restriction", .returns = "ImageRules",
     .start = admin_image_unrestrict, .finish = admin_image_allowed},
    {0},
};
