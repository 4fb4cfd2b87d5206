/*
 * Commands that change how much data an OSD or a node holds, check whether it may stop, or remove
 * it from the cluster:
 *
 *     skerry osd out, in, reweight, grow, set, drain, remove, ok-to-stop
 *     skerry node drain, rename, remove
 */

#include "cli/cli.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/dependents.h"
#include "base/check.h"
#include "base/plural.h"
#include "base/redact.h"
#include "base/text.h"
#include "cli/cluster/damage.h"
#include "cli/cluster/replace.h"
#include "cli/dependents.h"
#include "cli/nodes.h"
#include "cli/request.h"
#include "cli/access/host.h"
#include "io/wait.h"
#include "meta/level.h"

enum {
    LEAVE_PATH_MAX = 600,
    LEAVE_POLL_S = 1,
    LEAVE_SAY_S = 10,
    LEAVE_DEAD_S = 5,
    LEAVE_EXPIRY_S = 75, /* somewhat more than the default session.timeout */
    LEAVE_NAMES_MAX = 400
};

/* One request about NOUN/NAME. */
static int ask(struct cli *c, const char *method, const char *noun, const char *name, json_t *body,
               json_t **reply, struct problem *p)
{
    char path[LEAVE_PATH_MAX];

    api_path(path, sizeof(path), noun, name);
    return cli_api(c, method, path, body, reply, p);
}

/* … of which only the answer's success counts. */
static int change(struct cli *c, const char *method, const char *noun, const char *name,
                  json_t *body, struct problem *p)
{
    json_t *reply;

    if (ask(c, method, noun, name, body, &reply, p) < 0)
        return -1;
    json_decref(reply);
    return 0;
}

static int get(struct cli *c, const char *noun, const char *name, json_t **reply, struct problem *p)
{
    return ask(c, "GET", noun, name, NULL, reply, p);
}

/* ---- OSDs ---- */

static int set_share(struct cli *c, const char *osd, int percent, struct problem *p)
{
    return change(c, "PATCH", "osds", osd, json_pack("{s:i}", "share_percent", percent), p);
}

/* The object as it is now, for scripts; else the words. */
static int say_osd(struct cli *c, const char *words, struct problem *p)
{
    json_t *osd;

    if (get(c, "osds", c->args[0], &osd, p) < 0)
        return -1;
    if (!cli_print_json(c, osd))
        printf("%s %s.\n", cli_text_of(osd, "name"), words);
    if (!c->json && cli_number_of(osd, NULL, "share_percent") > 0)
        cli_warn_if_drained(c, osd);
    json_decref(osd);
    return 0;
}

/* "ok-to-drain" or "ok-to-stop", of an OSD or a node. */
static int ask_if(struct cli *c, const char *name, const char *question, json_t **reply,
                  struct problem *p)
{
    char path[LEAVE_PATH_MAX];

    api_path(path, sizeof(path), "osds", name);
    snprintf(path + strlen(path), sizeof(path) - strlen(path), "/%s", question);
    return cli_api(c, "GET", path, NULL, reply, p);
}

static bool has_no_place(const struct problem *p)
{
    return strcmp(p->code, "nowhere_to_go") == 0 || strcmp(p->code, "no_room_to_go") == 0;
}

/* Has the data of an OSD or a node another place to go to? -1 with the problem, which says why not. */
static int may_drain(struct cli *c, const char *name, struct problem *p)
{
    json_t *reply;

    if (ask_if(c, name, "ok-to-drain", &reply, p) < 0)
        return -1;
    const bool ok = json_is_true(json_object_get(reply, "ok"));
    const bool lacks_room = json_is_true(json_object_get(reply, "lacks_room"));
    if (!ok) {
        problem_set(p, PROBLEM_SAFETY, lacks_room ? "no_room_to_go" : "nowhere_to_go",
                    "%s cannot be emptied now", name);
        problem_why(p, "%s%s", cli_text_of(reply, "why"),
                    lacks_room ? "; moving it would fill them, and leave no space for clients"
                               : "");
        problem_action(p, "%.300s", cli_text_of(reply, "action"));
    }
    json_decref(reply);
    return ok ? 0 : -1;
}

