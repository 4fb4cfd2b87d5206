#include "volume/bucket/names.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/pool.h"
#include "volume/bucket/policy.h"

static_assert(BUCKET_USER_MAX + 1 == META_NAME_MAX, "policy_rename has space for an ID");

/* ---- Following the map ---- */

static uint64_t hash_add(uint64_t hash, uint64_t value)
{
    return (hash ^ value) * UINT64_C(0x100000001b3) + 1;
}

static bool has_had_deletion(const struct map_s3_user *u)
{
    return u->is_deleted || u->generation_last > 1;
}

static int compare_users(const void *left, const void *right)
{
    return strcmp(((const struct map_s3_user *)left)->name,
                  ((const struct map_s3_user *)right)->name);
}

static void follow_users(struct bucket_names *n, const struct map *map)
{
    uint64_t hash = 0;
    uint32_t count = 0;

    for (uint32_t i = 0; i < map->s3_users_count; i++) {
        const struct map_s3_user *u = &map->s3_users[i];
        if (!has_had_deletion(u))
            continue;
        hash = hash_add(hash_add(hash, u->id), (uint64_t)u->generation << 1 | u->is_deleted);
        count++;
    }
    if (hash == n->users_hash)
        return;
    n->users_hash = hash;
    n->users = mem_realloc(n->users, (count + 1) * sizeof(*n->users));
    n->users_count = 0;
    for (uint32_t i = 0; i < map->s3_users_count; i++) {
        if (has_had_deletion(&map->s3_users[i]))
            n->users[n->users_count++] = map->s3_users[i];
    }
    qsort(n->users, n->users_count, sizeof(*n->users), compare_users);
}

/* A key's scope never changes, and a new key has the highest number. */
static void follow_limits(struct bucket_names *n, const struct map *map)
{
    const uint32_t count = map->s3_keys_count;
    const uint64_t hash = count > 0 ? (uint64_t)map->s3_keys[count - 1].id << 32 | count : 0;

    if (hash == n->limits_hash)
        return;
    n->limits_hash = hash;
    n->limits = mem_realloc(n->limits, (count + 1) * sizeof(*n->limits));
    n->limits_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct map_s3_key *k = &map->s3_keys[i];
        if (k->scope[0] == '\0')
            continue;
        memcpy(n->limits[n->limits_count].scope, k->scope, sizeof(k->scope));
        n->limits[n->limits_count++].made_ms = k->made_ms;
    }
}

void bucket_names_follow(struct bucket_names *n, const struct map *map)
{
    follow_users(n, map);
    follow_limits(n, map);
}

void bucket_names_free(struct bucket_names *n)
{
    free(n->users);
    free(n->limits);
}

uint64_t bucket_names_newest_key(const struct bucket_names *n, struct slice bucket)
{
    uint64_t newest_ms = 0;

    for (uint32_t i = 0; i < n->limits_count; i++) {
        if (scope_match(text_slice(n->limits[i].scope), bucket) == SCOPE_MATCH_NAME)
            newest_ms = MAX(newest_ms, n->limits[i].made_ms);
    }
    return newest_ms;
}

/* ---- One user. Each function returns its argument if that stays as it is. ---- */

static int compare_name(const void *name, const void *user)
{
    return strcmp(name, ((const struct map_s3_user *)user)->name);
}

/* NULL: the text names a group, or a user whose title is its ID. */
static const struct map_s3_user *find(const struct bucket_names *n, struct slice text,
                                      struct s3_user_ref *out)
{
    return n->users_count > 0 && s3_user_parse(text, out)
               ? bsearch(out->name, n->users, n->users_count, sizeof(*n->users), compare_name)
               : NULL;
}

/* A bare name means its latest user, even a deleted one, and never a user that is still to come. */
static struct slice bind_user(const void *names, struct slice title, char *dst)
{
    struct s3_user_ref user;
    const struct map_s3_user *row = find(names, title, &user);

    return row != NULL && s3_user_id(user.name,
                                     user.generation != 0 ? user.generation : row->generation, dst)
               ? text_slice(dst)
               : title;
}

static struct slice show_user(const void *names, struct slice id, char *dst)
{
    struct s3_user_ref user;
    const struct map_s3_user *row = find(names, id, &user);

    if (row == NULL)
        return id;
    s3_user_title(&user, row, dst);
    return text_slice(dst);
}

struct slice bucket_names_show_user(const struct bucket_names *n, struct slice id,
                                    char dst[META_NAME_MAX])
{
    return show_user(n, id, dst);
}

/* ---- Documents ---- */

/* False: a grant did not fit, and was left out. */
static bool translate_acl(const struct bucket_names *n, policy_rename *rename, struct slice *acl,
                          uint8_t dst[BUCKET_ACL_MAX])
{
    struct pairs list = {dst, 0, BUCKET_ACL_MAX};
    char user[META_NAME_MAX];
    struct slice who, what;
    bool fits = true;

    for (size_t at = 0; pairs_next(*acl, &at, &who, &what);)
        fits = pairs_add(&list, rename(n, who, user), what) && fits;
    if (acl->len > 0)
        *acl = pairs_slice(&list);
    return fits;
}

/* A policy that needs no change keeps its text. False: it does not fit, and stays as it is. */
static bool translate_policy(struct bucket_names *n, policy_rename *rename, struct slice *text)
{
    const char *why;
    json_t *policy = n->users_count > 0 && text->len > 0 ? policy_parse(*text, &why) : NULL;
    size_t len = 0;

    if (policy != NULL && policy_rename_users(policy, rename, n))
        len = json_dumpb(policy, n->policy, sizeof(n->policy), JSON_COMPACT);
    json_decref(policy);
    if (len > 0 && len <= sizeof(n->policy))
        *text = (struct slice){n->policy, len};
    return len <= sizeof(n->policy);
}

struct slice bucket_names_show_policy(struct bucket_names *n, struct slice policy)
{
    translate_policy(n, show_user, &policy);
    return policy;
}

static bool bind_settings(struct bucket_names *n, struct slice *given)
{
    struct pairs list = {n->settings, 0, sizeof(n->settings)};
    struct slice kind, value;

    for (size_t at = 0; pairs_next(*given, &at, &kind, &value);) {
        const bool is_policy = kind.len == 1 && *(const uint8_t *)kind.base == BUCKET_POLICY;
        if ((is_policy && !translate_policy(n, bind_user, &value)) ||
            !pairs_add(&list, kind, value))
            return false;
    }
    *given = pairs_slice(&list);
    return true;
}

bool bucket_names_bind(struct bucket_names *n, struct bucket_request *req)
{
    req->expected_owner = bind_user(n, req->expected_owner, n->expected_owner);
    return translate_acl(n, bind_user, &req->attrs.acl, n->request_acl) &&
           bind_settings(n, &req->settings);
}

void bucket_names_show(struct bucket_names *n, struct bucket_reply *reply)
{
    reply->user = show_user(n, reply->user, n->user);
    reply->bucket_owner = show_user(n, reply->bucket_owner, n->bucket_owner);
    translate_acl(n, show_user, &reply->attrs.acl, n->reply_acl);
}
