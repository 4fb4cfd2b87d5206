/*
 * `skerry bucket show`, `bucket set` and `bucket delete` print, change and delete an S3 bucket.
 * `skerry s3 master-key` prints the cluster's S3 master key.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/request.h"

static const struct row {
    const char *label, *key;
    bool is_size;
} rows[] = {
    {"bucket", "name", false},
    {"user", "user", false},
    {"created", "made", false},
    {"volume", "volume", false},
    {"pool", "pool", false},
    {"location", "location", false},
    {"objects", "objects", false},
    {"used", "used_bytes", true},
    {"quota", "quota_bytes", true},
    {"max objects", "quota_objects", false},
    {"versioning", "versioning", false},
    {"object lock", "object_lock", false},
    {"encryption", "encryption", false},
    {"ACL", "acl", false},
    {"ownership", "ownership", false},
    {"public block", "public_access_block", false},
    {"quarantine", "quarantine", false},
    {"tags", "tags", false},
    {"policy", "policy", false},
    {"lifecycle", "lifecycle", false},
};

static void print_row(const struct row *row, const json_t *value)
{
    char size[32];

    printf("%-14s", row->label);
    if (json_is_null(value) || (json_is_array(value) && json_array_size(value) == 0)) {
        printf("none");
    } else if (json_is_string(value)) {
        printf("%s", json_string_value(value));
    } else if (row->is_size) {
        size_to_str((uint64_t)json_integer_value(value), size, sizeof(size));
        printf("%s", size);
    } else {
        json_dumpf(value, stdout, JSON_ENCODE_ANY);
    }
    printf("\n");
}

static int request(struct cli *c, const char *route, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, route, c->args[0], NULL, &reply, p) < 0)
        return -1;
    const bool is_printed = cli_print_json(c, reply);
    for (size_t i = 0; i < COUNT_OF(rows) && !is_printed; i++)
        print_row(&rows[i], json_object_get(reply, rows[i].key));
    const json_t *warnings = json_object_get(reply, "policy_warnings");
    for (size_t i = 0; i < json_array_size(warnings) && !is_printed; i++)
        print_row(&(struct row){.label = "warning"}, json_array_get(warnings, i));
    json_decref(reply);
    return 0;
}

int cli_bucket_show(struct cli *c, struct problem *p)
{
    return request(c, "GET buckets/{name}", p);
}

int cli_bucket_set(struct cli *c, struct problem *p)
{
    return request(c, "PATCH buckets/{name}", p);
}

/* Unlike `jobs cancel`, --cancel also waits for an owner that is too busy to list its jobs. */
int cli_bucket_delete(struct cli *c, struct problem *p)
{
    const bool cancels = cli_value(c, "--cancel") != NULL,
               is_forced = !cancels && cli_value(c, "--force") != NULL;
    const char *name = c->args[0];
    const char *route = cancels     ? "DELETE buckets/{name}/deletion"
                        : is_forced ? "POST buckets/{name}/deletion"
                                    : "DELETE buckets/{name}";
    json_t *reply;

    if (is_forced && cli_value(c, "--yes") == NULL) {
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "deleting bucket %.64s destroys its objects, with all their versions", name);
        problem_action(p, "add --yes to confirm");
        return -1;
    }
    if (cli_request(c, route, name, NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        if (cancels)
            printf("Bucket %s stays, with the objects that it still has.\n", name);
        else if (json_is_true(json_object_get(reply, "deleted")))
            printf("Deleted bucket %s.\n", name);
        else
            printf("Bucket %s is being deleted.\nNext: skerry jobs shows the progress, and "
                   "skerry bucket delete %s --cancel stops it\n",
                   name, name);
    }
    json_decref(reply);
    return 0;
}

int cli_s3_master_key(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_api(c, "GET", "s3-master-key", NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s\n", cli_text_of(reply, "key"));
    json_decref(reply);
    return 0;
}
