#include "admin/health/status.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/health/status_rdma.h"
#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "client/client.h"
#include "meta/leader/duties.h"
#include "meta/map/readers.h"
#include "meta/record_kind.h"
#include "volume/damage.h"

void status_say(char dst[STATUS_TEXT_MAX], const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(dst, STATUS_TEXT_MAX, fmt, args);
    va_end(args);
}

const char *status_severity_name(enum status_severity severity)
{
    static const char *const names[] = {"ok", "warn", "error"};
    return names[severity];
}

struct status_check *status_add(struct status_report *r, const char *code,
                                enum status_severity severity)
{
    check(r->checks_count < STATUS_CHECKS_MAX);
    struct status_check *c = &r->checks[r->checks_count++];
    c->code = code;
    c->severity = severity;
    c->count = 1;
    return c;
}

struct status_check *status_find(struct status_report *r, const char *code)
{
    for (uint32_t i = 0; i < r->checks_count; i++)
        if (strcmp(r->checks[i].code, code) == 0)
            return &r->checks[i];
    return NULL;
}

void status_list(char *list, const char *name)
{
    size_t len = strlen(list);

    if (len + strlen(name) + sizeof(", ...") <= STATUS_LIST_MAX)
        snprintf(list + len, STATUS_LIST_MAX - len, "%s%s", len > 0 ? ", " : "", name);
    else if (len < 4 || strcmp(list + len - 3, "...") != 0)
        snprintf(list + len, STATUS_LIST_MAX - len, "%s...", len > 0 ? ", " : "");
}

const char *status_likewise(const struct status_check *c)
{
    return plural(c->count, "", "; likewise for the rest");
}

static void status_check_certificate(const struct status_input *in, struct status_report *r)
{
    if (in->certificate_end_s == 0 || in->certificate_end_s >= in->now_ms / 1000)
        return;
    struct status_check *c = status_add(r, "CERTIFICATE_EXPIRED", STATUS_WARN);
    status_say(c->message, "this node's certificate has expired, so clients refuse it");
    status_say(c->action,
               "replace the files named under [tls] in its node file; no restart is needed");
}

static void status_check_clocks(const struct status_input *in, struct status_report *r)
{
    const struct map_node *middle =
        in->clocks != NULL ? map_node(in->map, in->clocks->middle) : NULL;
    char off[STATUS_LIST_MAX] = "", text[META_NAME_MAX + 48], time[32];
    uint32_t count = 0;

    for (uint32_t i = 0; middle != NULL && i < in->clocks->off_count; i++) {
        const struct clock_off *o = &in->clocks->off[i];
        const struct map_node *n = map_node(in->map, o->node);
        if (n == NULL)
            continue;
        ms_to_str((uint64_t)llabs(o->ahead_ms), time, sizeof(time));
        snprintf(text, sizeof(text), "%s is %s %s", n->name, time,
                 o->ahead_ms > 0 ? "ahead" : "behind");
        status_list(off, text);
        count++;
    }
    if (off[0] == '\0')
        return;
    struct status_check *c = status_add(r, "CLOCK_SKEW", STATUS_WARN);
    c->count = count;
    status_say(c->message, "clocks differ: %s, compared with %s", off, middle->name);
    status_say(c->action,
               "set the clock, and let chrony or systemd-timesyncd keep it right: a node whose "
               "clock is wrong refuses S3 signatures, and gives files wrong times");
}

static void status_check_lifecycle_day(const struct map *m, struct status_report *r)
{
    const uint64_t day_ns = map_config(m, SETTING_S3_LIFECYCLE_DAY);
    char time[32];

    if (day_ns == settings[SETTING_S3_LIFECYCLE_DAY].usual)
        return;
    struct status_check *c = status_add(r, "LIFECYCLE_DAY_SHORT", STATUS_WARN);
    ms_to_str(day_ns / NS_PER_MS, time, sizeof(time));
    status_say(c->message, "S3 objects expire early: a day of lifecycle rules lasts %s", time);
    status_say(c->action,
               "unless this is a test cluster, run skerry config unset s3.lifecycle_day");
}

/* Is this a setting of that kind, and not over yet? `id`: the number that follows in its name. */
static bool status_is_told(const struct status_input *in, const struct map_setting *t,
                           const char *kind, uint64_t *id)
{
    const size_t len = strlen(kind);

    return strncmp(t->name, kind, len) == 0 && t->until_ms > in->now_ms &&
           str_to_u64(t->name + len, id);
}

