#include "cli/endpoints.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

bool cli_endpoint_is_loopback(const char *address)
{
    const char *scheme_end = strstr(address, "://");
    const char *host = scheme_end != NULL ? scheme_end + strlen("://") : address;
    char text[LOOP_ADDR_STR];
    struct loop_addr addr;

    snprintf(text, sizeof(text), "%.*s", (int)strcspn(host, "/"), host);
    return !loop_addr_parse(text, &addr) || loop_addr_is_loopback(&addr);
}

static bool is_on_the_node(const struct cli *c)
{
    const char *url = c->target.connect;

    return url != NULL ? cli_endpoint_is_loopback(url) && strncmp(url, "http://", 7) == 0
                       : !target_is_client_host(&c->target);
}

bool cli_endpoint_is_usable(const struct cli *c, const char *own)
{
    return own[0] != '\0' && (!cli_endpoint_is_loopback(own) || is_on_the_node(c));
}

void cli_endpoint_hide_unusable(const struct cli *c, json_t *rows)
{
    const size_t count = json_is_array(rows) ? json_array_size(rows) : 1;

    if (is_on_the_node(c))
        return;
    for (size_t i = 0; i < count; i++) {
        json_t *row = json_is_array(rows) ? json_array_get(rows, i) : rows;
        if (!cli_endpoint_is_loopback(cli_text_of(row, "nbd")))
            continue;
        json_object_del(row, "nbd");
        json_object_del(row, "nbd_by_id");
    }
}

/* Does some node list the protocol under this key? */
static bool is_listed(const json_t *rows, const char *key, const char *protocol)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *names = json_object_get(json_array_get(rows, i), key);
        for (size_t k = 0; k < json_array_size(names); k++) {
            const char *name = json_string_value(json_array_get(names, k));
            if (name != NULL && strcmp(name, protocol) == 0)
                return true;
        }
    }
    return false;
}

static void advise(const json_t *rows, const struct listen_protocol *p, bool is_on_loopback,
                   char dst[PROBLEM_TEXT_MAX])
{
    const size_t len = (size_t)snprintf(
        dst, PROBLEM_TEXT_MAX,
        is_on_loopback ? "%s listens only on loopback, so other hosts cannot connect.\n"
                       : "No running node listens for %s.\n",
        p->title);

    if (is_listed(rows, "failed", p->name))
        snprintf(dst + len, PROBLEM_TEXT_MAX - len, "Its port cannot be opened: see skerry status");
    else if (is_listed(rows, "by_setting", p->name))
        snprintf(dst + len, PROBLEM_TEXT_MAX - len,
                 "To open it on the nodes' own addresses: skerry config set %s %u",
                 settings[p->setting].name, p->usual_port);
    else
        snprintf(
            dst + len, PROBLEM_TEXT_MAX - len,
            "To open it, restart the nodes with --%s IP:%u, or with listen under [%s] in their "
            "node files",
            p->name, p->usual_port, p->name);
}

void cli_endpoint_find(struct cli *c, enum listen_kind kind, const char *own,
                       struct cli_endpoint *out)
{
    const struct listen_protocol *p = &listen_protocols[kind];
    bool is_on_loopback = false;
    struct problem problem;
    json_t *rows;

    *out = (struct cli_endpoint){0};
    if (!cli_endpoint_is_loopback(own)) {
        str_copy(out->address, sizeof(out->address), own);
        return;
    }
    if (cli_api(c, "GET", "endpoints", NULL, &rows, &problem) < 0) {
        snprintf(out->advice, sizeof(out->advice),
                 "To see where the nodes listen: skerry config get %s", settings[p->setting].name);
        return;
    }
    for (size_t i = 0; i < json_array_size(rows) && out->address[0] == '\0'; i++) {
        const char *address = cli_text_of(json_array_get(rows, i), p->name);
        if (!cli_endpoint_is_loopback(address))
            str_copy(out->address, sizeof(out->address), address);
        is_on_loopback |= address[0] != '\0';
    }
    if (out->address[0] == '\0')
        advise(rows, p, is_on_loopback, out->advice);
    json_decref(rows);
}
