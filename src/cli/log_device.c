#include "cli/log_device.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/nodedir.h"
#include "cli/setup.h"
#include "io/disks.h"

static const uint64_t LOG_DEVICE_BYTES = (uint64_t)STORE_LOGDEV_BLOCKS * STORE_BLOCK;

static int log_failed(const char *path, const char *what, int error, struct problem *p)
{
    problem_set(p, error == -EACCES ? PROBLEM_NOT_PERMITTED : PROBLEM_FAILED, "log_device_failed",
                "cannot %s the log device %.200s", what, path);
    problem_why(p, "%s",
                error == -EWOULDBLOCK || error == -EBUSY ? "it is in use" : strerror(-error));
    problem_action(p, "name a folder on an SSD, a free partition of 128 MiB or more, or self");
    return -1;
}

/* ---- Its name ---- */

int log_device_parse(const char *text, char *name, size_t size, struct problem *p)
{
    if (!store_logdev_is_self(text))
        return cli_absolute_path(text, name, size, p);
    str_copy(name, size, text);
    return 0;
}

/* /dev/sdb1 may be another device after a restart. */
static void name_device(const char *name, char *path, size_t size)
{
    glob_t names = {0};

    if (strchr(name + strlen("/dev/"), '/') != NULL)
        return;
    glob("/dev/disk/by-id/*", 0, NULL, &names);
    glob("/dev/disk/by-partuuid/*", GLOB_APPEND, NULL, &names);
    for (size_t i = names.gl_pathc; i-- > 0;) {
        if (strlen(names.gl_pathv[i]) < size && disk_is_same(names.gl_pathv[i], name))
            str_copy(path, size, names.gl_pathv[i]);
    }
    globfree(&names);
}

static bool log_device_is_at(struct loop *loop, const char *path, const struct store_format *of)
{
    struct loop_file *file = NULL;

    if (loop_file_open(loop, path, 0, &file) < 0)
        return false;
    const bool is_it = store_owns_logdev(of, file);
    loop_file_close(file);
    return is_it;
}

/* The file that it has, if that is there. Else a new one: what is there may be of a copy of the disk. */
static int name_file(struct loop *loop, const char *folder, const struct store_format *of,
                     char *path, size_t size)
{
    const char *had = strrchr(of->logdev, '/');
    struct stat st;
    char uuid[UUID_TEXT];

    if (had != NULL && (size_t)snprintf(path, size, "%s%s", folder, had) < size &&
        lstat(path, &st) == 0 && S_ISREG(st.st_mode) && log_device_is_at(loop, path, of))
        return 0;
    uuid_encode(of->uuid, uuid);
    for (uint32_t number = 1;; number++) {
        if ((size_t)snprintf(path, size, "%s/%s.%u.logdev", folder, uuid, number) >= size)
            return -ENAMETOOLONG;
        if (lstat(path, &st) < 0)
            return 1;
    }
}

/* 1: the file is to be made. */
static int name_it(struct log_device *d, struct loop *loop, const char *name,
                   const struct store_format *of, struct stat *st)
{
    if (stat(name, st) < 0)
        return -errno;
    if (S_ISDIR(st->st_mode))
        return name_file(loop, name, of, d->path, sizeof(d->path));
    if (!str_copy(d->path, sizeof(d->path), name))
        return -ENAMETOOLONG;
    if (S_ISBLK(st->st_mode) && strncmp(name, "/dev/", strlen("/dev/")) == 0)
        name_device(name, d->path, sizeof(d->path));
    return S_ISBLK(st->st_mode) || S_ISREG(st->st_mode) ? 0 : -ENOTBLK;
}

/* ---- Looking ---- */

static int log_refuse_used(struct log_device *d, struct problem *p)
{
    char what[DISK_HOLDS_MAX];
    const int result = disk_holds(d->file, what);

    if (result < 0)
        return log_failed(d->path, "read", result, p);
    if (what[0] == '\0')
        return 0;
    problem_set(p, PROBLEM_SAFETY, "disk_in_use", "%.200s is not empty", d->path);
    problem_why(p, "it holds %s, which would be overwritten", what);
    problem_action(p, "choose another log device; if nothing needs that data, write 4 MiB of zeros "
                      "to its beginning");
    return -1;
}

