/* The fields and the validator of each typed command. */

#include "meta/args.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "meta/command.h"
#include "meta/disk_key.h"
#include "meta/leader/withhold.h"
#include "meta/level.h"
#include "meta/lineage.h"
#include "meta/map/map_backup.h"
#include "meta/map/map_loss.h"
#include "meta/map/map_session.h"
#include "meta/property.h"
#include "meta/s3.h"
#include "meta/s3_user.h"
#include "meta/stop.h"
#include "net/seal.h"

/* Each of these describes the member `m` of struct meta_`name`. */
#define MEMBER(name, m) (((struct meta_##name *)0)->m)
#define PLACE(name, m)  .key = #m, .offset = offsetof(struct meta_##name, m)

/* clang-format off */
#define ARG(name, m) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, m), bool: META_ARG_BOOL, \
                                      uint32_t: META_ARG_U32, uint64_t: META_ARG_U64)}
#define ARG_BYTES(name, m) \
    {PLACE(name, m), .type = _Generic(&MEMBER(name, m)[0], uint8_t *: META_ARG_BYTES), \
     .size = sizeof(MEMBER(name, m))}
#define ARG_TEXT(name, m, size_max) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, m), const char *: META_ARG_TEXT), \
     .size = (size_max)}
/* The length is in the member `m`_count. */
#define ARG_LIST(name, m, fields, count_max) \
    {PLACE(name, m), .type = _Generic(MEMBER(name, m##_count), uint32_t: META_ARG_LIST), \
     .size = (count_max), .count_offset = offsetof(struct meta_##name, m##_count), \
     .item_size = sizeof(*MEMBER(name, m)), .item_fields = (fields), \
     .item_fields_count = COUNT_OF(fields)}
/* clang-format on */

/* ---- disks_record ---- */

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

static bool is_printable_ascii(const char *text)
{
    while (*text >= ' ' && *text <= '~')
        text++;
    return *text == '\0';
}

static void disks_record_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t i = 0; i < c->disks_record.disks_count; i++) {
        const struct meta_disk *d = &c->disks_record.disks[i];
        if (d->path[0] == '\0' || !is_printable_ascii(d->path) || !is_printable_ascii(d->model) ||
            !is_printable_ascii(d->serial) || !is_printable_ascii(d->key_name) ||
            d->key_worked_ms > INT64_MAX)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid record of a disk");
    }
}

/* ---- master_key_put, master_key_use, rewrap_report ---- */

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
        !is_printable_ascii(a->sealed) || !is_printable_ascii(a->rotation) ||
        (strcmp(a->name, DISK_MASTER_SETTING) != 0 && strcmp(a->name, S3_MASTER_SETTING) != 0))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid master key");
}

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

/* ---- osds_withhold ---- */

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

/* ---- merges_advance ---- */

static const struct meta_arg merge_step_fields[] = {
    ARG(merge_step, upper),
    ARG(merge_step, lower),
    ARG(merge_step, finding),
};

static const struct meta_arg merges_advance_fields[] = {
    ARG_LIST(merges_advance, steps, merge_step_fields, META_MERGE_STEPS_MAX),
};

static void steps_validate(const struct meta_merge_step *steps, uint32_t count,
                           enum meta_merge_finding last, struct meta_result *r)
{
    for (uint32_t i = 0; i < count; i++) {
        if (steps[i].finding < META_MERGE_LOWER_USED || steps[i].finding > last)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid step of a merge");
    }
}

static void merges_advance_validate(const struct meta_command *c, struct meta_result *r)
{
    steps_validate(c->merges_advance.steps, c->merges_advance.steps_count, META_MERGE_UPPER_EMPTY,
                   r);
}

/* ---- layers_advance, pool_shortage ---- */

static const struct meta_arg layers_advance_fields[] = {
    ARG_LIST(layers_advance, steps, merge_step_fields, META_MERGE_STEPS_MAX),
    ARG(layers_advance, pool),
    ARG(layers_advance, departures),
};

static void layers_advance_validate(const struct meta_command *c, struct meta_result *r)
{
    steps_validate(c->layers_advance.steps, c->layers_advance.steps_count, META_MERGE_FLATTENED, r);
}

static const struct meta_arg pool_shortage_fields[] = {
    ARG(pool_shortage, pool),
    ARG(pool_shortage, needs_space),
};

static void pool_shortage_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->pool_shortage.pool == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no pool is named");
}

/* ---- snapshot_inherit ---- */

