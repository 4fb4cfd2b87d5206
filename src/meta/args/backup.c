#include "meta/args/backup.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "meta/args/table.h"
#include "meta/map/map_backup.h"
#include "meta/property.h"
#include "net/seal.h"

static void backup_job_validate(uint32_t job, struct meta_result *r)
{
    if (job == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no backup job");
}

static void backup_sealed_validate(const char *sealed, struct meta_result *r)
{
    if (!seal_is_text(sealed))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
}

static void backup_copy_validate(const char *key, uint64_t size, struct meta_result *r)
{
    if (!name_is_valid(key) || size > META_IMAGE_SIZE_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid copy");
}

static void backup_part_validate(const struct meta_backup_part *parts, uint32_t place,
                                 struct meta_result *r)
{
    const struct meta_backup_part *part = &parts[place];

    if (!name_is_valid(part->name) || part->epoch > INT32_MAX || part->source_id > INT32_MAX ||
        part->first_id > part->source_id || part->bytes_max > INT64_MAX ||
        part->files_max > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the name or the numbers of %.64s are not valid", part->name);
    for (uint32_t i = 0; i < place; i++) {
        if (strcmp(parts[i].key, part->key) == 0 || strcmp(parts[i].name, part->name) == 0)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "%.64s is named twice", part->name);
    }
}

static const struct meta_arg backup_target_add_fields[] = {
    ARG_TEXT(backup_target_add, name, MAP_BACKUP_NAME_SIZE),
    ARG_TEXT(backup_target_add, location, MAP_BACKUP_JSON_SIZE),
    ARG_TEXT(backup_target_add, sealed, MAP_BACKUP_SEALED_SIZE),
    ARG_TEXT(backup_target_add, spec, MAP_BACKUP_JSON_SIZE),
};

static void backup_target_add_validate(const struct meta_command *c, struct meta_result *r)
{
    if (!name_is_valid(c->backup_target_add.name) || strchr(c->backup_target_add.name, '/') != NULL)
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a backup target");
    backup_sealed_validate(c->backup_target_add.sealed, r);
}

COMMAND_TYPE(backup_target_add, .validate = backup_target_add_validate);

static const struct meta_arg backup_target_set_fields[] = {
    ARG_TEXT(backup_target_set, name, MAP_BACKUP_NAME_SIZE),
    ARG_TEXT(backup_target_set, location, MAP_BACKUP_JSON_SIZE),
    ARG_TEXT(backup_target_set, sealed, MAP_BACKUP_SEALED_SIZE),
    ARG_TEXT(backup_target_set, was_sealed, MAP_BACKUP_SEALED_SIZE),
};

static void backup_target_set_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_sealed_validate(c->backup_target_set.sealed, r);
}

COMMAND_TYPE(backup_target_set, .validate = backup_target_set_validate);

static const struct meta_arg backup_target_remove_fields[] = {
    ARG_TEXT(backup_target_remove, name, MAP_BACKUP_NAME_SIZE),
    ARG(backup_target_remove, discards_standby),
};

static void backup_target_remove_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_target_remove.name[0] == '\0')
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no backup target");
}

COMMAND_TYPE(backup_target_remove, .validate = backup_target_remove_validate);

static const struct meta_arg backup_tried_fields[] = {
    ARG(backup_tried, target),
    ARG(backup_tried, node),
    ARG_TEXT(backup_tried, sealed, MAP_BACKUP_SEALED_SIZE),
    ARG(backup_tried, flaws),
    ARG(backup_tried, with_lock),
    ARG_TEXT(backup_tried, message, MAP_BACKUP_MESSAGE_SIZE),
};

static void backup_tried_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_tried.target == 0 || c->backup_tried.node == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the command names no backup target or no node");
}

COMMAND_TYPE(backup_tried, .validate = backup_tried_validate);

static const struct meta_arg backup_job_add_fields[] = {
    ARG_TEXT(backup_job_add, target, MAP_BACKUP_NAME_SIZE),
    ARG(backup_job_add, kind),
    ARG_TEXT(backup_job_add, spec, MAP_BACKUP_JSON_SIZE),
    ARG(backup_job_add, every_s),
    ARG(backup_job_add, late_s),
};

static void backup_job_add_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_job_add *a = &c->backup_job_add;
    const bool may_stand = a->kind == MAP_BACKUP_RUN || a->kind == MAP_BACKUP_VERIFY;

    if (a->kind < MAP_BACKUP_OPEN || a->kind > MAP_BACKUP_KIND_LAST ||
        (!may_stand && (a->every_s != 0) != (a->kind == MAP_BACKUP_FOLLOW)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid backup job");
}

COMMAND_TYPE(backup_job_add, .validate = backup_job_add_validate);

static const struct meta_arg backup_job_remove_fields[] = {
    ARG(backup_job_remove, job),
};

static void backup_job_remove_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_job_remove.job, r);
}

COMMAND_TYPE(backup_job_remove, .validate = backup_job_remove_validate);

