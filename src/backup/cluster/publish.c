/*
 * The last step of a restore or of a standby's promotion: turns the hidden images that hold the
 * restored data (*copies*) into visible images, volumes and buckets, and installs the
 * configuration.
 *
 * Protections (access rules, the retention guard) are in place before the data becomes visible.
 * Means of access (exports, keys, users) are installed afterwards. rights.h says which of them.
 */

#include "backup/cluster/plan.h"

#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/api/backup/backup.h"
#include "admin/api/access/user.h"
#include "backup/cluster/master_keys.h"
#include "backup/cluster/origins.h"
#include "backup/cluster/remarks.h"
#include "backup/cluster/rights.h"
#include "backup/cluster/s3_users.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "meta/map/map_rule.h"
#include "meta/s3.h"
#include "net/seal.h"

/* From the point's key to this cluster's. */
static int reseal(const struct worker *w, const char *name, const char *described,
                  char dst[SEAL_LONG_TEXT], struct problem *p)
{
    char plain[META_S3_SECRET_MAX];

    if (!described_secret(w, name, described, plain, sizeof(plain)))
        return backup_fail(p, BACKUP_DAMAGED, "the restore point has an invalid secret for %.100s",
                           name);
    describe_seal(keys_shown(&w->io.way.keys), name, plain, dst);
    gnutls_memset(plain, 0, sizeof(plain));
    return 0;
}

/* ---- Data ---- */

/* Leaves out a rule that this cluster cannot store, or whose node it lacks. */
static int set_rule(struct worker *w, uint64_t image, const char *who, const char *word,
                    bool is_kept, struct problem *p)
{
    struct map_rule rule = {.id = image << 32, .is_kept = is_kept};
    enum access_right right;
    struct map_setting t;

    check(rule_right_of_word(word, &right));
    rule.right = (uint8_t)right;
    if (rule_who_parse(worker_map(w), who, &rule.who) != NULL || (is_kept && right == ACCESS_NONE))
        return 0;
    if (worker_map(w)->level >= META_LEVEL_GRANTS)
        return worker_command(w,
                              (struct meta_command){.kind = META_RULE_SET,
                                                    .rule_set = meta_rule_set_of(&rule, false)},
                              p);
    if (is_kept || rule_who_is_user(&rule.who))
        return 0;
    rule_to_setting(&rule, &t);
    return worker_command(w,
                          (struct meta_command){.kind = META_SETTING_SET,
                                                .setting_set = {.name = t.name, .value = t.value}},
                          p);
}

static int install_rules(const struct rights *r, const struct plan_item *item, uint64_t image,
                         struct problem *p)
{
    const char *who;
    int result = 0;

    /* Below that level, only a rule restricts an image, and those for users are left out. */
    if (worker_map(r->w)->level < META_LEVEL_GRANTS &&
        (plan_flags(item) & META_IMAGE_RESTRICTED) != 0)
        result = set_rule(r->w, image, "all", rule_right_word(ACCESS_NONE), false, p);
    for (int are_kept = 0; are_kept <= 1; are_kept++) {
        json_t *rules = rights_rules(r, item, are_kept), *right;
        json_object_foreach(rules, who, right)
        {
            if (result == 0)
                result = set_rule(r->w, image, who, json_string_value(right), are_kept, p);
        }
        json_decref(rules);
    }
    return result;
}

static uint32_t drop_property(struct meta_property *all, uint32_t count, const char *key)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(all[i].key, key) == 0)
            all[i] = all[--count];
    }
    return count;
}

/* Drivers find what is theirs by its labels, so a second one must not have them. */
static uint32_t take_properties(const struct rights *r, const struct plan_item *item,
                                struct meta_property out[META_PROPERTIES_MAX])
{
    uint32_t count = plan_properties(item, out);

    if (r->plan->is_renamed)
        count = drop_property(out, count, "labels");
    if (item->volume_kind != MAP_VOLUME_BUCKETS)
        return count;
    if (plan_names_right(r->plan, BACKUP_ACCESS_PREFIX, item->source) || rights_need_quarantine(r))
        count = drop_property(out, count, MAP_QUARANTINE_PROPERTY);
    if (rights_need_quarantine(r))
        out[count++] = (struct meta_property){.key = MAP_QUARANTINE_PROPERTY,
                                              .number = loop_wall_ms(r->w->io.loop)};
    return count;
}

