/*
 * Commands that show and change one image's properties: `skerry image show`, `set`, `lock` and
 * `unlock`, and `skerry snapshot schedule`.
 */

#include "cli/cli.h"
#include "cli/endpoints.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/text.h"
#include "cli/request.h"

/* saved: what clients can have at once, if they did less before; empty: nothing. */
static void print_limit(const char *label, const char *each, const char *saved)
{
    printf("%-14s %s/s", label, each);
    if (saved[0] != '\0')
        printf(", after up to %s at once", saved);
    printf("\n");
}

static void print_limits(const json_t *image)
{
    const uint64_t iops = (uint64_t)cli_number_of(image, NULL, "iops");
    const uint64_t rate = (uint64_t)cli_number_of(image, NULL, "bytes_per_second");
    const uint64_t burst = (uint64_t)cli_number_of(image, NULL, "burst_seconds");
    char each[32], saved[32] = "";

    if (iops != 0) {
        snprintf(each, sizeof(each), "%" PRIu64, iops);
        if (burst != 0)
            snprintf(saved, sizeof(saved), "%" PRIu64, iops * burst);
        print_limit("requests", each, saved);
    }
    if (rate != 0) {
        size_to_str(rate, each, sizeof(each));
        if (burst != 0)
            size_to_str(rate < UINT64_MAX / burst ? rate * burst : UINT64_MAX, saved,
                        sizeof(saved));
        print_limit("bandwidth", each, saved);
    }
}

