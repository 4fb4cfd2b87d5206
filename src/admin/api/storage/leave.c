/*
 * Routes that reduce an OSD's share of the data, and drain and remove OSDs and nodes. The checks to
 * run beforehand are here too: ok-to-stop reports what would become unavailable without them, and
 * ok-to-drain whether their data has somewhere to go.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/api/cluster/dependents.h"
#include "admin/api/storage/drain.h"
#include "admin/api/cluster/stop_keys.h"
#include "admin/health/probes.h"
#include "admin/json.h"
#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "admin/api/storage/damage.h"
#include "admin/api/access/host.h"

/* ---- Names ---- */

uint32_t admin_osd_number(const char *name)
{
    const char *digits = strncmp(name, "osd.", 4) == 0 ? name + 4 : name;
    char *end;

    if (*digits < '0' || *digits > '9')
        return 0;
    unsigned long id = strtoul(digits, &end, 10);
    return *end == '\0' && id <= UINT32_MAX ? (uint32_t)id : 0;
}

/* What is not there may be gone, or renamed, by this very request, which comes again. The state has
 * its result then, and refuses it otherwise. */

/* 0: the request is answered. */
static uint32_t take_osd(struct admin_op *op)
{
    const uint32_t osd = admin_osd_number(op->name);

    if (osd == 0)
        admin_answer_not_found(op, "osd");
    return osd;
}

/* 0: the request is answered, or gets the recorded result of a command of this kind. */
static uint32_t take_node(struct admin_op *op, enum meta_kind kind)
{
    const struct map_node *n = admin_find_node(op->admin->map, op->name);
    struct problem p;

    if (n != NULL)
        return n->id;
    admin_say_not_found(op, "node", &p);
    admin_submit_missing(op, kind, &p);
    return 0;
}

/* ---- OSDs ---- */

static void admin_osd_show(struct admin_op *op)
{
    const struct map_osd *o = map_osd(op->admin->map, admin_osd_number(op->name));

    if (o == NULL)
        admin_answer_not_found(op, "osd");
    else if (admin_has_osds(op))
        admin_answer(op, 200, admin_json_osd(op->admin->map, o, op->osds));
}

/* What the body does not say stays as it is. */
static void admin_osd_set(struct admin_op *op)
{
    const uint32_t percent = (uint32_t)body_number(op->body, "share_percent", META_KEPT);
    const uint32_t osd = take_osd(op);
    struct problem p;

    if (osd == 0)
        return;
    op->u.call.command = (struct meta_command){
        .kind = META_OSD_SET,
        .osd_set = {.osd = osd,
                    .held_back =
                        percent == META_KEPT ? META_KEPT : (100 - percent) * (MAP_OSD_OUT / 100),
                    .class = op->class,
                    .tags = op->tags}};
    admin_keep_class(op, META_TEXT_KEPT, META_TEXT_KEPT);
    if (admin_take_class(op, op->body, &p))
        admin_submit(op);
    else
        admin_answer_problem(op, &p);
}

static void remove_osd(struct admin_op *op, bool lost, bool may_lose)
{
    const uint32_t osd = take_osd(op);

    if (osd == 0)
        return;
    op->u.call.command = (struct meta_command){
        .kind = META_OSD_REMOVE,
        .osd_remove = {.osd = osd, .is_lost = lost, .may_lose_data = may_lose}};
    admin_submit(op);
}

static void admin_osd_remove(struct admin_op *op)
{
    remove_osd(op, false, false);
}

static void admin_osd_lost(struct admin_op *op)
{
    remove_osd(op, true, body_flag(op->body, "yes"));
}

static void admin_osd_removed(struct admin_op *op)
{
    admin_answer(op, 200,
                 json_pack("{s:s, s:b, s:I}", "name", op->name, "removed", true, "pgs_lost",
                           (json_int_t)op->u.call.result.id));
}

/* ---- Nodes ---- */

static void submit_node_change(struct admin_op *op, const char *new_name)
{
    const uint32_t node = take_node(op, new_name != NULL ? META_NODE_RENAME : META_NODE_DRAIN);

    if (node == 0)
        return;
    if (new_name != NULL)
        op->u.call.command = (struct meta_command){.kind = META_NODE_RENAME,
                                                   .node_rename = {.node = node, .name = new_name}};
    else
        op->u.call.command = (struct meta_command){
            .kind = META_NODE_DRAIN,
            .node_drain = {.node = node, .is_leaving = body_flag(op->body, "leaving")}};
    admin_submit(op);
}

