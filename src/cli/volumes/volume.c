/*
 * `skerry volume create`, `set`, `rename` and `move`, and `volume locks`, which lists and breaks the
 * file locks of NFS clients.
 */

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/request.h"

static const char set_route[] = "PATCH volumes/{name}", root_route[] = "PATCH volumes/{name}/root";

/* ---- Options ---- */

static int take_root(const struct cli *c, json_t *body, struct problem *p)
{
    const char *mode = cli_value(c, "--mode");

    if (mode != NULL && !str_to_mode(mode, &(uint32_t){0}))
        return problem_set(p, PROBLEM_USAGE, "invalid_value",
                           "--mode must be octal, such as 2775, not \"%.100s\"", mode);
    if (cli_add_flags(c, root_route, body, p) < 0)
        return -1;
    if (json_object_size(body) > 0 && cli_value(c, "--buckets") != NULL)
        return problem_set(p, PROBLEM_USAGE, "invalid",
                           "a volume of buckets has no root directory");
    return 0;
}

/* Borrows `body`, and sends nothing if it is empty. */
static int volume_patch(struct cli *c, const char *route, json_t *body, struct problem *p)
{
    json_t *reply = NULL;

    if (json_object_size(body) == 0)
        return 0;
    if (cli_send(c, route, c->args[0], json_incref(body), &reply, p) < 0)
        return -1;
    json_decref(reply);
    return 0;
}

/* ---- Commands ---- */

static int volume_create(struct cli *c, json_t *body, json_t *root, struct problem *p)
{
    json_t *reply = NULL;

    if (take_root(c, root, p) < 0 ||
        cli_request(c, "POST volumes", NULL, json_incref(body), &reply, p) < 0)
        return -1;
    const char *name = cli_text_of(reply, "name");
    const int result = volume_patch(c, root_route, root, p);
    if (result < 0)
        problem_action(p, "the volume was created: set its owner and mode with skerry volume set");
    else if (!cli_print_json(c, reply) && cli_value(c, "--buckets") != NULL)
        printf("Created volume %s.\nNext: skerry s3 key create USER\n", name);
    else if (!c->json)
        printf("Created volume %s.\nNext: skerry export add %s NETWORK\n", name, name);
    json_decref(reply);
    return result;
}

int cli_volume_create(struct cli *c, struct problem *p)
{
    json_t *root = json_object();
    json_t *body = json_pack("{s:s}", "name", c->args[0]);
    const int result = volume_create(c, body, root, p);

    json_decref(body);
    json_decref(root);
    return result;
}

static int volume_set(struct cli *c, json_t *limits, json_t *labels, json_t *root,
                      struct problem *p)
{
    if (cli_add_flags(c, set_route, limits, p) < 0 || take_root(c, root, p) < 0)
        return -1;
    /* The node takes labels and limits in separate requests. */
    if (json_object_set(labels, "labels", json_object_get(limits, "labels")) == 0)
        json_object_del(limits, "labels");
    if (json_object_size(limits) + json_object_size(labels) + json_object_size(root) == 0) {
        problem_set(p, PROBLEM_USAGE, "invalid", "there is nothing to change");
        problem_action(p, "see skerry volume set --help");
        return -1;
    }
    if (volume_patch(c, set_route, labels, p) < 0 || volume_patch(c, set_route, limits, p) < 0 ||
        volume_patch(c, root_route, root, p) < 0)
        return -1;
    return cli_volume_show(c, p);
}

int cli_volume_set(struct cli *c, struct problem *p)
{
    json_t *limits = json_object(), *root = json_object();
    json_t *labels = json_object();
    const int result = volume_set(c, limits, labels, root, p);

    json_decref(limits);
    json_decref(labels);
    json_decref(root);
    return result;
}

int cli_volume_rename(struct cli *c, struct problem *p)
{
    json_t *reply = NULL;

    if (cli_request(c, set_route, c->args[0], json_pack("{s:s}", "name", c->args[1]), &reply, p) <
        0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Renamed volume %s to %s.\n", c->args[0], c->args[1]);
    json_decref(reply);
    return 0;
}

int cli_volume_move(struct cli *c, struct problem *p)
{
    json_t *reply = NULL;

    if (cli_request(c, "POST volumes/{name}/move", c->args[0],
                    json_pack("{s:s}", "node", c->args[1]), &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Node %s now serves volume %s.\n", cli_text_of(reply, "owner"),
               cli_text_of(reply, "name"));
    json_decref(reply);
    return 0;
}

/* `host` or `id` may be NULL. */
static int locks_break(struct cli *c, const char *host, const char *id, struct problem *p)
{
    const char *holder = host != NULL ? host : "that process";
    json_t *reply = NULL;

    if (cli_value(c, "--yes") == NULL) {
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "if %.100s is still running, breaking its locks can corrupt files", holder);
        problem_action(p, "make sure that it %s, then add --yes",
                       host != NULL ? "is off" : "has ended");
        return -1;
    }
    if (cli_request(c, "POST volumes/{name}/break-locks", c->args[0], NULL, &reply, p) < 0)
        return -1;
    const long count = cli_number_of(reply, NULL, "broken");
    if (count == 0) {
        json_decref(reply);
        problem_set(p, PROBLEM_NOT_FOUND, "lock_not_found",
                    host != NULL ? "\"%.100s\" holds no locks in volume %.128s"
                                 : "there is no lock %.100s in volume %.128s",
                    host != NULL ? host : id, c->args[0]);
        problem_action(p, "list the holders: skerry volume locks %.128s", c->args[0]);
        return -1;
    }
    if (!cli_print_json(c, reply))
        printf("Broke %ld lock%s of %s.\n", count, count == 1 ? "" : "s", holder);
    json_decref(reply);
    return 0;
}

int cli_volume_locks(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"INODE", "inode", CLI_NUMBER},      {"TYPE", "type", CLI_TEXT},
        {"FIRST", "first_byte", CLI_NUMBER}, {"LAST", "last_byte", CLI_NUMBER},
        {"HOST", "host", CLI_TEXT},          {"ADDRESS", "address", CLI_TEXT},
        {"CLIENT", "client", CLI_TEXT},      {"NFS", "nfs_version", CLI_TEXT},
        {"EXPIRED", "expired", CLI_YESNO},   {"ID", "id", CLI_TEXT},
    };
    const char *host = cli_value(c, "--break"), *id = cli_value(c, "--break-lock");
    json_t *reply = NULL;

    if (host != NULL || id != NULL)
        return locks_break(c, host, id, p);
    if (cli_request(c, "GET volumes/{name}/locks", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        cli_print_table(json_object_get(reply, "locks"), columns, COUNT_OF(columns));
        if (json_is_true(json_object_get(reply, "truncated")))
            printf("More locks are not shown.\n");
    }
    json_decref(reply);
    return 0;
}
