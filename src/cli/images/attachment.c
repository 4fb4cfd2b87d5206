/*
 * `skerry image attach`, `detach`, `attachments`, `close` and `open`. An *attachment* gives one
 * host access to an image, and a *closed* image admits only its attached hosts.
 */

#include "cli/cli.h"
#include "cli/endpoints.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/route.h"
#include "base/check.h"
#include "base/key_text.h"
#include "base/text.h"
#include "cli/request.h"
#include "gw/nvme/secret.h"
#include "io/whole_file.h"

enum { SECRET_FILE_MAX = 4096 };

void cli_print_attachments(const json_t *image)
{
    static const struct cli_column columns[] = {
        {"ATTACHED TO", "host", CLI_TEXT},     {"ADDRESS", "address", CLI_TEXT},
        {"READ-ONLY", "read_only", CLI_YESNO}, {"WRITING", "writing", CLI_YESNO},
        {"SINCE", "created", CLI_TEXT},        {"SNAPSHOT", "snapshot", CLI_TEXT},
        {"AUTH", "authentication", CLI_TEXT}};
    const json_t *rows = json_object_get(image, "attachments");

    if (json_array_size(rows) > 0)
        cli_print_table(rows, columns, COUNT_OF(columns));
    else if (json_is_true(json_object_get(image, "closed")))
        printf("Image %s is closed, and attached to no host.\n", cli_text_of(image, "name"));
}

/* There is one command for each portal. */
static void print_connect_commands(struct cli *c, const json_t *nvme)
{
    const json_t *commands = json_object_get(nvme, "connect");
    const json_t *portals = json_object_get(nvme, "portals");
    struct cli_endpoint open;
    size_t count = 0;

    cli_endpoint_find(c, LISTEN_NVME, "", &open);
    for (size_t n = 0; n < json_array_size(commands); n++) {
        if (!json_is_true(json_object_get(json_array_get(portals, n), "up")))
            continue;
        if (count++ == 0)
            printf("\nOn the host, run:\n  modprobe nvme-tcp\n");
        printf("  %s\n", json_string_value(json_array_get(commands, n)));
    }
    for (size_t n = 0; n < json_array_size(portals); n++) {
        if (!json_is_true(json_object_get(json_array_get(portals, n), "up")))
            printf("Node %s is down. When it is back, repeat this command to add its path.\n",
                   cli_text_of(json_array_get(portals, n), "node"));
    }
    if (json_array_size(portals) == 0 || (count > 0 && open.address[0] == '\0'))
        printf("%s\n", open.advice);
    if (count == 0)
        return;
    printf("The device is %s\n", cli_text_of(nvme, "device"));
    if (count > 1)
        printf("Check first that /sys/module/nvme_core/parameters/multipath is Y. If not, connect "
               "to one node only.\n");
}

static bool names_snapshot(const struct cli *c)
{
    return strchr(c->args[0], '@') != NULL;
}

/* Cuts "DHHC-1:HASH:BASE64:" out of the text. If it is not there, the parser says what is wrong. */
static const char *find_secret(char *text, size_t len)
{
    key_text_strip(text, len);
    char *start = strstr(text, "DHHC-"), *end = start;

    for (int colons = 0; colons < 3 && end != NULL; colons++)
        end = strchr(end + 1, ':');
    if (end != NULL && strstr(end, "DHHC-") == NULL) /* of two, either could be meant */
        end[1] = '\0';
    return start != NULL ? start : text;
}

static int add_secret(const struct cli *c, const char *flag, const char *key, json_t *body,
                      struct problem *p)
{
    const char *path = cli_value(c, flag);
    struct dhchap_secret secret;
    char *content;
    size_t len;

    if (path == NULL)
        return 0;
    if (strncmp(path, "DHHC-", strlen("DHHC-")) == 0)
        return problem_set(p, PROBLEM_USAGE, "usage", "%s takes a file, not the secret itself",
                           flag);
    const int error = whole_file_read(path, SECRET_FILE_MAX, &content, &len);
    if (error < 0)
        return problem_set(p, PROBLEM_USAGE, "usage", "cannot read %.200s: %s", path,
                           strerror(-error));
    const char *text = find_secret(content, len);
    const char *wrong = dhchap_secret_parse(text, &secret);
    if (wrong == NULL)
        json_object_set_new(body, key, json_string(text));
    free(content);
    if (wrong == NULL)
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid", "%.200s does not hold a valid secret", path);
    problem_why(p, "%s", wrong);
    problem_action(p, "create one with nvme gen-dhchap-key");
    return -1;
}

/* The host and its addresses come last: events quote the body, and cut a long one short. */
static int request(struct cli *c, const char *route, struct problem *p)
{
    json_t *image, *body = route_named(route)->body != NULL ? json_object() : NULL;

    if (cli_add_flags(c, route, body, p) < 0 ||
        add_secret(c, "--dhchap-secret-file", "dhchap_secret", body, p) < 0 ||
        add_secret(c, "--dhchap-ctrl-secret-file", "dhchap_ctrl_secret", body, p) < 0) {
        json_decref(body);
        return -1;
    }
    json_object_update_new(body,
                           json_pack("{s:s*, s:s*}", "host", c->args_count > 1 ? c->args[1] : NULL,
                                     "from", cli_value(c, "--from")));
    if (cli_send(c, route, c->args[0], body, &image, p) < 0)
        return -1;
    if (!cli_print_json(c, image)) {
        cli_print_attachments(image);
        cli_print_lockouts(image);
        if (cli_value(c, "--from") != NULL)
            print_connect_commands(c, json_object_get(image, "nvme"));
        else if (!json_is_true(json_object_get(image, "closed")))
            printf("Image %s is not closed: only NVMe hosts need an attachment.\n",
                   cli_text_of(image, "name"));
    }
    json_decref(image);
    return 0;
}

int cli_image_attach(struct cli *c, struct problem *p)
{
    if (names_snapshot(c) &&
        (cli_value(c, "--shared") != NULL || cli_value(c, "--exclusive") != NULL))
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "a snapshot has no writer, so omit --shared and --exclusive");
    return request(
        c, names_snapshot(c) ? "POST snapshots/{name}/attach" : "POST images/{name}/attach", p);
}

int cli_image_detach(struct cli *c, struct problem *p)
{
    return request(
        c, names_snapshot(c) ? "POST snapshots/{name}/detach" : "POST images/{name}/detach", p);
}

int cli_image_attachments(struct cli *c, struct problem *p)
{
    return request(
        c, names_snapshot(c) ? "GET snapshots/{name}/attachments" : "GET images/{name}/attachments",
        p);
}

int cli_image_close(struct cli *c, struct problem *p)
{
    return request(c, "POST images/{name}/close", p);
}

int cli_image_open(struct cli *c, struct problem *p)
{
    return request(c, "DELETE images/{name}/close", p);
}
