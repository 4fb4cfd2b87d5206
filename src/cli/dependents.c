#include "cli/dependents.h"

#include <stdio.h>
#include <string.h>

#include "admin/dependents.h"
#include "admin/listen.h"
#include "base/check.h"
#include "cli/request.h"

#define CUT_OFF        "These depended on it, and are cut off:"
#define MAY_BE_CUT_OFF "These were running, and stop if they have lost their access:"
#define PORT_CLOSED    "These used it. Those that came through the closed port are cut off:"

/* ---- Reports ---- */

json_t *cli_dependents_of(const struct cli *c, const char *route, const char *name)
{
    struct problem p = {0};
    json_t *report;

    /* After an error, the command itself fails too, and explains it. */
    return cli_send(c, route, name, NULL, &report, &p) == 0 ? report : NULL;
}

static void warn_of_unanswered(const json_t *nodes)
{
    if (json_array_size(nodes) == 0)
        return;
    fflush(stdout);
    fprintf(stderr, "warning: other clients may depend on it: no complete answer from");
    for (size_t i = 0; json_is_string(json_array_get(nodes, i)); i++)
        fprintf(stderr, "%s %s", i > 0 ? "," : "", json_string_value(json_array_get(nodes, i)));
    fprintf(stderr, "\n");
}

void cli_print_dependents(const char *heading, const json_t *report)
{
    static const struct cli_column columns[] = {{"KIND", "kind", CLI_TEXT},
                                                {"NAME", "name", CLI_TEXT},
                                                {"USES", "uses", CLI_TEXT},
                                                {"NODE", "node", CLI_TEXT},
                                                {"RUNNING", "running", CLI_YESNO}};
    const json_t *rows = json_object_get(report, "dependents");

    if (json_array_size(rows) > 0) {
        printf("%s\n", heading);
        cli_print_table(rows, columns, COUNT_OF(columns));
    }
    warn_of_unanswered(json_object_get(report, "unanswered"));
}

void cli_add_dependents(json_t *object, const json_t *report)
{
    json_object_set(object, "dependents", json_object_get(report, "dependents"));
    json_object_set(object, "unanswered", json_object_get(report, "unanswered"));
}

/* ---- What each command asks about ---- */

static json_t *of_argument(const struct cli *c, const char *route)
{
    return cli_dependents_of(c, route, c->args[0]);
}

static json_t *of_each_argument(const struct cli *c, const char *route)
{
    json_t *all = NULL;

    for (int i = 0; i < c->args_count; i++) {
        json_t *one = cli_dependents_of(c, route, c->args[i]);
        if (all == NULL)
            all = json_incref(one);
        else
            json_array_extend(json_object_get(all, "dependents"),
                              json_object_get(one, "dependents"));
        json_decref(one);
    }
    return all;
}

/* For commands that leave the other rights as they are. */
static json_t *running_on_argument(const struct cli *c, const char *route)
{
    json_t *report = of_argument(c, route);

    json_object_set_new(report, "dependents", dependents_select(report, NULL));
    return report;
}

static json_t *of_export(const struct cli *c, const char *route)
{
    char name[512];

    snprintf(name, sizeof(name), "%.200s:%.200s", c->args[0], c->args[1]);
    return cli_dependents_of(c, route, name);
}

/* The argument is IMAGE@SNAPSHOT, or the same for a volume. */
static json_t *of_snapshot_owner(const struct cli *c, const char *route)
{
    const size_t prefix = strlen(CLI_VOLUME_PREFIX);
    char name[512];

    snprintf(name, sizeof(name), "%.*s", (int)strcspn(c->args[0], "@"), c->args[0]);
    return strncmp(name, CLI_VOLUME_PREFIX, prefix) == 0
               ? cli_dependents_of(c, "GET volumes/{name}/dependents", name + prefix)
               : cli_dependents_of(c, route, name);
}

static json_t *of_console(const struct cli *c, const char *route)
{
    return cli_dependents_of(c, route, "console");
}

static json_t *of_cluster(const struct cli *c, const char *route)
{
    return cli_dependents_of(c, route, NULL);
}

/* A new number closes the old port, too. */
static bool closes_port(const struct cli *c, const struct setting *s)
{
    struct problem ignored;
    uint64_t before = 0, after = 0;
    json_t *now;

    if ((c->args_count > 1 && !setting_parse(s, c->args[1], &after)) ||
        cli_send(c, "GET settings/{name}", s->name, NULL, &now, &ignored) < 0)
        return false;
    const bool is_known = setting_parse(s, cli_text_of(now, "value"), &before);
    json_decref(now);
    return is_known && before != 0 && before != after;
}

