#include "kube/csi/mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>
#ifndef OPEN_TREE_CLONE /* before 2.36, glibc has neither the constants nor the calls of this API */
#include <linux/mount.h>
#endif

#include "kube/csi/program.h"

#define MOUNT_TABLE "/proc/self/mountinfo"

/* ---- The table: proc_pid_mountinfo(5) ---- */

/* Takes the next field off the line, and decodes its \040 and the like. */
static char *next_field(char **line)
{
    char *field = strsep(line, " \n"), *to = field;

    if (field == NULL)
        return "";
    for (const char *from = field; *from != '\0'; to++) {
        if (from[0] == '\\' && strspn(from + 1, "01234567") >= 3) {
            *to = (char)((from[1] - '0') << 6 | (from[2] - '0') << 3 | (from[3] - '0'));
            from += 4;
        } else {
            *to = *from++;
        }
    }
    *to = '\0';
    return field;
}

static void parse_mount(char *line, struct csi_mount *m)
{
    char *colon;

    next_field(&line); /* its id */
    next_field(&line); /* its parent's */
    const unsigned high = (unsigned)strtoul(next_field(&line), &colon, 10);
    m->device = makedev(high, *colon == ':' ? (unsigned)strtoul(colon + 1, NULL, 10) : 0);
    m->root = next_field(&line);
    m->path = next_field(&line);
    m->is_read_only = strncmp(next_field(&line), "ro", 2) == 0;
    while (line != NULL && strcmp(next_field(&line), "-") != 0)
        continue;
    m->type = next_field(&line);
    m->source = next_field(&line);
    const char *options = next_field(&line);
    m->has_failed = !m->is_read_only &&
                    (strncmp(options, "ro", 2) == 0 || strstr(options, ",emergency_ro") != NULL);
}

const struct csi_mount *csi_mounts(struct csi_call *c)
{
    FILE *file = fopen(MOUNT_TABLE, "re");
    const struct csi_mount *newest = NULL;
    char *line = NULL;
    size_t size = 0;

    while (file != NULL && getline(&line, &size, file) > 0) {
        struct csi_mount *m = csi_alloc(c, sizeof(*m));
        parse_mount(csi_format(c, "%s", line), m);
        m->next = newest;
        newest = m;
    }
    if (newest == NULL)
        csi_fail_errno(c, "read", MOUNT_TABLE);
    if (file != NULL)
        fclose(file);
    free(line);
    return newest;
}

int csi_mount_find(struct csi_call *c, const char *path, const struct csi_mount **out)
{
    char parent[PATH_MAX];

    *out = csi_mounts(c);
    if (*out == NULL)
        return -1;
    if (realpath(dirname(csi_format(c, "%s", path)), parent) != NULL)
        path = csi_format(c, "%s/%s", parent[1] != '\0' ? parent : "",
                          basename(csi_format(c, "%s", path)));
    while (*out != NULL && strcmp((*out)->path, path) != 0)
        *out = (*out)->next;
    return 0;
}

/* ---- Changing it ---- */

