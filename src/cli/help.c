#include "cli/cli.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "admin/health/health.h"
#include "node/node.h"

static void help_name(const struct cli_command *cmd, char *dst, size_t dst_size)
{
    snprintf(dst, dst_size, "%s%s%s%s%s", cmd->noun, cmd->verb != NULL ? " " : "",
             cmd->verb != NULL ? cmd->verb : "", cmd->args[0] != '\0' ? " " : "", cmd->args);
}

static void help_option(const struct cli_option *o)
{
    char left[60];
    snprintf(left, sizeof(left), "%s%s%s", o->name, o->value != NULL ? " " : "",
             o->value != NULL ? o->value : "");
    printf("  %-28s %s\n", left, o->help);
}

static void help_all(void)
{
    printf("usage: skerry [--admin PATH] [-o table|json] COMMAND ...\n\n");
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        char name[80];
        help_name(cmd, name, sizeof(name));
        printf("  %-28s %s\n", name, cmd->summary);
    }
    printf("\nOptions of every command; they may stand anywhere on the line:\n");
    for (const struct cli_option *o = cli_globals; o->name != NULL; o++)
        help_option(o);
    printf("\n`ls` is another word for list, and `rm` for delete or remove. A command's options: "
           "skerry help COMMAND\nTo start: skerry demo\n");
}

static void help_one(const struct cli_command *cmd)
{
    char name[80];
    help_name(cmd, name, sizeof(name));
    printf("usage: skerry %s\n\n%c%s.\n", name, toupper(cmd->summary[0]), cmd->summary + 1);
    if (cmd->text != NULL)
        printf("%s\n", cmd->text);
    if (cmd->options != NULL)
        printf("\n");
    for (const struct cli_option *o = cmd->options; o != NULL && o->name != NULL; o++)
        help_option(o);
}

/* `key` is the verb of `key create` and of `key list`. */
static bool help_is_of(const struct cli_command *cmd, const char *noun, const char *verb)
{
    size_t len = verb != NULL ? strlen(verb) : 0;

    return strcmp(cmd->noun, noun) == 0 &&
           (verb == NULL || (cmd->verb != NULL && strncmp(cmd->verb, verb, len) == 0 &&
                             (cmd->verb[len] == '\0' || cmd->verb[len] == ' ')));
}

bool cli_help_command(const char *noun, const char *verb)
{
    bool found = false;
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (!help_is_of(cmd, noun, verb))
            continue;
        if (found)
            printf("\n");
        help_one(cmd);
        found = true;
    }
    return found;
}

static void reference_options(const struct cli_option *o)
{
    if (o == NULL)
        return;
    printf("\n| option | |\n|---|---|\n");
    for (; o->name != NULL; o++) {
        char value[40] = "";
        /* A bar would end the table's cell. */
        for (size_t i = 0, k = 0; o->value != NULL && o->value[i] != '\0' && k < 36; i++) {
            if (o->value[i] == '|')
                value[k++] = '\\';
            value[k++] = o->value[i];
        }
        printf("| `%s%s%s` | %s |\n", o->name, value[0] != '\0' ? " " : "", value, o->help);
    }
}

void cli_help_reference(void)
{
    printf(
        "# The command line\n\n"
        "Printed by `skerry help --reference` from the table that the program parses with.\n\n"
        "Options may stand anywhere on the line. `ls` and `rm` are other words for `list`, and for "
        "`delete` or `remove`.\nEvery command takes these:\n");
    reference_options(cli_globals);
    printf(
        "\nA size is a number of bytes, or a number with K, M, G, T or P (powers of 1024; lower "
        "case works too).\n\n"
        "| exit code | |\n|---|---|\n"
        "| 0 | done |\n| 1 | failed |\n| 2 | the command line is wrong |\n| 3 | not found |\n"
        "| 4 | exists already |\n| 5 | not permitted (a wrong token, another user's socket) |\n"
        "| 6 | refused for safety: something would be lost, and --yes or the like was not given |\n"
        "| 7 | no node can be reached, or there is no quorum |\n| 8 | partly done |\n"
        "| 9 | timed out; it may or may not have been done |\n| 130 | interrupted |\n\n"
        "With `-o json`, errors are printed on standard output as\n"
        "`{\"error\": {\"code\", \"message\", \"why\", \"action\"}}`.\n");
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        char name[80];
        help_name(cmd, name, sizeof(name));
        printf("\n## skerry %s\n\n%c%s.\n", name, toupper(cmd->summary[0]), cmd->summary + 1);
        if (cmd->text != NULL)
            printf("\n%s\n", cmd->text);
        reference_options(cmd->options);
    }
}

static int help_unknown(const struct cli *c, const char *verb, struct problem *p)
{
    char guess[CLI_GUESS_MAX];

    cli_guess_command(c->args, c->args_count, guess);
    problem_set(p, PROBLEM_NOT_FOUND, "no_such_command", "there is no command \"%.60s%s%.60s\"",
                c->args[0], c->args_count > 1 ? " " : "", verb);
    problem_action(p, "%ssee all commands with skerry help", guess);
    return -1;
}

int cli_help(struct cli *c, struct problem *p)
{
    char verb[80] = "";

    for (int i = 1; i < c->args_count; i++)
        snprintf(verb + strlen(verb), sizeof(verb) - strlen(verb), "%s%s", i > 1 ? " " : "",
                 c->args[i]);
    if (cli_value(c, "--reference") != NULL)
        cli_help_reference();
    else if (cli_value(c, "--health") != NULL)
        health_reference(stdout);
    else if (cli_value(c, "--settings") != NULL)
        cli_help_settings();
    else if (cli_value(c, "--completion") != NULL)
        cli_print_completion();
    else if (cli_value(c, "--metrics") != NULL)
        node_metrics_reference();
    else if (cli_value(c, "--all") != NULL)
        help_all();
    else if (c->args_count == 0)
        cli_help_overview();
    else if (!cli_help_command(c->args[0], c->args_count > 1 ? verb : NULL))
        return help_unknown(c, verb, p);
    return 0;
}
