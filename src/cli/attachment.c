/* image attach, detach, attachments, close and open. */

#include "cli/cli.h"

#include <stdio.h>

#include "base/check.h"

void cli_print_attachments(const json_t *image)
{
    static const struct cli_column columns[] = {{"ATTACHED TO", "host", CLI_TEXT},
                                                {"ADDRESS", "address", CLI_TEXT},
                                                {"READ-ONLY", "read_only", CLI_YESNO},
                                                {"WRITING", "writing", CLI_YESNO},
                                                {"SINCE", "created", CLI_TEXT}};
    const json_t *rows = json_object_get(image, "attachments");

    if (json_array_size(rows) > 0)
        cli_print_table(rows, columns, COUNT_OF(columns));
    else if (json_is_true(json_object_get(image, "closed")))
        printf("Image %s is closed, and attached to no host.\n", cli_text_of(image, "name"));
}

/* Takes the reference to `body`, and adds the host that the command names. */
static int request(struct cli *c, const char *method, const char *action, json_t *body,
                   struct problem *p)
{
    json_t *image;

    if (c->args_count > 1 && json_object_set_new(body, "host", json_string(c->args[1])) != 0) {
        json_decref(body);
        return problem_set(p, PROBLEM_USAGE, "invalid_host", "the host is not valid UTF-8");
    }
    if (api_image_request(&c->target, method, c->args[0], action, body, &image, p) < 0)
        return -1;
    if (!cli_print_json(c, image)) {
        cli_print_attachments(image);
        if (!json_is_true(json_object_get(image, "closed")))
            printf("Image %s is open: hosts need no attachment.\n", cli_text_of(image, "name"));
    }
    json_decref(image);
    return 0;
}

/* NULL if it was not given. */
static json_t *flag(const struct cli *c, const char *option)
{
    return cli_value(c, option) != NULL ? json_true() : NULL;
}

static json_t *attach_options(const struct cli *c)
{
    return json_pack("{s:o*, s:o*, s:o*}", "read_only", flag(c, "--read-only"), "shared",
                     flag(c, "--shared"), "exclusive", flag(c, "--exclusive"));
}

int cli_image_attach(struct cli *c, struct problem *p)
{
    return request(c, "POST", "attach", attach_options(c), p);
}

int cli_image_detach(struct cli *c, struct problem *p)
{
    return request(c, "POST", "detach", json_pack("{s:o*}", "all", flag(c, "--all")), p);
}

int cli_image_attachments(struct cli *c, struct problem *p)
{
    return request(c, "GET", "attachments", NULL, p);
}

int cli_image_close(struct cli *c, struct problem *p)
{
    return request(c, "POST", "close", NULL, p);
}

int cli_image_open(struct cli *c, struct problem *p)
{
    return request(c, "DELETE", "close", NULL, p);
}
