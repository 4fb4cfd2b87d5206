/* What the kernel leaves to others: the negotiation of an NBD connection (gw/nbd/proto.h). */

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

#define ANSWER_MAGIC   0x3e889045565a9ull
#define ANSWER_ERROR   0x80000000u
#define ANSWER_POLICY  0x80000002u
#define ANSWER_UNKNOWN 0x80000006u

enum {
    HELLO_S = 15, /* longer than the server lets a negotiation last */
    OPTION_GO = 7,
    ANSWER_ACK = 1,
    ANSWER_INFO = 3,
    PAYLOAD_MAX = 4096,
};

/* All are big-endian. */
struct say_go {
    uint32_t flags;
    char magic[8];
    uint32_t option, len;
    uint32_t name_len;
} __attribute__((packed));

struct answer {
    uint64_t magic;
    uint32_t option, type, len;
} __attribute__((packed));

struct export_info {
    uint16_t kind; /* 0 */
    uint64_t size;
    uint16_t flags;
} __attribute__((packed));

static int say(int fd, const void *data, size_t len)
{
    ssize_t sent = send(fd, data, len, MSG_NOSIGNAL);

    return sent == (ssize_t)len ? 0 : sent < 0 ? -errno : -EPIPE;
}

static int hear(int fd, void *data, size_t len)
{
    ssize_t got = recv(fd, data, len, MSG_WAITALL);

    return got == (ssize_t)len ? 0 : got < 0 ? -errno : -EPIPE;
}

static int say_go(int fd, const char *image)
{
    uint32_t len = (uint32_t)strlen(image);
    struct say_go go = {.flags = htobe32(3), /* fixed newstyle, no zeros */
                        .magic = {'I', 'H', 'A', 'V', 'E', 'O', 'P', 'T'},
                        .option = htobe32(OPTION_GO),
                        .len = htobe32(6 + len),
                        .name_len = htobe32(len)};
    const uint16_t no_questions = 0;

    int error = say(fd, &go, sizeof(go));
    if (error == 0)
        error = say(fd, image, len);
    return error != 0 ? error : say(fd, &no_questions, sizeof(no_questions));
}

/* Until the server agrees. */
static int hear_answers(struct device *d, int fd, uint64_t *size, uint16_t *flags)
{
    uint8_t payload[PAYLOAD_MAX + 1] = {0};
    struct export_info info;
    struct answer a;
    bool is_told = false;

    for (;;) {
        int error = hear(fd, &a, sizeof(a));
        uint32_t type = be32toh(a.type), len = be32toh(a.len);
        if (error == 0 && (be64toh(a.magic) != ANSWER_MAGIC || len > PAYLOAD_MAX))
            error = -EPROTO;
        if (error == 0 && len > 0)
            error = hear(fd, payload, len);
        if (error != 0)
            return error;
        if (type == ANSWER_ACK)
            return is_told ? 0 : -EPROTO;
        if (type == ANSWER_POLICY) {
            payload[len] = 0;
            snprintf(d->refusal, sizeof(d->refusal), "%.159s", (const char *)payload);
            return -EACCES;
        }
        if ((type & ANSWER_ERROR) != 0)
            return type == ANSWER_UNKNOWN ? -ENOENT : -EPROTO;
        memcpy(&info, payload, sizeof(info));
        if (type == ANSWER_INFO && len == sizeof(info) && info.kind == 0) {
            *size = be64toh(info.size);
            *flags = be16toh(info.flags);
            is_told = true;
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
                    : hear(fd, greeting, sizeof(greeting));
    if (error == 0 && memcmp(greeting, "NBDMAGICIHAVEOPT", 16) != 0)
        error = -EPROTO;
    if (error == 0)
        error = say_go(fd, d->image);
    if (error == 0)
        error = hear_answers(d, fd, size, flags);
    if (error == 0 && setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0},
                                 sizeof(struct timeval)) < 0) /* the kernel waits for ever */
        error = -errno;
    if (error == 0)
        *out = fd;
    else
        close(fd);
    return error;
}