int cli_osd_out(struct cli *c, struct problem *p)
{
    const bool has_place = may_drain(c, c->args[0], p) == 0;
    const bool lacks_room = !has_place && strcmp(p->code, "no_room_to_go") == 0;
    const struct problem block = *p;

    if ((!has_place && !has_no_place(p)) || (lacks_room && cli_value(c, "--yes") == NULL) ||
        set_share(c, c->args[0], 0, p) < 0 ||
        say_osd(c,
                has_place ? "is out: its data moves to other disks, and it gets no new data"
                          : "is out: it gets no new data",
                p) < 0)
        return -1;
    if (!has_place && !c->json)
        printf("%s stays there for now: %s.\nNext: %s\n",
               lacks_room ? "Some of its data" : "What it has", block.why, block.action);
    return 0;
}

int cli_osd_in(struct cli *c, struct problem *p)
{
    if (set_share(c, c->args[0], 100, p) < 0)
        return -1;
    return say_osd(c, "is in: it gets its full share of data", p);
}

int cli_osd_reweight(struct cli *c, struct problem *p)
{
    char words[80], text[16];
    uint64_t percent;
    size_t len = strlen(c->args[1]);

    len -= len > 0 && c->args[1][len - 1] == '%';
    snprintf(text, sizeof(text), "%.*s", (int)len, c->args[1]);
    if (cli_parse_count(text, "PERCENT", 0, 100, &percent, p) < 0 ||
        set_share(c, c->args[0], (int)percent, p) < 0)
        return -1;
    snprintf(words, sizeof(words), "gets %d %% of its share of data", (int)percent);
    return say_osd(c, words, p);
}

int cli_osd_grow(struct cli *c, struct problem *p)
{
    char size[32], added[32];
    json_t *reply;

    if (cli_request(c, "POST osds/{name}/grow", c->args[0], NULL, &reply, p) < 0)
        return -1;
    const uint64_t added_bytes = (uint64_t)cli_number_of(reply, NULL, "added_bytes");
    size_to_str((uint64_t)cli_number_of(reply, NULL, "size_bytes"), size, sizeof(size));
    size_to_str(added_bytes, added, sizeof(added));
    if (!cli_print_json(c, reply)) {
        if (added_bytes > 0)
            printf("%s has grown by %s, to %s.\n", cli_text_of(reply, "name"), added, size);
        else
            printf("%s already has %s. Enlarge %s first, or pass a larger --size.\n",
                   cli_text_of(reply, "name"), size, cli_text_of(reply, "path"));
    }
    json_decref(reply);
    return 0;
}

int cli_osd_set(struct cli *c, struct problem *p)
{
    json_t *osd;

    if (c->given_count == 0)
        return problem_set(p, PROBLEM_USAGE, "nothing_to_set",
                           "there is nothing to change: use --class or --tag");
    if (cli_request(c, "PATCH osds/{name}", c->args[0], NULL, &osd, p) < 0)
        return -1;
    json_decref(osd);
    if (get(c, "osds", c->args[0], &osd, p) < 0)
        return -1;
    const char *class = cli_text_of(osd, "class"), *tags = cli_text_of(osd, "tags");
    if (!cli_print_json(c, osd))
        printf("%s %s%s%s%s.\n", cli_text_of(osd, "name"),
               class[0] != '\0' ? "is of class " : "gets the class detected from its device", class,
               tags[0] != '\0' ? ", with tags " : "", tags);
    json_decref(osd);
    return 0;
}

/* Placement groups that still need an OSD; -1 with the problem. */
static long count_needed(struct cli *c, const char *osd, struct problem *p)
{
    json_t *reply;

    if (get(c, "osds", osd, &reply, p) < 0)
        return -1;
    long needed = cli_number_of(reply, NULL, "pgs_needed");
    json_decref(reply);
    return needed;
}

/* Not if it would never end, unless somebody wants to begin before there is another place. */
static int begin_drain(struct cli *c, struct problem *p)
{
    int result = may_drain(c, c->args[0], p);

    if (result == 0 || !has_no_place(p))
        return result;
    if (cli_value(c, "--yes") == NULL)
        return -1;
    if (!c->json)
        printf("%s waits until there is another place for its data: %s\n", c->args[0], p->why);
    return 0;
}

