/* `skerry image admit`, and the list of the hosts that are locked out of an image. */

#include "cli/cli.h"

#include <stdio.h>

#include "cli/request.h"

void cli_print_lockouts(const json_t *image)
{
    static const struct cli_column columns[] = {{"LOCKED OUT", "host", CLI_TEXT},
                                                {"CAUSE", "cause", CLI_TEXT},
                                                {"SINCE", "since", CLI_TEXT}};
    const json_t *rows = json_object_get(image, "locked_out");

    if (json_array_size(rows) == 0)
        return;
    cli_print_table(rows, columns, COUNT_OF(columns));
    printf("Once its old client has stopped, let a host in with: skerry image admit %s HOST\n",
           cli_text_of(image, "name"));
}

int cli_image_admit(struct cli *c, struct problem *p)
{
    const char *route = "POST images/{name}/admit";
    json_t *image, *body = json_pack("{s:s*}", "host", c->args_count > 1 ? c->args[1] : NULL);

    if (cli_add_flags(c, route, body, p) < 0) {
        json_decref(body);
        return -1;
    }
    if (cli_send(c, route, c->args[0], body, &image, p) < 0)
        return -1;
    if (!cli_print_json(c, image)) {
        if (json_array_size(json_object_get(image, "locked_out")) == 0)
            printf("No host is locked out of image %s.\n", cli_text_of(image, "name"));
        cli_print_lockouts(image);
    }
    json_decref(image);
    return 0;
}
