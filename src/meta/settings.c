#include "meta/settings.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/log.h"
#include "base/text.h"
#include "meta/map/map_nvme.h"
#include "meta/record_kind.h"

#define MINUTE (60 * NS_PER_S)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define MIB    ((uint64_t)1 << 20)

const struct setting settings[SETTINGS] = {
    [SETTING_OSD_OUT_AFTER] = {"osd.out_after", SETTING_TIME, true, 10 * MINUTE, MINUTE, 30 * DAY,
                               "how long a disk may be down before its data is rebuilt elsewhere; "
                               "`off` means never. A starting disk gets 2 more minutes per TB"},
    [SETTING_RECOVERY_COPIES_MAX] =
        {"recovery.copies_max", SETTING_COUNT, false, 64, 4, 64,
         "maximum concurrent object recoveries per disk; an object over 32 KiB counts as several"},
    [SETTING_RECOVERY_GROUPS_MAX] = {"recovery.groups_max", SETTING_COUNT, false, 8, 1, 8,
                                     "maximum placement groups that a disk copies at once"},
    [SETTING_RECOVERY_RATE_MAX] = {"recovery.rate_max", SETTING_RATE, true, 0, MIB, MIB << 20,
                                   "maximum recovery bandwidth per source disk; with `off`, only "
                                   "`recovery.slowdown` throttles it"},
    [SETTING_RECOVERY_SLOWDOWN] =
        {"recovery.slowdown", SETTING_PERCENT, false, 60, 10, 1000,
         "how much longer a busy client's requests may take on average during recovery, which "
         "pauses for a part of each second; data with no redundancy left does not wait"},
    [SETTING_REBALANCE_GROUPS_MAX] =
        {"rebalance.groups_max", SETTING_COUNT, false, 4, 1, 8,
         "like `recovery.groups_max`, for healthy placement groups that are only moving"},
    [SETTING_POOL_GROUPS_MAX] = {"pool.groups_max", SETTING_COUNT, true, META_PGS_MAX, 128,
                                 META_PGS_MAX,
                                 "maximum placement groups that a pool may reach by splitting as "
                                 "it grows; `off` disables splitting"},
    [SETTING_SCRUB_PERIOD] =
        {"scrub.period", SETTING_TIME, true, 14 * DAY, MINUTE, 366 * DAY,
         "interval in which every block is verified and replicas are compared"},
    [SETTING_SCRUB_RATE_MAX] = {"scrub.rate_max", SETTING_RATE, false, 64 * MIB, MIB, MIB << 20,
                                "maximum scrub bandwidth per disk"},
    [SETTING_DISK_DEFRAG] = {"disk.defrag", SETTING_PERCENT, true, 10, 1, 100,
                             "approximate share of a busy disk's time spent defragmenting; idle "
                             "disks are not limited, and `off` disables it"},
    [SETTING_DISK_DEFRAG_WEAR] = {"disk.defrag_wear", SETTING_PERCENT, true, 5, 1, 1000,
                                  "share of its size that an SSD may rewrite each day to "
                                  "defragment what clients read; 100% is one drive write per day"},
    [SETTING_DISK_ENCRYPT] = {"disk.encrypt", SETTING_SWITCH, true, 0, 1, 1,
                              "whether new disks are encrypted; existing ones do not change"},
    [SETTING_DISK_MEMORY] = {"disk.memory", SETTING_SIZE, false, 0, MIB / 16, MIB << 20,
                             "memory for the index of each disk; with `auto`, a node's disks share "
                             "a quarter of the RAM of its host or container"},
    [SETTING_DISK_RESERVE] = {"disk.reserve", SETTING_PERCENT, false, 5, 5, 50,
                              "share of each disk reserved for recovery"},
    [SETTING_DISK_SLOW_OUT] = {"disk.slow_out", SETTING_TIME, true, 30 * NS_PER_S, NS_PER_S, DAY,
                               "how long an unusually slow disk is bypassed, if enough replicas "
                               "remain; `off` means never"},
    [SETTING_HEALTH_CLOCK_SKEW] = {"health.clock_skew", SETTING_TIME, false, NS_PER_S,
                                   100 * NS_PER_MS, HOUR, "clock offset that raises `CLOCK_SKEW`"},
    [SETTING_HEALTH_NEARFULL] = {"health.nearfull", SETTING_PERCENT, false, 85, 10, 99,
                                 "disk usage that raises `NEARFULL`"},
    [SETTING_HEALTH_VOLUME_LOAD] =
        {"health.volume_load", SETTING_TIME, false, 5 * MINUTE, 5 * NS_PER_S, DAY,
         "how long a volume must be overloaded to raise `VOLUME_BUSY` or `VOLUME_CACHE_LOW`"},
    [SETTING_OPS_SLOW] = {"ops.slow", SETTING_TIME, false, 200 * NS_PER_MS, NS_PER_MS, MINUTE,
                          "latency above which `debug ops` records an operation"},
    [SETTING_LOG_LEVEL] = {"log.level", SETTING_LEVEL, false, LOG_INFO, LOG_DEBUG, LOG_ERROR,
                           "log level of all nodes"},
    [SETTING_AUDIT_S3_OBJECTS] = {"audit.s3_objects", SETTING_SWITCH, true, 0, 1, 1,
                                  "whether the audit log records every S3 request, and not only "
                                  "refusals and changes to buckets"},
    [SETTING_CONSOLE_PORT] = {"console.port", SETTING_COUNT, true, 0, 1024, 65535,
                              "the port on which each node serves the console and the admin API; "
                              "`skerry console` sets it"},
    [SETTING_NBD_PORT] = {"nbd.port", SETTING_COUNT, true, 0, 1, 65535,
                          "the port, usually 10809, on which each node serves NBD at its own "
                          "address; `off` closes it and ends its connections"},
    [SETTING_NBD_ALLOW] = {"nbd.allow", SETTING_NETWORKS, true, 0, 1, 1,
                           "the hosts that may open, over NBD, every image that is not closed and "
                           "has never had an access rule"},
    [SETTING_NFS_PORT] = {"nfs.port", SETTING_COUNT, true, 0, 1, 65535,
                          "the port, usually 2049, on which each node serves NFS at its own "
                          "address; `off` closes it and ends its connections"},
    [SETTING_NVME_PORT] = {"nvme.port", SETTING_COUNT, true, 0, 1, 65535,
                           "the port, usually 4420, on which each node serves NVMe/TCP at its own "
                           "address; `off` closes it and ends its connections"},
    [SETTING_S3_PORT] = {"s3.port", SETTING_COUNT, true, 0, 1, 65535,
                         "the port, usually 9000, on which each node serves S3 at its own address; "
                         "`off` closes it and ends its connections"},
    [SETTING_NBD_CONNECTIONS_MAX] = {"nbd.connections_max", SETTING_COUNT, false, 16384, 16, 16384,
                                     "maximum NBD connections per node; also capped at about 370 "
                                     "per GiB of RAM, a cap that is never below 1,024"},
    [SETTING_NFS_CONNECTIONS_MAX] = {"nfs.connections_max", SETTING_COUNT, false, 4096, 16, 4096,
                                     "maximum NFS connections per node"},
    [SETTING_NFS_IDLE] = {"nfs.idle", SETTING_TIME, false, 6 * MINUTE, MINUTE, DAY,
                          "idle timeout for NFS connections; clients reconnect automatically"},
    [SETTING_NFS_SNAPSHOT_FOLDER] =
        {"nfs.snapshot_folder", SETTING_SWITCH, true, 1, 1, 1,
         "whether NFS clients can read a volume's snapshots under `.snapshot`"},
    [SETTING_NFS_V4] =
        {"nfs.v4", SETTING_SWITCH, true, 1, 1, 1,
         "whether NFSv4 is offered beside NFSv3; an upgrade that brings NFSv4 leaves it `off`, so "
         "that mounts keep their version. Turning it off breaks existing NFSv4 mounts"},
    [SETTING_NVME_CONNECTIONS_MAX] =
        {"nvme.connections_max", SETTING_COUNT, false, 16384, 16, 16384,
         "maximum NVMe/TCP connections per node; a path takes up to five"},
    [SETTING_S3_CONNECTIONS_MAX] = {"s3.connections_max", SETTING_COUNT, false, 4096, 16, 4096,
                                    "maximum S3 connections per node; one address may use half"},
    [SETTING_VOLUME_BALANCE] =
        {"volume.balance", SETTING_TIME, true, 30 * NS_PER_S, NS_PER_S, DAY,
         "interval in which one volume moves from a node that owns at least two more than another; "
         "with `off`, only failures, drains and `volume move` change owners"},
    [SETTING_VOLUME_CACHE] = {"volume.cache", SETTING_PERCENT, false, 5, 1, 75,
                              "share of RAM in which a node caches metadata and small files of the "
                              "volumes and buckets it owns"},
    [SETTING_S3_LIFECYCLE_DAY] = {"s3.lifecycle_day", SETTING_TIME, false, DAY, NS_PER_S, DAY,
                                  "how long a day of S3 lifecycle rules lasts; only for test "
                                  "clusters, since objects in all buckets expire sooner"},
    [SETTING_S3_SHARDS] = {"s3.shards", SETTING_COUNT, true, 0, 1, 32,
                           "number of volumes, and so nodes, that new buckets are spread over; "
                           "existing buckets do not move"},
    [SETTING_S3_COMPLIANCE_MAX] =
        {"s3.compliance_max", SETTING_TIME, true, 36525 * DAY, MINUTE, 36525 * DAY,
         "the longest compliance retention that S3 users may set, and so how long they can prevent "
         "a rollback of the buckets; `off` allows none"},
    [SETTING_S3_OWNERSHIP] = {"s3.ownership", SETTING_OWNERSHIP, true, 0, OWNERSHIP_WRITER,
                              OWNERSHIP_ENFORCED,
                              "default object ownership of new buckets: `BucketOwnerEnforced` "
                              "disables ACLs; with the other two, an upload belongs to its "
                              "uploader, and the bucket's owner needs a grant to read it"},
    [SETTING_SESSION_TIMEOUT] = {"session.timeout", SETTING_TIME, true, MINUTE, 2 * NS_PER_S, DAY,
                                 "how long a mapping or program may be unresponsive before another "
                                 "host can take its images; `off` means forever"},
    [SETTING_TRASH_KEEP] =
        {"trash.keep", SETTING_TIME, true, 7 * DAY, MINUTE, 366 * DAY,
         "how long deleted images stay restorable, unless their space is "
         "needed; `off` disables the trash. Images that are in it keep their time"},
    [SETTING_READ_NEAR_MAX] = {"read.near_max", SETTING_COUNT, true, 128, 1, 4096,
                               "maximum concurrent reads from local replicas per gateway; `off` "
                               "sends every read to the primary, in EC pools too"},
};

