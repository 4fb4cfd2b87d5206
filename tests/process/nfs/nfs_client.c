#include "nfs_client.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>

enum { ANSWER_MS = 60 * 1000 };

struct client nfs_client_connect(uint16_t to, uint16_t from)
{
    const struct linger at_once = {1, 0}; /* the port is free again */
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(from)};
    socklen_t len = sizeof(a);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    a.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    expect(bind(fd, (struct sockaddr *)&a, sizeof(a)) == 0);
    expect(getsockname(fd, (struct sockaddr *)&a, &len) == 0);
    struct client c = {rpc_init_context(), ntohs(a.sin_port)};
    a.sin_port = htons(to);
    expect(connect(fd, (struct sockaddr *)&a, sizeof(a)) == 0);
    rpc_set_fd(c.rpc, fd);
    expect(rpc_service(c.rpc, POLLOUT) == 0); /* it notices */
    return c;
}

void nfs_client_close(struct client *c)
{
    rpc_disconnect(c->rpc, "closed");
    rpc_destroy_context(c->rpc);
}

void nfs_client_wait(struct client *c, int queued, const bool *is_here)
{
    expect(queued == 0);
    while (!*is_here) {
        struct pollfd p = {rpc_get_fd(c->rpc), (short)rpc_which_events(c->rpc), 0};
        expect(poll(&p, 1, ANSWER_MS) == 1);
        expect(rpc_service(c->rpc, p.revents) == 0);
    }
}
