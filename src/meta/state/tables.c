#include "meta/state/tables.h"

#include "base/check.h"
#include "meta/leader/withhold.h"
#include "meta/map/map_session.h"
#include "meta/state/state_internal.h"
#include "meta/level_replay.h"

/* A member `m` of the row's struct. */
#define MEMBER(type, m) .offset = offsetof(type, m), .size = sizeof(((type *)0)->m)
#define ID(type)                               \
    {                                          \
        "id", COLUMN_INTEGER, MEMBER(type, id) \
    }

#define NODE(m)    MEMBER(struct state_node, m)
#define OSD(m)     MEMBER(struct map_osd, m)
#define POOL(m)    MEMBER(struct map_pool, m)
#define PG(m)      MEMBER(struct map_pg, m)
#define IMAGE(m)   MEMBER(struct map_image, m)
#define CLIENT(m)  MEMBER(struct state_client, m)
#define VOLUME(m)  MEMBER(struct map_volume, m)
#define EXPORT(m)  MEMBER(struct map_export, m)
#define KEY(m)     MEMBER(struct map_s3_key, m)
#define S3_USER(m) MEMBER(struct map_s3_user, m)
#define SETTING(m) MEMBER(struct map_setting, m)
#define EVENT(m)   MEMBER(struct map_event, m)
#define LAYER(m)   MEMBER(struct map_layer, m)
#define SNAP(m)    MEMBER(struct map_snapshot, m)
#define TRASHED(m) MEMBER(struct map_trashed, m)
#define NOTE(m)    MEMBER(struct map_note, m)
#define ATTACH(m)  MEMBER(struct map_attachment, m)
#define ACCESS(m)  MEMBER(struct map_rule, m)
#define SESSION(m) MEMBER(struct map_session, m)
#define WRITER(m)  MEMBER(struct map_writer, m)
#define TARGET(m)  MEMBER(struct map_backup_target, m)
#define JOB(m)     MEMBER(struct map_backup_job, m)
#define POINT(m)   MEMBER(struct map_backup_point, m)
#define TRIAL(m)   MEMBER(struct map_backup_trial, m)
#define ORIGIN(m)  MEMBER(struct map_backup_origin, m)
#define HOST(m)    MEMBER(struct map_host_key, m)
#define MASTER(m)  MEMBER(struct map_master_key, m)
#define DOUBT(m)   MEMBER(struct map_doubt, m)
#define INDEX(m)   MEMBER(struct map_index_loss, m)
#define MISSED(m)  MEMBER(struct missed_record, m)

static const struct column node_columns[] = {
    ID(struct map_node),
    {"name", COLUMN_TEXT, NODE(map.name), .is_unique = true},
    {"location", COLUMN_TEXT, NODE(map.location)},
    {"ip", COLUMN_BYTES, NODE(map.addr.ip)},
    {"port", COLUMN_INTEGER, NODE(map.addr.port)},
    {"incarnation", COLUMN_INTEGER, NODE(map.incarnation)},
    {"join_id", COLUMN_BYTES, NODE(join_id), .is_inner = true},
    {"leaving", COLUMN_BOOL, NODE(map.leaving), .level = META_LEVEL_LEAVING},
    {"life", COLUMN_INTEGER, NODE(life), .is_inner = true, .level = META_LEVEL_LIFE},
    {"nvme_ip", COLUMN_BYTES, NODE(map.nvme.ip), .level = META_LEVEL_ATTACH},
    {"nvme_port", COLUMN_INTEGER, NODE(map.nvme.port), .level = META_LEVEL_ATTACH},
    {"stop_phase", COLUMN_INTEGER, NODE(map.stop_phase), .level = META_LEVEL_SHUTDOWN},
    {"has_lost_disk", COLUMN_BOOL, NODE(map.has_lost_disk), .level = META_LEVEL_NEW_KEYS},
    {"owes_grants", COLUMN_BOOL, NODE(map.owes_grants), .level = META_LEVEL_GRANTS},
};

static const struct column osd_columns[] = {
    ID(struct map_osd),
    {"node", COLUMN_INTEGER, OSD(node)},
    {"incarnation", COLUMN_INTEGER, OSD(incarnation)},
    {"dead_incarnation", COLUMN_INTEGER, OSD(dead_incarnation)},
    {"up", COLUMN_BOOL, OSD(up)},
    {"failed", COLUMN_BOOL, OSD(failed)},
    {"size", COLUMN_INTEGER, OSD(size)},
    {"weight", COLUMN_INTEGER, OSD(weight)},
    {"uuid", COLUMN_BYTES, OSD(uuid), .is_unique = true},
    {"life", COLUMN_INTEGER, OSD(life)},
    {"held_back", COLUMN_INTEGER, OSD(held_back), .max = MAP_OSD_OUT, .level = META_LEVEL_LEAVING},
    {"given_up", COLUMN_BOOL, OSD(given_up), .level = META_LEVEL_LEAVING},
    {"down_since_ms", COLUMN_INTEGER, OSD(down_since_ms), .level = META_LEVEL_LEAVING},
    {"class", COLUMN_TEXT, OSD(class), .level = META_LEVEL_CLASSES},
    {"tags", COLUMN_TEXT, OSD(tags), .level = META_LEVEL_CLASSES},
    {"path", COLUMN_TEXT, OSD(disk.path), .level = META_LEVEL_DISKS},
    {"model", COLUMN_TEXT, OSD(disk.model), .level = META_LEVEL_DISKS},
    {"serial", COLUMN_TEXT, OSD(disk.serial), .level = META_LEVEL_DISKS},
    {"key_name", COLUMN_TEXT, OSD(disk.key_name), .level = META_LEVEL_DISKS},
    {"key_worked_ms", COLUMN_INTEGER, OSD(disk.key_worked_ms), .level = META_LEVEL_DISKS},
    {"key_fails", COLUMN_BOOL, OSD(disk.key_fails), .level = META_LEVEL_DISKS},
    {"is_locked", COLUMN_BOOL, OSD(disk.is_locked), .level = META_LEVEL_DISKS},
    {"withheld", COLUMN_INTEGER, OSD(withheld), .max = WITHHOLD_STEPS_MAX,
     .level = META_LEVEL_PLACEMENT},
    {"has_old_key", COLUMN_BOOL, OSD(has_old_key), .level = META_LEVEL_NEW_KEYS},
};

