#include "io/route.h"

#include <errno.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <unistd.h>

#include "io/netlink.h"
#include "io/os.h"

uint32_t route_mtu(const struct loop_addr *addr)
{
    const bool is_v4 = loop_addr_is_v4(addr);
    struct sockaddr_in6 sa;
    const socklen_t sa_len = os_sockaddr(addr, &sa);
    const int fd = socket(is_v4 ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int mtu = 0;
    socklen_t len = sizeof(mtu);

    if (fd < 0)
        return 0;
    if (connect(fd, (const struct sockaddr *)&sa, sa_len) < 0 ||
        getsockopt(fd, is_v4 ? IPPROTO_IP : IPPROTO_IPV6, is_v4 ? IP_MTU : IPV6_MTU, &mtu, &len) <
            0)
        mtu = 0;
    close(fd);
    return (uint32_t)mtu;
}

/* Binding a socket would not tell: hosts with floating addresses often allow binding to any. */
bool route_may_be_local(const struct loop_addr *addr)
{
    const bool is_v4 = loop_addr_is_v4(addr);
    const size_t size = is_v4 ? sizeof(struct in_addr) : sizeof(struct in6_addr);
    struct {
        struct rtmsg route;
        struct rtattr destination;
        uint8_t ip[sizeof(addr->ip)];
    } request = {
        .route = {.rtm_family = is_v4 ? AF_INET : AF_INET6, .rtm_dst_len = (uint8_t)(8 * size)},
        .destination = {.rta_len = (uint16_t)RTA_LENGTH(size), .rta_type = RTA_DST}};
    const size_t unused = sizeof(addr->ip) - size;
    struct rtmsg found;

    memcpy(request.ip, addr->ip + unused, size);
    const int error = netlink_call(NETLINK_ROUTE, RTM_GETROUTE, &request, sizeof(request) - unused,
                                   &found, sizeof(found));
    if (error != 0)
        return error == -EMFILE || error == -ENFILE || error == -ENOMEM || error == -ENOBUFS;
    return found.rtm_type == RTN_LOCAL;
}
