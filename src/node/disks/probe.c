/*
 * Looks at an OSD's devices and unlocks its key, before its store opens. All of that blocks, a key
 * command for seconds, so it is done aside (io/aside.h).
 *
 * On a dead mount, even stat() and open() block for ever. So no thread of the node touches a path
 * before disk_answers() has. An OSD whose device hangs fails, and the finder retries it.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static void probe_refuse(struct osd_probe *p, int error, const char *why)
{
    p->error = error;
    snprintf(p->refusal, sizeof(p->refusal), "%s", why);
}

static bool probe_read_format(struct node_osd *o, struct store_format *format)
{
    struct loop_file *file;

    if (loop_file_open(o->probe.aside.loop, o->path, LOOP_FILE_DIRECT, &file) < 0)
        return false;
    const int result = store_probe(file, format);
    loop_file_close(file);
    return result == 0;
}

static bool probe_log_device(struct node_osd *o, const char *path)
{
    if (path[0] == '\0' || store_logdev_is_self(path))
        return true;
    if (!disk_answers(path, NODE_DISK_ANSWER_S))
        return false;
    o->has_ram_log = disk_is_ram(path) && !disk_is_ram(o->path);
    return true;
}

static void probe_unlock(struct node_osd *o, const struct key_slots *slots)
{
    struct osd_probe *p = &o->probe;
    struct problem problem;

    p->has_keys = true;
    if (node_disk_unlock(o->node, slots, &p->keys, &problem) == 0)
        return;
    p->error = -ENOKEY;
    snprintf(p->refusal, sizeof(p->refusal), "%s: %s", problem.message, problem.why);
}

/* If the disk cannot be read or is not this OSD's, the store says so. */
static void probe_devices(struct node_osd *o)
{
    struct osd_probe *p = &o->probe;
    struct store_format format;

    o->has_ram_log = false;
    if (!disk_answers(o->path, NODE_DISK_ANSWER_S)) {
        probe_refuse(p, -ETIMEDOUT, "its disk does not respond");
        return;
    }
    disk_class_of(o->path, o->class);
    disk_mark_of(o->path, &o->device);
    disk_label_of(o->path, &o->label);
    if (!probe_read_format(o, &format))
        return;
    if (!probe_log_device(o, format.logdev))
        probe_refuse(p, -ETIMEDOUT, "its log device does not respond");
    else if (format.osd == o->id &&
             memcmp(format.cluster, o->node->identity.cluster, sizeof(format.cluster)) == 0)
        probe_unlock(o, &format.slots);
}

static void probe_run(struct aside *a)
{
    probe_devices(container_of(a, struct node_osd, probe.aside));
    aside_end(a);
}

static void probe_done(struct aside *a)
{
    struct node_osd *o = container_of(a, struct node_osd, probe.aside);
    struct osd_probe *p = &o->probe;

    if (p->has_keys) {
        o->keys = p->keys;
        node_disk_note(o, p->error == 0);
    }
    explicit_bzero(&p->keys, sizeof(p->keys));
    osd_proceed(o->osd, o->memory, p->error, p->error != 0 ? p->refusal : NULL);
}

void node_osd_probe_and_open(struct node_osd *o)
{
    o->probe = (struct osd_probe){.aside = {.run = probe_run, .done = probe_done},
                                  .keys.master = o->keys.master};
    const int result = aside_start(&o->probe.aside, o->loop->thread.loop, "disk-start");
    if (result == 0)
        return;
    probe_refuse(&o->probe, result, "the system refuses a thread for its start");
    probe_done(&o->probe.aside);
}
