/* Disks in the status report: those that are down, refused, slow or full. */

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/health/status.h"
#include "base/plural.h"
#include "meta/recovery_key.h"

bool status_osd_is_up(const struct map_osd *o)
{
    return o != NULL && o->up && !o->failed;
}

/* Why an OSD is not up. Each has another remedy. */
enum absence { ABSENCE_NODE, ABSENCE_DISK, ABSENCE_LOCKED, ABSENCE_FAILED, ABSENCES };

static enum absence absence_of(const struct status_input *in, const struct map_osd *o)
{
    if (o->failed)
        return ABSENCE_FAILED;
    if (!in->node_is_up(in->arg, o->node))
        return ABSENCE_NODE;
    return status_osd_is_locked(in, o) ? ABSENCE_LOCKED : ABSENCE_DISK;
}

struct absent_osds {
    uint32_t counts[ABSENCES];
    const struct map_osd *first[ABSENCES];
    char down[STATUS_LIST_MAX], failed[STATUS_LIST_MAX];
    bool is_recovering;
};

static void count_osds(const struct status_input *in, struct status_report *r,
                       struct absent_osds *out)
{
    char name[32];

    for (uint32_t i = 0; i < in->map->osds_count; i++) {
        const struct map_osd *o = &in->map->osds[i];
        out->is_recovering = out->is_recovering || o->life == RECOVERY_LIFE_AWAITED;
        if (o->incarnation == 0) {
            r->osds_new++;
            continue;
        }
        r->osds++;
        r->size_bytes += o->size;
        if (status_osd_is_up(o)) {
            r->osds_up++;
            continue;
        }
        const enum absence why = absence_of(in, o);
        snprintf(name, sizeof(name), "osd.%u%s", o->id, why == ABSENCE_LOCKED ? " (locked)" : "");
        status_list(why == ABSENCE_FAILED ? out->failed : out->down, name);
        if (out->counts[why]++ == 0)
            out->first[why] = o;
    }
}

static void say_remedy(const struct absent_osds *a, char dst[STATUS_LIST_MAX])
{
    static const char *const remedies[ABSENCES] = {
        [ABSENCE_NODE] = "start the nodes that are down",
        [ABSENCE_DISK] = "bring back the disks that are down",
        [ABSENCE_LOCKED] = "restore the keys of the locked disks",
        [ABSENCE_FAILED] = "replace the failed disks",
    };

    for (size_t i = 0; i < ABSENCES; i++) {
        if (a->counts[i] > 0)
            status_list(dst, remedies[i]);
    }
    if (dst[0] == '\0')
        status_list(dst, "wait for the recovery");
}

/* Could the OSDs that are up rebuild all of this one's data? */
static bool can_be_rebuilt(const struct map *m, const struct map_osd *o)
{
    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        const struct map_pool *pool =
            map_pg_has(g, o->id) ? map_pool(m, (uint32_t)(g->id >> 32)) : NULL;
        uint32_t up = 0;
        for (uint32_t i = 0; pool != NULL && i < g->set_count; i++)
            up += status_osd_is_up(map_osd(m, g->set[i]));
        if (pool != NULL && up < map_pool_parts(pool))
            return false;
    }
    return true;
}

static void advise_on_down_osds(const struct map *m, const struct absent_osds *a,
                                struct status_check *c)
{
    const enum absence why = a->counts[ABSENCE_DISK] > 0 ? ABSENCE_DISK : ABSENCE_NODE;
    const struct map_osd *o = a->first[why];
    char otherwise[STATUS_TEXT_MAX];

    if (a->is_recovering) {
        status_say(c->action,
                   "finish the recovery: join each host under its old name (skerry node list), and "
                   "there run skerry disk add PATH for each disk that it does not find");
        return;
    }
    if (o == NULL) {
        status_say(c->action, "restore the keys: see DISK_LOCKED");
        return;
    }
    const struct map_node *n = map_node(m, o->node);
    if (can_be_rebuilt(m, o))
        status_say(otherwise, "if the disk is gone for good, run skerry osd replace osd.%u PATH",
                   o->id);
    else
        status_say(otherwise, "keep osd.%u: the disks that are up cannot rebuild its data", o->id);
    status_say(c->action, "%s %.64s; %s%s",
               why == ABSENCE_NODE ? "start node" : "for the reason, run skerry osd list on",
               n != NULL ? n->name : "?", otherwise,
               a->counts[why] == c->count ? status_likewise(c) : "; the others have other causes");
}

void status_check_osds(const struct status_input *in, struct status_report *r)
{
    struct absent_osds a = {0};

    count_osds(in, r, &a);
    say_remedy(&a, r->disks_remedy);
    if (a.down[0] != '\0') {
        struct status_check *c = status_add(r, "OSD_DOWN", STATUS_WARN);
        c->count = r->osds - r->osds_up - a.counts[ABSENCE_FAILED];
        status_say(c->message, "%u of %u %s down: %s", c->count, COUNTED(r->osds, "OSD"), a.down);
        advise_on_down_osds(in->map, &a, c);
    }
    if (a.first[ABSENCE_FAILED] != NULL) {
        struct status_check *c = status_add(r, "OSD_FAILED", STATUS_WARN);
        c->count = a.counts[ABSENCE_FAILED];
        status_say(c->message, "%s a failed device: %s",
                   plural(c->count, "this OSD has", "these OSDs have"), a.failed);
        status_say(c->action, "replace the disk: skerry osd replace osd.%u PATH%s",
                   a.first[ABSENCE_FAILED]->id, status_likewise(c));
    }
}