static const struct column pool_columns[] = {
    ID(struct map_pool),
    {"name", COLUMN_TEXT, POOL(name), .is_unique = true},
    {"replicas", COLUMN_INTEGER, POOL(replicas), .min = 1, .max = META_MEMBERS_MAX},
    {"min_size", COLUMN_INTEGER, POOL(min_size), .min = 1, .max = META_MEMBERS_MAX},
    {"pg_count", COLUMN_INTEGER, POOL(pg_count), .min = 1, .max = META_PGS_MAX},
    {"object_size", COLUMN_INTEGER, POOL(object_size), .min = 1, .max = META_OBJECT_SIZE_MAX},
    {"min_size_wanted", COLUMN_INTEGER, POOL(min_size_wanted), .max = META_MEMBERS_MAX,
     .level = META_LEVEL_LEAVING},
    {"domain", COLUMN_INTEGER, POOL(domain), .max = MAP_DOMAIN_LAST, .level = META_LEVEL_LEAVING},
    {"class", COLUMN_TEXT, POOL(class), .level = META_LEVEL_CLASSES},
    {"tags", COLUMN_TEXT, POOL(tags), .level = META_LEVEL_CLASSES},
    {"quota", COLUMN_INTEGER, POOL(quota), .max = INT64_MAX, .level = META_LEVEL_QUOTAS},
    {"pg_turn", COLUMN_INTEGER, POOL(pg_turn), .max = META_PGS_MAX, .level = META_LEVEL_SPLIT},
    {"pg_first", COLUMN_INTEGER, POOL(pg_first), .max = META_PGS_MAX, .level = META_LEVEL_SPLIT},
    {"data_shards", COLUMN_INTEGER, POOL(data_shards), .max = META_DATA_SHARDS_MAX,
     .level = META_LEVEL_CODES},
    {"converts_to", COLUMN_INTEGER, POOL(converts_to), .level = META_LEVEL_CODES},
    {"converts_from", COLUMN_INTEGER, POOL(converts_from), .level = META_LEVEL_CODES},
    {"run_shift", COLUMN_INTEGER, POOL(run_shift), .max = META_RUN_SHIFT_MAX,
     .level = META_LEVEL_RUNS},
    {"per_domain", COLUMN_INTEGER, POOL(per_domain), .max = META_MEMBERS_MAX,
     .level = META_LEVEL_PLACEMENT},
    {"teams", COLUMN_INTEGER, POOL(teams), .level = META_LEVEL_PLACEMENT},
    {"regroups", COLUMN_BOOL, POOL(regroups), .level = META_LEVEL_PLACEMENT},
    {"lead", COLUMN_TEXT, POOL(lead), .level = META_LEVEL_PLACEMENT},
    {"departures", COLUMN_INTEGER, POOL(departures), .level = META_LEVEL_ABSENT},
    {"needs_space", COLUMN_BOOL, POOL(needs_space), .level = META_LEVEL_ABSENT},
};

static const struct column pg_columns[] = {
    ID(struct map_pg),
    {"epoch", COLUMN_INTEGER, PG(epoch)},
    {"prim", COLUMN_INTEGER, PG(primary)},
    {"activated", COLUMN_INTEGER, PG(activated)},
    {"active", COLUMN_BOOL, PG(active)},
    {"members", COLUMN_IDS, PG(set), .count = offsetof(struct map_pg, set_count)},
    {"target", COLUMN_IDS, PG(target), .count = offsetof(struct map_pg, target_count)},
    {"stale", COLUMN_STALE, PG(stale), .count = offsetof(struct map_pg, stale_count)},
    {"split", COLUMN_INTEGER, PG(split), .level = META_LEVEL_SPLIT},
    {"holders", COLUMN_IDS, PG(holders), .count = offsetof(struct map_pg, holders_count),
     .level = META_LEVEL_CODES},
    {"site_turns", COLUMN_INTEGER, PG(site_turns), .level = META_LEVEL_PLACEMENT},
    {"former", COLUMN_STALE, PG(former), .count = offsetof(struct map_pg, former_count),
     .level = META_LEVEL_ABSENT},
    {"is_damaged", COLUMN_BOOL, PG(is_damaged), .level = META_LEVEL_ABSENT},
};

