#include "io/route.h"

#include <unistd.h>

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
