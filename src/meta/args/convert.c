#include "meta/args/convert.h"

#include <errno.h>

#include "meta/args/table.h"

static const struct meta_arg convert_begin_fields[] = {
    ARG(convert_begin, pool),     ARG(convert_begin, replicas),    ARG(convert_begin, min_size),
    ARG(convert_begin, pg_count), ARG(convert_begin, object_size), ARG(convert_begin, data_shards),
};
COMMAND_TYPE(convert_begin);

static const struct meta_arg convert_aim_fields[] = {
    ARG(convert_aim, image),
};
COMMAND_TYPE(convert_aim);

static const struct meta_arg convert_copied_fields[] = {
    ARG(convert_copied, done, .key = "size"),
    ARG(convert_copied, image),
    ARG(convert_copied, ticket, .key = "life"),
    ARG(convert_copied, is_partial, .key = "lasts"),
};
COMMAND_TYPE(convert_copied);

static const struct meta_arg convert_freeze_fields[] = {
    ARG(convert_freeze, image),
    ARG(convert_freeze, epoch, .key = "image_epoch"),
    ARG(convert_freeze, thaw, .key = "lost"),
};
COMMAND_TYPE(convert_freeze);

static const struct meta_arg convert_switch_fields[] = {
    ARG(convert_switch, size),
    ARG(convert_switch, image),
    ARG(convert_switch, epoch, .key = "image_epoch"),
    ARG(convert_switch, ticket, .key = "life"),
};
COMMAND_TYPE(convert_switch);

static const struct meta_arg convert_end_fields[] = {
    ARG(convert_end, pool),
    ARG(convert_end, cancel, .key = "lost"),
};
COMMAND_TYPE(convert_end);

static const struct meta_arg image_move_fields[] = {
    ARG_TEXT(image_move, name, META_NAME_MAX),
    ARG(image_move, pool),
};

static void image_move_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->image_move.name[0] == '\0')
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no image is named");
}

COMMAND_TYPE(image_move, .validate = image_move_validate);

static const struct meta_arg move_report_fields[] = {
    ARG(move_report, image),
    ARG(move_report, pool),
    ARG(move_report, state),
    ARG_TEXT(move_report, obstacle, MAP_MOVE_OBSTACLE_MAX),
};

static void move_report_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_move_report *a = &c->move_report;

    if (a->pool == 0 || a->state > MOVE_STATE_LAST || !arg_is_printable(a->obstacle) ||
        (a->state == MOVE_DUE) != (a->obstacle[0] == '\0'))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid report of a move");
}

COMMAND_TYPE(move_report, .validate = move_report_validate);
