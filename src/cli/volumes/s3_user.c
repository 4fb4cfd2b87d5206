/* `skerry s3 user list` and `s3 user show`. */

#include <stdio.h>

#include "cli/request.h"

int cli_s3_user_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"USER", "name", CLI_TEXT}, {"KEYS", "keys_count", CLI_NUMBER}, {"MADE", "made", CLI_TEXT}};
    json_t *users;

    if (cli_request(c, "GET s3-users", NULL, NULL, &users, p) < 0)
        return -1;
    if (!cli_print_json(c, users)) {
        for (size_t i = 0; i < json_array_size(users); i++) {
            json_t *user = json_array_get(users, i);
            const size_t count = json_array_size(json_object_get(user, "keys"));
            json_object_set_new(user, "keys_count", json_integer((json_int_t)count));
        }
        cli_print_table(users, columns, COUNT_OF(columns));
    }
    json_decref(users);
    return 0;
}

static void print_names(const json_t *user, const char *key)
{
    const json_t *names = json_object_get(user, key);

    if (json_array_size(names) == 0)
        printf("%-8s none\n", key);
    for (size_t i = 0; i < json_array_size(names); i++)
        printf("%-8s %s\n", i == 0 ? key : "", json_string_value(json_array_get(names, i)));
}

int cli_s3_user_show(struct cli *c, struct problem *p)
{
    json_t *user;

    if (cli_request(c, "GET s3-users/{name}", c->args[0], NULL, &user, p) < 0)
        return -1;
    if (!cli_print_json(c, user)) {
        printf("user     %s\nid       %s\nmade     %s\n", cli_text_of(user, "name"),
               cli_text_of(user, "id"), cli_text_of(user, "made"));
        print_names(user, "keys");
        print_names(user, "buckets");
    }
    json_decref(user);
    return 0;
}
