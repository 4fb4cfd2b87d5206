/* Encryption in the status report: disks that are locked, would be after a restart, or are not encrypted. */

#include <errno.h>
#include <stdio.h>

#include "admin/health/probes.h"
#include "admin/health/status.h"
#include "base/plural.h"

/* Without a quorum there is no record. A node's report names only one disk. */
static bool is_reported_locked(const struct status_input *in, const struct map_osd *o)
{
    for (uint32_t i = 0; in->probes != NULL && i < in->probes->reports_count; i++) {
        if (in->probes->reports[i]->risks.locked_osd == o->id)
            return true;
    }
    for (uint32_t i = 0; i < in->uses_count; i++) {
        if (in->uses[i].osd == o->id && in->uses[i].refused != NULL)
            return in->uses[i].error == -ENOKEY;
    }
    return false;
}

bool status_osd_is_locked(const struct status_input *in, const struct map_osd *o)
{
    return !o->up && !o->failed && in->node_is_up(in->arg, o->node) &&
           (o->disk.is_locked || is_reported_locked(in, o));
}

static bool has_lost_key(const struct status_input *in, const struct map_osd *o)
{
    (void)in;
    return o->up && o->disk.key_fails;
}

static bool is_away_with_old_key(const struct status_input *in, const struct map_osd *o)
{
    (void)in;
    return !o->up && o->has_old_key;
}

static bool is_plain(const struct status_input *in, const struct map_osd *o)
{
    (void)in;
    return !o->failed && map_disk_is_recorded(&o->disk) && o->disk.key_name[0] == '\0';
}

struct disk_list {
    char text[STATUS_LIST_MAX];
    uint32_t count;
    const struct map_osd *first;
    const char *node; /* of the first */
};

static struct disk_list list_disks(const struct status_input *in,
                                   bool (*matches)(const struct status_input *in,
                                                   const struct map_osd *o))
{
    struct disk_list list = {0};
    char text[STATUS_TEXT_MAX];

    for (uint32_t i = 0; i < in->map->osds_count; i++) {
        const struct map_osd *o = &in->map->osds[i];
        if (!matches(in, o))
            continue;
        const struct map_node *n = map_node(in->map, o->node);
        const char *node = n != NULL ? n->name : "?";
        if (o->disk.key_name[0] != '\0')
            status_say(text, "osd.%u on %.64s (key %s)", o->id, node, o->disk.key_name);
        else
            status_say(text, "osd.%u on %.64s", o->id, node);
        status_list(list.text, text);
        if (list.count++ == 0) {
            list.first = o;
            list.node = node;
        }
    }
    return list;
}

static void check_locked(const struct status_input *in, struct status_report *r)
{
    const struct disk_list disks = list_disks(in, status_osd_is_locked);

    if (disks.count == 0)
        return;
    struct status_check *c = status_add(r, "DISK_LOCKED", STATUS_WARN);
    c->count = disks.count;
    status_say(c->message, "the key of an encrypted disk is missing or wrong: %s", disks.text);
    status_say(c->action,
               "restore the key on %.64s, where skerry osd list shows the error; the disk is "
               "intact, and the node retries by itself%s",
               disks.node, status_likewise(c));
}

static void check_lost_keys(const struct status_input *in, struct status_report *r)
{
    const struct disk_list disks = list_disks(in, has_lost_key);

    if (disks.count == 0)
        return;
    struct status_check *c = status_add(r, "DISK_KEY_LOST", STATUS_WARN);
    c->count = disks.count;
    status_say(c->message,
               "a running disk would not open again, as its key is missing or wrong: %s",
               disks.text);
    status_say(c->action,
               "do not restart %.64s: restore the key there, or there run skerry osd rewrap osd.%u "
               "NEW_KEY%s",
               disks.node, disks.first->id, status_likewise(c));
}

static void check_old_keys(const struct status_input *in, struct status_report *r)
{
    const struct disk_list disks = list_disks(in, is_away_with_old_key);

    if (disks.count == 0)
        return;
    struct status_check *c = status_add(r, "DISK_KEY_OLD", STATUS_WARN);
    c->count = disks.count;
    status_say(c->message, "a node directory from before ca rotate still opens: %s", disks.text);
    status_say(c->action,
               "bring osd.%u back, and it is rewrapped; or remove it, and erase the disk%s",
               disks.first->id, status_likewise(c));
}

static void check_plain(const struct status_input *in, struct status_report *r)
{
    if (map_config(in->map, SETTING_DISK_ENCRYPT) == 0)
        return;
    const struct disk_list disks = list_disks(in, is_plain);
    if (disks.count == 0)
        return;
    struct status_check *c = status_add(r, "DISK_NOT_ENCRYPTED", STATUS_WARN);
    c->count = disks.count;
    status_say(c->message, "disk.encrypt is on, but %u %s not encrypted: %s", c->count,
               plural(c->count, "disk is", "disks are"), disks.text);
    status_say(c->action, "on %.64s, move the data to a new disk: skerry osd replace osd.%u PATH%s",
               disks.node, disks.first->id, status_likewise(c));
}

void status_check_disk_keys(const struct status_input *in, struct status_report *r)
{
    check_locked(in, r);
    check_lost_keys(in, r);
    check_old_keys(in, r);
    check_plain(in, r);
}
