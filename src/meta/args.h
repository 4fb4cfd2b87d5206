/*
 * Typed commands: each has its own struct of arguments. Every new command is one of these.
 *
 * The line X(META_NAME, name, level) in META_TYPED_COMMANDS ties together:
 *
 *     struct meta_name    its arguments, here; `command.name` holds them
 *     name_fields[]       how they are encoded, in args.c
 *     name_validate()     what is refused whatever the state is, in args.c
 *     apply_name()        what it does to the state, in apply/
 *
 * The build fails if one is missing. All four are frozen once their feature level is released.
 */

#ifndef META_ARGS_H
#define META_ARGS_H

#include "meta/args_backup.h"
#include "meta/map/map.h"
#include "meta/args_host.h"
#include "meta/args_loss.h"
#include "meta/args_rule.h"

/* A new value for a property of an image (meta/property.h). */
struct meta_property {
    const char *key;
    uint64_t number; /* of an integer or a boolean */
    const char *text;
};

enum { META_PROPERTIES_MAX = 64 };

/* Changes the flags and properties that it names, all or none. The result's id is the image's. */
struct meta_image_update {
    const char *name;    /* of an image, or MAP_VOLUME_PREFIX and a volume */
    uint32_t set, clear; /* enum meta_image_flag */
    const struct meta_property *properties;
    uint32_t properties_count;
};

/* Replaces the holders of an export. The result's id is the export's. */
struct meta_export_hold {
    const char *volume;
    uint8_t ip[16]; /* with `bits`, its network */
    uint32_t bits;
    const char *holders;
};

/* META_EXPORT_SET, but an existing export may keep its restrictions. The result's id is the export's. */
struct meta_export_add {
    const char *volume;
    uint8_t ip[16]; /* with `bits`, its network */
    uint32_t bits;
    uint32_t squash; /* enum map_squash */
    uint32_t anon_uid, anon_gid;
    bool read_only, any_port, server_groups;
    bool keeps_read_only, keeps_server_groups;
    bool
        keeps_squash_all; /* with its anonymous IDs, unless the command has others than MAP_NOBODY */
};

/* See struct map_s3_key. The first key creates the volume of buckets. The result's id is the key's. */
struct meta_s3_key_add {
    const char *access, *sealed, *user, *scope, *policy;
    bool read_only;
    uint64_t expires_ms;
    uint64_t made_ms, changed_ms; /* of a key from a backup; else 0 */
};

struct meta_s3_key_set {
    const char *access, *policy;
    uint64_t expires_ms;
    bool sets_policy, sets_expiry;
};

/* By number, because a deleted key's access key ID can be imported again with another secret. */
struct meta_s3_key_reseal {
    uint32_t key;
    const char *sealed;
};

/*
 * Records an S3 user (meta/s3_user.h) that a bucket or a restore point names. If the name has a row,
 * nothing changes without `merges`. With it, a later generation replaces the row's user, and a
 * deletion of the same generation deletes it. The result's id is the row's.
 */
struct meta_s3_user_put {
    const char *name;
    uint32_t generation, generation_last;
    uint64_t made_ms; /* 0: now */
    bool is_deleted, merges;
};

/* Deletes an S3 user with its keys. The sender has seen that this generation owns no buckets. */
struct meta_s3_user_delete {
    const char *name;
    uint32_t generation;
};

/* Brings a deleted S3 user back, if no living one has its name. */
struct meta_s3_user_restore {
    const char *name;
    uint32_t generation; /* 0: the one that was deleted last */
};

/* META_IMAGE_ATTACH for an NVMe host, which changes its secrets in the same step. */
struct meta_nvme_attach {
    const char *name;
    uint64_t snapshot; /* its id, or 0 */
    const char *nqn, *networks;
    uint32_t others; /* enum meta_other_hosts */
    bool read_only;
    bool clears_secrets;
    const char *host_secret, *controller_secret; /* sealed; an empty one changes nothing */
};

/* A secret of an attachment, sealed with the cluster's new secret. */
struct meta_resealed {
    uint64_t attachment;
    const char *was, *sealed;
};

enum { META_RESEALED_MAX = 64 };

/* Skips the secrets that have changed or gone meanwhile. */
struct meta_attachment_reseal {
    const struct meta_resealed *secrets;
    uint32_t secrets_count;
};

