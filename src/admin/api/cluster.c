/* Routes that show the whole cluster: its status, its nodes and OSDs, and the replicated state. */

#include "admin/internal.h"

#include "admin/api/room.h"
#include "admin/json.h"
#include "meta/level.h"

static struct admin_program admin_program_of(struct admin *a, uint32_t node)
{
    struct admin_program p;
    p.level = meta_node_program(a->config.meta, node, &p.version);
    return p;
}

/* Null: the cluster is at the level of this node's program, or above. */
static json_t *admin_upgrade(struct admin *a, const struct map *map)
{
    if (map->level == 0 || map->level >= META_LEVEL_LAST)
        return json_null();
    json_t *waits = json_array(), *unknown = json_array();
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *n = &map->nodes[i];
        uint32_t level = admin_program_of(a, n->id).level; /* 0: not heard yet */
        bool is_old = level != 0 && level < META_LEVEL_LAST;
        if (n->incarnation > 0 && (is_old || !a->config.node_is_up(a->config.arg, n->id)))
            json_array_append_new(waits, json_string(n->name));
        else if (n->incarnation > 0 && level == 0)
            json_array_append_new(unknown, json_string(n->name));
    }
    return json_pack("{s:i, s:o, s:o}", "level", META_LEVEL_LAST, "waits_for", waits, "unknown",
                     unknown);
}

static void admin_status(struct admin_op *op)
{
    struct admin *a = op->admin;
    const struct map *map = a->map != NULL ? a->map : &a->no_map;
    struct raft_core_status raft;
    struct status_report report;

    admin_report(a, op->osds, map, &raft, &report);
    json_t *status = admin_json_status(&report, map, &raft, a->config.node_name);
    json_object_set_new(status, "pools", admin_room_of_pools(&op->osds->room, map));
    json_object_set_new(status, "disks", admin_room_of_disks(&op->osds->room, map));
    json_object_set_new(status, "upgrade", admin_upgrade(a, map));
    admin_answer(op, 200, status);
}

static void admin_nodes(struct admin_op *op)
{
    struct admin *a = op->admin;
    struct raft_core_status raft;
    meta_group(a->config.meta, &raft);

    json_t *list = json_array();
    for (uint32_t i = 0; i < a->map->nodes_count; i++) {
        const struct map_node *n = &a->map->nodes[i];
        struct admin_program program = admin_program_of(a, n->id);
        bool is_up = a->config.node_is_up(a->config.arg, n->id);
        json_array_append_new(list, admin_json_node(n, is_up, &program, &raft));
    }
    admin_answer(op, 200, list);
}

static void admin_osd_list(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    json_t *list = json_array();
    for (uint32_t i = 0; i < m->osds_count; i++)
        json_array_append_new(list, admin_json_osd(m, &m->osds[i], op->osds));
    admin_answer(op, 200, list);
}

static void admin_meta(struct admin_op *op)
{
    admin_answer_text(op, 200, meta_dump_json(op->admin->config.meta));
}

/* ---- Routes ---- */

const struct route cluster_routes[] = {
    {ROUTE(GET, "status", ROLE_METRICS, SCOPE_CLOSED, NO_EVENT), .id = "getStatus",
     .summary = "Get status", .returns = "Status", .start = admin_ask_osds, .finish = admin_status},

    {ROUTE(GET, "nodes", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listNodes",
     .summary = "List nodes", .lists = "Node", .start = admin_nodes},

    {ROUTE(GET, "osds", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listOsds",
     .summary = "List OSDs", .lists = "Osd", .start = admin_ask_osds, .finish = admin_osd_list},

    {ROUTE(GET, "meta", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT), .id = "dumpReplicatedState",
     .summary = "Dump the replicated state", .returns = "Object", .start = admin_meta},
    {0},
};
