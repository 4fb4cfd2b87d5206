#include "backup/cluster/plan.h"

#include <gnutls/crypto.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/api/backup/backup.h"
#include "admin/api/access/user.h"
#include "admin/json.h"
#include "backup/cluster/s3_users.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/map/map_rule.h"
#include "meta/property.h"
#include "meta/record_kind.h"
#include "meta/state/state.h"

/*
 * An item's key derives from its object's number, so that a standby's copy follows a rename. If the
 * object has no number, the key derives from its name.
 */
static void make_key(struct plan_item *item)
{
    char numbered[32];
    uint8_t digest[32];

    snprintf(numbered, sizeof(numbered), "#%u.%d", item->number, item->volume_kind != 0);
    const char *text = item->number != 0 ? numbered : item->source;
    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, text, strlen(text), digest) == 0);
    hex_encode(digest, MAP_BACKUP_COPY_KEY_SIZE / 2, item->key, sizeof(item->key));
}

json_t *plan_manifest_of(const struct backup_point *point)
{
    json_t *objects = json_object();
    char index[2 * BACKUP_ROOT_SIZE + 1];

    for (const struct backup_object *o = point->objects; o < point->objects + point->objects_count;
         o++) {
        hex_encode(o->index.root, BACKUP_ROOT_SIZE, index, sizeof(index));
        json_object_set_new(objects, o->name,
                            json_pack("{s:I, s:I, s:s, s:O}", "number", (json_int_t)o->number,
                                      "size", (json_int_t)o->description.size, "index", index,
                                      "info", o->description.info));
    }
    return json_pack("{s:I, s:I, s:O, s:o}", "point", (json_int_t)point->run, "time_ms",
                     (json_int_t)point->time_ms, "config", point->config, "objects", objects);
}

/* ---- From descriptions to commands ---- */

/* One that is absent counts as 0. */
static bool is_at_most(const json_t *object, const char *key, uint64_t max)
{
    const json_t *value = json_object_get(object, key);

    return value == NULL || (json_is_integer(value) && json_integer_value(value) >= 0 &&
                             (uint64_t)json_integer_value(value) <= max);
}

static bool fits(const json_t *object, const char *key, size_t size)
{
    const char *text = body_text(object, key);

    return text != NULL && strlen(text) < size;
}

uint32_t plan_flags(const struct plan_item *item)
{
    uint32_t flags = 0;

    for (const struct described_flag *f = described_flags; f->name != NULL; f++)
        flags |= item->volume_kind == 0 && body_flag(item->info, f->name) ? f->flag : 0;
    return flags;
}

/* Those of a later release are passed over. */
uint32_t plan_properties(const struct plan_item *item,
                         struct meta_property out[META_PROPERTIES_MAX])
{
    const json_t *all = json_object_get(item->info, "properties");
    uint32_t count = 0;

    for (const struct column *c = property_next(NULL); c != NULL; c = property_next(c)) {
        if (json_object_get(all, c->property) != NULL &&
            (item->volume_kind == 0 || c->is_for_volumes))
            out[count++] = (struct meta_property){c->property, body_number(all, c->property, 0),
                                                  body_text(all, c->property)};
    }
    return count;
}

bool plan_export(const json_t *described, struct meta_command *out)
{
    *out = (struct meta_command){
        .kind = META_EXPORT_SET,
        .export_set = {.read_only = body_flag(described, "read_only"),
                       .any_port = body_flag(described, "any_port"),
                       .flags =
                           (body_flag(described, "has_anon") ? META_EXPORT_ANON : 0) |
                           (body_flag(described, "server_groups") ? META_EXPORT_SERVER_GROUPS : 0),
                       .anon_uid = (uint32_t)body_number(described, "anon_uid", 0),
                       .anon_gid = (uint32_t)body_number(described, "anon_gid", 0)}};
    for (uint32_t squash = MAP_SQUASH_NONE; squash <= MAP_SQUASH_ALL; squash++) {
        if (strcmp(api_text_of(described, "squash"), admin_squash_name(squash)) == 0)
            out->export_set.squash = squash;
    }
    return out->export_set.squash != 0 && is_at_most(described, "anon_uid", UINT32_MAX) &&
           is_at_most(described, "anon_gid", UINT32_MAX) &&
           fits(described, "holders", MAP_HOLDERS_MAX) &&
           map_network_parse(api_text_of(described, "network"), &out->export_set.network) == NULL;
}