static const struct column image_columns[] = {
    ID(struct map_image),
    {"root", COLUMN_INTEGER, IMAGE(root)},
    {"name", COLUMN_TEXT, IMAGE(name), .is_unique = true},
    {"size", COLUMN_INTEGER, IMAGE(size)},
    {"pool", COLUMN_INTEGER, IMAGE(pool)},
    {"epoch", COLUMN_INTEGER, IMAGE(epoch)},
    {"volume", COLUMN_INTEGER, IMAGE(volume)},
    {"pen", COLUMN_INTEGER, IMAGE(pen), .level = META_LEVEL_PENS},
    {"pen_since", COLUMN_INTEGER, IMAGE(pen_since), .level = META_LEVEL_PENS},
    {"many_writers", COLUMN_BOOL, IMAGE(many_writers), .level = META_LEVEL_PENS},
    {"head", COLUMN_INTEGER, IMAGE(head), .level = META_LEVEL_LAYERS},
    {"pending", COLUMN_INTEGER, IMAGE(pending), .level = META_LEVEL_LAYERS},
    {"read_only", COLUMN_BOOL, IMAGE(read_only), .level = META_LEVEL_NOTES},
    {"is_protected", COLUMN_BOOL, IMAGE(is_protected), .level = META_LEVEL_NOTES},
    {"one_host", COLUMN_BOOL, IMAGE(one_host), .level = META_LEVEL_NOTES},
    {"is_closed", COLUMN_BOOL, IMAGE(is_closed), .level = META_LEVEL_ATTACH},
    {"pen_attachment", COLUMN_INTEGER, IMAGE(pen_attachment), .level = META_LEVEL_ATTACH},
    {"source_image", COLUMN_INTEGER, IMAGE(source_image), .level = META_LEVEL_PROVISION},
    {"source_snapshot", COLUMN_INTEGER, IMAGE(source_snapshot), .level = META_LEVEL_PROVISION},
    {"idle_head", COLUMN_INTEGER, IMAGE(idle_head), .level = META_LEVEL_PROVISION},
    {"idle_epoch", COLUMN_INTEGER, IMAGE(idle_epoch), .level = META_LEVEL_PROVISION},
    {"has_4k_blocks", COLUMN_BOOL, IMAGE(has_4k_blocks), .level = META_LEVEL_BLOCK_SIZE},
    {"pen_has_session", COLUMN_BOOL, IMAGE(pen_has_session), .level = META_LEVEL_SESSIONS},
    {"first_filled", COLUMN_INTEGER, IMAGE(first_fill.filled), .level = META_LEVEL_ABSENT},
    {"first_is_damaged", COLUMN_BOOL, IMAGE(first_fill.is_damaged), .level = META_LEVEL_ABSENT},
    {"is_restricted", COLUMN_BOOL, IMAGE(is_restricted), .level = META_LEVEL_GRANTS},
};

static const struct column client_columns[] = {
    ID(struct map_client),
    {"node", COLUMN_INTEGER, CLIENT(map.node)},
    {"node_incarnation", COLUMN_INTEGER, CLIENT(node_incarnation), .is_inner = true},
    {"fenced", COLUMN_BOOL, CLIENT(map.fenced)},
    {"join_id", COLUMN_BYTES, CLIENT(join_id), .is_inner = true},
    {"is_recent", COLUMN_BOOL, CLIENT(map.is_recent), .level = META_LEVEL_SESSIONS},
    {"can_expire", COLUMN_BOOL, CLIENT(map.can_expire), .level = META_LEVEL_SESSIONS},
    {"is_expired", COLUMN_BOOL, CLIENT(map.is_expired), .level = META_LEVEL_SESSIONS},
    {"was_replaced", COLUMN_BOOL, CLIENT(map.was_replaced), .level = META_LEVEL_SESSIONS},
    {"host", COLUMN_INTEGER, CLIENT(map.host), .level = META_LEVEL_HOSTS},
};

static const struct column volume_columns[] = {
    ID(struct map_volume),
    {"name", COLUMN_TEXT, VOLUME(name), .is_unique = true},
    {"kind", COLUMN_INTEGER, VOLUME(kind), .min = 1, .max = MAP_VOLUME_BUCKETS},
    {"image", COLUMN_INTEGER, VOLUME(image)},
    {"owner", COLUMN_INTEGER, VOLUME(owner)},
    {"bytes_max", COLUMN_INTEGER, VOLUME(bytes_max), .level = META_LEVEL_TENANTS},
    {"files_max", COLUMN_INTEGER, VOLUME(files_max), .level = META_LEVEL_TENANTS},
    {"first_id", COLUMN_INTEGER, VOLUME(first_id), .level = META_LEVEL_BACKUP},
    {"moved_ms", COLUMN_INTEGER, VOLUME(moved_ms), .level = META_LEVEL_BALANCE},
    {"rewrapped_epoch", COLUMN_INTEGER, VOLUME(rewrapped_epoch), .level = META_LEVEL_NEW_KEYS},
};

