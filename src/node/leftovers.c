/*
 * Makes a starting node wait for the ports of its killed predecessor. These ports outlive the lock
 * on the node directory: the kernel tears down an io_uring in the background, and only then closes
 * its listening sockets. This file only waits, and reports no error for a port that stays in use.
 */

#include "node/internal.h"

#include <errno.h>
#include <unistd.h>

#include "io/wait.h"

enum { WAIT_MS = 3000, TRY_MS = 20 };

static bool is_taken(int result, struct loop_listener *probe)
{
    if (result == 0)
        loop_listener_close(probe);
    return result == -EADDRINUSE;
}

static bool port_is_taken(struct loop *l, const struct loop_addr *addr)
{
    struct loop_listener *probe = NULL;
    struct loop_addr bound;
    const int result = loop_listen(l, addr, &probe, &bound);

    return is_taken(result, probe);
}

static bool socket_is_taken(struct loop *l, const char *path)
{
    struct loop_listener *probe = NULL;
    const int result = loop_listen_unix(l, path, &probe);

    return is_taken(result, probe);
}

static int any_is_taken_on_loop(void *arg)
{
    const struct node *n = arg;
    struct loop *l = n->control.loop;

    return port_is_taken(l, &n->conf.listen) ||
           (!n->conf.nbd_off && port_is_taken(l, &n->conf.nbd)) ||
           (!n->conf.nvme_off && port_is_taken(l, &n->conf.nvme)) ||
           (!n->conf.nfs_off && port_is_taken(l, &n->conf.nfs)) ||
           (n->conf.portmapper_given && !n->conf.portmapper_off &&
            port_is_taken(l, &n->conf.portmapper)) ||
           (!n->conf.s3_off && port_is_taken(l, &n->conf.s3)) ||
           (!n->conf.http_off && port_is_taken(l, &n->conf.http)) ||
           (n->conf.nbd_socket[0] != '\0' && socket_is_taken(l, n->conf.nbd_socket));
}

void node_await_leftovers(struct node *n)
{
    const struct poller poller = poller_start(TRY_MS, WAIT_MS);
    char pid[NODEDIR_PATH_MAX];

    if (!nodedir_path(n->conf.dir, "pid", pid, sizeof(pid)) || access(pid, F_OK) != 0)
        return; /* the last one has ended in order */
    while (node_thread_call(&n->control, any_is_taken_on_loop, n) && poller_wait(&poller))
        continue;
}