/* What the command that publishes an item points to. */
struct publication {
    const struct plan_item *item;
    struct meta_backup_part parts[MAP_BUCKET_VOLUMES_MAX];
    struct meta_property properties[META_PROPERTIES_MAX];
    char master_key[SEAL_LONG_TEXT];
};

/* The items that are published together. */
struct publications {
    struct publication at[IMAGE_STEPS_MAX];
    struct image_step steps[IMAGE_STEPS_MAX];
    uint32_t count;
    struct problem clash; /* the last name that was taken */
};

/* Adds one image or volume, or all volumes of buckets, and installs their protections. */
static int prepare(const struct rights *r, struct publications *all, const struct plan_item *items,
                   uint32_t count, struct problem *p)
{
    struct worker *w = r->w;
    const struct plan *plan = r->plan;
    const struct map_image *copy = map_backup_copy(worker_map(w), w->job.id, items->key);
    const bool is_buckets = items->volume_kind == MAP_VOLUME_BUCKETS;
    struct publication *x = &all->at[all->count];
    struct meta_backup_part *parts = x->parts;

    x->item = items;
    x->master_key[0] = '\0';
    if ((items->volume_kind == 0 && install_rules(r, items, copy->id, p) < 0) ||
        (is_buckets && master_keys_install(w, plan->config, x->master_key, p) < 0))
        return -1;
    for (uint32_t i = 0; i < count; i++) {
        const json_t *info = items[i].volume_kind != 0 ? items[i].info : NULL;
        parts[i] = (struct meta_backup_part){.key = items[i].key,
                                             .name = items[i].name,
                                             .epoch = (uint32_t)body_number(info, "epoch", 0),
                                             .source_id = (uint32_t)body_number(info, "id", 0),
                                             .first_id = (uint32_t)body_number(info, "first_id", 0),
                                             .bytes_max = body_number(info, "bytes_max", 0),
                                             .files_max = body_number(info, "files_max", 0)};
    }
    const struct meta_command command = {
        .kind = META_BACKUP_PUBLISH,
        .backup_publish = {WORKER_TURN(w), items->volume_kind, parts, count, plan_flags(items),
                           body_flag(items->info, "4k_blocks"), x->properties,
                           take_properties(r, items, x->properties), x->master_key,
                           is_buckets ? body_number(plan->config, "s3_retained_until_ms", 0) : 0}};
    all->steps[all->count++] = (struct image_step){.kind = IMAGE_STEP_COMMAND, .command = command};
    return 0;
}

/* ---- Configuration ---- */

static int install_export(struct worker *w, const char *volume, const json_t *export,
                          struct problem *p)
{
    struct meta_command set;

    check(plan_export(export, &set));
    set.export_set.volume = volume;
    struct meta_command hold = {.kind = META_EXPORT_HOLD,
                                .export_hold = {volume, .bits = set.export_set.network.bits,
                                                .holders = api_text_of(export, "holders")}};
    memcpy(hold.export_hold.ip, set.export_set.network.ip, sizeof(set.export_set.network.ip));
    if (worker_command(w, set, p) < 0)
        return -1;
    return hold.export_hold.holders[0] != '\0' ? worker_command(w, hold, p) : 0;
}

static int install_exports(const struct rights *r, const struct plan_item *item, struct problem *p)
{
    json_t *exports = rights_exports(r, item);
    int result = 0;

    for (size_t i = 0; result == 0 && i < json_array_size(exports) &&
                       map_volume_by_name(worker_map(r->w), item->name) != NULL;
         i++)
        result = install_export(r->w, item->name, json_array_get(exports, i), p);
    json_decref(exports);
    return result;
}

