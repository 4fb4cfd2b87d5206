#include "attach/device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/nbd-netlink.h>
#include <linux/nbd.h>
#include <netlink/genl/ctrl.h>
#include <netlink/genl/genl.h>
#include <netlink/netlink.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "attach/device_host.h"
#include "base/log.h"
#include "io/child.h"

enum {
    /* The sector size of virtual machines' disks, so that their partition tables stay valid. */
    SECTOR = 512,
    /* The request timeout. When it expires, the kernel resends requests whose connection was
     * replaced. Its timer may fire a second late. This value is longer than a restart of the
     * process, and keeps the whole pause below 2 s. */
    RESEND_MS = 700,
};

#define BACKEND_FORM "skerry %s"

extern char **environ;

/* ---- Netlink ---- */

struct netlink_reply {
    bool is_done;
    int result;
    uint32_t index;
};

static int on_message(struct nl_msg *msg, void *arg)
{
    struct nlattr *attrs[NBD_ATTR_MAX + 1];

    if (genlmsg_parse(nlmsg_hdr(msg), 0, attrs, NBD_ATTR_MAX, NULL) == 0 &&
        attrs[NBD_ATTR_INDEX] != NULL)
        ((struct netlink_reply *)arg)->index = nla_get_u32(attrs[NBD_ATTR_INDEX]);
    return NL_OK;
}

static int on_ack(struct nl_msg *msg, void *arg)
{
    (void)msg;
    ((struct netlink_reply *)arg)->is_done = true;
    return NL_STOP;
}

static int on_error(struct sockaddr_nl *from, struct nlmsgerr *error, void *arg)
{
    (void)from;
    *(struct netlink_reply *)arg = (struct netlink_reply){.is_done = true, .result = error->error};
    return NL_STOP;
}

/* Sends the message, frees it, and returns the kernel's result. If the reply has a device number,
 * it is stored in *index, unless `index` is NULL. */
static int netlink_call(struct device *d, struct nl_msg *msg, uint32_t *index)
{
    struct netlink_reply reply = {.index = DEVICE_NONE};
    struct nl_cb *cb = nl_cb_alloc(NL_CB_DEFAULT);
    int result = cb == NULL ? -ENOMEM : nl_send_auto(d->netlink, msg) < 0 ? -EIO : 0;

    nlmsg_free(msg);
    if (cb != NULL) {
        nl_cb_set(cb, NL_CB_VALID, NL_CB_CUSTOM, on_message, &reply);
        nl_cb_set(cb, NL_CB_ACK, NL_CB_CUSTOM, on_ack, &reply);
        nl_cb_err(cb, NL_CB_CUSTOM, on_error, &reply);
    }
    while (result == 0 && !reply.is_done)
        result = nl_recvmsgs(d->netlink, cb) < 0 && !reply.is_done ? -EIO : 0;
    nl_cb_put(cb);
    if (index != NULL && reply.index != DEVICE_NONE)
        *index = reply.index;
    return result != 0 ? result : reply.result;
}

static struct nl_msg *message(const struct device *d, uint8_t command)
{
    struct nl_msg *msg = nlmsg_alloc();

    if (msg != NULL && genlmsg_put(msg, NL_AUTO_PORT, NL_AUTO_SEQ, d->family, 0, 0, command,
                                   NBD_GENL_VERSION) != NULL)
        return msg;
    nlmsg_free(msg);
    return NULL;
}

/* Adds the device's identifier and number. A message has space for all the attributes that this
 * file adds, so nla_put() cannot fail. */
static void put_name(struct nl_msg *msg, const struct device *d)
{
    char name[sizeof(d->image) + 8];

    snprintf(name, sizeof(name), BACKEND_FORM, d->image);
    nla_put_string(msg, NBD_ATTR_BACKEND_IDENTIFIER, name);
    if (d->index != DEVICE_NONE)
        nla_put_u32(msg, NBD_ATTR_INDEX, d->index);
}

