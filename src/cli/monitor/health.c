/*
 * `skerry health`: prints the failing health checks, explains their codes, and mutes or unmutes
 * them.
 */

#include <stdio.h>
#include <string.h>

#include "admin/health/health.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/request.h"

enum { HEALTH_INDENT = 6, HEALTH_TEXT_MAX = 1024 };

/* The last, for "1 of 3 OSDs down" that somebody knows about. */
static void print_muted(const json_t *s)
{
    size_t index;
    json_t *one;

    json_array_foreach(json_object_get(s, "checks"), index, one)
    {
        const char *until = cli_text_of(one, "muted_until");
        if (until[0] != '\0')
            cli_print_line("muted", HEALTH_INDENT, "%s until %s: %s", cli_text_of(one, "code"),
                           until, cli_text_of(one, "message"));
    }
}

static void print_consequences(const json_t *s, const char *code)
{
    size_t index;
    json_t *one;

    json_array_foreach(json_object_get(s, "checks"), index, one)
    {
        if (strcmp(cli_text_of(one, "caused_by"), code) == 0 &&
            cli_text_of(one, "muted_until")[0] == '\0')
            cli_print_line("   so:", 7, "%s %s", cli_text_of(one, "code"),
                           cli_text_of(one, "message"));
    }
}

static void print_checks(const json_t *s, const char *severity)
{
    const char *mark = strcmp(severity, "error") == 0 ? "!!" : "! ";
    char label[64];
    size_t index;
    json_t *one;

    json_array_foreach(json_object_get(s, "checks"), index, one)
    {
        if (strcmp(cli_text_of(one, "severity"), severity) != 0 ||
            cli_text_of(one, "caused_by")[0] != '\0' || cli_text_of(one, "muted_until")[0] != '\0')
            continue;
        snprintf(label, sizeof(label), "%s %s ", mark, cli_text_of(one, "code"));
        cli_print_line(label, 3, "%s", cli_text_of(one, "message"));
        print_consequences(s, cli_text_of(one, "code"));
        cli_print_line("   do:", 7, "%s", cli_text_of(one, "action"));
    }
}

bool cli_print_checks(const json_t *s)
{
    print_checks(s, "error");
    print_checks(s, "warn");
    print_muted(s);
    return json_array_size(json_object_get(s, "checks")) > 0;
}

int cli_health(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_api(c, "GET", "status", NULL, &reply, p) < 0)
        return -1;
    const json_t *checks = json_object_get(reply, "checks");
    if (!cli_print_json(c, checks)) {
        cli_print_checks(reply);
        if (json_array_size(checks) == 0)
            printf("ok\n");
        else
            printf("\nWhat a code means: skerry health explain CODE\n");
    }
    json_decref(reply);
    return 0;
}

/* ---- The codes ---- */

static void print_sentences(const char *label, const char *text)
{
    char plain[HEALTH_TEXT_MAX];
    size_t len = 0;

    for (; *text != '\0' && len + 1 < sizeof(plain); text++) {
        if (*text != '`')
            plain[len++] = *text;
    }
    plain[len] = '\0';
    cli_print_line(label, HEALTH_INDENT, "%s", plain);
}

static json_t *code_to_json(const struct health_code *code)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:s}", "code", code->name, "severity",
                     code->severity == STATUS_ERROR ? "error" : "warn", "meaning", code->meaning,
                     "causes", code->causes, "action", code->action);
}

static void explain_all(const struct cli *c)
{
    json_t *array = json_array();

    for (const struct health_code *code = health_codes; code->name != NULL; code++)
        json_array_append_new(array, code_to_json(code));
    if (!cli_print_json(c, array)) {
        for (const struct health_code *code = health_codes; code->name != NULL; code++)
            printf("%-13s %.*s.\n", code->name, (int)strcspn(code->meaning, ".:"), code->meaning);
    }
    json_decref(array);
}

int cli_health_explain(struct cli *c, struct problem *p)
{
    if (c->args_count == 0) {
        explain_all(c);
        return 0;
    }
    const struct health_code *code = health_code_find(c->args[0]);
    if (code == NULL)
        return health_code_unknown(c->args[0], p);
    json_t *object = code_to_json(code);
    if (!cli_print_json(c, object)) {
        printf("%s, %s\n\n", code->name, code->severity == STATUS_ERROR ? "an error" : "a warning");
        print_sentences("what", code->meaning);
        print_sentences("why", code->causes);
        print_sentences("do", code->action);
    }
    json_decref(object);
    return 0;
}

/* ---- Muting ---- */

int cli_health_mute(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "POST health/{name}/mute", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s is muted until %s, or until the problem spreads.\n", cli_text_of(reply, "code"),
               cli_text_of(reply, "muted_until"));
    json_decref(reply);
    return 0;
}

int cli_health_unmute(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "POST health/{name}/unmute", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s is no longer muted.\n", cli_text_of(reply, "code"));
    json_decref(reply);
    return 0;
}
