/*
 * Builds the JSON that a restore point stores besides data, from the cluster map: the properties of
 * each image and volume, and the cluster's configuration. plan.c and publish.c read it back.
 */

#include "backup/cluster/worker.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "admin/api/access/user.h"
#include "admin/json.h"
#include "backup/cluster/master_keys.h"
#include "backup/cluster/origins.h"
#include "backup/cluster/s3_users.h"
#include "host/api.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "meta/map/map_rule.h"
#include "meta/property.h"
#include "meta/record_kind.h"
#include "meta/ref.h"
#include "meta/s3.h"
#include "net/seal.h"

/* A backup takes a record from the table `setting` only if its kind says so. `t` may be NULL. */
static bool is_backed_up(const struct map_setting *t)
{
    return t != NULL && meta_record_kind_of(t->name)->is_backed_up;
}

const struct described_flag described_flags[] = {
    {"many_writers", META_IMAGE_MANY_WRITERS},
    {"one_host", META_IMAGE_ONE_HOST},
    {"read_only", META_IMAGE_READ_ONLY},
    {"protected", META_IMAGE_PROTECTED},
    {"closed", META_IMAGE_CLOSED},
    {"restricted", META_IMAGE_RESTRICTED},
    {0},
};

const char *const described_kinds[] = {"image", "files", "buckets"};

bool describes_buckets(const json_t *info)
{
    return strcmp(api_text_of(info, "kind"), described_kinds[MAP_VOLUME_BUCKETS]) == 0;
}

/* ---- Secrets, which a standby stores for a long time: so they are sealed within the point ---- */

void describe_seal(const uint8_t key[32], const char *name, const char *plain, char *dst)
{
    uint8_t nonce[SEAL_NONCE];

    check(gnutls_rnd(GNUTLS_RND_NONCE, nonce, sizeof(nonce)) == 0);
    check(seal_close_long(key, name, nonce, plain, dst));
}

bool described_secret(const struct worker *w, const char *name, const char *sealed, char *dst,
                      size_t size)
{
    struct keys keys;

    keys_init(&keys, w->key.bytes);
    const bool is_open =
        sealed != NULL && seal_is_text(sealed) && seal_open(&keys, name, sealed, dst, size);
    gnutls_memset(&keys, 0, sizeof(keys));
    return is_open;
}

/* NULL: this node cannot open it. */
static json_t *reseal(const struct worker *w, const char *name, const char *stored)
{
    char plain[META_S3_SECRET_MAX], sealed[SEAL_LONG_TEXT];

    if (!seal_open(&w->io.way.keys, name, stored, plain, sizeof(plain)))
        return NULL;
    describe_seal(w->key.bytes, name, plain, sealed);
    gnutls_memset(plain, 0, sizeof(plain));
    return json_string(sealed);
}

/* ---- Images and volumes ---- */

static json_t *describe_properties(const struct map_note *note, bool is_volume)
{
    json_t *all = json_object();

    for (const struct column *c = property_next(NULL); c != NULL && note != NULL;
         c = property_next(c)) {
        const struct meta_property value = property_get(c, note);
        if (is_volume && !c->is_for_volumes)
            continue;
        if (value.text != NULL && value.text[0] != '\0')
            json_object_set_new(all, value.key, problem_text(value.text));
        else if (value.number != 0)
            json_object_set_new(all, value.key, json_integer((json_int_t)value.number));
    }
    return all;
}

/* Kept grants have their own list, since release 0.5 would take them for rules that restrict. */
static json_t *describe_rules(const struct map *m, uint64_t image, bool are_kept)
{
    json_t *rules = json_object();
    char who[RULE_WHO_MAX];
    struct map_rule r;

    for (uint32_t cursor = 0; map_rule_next(m, image, &cursor, &r);) {
        rule_who_format(m, &r.who, who);
        if (r.is_kept == are_kept && r.who.kind != RULE_OF_NEXT_USER)
            json_object_set_new(rules, who, json_string(rule_right_word(r.right)));
    }
    return rules;
}

