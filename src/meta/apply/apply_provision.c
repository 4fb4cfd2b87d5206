/*
 * The command that creates or clones an image or volume together with its labels and access rules.
 * Nobody sees the image without them, even if the command's sender dies. Everything is validated
 * before the first row changes.
 *
 * From META_LEVEL_GRANTS, a clone or a copy inherits its source's rules, closure and policy for
 * writers. Rules or a policy in the command replace the inherited ones.
 */

#include <errno.h>
#include <stdio.h>

#include "base/text.h"
#include "meta/apply/apply_rule.h"
#include "meta/level.h"
#include "meta/record_kind.h"
#include "meta/state/state_internal.h"

struct rules {
    uint32_t count;
    struct {
        char who[80], right[3];
    } all[META_PROVISION_RULES_MAX];
};

/* "WHO RIGHT WHO RIGHT ", both as their setting spells them (meta/map/map_rule.h). */
static bool parse_rules(const char *text, struct rules *out)
{
    for (out->count = 0; *text != '\0'; out->count++) {
        int len = 0;
        if (out->count == META_PROVISION_RULES_MAX ||
            sscanf(text, "%79[A-Za-z0-9._/-] %2[norw] %n", out->all[out->count].who,
                   out->all[out->count].right, &len) != 2)
            return false;
        text += len;
    }
    return true;
}

static bool has_grants(const struct meta_state *s)
{
    return s->cluster.feature_level >= META_LEVEL_GRANTS;
}

static bool rule_at(struct meta_state *s, const struct rules *rules, uint32_t n,
                    struct map_rule *out)
{
    enum access_right right;

    *out = (struct map_rule){0};
    if (!rule_who_of_word(rules->all[n].who, &out->who) ||
        !rule_right_of_word(rules->all[n].right, &right))
        return false;
    out->right = (uint8_t)right;
    return !rule_who_is_user(&out->who) ||
           state_node_get(s, out->who.node, &(struct state_node){0});
}

static bool rules_are_valid(struct meta_state *s, const struct rules *rules)
{
    for (uint32_t n = 0; n < rules->count && has_grants(s); n++) {
        if (!rule_at(s, rules, n, &(struct map_rule){0}))
            return false;
    }
    return true;
}

static void put_rules(struct meta_state *s, uint64_t image, const struct rules *rules,
                      uint64_t time_ms)
{
    char name[META_NAME_MAX];
    struct map_rule rule;

    if (rules->count > 0)
        state_rules_delete(s, image);
    for (uint32_t n = 0; n < rules->count; n++) {
        if (has_grants(s)) {
            check(rule_at(s, rules, n, &rule));
            apply_rule_put(s, image, rule, time_ms);
            continue;
        }
        snprintf(name, sizeof(name), RULE_SETTING_PREFIX "%llu/%s", (unsigned long long)image,
                 rules->all[n].who);
        apply_setting_put(s, &(struct meta_setting_set){.name = name, .value = rules->all[n].right},
                          0);
    }
}

static bool parse_options(struct meta_state *s, const struct meta_command *c,
                          char labels[META_LABELS_MAX], struct rules *rules, struct meta_result *r)
{
    const struct meta_image_provision *a = &c->image_provision;
    const struct meta_record_kind *kind = meta_record_kind_of(RULE_SETTING_PREFIX);

    if (!map_labels_parse(a->labels, s->cluster.feature_level, labels))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "labels are words like team=web, with commas between them");
    else if (!parse_rules(a->rules, rules) || !rules_are_valid(s, rules))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the access rules are not valid");
    else if (rules->count > 0 &&
             state_settings_like(s, kind->name, c->time_ms) + rules->count > kind->max)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "images have at most %u rules in total",
                    kind->max);
    else if ((a->flags & META_IMAGE_MANY_WRITERS) != 0 &&
             (a->flags & (META_IMAGE_CLOSED | META_IMAGE_ONE_HOST)) != 0)
        meta_refuse(r, -EINVAL, REASON_MANY_WRITERS, "an image with many writers cannot be closed");
    return r->code == 0 && apply_rules_have_space(s, rules->count, r);
}

/* An empty head is skipped, so that a template does not get one layer deeper with each live clone. */
static uint32_t layer_to_clone(struct meta_state *s, const struct map_image *i)
{
    struct map_layer head;

    if (!i->is_closed || i->head != i->idle_head || i->epoch != i->idle_epoch ||
        !state_layer_get(s, i->head, &head))
        return i->head;
    return head.folds || head.flattens != 0 || head.parent == MAP_NO_LAYER ? i->head : head.parent;
}

/* The source of a live clone is a snapshot that never gets a row. */
static bool find_source(struct meta_state *s, const struct meta_image_provision *a,
                        struct map_snapshot *t, struct map_image *from, struct meta_result *r)
{
    if (a->attempt == 0)
        return apply_snapshot_find(s, a->source, NULL, t, from, r);
    if (!state_image_get(s, a->source, from) || from->pending != a->attempt) {
        meta_refuse(r, -EAGAIN, REASON_NOT_READY,
                    "the source did not pause its writes in time: try again");
        return false;
    }
    *t = (struct map_snapshot){.image = from->id,
                               .root = from->root,
                               .layer = layer_to_clone(s, from),
                               .size = from->size};
    return apply_has_numbers(s, 3, r);
}

