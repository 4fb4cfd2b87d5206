/*
 * The list of commands. The line X(META_NAME, name, level) ties together:
 *
 *     struct meta_name      its arguments, in args/SUBJECT.h; `command.name` holds them
 *     COMMAND_TYPE(name)    how they are encoded and validated, in args/SUBJECT.c
 *     apply_name()          what it does to the state, in apply/
 *
 * The build fails if one is missing. All three are frozen once their feature level is released.
 */

#ifndef META_ARGS_H
#define META_ARGS_H

#include "meta/args/attachment.h"
#include "meta/args/backup.h"
#include "meta/args/cluster.h"
#include "meta/args/convert.h"
#include "meta/args/host.h"
#include "meta/args/image.h"
#include "meta/args/loss.h"
#include "meta/args/master_key.h"
#include "meta/args/osd.h"
#include "meta/args/pg.h"
#include "meta/args/pool.h"
#include "meta/args/rule.h"
#include "meta/args/s3.h"
#include "meta/args/session.h"
#include "meta/args/setting.h"
#include "meta/args/snapshot.h"
#include "meta/args/superseded.h"
#include "meta/args/volume.h"

/* Append only: the position is the command's number in the log. */
/* clang-format off */
#define META_COMMANDS(X) \
    X(META_CLUSTER_INIT, cluster_init, 1) \
    X(META_NODE_ADD, node_add, 1) \
    X(META_NODE_SET, node_set, 1) \
    X(META_OSD_ADD, osd_add, 1) \
    X(META_OSD_UP, osd_up, 1) \
    X(META_OSD_DOWN, osd_down, 1) \
    X(META_OSD_FAILED, osd_failed, 1) \
    X(META_POOL_CREATE, pool_create, 1) \
    X(META_PG_CHANGE, pg_changes, 1) \
    X(META_PG_TARGET, pg_targets, 1) \
    X(META_IMAGE_CREATE, image_create, 1) \
    X(META_IMAGE_DELETE, image_delete, 1) \
    X(META_CLIENT_ADD, client_add, 1) \
    X(META_CLIENT_REMOVE, client_remove, 1) \
    X(META_STATE_HASH, state_hash, 1) \
    X(META_LOOK, look, 1) \
    X(META_IMAGE_FENCE, image_fence, 1) \
    X(META_VOLUME_CREATE, volume_create, 1) \
    X(META_VOLUME_DELETE, volume_delete, 1) \
    X(META_VOLUME_OWN, volume_own, 1) \
    X(META_EXPORT_SET, export_set, 1) \
    X(META_EXPORT_REMOVE, export_remove, 1) \
    X(META_S3_KEY_CREATE, s3_key_create, 1) \
    X(META_S3_KEY_DELETE, s3_key_delete, 1) \
    X(META_IMAGE_PEN, image_pen, 2) \
    X(META_IMAGE_SET, image_set, 2) \
    X(META_LEVEL_RAISE, level_raise, 2) \
    X(META_OSD_SET, osd_set, 2) \
    X(META_OSD_GIVE_UP, osd_give_up, 2) \
    X(META_OSD_REMOVE, osd_remove, 2) \
    X(META_NODE_DRAIN, node_drain, 2) \
    X(META_NODE_RENAME, node_rename, 2) \
    X(META_NODE_REMOVE, node_remove, 2) \
    X(META_POOL_SET, pool_set, 2) \
    X(META_POOL_SETTLE, pool_settle, 2) \
    X(META_POOL_DELETE, pool_delete, 2) \
    X(META_REQUEST_NOTE, request_note, 2) \
    X(META_SETTING_SET, setting_set, 2) \
    X(META_EVENT_ADD, event_add, 2) \
    X(META_EVENT_END, event_end, 2) \
    X(META_S3_KEY_SEAL, s3_key_seal, 2) \
    X(META_POOL_SPLIT, pool_split, 2) \
    X(META_SNAPSHOT_BEGIN, snapshot_begin, 2) \
    X(META_SNAPSHOT_END, snapshot_end, 2) \
    X(META_SNAPSHOT_DELETE, snapshot_delete, 2) \
    X(META_IMAGE_CLONE, image_clone, 2) \
    X(META_IMAGE_ROLLBACK, image_rollback, 2) \
    X(META_LAYER_FOLDED, layer_folded, 2) \
    X(META_IMAGE_CHANGE, image_change, 2) \
    X(META_IMAGE_TRASH, image_trash, 2) \
    X(META_IMAGE_RESTORE, image_restore, 2) \
    X(META_IMAGE_PURGE, image_purge, 2) \
    X(META_IMAGE_LOCK, image_lock, 2) \
    X(META_IMAGE_UNLOCK, image_unlock, 2) \
    X(META_IMAGE_CUT, image_cut, 2) \
    X(META_IMAGE_FLATTEN, image_flatten, 2) \
    X(META_LAYER_FLATTENED, layer_flattened, 2) \
    X(META_CONVERT_BEGIN, convert_begin, 2) \
    X(META_CONVERT_AIM, convert_aim, 2) \
    X(META_CONVERT_COPIED, convert_copied, 2) \
    X(META_CONVERT_FREEZE, convert_freeze, 2) \
    X(META_CONVERT_SWITCH, convert_switch, 2) \
    X(META_CONVERT_END, convert_end, 2) \
    X(META_NUMBERS_SKIP, numbers_skip, 2) \
    X(META_IMAGE_ATTACH, image_attach, 3) \
    X(META_IMAGE_DETACH, image_detach, 3) \
    X(META_IMAGE_CLOSE, image_close, 3) \
    X(META_IMAGE_PROVISION, image_provision, 3) \
    X(META_IMAGE_RETIRE, image_retire, 3) \
    X(META_VOLUME_CHANGE, volume_change, 3) \
    X(META_S3_KEY_LIMITED, s3_key_limited, 3) \
    X(META_NODE_PORTAL, node_portal, 3) \
    X(META_IMAGE_PATH, image_path, 3) \
    X(META_PATHS_VACATE, paths_vacate, 3) \
    X(META_IMAGE_UPDATE, image_update, META_LEVEL_PROPERTIES) \
    X(META_EXPORT_HOLD, export_hold, META_LEVEL_HOLDERS) \
    X(META_SESSION_SET, session_set, META_LEVEL_SESSIONS) \
    X(META_SESSION_END, session_end, META_LEVEL_SESSIONS) \
    X(META_CLIENT_RENEW, client_renew, META_LEVEL_SESSIONS) \
    X(META_CLIENT_EXPIRE, client_expire, META_LEVEL_SESSIONS) \
    X(META_BACKUP_TARGET_ADD, backup_target_add, META_LEVEL_BACKUP) \
    X(META_BACKUP_TARGET_SET, backup_target_set, META_LEVEL_BACKUP) \
    X(META_BACKUP_TARGET_REMOVE, backup_target_remove, META_LEVEL_BACKUP) \
    X(META_BACKUP_JOB_ADD, backup_job_add, META_LEVEL_BACKUP) \
    X(META_BACKUP_JOB_REMOVE, backup_job_remove, META_LEVEL_BACKUP) \
    X(META_BACKUP_BEGIN, backup_begin, META_LEVEL_BACKUP) \
    X(META_BACKUP_PROGRESS, backup_progress, META_LEVEL_BACKUP) \
    X(META_BACKUP_END, backup_end, META_LEVEL_BACKUP) \
    X(META_BACKUP_NUMBER, backup_number, META_LEVEL_BACKUP) \
    X(META_BACKUP_LIST, backup_list, META_LEVEL_BACKUP) \
    X(META_BACKUP_FREEZE, backup_freeze, META_LEVEL_BACKUP) \
    X(META_BACKUP_AIM, backup_aim, META_LEVEL_BACKUP) \
    X(META_BACKUP_COPIED, backup_copied, META_LEVEL_BACKUP) \
    X(META_BACKUP_DROP, backup_drop, META_LEVEL_BACKUP) \
    X(META_BACKUP_ADOPT, backup_adopt, META_LEVEL_BACKUP) \
    X(META_BACKUP_SETTLE, backup_settle, META_LEVEL_BACKUP) \
    X(META_BACKUP_PUBLISH, backup_publish, META_LEVEL_BACKUP) \
    X(META_HOST_JOIN, host_join, META_LEVEL_HOSTS) \
    X(META_HOST_REGISTER, host_register, META_LEVEL_HOSTS) \
    X(META_HOST_REKEY, host_rekey, META_LEVEL_HOSTS) \
    X(META_HOST_SET, host_set, META_LEVEL_HOSTS) \
    X(META_HOST_REMOVE, host_remove, META_LEVEL_HOSTS) \
    X(META_HOST_ENFORCE, host_enforce, META_LEVEL_HOSTS) \
    X(META_S3_KEY_ADD, s3_key_add, META_LEVEL_S3_KEYS) \
    X(META_S3_KEY_SET, s3_key_set, META_LEVEL_S3_KEYS) \
    X(META_S3_KEY_RESEAL, s3_key_reseal, META_LEVEL_S3_KEYS) \
    X(META_IMAGE_NOTICE, image_notice, META_LEVEL_HOSTS) \
    X(META_NVME_ATTACH, nvme_attach, META_LEVEL_DHCHAP) \
    X(META_ATTACHMENT_RESEAL, attachment_reseal, META_LEVEL_DHCHAP) \
    X(META_CLUSTER_STOP, cluster_stop, META_LEVEL_SHUTDOWN) \
    X(META_NODE_STOP, node_stop, META_LEVEL_SHUTDOWN) \
    X(META_DISKS_RECORD, disks_record, META_LEVEL_DISKS) \
    X(META_HOST_MOVE, host_move, META_LEVEL_DEPENDENTS) \
    X(META_BACKUP_TRIED, backup_tried, META_LEVEL_TRIALS) \
    X(META_BACKUP_ORIGINS, backup_origins, META_LEVEL_FAILOVER) \
    X(META_BACKUP_IDENTIFY, backup_identify, META_LEVEL_EVIDENCE) \
    X(META_BACKUP_DAMAGE, backup_damage, META_LEVEL_EVIDENCE) \
    X(META_BACKUP_PRUNED, backup_pruned, META_LEVEL_EVIDENCE) \
    X(META_POOL_DEFINE, pool_define, META_LEVEL_PLACEMENT) \
    X(META_POOL_REGROUPED, pool_regrouped, META_LEVEL_PLACEMENT) \
    X(META_OSDS_WITHHOLD, osds_withhold, META_LEVEL_PLACEMENT) \
    X(META_MERGES_ADVANCE, merges_advance, META_LEVEL_MERGES) \
    X(META_VOLUME_MOVE, volume_move, META_LEVEL_BALANCE) \
    X(META_IMAGE_LEASE, image_lease, META_LEVEL_LOCKOUT) \
    X(META_WRITER_REPORT, writer_report, META_LEVEL_LOCKOUT) \
    X(META_IMAGE_ADMIT, image_admit, META_LEVEL_LOCKOUT) \
    X(META_SNAPSHOT_INHERIT, snapshot_inherit, META_LEVEL_LINEAGE) \
    X(META_LAYERS_ADVANCE, layers_advance, META_LEVEL_ABSENT) \
    X(META_POOL_SHORTAGE, pool_shortage, META_LEVEL_ABSENT) \
    X(META_IMAGE_MOVE, image_move, META_LEVEL_IMAGE_MOVE) \
    X(META_MOVE_REPORT, move_report, META_LEVEL_IMAGE_MOVE) \
    X(META_EXPORT_ADD, export_add, META_LEVEL_CONSENT) \
    X(META_S3_USER_PUT, s3_user_put, META_LEVEL_RIGHTS) \
    X(META_S3_USER_DELETE, s3_user_delete, META_LEVEL_RIGHTS) \
    X(META_S3_USER_RESTORE, s3_user_restore, META_LEVEL_RIGHTS) \
    X(META_MASTER_KEY_PUT, master_key_put, META_LEVEL_NEW_KEYS) \
    X(META_MASTER_KEY_USE, master_key_use, META_LEVEL_NEW_KEYS) \
    X(META_REWRAP_REPORT, rewrap_report, META_LEVEL_NEW_KEYS) \
    X(META_RULE_SET, rule_set, META_LEVEL_GRANTS) \
    X(META_RULES_CLEAR, rules_clear, META_LEVEL_GRANTS) \
    X(META_GRANTS_KEEP, grants_keep, META_LEVEL_GRANTS) \
    X(META_DOUBT_SET, doubt_set, META_LEVEL_LOSS_TABLES) \
    X(META_INDEX_LOSS_SET, index_loss_set, META_LEVEL_LOSS_TABLES) \
    X(META_MISSED_SET, missed_set, META_LEVEL_LOSS_TABLES) \
    X(META_LOSS_ACCEPT, loss_accept, META_LEVEL_LOSS_TABLES) \
    /* end of the list */
/* clang-format on */

#endif /* META_ARGS_H */
