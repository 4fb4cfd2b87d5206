/*
 * `skerry store set-log`: adds, replaces or removes the log device of a disk that no node serves.
 */

#include "cli/cli.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cli/offline/store_rebuild.h"
#include "cli/offline/unlock.h"
#include "host/log_device.h"
#include "host/setup.h"
#include "io/disks.h"

static int set_log_refuse(const char *path, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "log_device_not_changed", "%.200s %s", path, why);
    return -1;
}

static int set_log_open(const char *path, struct loop *loop, struct loop_file **disk,
                        struct problem *p)
{
    const int result = loop_file_open(loop, path, LOOP_FILE_WRITE | LOOP_FILE_LOCK, disk);

    if (result == 0)
        return 0;
    set_log_refuse(path, "cannot be opened", p);
    problem_why(p, "%s",
                result == -EWOULDBLOCK || result == -EBUSY
                    ? "it is in use: stop the node that serves it"
                    : strerror(-result));
    if (result == -ENOENT)
        problem_action(p, "name the disk by its path; ls -l osd/ in its node's directory shows it");
    return -1;
}

static int set_log_refuse_old(struct cli *c, const char *why, const struct store_format *of,
                              struct problem *p)
{
    set_log_refuse(c->args[0], why, p);
    if (store_logdev_is_self(of->logdev)) {
        problem_action(p, "if the disk is broken: skerry osd remove osd.%u --lost", of->osd);
        return -1;
    }
    problem_why(p, "its newest writes are in %.200s", of->logdev);
    problem_action(
        p,
        "name that device where it is now; if it is gone for good, so is the disk's data: "
        "skerry osd remove osd.%u --lost",
        of->osd);
    return -1;
}

/* What it holds goes to the disk. Index pages take a start of the store, which needs the disk's lock. */
static int set_log_detach(struct cli *c, struct loop *loop, struct loop_file **disk,
                          const struct store_format *of, struct problem *p)
{
    struct store_rebuild rebuild = {.path = c->args[0], .format = of, .empties_logdev = true};
    const char *why = NULL;
    int result = store_detach_logdev(loop, *disk, of->key, of->logdev, 0, &why);

    if (result == -ENOTEMPTY) {
        loop_file_close(*disk);
        *disk = NULL;
        if (store_rebuild_run(&rebuild, p) < 0 || set_log_open(c->args[0], loop, disk, p) < 0)
            return -1;
        if (rebuild.status.logdev_page_bytes > 0) { /* their parent went bad meanwhile */
            set_log_refuse(c->args[0], why, p);
            problem_action(p, "repeat the command");
            return -1;
        }
        result = store_detach_logdev(loop, *disk, of->key, of->logdev, rebuild.boot, &why);
    }
    return result < 0 ? set_log_refuse_old(c, why, of, p) : 0;
}

/* `now` and `unneeded` may be empty. */
static void set_log_say(struct cli *c, const char *now, const char *unneeded)
{
    json_t *said = json_pack("{s:o, s:o?}", "path", problem_text(c->args[0]), "log",
                             now[0] != '\0' ? problem_text(now) : NULL);

    if (!cli_print_json(c, said)) {
        if (store_logdev_is_self(now))
            printf("%s is its own log device now.\n", c->args[0]);
        else
            printf("%s has %s%s now.\n", c->args[0],
                   now[0] != '\0' ? "the log device " : "no log device", now);
        if (unneeded[0] != '\0' && !store_logdev_is_self(unneeded))
            printf("This disk does not need %s any more: you may delete or wipe that, unless this "
                   "disk is a copy of one that does.\n",
                   unneeded);
    }
    json_decref(said);
}

static int set_log_to_self(struct cli *c, struct loop *loop, struct loop_file **disk,
                           const struct store_format *of, struct problem *p)
{
    struct store_format with = *of;

    if (of->self_blocks == 0) {
        set_log_refuse(c->args[0], "has no space for a log device of its own", p);
        problem_why(p, "only a disk that was added with --log self reserves that space");
        problem_action(p,
                       "start its node, and move its data to another disk: skerry osd replace "
                       "osd.%u NEW --log self",
                       of->osd);
        return -1;
    }
    if (set_log_detach(c, loop, disk, of, p) < 0)
        return -1;
    if (store_format_logdev(loop, *disk, STORE_LOGDEV_SELF, (uint32_t)of->self_blocks, &with) < 0 ||
        store_attach_logdev(*disk, &with) < 0)
        return set_log_refuse(c->args[0], "cannot be written to", p);
    set_log_say(c, STORE_LOGDEV_SELF, of->logdev);
    return 0;
}