static const struct meta_arg snapshot_inherit_fields[] = {
    ARG(snapshot_inherit, snapshot),
    ARG(snapshot_inherit, lineage),
    ARG(snapshot_inherit, has_known_origin),
};

static void snapshot_inherit_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->snapshot_inherit.lineage > LINEAGE_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid lineage of a snapshot");
}

/* ---- volume_move ---- */

static const struct meta_arg volume_move_fields[] = {
    ARG(volume_move, volume),
    ARG(volume_move, node),
};

static void volume_move_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->volume_move.volume == 0 || c->volume_move.node == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a move needs a volume and a node");
}

/* ---- image_move, move_report ---- */

static const struct meta_arg image_move_fields[] = {
    ARG_TEXT(image_move, name, META_NAME_MAX),
    ARG(image_move, pool),
};

static void image_move_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->image_move.name[0] == '\0')
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no image is named");
}

static const struct meta_arg move_report_fields[] = {
    ARG(move_report, image),
    ARG(move_report, pool),
    ARG(move_report, state),
    ARG_TEXT(move_report, obstacle, MAP_MOVE_OBSTACLE_MAX),
};

static void move_report_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_move_report *a = &c->move_report;

    if (a->pool == 0 || a->state > MOVE_STATE_LAST || !is_printable_ascii(a->obstacle) ||
        (a->state == MOVE_DUE) != (a->obstacle[0] == '\0'))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid report of a move");
}

/* ---- nvme_attach, attachment_reseal ---- */

static const struct meta_arg nvme_attach_fields[] = {
    ARG_TEXT(nvme_attach, name, META_NAME_MAX),
    ARG(nvme_attach, snapshot),
    ARG_TEXT(nvme_attach, nqn, MAP_NQN_MAX),
    ARG_TEXT(nvme_attach, networks, META_NAME_MAX),
    ARG(nvme_attach, others),
    ARG(nvme_attach, read_only),
    ARG(nvme_attach, clears_secrets),
    ARG_TEXT(nvme_attach, host_secret, MAP_SECRET_SIZE),
    ARG_TEXT(nvme_attach, controller_secret, MAP_SECRET_SIZE),
};

static void nvme_attach_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_nvme_attach *a = &c->nvme_attach;
    const bool has_controller = a->controller_secret[0] != '\0';

    if (a->nqn[0] == '\0' || a->others > META_OTHERS_DETACH)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid NVMe attachment");
    if (((has_controller || a->host_secret[0] != '\0') && !seal_is_text(a->host_secret)) ||
        (has_controller && !seal_is_text(a->controller_secret)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
}

static const struct meta_arg resealed_fields[] = {
    ARG(resealed, attachment),
    ARG_TEXT(resealed, was, MAP_SECRET_SIZE),
    ARG_TEXT(resealed, sealed, MAP_SECRET_SIZE),
};

static const struct meta_arg attachment_reseal_fields[] = {
    ARG_LIST(attachment_reseal, secrets, resealed_fields, META_RESEALED_MAX),
};

static void attachment_reseal_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t i = 0; i < c->attachment_reseal.secrets_count; i++) {
        const struct meta_resealed *secret = &c->attachment_reseal.secrets[i];
        if (!seal_is_text(secret->was) || !seal_is_text(secret->sealed))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
    }
}

/* ---- image_update ---- */

static const struct meta_arg property_fields[] = {
    ARG_TEXT(property, key, META_NAME_MAX),
    ARG(property, number),
    ARG_TEXT(property, text, META_LABELS_MAX),
};

static const struct meta_arg image_update_fields[] = {
    ARG_TEXT(image_update, name, MAP_SUBJECT_MAX),
    ARG(image_update, set),
    ARG(image_update, clear),
    ARG_LIST(image_update, properties, property_fields, META_PROPERTIES_MAX),
};

static void image_update_validate(const struct meta_command *c, struct meta_result *r)
{
    const uint32_t flags =
        META_IMAGE_MANY_WRITERS | META_IMAGE_ONE_HOST | META_IMAGE_READ_ONLY | META_IMAGE_PROTECTED;
    const struct meta_image_update *u = &c->image_update;

    if (((u->set | u->clear) & ~flags) != 0 || (u->set & u->clear) != 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the image flags are unknown or contradictory");
    for (uint32_t i = 0; i < u->properties_count; i++) {
        if (!property_is_valid(&u->properties[i]))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid value for %.64s",
                        u->properties[i].key);
    }
}

/* ---- export_add ---- */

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

/* ---- export_hold ---- */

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

