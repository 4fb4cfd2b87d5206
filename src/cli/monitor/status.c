/*
 * `skerry status`: prints the failing health checks with advice, then a summary of the cluster.
 * --watch repeats that, and --check prints a single line, for cron.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/text.h"
#include "cli/cli.h"
#include "io/wait.h"

enum { STATUS_INDENT = 11, STATUS_WATCH_S = 2, STATUS_POOLS_MAX = 4 };

static bool is_error(const json_t *check)
{
    return strcmp(cli_text_of(check, "severity"), "error") == 0;
}

/* ---- For people ---- */

static void print_size_of(char dst[32], const json_t *object, const char *group, const char *key)
{
    size_to_str((uint64_t)cli_number_of(object, group, key), dst, 32);
}

/* What clients can still write. */
static void print_room(const json_t *s)
{
    const json_t *pools = json_object_get(s, "pools");
    char left[32], all[32], freeing[32], trash[32];

    for (size_t i = 0; i < json_array_size(pools) && i < STATUS_POOLS_MAX; i++) {
        const json_t *pool = json_array_get(pools, i);
        const char *name = cli_text_of(pool, "name"), *label = i == 0 ? "room" : "";
        char more[160] = "";
        if (!json_is_integer(json_object_get(pool, "free_bytes"))) {
            cli_print_line(label, STATUS_INDENT, "not known yet for pool %s", name);
            continue;
        }
        print_size_of(left, pool, NULL, "free_bytes");
        print_size_of(all, pool, NULL, "size_bytes");
        print_size_of(freeing, pool, NULL, "freeing_bytes");
        if (cli_number_of(pool, NULL, "freeing_bytes") > 0)
            snprintf(more, sizeof(more), "; %s more when deleted images are gone", freeing);
        print_size_of(trash, pool, NULL, "trash_bytes");
        if (cli_number_of(pool, NULL, "trash_bytes") > 0)
            snprintf(more + strlen(more), sizeof(more) - strlen(more), "; %s in the trash", trash);
        cli_print_line(label, STATUS_INDENT, "%s left for new data in pool %s, of %s%s", left, name,
                       all, more);
    }
    if (json_array_size(pools) > STATUS_POOLS_MAX)
        cli_print_line("", STATUS_INDENT, "and more pools: skerry pool list");
}

/* Every copy counts. */
static void print_disks(const json_t *s)
{
    long size = cli_number_of(s, "disks", "size_bytes"),
         used = cli_number_of(s, "disks", "used_bytes");
    char all[32], taken[32], left[32], room[128] = "";

    print_size_of(all, s, "disks", "size_bytes");
    print_size_of(taken, s, "disks", "used_bytes");
    size_to_str((uint64_t)(size - used), left, sizeof(left));
    if (size > 0)
        snprintf(room, sizeof(room), "; %s of %s used (%ld %%), %s free", taken, all,
                 used / (size / 100 + 1), left);
    cli_print_line("disks", STATUS_INDENT, "%ld of %ld up%s", cli_number_of(s, "osds", "up"),
                   cli_number_of(s, "osds", "total"), room);
}

static void print_nodes(const json_t *s)
{
    const char *leader = cli_text_of(json_object_get(s, "raft"), "leader_name");

    cli_print_line("nodes", STATUS_INDENT, "%ld of %ld up; %ld of %ld %s up, %s%s",
                   cli_number_of(s, "nodes", "up"), cli_number_of(s, "nodes", "total"),
                   cli_number_of(s, "raft", "voters_up"),
                   COUNTED(cli_number_of(s, "raft", "voters"), "voter"),
                   leader[0] != '\0' ? "led by " : "without a leader", leader);
}

static void print_data(const json_t *s)
{
    static const char *const states[] = {"whole", "misplaced", "degraded", "blocked"};
    char text[200] = "";
    size_t len = 0;

    for (size_t i = 0; i < COUNT_OF(states); i++) {
        long count = cli_number_of(s, "pgs", states[i]);
        if (count > 0)
            len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%ld %s",
                                    len > 0 ? ", " : ": ", count, states[i]);
    }
    cli_print_line("data", STATUS_INDENT, "%ld %s; %ld %s%s",
                   COUNTED(cli_number_of(s, NULL, "images"), "image"),
                   COUNTED(cli_number_of(s, "pgs", "total"), "placement group"), text);
}

