#include "meta/args/s3.h"

#include <errno.h>

#include "base/text.h"
#include "meta/args/table.h"
#include "meta/s3.h"
#include "meta/s3_user.h"
#include "net/seal.h"

static_assert((int)META_S3_SEALED_MAX == SEAL_LONG_TEXT, "a key's row holds any sealed text");

static const struct meta_arg s3_key_add_fields[] = {
    ARG_TEXT(s3_key_add, access_key, META_S3_ACCESS_MAX, .key = "access"),
    ARG_TEXT(s3_key_add, sealed, META_S3_SEALED_MAX),
    ARG_TEXT(s3_key_add, user, META_NAME_MAX),
    ARG_TEXT(s3_key_add, scope, META_NAME_MAX),
    ARG_TEXT(s3_key_add, policy, META_S3_POLICY_MAX),
    ARG(s3_key_add, read_only),
    ARG(s3_key_add, expires_ms),
    ARG(s3_key_add, made_ms),
    ARG(s3_key_add, changed_ms),
};

static void s3_key_add_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_key_add *a = &c->s3_key_add;

    if (!map_s3_access_is_valid(a->access_key) || !seal_is_text(a->sealed) ||
        !name_is_valid(a->user) || (a->expires_ms | a->made_ms | a->changed_ms) > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid S3 key");
}

COMMAND_TYPE(s3_key_add, .validate = s3_key_add_validate);

static const struct meta_arg s3_key_set_fields[] = {
    ARG_TEXT(s3_key_set, access_key, META_S3_ACCESS_MAX, .key = "access"),
    ARG_TEXT(s3_key_set, policy, META_S3_POLICY_MAX),
    ARG(s3_key_set, expires_ms),
    ARG(s3_key_set, sets_policy),
    ARG(s3_key_set, sets_expiry),
};

static void s3_key_set_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->s3_key_set.expires_ms > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid expiry");
}

COMMAND_TYPE(s3_key_set, .validate = s3_key_set_validate);

static const struct meta_arg s3_key_reseal_fields[] = {
    ARG(s3_key_reseal, key),
    ARG_TEXT(s3_key_reseal, sealed, META_S3_SEALED_MAX),
};

static void s3_key_reseal_validate(const struct meta_command *c, struct meta_result *r)
{
    if (!seal_is_text(c->s3_key_reseal.sealed))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
}

COMMAND_TYPE(s3_key_reseal, .validate = s3_key_reseal_validate);

static const struct meta_arg s3_key_delete_fields[] = {
    ARG_TEXT(s3_key_delete, access_key, META_NAME_MAX, .key = "access"),
};
COMMAND_TYPE(s3_key_delete);

static const struct meta_arg s3_user_put_fields[] = {
    ARG_TEXT(s3_user_put, name, META_NAME_MAX),
    ARG(s3_user_put, generation),
    ARG(s3_user_put, generation_last),
    ARG(s3_user_put, made_ms),
    ARG(s3_user_put, is_deleted),
    ARG(s3_user_put, merges),
};

static void check_s3_user(const char *name, uint32_t generation, struct meta_result *r)
{
    char id[META_NAME_MAX];

    if (!name_is_valid(name) || !s3_user_id(name, generation, id))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for an S3 user");
}

static void s3_user_put_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_s3_user_put *a = &c->s3_user_put;

    if (a->generation == 0 || a->made_ms > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid S3 user");
    else
        check_s3_user(a->name,
                      a->generation > a->generation_last ? a->generation : a->generation_last, r);
}

COMMAND_TYPE(s3_user_put, .validate = s3_user_put_validate);

static const struct meta_arg s3_user_delete_fields[] = {
    ARG_TEXT(s3_user_delete, name, META_NAME_MAX),
    ARG(s3_user_delete, generation),
};

static void s3_user_delete_validate(const struct meta_command *c, struct meta_result *r)
{
    check_s3_user(c->s3_user_delete.name, c->s3_user_delete.generation, r);
}

COMMAND_TYPE(s3_user_delete, .validate = s3_user_delete_validate);

static const struct meta_arg s3_user_restore_fields[] = {
    ARG_TEXT(s3_user_restore, name, META_NAME_MAX),
    ARG(s3_user_restore, generation),
};

static void s3_user_restore_validate(const struct meta_command *c, struct meta_result *r)
{
    check_s3_user(c->s3_user_restore.name, c->s3_user_restore.generation, r);
}

COMMAND_TYPE(s3_user_restore, .validate = s3_user_restore_validate);
