/*
 * Reads the limits of this process from the cgroup file system. libuv has
 * uv_get_constrained_memory(), but in Debian 12 that knows only cgroup v1, and ignores parent
 * groups.
 */

#include "io/cgroup.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

struct limit_file {
    const char *controller; /* as in /proc/self/cgroup */
    const char *mount, *name;
    /* The file with the period of a quota, if that is not the second number of its own. */
    const char *period_name;
};

static const struct limit_file memory_files[] = {
    {"::", "/sys/fs/cgroup", "memory.max", NULL},
    {"::", "/sys/fs/cgroup", "memory.high", NULL},
    {":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes", NULL},
};

static const struct limit_file cpu_files[] = {
    {"::", "/sys/fs/cgroup", "cpu.max", NULL},
    {":cpu:", "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"},
    {":cpu,cpuacct:", "/sys/fs/cgroup/cpu,cpuacct", "cpu.cfs_quota_us", "cpu.cfs_period_us"},
};

/* Reads up to two numbers. One that is missing, "max" or negative reads as 0. */
static void read_numbers(const char *folder, const char *name, uint64_t out[2])
{
    char path[PATH_MAX], text[64], *rest = text;
    const bool fits = snprintf(path, sizeof(path), "%s/%s", folder, name) < PATH_MAX;
    FILE *f = fits ? fopen(path, "re") : NULL;

    out[0] = out[1] = 0;
    if (f == NULL)
        return;
    if (fgets(text, sizeof(text), f) != NULL && text[0] != '-') {
        out[0] = strtoull(text, &rest, 10);
        out[1] = strtoull(rest, NULL, 10);
    }
    fclose(f);
}

static uint64_t limit_by_file(const struct limit_file *file, const char *folder, uint64_t most)
{
    uint64_t numbers[2], period[2];

    read_numbers(folder, file->name, numbers);
    period[0] = numbers[1];
    if (file->period_name != NULL)
        read_numbers(folder, file->period_name, period);
    const uint64_t limit = period[0] != 0 ? (numbers[0] + period[0] - 1) / period[0] : numbers[0];
    return limit > 0 && limit < most ? limit : most;
}

/* A container may see its own group at the top, and the rest of its path not at all. */
static uint64_t limit_by_groups(const struct limit_file *file, const char *group, uint64_t most)
{
    char folder[PATH_MAX];

    for (int len = 0; group[len] != '\0'; len++) {
        if (group[len] != '/' && group[len] != '\n')
            continue;
        if (snprintf(folder, sizeof(folder), "%s%.*s", file->mount, len, group) < PATH_MAX)
            most = limit_by_file(file, folder, most);
    }
    return most;
}

static uint64_t limit_by_files(const struct limit_file *files, size_t count, uint64_t most)
{
    char line[PATH_MAX];
    FILE *f = fopen("/proc/self/cgroup", "re");

    if (f == NULL)
        return most;
    while (fgets(line, sizeof(line), f) != NULL) {
        const char *after_id = line + strcspn(line, ":");
        for (size_t i = 0; i < count; i++) {
            const size_t len = strlen(files[i].controller);
            if (strncmp(after_id, files[i].controller, len) == 0)
                most = limit_by_groups(&files[i], after_id + len, most);
        }
    }
    fclose(f);
    return most;
}

uint64_t cgroup_limit_memory(uint64_t bytes)
{
    return limit_by_files(memory_files, COUNT_OF(memory_files), bytes);
}

uint32_t cgroup_limit_cpus(uint32_t cpus)
{
    return (uint32_t)limit_by_files(cpu_files, COUNT_OF(cpu_files), cpus);
}