static const struct meta_arg backup_begin_fields[] = {
    ARG(backup_begin, job),
};

static void backup_begin_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_begin.job, r);
}

COMMAND_TYPE(backup_begin, .validate = backup_begin_validate);

static const struct meta_arg backup_progress_fields[] = {
    ARG(backup_progress, job), ARG(backup_progress, turn),  ARG(backup_progress, percent),
    ARG(backup_progress, aim), ARG(backup_progress, bytes),
};

static void backup_progress_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_progress.percent > 100)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid percentage");
}

COMMAND_TYPE(backup_progress, .validate = backup_progress_validate);

static const struct meta_arg backup_end_fields[] = {
    ARG(backup_end, job),
    ARG(backup_end, turn),
    ARG(backup_end, problem),
    ARG_TEXT(backup_end, code, MAP_BACKUP_CODE_SIZE),
    ARG_TEXT(backup_end, message, MAP_BACKUP_MESSAGE_SIZE),
    ARG_TEXT(backup_end, action, MAP_BACKUP_ACTION_SIZE),
    ARG_TEXT(backup_end, stats, MAP_BACKUP_STATS_SIZE),
    ARG(backup_end, point),
    ARG(backup_end, retries),
    ARG(backup_end, is_as_scheduled),
};

static void backup_end_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_end.problem > UINT8_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid kind of problem");
}

COMMAND_TYPE(backup_end, .validate = backup_end_validate);

static const struct meta_arg backup_number_fields[] = {
    ARG(backup_number, job),
    ARG(backup_number, turn),
    ARG(backup_number, above),
};

static void backup_number_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_number.job, r);
}

COMMAND_TYPE(backup_number, .validate = backup_number_validate);

static const struct meta_arg backup_listed_fields[] = {
    ARG(backup_listed, run),        ARG(backup_listed, objects),    ARG(backup_listed, time_ms),
    ARG(backup_listed, is_partial), ARG(backup_listed, is_damaged),
};

static const struct meta_arg backup_list_fields[] = {
    ARG(backup_list, job),
    ARG(backup_list, turn),
    ARG_LIST(backup_list, points, backup_listed_fields, MAP_BACKUP_POINTS_MAX),
    ARG(backup_list, stored_bytes),
    ARG(backup_list, is_foreign),
    ARG(backup_list, is_verified),
};

static void backup_list_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_list *a = &c->backup_list;

    for (uint32_t i = 0; i < a->points_count; i++) {
        if (a->points[i].run <= (i > 0 ? a->points[i - 1].run : 0))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                        "the restore points are out of order");
    }
}

COMMAND_TYPE(backup_list, .validate = backup_list_validate);

static const struct meta_arg backup_identify_fields[] = {
    ARG(backup_identify, job),
    ARG(backup_identify, turn),
    ARG_TEXT(backup_identify, repository, MAP_BACKUP_REPOSITORY_SIZE),
};

static void backup_identify_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_identify.repository[0] == '\0')
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no repository");
}

COMMAND_TYPE(backup_identify, .validate = backup_identify_validate);

static const struct meta_arg backup_damage_fields[] = {
    ARG(backup_damage, job),    ARG(backup_damage, turn),        ARG(backup_damage, point),
    ARG(backup_damage, object), ARG(backup_damage, is_reviewed),
};

static void backup_damage_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_damage.object == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no object");
}

COMMAND_TYPE(backup_damage, .validate = backup_damage_validate);

static const struct meta_arg backup_pruned_fields[] = {
    ARG(backup_pruned, job),
    ARG(backup_pruned, turn),
    ARG(backup_pruned, extra_bytes),
    ARG(backup_pruned, refused_deletions),
};

static void backup_pruned_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_pruned.job, r);
}

COMMAND_TYPE(backup_pruned, .validate = backup_pruned_validate);

static const struct meta_arg backup_freeze_fields[] = {
    ARG(backup_freeze, job),
    ARG(backup_freeze, turn),
    ARG(backup_freeze, image),
    ARG(backup_freeze, thaws),
};

static void backup_freeze_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_freeze.job, r);
}

COMMAND_TYPE(backup_freeze, .validate = backup_freeze_validate);

static const struct meta_arg backup_aim_fields[] = {
    ARG(backup_aim, job),
    ARG(backup_aim, turn),
    ARG_TEXT(backup_aim, key, MAP_BACKUP_COPY_KEY_SIZE),
    ARG(backup_aim, point),
    ARG(backup_aim, pool),
    ARG(backup_aim, is_volume),
    ARG(backup_aim, size),
};

static void backup_aim_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_copy_validate(c->backup_aim.key, c->backup_aim.size, r);
}

COMMAND_TYPE(backup_aim, .validate = backup_aim_validate);

static const struct meta_arg backup_copied_fields[] = {
    ARG(backup_copied, job),
    ARG(backup_copied, turn),
    ARG_TEXT(backup_copied, key, MAP_BACKUP_COPY_KEY_SIZE),
    ARG(backup_copied, done),
    ARG(backup_copied, size),
};

