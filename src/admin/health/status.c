#include "admin/health/status.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "client/client.h"
#include "meta/leader/duties.h"
#include "meta/map/map_coverage.h"
#include "meta/recovery_key.h"
#include "volume/damage.h"

static void say(char *dst, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

static void say(char *dst, const char *fmt, ...)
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

/* ---- Where OSDs are ---- */

static uint32_t count_hosts_up(const struct map *m)
{
    uint32_t *locations = map_locations(m, MAP_DOMAIN_HOST), hosts = 0;
    bool *is_counted = mem_zalloc(m->nodes_count + 1);

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_node *n = map_node(m, m->osds[i].node);
        if (n == NULL || !status_osd_is_up(&m->osds[i]))
            continue;
        hosts += !is_counted[locations[n - m->nodes]];
        is_counted[locations[n - m->nodes]] = true;
    }
    free(is_counted);
    free(locations);
    return hosts;
}

void status_say_no_pool(const struct map *m, struct status_no_pool *out)
{
    const uint32_t wanted = m->default_replicas, hosts = count_hosts_up(m);
    char now[24] = "none has";

    if (hosts > 0)
        snprintf(now, sizeof(now), "%u %s", hosts, hosts == 1 ? "has" : "have");
    snprintf(out->why, sizeof(out->why),
             "pool \"default\" is created once %u %s a disk that is up; now %s one", wanted,
             wanted == 1 ? "host has" : "hosts have", now);
    out->action = hosts >= wanted
                      ? "wait a moment; if it was deleted, run skerry pool create default"
                      : "run skerry disk add PATH [--size SIZE] on hosts that have no disk yet; "
                        "with fewer hosts, skerry pool create default --replicas N";
}

/* ---- Placement groups ---- */

bool status_osd_is_up(const struct map_osd *o)
{
    return o != NULL && o->up && !o->failed;
}

struct status_members {
    uint32_t count, osds[META_MEMBERS_MAX];
};

/* Members of S that are up and not on node `without` (0: on any node). */
static struct status_members status_members_up(const struct map *m, const struct map_pg *pg,
                                               uint32_t without)
{
    struct status_members up = {0};

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(m, pg->set[i]);
        if (status_osd_is_up(o) && (without == 0 || o->node != without))
            up.osds[up.count++] = o->id;
    }
    return up;
}

/*
 * One that was split just now begins anew, under the same primary, within milliseconds. Nobody who
 * looks while a pool doubles should be alarmed. If it took longer, another OSD would lead, in a new
 * epoch.
 */
static bool status_pg_serves(const struct map *m, const struct map_pg *pg)
{
    const bool is_just_split = pg->split != 0 && pg->split == pg->epoch;

    return (pg->active || is_just_split) && status_osd_is_up(map_osd(m, pg->primary));
}

enum status_pg status_of_pg(const struct map *m, const struct map_pool *pool,
                            const struct map_pg *pg)
{
    const struct map_coverage c = map_coverage(m, pool, pg);

    if (c.domains < pool->min_size) {
        const struct status_members up = status_members_up(m, pg, 0);
        if (!map_are_enough(m, pool, pg, up.osds, up.count))
            return STATUS_PG_BLOCKED;
    }
    if (!status_pg_serves(m, pg))
        return STATUS_PG_ACTIVATING;
    if (c.vacant > 0 || c.down > 0 || (c.missing > 0 && c.awaited > 0))
        return STATUS_PG_DEGRADED;
    return c.missing > 0 ? STATUS_PG_MISPLACED : STATUS_PG_WHOLE;
}

/* The node whose loss would block this PG, 0 if there is none. */
static uint32_t status_pg_fatal_node(const struct map *m, const struct map_pool *pool,
                                     const struct map_pg *pg)
{
    const bool shares_domains = map_count_domains(m, pool, pg->set, pg->set_count) < pg->set_count;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(m, pg->set[i]);
        if (!status_osd_is_up(o))
            continue;
        const struct status_members left = status_members_up(m, pg, o->node);
        if (left.count < pool->min_size ||
            (shares_domains && !map_are_enough(m, pool, pg, left.osds, left.count)))
            return o->node;
    }
    return 0;
}