static const char prefix[] = CONFIG_SETTING_PREFIX;

static const char *const pauses[] = {
    [SETTING_PAUSE_RECOVERY - SETTINGS] = PAUSE_SETTING_PREFIX "recovery",
    [SETTING_PAUSE_SCRUB - SETTINGS] = PAUSE_SETTING_PREFIX "scrub",
    [SETTING_PAUSE_FLATTEN - SETTINGS] = PAUSE_SETTING_PREFIX "flatten",
    [SETTING_PAUSE_MERGE - SETTINGS] = PAUSE_SETTING_PREFIX "merge",
    [SETTING_PAUSE_SCHEDULE - SETTINGS] = PAUSE_SETTING_PREFIX "schedule",
    [SETTING_PAUSE_LIFECYCLE - SETTINGS] = PAUSE_SETTING_PREFIX "lifecycle",
};

const struct setting *setting_find(const char *name)
{
    for (size_t i = 0; i < SETTINGS; i++) {
        if (strcasecmp(settings[i].name, name) == 0)
            return &settings[i];
    }
    return NULL;
}

void setting_key(enum setting_id id, char *dst, size_t dst_size)
{
    bool is_pause = (uint32_t)id >= SETTINGS;

    snprintf(dst, dst_size, "%s%s", is_pause ? "" : prefix,
             is_pause ? pauses[id - SETTINGS] : settings[id].name);
}