static const struct column export_columns[] = {
    ID(struct map_export),
    {"volume", COLUMN_INTEGER, EXPORT(volume)},
    {"ip", COLUMN_BYTES, EXPORT(network.ip)},
    {"bits", COLUMN_INTEGER, EXPORT(network.bits), .max = 128},
    {"squash", COLUMN_INTEGER, EXPORT(squash), .min = 1, .max = MAP_SQUASH_ALL},
    {"read_only", COLUMN_BOOL, EXPORT(read_only)},
    {"any_port", COLUMN_BOOL, EXPORT(any_port)},
    {"server_groups", COLUMN_BOOL, EXPORT(server_groups), .level = META_LEVEL_TENANTS},
    {"has_anon", COLUMN_BOOL, EXPORT(has_anon), .level = META_LEVEL_TENANTS},
    {"anon_uid", COLUMN_INTEGER, EXPORT(anon_uid), .level = META_LEVEL_TENANTS},
    {"anon_gid", COLUMN_INTEGER, EXPORT(anon_gid), .level = META_LEVEL_TENANTS},
    {"holders", COLUMN_TEXT, EXPORT(holders), .level = META_LEVEL_HOLDERS},
};

static const struct column s3_key_columns[] = {
    ID(struct map_s3_key),
    {"access", COLUMN_TEXT, KEY(access), .is_unique = true},
    {"secret", COLUMN_TEXT, KEY(secret)},
    {"user", COLUMN_TEXT, KEY(user)},
    {"made_ms", COLUMN_INTEGER, KEY(made_ms)},
    {"scope", COLUMN_TEXT, KEY(scope), .level = META_LEVEL_VERSIONS},
    {"read_only", COLUMN_BOOL, KEY(read_only), .level = META_LEVEL_VERSIONS},
    {"expires_ms", COLUMN_INTEGER, KEY(expires_ms), .level = META_LEVEL_S3_KEYS},
    {"changed_ms", COLUMN_INTEGER, KEY(changed_ms), .level = META_LEVEL_S3_KEYS},
    {"policy", COLUMN_TEXT, KEY(policy), .level = META_LEVEL_S3_KEYS},
    {"generation", COLUMN_INTEGER, KEY(generation), .level = META_LEVEL_RIGHTS},
};

static const struct column s3_user_columns[] = {
    ID(struct map_s3_user),
    {"name", COLUMN_TEXT, S3_USER(name), .is_unique = true},
    {"generation", COLUMN_INTEGER, S3_USER(generation), .min = 1, .max = S3_GENERATION_MAX},
    {"generation_last", COLUMN_INTEGER, S3_USER(generation_last), .min = 1,
     .max = S3_GENERATION_MAX},
    {"made_ms", COLUMN_INTEGER, S3_USER(made_ms)},
    {"is_deleted", COLUMN_BOOL, S3_USER(is_deleted)},
};

static const struct column setting_columns[] = {
    ID(struct map_setting),
    {"name", COLUMN_TEXT, SETTING(name), .is_unique = true},
    {"value", COLUMN_TEXT, SETTING(value)},
    {"until_ms", COLUMN_INTEGER, SETTING(until_ms)},
};

static const struct column event_columns[] = {
    ID(struct map_event),
    {"name", COLUMN_TEXT, EVENT(name)},
    {"text", COLUMN_TEXT, EVENT(text)},
    {"done_by", COLUMN_TEXT, EVENT(by)},
    {"begun_ms", COLUMN_INTEGER, EVENT(begun_ms)},
    {"ended_ms", COLUMN_INTEGER, EVENT(ended_ms)},
};

static const struct column layer_columns[] = {
    ID(struct map_layer),
    {"root", COLUMN_INTEGER, LAYER(root)},
    {"parent", COLUMN_INTEGER, LAYER(parent)},
    {"image", COLUMN_INTEGER, LAYER(image)},
    {"folds", COLUMN_BOOL, LAYER(folds)},
    {"flattens", COLUMN_INTEGER, LAYER(flattens)},
    {"flattens_ms", COLUMN_INTEGER, LAYER(flattens_ms)},
    {"pool", COLUMN_INTEGER, LAYER(pool)},
    {"is_volume", COLUMN_BOOL, LAYER(is_volume)},
    {"lower", COLUMN_INTEGER, LAYER(lower), .max = MAP_LOWER_EMPTY, .level = META_LEVEL_MERGES},
    {"filled", COLUMN_INTEGER, LAYER(fill.filled), .level = META_LEVEL_ABSENT},
    {"is_damaged", COLUMN_BOOL, LAYER(fill.is_damaged), .level = META_LEVEL_ABSENT},
};

static const struct column snapshot_columns[] = {
    ID(struct map_snapshot),
    {"image", COLUMN_INTEGER, SNAP(image)},
    {"name", COLUMN_TEXT, SNAP(name)},
    {"root", COLUMN_INTEGER, SNAP(root)},
    {"layer", COLUMN_INTEGER, SNAP(layer)},
    {"size", COLUMN_INTEGER, SNAP(size)},
    {"made_ms", COLUMN_INTEGER, SNAP(made_ms)},
    {"is_scheduled", COLUMN_BOOL, SNAP(is_scheduled)},
    {"first_id", COLUMN_INTEGER, SNAP(first_id), .level = META_LEVEL_REFS},
    {"lineage", COLUMN_INTEGER, SNAP(lineage), .level = META_LEVEL_LINEAGE},
    {"has_known_origin", COLUMN_BOOL, SNAP(has_known_origin), .level = META_LEVEL_LINEAGE},
};

