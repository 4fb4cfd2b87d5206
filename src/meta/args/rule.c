#include "meta/args/rule.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "meta/args/table.h"

struct meta_rule_set meta_rule_set_of(const struct map_rule *r, bool removes)
{
    struct meta_rule_set a = {.image = r->id >> 32,
                              .kind = r->who.kind,
                              .bits = r->who.network.bits,
                              .uid = r->who.uid,
                              .node = r->who.node,
                              .right = r->right,
                              .name = r->who.name,
                              .is_kept = r->is_kept,
                              .removes = removes};

    memcpy(a.ip, r->who.network.ip, sizeof(a.ip));
    return a;
}

struct map_rule meta_rule_set_row(const struct meta_rule_set *a)
{
    struct map_rule r = {
        .id = a->image << 32,
        .who = {(uint8_t)a->kind, .network.bits = (uint8_t)a->bits, .uid = a->uid, .node = a->node},
        .right = (uint8_t)a->right,
        .is_kept = a->is_kept};

    memcpy(r.who.network.ip, a->ip, sizeof(a->ip));
    str_copy(r.who.name, sizeof(r.who.name), a->name);
    return r;
}

static const struct meta_arg rule_set_fields[] = {
    ARG(rule_set, image),
    ARG(rule_set, kind),
    ARG_BYTES(rule_set, ip),
    ARG(rule_set, bits),
    ARG_TEXT(rule_set, name, RULE_NAME_MAX),
    ARG(rule_set, uid),
    ARG(rule_set, node),
    ARG(rule_set, right),
    ARG(rule_set, is_kept),
    ARG(rule_set, removes),
};

static void rule_validate(const struct meta_rule_set *a, bool must_be_kept, struct meta_result *r)
{
    const struct map_rule rule = meta_rule_set_row(a);

    must_be_kept |= a->kind == RULE_OF_NEXT_USER && !a->removes;
    if (a->image > UINT32_MAX || a->kind > RULE_KIND_LAST || a->bits > 128 ||
        a->right > ACCESS_WRITE || !rule_who_is_valid(&rule.who) || (must_be_kept && !a->is_kept))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid access rule");
}

static void rule_set_validate(const struct meta_command *c, struct meta_result *r)
{
    rule_validate(&c->rule_set, false, r);
}

COMMAND_TYPE(rule_set, .validate = rule_set_validate);

static const struct meta_arg rules_clear_fields[] = {ARG(rules_clear, image)};

static void rules_clear_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->rules_clear.image > UINT32_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not the number of an image");
}

COMMAND_TYPE(rules_clear, .validate = rules_clear_validate);

static const struct meta_arg grants_keep_fields[] = {
    ARG_LIST(grants_keep, changes, rule_set_fields, META_RULES_BATCH_MAX),
    ARG(grants_keep, done_by),
};

static void grants_keep_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t n = 0; n < c->grants_keep.changes_count && r->code == 0; n++)
        rule_validate(&c->grants_keep.changes[n], n > 0, r);
}

COMMAND_TYPE(grants_keep, .validate = grants_keep_validate);
