/* `skerry osd list`: prints the OSDs, with their drives and the names of their encryption keys. */

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "cli/cli.h"
#include "cli/nodes.h"

static const struct cli_column usual_columns[] = {
    {"OSD", "name", CLI_TEXT},
    {"NODE", "node", CLI_TEXT},
    {"UP", "up", CLI_YESNO},
    {"SIZE", "size_bytes", CLI_SIZE},
    {"USED", "taken_bytes", CLI_SIZE},
    {"FREE", "free_bytes", CLI_SIZE},
    {"PGS", "pgs", CLI_NUMBER},
    {"PRIMARY", "pgs_primary", CLI_NUMBER},
    {"SHARE%", "share_percent", CLI_NUMBER},
    {"CLASS", "class", CLI_TEXT},
    {"STARTS", "incarnation", CLI_NUMBER},
    {"STATE", "state", CLI_TEXT},
    {"TAGS", "tags", CLI_TEXT},
};

/* Shown if any OSD has a value. */
static const struct cli_column optional_columns[] = {
    {"KEY", "key_name", CLI_TEXT},  {"DEVICE", "path", CLI_TEXT},    {"MODEL", "model", CLI_TEXT},
    {"SERIAL", "serial", CLI_TEXT}, {"LOG DEVICE", "log", CLI_TEXT},
};

static bool any_has_text(const json_t *osds, const char *key)
{
    for (size_t i = 0; i < json_array_size(osds); i++) {
        if (json_is_string(json_object_get(json_array_get(osds, i), key)))
            return true;
    }
    return false;
}

static bool any_is_withheld(const json_t *osds)
{
    for (size_t i = 0; i < json_array_size(osds); i++) {
        if (json_integer_value(json_object_get(json_array_get(osds, i), "withheld_percent")) > 0)
            return true;
    }
    return false;
}

/* In JSON a locked OSD's state is "down", as programs expect. */
static void name_states(const json_t *osds)
{
    const bool shows_keys = any_has_text(osds, "key_name");

    for (size_t i = 0; i < json_array_size(osds); i++) {
        json_t *osd = json_array_get(osds, i);
        if (json_is_true(json_object_get(osd, "locked")))
            json_object_set_new(osd, "state", json_string("locked"));
        if (shows_keys && !json_is_string(json_object_get(osd, "key_name")))
            json_object_set_new(osd, "key_name",
                                json_string(json_is_false(json_object_get(osd, "encrypted"))
                                                ? "(plain)"
                                                : "(unknown)"));
    }
}

static void print_table(const json_t *osds)
{
    struct cli_column columns[COUNT_OF(usual_columns) + COUNT_OF(optional_columns) + 1];
    int count = COUNT_OF(usual_columns);

    memcpy(columns, usual_columns, sizeof(usual_columns));
    if (any_is_withheld(osds))
        columns[count++] = (struct cli_column){"WITHHELD%", "withheld_percent", CLI_NUMBER};
    for (size_t i = 0; i < COUNT_OF(optional_columns); i++) {
        if (any_has_text(osds, optional_columns[i].key))
            columns[count++] = optional_columns[i];
    }
    cli_print_table(osds, columns, count);
}

static void print_notes(const json_t *osd)
{
    const char *name = cli_text_of(osd, "name"), *format = cli_text_of(osd, "format");
    const char *why = cli_text_of(osd, "why_down"), *worked = cli_text_of(osd, "key_last_worked");

    if (why[0] != '\0')
        printf("%s is not served: %s\n", name, why);
    if (json_is_true(json_object_get(osd, "key_lost")))
        printf("The key %s does not open %s%s%s.\n", cli_text_of(osd, "key_name"), name,
               worked[0] != '\0' ? ". It is known to have worked at " : "", worked);
    if (strcmp(format, "migrating") == 0)
        printf("%s is migrating to the paged format.\n", name);
    else if (strcmp(format, "resident") == 0)
        printf("%s has not migrated yet, and keeps its whole index in memory.\n", name);
}

/* SHARE% is an OSD's own setting, which the drain of its node overrides. */
static void print_drained_nodes(const struct cli *c)
{
    json_t *names = cli_nodes_where(c, "leaving", true);

    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at))
        printf("Node %s is drained, so its OSDs get no data.\n", json_object_iter_key(at));
    json_decref(names);
}

int cli_osd_list(struct cli *c, struct problem *p)
{
    json_t *osds;

    if (cli_api(c, "GET", "osds", NULL, &osds, p) < 0)
        return -1;
    if (!cli_print_json(c, osds)) {
        name_states(osds);
        print_table(osds);
        for (size_t i = 0; i < json_array_size(osds); i++)
            print_notes(json_array_get(osds, i));
        if (any_is_withheld(osds))
            printf("WITHHELD%% is the part of a disk's share that goes to emptier disks, in pools "
                   "that have any.\n");
        print_drained_nodes(c);
    }
    json_decref(osds);
    return 0;
}
