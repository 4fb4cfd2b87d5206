/* `skerry pool create`, `set` and `accept-loss`, and the text that explains a pool's redundancy. */

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/request.h"
#include "meta/map/map.h"
#include "base/plural.h"

void cli_pool_say_code(const json_t *pool)
{
    const long shards = cli_number_of(pool, NULL, "replicas"),
               data = cli_number_of(pool, NULL, "data_shards");
    const long min = cli_number_of(pool, NULL, "min_size_wanted");

    printf("Pool %s keeps %ld data and %ld parity shards, %.2f times the size of the data.\n",
           json_string_value(json_object_get(pool, "name")), data, shards - data,
           (double)shards / (double)data);
    printf("It survives the loss of any %ld %s. ", COUNTED(shards - data, "shard"));
    if (min == shards)
        printf("While one is missing, writes wait.\n");
    else
        printf("Clients continue with %ld missing, and wait with %ld.\n", shards - min,
               shards - min + 1);
    if (min == data)
        printf("With %ld missing, one more bad disk or block loses data.\n", shards - min);
}

static void say_copies(const char *pool, long replicas, long min_size)
{
    printf("Pool %s keeps %ld %s and accepts writes with %ld.\n", pool,
           COUNTED(replicas, "replica"), min_size);
    if (replicas == 1)
        printf("A disk that dies takes its part of the data with it.\n");
    else if (replicas == min_size)
        printf("While one of them is missing, writes wait.\n");
}

static void say_pool(const json_t *pool)
{
    long replicas = (long)json_integer_value(json_object_get(pool, "replicas"));
    long now = (long)json_integer_value(json_object_get(pool, "min_size"));
    long wanted = (long)json_integer_value(json_object_get(pool, "min_size_wanted"));
    char quota[32];
    long pgs = (long)json_integer_value(json_object_get(pool, "pg_count"));
    long pgs_wanted = (long)json_integer_value(json_object_get(pool, "pg_count_wanted"));

    if (cli_number_of(pool, NULL, "data_shards") > 0)
        cli_pool_say_code(pool);
    else
        say_copies(json_string_value(json_object_get(pool, "name")), replicas, now);
    if (cli_number_of(pool, NULL, "quota_bytes") > 0) {
        size_to_str((uint64_t)cli_number_of(pool, NULL, "quota_bytes"), quota, sizeof(quota));
        printf("It holds at most %s of data, not counting redundancy.\n", quota);
    }
    if (pgs_wanted > pgs)
        printf("It has %ld %s, and is growing to %ld.\n", COUNTED(pgs, "placement group"),
               pgs_wanted);
    if (wanted > now)
        printf("Once every placement group has %ld %s, min_size rises to %ld.\n", wanted,
               cli_number_of(pool, NULL, "data_shards") > 0 ? "shards" : "replicas", wanted);
}

/* On stderr, so that it is seen beside JSON too. */
static void warn_of_one_copy(const char *pool)
{
    fprintf(stderr,
            "warning: pool %s has no redundancy now: all replicas but one are deleted.\n"
            "  If a disk dies or damages a block, that data is lost for good.\n"
            "  While any of its disks or nodes is down, even for a restart, clients wait.\n"
            "  For more replicas: skerry pool set %s --replicas 3\n",
            pool, pool);
}

/* The request takes the body's reference. */
static int send_pool(struct cli *c, const char *route, json_t *body, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, route, c->args[0], body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        say_pool(reply);
    fflush(stdout);
    json_decref(reply);
    return 0;
}

int cli_pool_create(struct cli *c, struct problem *p)
{
    return send_pool(c, "POST pools", json_pack("{s:s}", "name", c->args[0]), p);
}

/* Says nothing if the space is not known. */
static void warn_of_overflow(const json_t *pool, const char *name, long replicas)
{
    const json_t *fit = json_object_get(pool, "replicas_that_fit");

    if (!json_is_integer(fit) || replicas <= json_integer_value(fit) ||
        replicas <= cli_number_of(pool, NULL, "replicas"))
        return;
    fprintf(
        stderr,
        "warning: the disks have no space for so many replicas of pool %s. They are added until\n"
        "  space runs out, for clients too. Add disks, delete data or empty the trash.\n",
        name);
}

/* Prints the pool as it is. */
static int set_dry_run(struct cli *c, long replicas, struct problem *p)
{
    json_t *pool;

    if (cli_request(c, "GET pools/{name}", c->args[0], NULL, &pool, p) < 0)
        return -1;
    warn_of_overflow(pool, c->args[0], replicas);
    if (!cli_print_json(c, pool)) {
        printf("Pool %s was not changed. ", c->args[0]);
        if (json_is_integer(json_object_get(pool, "replicas_that_fit")))
            printf("Replicas that its disks have space for: %ld.\n",
                   cli_number_of(pool, NULL, "replicas_that_fit"));
        else
            printf("There is no estimate of how many replicas fit.\n");
    }
    json_decref(pool);
    return 0;
}

int cli_pool_set(struct cli *c, struct problem *p)
{
    if (c->given_count == 0)
        return problem_set(p, PROBLEM_USAGE, "nothing_to_set",
                           "there is nothing to change: skerry help pool set shows the options");
    json_t *body = json_object();
    if (cli_add_flags(c, "PATCH pools/{name}", body, p) < 0) {
        json_decref(body);
        return -1;
    }
    const long replicas = cli_number_of(body, NULL, "replicas");
    if (cli_value(c, "--dry-run") != NULL) {
        json_decref(body);
        return set_dry_run(c, replicas, p);
    }
    struct problem ignored;
    json_t *pool;
    if (replicas > 0 &&
        cli_request(c, "GET pools/{name}", c->args[0], NULL, &pool, &ignored) >= 0) {
        warn_of_overflow(pool, c->args[0], replicas);
        json_decref(pool);
    }
    if (send_pool(c, "PATCH pools/{name}", body, p) < 0)
        return -1;
    if (replicas == 1)
        warn_of_one_copy(c->args[0]);
    return 0;
}

int cli_pool_accept_loss(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_request(c, "POST pools/{name}/accept-loss", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        printf("Accepted the loss for %ld %s of pool %s.\n",
               COUNTED(cli_number_of(reply, NULL, "pgs"), "placement group"), c->args[0]);
        if (json_object_get(reply, "objects") != NULL)
            printf("Gave up %ld %s, in %s.\n",
                   COUNTED(cli_number_of(reply, NULL, "objects"), "object"),
                   cli_text_of(reply, "affected"));
        if (!json_is_true(json_object_get(reply, "complete")))
            printf("Some may still be in doubt: check skerry status, and run this again.\n");
    }
    json_decref(reply);
    return 0;
}