/* ---- Texts ---- */

static bool percent_parse(const char *text, uint64_t *out)
{
    char digits[8];
    size_t len = strspn(text, "0123456789");

    if (len == 0 || len >= sizeof(digits))
        return false;
    memcpy(digits, text, len);
    digits[len] = '\0';
    for (text += len; *text == ' ';)
        text++;
    return (*text == '\0' || strcmp(text, "%") == 0) && str_to_u64(digits, out);
}

/* The name of a value from s->min to s->max, or NULL if the setting is a quantity. */
static const char *word_of(const struct setting *s, uint64_t value)
{
    static const char *const levels[] = {
        [LOG_DEBUG] = "debug", [LOG_INFO] = "info", [LOG_WARN] = "warn", [LOG_ERROR] = "error"};
    static const char *const ownerships[] = {[OWNERSHIP_WRITER] = "ObjectWriter",
                                             [OWNERSHIP_PREFERRED] = "BucketOwnerPreferred",
                                             [OWNERSHIP_ENFORCED] = "BucketOwnerEnforced"};

    return s->kind == SETTING_LEVEL       ? levels[value]
           : s->kind == SETTING_OWNERSHIP ? ownerships[value]
           : s->kind == SETTING_SWITCH    ? "on"
           : s->kind == SETTING_NETWORKS  ? "all"
                                          : NULL;
}

