#include "meta/settings.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/log.h"
#include "base/text.h"
#include "meta/map/map.h"

#define MINUTE (60 * NS_PER_S)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define MIB    ((uint64_t)1 << 20)

const struct setting settings[SETTINGS] = {
    [SETTING_OSD_OUT_AFTER] =
        {"osd.out_after", SETTING_TIME, true, 10 * MINUTE, MINUTE, 30 * DAY,
         "how long a disk may be down before its copies are made on others; "
         "with `off`, that is never done. One that is starting has 2 minutes more for each TB"},
    [SETTING_RECOVERY_COPIES_MAX] = {"recovery.copies_max", SETTING_COUNT, false, 64, 4, 64,
                                     "how many objects each disk copies at once for recovery, at "
                                     "most; one of more than 32 KiB counts as several"},
    [SETTING_RECOVERY_GROUPS_MAX] = {"recovery.groups_max", SETTING_COUNT, false, 8, 1, 8,
                                     "how many placement groups each disk brings up to date at "
                                     "once, at most"},
    [SETTING_RECOVERY_RATE_MAX] = {"recovery.rate_max", SETTING_RATE, true, 0, MIB, MIB << 20,
                                   "how much each disk copies to others in a second, at most; with "
                                   "`off`, as much as clients do not feel"},
    [SETTING_RECOVERY_SLOWDOWN] = {"recovery.slowdown", SETTING_PERCENT, false, 100, 10, 1000,
                                   "how much longer than usual clients' operations may take while "
                                   "copies are made; beyond, fewer are made at once"},
    [SETTING_REBALANCE_GROUPS_MAX] = {"rebalance.groups_max", SETTING_COUNT, false, 4, 1, 8,
                                      "the same as `recovery.groups_max`, for placement groups "
                                      "that have all their copies and only move"},
    [SETTING_POOL_GROUPS_MAX] = {"pool.groups_max", SETTING_COUNT, true, META_PGS_MAX, 128,
                                 META_PGS_MAX,
                                 "how many placement groups a pool may get by splitting those that "
                                 "it has, when its disks become more or larger; with `off`, none "
                                 "is split"},
    [SETTING_SCRUB_PERIOD] = {"scrub.period", SETTING_TIME, true, 14 * DAY, MINUTE, 366 * DAY,
                              "the time in which every block is read and checked once, and copies "
                              "are compared"},
    [SETTING_SCRUB_RATE_MAX] = {"scrub.rate_max", SETTING_RATE, false, 64 * MIB, MIB, MIB << 20,
                                "how much is read from each disk in a second for that"},
    [SETTING_DISK_DEFRAG] = {"disk.defrag", SETTING_PERCENT, true, 10, 1, 100,
                             "about how much of its time a rotating disk that is in use may take "
                             "to join scattered data; an idle one takes what it needs; with "
                             "`off`, none does"},
    [SETTING_DISK_RESERVE] = {"disk.reserve", SETTING_PERCENT, false, 5, 5, 50,
                              "the part of each disk that clients cannot fill: it is kept for "
                              "recovery"},
    [SETTING_DISK_SLOW_OUT] = {"disk.slow_out", SETTING_TIME, true, 30 * NS_PER_S, NS_PER_S, DAY,
                               "how long a disk is left out that is much slower than others, if "
                               "enough copies are left; with `off`, none is"},
    [SETTING_HEALTH_CLOCK_SKEW] = {"health.clock_skew", SETTING_TIME, false, NS_PER_S,
                                   100 * NS_PER_MS, HOUR,
                                   "how far a node's clock may be off before `health` says so"},
    [SETTING_HEALTH_NEARFULL] = {"health.nearfull", SETTING_PERCENT, false, 85, 10, 99,
                                 "how full a disk may be before `health` says so"},
    [SETTING_OPS_SLOW] = {"ops.slow", SETTING_TIME, false, 200 * NS_PER_MS, NS_PER_MS, MINUTE,
                          "operations of clients that take longer are remembered for `debug ops`"},
    [SETTING_LOG_LEVEL] = {"log.level", SETTING_LEVEL, false, LOG_INFO, LOG_DEBUG, LOG_ERROR,
                           "what nodes log"},
    [SETTING_NBD_CONNECTIONS_MAX] =
        {"nbd.connections_max", SETTING_COUNT, false, 16384, 16, 16384,
         "how many NBD clients each node serves at once; a node with little memory "
         "serves fewer, some 370 for each GiB, but 1,024 at least"},
    [SETTING_NFS_CONNECTIONS_MAX] = {"nfs.connections_max", SETTING_COUNT, false, 4096, 16, 4096,
                                     "how many NFS clients each node serves at once"},
    [SETTING_NFS_IDLE] = {"nfs.idle", SETTING_TIME, false, 6 * MINUTE, MINUTE, DAY,
                          "how long an NFS client may say nothing before its connection is closed; "
                          "it connects again by itself"},
    [SETTING_NFS_V4] =
        {"nfs.v4", SETTING_SWITCH, true, 1, 1, 1,
         "whether NFSv4.1 is offered beside NFSv3; an upgrade from 0.1 or 0.2 sets it to `off`, so "
         "that mounts keep their version. Turning it off breaks existing 4.1 mounts"},
    [SETTING_S3_CONNECTIONS_MAX] = {"s3.connections_max", SETTING_COUNT, false, 4096, 16, 4096,
                                    "how many S3 clients each node serves at once, half of them "
                                    "from one address at most"},
    [SETTING_VOLUME_CACHE] = {"volume.cache", SETTING_PERCENT, false, 5, 1, 75,
                              "the part of its host's memory in which each node caches metadata "
                              "and small files of the volumes and buckets that it owns"},
    [SETTING_S3_LIFECYCLE_DAY] = {"s3.lifecycle_day", SETTING_TIME, false, DAY, NS_PER_S, DAY,
                                  "how long a day of S3 lifecycle rules lasts; only for test "
                                  "clusters, since objects in all buckets expire sooner"},
    [SETTING_S3_SHARDS] = {"s3.shards", SETTING_COUNT, true, 0, 1, 32,
                           "over how many volumes, and so nodes, new buckets are spread; existing "
                           "buckets stay where they are"},
    [SETTING_TRASH_KEEP] = {"trash.keep", SETTING_TIME, true, 7 * DAY, MINUTE, 366 * DAY,
                            "how long a deleted image can be had back, if its room is not needed "
                            "before; with `off`, images are deleted at once"},
    [SETTING_READ_NEAR_MAX] =
        {"read.near_max", SETTING_COUNT, true, 128, 1, 4096,
         "how many reads of images each gateway has under way at copies on its own node, in place "
         "of the primaries; with `off`, every read asks the primary, also in coded pools"},
};