/* ---- S3 keys ---- */

static_assert((int)META_S3_SEALED_MAX == SEAL_LONG_TEXT, "a key's row holds any sealed text");

static const struct meta_arg s3_key_add_fields[] = {
    ARG_TEXT(s3_key_add, access, META_S3_ACCESS_MAX),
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

    if (!map_s3_access_is_valid(a->access) || !seal_is_text(a->sealed) || !name_is_valid(a->user) ||
        (a->expires_ms | a->made_ms | a->changed_ms) > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid S3 key");
}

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

static const struct meta_arg s3_user_delete_fields[] = {
    ARG_TEXT(s3_user_delete, name, META_NAME_MAX),
    ARG(s3_user_delete, generation),
};

static void s3_user_delete_validate(const struct meta_command *c, struct meta_result *r)
{
    check_s3_user(c->s3_user_delete.name, c->s3_user_delete.generation, r);
}

static const struct meta_arg s3_user_restore_fields[] = {
    ARG_TEXT(s3_user_restore, name, META_NAME_MAX),
    ARG(s3_user_restore, generation),
};

static void s3_user_restore_validate(const struct meta_command *c, struct meta_result *r)
{
    check_s3_user(c->s3_user_restore.name, c->s3_user_restore.generation, r);
}

static const struct meta_arg s3_key_set_fields[] = {
    ARG_TEXT(s3_key_set, access, META_S3_ACCESS_MAX),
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

static const struct meta_arg s3_key_reseal_fields[] = {
    ARG(s3_key_reseal, key),
    ARG_TEXT(s3_key_reseal, sealed, META_S3_SEALED_MAX),
};

static void s3_key_reseal_validate(const struct meta_command *c, struct meta_result *r)
{
    if (!seal_is_text(c->s3_key_reseal.sealed))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
}

/* ---- image_notice ---- */

const char *meta_notice_verb(enum meta_notice notice)
{
    static const char *const verbs[META_NOTICE_LAST + 1] = {
        [META_NOTICE_ATTACHED] = "attached",
        [META_NOTICE_TOOK_OVER] = "exclusively attached",
        [META_NOTICE_DETACHED] = "detached",
    };

    return verbs[notice];
}

static const struct meta_arg image_notice_fields[] = {
    ARG(image_notice, image),
    ARG(image_notice, notice),
};

static void image_notice_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->image_notice.notice > META_NOTICE_LAST)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid notice");
}

/* ---- pool_define, pool_regrouped ---- */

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

struct meta_pool_define meta_pool_define_of(const struct meta_command *c)
{
    return (struct meta_pool_define){.pool = c->kind == META_POOL_SET ? c->pool : 0,
                                     .object_size = c->object_size,
                                     .data_shards = c->data_shards,
                                     .replicas = c->replicas,
                                     .min_size = c->min_size,
                                     .pg_count = c->pg_count,
                                     .domain = c->domain,
                                     .quota = c->quota,
                                     .name = c->name,
                                     .class = c->class,
                                     .tags = c->tags,
                                     .lead = META_TEXT_KEPT,
                                     .per_domain = META_KEPT,
                                     .teams = META_KEPT};
}

static const struct meta_arg pool_regrouped_fields[] = {
    ARG(pool_regrouped, pool),
    ARG(pool_regrouped, teams),
};

static void pool_regrouped_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->pool_regrouped.pool == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no pool is named");
}

/* ---- cluster_stop, node_stop ---- */

static const struct meta_arg cluster_stop_fields[] = {
    ARG(cluster_stop, node),
    ARG(cluster_stop, incarnation),
    ARG_TEXT(cluster_stop, by, META_NAME_MAX),
};

static void cluster_stop_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->cluster_stop.node == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no node is named");
}

static const struct meta_arg node_stop_fields[] = {
    ARG(node_stop, node),
    ARG(node_stop, incarnation),
    ARG(node_stop, phase),
};

static void node_stop_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->node_stop.phase < STOP_ACCEPTED || c->node_stop.phase > STOP_VOLUMES_DONE)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid phase of a stop");
}

/* ---- Sessions ---- */

