#include "io/lookup.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/text.h"

struct lookup {
    atomic_int holders; /* the caller, and the thread until it has written the result */
    struct lookup_name name;
    struct lookup_result result;
};

static bool host_is_valid(const char *host, bool is_v6)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    struct in6_addr ip;

    /* The resolver would take a typo such as 10.0.1 for 10.0.0.1. */
    if (is_v6 || host[strspn(host, "0123456789.")] == '\0')
        return inet_pton(is_v6 ? AF_INET6 : AF_INET, host, &ip) == 1;
    return host[strspn(host, allowed)] == '\0';
}

bool lookup_name_parse(const char *text, uint16_t default_port, struct lookup_name *out)
{
    const bool is_v6 = text[0] == '[';
    const char *host = text + is_v6;
    const size_t len = strcspn(host, is_v6 ? "]" : ":");
    uint64_t port = default_port;

    if (len >= sizeof(out->host) || (is_v6 && host[len] != ']'))
        return false;
    const char *rest = host + len + is_v6;
    if (rest[0] != '\0' && (rest[0] != ':' || !str_to_u64(rest + 1, &port)))
        return false;
    memcpy(out->host, host, len);
    out->host[len] = '\0';
    out->port = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX && host_is_valid(out->host, is_v6);
}

static void lookup_add(struct lookup *l, const struct addrinfo *found)
{
    struct loop_addr addr = {.ip = {[10] = 0xff, [11] = 0xff}, .port = l->name.port};
    const void *sa = found->ai_addr;

    if (found->ai_family == AF_INET)
        memcpy(addr.ip + 12, &((const struct sockaddr_in *)sa)->sin_addr, 4);
    else if (found->ai_family == AF_INET6)
        memcpy(addr.ip, &((const struct sockaddr_in6 *)sa)->sin6_addr, sizeof(addr.ip));
    else
        return;
    l->result.addrs[l->result.count++] = addr;
}

static void *lookup_run(void *arg)
{
    struct lookup *l = arg;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    const int error = getaddrinfo(l->name.host, NULL, &hints, &list);

    if (error == 0) {
        for (const struct addrinfo *a = list; a != NULL && l->result.count < LOOKUP_ADDRS_MAX;
             a = a->ai_next)
            lookup_add(l, a);
        freeaddrinfo(list);
    } else {
        l->result.error = gai_strerror(error);
    }
    lookup_release(l);
    return NULL;
}

struct lookup *lookup_start(const struct lookup_name *name)
{
    struct lookup *l = mem_zalloc(sizeof(*l));
    pthread_t thread;

    l->name = *name;
    atomic_init(&l->holders, 2);
    if (pthread_create(&thread, NULL, lookup_run, l) == 0) {
        pthread_detach(thread);
    } else {
        l->result.error = "cannot start a thread";
        atomic_store(&l->holders, 1);
    }
    return l;
}

const struct lookup_result *lookup_poll(struct lookup *l)
{
    return atomic_load(&l->holders) == 1 ? &l->result : NULL;
}

void lookup_release(struct lookup *l)
{
    if (atomic_fetch_sub(&l->holders, 1) == 1)
        free(l);
}
