#include "cli/cluster/setup_service.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "cli/cluster/encryption.h"
#include "host/service.h"
#include "io/wait.h"

enum { SERVICE_POLL_MS = 200, SERVICE_READY_S = 60, SERVICE_PROBES_S = 30, SERVICE_DISK_S = 600 };

int service_check(const struct cli *c, struct problem *p)
{
    static const char *const words[] = {"systemctl", "cat", "skerry.service", NULL};

    if (cli_value(c, "--service") == NULL && cli_value(c, "--disk") != NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "--disk needs --service");
        problem_why(p, "a disk can only be added to a running node");
        problem_action(p, "add --service, or run skerry disk add PATH once the node is running");
        return -1;
    }
    if (cli_value(c, "--service") == NULL && cli_value(c, "--encrypt") != NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "--encrypt needs --service");
        problem_action(
            p, "add --service, or run skerry config set disk.encrypt on when the node runs");
        return -1;
    }
    if (cli_value(c, "--service") == NULL)
        return 0;
    if (c->target.dir != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "--service is for the node in /var/lib/skerry: leave out --dir");
    int result = service_run(words);
    if (result == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "no_service", "skerry.service is not installed on this host");
    problem_why(p, "%s", result < 0 ? strerror(-result) : "it comes with the skerry package");
    problem_action(p, "leave out --service, and run skerry node by hand");
    return -1;
}

/* "status" is answered once the admin socket is there, "osds" once the node knows the state. */
static int wait_for_answer(const char *admin, const char *route, struct problem *p)
{
    const struct poller poller = poller_start(SERVICE_POLL_MS, SERVICE_READY_S * UINT64_C(1000));
    json_t *status;

    do {
        if (api_call(admin, "GET", route, NULL, 10, &status, p) == 0) {
            json_decref(status);
            return 0;
        }
    } while (poller_wait(&poller));
    problem_action(p, "read the node's log: journalctl -u skerry");
    return -1;
}

static int refuse_unreachable(const json_t *status, struct problem *p)
{
    const json_t *c;
    size_t i;

    problem_set(p, PROBLEM_FAILED, "node_unreachable",
                "this node has joined and is running, but other nodes cannot reach it");
    json_array_foreach(json_object_get(status, "checks"), i, c)
    {
        const char *code = cli_text_of(c, "code");
        if (strcmp(code, "NODE_UNREACHABLE") != 0 && strcmp(code, "LINK_MTU") != 0)
            continue;
        problem_why(p, "%s", cli_text_of(c, "message"));
        problem_action(p, "%s; then add disks with skerry disk add PATH", cli_text_of(c, "action"));
    }
    return -1;
}

/* A join only shows that this host reaches the others. Their probes show the reverse. */
static int wait_until_reachable(const char *admin, struct problem *p)
{
    const struct poller poller = poller_start(SERVICE_POLL_MS, SERVICE_PROBES_S * UINT64_C(1000));
    json_t *status;

    do {
        if (api_call(admin, "GET", "status", NULL, 10, &status, p) < 0)
            return -1;
        const json_t *reachable = json_object_get(status, "reachable");
        const bool is_known = !json_is_null(reachable);
        const int result = json_is_false(reachable) ? refuse_unreachable(status, p) : 0;
        json_decref(status);
        if (is_known)
            return result;
    } while (poller_wait(&poller));
    return 0;
}

static int add_disk(struct cli *c, const char *admin, const char *disk, struct problem *p)
{
    char path[PATH_MAX];
    json_t *reply;

    if (realpath(disk, path) == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "no_disk", "%.200s: %s", disk, strerror(errno));
        problem_action(p, "the node is running; add a disk with skerry disk add PATH");
        return -1;
    }
    json_t *body = json_pack("{s:s}", "path", disk[0] == '/' ? disk : path);
    if (api_call(admin, "POST", "disks", body, SERVICE_DISK_S, &reply, p) < 0)
        return -1;
    if (!c->json)
        printf("%s is now %s.\n", disk, json_string_value(json_object_get(reply, "name")));
    if (!c->json)
        cli_print_encryption(reply);
    json_decref(reply);
    return 0;
}

/* The package creates the service's user, but `cmake --install` only describes it. If this fails, the
 * service does not start, and says why. */
static void add_user(void)
{
    static const char *const words[] = {"systemd-sysusers", "skerry.conf", NULL};

    if (getpwnam("skerry") == NULL)
        service_run(words);
}

void service_hand_over_dir(const struct cli *c)
{
    const char *const words[] = {"chown", "-hR", "skerry:", "/var/lib/skerry/", NULL};

    if (c->target.dir == NULL && geteuid() == 0 && getpwnam("skerry") != NULL)
        service_run(words);
}

int service_start(struct cli *c, struct problem *p)
{
    static const char *const words[] = {"systemctl", "enable", "--now", "skerry.service", NULL};
    char admin[512];
    const char *disk = cli_value(c, "--disk");

    if (cli_value(c, "--service") == NULL)
        return 0;
    add_user();
    if (service_run(words) != 0) {
        problem_set(p, PROBLEM_FAILED, "not_started", "the skerry service failed to start");
        problem_action(p, "read its log: journalctl -u skerry");
        return -1;
    }
    if (target_admin_path(&c->target, admin, sizeof(admin), p) < 0 ||
        wait_for_answer(admin, "status", p) < 0 || wait_until_reachable(admin, p) < 0 ||
        wait_for_answer(admin, "osds", p) < 0 ||
        (cli_value(c, "--encrypt") != NULL && cli_encrypt_by_default(admin, p) < 0))
        return -1;
    if (!c->json)
        printf("The node runs as the service skerry, and starts with the system.\n");
    return disk != NULL ? add_disk(c, admin, disk, p) : 0;
}