static void admin_node_set(struct admin_op *op)
{
    const char *name = body_text(op->body, "name");
    struct problem p;

    if (json_object_size(op->body) != 1) {
        problem_set(&p, PROBLEM_USAGE, "invalid_body", "set either name or leaving");
        admin_answer_problem(op, &p);
    } else if (name != NULL && !admin_take_name(op, name, &p)) {
        admin_answer_problem(op, &p);
    } else {
        submit_node_change(op, name);
    }
}

static void admin_node_was_set(struct admin_op *op)
{
    const struct map_node *n = map_node(op->admin->map, (uint32_t)op->u.call.result.id);

    if (n == NULL)
        admin_answer_not_found(op, "node");
    else
        admin_answer(op, 200,
                     json_pack("{s:I, s:s, s:s, s:b}", "id", (json_int_t)n->id, "name", n->name,
                               "location", n->location, "leaving", n->leaving));
}

/* ---- What would stop? ---- */

struct stop {
    const struct map *map;
    bool *osds, *nodes; /* would stop, at the place of the map's */
    uint32_t pgs, blocked, bare, last, voters, voters_left;
    uint32_t voters_connected; /* the most of those left that one of them reaches, with itself */
};

static bool stop_osd(const struct stop *s, uint32_t id)
{
    const struct map_osd *o = map_osd(s->map, id);
    return o == NULL || !o->up || s->osds[o - s->map->osds];
}

static void count_pgs(struct stop *s)
{
    for (uint32_t i = 0; i < s->map->pgs_count; i++) {
        const struct map_pg *g = &s->map->pgs[i];
        const struct map_pool *pool = map_pool(s->map, (uint32_t)(g->id >> 32));
        uint32_t staying[META_MEMBERS_MAX], left = 0, now = 0;
        for (uint8_t k = 0; k < g->set_count; k++) {
            const struct map_osd *o = map_osd(s->map, g->set[k]);
            now += o != NULL && o->up;
            if (!stop_osd(s, g->set[k]))
                staying[left++] = g->set[k];
        }
        if (left == now)
            continue;
        s->pgs++;
        s->blocked += pool != NULL && !map_are_enough(s->map, pool, g, staying, left);
        s->bare += pool != NULL && left > 0 && left == pool->data_shards;
        s->last += left < (pool != NULL ? map_pool_parts(pool) : 1);
    }
}

/* As the state judges a removal (meta/apply/apply_leave.c). */
static bool would_lose(const struct stop *s, const struct map_pool *pool, const struct map_pg *g)
{
    uint32_t sound = 0;
    bool is_hit = false;

    for (uint32_t k = 0; k < g->set_count; k++) {
        const struct map_osd *o = map_osd(s->map, g->set[k]);
        if (o != NULL && s->osds[o - s->map->osds])
            is_hit = true;
        else
            sound += o != NULL && !o->failed && map_pg_stale(g, o->id) == NULL;
    }
    return is_hit && sound < map_pool_parts(pool);
}

/* The names of the pools of whose data they have the last copy. */
static json_t *list_last_copies(const struct stop *s)
{
    json_t *names = json_array();
    uint32_t listed = 0;

    for (const struct map_pg *g = s->map->pgs; g < s->map->pgs + s->map->pgs_count; g++) {
        const struct map_pool *pool = map_pool(s->map, (uint32_t)(g->id >> 32));
        if (pool == NULL || pool->id == listed || !would_lose(s, pool, g))
            continue;
        json_array_append_new(names, json_string(pool->name));
        listed = pool->id;
    }
    return names;
}

static uint32_t count_connected(const struct probes *probes, const uint32_t *nodes, uint32_t count)
{
    uint32_t most = 0;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t reached = 0;
        for (uint32_t k = 0; k < count; k++)
            reached += !probes_link_is_broken(probes, nodes[i], nodes[k]);
        most = reached > most ? reached : most;
    }
    return most;
}

/* A voter that was removed from the cluster ends, if it has not yet. */
static void count_voters(struct stop *s, struct admin *a)
{
    struct raft_core_status raft;
    uint32_t left[COUNT_OF(raft.members)] = {0};

    meta_group(a->config.meta, &raft);
    for (uint32_t i = 0; i < raft.members_count; i++) {
        if (raft.members[i].role != RAFT_CORE_VOTER)
            continue;
        const struct map_node *n = map_node(s->map, raft.members[i].id);
        bool would_stop = n != NULL && s->nodes[n - s->map->nodes];
        s->voters++;
        if (n != NULL && !would_stop && !raft.members[i].is_stuck &&
            a->config.node_is_up(a->config.arg, n->id))
            left[s->voters_left++] = n->id;
    }
    s->voters_connected = count_connected(a->config.probes, left, s->voters_left);
}