static void client_validate(uint64_t client, struct meta_result *r)
{
    if (client == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no client");
}

static const struct meta_arg session_set_fields[] = {
    ARG(session_set, client),    ARG(session_set, serial),        ARG(session_set, image),
    ARG(session_set, snapshot),  ARG(session_set, attachment),    ARG(session_set, node),
    ARG(session_set, host_node), ARG_BYTES(session_set, host_ip), ARG(session_set, via),
    ARG(session_set, mode),      ARG(session_set, is_dirty),
};

static void session_set_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_session_set *a = &c->session_set;

    client_validate(a->client, r);
    if (a->via > SESSION_VIA_LAST || a->mode > SESSION_EXCLUSIVE ||
        (a->is_dirty && a->mode < SESSION_WRITING) ||
        (a->snapshot != 0 && a->mode != SESSION_READ_ONLY))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid session");
}

static const struct meta_arg image_lease_fields[] = {
    ARG(image_lease, image),         ARG(image_lease, client),
    ARG(image_lease, path),          ARG(image_lease, epoch),
    ARG(image_lease, attachment),    ARG(image_lease, host_node),
    ARG_BYTES(image_lease, host_ip), ARG_TEXT(image_lease, name, META_NAME_MAX),
};

static void writer_validate(uint64_t image, const char *name, struct meta_result *r)
{
    if (image == 0 || image > UINT32_MAX || (name[0] != '\0' && !name_is_valid(name)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid image");
}

static void image_lease_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->image_lease.client, r);
    writer_validate(c->image_lease.image, c->image_lease.name, r);
}

static const struct meta_arg writer_report_fields[] = {
    ARG(writer_report, image),         ARG(writer_report, client),
    ARG(writer_report, news),          ARG(writer_report, epoch),
    ARG(writer_report, attachment),    ARG(writer_report, host_node),
    ARG_BYTES(writer_report, host_ip), ARG_TEXT(writer_report, name, META_NAME_MAX),
};

static void writer_report_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->writer_report.client, r);
    writer_validate(c->writer_report.image, c->writer_report.name, r);
    if (c->writer_report.news > META_WRITER_LEFT)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid report on a writer");
}

static const struct meta_arg image_admit_fields[] = {
    ARG(image_admit, image),         ARG(image_admit, attachment), ARG(image_admit, host_node),
    ARG_BYTES(image_admit, host_ip), ARG(image_admit, is_for_all),
};

static void image_admit_validate(const struct meta_command *c, struct meta_result *r)
{
    writer_validate(c->image_admit.image, "", r);
}

/* ---- Access rules ---- */

struct meta_rule_set meta_rule_set_of(const struct map_rule *r, bool removes)
{
    struct meta_rule_set a = {.image = r->id >> 32,
                              .kind = r->who.kind,
                              .bits = r->who.network.bits,
                              .uid = r->who.uid,
                              .node = r->who.node,
                              .right = r->right,
                              .name = r->who.name,
                              .is_kept = r->is_kept,
                              .removes = removes};

    memcpy(a.ip, r->who.network.ip, sizeof(a.ip));
    return a;
}

struct map_rule meta_rule_set_row(const struct meta_rule_set *a)
{
    struct map_rule r = {
        .id = a->image << 32,
        .who = {(uint8_t)a->kind, .network.bits = (uint8_t)a->bits, .uid = a->uid, .node = a->node},
        .right = (uint8_t)a->right,
        .is_kept = a->is_kept};

    memcpy(r.who.network.ip, a->ip, sizeof(a->ip));
    str_copy(r.who.name, sizeof(r.who.name), a->name);
    return r;
}

static const struct meta_arg rule_set_fields[] = {
    ARG(rule_set, image),
    ARG(rule_set, kind),
    ARG_BYTES(rule_set, ip),
    ARG(rule_set, bits),
    ARG_TEXT(rule_set, name, RULE_NAME_MAX),
    ARG(rule_set, uid),
    ARG(rule_set, node),
    ARG(rule_set, right),
    ARG(rule_set, is_kept),
    ARG(rule_set, removes),
};

static void rule_validate(const struct meta_rule_set *a, bool must_be_kept, struct meta_result *r)
{
    const struct map_rule rule = meta_rule_set_row(a);

    must_be_kept |= a->kind == RULE_OF_NEXT_USER && !a->removes;
    if (a->image > UINT32_MAX || a->kind > RULE_KIND_LAST || a->bits > 128 ||
        a->right > ACCESS_WRITE || !rule_who_is_valid(&rule.who) || (must_be_kept && !a->is_kept))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid access rule");
}

static void rule_set_validate(const struct meta_command *c, struct meta_result *r)
{
    rule_validate(&c->rule_set, false, r);
}

static const struct meta_arg rules_clear_fields[] = {ARG(rules_clear, image)};

static void rules_clear_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->rules_clear.image > UINT32_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not the number of an image");
}