/* Whoever refused it has told the cluster, which forgets it after a day. */
static void status_check_copies(const struct status_input *in, struct status_report *r)
{
    char copies[STATUS_LIST_MAX] = "", text[2 * META_NAME_MAX + 8];
    bool are_originals_up = true;
    uint32_t count = 0;
    uint64_t id;

    for (uint32_t i = 0; i < in->map->settings_count; i++) {
        const struct map_setting *t = &in->map->settings[i];
        if (!status_is_told(in, t, META_COPY_SETTING, &id))
            continue;
        const struct map_node *n = map_node(in->map, (uint32_t)id);
        if (n == NULL)
            continue;
        snprintf(text, sizeof(text), "of %s at %s", n->name, t->value);
        status_list(copies, text);
        count++;
        are_originals_up &= in->node_is_up(in->arg, n->id);
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "NODE_COPIED", STATUS_WARN);
    c->count = count;
    status_say(c->message, "a copy of a node's directory was started, and refused: %s", copies);
    status_say(c->action, "delete that copy%s%s",
               are_originals_up
                   ? ""
                   : ", unless the original is gone: see skerry health explain NODE_COPIED",
               status_likewise(c));
}

/* The images that clients have reported under this prefix, each with its host. `last` may be NULL. */
static uint32_t status_list_reported(const struct status_input *in, const char *prefix,
                                     char images[STATUS_LIST_MAX], const struct map_image **last)
{
    char text[STATUS_LIST_MAX];
    uint32_t count = 0;
    uint64_t id;

    for (uint32_t i = 0; i < in->map->settings_count; i++) {
        const struct map_setting *t = &in->map->settings[i];
        if (!status_is_told(in, t, prefix, &id))
            continue;
        const struct map_image *image = map_image(in->map, id);
        if (image == NULL)
            continue;
        snprintf(text, sizeof(text), "%.128s (%.40s)", image->name, t->value);
        status_list(images, text);
        if (last != NULL)
            *last = image;
        count++;
    }
    return count;
}

static void status_check_space_waits(const struct status_input *in, struct status_report *r)
{
    char images[STATUS_LIST_MAX] = "";
    const struct map_image *image = NULL;
    const uint32_t count = status_list_reported(in, META_SPACE_SETTING, images, &image);

    if (count == 0)
        return;
    struct status_check *c = status_add(r, "WRITES_WAITING", STATUS_WARN);
    c->count = count;
    status_say(c->message, "writes are waiting for space: %s", images);
    const struct map_pool *pool = map_pool(in->map, image->pool);
    if (pool != NULL && pool->quota != 0)
        status_say(
            c->action,
            "see skerry df; then delete data, add a disk, or raise the quota: skerry pool set %s "
            "--quota SIZE",
            pool->name);
    else
        status_say(c->action, "see skerry df; then delete data, or add a disk");
}

/* Whoever lost them has told the cluster, which forgets it after a day. */
static void status_check_losses(const struct status_input *in, struct status_report *r)
{
    char images[STATUS_LIST_MAX] = "";
    const uint32_t count = status_list_reported(in, META_LOSS_SETTING, images, NULL);

    if (count == 0)
        return;
    struct status_check *c = status_add(r, "WRITES_LOST", STATUS_WARN);
    c->count = count;
    status_say(c->message, "cached writes were acknowledged and then lost: %s", images);
    status_say(c->action,
               "restart the guest or program that wrote them, and check its file system; then "
               "run skerry health mute WRITES_LOST");
}

/* Likewise. Which of the images that share data have the block, nobody knows without reading them. */
static uint32_t status_list_damaged(const struct status_input *in, const char *prefix,
                                    char images[STATUS_LIST_MAX])
{
    const struct map *m = in->map;
    char name[READERS_NAME_MAX];
    uint32_t count = 0;
    uint64_t root;

    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        if (!status_is_told(in, t, prefix, &root))
            continue;
        for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
            if (i->root != root)
                continue;
            readers_name(m, i, name);
            status_list(images, name);
            count++;
        }
    }
    return count;
}

static void status_check_damage(const struct status_input *in, struct status_report *r)
{
    static const struct {
        const char *setting, *code, *what, *action;
    } kinds[] = {
        {META_UNREADABLE_SETTING, "DATA_UNREADABLE", "a block is unreadable on every disk",
         "bring back any disk that skerry osd list shows as down, or"},
        {META_DIFFERS_SETTING, "DATA_DIFFERS", "disks disagree about data",
         "compare it with a backup;"},
    };

    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        char images[STATUS_LIST_MAX] = "";
        const uint32_t count = status_list_damaged(in, kinds[i].setting, images);
        if (count == 0)
            continue;
        struct status_check *c = status_add(r, kinds[i].code, STATUS_WARN);
        c->count = count;
        status_say(c->message, "%s, in one of these or its snapshots: %s", kinds[i].what, images);
        status_say(c->action, "%s see skerry health explain %s", kinds[i].action, kinds[i].code);
    }
}