int cli_image_set(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (c->given_count == 0)
        return problem_set(p, PROBLEM_USAGE, "nothing_to_set",
                           "there is nothing to change: see skerry image set --help");
    if (cli_request(c, "PATCH images/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        printf("Changed image %s.\n", cli_text_of(reply, "name"));
        if (cli_value(c, "--iops") != NULL || cli_value(c, "--bandwidth") != NULL ||
            cli_value(c, "--burst") != NULL)
            print_limits(reply);
    }
    json_decref(reply);
    return 0;
}

static void print_schedule(const struct cli *c, const json_t *image)
{
    const long seconds = cli_number_of(image, NULL, "snapshot_every_seconds");
    char every[40];

    cli_say_time(seconds, every, sizeof(every));
    if (seconds != 0)
        printf("A snapshot every %s; the last %ld are kept.\n",
               strncmp(every, "1 ", 2) == 0 && strchr(every + 2, ' ') == NULL ? every + 2 : every,
               cli_number_of(image, NULL, "snapshots_kept"));
    else
        printf("No more snapshots of %s are taken by themselves.\n", c->args[0]);
}

int cli_snapshot_schedule(struct cli *c, struct problem *p)
{
    const size_t prefix = strlen(CLI_VOLUME_PREFIX);
    const bool is_volume = strncmp(c->args[0], CLI_VOLUME_PREFIX, prefix) == 0;
    const char *every = cli_value(c, "--every");
    json_t *reply;

    if (every == NULL || (strcmp(every, "none") != 0 && cli_value(c, "--keep") == NULL))
        return problem_set(
            p, PROBLEM_USAGE, "usage",
            "give an interval and the number to keep: --every 1h --keep 24; or --every none");
    if (cli_request(c, is_volume ? "PATCH volumes/{name}" : "PATCH images/{name}",
                    c->args[0] + (is_volume ? prefix : 0), NULL, &reply, p) < 0)
        return cli_suggest_volume(c, p);
    if (!cli_print_json(c, reply))
        print_schedule(c, reply);
    json_decref(reply);
    return 0;
}

/* ---- Images that one host has ---- */

int cli_image_lock(struct cli *c, struct problem *p)
{
    json_t *reply, *body = json_pack("{s:s}", "host", c->args[1]);

    if (cli_request(c, "POST images/{name}/lock", c->args[0], body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Only %s can open image %s now.\n", cli_text_of(reply, "host"), c->args[0]);
    json_decref(reply);
    return 0;
}

/* Whoever has the image is cut off first, and nothing that it wrote is under way when that ends. */
int cli_image_unlock(struct cli *c, struct problem *p)
{
    char path[600], fence[620];
    json_t *reply;

    api_path(path, sizeof(path), "images", c->args[0]);
    if (cli_value(c, "--force") != NULL) {
        snprintf(fence, sizeof(fence), "%s/fence", path);
        if (cli_api(c, "POST", fence, NULL, &reply, p) < 0)
            return -1;
        if (!c->json)
            cli_print_warning(reply);
        json_decref(reply);
    } else {
        if (cli_api(c, "GET", path, NULL, &reply, p) < 0)
            return -1;
        bool is_open = json_is_true(json_object_get(reply, "host_has_it_open"));
        if (is_open) {
            problem_set(p, PROBLEM_SAFETY, "in_use", "%s has had image %s open since %s",
                        cli_text_of(reply, "host"), c->args[0], cli_text_of(reply, "host_since"));
            problem_reason(p, REASON_HAS_CLIENTS);
            if (json_is_true(json_object_get(reply, "writeback")))
                problem_why(p, "it may have write-back data, which --force discards");
            problem_action(p, "stop that host, then add --force to fence it");
        }
        json_decref(reply);
        if (is_open)
            return -1;
    }
    strncat(path, "/lock", sizeof(path) - strlen(path) - 1);
    if (cli_api(c, "DELETE", path, NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Image %s is free.\n", c->args[0]);
    json_decref(reply);
    return 0;
}

void cli_print_snapshots(const json_t *image)
{
    char every[40];

    if (!json_is_integer(json_object_get(image, "snapshot_every_seconds")))
        return;
    cli_say_seconds(cli_number_of(image, NULL, "snapshot_every_seconds"), every, sizeof(every));
    printf("%-14s every %s, keeping %ld %s\n", "snapshots", every,
           COUNTED((long)cli_number_of(image, NULL, "snapshots_kept"), "snapshot"));
}

/* What has been set with `image set`; most images have nothing of this. */
static void print_notes(const json_t *image)
{
    static const struct cli_column texts[] = {{"description", "description", CLI_TEXT},
                                              {"labels", "labels", CLI_TEXT}};

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        if (cli_text_of(image, texts[i].key)[0] != '\0')
            cli_print_object(image, &texts[i], 1);
    }
    if (json_is_string(json_object_get(image, "host")))
        printf("%-14s %s, since %s\n",
               json_is_true(json_object_get(image, "host_has_it_open")) ? "used by" : "locked for",
               cli_text_of(image, "host"), cli_text_of(image, "host_since"));
    const json_t *move = json_object_get(image, "move");
    if (json_is_object(move))
        printf(
            "%-14s %s (%s)\n", "moving to", cli_text_of(move, "pool"),
            cli_text_of(move, cli_text_of(move, "held_up_by")[0] != '\0' ? "held_up_by" : "state"));
    print_limits(image);
    cli_print_snapshots(image);
    cli_print_fields("PATCH images/{name}", image);
    if (json_is_true(json_object_get(image, "writeback")))
        printf("%-14s writeback%s\n", "cache",
               strcmp(cli_text_of(image, "writers"), "many") == 0
                   ? ", but not in effect with many writers"
                   : ": writes are durable when they are flushed");
    if (json_is_true(json_object_get(image, "protected")))
        printf("%-14s %s\n", "protected", "yes: it cannot be deleted, shrunk or rolled back");
}

int cli_image_show(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"image", "name", CLI_TEXT},
        {"id", "id", CLI_TEXT},
        {"ref", "ref", CLI_TEXT},
        {"size", "size_bytes", CLI_SIZE},
        {"used", "used_bytes", CLI_SIZE},
        {"own", "own_bytes", CLI_SIZE},
        {"pool", "pool", CLI_TEXT},
        {"object size", "object_size_bytes", CLI_SIZE},
        {"epoch", "epoch", CLI_NUMBER},
        {"writers", "writers", CLI_TEXT},
        {"written through", "writer", CLI_TEXT},
        {"clone of", "clone_of", CLI_TEXT},
        {"nbd", "nbd", CLI_TEXT},
        {"nbd by id", "nbd_by_id", CLI_TEXT},
    };
    json_t *reply;
    if (cli_request(c, "GET images/{name}", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        cli_endpoint_hide_unusable(c, reply);
        cli_print_object(reply, columns, COUNT_OF(columns));
        print_notes(reply);
        cli_print_rules(reply);
        cli_print_attachments(reply);
        cli_print_lockouts(reply);
        cli_print_clients_of(c, c->args[0]);
    }
    json_decref(reply);
    return 0;
}