bool plan_user(const json_t *described, struct map_setting *out)
{
    struct user user;

    *out = (struct map_setting){.until_ms = body_number(described, "until_ms", 0)};
    snprintf(out->name, sizeof(out->name), USER_SETTING_PREFIX "%.*s", USER_NAME_MAX,
             api_text_of(described, "name"));
    return fits(described, "name", USER_NAME_MAX) &&
           name_is_valid(api_text_of(described, "name")) &&
           is_at_most(described, "until_ms", INT64_MAX) &&
           str_copy(out->value, sizeof(out->value), api_text_of(described, "record")) &&
           user_of_setting(out, &user);
}

/* ---- Checks. Each returns NULL, or what is not valid. ---- */

static const char *check_rules(json_t *rules)
{
    enum access_right right;
    struct rule_who parsed;
    const char *who;
    json_t *value;

    if (!json_is_object(rules) || json_object_size(rules) > META_IMAGE_RULES_MAX)
        return "list of access rules";
    json_object_foreach(rules, who, value)
    {
        if (!rule_right_of_word(api_text_of(rules, who), &right) ||
            rule_who_parse(NULL, who, &parsed) != NULL || parsed.kind == RULE_OF_NEXT_USER)
            return "access rule";
    }
    return NULL;
}

static const char *check_device(const struct plan_item *item)
{
    const uint32_t flags = plan_flags(item);
    json_t *kept = json_object_get(item->info, "kept_rules");

    if (item->size == 0 || item->size > META_IMAGE_SIZE_MAX)
        return "size";
    if ((flags & META_IMAGE_MANY_WRITERS) != 0 &&
        (flags & (META_IMAGE_CLOSED | META_IMAGE_ONE_HOST)) != 0)
        return "mode of writers";
    const char *wrong = check_rules(json_object_get(item->info, "rules"));
    return wrong == NULL && kept != NULL ? check_rules(kept) : wrong;
}

static const char *check_volume(const struct plan_item *item)
{
    const json_t *info = item->info, *exports = json_object_get(info, "exports");
    struct meta_command export;

    if (item->size != 0 || !is_at_most(info, "id", INT32_MAX) ||
        !is_at_most(info, "epoch", INT32_MAX) ||
        !is_at_most(info, "first_id", body_number(info, "id", 0)) ||
        body_number(info, "first_id", 0) == 0)
        return "number";
    if (!is_at_most(info, "bytes_max", INT64_MAX) || !is_at_most(info, "files_max", INT64_MAX))
        return "limit";
    if (json_array_size(exports) > (item->volume_kind == MAP_VOLUME_FILES ? META_EXPORTS_MAX : 0))
        return "list of exports";
    for (size_t i = 0; i < json_array_size(exports); i++) {
        if (!plan_export(json_array_get(exports, i), &export))
            return "export";
    }
    return NULL;
}

static const char *check_properties(const struct plan_item *item)
{
    struct meta_property properties[META_PROPERTIES_MAX];
    const uint32_t count = plan_properties(item, properties);
    struct map_note note = {0};
    char labels[META_LABELS_MAX];

    for (uint32_t i = 0; i < count; i++) {
        if (!property_is_valid(&properties[i]) || properties[i].number > INT64_MAX)
            return "property";
        property_set(&properties[i], &note);
    }
    return map_labels_parse(note.labels, META_LEVEL_LAST, labels) &&
                   (note.every_s == 0 || note.keep != 0)
               ? NULL
               : "label or snapshot schedule";
}

