#include "cli/cli.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "base/text.h"
#include "cli/dependents.h"
#include "host/cluster.h"
#include "io/log_stderr.h"

/* ---- Parsing ---- */

static const struct cli_option *cli_find_option(const struct cli_option *options, const char *name,
                                                size_t len)
{
    for (; options != NULL && options->name != NULL; options++)
        if (strlen(options->name) == len && memcmp(options->name, name, len) == 0)
            return options;
    return NULL;
}

/* Is this a word of a command's name? Some have another one that is shorter. */
static bool cli_is_word(const char *word, const char *name, size_t len)
{
    static const struct {
        const char *word, *name;
    } others[] = {{"ls", "list"}, {"rm", "delete"}, {"rm", "remove"}};

    for (size_t i = 0; i < COUNT_OF(others); i++) {
        if (strcmp(word, others[i].word) == 0 && strlen(others[i].name) == len &&
            memcmp(name, others[i].name, len) == 0)
            return true;
    }
    return strlen(word) == len && memcmp(name, word, len) == 0;
}

/* How many of these words the verb begins with. *left: the rest of the verb. */
static int cli_match_verb(const char *verb, const char *const *words, int count, const char **left)
{
    int used = 0;

    for (; used < count && verb[0] != '\0'; used++) {
        size_t len = strcspn(verb, " ");
        if (!cli_is_word(words[used], verb, len))
            break;
        verb += len + (verb[len] == ' ' ? 1 : 0);
    }
    *left = verb;
    return used;
}

/* The command that the first words name. Longer names come first: `node list` is not `node`. *used:
 * how many words belong to the name. */
static const struct cli_command *cli_find_command(const char *const *words, int count, int *used)
{
    const struct cli_command *bare = NULL;
    const char *left;

    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (count < 1 || strcmp(cmd->noun, words[0]) != 0)
            continue;
        if (cmd->verb == NULL) {
            bare = cmd;
            continue;
        }
        *used = 1 + cli_match_verb(cmd->verb, words + 1, count - 1, &left);
        if (left[0] == '\0')
            return cmd;
    }
    *used = 1;
    return bare;
}

static int cli_bad_command(const char *const *words, int count, struct problem *p)
{
    char guess[CLI_GUESS_MAX];
    char verbs[200] = "";
    const char *left;
    bool is_begun = count < 2;
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (strcmp(cmd->noun, words[0]) != 0 || cmd->verb == NULL)
            continue;
        is_begun |= cli_match_verb(cmd->verb, words + 1, count - 1, &left) == count - 1;
        size_t len = strlen(verbs);
        snprintf(verbs + len, sizeof(verbs) - len, "%s%s", len > 0 ? ", " : "", cmd->verb);
    }
    cli_guess_command(words, count, guess);
    if (verbs[0] == '\0') {
        problem_set(p, PROBLEM_USAGE, "usage", "there is no command \"%.100s\"", words[0]);
        problem_action(p, "%ssee all commands with skerry help", guess);
    } else if (is_begun) {
        problem_set(p, PROBLEM_USAGE, "usage", "the command \"%s\" is incomplete", words[0]);
        problem_action(p, "continue with one of: %s", verbs);
    } else {
        problem_set(p, PROBLEM_USAGE, "usage", "there is no command \"%s %.100s\"", words[0],
                    words[1]);
        problem_action(p, "%suse one of: %s; see all commands with skerry help", guess, verbs);
    }
    return -1;
}

/* Of all commands. */
static int cli_set_global(struct cli *c, const struct cli_option *o, const char *value,
                          struct problem *p)
{
    if (strcmp(o->name, "--connect") == 0) {
        c->target.connect = value;
    } else if (strcmp(o->name, "--token-file") == 0) {
        c->target.token_file = value;
    } else if (strcmp(o->name, "--ca") == 0) {
        c->target.ca = value;
    } else if (strcmp(o->name, "--admin") == 0) {
        c->target.admin = value;
    } else if (strcmp(o->name, "--dir") == 0) {
        c->target.dir = value;
    } else if (strcmp(o->name, "-o") == 0) {
        c->json = strcmp(value, "json") == 0;
        if (!c->json && strcmp(value, "table") != 0) {
            problem_set(p, PROBLEM_USAGE, "usage", "-o must be table or json, not \"%.100s\"",
                        value);
            return -1;
        }
    }
    return 0;
}