static void say_stop(const struct stop *s, char *why, size_t size)
{
    if (2 * s->voters_left <= s->voters)
        snprintf(why, size, "%u of %u voters would be left: no changes could be made",
                 s->voters_left, s->voters);
    else if (2 * s->voters_connected <= s->voters)
        snprintf(why, size,
                 "only %u of %u voters would reach each other (see NODE_UNREACHABLE): no changes "
                 "could be made",
                 s->voters_connected, s->voters);
    else if (s->blocked > 0)
        snprintf(why, size, "%u %s would accept no writes", COUNTED(s->blocked, "placement group"));
    else if (s->bare > 0)
        snprintf(why, size, "%u %s would stay writable, %u of them without any parity",
                 COUNTED(s->pgs, "placement group"), s->bare);
    else
        snprintf(why, size, "%u %s would be degraded, but stay writable",
                 COUNTED(s->pgs, "placement group"));
}

/* The path names OSDs and nodes, separated by commas. False: the name that is left there is none's. */
static bool stop_names(struct stop *s, char *path)
{
    char *rest = path;

    s->osds = mem_zalloc((s->map->osds_count + 1) * sizeof(*s->osds));
    s->nodes = mem_zalloc((s->map->nodes_count + 1) * sizeof(*s->nodes));
    for (char *name; (name = strsep(&rest, ",")) != NULL;) {
        if (!admin_mark_named(s->map, name, s->osds, s->nodes)) {
            memmove(path, name, strlen(name) + 1);
            return false;
        }
    }
    return true;
}

/* The report's NVMe hosts, as {host, image}. */
static json_t *list_last_paths(const json_t *report)
{
    json_t *rows = dependents_select(report, "nvme"), *hosts = json_array();

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        json_array_append_new(hosts, json_pack("{s:s, s:s}", "host", body_text(row, "name"),
                                               "image", body_text(row, "uses")));
    }
    json_decref(rows);
    return hosts;
}

static void say_last_paths(const json_t *hosts, char why[STATUS_TEXT_MAX])
{
    char names[PATH_HOSTS_TEXT];

    path_hosts_format(hosts, names);
    snprintf(why, STATUS_TEXT_MAX, "NVMe hosts would lose their last path: %s", names);
}

static void admin_ok_to_stop(struct admin_op *op)
{
    struct admin *a = op->admin;
    struct stop s = {.map = a->map};
    char why[STATUS_TEXT_MAX], warning[STATUS_TEXT_MAX];
    json_t *pools = NULL, *hosts = NULL, *report = NULL;
    struct damage_lists damage = {NULL, NULL};

    if (!admin_has_surveyed_clients(op, DEPENDENTS_OF_NODES))
        return;
    const bool found = stop_names(&s, op->name);
    if (found) {
        report = admin_dependents(
            op, &(struct dependents_subject){DEPENDENTS_OF_NODES, .nodes = s.nodes});
        hosts = list_last_paths(report);
        pools = list_last_copies(&s);
        damage = admin_list_damage(s.map, s.osds);
        count_pgs(&s);
        count_voters(&s, a);
    }
    free(s.osds);
    free(s.nodes);
    if (!found) {
        admin_answer_not_found(op, "osd");
        return;
    }
    const bool cluster_ok = s.blocked == 0 && 2 * s.voters_connected > s.voters;
    const size_t count = json_array_size(hosts);
    const bool is_muted =
        status_muted_until(s.map, "NVME_ONE_PATH", count, loop_wall_ms(a->config.loop)) != 0;
    const bool ok = cluster_ok && (count == 0 || is_muted);
    if (cluster_ok && count > 0)
        say_last_paths(hosts, why);
    else
        say_stop(&s, why, sizeof(why));
    /* Such a node may not start again, or may stop while the others are away. */
    const bool warns = status_say_full_dirs(a->config.probes, a->map, warning) > 0;
    json_t *verdict =
        json_pack("{s:b, s:s, s:I, s:I, s:I, s:o, s:s?, s:b, s:o}", "ok", ok, "why", why, "pgs",
                  (json_int_t)s.pgs, "pgs_blocked", (json_int_t)s.blocked, "pgs_without_copy",
                  (json_int_t)s.last, "pools_last_copy", pools, "warning", warns ? warning : NULL,
                  "cluster_ok", cluster_ok, "nvme_hosts", hosts);
    json_object_set_new(verdict, "damaged_if_lost", damage.certain);
    json_object_set_new(verdict, "maybe_damaged_if_lost", damage.possible);
    json_object_update_new(verdict, report);
    admin_answer(op, 200, admin_stop_judge_keys(op, verdict));
}