static const struct column trash_columns[] = {
    ID(struct map_trashed),
    {"name", COLUMN_TEXT, TRASHED(name)},
    {"deleted_ms", COLUMN_INTEGER, TRASHED(deleted_ms)},
    {"is_hidden", COLUMN_BOOL, TRASHED(is_hidden), .level = META_LEVEL_PROVISION},
    {"volume_kind", COLUMN_INTEGER, TRASHED(volume_kind), .max = MAP_VOLUME_BUCKETS,
     .level = META_LEVEL_PROVISION},
    {"bytes_max", COLUMN_INTEGER, TRASHED(bytes_max), .level = META_LEVEL_PROVISION},
    {"files_max", COLUMN_INTEGER, TRASHED(files_max), .level = META_LEVEL_PROVISION},
    {"promised_ms", COLUMN_INTEGER, TRASHED(promised_ms), .level = META_LEVEL_CONSENT},
};

static const struct column note_columns[] = {
    ID(struct map_note),
    {"labels", COLUMN_TEXT, NOTE(labels), .property = "labels", .is_for_volumes = true},
    {"description", COLUMN_TEXT, NOTE(description), .property = "description"},
    {"holder", COLUMN_TEXT, NOTE(holder)},
    {"claims", COLUMN_CLAIMS, NOTE(claims), .count = offsetof(struct map_note, claims_count),
     .is_detail = true},
    {"held_ms", COLUMN_INTEGER, NOTE(held_ms), .is_detail = true},
    {"iops", COLUMN_INTEGER, NOTE(iops), .property = "iops"},
    {"rate", COLUMN_INTEGER, NOTE(rate), .property = "bytes_per_second"},
    {"burst_s", COLUMN_INTEGER, NOTE(burst_s), .property = "burst_seconds"},
    {"every_s", COLUMN_INTEGER, NOTE(every_s), .property = "snapshot_every_seconds",
     .is_for_volumes = true},
    {"keep", COLUMN_INTEGER, NOTE(keep), .property = "snapshots_kept", .is_for_volumes = true,
     .is_detail = true},
    {"tail", COLUMN_INTEGER, NOTE(tail)},
    {"cut_epoch", COLUMN_INTEGER, NOTE(cut_epoch), .is_detail = true},
    {"writes_back", COLUMN_BOOL, NOTE(writes_back), .property = "writeback"},
    {"copy", COLUMN_INTEGER, NOTE(copy)},
    {"frozen", COLUMN_INTEGER, NOTE(frozen)},
    {"copy_since", COLUMN_INTEGER, NOTE(copy_since)},
    {"copy_moment", COLUMN_INTEGER, NOTE(copy_moment)},
    {"copy_done", COLUMN_INTEGER, NOTE(copy_done), .is_detail = true},
    {"rolled_epoch", COLUMN_INTEGER, NOTE(rolled_epoch)},
    {"reserved", COLUMN_BOOL, NOTE(is_reserved), .is_detail = true},
    {"first_id", COLUMN_INTEGER, NOTE(first_id)},
    {"demoted", COLUMN_INTEGER, NOTE(demoted), .level = META_LEVEL_BACKUP},
    {"move_pool", COLUMN_INTEGER, NOTE(move.pool), .level = META_LEVEL_IMAGE_MOVE},
    {"move_state", COLUMN_INTEGER, NOTE(move.state), .level = META_LEVEL_IMAGE_MOVE,
     .is_detail = true, .max = MOVE_STATE_LAST},
    {"move_has_waited", COLUMN_BOOL, NOTE(move.has_waited), .level = META_LEVEL_IMAGE_MOVE,
     .is_detail = true},
    {"move_obstacle", COLUMN_TEXT, NOTE(move.obstacle), .level = META_LEVEL_IMAGE_MOVE,
     .is_detail = true},
    {"quarantine", COLUMN_INTEGER, NOTE(quarantine), .level = META_LEVEL_REVIVAL,
     .property = MAP_QUARANTINE_PROPERTY, .is_for_volumes = true, .is_internal = true},
};

static const struct column attachment_columns[] = {
    ID(struct map_attachment),
    {"node", COLUMN_INTEGER, ATTACH(host.node)},
    {"ip", COLUMN_BYTES, ATTACH(host.ip)},
    {"pen_epoch", COLUMN_INTEGER, ATTACH(pen_epoch)},
    {"made_ms", COLUMN_INTEGER, ATTACH(made_ms)},
    {"read_only", COLUMN_BOOL, ATTACH(read_only)},
    {"nqn", COLUMN_TEXT, ATTACH(nqn)},
    {"networks", COLUMN_TEXT, ATTACH(networks)},
    {"snapshot", COLUMN_INTEGER, ATTACH(snapshot)},
    {"path", COLUMN_INTEGER, ATTACH(path)},
    {"path_client", COLUMN_INTEGER, ATTACH(path_client)},
    {"host_secret", COLUMN_TEXT, ATTACH(secrets[MAP_SECRET_HOST]), .level = META_LEVEL_DHCHAP},
    {"controller_secret", COLUMN_TEXT, ATTACH(secrets[MAP_SECRET_CONTROLLER]),
     .level = META_LEVEL_DHCHAP},
};

