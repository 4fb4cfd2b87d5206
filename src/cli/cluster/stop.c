#include "cli/cluster/stop.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "admin/api/cluster/shutdown.h"
#include "base/plural.h"
#include "base/text.h"
#include "cli/request.h"
#include "io/wait.h"

enum { REQUEST_S = SHUTDOWN_ANSWER_S + 30, EXIT_S = 15, POLL_MS = 100 };

static int request_stop(const struct cli *c, const char *admin, json_t **reply, struct problem *p)
{
    json_t *body = json_pack("{s:b}", "yes", cli_value(c, "--yes") != NULL);

    if (api_call(admin, "POST", "shutdown", body, REQUEST_S, reply, p) == 0)
        return 0;
    if (strcmp(p->code, "no_quorum") == 0)
        problem_action(p, "without a quorum the order does not matter: run systemctl stop skerry "
                          "on each node");
    else if (strcmp(p->code, "unreachable") == 0 && cli_value(c, "--yes") != NULL)
        problem_action(p, "run the command on another node; if the stop had already been ordered, "
                          "the other nodes finish it by themselves");
    return -1;
}

/* ---- The node that was asked cannot confirm its own exit ---- */

/* Returns a pidfd, or -1 if the node is on another host or in another container. */
static int open_node_process(const char *admin)
{
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    struct ucred peer = {0};
    socklen_t len = sizeof(peer);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (fd < 0)
        return -1;
    const bool is_local = str_copy(addr.sun_path, sizeof(addr.sun_path), admin) &&
                          connect(fd, (struct sockaddr *)&addr, sizeof(addr)) == 0 &&
                          getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0;
    close(fd);
    return is_local && peer.pid > 0 ? (int)syscall(SYS_pidfd_open, peer.pid, 0) : -1;
}

/* Until it closes its API, the node refuses requests as `stopping`. */
static bool await_closed_api(const char *admin)
{
    const struct poller poller = poller_start(POLL_MS, EXIT_S * UINT64_C(1000));
    struct problem p;
    json_t *reply;

    while (api_call(admin, "GET", "nodes", NULL, EXIT_S, &reply, &p) < 0) {
        if (strcmp(p.code, "unreachable") == 0)
            return true;
        if (!poller_wait(&poller))
            return false;
    }
    json_decref(reply);
    return false;
}

static bool await_exit(const char *admin, int pidfd)
{
    struct pollfd process = {.fd = pidfd, .events = POLLIN};

    return await_closed_api(admin) && (pidfd < 0 || poll(&process, 1, EXIT_S * 1000) == 1);
}

/* ---- The command ---- */

static void print_outcome(const json_t *reply)
{
    static const struct cli_column columns[] = {{"NODE", "name", CLI_TEXT},
                                                {"STATE", "state", CLI_TEXT}};
    const long degraded = cli_number_of(reply, NULL, "pgs_degraded");

    cli_print_table(json_object_get(reply, "nodes"), columns, COUNT_OF(columns));
    if (json_is_true(json_object_get(reply, "ok")))
        printf("No node is running. The cluster resumes when the nodes are started again.\n");
    else
        printf("NOT all nodes are known to have stopped. On each that is running or unreachable, "
               "run systemctl stop skerry, or check that it is off.\n");
    if (degraded > 0)
        printf("%ld %s already degraded, and may not survive the loss of another disk.\n", degraded,
               plural((uint64_t)degraded, "placement group was", "placement groups were"));
}

int cli_cluster_stop(struct cli *c, struct problem *p)
{
    char admin[512];
    json_t *reply;

    if (target_admin_path(&c->target, admin, sizeof(admin), p) < 0)
        return -1;
    const int pidfd = open_node_process(admin);
    const int result = request_stop(c, admin, &reply, p);
    const bool has_exited = result == 0 && await_exit(admin, pidfd);
    if (pidfd >= 0)
        close(pidfd);
    if (result < 0)
        return -1;
    const bool ok = has_exited && json_is_true(json_object_get(reply, "ok"));
    json_object_set_new(json_array_get(json_object_get(reply, "nodes"), 0), "state",
                        json_string(has_exited ? "stopped" : "running"));
    json_object_set_new(reply, "ok", json_boolean(ok));
    c->exit_code = ok ? 0 : problem_exit_code(PROBLEM_PARTIAL);
    if (!cli_print_json(c, reply))
        print_outcome(reply);
    cli_print_warning(reply);
    json_decref(reply);
    return 0;
}