/* ---- Where would the data go? ---- */

/* Who is to have the votes and volumes of these nodes? */
static bool others_are_left(const struct stop *s)
{
    bool is_asked = false;

    for (uint32_t i = 0; i < s->map->nodes_count; i++) {
        const struct map_node *n = &s->map->nodes[i];
        is_asked = is_asked || s->nodes[i];
        if (!s->nodes[i] && !n->leaving && n->incarnation > 0)
            return true;
    }
    return !is_asked;
}

static void admin_ok_to_drain(struct admin_op *op)
{
    struct stop s = {.map = op->admin->map};
    struct drain_block block = {0};

    if (!admin_has_osds(op))
        return;
    bool found = stop_names(&s, op->name), is_blocked = false;
    if (found && !others_are_left(&s)) {
        is_blocked = true;
        snprintf(block.why, sizeof(block.why), "no other node would be left");
        snprintf(block.action, sizeof(block.action),
                 "let another host join first: skerry token create");
    } else if (found) {
        is_blocked = drain_is_blocked(s.map, &op->osds->room, s.osds, &block);
    }
    free(s.osds);
    free(s.nodes);
    if (found)
        admin_answer(op, 200,
                     json_pack("{s:b, s:s, s:s, s:b}", "ok", !is_blocked, "why", block.why,
                               "action", block.action, "lacks_room", block.lacks_room));
    else
        admin_answer_not_found(op, "osd");
}

/* ---- A node goes ---- */

static bool has_vote(const struct raft_core_status *raft, uint32_t node)
{
    for (uint32_t i = 0; i < raft->members_count; i++) {
        if (raft->members[i].id == node && raft->members[i].role == RAFT_CORE_VOTER)
            return true;
    }
    return false;
}

/* Who is drained or down may keep its vote to the end: it goes when it does not lead, and the others are a
 * majority without it. Else one that is down could come back just in time to vote for its own end. */
static bool vote_is_needed(struct admin *a, const struct map_node *n, bool is_up)
{
    struct raft_core_status raft;
    struct stop s = {.map = a->map};

    meta_group(a->config.meta, &raft);
    if (!has_vote(&raft, n->id))
        return false;
    s.nodes = mem_zalloc(s.map->nodes_count * sizeof(*s.nodes));
    s.nodes[n - s.map->nodes] = true;
    count_voters(&s, a);
    free(s.nodes);
    return (is_up && (!n->leaving || raft.leader == n->id)) || 2 * s.voters_left <= s.voters;
}

static void say_vote_is_needed(const char *node, bool is_up, struct problem *p)
{
    if (is_up) {
        problem_set(p, PROBLEM_EXISTS, "has_vote", "node %.100s is up and its vote is needed",
                    node);
        problem_action(p, "run skerry node drain %.100s first", node);
    } else {
        problem_set(p, PROBLEM_EXISTS, "has_vote", "node %.100s is down and its vote is needed",
                    node);
        problem_action(p, "start the voters that are down; if they are lost, see skerry help "
                          "recover");
    }
}

static bool has_clients(const struct admin_op *op, const struct map_node *n, bool is_up,
                        struct problem *p)
{
    json_t *report = admin_dependents_of_node(op, n);
    const bool is_prevented = dependents_prevent_removal(report, n->name, is_up, p);

    json_decref(report);
    return is_prevented;
}