static int cli_set_option(struct cli *c, const struct cli_option *o, const char *value,
                          struct problem *p)
{
    if (cli_value(c, o->name) != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "%s is given twice", o->name);
    if (o->value != NULL && (strcmp(o->value, "TIME") == 0 || strcmp(o->value, "WHEN") == 0))
        cli_warn_of_months(value);
    c->given[c->given_count].name = o->name;
    c->given[c->given_count].value = value;
    c->given_count++;
    return 0;
}

/*
 * Words and options may come in any order. So the words are collected first: they name the command,
 * and the command decides which options there are.
 */
struct cli_words {
    const char *words[CLI_ARGS_MAX + 3];
    int count;
    bool help, version;
    const char *unknown; /* the first option that no command takes */
};

/* The option of this name in the command that the words so far name, or else in any. If it takes a
 * value, the next word is not part of the command. */
static const struct cli_option *cli_any_option(const struct cli_words *w, const char *name,
                                               size_t len, struct cli_options *all)
{
    const struct cli_command *named = cli_find_command(w->words, w->count, &(int){0});
    const struct cli_option *o = cli_find_option(cli_globals, name, len);
    if (o == NULL && named != NULL)
        o = cli_find_option(cli_options_of(named, all), name, len);
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL && o == NULL; cmd++)
        o = cli_find_option(cli_options_of(cmd, all), name, len);
    return o;
}

static size_t cli_option_len(const char *arg)
{
    return arg[1] == '-' ? strcspn(arg, "=") : strlen(arg);
}

static int cli_collect_words(int argc, char **argv, struct cli_words *w, struct problem *p)
{
    struct cli_options all;
    bool options = true;
    for (int i = 1; i < argc; i++) {
        if (options && strcmp(argv[i], "--") == 0) {
            options = false;
        } else if (options && argv[i][0] == '-' && argv[i][1] != '\0') {
            size_t len = cli_option_len(argv[i]);
            const struct cli_option *o = cli_any_option(w, argv[i], len, &all);
            if (strcmp(argv[i], "-h") == 0 || (o != NULL && strcmp(o->name, "--help") == 0))
                w->help = true;
            if (o != NULL && strcmp(o->name, "--version") == 0)
                w->version = true;
            if (o == NULL && w->unknown == NULL)
                w->unknown = argv[i];
            if (o != NULL && o->value != NULL && argv[i][len] == '\0')
                i++;
        } else if (w->count < (int)(sizeof(w->words) / sizeof(w->words[0]))) {
            w->words[w->count++] = argv[i];
        } else {
            return problem_set(p, PROBLEM_USAGE, "usage", "there are too many arguments");
        }
    }
    return 0;
}

/* The last command about the same thing that takes this option; NULL: there is none. */
static const struct cli_command *cli_sibling_with(const struct cli_command *of, const char *option)
{
    const struct cli_command *found = NULL;
    struct cli_options all;

    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (cmd->verb != NULL && strcmp(cmd->noun, of->noun) == 0 &&
            cli_find_option(cli_options_of(cmd, &all), option, strlen(option)) != NULL)
            found = cmd;
    }
    return found;
}

/* As with --size for a command that takes NAME SIZE. */
static bool is_argument(const struct cli_command *cmd, const char *option)
{
    return strncmp(option, "--", 2) == 0 && strlen(option) > 4 &&
           strcasestr(cmd->args, option + 2) != NULL;
}

static int cli_bad_option(const struct cli_command *cmd, const char *arg, struct problem *p)
{
    char name[64], guess[CLI_GUESS_MAX];

    snprintf(name, sizeof(name), "%.*s", (int)cli_option_len(arg), arg);
    const struct cli_command *sibling = cli_sibling_with(cmd, name);
    if (strcmp(name, "--yes") == 0) /* a sibling that has it destroys something */
        snprintf(guess, sizeof(guess), "omit it, or ");
    else if (is_argument(cmd, name))
        snprintf(guess, sizeof(guess), "pass it as an argument (%.40s), or ", cmd->args);
    else if (sibling != NULL)
        snprintf(guess, sizeof(guess), "skerry %s %s has it. Otherwise, ", sibling->noun,
                 sibling->verb);
    else
        cli_guess_option(cmd, name, guess);
    problem_set(p, PROBLEM_USAGE, "usage", "skerry %s%s%s has no option %.100s", cmd->noun,
                cmd->verb != NULL ? " " : "", cmd->verb != NULL ? cmd->verb : "", arg);
    problem_action(p, "%ssee its options with skerry help %s", guess, cmd->noun);
    return -1;
}

