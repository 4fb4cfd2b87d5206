#include "meta/args/master_key.h"

#include <errno.h>
#include <string.h>

#include "meta/args/table.h"
#include "meta/disk_key.h"
#include "meta/s3.h"
#include "net/seal.h"

static const struct meta_arg master_key_put_fields[] = {
    ARG(master_key_put, key),
    ARG_TEXT(master_key_put, name, META_NAME_MAX),
    ARG_TEXT(master_key_put, sealed, SEAL_TEXT),
    ARG_TEXT(master_key_put, was, SEAL_TEXT),
    ARG_TEXT(master_key_put, rotation, KEYS_PRINT),
};

static void master_key_put_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_master_key_put *a = &c->master_key_put;

    if (a->key == 0 || a->key > INT64_MAX || !seal_is_text(a->sealed) ||
        !arg_is_printable(a->sealed) || !arg_is_printable(a->rotation) ||
        (strcmp(a->name, DISK_MASTER_SETTING) != 0 && strcmp(a->name, S3_MASTER_SETTING) != 0))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid master key");
}

COMMAND_TYPE(master_key_put, .validate = master_key_put_validate);

static const struct meta_arg master_key_use_fields[] = {
    ARG(master_key_use, key),
    ARG(master_key_use, was_key),
    ARG_TEXT(master_key_use, was, SEAL_TEXT),
};

static void master_key_use_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_master_key_use *a = &c->master_key_use;

    if (a->key > INT64_MAX || a->was_key == 0 || a->was_key > INT64_MAX || a->was_key == a->key)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid master key");
}

COMMAND_TYPE(master_key_use, .validate = master_key_use_validate);

static const struct meta_arg rewrap_report_fields[] = {
    ARG(rewrap_report, osd),
    ARG(rewrap_report, volume),
    ARG(rewrap_report, epoch),
    ARG_TEXT(rewrap_report, sealed, SEAL_TEXT),
};

static void rewrap_report_validate(const struct meta_command *c, struct meta_result *r)
{
    if ((c->rewrap_report.osd == 0) == (c->rewrap_report.volume == 0))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "name either an OSD or a volume");
}

COMMAND_TYPE(rewrap_report, .validate = rewrap_report_validate);