static const char *read_item(const char *source, const json_t *object, struct plan_item *item)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);
    const bool is_volume = strncmp(source, MAP_VOLUME_PREFIX, prefix) == 0;

    *item = (struct plan_item){.source = source,
                               .number = (uint32_t)body_number(object, "number", 0),
                               .size = body_number(object, "size", 0),
                               .info = json_object_get(object, "info")};
    while (item->volume_kind <= MAP_VOLUME_BUCKETS &&
           strcmp(api_text_of(item->info, "kind"), described_kinds[item->volume_kind]) != 0)
        item->volume_kind++;
    if (item->volume_kind > MAP_VOLUME_BUCKETS || is_volume != (item->volume_kind != 0))
        return "kind";
    make_key(item);
    if (!str_copy(item->name, sizeof(item->name), source + (is_volume ? prefix : 0)) ||
        !name_is_valid(item->name))
        return "name";
    if (!hex_decode(api_text_of(object, "index"), item->index.root, BACKUP_ROOT_SIZE))
        return "index";
    if (!name_is_valid(api_text_of(item->info, "pool")))
        return "pool";
    const char *wrong = is_volume ? check_volume(item) : check_device(item);
    return wrong != NULL ? wrong : check_properties(item);
}

/* A limit that cannot be read must not pass for none. */
static bool is_s3_key(const json_t *k)
{
    return fits(k, "id", META_S3_ACCESS_MAX) && name_is_valid(api_text_of(k, "user")) &&
           fits(k, "buckets", META_NAME_MAX) && body_text(k, "secret") != NULL &&
           (json_object_get(k, "policy") == NULL || fits(k, "policy", META_S3_POLICY_MAX)) &&
           is_at_most(k, "expires_ms", INT64_MAX) && is_at_most(k, "made_ms", INT64_MAX) &&
           is_at_most(k, "changed_ms", INT64_MAX);
}

static const char *check_config(const json_t *config)
{
    const json_t *users = json_object_get(config, "users"),
                 *keys = json_object_get(config, "s3_keys");
    struct map_setting user;

    if (json_array_size(users) > META_SETTINGS_MAX || json_array_size(keys) > META_S3_KEYS_MAX ||
        json_array_size(json_object_get(config, "pools")) > META_POOLS_MAX)
        return "length of a list";
    if (!is_at_most(config, "s3_retained_until_ms", INT64_MAX))
        return "date of retention";
    for (size_t i = 0; i < json_array_size(users); i++) {
        if (!plan_user(json_array_get(users, i), &user))
            return "user";
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (!is_s3_key(json_array_get(keys, i)))
            return "S3 key";
    }
    return s3_users_are_valid(config) ? NULL : "S3 user";
}

static const char *check_buckets(const struct plan *plan)
{
    if (plan->buckets_count > MAP_BUCKET_VOLUMES_MAX)
        return "number of shards";
    for (uint32_t i = 1; i < plan->buckets_count; i++) {
        const char *catalog = plan->items[0].name, *shard = plan->items[i].name;
        if (strncmp(shard, catalog, strlen(catalog)) != 0 || shard[strlen(catalog)] != '/')
            return "name of a shard";
    }
    return NULL;
}

/* ---- The plan ---- */

static int by_rank(const void *a, const void *b)
{
    const struct plan_item *x = a, *y = b;
    const int order =
        (y->volume_kind == MAP_VOLUME_BUCKETS) - (x->volume_kind == MAP_VOLUME_BUCKETS);

    return order != 0 ? order : strcmp(x->source, y->source);
}

static int invalid(struct problem *p, const char *what, const char *where)
{
    return backup_fail(p, BACKUP_DAMAGED, "the restore point has an invalid %s in %.140s", what,
                       where);
}

static int refuse_absent(const char *name, struct problem *p)
{
    problem_set(p, PROBLEM_NOT_FOUND, "not_in_backup", "the restore point has no \"%.140s\"",
                name != NULL ? name : "");
    problem_action(p, "see skerry backup browse; a volume is named volume:NAME, and a "
                      "bucket bucket:NAME");
    return -1;
}

