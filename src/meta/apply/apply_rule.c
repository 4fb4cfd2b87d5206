/* Commands about access rules and kept grants (meta/map/map_rule.h). */

#include "meta/apply/apply_rule.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "meta/level.h"
#include "meta/record_kind.h"
#include "meta/visits.h"

static bool has_rules(const struct meta_state *s)
{
    return s->cluster.feature_level >= META_LEVEL_GRANTS;
}

/* ---- Rows ---- */

void apply_rule_put(struct meta_state *s, uint64_t image, struct map_rule rule, uint64_t time_ms)
{
    struct map_rule was;

    check(has_rules(s) && rule_who_is_valid(&rule.who));
    rule.id = state_rule_find(s, image, &rule.who, &was) ? was.id : state_rule_next_id(s, image);
    rule.made_ms = time_ms;
    state_rule_put(s, &rule);
}

bool apply_rules_have_space(struct meta_state *s, uint32_t count, struct meta_result *r)
{
    if (count > 0 && state_count(s, META_TABLE_RULE) + count > META_RULE_ROWS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                    "images have at most %d rules in total, including those in the trash (skerry "
                    "trash purge)",
                    META_RULE_ROWS_MAX);
    return r->code == 0;
}

static void set_restricted(struct meta_state *s, struct map_image *i, bool is_restricted)
{
    if (i->is_restricted == is_restricted)
        return;
    i->is_restricted = is_restricted;
    state_image_put(s, i);
}

static bool image_find(struct meta_state *s, uint64_t id, struct map_image *out,
                       struct meta_result *r)
{
    if (!state_image_get(s, id, out) || out->volume != 0)
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE,
                    "the image was deleted or has moved meanwhile");
    return r->code == 0;
}

static bool may_add(struct meta_state *s, uint64_t image, const struct rule_who *who,
                    struct meta_result *r)
{
    if (rule_who_is_user(who) && !state_node_get(s, who->node, &(struct state_node){0}))
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE, "the node was removed meanwhile");
    else if (state_rules_count(s, image) >= META_IMAGE_RULES_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "an image has at most %d rules",
                    META_IMAGE_RULES_MAX);
    return r->code == 0;
}

/* ---- Commands ---- */

/* A kept grant gives way to an operator's rule for the same client, and only ever grows. */
static void change_rule(struct meta_state *s, const struct meta_rule_set *a, uint64_t time_ms,
                        struct meta_result *r)
{
    const struct map_rule rule = meta_rule_set_row(a);
    struct map_rule was;
    struct map_image i;

    if (!image_find(s, a->image, &i, r))
        return;
    const bool is_there = state_rule_find(s, i.id, &rule.who, &was);
    if (a->removes) {
        if (is_there)
            state_rule_delete(s, was.id);
        if (is_there && was.who.kind != RULE_OF_NEXT_USER) /* no restore point has that */
            apply_revocation_note(s, i.id);
        return;
    }
    if (!is_there &&
        (!may_add(s, i.id, &rule.who, r) || !apply_rules_have_space(s, !a->is_kept, r)))
        return;
    if (is_there && a->is_kept && (!was.is_kept || was.right >= rule.right))
        return;
    apply_rule_put(s, i.id, rule, time_ms);
    if (a->is_kept)
        return;
    set_restricted(s, &i, true);
    if (!is_there || was.is_kept || was.right != rule.right)
        apply_revocation_note(s, i.id);
}

void apply_rule_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    change_rule(s, &c->rule_set, c->time_ms, r);
    if (r->code == 0)
        r->id = c->rule_set.image;
}

void apply_rules_clear(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_image i;

    if (!image_find(s, c->rules_clear.image, &i, r))
        return;
    if (state_rules_count(s, i.id) > 0)
        apply_revocation_note(s, i.id);
    state_rules_delete(s, i.id);
    set_restricted(s, &i, false);
    r->id = i.id;
}

/* A grant whose image or node is gone is left out. The first change may instead be an operator's
 * rule, whose bystanders get the grants (admin/bystanders.h): if that is refused, so are they. */
void apply_grants_keep(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_grants_keep *a = &c->grants_keep;
    struct state_node node;

    for (uint32_t n = 0; n < a->changes_count && r->code == 0; n++)
        change_rule(s, &a->changes[n], c->time_ms,
                    a->changes[n].is_kept ? &(struct meta_result){0} : r);
    if (state_node_get(s, a->done_by, &node) && node.map.owes_grants) {
        node.map.owes_grants = false;
        state_node_put(s, &node);
    }
}