static void describe_device(const struct map *m, const struct map_image *i, json_t *info)
{
    const struct map_note *note = map_note(m, i->id);
    const bool is_read_only =
        i->read_only && (note == NULL || (note->demoted != MAP_DEMOTED_WAS_WRITABLE &&
                                          note->frozen != CONVERT_WAS_WRITABLE));
    const uint32_t flags =
        (i->many_writers ? META_IMAGE_MANY_WRITERS : 0) | (i->one_host ? META_IMAGE_ONE_HOST : 0) |
        (is_read_only ? META_IMAGE_READ_ONLY : 0) | (i->is_protected ? META_IMAGE_PROTECTED : 0) |
        (i->is_closed ? META_IMAGE_CLOSED : 0) | (i->is_restricted ? META_IMAGE_RESTRICTED : 0);

    for (const struct described_flag *f = described_flags; f->name != NULL; f++)
        json_object_set_new(info, f->name, json_boolean(flags & f->flag));
    json_object_set_new(info, "4k_blocks", json_boolean(i->has_4k_blocks));
    json_object_set_new(info, "rules", describe_rules(m, i->id, false));
    json_object_set_new(info, "kept_rules", describe_rules(m, i->id, true));
}

static json_t *describe_export(const struct map_export *e)
{
    char network[MAP_NETWORK_STR];

    map_network_format(&e->network, network, sizeof(network));
    return json_pack("{s:s, s:s, s:b, s:b, s:b, s:b, s:I, s:I, s:s}", "network", network, "squash",
                     admin_squash_name(e->squash), "read_only", e->read_only, "any_port",
                     e->any_port, "server_groups", e->server_groups, "has_anon", e->has_anon,
                     "anon_uid", (json_int_t)e->anon_uid, "anon_gid", (json_int_t)e->anon_gid,
                     "holders", e->holders);
}

static void describe_volume(const struct map *m, const struct map_volume *v, uint32_t epoch,
                            json_t *info)
{
    json_t *exports = json_array();

    for (uint32_t n = 0; n < m->exports_count; n++) {
        if (m->exports[n].volume == v->id)
            json_array_append_new(exports, describe_export(&m->exports[n]));
    }
    json_object_update_new(
        info, json_pack("{s:I, s:I, s:I, s:I, s:I, s:o}", "id", (json_int_t)v->id, "first_id",
                        (json_int_t)(v->first_id != 0 ? v->first_id : v->id), "epoch",
                        (json_int_t)epoch, "bytes_max", (json_int_t)v->bytes_max, "files_max",
                        (json_int_t)v->files_max, "exports", exports));
}

json_t *describe_image(const struct map *m, const struct map_image *i)
{
    const struct map_volume *v = map_volume(m, i->volume);
    const struct map_pool *pool = map_pool(m, i->pool);
    char ref[REF_MAX];

    map_image_ref(m, i->id, ref);
    if (pool->converts_from != 0) /* it will take that one's name */
        pool = map_pool(m, pool->converts_from);
    json_t *info = json_pack(
        "{s:s, s:s, s:s, s:o}", "kind", described_kinds[v != NULL ? v->kind : 0], "ref", ref,
        "pool", pool->name, "properties", describe_properties(map_note(m, i->id), v != NULL));
    if (v != NULL)
        describe_volume(m, v, i->epoch, info);
    else
        describe_device(m, i, info);
    return info;
}

void describe_grants(const struct worker *w, const struct map_image *i, json_t *info)
{
    static const char *const keys[] = {"rules", "kept_rules", "restricted", "exports"};
    const struct map *m = worker_map(w);
    const struct map_backup_target *t = map_backup_target(m, w->job.target);
    json_t *now = describe_image(m, i);

    for (size_t n = 0; n < COUNT_OF(keys); n++) {
        if (json_object_get(now, keys[n]) != NULL)
            json_object_set(info, keys[n], json_object_get(now, keys[n]));
    }
    json_decref(now);
    if (t != NULL && m->level >= META_LEVEL_REVIVAL)
        json_object_set_new(
            info, "grants_as_of",
            json_pack("{s:I, s:I}", "target", (json_int_t)t->id, "run", (json_int_t)t->run_last));
}

const struct map_image *described_image(const struct map *m, const char *subject)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);

    if (strncmp(subject, MAP_VOLUME_PREFIX, prefix) != 0)
        return map_image_by_name(m, subject);
    const struct map_volume *v = map_volume_by_name(m, subject + prefix);
    return v != NULL ? map_image(m, v->image) : NULL;
}

/* ---- The cluster ---- */

/* Leaves out the defaults. */
static void describe_placement(const struct map_pool *pool, json_t *object)
{
    char teams[ADMIN_TEAMS_MAX];

    admin_teams_name(pool->teams, teams);
    if (pool->teams != MAP_TEAMS_AUTO)
        json_object_set_new(object, "teams", json_string(teams));
    if (map_pool_per_domain(pool) > 1)
        json_object_set_new(object, "per_domain", json_integer(pool->per_domain));
    if (pool->lead[0] != '\0')
        json_object_set_new(object, "lead", json_string(pool->lead));
}