/* For `config set` and `config unset`, if that closes a port. These settings are off by default. */
static json_t *of_closed_port(const struct cli *c, const char *route)
{
    const bool turns_off = c->args_count == 1 || strcmp(c->args[1], "off") == 0;
    const struct setting *s = setting_find(c->args[0]);
    const enum listen_kind kind = listen_kind_of(s);

    if (kind != LISTEN_KINDS)
        return closes_port(c, s) ? cli_dependents_of(c, route, listen_protocols[kind].name) : NULL;
    return turns_off && strcmp(c->args[0], "console.port") == 0 ? of_console(c, route) : NULL;
}

static const struct removal {
    const char *noun, *verb, *route;
    json_t *(*ask)(const struct cli *c, const char *route);
    const char *heading;
} removals[] = {
    {"bucket", "delete", "GET buckets/{name}/dependents", of_argument, "These used it:"},
    {"cluster", "stop", "GET dependents", of_cluster, "These were using the cluster:"},
    {"config", "set", "GET protocols/{name}/dependents", of_closed_port, PORT_CLOSED},
    {"config", "unset", "GET protocols/{name}/dependents", of_closed_port, PORT_CLOSED},
    {"console", "off", "GET protocols/{name}/dependents", of_console,
     "These used the admin API, whose console port is closed until skerry console on. Client "
     "hosts can still map images:"},
    {"export", "remove", "GET exports/{name}/dependents", of_export, CUT_OFF},
    {"host", "remove", "GET hosts/{name}/dependents", of_argument, CUT_OFF},
    {"host", "set", "GET hosts/{name}/dependents", running_on_argument, MAY_BE_CUT_OFF},
    {"image", "close", "GET images/{name}/dependents", running_on_argument, MAY_BE_CUT_OFF},
    {"image", "delete", "GET images/{name}/dependents", of_argument, CUT_OFF},
    {"image", "deny", "GET images/{name}/dependents", running_on_argument, MAY_BE_CUT_OFF},
    {"image", "detach", "GET images/{name}/dependents", running_on_argument, MAY_BE_CUT_OFF},
    {"image", "fence", "GET images/{name}/dependents", running_on_argument, "These had it open:"},
    {"image", "unrestrict", "GET images/{name}/dependents", running_on_argument, MAY_BE_CUT_OFF},
    {"pool", "delete", "GET pools/{name}/dependents", of_argument,
     "These are limited to that pool, so they can no longer use any image:"},
    {"s3", "key delete", "GET s3-keys/{name}/dependents", of_argument, CUT_OFF},
    {"snapshot", "delete", "GET snapshots/{name}/dependents", of_each_argument, CUT_OFF},
    {"snapshot", "rollback", "GET images/{name}/dependents", of_snapshot_owner, "These used it:"},
    {"user", "delete", "GET users/{name}/dependents", of_argument,
     "These used it in the last 10 minutes:"},
    {"volume", "delete", "GET volumes/{name}/dependents", of_argument, CUT_OFF},
};

static const struct removal *removal_of(const struct cli_command *cmd)
{
    for (size_t i = 0; i < COUNT_OF(removals) && cmd->verb != NULL; i++) {
        if (strcmp(removals[i].noun, cmd->noun) == 0 && strcmp(removals[i].verb, cmd->verb) == 0)
            return &removals[i];
    }
    return NULL;
}

/* ---- Running a command ---- */

static void add_to_confirmation(const json_t *report, struct problem *p)
{
    const json_t *rows = json_object_get(report, "dependents");
    const json_t *silent = json_array_get(json_object_get(report, "unanswered"), 0);
    char names[DEPENDENTS_TEXT];
    size_t len = strlen(p->why);

    dependents_format(rows, names);
    if (json_array_size(rows) > 0)
        snprintf(p->why + len, sizeof(p->why) - len, "%sit is in use by %s", len > 0 ? "; " : "",
                 names);
    len = strlen(p->why);
    if (json_is_string(silent))
        snprintf(p->why + len, sizeof(p->why) - len, "%snode %s has not listed its clients",
                 len > 0 ? "; " : "", json_string_value(silent));
}

int cli_run_naming_dependents(struct cli *c, struct problem *p)
{
    const struct removal *r = removal_of(c->command);
    json_t *report = r != NULL ? r->ask(c, r->route) : NULL;

    if (report == NULL)
        return c->command->run(c, p);
    c->dependents = report;
    const int result = c->command->run(c, p);
    c->dependents = NULL;
    if (result == 0 && !c->json)
        cli_print_dependents(r->heading, report);
    if (result < 0 && strcmp(p->code, "needs_yes") == 0)
        add_to_confirmation(report, p);
    json_decref(report);
    return result;
}