static bool suits_volume(const struct meta_image_provision *a, struct meta_result *r)
{
    if (a->flags != 0 || a->rules[0] != '\0' || a->description[0] != '\0')
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "of these options, a volume takes only labels and a size");
    return r->code == 0;
}

/* Nobody writes to a closed image without the pen, and taking the pen begins an epoch. */
static void resume_source(struct meta_state *s, struct map_image *i, uint32_t cloned_layer)
{
    i->pending = 0;
    if (cloned_layer == i->head)
        apply_head_replace(s, i, i->head);
    i->idle_head = i->is_closed && i->pen == 0 ? i->head : 0;
    i->idle_epoch = i->epoch;
    state_image_put(s, i);
}

static bool suits_source(struct meta_state *s, const struct meta_image_provision *a,
                         const struct map_image *from, struct meta_result *r)
{
    if (has_grants(s) && from->is_closed && (a->flags & META_IMAGE_MANY_WRITERS) != 0)
        meta_refuse(r, -EINVAL, REASON_MANY_WRITERS,
                    "it would be closed like its source, so it cannot have many writers");
    return r->code == 0;
}

static void make_volume(struct meta_state *s, const struct meta_image_provision *a,
                        struct meta_result *r)
{
    const struct meta_volume_create create = {.name = a->name,
                                              .kind = a->volume_kind,
                                              .pool = a->pool,
                                              .bytes_max = a->bytes_max,
                                              .files_max = a->files_max};

    apply_volume_create(s, &(struct meta_command){.volume_create = create}, r);
}

/* A copy's writer relies on the write lease, so it sets --writers many itself when it has finished. */
static void make_empty(struct meta_state *s, const struct meta_image_provision *a,
                       struct meta_result *r)
{
    struct map_image from;

    if (!state_image_get(s, a->source, &from) || from.volume != 0) {
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE,
                    "the source was deleted or has moved meanwhile");
        return;
    }
    if (!suits_source(s, a, &from, r) || !apply_rules_may_inherit(s, &from, r))
        return;
    apply_image_add(s, a, r);
    from.many_writers = false;
    if (r->code == 0)
        apply_rules_inherit(s, &from, r->id);
}

/* `i` has what it has inherited. */
static void take_flags(const struct meta_state *s, const struct meta_image_provision *a,
                       struct map_image *i)
{
    const uint32_t policies = META_IMAGE_MANY_WRITERS | META_IMAGE_ONE_HOST | META_IMAGE_TURNS;

    if ((a->flags & policies) != 0 || !has_grants(s)) {
        i->many_writers = (a->flags & META_IMAGE_MANY_WRITERS) != 0;
        i->one_host = (a->flags & META_IMAGE_ONE_HOST) != 0;
    }
    i->read_only = (a->flags & META_IMAGE_READ_ONLY) != 0;
    i->is_closed |= (a->flags & META_IMAGE_CLOSED) != 0;
    i->many_writers &= !i->is_closed;
    i->is_restricted |= has_grants(s) && a->rules[0] != '\0';
}

/* Returns whether the clone is a volume. */
static bool make_clone(struct meta_state *s, const struct meta_image_provision *a,
                       struct meta_result *r)
{
    struct map_snapshot t = {0};
    struct map_image from = {0};

    if (!find_source(s, a, &t, &from, r) || (from.volume != 0 && !suits_volume(a, r)) ||
        !suits_source(s, a, &from, r))
        return false;
    if (a->size != 0 && (a->size < t.size || a->size > META_IMAGE_SIZE_MAX)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "a clone has from %llu bytes, like its source, to 1 EiB",
                    (unsigned long long)t.size);
        return false;
    }
    t.size = a->size != 0 && from.volume == 0 ? a->size : t.size;
    apply_clone_make(s, a->name, a->size, &t, &from, r);
    if (r->code == 0 && a->attempt != 0)
        resume_source(s, &from, t.layer);
    return from.volume != 0;
}

void apply_image_provision(struct meta_state *s, const struct meta_command *c,
                           struct meta_result *r)
{
    const struct meta_image_provision *a = &c->image_provision;
    char labels[META_LABELS_MAX] = "";
    bool is_volume = a->volume_kind != 0;
    struct rules rules = {0};
    struct map_volume v;
    struct map_image i;
    struct map_note n;

    if (!parse_options(s, c, labels, &rules, r))
        return;
    if (has_grants(s) && (a->flags & META_IMAGE_EMPTY) != 0 && !is_volume)
        make_empty(s, a, r);
    else if (a->source != 0)
        is_volume = make_clone(s, a, r);
    else if (!is_volume)
        apply_image_add(s, a, r);
    else if (suits_volume(a, r))
        make_volume(s, a, r);
    if (r->code != 0)
        return;
    state_image_get(s, is_volume && state_volume_get(s, (uint32_t)r->id, &v) ? v.image : r->id, &i);
    take_flags(s, a, &i);
    state_image_put(s, &i);
    state_note_get(s, i.id, &n);
    memcpy(n.labels, labels, sizeof(n.labels));
    str_copy(n.description, sizeof(n.description), a->description);
    state_note_put(s, &n);
    put_rules(s, i.id, &rules, c->time_ms);
}