static const struct meta_arg grants_keep_fields[] = {
    ARG_LIST(grants_keep, changes, rule_set_fields, META_RULES_BATCH_MAX),
    ARG(grants_keep, done_by),
};

static void grants_keep_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t n = 0; n < c->grants_keep.changes_count && r->code == 0; n++)
        rule_validate(&c->grants_keep.changes[n], n > 0, r);
}

static const struct meta_arg session_end_fields[] = {
    ARG(session_end, client),
    ARG(session_end, serial),
    ARG(session_end, image),
    ARG(session_end, claim),
};

static void session_end_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->session_end.client, r);
}

static const struct meta_arg client_renew_fields[] = {ARG(client_renew, client)};

static void client_renew_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->client_renew.client, r);
}

static const struct meta_arg client_expire_fields[] = {ARG(client_expire, client)};

static void client_expire_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->client_expire.client, r);
}

/* ---- Hosts ---- */

static void host_key_validate(const uint8_t *key, struct meta_result *r)
{
    if (!fingerprint_is_set(key))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no key");
}

static void host_scope_validate(const char *pool, const char *prefix, struct meta_result *r)
{
    if ((pool[0] != '\0' && !name_is_valid(pool)) || (prefix[0] != '\0' && !name_is_valid(prefix)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid pool or prefix");
}

static void client_host_validate(uint32_t host, struct meta_result *r)
{
    if (!host_is_client(host))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a client host");
}

static const struct meta_arg host_join_fields[] = {
    ARG_TEXT(host_join, name, META_NAME_MAX),
    ARG_BYTES(host_join, key),
    ARG_BYTES(host_join, issuer),
    ARG(host_join, token),
    ARG_BYTES(host_join, join_id),
    ARG_BYTES(host_join, ip),
    ARG(host_join, port),
    ARG(host_join, is_client),
    ARG(host_join, read_only),
    ARG_TEXT(host_join, pool, HOST_SCOPE_MAX),
    ARG_TEXT(host_join, prefix, HOST_SCOPE_MAX),
};

static void host_join_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_host_join *a = &c->host_join;

    host_key_validate(a->key, r);
    host_key_validate(a->issuer, r);
    host_scope_validate(a->pool, a->prefix, r);
    if (!name_is_valid(a->name) || a->port > UINT16_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "not a valid name or address for a host");
}

static const struct meta_arg host_register_fields[] = {
    ARG(host_register, node),
    ARG_BYTES(host_register, key),
    ARG(host_register, is_new_cluster),
};

static void host_register_validate(const struct meta_command *c, struct meta_result *r)
{
    host_key_validate(c->host_register.key, r);
}

static const struct meta_arg host_rekey_fields[] = {
    ARG(host_rekey, host),
    ARG_BYTES(host_rekey, key),
    ARG_BYTES(host_rekey, next_key),
};

static void host_rekey_validate(const struct meta_command *c, struct meta_result *r)
{
    host_key_validate(c->host_rekey.key, r);
}

static const struct meta_arg host_set_fields[] = {
    ARG(host_set, host),
    ARG(host_set, sets_pool),
    ARG(host_set, sets_prefix),
    ARG(host_set, sets_read_only),
    ARG_TEXT(host_set, pool, HOST_SCOPE_MAX),
    ARG_TEXT(host_set, prefix, HOST_SCOPE_MAX),
    ARG(host_set, read_only),
};

static void host_set_validate(const struct meta_command *c, struct meta_result *r)
{
    client_host_validate(c->host_set.host, r);
    host_scope_validate(c->host_set.pool, c->host_set.prefix, r);
}

static const struct meta_arg host_move_fields[] = {ARG(host_move, host), ARG_BYTES(host_move, ip)};

static void host_move_validate(const struct meta_command *c, struct meta_result *r)
{
    client_host_validate(c->host_move.host, r);
}

static const struct meta_arg host_remove_fields[] = {ARG(host_remove, host)};

static void host_remove_validate(const struct meta_command *c, struct meta_result *r)
{
    client_host_validate(c->host_remove.host, r);
}

static const struct meta_arg host_enforce_fields[] = {ARG(host_enforce, nodes_count)};

static void host_enforce_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->host_enforce.nodes_count == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a cluster has at least one node");
}

/* ---- Backups ---- */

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

static const struct meta_arg backup_target_remove_fields[] = {
    ARG_TEXT(backup_target_remove, name, MAP_BACKUP_NAME_SIZE),
    ARG(backup_target_remove, discards_standby),
};

