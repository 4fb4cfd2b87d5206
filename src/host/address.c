#include "host/address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void from_v4(const struct in_addr *v4, struct loop_addr *out)
{
    *out = (struct loop_addr){.ip = {[10] = 0xff, [11] = 0xff}, .port = ADDRESS_PORT};
    memcpy(out->ip + 12, v4, sizeof(*v4));
}

/* Of the interfaces that are up; -1: they cannot be listed. */
static int list_addresses(struct loop_addr *out, int max, int family)
{
    struct ifaddrs *all;
    int count = 0;

    if (getifaddrs(&all) < 0)
        return -1;
    for (const struct ifaddrs *i = all; i != NULL && count < max; i = i->ifa_next) {
        const struct sockaddr_in *v4 = (const void *)i->ifa_addr;
        const struct sockaddr_in6 *v6 = (const void *)i->ifa_addr;
        if (i->ifa_addr == NULL || i->ifa_addr->sa_family != family ||
            (i->ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP)
            continue;
        if (family == AF_INET) {
            from_v4(&v4->sin_addr, &out[count++]);
        } else if (!IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr)) {
            out[count] = (struct loop_addr){.port = ADDRESS_PORT};
            memcpy(out[count++].ip, &v6->sin6_addr, sizeof(v6->sin6_addr));
        }
    }
    freeifaddrs(all);
    return count;
}

static int choose(struct loop_addr *out, struct problem *p)
{
    enum { MAX = 8 };
    struct loop_addr all[MAX];
    char names[MAX * (LOOP_ADDR_STR + 2)] = "";
    int count = list_addresses(all, MAX, AF_INET);

    if (count == 0)
        count = list_addresses(all, MAX, AF_INET6);
    if (count == 1) {
        *out = all[0];
        return 0;
    }
    if (count < 1) {
        problem_set(p, PROBLEM_FAILED, "no_address", "this host has no network address");
        problem_action(p, "bring its network up, or name an address with --listen IP");
        return -1;
    }
    for (int i = 0; i < count; i++) {
        size_t len = strlen(names);
        char text[LOOP_ADDR_STR];
        loop_addr_format(&all[i], text, sizeof(text));
        snprintf(names + len, sizeof(names) - len, "%s%s", i > 0 ? ", " : "", text);
    }
    problem_set(p, PROBLEM_USAGE, "many_addresses", "this machine has several addresses");
    problem_why(p, "the other nodes need one of them: %s", names);
    problem_action(p, "choose the one on the cluster's network with --listen IP");
    return -1;
}

int address_of(const char *text, struct loop_addr *out, struct problem *p)
{
    char with_port[LOOP_ADDR_STR + 8];

    if (text == NULL)
        text = "127.0.0.1";
    if (strcmp(text, "auto") == 0)
        return choose(out, p);
    if (loop_addr_parse(text, out))
        return 0;
    snprintf(with_port, sizeof(with_port), strchr(text, ':') != NULL ? "[%.50s]:%d" : "%.50s:%d",
             text, ADDRESS_PORT);
    if (loop_addr_parse(with_port, out))
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_address", "--listen: \"%.100s\" is not an address",
                text);
    problem_action(p, "use IP:PORT, for example 127.0.0.1:7400 or [::1]:7400");
    return -1;
}

bool address_towards(const struct loop_addr *peer, struct loop_addr *out)
{
    struct sockaddr_in6 name = {.sin6_family = AF_INET6, .sin6_port = htons(peer->port)};
    socklen_t len = sizeof(name);
    int off = 0;

    memcpy(&name.sin6_addr, peer->ip, sizeof(peer->ip));
    int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool ok = fd >= 0 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) == 0 &&
              connect(fd, (const struct sockaddr *)&name, sizeof(name)) == 0 &&
              getsockname(fd, (struct sockaddr *)&name, &len) == 0;
    if (fd >= 0)
        close(fd);
    *out = (struct loop_addr){.port = ADDRESS_PORT};
    memcpy(out->ip, &name.sin6_addr, sizeof(out->ip));
    return ok;
}

bool address_is_local(const struct loop_addr *address)
{
    struct loop_addr source;

    return address_towards(address, &source) &&
           memcmp(source.ip, address->ip, sizeof(source.ip)) == 0;
}