static void status_judge_pg(const struct map *m, const struct map_pool *pool,
                            const struct map_pg *pg, struct status_report *r)
{
    const uint32_t node = r->survives_why[0] == '\0' ? status_pg_fatal_node(m, pool, pg) : 0;
    const struct map_node *n = map_node(m, node);

    if (node == 0)
        return;
    const uint32_t up = status_members_up(m, pg, 0).count;
    say(r->survives_why,
        "pg %u.%x of pool \"%s\" has %u in-sync %s up; without node %s, it would %s "
        "than min_size %u",
        pool->id, (unsigned)pg->id, pool->name, up,
        pool->data_shards != 0 ? "shards" : plural(up, "replica", "replicas"),
        n != NULL ? n->name : "?",
        status_members_up(m, pg, node).count < pool->min_size ? "have fewer"
                                                              : "be in fewer failure domains",
        pool->min_size);
}

/* E12, of one more coded PG. */
static void status_count_shards(const struct map_pool *pool, uint32_t up, struct status_report *r)
{
    const int above_k = (int)up - (int)pool->data_shards, above_min = (int)up - (int)pool->min_size;

    if (!r->knows_shards || above_k < r->shards_above_k) {
        r->shards_above_k = above_k;
        str_copy(r->shards_pool, sizeof(r->shards_pool), pool->name);
    }
    if (!r->knows_shards || above_min < r->shards_above_min_size)
        r->shards_above_min_size = above_min;
    r->knows_shards = true;
    r->pgs_bare += above_k == 0;
}

static void status_count_pgs(const struct map *m, struct status_report *r)
{
    uint32_t counts[STATUS_PG_LAST + 1] = {0};

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *pg = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        if (pool == NULL)
            continue;
        enum status_pg state = status_of_pg(m, pool, pg);
        if (state == STATUS_PG_BLOCKED && r->blocked_pool == 0)
            r->blocked_pool = pool->id;
        else if (state == STATUS_PG_BLOCKED && r->blocked_pool != pool->id)
            r->blocks_other_pools = true;
        counts[state]++;
        r->pgs++;
        r->pgs_active += pg->active;
        if (pool->data_shards != 0)
            status_count_shards(pool, status_members_up(m, pg, 0).count, r);
        if (state < STATUS_PG_ACTIVATING)
            status_judge_pg(m, pool, pg, r);
    }
    r->pgs_whole = counts[STATUS_PG_WHOLE];
    r->pgs_misplaced = counts[STATUS_PG_MISPLACED];
    r->pgs_degraded = counts[STATUS_PG_DEGRADED];
    r->pgs_activating = counts[STATUS_PG_ACTIVATING];
    r->pgs_blocked = counts[STATUS_PG_BLOCKED] + counts[STATUS_PG_ACTIVATING];
}

/* ---- Nodes, OSDs, voters ---- */

