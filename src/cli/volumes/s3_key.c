/*
 * `skerry s3 key import` reads an S3 access key from a file, and `s3 key show` prints a key's
 * rights.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/request.h"
#include "cli/volumes/key_file.h"
#include "io/whole_file.h"

static void print_key(const json_t *k)
{
    const char *expires = cli_text_of(k, "expires"), *preset = cli_text_of(k, "preset");
    const json_t *policy = json_object_get(k, "policy");

    printf("key      %s\nuser     %s\n", cli_text_of(k, "id"), cli_text_of(k, "user"));
    printf("buckets  %s%s\n", cli_text_of(k, "buckets"),
           json_is_true(json_object_get(k, "read_only")) ? " (read-only)" : "");
    printf("expires  %s%s\n", expires[0] != '\0' ? expires : "never",
           json_is_true(json_object_get(k, "expired")) ? " (expired)" : "");
    printf("policy   %s%s\n", preset,
           strcmp(preset, "none") == 0 ? " (the rights of its user)" : "");
    if (json_is_object(policy) && json_dumpf(policy, stdout, JSON_INDENT(2)) == 0)
        printf("\n");
}

int cli_s3_key_show(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "GET s3-keys/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        print_key(reply);
    json_decref(reply);
    return 0;
}

/* NULL with the problem. */
static json_t *read_key(const struct cli *c, const char *path, struct problem *p)
{
    const bool sets_policy = cli_value(c, "--preset") != NULL || cli_value(c, "--policy") != NULL;
    struct key_file key;
    char *text;
    size_t len;
    const int error = whole_file_read(path, KEY_FILE_MAX, &text, &len);

    if (error != 0) {
        problem_set(p, PROBLEM_FAILED, "no_file", "cannot read %.200s: %s", path, strerror(-error));
        return NULL;
    }
    const char *why = key_file_parse(text, len, cli_value(c, "--id"), &key);
    explicit_bzero(text, len);
    free(text);
    if (sets_policy)
        json_object_del(key.body, "policy");
    else if (key.has_other_limits)
        why = "the key has limits that cannot be imported: state them with --preset or --policy";
    if (why == NULL)
        return key.body;
    json_decref(key.body);
    problem_set(p, PROBLEM_USAGE, "bad_credentials", "cannot import a key from %.200s", path);
    problem_why(p, "%s", why);
    problem_action(p, "see skerry s3 key import --help");
    return NULL;
}

int cli_s3_key_import(struct cli *c, struct problem *p)
{
    json_t *reply,
        *body = read_key(c, strcmp(c->args[1], "-") == 0 ? WHOLE_FILE_STDIN : c->args[1], p);

    if (body == NULL)
        return -1;
    json_object_set_new(body, "user", json_string(c->args[0]));
    if (cli_request(c, "POST s3-keys", NULL, body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        printf("Imported the key.\n\n");
        print_key(reply);
    }
    json_decref(reply);
    return 0;
}
