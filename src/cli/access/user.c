/* `skerry user create`, `list` and `delete`: manage the users of the admin API over HTTPS. */

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "cli/cli.h"
#include "cli/request.h"
#include "host/token.h"

int cli_user_create(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_value(c, "--role") == NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "--role is missing");
        problem_action(p, "choose --role metrics, viewer, operator or admin");
        return -1;
    }
    if (cli_request(c, "POST users", NULL, json_pack("{s:s}", "name", c->args[0]), &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s\n", cli_text_of(reply, "token"));
    json_decref(reply);
    return 0;
}

int cli_user_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {{"NAME", "name", CLI_TEXT},
                                                {"ROLE", "role", CLI_TEXT},
                                                {"UNTIL", "until", CLI_TEXT},
                                                {"POOL", "pool", CLI_TEXT},
                                                {"PREFIX", "prefix", CLI_TEXT}};
    json_t *reply;

    if (cli_api(c, "GET", "users", NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        cli_print_table(reply, columns, COUNT_OF(columns));
    json_decref(reply);
    return 0;
}

int cli_user_delete(struct cli *c, struct problem *p)
{
    char found[TOKEN_TEXT_MAX];
    struct identity id;
    json_t *reply;

    if (token_find(c->args[0], strlen(c->args[0]), found) && token_parse(found, &id)) {
        problem_set(p, PROBLEM_NOT_FOUND, "user_not_found", "this is a join token, not a user's");
        problem_action(p, "revoke it with skerry token revoke");
        return -1;
    }
    if (cli_request(c, "DELETE users/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("The token of %s is not valid any more.\n", cli_text_of(reply, "name"));
    json_decref(reply);
    return 0;
}