/* Waits until `left` counts nothing more; says how much there is now and then. Interrupted, the
 * cluster goes on by itself. */
static int wait_until_empty(struct cli *c, const char *name,
                            long (*left)(struct cli *c, const char *name, struct problem *p),
                            struct problem *p)
{
    long now, last = -1;

    for (unsigned seconds = 0; (now = left(c, name, p)) > 0; seconds += LEAVE_POLL_S) {
        if (!c->json && now != last && seconds % LEAVE_SAY_S == 0) {
            printf("%ld %s still to move off %s\n", COUNTED(now, "placement group"), name);
            fflush(stdout);
            last = now;
        }
        sleep_ms(LEAVE_POLL_S * UINT64_C(1000));
    }
    return now < 0 ? -1 : 0;
}

int cli_osd_drain(struct cli *c, struct problem *p)
{
    if (begin_drain(c, p) < 0 || set_share(c, c->args[0], 0, p) < 0 ||
        wait_until_empty(c, c->args[0], count_needed, p) < 0)
        return -1;
    return say_osd(c, "is empty. Next: skerry osd remove, or skerry osd in to use it again", p);
}

/* What is lost for good asks for --yes; what others have too does not. */
static int remove_osd(struct cli *c, const char *name, bool lost, json_t **reply, struct problem *p)
{
    if (!lost)
        return cli_request(c, "DELETE osds/{name}", name, NULL, reply, p);
    const int result = cli_request(c, "POST osds/{name}/lost", name, NULL, reply, p);
    const long pgs = result == 0 ? cli_number_of(*reply, NULL, "pgs_lost") : 0;
    if (pgs > 0 && !c->json)
        printf("%ld %s lost the data that only %s had.\n", COUNTED(pgs, "placement group"), name);
    return result;
}

/* The refusal names one disk, and one of its pools. --yes counts for all. */
static void say_all_pools(struct cli *c, struct problem *p)
{
    char names[200] = "";
    struct problem ignored;
    json_t *reply, *name;
    size_t i;

    if (strcmp(p->code, "needs_yes") != 0 ||
        ask_if(c, c->args[0], "ok-to-stop", &reply, &ignored) < 0)
        return;
    json_array_foreach(json_object_get(reply, "pools_last_copy"), i, name)
    {
        const size_t len = strlen(names);
        snprintf(names + len, sizeof(names) - len, "%s%s", i > 0 ? ", " : "",
                 json_string_value(name));
    }
    if (i > 1)
        problem_action(p,
                       "bring it back if at all possible; otherwise add --yes, and %zu %s data: %s",
                       i, plural(i, "pool loses", "pools lose"), names);
    json_decref(reply);
}

/* Before disks are removed as lost. */
static void announce_damage(struct cli *c)
{
    char cause[LEAVE_PATH_MAX];
    struct problem ignored;
    json_t *reply;

    if (c->json || cli_value(c, "--lost") == NULL ||
        ask_if(c, c->args[0], "ok-to-stop", &reply, &ignored) < 0)
        return;
    snprintf(cause, sizeof(cause), "Without %s", c->args[0]);
    cli_print_damage(cause, json_object_get(reply, "damaged_if_lost"),
                     json_object_get(reply, "maybe_damaged_if_lost"));
    json_decref(reply);
}

int cli_osd_remove(struct cli *c, struct problem *p)
{
    json_t *reply;

    announce_damage(c);
    if (remove_osd(c, c->args[0], cli_value(c, "--lost") != NULL, &reply, p) < 0) {
        say_all_pools(c, p);
        return -1;
    }
    if (!cli_print_json(c, reply))
        printf("Removed %s from the cluster.\n", c->args[0]);
    json_decref(reply);
    return 0;
}

/* The new disk may be on another host than the old one, or too small. */
static void say_if_stuck(struct cli *c, const char *name)
{
    struct problem block = {0};

    if (c->json || may_drain(c, name, &block) == 0 || !has_no_place(&block))
        return;
    printf("That cannot finish yet: %s.\n"
           "This command waits. Meanwhile: %s; or keep %s: skerry osd in %s\n",
           block.why, block.action, name, name);
    fflush(stdout);
}

