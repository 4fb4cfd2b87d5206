/* Nodes in the status report: those that are down, and the quorum of the voters. */

#include <stdio.h>
#include <string.h>

#include "admin/health/probes.h"
#include "admin/health/status.h"
#include "base/plural.h"
#include "base/text.h"

/* A node with incarnation 0 has never started, so it does not count as down. */
bool status_has_node_down(const struct status_input *in)
{
    for (const struct map_node *n = in->map->nodes; n < in->map->nodes + in->map->nodes_count;
         n++) {
        if (n->incarnation != 0 && !in->node_is_up(in->arg, n->id))
            return true;
    }
    return false;
}

/* Is the PG unreadable without its nodes that are down? A member that the PG records as stale does
 * not count as readable: it may lack an acknowledged write. */
static bool needs_node_that_is_down(const struct status_input *in, const struct map_pool *pool,
                                    const struct map_pg *pg)
{
    uint32_t on_nodes_down = 0, readable = 0;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(in->map, pg->set[i]);
        if (o != NULL && !in->node_is_up(in->arg, o->node))
            on_nodes_down++;
        else
            readable += status_osd_is_up(o) && map_pg_stale(pg, pg->set[i]) == NULL;
    }
    return on_nodes_down > 0 && readable < (pool->data_shards != 0 ? pool->data_shards : 1);
}

static uint32_t count_pgs_at_stake(const struct status_input *in)
{
    const struct map *m = in->map;
    uint32_t count = 0;

    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        /* The upper half of a PG's id is its pool's id. */
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        count += pool != NULL && needs_node_that_is_down(in, pool, pg);
    }
    return count;
}

/* A reported directory may have been shortened, or have had characters replaced with '?'. */
static void say_how_to_start(const struct status_input *in, const struct map_node *n,
                             char dst[STATUS_TEXT_MAX])
{
    const char *dir = in->probes != NULL ? probes_dir_of(in->probes, n->id) : "";
    char word[PEER_REPORT_DIR_MAX + 2];

    if (dir[0] == '/' && strpbrk(dir, "?'") == NULL && strcmp(dir, "/var/lib/skerry") != 0)
        status_say(dst, "systemctl start skerry (or skerry node --dir %s)",
                   shell_word(dir, word, sizeof(word)));
    else
        status_say(dst, "systemctl start skerry");
}

/* Advises on `n`; status_likewise() extends the advice to the other nodes that are down, if any.
 * Without a leader, this node knows neither which nodes run nor where the data is. */
static void advise_about_node(const struct status_input *in, const struct map_node *n,
                              struct status_check *c)
{
    const uint32_t at_stake = count_pgs_at_stake(in);
    char start[STATUS_TEXT_MAX], removal[STATUS_TEXT_MAX];

    say_how_to_start(in, n, start);
    status_say(removal, "if it is lost for good, run skerry node remove %s --lost%s", n->name,
               status_likewise(c));
    if (in->raft->leader == 0)
        status_say(c->action,
                   "check the network to %.64s; if it is not running, on its host: %.128s%s",
                   n->name, start, status_likewise(c));
    else if (at_stake > 0)
        status_say(
            c->action,
            "start it on its host: %.128s%s. Do not remove it: the other nodes lack data of %u %s",
            start, status_likewise(c), COUNTED(at_stake, "placement group"));
    else if (strlen(start) + strlen(removal) + sizeof("start it on its host: ; ") <=
             STATUS_TEXT_MAX)
        status_say(c->action, "start it on its host: %s; %s", start, removal);
    else
        status_say(c->action, "start it on its host: systemctl start skerry; %s", removal);
}

void status_check_nodes(const struct status_input *in, struct status_report *r)
{
    char down[STATUS_LIST_MAX] = "";
    const struct map_node *first = NULL;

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
        first = first != NULL ? first : n;
    }
    if (first != NULL) {
        struct status_check *c = status_add(r, "NODE_DOWN", STATUS_WARN);
        c->count = r->nodes - r->nodes_up;
        status_say(c->message, "%u of %u nodes down: %s", r->nodes - r->nodes_up, r->nodes, down);
        advise_about_node(in, first, c);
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

bool status_voter_is_up(const struct status_input *in, const struct raft_core_member *member)
{
    return in->node_is_up(in->arg, member->id) && !member->is_stuck;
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
        if (status_voter_is_up(in, member)) {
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
        status_say(c->action, "wait a moment: a leader is being elected. If this lasts, check %s%s",
                   missing[0] != '\0' ? "on " : "the network between the voters", missing);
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
