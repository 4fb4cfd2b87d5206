#include "meta/args/pg.h"

#include "meta/args/table.h"

static const struct meta_arg pg_change_fields[] = {
    ARG(pg_change, kind, .last_choice = META_PG_CHANGE_LAST),
    ARG(pg_change, pg),
    ARG(pg_change, epoch),
    ARG(pg_change, primary),
    ARG(pg_change, primary_incarnation),
    ARG_MEMBERS(pg_change, set, set_count),
    ARG_MEMBERS(pg_change, joiners, joiners_count),
    ARG(pg_change, osd_incarnation),
    ARG(pg_change, version),
    ARG_MEMBERS(pg_change, positions, positions_count, .is_omitted_if_empty = true),
};

static const struct meta_arg pg_changes_fields[] = {
    ARG_LIST(pg_changes, changes, pg_change_fields, META_LIST_MAX),
};
const struct meta_command_type meta_pg_changes_type = {
    .name = "pg_change", .fields = pg_changes_fields, .fields_count = COUNT_OF(pg_changes_fields)};

static const struct meta_arg pg_target_fields[] = {
    ARG(pg_target, pg),
    ARG_MEMBERS(pg_target, osds, count),
};

static const struct meta_arg pg_targets_fields[] = {
    ARG_LIST(pg_targets, targets, pg_target_fields, META_LIST_MAX),
};
const struct meta_command_type meta_pg_targets_type = {
    .name = "pg_target", .fields = pg_targets_fields, .fields_count = COUNT_OF(pg_targets_fields)};
