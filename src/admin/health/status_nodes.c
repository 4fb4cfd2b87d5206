/* Nodes in the status report: those that are down, and the quorum of the voters. */

#include <stdio.h>

#include "admin/health/status.h"
#include "base/plural.h"

void status_check_nodes(const struct status_input *in, struct status_report *r)
{
    char down[STATUS_LIST_MAX] = "";
    const char *first = NULL;

    for (uint32_t i = 0; i < in->map->nodes_count; i++) {
        const struct map_node *n = &in->map->nodes[i];
        if (n->incarnation == 0) {
            r->nodes_new++;
            continue;
        }
        r->nodes++;
        if (in->node_is_up(in->arg, n->id)) {
            r->nodes_up++;
            continue;
        }
        status_list(down, n->name);
        first = first != NULL ? first : n->name;
    }
    if (first != NULL) {
        struct status_check *c = status_add(r, "NODE_DOWN", STATUS_WARN);
        c->count = r->nodes - r->nodes_up;
        status_say(c->message, "%u of %u nodes down: %s", r->nodes - r->nodes_up, r->nodes, down);
        status_say(
            c->action,
            "start it on its host: systemctl start skerry (or skerry node --dir DIR); if it is "
            "lost for "
            "good, run skerry node remove %s --lost%s",
            first, status_likewise(c));
    }
}

void status_check_voters(const struct status_input *in, struct status_report *r)
{
    char stuck[STATUS_LIST_MAX] = "";
    uint32_t count = 0;

    for (uint32_t i = 0; i < in->raft->members_count; i++) {
        const struct raft_core_member *member = &in->raft->members[i];
        const struct map_node *n = map_node(in->map, member->id);
        if (n == NULL || member->role != RAFT_CORE_VOTER || !member->is_stuck ||
            !in->node_is_up(in->arg, n->id))
            continue;
        status_list(stuck, n->name);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "VOTER_STUCK", STATUS_WARN);
    c->count = count;
    status_say(c->message, "%u %s running, but cannot persist changes: %s", count,
               plural(count, "voter is", "voters are"), stuck);
    status_say(c->action, "check the disk that holds its node directory (see dmesg)");
}

/* Counts them, and lists those that do not answer. */
void status_count_voters(const struct status_input *in, struct status_report *r,
                         char missing[STATUS_LIST_MAX])
{
    missing[0] = '\0';
    for (uint32_t i = 0; i < in->raft->members_count; i++) {
        const struct raft_core_member *member = &in->raft->members[i];
        const struct map_node *n = map_node(in->map, member->id);
        char number[24];
        if (member->role != RAFT_CORE_VOTER)
            continue;
        r->voters++;
        if (in->node_is_up(in->arg, member->id) && !member->is_stuck) {
            r->voters_up++;
            continue;
        }
        snprintf(number, sizeof(number), "node.%u", member->id);
        status_list(missing, n != NULL ? n->name : number);
    }
}

bool status_is_cut_off(const struct status_input *in)
{
    struct status_report r = {0};
    char missing[STATUS_LIST_MAX];

    status_count_voters(in, &r, missing);
    return in->raft->leader == 0 && r.voters_up <= r.voters / 2;
}

void status_no_quorum(const struct map *m, const char *missing, struct status_report *r)
{
    struct status_check *c = status_add(r, "NO_QUORUM", STATUS_ERROR);

    status_say(r->writable_why, "this node sees no leader");
    if (r->voters_up > r->voters / 2) {
        status_say(c->message, "this node sees no leader, with %u of %u voters reachable",
                   r->voters_up, r->voters);
        status_say(
            c->action,
            "wait a moment: a leader is being elected. If this lasts, start the other nodes");
        return;
    }
    status_say(c->message, "this node sees no leader; %u of %u voters %s not answer it: %s",
               r->voters - r->voters_up, r->voters, plural(r->voters - r->voters_up, "does", "do"),
               missing);
    status_say(c->action,
               "start a majority of the %u voters (if their addresses have changed: set "
               "[net] contacts in the node file; if they are lost for good: skerry "
               "help recover); %s",
               r->voters,
               m->revision == 0 ? "until then, this one shows no nodes, disks or images"
                                : "until then, what this one shows may be out of date");
}
