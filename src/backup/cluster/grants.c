#include "backup/cluster/grants.h"

#include <stdlib.h>
#include <sys/param.h>

#include "backup/cluster/plan.h"
#include "base/pool.h"
#include "host/api.h"
#include "meta/map/map_rule.h"

/* ---- Access rules ---- */

static enum access_right right_of(const json_t *value)
{
    for (enum access_right right = ACCESS_READ; right <= ACCESS_WRITE; right++) {
        if (strcmp(json_string_value(value), rule_right_word(right)) == 0)
            return right;
    }
    return ACCESS_NONE;
}

static void set_rule(json_t *rules, const char *who, enum access_right right)
{
    json_object_set_new(rules, who, json_string(rule_right_word(right)));
}

/* Without a rule that limits them, its clients could get more from a wider one. */
static void deny_unmatched_limits(json_t *rules, json_t *common)
{
    const char *who;
    json_t *value;

    json_object_foreach(rules, who, value)
    {
        if (json_object_get(common, who) == NULL && right_of(value) != ACCESS_WRITE)
            set_rule(common, who, ACCESS_NONE);
    }
}

json_t *grants_common_rules(json_t *then, json_t *now)
{
    json_t *common = json_object(), *value;
    bool grants_any = false;
    const char *who;

    json_object_foreach(then, who, value)
    {
        const json_t *other = json_object_get(now, who);
        if (other == NULL && right_of(value) != ACCESS_NONE)
            continue;
        const enum access_right right =
            other != NULL ? MIN(right_of(value), right_of(other)) : ACCESS_NONE;
        set_rule(common, who, right);
        grants_any |= right != ACCESS_NONE;
    }
    if (grants_any) {
        deny_unmatched_limits(then, common);
        deny_unmatched_limits(now, common);
    }
    if (json_object_size(common) == 0 && json_object_size(then) + json_object_size(now) > 0)
        set_rule(common, "all", ACCESS_NONE);
    return common;
}

/* ---- Exports ---- */

struct export_entry {
    struct map_export row;
    json_t *described;
    bool is_common;
};

static int by_network(const void *a, const void *b)
{
    const struct map_network *x = &((const struct export_entry *)a)->row.network;
    const struct map_network *y = &((const struct export_entry *)b)->row.network;

    return x->bits != y->bits ? y->bits - x->bits : memcmp(x->ip, y->ip, sizeof(x->ip));
}

static void read_exports(const json_t *list, struct export_entry *out)
{
    struct meta_command set;

    for (size_t i = 0; i < json_array_size(list); i++) {
        check(plan_export(json_array_get(list, i), &set));
        out[i] = (struct export_entry){
            .described = json_array_get(list, i),
            .row = {.network = set.export_set.network,
                    .squash = (uint8_t)set.export_set.squash,
                    .read_only = set.export_set.read_only,
                    .any_port = set.export_set.any_port,
                    .server_groups = (set.export_set.flags & META_EXPORT_SERVER_GROUPS) != 0,
                    .has_anon = (set.export_set.flags & META_EXPORT_ANON) != 0,
                    .anon_uid = set.export_set.anon_uid,
                    .anon_gid = set.export_set.anon_gid}};
    }
}

static bool contains(const struct map_network *wide, const struct map_network *narrow)
{
    for (uint32_t bit = 0; bit < wide->bits; bit++) {
        if (((wide->ip[bit / 8] ^ narrow->ip[bit / 8]) & 0x80 >> bit % 8) != 0)
            return false;
    }
    return wide->bits <= narrow->bits;
}

/* Returns the exports of both lists, sorted, with `is_common` set for each pair that is alike. */
static struct export_entry *match_exports(const json_t *then, const json_t *now, size_t *count)
{
    *count = json_array_size(then) + json_array_size(now);
    struct export_entry *all = mem_zalloc((*count + 1) * sizeof(*all));

    read_exports(then, all);
    read_exports(now, all + json_array_size(then));
    qsort(all, *count, sizeof(*all), by_network);
    for (size_t i = 1; i < *count; i++) {
        if (by_network(&all[i - 1], &all[i]) == 0 &&
            map_exports_are_alike(&all[i - 1].row, &all[i].row))
            all[i - 1].is_common = all[i].is_common = true;
    }
    return all;
}

/* An export cannot exclude a part of its network, so one that has an exception goes with it. */
json_t *grants_common_exports(const json_t *then, const json_t *now)
{
    json_t *common = json_array();
    size_t count, exceptions_count = 0;
    struct export_entry *all = match_exports(then, now, &count);
    struct map_network *exceptions = mem_zalloc((count + 1) * sizeof(*exceptions));

    for (size_t i = 0; i < count; i += all[i].is_common ? 2 : 1) {
        bool is_kept = all[i].is_common;
        for (size_t k = 0; k < exceptions_count && is_kept; k++)
            is_kept = !contains(&all[i].row.network, &exceptions[k]);
        if (is_kept)
            json_array_append(common, all[i].described);
        else
            exceptions[exceptions_count++] = all[i].row.network;
    }
    free(exceptions);
    free(all);
    return common;
}

static bool rules_are_in(const json_t *part, const json_t *whole, const char *key)
{
    json_t *rules = json_object_get(part, key), *value;
    const char *who;

    json_object_foreach(rules, who, value)
    {
        if (!json_equal(value, json_object_get(json_object_get(whole, key), who)))
            return false;
    }
    return true;
}

bool grants_are_in(const json_t *part, const json_t *whole)
{
    const json_t *exports = json_object_get(part, "exports");
    size_t count, matched = 0;

    if (!rules_are_in(part, whole, "rules") || !rules_are_in(part, whole, "kept_rules"))
        return false;
    struct export_entry *all = match_exports(exports, json_object_get(whole, "exports"), &count);
    for (size_t i = 0; i < count; i++)
        matched += all[i].is_common;
    free(all);
    return matched >= 2 * json_array_size(exports);
}
