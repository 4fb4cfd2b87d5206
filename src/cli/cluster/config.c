/*
 * `skerry config`: shows and changes the settings of the whole cluster, and reports the nodes that
 * override a setting or have not applied it.
 */

#include <stdio.h>
#include <string.h>

#include "admin/api/cluster/settings.h"
#include "admin/listen.h"
#include "base/check.h"
#include "cli/cli.h"
#include "cli/request.h"
#include "io/wait.h"

enum { FOLLOW_MS = 3000, FOLLOW_STEP_MS = 50 };

static int ask(struct cli *c, const char *method, json_t **reply, struct problem *p)
{
    char path[600];

    api_path(path, sizeof(path), "settings", c->args[0]);
    return cli_api(c, method, path, NULL, reply, p);
}

/* ---- Showing ---- */

int cli_config_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"SETTING", "name", CLI_TEXT},
        {"VALUE", "value", CLI_TEXT},
        {"DEFAULT", "default", CLI_TEXT},
        {"TAKES", "takes", CLI_TEXT},
    };
    json_t *reply;

    if (cli_api(c, "GET", "settings", NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        cli_print_table(reply, columns, COUNT_OF(columns));
    json_decref(reply);
    return 0;
}

static void explain_all(const struct cli *c)
{
    json_t *array = json_array();

    for (size_t i = 0; i < SETTINGS; i++)
        json_array_append_new(array, setting_to_json(&settings[i], NULL));
    if (!cli_print_json(c, array)) {
        for (size_t i = 0; i < SETTINGS; i++)
            cli_print_line(settings[i].name, 24, "%s", settings[i].help);
    }
    json_decref(array);
}

int cli_config_explain(struct cli *c, struct problem *p)
{
    if (c->args_count == 0) {
        explain_all(c);
        return 0;
    }
    const struct setting *s = setting_find(c->args[0]);
    if (s == NULL)
        return setting_unknown(c->args[0], p);
    json_t *object = setting_to_json(s, NULL);
    if (!cli_print_json(c, object)) {
        printf("%s\n\n", s->name);
        cli_print_line("what", 9, "%s", s->help);
        cli_print_line("takes", 9, "%s", cli_text_of(object, "takes"));
        cli_print_line("default", 9, "%s", cli_text_of(object, "default"));
    }
    json_decref(object);
    return 0;
}

/* ---- Who follows ---- */

/* On standard error: a script that asks for a value gets only that. */
static void print_others(const json_t *setting)
{
    const json_t *nodes = json_object_get(setting, "nodes");

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const char *state = cli_text_of(node, "state"), *name = cli_text_of(node, "node");
        if (strcmp(state, "own") == 0 && cli_text_of(node, "address")[0] != '\0')
            fprintf(stderr, "%s keeps %s: its node file or options say so\n", name,
                    cli_text_of(node, "address"));
        else if (strcmp(state, "own") == 0)
            fprintf(stderr, "%s has %s: its node file, options or environment say so\n", name,
                    cli_text_of(node, "value"));
        else if (strcmp(state, "unknown") == 0)
            fprintf(stderr, "%s does not know this setting: upgrade its program\n", name);
        else if (strcmp(state, "silent") == 0)
            fprintf(stderr, "%s does not answer: it follows when it is back\n", name);
        else if (strcmp(cli_text_of(node, "value"), cli_text_of(setting, "value")) != 0)
            fprintf(stderr, "%s has not applied it yet\n", name);
        else if (cli_text_of(node, "error")[0] != '\0')
            fprintf(stderr, "%s cannot open the port: %s\n", name, cli_text_of(node, "error"));
        else if (cli_text_of(node, "address")[0] != '\0')
            fprintf(stderr, "%s listens on %s\n", name, cli_text_of(node, "address"));
    }
}

static bool all_follow(const json_t *setting)
{
    const json_t *nodes = json_object_get(setting, "nodes");

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (strcmp(cli_text_of(node, "state"), "cluster") == 0 &&
            strcmp(cli_text_of(node, "value"), cli_text_of(setting, "value")) != 0)
            return false;
    }
    return true;
}