bool apply_rule_setting(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_setting_set *a = &c->setting_set;
    struct map_rule rule;

    if (!has_rules(s) || strncmp(a->name, RULE_SETTING_PREFIX, strlen(RULE_SETTING_PREFIX)) != 0)
        return false;
    if (!rule_of_setting(a->name, a->value, &rule)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid access rule");
        return true;
    }
    const struct meta_rule_set change = meta_rule_set_of(&rule, a->value[0] == '\0');
    change_rule(s, &change, c->time_ms, r);
    return true;
}

/* ---- Other images, and nodes ---- */

bool apply_rules_may_inherit(struct meta_state *s, const struct map_image *from,
                             struct meta_result *r)
{
    return !has_rules(s) || apply_rules_have_space(s, state_rules_count(s, from->id), r);
}

/* Kept grants were for the source's own clients. */
void apply_rules_inherit(struct meta_state *s, const struct map_image *from, uint64_t image)
{
    struct map_image i;
    uint32_t count;

    if (!has_rules(s) || !RULE(clone_inherits_rules) || !state_image_get(s, image, &i))
        return;
    i.is_restricted = from->is_restricted;
    i.is_closed = from->is_closed;
    i.one_host = from->one_host;
    i.many_writers = from->many_writers;
    state_image_put(s, &i);
    struct map_rule *all = state_rules_of(s, from->id, &count);
    for (uint32_t n = 0; n < count; n++) {
        all[n].id = image << 32 | n;
        if (!all[n].is_kept)
            state_rule_put(s, &all[n]);
    }
    free(all);
}

void apply_rules_move(struct meta_state *s, uint64_t from, uint64_t to)
{
    uint32_t count;
    struct map_rule *all = state_rules_of(s, from, &count);

    for (uint32_t n = 0; n < count; n++) {
        state_rule_delete(s, all[n].id);
        all[n].id = to << 32 | n;
        state_rule_put(s, &all[n]);
    }
    free(all);
}

void apply_rules_of_removed(struct meta_state *s, uint32_t node)
{
    uint32_t count = 0;
    uint64_t *ids = has_rules(s) && node != 0 ? state_rules_of_node(s, node, &count) : NULL;

    for (uint32_t n = 0; n < count; n++)
        state_rule_delete(s, ids[n]);
    free(ids);
}

/* ---- The upgrade ---- */

static void migrate_setting(struct meta_state *s, const struct map_setting *t, uint64_t time_ms)
{
    struct map_image i;
    struct map_rule rule;
    const bool is_valid = rule_of_setting(t->name, t->value, &rule);

    state_setting_delete(s, t->id);
    if (!state_image_get(s, rule.id >> 32, &i))
        return;
    set_restricted(s, &i, true);
    if (is_valid && !rule_who_is_user(&rule.who))
        apply_rule_put(s, i.id, rule, time_ms);
}

void apply_rules_begin(struct meta_state *s, uint64_t time_ms)
{
    struct state_node node;
    uint32_t count;
    struct map_setting *rules = state_rule_settings(s, &count);

    for (uint32_t n = 0; n < count; n++)
        migrate_setting(s, &rules[n], time_ms);
    free(rules);
    if (state_count(s, META_TABLE_IMAGE) == 0)
        return;
    uint64_t *nodes = state_node_ids(s, &count);
    for (uint32_t n = 0; n < count; n++) {
        check(state_node_get(s, (uint32_t)nodes[n], &node));
        node.map.owes_grants = true;
        state_node_put(s, &node);
    }
    free(nodes);
}

/* A node that stops says that its OSDs are down. If it has none, the leader fences its gateway. */
void apply_visits_see(struct meta_state *s, const struct meta_command *c)
{
    struct state_client client;
    struct map_osd osd;

    if (c->kind == META_CLIENT_REMOVE && state_client_get(s, c->client_remove.client, &client) &&
        client.map.node != 0)
        visits_see_node_stop(s->visits, client.map.node, c->time_ms);
    for (uint32_t n = 0; c->kind == META_OSD_DOWN && n < c->osd_down.osds_count; n++) {
        if (state_osd_get(s, c->osd_down.osds[n].osd, &osd))
            visits_see_node_stop(s->visits, osd.node, c->time_ms);
    }
}
