#include "host/io_flusher.h"

#include <glob.h>
#include <linux/capability.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/log.h"
#include "meta/map/map_nvme.h"

/* It would also override quotas and resource limits. */
static bool drop_capability(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{0}};
    struct __user_cap_data_struct *word = &sets[CAP_TO_INDEX(CAP_SYS_RESOURCE)];
    const uint32_t others = ~(uint32_t)CAP_TO_MASK(CAP_SYS_RESOURCE);

    if (syscall(SYS_capget, &header, sets) < 0)
        return false;
    if ((word->permitted & ~others) == 0)
        return true;
    word->effective &= others;
    word->permitted &= others;
    word->inheritable &= others;
    return syscall(SYS_capset, &header, sets) == 0;
}

/* The state survives exec, but PR_GET_IO_FLUSHER needs the capability too. */
static bool is_inherited(void)
{
    enum { PF_MEMALLOC_NOIO = 0x80000 };
    char line[256], flags[16];
    FILE *f = fopen("/proc/self/stat", "re");

    if (f == NULL)
        return false;
    const char *fields = fgets(line, sizeof(line), f) != NULL ? strrchr(line, ')') : NULL;
    fclose(f);
    return fields != NULL && sscanf(fields, ") %*s %*s %*s %*s %*s %*s %15s", flags) == 1 &&
           (strtoul(flags, NULL, 10) & PF_MEMALLOC_NOIO) != 0;
}

bool io_flusher_enable(void)
{
    const bool is_enabled = prctl(PR_SET_IO_FLUSHER, 1L, 0L, 0L, 0L) == 0 || is_inherited();

    if (geteuid() != 0 && !drop_capability())
        log_warn("node", "cannot drop CAP_SYS_RESOURCE");
    return is_enabled;
}

/* ---- Kernel clients ---- */

/* `path` holds an NBD device's backend (attach/device.c), or an NVMe controller's subsystem. */
static bool names_our_image(const char *path, const uint8_t cluster[16])
{
    char name[MAP_NQN_MAX];
    struct map_subsystem subsystem;
    FILE *f = fopen(path, "re");

    if (f == NULL)
        return false;
    if (fgets(name, sizeof(name), f) == NULL)
        name[0] = '\0';
    fclose(f);
    name[strcspn(name, " \n")] = '\0';
    return strcmp(name, "skerry") == 0 || map_subsystem_parse(cluster, name, &subsystem);
}

static bool has_block_client(const uint8_t cluster[16])
{
    glob_t files = {0};
    bool is_found = false;

    glob("/sys/{block/nbd*/backend,class/nvme/*/subsysnqn}", GLOB_BRACE, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc && !is_found; i++)
        is_found = names_our_image(files.gl_pathv[i], cluster);
    globfree(&files);
    return is_found;
}

static bool nfs_server_of(const struct mntent *mount, struct loop_addr *out)
{
    const char *option = strstr(mount->mnt_opts, ",addr=");
    char ip[48], text[LOOP_ADDR_STR];

    if (strncmp(mount->mnt_type, "nfs", 3) != 0 || option == NULL ||
        sscanf(option, ",addr=%47[^,]", ip) != 1)
        return false;
    snprintf(text, sizeof(text), strchr(ip, ':') != NULL ? "[%s]:2049" : "%s:2049", ip);
    return loop_addr_parse(text, out);
}

bool io_flusher_is_needed(const uint8_t cluster[16],
                          bool (*is_node)(void *arg, const struct loop_addr *server), void *arg)
{
    char text[4096];
    struct mntent mount;
    struct loop_addr server;
    bool is_needed = has_block_client(cluster);
    FILE *mounts = setmntent("/proc/self/mounts", "re");

    if (mounts == NULL)
        return is_needed;
    while (!is_needed && getmntent_r(mounts, &mount, text, sizeof(text)) != NULL)
        is_needed = nfs_server_of(&mount, &server) && is_node(arg, &server);
    endmntent(mounts);
    return is_needed;
}
