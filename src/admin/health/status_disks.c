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

void status_check_osds(const struct map *m, struct status_report *r)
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
        status_say(c->message, "%u of %u %s down: %s", c->count, COUNTED(r->osds, "OSD"), down);
        status_say(
            c->action,
            "start node %.64s, or see skerry status there; if the disk is gone for good, run "
            "skerry osd replace osd.%u PATH, or skerry osd remove osd.%u --lost%s",
            n != NULL ? n->name : "?", first_down->id, first_down->id, status_likewise(c));
        if (is_recovering)
            status_say(
                c->action,
                "finish the recovery: join each host under its old name (skerry node list), and "
                "there run skerry disk add PATH for each disk that it does not find");
    }
    if (first_failed != NULL) {
        struct status_check *c = status_add(r, "OSD_FAILED", STATUS_WARN);
        c->count = failed_count;
        status_say(c->message, "%s a failed device: %s",
                   plural(c->count, "this OSD has", "these OSDs have"), failed);
        status_say(c->action, "replace the disk: skerry osd replace osd.%u PATH%s",
                   first_failed->id, status_likewise(c));
    }
}

void status_check_refused(const struct status_input *in, struct status_report *r)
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
    status_say(c->message, "this node does not serve osd.%u%s: %.200s", first->osd,
               count > 1 ? " and others" : "", first->refused);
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
