/* Routes that show the whole cluster: its status, its nodes and OSDs, and the replicated state. */

#include "admin/internal.h"

#include "admin/api/storage/room.h"
#include "admin/json.h"
#include "base/pool.h"
#include "meta/level.h"
#include "meta/map/map_rule.h"
#include "meta/map/map_session.h"

static struct admin_program admin_program_of(struct admin *a, uint32_t node)
{
    struct admin_program p;
    p.level = meta_node_program(a->config.meta, node, &p.version);
    return p;
}

/* A local client is named by its node. */
static json_t *nbd_hosts_of(const struct map *m, uint64_t image)
{
    json_t *seen = json_object(), *hosts = json_array();
    char address[MAP_NETWORK_STR];
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        const char *title = map_host_title(m, all[n].host.node);
        map_ip_format(all[n].host.ip, address);
        const char *name = title != NULL ? title : address;
        if (all[n].via != SESSION_VIA_NBD || json_object_get(seen, name) != NULL)
            continue;
        json_object_set_new(seen, name, json_true());
        json_array_append_new(hosts, json_string(name));
    }
    json_decref(seen);
    return hosts;
}

/* What META_LEVEL_GRANTS will close. Images with rules or attachments close only to the unprivileged
 * users of nodes, so they are listed only while an NBD client has them open. */
static json_t *closing_images(const struct map *m)
{
    json_t *list = json_array();
    bool *has_rules = mem_zalloc(m->images_count + 1);
    struct map_rule rule;

    for (uint32_t n = 0; n < m->settings_count; n++) {
        const bool is_rule = rule_of_setting(m->settings[n].name, m->settings[n].value, &rule);
        const struct map_image *i = is_rule ? map_image(m, rule.id >> 32) : NULL;
        if (i != NULL)
            has_rules[i - m->images] = true;
    }
    for (uint32_t n = 0; n < m->images_count && m->level < META_LEVEL_GRANTS; n++) {
        const struct map_image *i = &m->images[n];
        const bool is_ordinary = !i->is_closed && !has_rules[n];
        json_t *hosts = nbd_hosts_of(m, i->id);
        if (map_image_is_device(i) && (is_ordinary || json_array_size(hosts) > 0))
            json_array_append_new(list, json_pack("{s:s, s:s, s:O}", "image", i->name, "closes_to",
                                                  is_ordinary ? "hosts_and_users" : "users",
                                                  "keeps", hosts));
        json_decref(hosts);
    }
    free(has_rules);
    return list;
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
    return json_pack("{s:i, s:o, s:o, s:o}", "level", META_LEVEL_LAST, "waits_for", waits,
                     "unknown", unknown, "closing", closing_images(map));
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