static const struct column rule_columns[] = {
    ID(struct map_rule),
    {"kind", COLUMN_INTEGER, ACCESS(who.kind), .max = RULE_KIND_LAST},
    {"ip", COLUMN_BYTES, ACCESS(who.network.ip)},
    {"bits", COLUMN_INTEGER, ACCESS(who.network.bits), .max = 128},
    {"name", COLUMN_TEXT, ACCESS(who.name)},
    {"uid", COLUMN_INTEGER, ACCESS(who.uid)},
    {"node", COLUMN_INTEGER, ACCESS(who.node)},
    {"access", COLUMN_INTEGER, ACCESS(right), .max = ACCESS_WRITE},
    {"is_kept", COLUMN_BOOL, ACCESS(is_kept)},
    {"made_ms", COLUMN_INTEGER, ACCESS(made_ms)},
};

static const struct column session_columns[] = {
    ID(struct map_session),
    {"client", COLUMN_INTEGER, SESSION(client)},
    {"serial", COLUMN_INTEGER, SESSION(serial)},
    {"opened_ms", COLUMN_INTEGER, SESSION(opened_ms)},
    {"host_node", COLUMN_INTEGER, SESSION(host.node)},
    {"host_ip", COLUMN_BYTES, SESSION(host.ip)},
    {"node", COLUMN_INTEGER, SESSION(node)},
    {"attachment", COLUMN_INTEGER, SESSION(attachment)},
    {"snapshot", COLUMN_INTEGER, SESSION(snapshot)},
    {"via", COLUMN_INTEGER, SESSION(via), .max = SESSION_VIA_LAST},
    {"mode", COLUMN_INTEGER, SESSION(mode), .max = SESSION_EXCLUSIVE},
    {"is_dirty", COLUMN_BOOL, SESSION(is_dirty)},
};

static const struct column writer_columns[] = {
    ID(struct map_writer),
    {"host_node", COLUMN_INTEGER, WRITER(key.host.node)},
    {"host_ip", COLUMN_BYTES, WRITER(key.host.ip)},
    {"attachment", COLUMN_INTEGER, WRITER(key.attachment)},
    {"client", COLUMN_INTEGER, WRITER(client)},
    {"since_ms", COLUMN_INTEGER, WRITER(since_ms)},
    {"name", COLUMN_TEXT, WRITER(name)},
    {"loss", COLUMN_INTEGER, WRITER(loss), .max = WRITER_LOSS_LAST},
    {"has_written", COLUMN_BOOL, WRITER(has_written)},
    {"is_inferred", COLUMN_BOOL, WRITER(is_inferred)},
};

static const struct column backup_target_columns[] = {
    ID(struct map_backup_target),
    {"name", COLUMN_TEXT, TARGET(name)},
    {"location", COLUMN_TEXT, TARGET(location)},
    {"sealed", COLUMN_TEXT, TARGET(sealed)},
    {"run_last", COLUMN_INTEGER, TARGET(run_last)},
    {"listed_ms", COLUMN_INTEGER, TARGET(listed_ms)},
    {"stored_bytes", COLUMN_INTEGER, TARGET(stored_bytes)},
    {"is_foreign", COLUMN_BOOL, TARGET(is_foreign)},
    {"repository", COLUMN_TEXT, TARGET(repository), .level = META_LEVEL_EVIDENCE},
    {"is_replaced", COLUMN_BOOL, TARGET(is_replaced), .level = META_LEVEL_EVIDENCE},
    {"extra_bytes", COLUMN_INTEGER, TARGET(extra_bytes), .level = META_LEVEL_EVIDENCE},
    {"refused_deletions", COLUMN_INTEGER, TARGET(refused_deletions), .level = META_LEVEL_EVIDENCE},
    {"revoked_images", COLUMN_INTEGER, TARGET(revoked_images), .level = META_LEVEL_REVIVAL},
    {"revoked_run", COLUMN_INTEGER, TARGET(revoked_run), .level = META_LEVEL_REVIVAL},
};

static const struct column backup_job_columns[] = {
    ID(struct map_backup_job),
    {"target", COLUMN_INTEGER, JOB(target)},
    {"kind", COLUMN_INTEGER, JOB(kind), .min = 1, .max = MAP_BACKUP_KIND_LAST},
    {"spec", COLUMN_TEXT, JOB(spec)},
    {"every_s", COLUMN_INTEGER, JOB(every_s)},
    {"late_s", COLUMN_INTEGER, JOB(late_s)},
    {"made_ms", COLUMN_INTEGER, JOB(made_ms)},
    {"due_ms", COLUMN_INTEGER, JOB(due_ms)},
    {"turn", COLUMN_INTEGER, JOB(turn)},
    {"is_running", COLUMN_BOOL, JOB(is_running)},
    {"percent", COLUMN_INTEGER, JOB(percent), .max = 100},
    {"begun_ms", COLUMN_INTEGER, JOB(begun_ms)},
    {"bytes", COLUMN_INTEGER, JOB(bytes)},
    {"aim", COLUMN_INTEGER, JOB(aim)},
    {"point", COLUMN_INTEGER, JOB(point)},
    {"good_ms", COLUMN_INTEGER, JOB(good_ms)},
    {"failures", COLUMN_INTEGER, JOB(failures)},
    {"problem", COLUMN_INTEGER, JOB(problem)},
    {"code", COLUMN_TEXT, JOB(code)},
    {"message", COLUMN_TEXT, JOB(message)},
    {"advice", COLUMN_TEXT, JOB(action)},
    {"stats", COLUMN_TEXT, JOB(stats)},
    {"published", COLUMN_TEXT, JOB(published)},
    {"has_waited", COLUMN_BOOL, JOB(has_waited)},
};