static bool word_parse(const struct setting *s, const char *text, uint64_t *out)
{
    for (*out = s->min; *out <= s->max; ++*out) {
        if (strcasecmp(text, word_of(s, *out)) == 0)
            return true;
    }
    return false;
}

static bool value_parse(const struct setting *s, const char *text, uint64_t *out)
{
    switch (s->kind) {
    case SETTING_TIME:
        return str_to_ns(text, out) && *out % 1000 == 0;
    case SETTING_RATE:
    case SETTING_SIZE:
        return str_to_size(text, out);
    case SETTING_COUNT:
        return str_to_u64(text, out);
    case SETTING_PERCENT:
        return percent_parse(text, out);
    case SETTING_LEVEL:
    case SETTING_SWITCH:
    case SETTING_OWNERSHIP:
        return word_parse(s, text, out);
    case SETTING_NETWORKS:
        *out = 1;
        return strcmp(text, "all") == 0 || map_networks_check(text) == NULL;
    }
    return false;
}

/* The word for the value 0, which is outside the range; NULL: there is none. */
static const char *zero_word(const struct setting *s)
{
    return s->has_off ? "off" : s->kind == SETTING_SIZE ? "auto" : NULL;
}

bool setting_parse(const struct setting *s, const char *text, uint64_t *out)
{
    if ((zero_word(s) != NULL && strcasecmp(text, zero_word(s)) == 0) ||
        (s->kind == SETTING_NETWORKS && text[0] == '\0')) {
        *out = 0;
        return true;
    }
    return value_parse(s, text, out) && *out >= s->min && *out <= s->max;
}

struct unit {
    const char *name;
    uint64_t size;
};

/* In the largest unit of which it is a whole number. */
static void unit_format(const struct unit *u, uint64_t value, char *dst, size_t dst_size)
{
    while (value % u->size != 0)
        u++;
    snprintf(dst, dst_size, "%llu%s", (unsigned long long)(value / u->size), u->name);
}