int cli_config_get(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (ask(c, "GET", &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        printf("%s\n", cli_text_of(reply, "value"));
        print_others(reply);
    }
    json_decref(reply);
    return 0;
}

/* For the port of a protocol: warns of what it exposes, and fails if a node cannot open it. */
static int check_port(const json_t *setting, struct problem *p)
{
    const char *name = cli_text_of(setting, "name"), *port = cli_text_of(setting, "value");
    const enum listen_kind kind = listen_kind_of(setting_find(name));
    const json_t *nodes = json_object_get(setting, "nodes");

    if (kind == LISTEN_KINDS || strcmp(port, "off") == 0)
        return 0;
    fprintf(stderr, "warning: %s\n", listen_protocols[kind].exposure);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (cli_text_of(node, "error")[0] == '\0' || strcmp(cli_text_of(node, "value"), port) != 0)
            continue;
        problem_set(p, PROBLEM_FAILED, "listen_failed", "%s is set, but %.100s cannot open port %s",
                    name, cli_text_of(node, "node"), port);
        problem_why(p, "%s", cli_text_of(node, "error"));
        problem_action(p, "free the port there, or choose another; the node keeps trying");
        return -1;
    }
    return 0;
}

/* The change is made. The other nodes hear of it in a moment. */
static int show_change(struct cli *c, struct problem *p)
{
    const struct poller poller = poller_start(FOLLOW_STEP_MS, FOLLOW_MS);
    json_t *reply;

    if (ask(c, "GET", &reply, p) < 0)
        return -1;
    while (!all_follow(reply) && poller_wait(&poller)) {
        json_decref(reply);
        if (ask(c, "GET", &reply, p) < 0)
            return -1;
    }
    if (!c->json) {
        printf("%s is %s now.\n", cli_text_of(reply, "name"), cli_text_of(reply, "value"));
        fflush(stdout);
        print_others(reply);
    }
    const int result = check_port(reply, p);
    if (result == 0)
        cli_print_json(c, reply);
    if (strcmp(cli_text_of(reply, "name"), settings[SETTING_S3_LIFECYCLE_DAY].name) == 0 &&
        strcmp(cli_text_of(reply, "value"), cli_text_of(reply, "default")) != 0)
        fprintf(stderr, "warning: lifecycle rules now delete objects early, in all buckets\n");
    json_decref(reply);
    return result;
}

int cli_config_set(struct cli *c, struct problem *p)
{
    const struct setting *s = setting_find(c->args[0]);
    json_t *reply;

    if (s != NULL && s->kind == SETTING_TIME)
        cli_warn_of_months(c->args[1]);
    if (cli_send(c, "PATCH settings/{name}", c->args[0], json_pack("{s:s}", "value", c->args[1]),
                 &reply, p) < 0)
        return -1;
    json_decref(reply);
    return show_change(c, p);
}

int cli_config_unset(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (ask(c, "DELETE", &reply, p) < 0)
        return -1;
    json_decref(reply);
    return show_change(c, p);
}

/* ---- docs/reference/settings.md ---- */

void cli_help_settings(void)
{
    printf("# Cluster settings\n\nGenerated by `skerry help --settings`; `skerry config explain "
           "NAME` shows one.\n\n`skerry config set NAME VALUE` changes a setting on all nodes "
           "without a restart; `config unset NAME` restores\nits default. A node's [node "
           "file](node-conf.md), options and environment take precedence, and the command "
           "lists\nsuch nodes. Write times like `800ms` or `14 days`, and sizes like `64M` or `1.5 "
           "GiB`.\n\n| setting | meaning | range | default |\n|---|---|---|---|\n");
    for (size_t i = 0; i < SETTINGS; i++) {
        char usual[SETTING_TEXT_MAX], takes[SETTING_TEXT_MAX * 3];
        setting_format(&settings[i], settings[i].usual, usual, sizeof(usual));
        setting_takes(&settings[i], takes, sizeof(takes));
        printf("| `%s` | %s | %s | %s |\n", settings[i].name, settings[i].help, takes, usual);
    }
}
