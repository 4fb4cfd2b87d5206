/*
 * `skerry token create`, `list` and `revoke`: manage the single-use tokens with which a host joins
 * the cluster (net/token.h).
 */

#include "cli/access/token_cmd.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "admin/api/access/host.h"
#include "base/key_text.h"
#include "base/text.h"
#include "host/credentials.h"
#include "host/token.h"
#include "host/token_spool.h"
#include "net/token.h"

enum { RECORD_S = 2 };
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

static void warn_of_missing_pool(const char *admin, const char *pool)
{
    char path[4 * META_NAME_MAX];
    struct problem p;
    json_t *reply;

    api_path(path, sizeof(path), "pools", pool);
    if (api_call(admin, "GET", path, NULL, RECORD_S, &reply, &p) == 0)
        json_decref(reply);
    else if (strcmp(p.code, "pool_not_found") == 0)
        fprintf(stderr, "warning: there is no pool %s: create it before the host joins\n", pool);
}

/* So that `token list` shows it at once. If this fails, the node takes the record from its spool later. */
static void record_token(const struct cli *c, const struct grant_terms *terms)
{
    const struct target issuer = {.dir = cli_dir(c)};
    char admin[NODEDIR_PATH_MAX];
    struct problem ignored;
    json_t *reply;

    if (target_admin_path(&issuer, admin, sizeof(admin), &ignored) < 0 ||
        api_call(admin, "POST", "tokens", token_spool_record(terms), RECORD_S, &reply, &ignored) <
            0)
        return;
    json_decref(reply);
    if (terms->pool[0] != '\0')
        warn_of_missing_pool(admin, terms->pool);
}

int cli_token_create(struct cli *c, struct problem *p)
{
    struct identity id;
    char token[TOKEN_TEXT_MAX], until[32], name[NET_TOKEN_NAME];
    uint64_t seconds;
    struct grant_terms terms;

    if (take_seconds(c, &seconds, p) < 0 || take_terms(c, &terms, p) < 0 ||
        target_identity(&c->target, &id, p) < 0)
        return -1;
    time_t end = time(NULL) + (time_t)seconds;
    if (credentials_join_token(cli_dir(c), &id, end, terms.is_client ? &terms : NULL, token, p) < 0)
        return -1;
    check(token_parse(token, &id));
    terms.token = id.token;
    record_token(c, &terms);
    net_token_name(id.token, name);
    strftime(until, sizeof(until), "%Y-%m-%dT%H:%M:%SZ", gmtime(&end));
    json_t *object = json_pack("{s:s, s:s, s:s}", "token", token, "id", name, "until", until);
    if (!cli_print_json(c, object))
        printf("%s\n", token);
    json_decref(object);
    return 0;
}

int cli_token_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {{"ID", "id", CLI_TEXT},
                                                {"ROLE", "role", CLI_TEXT},
                                                {"POOL", "pool", CLI_TEXT},
                                                {"PREFIX", "prefix", CLI_TEXT},
                                                {"READ-ONLY", "read_only", CLI_YESNO},
                                                {"NODE", "created_on", CLI_TEXT},
                                                {"UNTIL", "until", CLI_TEXT}};

    return cli_show_list(c, "tokens", columns, COUNT_OF(columns), NULL, NULL, p);
}

size_t cli_read_token_text(FILE *file, char *dst, size_t dst_size)
{
    if (!isatty(fileno(file)))
        return fread(dst, 1, dst_size, file);
    fprintf(stderr, "token: ");
    return fgets(dst, (int)dst_size, file) != NULL ? strlen(dst) : 0;
}

/* As `token list` or the audit log has it. 0: it is not an ID. */
static uint64_t token_of_id(const char *text)
{
    static const char prefix[] = "token:";

    return net_token_of_name(text +
                             (strncmp(text, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0));
}

static int token_of_text(const char *text, uint64_t *out, struct problem *p)
{
    char found[TOKEN_TEXT_MAX];
    struct identity id;

    if (!token_find(text, strlen(text), found) || !token_parse(found, &id)) {
        problem_set(p, PROBLEM_USAGE, "bad_token", "this is not a join token or its ID");
        problem_action(p, strstr(text, "skerry_") != NULL
                              ? "revoke a user's token with skerry user delete TOKEN"
                              : "give the whole token, or an ID from skerry token list");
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
    *out = id.token;
    return 0;
}

int cli_token_revoke(struct cli *c, struct problem *p)
{
    char text[CLI_TOKEN_FILE_MAX + 1], name[NET_TOKEN_NAME], path[64];
    json_t *reply;

    snprintf(text, sizeof(text), "%s", c->args[0]);
    key_text_strip(text, strcmp(text, "-") == 0
                             ? cli_read_token_text(stdin, text, CLI_TOKEN_FILE_MAX)
                             : strlen(text));
    uint64_t token = token_of_id(text);
    const bool is_by_id = token != 0;
    if (!is_by_id && token_of_text(text, &token, p) < 0)
        return -1;
    net_token_name(token, name);
    snprintf(path, sizeof(path), "tokens/%s", name);
    if (cli_api(c, "DELETE", path, NULL, &reply, p) < 0)
        return -1;
    const bool is_unknown = is_by_id && json_is_false(json_object_get(reply, "was_known"));
    if (!cli_print_json(c, reply) && !is_unknown)
        printf("Nobody can join with this token any more.\n");
    if (json_is_true(json_object_get(reply, "was_used")))
        fprintf(stderr, "warning: a host has joined with it already: remove a stranger that "
                        "`skerry host list` shows, and if it is a node, run `skerry ca rotate`\n");
    if (is_unknown)
        fprintf(stderr, "warning: this ID is now refused, but the cluster has no record of it: if "
                        "you mistyped it, the token that you meant still works\n");
    json_decref(reply);
    return 0;
}
