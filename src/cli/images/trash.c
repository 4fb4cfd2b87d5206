/*
 * `skerry trash list`, `restore` and `purge`. The trash keeps deleted images for a time, so that
 * they can be restored.
 */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "cli/request.h"

int cli_trash_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"IMAGE", "name", CLI_TEXT},       {"ID", "id", CLI_TEXT},
        {"SIZE", "size_bytes", CLI_SIZE},  {"SNAPSHOTS", "snapshots", CLI_NUMBER},
        {"POOL", "pool", CLI_TEXT},        {"DELETED", "deleted", CLI_TEXT},
        {"KEPT UNTIL", "until", CLI_TEXT},
    };
    json_t *list;

    if (cli_api(c, "GET", "trash", NULL, &list, p) < 0)
        return -1;
    if (!cli_print_json(c, list))
        cli_print_table(list, columns, COUNT_OF(columns));
    json_decref(list);
    return 0;
}

int cli_trash_restore(struct cli *c, struct problem *p)
{
    json_t *reply, *body = c->args_count > 1 ? json_pack("{s:s}", "name", c->args[1]) : NULL;

    if (cli_request(c, "POST trash/{name}/restore", c->args[0], body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Image %s is back.\n", cli_text_of(reply, "name"));
    json_decref(reply);
    return 0;
}

static int purge_one(struct cli *c, const char *name, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "DELETE trash/{name}", name, NULL, &reply, p) < 0)
        return -1;
    json_decref(reply);
    return 0;
}

/* A clone goes before the image that it began with: so what cannot go yet has another turn. */
static int purge_all(struct cli *c, json_t *list, struct problem *p)
{
    size_t left = json_array_size(list), before = left + 1;

    while (left > 0 && left < before) {
        before = left;
        for (size_t i = left; i > 0; i--) {
            char id[32];
            snprintf(id, sizeof(id), "id:%s", cli_text_of(json_array_get(list, i - 1), "id"));
            if (purge_one(c, id, p) == 0)
                json_array_remove(list, i - 1);
        }
        left = json_array_size(list);
    }
    return left == 0 ? 0 : -1;
}

int cli_trash_purge(struct cli *c, struct problem *p)
{
    bool is_all = cli_value(c, "--all") != NULL;
    json_t *list;

    if (is_all == (c->args_count > 0)) {
        problem_set(p, PROBLEM_USAGE, "usage", "name either images in the trash or --all");
        return -1;
    }
    if (cli_value(c, "--yes") == NULL) {
        problem_set(p, PROBLEM_SAFETY, "needs_yes", "a purged image cannot be restored");
        problem_action(p, "add --yes to confirm");
        return -1;
    }
    if (is_all && cli_api(c, "GET", "trash", NULL, &list, p) < 0)
        return -1;
    size_t count = is_all ? json_array_size(list) : (size_t)c->args_count;
    int result = is_all ? purge_all(c, list, p) : 0;
    for (int i = 0; i < c->args_count && result == 0; i++)
        result = purge_one(c, c->args[i], p);
    if (is_all)
        json_decref(list);
    json_t *reply = json_pack("{s:I}", "purged", (json_int_t)count);
    if (result == 0 && !cli_print_json(c, reply))
        printf("Purged %zu %s.\n", count, count == 1 ? "image" : "images");
    json_decref(reply);
    return result;
}
