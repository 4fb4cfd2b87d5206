#include "meta/args/volume.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "meta/args/table.h"

static const struct meta_arg volume_create_fields[] = {
    ARG_TEXT(volume_create, name, META_NAME_MAX, .is_subject = true),
    ARG(volume_create, pool),
    ARG(volume_create, kind, .key = "volume_kind"),
    ARG(volume_create, bytes_max, .key = "quota", VERSION_2(3)),
    ARG(volume_create, files_max, .key = "files", VERSION_2(3)),
};
COMMAND_TYPE(volume_create);

static const struct meta_arg volume_change_fields[] = {
    ARG_TEXT(volume_change, name, META_NAME_MAX, .is_subject = true),
    ARG_TEXT(volume_change, new_name, META_NAME_MAX, .key = "value"),
    ARG(volume_change, bytes_max, .key = "quota"),
    ARG(volume_change, files_max, .key = "files"),
};
COMMAND_TYPE(volume_change);

static const struct meta_arg volume_delete_fields[] = {
    ARG_TEXT(volume_delete, name, META_NAME_MAX, .is_subject = true),
};
COMMAND_TYPE(volume_delete);

static const struct meta_arg volume_own_fields[] = {
    ARG(volume_own, node),
    ARG(volume_own, volume),
    ARG(volume_own, was_owner, .key = "owner"),
};
COMMAND_TYPE(volume_own);

static const struct meta_arg volume_move_fields[] = {
    ARG(volume_move, volume),
    ARG(volume_move, node),
};

static void volume_move_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->volume_move.volume == 0 || c->volume_move.node == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a move needs a volume and a node");
}

COMMAND_TYPE(volume_move, .validate = volume_move_validate);

static const struct meta_arg export_set_fields[] = {
    ARG_TEXT(export_set, volume, META_NAME_MAX, .key = "name", .is_subject = true),
    ARG(export_set, squash),
    ARG(export_set, read_only),
    ARG(export_set, any_port),
    ARG(export_set, network),
    ARG(export_set, flags, .key = "set", VERSION_2(3)),
    ARG(export_set, anon_uid, .key = "uid", FOLLOWS_VERSION_2),
    ARG(export_set, anon_gid, .key = "gid", FOLLOWS_VERSION_2),
};
COMMAND_TYPE(export_set);

static const struct meta_arg export_add_fields[] = {
    ARG_TEXT(export_add, volume, META_NAME_MAX),
    ARG_BYTES(export_add, ip),
    ARG(export_add, bits),
    ARG(export_add, squash),
    ARG(export_add, anon_uid),
    ARG(export_add, anon_gid),
    ARG(export_add, read_only),
    ARG(export_add, any_port),
    ARG(export_add, server_groups),
    ARG(export_add, keeps_read_only),
    ARG(export_add, keeps_server_groups),
    ARG(export_add, keeps_squash_all),
};

static void export_add_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->export_add.bits > 128)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid network");
}

COMMAND_TYPE(export_add, .validate = export_add_validate);

static const struct meta_arg export_hold_fields[] = {
    ARG_TEXT(export_hold, volume, META_NAME_MAX),
    ARG_BYTES(export_hold, ip),
    ARG(export_hold, bits),
    ARG_TEXT(export_hold, holders, MAP_HOLDERS_MAX),
};

static void export_hold_validate(const struct meta_command *c, struct meta_result *r)
{
    char holders[MAP_HOLDERS_MAX];

    if (c->export_hold.bits > 128)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid network");
    str_copy(holders, sizeof(holders), c->export_hold.holders);
    for (char *rest = holders[0] != '\0' ? holders : NULL; rest != NULL;) {
        if (!name_is_valid(strsep(&rest, ",")))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                        "holders must be names, separated by commas");
    }
}

COMMAND_TYPE(export_hold, .validate = export_hold_validate);

static const struct meta_arg export_remove_fields[] = {
    ARG_TEXT(export_remove, volume, META_NAME_MAX, .key = "name", .is_subject = true),
    ARG(export_remove, network),
};
COMMAND_TYPE(export_remove);