/* A key is left out if its user was deleted since, unless the operator has named it. */
static int add_s3_key(const struct rights *r, const json_t *k, struct problem *p)
{
    struct worker *w = r->w;
    char secret[SEAL_LONG_TEXT];
    const struct meta_s3_key_add add = {.access_key = body_text(k, "id"),
                                        .sealed = secret,
                                        .user = body_text(k, "user"),
                                        .scope = body_text(k, "buckets"),
                                        .policy = api_text_of(k, "policy"),
                                        .read_only = body_flag(k, "read_only"),
                                        .expires_ms = body_number(k, "expires_ms", 0),
                                        .made_ms = body_number(k, "made_ms", 0),
                                        .changed_ms = body_number(k, "changed_ms", 0)};

    if (plan_names_right(r->plan, BACKUP_KEY_PREFIX, add.access_key) &&
        s3_users_revive(w, r->plan->config, add.user, p) < 0)
        return -1;
    if (!s3_users_has_same(worker_map(w), r->plan->config, add.user))
        return 0;
    if (reseal(w, add.access_key, body_text(k, "secret"), secret, p) < 0)
        return -1;
    return worker_command(w, (struct meta_command){.kind = META_S3_KEY_ADD, .s3_key_add = add}, p);
}

static const json_t *find_s3_key(const json_t *keys, const char *access)
{
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (strcmp(api_text_of(json_array_get(keys, i), "id"), access) == 0)
            return json_array_get(keys, i);
    }
    return NULL;
}

/* `k` is the point's key with that ID, or NULL. If it is the same key, the later change of its policy
 * and expiry wins. Another key may have replaced the point's because its secret had leaked. */
static bool key_stays(const struct rights *r, const json_t *k, const struct map_s3_key *own)
{
    if (k == NULL)
        return rights_keep_key(r, own);
    if (own->made_ms != body_number(k, "made_ms", own->made_ms))
        return !rights_admit(r, BACKUP_KEY_PREFIX, own->access);
    return own->changed_ms >= body_number(k, "changed_ms", 0);
}

static int install_s3_keys(const struct rights *r, struct problem *p)
{
    const json_t *keys = json_object_get(r->plan->config, "s3_keys");
    struct worker *w = r->w;
    char access[META_S3_ACCESS_MAX];

    if (s3_users_install(w, r->plan->config, p) < 0)
        return -1;
    for (uint32_t i = 0; i < worker_map(w)->s3_keys_count;) {
        str_copy(access, sizeof(access), worker_map(w)->s3_keys[i].access);
        const json_t *k = find_s3_key(keys, access);
        if (key_stays(r, k, &worker_map(w)->s3_keys[i]))
            i++;
        else if (worker_command(w,
                                (struct meta_command){.kind = META_S3_KEY_DELETE,
                                                      .s3_key_delete = {.access_key = access}},
                                p) < 0 ||
                 (k != NULL && add_s3_key(r, k, p) < 0))
            return -1;
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *k = json_array_get(keys, i);
        const char *id = body_text(k, "id");
        if (map_s3_key_by_access(worker_map(w), id) == NULL &&
            rights_admit(r, BACKUP_KEY_PREFIX, id) && add_s3_key(r, k, p) < 0)
            return -1;
    }
    return 0;
}

static int install_named_s3_keys(const struct rights *r, struct problem *p)
{
    const json_t *keys = json_object_get(r->plan->config, "s3_keys");

    for (size_t i = 0; i < json_array_size(keys); i++) {
        const char *id = api_text_of(json_array_get(keys, i), "id");
        if (plan_names_right(r->plan, BACKUP_KEY_PREFIX, id) &&
            map_s3_key_by_access(worker_map(r->w), id) == NULL &&
            add_s3_key(r, json_array_get(keys, i), p) < 0)
            return -1;
    }
    return 0;
}

/* What this cluster has set itself stays. */
static int add_setting(struct worker *w, const struct map_setting *t, struct problem *p)
{
    if (map_setting(worker_map(w), t->name) != NULL)
        return 0;
    return worker_command(
        w,
        (struct meta_command){
            .kind = META_SETTING_SET,
            .setting_set = {.name = t->name, .value = t->value, .until_ms = t->until_ms}},
        p);
}

