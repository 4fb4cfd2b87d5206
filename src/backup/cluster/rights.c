#include "backup/cluster/rights.h"

#include <stdio.h>
#include <stdlib.h>

#include "admin/api/backup/backup.h"
#include "admin/api/access/user.h"
#include "backup/cluster/grants.h"
#include "backup/cluster/origins.h"
#include "backup/cluster/remarks.h"
#include "backup/cluster/s3_users.h"
#include "host/api.h"
#include "meta/level.h"
#include "meta/map/map_rule.h"
#include "meta/ref.h"

/* ---- Whether the cluster is a living one ---- */

/* Adds the images that this cluster has taken over from the cluster `owner`. */
static bool has_succeeded(const struct map *m, const char *owner, json_t *originals)
{
    char ref[REF_MAX];
    bool is_successor = false;

    for (uint32_t n = 0; n < m->backup_origins_count; n++) {
        const struct map_backup_origin *o = &m->backup_origins[n];
        if (o->pending_job != 0 || strcmp(o->cluster, owner) != 0)
            continue;
        is_successor = true;
        const struct map_image *i = map_image_by_ref(m, (uint32_t)o->id);
        if (i == NULL)
            continue;
        map_image_ref(m, i->id, ref);
        json_object_set_new(originals, o->ref, json_string(ref));
    }
    return is_successor;
}

/* Adds the images that the point's cluster has taken over from this one. */
static bool has_preceded(const struct worker *w, const struct plan *plan, json_t *originals)
{
    json_t *successors = json_object_get(json_object_get(plan->config, "origins"), w->owner), *ref;
    const char *own;

    json_object_foreach(successors, own, ref)
    {
        if (json_is_string(ref))
            json_object_set_new(originals, json_string_value(ref), json_string(own));
    }
    return successors != NULL;
}

/* Adds the items that an earlier job has restored by name. A deleted one gets an empty ref. */
static void find_repeated(const struct worker *w, const struct plan *plan, const char *owner,
                          json_t *originals)
{
    const struct map *m = worker_map(w);
    json_t *numbers = origins_by_name(m, owner);

    for (const struct plan_item *item = plan->items; item < plan->items + plan->count; item++) {
        const char *theirs = api_text_of(item->info, "ref");
        const json_t *number = json_object_get(numbers, theirs);
        char ref[REF_MAX] = "";
        if (number == NULL || json_object_get(originals, theirs) != NULL)
            continue;
        const struct map_image *i = map_image_by_ref(m, (uint32_t)json_integer_value(number));
        if (i != NULL &&
            (i == map_backup_copy(m, w->job.id, item->key) || i == plan_rival(m, item)))
            continue; /* an earlier worker of this job has recorded it */
        if (i != NULL)
            map_image_ref(m, i->id, ref);
        json_object_set_new(originals, theirs, json_string(ref));
    }
    json_decref(numbers);
}

static bool doubts_grants_of(const struct rights *r, const struct plan_item *item)
{
    return r->doubts_grants ||
           json_object_get(r->originals, api_text_of(item->info, "ref")) != NULL;
}

void rights_open(struct rights *r, struct worker *w, const struct plan *plan)
{
    *r = (struct rights){.w = w, .plan = plan};
    /* Point 0 is the cluster's own, from when its failback began. That took the grants away. */
    if (w->job.kind != MAP_BACKUP_RESTORE) {
        r->doubts_config = r->doubts_keys = plan->point == 0;
        return;
    }
    const char *owner = backup_repo_owner(w->repo);
    bool is_living = strcmp(owner, w->owner) == 0;
    if (!is_living) {
        r->originals = json_object();
        is_living = has_preceded(w, plan, r->originals);
        is_living |= has_succeeded(worker_map(w), owner, r->originals);
        find_repeated(w, plan, owner, r->originals);
    }
    r->doubts_grants = r->doubts_config = is_living;
    r->doubts_keys = is_living || (plan->buckets_count > 0 && doubts_grants_of(r, plan->items));
}

void rights_close(struct rights *r)
{
    json_decref(r->originals);
    r->originals = NULL;
}

bool rights_admit(const struct rights *r, const char *prefix, const char *name)
{
    const bool doubts = strcmp(prefix, BACKUP_KEY_PREFIX) == 0 ? r->doubts_keys : r->doubts_config;

    return plan_names_right(r->plan, prefix, name) || !doubts;
}

