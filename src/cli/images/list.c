/* `skerry image list`, `snapshot list` and `volume list`, with their filters and paging. */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>

#include "admin/http.h"
#include "base/check.h"
#include "cli/request.h"
#include "meta/map/map.h"

static int list_hidden(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"NAME", "name", CLI_TEXT},
        {"ID", "id", CLI_TEXT},
        {"KIND", "kind", CLI_TEXT},
        {"USED", "used_bytes", CLI_SIZE},
        {"SNAPSHOTS", "snapshots", CLI_NUMBER},
        {"POOL", "pool", CLI_TEXT},
        {"DELETED", "deleted", CLI_TEXT},
    };

    return cli_show_list(c, "hidden", columns, COUNT_OF(columns), NULL, NULL, p);
}

static bool has_labels(const json_t *image, const char *wanted)
{
    return wanted[0] != '\0' && map_labels_match(cli_text_of(image, "labels"), wanted);
}

/* Only a page needs the node to match labels. Otherwise it is done here, which works with any node. */
int cli_image_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"IMAGE", "name", CLI_TEXT},      {"SIZE", "size_bytes", CLI_SIZE},
        {"USED", "used_bytes", CLI_SIZE}, {"POOL", "pool", CLI_TEXT},
        {"NBD", "nbd", CLI_TEXT},         {"LABELS", "labels", CLI_TEXT},
    };
    const char *label = cli_value(c, "--label");
    char path[CLI_PATH_MAX];

    cli_route_path(c, "GET images", NULL, path);
    if (label != NULL && cli_value(c, "--limit") != NULL)
        cli_add_parameter(path, "label", label);
    if (cli_value(c, "--hidden") == NULL)
        return cli_show_list(c, path, columns, COUNT_OF(columns), label != NULL ? has_labels : NULL,
                             label, p);
    if (label != NULL || strchr(path, '?') != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "--hidden takes no other option");
    return list_hidden(c, p);
}

int cli_volume_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"VOLUME", "name", CLI_TEXT},       {"KIND", "kind", CLI_TEXT},
        {"POOL", "pool", CLI_TEXT},         {"OWNER", "owner", CLI_TEXT},
        {"EXPORTS", "exports", CLI_NUMBER},
    };
    char path[CLI_PATH_MAX];

    cli_route_path(c, "GET volumes", NULL, path);
    return cli_show_list(c, path, columns, COUNT_OF(columns), NULL, NULL, p);
}

static bool is_of_image(const json_t *snapshot, const char *image)
{
    return strcmp(cli_text_of(snapshot, "image"), image) == 0;
}

/* An image without snapshots is no mistake, but one that does not exist is. */
static int find_subject(struct cli *c, char name[MAP_SUBJECT_MAX], struct problem *p)
{
    const size_t prefix = strlen(CLI_VOLUME_PREFIX);
    const bool is_volume = strncmp(c->args[0], CLI_VOLUME_PREFIX, prefix) == 0;
    char path[CLI_PATH_MAX];
    json_t *subject;

    api_path(path, HTTP_PATH_MAX, is_volume ? "volumes" : "images",
             c->args[0] + (is_volume ? prefix : 0));
    cli_add_parameter(path, "usage", "false");
    if (cli_api(c, "GET", path, NULL, &subject, p) < 0)
        return cli_suggest_volume(c, p);
    snprintf(name, MAP_SUBJECT_MAX, "%s%s", is_volume ? CLI_VOLUME_PREFIX : "",
             cli_text_of(subject, "name"));
    json_decref(subject);
    return 0;
}

int cli_snapshot_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"SNAPSHOT", "name", CLI_TEXT},     {"SIZE", "size_bytes", CLI_SIZE},
        {"WRITTEN", "own_bytes", CLI_SIZE}, {"MADE", "made", CLI_TEXT},
        {"NBD", "nbd", CLI_TEXT},
    };
    char path[CLI_PATH_MAX], name[MAP_SUBJECT_MAX];
    const char *subject = c->args_count > 0 ? name : NULL;

    if (subject != NULL && find_subject(c, name, p) < 0)
        return -1;
    cli_route_path(c, "GET snapshots", NULL, path);
    if (subject != NULL && strchr(path, '?') != NULL)
        cli_add_parameter(path, "image", subject);
    return cli_show_list(c, path, columns, COUNT_OF(columns), subject != NULL ? is_of_image : NULL,
                         subject, p);
}