int cli_osd_retire(struct cli *c, const char *name, json_t **reply, struct problem *p)
{
    say_if_stuck(c, name);
    if (wait_until_empty(c, name, count_needed, p) < 0)
        return -1;
    return remove_osd(c, name, false, reply, p);
}

int cli_osd_ok_to_stop(struct cli *c, struct problem *p)
{
    char names[LEAVE_NAMES_MAX] = "";
    json_t *reply;

    for (int i = 0; i < c->args_count; i++) {
        size_t len = strlen(names);
        if ((size_t)snprintf(names + len, sizeof(names) - len, "%s%s", i > 0 ? "," : "",
                             c->args[i]) >= sizeof(names) - len)
            return problem_set(p, PROBLEM_USAGE, "too_many", "too many names were given");
    }
    if (ask_if(c, names, "ok-to-stop", &reply, p) < 0)
        return -1;
    bool ok = json_is_true(json_object_get(reply, "ok"));
    c->exit_code = ok ? 0 : 1;
    if (!cli_print_json(c, reply))
        printf("%s: %s\n", ok ? "yes" : "NO", cli_text_of(reply, "why"));
    if (!c->json)
        cli_print_dependents("Clients of its gateways would wait or fail; mappings and programs "
                             "only if the host stops:",
                             reply);
    if (!c->json && json_is_string(json_object_get(reply, "warning")))
        printf("warning: %s\n", cli_text_of(reply, "warning"));
    json_decref(reply);
    return 0;
}

/* ---- Nodes ---- */

/* Names of the OSDs of a node, as an array. */
static int osds_of(struct cli *c, const char *node, json_t **out, struct problem *p)
{
    json_t *osds, *osd;
    size_t index;

    if (cli_api(c, "GET", "osds", NULL, &osds, p) < 0)
        return -1;
    *out = json_array();
    json_array_foreach(osds, index, osd)
    {
        if (strcmp(cli_text_of(osd, "node"), node) == 0)
            json_array_append(*out, json_object_get(osd, "name"));
    }
    json_decref(osds);
    return 0;
}

/* What a node still has: placement groups on its disks, and volumes. */
static long count_left(struct cli *c, const char *node, struct problem *p)
{
    json_t *osds, *osd, *volumes, *volume;
    long left = 0;
    size_t index;

    if (osds_of(c, node, &osds, p) < 0)
        return -1;
    json_array_foreach(osds, index, osd)
    {
        long needed = count_needed(c, json_string_value(osd), p);
        left = needed < 0 || left < 0 ? -1 : left + needed;
    }
    json_decref(osds);
    if (left < 0 || cli_api(c, "GET", "volumes", NULL, &volumes, p) < 0)
        return -1;
    json_array_foreach(volumes, index, volume) left +=
        strcmp(cli_text_of(volume, "owner"), node) == 0;
    json_decref(volumes);
    return left;
}

/* Would the others keep a majority without the node, and does another one lead? 1, 0, or -1 with the
 * problem. Notes in `row` who depends on it. */
static int can_be_missed(struct cli *c, const char *node, json_t *row, struct problem *p)
{
    json_t *reply, *nodes, *one;
    size_t index;

    if (ask_if(c, node, "ok-to-stop", &reply, p) < 0)
        return -1;
    bool can = json_is_true(json_object_get(reply, "ok")) ||
               json_is_true(json_object_get(reply, "cluster_ok"));
    json_object_set(row, "nvme_hosts", json_object_get(reply, "nvme_hosts"));
    cli_add_dependents(row, reply);
    json_decref(reply);
    if (cli_api(c, "GET", "nodes", NULL, &nodes, p) < 0)
        return -1;
    json_array_foreach(nodes, index, one)
    {
        if (strcmp(cli_text_of(one, "name"), node) == 0)
            can = can && !json_is_true(json_object_get(one, "leader"));
    }
    json_decref(nodes);
    return can;
}

