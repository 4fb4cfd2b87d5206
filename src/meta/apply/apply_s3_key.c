/* Commands about the keys of S3's users. */

#include <errno.h>

#include "base/text.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"
#include "net/seal.h"

/* Letters, digits and some signs, that need no escape in a header or a configuration. */
static bool key_text_is_valid(const char *s, const char *signs, size_t min, size_t max)
{
    size_t len = strnlen(s, max + 1);

    for (size_t i = 0; i < len; i++) {
        bool is_letter = (s[i] >= 'a' && s[i] <= 'z') || (s[i] >= 'A' && s[i] <= 'Z');
        if (!is_letter && (s[i] < '0' || s[i] > '9') && strchr(signs, s[i]) == NULL)
            return false;
    }
    return len >= min && len <= max;
}

static bool secret_is_valid(const char *s)
{
    return seal_is_text(s) ? key_text_is_valid(s + 1, "/+=", 1, SEAL_TEXT - 2)
                           : key_text_is_valid(s, "._-/+=", 8, META_S3_SECRET_MAX - 1);
}

static bool s3_key_is_valid(const struct meta_command *c, struct meta_result *r)
{
    if (!name_is_valid(c->name))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a user");
    else if (!key_text_is_valid(c->access, "._-", 3, META_S3_ACCESS_MAX - 1))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "an access key id has 3 to 64 letters, digits, or . _ -");
    else if (!secret_is_valid(c->secret))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "a secret has 8 to 128 letters, digits, or . _ - / + =");
    return r->code == 0;
}

static void key_add(struct meta_state *s, const struct meta_s3_key_add *a, uint64_t now_ms,
                    struct meta_result *r)
{
    struct meta_command volume = {
        .kind = META_VOLUME_CREATE, .name = "s3", .volume_kind = MAP_VOLUME_BUCKETS};
    const bool has_users = s->cluster.feature_level >= META_LEVEL_RIGHTS;
    const uint64_t made_ms = a->made_ms != 0 ? a->made_ms : now_ms;
    struct map_s3_user user = {0};
    struct map_s3_key k;

    if (state_s3_key_by_access(s, a->access, &k))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "key %.64s already exists", a->access);
    else if (state_count(s, META_TABLE_S3_KEY) >= META_S3_KEYS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d S3 keys",
                    META_S3_KEYS_MAX);
    else if ((!has_users || apply_s3_user_for_key(s, a->user, made_ms, &user, r)) &&
             !state_volumes_have_buckets(s))
        apply_volume_create(s, &volume, r);
    if (r->reason == REASON_VOLUME_NAME_TAKEN)
        r->reason = REASON_BUCKET_VOLUME_NAME_TAKEN;
    if (r->code != 0)
        return;
    if (has_users)
        state_s3_user_put(s, &user);
    k = (struct map_s3_key){.id = ++s->cluster.s3_key_last,
                            .made_ms = made_ms,
                            .generation = user.generation,
                            .read_only = a->read_only,
                            .expires_ms = a->expires_ms,
                            .changed_ms = a->changed_ms};
    str_copy(k.access, sizeof(k.access), a->access);
    str_copy(k.secret, sizeof(k.secret), a->sealed);
    str_copy(k.user, sizeof(k.user), a->user);
    str_copy(k.scope, sizeof(k.scope), a->scope);
    str_copy(k.policy, sizeof(k.policy), a->policy);
    state_s3_key_put(s, &k);
    r->id = k.id;
}

void apply_s3_key_create(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const bool is_limited = c->kind == META_S3_KEY_LIMITED;
    const struct meta_s3_key_add add = {.access = c->access,
                                        .sealed = c->secret,
                                        .user = c->name,
                                        .scope = is_limited ? c->value : "",
                                        .policy = "",
                                        .read_only = is_limited && c->read_only};

    if (s3_key_is_valid(c, r))
        key_add(s, &add, c->time_ms, r);
}

void apply_s3_key_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    key_add(s, &c->s3_key_add, c->time_ms, r);
}

void apply_s3_key_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_set *a = &c->s3_key_set;
    struct map_s3_key k;

    if (!state_s3_key_by_access(s, a->access, &k)) {
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no key %.64s", a->access);
        return;
    }
    if (a->sets_policy) {
        memset(k.policy, 0, sizeof(k.policy));
        str_copy(k.policy, sizeof(k.policy), a->policy);
    }
    if (a->sets_expiry)
        k.expires_ms = a->expires_ms;
    k.changed_ms = c->time_ms > k.changed_ms ? c->time_ms : k.changed_ms + 1;
    state_s3_key_put(s, &k);
    r->id = k.id;
}

static void key_put_secret(struct meta_state *s, struct map_s3_key *k, const char *sealed,
                           struct meta_result *r)
{
    memset(k->secret, 0, sizeof(k->secret));
    str_copy(k->secret, sizeof(k->secret), sealed);
    state_s3_key_put(s, k);
    r->id = k->id;
}

void apply_s3_key_reseal(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_s3_key k;

    if (state_s3_key_get(s, c->s3_key_reseal.key, &k))
        key_put_secret(s, &k, c->s3_key_reseal.sealed, r);
    else
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no such key");
}

void apply_s3_key_seal(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_s3_key k;

    if (!seal_is_text(c->secret) || !secret_is_valid(c->secret)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
    } else if (!state_s3_key_by_access(s, c->access, &k)) {
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no key %.64s", c->access);
    } else {
        key_put_secret(s, &k, c->secret, r);
    }
}

void apply_s3_key_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_s3_key k;

    if (!state_s3_key_by_access(s, c->access, &k)) {
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no key %.64s", c->access);
        return;
    }
    state_s3_key_delete(s, k.id);
    r->id = k.id;
}