/* As POST pools takes it. */
static json_t *describe_pool(const struct map_pool *pool)
{
    char domain[ADMIN_DOMAIN_MAX];

    admin_domain_name(pool->domain, domain);
    json_t *object = json_pack("{s:s, s:s, s:I, s:s*, s:s*}", "name", pool->name, "domain", domain,
                               "object_size_bytes", (json_int_t)map_pool_run_size(pool), "class",
                               pool->class[0] != '\0' ? pool->class : NULL, "tags",
                               pool->tags[0] != '\0' ? pool->tags : NULL);
    if (pool->data_shards != 0)
        json_object_set_new(
            object, "ec",
            json_sprintf("%u+%u", pool->data_shards, pool->replicas - pool->data_shards));
    else
        json_object_set_new(object, "replicas", json_integer(pool->replicas));
    json_object_set_new(object, "min_size", json_integer(pool->min_size));
    if (pool->quota != 0)
        json_object_set_new(object, "quota_bytes", json_integer((json_int_t)pool->quota));
    describe_placement(pool, object);
    return object;
}

static json_t *describe_settings(const struct map *m)
{
    json_t *all = json_object();
    char key[META_NAME_MAX];

    for (enum setting_id id = 0; id < SETTINGS; id++) {
        setting_key(id, key, sizeof(key));
        const struct map_setting *t = map_setting(m, key);
        if (is_backed_up(t) && t->until_ms == 0)
            json_object_set_new(all, settings[id].name, json_string(t->value));
    }
    return all;
}

static json_t *describe_users(const struct map *m)
{
    json_t *all = json_array();
    struct user user;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (is_backed_up(&m->settings[i]) && user_of_setting(&m->settings[i], &user))
            json_array_append_new(all, json_pack("{s:s, s:s, s:I}", "name", user.name, "record",
                                                 m->settings[i].value, "until_ms",
                                                 (json_int_t)user.until_ms));
    }
    return all;
}

/* A key that this cluster cannot open is of no use to it either, and is left out. */
static json_t *describe_s3_keys(const struct worker *w)
{
    const struct map *m = worker_map(w);
    json_t *all = json_array();

    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        const struct map_s3_key *k = &m->s3_keys[i];
        json_t *secret = reseal(w, k->access, k->secret);
        if (secret != NULL)
            json_array_append_new(
                all, json_pack("{s:s, s:o, s:s, s:s, s:b, s:s, s:I, s:I, s:I}", "id", k->access,
                               "secret", secret, "user", k->user, "buckets", k->scope, "read_only",
                               k->read_only, "policy", k->policy, "expires_ms",
                               (json_int_t)k->expires_ms, "made_ms", (json_int_t)k->made_ms,
                               "changed_ms", (json_int_t)k->changed_ms));
    }
    return all;
}

int describe_cluster(struct worker *w, json_t **out, struct problem *p)
{
    if (image_io_look(&w->io, p) < 0)
        return -1;
    const struct map *m = worker_map(w);
    const struct map_setting *master = map_setting(m, S3_MASTER_SETTING);
    json_t *master_key = is_backed_up(master) ? reseal(w, S3_MASTER_SETTING, master->value) : NULL;
    if (is_backed_up(master) && master_key == NULL)
        return problem_set(p, PROBLEM_FAILED, "key_not_readable",
                           "the S3 master key is not sealed with this node's secret");
    const int64_t retained_ms =
        is_backed_up(map_setting(m, S3_GUARD_SETTING)) ? s3_guarded_ms(m) : 0;
    json_t *pools = json_array();
    for (uint32_t i = 0; i < m->pools_count; i++)
        json_array_append_new(pools, describe_pool(&m->pools[i]));
    *out =
        json_pack("{s:i, s:o, s:o, s:o, s:o, s:o*, s:I, s:o*}", "version", DESCRIPTION_VERSION,
                  "pools", pools, "settings", describe_settings(m), "users", describe_users(m),
                  "s3_keys", describe_s3_keys(w), "s3_master_key", master_key,
                  "s3_retained_until_ms", (json_int_t)retained_ms, "origins", origins_describe(m));
    if (m->level >= META_LEVEL_RIGHTS)
        json_object_set_new(*out, "s3_users", s3_users_describe(m));
    if (master_keys_describe(w, *out, p) == 0)
        return 0;
    json_decref(*out);
    return -1;
}
