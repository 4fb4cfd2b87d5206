#include "kube/csi/initiator.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/api.h"
#include "kube/csi/names.h"
#include "kube/csi/program.h"

#define CORE_PARAMETERS "/sys/module/nvme_core/parameters"

enum { ATTRIBUTE_MAX = 1024, PROBE_S = 2, IO_QUEUES = 4 };

/* ---- sysfs ---- */

/* Empty if it cannot be read, as happens while a controller is being removed. */
static const char *attribute(struct csi_call *c, const char *dir, const char *name)
{
    const int fd = open(csi_format(c, "%s/%s", dir, name), O_RDONLY | O_CLOEXEC);
    char *text = csi_alloc(c, ATTRIBUTE_MAX + 1);

    if (fd < 0)
        return text;
    if (read(fd, text, ATTRIBUTE_MAX) > 0)
        text[strcspn(text, "\n")] = '\0';
    close(fd);
    return text;
}

/* Returns 0, or -1 with errno. */
static int write_text(const char *path, const char *text)
{
    const int fd = open(path, O_WRONLY | O_CLOEXEC);

    if (fd < 0)
        return -1;
    const ssize_t written = write(fd, text, strlen(text));
    close(fd);
    return written < 0 ? -1 : 0;
}

/* The paths of the entries called nvme*. */
static const char **children(struct csi_call *c, const char *dir, size_t *count)
{
    glob_t found = {0};

    glob(csi_format(c, "%s/nvme*", dir), 0, NULL, &found);
    const char **paths = csi_alloc(c, found.gl_pathc * sizeof(*paths));
    for (*count = 0; *count < found.gl_pathc; ++*count)
        paths[*count] = csi_format(c, "%s", found.gl_pathv[*count]);
    globfree(&found);
    return paths;
}

const json_t *csi_subsystems(struct csi_call *c)
{
    json_t *by_nqn = csi_keep(c, json_object());
    size_t count;
    const char **dirs = children(c, "/sys/class/nvme-subsystem", &count);

    for (size_t n = 0; n < count; n++)
        json_object_set_new(by_nqn, attribute(c, dirs[n], "subsysnqn"), json_string(dirs[n]));
    return by_nqn;
}

static void read_path(struct csi_call *c, const char *dir, struct csi_device *d)
{
    const bool is_live = strcmp(attribute(c, dir, "state"), "live") == 0;
    size_t count;
    const char **namespaces = children(c, dir, &count);

    d->paths[d->paths_count++] =
        (struct csi_path){.dir = dir,

                          .address = csi_format(c, "%s,", attribute(c, dir, "address")),
                          .is_live = is_live};
    d->live_count += is_live;
    d->is_usable |=
        is_live && count > 0 && strcmp(attribute(c, namespaces[0], "ana_state"), "optimized") == 0;
}

/* A subsystem's directory has its controllers (nvme3) and its block device (nvme3n1). */
struct csi_device csi_device_read(struct csi_call *c, const json_t *subsystems, const char *nqn)
{
    const char *dir = json_string_value(json_object_get(subsystems, nqn));
    struct csi_device d = {0};
    size_t count;

    if (dir == NULL || nqn[0] == '\0')
        return d;
    const char **entries = children(c, dir, &count);
    d.paths = csi_alloc(c, count * sizeof(*d.paths));
    for (size_t n = 0; n < count; n++) {
        const char *name = strrchr(entries[n], '/') + 1, *file = csi_format(c, "/dev/%s", name);
        if (strchr(name + 1, 'n') == NULL) {
            read_path(c, entries[n], &d);
        } else if (access(file, F_OK) == 0) {
            d.file = file;
            d.size = strtoll(attribute(c, entries[n], "size"), NULL, 10) * 512;
        }
    }
    d.is_usable &= d.file != NULL;
    /* The kernel reuses the directory's name once the subsystem is gone. */
    return strcmp(attribute(c, dir, "subsysnqn"), nqn) == 0 ? d : (struct csi_device){0};
}

/* Many kernels let every user read them, in pods too. Sysfs refuses even root a file without read
 * permission, and a pod cannot restore that on its read-only mount. */
static void hide_path_secrets(struct csi_call *c, const char *dir)
{
    chmod(csi_format(c, "%s/dhchap_secret", dir), 0200);
    chmod(csi_format(c, "%s/dhchap_ctrl_secret", dir), 0200);
}

const json_t *csi_adopt_paths(struct csi_call *c, const char *host_nqn)
{
    json_t *ports = csi_keep(c, json_array());
    size_t count;
    const char **dirs = children(c, "/sys/class/nvme", &count);

    for (size_t n = 0; n < count; n++) {
        const char *port = strstr(attribute(c, dirs[n], "address"), "trsvcid=");
        if (port == NULL || strcmp(attribute(c, dirs[n], "hostnqn"), host_nqn) != 0)
            continue;
        hide_path_secrets(c, dirs[n]);
        json_array_append_new(ports, json_integer(strtoll(strchr(port, '=') + 1, NULL, 10)));
    }
    return ports;
}

/* ---- Connecting ---- */