/* A node knows of its own disks only what they have still to copy to others. */
static void print_recovery(const json_t *s)
{
    const json_t *eta = json_object_get(s, "recovery_eta_seconds");
    long objects = cli_number_of(s, NULL, "recovery_objects_left");
    char bytes[32], end[64] = "";

    if (objects == 0)
        return;
    print_size_of(bytes, s, NULL, "recovery_bytes_left");
    if (json_is_integer(eta))
        snprintf(end, sizeof(end), ", done in about %lld s", (long long)json_integer_value(eta));
    cli_print_line("recovery", STATUS_INDENT, "%ld %s to copy from node %s, about %s%s",
                   COUNTED(objects, "object"), cli_text_of(s, "node"), bytes, end);
}

/* Nothing, if there are none. */
static void say_names(const char *before, const json_t *names, char *dst, size_t dst_size)
{
    dst[0] = '\0';
    for (size_t i = 0; i < json_array_size(names); i++) {
        const size_t len = strlen(dst);
        const char *name = json_string_value(json_array_get(names, i));
        if (i > 0 &&
            len + strlen(name) + sizeof("  and 4294967295 more (see -o json)") > dst_size) {
            snprintf(dst + len, dst_size - len, " and %zu more (see -o json)",
                     json_array_size(names) - i);
            return;
        }
        snprintf(dst + len, dst_size - len, "%s %s", i == 0 ? before : "", name);
    }
}

static void print_closing(const json_t *closing)
{
    json_t *unused = json_array(), *used = json_array(), *image;
    char names[400];
    size_t index;

    json_array_foreach(closing, index, image)
    {
        const bool is_used = json_array_size(json_object_get(image, "keeps")) > 0;
        json_array_append(is_used ? used : unused, json_object_get(image, "image"));
    }
    say_names(":", used, names, sizeof(names));
    if (json_array_size(used) > 0)
        cli_print_line("will close", STATUS_INDENT,
                       "to NBD clients without a grant, except those that have it open%s", names);
    say_names(":", unused, names, sizeof(names));
    if (json_array_size(unused) > 0)
        cli_print_line("will close", STATUS_INDENT,
                       "to NBD clients without a grant, and none has it open (see nbd.allow)%s",
                       names);
    json_decref(unused);
    json_decref(used);
}

static void print_upgrade(const json_t *s)
{
    const json_t *upgrade = json_object_get(s, "upgrade");
    char old[400], unknown[400];

    if (!json_is_object(upgrade))
        return;
    say_names("; it waits for:", json_object_get(upgrade, "waits_for"), old, sizeof(old));
    say_names("; version unknown:", json_object_get(upgrade, "unknown"), unknown, sizeof(unknown));
    cli_print_line("upgrade", STATUS_INDENT, "under way, and any node can still go back%s%s", old,
                   unknown);
    print_closing(json_object_get(upgrade, "closing"));
}

static void print_conversions(const json_t *s)
{
    json_t *text;
    size_t index;

    json_array_foreach(json_object_get(s, "conversions"), index, text)
    {
        cli_print_line("conversion", STATUS_INDENT, "%s", json_string_value(text));
    }
}

static void print_spare_shards(const json_t *s)
{
    const long above_k = cli_number_of(s, "spare_shards", "above_k");
    const long above_min = cli_number_of(s, "spare_shards", "above_min_size");

    if (!json_is_object(json_object_get(s, "spare_shards")))
        return;
    cli_print_line("shards", STATUS_INDENT, "at worst, %ld %s (pool %s); %ld %s min_size",
                   labs(above_k),
                   above_k < 0 ? "too few are up to read the data" : "more may fail without loss",
                   cli_text_of(json_object_get(s, "spare_shards"), "pool"), labs(above_min),
                   above_min < 0 ? "below" : "above");
}