/* The node may run as the folder's owner. */
static int log_make_file(struct log_device *d, struct loop *loop, const char *folder,
                         const struct stat *st)
{
    const int result = loop_file_open(
        loop, d->path, LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_EXCLUSIVE | LOOP_FILE_LOCK,
        &d->file);

    if (result < 0)
        return result;
    d->is_made = true;
    if (geteuid() == 0 && lchown(d->path, st->st_uid, st->st_gid) < 0)
        return -errno;
    return loop_dir_sync(loop, folder);
}

static bool is_in_memory(const struct loop_file *file)
{
    struct loop_file_info info;

    loop_file_info(file, &info);
    return !info.is_device && !info.is_volatile;
}

int device_must_fit(const struct loop_file *file, const char *name, struct problem *p)
{
    struct loop_file_info info;

    loop_file_info(file, &info);
    if (!info.is_zoned && info.io_align <= STORE_BLOCK)
        return 0;
    problem_set(p, PROBLEM_USAGE, "not_a_disk", "%.200s does not take single blocks of 4 KiB",
                name);
    if (info.is_zoned)
        problem_why(p, "it has zones that must be written in sequence");
    else
        problem_why(p, "its sectors have %u bytes", info.io_align);
    problem_action(p, "choose another device");
    return -1;
}

int device_must_be_the_store(struct loop_file *file, const char *name,
                             const struct store_format *of, struct problem *p)
{
    char what[DISK_HOLDS_MAX];

    if (loop_file_size(file) / STORE_BLOCK <= of->size / STORE_BLOCK ||
        disk_signatures(file, what) < 0 || what[0] == '\0')
        return 0;
    problem_set(p, PROBLEM_SAFETY, "disk_is_around", "%.200s is around the disk of osd.%u", name,
                of->osd);
    problem_why(p, "it is larger than that, and holds %s", what);
    problem_action(p,
                   "name the partition or the array; if that is of no use any more: skerry osd "
                   "remove osd.%u --lost, and then add this with --yes",
                   of->osd);
    return -1;
}

int log_device_open(struct log_device *d, struct loop *loop, const char *name,
                    const struct loop_file *disk, const struct store_format *of, struct problem *p)
{
    struct stat st;

    *d = (struct log_device){.file = NULL};
    int result = name_it(d, loop, name, of, &st);
    if (result < 0)
        return log_failed(name, "use", result, p);
    if (result == 1)
        result = log_make_file(d, loop, name, &st);
    else
        result = loop_file_open(loop, d->path, LOOP_FILE_WRITE | LOOP_FILE_LOCK | LOOP_FILE_STAYS,
                                &d->file);
    if (result < 0)
        return log_failed(d->path, "open", result, p);
    /* Whoever has made the file may not have made its name durable. */
    if (S_ISREG(st.st_mode) && (result = nodedir_sync_name(d->path)) < 0)
        return log_failed(d->path, "use", result, p);
    if (device_must_fit(d->file, name, p) < 0)
        return -1;
    if (disk_is_ram(d->path) || (is_in_memory(d->file) && !is_in_memory(disk))) {
        problem_set(p, PROBLEM_SAFETY, "log_device_failed",
                    "%.200s is in memory: a restart of the host would lose the disk", name);
        problem_action(p, "name a partition of an SSD, or a folder on one");
        return -1;
    }
    if (!store_owns_logdev(of, d->file) && log_refuse_used(d, p) < 0)
        return -1;
    if (loop_file_size(d->file) < LOG_DEVICE_BYTES)
        result = S_ISBLK(st.st_mode) ? -ENOSPC : loop_file_resize(d->file, LOG_DEVICE_BYTES, true);
    return result < 0 ? log_failed(d->path, "find 128 MiB on", result, p) : 0;
}

int log_device_format(struct log_device *d, struct loop *loop, struct store_format *f,
                      struct problem *p)
{
    int result = disk_wipe(d->file);

    if (result == 0)
        result = store_format_logdev(loop, d->file, d->path, STORE_LOGDEV_BLOCKS, f);
    if (result < 0)
        return log_failed(d->path, "write to", result, p);
    d->is_made = false; /* a superblock may name it from now on */
    return 0;
}