static void status_check_damaged_volumes(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    char volumes[STATUS_LIST_MAX] = "";
    const char *last = NULL;
    uint32_t count = 0;

    for (const struct map_volume *v = m->volumes; v < m->volumes + m->volumes_count; v++) {
        if (!damage_is_marked(m, DAMAGE_FOUND, v->id, in->now_ms))
            continue;
        status_list(volumes, v->name);
        last = v->name;
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "VOLUME_DAMAGED", STATUS_ERROR);
    c->count = count;
    status_say(c->message, "damaged volume database: %s", volumes);
    status_say(
        c->action,
        "start any disk that is down; otherwise run skerry volume salvage %.128s --dry-run%s", last,
        status_likewise(c));
}

/* ---- Writable ---- */

static void status_judge_writable(const struct status_input *in, const char *missing,
                                  struct status_report *r)
{
    if (in->raft->leader == 0) {
        status_no_quorum(in->map, missing, r);
    } else if (status_find(r, "VOTER_STUCK") != NULL && r->voters_up <= r->voters / 2) {
        struct status_check *c = status_add(r, "NO_QUORUM", STATUS_ERROR);
        status_say(r->writable_why, "too few voters can persist changes");
        status_say(c->message, "only %u of %u voters can persist changes; missing: %s",
                   r->voters_up, r->voters, missing);
        status_say(c->action, "%ssee VOTER_STUCK",
                   r->nodes_up < r->nodes ? "start the nodes that are down, and " : "");
    } else if (r->pgs == 0) {
        status_no_pool(in->map, r);
    } else if (r->pgs_blocked > 0) {
        status_blocked(in->map, r);
    } else {
        r->writable = true;
        status_say(r->writable_why, "every placement group is active%s",
                   r->osds_full > 0 ? ", but full disks only accept overwrites" : "");
    }
    r->knows_shards = r->knows_shards && status_find(r, "NO_QUORUM") == NULL;
    status_check_missed(in->map, r);
    status_check_parity(r);
    status_check_redundancy(in->map, r);
}

/* ---- What somebody knows already ---- */

void status_mute_name(const char *code, char dst[STATUS_MUTE_MAX])
{
    snprintf(dst, STATUS_MUTE_MAX, MUTE_SETTING_PREFIX "%s", code);
}

uint64_t status_muted_until(const struct map *m, const char *code, uint64_t count, uint64_t now_ms)
{
    char name[STATUS_MUTE_MAX];
    uint64_t most = 0;

    status_mute_name(code, name);
    const struct map_setting *mute = map_setting(m, name);
    const bool is_muted = mute != NULL && mute->until_ms > now_ms &&
                          str_to_u64(mute->value, &most) && (most == 0 || count <= most);
    return is_muted ? mute->until_ms : 0;
}

static void status_judge_health(const struct status_input *in, struct status_report *r)
{
    for (uint32_t i = 0; i < r->checks_count; i++) {
        struct status_check *c = &r->checks[i];
        c->muted_until_ms = status_muted_until(in->map, c->code, c->count, in->now_ms);
        if (c->muted_until_ms == 0 && c->severity > r->health)
            r->health = c->severity;
    }
}

void status_make(const struct status_input *in, struct status_report *out)
{
    char missing[STATUS_LIST_MAX];

    memset(out, 0, sizeof(*out));
    out->recovery_objects_left = in->recovery_objects_left;
    out->recovery_bytes_left = in->recovery_bytes_left;
    out->recovery_eta_s = UINT64_MAX;
    if (in->recovery_objects_left == 0)
        out->recovery_eta_s = 0;
    else if (in->recovery_rate_milli > 0)
        out->recovery_eta_s = in->recovery_objects_left * 1000 / in->recovery_rate_milli + 1;
    out->volumes = in->map->volumes_count;
    for (uint32_t i = 0; i < in->map->images_count; i++)
        out->images += map_image_is_device(&in->map->images[i]);
    status_check_watched(in, out);
    status_check_nodes(in, out);
    status_check_voters(in, out);
    status_check_listeners(in, out);
    status_check_clocks(in, out);
    status_check_copies(in, out);
    status_check_held_up_jobs(in->map, out);
    status_check_schedules(in, out);
    status_check_backups(in, out);
    status_check_space_waits(in, out);
    status_check_losses(in, out);
    status_check_sessions(in, out);
    status_check_damaged_volumes(in, out);
    status_check_damage(in, out);
    status_check_pauses(in, out);
    status_check_lifecycle_day(in->map, out);
    status_count_voters(in, out, missing);
    status_check_disk_keys(in, out);
    status_check_osds(in, out);
    status_check_refused(in, out);
    status_check_slow(in, out);
    status_check_certificate(in, out);
    status_check_host_keys(in, out);
    status_check_rdma(in, out);
    status_check_room(in, out);
    status_check_pools(in, out);
    status_count_pgs(in->map, out);
    status_judge_writable(in, missing, out);
    status_judge_survives(in, out);
    status_blame_links(out);
    status_judge_health(in, out);
    status_find_causes(in, out);
}