static int cli_collect_options(struct cli *c, int argc, char **argv, struct problem *p)
{
    struct cli_options all;
    const struct cli_option *options = cli_options_of(c->command, &all);

    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (argv[i][0] != '-' || argv[i][1] == '\0')
            continue;
        size_t len = cli_option_len(argv[i]);
        const struct cli_option *o = cli_find_option(options, argv[i], len);
        bool is_global = o == NULL;
        if (o == NULL)
            o = cli_find_option(cli_globals, argv[i], len);
        if (o == NULL)
            return cli_bad_option(c->command, argv[i], p);
        bool inline_value = argv[i][len] == '=';
        const char *value = inline_value ? argv[i] + len + 1 : "";
        if (o->value == NULL && inline_value)
            return problem_set(p, PROBLEM_USAGE, "usage", "%s takes no value", o->name);
        if (o->value != NULL && !inline_value) {
            if (++i >= argc)
                return problem_set(p, PROBLEM_USAGE, "usage", "%s needs a value: %s", o->name,
                                   o->value);
            value = argv[i];
        }
        if ((is_global ? cli_set_global : cli_set_option)(c, o, value, p) < 0)
            return -1;
    }
    return 0;
}

static int cli_take_args(struct cli *c, const struct cli_words *w, int used, struct problem *p)
{
    c->args_count = w->count - used;
    if (c->args_count < c->command->args_min || c->args_count > c->command->args_max) {
        problem_set(p, PROBLEM_USAGE, "usage", "too %s arguments; the usage is: skerry %s%s%s%s%s",
                    c->args_count < c->command->args_min ? "few" : "many", c->command->noun,
                    c->command->verb != NULL ? " " : "",
                    c->command->verb != NULL ? c->command->verb : "",
                    c->command->args[0] != '\0' ? " " : "", c->command->args);
        problem_action(p, "see skerry help %s", c->command->noun);
        return -1;
    }
    for (int i = 0; i < c->args_count; i++)
        c->args[i] = w->words[used + i];
    return 0;
}

/* "node" is a command, and begins others: a word behind it was meant as a verb. */
static bool cli_lacks_its_verb(const struct cli_command *found, int words_count)
{
    if (found->verb != NULL || found->args_max > 0 || words_count < 2)
        return false;
    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        if (cmd->verb != NULL && strcmp(cmd->noun, found->noun) == 0)
            return true;
    }
    return false;
}

static int cli_parse(struct cli *c, int argc, char **argv, bool *help, struct problem *p)
{
    static const char *const version[] = {"version"};
    struct cli_words w = {0};
    int used = 0;
    if (cli_collect_words(argc, argv, &w, p) < 0)
        return -1;
    *help = w.help;
    if (w.version && !w.help) {
        c->command = cli_find_command(version, COUNT_OF(version), &used);
        return cli_collect_options(c, argc, argv, p);
    }
    if (w.count == 0 && !w.help) {
        if (w.unknown != NULL)
            problem_set(p, PROBLEM_USAGE, "usage", "there is no option %.100s", w.unknown);
        else
            problem_set(p, PROBLEM_USAGE, "usage", "no command was given");
        problem_action(p, "see all commands with skerry help; skerry demo is a good start");
        return -1;
    }
    if (w.count == 0) {
        cli_help_overview();
        return 0;
    }
    c->command = cli_find_command(w.words, w.count, &used);
    if (w.help && (c->command != NULL || cli_help_command(w.words[0], NULL)))
        return 0;
    if (c->command == NULL)
        return cli_bad_command(w.words, w.count, p);
    if (cli_collect_options(c, argc, argv, p) < 0)
        return -1;
    if (cli_lacks_its_verb(c->command, w.count))
        return cli_bad_command(w.words, w.count, p);
    return cli_take_args(c, &w, used, p);
}

/* ---- For handlers ---- */

const char *cli_value(const struct cli *c, const char *name)
{
    for (int i = 0; i < c->given_count; i++)
        if (strcmp(c->given[i].name, name) == 0)
            return c->given[i].value;
    return NULL;
}

int cli_parse_size(const char *text, const char *what, uint64_t *out, struct problem *p)
{
    bool is_size = str_to_size(text, out) && *out > 0;
    if (is_size && *out <= INT64_MAX)
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_size",
                is_size ? "%s: \"%.100s\" is too large" : "%s: \"%.100s\" is not a valid size",
                what, text);
    problem_action(
        p, "use a number of bytes, or a number with K, M, G, T or P (powers of 1024), such as 10G");
    return -1;
}

