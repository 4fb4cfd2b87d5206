#include "cli/access/console.h"

#include <stdio.h>
#include <string.h>

#include "admin/admin.h"
#include "base/text.h"
#include "cli/cli.h"
#include "host/setup.h"
#include "io/wait.h"

#define PORT_SETTING "settings/console.port"
#define PORT_DEFAULT "7490"

enum { LINK_S = 12 * 3600, POLL_MS = 100, OPEN_MS = 10000 };

static int request(const struct target *t, const char *method, const char *path, json_t *body,
                   struct problem *p)
{
    json_t *reply;

    if (api_request(t, method, path, body, &reply, p) < 0)
        return -1;
    json_decref(reply);
    return 0;
}

static int turn_on(const struct target *t, const char *port, struct problem *p)
{
    json_t *setting;

    if (api_request(t, "GET", PORT_SETTING, NULL, &setting, p) < 0)
        return -1;
    const bool is_on = strcmp(api_text_of(setting, "value"), "off") != 0;
    json_decref(setting);
    if (is_on && port == NULL)
        return 0;
    return request(t, "PATCH", PORT_SETTING,
                   json_pack("{s:o}", "value", problem_text(port != NULL ? port : PORT_DEFAULT)),
                   p);
}

static int unavailable(const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "listen_failed", "this node cannot serve the console");
    problem_why(p, "%s", why);
    problem_action(p, "fix that, choose another port with --port, or run skerry console off");
    return -1;
}

/* Leaves `url` empty if the node is not listening yet. */
static int read_url(const struct target *t, const char *node, char url[ADMIN_URL_MAX],
                    struct problem *p)
{
    json_t *rows;
    int result = 0;

    if (api_request(t, "GET", "endpoints", NULL, &rows, p) < 0)
        return -1;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (strcmp(api_text_of(row, "node"), node) != 0)
            continue;
        str_copy(url, ADMIN_URL_MAX, api_text_of(row, "console"));
        if (api_text_of(row, "console_error")[0] != '\0')
            result = unavailable(api_text_of(row, "console_error"), p);
    }
    json_decref(rows);
    return result;
}

static int await_url(const struct target *t, char url[ADMIN_URL_MAX], struct problem *p)
{
    json_t *session;

    if (api_request(t, "GET", "session", NULL, &session, p) < 0)
        return -1;
    const char *node = api_text_of(session, "node");
    int result = read_url(t, node, url, p);
    const struct poller poller = poller_start(POLL_MS, OPEN_MS);
    while (result == 0 && url[0] == '\0') {
        result = poller_wait(&poller) ? read_url(t, node, url, p)
                                      : unavailable("it has not opened the port", p);
    }
    json_decref(session);
    return result;
}

/* The user comes first, so that a mistyped role or lifetime opens no port. */
int console_open(const struct target *t, const struct console_options *options, json_t **out,
                 struct problem *p)
{
    char name[24], path[32], url[ADMIN_URL_MAX] = "";
    struct problem ignored;
    uint32_t random;
    json_t *user;

    if (setup_random(&random, sizeof(random), p) < 0)
        return -1;
    snprintf(name, sizeof(name), "console-%08x", random);
    snprintf(path, sizeof(path), "users/%s", name);
    json_t *body = json_pack("{s:s, s:o, s:I}", "name", name, "role", problem_text(options->role),
                             "seconds", (json_int_t)options->seconds);
    if (api_request(t, "POST", "users", body, &user, p) < 0)
        return -1;
    const bool is_open = turn_on(t, options->port, p) == 0 && await_url(t, url, p) == 0;
    if (is_open)
        *out = json_pack("{s:s++, s:s, s:s, s:s, s:s}", "link", url, "/#",
                         api_text_of(user, "token"), "url", url, "user", name, "role",
                         options->role, "until", api_text_of(user, "until"));
    else
        request(t, "DELETE", path, NULL, &ignored); /* nobody has seen its token */
    json_decref(user);
    return is_open ? 0 : -1;
}

static void print_link(const json_t *console)
{
    printf("%s\n\n", api_text_of(console, "link"));
    printf("Anyone with this link is signed in as %s until %s.\n", api_text_of(console, "role"),
           api_text_of(console, "until"));
    printf("To revoke it: skerry user delete %s\n", api_text_of(console, "user"));
    if (strncmp(api_text_of(console, "url"), "https:", strlen("https:")) == 0)
        printf("If the browser warns about the certificate, import the CA: skerry ca show\n");
}

int cli_console(struct cli *c, struct problem *p)
{
    const char *role = cli_value(c, "--role"), *lifetime = cli_value(c, "--for");
    uint64_t ns = (uint64_t)LINK_S * NS_PER_S;
    json_t *console;

    if (lifetime != NULL && !str_to_ns(lifetime, &ns)) {
        problem_set(p, PROBLEM_USAGE, "invalid_time", "--for: \"%.100s\" is not a time", lifetime);
        problem_action(p, "use a number with its unit, such as 12h or 90d");
        return -1;
    }
    const struct console_options options = {.port = cli_value(c, "--port"),
                                            .role = role != NULL ? role : "admin",
                                            .seconds = ns / NS_PER_S};
    if (console_open(&c->target, &options, &console, p) < 0)
        return -1;
    if (!cli_print_json(c, console))
        print_link(console);
    json_decref(console);
    return 0;
}

int cli_console_on(struct cli *c, struct problem *p)
{
    char url[ADMIN_URL_MAX] = "";

    if (turn_on(&c->target, cli_value(c, "--port"), p) < 0 || await_url(&c->target, url, p) < 0)
        return -1;
    json_t *object = json_pack("{s:s}", "url", url);
    if (!cli_print_json(c, object))
        printf("Every node serves the admin API and the console, this one at %s.\n", url);
    json_decref(object);
    return 0;
}

int cli_console_off(struct cli *c, struct problem *p)
{
    json_t *setting;

    if (cli_api(c, "DELETE", PORT_SETTING, NULL, &setting, p) < 0)
        return -1;
    if (!cli_print_json(c, setting))
        printf("The console's port is closed. Tokens stay valid: see skerry user list.\n");
    json_decref(setting);
    return 0;
}