void log_device_close(struct log_device *d)
{
    if (d->file != NULL)
        loop_file_close(d->file);
    if (d->is_made)
        unlink(d->path);
    d->file = NULL;
    d->is_made = false;
}

/* ---- skerry store set-log ---- */

static int set_log_refuse(const char *path, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "log_device_not_changed", "%.200s %s", path, why);
    return -1;
}

/* What it holds goes to the disk. `path`: where it is now. */
static int set_log_detach(struct cli *c, struct loop *loop, struct loop_file *disk,
                          const char *path, const struct store_format *of, struct problem *p)
{
    const char *why = NULL;

    if (store_detach_logdev(loop, disk, path, &why) == 0)
        return 0;
    set_log_refuse(c->args[0], why, p);
    if (store_logdev_is_self(path)) {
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

static int set_log_to_self(struct cli *c, struct loop *loop, struct loop_file *disk,
                           const struct store_format *of, struct problem *p)
{
    struct store_format with = *of;

    if (of->self_blocks == 0) {
        set_log_refuse(c->args[0], "has no room for a log device of its own", p);
        problem_why(p, "only a disk that was added with --log self keeps that");
        problem_action(p,
                       "start its node, and move its data to another disk: skerry osd replace "
                       "osd.%u NEW --log self",
                       of->osd);
        return -1;
    }
    if (set_log_detach(c, loop, disk, of->logdev, of, p) < 0)
        return -1;
    if (store_format_logdev(loop, disk, STORE_LOGDEV_SELF, (uint32_t)of->self_blocks, &with) < 0 ||
        store_attach_logdev(disk, &with) < 0)
        return set_log_refuse(c->args[0], "cannot be written to", p);
    set_log_say(c, STORE_LOGDEV_SELF, of->logdev);
    return 0;
}

/* The new one is looked at before anything changes. It may be the old one, under this or another name. */
static int set_log(struct cli *c, struct loop *loop, struct loop_file *disk, const char *name,
                   struct log_device *d, struct problem *p)
{
    struct store_format of;

    if (store_probe(disk, &of) < 0)
        return set_log_refuse(c->args[0], "holds no Skerry store that this version reads", p);
    if (device_must_be_the_store(disk, c->args[0], &of, p) < 0)
        return -1;
    if (name != NULL && store_logdev_is_self(name))
        return set_log_to_self(c, loop, disk, &of, p);
    if (name != NULL && log_device_open(d, loop, name, disk, &of, p) < 0)
        return -1;
    const bool is_same = d->file != NULL && store_owns_logdev(&of, d->file);
    const bool has_moved = is_same && !log_device_is_at(loop, of.logdev, &of);
    if (is_same && !has_moved && !disk_is_same(of.logdev, d->path)) {
        set_log_refuse(c->args[0], "has its log device twice, and one may be an older copy", p);
        problem_why(p, "they are %.150s and %.150s", of.logdev, d->path);
        problem_action(p, "move away the one that it has not served with last");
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
        log_device_close(d);
    if (set_log_detach(c, loop, disk, has_moved ? d->path : of.logdev, &of, p) < 0)
        return -1;
    struct store_format with = of;
    if ((has_moved && log_device_open(d, loop, name, disk, &of, p) < 0) ||
        (name != NULL && log_device_format(d, loop, &with, p) < 0))
        return -1;
    if (name != NULL && store_attach_logdev(disk, &with) < 0)
        return set_log_refuse(c->args[0], "cannot be written to", p);
    set_log_say(c, d->path, has_moved ? "" : of.logdev);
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
    result = loop_file_open(loop, c->args[0], LOOP_FILE_WRITE | LOOP_FILE_LOCK, &disk);
    if (result < 0) {
        set_log_refuse(c->args[0], "cannot be opened", p);
        problem_why(p, "%s",
                    result == -EWOULDBLOCK || result == -EBUSY
                        ? "it is in use: stop the node that serves it"
                        : strerror(-result));
        if (result == -ENOENT)
            problem_action(
                p, "name the disk by its path; ls -l osd/ in its node's directory shows it");
    } else {
        result = set_log(c, loop, disk, is_none ? NULL : name, &d, p);
        loop_file_close(disk);
    }
    log_device_close(&d);
    loop_destroy(loop);
    return result < 0 ? -1 : 0;
}
