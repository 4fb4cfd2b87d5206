/*
 * `skerry recover`: makes one surviving node the only Raft voter, when a majority of the voters is
 * permanently lost. recover_disks.c handles a recovery from the data disks alone.
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/offline/offline.h"
#include "cli/offline/recover_disks.h"
#include "host/audit_spool.h"
#include "host/history.h"
#include "host/nodedir.h"
#include "raft/core.h"
#include "admin/api/access/host.h"
#include "cli/access/host.h"

static int stand_alone(const char *dir, const struct identity *id, bool is_look,
                       struct raft_core_status *was, struct problem *p)
{
    int result = offline_recover(dir, id->node, is_look, was);
    if (result >= 0)
        return result;
    problem_set(p, PROBLEM_FAILED, "not_recovered", "the state in %.200s cannot be recovered", dir);
    problem_why(p, "%s", result == -EBADMSG ? "its log is damaged" : strerror(-result));
    if (is_look || result == -EBADMSG)
        problem_action(p,
                       "try another surviving node; skerry store export reads images from disks");
    else
        problem_action(p, "fix that and repeat the command. If you recover another node instead, "
                          "never start this node again: it could become a second leader");
    return -1;
}

static void say_group(const struct raft_core_status *was, const struct identity *id)
{
    printf("Node %s (number %u) has the cluster's changes up to term %llu, change %llu.\n",
           id->name, id->node, (unsigned long long)was->last_term,
           (unsigned long long)was->last_index);
    printf("The voters are the nodes with the numbers");
    for (uint32_t i = 0; i < was->members_count; i++) {
        if (was->members[i].role == RAFT_CORE_VOTER)
            printf(" %u", was->members[i].id);
    }
    printf(".\n");
}

static json_t *json_group(const struct raft_core_status *was, const struct identity *id,
                          bool takes_disks)
{
    json_t *voters = json_array();

    for (uint32_t i = 0; i < was->members_count; i++) {
        if (was->members[i].role == RAFT_CORE_VOTER)
            json_array_append_new(voters, json_integer(was->members[i].id));
    }
    return json_pack("{s:s, s:I, s:I, s:I, s:o, s:b}", "name", id->name, "node",
                     (json_int_t)id->node, "term", (json_int_t)was->last_term, "change",
                     (json_int_t)was->last_index, "voters", voters, "takes_disks", takes_disks);
}

/* The lost changes may have removed some of them. Failing to list them must not hide a finished recovery. */
static json_t *admitted_hosts(const char *dir)
{
    const struct map *map;
    struct problem p;

    if (offline_map(dir, &map, &p) < 0) {
        fprintf(stderr, "warning: check skerry host list for hosts that were removed before\n");
        return json_array();
    }
    json_t *hosts = admin_json_hosts(map, map->hosts_count > 0);
    map_free(map);
    return hosts;
}

int cli_recover(struct cli *c, struct problem *p)
{
    bool is_look = cli_value(c, "--yes") == NULL;
    struct raft_core_status was = {0};
    const char *dir = cli_dir(c);
    struct history_file history;
    struct identity id;

    if (c->args_count > 0 || cli_value(c, "--key") != NULL || cli_value(c, "--listen") != NULL ||
        cli_value(c, "--accept-loss") != NULL)
        return cli_recover_from_disks(c, p);
    if (nodedir_read_identity(dir, &id, p) < 0 || nodedir_require_node(dir, &id, p) < 0 ||
        nodedir_lock(dir, p) < 0 || history_read(dir, &history, p) < 0)
        return -1;
    const int takes_disks = stand_alone(dir, &id, is_look, &was, p);
    if (takes_disks < 0)
        return -1;
    if (!c->json)
        say_group(&was, &id);
    if (is_look) {
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "this would make the node the only voter, and exclude the others");
        problem_why(
            p,
            "what came after term %llu, change %llu is lost: the most recently added images, files "
            "and disks. If a majority can start again, none of this is needed",
            (unsigned long long)was.last_term, (unsigned long long)was.last_index);
        problem_action(p, "run this on each surviving node; then repeat it with --yes on the one "
                          "with the highest term and, within that term, the highest change");
        return -1;
    }
    audit_spool_add(dir, AUDIT_CHANGE, "recover", "");
    json_t *object = json_group(&was, &id, takes_disks != 0);
    json_object_set_new(object, "hosts", admitted_hosts(dir));
    if (!c->json)
        cli_print_recovered_hosts(json_object_get(object, "hosts"));
    if (!cli_print_json(c, object))
        printf("It is the only voter now. Next:\n"
               "  never start the lost nodes again; rejoin their hosts\n"
               "  stop all other surviving nodes, including non-voters, and all mappings\n"
               "  start this node\n"
               "  %s\n"
               "  start the other surviving nodes\n"
               "  for each lost one  skerry node remove NODE --lost\n",
               takes_disks ? "if disks of lost nodes still work: let their hosts join under new "
                             "names, and add all of them before any other disk serves"
                           : "do not add disks of lost nodes: the cluster is not upgraded yet, and "
                             "cannot tell what only they have");
    json_decref(object);
    return 0;
}
