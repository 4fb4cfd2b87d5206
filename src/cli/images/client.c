/*
 * `skerry client list` shows which clients have which images open. `skerry image allow` and
 * `image deny` set, and `image unrestrict` removes, the rules for which clients may open an image.
 */

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/request.h"

static void print_clients(const json_t *clients)
{
    static const struct cli_column columns[] = {
        {"CLIENT", "client", CLI_TEXT},
        {"IMAGE", "image", CLI_TEXT},
        {"NODE", "node", CLI_TEXT},
        {"SINCE", "since", CLI_TEXT},
        {"WRITER", "writer", CLI_YESNO},
        {"READ", "read_bytes", CLI_SIZE},
        {"WRITTEN", "written_bytes", CLI_SIZE},
        {"NVME PATH", "nvme_path", CLI_TEXT},
        {"STATE", "state", CLI_TEXT},
    };

    cli_print_table(clients, columns, COUNT_OF(columns));
}

int cli_client_list(struct cli *c, struct problem *p)
{
    json_t *clients;

    if (api_clients_of(&c->target, c->args_count > 0 ? c->args[0] : NULL, &clients, p) < 0)
        return -1;
    if (!cli_print_json(c, clients))
        print_clients(clients);
    json_decref(clients);
    return 0;
}

void cli_print_clients_of(struct cli *c, const char *image)
{
    struct problem ignored;
    json_t *clients;

    if (api_clients_of(&c->target, image, &clients, &ignored) < 0)
        return;
    if (json_array_size(clients) > 0) {
        printf("\n");
        print_clients(clients);
    }
    json_decref(clients);
}

/* ---- Who may ---- */

void cli_print_rules(const json_t *image)
{
    static const struct cli_column columns[] = {
        {"CLIENTS", "who", CLI_TEXT},
        {"MAY", "access", CLI_TEXT},
        {"KEPT", "kept", CLI_YESNO},
    };
    const json_t *rules = json_object_get(image, "allowed");
    bool has_kept = false;

    for (size_t n = 0; n < json_array_size(rules); n++)
        has_kept |= json_is_true(json_object_get(json_array_get(rules, n), "kept"));
    if (json_array_size(rules) > 0)
        cli_print_table(rules, columns, COUNT_OF(columns) - !has_kept);
    else if (json_is_true(json_object_get(image, "restricted")))
        printf("Image %s has no rules, and stays restricted until skerry image unrestrict.\n",
               cli_text_of(image, "name"));
}

/* A node of release 0.5 does not say whether the image is restricted. */
static int request_rules(struct cli *c, const char *route, json_t *body, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, route, c->args[0], body, &reply, p) < 0)
        return -1;
    const json_t *restricted = json_object_get(reply, "restricted");
    const bool has_rules = json_array_size(json_object_get(reply, "allowed")) > 0;
    if (!cli_print_json(c, reply)) {
        if (has_rules && !json_is_false(restricted))
            printf("Image %s has these rules now. Clients that match none cannot open it:\n",
                   c->args[0]);
        else if (!json_is_true(restricted))
            printf("No rule restricts image %s now.\n", c->args[0]);
        cli_print_rules(reply);
    }
    json_decref(reply);
    return 0;
}

static int set_rule(struct cli *c, const char *access, struct problem *p)
{
    return request_rules(c, "POST images/{name}/allow",
                         json_pack("{s:s, s:s}", "who", c->args[1], "access", access), p);
}

int cli_image_unrestrict(struct cli *c, struct problem *p)
{
    return request_rules(c, "DELETE images/{name}/allow", NULL, p);
}

int cli_image_allow(struct cli *c, struct problem *p)
{
    return set_rule(c, cli_value(c, "--read-only") != NULL ? "read" : "write", p);
}

int cli_image_deny(struct cli *c, struct problem *p)
{
    return set_rule(c, cli_value(c, "--forget") != NULL ? "default" : "none", p);
}
