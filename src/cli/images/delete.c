/* Deleting images and volumes, and asking for confirmation first. */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/request.h"
#include "io/loop.h"
#include "meta/level.h"

/* For how long a deleted image can be had back. False: it cannot, or no node says so. */
static bool trash_keeps(const struct cli *c, char *dst, size_t dst_size)
{
    struct problem ignored;
    json_t *setting;

    if (api_needs_level(&c->target, META_LEVEL_TRASH, &ignored) < 0 ||
        cli_api(c, "GET", "settings/trash.keep", NULL, &setting, &ignored) < 0)
        return false;
    const char *value = cli_text_of(setting, "value");
    uint64_t ns = 0;
    const bool is_kept = str_to_ns(value, &ns) && ns > 0;
    if (is_kept)
        cli_say_time((json_int_t)(ns / NS_PER_S), dst, dst_size);
    json_decref(setting);
    return is_kept;
}

static bool said_yes(const struct cli *c, const char *noun, struct problem *p)
{
    char time[40];

    if (cli_value(c, "--yes") != NULL)
        return true;
    if (strcmp(noun, "image") == 0 && cli_value(c, "--any-order") == NULL &&
        cli_value(c, "--keep-snapshots") == NULL && cli_value(c, "--now") == NULL &&
        trash_keeps(c, time, sizeof(time)))
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "deleting image %.128s moves it to the trash for %s, and cuts off its clients",
                    c->args[0], time);
    else
        problem_set(p, PROBLEM_SAFETY, "needs_yes", "deleting %s %.128s destroys its data", noun,
                    c->args[0]);
    problem_action(p, "add --yes to confirm");
    return false;
}

/* Adds "LEAD a, b, c and 2 more" to the reason. */
static void name_users(const char *lead, const json_t *rows, const char *key, struct problem *p)
{
    enum { NAMED_MAX = 4 };

    for (size_t n = 0; n < json_array_size(rows) && n <= NAMED_MAX; n++) {
        const size_t len = strlen(p->why), left = sizeof(p->why) - len;
        const char *name = cli_text_of(json_array_get(rows, n), key);
        if (n == 0)
            snprintf(p->why + len, left, "%s%s %s", len > 0 ? "; " : "", lead, name);
        else if (n < NAMED_MAX)
            snprintf(p->why + len, left, ", %s", name);
        else
            snprintf(p->why + len, left, " and %zu more", json_array_size(rows) - n);
    }
}

/* For the confirmation: whom the deletion would cut off, as far as the node can tell. */
static int say_users(struct cli *c, const char *collection, struct problem *p)
{
    struct problem ignored;
    json_t *subject, *clients;
    char path[600];

    api_path(path, sizeof(path), collection, c->args[0]);
    strncat(path, "?usage=false", sizeof(path) - strlen(path) - 1);
    if (cli_api(c, "GET", path, NULL, &subject, &ignored) < 0) {
        if (ignored.kind == PROBLEM_NOT_FOUND) { /* the exit code stays that of a missing --yes */
            problem_why(p, "but %s", ignored.message);
            problem_action(p, "%s", ignored.action);
        }
        return -1;
    }
    if (strcmp(cli_text_of(subject, "kind"), "buckets") == 0)
        problem_why(p, "it holds buckets, of any number of users");
    name_users("it is attached to", json_object_get(subject, "attachments"), "host", p);
    name_users("it is exported to", json_object_get(subject, "exports"), "network", p);
    if (strcmp(collection, "images") == 0 &&
        api_clients_of(&c->target, cli_text_of(subject, "name"), &clients, &ignored) == 0) {
        name_users("it is in use by", clients, "client", p);
        json_decref(clients);
    }
    json_decref(subject);
    return -1;
}

/* Without such options a deletion takes the plain routes, which nodes of every release have. */
static bool has_options(const struct cli *c)
{
    return c->given_count > (cli_value(c, "--yes") != NULL) + (cli_value(c, "--now") != NULL);
}

static const char *image_route(const struct cli *c)
{
    if (has_options(c))
        return "POST images/{name}/delete";
    return cli_value(c, "--now") != NULL ? "DELETE images/{name}/now" : "DELETE images/{name}";
}

static void say_deleted(const struct cli *c, const json_t *reply)
{
    printf("Deleted %s %s.\n", c->command->noun, c->args[0]);
    if (json_is_true(json_object_get(reply, "hidden")))
        printf("What its clones and kept snapshots need stays until the last of them goes: skerry "
               "image list --hidden\n");
}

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
    json_t *pool;

    if (cli_request(c, "GET pools/{name}", name, NULL, &pool, &ignored) < 0)
        return;
    if (json_is_integer(json_object_get(pool, "free_bytes")) &&
        cli_number_of(pool, NULL, "free_bytes") < cli_number_of(pool, NULL, "size_bytes") / 5)
        printf("Pool %s is nearly full, so the space is reclaimed in a few minutes. To reclaim it "
               "now: skerry trash purge %s --yes\n",
               name, cli_text_of(trashed, "id"));
    json_decref(pool);
}

int cli_image_delete(struct cli *c, struct problem *p)
{
    json_t *reply, *clients = NULL;

    if (!said_yes(c, "image", p))
        return say_users(c, "images", p);
    if (!c->json && api_clients_of(&c->target, c->args[0], &clients, p) < 0)
        clients = NULL; /* it is deleted all the same */
    if (cli_request(c, image_route(c), c->args[0], NULL, &reply, p) < 0) {
        json_decref(clients);
        return -1;
    }
    const json_t *trashed = json_object_get(reply, "trash");
    if (!cli_print_json(c, reply)) {
        say_deleted(c, reply);
        say_cut_off(clients);
        if (json_is_object(trashed)) {
            printf("Until %s you can restore it: skerry trash restore %s\n",
                   cli_text_of(trashed, "until"), cli_text_of(trashed, "name"));
            say_room(c, trashed);
        } else if (cli_value(c, "--now") == NULL) {
            printf("It is not in the trash, and cannot be restored.\n");
        }
    }
    json_decref(clients);
    json_decref(reply);
    return 0;
}

int cli_volume_delete(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (!said_yes(c, "volume", p))
        return say_users(c, "volumes", p);
    if (cli_request(c, has_options(c) ? "POST volumes/{name}/delete" : "DELETE volumes/{name}",
                    c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        say_deleted(c, reply);
    json_decref(reply);
    return 0;
}