/* Returns the wanted names as the keys of a new object; NULL with the problem. */
static json_t *find_wanted(json_t *objects, const json_t *names, bool wants_all, struct problem *p)
{
    json_t *wanted = json_object(), *object;
    bool wants_buckets = false;
    const char *name;

    for (size_t i = 0; i < json_array_size(names); i++) {
        name = json_string_value(json_array_get(names, i));
        if (backup_right_subject(name) != NULL)
            continue;
        object = name != NULL ? json_object_get(objects, name) : NULL;
        if (object == NULL) {
            refuse_absent(name, p);
            json_decref(wanted);
            return NULL;
        }
        json_object_set(wanted, name, object);
        wants_buckets |= describes_buckets(json_object_get(object, "info"));
    }
    json_object_foreach(objects, name, object)
    {
        if (wants_all || (wants_buckets && describes_buckets(json_object_get(object, "info"))))
            json_object_set(wanted, name, object);
    }
    return wanted;
}

static int rename_item(struct plan *plan, const char *as, struct problem *p)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);
    struct plan_item *item = plan->count > 0 ? plan->items : plan->granted;

    if (plan->buckets_count == 0 && plan->count + plan->granted_count != 1)
        return problem_set(p, PROBLEM_USAGE, "invalid_value",
                           "--as needs exactly one image or volume");
    if (item->volume_kind == MAP_VOLUME_BUCKETS) {
        problem_set(p, PROBLEM_USAGE, "invalid_value",
                    "all buckets together cannot be restored under another name");
        problem_action(p, "restore one at a time, as bucket:NAME");
        return -1;
    }
    str_copy(item->name, META_NAME_MAX,
             strncmp(as, MAP_VOLUME_PREFIX, prefix) == 0 ? as + prefix : as);
    plan->is_renamed = true;
    return 0;
}

static int read_items(struct plan *plan, const json_t *names, struct problem *p)
{
    json_t *objects = json_object_get(plan->manifest, "objects"), *object;
    json_t *wanted = find_wanted(objects, names, plan->is_everything, p);
    const char *name, *wrong = NULL;

    if (wanted == NULL)
        return -1;
    plan->items = mem_zalloc((json_object_size(wanted) + 1) * sizeof(*plan->items));
    json_object_foreach(objects, name, object)
    {
        if (json_object_get(wanted, name) == NULL)
            continue;
        if ((wrong = read_item(name, object, &plan->items[plan->count])) != NULL)
            break;
        plan->buckets_count += plan->items[plan->count++].volume_kind == MAP_VOLUME_BUCKETS;
    }
    json_decref(wanted);
    qsort(plan->items, plan->count, sizeof(*plan->items), by_rank);
    return wrong != NULL ? invalid(p, wrong, name) : 0;
}

static int index_items(struct plan *plan, struct problem *p)
{
    plan->places = json_object();
    for (uint32_t i = 0; i < plan->count; i++) {
        if (plan_find(plan, plan->items[i].key) != NULL)
            return invalid(p, "number", plan->items[i].source);
        json_object_set_new(plan->places, plan->items[i].key, json_integer(i));
    }
    return 0;
}

static bool lists(const json_t *array, const char *key, const char *value)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (strcmp(api_text_of(json_array_get(array, i), key), value) == 0)
            return true;
    }
    return false;
}

static int read_granted(struct plan *plan, const char *source, struct problem *p)
{
    const json_t *object = json_object_get(json_object_get(plan->manifest, "objects"), source);
    struct plan_item *item = &plan->granted[plan->granted_count];

    if (object == NULL)
        return refuse_absent(source, p);
    const char *wrong = read_item(source, object, item);
    if (wrong != NULL)
        return invalid(p, wrong, source);
    plan->granted_count += plan_find(plan, item->key) == NULL;
    return 0;
}