/* The mount is made read-only before it is attached: a later remount would not propagate to the host. */
int csi_mount_bind(struct csi_call *c, const char *from, const char *to, bool is_file,
                   bool is_read_only)
{
    struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
    int result = 0;

    csi_step(c, "mounting %s", to);
    if ((is_file ? mknod(to, S_IFREG | 0600, 0) : mkdir(to, 0750)) < 0 && errno != EEXIST)
        return csi_fail_errno(c, "create", to);
    const int fd = (int)syscall(SYS_open_tree, AT_FDCWD, from, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (fd < 0)
        return csi_fail_errno(c, "bind-mount", from);
    if ((is_read_only &&
         syscall(SYS_mount_setattr, fd, "", AT_EMPTY_PATH, &read_only, sizeof(read_only)) < 0) ||
        syscall(SYS_move_mount, fd, "", AT_FDCWD, to, MOVE_MOUNT_F_EMPTY_PATH) < 0)
        result = csi_fail_errno(c, "mount", to);
    close(fd);
    return result;
}

/* HOST, HOST:PORT, IPV6 or [IPV6]:PORT. Returns the host. */
static const char *split_port(char *text, const char **port)
{
    char *colon = strrchr(text, ':');

    *port = "2049";
    if (colon != NULL && (colon == strchr(text, ':') || colon[-1] == ']')) {
        *colon = '\0';
        *port = colon + 1;
    }
    text[strcspn(text, "]")] = '\0';
    return text + (text[0] == '[');
}

long long csi_nfs_port(struct csi_call *c)
{
    const char *server = c->driver->config.nfs, *port = "";

    if (server != NULL && server[0] != '\0')
        split_port(csi_format(c, "%s", server), &port);
    return strtoll(port, NULL, 10);
}

/* Asks for the server's root with version 4.2, without mounting it. Only a refusal of that version, by
 * this kernel or by a cluster that is not upgraded yet, means 4.1: a passing error must not cost
 * a pod its extended attributes. */
static const char *nfs_version(struct csi_call *c, const char *root, const char *options)
{
    const int fd = (int)syscall(SYS_fsopen, "nfs", FSOPEN_CLOEXEC);
    char *rest = csi_format(c, "source=%s,vers=4.2,%s", root, options);
    int result = fd;

    csi_step(c, "asking %s for NFSv4.2", root);
    while (result >= 0 && rest != NULL) {
        char *value = strsep(&rest, ",");
        const char *key = strsep(&value, "=");
        result = (int)syscall(SYS_fsconfig, fd, FSCONFIG_SET_STRING, key, value, 0);
    }
    if (result >= 0)
        result = (int)syscall(SYS_fsconfig, fd, FSCONFIG_CMD_CREATE, NULL, NULL, 0);
    const bool is_refused = result < 0 && (errno == EPROTONOSUPPORT || errno == EINVAL);
    if (fd >= 0)
        close(fd);
    return is_refused ? "4.1" : "4.2";
}

/* NFSv4 needs no helper and no daemon, so the mount depends on nothing in this container. */
int csi_mount_nfs(struct csi_call *c, const char *volume, const char *path, const char *options)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
    const char *server = c->driver->config.nfs, *port;
    char ip[NI_MAXHOST] = "";
    struct addrinfo *found;

    if (server == NULL || server[0] == '\0')
        return csi_fail(
            c, GRPC_FAILED_PRECONDITION,
            "shared volumes need an NFS address: set csi.nfsAddress in the chart, or --nfs");
    const char *host = split_port(csi_format(c, "%s", server), &port);
    csi_step(c, "resolving %s", host);
    const int error = getaddrinfo(host, port, &hints, &found);
    if (error != 0)
        return csi_fail(c, GRPC_UNAVAILABLE, "cannot resolve %s: %s", server, gai_strerror(error));
    const bool is_v6 = found->ai_family == AF_INET6;
    getnameinfo(found->ai_addr, found->ai_addrlen, ip, sizeof(ip), NULL, 0, NI_NUMERICHOST);
    freeaddrinfo(found);
    const char *root = csi_format(c, is_v6 ? "[%s]:/" : "%s:/", ip);
    const char *transport =
        csi_format(c, "proto=%s,timeo=50,addr=%s,port=%s", is_v6 ? "tcp6" : "tcp", ip, port);
    return CSI_RUN(
        c, "mount", "--internal-only", "--no-mtab", "-t", "nfs", "-o",
        csi_format(c, "vers=%s,hard,%s%s", nfs_version(c, root, transport), transport, options),
        csi_format(c, "%s%s", root, volume), path);
}

int csi_unmount(struct csi_call *c, const char *path)
{
    const struct csi_mount *m;

    csi_step(c, "unmounting %s", path);
    while (csi_mount_find(c, path, &m) == 0) {
        if (m == NULL)
            return 0;
        if (umount2(m->path, UMOUNT_NOFOLLOW) < 0)
            return csi_fail_errno(c, "unmount", path);
    }
    return -1;
}