static void put_socket(struct nl_msg *msg, int fd)
{
    struct nlattr *sockets = nla_nest_start(msg, NBD_ATTR_SOCKETS);
    struct nlattr *item = nla_nest_start(msg, NBD_SOCK_ITEM);

    nla_put_u32(msg, NBD_SOCK_FD, (uint32_t)fd);
    nla_nest_end(msg, item);
    nla_nest_end(msg, sockets);
}

/* ---- Opening ---- */

static void load_module(void)
{
    static const char *const words[] = {"modprobe", "nbd", NULL};

    child_run(&(struct child_config){words, .errors = STDERR_FILENO});
}

static int fail_no_nbd(struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "no_nbd", "this kernel has no NBD client");
    problem_why(p, "it has no nbd module, or does not let this process load it");
    problem_action(p, "boot a kernel with CONFIG_BLK_DEV_NBD, as Debian's are, and run modprobe "
                      "nbd; for QEMU, --socket PATH needs no device");
    return -1;
}

int device_open(struct device *d, struct problem *p)
{
    d->netlink = nl_socket_alloc();
    d->events = nl_socket_alloc();
    if (geteuid() != 0) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "not_root", "only root can map an image to a device");
        problem_action(p, "run it with sudo; for QEMU, --socket PATH needs no device, and no root");
        return -1;
    }
    if (d->netlink == NULL || d->events == NULL || genl_connect(d->netlink) != 0 ||
        genl_connect(d->events) != 0)
        return problem_set(p, PROBLEM_FAILED, "no_netlink",
                           "this system does not allow netlink sockets");
    d->family = genl_ctrl_resolve(d->netlink, NBD_GENL_FAMILY_NAME);
    if (d->family < 0) {
        load_module();
        d->family = genl_ctrl_resolve(d->netlink, NBD_GENL_FAMILY_NAME);
    }
    int group = genl_ctrl_resolve_grp(d->netlink, NBD_GENL_FAMILY_NAME, NBD_GENL_MCAST_GROUP_NAME);
    if (d->family < 0 || group < 0)
        return fail_no_nbd(p);
    nl_socket_disable_seq_check(d->events);
    nl_socket_set_nonblocking(d->events);
    nl_socket_add_membership(d->events, group);
    return 0;
}

void device_close(struct device *d)
{
    nl_socket_free(d->netlink);
    nl_socket_free(d->events);
    d->netlink = d->events = NULL;
}

/* ---- The device ---- */

static bool kernel_reports_backends(void)
{
    struct utsname system;

    return uname(&system) == 0 && strverscmp(system.release, "5.14") >= 0;
}

/* Checks the identifier that sysfs shows for the device. Linux before 5.14 shows none, so any
 * device passes there. On newer kernels, a device without the file was attached by ioctl, as by
 * qemu-nbd, and is not ours. */
static bool has_backend(uint32_t index, const char *image)
{
    char path[64], ours[DEVICE_IMAGE_MAX + 16], reported[sizeof(ours)];
    const int len = snprintf(ours, sizeof(ours), BACKEND_FORM "\n", image);

    snprintf(path, sizeof(path), "/sys/block/nbd%u/backend", index);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno != ENOENT || !kernel_reports_backends();
    const bool is_ours =
        read(fd, reported, sizeof(reported)) == len && memcmp(reported, ours, (size_t)len) == 0;
    close(fd);
    return is_ours;
}

bool device_is_there(uint32_t index, const char *image)
{
    char path[64];

    snprintf(path, sizeof(path), "/sys/block/nbd%u/pid", index);
    return index != DEVICE_NONE && access(path, F_OK) == 0 && has_backend(index, image);
}

/* Sets the request timeout to RESEND_MS, unless it has that value already. Newer kernels drain the
 * queue to set it, which never ends while writes wait for space. */
