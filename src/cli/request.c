#include "cli/request.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/route.h"
#include "base/check.h"
#include "base/text.h"
#include "io/loop.h"
#include "io/whole_file.h"

/* ---- The options of a command ---- */

static void add_option(struct cli_options *all, struct cli_option option)
{
    check(all->count < CLI_OPTIONS_MAX);
    all->items[all->count++] = option;
}

static void add_options_of(struct cli_options *all, const struct field *fields, const char *only)
{
    for (const struct field *f = fields; f != NULL && f->name != NULL; f++) {
        if (f->flag != NULL && (only != NULL ? strcmp(f->flag, only) == 0 : !f->is_separate))
            add_option(all,
                       (struct cli_option){f->flag, f->value, f->help != NULL ? f->help : f->text});
    }
}

const struct cli_option *cli_options_of(const struct cli_command *cmd, struct cli_options *all)
{
    all->count = 0;
    for (const struct cli_option *o = cmd->options; o != NULL && o->name != NULL; o++) {
        if (o->name[0] == '-') {
            add_option(all, *o);
            continue;
        }
        const struct route *r = route_named(o->name);
        const int first = all->count;
        add_options_of(all, r->body, o->value);
        add_options_of(all, r->query, o->value);
        check(o->value == NULL || all->count == first + 1);
        if (o->help != NULL)
            all->items[first].help = o->help;
    }
    all->items[all->count] = (struct cli_option){0};
    return all->count > 0 ? all->items : NULL;
}

/* ---- From a flag to a value ---- */

static bool parse_limit(enum flag_form form, const char *text, uint64_t *out)
{
    const size_t len = strlen(text);
    char amount[40];

    if (form == FLAG_LIMIT)
        return str_to_u64(text, out);
    if (form == FLAG_PERIOD) {
        const bool is_time = str_to_ns(text, out);
        *out /= NS_PER_S;
        return is_time && *out > 0;
    }
    if (!str_copy(amount, sizeof(amount), text))
        return false;
    if (len > 2 && strcmp(amount + len - 2, "/s") == 0)
        amount[len - 2] = '\0';
    return form == FLAG_RATE ? str_to_u64(amount, out) : str_to_size(amount, out);
}

static int parse_time(const struct field *f, const char *text, uint64_t *out, struct problem *p)
{
    if (str_to_ns(text, out)) {
        *out /= NS_PER_S;
        return 0;
    }
    problem_set(p, PROBLEM_USAGE, "invalid_time", "%s: \"%.100s\" is not a time", f->flag, text);
    problem_action(p, "use a number with its unit, such as %s", f->example);
    return -1;
}

static int parse_integer(const struct field *f, const char *text, uint64_t *out, struct problem *p)
{
    if (f->form == FLAG_SIZE)
        return cli_parse_size(text, f->flag, out, p);
    if (f->form == FLAG_TIME)
        return parse_time(f, text, out, p);
    if (f->flag_max != 0)
        return cli_parse_count(text, f->flag, 1, (uint64_t)f->flag_max, out, p);
    if (f->form == FLAG_PLAIN)
        return cli_parse_count(text, f->flag, (uint64_t)f->min,
                               f->max != 0 ? (uint64_t)f->max : INT64_MAX, out, p);
    if (strcmp(text, "none") == 0 || (parse_limit(f->form, text, out) && *out <= INT64_MAX))
        return 0;
    return problem_set(p, PROBLEM_USAGE, "invalid_value", "%s cannot be \"%.40s\"", f->flag, text);
}

static json_t *parse_boolean(const struct field *f, const char *text, struct problem *p)
{
    char choices[FIELD_CHOICES_MAX];

    if (f->value == NULL)
        return json_boolean(f->form != FLAG_NEGATED);
    const int choice = field_choice(f->value, text);
    if (choice >= 0)
        return json_boolean(choice == 0);
    field_list_choices(f->value, choices);
    problem_set(p, PROBLEM_USAGE, "invalid_value", "%s is %s, not \"%.40s\"", f->flag, choices,
                text);
    return NULL;
}

/* The text itself, or the name of a file. */
static json_t *parse_document(const struct cli_command *cmd, const struct field *f,
                              const char *text, struct problem *p)
{
    enum { FILE_MAX = 4 << 20 };
    json_error_t error;
    json_t *value = NULL;
    char *file = NULL;
    size_t len = 0;
    const int failure = text[0] == '{' ? 0 : whole_file_read(text, FILE_MAX, &file, &len);

    if (failure != 0)
        snprintf(error.text, sizeof(error.text), "unable to open %.90s: %s", text,
                 strerror(-failure));
    else if (file != NULL && strlen(file) != len)
        str_copy(error.text, sizeof(error.text), "it is UTF-16 or binary data: save it as UTF-8");
    else
        value =
            json_loads(file != NULL ? str_skip_mark(file) : text, JSON_REJECT_DUPLICATES, &error);
    free(file);
    if (value == NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_value", "cannot read %s", f->flag);
        problem_why(p, "%s", error.text);
        problem_action(p, "see skerry %s %s --help", cmd->noun, cmd->verb != NULL ? cmd->verb : "");
    }
    return value;
}

/* NULL with the problem. cli_main() has checked that the text is UTF-8. */
static json_t *parse_flag(const struct cli *c, const struct field *f, const char *text,
                          struct problem *p)
{
    const bool is_none = f->none != NULL && strcmp(text, f->none) == 0;
    uint64_t number = 0;

