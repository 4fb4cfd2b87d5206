#include "meta/args/osd.h"

#include <errno.h>

#include "meta/args/table.h"
#include "meta/leader/withhold.h"

static const struct meta_arg osd_add_fields[] = {
    ARG_BYTES(osd_add, store_uuid, .key = "uuid"),
    ARG(osd_add, node),
    ARG(osd_add, size),
};
COMMAND_TYPE(osd_add);

static const struct meta_arg osd_up_fields[] = {
    ARG(osd_up, node), ARG(osd_up, osd),  ARG(osd_up, incarnation),
    ARG(osd_up, size), ARG(osd_up, life), ARG_TEXT(osd_up, class, META_NAME_MAX, VERSION_2(2)),
};
COMMAND_TYPE(osd_up);

static const struct meta_arg osd_state_fields[] = {
    ARG(osd_state, osd),
    ARG(osd_state, incarnation),
    ARG(osd_state, dead),
};

static const struct meta_arg osd_down_fields[] = {
    ARG_LIST(osd_down, osds, osd_state_fields, META_LIST_MAX),
};
COMMAND_TYPE(osd_down);

static const struct meta_arg osd_give_up_fields[] = {
    ARG_LIST(osd_give_up, osds, osd_state_fields, META_LIST_MAX),
};
COMMAND_TYPE(osd_give_up);

static const struct meta_arg osd_failed_fields[] = {
    ARG(osd_failed, osd),
    ARG(osd_failed, incarnation),
};
COMMAND_TYPE(osd_failed);

static const struct meta_arg osd_set_fields[] = {
    ARG(osd_set, osd),
    ARG(osd_set, held_back),
    ARG_TEXT(osd_set, class, META_NAME_MAX),
    ARG_TEXT(osd_set, tags, META_NAME_MAX),
};
COMMAND_TYPE(osd_set);

static const struct meta_arg osd_remove_fields[] = {
    ARG(osd_remove, osd),
    ARG(osd_remove, is_lost, .key = "lost"),
    ARG(osd_remove, may_lose_data, .key = "may_lose"),
};
COMMAND_TYPE(osd_remove);

static const struct meta_arg disk_fields[] = {
    ARG(disk, osd),
    ARG_TEXT(disk, path, MAP_DISK_PATH_MAX),
    ARG_TEXT(disk, model, MAP_DISK_LABEL_MAX),
    ARG_TEXT(disk, serial, MAP_DISK_LABEL_MAX),
    ARG_TEXT(disk, key_name, MAP_DISK_KEY_MAX),
    ARG(disk, key_worked_ms),
    ARG(disk, key_fails),
    ARG(disk, is_locked),
};

static const struct meta_arg disks_record_fields[] = {
    ARG(disks_record, node),
    ARG_LIST(disks_record, disks, disk_fields, META_DISKS_MAX),
};

static void disks_record_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t i = 0; i < c->disks_record.disks_count; i++) {
        const struct meta_disk *d = &c->disks_record.disks[i];
        if (d->path[0] == '\0' || !arg_is_printable(d->path) || !arg_is_printable(d->model) ||
            !arg_is_printable(d->serial) || !arg_is_printable(d->key_name) ||
            d->key_worked_ms > INT64_MAX)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid record of a disk");
    }
}

COMMAND_TYPE(disks_record, .validate = disks_record_validate);

static const struct meta_arg withheld_fields[] = {
    ARG(withheld, osd),
    ARG(withheld, was),
    ARG(withheld, steps),
};

static const struct meta_arg osds_withhold_fields[] = {
    ARG_LIST(osds_withhold, osds, withheld_fields, META_WITHHELD_MAX),
};

static void osds_withhold_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t i = 0; i < c->osds_withhold.osds_count; i++) {
        if (c->osds_withhold.osds[i].steps > WITHHOLD_STEPS_MAX)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "too many steps are withheld");
    }
}

COMMAND_TYPE(osds_withhold, .validate = osds_withhold_validate);
