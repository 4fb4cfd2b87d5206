/* Commands about the keys of S3's users. */

#include <errno.h>

#include "base/text.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

void apply_s3_key_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_add *a = &c->s3_key_add;
    struct meta_command volume = {.kind = META_VOLUME_CREATE,
                                  .volume_create = {.name = "s3", .kind = MAP_VOLUME_BUCKETS}};
    const bool has_users = s->cluster.feature_level >= META_LEVEL_RIGHTS;
    const uint64_t made_ms = a->made_ms != 0 ? a->made_ms : c->time_ms;
    struct map_s3_user user = {0};
    struct map_s3_key k;

    if (state_s3_key_by_access(s, a->access_key, &k))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "key %.64s already exists", a->access_key);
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
    str_copy(k.access, sizeof(k.access), a->access_key);
    str_copy(k.secret, sizeof(k.secret), a->sealed);
    str_copy(k.user, sizeof(k.user), a->user);
    str_copy(k.scope, sizeof(k.scope), a->scope);
    str_copy(k.policy, sizeof(k.policy), a->policy);
    state_s3_key_put(s, &k);
    r->id = k.id;
}

void apply_s3_key_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_set *a = &c->s3_key_set;
    struct map_s3_key k;

    if (!state_s3_key_by_access(s, a->access_key, &k)) {
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no key %.64s", a->access_key);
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

void apply_s3_key_reseal(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_s3_key k;

    if (!state_s3_key_get(s, c->s3_key_reseal.key, &k)) {
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no such key");
        return;
    }
    memset(k.secret, 0, sizeof(k.secret));
    str_copy(k.secret, sizeof(k.secret), c->s3_key_reseal.sealed);
    state_s3_key_put(s, &k);
    r->id = k.id;
}

void apply_s3_key_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_s3_key k;

    if (!state_s3_key_by_access(s, c->s3_key_delete.access_key, &k)) {
        meta_refuse(r, -ENOENT, REASON_S3_KEY_MISSING, "there is no key %.64s",
                    c->s3_key_delete.access_key);
        return;
    }
    state_s3_key_delete(s, k.id);
    r->id = k.id;
}