/* Would this scope show only what was restored from the pool `source`? */
static bool has_only_restored(const struct worker *w, const struct plan *plan, const char *source,
                              const struct scope *scope)
{
    const struct map *m = worker_map(w);
    uint32_t shown = 0, restored = 0;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++)
        shown += convert_moves(i) && scope_has_image(scope, m, i);
    for (const struct plan_item *item = plan->items; item < plan->items + plan->count; item++)
        restored += strcmp(api_text_of(item->info, "pool"), source) == 0 &&
                    map_backup_copy(m, w->job.id, item->key) == NULL &&
                    scope_has_image(scope, m, plan_rival(m, item));
    return shown == restored;
}

/*
 * A token that is limited to a pool follows its data into another pool, unless that would give it
 * access to more. Returns false if the token has to keep a pool that its data has left.
 */
static bool move_token(const struct worker *w, const struct plan *plan, struct map_setting *t)
{
    char pool[META_NAME_MAX];
    struct user user;

    check(user_of_setting(t, &user));
    plan_pool_name(w->spec, user.scope.pool, pool);
    if (user.scope.pool[0] == '\0' || strcmp(pool, user.scope.pool) == 0)
        return true;
    struct scope moved = user.scope;
    if (!str_copy(moved.pool, sizeof(moved.pool) - strlen(moved.prefix), pool) ||
        !has_only_restored(w, plan, user.scope.pool, &moved))
        return false;
    user_record(user.role, user.hash, &moved, t->value);
    return true;
}

/* Only a restore of everything brings users and settings that it does not name. */
static bool is_wanted(const struct rights *r, const char *prefix, const char *name)
{
    return r->plan->is_everything ? rights_admit(r, prefix, name)
                                  : plan_names_right(r->plan, prefix, name);
}

static int install_users(const struct rights *r, struct problem *p)
{
    struct worker *w = r->w;
    const struct plan *plan = r->plan;
    const json_t *users = json_object_get(plan->config, "users");
    struct remark_names unmoved = {0};
    struct map_setting t;

    for (size_t i = 0; i < json_array_size(users); i++) {
        if (!is_wanted(r, BACKUP_USER_PREFIX, api_text_of(json_array_get(users, i), "name")))
            continue;
        check(plan_user(json_array_get(users, i), &t));
        if (map_setting(worker_map(w), t.name) == NULL && !move_token(w, plan, &t))
            remark_names_add(&unmoved, api_text_of(json_array_get(users, i), "name"));
        if (add_setting(w, &t, p) < 0)
            return -1;
    }
    remark_names(w, "Tokens that could not follow their pool, and must be created again", &unmoved);
    return 0;
}

static int install_settings(const struct rights *r, struct problem *p)
{
    const json_t *config = r->plan->config;
    struct map_setting t;
    uint64_t value;

    for (enum setting_id id = 0; id < SETTINGS; id++) {
        const char *text = body_text(json_object_get(config, "settings"), settings[id].name);
        t = (struct map_setting){0};
        setting_key(id, t.name, sizeof(t.name));
        if (text != NULL && is_wanted(r, BACKUP_SETTING_PREFIX, settings[id].name) &&
            setting_parse(&settings[id], text, &value) &&
            str_copy(t.value, sizeof(t.value), text) && add_setting(r->w, &t, p) < 0)
            return -1;
    }
    return 0;
}

static int give_access(const struct rights *r, const struct plan_item *item, struct problem *p)
{
    if (item->volume_kind == MAP_VOLUME_BUCKETS)
        return install_s3_keys(r, p);
    if (item->volume_kind == 0 ||
        (r->plan->is_renamed && !plan_names_right(r->plan, BACKUP_ACCESS_PREFIX, item->source)))
        return 0;
    return install_exports(r, item, p);
}

static int lift_quarantine(struct worker *w, const struct plan_item *item, struct problem *p)
{
    const struct meta_property none = {.key = MAP_QUARANTINE_PROPERTY};
    const struct meta_image_update update = {
        .name = item->source, .properties = &none, .properties_count = 1};

    return worker_command(
        w, (struct meta_command){.kind = META_IMAGE_UPDATE, .image_update = update}, p);
}