static void status_check_osds(const struct map *m, struct status_report *r)
{
    char down[STATUS_LIST_MAX] = "", failed[STATUS_LIST_MAX] = "", name[24];
    const struct map_osd *first_down = NULL, *first_failed = NULL;
    uint32_t failed_count = 0;
    bool is_recovering = false;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        is_recovering = is_recovering || o->life == RECOVERY_LIFE_AWAITED;
        if (o->incarnation == 0) {
            r->osds_new++;
            continue;
        }
        r->osds++;
        r->size_bytes += o->size;
        r->osds_up += status_osd_is_up(o);
        failed_count += o->failed;
        snprintf(name, sizeof(name), "osd.%u", o->id);
        if (!status_osd_is_up(o))
            status_list(o->failed ? failed : down, name);
        if (o->failed && first_failed == NULL)
            first_failed = o;
        if (!o->failed && !o->up && first_down == NULL)
            first_down = o;
    }
    if (first_down != NULL) {
        const struct map_node *n = map_node(m, first_down->node);
        struct status_check *c = status_add(r, "OSD_DOWN", STATUS_WARN);
        c->count = r->osds - r->osds_up - failed_count;
        say(c->message, "%u of %u %s down: %s", c->count, COUNTED(r->osds, "OSD"), down);
        say(c->action,
            "start node %.64s, or see skerry status there; if the disk is gone for good, run "
            "skerry osd replace osd.%u PATH, or skerry osd remove osd.%u --lost%s",
            n != NULL ? n->name : "?", first_down->id, first_down->id, status_likewise(c));
        if (is_recovering)
            say(c->action,
                "finish the recovery: join each host under its old name (skerry node list), and "
                "there run skerry disk add PATH for each disk that it does not find");
    }
    if (first_failed != NULL) {
        struct status_check *c = status_add(r, "OSD_FAILED", STATUS_WARN);
        c->count = failed_count;
        say(c->message, "%s a failed device: %s",
            plural(c->count, "this OSD has", "these OSDs have"), failed);
        say(c->action, "replace the disk: skerry osd replace osd.%u PATH%s", first_failed->id,
            status_likewise(c));
    }
}

/* ---- Room ---- */

static void status_check_refused(const struct status_input *in, struct status_report *r)
{
    uint32_t count = 0;
    const struct status_use *first = NULL;

    for (uint32_t i = 0; i < in->uses_count; i++) {
        if (in->uses[i].refused == NULL)
            continue;
        count++;
        first = first != NULL ? first : &in->uses[i];
    }
    if (first == NULL)
        return;
    struct status_check *c = status_add(r, "DISK_REFUSED", STATUS_WARN);
    c->count = count;
    say(c->message, "this node does not serve osd.%u%s: %.200s", first->osd,
        count > 1 ? " and others" : "", first->refused);
    /* A truncated path could name another disk. */
    const char *path = strlen(first->path) < STATUS_TEXT_MAX / 2 ? first->path : "PATH";
    if (first->error == -ENOENT)
        say(c->action,
            "bring it back; if its log device has moved, run skerry store set-log %s LOG", path);
    else if (first->error == -ENOKEY)
        say(c->action,
            "restore the key; the node retries by itself, or at once with skerry disk add %s",
            path);
    else if (first->error == -ETIMEDOUT)
        say(c->action,
            "repair the device or its mount (see dmesg); the node retries by itself, or at once "
            "with skerry disk add %s",
            path);
    else if (first->error == -EBUSY)
        say(c->action,
            "stop whatever else uses it, and add it on the node that should serve it; on this one: "
            "skerry disk add %s",
            path);
    else
        say(c->action, "read the node's log; or stop the node and run skerry store check %s", path);
}

/* What the disks of this node say of others, each once. */
static void status_check_slow(const struct status_input *in, struct status_report *r)
{
    const struct status_use *worst = NULL;
    char slow[STATUS_LIST_MAX] = "", name[24];

    for (uint32_t i = 0; i < in->uses_count; i++) {
        const struct status_use *u = &in->uses[i];
        bool again = false;
        for (uint32_t k = 0; k < i; k++)
            again = again || in->uses[k].slow_osd == u->slow_osd;
        if (u->slow_osd == 0)
            continue;
        if (worst == NULL || u->slow_ns > worst->slow_ns)
            worst = u;
        snprintf(name, sizeof(name), "osd.%u", u->slow_osd);
        if (!again)
            status_list(slow, name);
    }
    if (worst == NULL)
        return;
    struct status_check *c = status_add(r, "OSD_SLOW", STATUS_WARN);
    say(c->message,
        "bypassed where enough other replicas remain, because a write takes up to %llu ms there "
        "and %llu ms elsewhere: %s",
        (unsigned long long)(worst->slow_ns / 1000000),
        (unsigned long long)(worst->usual_ns / 1000000), slow);
    say(c->action, "check the disk, and what else uses it; it is used again automatically once it "
                   "is fast enough");
}