int csi_initiator_load(struct csi_call *c)
{
    if (access("/sys/module/nvme_tcp", F_OK) < 0 && CSI_RUN(c, "modprobe", "nvme-tcp") < 0)
        return -1;
    /* Where multipath is always on, as in RHEL 10, only its other parameter exists. */
    const char *multipath = attribute(c, CORE_PARAMETERS, "multipath");
    if (multipath[0] == '\0' && access(CORE_PARAMETERS "/iopolicy", F_OK) < 0)
        return csi_fail(c, GRPC_FAILED_PRECONDITION,
                        "this worker's kernel was built without native NVMe multipath: use one "
                        "with CONFIG_NVME_MULTIPATH=y");
    if (strcmp(multipath, "N") == 0)
        return csi_fail(
            c, GRPC_FAILED_PRECONDITION,
            "native NVMe multipath is off on this worker, so a volume would not survive "
            "a storage node: boot it with nvme_core.multipath=Y");
    return 0;
}

/* The device lists the options that it knows. It would log any other one, with its value. */
int csi_initiator_check_dhchap(struct csi_call *c)
{
    if (strstr(attribute(c, "/dev", "nvme-fabrics"), "dhchap_secret") != NULL)
        return 0;
    return csi_fail(c, GRPC_FAILED_PRECONDITION,
                    "this worker's kernel cannot authenticate NVMe connections: use one with "
                    "CONFIG_NVME_HOST_AUTH");
}

/* Older kernels list the options even if they were built without the code, so this looks for that. */
bool csi_initiator_has_dhchap(struct csi_call *c)
{
    FILE *symbols = csi_initiator_check_dhchap(c) == 0 ? fopen("/proc/kallsyms", "re") : NULL;
    char line[ATTRIBUTE_MAX];
    bool is_found = false;

    if (symbols == NULL)
        return false;
    csi_step(c, "reading the kernel's symbols");
    while (!is_found && fgets(line, sizeof(line), symbols) != NULL)
        is_found = strstr(line, " nvme_auth_negotiate") != NULL;
    fclose(symbols);
    return is_found;
}

static void hide_secrets(struct csi_call *c, const char *nqn)
{
    const struct csi_device d = csi_device_read(c, csi_subsystems(c), nqn);

    for (uint32_t n = 0; n < d.paths_count; n++)
        hide_path_secrets(c, d.paths[n].dir);
}

static const char *port_of(struct csi_call *c, const json_t *portal)
{
    return csi_format(c, "%d", (int)json_integer_value(json_object_get(portal, "port")));
}

static const char *address_of(struct csi_call *c, const json_t *portal)
{
    return csi_format(c, "traddr=%s,trsvcid=%s,", api_text_of(portal, "address"),
                      port_of(c, portal));
}

bool csi_path_leads_to(struct csi_call *c, const struct csi_path *path, const json_t *portal)
{
    return strstr(path->address, address_of(c, portal)) == path->address;
}

/* The kernel would try a dead address for minutes, and let nobody else connect meanwhile. */
static bool is_listening(const char *ip, const char *port)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    const struct timeval timeout = {.tv_sec = PROBE_S};
    struct addrinfo *found;

    if (getaddrinfo(ip, port, &hints, &found) != 0)
        return false;
    const int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const bool answers = setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
                         connect(fd, found->ai_addr, found->ai_addrlen) == 0;
    close(fd);
    freeaddrinfo(found);
    return answers;
}

int csi_path_connect(struct csi_call *c, const json_t *portal, const char *nqn,
                     const char *host_nqn, const struct csi_secrets *secrets)
{
    const char *ip = api_text_of(portal, "address"), *port = port_of(c, portal);
    /* Linux wants one host id for each host NQN. It never gives up, so an outage causes no I/O error. */
    const char *options =
        csi_format(c,
                   "transport=tcp,%snqn=%s,hostnqn=%s,hostid=%s,nr_io_queues=%d,ctrl_loss_tmo=-1,"
                   "reconnect_delay=2",
                   address_of(c, portal), nqn, host_nqn, csi_uuid(c, host_nqn), IO_QUEUES);

    if (secrets != NULL)
        options = csi_format(c, "%s,dhchap_secret=%s,dhchap_ctrl_secret=%s", options, secrets->host,
                             secrets->controller);
    csi_step(c, "connecting to the NVMe target at %s port %s", ip, port);
    if (!is_listening(ip, port))
        return csi_fail(c, GRPC_UNAVAILABLE, "cannot reach the NVMe target at %s port %s", ip,
                        port);
    if (write_text("/dev/nvme-fabrics", options) < 0 && errno != EALREADY)
        return csi_fail(
            c, GRPC_UNAVAILABLE,
            "cannot connect to the NVMe target at %s port %s: %s. It admits this worker "
            "only from %s%s",
            ip, port, strerror(errno), c->driver->config.address,
            secrets != NULL ? ", with CONFIG_NVME_HOST_AUTH and the controller's dhchap-key" : "");
    if (secrets != NULL)
        hide_secrets(c, nqn);
    return 0;
}

int csi_path_disconnect(struct csi_call *c, const struct csi_path *path)
{
    csi_step(c, "disconnecting %s", path->dir);
    if (write_text(csi_format(c, "%s/delete_controller", path->dir), "1") < 0 && errno != ENOENT &&
        errno != ENODEV)
        return csi_fail_errno(c, "disconnect", path->dir);
    return 0;
}
