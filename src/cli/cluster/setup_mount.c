#include "cli/cluster/setup_mount.h"

#include <limits.h>
#include <mntent.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

/* The common types that systemd mounts after the network even without _netdev. */
static bool is_network_type(const char *type)
{
    static const char *const types[] = {"nfs",  "nfs4",  "cifs",           "smb3",   "ceph",
                                        "gfs2", "ocfs2", "fuse.glusterfs", "lustre", "fuse.sshfs"};

    for (size_t i = 0; i < COUNT_OF(types); i++) {
        if (strcmp(type, types[i]) == 0)
            return true;
    }
    return false;
}

/* The root file system does not count: it is mounted before any service starts. */
static bool is_below(const char *dir, const char *mount_point)
{
    size_t len = strlen(mount_point);

    while (len > 0 && mount_point[len - 1] == '/')
        len--;
    return len > 0 && strncmp(dir, mount_point, len) == 0 && (dir[len] == '\0' || dir[len] == '/');
}

/* `path` is a file in the format of fstab. */
static bool table_has_network_mount(const char *path, const char *dir)
{
    FILE *table = setmntent(path, "re");
    bool is_found = false;

    if (table == NULL)
        return false;
    for (const struct mntent *m; !is_found && (m = getmntent(table)) != NULL;)
        is_found = is_below(dir, m->mnt_dir) &&
                   (hasmntopt(m, "_netdev") != NULL || is_network_type(m->mnt_type));
    endmntent(table);
    return is_found;
}

/* The kernel does not know _netdev, so mount(8) records it in this file, in lines such as
 * "SRC=/dev/sdb TARGET=/srv ROOT=/ OPTS=_netdev". That covers mount units, which fstab lacks. */
static bool utab_has_network_mount(const char *dir)
{
    FILE *utab = fopen("/run/mount/utab", "re");
    char line[3 * PATH_MAX];
    bool is_found = false;

    if (utab == NULL)
        return false;
    while (!is_found && fgets(line, sizeof(line), utab) != NULL) {
        const char *options = strstr(line, " OPTS=");
        char *target = strstr(line, "TARGET=");
        if (options == NULL || target == NULL || strstr(options, "_netdev") == NULL)
            continue;
        target[strcspn(target, " \n")] = '\0';
        is_found = is_below(dir, target + strlen("TARGET="));
    }
    fclose(utab);
    return is_found;
}

void setup_warn_of_network_mount(const char *dir)
{
    char path[PATH_MAX];

    if (realpath(dir, path) == NULL)
        return;
    if (table_has_network_mount("/etc/fstab", path) ||
        table_has_network_mount("/proc/self/mounts", path) || utab_has_network_mount(path))
        fprintf(stderr,
                "warning: %s is on a network mount (_netdev), and the skerry service starts before "
                "those. At boot, systemd may skip the mount or the node: move the directory to a "
                "local disk\n",
                path);
}