static void status_check_certificate(const struct status_input *in, struct status_report *r)
{
    if (in->certificate_end_s == 0 || in->certificate_end_s >= in->now_ms / 1000)
        return;
    struct status_check *c = status_add(r, "CERTIFICATE_EXPIRED", STATUS_WARN);
    say(c->message, "this node's certificate has expired, so clients refuse it");
    say(c->action, "replace the files named under [tls] in its node file; no restart is needed");
}

static void status_count_local(const struct status_use *u, struct status_report *r)
{
    r->local_osds++;
    r->local_size_bytes += u->data_bytes;
    r->local_used_bytes += u->data_bytes - u->free_bytes;
    r->local_full += u->full;
}

static bool is_nearly_full(const struct map *m, uint64_t left, uint64_t total)
{
    return left * 100 <= total * (100 - map_config(m, SETTING_HEALTH_NEARFULL));
}

/* A reserve beyond the threshold's margin would make a disk full without a warning, so it is left out. */
static bool disk_is_nearly_full(const struct map *m, const struct status_use *u)
{
    const uint64_t reserve =
        is_nearly_full(m, u->reserve_bytes, u->data_bytes) ? 0 : u->reserve_bytes;

    return u->free_bytes <= reserve ||
           is_nearly_full(m, u->free_bytes - reserve, u->data_bytes - reserve);
}

static void status_check_room(const struct status_input *in, struct status_report *r)
{
    char full[STATUS_LIST_MAX] = "", nearly[STATUS_LIST_MAX] = "", name[32];

    for (uint32_t i = 0; i < in->uses_count; i++) {
        const struct status_use *u = &in->uses[i];
        if (u->refused != NULL)
            continue;
        if (!u->is_remote)
            status_count_local(u, r);
        r->osds_full += u->full;
        bool log = u->small_total > 0 && is_nearly_full(in->map, u->small_left, u->small_total);
        snprintf(name, sizeof(name), "osd.%u", u->osd);
        if (u->full)
            status_list(full, name);
        else if (disk_is_nearly_full(in->map, u))
            status_list(nearly, name);
        else if (log)
            status_list(nearly, strcat(name, " (its log)"));
    }
    if (full[0] != '\0') {
        struct status_check *c = status_add(r, "FULL", STATUS_ERROR);
        c->count = r->osds_full;
        say(c->message,
            "disks are full: %s; new data is refused there, block overwrites still work", full);
        say(c->action,
            "%s%sdelete images%s, or add disks with skerry disk add PATH on each host that has a "
            "full one",
            map_has_trash(in->map) ? "empty the trash (skerry trash purge --all), " : "",
            in->map->snapshots_count > 0 ? "delete snapshots, then " : "",
            in->map->volumes_count > 0 ? ", files or objects" : "");
    }
    if (nearly[0] != '\0') {
        struct status_check *c = status_add(r, "NEARFULL", STATUS_WARN);
        say(c->message, "at least %d %% full: %s",
            (int)map_config(in->map, SETTING_HEALTH_NEARFULL), nearly);
        say(c->action,
            "add disks with skerry disk add PATH, or delete something, before they are full");
    }
}

static void status_check_nodes(const struct status_input *in, struct status_report *r)
{
    char down[STATUS_LIST_MAX] = "";
    const char *first = NULL;

    for (uint32_t i = 0; i < in->map->nodes_count; i++) {
        const struct map_node *n = &in->map->nodes[i];
        if (n->incarnation == 0) {
            r->nodes_new++;
            continue;
        }
        r->nodes++;
        if (in->node_is_up(in->arg, n->id)) {
            r->nodes_up++;
            continue;
        }
        status_list(down, n->name);
        first = first != NULL ? first : n->name;
    }
    if (first != NULL) {
        struct status_check *c = status_add(r, "NODE_DOWN", STATUS_WARN);
        c->count = r->nodes - r->nodes_up;
        say(c->message, "%u of %u nodes down: %s", r->nodes - r->nodes_up, r->nodes, down);
        say(c->action,
            "start it on its host: systemctl start skerry (or skerry node --dir DIR); if it is "
            "lost for "
            "good, run skerry node remove %s --lost%s",
            first, status_likewise(c));
    }
}

