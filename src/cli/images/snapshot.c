/*
 * `skerry snapshot create`, `show`, `delete` and `rollback`, and `skerry image flatten`, `resize`
 * and `rename`.
 */

#include "cli/cli.h"
#include "cli/endpoints.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/consent.h"
#include "cli/request.h"

const char *cli_snapshot_of(const char *arg, struct problem *p)
{
    const char *at = strchr(arg, '@');

    if (at != NULL && at > arg && at[1] != '\0')
        return at + 1;
    problem_set(p, PROBLEM_USAGE, "invalid_snapshot", "\"%.200s\" does not name a snapshot", arg);
    problem_action(p, "write IMAGE@SNAPSHOT, such as vm1@monday");
    return NULL;
}

int cli_suggest_volume(const struct cli *c, struct problem *p)
{
    char name[300], path[600];
    struct problem ignored;
    json_t *volume;

    for (int i = 0; i < c->args_count && p->kind == PROBLEM_NOT_FOUND; i++) {
        snprintf(name, sizeof(name), "%.*s", (int)strcspn(c->args[i], "@"), c->args[i]);
        api_path(path, sizeof(path), "volumes", name);
        if (strchr(name, ':') != NULL || cli_api(c, "GET", path, NULL, &volume, &ignored) < 0)
            continue;
        json_decref(volume);
        problem_action(p, "did you mean " CLI_VOLUME_PREFIX "%.250s? %.100s is a volume",
                       c->args[i], name);
        break;
    }
    return -1;
}

int cli_snapshot_create(struct cli *c, struct problem *p)
{
    const char *name = cli_snapshot_of(c->args[0], p);
    json_t *images = json_array(), *reply = NULL;

    for (int i = 0; i < c->args_count && name != NULL; i++) {
        const char *own = cli_snapshot_of(c->args[i], p);
        if (own != NULL && strcmp(own, name) != 0) {
            problem_set(p, PROBLEM_USAGE, "several_names",
                        "snapshots that are taken together have one name, not %.128s and %.128s",
                        name, own);
            own = NULL;
        }
        if (own == NULL)
            name = NULL;
        else
            json_array_append_new(images, json_stringn(c->args[i], strcspn(c->args[i], "@")));
    }
    json_t *body = name != NULL ? json_pack("{s:s, s:O}", "name", name, "images", images) : NULL;
    json_decref(images);
    if (body == NULL)
        return -1;
    if (cli_request(c, "POST snapshots", NULL, body, &reply, p) < 0)
        return cli_suggest_volume(c, p);
    if (!cli_print_json(c, reply)) {
        cli_print_warning(reply);
        for (int i = 0; i < c->args_count; i++)
            printf("Took snapshot %s.\n", c->args[i]);
    }
    json_decref(reply);
    return 0;
}

int cli_snapshot_show(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"snapshot", "name", CLI_TEXT},       {"ref", "ref", CLI_TEXT},
        {"size", "size_bytes", CLI_SIZE},     {"written", "own_bytes", CLI_SIZE},
        {"made", "made", CLI_TEXT},           {"nbd", "nbd", CLI_TEXT},
        {"nbd by id", "nbd_by_id", CLI_TEXT}, {"deleted image", "deleted_image", CLI_TEXT},
    };
    json_t *reply;

    if (cli_snapshot_of(c->args[0], p) == NULL)
        return -1;
    if (cli_request(c, "GET snapshots/{name}", c->args[0], NULL, &reply, p) < 0)
        return cli_suggest_volume(c, p);
    if (!cli_print_json(c, reply)) {
        cli_endpoint_hide_unusable(c, reply);
        cli_print_object(reply, columns, COUNT_OF(columns));
    }
    json_decref(reply);
    return 0;
}

int cli_snapshot_delete(struct cli *c, struct problem *p)
{
    json_t *reply = NULL, *all = json_array();
    int result = 0;

    for (int i = 0; i < c->args_count && result == 0; i++)
        result = cli_snapshot_of(c->args[i], p) != NULL ? 0 : -1;
    for (int i = 0; i < c->args_count && result == 0; i++) {
        result = cli_request(c, "DELETE snapshots/{name}", c->args[i], NULL, &reply, p);
        if (result < 0) {
            if (i == 0)
                cli_suggest_volume(c, p);
            break;
        }
        json_array_append_new(all, reply);
        if (!c->json)
            printf("Deleted snapshot %s.\n", c->args[i]);
    }
    if (result == 0)
        cli_print_json(c, c->args_count == 1 ? json_array_get(all, 0) : all);
    json_decref(all);
    return result < 0 ? -1 : 0;
}

int cli_snapshot_rollback(struct cli *c, struct problem *p)
{
    static const char route[] = "POST snapshots/{name}/rollback";
    json_t *reply = NULL;

    if (cli_snapshot_of(c->args[0], p) == NULL)
        return -1;
    if (!cli_is_confirmed(c)) {
        cli_ask_for_consent(c, route, c->args[0],
                            "a rollback destroys what was written since the snapshot", p);
        if (strncmp(c->args[0], CLI_VOLUME_PREFIX, strlen(CLI_VOLUME_PREFIX)) == 0)
            problem_why(
                p, "newer S3 objects are lost even under a legal hold or governance retention, and "
                   "buckets get their old permissions back: what was public becomes public again");
        return -1;
    }
    if (cli_request(c, route, c->args[0], NULL, &reply, p) < 0)
        return cli_suggest_volume(c, p);
    if (!cli_print_json(c, reply))
        printf("Rolled back to %s.\n", c->args[0]);
    json_decref(reply);
    return 0;
}

int cli_image_flatten(struct cli *c, struct problem *p)
{
    json_t *reply = NULL;

    if (cli_request(c, "POST images/{name}/flatten", c->args[0], NULL, &reply, p) < 0)
        return cli_suggest_volume(c, p);
    if (!cli_print_json(c, reply))
        printf("%s gets what it shares with other images. When skerry jobs shows it no longer, it "
               "needs none of them.\n",
               c->args[0]);
    json_decref(reply);
    return 0;
}

int cli_image_resize(struct cli *c, struct problem *p)
{
    json_t *reply = NULL;
    uint64_t size;

    if (cli_parse_size(c->args[1], "SIZE", &size, p) < 0 ||
        cli_request(c, "PATCH images/{name}", c->args[0],
                    json_pack("{s:I, s:b}", "size_bytes", (json_int_t)size, "shrink", false),
                    &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Changed the size of image %s: NBD clients have to connect again to see it.\n%s",
               c->args[0],
               cli_value(c, "--shrink") != NULL ? "What was behind its new end is deleted.\n" : "");
    json_decref(reply);
    return 0;
}

int cli_image_rename(struct cli *c, struct problem *p)
{
    json_t *reply = NULL;

    if (cli_request(c, "PATCH images/{name}", c->args[0], json_pack("{s:s}", "name", c->args[1]),
                    &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Image %s is %s now.\n", c->args[0], c->args[1]);
    json_decref(reply);
    return 0;
}