/* A later key may have replaced one that is left out. Any other key is a leftover of buckets that
 * are gone, or was revoked at the other site. */
bool rights_keep_key(const struct rights *r, const struct map_s3_key *own)
{
    return r->doubts_keys && r->plan->point != 0 &&
           (r->originals == NULL || own->made_ms > r->plan->point_ms);
}

/* ---- The grants of an image or a volume ---- */

static bool is_named(const struct rights *r, const struct plan_item *item)
{
    return plan_names_right(r->plan, BACKUP_ACCESS_PREFIX, item->source);
}

/* Where the cluster has no origin for the item, only its name is left. */
static const struct map_image *find_original(const struct rights *r, const struct plan_item *item)
{
    const char *ref = api_text_of(item->info, "ref");

    if (!doubts_grants_of(r, item))
        return r->plan->is_renamed ? described_image(worker_map(r->w), item->source) : NULL;
    return described_image(worker_map(r->w),
                           r->originals != NULL ? api_text_of(r->originals, ref) : ref);
}

enum history { GRANTS_UNCHANGED, GRANTS_CHANGED, GRANTS_UNKNOWN };

/* What became of the grants of a deleted original. Only points of feature level 6 name their run. */
static enum history history_of(const struct rights *r, const struct plan_item *item)
{
    const struct map_backup_target *t = map_backup_target(worker_map(r->w), r->w->job.target);
    const json_t *as_of = json_object_get(item->info, "grants_as_of");
    const char *ref = strstr(api_text_of(item->info, "ref"), REF_PREFIX);
    uint32_t number;

    if (!doubts_grants_of(r, item))
        return GRANTS_UNCHANGED;
    if (t == NULL || r->originals != NULL || body_number(as_of, "target", 0) != t->id ||
        ref == NULL || !ref_parse(ref, &number))
        return GRANTS_UNKNOWN;
    return (t->revoked_images & map_backup_image_bit(number, item->volume_kind != 0)) != 0 &&
                   t->revoked_run >= body_number(as_of, "run", 0)
               ? GRANTS_CHANGED
               : GRANTS_UNCHANGED;
}

/* Returns a description with the grants that are known to be in force, which may be none. */
static json_t *describe_present(const struct rights *r, const struct plan_item *item)
{
    const struct map_image *original = find_original(r, item);

    if (is_named(r, item))
        return json_incref(item->info);
    if (original != NULL)
        return describe_image(worker_map(r->w), original);
    switch (history_of(r, item)) {
    case GRANTS_UNCHANGED:
        return json_incref(item->info);
    case GRANTS_CHANGED:
        return json_pack("{s:{s:s}}", "rules", "all", rule_right_word(ACCESS_NONE));
    case GRANTS_UNKNOWN:
        break;
    }
    return json_object();
}

json_t *rights_rules(const struct rights *r, const struct plan_item *item, bool are_kept)
{
    const char *key = are_kept ? "kept_rules" : "rules";
    json_t *present = describe_present(r, item);
    json_t *rules =
        grants_common_rules(json_object_get(item->info, key), json_object_get(present, key));

    /* The original has got a rule since the point, and lost it again. */
    if (json_object_size(rules) == 0 && body_flag(present, "restricted") &&
        !body_flag(item->info, "restricted"))
        json_object_set_new(rules, "all", json_string(rule_right_word(ACCESS_NONE)));
    json_decref(present);
    return rules;
}

json_t *rights_exports(const struct rights *r, const struct plan_item *item)
{
    json_t *present = describe_present(r, item);
    json_t *exports = grants_common_exports(json_object_get(item->info, "exports"),
                                            json_object_get(present, "exports"));

    json_decref(present);
    return exports;
}

bool rights_need_quarantine(const struct rights *r)
{
    return r->plan->buckets_count > 0 && doubts_grants_of(r, r->plan->items) &&
           !is_named(r, r->plan->items);
}

/* ---- Before the restore ---- */

static int refuse_missing(const char *name, struct problem *p)
{
    problem_set(p, PROBLEM_NOT_FOUND, "image_not_found", "the cluster has no %.140s", name);
    problem_action(p, "name it too, to restore it; --as names a copy that you have restored");
    return -1;
}