static void status_check_voters(const struct status_input *in, struct status_report *r)
{
    char stuck[STATUS_LIST_MAX] = "";
    uint32_t count = 0;

    for (uint32_t i = 0; i < in->raft->members_count; i++) {
        const struct raft_core_member *member = &in->raft->members[i];
        const struct map_node *n = map_node(in->map, member->id);
        if (n == NULL || member->role != RAFT_CORE_VOTER || !member->is_stuck ||
            !in->node_is_up(in->arg, n->id))
            continue;
        status_list(stuck, n->name);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "VOTER_STUCK", STATUS_WARN);
    c->count = count;
    say(c->message, "%u %s running, but cannot persist changes: %s", count,
        plural(count, "voter is", "voters are"), stuck);
    say(c->action, "check the disk that holds its node directory (see dmesg)");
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
    say(c->message, "clocks differ: %s, compared with %s", off, middle->name);
    say(c->action, "set the clock, and let chrony or systemd-timesyncd keep it right: a node whose "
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
    say(c->message, "S3 objects expire early: a day of lifecycle rules lasts %s", time);
    say(c->action, "unless this is a test cluster, run skerry config unset s3.lifecycle_day");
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
    const char *first = NULL;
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
        if (count++ == 0)
            first = n->name;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "NODE_COPIED", STATUS_WARN);
    c->count = count;
    say(c->message, "a copy of a node's directory was started, and refused: %s", copies);
    say(c->action,
        "delete that copy; if the original is gone, run skerry node remove %s --lost and let the "
        "host join again%s",
        first, status_likewise(c));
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
    say(c->message, "writes are waiting for space: %s", images);
    const struct map_pool *pool = map_pool(in->map, image->pool);
    if (pool != NULL && pool->quota != 0)
        say(c->action,
            "see skerry df; then delete data, add a disk, or raise the quota: skerry pool set %s "
            "--quota SIZE",
            pool->name);
    else
        say(c->action, "see skerry df; then delete data, or add a disk");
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
    say(c->message, "cached writes were acknowledged and then lost: %s", images);
    say(c->action, "restart the guest or program that wrote them, and check its file system; then "
                   "run skerry health mute WRITES_LOST");
}

/* Likewise. Which of the images that share data have the block, nobody knows without reading them. */
static uint32_t status_list_damaged(const struct status_input *in, const char *prefix,
                                    char images[STATUS_LIST_MAX])
{
    const struct map *m = in->map;
    char name[MAP_SUBJECT_MAX];
    uint32_t count = 0;
    uint64_t root;

    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        if (!status_is_told(in, t, prefix, &root))
            continue;
        for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
            if (i->root != root)
                continue;
            map_subject(m, i, name);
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
         "start what is down, or"},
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
        say(c->message, "%s, in one of these or its snapshots: %s", kinds[i].what, images);
        say(c->action, "%s see skerry health explain %s", kinds[i].action, kinds[i].code);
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
    say(c->message, "damaged volume database: %s", volumes);
    say(c->action,
        "start any disk that is down; otherwise run skerry volume salvage %.128s --dry-run%s", last,
        status_likewise(c));
}

