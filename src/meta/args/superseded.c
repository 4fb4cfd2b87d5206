#include "meta/args/superseded.h"

#include <string.h>

#include "meta/args/table.h"
#include "meta/level_replay.h"
#include "net/seal.h"

static const struct meta_arg pool_create_fields[] = {
    ARG_TEXT(pool_create, name, META_NAME_MAX, .is_subject = true),
    ARG(pool_create, replicas),
    ARG(pool_create, min_size),
    ARG(pool_create, pg_count),
    ARG(pool_create, object_size),
    ARG(pool_create, domain, VERSION_2(2)),
    ARG_TEXT(pool_create, class, META_NAME_MAX, VERSION_2(2)),
    ARG_TEXT(pool_create, tags, META_NAME_MAX, VERSION_2(2)),
    ARG(pool_create, quota, VERSION_2(2)),
    ARG(pool_create, data_shards, VERSION_2(2)),
};
COMMAND_TYPE(pool_create);

static const struct meta_arg pool_set_fields[] = {
    ARG(pool_set, pool),
    ARG(pool_set, replicas),
    ARG(pool_set, min_size),
    ARG(pool_set, pg_count),
    ARG(pool_set, domain),
    ARG_TEXT(pool_set, class, META_NAME_MAX),
    ARG_TEXT(pool_set, tags, META_NAME_MAX),
    ARG(pool_set, quota),
};
COMMAND_TYPE(pool_set);

struct meta_pool_define meta_pool_define_of(const struct meta_command *c)
{
    const struct meta_pool_create *create = &c->pool_create;
    const struct meta_pool_set *set = &c->pool_set;

    if (c->kind == META_POOL_CREATE)
        return (struct meta_pool_define){.name = create->name,
                                         .class = create->class,
                                         .tags = create->tags,
                                         .object_size = create->object_size,
                                         .data_shards = create->data_shards,
                                         .replicas = create->replicas,
                                         .min_size = create->min_size,
                                         .pg_count = create->pg_count,
                                         .domain = create->domain,
                                         .quota = create->quota,
                                         .lead = META_TEXT_KEPT,
                                         .per_domain = META_KEPT,
                                         .teams = META_KEPT};
    return (struct meta_pool_define){.pool = set->pool,
                                     .name = "",
                                     .class = set->class,
                                     .tags = set->tags,
                                     .replicas = set->replicas,
                                     .min_size = set->min_size,
                                     .pg_count = set->pg_count,
                                     .domain = set->domain,
                                     .quota = set->quota,
                                     .lead = META_TEXT_KEPT,
                                     .per_domain = META_KEPT,
                                     .teams = META_KEPT};
}

static const struct meta_arg image_create_fields[] = {
    ARG_TEXT(image_create, name, META_NAME_MAX, .is_subject = true),
    ARG(image_create, pool),
    ARG(image_create, size),
    ARG(image_create, many_writers, VERSION_2(2)),
    ARG(image_create, flags, .key = "set", VERSION_2(2)),
};
COMMAND_TYPE(image_create);

static const struct meta_arg image_clone_fields[] = {
    ARG_TEXT(image_clone, name, META_NAME_MAX, .is_subject = true),
    ARG(image_clone, snapshot, .key = "image"),
};
COMMAND_TYPE(image_clone);

static uint32_t image_set_level(const struct meta_command *c)
{
    const char *labels = c->image_set.labels;

    return labels != NULL && strlen(labels) >= META_NAME_MAX ? META_LEVEL_PROVISION : 0;
}

static const struct meta_arg image_set_fields[] = {
    ARG_TEXT(image_set, name, META_NAME_MAX, .is_subject = true),
    ARG_TEXT(image_set, description, META_NAME_MAX, .key = "value"),
    ARG_TEXT(image_set, labels, META_LABELS_MAX, .key = "tags"),
    ARG(image_set, set),
    ARG(image_set, clear),
    ARG(image_set, iops),
    ARG(image_set, bytes_per_second, .key = "rate"),
    ARG(image_set, burst_s, .key = "burst"),
    ARG(image_set, snapshot_every_s, .key = "every"),
    ARG(image_set, snapshots_kept, .key = "keep"),
};
COMMAND_TYPE(image_set, .level = image_set_level);

static const struct meta_arg layer_folded_fields[] = {
    ARG(layer_folded, layer, .key = "image"),
};
COMMAND_TYPE(layer_folded);

static uint32_t s3_key_create_level(const struct meta_command *c)
{
    const char *secret = c->s3_key_create.secret;

    return secret != NULL && seal_is_text(secret) ? META_LEVEL_SEALED : 0;
}

static const struct meta_arg s3_key_create_fields[] = {
    ARG_TEXT(s3_key_create, user, META_NAME_MAX, .key = "name", .is_subject = true),
    ARG_TEXT(s3_key_create, access_key, META_NAME_MAX, .key = "access"),
    ARG_TEXT(s3_key_create, secret, META_NAME_MAX),
};
COMMAND_TYPE(s3_key_create, .level = s3_key_create_level);

static const struct meta_arg s3_key_limited_fields[] = {
    ARG_TEXT(s3_key_limited, user, META_NAME_MAX, .key = "name", .is_subject = true),
    ARG(s3_key_limited, read_only),
    ARG_TEXT(s3_key_limited, access_key, META_NAME_MAX, .key = "access"),
    ARG_TEXT(s3_key_limited, secret, META_NAME_MAX),
    ARG_TEXT(s3_key_limited, scope, META_NAME_MAX, .key = "value"),
};
COMMAND_TYPE(s3_key_limited);

static const struct meta_arg s3_key_seal_fields[] = {
    ARG_TEXT(s3_key_seal, access_key, META_NAME_MAX, .key = "access"),
    ARG_TEXT(s3_key_seal, sealed, META_NAME_MAX, .key = "secret"),
};
COMMAND_TYPE(s3_key_seal);