/* See struct map_disk. */
struct meta_disk {
    uint32_t osd;
    const char *path, *model, *serial, *key_name;
    uint64_t key_worked_ms;
    bool key_fails, is_locked;
};

enum { META_DISKS_MAX = 64 };

/* Replaces the records of a node's disks. Skips the OSDs that have left that node meanwhile. */
struct meta_disks_record {
    uint32_t node;
    const struct meta_disk *disks;
    uint32_t disks_count;
};

/* See meta/leader/withhold.h. */
struct meta_withheld {
    uint32_t osd;
    uint32_t was, steps;
};

enum { META_WITHHELD_MAX = 2048 };

/* Changes nothing if an OSD is gone, or its steps are not `was`. The result's id counts the changes. */
struct meta_osds_withhold {
    const struct meta_withheld *osds;
    uint32_t osds_count;
};

/* Adds or changes the record of a session: see struct map_session. The result's id is the record's. */
struct meta_session_set {
    uint64_t client, serial, image;
    uint32_t snapshot, attachment, node;
    uint32_t host_node;
    uint8_t host_ip[16];
    uint32_t via, mode;
    bool is_dirty;
};

struct meta_session_end {
    uint64_t client, serial;
    uint64_t image, claim; /* that is released with it; 0: none */
};

/* A program is alive. The leader notes that in memory, and does not log it. */
struct meta_client_renew {
    uint64_t client;
};

/* The leader has not heard from it for SETTING_SESSION_TIMEOUT. */
struct meta_client_expire {
    uint64_t client;
};

enum meta_notice {
    META_NOTICE_LOSS,    /* of write-back data */
    META_NOTICE_WAITING, /* for space */
    META_NOTICE_RESUMED,
    META_NOTICE_ATTACHED,
    META_NOTICE_TOOK_OVER,
    META_NOTICE_DETACHED,
    META_NOTICE_LAST = META_NOTICE_DETACHED
};

/* How its event begins; NULL: it is no event. */
const char *meta_notice_verb(enum meta_notice notice);

/* A client host reports something for `skerry status` or `skerry events`. */
struct meta_image_notice {
    uint64_t image;
    uint32_t notice; /* enum meta_notice */
};

/* Orders every node to stop (meta/stop.h). `node` is the one that was asked, and checks the outcome. */
struct meta_cluster_stop {
    uint32_t node, incarnation;
    const char *by; /* for the event */
};

/* A node's progress in that stop. */
struct meta_node_stop {
    uint32_t node, incarnation;
    uint32_t phase; /* enum stop_phase */
};

/*
 * Creates a pool, or changes one. See struct map_pool; the result's id is the pool's. What is not
 * to change is META_KEPT, META_QUOTA_KEPT or META_TEXT_KEPT, but 0 for `replicas`, `min_size` and
 * `pg_count`. meta_pool_define_of() fills it from the untyped commands, which lack the last three.
 */
struct meta_pool_define {
    uint32_t pool;                     /* 0: a new one */
    uint32_t object_size, data_shards; /* only of a new pool, like `name` */
    uint32_t replicas, min_size, pg_count, domain;
    uint64_t quota;
    const char *name, *class, *tags;
    const char *lead;
    uint32_t per_domain;
    uint32_t teams; /* naming them, even as they are, regroups the pool */
};

/* The leader has written the targets for these teams. Skipped if others were asked for since. */
struct meta_pool_regrouped {
    uint32_t pool, teams;
};

/* What the primaries have reported about a merge (apply/apply_layer.c). These numbers are stored. */
enum meta_merge_finding {
    META_MERGE_LOWER_USED = 1,
    META_MERGE_LOWER_EMPTY,
    META_MERGE_UPPER_EMPTY,
    META_MERGE_FLATTENED, /* only in META_LAYERS_ADVANCE: `upper` has all that is below it */
};

struct meta_merge_step {
    uint32_t upper, lower; /* the numbers of the layers */
    uint32_t finding;      /* enum meta_merge_finding */
};

enum { META_MERGE_STEPS_MAX = 256 };

/* Skips the steps that are outdated. The result's id counts the others. */
struct meta_merges_advance {
    const struct meta_merge_step *steps;
    uint32_t steps_count;
};

/* The same for merges and flattens of one pool. It is refused if the pool has had other departures
 * than when the primaries were asked (L10). */