    if (f->is_nullable && field_choice("none|off", text) >= 0)
        return json_null();
    if (f->type == FIELD_STRING)
        return json_string(is_none ? "" : text);
    if (f->type == FIELD_BOOLEAN)
        return parse_boolean(f, text, p);
    if (f->type != FIELD_INTEGER)
        return parse_document(c->command, f, text, p);
    return is_none || parse_integer(f, text, &number, p) == 0 ? json_integer((json_int_t)number)
                                                              : NULL;
}

static const char *given_for(const struct cli *c, const struct field *f)
{
    return f->flag != NULL && f->form != FLAG_CUSTOM ? cli_value(c, f->flag) : NULL;
}

int cli_add_flags(const struct cli *c, const char *route, json_t *body, struct problem *p)
{
    for (const struct field *f = route_named(route)->body; f != NULL && f->name != NULL; f++) {
        const char *text = given_for(c, f);

        if (text == NULL && f->form != FLAG_ALWAYS)
            continue;
        json_t *value = text != NULL ? parse_flag(c, f, text, p) : json_false();
        if (value == NULL)
            return -1;
        json_object_set_new(body, f->name, value);
    }
    return 0;
}

/* ---- Sending ---- */

void cli_add_parameter(char path[CLI_PATH_MAX], const char *key, const char *value)
{
    const size_t len = strlen(path);
    char encoded[CLI_PATH_MAX];

    api_path(encoded, sizeof(encoded), "", value);
    snprintf(path + len, CLI_PATH_MAX - len, "%c%s=%s", strchr(path, '?') != NULL ? '&' : '?', key,
             encoded + 1);
}

void cli_route_path(const struct cli *c, const char *route, const char *name,
                    char path[CLI_PATH_MAX])
{
    const struct route *r = route_named(route);
    const char *place = strstr(r->path, ROUTE_NAME);
    char encoded[CLI_PATH_MAX / 4];

    if (place != NULL) {
        api_path(encoded, sizeof(encoded), "", name);
        snprintf(path, CLI_PATH_MAX, "%.*s%s%s", (int)(place - r->path), r->path, encoded + 1,
                 place + strlen(ROUTE_NAME));
    } else {
        str_copy(path, CLI_PATH_MAX, r->path);
    }
    for (const struct field *f = r->query; f != NULL && f->name != NULL; f++) {
        const char *text = given_for(c, f), *truth = f->form == FLAG_NEGATED ? "false" : "true";

        if (text != NULL)
            cli_add_parameter(path, f->name, f->value != NULL ? text : truth);
    }
}

int cli_send(const struct cli *c, const char *route, const char *name, json_t *body, json_t **reply,
             struct problem *p)
{
    char path[CLI_PATH_MAX];

    cli_route_path(c, route, name, path);
    return cli_api(c, route_methods[route_named(route)->method], path, body, reply, p);
}

static int check_required(const char *route, const json_t *body, struct problem *p)
{
    for (const struct field *f = route_named(route)->body; f != NULL && f->name != NULL; f++) {
        if (!f->is_required || f->flag == NULL || json_object_get(body, f->name) != NULL)
            continue;
        problem_set(p, PROBLEM_USAGE, "usage", "%s is missing", f->flag);
        problem_action(p, "add %s: %s", f->flag, f->help != NULL ? f->help : f->text);
        return -1;
    }
    return 0;
}

int cli_request(const struct cli *c, const char *route, const char *name, json_t *body,
                json_t **reply, struct problem *p)
{
    if (body == NULL && route_named(route)->body != NULL)
        body = json_object();
    if (cli_add_flags(c, route, body, p) == 0 && check_required(route, body, p) == 0)
        return cli_send(c, route, name, body, reply, p);
    json_decref(body);
    return -1;
}

/* ---- Printing ---- */

int cli_run_route(struct cli *c, struct problem *p)
{
    const char *route = c->command->options[0].name, *done = route_named(route)->event;
    json_t *reply;

    check(c->args_count == 1 && done[0] != '\0');
    if (cli_request(c, route, c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%c%s %s.\n", toupper(done[0]), done + 1, c->args[0]);
    json_decref(reply);
    return 0;
}

void cli_print_fields(const char *route, const json_t *object)
{
    for (const struct field *f = route_named(route)->body; f->name != NULL; f++) {
        const json_t *value = json_object_get(object, f->name);
        const json_int_t number = json_integer_value(value);
        char text[40] = "yes";

        if (f->label == NULL ||
            (number == 0 && !json_is_true(value) && json_string_length(value) == 0))
            continue;
        if (f->form == FLAG_SIZE || f->form == FLAG_BANDWIDTH)
            size_to_str((uint64_t)number, text, sizeof(text));
        else if (f->form == FLAG_TIME || f->form == FLAG_PERIOD)
            cli_say_seconds(number, text, sizeof(text));
        else if (f->type == FIELD_INTEGER)
            snprintf(text, sizeof(text), "%lld", (long long)number);
        printf("%-14s %s%s\n", f->label, json_is_string(value) ? json_string_value(value) : text,
               f->form == FLAG_RATE || f->form == FLAG_BANDWIDTH ? "/s" : "");
    }
}

void cli_print_warning(const json_t *reply)
{
    const char *warning = json_string_value(json_object_get(reply, "warning"));

    if (warning != NULL)
        fprintf(stderr, "warning: %s\n", warning);
}
