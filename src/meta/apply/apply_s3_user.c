/*
 * Commands about S3 users (meta/s3_user.h).
 *
 * 1. Every key belongs to the living user of its name.
 * 2. A new user gets a generation that no user of its name has had.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mutant.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/s3_user.h"
#include "meta/state/state_internal.h"

/* A name without a row gets one that is not stored yet, as if a generation 0 had been deleted. */
static bool find_row(struct meta_state *s, const char *name, struct map_s3_user *out,
                     struct meta_result *r)
{
    if (state_s3_user_by_name(s, name, out))
        return true;
    *out = (struct map_s3_user){.id = state_count(s, META_TABLE_S3_USER) + 1, .is_deleted = true};
    str_copy(out->name, sizeof(out->name), name);
    if (out->id > META_S3_USERS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                    "S3 users have had %d names: use that of a deleted one", META_S3_USERS_MAX);
    return r->code == 0;
}

bool apply_s3_user_for_key(struct meta_state *s, const char *name, uint64_t made_ms,
                           struct map_s3_user *out, struct meta_result *r)
{
    char id[META_NAME_MAX];

    if (!find_row(s, name, out, r) || !out->is_deleted)
        return r->code == 0;
    if (RULE(new_s3_generation) || out->generation == 0)
        out->generation = ++out->generation_last;
    out->made_ms = made_ms;
    out->is_deleted = false;
    if (!s3_user_id(name, out->generation, id))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID,
                    "a deleted S3 user had this name, which is too long to be used again");
    return r->code == 0;
}

void apply_s3_users_begin(struct meta_state *s)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_S3_KEY, &count);
    struct map_s3_user user;
    struct map_s3_key key;

    for (uint32_t i = 0; i < count; i++) {
        check(state_s3_key_get(s, (uint32_t)ids[i], &key));
        check(apply_s3_user_for_key(s, key.user, key.made_ms, &user, &(struct meta_result){0}));
        state_s3_user_put(s, &user);
    }
    free(ids);
}

static void delete_keys(struct meta_state *s, const struct meta_command *c, const char *user)
{
    uint32_t count;
    uint64_t *ids = state_s3_keys_of(s, user, &count);
    struct map_s3_key key;

    for (uint32_t i = 0; i < count; i++) {
        check(state_s3_key_get(s, (uint32_t)ids[i], &key));
        const struct meta_command command = {.kind = META_S3_KEY_DELETE,
                                             .s3_key_delete = {.access_key = key.access},
                                             .time_ms = c->time_ms};
        apply_s3_key_delete(s, &command, &(struct meta_result){0});
    }
    free(ids);
}

static bool find_user(struct meta_state *s, const char *name, struct map_s3_user *out,
                      struct meta_result *r)
{
    if (!state_s3_user_by_name(s, name, out))
        meta_refuse(r, -ENOENT, REASON_S3_USER_MISSING, "there is no S3 user %.100s", name);
    return r->code == 0;
}

void apply_s3_user_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_user_delete *a = &c->s3_user_delete;
    struct map_s3_user user;

    if (!find_user(s, a->name, &user, r))
        return;
    if (user.is_deleted || user.generation != a->generation) {
        meta_refuse(r, -ENOENT, REASON_S3_USER_MISSING, "the S3 user %.100s was deleted", a->name);
        return;
    }
    delete_keys(s, c, user.name);
    user.is_deleted = true;
    state_s3_user_put(s, &user);
    r->id = user.id;
}

void apply_s3_user_restore(struct meta_state *s, const struct meta_command *c,
                           struct meta_result *r)
{
    const struct meta_s3_user_restore *a = &c->s3_user_restore;
    struct map_s3_user user;

    if (!find_user(s, a->name, &user, r))
        return;
    if (a->generation > user.generation_last) {
        meta_refuse(r, -ENOENT, REASON_S3_USER_MISSING, "there was no S3 user %.100s%c%u", a->name,
                    S3_GENERATION_MARK, a->generation);
    } else if (!user.is_deleted) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "there is an S3 user named %.100s", a->name);
    } else {
        user.generation = a->generation != 0 ? a->generation : user.generation;
        user.is_deleted = false;
        state_s3_user_put(s, &user);
        r->id = user.id;
    }
}

void apply_s3_user_put(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_user_put *a = &c->s3_user_put;
    struct map_s3_user user;

    if (!find_row(s, a->name, &user, r))
        return;
    r->id = user.id;
    if (user.generation != 0 && !a->merges)
        return;
    const bool is_later = a->generation > user.generation_last;
    if (is_later || (a->is_deleted && a->generation == user.generation)) {
        delete_keys(s, c, user.name);
        user.generation = a->generation;
        user.made_ms = a->made_ms != 0 ? a->made_ms : c->time_ms;
        user.is_deleted = a->is_deleted;
    }
    user.generation_last = MAX(user.generation_last, MAX(a->generation, a->generation_last));
    state_s3_user_put(s, &user);
}