static int check_users(const struct rights *r, struct problem *p)
{
    const json_t *users = json_object_get(r->plan->config, "users");
    struct map_setting t;

    for (size_t i = 0; i < json_array_size(users); i++) {
        const char *name = api_text_of(json_array_get(users, i), "name");
        if (!plan_names_right(r->plan, BACKUP_USER_PREFIX, name))
            continue;
        check(plan_user(json_array_get(users, i), &t));
        const struct map_setting *own = map_setting(worker_map(r->w), t.name);
        if (own == NULL || strcmp(own->value, t.value) == 0)
            continue;
        problem_set(p, PROBLEM_EXISTS, "exists", "another user named %.64s exists", name);
        problem_action(p, "a restore overwrites nothing: delete that user first");
        return -1;
    }
    return 0;
}

int rights_check(const struct rights *r, struct problem *p)
{
    const struct map *m = worker_map(r->w);
    const struct plan *plan = r->plan;
    const json_t *keys = json_object_get(plan->config, "s3_keys");

    if (rights_need_quarantine(r) && m->level < META_LEVEL_REVIVAL) {
        problem_before_upgrade(p);
        problem_action(p,
                       "finish the upgrade, or also name access:%.64s to restore the buckets' "
                       "policies and ACLs as they were",
                       plan->items[0].source);
        return -1;
    }
    for (uint32_t i = 0; i < plan->granted_count; i++) {
        if (plan_rival(m, &plan->granted[i]) == NULL)
            return refuse_missing(plan->granted[i].name, p);
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        if (!plan_names_right(plan, BACKUP_KEY_PREFIX, api_text_of(key, "id")))
            continue;
        if (plan->buckets_count == 0 && map_volume_of_buckets(m) == NULL)
            return refuse_missing("volume of buckets", p);
        if (s3_users_check_name(m, plan->config, api_text_of(key, "user"), p) < 0)
            return -1;
    }
    return check_users(r, p);
}

/* ---- After the restore ---- */

static void leave_out(json_t *all, const char *prefix, const char *name)
{
    json_array_append_new(all, json_sprintf("%s%s", prefix, name));
}

static bool has_expired(const struct rights *r, const json_t *described, const char *key)
{
    const uint64_t until_ms = body_number(described, key, 0);

    return until_ms != 0 && until_ms <= loop_wall_ms(r->w->io.loop);
}

static void find_users_and_keys(const struct rights *r, json_t *all)
{
    const struct map *m = worker_map(r->w);
    const json_t *users = json_object_get(r->plan->config, "users");
    const json_t *keys = json_object_get(r->plan->config, "s3_keys");
    struct map_setting t;

    for (size_t i = 0; r->plan->is_everything && i < json_array_size(users); i++) {
        const json_t *user = json_array_get(users, i);
        check(plan_user(user, &t));
        if (map_setting(m, t.name) == NULL && !has_expired(r, user, "until_ms"))
            leave_out(all, BACKUP_USER_PREFIX, api_text_of(user, "name"));
    }
    for (size_t i = 0; r->plan->buckets_count > 0 && i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        if (map_s3_key_by_access(m, api_text_of(key, "id")) == NULL &&
            !has_expired(r, key, "expires_ms"))
            leave_out(all, BACKUP_KEY_PREFIX, api_text_of(key, "id"));
    }
}

static void find_settings(const struct rights *r, json_t *all)
{
    const json_t *described = json_object_get(r->plan->config, "settings");
    char key[META_NAME_MAX];

    for (enum setting_id id = 0; r->plan->is_everything && id < SETTINGS; id++) {
        setting_key(id, key, sizeof(key));
        if (body_text(described, settings[id].name) != NULL &&
            map_setting(worker_map(r->w), key) == NULL)
            leave_out(all, BACKUP_SETTING_PREFIX, settings[id].name);
    }
}

static bool lacks_grants(const struct rights *r, const struct plan_item *item)
{
    const struct map_image *restored = plan_rival(worker_map(r->w), item);

    if (restored == NULL || (item->volume_kind != 0 && r->plan->is_renamed))
        return false;
    json_t *info = describe_image(worker_map(r->w), restored);
    const bool lacks = !grants_are_in(item->info, info);
    json_decref(info);
    return lacks;
}

