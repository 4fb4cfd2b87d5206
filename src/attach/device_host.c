#include "attach/device_host.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/fs.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "attach/mapping.h"

#define MARK_PATH MAPPING_OWN_FOLDER "/nbd%u.no-probe"

enum { SYSFS_LINE_MAX = 130, KERNEL_NAME_MAX = 32 };

/* ---- Probing ---- */

bool device_is_unprobed(uint32_t index)
{
    char path[64];

    snprintf(path, sizeof(path), MARK_PATH, index);
    return access(path, F_OK) == 0;
}

int device_set_unprobed(uint32_t index, bool is_unprobed)
{
    char path[64];

    if (device_is_unprobed(index) == is_unprobed)
        return 0;
    snprintf(path, sizeof(path), MARK_PATH, index);
    if (!is_unprobed)
        return unlink(path) == 0 ? 0 : -errno;
    if (mkdir(MAPPING_OWN_FOLDER, 0755) == 0)
        chmod(MAPPING_OWN_FOLDER, 0755); /* regardless of the umask */
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0644);
    return fd >= 0 && close(fd) == 0 ? 0 : -errno;
}

/* ---- Holders ---- */

static bool is_device_or_partition(const char *path, uint32_t index)
{
    char device[32];
    const size_t len = (size_t)snprintf(device, sizeof(device), "/dev/nbd%u", index);

    return strncmp(path, device, len) == 0 && (path[len] == '\0' || path[len] == 'p');
}

/* The kernel does not report how often a device is open. Unlike stat(), readlink() cannot hang on
 * another process's dead file system. */
long device_find_user(uint32_t index)
{
    glob_t fds;
    long pid = 0;

    if (glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &fds) != 0)
        return 0;
    for (size_t i = 0; pid == 0 && i < fds.gl_pathc; i++) {
        char target[48] = "";
        if (readlink(fds.gl_pathv[i], target, sizeof(target) - 1) > 0 &&
            is_device_or_partition(target, index))
            pid = strtol(fds.gl_pathv[i] + strlen("/proc/"), NULL, 10);
    }
    globfree(&fds);
    return pid;
}

static bool read_line(const char *path, char dst[SYSFS_LINE_MAX])
{
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return false;
    const bool has_line = fgets(dst, SYSFS_LINE_MAX, file) != NULL;
    fclose(file);
    if (has_line)
        dst[strcspn(dst, "\n")] = '\0';
    return has_line;
}

static bool find_stacked_device(uint32_t index, char dst[KERNEL_NAME_MAX])
{
    char pattern[64];
    glob_t holders;

    snprintf(pattern, sizeof(pattern), "/sys/block/nbd%u/{.,nbd*}/holders/*", index);
    if (glob(pattern, GLOB_BRACE, NULL, &holders) != 0)
        return false;
    snprintf(dst, KERNEL_NAME_MAX, "%s", strrchr(holders.gl_pathv[0], '/') + 1);
    globfree(&holders);
    return true;
}

bool device_has_stacked_device(uint32_t index)
{
    char holder[KERNEL_NAME_MAX];

    return find_stacked_device(index, holder);
}

static bool explain_stacked_device(uint32_t index, struct problem *p)
{
    char holder[KERNEL_NAME_MAX], path[64], name[SYSFS_LINE_MAX];

    if (!find_stacked_device(index, holder))
        return false;
    snprintf(path, sizeof(path), "/sys/block/%s/dm/name", holder);
    if (read_line(path, name)) {
        problem_why(p, "/dev/mapper/%s is active on it", name);
        problem_action(p, "deactivate that first: dmsetup remove %s", name);
    } else if (strncmp(holder, "md", 2) == 0) {
        problem_why(p, "it is part of the RAID array /dev/%s", holder);
        problem_action(p, "stop that first: mdadm --stop /dev/%s", holder);
    } else {
        problem_why(p, "/dev/%s is active on it", holder);
        problem_action(p, "remove that device first");
    }
    return true;
}

static bool explain_mount(uint32_t index, struct problem *p)
{
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    bool is_mounted = false;

    if (mounts == NULL)
        return false;
    for (const struct mntent *m; !is_mounted && (m = getmntent(mounts)) != NULL;) {
        is_mounted = is_device_or_partition(m->mnt_fsname, index);
        if (is_mounted) {
            problem_why(p, "it is mounted at %s", m->mnt_dir);
            problem_action(p, "unmount it first: umount %s", m->mnt_fsname);
        }
    }
    endmntent(mounts);
    return is_mounted;
}

static bool explain_process(uint32_t index, struct problem *p)
{
    char path[64], name[SYSFS_LINE_MAX];
    const long pid = device_find_user(index);

    snprintf(path, sizeof(path), "/proc/%ld/comm", pid);
    if (pid == 0)
        return false;
    problem_why(p, "process %ld (%s) has /dev/nbd%u open", pid,
                read_line(path, name) ? name : "exiting", index);
    problem_action(p, "stop that process first");
    return true;
}

void device_explain_busy(uint32_t index, struct problem *p)
{
    if (explain_process(index, p) || explain_stacked_device(index, p) || explain_mount(index, p))
        return;
    problem_why(p, "it may be mounted in a container, or be swap space or part of a ZFS pool");
    problem_action(p, "end that use first, for example with umount /dev/nbd%u", index);
}

/* ---- Unwritten data ---- */

bool device_has_writes_in_flight(uint32_t index)
{
    char path[64], counts[SYSFS_LINE_MAX]; /* reads in flight, then writes */

    snprintf(path, sizeof(path), "/sys/block/nbd%u/inflight", index);
    const char *writes = read_line(path, counts) ? strrchr(counts, ' ') : NULL;
    return writes != NULL && strtoul(writes, NULL, 10) != 0;
}

int device_drop_cache(uint32_t index)
{
    char path[32];

    snprintf(path, sizeof(path), "/dev/nbd%u", index);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    const int error = ioctl(fd, BLKFLSBUF, 0) == 0 ? 0 : -errno;
    close(fd);
    return error;
}
