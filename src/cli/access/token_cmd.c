/* token create, revoke: tokens for one join (net/token.h). */

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "cli/cli.h"
#include "host/credentials.h"
#include "host/token.h"
#include "net/token.h"
#include "admin/api/host.h"

enum { TOKEN_S = 86400, TOKEN_MIN_S = 60, TOKEN_MAX_S = 366 * 86400 };

static int take_seconds(const struct cli *c, uint64_t *out, struct problem *p)
{
    const char *text = cli_value(c, "--for");
    uint64_t ns = (uint64_t)TOKEN_S * NS_PER_S;

    if (text != NULL &&
        (!str_to_ns(text, &ns) || ns < TOKEN_MIN_S * NS_PER_S || ns > TOKEN_MAX_S * NS_PER_S)) {
        problem_set(p, PROBLEM_USAGE, "invalid_time",
                    "--for: \"%.100s\" is not a time from 1min to 366d", text);
        problem_action(p, "use a number with its unit, such as 90min, 2h or 7d");
        return -1;
    }
    *out = ns / NS_PER_S;
    return 0;
}

/* A limit without --client must not yield a token with all rights. */
static int take_terms(const struct cli *c, struct grant_terms *out, struct problem *p)
{
    const char *pool = cli_value(c, "--pool"), *prefix = cli_value(c, "--prefix");

    *out = (struct grant_terms){.is_client = cli_value(c, "--client") != NULL,
                                .read_only = cli_value(c, "--read-only") != NULL};
    if (!out->is_client && (pool != NULL || prefix != NULL || out->read_only))
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "--pool, --prefix and --read-only need --client");
    if ((pool != NULL && pool[0] == '\0') || (prefix != NULL && prefix[0] == '\0'))
        return problem_set(p, PROBLEM_USAGE, "usage", "--pool and --prefix must not be empty");
    pool = pool != NULL ? pool : "";
    prefix = prefix != NULL ? prefix : "";
    str_copy(out->pool, sizeof(out->pool), pool);
    str_copy(out->prefix, sizeof(out->prefix), prefix);
    return admin_check_host_scope(pool, prefix, p);
}

int cli_token_create(struct cli *c, struct problem *p)
{
    struct identity id;
    char token[TOKEN_TEXT_MAX], until[32];
    uint64_t seconds;
    struct grant_terms terms;

    if (take_seconds(c, &seconds, p) < 0 || take_terms(c, &terms, p) < 0 ||
        target_identity(&c->target, &id, p) < 0)
        return -1;
    time_t end = time(NULL) + (time_t)seconds;
    if (credentials_join_token(cli_dir(c), &id, end, terms.is_client ? &terms : NULL, token, p) < 0)
        return -1;
    strftime(until, sizeof(until), "%Y-%m-%dT%H:%M:%SZ", gmtime(&end));
    json_t *object = json_pack("{s:s, s:s}", "token", token, "until", until);
    if (!cli_print_json(c, object))
        printf("%s\n", token);
    json_decref(object);
    return 0;
}

int cli_token_revoke(struct cli *c, struct problem *p)
{
    struct identity id;
    char found[TOKEN_TEXT_MAX], name[NET_TOKEN_NAME], path[64];
    const char *text = c->args[0];
    json_t *reply;

    if (!token_find(text, strlen(text), found) || !token_parse(found, &id)) {
        problem_set(p, PROBLEM_USAGE, "bad_token", "this is not a join token");
        problem_action(p, "give the whole text that skerry token create printed");
        return -1;
    }
    if (id.token == 0) {
        problem_set(p, PROBLEM_USAGE, "bad_token", "this token cannot be revoked");
        problem_why(p, id.grant.len > 0 ? "it is permanent: only skerry host rekey on the node "
                                          "that made it, or skerry ca rotate, revokes it"
                                        : "it has the secret of the cluster itself");
        problem_action(p, "keep it secret, and let nodes join with skerry token create");
        return -1;
    }
    net_token_name(id.token, name);
    snprintf(path, sizeof(path), "tokens/%s", name);
    if (cli_api(c, "DELETE", path, NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Nobody can join with this token any more.\n");
    if (json_is_true(json_object_get(reply, "was_used")))
        fprintf(stderr, "warning: a host has joined with it already: remove a stranger that "
                        "`skerry host list` shows, and if it is a node, run `skerry ca rotate`\n");
    json_decref(reply);
    return 0;
}