static const char prefix[] = "config.";

static const char *const pauses[] = {
    [SETTING_PAUSE_RECOVERY - SETTINGS] = "pause.recovery",
    [SETTING_PAUSE_SCRUB - SETTINGS] = "pause.scrub",
    [SETTING_PAUSE_FLATTEN - SETTINGS] = "pause.flatten",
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

static const char *const levels[] = {
    [LOG_DEBUG] = "debug", [LOG_INFO] = "info", [LOG_WARN] = "warn", [LOG_ERROR] = "error"};

static bool level_parse(const char *text, uint64_t *out)
{
    for (size_t i = 0; i < COUNT_OF(levels); i++) {
        *out = i;
        if (strcasecmp(text, levels[i]) == 0)
            return true;
    }
    return false;
}

static bool value_parse(enum setting_kind kind, const char *text, uint64_t *out)
{
    switch (kind) {
    case SETTING_TIME:
        return str_to_ns(text, out) && *out % 1000 == 0;
    case SETTING_RATE:
        return str_to_size(text, out);
    case SETTING_COUNT:
        return str_to_u64(text, out);
    case SETTING_PERCENT:
        return percent_parse(text, out);
    case SETTING_LEVEL:
        return level_parse(text, out);
    case SETTING_SWITCH:
        *out = 1;
        return strcasecmp(text, "on") == 0;
    }
    return false;
}

bool setting_parse(const struct setting *s, const char *text, uint64_t *out)
{
    if (s->has_off && strcasecmp(text, "off") == 0) {
        *out = 0;
        return true;
    }
    return value_parse(s->kind, text, out) && *out >= s->min && *out <= s->max;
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

    if (s->has_off && value == 0)
        snprintf(dst, dst_size, "off");
    else if (s->kind == SETTING_SWITCH)
        snprintf(dst, dst_size, "on");
    else if (s->kind == SETTING_LEVEL)
        snprintf(dst, dst_size, "%s", levels[value]);
    else if (s->kind == SETTING_TIME || s->kind == SETTING_RATE)
        unit_format(s->kind == SETTING_TIME ? times : sizes, value, dst, dst_size);
    else
        snprintf(dst, dst_size, "%llu%s", (unsigned long long)value,
                 s->kind == SETTING_PERCENT ? "%" : "");
}

void setting_takes(const struct setting *s, char *dst, size_t dst_size)
{
    static const char *const kinds[] = {[SETTING_TIME] = "a time",
                                        [SETTING_RATE] = "bytes a second,",
                                        [SETTING_COUNT] = "a number",
                                        [SETTING_PERCENT] = "a percentage"};
    char min[SETTING_TEXT_MAX], max[SETTING_TEXT_MAX];

    setting_format(s, s->min, min, sizeof(min));
    setting_format(s, s->max, max, sizeof(max));
    if (s->kind == SETTING_LEVEL)
        snprintf(dst, dst_size, "debug, info, warn or error");
    else if (s->kind == SETTING_SWITCH)
        snprintf(dst, dst_size, "on or off");
    else
        snprintf(dst, dst_size, "%s from %s to %s%s", kinds[s->kind], min, max,
                 s->has_off ? ", or off" : "");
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
        if (s != NULL && setting_parse(s, row->value, &value))
            take(v, (enum setting_id)(s - settings), value);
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