/* Counts them, and lists those that do not answer. */
static void status_count_voters(const struct status_input *in, struct status_report *r,
                                char missing[STATUS_LIST_MAX])
{
    missing[0] = '\0';
    for (uint32_t i = 0; i < in->raft->members_count; i++) {
        const struct raft_core_member *member = &in->raft->members[i];
        const struct map_node *n = map_node(in->map, member->id);
        char number[24];
        if (member->role != RAFT_CORE_VOTER)
            continue;
        r->voters++;
        if (in->node_is_up(in->arg, member->id) && !member->is_stuck) {
            r->voters_up++;
            continue;
        }
        snprintf(number, sizeof(number), "node.%u", member->id);
        status_list(missing, n != NULL ? n->name : number);
    }
}

bool status_is_cut_off(const struct status_input *in)
{
    struct status_report r = {0};
    char missing[STATUS_LIST_MAX];

    status_count_voters(in, &r, missing);
    return in->raft->leader == 0 && r.voters_up <= r.voters / 2;
}

/* ---- The two questions ---- */

static void status_no_quorum(const struct map *m, const char *missing, struct status_report *r)
{
    struct status_check *c = status_add(r, "NO_QUORUM", STATUS_ERROR);

    say(r->writable_why, "this node sees no leader");
    if (r->voters_up > r->voters / 2) {
        say(c->message, "this node sees no leader, with %u of %u voters reachable", r->voters_up,
            r->voters);
        say(c->action,
            "wait a moment: a leader is being elected. If this lasts, start the other nodes");
        return;
    }
    say(c->message, "this node sees no leader; %u of %u voters %s not answer it: %s",
        r->voters - r->voters_up, r->voters, plural(r->voters - r->voters_up, "does", "do"),
        missing);
    say(c->action,
        "start a majority of the %u voters (if their addresses have changed: set "
        "[net] contacts in the node file; if they are lost for good: skerry "
        "help recover); %s",
        r->voters,
        m->revision == 0 ? "until then, this one shows no nodes, disks or images"
                         : "until then, what this one shows may be out of date");
}

static void status_no_pool(const struct map *m, struct status_report *r)
{
    struct status_check *c = status_add(r, "NO_POOL", STATUS_WARN);
    struct status_no_pool no_pool;

    status_say_no_pool(m, &no_pool);
    say(c->message, "there is no pool yet: %s", no_pool.why);
    say(c->action, "%s", no_pool.action);
    say(r->writable_why, "there is no pool yet");
}

static bool has_domain_for_each_copy(const struct map *m, const struct map_pool *pool)
{
    uint32_t osds[META_MEMBERS_MAX], count = 0;

    for (uint32_t i = 0; i < m->osds_count && count < pool->replicas; i++) {
        const struct map_osd *o = &m->osds[i];
        const struct map_node *n = map_node(m, o->node);
        if (!status_osd_is_up(o) || n == NULL || map_osd_share(o, n) == 0 ||
            !map_pool_takes(pool, o))
            continue;
        osds[count] = o->id;
        count = map_count_domains(m, pool, osds, count + 1);
    }
    return count == pool->replicas;
}

/* There are fewer hosts with disks than copies, and nobody is waited for any more. */
static bool status_lacks_hosts(const struct map *m, struct status_report *r)
{
    uint32_t judged = 0;

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *g = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        if (pool == NULL || pool->id == judged || g->target_count == 0)
            continue;
        const struct map_coverage c = map_coverage(m, pool, g);
        if (c.missing <= c.arriving)
            continue;
        if (!has_domain_for_each_copy(m, pool)) /* else placement is still to come */
            return status_find(r, "OSD_DOWN") == NULL;
        judged = pool->id;
    }
    return false;
}

/* A PG is active below min_size only if no disk had space for another member. */
static bool status_has_read_only_pg(const struct map *m)
{
    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        if (pool != NULL && pg->active && pg->set_count < pool->min_size)
            return true;
    }
    return false;
}

