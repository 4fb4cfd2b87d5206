/*
 * The settings that an operator can change for the whole cluster while it runs. One table lists
 * them. Validation, API responses, help and docs/reference/settings.md are all derived from that
 * table.
 *
 * A setting is stored in the cluster state as text, under "config." and its name. A program ignores
 * a setting that it does not know. Each map has the values as numbers: see map_config().
 *
 * Pure. Threading: any.
 */

#ifndef META_SETTINGS_H
#define META_SETTINGS_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum setting_id {
    SETTING_OSD_OUT_AFTER,
    SETTING_RECOVERY_COPIES_MAX,
    SETTING_RECOVERY_GROUPS_MAX,
    SETTING_RECOVERY_RATE_MAX,
    SETTING_RECOVERY_SLOWDOWN,
    SETTING_REBALANCE_GROUPS_MAX,
    SETTING_POOL_GROUPS_MAX,
    SETTING_SCRUB_PERIOD,
    SETTING_SCRUB_RATE_MAX,
    SETTING_DISK_DEFRAG,
    SETTING_DISK_DEFRAG_WEAR,
    SETTING_DISK_ENCRYPT,
    SETTING_DISK_MEMORY,
    SETTING_DISK_RESERVE,
    SETTING_DISK_SLOW_OUT,
    SETTING_HEALTH_CLOCK_SKEW,
    SETTING_HEALTH_NEARFULL,
    SETTING_HEALTH_VOLUME_LOAD,
    SETTING_OPS_SLOW,
    SETTING_LOG_LEVEL,
    SETTING_CONSOLE_PORT,
    SETTING_NBD_PORT,
    SETTING_NBD_ALLOW,
    SETTING_NFS_PORT,
    SETTING_NVME_PORT,
    SETTING_S3_PORT,
    SETTING_NBD_CONNECTIONS_MAX,
    SETTING_NFS_CONNECTIONS_MAX,
    SETTING_NFS_IDLE,
    SETTING_NFS_SNAPSHOT_FOLDER,
    SETTING_NFS_V4,
    SETTING_NVME_CONNECTIONS_MAX,
    SETTING_S3_CONNECTIONS_MAX,
    SETTING_VOLUME_BALANCE,
    SETTING_VOLUME_CACHE,
    SETTING_TRASH_KEEP,
    SETTING_READ_NEAR_MAX,
    SETTING_S3_LIFECYCLE_DAY,
    SETTING_S3_SHARDS,
    SETTING_S3_COMPLIANCE_MAX,
    SETTING_S3_OWNERSHIP,
    SETTING_SESSION_TIMEOUT,
    SETTING_AUDIT_S3_OBJECTS,
    SETTINGS,
    /* Set by `jobs pause`, to when it was done: milliseconds since 1970. */
    SETTING_PAUSE_RECOVERY = SETTINGS,
    SETTING_PAUSE_SCRUB,
    SETTING_PAUSE_FLATTEN,
    SETTING_PAUSE_MERGE,
    SETTING_PAUSE_SCHEDULE,
    SETTING_PAUSE_LIFECYCLE,
    SETTINGS_ALL
};

enum { SETTINGS_MAX = 60, SETTING_TEXT_MAX = 129 };

static_assert((int)SETTINGS <= (int)SETTINGS_MAX, "nobody learns more of them");
static_assert((int)SETTINGS_ALL <= 64, "a word has a bit for each");

enum setting_kind {
    SETTING_TIME,      /* ns */
    SETTING_RATE,      /* bytes a second */
    SETTING_SIZE,      /* bytes; 0, written "auto": the node chooses */
    SETTING_COUNT,     /* */
    SETTING_PERCENT,   /* */
    SETTING_LEVEL,     /* enum log_level */
    SETTING_SWITCH,    /* 1: on */
    SETTING_OWNERSHIP, /* enum setting_ownership */
    SETTING_NETWORKS,  /* 1: setting_values.networks has them */
};

enum setting_ownership { OWNERSHIP_WRITER = 1, OWNERSHIP_PREFERRED, OWNERSHIP_ENFORCED };

struct setting {
    const char *name; /* PART.WHAT */
    enum setting_kind kind;
    bool has_off; /* it may be 0 as well, written "off" */
    uint64_t usual, min, max;
    const char *help; /* what it is, without a full stop */
};

extern const struct setting settings[SETTINGS];

const struct setting *setting_find(const char *name); /* NULL: there is none */
/* The setting of the state that it is kept in; dst_size >= META_NAME_MAX. */
void setting_key(enum setting_id id, char *dst, size_t dst_size);

/* False: the text is none, or out of range. */
bool setting_parse(const struct setting *s, const char *text, uint64_t *out);
/* As short as it can be, and so that it is parsed to the same value. */
void setting_format(const struct setting *s, uint64_t value, char *dst, size_t dst_size);
/* The value that counts in this map, which may be NULL. */
struct map;
void setting_format_current(const struct map *m, enum setting_id id, char dst[SETTING_TEXT_MAX]);
/* "a time from 1m to 30d, or off" */
void setting_takes(const struct setting *s, char *dst, size_t dst_size);

/* What a map has: those that are not set have no bit. */
struct setting_values {
    uint64_t is_set;
    uint64_t of[SETTINGS_ALL];
    char networks[SETTING_TEXT_MAX]; /* of nbd.allow: "all", or separated by commas */
};

struct map_setting;
/* Values that this program does not understand, or would not take, do not count. */
void settings_read(struct setting_values *v, const struct map_setting *rows, uint32_t count);

#endif /* META_SETTINGS_H */