static json_t *find_left_out(const struct rights *r)
{
    const struct plan *plan = r->plan;
    json_t *all = json_array();

    if (r->doubts_keys)
        find_users_and_keys(r, all);
    if (rights_need_quarantine(r))
        leave_out(all, BACKUP_ACCESS_PREFIX, plan->items[0].source);
    for (uint32_t i = plan->buckets_count; i < plan->count; i++) {
        if ((doubts_grants_of(r, &plan->items[i]) || plan->is_renamed) &&
            lacks_grants(r, &plan->items[i]))
            leave_out(all, BACKUP_ACCESS_PREFIX, plan->items[i].source);
    }
    if (r->doubts_config)
        find_settings(r, all);
    return all;
}

/* Appends as many names from `from` on as fit, but at least a part of one. Returns the next index. */
static size_t append_names(const json_t *all, size_t from, char *text, size_t size)
{
    size_t i = from;

    for (; i < json_array_size(all); i++) {
        const char *name = json_string_value(json_array_get(all, i));
        const size_t len = strlen(text);
        if (i > from && len + strlen(" ") + strlen(name) >= size)
            break;
        snprintf(text + len, size - len, " %s", name);
    }
    return i;
}

/* A job's message has space for only some names. The limit spares the cluster's other events. */
static int record_as_events(struct worker *w, const json_t *all, size_t from, struct problem *p)
{
    enum { EVENTS_MAX = 100 };

    for (uint32_t n = 0; n < EVENTS_MAX && from < json_array_size(all); n++) {
        char text[META_NAME_MAX] = "a restore also left out";
        from = append_names(all, from, text, sizeof(text));
        const struct meta_command event = {
            .kind = META_EVENT_ADD,
            .event_add = {.name = META_EVENT_EVERYDAY, .text = text, .by = ""}};
        if (worker_command(w, event, p) < 0)
            return -1;
    }
    return 0;
}

int rights_remark(const struct rights *r, struct problem *p)
{
    const struct map_backup_target *t = map_backup_target(worker_map(r->w), r->w->job.target);
    const struct plan *plan = r->plan;
    char names[170] = "", more[64] = "";

    if (t == NULL || plan->point == 0)
        return 0;
    json_t *all = find_left_out(r);
    const size_t shown = append_names(all, 0, names, sizeof(names));
    if (shown < json_array_size(all))
        snprintf(more, sizeof(more), " and %zu more (see skerry events)",
                 json_array_size(all) - shown);
    if (shown > 0)
        worker_remark(r->w,
                      "Left out, as possibly removed since:%s%s. To get one back: skerry backup "
                      "restore %s NAME --point %u%s%s",
                      names, more, t->name, plan->point, plan->is_renamed ? " --as " : "",
                      plan->is_renamed ? plan->items[0].name : "");
    const int result = record_as_events(r->w, all, shown, p);
    json_decref(all);
    return result;
}

/* ---- A standby ---- */

/* Returns the hash of each user's token, by the name of its record. */
static json_t *index_tokens(const json_t *config)
{
    const json_t *users = json_object_get(config, "users");
    json_t *hashes = json_object();
    struct map_setting t;
    struct user user;

    for (size_t i = 0; i < json_array_size(users); i++) {
        check(plan_user(json_array_get(users, i), &t) && user_of_setting(&t, &user));
        json_object_set_new(hashes, t.name, json_string(user.hash));
    }
    return hashes;
}

int rights_follow_removals(struct worker *w, const struct plan *last, const struct plan *next,
                           struct problem *p)
{
    struct remark_names deleted = {0};
    struct user user;
    const char *name;
    int result = 0;

    if (json_object_get(json_object_get(next->config, "origins"), w->owner) == NULL)
        return 0;
    json_t *before = index_tokens(last->config), *after = index_tokens(next->config), *hash;
    json_object_foreach(before, name, hash)
    {
        const struct map_setting *own = map_setting(worker_map(w), name);
        if (result < 0 || json_equal(hash, json_object_get(after, name)) || own == NULL ||
            !user_of_setting(own, &user) || strcmp(user.hash, json_string_value(hash)) != 0)
            continue;
        remark_names_add(&deleted, user.name);
        result = worker_command(w,
                                (struct meta_command){.kind = META_SETTING_SET,
                                                      .setting_set = {.name = name, .value = ""}},
                                p);
    }
    remark_names(w, "Deleted users that the other site lacks", &deleted);
    json_decref(before);
    json_decref(after);
    return result;
}