static void status_blocked(const struct map *m, struct status_report *r)
{
    struct status_check *c = status_add(r, "PG_BLOCKED", STATUS_ERROR);
    uint32_t stuck = r->pgs_blocked - r->pgs_activating;

    if (stuck == 0) {
        say(r->writable_why, "%u of %u %s %s being activated, with no active primary yet",
            r->pgs_blocked, COUNTED(r->pgs, "placement group"),
            plural(r->pgs_blocked, "is", "are"));
        say(c->action, "%s",
            status_find(r, "PG_IN_DOUBT") != NULL ? "see PG_IN_DOUBT" : "wait a few seconds");
    } else {
        const struct map_pool *first = map_pool(m, r->blocked_pool);
        const struct map_pool *pool = m->pools_count > 1 && !r->blocks_other_pools ? first : NULL;
        const char *others = r->blocks_other_pools ? "; other pools are blocked too" : "";
        say(r->writable_why, "%u of %u %s %s too few replicas or shards up%s%.64s%s", stuck,
            COUNTED(r->pgs, "placement group"), plural(stuck, "has", "have"),
            pool != NULL ? ", all in pool " : "", pool != NULL ? pool->name : "",
            r->pgs_activating > 0 ? ", and others are being activated" : "");
        if (status_lacks_hosts(m, r))
            say(c->action,
                "run skerry disk add on more hosts, or accept writes with fewer replicas: skerry "
                "pool set %s --min-size N%s",
                first->name, others);
        else if (status_has_read_only_pg(m))
            say(c->action,
                "no disk has space to rebuild them: bring disks back, add one, or delete an "
                "image or volume; to delete files or objects, first lower min_size: skerry pool "
                "set %s --min-size N%s",
                first->name, others);
        else
            say(c->action, "start the nodes that are down, or bring disks back; skerry osd list "
                           "shows which are missing");
    }
    say(c->message, "%.200s", r->writable_why);
}

void status_append_rebuild(const struct map *m, char *text, size_t size)
{
    const uint64_t ms = map_config(m, SETTING_OSD_OUT_AFTER) / NS_PER_MS;
    const size_t len = strlen(text);
    char time[32];

    ms_to_str(ms, time, sizeof(time));
    if (ms == 0)
        snprintf(text + len, size - len, "; nothing is rebuilt, as osd.out_after is off");
    else
        snprintf(text + len, size - len, "; a rebuild starts after %s, if a host is spare", time);
}

static void status_check_parity(struct status_report *r)
{
    if (r->pgs_bare == 0)
        return;
    const bool knows_pool = r->shards_above_k == 0;
    struct status_check *c = status_add(r, "NO_PARITY", STATUS_WARN);
    say(c->message,
        "%u erasure-coded placement %s no shard to spare: one more bad disk or block loses "
        "data%s%s",
        r->pgs_bare, plural(r->pgs_bare, "group has", "groups have"),
        knows_pool ? ", as in pool " : "", knows_pool ? r->shards_pool : "");
    say(c->action, "start what is down, or replace it; stop nothing else meanwhile");
}

/* PGs in this state that accept writes in fewer domains than min_size, as map_are_enough() lets them. */
static void status_say_narrow(const struct map *m, enum status_pg state, struct status_check *c)
{
    const size_t len = strlen(c->message);
    uint32_t count = 0;

    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        count += pool != NULL && map_coverage(m, pool, g).domains < pool->min_size &&
                 status_of_pg(m, pool, g) == state;
    }
    if (count > 0)
        snprintf(c->message + len, sizeof(c->message) - len,
                 "; %u %s writes in fewer failure domains than min_size", count,
                 plural(count, "accepts", "accept"));
}

static void status_advise_recovery(const struct map *m, struct status_report *r,
                                   struct status_check *c, const char *otherwise)
{
    if (status_find(r, "OSD_DOWN") != NULL) {
        say(c->action, "start what is down");
        status_append_rebuild(m, c->action, sizeof(c->action));
    } else if (map_config(m, SETTING_PAUSE_RECOVERY) != 0) {
        say(c->action, "recovery is paused: run skerry jobs resume recovery");
    } else if (status_lacks_hosts(m, r)) {
        say(c->action,
            "run skerry disk add on more hosts: there are too few for all replicas or shards");
    } else {
        say(c->action, "%s", otherwise);
    }
}

