#include "host/log_device.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "host/nodedir.h"
#include "host/path.h"
#include "host/setup.h"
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
        return path_make_absolute(text, name, size, p);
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

bool log_device_is_at(struct loop *loop, const char *path, const struct store_format *of)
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
    problem_action(p, "choose another log device; if nothing needs that data, delete the file, or "
                      "write 4 MiB of zeros to the beginning of the device");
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
    problem_set(p, PROBLEM_USAGE, "not_a_disk", "%.200s does not support random 4 KiB writes",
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
    problem_set(p, PROBLEM_SAFETY, "disk_is_around", "%.200s contains the disk of osd.%u", name,
                of->osd);
    problem_why(p, "it is larger than that disk, and holds %s", what);
    problem_action(p,
                   "name the partition or the array; if its data is no longer needed, run skerry "
                   "osd remove osd.%u --lost, then add this device with --yes",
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
    if (disk_is_ram(d->path) && !(is_in_memory(d->file) && is_in_memory(disk))) {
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