/* Gives each disk its own reason, cut to an equal share of the message. */
static void say_refusals(const struct status_input *in, struct status_check *c)
{
    enum { SHOWN_MAX = 3, REASONS_LEN = 200, NAME_LEN = 12 };
    const uint32_t shown = c->count < SHOWN_MAX ? c->count : SHOWN_MAX;
    const int share = (int)((REASONS_LEN + NAME_LEN) / shown) - NAME_LEN;
    char before[STATUS_TEXT_MAX];
    uint32_t count = 0;

    status_say(c->message, "this node does not serve");
    for (const struct status_use *u = in->uses; count < shown; u++) {
        if (u->refused == NULL)
            continue;
        const bool is_cut = strlen(u->refused) > (size_t)share;
        memcpy(before, c->message, sizeof(before));
        status_say(c->message, "%s%s osd.%u: %.*s%s", before, count++ > 0 ? ";" : "", u->osd,
                   is_cut ? share - 3 : share, u->refused, is_cut ? "..." : "");
    }
    memcpy(before, c->message, sizeof(before));
    if (c->count > shown)
        status_say(c->message, "%s; and %u more", before, c->count - shown);
}

void status_check_refused(const struct status_input *in, struct status_report *r)
{
    uint32_t count = 0;
    const struct status_use *first =
        NULL; /* DISK_LOCKED advises on locked disks, so others come first */

    for (const struct status_use *u = in->uses; u < in->uses + in->uses_count; u++) {
        if (u->refused == NULL)
            continue;
        count++;
        if (first == NULL || (first->error == -ENOKEY && u->error != -ENOKEY))
            first = u;
    }
    if (first == NULL)
        return;
    struct status_check *c = status_add(r, "DISK_REFUSED", STATUS_WARN);
    c->count = count;
    say_refusals(in, c);
    /* A truncated path could name another disk. */
    const char *path = strlen(first->path) < STATUS_TEXT_MAX / 2 ? first->path : "PATH";
    if (first->error == -ENOENT)
        status_say(c->action,
                   "bring it back; if its log device has moved, run skerry store set-log %s LOG",
                   path);
    else if (first->error == -ENOKEY)
        status_say(
            c->action,
            "restore the key; the node retries by itself, or at once with skerry disk add %s",
            path);
    else if (first->error == -ETIMEDOUT)
        status_say(
            c->action,
            "repair the device or its mount (see dmesg); the node retries by itself, or at once "
            "with skerry disk add %s",
            path);
    else if (first->error == -EBUSY)
        status_say(
            c->action,
            "stop whatever else uses it, and add it on the node that should serve it; on this one: "
            "skerry disk add %s",
            path);
    else
        status_say(c->action, "read the node's log; or stop the node and run skerry store check %s",
                   path);
}

/* What the disks of this node say of others, each once. */
void status_check_slow(const struct status_input *in, struct status_report *r)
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
    status_say(
        c->message,
        "bypassed where enough other replicas remain, because a write takes up to %llu ms there "
        "and %llu ms elsewhere: %s",
        (unsigned long long)(worst->slow_ns / 1000000),
        (unsigned long long)(worst->usual_ns / 1000000), slow);
    status_say(c->action,
               "check the disk, and what else uses it; it is used again automatically once it "
               "is fast enough");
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

void status_check_room(const struct status_input *in, struct status_report *r)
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
        const bool has_few_blocks = disk_is_nearly_full(in->map, u);
        snprintf(name, sizeof(name), "osd.%u%s", u->osd,
                 log && !has_few_blocks ? " (its log)" : "");
        if (u->full)
            status_list(full, name);
        else if (has_few_blocks || log)
            status_list(nearly, name);
    }
    if (full[0] != '\0') {
        struct status_check *c = status_add(r, "FULL", STATUS_ERROR);
        c->count = r->osds_full;
        status_say(c->message,
                   "disks are full: %s; new data is refused there, block overwrites still work",
                   full);
        status_say(
            c->action,
            "%s%sdelete images%s, or add disks with skerry disk add PATH on each host that has a "
            "full one",
            map_has_trash(in->map) ? "empty the trash (skerry trash purge --all), " : "",
            in->map->snapshots_count > 0 ? "delete snapshots, then " : "",
            in->map->volumes_count > 0 ? ", files or objects" : "");
    }
    if (nearly[0] != '\0') {
        struct status_check *c = status_add(r, "NEARFULL", STATUS_WARN);
        status_say(c->message, "at least %d %% full: %s",
                   (int)map_config(in->map, SETTING_HEALTH_NEARFULL), nearly);
        status_say(
            c->action,
            "add disks with skerry disk add PATH, or delete something, before they are full");
    }
}