struct meta_layers_advance {
    const struct meta_merge_step *steps;
    uint32_t steps_count;
    uint32_t pool;
    uint64_t departures;
};

/* Sets a pool's `needs_space`. The result's id is 1 if that has changed it. */
struct meta_pool_shortage {
    uint32_t pool;
    bool needs_space;
};

/* An import or a copy records where its snapshot came from: see struct map_snapshot. */
struct meta_snapshot_inherit {
    uint32_t snapshot;
    uint64_t lineage;
    bool has_known_origin;
};

/* An operator gives a volume to a node, whoever has it. */
struct meta_volume_move {
    uint32_t volume, node;
};

/* META_IMAGE_PEN for a host, which locks the previous one out (meta/map/map_writer.h). */
struct meta_image_lease {
    uint64_t image, client, path;
    uint32_t epoch, attachment;
    uint32_t host_node;
    uint8_t host_ip[16];
    const char *name; /* by which the host would reconnect; or empty */
};

/* These numbers are stored. */
enum meta_writer_news {
    META_WRITER_WRITES,   /* in `epoch`, and may have no row */
    META_WRITER_RETURNED, /* it has opened the image through this client */
    META_WRITER_LEFT,     /* in order, so its row ends */
};

/* A client reports on a host that it serves. */
struct meta_writer_report {
    uint64_t image, client;
    uint32_t news; /* enum meta_writer_news */
    uint32_t epoch, attachment;
    uint32_t host_node;
    uint8_t host_ip[16];
    const char *name;
};

/* Ends a host's lockout from an image, and from its name. The result's id is the image's. */
struct meta_image_admit {
    uint64_t image;
    uint32_t attachment;
    uint32_t host_node;
    uint8_t host_ip[16];
    bool is_for_all;
};

/* Orders, repeats or cancels the move of an image to another pool. The result's id is the image's. */
struct meta_image_move {
    const char *name; /* or its ref */
    uint32_t pool;    /* 0: cancel */
};

/* The worker of a move says how far it has come: see struct map_move. */
struct meta_move_report {
    uint64_t image;
    uint32_t pool, state;
    const char *obstacle;
};

/*
 * Adds a row to the table of master keys: see struct map_master_key. A rotation adds one key of each
 * name, and further ones are skipped. A row that exists only gets the new seal, if its old one is `was`.
 */
struct meta_master_key_put {
    uint64_t key;
    const char *name, *sealed, *was, *rotation;
};

/* Makes a key current, if its setting still holds `was`. The key `was_key` stays as a row. */
struct meta_master_key_use {
    uint64_t key, was_key;
    const char *was;
};

/* No former master key opens this disk, or these buckets, any more. Refused unless `sealed` is still current. */
struct meta_rewrap_report {
    uint32_t osd, volume; /* one of them */
    uint32_t epoch;       /* of the volume's image; 0 asks for another pass */
    const char *sealed;
};

/* Append only: the position is the command's number in the log. */
/* clang-format off */
#define META_TYPED_COMMANDS(X) \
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

/* ---- Descriptions, for the codec and the fuzzer ---- */

enum meta_arg_type {
    META_ARG_BOOL,
    META_ARG_U32,
    META_ARG_U64,
    META_ARG_BYTES, /* uint8_t[size] */
    META_ARG_TEXT,  /* const char *: at most `size` bytes with the terminator. NULL is sent as "" */
    META_ARG_LIST,  /* a pointer to at most `size` structs, which contain no lists */
};

struct meta_arg {
    const char *key;
    enum meta_arg_type type;
    uint32_t offset, size;
    /* Of a list: */
    uint32_t count_offset; /* of the uint32_t that holds its length */
    uint32_t item_size, item_fields_count;
    const struct meta_arg *item_fields;
};

struct meta_command;
struct meta_result;

struct meta_command_type {
    const char *name;
    uint32_t level;
    uint32_t fields_count;
    const struct meta_arg *fields;
    void (*validate)(const struct meta_command *c, struct meta_result *r);
};

/* What META_POOL_CREATE, META_CONVERT_BEGIN or META_POOL_SET asks for. The texts stay the command's. */
struct meta_pool_define meta_pool_define_of(const struct meta_command *c);

/* NULL if the command is not a typed one. */
const struct meta_command_type *meta_command_type(uint32_t kind);

#endif /* META_ARGS_H */
