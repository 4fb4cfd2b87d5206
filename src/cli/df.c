/* `skerry df`: what is stored where, and what is left. */

#include <stdio.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/cli.h"

static void print_disks(const json_t *disks)
{
    long size = cli_number_of(disks, NULL, "size_bytes"),
         used = cli_number_of(disks, NULL, "used_bytes");
    char all[32], taken[32], left[32];

    if (size == 0)
        return;
    size_to_str((uint64_t)size, all, sizeof(all));
    size_to_str((uint64_t)used, taken, sizeof(taken));
    size_to_str((uint64_t)(size - used), left, sizeof(left));
    printf("\nAll disks that are up: %s, of which %s are used and %s free.\n", all, taken, left);
}

int cli_df(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"POOL", "name", CLI_TEXT},
        {"COPIES", "replicas", CLI_COPIES},
        {"STORED", "stored_bytes", CLI_SIZE},
        {"ON DISKS", "used_bytes", CLI_SIZE},
        {"IN TRASH", "trash_bytes", CLI_SIZE},
        {"QUOTA", "quota_bytes", CLI_SIZE},
        {"LEFT", "free_bytes", CLI_SIZE},
        {"BEING FREED", "freeing_bytes", CLI_SIZE},
    };
    json_t *pools, *status;

    if (cli_api(c, "GET", "pools", NULL, &pools, p) < 0)
        return -1;
    if (cli_api(c, "GET", "status", NULL, &status, p) < 0) {
        json_decref(pools);
        return -1;
    }
    json_t *all =
        json_pack("{s:o, s:O?}", "pools", pools, "disks", json_object_get(status, "disks"));
    if (!cli_print_json(c, all)) {
        cli_print_table(pools, columns, COUNT_OF(columns));
        print_disks(json_object_get(status, "disks"));
    }
    json_decref(all);
    json_decref(status);
    return 0;
}