static int read_right(struct plan *plan, const char *name, struct problem *p)
{
    const char *subject = backup_right_subject(name);
    const size_t len = (size_t)(subject - name);
    bool is_there;

    if (strncmp(name, BACKUP_ACCESS_PREFIX, len) == 0)
        return read_granted(plan, subject, p);
    if (strncmp(name, BACKUP_USER_PREFIX, len) == 0)
        is_there = lists(json_object_get(plan->config, "users"), "name", subject);
    else if (strncmp(name, BACKUP_KEY_PREFIX, len) == 0)
        is_there = lists(json_object_get(plan->config, "s3_keys"), "id", subject);
    else
        is_there = body_text(json_object_get(plan->config, "settings"), subject) != NULL;
    if (is_there)
        return 0;
    refuse_absent(name, p);
    problem_action(p, "choose a point from before its removal, with --point or --at");
    return -1;
}

static int read_rights(struct plan *plan, const json_t *names, struct problem *p)
{
    plan->rights = json_object();
    plan->granted = mem_zalloc((json_array_size(names) + 1) * sizeof(*plan->granted));
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (backup_right_subject(name) == NULL || json_object_get(plan->rights, name) != NULL)
            continue;
        json_object_set_new(plan->rights, name, json_true());
        if (read_right(plan, name, p) < 0)
            return -1;
    }
    return 0;
}

bool plan_names_right(const struct plan *plan, const char *prefix, const char *name)
{
    char whole[2 * META_NAME_MAX];

    snprintf(whole, sizeof(whole), "%s%s", prefix, name);
    return json_object_get(plan->rights, whole) != NULL;
}

static void date_items(struct plan *plan)
{
    plan->time_ms = plan->point_ms;
    for (struct plan_item *item = plan->items; item < plan->items + plan->count; item++) {
        const uint64_t taken_ms =
            body_number(json_object_get(item->info, "snapshot"), "time_ms", 0);
        item->time_ms = taken_ms != 0 && taken_ms < plan->point_ms ? taken_ms : plan->point_ms;
        plan->time_ms = item->time_ms < plan->time_ms ? item->time_ms : plan->time_ms;
    }
}

const struct plan_item *plan_find(const struct plan *plan, const char *key)
{
    const json_t *place = json_object_get(plan->places, key);

    return place != NULL ? &plan->items[json_integer_value(place)] : NULL;
}

int plan_make(json_t *manifest, const json_t *spec, struct plan *out, struct problem *p)
{
    const json_t *names = json_object_get(spec, "names");
    const char *as = body_text(spec, "as"), *wrong;

    *out = (struct plan){.manifest = manifest,
                         .config = json_object_get(manifest, "config"),
                         .point = (uint32_t)body_number(manifest, "point", 0),
                         .point_ms = body_number(manifest, "time_ms", 0),
                         .is_everything = json_array_size(names) == 0 || body_flag(spec, "all")};
    if (body_number(out->config, "version", 0) > DESCRIPTION_VERSION)
        return backup_fail(p, BACKUP_NEWER_FORMAT, "a newer release has made this restore point");
    if (body_number(out->config, "version", 0) == 0 || !is_at_most(manifest, "point", UINT32_MAX) ||
        !is_at_most(manifest, "time_ms", INT64_MAX))
        return invalid(p, "version, number or time", "its header");
    if (read_items(out, names, p) < 0 || index_items(out, p) < 0 || read_rights(out, names, p) < 0)
        return -1;
    date_items(out);
    if ((wrong = check_buckets(out)) != NULL)
        return invalid(p, wrong, "its buckets");
    if ((out->is_everything || out->buckets_count > 0 || json_object_size(out->rights) > 0) &&
        (wrong = check_config(out->config)) != NULL)
        return invalid(p, wrong, "its configuration");
    return as != NULL ? rename_item(out, as, p) : 0;
}

void plan_free(struct plan *plan)
{
    json_decref(plan->manifest);
    json_decref(plan->places);
    json_decref(plan->rights);
    free(plan->items);
    free(plan->granted);
    *plan = (struct plan){0};
}
