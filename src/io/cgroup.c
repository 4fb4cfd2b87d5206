/*
 * Reads the memory limit of this process from the cgroup file system. libuv has
 * uv_get_constrained_memory(), but in Debian 12 that knows only cgroup v1, and ignores parent
 * groups.
 */

#include "io/cgroup.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

static const struct limit_file {
    const char *controller; /* as in /proc/self/cgroup */
    const char *mount, *name;
} limit_files[] = {
    {"::", "/sys/fs/cgroup", "memory.max"},
    {"::", "/sys/fs/cgroup", "memory.high"},
    {":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
};

static uint64_t limit_by_file(const char *path, uint64_t bytes)
{
    char text[32];
    FILE *f = fopen(path, "re");

    if (f == NULL)
        return bytes;
    const uint64_t limit = fgets(text, sizeof(text), f) != NULL ? strtoull(text, NULL, 10) : 0;
    fclose(f);
    return limit > 0 && limit < bytes ? limit : bytes; /* "max" reads as 0 */
}

/* A container may see its own group at the top, and the rest of its path not at all. */
static uint64_t limit_by_groups(const struct limit_file *file, const char *group, uint64_t bytes)
{
    char path[PATH_MAX];

    for (int len = 0; group[len] != '\0'; len++) {
        if (group[len] != '/' && group[len] != '\n')
            continue;
        if (snprintf(path, sizeof(path), "%s%.*s/%s", file->mount, len, group, file->name) <
            PATH_MAX)
            bytes = limit_by_file(path, bytes);
    }
    return bytes;
}

uint64_t cgroup_limit_memory(uint64_t bytes)
{
    char line[PATH_MAX];
    FILE *f = fopen("/proc/self/cgroup", "re");

    if (f == NULL)
        return bytes;
    while (fgets(line, sizeof(line), f) != NULL) {
        const char *after_id = line + strcspn(line, ":");
        for (size_t i = 0; i < COUNT_OF(limit_files); i++) {
            const size_t len = strlen(limit_files[i].controller);
            if (strncmp(after_id, limit_files[i].controller, len) == 0)
                bytes = limit_by_groups(&limit_files[i], after_id + len, bytes);
        }
    }
    fclose(f);
    return bytes;
}
