/* Deleted images that can be had back. */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"

static void say_cut_off(const json_t *clients)
{
    const json_t *row;
    size_t i;

    json_array_foreach(clients, i, row)
    {
        printf("Client %s had it open through node %s, and is cut off.\n",
               cli_text_of(row, "client"), cli_text_of(row, "node"));
    }
}

/* When a pool gets full, its trash gives way after some minutes (volume/trash.h). Whoever deletes an
 * image for its room may not want to wait. */
static void say_room(struct cli *c, const json_t *trashed)
{
    const char *name = cli_text_of(trashed, "pool");
    struct problem ignored;
    char path[600];
    json_t *pool;

    api_path(path, sizeof(path), "pools", name);
    if (cli_api(c, "GET", path, NULL, &pool, &ignored) < 0)
        return;
    if (json_is_integer(json_object_get(pool, "free_bytes")) &&
        cli_number_of(pool, NULL, "free_bytes") < cli_number_of(pool, NULL, "size_bytes") / 5)
        printf(
            "Pool %s is nearly full, and gets the room back in some minutes; or now: skerry trash "
            "purge %s --yes\n",
            name, cli_text_of(trashed, "id"));
    json_decref(pool);
}

int cli_image_delete(struct cli *c, struct problem *p)
{
    char path[600];
    json_t *reply, *clients = NULL;

    api_path(path, sizeof(path), "images", c->args[0]);
    if (cli_value(c, "--now") != NULL)
        strncat(path, "/now", sizeof(path) - strlen(path) - 1);
    if (!cli_said_yes(c, "image", p))
        return -1;
    if (api_clients_of(&c->target, c->args[0], &clients, p) < 0)
        clients = NULL; /* it is deleted all the same */
    if (cli_api(c, "DELETE", path, NULL, &reply, p) < 0) {
        json_decref(clients);
        return -1;
    }
    const json_t *trashed = json_object_get(reply, "trash");
    if (!cli_print_json(c, reply)) {
        printf("Deleted image %s.\n", c->args[0]);
        say_cut_off(clients);
        if (json_is_object(trashed))
            printf("Until %s you can have it back: skerry trash restore %s\n",
                   cli_text_of(trashed, "until"), c->args[0]);
        if (json_is_object(trashed))
            say_room(c, trashed);
        else if (cli_value(c, "--now") == NULL)
            printf("It is not in the trash, and cannot be had back.\n");
    }
    json_decref(clients);
    json_decref(reply);
    return 0;
}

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
    char path[600];
    json_t *reply, *body = json_object();

    if (c->args_count > 1 && json_object_set_new(body, "name", json_string(c->args[1])) < 0) {
        json_decref(body);
        return problem_set(p, PROBLEM_USAGE, "invalid_name", "the name is not valid UTF-8");
    }
    api_path(path, sizeof(path), "trash", c->args[0]);
    strncat(path, "/restore", sizeof(path) - strlen(path) - 1);
    if (cli_api(c, "POST", path, body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Image %s is back.\n", cli_text_of(reply, "name"));
    json_decref(reply);
    return 0;
}

static int purge_one(struct cli *c, const char *name, struct problem *p)
{
    char path[600];
    json_t *reply;

    api_path(path, sizeof(path), "trash", name);
    if (cli_api(c, "DELETE", path, NULL, &reply, p) < 0)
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
        problem_set(p, PROBLEM_SAFETY, "needs_yes", "what is purged cannot be had back");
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