static void backup_target_remove_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_target_remove.name[0] == '\0')
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no backup target");
}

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

static const struct meta_arg backup_job_remove_fields[] = {
    ARG(backup_job_remove, job),
};

static void backup_job_remove_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_job_remove.job, r);
}

static const struct meta_arg backup_begin_fields[] = {
    ARG(backup_begin, job),
};

static void backup_begin_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_begin.job, r);
}

static const struct meta_arg backup_progress_fields[] = {
    ARG(backup_progress, job), ARG(backup_progress, turn),  ARG(backup_progress, percent),
    ARG(backup_progress, aim), ARG(backup_progress, bytes),
};

static void backup_progress_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_progress.percent > 100)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid percentage");
}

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

static const struct meta_arg backup_number_fields[] = {
    ARG(backup_number, job),
    ARG(backup_number, turn),
    ARG(backup_number, above),
};

static void backup_number_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_job_validate(c->backup_number.job, r);
}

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

static const struct meta_arg backup_damage_fields[] = {
    ARG(backup_damage, job),    ARG(backup_damage, turn),        ARG(backup_damage, point),
    ARG(backup_damage, object), ARG(backup_damage, is_reviewed),
};

static void backup_damage_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->backup_damage.object == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no object");
}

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

static const struct meta_arg backup_drop_fields[] = {
    ARG(backup_drop, job),
    ARG(backup_drop, turn),
    ARG_TEXT(backup_drop, key, MAP_BACKUP_COPY_KEY_SIZE),
};

static void backup_drop_validate(const struct meta_command *c, struct meta_result *r)
{
    backup_copy_validate(c->backup_drop.key, 0, r);
}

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
    ARG_LIST(backup_publish, properties, property_fields, META_PROPERTIES_MAX),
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

/* ---- doubt_set, index_loss_set, missed_set, loss_accept ---- */

static void loss_record_validate(uint64_t pg, uint32_t osd, struct meta_result *r)
{
    if (!missed_id_fits(pg, osd))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid placement group or OSD");
}

static const struct meta_arg doubt_set_fields[] = {
    ARG(doubt_set, pg),
    ARG(doubt_set, epoch),
    ARG(doubt_set, awaited),
};

static void doubt_set_validate(const struct meta_command *c, struct meta_result *r)
{
    loss_record_validate(c->doubt_set.pg, 0, r);
}

static const struct meta_arg index_loss_set_fields[] = {
    ARG(index_loss_set, pg),
    ARG(index_loss_set, primary),
    ARG(index_loss_set, serial),
    ARG(index_loss_set, acceptance),
};

static void index_loss_set_validate(const struct meta_command *c, struct meta_result *r)
{
    loss_record_validate(c->index_loss_set.pg, c->index_loss_set.primary, r);
}

static const struct meta_arg missed_image_fields[] = {
    ARG(missed_image, image),
};

static const struct meta_arg missed_set_fields[] = {
    ARG(missed_set, pg),
    ARG(missed_set, osd),
    ARG(missed_set, was),
    ARG(missed_set, removes),
    ARG(missed_set, epoch),
    ARG(missed_set, objects),
    ARG(missed_set, above),
    ARG(missed_set, acceptance),
    ARG(missed_set, hold_above),
    ARG(missed_set, hold_epoch),
    ARG(missed_set, hold_witnesses),
    ARG_LIST(missed_set, images, missed_image_fields, MISSED_IMAGES_MAX),
    ARG(missed_set, has_more_images),
};

static void missed_set_validate(const struct meta_command *c, struct meta_result *r)
{
    loss_record_validate(c->missed_set.pg, c->missed_set.osd, r);
}

static const struct meta_arg loss_accept_fields[] = {
    ARG(loss_accept, pool),
    ARG(loss_accept, kind),
    ARG(loss_accept, stamp),
};

static void loss_accept_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->loss_accept.kind > LOSS_KIND_LAST)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid kind of loss");
}

/* ---- All of them ---- */

#define TYPE(kind, name, level) \
    {#name, level, COUNT_OF(name##_fields), name##_fields, name##_validate},
static const struct meta_command_type types[] = {META_TYPED_COMMANDS(TYPE)};

const struct meta_command_type *meta_command_type(uint32_t kind)
{
    if (kind <= META_KIND_UNTYPED_LAST || kind > META_KIND_LAST)
        return NULL;
    return &types[kind - META_KIND_UNTYPED_LAST - 1];
}