void cli_warn_of_months(const char *duration)
{
    if (str_may_mean_months(duration))
        fprintf(stderr, "warning: " NOT_MONTHS_WARNING "\n", duration);
}

int cli_parse_count(const char *text, const char *what, uint64_t min, uint64_t max, uint64_t *out,
                    struct problem *p)
{
    if (str_to_u64(text, out) && *out >= min && *out <= max)
        return 0;
    return problem_set(p, PROBLEM_USAGE, "usage", "%s must be a number from %llu to %llu", what,
                       (unsigned long long)min, (unsigned long long)max);
}

/* ---- Main ---- */

static void cli_print_problem(const struct cli *c, const struct problem *p)
{
    if (c->json) {
        json_t *object = json_pack("{s:o}", "error", problem_to_json(p));
        cli_print_json(c, object);
        json_decref(object);
        return;
    }
    const char *priority = log_priority(LOG_ERROR);
    fprintf(stderr, "%serror: %s\n", priority, p->message);
    if (p->why[0] != '\0')
        fprintf(stderr, "%s  why:  %s\n", priority, p->why);
    if (p->action[0] != '\0')
        fprintf(stderr, "%s  do:   %s\n", priority, p->action);
}

/* Errors in the command line itself are printed in the requested form, too. */
static const char *cli_form(int argc, char **argv, bool *of_environment)
{
    const char *form = getenv("SKERRY_OUTPUT");
    *of_environment = true;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "-o") == 0 && i + 1 < argc) {
            form = argv[i + 1];
            *of_environment = false;
        }
    }
    return form != NULL ? form : "";
}

static int cli_check_form(const char *form, bool of_environment, struct problem *p)
{
    if (!of_environment || form[0] == '\0' || strcmp(form, "json") == 0 ||
        strcmp(form, "table") == 0)
        return 0;
    problem_set(p, PROBLEM_USAGE, "usage", "SKERRY_OUTPUT must be table or json, not \"%.100s\"",
                form);
    problem_action(p, "set it to one of these values, or unset it");
    return -1;
}

/* Names and paths travel in JSON, which is UTF-8. */
static int cli_check_text(int argc, char **argv, struct problem *p)
{
    const char *texts[] = {getenv("SKERRY_ADMIN"), getenv("SKERRY_OUTPUT"),
                           getenv("XDG_RUNTIME_DIR")};
    bool ok = true;
    for (int i = 1; i < argc + (int)COUNT_OF(texts); i++) {
        const char *text = i < argc ? argv[i] : texts[i - argc];
        json_t *string = text != NULL ? json_string(text) : json_null();
        ok = ok && string != NULL;
        json_decref(string);
    }
    return ok ? 0
              : problem_set(p, PROBLEM_USAGE, "usage",
                            "an argument, SKERRY_ADMIN, SKERRY_OUTPUT or XDG_RUNTIME_DIR is not "
                            "valid UTF-8");
}

/* As `head` and `grep -q` do, when they have what they want. */
static bool cli_reader_has_left(void)
{
    struct pollfd out = {.fd = STDOUT_FILENO};

    return poll(&out, 1, 0) == 1 && (out.revents & POLLERR) != 0;
}

/* Of an earlier write that failed, the stream keeps no reason. */
static int cli_check_output(struct problem *p)
{
    const bool is_flushed = fflush(stdout) == 0;

    if (is_flushed && (ferror(stdout) == 0 || cli_reader_has_left()))
        return 0;
    return problem_set(p, PROBLEM_FAILED, "output_failed", "cannot write the output: %s",
                       is_flushed ? "the output is incomplete" : strerror(errno));
}

int cli_main(int argc, char **argv, const struct source_commit *commit)
{
    bool help = false, of_environment;
    const char *form = cli_form(argc, argv, &of_environment);
    struct cli c = {.json = strcmp(form, "json") == 0, .commit = commit};
    struct problem p = {0};

    log_set_journal(log_stderr_is_journal());
    int result = cli_check_text(argc, argv, &p);
    if (result == 0)
        result = cli_check_form(form, of_environment, &p);
    if (result == 0)
        result = cli_parse(&c, argc, argv, &help, &p);
    if (result == 0 && help && c.command != NULL)
        cli_help_command(c.command->noun, c.command->verb);
    if (result == 0 && !help) {
        cluster_name_tool(c.command->noun, c.command->verb);
        result = cli_run_naming_dependents(&c, &p);
    }
    if (result == 0 && cli_check_output(&p) == 0)
        return c.exit_code;
    cli_print_problem(&c, &p);
    fflush(stdout);
    return problem_exit_code(p.kind);
}