static const struct column backup_point_columns[] = {
    ID(struct map_backup_point),
    {"time_ms", COLUMN_INTEGER, POINT(time_ms)},
    {"objects", COLUMN_INTEGER, POINT(objects)},
    {"is_partial", COLUMN_BOOL, POINT(is_partial)},
    {"is_damaged", COLUMN_BOOL, POINT(is_damaged)},
    {"suspect", COLUMN_INTEGER, POINT(suspect), .level = META_LEVEL_EVIDENCE},
};

static const struct column backup_trial_columns[] = {
    ID(struct map_backup_trial),
    {"tried_ms", COLUMN_INTEGER, TRIAL(tried_ms)},
    {"due_ms", COLUMN_INTEGER, TRIAL(due_ms)},
    {"flaws", COLUMN_INTEGER, TRIAL(flaws)},
    {"failures", COLUMN_INTEGER, TRIAL(failures)},
    {"with_lock", COLUMN_BOOL, TRIAL(with_lock)},
    {"message", COLUMN_TEXT, TRIAL(message)},
};

static const struct column backup_origin_columns[] = {
    ID(struct map_backup_origin),
    {"cluster", COLUMN_TEXT, ORIGIN(cluster)},
    {"ref", COLUMN_TEXT, ORIGIN(ref)},
    {"pending_job", COLUMN_INTEGER, ORIGIN(pending_job), .level = META_LEVEL_REVIVAL},
};

static const struct column master_key_columns[] = {
    ID(struct map_master_key),
    {"name", COLUMN_TEXT, MASTER(name)},
    {"sealed", COLUMN_TEXT, MASTER(sealed)},
    {"rotation", COLUMN_TEXT, MASTER(rotation)},
    {"is_next", COLUMN_BOOL, MASTER(is_next)},
};

static const struct column host_columns[] = {
    ID(struct map_host_key),
    {"name", COLUMN_TEXT, HOST(name)},
    {"fingerprint", COLUMN_BYTES, HOST(key)},
    {"next_fingerprint", COLUMN_BYTES, HOST(next_key)},
    {"added_ms", COLUMN_INTEGER, HOST(added_ms)},
    {"ip", COLUMN_BYTES, HOST(ip)},
    {"pool", COLUMN_TEXT, HOST(pool)},
    {"prefix", COLUMN_TEXT, HOST(prefix)},
    {"read_only", COLUMN_BOOL, HOST(read_only)},
};

static const struct column doubt_columns[] = {
    ID(struct map_doubt),
    {"epoch", COLUMN_INTEGER, DOUBT(epoch)},
    {"awaited", COLUMN_INTEGER, DOUBT(awaited)},
};

static const struct column index_loss_columns[] = {
    ID(struct map_index_loss),
    {"prim", COLUMN_INTEGER, INDEX(primary)},
    {"serial", COLUMN_INTEGER, INDEX(serial)},
    {"acceptance", COLUMN_INTEGER, INDEX(acceptance)},
};

static const struct column missed_columns[] = {
    ID(struct missed_record),
    {"pg", COLUMN_INTEGER, MISSED(pg)},
    {"osd", COLUMN_INTEGER, MISSED(osd)},
    {"epoch", COLUMN_INTEGER, MISSED(epoch)},
    {"above", COLUMN_INTEGER, MISSED(above)},
    {"acceptance", COLUMN_INTEGER, MISSED(acceptance)},
    {"objects", COLUMN_INTEGER, MISSED(objects)},
    {"hold_above", COLUMN_INTEGER, MISSED(hold.above)},
    {"hold_epoch", COLUMN_INTEGER, MISSED(hold.epoch)},
    {"hold_witnesses", COLUMN_INTEGER, MISSED(hold.witnesses)},
    {"images", COLUMN_IDS, MISSED(images), .count = offsetof(struct missed_record, images_count)},
    {"has_more_images", COLUMN_BOOL, MISSED(has_more_images)},
};

static const struct column acceptance_columns[] = {
    ID(struct map_acceptance),
    {"stamp", COLUMN_INTEGER, MEMBER(struct map_acceptance, stamp)},
};

#define TABLE(name, constraint)                                        \
    {                                                                  \
#name, name##_columns, constraint, COUNT_OF(name##_columns), 0 \
    }

#define LATER_TABLE(name, level)                                     \
    {                                                                \
#name, name##_columns, NULL, COUNT_OF(name##_columns), level \
    }

