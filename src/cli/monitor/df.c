/* `skerry df`: prints the used and free space of each pool, and of all disks together. */

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/cli.h"

enum { DF_VOLUME_S = 3 };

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

static void add_freeing(json_t *pools, const json_t *volume)
{
    size_t i;
    json_t *pool;

    json_array_foreach(pools, i, pool)
    {
        if (!json_equal(json_object_get(pool, "name"), json_object_get(volume, "pool")))
            continue;
        const long before = cli_number_of(pool, NULL, "freeing_bytes");
        const long sum = before + cli_number_of(volume, NULL, "freeing_bytes");
        const long stored = cli_number_of(pool, NULL, "stored_bytes"); /* sizes include holes */
        if (before < stored)
            json_integer_set(json_object_get(pool, "freeing_bytes"), sum < stored ? sum : stored);
    }
}

/* Only their owners know of removed files and objects. We wait for at most one that does not answer. */
static void add_removed_files(const struct cli *c, json_t *pools)
{
    json_t *volumes, *row, *volume;
    struct problem ignored;
    char admin[512], path[600];
    size_t i;

    if (target_admin_path(&c->target, admin, sizeof(admin), &ignored) < 0 ||
        api_call(admin, "GET", "volumes", NULL, DF_VOLUME_S, &volumes, &ignored) < 0)
        return;
    json_array_foreach(volumes, i, row)
    {
        const char *name = json_string_value(json_object_get(row, "name"));
        if (name == NULL)
            continue;
        api_path(path, sizeof(path), "volumes", name);
        if (api_call(admin, "GET", path, NULL, DF_VOLUME_S, &volume, &ignored) < 0)
            break;
        const bool is_known = json_is_integer(json_object_get(volume, "freeing_bytes"));
        add_freeing(pools, volume);
        json_decref(volume);
        if (!is_known)
            break;
    }
    json_decref(volumes);
}

/* Null if a disk does not answer. Returns whether there are hidden parents. */
static bool add_hidden(const struct cli *c, json_t *pools)
{
    json_t *parents, *parent, *pool;
    struct problem ignored;
    size_t i, k;

    if (cli_api(c, "GET", "hidden", NULL, &parents, &ignored) < 0)
        return false;
    json_array_foreach(pools, i, pool)
    {
        long sum = 0;
        bool is_known = true;
        json_array_foreach(parents, k, parent)
        {
            if (!json_equal(json_object_get(pool, "name"), json_object_get(parent, "pool")))
                continue;
            sum += cli_number_of(parent, NULL, "used_bytes");
            is_known = is_known && json_is_integer(json_object_get(parent, "used_bytes"));
        }
        json_object_set_new(pool, "hidden_bytes", is_known ? json_integer(sum) : json_null());
    }
    const bool has_any = json_array_size(parents) > 0;
    json_decref(parents);
    return has_any;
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
        {"HIDDEN PARENTS", "hidden_bytes", CLI_SIZE}, /* if there are any */
    };
    json_t *pools, *status;

    if (cli_api(c, "GET", "pools", NULL, &pools, p) < 0)
        return -1;
    if (cli_api(c, "GET", "status", NULL, &status, p) < 0) {
        json_decref(pools);
        return -1;
    }
    add_removed_files(c, pools);
    const bool has_hidden = add_hidden(c, pools);
    json_t *all =
        json_pack("{s:o, s:O?}", "pools", pools, "disks", json_object_get(status, "disks"));
    if (!cli_print_json(c, all)) {
        cli_print_table(pools, columns, (int)COUNT_OF(columns) - !has_hidden);
        print_disks(json_object_get(status, "disks"));
    }
    json_decref(all);
    json_decref(status);
    return 0;
}
