/* `skerry events`: prints the cluster's most recent events. */

#include <stdio.h>

#include "cli/cli.h"

enum { EVENTS_SHOWN = 30, EVENTS_MAX = 1000, EVENTS_INDENT = 22 };

static void print_event(const json_t *e)
{
    const json_t *seconds = json_object_get(e, "seconds");
    char time[40], lasted[80] = "", by[160] = "";

    if (json_is_null(seconds)) {
        snprintf(lasted, sizeof(lasted), " (still)");
    } else if (json_integer_value(seconds) > 0) {
        cli_say_seconds(json_integer_value(seconds), time, sizeof(time));
        snprintf(lasted, sizeof(lasted), " (for %s)", time);
    }
    if (cli_text_of(e, "by")[0] != '\0')
        snprintf(by, sizeof(by), "%s: ", cli_text_of(e, "by"));
    cli_print_line(cli_text_of(e, "began"), EVENTS_INDENT, "%s%s%s", by, cli_text_of(e, "text"),
                   lasted);
}

int cli_events(struct cli *c, struct problem *p)
{
    const char *text = cli_value(c, "--last");
    uint64_t last = EVENTS_SHOWN;
    json_t *reply;

    if (text != NULL && cli_parse_count(text, "--last", 1, EVENTS_MAX, &last, p) < 0)
        return -1;
    if (cli_api(c, "GET", "events", NULL, &reply, p) < 0)
        return -1;
    while (json_array_size(reply) > last)
        json_array_remove(reply, 0);
    if (!cli_print_json(c, reply)) {
        for (size_t i = 0; i < json_array_size(reply); i++)
            print_event(json_array_get(reply, i));
    }
    json_decref(reply);
    return 0;
}
