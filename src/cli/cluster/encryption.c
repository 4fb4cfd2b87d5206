#include "cli/cluster/encryption.h"

#include <stdio.h>

#include "cli/request.h"
#include "host/kek_source.h"
#include "io/wait.h"

enum { LEVEL_WAIT_MS = 10000, LEVEL_POLL_MS = 100, CALL_S = 20 };

void cli_print_encryption(const json_t *disk)
{
    const char *key = json_string_value(json_object_get(disk, "key_name"));

    if (key != NULL && kek_is_master(key))
        printf("%s is encrypted, and the cluster's key opens it.\n", cli_text_of(disk, "name"));
    else if (key != NULL)
        printf("%s is encrypted, and only the key %s opens it. Keep a copy of that key.\n",
               cli_text_of(disk, "name"), key);
}

int cli_osd_rewrap(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "POST osds/{name}/rewrap", c->args[0],
                    json_pack("{s:o}", "key_name", problem_text(c->args[1])), &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        cli_print_encryption(reply);
    json_decref(reply);
    return 0;
}

/* A new cluster takes a moment to reach its feature level. */
int cli_encrypt_by_default(const char *admin, struct problem *p)
{
    const struct poller poller = poller_start(LEVEL_POLL_MS, LEVEL_WAIT_MS);
    json_t *reply;

    do {
        if (api_call(admin, "PATCH", "settings/disk.encrypt", json_pack("{s:s}", "value", "on"),
                     CALL_S, &reply, p) == 0) {
            json_decref(reply);
            return 0;
        }
    } while (poller_wait(&poller));
    problem_action(p, "before you add disks, run skerry config set disk.encrypt on");
    return -1;
}