static int set_log_rename(struct cli *c, struct loop *loop, struct loop_file *disk,
                          struct log_device *d, const struct store_format *of, struct problem *p)
{
    const char *why = NULL;

    log_device_close(d);
    if (store_rename_logdev(loop, disk, of->key, d->path, &why) < 0)
        return set_log_refuse_old(c, why, of, p);
    set_log_say(c, d->path, "");
    return 0;
}

/* The new one is looked at before anything changes. It may be the old one, under this or another name. */
static int set_log(struct cli *c, struct loop *loop, struct loop_file **disk, const char *name,
                   struct log_device *d, struct problem *p)
{
    struct store_format of;
    struct disk_key key;

    if (store_probe(*disk, &of) < 0)
        return set_log_refuse(c->args[0], "holds no Skerry store that this version reads", p);
    if (device_must_be_the_store(*disk, c->args[0], &of, p) < 0 ||
        offline_unlock(c, loop, c->args[0], &key, p) < 0)
        return -1;
    of.key = &key;
    if (name != NULL && store_logdev_is_self(name))
        return set_log_to_self(c, loop, disk, &of, p);
    if (name != NULL && log_device_open(d, loop, name, *disk, &of, p) < 0)
        return -1;
    const bool is_same = d->file != NULL && store_owns_logdev(&of, d->file);
    const bool has_moved = is_same && !log_device_is_at(loop, of.logdev, &of);
    if (is_same && !has_moved && !disk_is_same(of.logdev, d->path)) {
        set_log_refuse(c->args[0], "has two log devices, and one may be an older copy", p);
        problem_why(p, "they are %.150s and %.150s", of.logdev, d->path);
        problem_action(p, "move away the one that it did not use last");
        return -1;
    }
    /* A new start for it would take it from the disk of which this one may be a copy. */
    if (is_same && !has_moved) {
        set_log_say(c, of.logdev, "");
        if (!c->json)
            printf("It had that before: nothing is changed.\n");
        return 0;
    }
    if (has_moved)
        return set_log_rename(c, loop, *disk, d, &of, p);
    struct store_format with = of;
    if (set_log_detach(c, loop, disk, &of, p) < 0 ||
        (name != NULL && log_device_format(d, loop, &with, p) < 0))
        return -1;
    if (name != NULL && store_attach_logdev(*disk, &with) < 0)
        return set_log_refuse(c->args[0], "cannot be written to", p);
    set_log_say(c, d->path, of.logdev);
    if (!c->json && name != NULL && !of.is_legacy &&
        loop_file_size(d->file) / STORE_BLOCK > STORE_LOGDEV_BLOCKS)
        printf("Its index moves there as it changes, or at once with: skerry store rebuild %s\n",
               c->args[0]);
    return 0;
}

int cli_store_set_log(struct cli *c, struct problem *p)
{
    char name[STORE_LOGDEV_PATH_MAX];
    const bool is_none = strcmp(c->args[1], "none") == 0;
    struct log_device d = {.file = NULL};
    struct loop_file *disk = NULL;
    struct loop *loop = NULL;

    if (!is_none && log_device_parse(c->args[1], name, sizeof(name), p) < 0)
        return -1;
    int result = loop_create(&loop, LOOP_AUTO, 1);
    if (result < 0)
        return setup_no_loop(LOOP_AUTO, result, p);
    result = set_log_open(c->args[0], loop, &disk, p);
    if (result == 0)
        result = set_log(c, loop, &disk, is_none ? NULL : name, &d, p);
    if (disk != NULL)
        loop_file_close(disk);
    log_device_close(&d);
    loop_destroy(loop);
    return result < 0 ? -1 : 0;
}
