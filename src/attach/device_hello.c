/* The client's side of the NBD handshake (gw/nbd/proto.h), which the kernel leaves to user
 * space. */

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "attach/device.h"
#include "base/text.h"
#include "gw/nbd/proto.h"

#define REPLY_MAGIC   0x3e889045565a9ull
#define REPLY_ERROR   0x80000000u
#define REPLY_POLICY  0x80000002u
#define REPLY_UNKNOWN 0x80000006u

enum {
    HELLO_S = 15, /* longer than the server lets a negotiation last */
    OPTION_GO = 7,
    REPLY_ACK = 1,
    REPLY_INFO = 3,
    PAYLOAD_MAX = 4096,
};

/* The handshake's messages. All their numbers are big-endian. */
struct go_request {
    uint32_t flags;
    char magic[8];
    uint32_t option, len;
    uint32_t name_len;
} __attribute__((packed));

struct option_reply {
    uint64_t magic;
    uint32_t option, type, len;
} __attribute__((packed));

struct export_info {
    uint16_t kind; /* 0 for NBD_INFO_EXPORT */
    uint64_t size;
    uint16_t flags;
} __attribute__((packed));

static int send_all(int fd, const void *data, size_t len)
{
    ssize_t sent = send(fd, data, len, MSG_NOSIGNAL);

    return sent == (ssize_t)len ? 0 : sent < 0 ? -errno : -EPIPE;
}

static int recv_all(int fd, void *data, size_t len)
{
    ssize_t got = recv(fd, data, len, MSG_WAITALL);

    return got == (ssize_t)len ? 0 : got < 0 ? -errno : -EPIPE;
}

static int send_go(int fd, const char *image)
{
    uint32_t len = (uint32_t)strlen(image);
    struct go_request go = {.flags = htobe32(3), /* fixed newstyle, no zero padding */
                            .magic = {'I', 'H', 'A', 'V', 'E', 'O', 'P', 'T'},
                            .option = htobe32(OPTION_GO),
                            .len = htobe32(6 + len),
                            .name_len = htobe32(len)};
    const uint16_t info_requests_count = 0;

    int error = send_all(fd, &go, sizeof(go));
    if (error == 0)
        error = send_all(fd, image, len);
    return error != 0 ? error : send_all(fd, &info_requests_count, sizeof(info_requests_count));
}

/* Reads the replies to NBD_OPT_GO, until the server acknowledges or refuses it. */
static int recv_replies(struct device *d, int fd, uint64_t *size, uint16_t *flags)
{
    uint8_t payload[PAYLOAD_MAX + 1] = {0};
    struct export_info info;
    struct option_reply reply;
    bool has_info = false;

    for (;;) {
        int error = recv_all(fd, &reply, sizeof(reply));
        uint32_t type = be32toh(reply.type), len = be32toh(reply.len);
        if (error == 0 && (be64toh(reply.magic) != REPLY_MAGIC || len > PAYLOAD_MAX))
            error = -EPROTO;
        if (error == 0 && len > 0)
            error = recv_all(fd, payload, len);
        if (error != 0)
            return error;
        if (type == REPLY_ACK)
            return has_info ? 0 : -EPROTO;
        if (type == REPLY_POLICY) {
            payload[len] = 0;
            snprintf(d->refusal, sizeof(d->refusal), "%.159s", (const char *)payload);
            return -EACCES;
        }
        if ((type & REPLY_ERROR) != 0)
            return type == REPLY_UNKNOWN ? -ENOENT : -EPROTO;
        memcpy(&info, payload, sizeof(info));
        if (type == REPLY_INFO && len == sizeof(info) && info.kind == 0) {
            *size = be64toh(info.size);
            *flags = be16toh(info.flags);
            has_info = true;
        }
    }
}

int device_hello(struct device *d, int *out, uint64_t *size, uint16_t *flags)
{
    const struct timeval limit = {.tv_sec = HELLO_S};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    uint8_t greeting[NBD_GREETING_SIZE];

    if (!str_copy(to.sun_path, sizeof(to.sun_path), d->socket))
        return -ENAMETOOLONG;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    int error = setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) < 0 ||
                        connect(fd, (const struct sockaddr *)&to, sizeof(to)) < 0
                    ? -errno
                    : recv_all(fd, greeting, sizeof(greeting));
    if (error == 0 && memcmp(greeting, "NBDMAGICIHAVEOPT", 16) != 0)
        error = -EPROTO;
    if (error == 0)
        error = send_go(fd, d->image);
    if (error == 0)
        error = recv_replies(d, fd, size, flags);
    /* The kernel, which takes over the socket, must wait without a timeout. */
    if (error == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0}, sizeof(struct timeval)) < 0)
        error = -errno;
    if (error == 0)
        *out = fd;
    else
        close(fd);
    return error;
}
