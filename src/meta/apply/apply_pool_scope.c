/*
 * Ends the scopes of a pool with that pool, so that they do not reach a later one of its name.
 *
 * From META_LEVEL_RIGHTS on, the scope of a user or a client host names an existing pool or
 * SCOPE_POOL_DELETED, which matches none. A conversion keeps its pool's name, and so the scopes.
 *
 * A join token carries its scope, and may be made before its pool. So only the deletion of a pool
 * ends it, by revoking it.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/map/map_scope.h"
#include "meta/record_kind.h"
#include "meta/state/state_internal.h"
#include "net/token.h"

/* The records of users and of join tokens both have "POOL:PREFIX" as their third word. Returns
 * where that begins, or NULL if the record has no scope. */
static const char *read_pool(const char *record, char pool[META_NAME_MAX])
{
    const char *first = strchr(record, ' '),
               *second = first != NULL ? strchr(first + 1, ' ') : NULL;

    if (second == NULL || strchr(second, ':') == NULL)
        return NULL;
    snprintf(pool, META_NAME_MAX, "%.*s", (int)strcspn(second + 1, ":"), second + 1);
    return second + 1;
}

static bool must_end(struct meta_state *s, const char *pool)
{
    const bool is_yet_to_come = s->cluster.pool_last == 0 && strcmp(pool, "default") == 0;

    return s->cluster.feature_level >= META_LEVEL_RIGHTS && name_is_valid(pool) &&
           !is_yet_to_come && !state_pool_by_name(s, pool, &(struct map_pool){0}) &&
           RULE(scope_end);
}

void apply_scope_check_user(struct meta_state *s, uint32_t setting)
{
    char pool[META_NAME_MAX], value[META_NAME_MAX] = "";
    struct map_setting t;

    if (!state_setting_get(s, setting, &t) ||
        strncmp(t.name, USER_SETTING_PREFIX, strlen(USER_SETTING_PREFIX)) != 0)
        return;
    const char *scope = read_pool(t.value, pool);
    if (scope == NULL || !must_end(s, pool))
        return;
    /* The prefix no longer matters, and may not fit. */
    if (snprintf(value, sizeof(value), "%.*s" SCOPE_POOL_DELETED ":", (int)(scope - t.value),
                 t.value) >= (int)sizeof(value))
        return; /* no valid record is that long */
    memcpy(t.value, value, sizeof(value));
    state_setting_put(s, &t);
}

void apply_scope_check_host(struct meta_state *s, uint32_t host)
{
    struct map_host_key h;

    if (!state_host_get(s, host, &h) || !must_end(s, h.pool))
        return;
    memset(h.pool, 0, sizeof(h.pool));
    str_copy(h.pool, sizeof(h.pool), SCOPE_POOL_DELETED);
    state_host_put(s, &h);
}

void apply_scopes_check(struct meta_state *s)
{
    uint32_t count;
    uint64_t *ids = state_settings_of_kind(s, USER_SETTING_PREFIX, &count);

    for (uint32_t i = 0; i < count; i++)
        apply_scope_check_user(s, (uint32_t)ids[i]);
    free(ids);
    ids = state_backup_ids(s, META_TABLE_HOST, &count);
    for (uint32_t i = 0; i < count; i++)
        apply_scope_check_host(s, (uint32_t)ids[i]);
    free(ids);
}

static void revoke_token(struct meta_state *s, const char *id)
{
    char name[META_NAME_MAX];

    meta_token_setting(id, name);
    if (state_setting_by_name(s, name, &(struct map_setting){0}))
        return; /* it is used or revoked */
    /* Without a time, this removes no expired record from under the caller's loop. */
    apply_setting_put(
        s,
        &(struct meta_setting_set){.name = name,
                                   .value = "revoked",
                                   .until_ms = meta_token_kept_ms(net_token_of_name(id))},
        0);
}

void apply_scopes_end(struct meta_state *s, const char *deleted_pool)
{
    char pool[META_NAME_MAX];
    struct map_setting t;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_RIGHTS)
        return;
    apply_scopes_check(s);
    uint64_t *ids = state_settings_of_kind(s, META_TOKEN_RECORD_PREFIX, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (state_setting_get(s, (uint32_t)ids[i], &t) && read_pool(t.value, pool) != NULL &&
            strcmp(pool, deleted_pool) == 0 && RULE(token_end))
            revoke_token(s, t.name + strlen(META_TOKEN_RECORD_PREFIX));
    }
    free(ids);
}