static void print_status(const json_t *s)
{
    bool writable = json_is_true(json_object_get(s, "writable"));
    bool survives = json_is_true(json_object_get(s, "survives_another_failure"));

    if (cli_print_checks(s))
        printf("\n");
    cli_print_line("health", STATUS_INDENT, "%s", cli_text_of(s, "health"));
    cli_print_line("writable", STATUS_INDENT, "%s: %s", writable ? "yes" : "NO",
                   cli_text_of(s, "writable_why"));
    cli_print_line("survives another failure   ", STATUS_INDENT, "%s: %s", survives ? "yes" : "NO",
                   cli_text_of(s, "survives_another_failure_why"));
    print_nodes(s);
    print_disks(s);
    print_room(s);
    print_data(s);
    print_spare_shards(s);
    print_recovery(s);
    print_conversions(s);
    print_upgrade(s);
    cli_print_line("cluster", STATUS_INDENT, "%s", cli_text_of(s, "cluster"));
    cli_print_line("asked", STATUS_INDENT, "node %s, skerry %s", cli_text_of(s, "node"),
                   cli_text_of(s, "version"));
}

/* ---- Again and again ---- */

static void print_problem(const struct problem *p)
{
    cli_print_line("error:", 7, "%s", p->message);
    if (p->why[0] != '\0')
        cli_print_line("  why:", 7, "%s", p->why);
}

/* A screen is written at once, so that it does not flicker. What cannot be asked now may be back
 * the next time. */
static int watch(struct cli *c, struct problem *p)
{
    bool is_screen = isatty(STDOUT_FILENO) == 1;
    static char screen[64 << 10];
    json_t *reply;

    setvbuf(stdout, screen, _IOFBF, sizeof(screen));
    for (;;) {
        if (is_screen && !c->json)
            printf("\033[H\033[J");
        if (cli_api(c, "GET", "status", NULL, &reply, p) < 0) {
            if (p->kind == PROBLEM_USAGE || p->kind == PROBLEM_NOT_PERMITTED)
                return -1;
            print_problem(p);
        } else {
            if (!cli_print_json(c, reply))
                print_status(reply);
            json_decref(reply);
        }
        if (!is_screen && !c->json)
            printf("\n");
        if (fflush(stdout) != 0)
            return problem_set(p, PROBLEM_FAILED, "output_failed", "cannot write the output");
        sleep_ms(STATUS_WATCH_S * UINT64_C(1000));
    }
}

/* ---- For cron ---- */

static bool is_muted(const json_t *check)
{
    return cli_text_of(check, "muted_until")[0] != '\0';
}

/* The worst one in full, and which others there are. */
static void print_brief(const json_t *checks, bool has_errors)
{
    const json_t *worst = NULL, *one;

    for (size_t i = 0; i < json_array_size(checks) && worst == NULL; i++) {
        one = json_array_get(checks, i);
        worst = is_error(one) == has_errors && !is_muted(one) ? one : NULL;
    }
    printf("%s %s: %s", has_errors ? "ERROR" : "WARNING", cli_text_of(worst, "code"),
           cli_text_of(worst, "message"));
    for (size_t i = 0, others = 0; i < json_array_size(checks); i++) {
        one = json_array_get(checks, i);
        if (one != worst && !is_muted(one))
            printf("%s%s", others++ == 0 ? "; also " : ", ", cli_text_of(one, "code"));
    }
    printf("\n");
}

static int brief(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_api(c, "GET", "status", NULL, &reply, p) < 0) {
        if (p->kind == PROBLEM_USAGE)
            return -1;
        printf("ERROR %s%s%s\n", p->message, p->why[0] != '\0' ? ": " : "", p->why);
        c->exit_code = 2;
        return 0;
    }
    const char *health = cli_text_of(reply, "health");
    c->exit_code = strcmp(health, "ok") == 0 ? 0 : strcmp(health, "warn") == 0 ? 1 : 2;
    if (c->exit_code != 0 && !cli_print_json(c, reply))
        print_brief(json_object_get(reply, "checks"), c->exit_code == 2);
    json_decref(reply);
    return 0;
}

int cli_status(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_value(c, "--watch") != NULL && cli_value(c, "--check") != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "--watch cannot be combined with --check");
    if (cli_value(c, "--watch") != NULL)
        return watch(c, p);
    if (cli_value(c, "--check") != NULL)
        return brief(c, p);
    if (cli_api(c, "GET", "status", NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        print_status(reply);
    json_decref(reply);
    return 0;
}
