#include "meta/args/pool.h"

#include <errno.h>
#include <string.h>

#include "meta/args/table.h"

static const struct meta_arg pool_define_fields[] = {
    ARG(pool_define, pool),
    ARG(pool_define, object_size),
    ARG(pool_define, data_shards),
    ARG(pool_define, replicas),
    ARG(pool_define, min_size),
    ARG(pool_define, pg_count),
    ARG(pool_define, domain),
    ARG(pool_define, quota),
    ARG_TEXT(pool_define, name, META_NAME_MAX),
    ARG_TEXT(pool_define, class, META_NAME_MAX),
    ARG_TEXT(pool_define, tags, META_NAME_MAX),
    ARG_TEXT(pool_define, lead, META_NAME_MAX),
    ARG(pool_define, per_domain),
    ARG(pool_define, teams),
};

/* The limits that depend on each other, or on the pool, are in pool_rule.c. */
static void pool_define_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_define *d = &c->pool_define;

    if (d->teams > MAP_TEAMS_MAX && d->teams != MAP_TEAMS_AUTO && d->teams != META_KEPT)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a disk is in 1 to %d teams",
                    MAP_TEAMS_MAX);
    else if (d->lead[0] != '\0' && strcmp(d->lead, META_TEXT_KEPT) != 0 &&
             !map_lead_is_valid(d->lead))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid host, location or tag");
}

COMMAND_TYPE(pool_define, .validate = pool_define_validate);

static const struct meta_arg pool_regrouped_fields[] = {
    ARG(pool_regrouped, pool),
    ARG(pool_regrouped, teams),
};

static void pool_regrouped_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->pool_regrouped.pool == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no pool is named");
}

COMMAND_TYPE(pool_regrouped, .validate = pool_regrouped_validate);

static const struct meta_arg pool_settle_fields[] = {
    ARG(pool_settle, pool),
};
COMMAND_TYPE(pool_settle);

static const struct meta_arg pool_split_fields[] = {
    ARG(pool_split, pool),
    ARG(pool_split, pg_count),
};
COMMAND_TYPE(pool_split);

static const struct meta_arg pool_shortage_fields[] = {
    ARG(pool_shortage, pool),
    ARG(pool_shortage, needs_space),
};

static void pool_shortage_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->pool_shortage.pool == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no pool is named");
}

COMMAND_TYPE(pool_shortage, .validate = pool_shortage_validate);

static const struct meta_arg pool_delete_fields[] = {
    ARG_TEXT(pool_delete, name, META_NAME_MAX, .is_subject = true),
};
COMMAND_TYPE(pool_delete);