static void set_resend_timeout(const struct device *d)
{
    char path[64], text[16], current[16] = "";
    int len = snprintf(text, sizeof(text), "%d\n", RESEND_MS);

    snprintf(path, sizeof(path), "/sys/block/nbd%u/queue/io_timeout", d->index);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    const bool is_set =
        fd >= 0 && read(fd, current, sizeof(current) - 1) == len && strcmp(current, text) == 0;
    if (fd < 0 || (!is_set && pwrite(fd, text, (size_t)len, 0) != len))
        log_warn("map", "after a restart of this process, requests wait for up to 30 s: %s: %s",
                 path, strerror(errno));
    if (fd >= 0)
        close(fd);
}

/* Sets a new device's no-probe mark, and then its size. The device is created with size 0, because
 * udev sees it before we know which number to mark. */
static int reveal(struct device *d, uint64_t size)
{
    int error = device_set_unprobed(d->index, d->is_unprobed);

    if (error == 0)
        error = device_resize(d, size);
    if (error != 0)
        device_detach(d);
    return error;
}

int device_attach(struct device *d)
{
    uint16_t flags = 0;
    uint64_t size = 0;
    int fd;

    int result = device_hello(d, &fd, &size, &flags);
    if (result != 0)
        return result;
    bool is_new = !device_is_there(d->index, d->image);
    if (is_new)
        d->index = DEVICE_NONE;
    struct nl_msg *msg = message(d, is_new ? NBD_CMD_CONNECT : NBD_CMD_RECONFIGURE);
    if (msg != NULL) {
        put_name(msg, d);
        nla_put_u64(msg, NBD_ATTR_SIZE_BYTES, is_new ? 0 : size);
        nla_put_u64(msg, NBD_ATTR_BLOCK_SIZE_BYTES, SECTOR);
        nla_put_u64(msg, NBD_ATTR_SERVER_FLAGS,
                    flags | (d->is_read_only ? (uint64_t)NBD_FLAG_READ_ONLY : 0));
        /* A timeout of 0 never drops the connection of a slow cluster. It is set only once, because
         * it also resets the queue's timeout from RESEND_MS to 30 s. */
        if (is_new)
            nla_put_u64(msg, NBD_ATTR_TIMEOUT, 0);
        nla_put_u64(msg, NBD_ATTR_DEAD_CONN_TIMEOUT, DEVICE_WAIT_S);
        put_socket(msg, fd);
        result = netlink_call(d, msg, &d->index);
    } else {
        result = -ENOMEM;
    }
    close(fd); /* the kernel has its own reference */
    if (result != 0)
        return result;
    set_resend_timeout(d);
    d->size = size;
    return is_new ? reveal(d, size) : 0;
}

int device_resize(struct device *d, uint64_t size)
{
    struct nl_msg *msg = message(d, NBD_CMD_RECONFIGURE);

    if (msg == NULL)
        return -ENOMEM;
    put_name(msg, d);
    nla_put_u64(msg, NBD_ATTR_SIZE_BYTES, size);
    int result = netlink_call(d, msg, NULL);
    if (result == 0)
        d->size = size;
    return result;
}

int device_detach(struct device *d)
{
    struct nl_msg *msg = message(d, NBD_CMD_DISCONNECT);

    if (msg == NULL)
        return -ENOMEM;
    nla_put_u32(msg, NBD_ATTR_INDEX, d->index);
    return netlink_call(d, msg, NULL);
}

bool device_wait(struct device *d, int stop_fd, int ms)
{
    struct pollfd fds[2] = {{.fd = nl_socket_get_fd(d->events), .events = POLLIN},
                            {.fd = stop_fd, .events = POLLIN}};
    struct netlink_reply reply = {.index = DEVICE_NONE};

    if (poll(fds, 2, ms) <= 0)
        return false;
    if (fds[1].revents != 0)
        return true;
    nl_socket_modify_cb(d->events, NL_CB_VALID, NL_CB_CUSTOM, on_message, &reply);
    nl_recvmsgs_default(d->events);
    return reply.index == d->index;
}
