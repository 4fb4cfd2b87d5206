/* `skerry pool create`, `set` and `accept-loss`, and the text that explains a pool's redundancy. */

#include <stdio.h>
#include <string.h>

#include "admin/route.h"
#include "base/check.h"
#include "base/text.h"
#include "cli/cli.h"
#include "cli/cluster/damage.h"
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
    if (cli_text_of(pool, "lead")[0] != '\0')
        printf("Its primaries belong on %s.\n", cli_text_of(pool, "lead"));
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

static void say_plan(const json_t *plan, const char *verb)
{
    const long moving = cli_number_of(plan, NULL, "moving_pg_replicas");
    const long all = cli_number_of(plan, NULL, "pg_replicas");
    const json_t *bytes = json_object_get(plan, "moving_bytes");
    char size[32];

    if (plan == NULL)
        return;
    if (moving == 0 || (json_is_integer(bytes) && json_integer_value(bytes) == 0)) {
        printf("No data %s move.\n", verb);
        return;
    }
    printf("About %ld %% of the pool's data %s move", (moving * 100 + all - 1) / all, verb);
    size_to_str((uint64_t)json_integer_value(bytes), size, sizeof(size));
    printf(json_is_integer(bytes) ? " (%s).\n" : ".\n", size);
}

/* The pool, with what the plan says if there is one. */
static bool print_json(const struct cli *c, json_t *pool, json_t *plan)
{
    if (plan != NULL)
        json_object_update_missing(pool, plan);
    return cli_print_json(c, pool);
}

/* The request takes the body's reference. `plan` may be NULL. */
static int send_pool(struct cli *c, const char *route, json_t *body, json_t *plan,
                     struct problem *p)
{
    json_t *reply;

    if (cli_request(c, route, c->args[0], body, &reply, p) < 0)
        return -1;
    if (!print_json(c, reply, plan)) {
        say_pool(reply);
        say_plan(plan, "will");
    }
    fflush(stdout);
    cli_print_warning(reply);
    json_decref(reply);
    return 0;
}

int cli_pool_create(struct cli *c, struct problem *p)
{
    return send_pool(c, "POST pools", json_pack("{s:s}", "name", c->args[0]), NULL, p);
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

/* Asks what the change in `body` would move. *plan stays NULL if that can move nothing. */
static int ask_for_plan(const struct cli *c, const json_t *body, json_t **plan, struct problem *p)
{
    const struct route *route = route_named("GET pools/{name}/plan");
    char path[CLI_PATH_MAX], number[24];

    api_path(path, sizeof(path), "pools", c->args[0]);
    str_copy(path + strlen(path), sizeof(path) - strlen(path), "/plan");
    for (const struct field *f = route->query; f->name != NULL; f++) {
        const json_t *value = json_object_get(body, f->name);
        snprintf(number, sizeof(number), "%lld", (long long)json_integer_value(value));
        if (value != NULL)
            cli_add_parameter(path, f->name,
                              json_is_string(value) ? json_string_value(value) : number);
    }
    return strchr(path, '?') != NULL ? cli_api(c, "GET", path, NULL, plan, p) : 0;
}

/* Prints the pool as it is. */
static int set_dry_run(struct cli *c, long replicas, json_t *plan, struct problem *p)
{
    json_t *pool;

    if (cli_request(c, "GET pools/{name}", c->args[0], NULL, &pool, p) < 0)
        return -1;
    warn_of_overflow(pool, c->args[0], replicas);
    if (!print_json(c, pool, plan)) {
        printf("Pool %s was not changed. ", c->args[0]);
        if (json_is_integer(json_object_get(pool, "replicas_that_fit")))
            printf("Replicas that its disks have space for: %ld.\n",
                   cli_number_of(pool, NULL, "replicas_that_fit"));
        else
            printf("There is no estimate of how many replicas fit.\n");
        say_plan(plan, "would");
    }
    json_decref(pool);
    return 0;
}

static int set_now(struct cli *c, json_t *body, json_t *plan, struct problem *p)
{
    const long replicas = cli_number_of(body, NULL, "replicas");
    struct problem ignored;
    json_t *pool;

    if (replicas > 0 &&
        cli_request(c, "GET pools/{name}", c->args[0], NULL, &pool, &ignored) >= 0) {
        warn_of_overflow(pool, c->args[0], replicas);
        json_decref(pool);
    }
    if (send_pool(c, "PATCH pools/{name}", json_incref(body), plan, p) < 0)
        return -1;
    if (replicas == 1)
        warn_of_one_copy(c->args[0]);
    return 0;
}

/* A dry run with only the options of earlier releases succeeds even if the change would be refused, as it always has. */
static bool needs_plan(const json_t *body)
{
    return json_object_get(body, "teams") != NULL || json_object_get(body, "lead") != NULL ||
           json_object_get(body, "per_domain") != NULL;
}

int cli_pool_set(struct cli *c, struct problem *p)
{
    if (c->given_count == 0)
        return problem_set(p, PROBLEM_USAGE, "nothing_to_set",
                           "there is nothing to change: skerry help pool set shows the options");
    json_t *body = json_object(), *plan = NULL;
    const bool is_dry = cli_value(c, "--dry-run") != NULL;
    struct problem refusal;
    int rc = cli_add_flags(c, "PATCH pools/{name}", body, p);

    /* The change itself reports why there is no plan, or goes ahead without one. */
    if (rc == 0 && ask_for_plan(c, body, &plan, &refusal) < 0 && is_dry) {
        if (needs_plan(body)) {
            *p = refusal;
            rc = -1;
        } else if (refusal.kind != PROBLEM_NOT_FOUND) {
            fprintf(stderr, "warning: %s\n", refusal.message);
        }
    }
    if (rc == 0)
        rc = is_dry ? set_dry_run(c, cli_number_of(body, NULL, "replicas"), plan, p)
                    : set_now(c, body, plan, p);
    json_decref(plan);
    json_decref(body);
    return rc;
}

/* A node of release 0.5 lacks the route. */
static void announce_missing(const struct cli *c)
{
    struct problem ignored;
    json_t *reply;

    if (c->json || cli_send(c, "GET pools/{name}/missing", c->args[0], NULL, &reply, &ignored) < 0)
        return;
    cli_print_damage("Without the missing objects", json_object_get(reply, "damaged"),
                     json_object_get(reply, "maybe_damaged"));
    json_decref(reply);
}

int cli_pool_accept_loss(struct cli *c, struct problem *p)
{
    json_t *reply;

    announce_missing(c);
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