/* Gives an image or a volume that the cluster already has the grants that it had in the point. */
static int grant_again(const struct rights *r, const struct plan_item *item, struct problem *p)
{
    const struct map_image *image = plan_rival(worker_map(r->w), item);

    if (image == NULL)
        return 0; /* it was deleted meanwhile */
    if (item->volume_kind == MAP_VOLUME_BUCKETS)
        return worker_map(r->w)->level >= META_LEVEL_REVIVAL ? lift_quarantine(r->w, item, p) : 0;
    return item->volume_kind == 0 ? install_rules(r, item, image->id, p)
                                  : install_exports(r, item, p);
}

static int install_configuration(const struct rights *r, struct problem *p)
{
    for (uint32_t i = 0; i < r->plan->granted_count; i++) {
        if (grant_again(r, &r->plan->granted[i], p) < 0)
            return -1;
    }
    if (r->plan->buckets_count == 0 && install_named_s3_keys(r, p) < 0)
        return -1;
    return install_users(r, p) < 0 ? -1 : install_settings(r, p);
}

bool plan_is_being_published(const struct worker *w)
{
    return w->job.published[0] != '\0' || w->job.has_waited;
}

/* Publishes what was prepared. A name that is taken is no failure yet. */
static int publish(const struct rights *r, struct publications *all, struct problem *p)
{
    const uint32_t count = all->count;

    all->count = 0;
    if (worker_together(r->w, all->steps, count, p) < 0)
        return -1;
    for (uint32_t i = 0; i < count; i++) {
        if (image_step_check(&all->steps[i], p) < 0) {
            if (p->kind != PROBLEM_EXISTS)
                return -1;
            problem_set(&all->clash, PROBLEM_EXISTS, MAP_BACKUP_CLASH_CODE, "%s", p->message);
        } else if (give_access(r, all->at[i].item, p) < 0) {
            return -1;
        }
    }
    return 0;
}

/* A volume goes alone: the job remembers only the last item, whose exports or keys may still be missing. */
static int publish_items(const struct rights *r, struct publications *all, struct problem *p)
{
    const struct plan *plan = r->plan;

    for (uint32_t i = 0, count; i < plan->count; i += count) {
        const struct plan_item *item = &plan->items[i];
        const bool is_alone = item->volume_kind != 0;
        count = i < plan->buckets_count ? plan->buckets_count : 1;
        if (is_alone && publish(r, all, p) < 0)
            return -1;
        if (map_backup_copy(worker_map(r->w), r->w->job.id, item->key) == NULL)
            continue;
        if (prepare(r, all, item, count, p) < 0) {
            if (p->kind != PROBLEM_EXISTS)
                return -1;
            problem_set(&all->clash, PROBLEM_EXISTS, MAP_BACKUP_CLASH_CODE, "%s", p->message);
        }
        if ((is_alone || all->count == IMAGE_STEPS_MAX) && publish(r, all, p) < 0)
            return -1;
    }
    return publish(r, all, p);
}

static int publish_all(const struct rights *r, struct publications *all, struct problem *p)
{
    struct worker *w = r->w;
    const struct plan *plan = r->plan;
    const struct plan_item *unfinished = plan_find(plan, w->job.published);

    remark_on_plan(w, plan);
    if (!plan_is_being_published(w) && origins_record(w, plan, p) < 0)
        return -1;
    /* First, since the job remembers only one. */
    if (unfinished != NULL && give_access(r, unfinished, p) < 0)
        return -1;
    if (publish_items(r, all, p) < 0 || (!w->job.has_waited && install_configuration(r, p) < 0))
        return -1;
    if (all->clash.kind == PROBLEM_NONE)
        return rights_remark(r, p);
    *p = all->clash;
    problem_action(p, "rename or delete that one; the job then resumes by itself");
    return -1;
}

int plan_publish(struct worker *w, const struct plan *plan, struct problem *p)
{
    struct publications *all = mem_zalloc(sizeof(*all));
    struct rights rights;

    rights_open(&rights, w, plan);
    const int result = publish_all(&rights, all, p);
    rights_close(&rights);
    free(all);
    return result;
}