void setting_format(const struct setting *s, uint64_t value, char *dst, size_t dst_size)
{
    static const struct unit times[] = {{"d", DAY},      {"h", HOUR},       {"m", MINUTE},
                                        {"s", NS_PER_S}, {"ms", NS_PER_MS}, {"us", 1000}};
    static const struct unit sizes[] = {
        {"T", MIB << 20}, {"G", MIB << 10}, {"M", MIB}, {"K", 1024}, {"", 1}};
    const char *word = value == 0 && zero_word(s) != NULL ? zero_word(s) : word_of(s, value);

    if (word != NULL)
        snprintf(dst, dst_size, "%s", word);
    else if (s->kind == SETTING_TIME || s->kind == SETTING_RATE || s->kind == SETTING_SIZE)
        unit_format(s->kind == SETTING_TIME ? times : sizes, value, dst, dst_size);
    else
        snprintf(dst, dst_size, "%llu%s", (unsigned long long)value,
                 s->kind == SETTING_PERCENT ? "%" : "");
}

void setting_format_current(const struct map *m, enum setting_id id, char dst[SETTING_TEXT_MAX])
{
    if (settings[id].kind == SETTING_NETWORKS && map_config(m, id) != 0)
        str_copy(dst, SETTING_TEXT_MAX, m->config.networks);
    else
        setting_format(&settings[id], map_config(m, id), dst, SETTING_TEXT_MAX);
}

void setting_takes(const struct setting *s, char *dst, size_t dst_size)
{
    static const char *const kinds[] = {[SETTING_TIME] = "a time",
                                        [SETTING_RATE] = "bytes a second,",
                                        [SETTING_SIZE] = "a size",
                                        [SETTING_COUNT] = "a number",
                                        [SETTING_PERCENT] = "a percentage"};
    char min[SETTING_TEXT_MAX], max[SETTING_TEXT_MAX];

    setting_format(s, s->min, min, sizeof(min));
    setting_format(s, s->max, max, sizeof(max));
    if (s->kind == SETTING_LEVEL)
        snprintf(dst, dst_size, "debug, info, warn or error");
    else if (s->kind == SETTING_SWITCH)
        snprintf(dst, dst_size, "on or off");
    else if (s->kind == SETTING_OWNERSHIP)
        snprintf(dst, dst_size, "ObjectWriter, BucketOwnerPreferred, BucketOwnerEnforced or off");
    else if (s->kind == SETTING_NETWORKS)
        snprintf(dst, dst_size,
                 "networks or addresses such as 10.0.1.0/24,10.0.9.5 (up to 128 characters), all "
                 "or off");
    else if (zero_word(s) != NULL)
        snprintf(dst, dst_size, "%s from %s to %s, or %s", kinds[s->kind], min, max, zero_word(s));
    else
        snprintf(dst, dst_size, "%s from %s to %s", kinds[s->kind], min, max);
}

/* ---- Maps ---- */

static void take(struct setting_values *v, enum setting_id id, uint64_t value)
{
    v->is_set |= (uint64_t)1 << id;
    v->of[id] = value;
}

static void read_row(struct setting_values *v, const struct map_setting *row)
{
    uint64_t value;

    if (strncmp(row->name, prefix, sizeof(prefix) - 1) == 0) {
        const struct setting *s = setting_find(row->name + sizeof(prefix) - 1);
        if (s == NULL || !setting_parse(s, row->value, &value))
            return;
        take(v, (enum setting_id)(s - settings), value);
        if (s->kind == SETTING_NETWORKS)
            str_copy(v->networks, sizeof(v->networks), row->value);
        return;
    }
    for (uint32_t i = 0; i < COUNT_OF(pauses); i++) {
        if (strcmp(row->name, pauses[i]) == 0 && str_to_u64(row->value, &value))
            take(v, (enum setting_id)(SETTINGS + i), value);
    }
}

void settings_read(struct setting_values *v, const struct map_setting *rows, uint32_t count)
{
    *v = (struct setting_values){0};
    for (uint32_t i = 0; i < count; i++)
        read_row(v, &rows[i]);
}