static void backup_copied_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_copy_validate(c->backup_copied.key, c->backup_copied.size, r);
}

COMMAND_TYPE(backup_copied, .validate = backup_copied_validate);

static const struct meta_arg backup_drop_fields[] = {
    ARG(backup_drop, job),
    ARG(backup_drop, turn),
    ARG_TEXT(backup_drop, key, MAP_BACKUP_COPY_KEY_SIZE),
};

static void backup_drop_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_copy_validate(c->backup_drop.key, 0, r);
}

COMMAND_TYPE(backup_drop, .validate = backup_drop_validate);

static const struct meta_arg backup_adopted_fields[] = {
    ARG_TEXT(backup_adopted, key, MAP_BACKUP_COPY_KEY_SIZE),
    ARG(backup_adopted, image),
};

static const struct meta_arg backup_adopt_fields[] = {
    ARG(backup_adopt, job),
    ARG(backup_adopt, turn),
    ARG_LIST(backup_adopt, images, backup_adopted_fields, MAP_BUCKET_VOLUMES_MAX),
};

static void backup_adopt_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_adopted *all = c->backup_adopt.images;

    for (uint32_t i = 0; i < c->backup_adopt.images_count; i++) {
        backup_copy_validate(all[i].key, 0, r);
        for (uint32_t k = 0; k < i; k++) {
            if (all[k].image == all[i].image || strcmp(all[k].key, all[i].key) == 0)
                meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "an image is named twice");
        }
    }
}

COMMAND_TYPE(backup_adopt, .validate = backup_adopt_validate);

static const struct meta_arg backup_settle_fields[] = {
    ARG(backup_settle, job),
    ARG(backup_settle, turn),
    ARG(backup_settle, point),
    ARG(backup_settle, point_ms),
};

static void backup_settle_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_settle.job, r);
}

COMMAND_TYPE(backup_settle, .validate = backup_settle_validate);

static const struct meta_arg backup_origin_fields[] = {
    ARG_TEXT(backup_origin, key, MAP_BACKUP_COPY_KEY_SIZE),
    ARG_TEXT(backup_origin, ref, MAP_BACKUP_REF_SIZE),
};

static const struct meta_arg backup_origins_fields[] = {
    ARG(backup_origins, job),
    ARG(backup_origins, turn),
    ARG_TEXT(backup_origins, cluster, MAP_BACKUP_CLUSTER_SIZE),
    ARG_LIST(backup_origins, origins, backup_origin_fields, MAP_BACKUP_ORIGINS_BATCH),
    ARG(backup_origins, is_first),
};

static void backup_origins_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_origins.job, r);
}

COMMAND_TYPE(backup_origins, .validate = backup_origins_validate);

static const struct meta_arg backup_part_fields[] = {
    ARG_TEXT(backup_part, key, MAP_BACKUP_COPY_KEY_SIZE),
    ARG_TEXT(backup_part, name, META_NAME_MAX),
    ARG(backup_part, epoch),
    ARG(backup_part, source_id),
    ARG(backup_part, first_id),
    ARG(backup_part, bytes_max),
    ARG(backup_part, files_max),
};

static const struct meta_arg backup_publish_fields[] = {
    ARG(backup_publish, job),
    ARG(backup_publish, turn),
    ARG(backup_publish, volume_kind),
    ARG_LIST(backup_publish, parts, backup_part_fields, MAP_BUCKET_VOLUMES_MAX),
    ARG(backup_publish, flags),
    ARG(backup_publish, has_4k_blocks),
    ARG_LIST(backup_publish, properties, meta_property_fields, META_PROPERTIES_MAX),
    ARG_TEXT(backup_publish, master_key, META_NAME_MAX),
    ARG(backup_publish, retained_until_ms),
};

static void backup_publish_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_publish *a = &c->backup_publish;

    if (a->volume_kind > MAP_VOLUME_BUCKETS || a->parts_count == 0 ||
        (a->parts_count > 1 && a->volume_kind != MAP_VOLUME_BUCKETS) ||
        a->retained_until_ms > INT64_MAX ||
        (a->master_key[0] != '\0' && !seal_is_text(a->master_key)) ||
        ((a->flags & META_IMAGE_MANY_WRITERS) != 0 &&
         (a->flags & (META_IMAGE_CLOSED | META_IMAGE_ONE_HOST)) != 0))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the settings of what was restored are contradictory");
    for (uint32_t i = 0; i < a->parts_count; i++)
        backup_part_validate(a->parts, i, r);
    for (uint32_t i = 0; i < a->properties_count; i++) {
        if (!property_is_valid(&a->properties[i]) ||
            (a->volume_kind != 0 && !property_find(a->properties[i].key)->is_for_volumes))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid value for %.64s",
                        a->properties[i].key);
    }
}

COMMAND_TYPE(backup_publish, .validate = backup_publish_validate);