static int wait_until_missed(struct cli *c, const char *node, json_t *row, struct problem *p)
{
    int can;

    for (unsigned seconds = 0; (can = can_be_missed(c, node, row, p)) == 0;
         seconds += LEAVE_POLL_S) {
        if (!c->json && seconds == LEAVE_SAY_S) {
            printf("%s is empty, but the other nodes still need its vote\n", node);
            fflush(stdout);
        }
        sleep_ms(LEAVE_POLL_S * UINT64_C(1000));
    }
    return can < 0 ? -1 : 0;
}

static void print_drained(const char *node, const json_t *report)
{
    json_t *running = dependents_select(report, NULL);
    const bool has_clients = json_array_size(running) > 0;

    json_decref(running);
    printf("%s has no data and no volumes any more%s.\n", node,
           has_clients ? "" : ", and the cluster no longer needs it");
    cli_print_dependents("These still depend on it:", report);
    printf("Next: %sskerry node remove %s\n", has_clients ? "move them to other nodes, then " : "",
           node);
}

/* The route that it asks takes disks and nodes, and speaks of disks. */
static int begin_node_drain(struct cli *c, struct problem *p)
{
    const int result = begin_drain(c, p);

    if (result < 0 && p->kind == PROBLEM_NOT_FOUND) {
        snprintf(p->message, sizeof(p->message), "there is no node \"%.64s\"", c->args[0]);
        redact(p->message);
        problem_action(p, "see skerry node list");
    }
    return result;
}

int cli_node_drain(struct cli *c, struct problem *p)
{
    bool undo = cli_value(c, "--undo") != NULL;
    json_t *node;

    if ((!undo && begin_node_drain(c, p) < 0) ||
        ask(c, "PATCH", "nodes", c->args[0], json_pack("{s:b}", "leaving", !undo), &node, p) < 0)
        return -1;
    if (!undo && (wait_until_empty(c, c->args[0], count_left, p) < 0 ||
                  wait_until_missed(c, c->args[0], node, p) < 0)) {
        json_decref(node);
        return -1;
    }
    if (!cli_print_json(c, node) && undo)
        printf("%s is used again.\n", c->args[0]);
    else if (!c->json)
        print_drained(c->args[0], node);
    json_decref(node);
    return 0;
}

int cli_node_rename(struct cli *c, struct problem *p)
{
    json_t *node;

    if (ask(c, "PATCH", "nodes", c->args[0], json_pack("{s:s}", "name", c->args[1]), &node, p) < 0)
        return -1;
    if (!cli_print_json(c, node))
        printf("%s is now called %s.\n", c->args[0], c->args[1]);
    json_decref(node);
    return 0;
}

static bool node_is_down(struct cli *c)
{
    return cli_node_is(c, c->args[0], "up", false);
}

/* --lost says that the host of a node that is down is gone, and so are its programs. */
static bool ignores_clients(struct cli *c)
{
    return cli_value(c, "--force") != NULL || (cli_value(c, "--lost") != NULL && node_is_down(c));
}

/*
 * Refuses before any disk is removed. A node that has just died counts as up for some seconds, and the
 * sessions of its host's programs count until they expire, so this waits for both. `*report` may become NULL.
 */
static int check_clients(struct cli *c, json_t **report, struct problem *p)
{
    struct problem refusal;

    for (unsigned seconds = 0;; seconds += LEAVE_POLL_S) {
        *report = cli_dependents_of(c, "GET nodes/{name}/dependents", c->args[0]);
        const bool is_down = node_is_down(c);
        if (!dependents_prevent_removal(*report, c->args[0], !is_down, &refusal) ||
            ignores_clients(c))
            return 0;
        const bool is_silent = json_array_size(json_object_get(*report, "unanswered")) > 0;
        json_decref(*report);
        if (!is_silent || seconds >= (is_down ? LEAVE_EXPIRY_S : LEAVE_DEAD_S)) {
            *p = refusal;
            return -1;
        }
        if (seconds == LEAVE_DEAD_S && !c->json) {
            printf("%s is down. Waiting to see whether the programs on its host still run.\n",
                   c->args[0]);
            fflush(stdout);
        }
        sleep_ms(LEAVE_POLL_S * UINT64_C(1000));
    }
}

