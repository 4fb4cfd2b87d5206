/*
 * `skerry ca show` and `ca rotate`: print the certificate of the cluster's certificate authority
 * (CA), and replace the CA and the nodes' certificates.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/health/status.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/request.h"
#include "host/cluster.h"
#include "host/credentials.h"
#include "io/wait.h"

enum { REWRAP_POLL_MS = 250, REWRAP_WAIT_MS = 30000 };

/* Needs no running node. While certificates are replaced, there are two; while HTTPS clients see the old one, too. */
int cli_ca_show(struct cli *c, struct problem *p)
{
    char text[CREDENTIALS_CA_MAX], dir[NODEDIR_PATH_MAX];

    if (cluster_dir(&c->target, dir, p) < 0 || credentials_ca(dir, text, p) < 0)
        return -1;
    json_t *object = json_pack("{s:s}", "certificate", text);
    if (!cli_print_json(c, object))
        fputs(text, stdout);
    json_decref(object);
    return 0;
}

/* ---- Replacing them ---- */

/* What the cluster waits for, once. */
static void say_waits(struct cli *c, const json_t *reply, char *said, size_t size)
{
    const json_t *waits = json_object_get(reply, "waits_for");
    char names[200] = "";

    for (size_t i = 0; i < json_array_size(waits); i++) {
        size_t len = strlen(names);
        snprintf(names + len, sizeof(names) - len, "%s%s", len > 0 ? ", " : "",
                 json_string_value(json_array_get(waits, i)));
    }
    if (names[0] != '\0' && strcmp(names, said) != 0 && !c->json) {
        printf(
            "Waiting for nodes that are down: %s. Start them, or remove them from the cluster.\n",
            names);
        fflush(stdout);
        fputs("Until nodes use the new certificates, you can cancel: skerry jobs cancel ca\n",
              stderr);
    }
    str_copy(said, size, names);
}

static int wait_until_settled(struct cli *c, json_t **reply, struct problem *p)
{
    char said[200] = "";

    while (strcmp(cli_text_of(*reply, "state"), "settled") != 0) {
        say_waits(c, *reply, said, sizeof(said));
        sleep_ms(1000);
        json_decref(*reply);
        *reply = NULL;
        if (cli_api(c, "GET", "authority", NULL, reply, p) < 0)
            return -1;
    }
    if (!json_is_true(json_object_get(*reply, "cancelled")))
        return 0;
    json_decref(*reply);
    return problem_set(p, PROBLEM_FAILED, "cancelled",
                       "the rotation was cancelled: the old certificates stay valid");
}

/* ---- Rewrapping, which follows ---- */

/* The names of the disks that have an old key, and are up or not. */
static void list_old_disks(const json_t *reply, bool is_up, char names[STATUS_LIST_MAX])
{
    const json_t *disks = json_object_get(json_object_get(reply, "old_keys"), "disks");

    for (size_t i = 0; i < json_array_size(disks); i++) {
        const json_t *disk = json_array_get(disks, i);
        if (json_is_true(json_object_get(disk, "up")) == is_up)
            status_list(names, cli_text_of(disk, "name"));
    }
}

/* False: nothing is being rewrapped. */
static bool list_rewrapping(const json_t *reply, char names[STATUS_LIST_MAX])
{
    const json_t *volumes = json_object_get(json_object_get(reply, "old_keys"), "volumes");

    names[0] = '\0';
    list_old_disks(reply, true, names);
    for (size_t i = 0; i < json_array_size(volumes); i++)
        status_list(names, json_string_value(json_array_get(volumes, i)));
    return names[0] != '\0';
}

/* Not for ever: many objects take long, and their pool may be down. */
static int wait_for_rewrap(struct cli *c, json_t **reply, struct problem *p)
{
    const struct poller poller = poller_start(REWRAP_POLL_MS, REWRAP_WAIT_MS);
    char names[STATUS_LIST_MAX];

    while (list_rewrapping(*reply, names) && poller_wait(&poller)) {
        json_decref(*reply);
        if (cli_api(c, "GET", "authority", NULL, reply, p) < 0)
            return -1;
    }
    return 0;
}

static void print_rewrap(const json_t *reply)
{
    char running[STATUS_LIST_MAX], down[STATUS_LIST_MAX] = "";

    if (!json_is_object(json_object_get(reply, "old_keys"))) {
        printf(
            "The keys of disks and S3 objects stay: rotate again when all nodes are upgraded.\n");
        return;
    }
    list_old_disks(reply, false, down);
    if (list_rewrapping(reply, running))
        printf("Still being rewrapped with new master keys: %s. See skerry jobs.\n", running);
    else if (down[0] == '\0')
        printf("Nothing is left to rewrap. The free space of unencrypted disks may still have S3 "
               "objects' keys in their old wrapping.\n");
    if (down[0] != '\0')
        printf("These disks are down, and keep the old key until they return: %s.\n", down);
}

int cli_ca_rotate(struct cli *c, struct problem *p)
{
    const char *overlap = cli_value(c, "--overlap");
    uint64_t ns = 0;
    json_t *reply;

    if (cli_request(c, "POST authority", NULL, NULL, &reply, p) < 0)
        return -1;
    if (wait_until_settled(c, &reply, p) < 0 || wait_for_rewrap(c, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        printf("All nodes have new certificates, and accept no older ones.\n");
        print_rewrap(reply);
    }
    if (json_is_true(json_object_get(reply, "recovery_key_is_backup_key")))
        fputs(
            "warning: the recovery key is also a backup target's key, so a removed node knows it, "
            "and it opens the disks. Run skerry recovery-key create FILE --yes, and rotate "
            "again.\n",
            stderr);
    if (!c->json && overlap != NULL && str_to_ns(overlap, &ns) && ns > 0)
        printf("HTTPS clients see the old one for %s more. Give them what `skerry ca show` prints "
               "now.\n",
               overlap);
    json_decref(reply);
    return 0;
}
