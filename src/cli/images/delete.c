/* `skerry image delete` and `volume delete`. Without --yes, they only say what would happen. */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>

#include "cli/consent.h"
#include "cli/request.h"

static bool is_confirmed(const struct cli *c, const char *route, struct problem *p)
{
    char fallback[PROBLEM_TEXT_MAX];

    if (cli_is_confirmed(c))
        return true;
    snprintf(fallback, sizeof(fallback), "deleting %s %.128s destroys its data", c->command->noun,
             c->args[0]);
    cli_ask_for_consent(c, route, c->args[0], fallback, p);
    return false;
}

/* Completes the request for --yes. Returns -1. */
static int describe_subject(struct cli *c, const char *collection, struct problem *p)
{
    struct problem ignored;
    json_t *subject;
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
    json_decref(subject);
    return -1;
}

/* Without such options a deletion takes the plain routes, which nodes of every release have. */
static bool has_options(const struct cli *c)
{
    return c->given_count > (cli_value(c, "--yes") != NULL) + (cli_value(c, "--confirm") != NULL) +
                                (cli_value(c, "--now") != NULL);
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
    json_t *reply;

    if (!is_confirmed(c, image_route(c), p))
        return describe_subject(c, "images", p);
    if (cli_request(c, image_route(c), c->args[0], NULL, &reply, p) < 0)
        return -1;
    const json_t *trashed = json_object_get(reply, "trash");
    if (!cli_print_json(c, reply)) {
        say_deleted(c, reply);
        if (json_is_object(trashed)) {
            printf("Until %s you can restore it: skerry trash restore %s\n",
                   cli_text_of(trashed, "until"), cli_text_of(trashed, "name"));
            say_room(c, trashed);
        } else if (cli_value(c, "--now") == NULL) {
            printf("It is not in the trash, and cannot be restored.\n");
        }
    }
    json_decref(reply);
    return 0;
}

int cli_volume_delete(struct cli *c, struct problem *p)
{
    const char *route = has_options(c) ? "POST volumes/{name}/delete" : "DELETE volumes/{name}";
    json_t *reply;

    if (!is_confirmed(c, route, p))
        return describe_subject(c, "volumes", p);
    if (cli_request(c, route, c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        say_deleted(c, reply);
    json_decref(reply);
    return 0;
}