/* A node that has just died counts as up for some seconds. */
static int remove_node(struct cli *c, json_t **reply, struct problem *p)
{
    char path[CLI_PATH_MAX];

    cli_route_path(c, "DELETE nodes/{name}", c->args[0], path);
    if (cli_value(c, "--force") == NULL && ignores_clients(c))
        cli_add_parameter(path, "force", "true");
    int result = cli_api(c, "DELETE", path, NULL, reply, p);
    const struct poller poller =
        poller_start(LEAVE_POLL_S * UINT64_C(1000), LEAVE_DEAD_S * UINT64_C(1000));
    while (result < 0 && cli_value(c, "--lost") != NULL && strcmp(p->code, "has_vote") == 0 &&
           poller_wait(&poller))
        result = cli_api(c, "DELETE", path, NULL, reply, p);
    return result;
}

/* A refusal does not bring back the disks that went before it. */
static void say_removed(const json_t *osds, size_t count, struct problem *p)
{
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(p->message);
        snprintf(p->message + len, sizeof(p->message) - len, "%s%s",
                 i == 0 ? "; already removed: " : ", ", json_string_value(json_array_get(osds, i)));
    }
}

static void print_node_removed(const char *name, const json_t *reply, bool erases)
{
    printf("Removed %s from the cluster. %s\n", name,
           cli_number_of(reply, NULL, "pgs_lost") > 0
               ? "If its disks or its node directory turn up, keep them: skerry store export may "
                 "save the data that only they have."
               : "Its node directory can be deleted, except files *.logdev of disks that another "
                 "node has taken over.");
    printf("%s\n",
           json_is_true(json_object_get(reply, "keys_enforced"))
               ? "Its key and its join tokens are revoked."
               : "The shared secret in it still admits any host, until skerry host enforce.");
    printf("%s the CA's key, the S3 keys and master key, NVMe secrets, disk keys, and the keys and "
           "credentials of backups. If it may be in other hands, run skerry ca rotate, and replace "
           "the S3 keys, NVMe secrets and backup credentials.\n",
           erases
               ? "It erases its secrets when it learns of this, unless it has lost a disk or has "
                 "not seen its disks emptied. A copy of its directory still knows"
               : "It still knows");
}

static int remove_with_disks(struct cli *c, const json_t *report, struct problem *p)
{
    const bool lost = cli_value(c, "--lost") != NULL;
    json_t *osds, *reply;
    size_t removed = 0;
    long pgs_lost = 0;

    if (osds_of(c, c->args[0], &osds, p) < 0)
        return -1;
    announce_damage(c);
    struct problem ignored;
    const bool erases = !lost &&
                        (cli_node_is(c, c->args[0], "leaving", true) || !node_is_down(c)) &&
                        api_needs_level(&c->target, META_LEVEL_NEW_KEYS, &ignored) == 0;
    while (removed < json_array_size(osds) &&
           remove_osd(c, json_string_value(json_array_get(osds, removed)), lost, &reply, p) == 0) {
        pgs_lost += cli_number_of(reply, NULL, "pgs_lost");
        json_decref(reply);
        removed++;
    }
    const bool is_removed = removed == json_array_size(osds) && remove_node(c, &reply, p) == 0;
    if (!is_removed) {
        say_all_pools(c, p);
        say_removed(osds, removed, p);
        if (!lost && problem_has_reason(p, REASON_NOT_EMPTY))
            problem_action(p, "empty it first with skerry node drain %.128s%s", c->args[0],
                           node_is_down(c) ? "; if it will not come back, add --lost" : "");
    }
    json_decref(osds);
    if (!is_removed)
        return -1;
    json_object_set_new(reply, "pgs_lost", json_integer(pgs_lost));
    cli_add_dependents(reply, report);
    if (!cli_print_json(c, reply)) {
        print_node_removed(c->args[0], reply, erases);
        cli_print_dependents("These depended on it, and are cut off:", report);
    }
    cli_warn_of_unconfirmed_nodes(reply);
    json_decref(reply);
    return 0;
}

int cli_node_remove(struct cli *c, struct problem *p)
{
    json_t *report;

    if (check_clients(c, &report, p) < 0)
        return -1;
    const int result = remove_with_disks(c, report, p);
    json_decref(report);
    return result;
}