const struct table meta_tables[META_TABLE_LAST + 1] = {
    [META_TABLE_NODE] = TABLE(node, NULL),
    [META_TABLE_OSD] = TABLE(osd, NULL),
    [META_TABLE_POOL] = TABLE(pool, NULL),
    [META_TABLE_PG] = TABLE(pg, NULL),
    [META_TABLE_IMAGE] = TABLE(image, NULL),
    [META_TABLE_CLIENT] = TABLE(client, NULL),
    [META_TABLE_VOLUME] = TABLE(volume, NULL),
    [META_TABLE_EXPORT] = TABLE(export, ", UNIQUE(volume, ip, bits)"),
    [META_TABLE_S3_KEY] = TABLE(s3_key, NULL),
    [META_TABLE_SETTING] = LATER_TABLE(setting, META_LEVEL_SETTINGS),
    [META_TABLE_EVENT] = LATER_TABLE(event, META_LEVEL_SETTINGS),
    [META_TABLE_LAYER] = LATER_TABLE(layer, META_LEVEL_LAYERS),
    [META_TABLE_SNAPSHOT] = LATER_TABLE(snapshot, META_LEVEL_LAYERS),
    [META_TABLE_TRASH] = LATER_TABLE(trash, META_LEVEL_TRASH),
    [META_TABLE_NOTE] = LATER_TABLE(note, META_LEVEL_NOTES),
    [META_TABLE_ATTACHMENT] = LATER_TABLE(attachment, META_LEVEL_ATTACH),
    [META_TABLE_SESSION] = LATER_TABLE(session, META_LEVEL_SESSIONS),
    [META_TABLE_BACKUP_TARGET] = LATER_TABLE(backup_target, META_LEVEL_BACKUP),
    [META_TABLE_BACKUP_JOB] = LATER_TABLE(backup_job, META_LEVEL_BACKUP),
    [META_TABLE_BACKUP_POINT] = LATER_TABLE(backup_point, META_LEVEL_BACKUP),
    [META_TABLE_HOST] = LATER_TABLE(host, META_LEVEL_HOSTS),
    [META_TABLE_BACKUP_TRIAL] = LATER_TABLE(backup_trial, META_LEVEL_TRIALS),
    [META_TABLE_BACKUP_ORIGIN] = LATER_TABLE(backup_origin, META_LEVEL_FAILOVER),
    [META_TABLE_WRITER] = LATER_TABLE(writer, META_LEVEL_LOCKOUT),
    [META_TABLE_S3_USER] = LATER_TABLE(s3_user, META_LEVEL_RIGHTS),
    [META_TABLE_MASTER_KEY] = LATER_TABLE(master_key, META_LEVEL_NEW_KEYS),
    [META_TABLE_RULE] = LATER_TABLE(rule, META_LEVEL_GRANTS),
    [META_TABLE_DOUBT] = LATER_TABLE(doubt, META_LEVEL_LOSS_TABLES),
    [META_TABLE_INDEX_LOSS] = LATER_TABLE(index_loss, META_LEVEL_LOSS_TABLES),
    [META_TABLE_MISSED] = LATER_TABLE(missed, META_LEVEL_LOSS_TABLES),
    [META_TABLE_ACCEPTANCE] = LATER_TABLE(acceptance, META_LEVEL_LOSS_TABLES),
};

static_assert(offsetof(struct state_node, map) == 0,
              "rows that travel are read as struct map_node");
static_assert(offsetof(struct state_client, map) == 0,
              "rows that travel are read as struct map_client");

uint32_t table_columns(const struct table *t, uint32_t level)
{
    uint32_t count = 0;

    if (table_level(t) > level)
        return 0;
    while (count < t->count && column_level(&t->columns[count]) <= level)
        count++;
    return count;
}

static bool column_is_empty(const struct column *c, const uint8_t *row)
{
    static const uint8_t zeros[COLUMN_BYTES_MAX];

    switch (c->type) {
    case COLUMN_INTEGER:
    case COLUMN_BOOL:
    case COLUMN_BYTES:
        check(c->size <= sizeof(zeros));
        return memcmp(row + c->offset, zeros, c->size) == 0;
    case COLUMN_TEXT:
        return row[c->offset] == '\0';
    case COLUMN_IDS:
    case COLUMN_STALE:
    case COLUMN_CLAIMS:
        return row[c->count] == 0;
    }
    never("no type of column");
}

bool table_row_is_empty(const struct table *t, const void *row, uint32_t level)
{
    const uint32_t columns = table_columns(t, level);

    for (uint32_t i = 1; i < columns; i++) {
        if (!t->columns[i].is_detail && !column_is_empty(&t->columns[i], row))
            return false;
    }
    return true;
}

uint64_t column_integer(const struct column *c, const void *row)
{
    const uint8_t *at = (const uint8_t *)row + c->offset;

    switch (c->size) {
    case 1:
        return *at;
    case 2:
        return *(const uint16_t *)(const void *)at;
    case 4:
        return *(const uint32_t *)(const void *)at;
    case 8:
        return *(const uint64_t *)(const void *)at;
    default:
        never("a member of another size");
    }
}

void column_set_integer(const struct column *c, void *row, uint64_t value)
{
    uint8_t *at = (uint8_t *)row + c->offset;

    check(value <= column_max(c));
    switch (c->size) {
    case 1:
        *at = (uint8_t)value;
        return;
    case 2:
        *(uint16_t *)(void *)at = (uint16_t)value;
        return;
    case 4:
        *(uint32_t *)(void *)at = (uint32_t)value;
        return;
    case 8:
        *(uint64_t *)(void *)at = value;
        return;
    default:
        never("a member of another size");
    }
}

uint64_t column_max(const struct column *c)
{
    return c->max != 0 ? c->max : UINT64_MAX >> (64 - 8 * c->size);
}
