#include "cli/consent.h"

#include "admin/consent.h"
#include "admin/route.h"
#include "base/text.h"
#include "cli/request.h"
#include "meta/level.h"

bool cli_is_confirmed(const struct cli *c)
{
    return cli_value(c, "--yes") != NULL || cli_value(c, "--confirm") != NULL;
}

/* A node of an earlier release would carry a preview out. Scoped tokens may not read the status. */
static bool has_previews(const struct cli *c)
{
    struct problem ignored;
    json_t *session;

    if (cli_api(c, "GET", "session", NULL, &session, &ignored) < 0)
        return false;
    const long level = cli_number_of(session, NULL, "level");
    json_decref(session);
    return level >= META_LEVEL_CONSENT;
}

/* NULL if there is no answer. */
static json_t *preview(const struct cli *c, const char *route, const char *name)
{
    const struct route *r = route_named(route);
    json_t *body = r->body != NULL ? json_object() : NULL, *reply = NULL;
    char path[CLI_PATH_MAX];
    struct problem ignored;

    if (r->query != consent_fields || cli_add_flags(c, route, body, &ignored) < 0 ||
        !has_previews(c)) {
        json_decref(body);
        return NULL;
    }
    cli_route_path(c, route, name, path);
    cli_add_parameter(path, "preview", "true");
    return cli_api(c, route_methods[r->method], path, body, &reply, &ignored) == 0 ? reply : NULL;
}

int cli_ask_for_consent(const struct cli *c, const char *route, const char *name,
                        const char *fallback, struct problem *p)
{
    json_t *reply = preview(c, route, name);
    const char *loss = cli_text_of(reply, "loss");

    problem_set(p, PROBLEM_SAFETY, "needs_yes", "%s", loss[0] != '\0' ? loss : fallback);
    problem_action(p, "add --yes to confirm");
    if (loss[0] != '\0') {
        str_copy(p->confirm, sizeof(p->confirm), cli_text_of(reply, "confirm"));
        problem_action(p, CONSENT_ACTION, p->confirm);
    }
    json_decref(reply);
    return -1;
}