static void admin_node_remove(struct admin_op *op)
{
    struct admin *a = op->admin;
    const struct map_node *n = admin_find_node(a->map, op->name);
    struct problem p;
    const bool is_up = n != NULL && a->config.node_is_up(a->config.arg, n->id);

    if (n != NULL && !admin_has_surveyed_clients(op, DEPENDENTS_OF_NODES))
        return;
    memset(&op->u, 0, sizeof(op->u));
    if (n != NULL && vote_is_needed(a, n, is_up)) {
        say_vote_is_needed(op->name, is_up, &p);
        admin_answer_problem(op, &p);
        return;
    }
    if (n != NULL && n->id == a->config.node) { /* it would end before it answers */
        problem_set(&p, PROBLEM_EXISTS, "is_this_node", "node %.100s cannot remove itself",
                    op->name);
        problem_action(&p, "run skerry node remove %.100s on another node", op->name);
        admin_answer_problem(op, &p);
        return;
    }
    if (n != NULL && !body_flag(op->query.values, "force") && has_clients(op, n, is_up, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    const uint32_t node = take_node(op, META_NODE_REMOVE);
    if (node == 0)
        return;
    op->u.call.command = (struct meta_command){
        .kind = META_NODE_REMOVE,
        .node_remove = {.node = node, .nodes_left = is_up ? a->map->nodes_count - 1 : 0}};
    admin_submit(op);
}

static void admin_node_removed(struct admin_op *op)
{
    if (op->state == ADMIN_SAY && op->u.say.what != ADMIN_SAY_HOST_KEYS)
        admin_node_remove(op);
    else
        admin_host_revoked(op);
}

/* ---- Routes ---- */

static const struct field node_fields[] = {
    {"name", FIELD_STRING, .text = "a new name; send it alone"},
    {"leaving", FIELD_BOOLEAN, .text = "drain the node, or return it to service"},
    {0},
};

static const struct field node_remove_fields[] = {
    {"force", FIELD_BOOLEAN, .text = "even if that cuts off running clients", .flag = "--force"},
    {0},
};

static const struct field osd_fields[] = {
    {"share_percent", FIELD_INTEGER, .max = 100, .text = "its weight; 0 drains it",
     .code = "invalid_share",
     .message =
         "share_percent must be 0 to 100: the share of its normal amount of data that an OSD gets"},
    {"class", FIELD_STRING, .text = "device class; empty: detect it", .flag = "--class",
     .value = "hdd|ssd|nvme|WORD", .none = "auto", .help = "device class; auto: detect it"},
    {"tags", FIELD_STRING, .text = "comma-separated tags", .flag = "--tag", .value = "WORDS",
     .none = "none", .help = "comma-separated tags, or none"},
    {0},
};

static const struct field lost_fields[] = {
    {"yes", FIELD_BOOLEAN, .text = "confirm that data may be lost", .flag = "--yes"},
    {0},
};

const struct route leave_routes[] = {
    {ROUTE(PATCH, "nodes/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "changed node"),
     .event_flags = EVENT_BODY, .id = "renameOrDrainNode", .summary = "Rename or drain a node",
     .body = node_fields, .returns = "NodeChanged", .start = admin_node_set,
     .finish = admin_node_was_set},

    {ROUTE(DELETE, "nodes/{name}", ROLE_ADMIN, SCOPE_CLOSED, "removed node"), .id = "removeNode",
     .summary = "Remove a node", .query = node_remove_fields, .returns = "Removed",
     .start = admin_node_remove, .finish = admin_node_removed},

    {ROUTE(GET, "osds/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getOsd",
     .summary = "Get an OSD", .returns = "Osd", .start = admin_catch_up, .finish = admin_osd_show},

    {ROUTE(PATCH, "osds/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "changed"), .event_flags = EVENT_BODY,
     .id = "changeOsd", .summary = "Change an OSD", .body = osd_fields, .returns = "Osd",
     .start = admin_osd_set, .finish = admin_osd_show},

    {ROUTE(DELETE, "osds/{name}", ROLE_ADMIN, SCOPE_CLOSED, "removed"), .id = "removeOsd",
     .summary = "Remove an OSD", .returns = "Removed", .start = admin_osd_remove,
     .finish = admin_osd_removed},

    {ROUTE(POST, "osds/{name}/lost", ROLE_ADMIN, SCOPE_CLOSED, "removed for good"),
     .id = "removeLostOsd", .summary = "Remove a lost OSD", .body = lost_fields,
     .body_is_optional = true, .returns = "Removed", .start = admin_osd_lost,
     .finish = admin_osd_removed},

    {ROUTE(GET, "osds/{name}/ok-to-stop", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT),
     .id = "checkWhetherOsdsCanStop", .summary = "Check whether OSDs can stop",
     .returns = "StopVerdict", .start = admin_stop_try_keys, .finish = admin_ok_to_stop},

    {ROUTE(GET, "osds/{name}/ok-to-drain", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT),
     .id = "checkWhetherOsdsCanDrain", .summary = "Check whether OSDs can drain",
     .returns = "DrainVerdict", .start = admin_catch_up, .finish = admin_ok_to_drain},
    {0},
};
