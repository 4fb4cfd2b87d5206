#include "io/netlink.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* The rest of a longer reply is attributes, which no caller needs. */
struct netlink_reply {
    struct nlmsghdr header;
    uint8_t body[256];
};

static int receive_reply(int fd, void *reply, size_t reply_size)
{
    struct netlink_reply r;
    struct sockaddr_nl sender = {0};
    socklen_t sender_size = sizeof(sender);
    const ssize_t len =
        recvfrom(fd, &r, sizeof(r), MSG_DONTWAIT, (struct sockaddr *)&sender, &sender_size);
    int error;

    if (len < 0)
        return -errno;
    if (sender.nl_pid != 0 || (size_t)len < sizeof(r.header) + sizeof(error))
        return -EPROTO;
    if (r.header.nlmsg_type == NLMSG_ERROR) {
        memcpy(&error, r.body, sizeof(error));
        return error < 0 ? error : -EPROTO;
    }
    if ((size_t)len < sizeof(r.header) + reply_size)
        return -EPROTO;
    memcpy(reply, r.body, reply_size);
    return 0;
}

int netlink_call(int protocol, uint16_t type, void *request, size_t request_size, void *reply,
                 size_t reply_size)
{
    struct nlmsghdr header = {.nlmsg_len = (uint32_t)(sizeof(header) + request_size),
                              .nlmsg_type = type,
                              .nlmsg_flags = NLM_F_REQUEST};
    struct iovec iov[] = {{&header, sizeof(header)}, {request, request_size}};
    struct sockaddr_nl kernel = {.nl_family = AF_NETLINK};
    const struct msghdr message = {
        .msg_name = &kernel, .msg_namelen = sizeof(kernel), .msg_iov = iov, .msg_iovlen = 2};
    const int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, protocol);

    if (fd < 0)
        return -errno;
    const int error = sendmsg(fd, &message, 0) < 0 ? -errno : receive_reply(fd, reply, reply_size);
    close(fd);
    return error;
}
