#include "attach/device_link.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FOLDER "/dev/skerry"
#define TARGET "../nbd%u"

void device_link_path(const char *name, char dst[DEVICE_LINK_MAX])
{
    snprintf(dst, DEVICE_LINK_MAX, FOLDER "/%s", name);
    for (char *at = dst + strlen(FOLDER "/"); (at = strchr(at, '/')) != NULL;)
        *at = '+';
}

bool device_link_points_to(const char *name, uint32_t index)
{
    char path[DEVICE_LINK_MAX], wanted[32], found[32];
    const int len = snprintf(wanted, sizeof(wanted), TARGET, index);

    device_link_path(name, path);
    return readlink(path, found, sizeof(found)) == len && memcmp(found, wanted, (size_t)len) == 0;
}

int device_link_set(const char *name, uint32_t index)
{
    char path[DEVICE_LINK_MAX], temporary[48], target[32];

    if (device_link_points_to(name, index))
        return 0;
    device_link_path(name, path);
    snprintf(temporary, sizeof(temporary), FOLDER "/.nbd%u", index);
    snprintf(target, sizeof(target), TARGET, index);
    if (mkdir(FOLDER, 0755) == 0)
        chmod(FOLDER, 0755); /* regardless of the umask */
    unlink(temporary);
    return symlink(target, temporary) == 0 && rename(temporary, path) == 0 ? 0 : -errno;
}

void device_link_remove(const char *name, uint32_t index)
{
    char path[DEVICE_LINK_MAX];

    device_link_path(name, path);
    if (device_link_points_to(name, index))
        unlink(path);
}

void device_links_remove(uint32_t index, const char *kept)
{
    char path[DEVICE_LINK_MAX], kept_path[DEVICE_LINK_MAX];
    DIR *folder = index != DEVICE_NONE ? opendir(FOLDER) : NULL;

    if (folder == NULL)
        return;
    device_link_path(kept != NULL ? kept : "", kept_path);
    for (const struct dirent *e; (e = readdir(folder)) != NULL;) {
        device_link_path(e->d_name, path);
        if (strcmp(path, kept_path) != 0)
            device_link_remove(e->d_name, index);
    }
    closedir(folder);
}