static void status_check_redundancy(const struct map *m, struct status_report *r)
{
    if (r->pgs_degraded > 0) {
        struct status_check *c = status_add(r, "PG_DEGRADED", STATUS_WARN);
        say(c->message, "%u of %u %s %s missing a replica or shard", r->pgs_degraded,
            COUNTED(r->pgs, "placement group"), plural(r->pgs_degraded, "is", "are"));
        status_say_narrow(m, STATUS_PG_DEGRADED, c);
        status_advise_recovery(m, r, c, "wait: recovery is in progress");
    }
    if (r->pgs_misplaced > 0) {
        struct status_check *c = status_add(r, "PG_MISPLACED", STATUS_WARN);
        say(c->message, "%u of %u %s %s two replicas or shards in one failure domain",
            r->pgs_misplaced, COUNTED(r->pgs, "placement group"),
            plural(r->pgs_misplaced, "has", "have"));
        status_say_narrow(m, STATUS_PG_MISPLACED, c);
        status_advise_recovery(m, r, c,
                               "wait: data is being moved; until then, one failure can take both");
    }
}

static void status_judge_writable(const struct status_input *in, const char *missing,
                                  struct status_report *r)
{
    if (in->raft->leader == 0) {
        status_no_quorum(in->map, missing, r);
    } else if (status_find(r, "VOTER_STUCK") != NULL && r->voters_up <= r->voters / 2) {
        struct status_check *c = status_add(r, "NO_QUORUM", STATUS_ERROR);
        say(r->writable_why, "too few voters can persist changes");
        say(c->message, "only %u of %u voters can persist changes; missing: %s", r->voters_up,
            r->voters, missing);
        say(c->action, "start what is down, and see VOTER_STUCK");
    } else if (r->pgs == 0) {
        status_no_pool(in->map, r);
    } else if (r->pgs_blocked > 0) {
        status_blocked(in->map, r);
    } else {
        r->writable = true;
        say(r->writable_why, "every placement group is active%s",
            r->osds_full > 0 ? ", but full disks only accept overwrites" : "");
    }
    r->knows_shards = r->knows_shards && status_find(r, "NO_QUORUM") == NULL;
    status_check_parity(r);
    status_check_redundancy(in->map, r);
}

static void status_judge_survives(struct status_report *r)
{
    uint32_t majority = r->voters / 2 + 1;
    if (!r->writable) {
        say(r->survives_why, "the cluster is not writable now");
    } else if (r->survives_why[0] != '\0') {
        return; /* a PG would be blocked, and it says which */
    } else if (r->voters_up < majority + 1) {
        say(r->survives_why,
            "%u of %u %s %s up; with one fewer, there is no majority, and nothing can be changed",
            r->voters_up, COUNTED(r->voters, "voter"), plural(r->voters_up, "is", "are"));
    } else if (status_find(r, "NVME_ONE_PATH") != NULL) {
        say(r->survives_why, "an NVMe host would lose its only path");
    } else {
        r->survives = true;
        say(r->survives_why,
            "whichever node fails next, every placement group keeps enough replicas, and %u of %u "
            "voters remain",
            r->voters_up - 1, r->voters);
    }
}

/* ---- What somebody knows already ---- */

void status_mute_name(const char *code, char dst[STATUS_MUTE_MAX])
{
    snprintf(dst, STATUS_MUTE_MAX, "mute.%s", code);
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
    status_check_osds(in->map, out);
    status_check_refused(in, out);
    status_check_slow(in, out);
    status_check_certificate(in, out);
    status_check_host_keys(in, out);
    status_check_room(in, out);
    status_check_pools(in, out);
    status_count_pgs(in->map, out);
    status_judge_writable(in, missing, out);
    status_judge_survives(out);
    status_blame_links(out);
    status_judge_health(in, out);
    status_find_causes(in, out);
}
