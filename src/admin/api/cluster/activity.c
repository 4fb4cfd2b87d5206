/*
 * Routes that query all nodes for their current activity: endpoints, traffic counters, clients,
 * slow operations, recent log lines and metrics. node/queries/activity.c collects the replies.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "admin/json.h"
#include "meta/map/map_session.h"

static void say_on_done(struct admin_say *q)
{
    struct admin_op *op = container_of(q, struct admin_op, u.say);

    op->busy = false;
    op->rows = q->nodes;
    loop_wake(op->admin->config.loop, &op->task);
}

void admin_say(struct admin_op *op, enum admin_say_what what)
{
    op->u.say = (struct admin_say){.what = what, .done = say_on_done};
    op->state = ADMIN_SAY;
    op->busy = true;
    op->admin->config.say(op->admin->config.arg, &op->u.say);
}

static void admin_traffic(struct admin_op *op)
{
    admin_say(op, ADMIN_SAY_TRAFFIC);
}

static void admin_endpoints(struct admin_op *op)
{
    admin_say(op, ADMIN_SAY_ENDPOINTS);
}

static void admin_operations(struct admin_op *op)
{
    admin_say(op, ADMIN_SAY_OPS);
}

static void admin_log(struct admin_op *op)
{
    admin_say(op, ADMIN_SAY_LOG);
}

static void admin_figures(struct admin_op *op)
{
    admin_say(op, ADMIN_SAY_METRICS);
}

static void admin_clients(struct admin_op *op)
{
    admin_say(op, ADMIN_SAY_CLIENTS);
}

/* The names of those whose answer is whole, as keys. */
static json_t *find_who_has_said(const json_t *nodes)
{
    json_t *names = json_object();
    const json_t *node;
    size_t i;

    json_array_foreach(nodes, i, node)
    {
        if (json_object_get(node, "partial") == NULL)
            json_object_set(names, json_string_value(json_object_get(node, "node")), json_true());
    }
    return names;
}

static bool have_all_said(const struct map *m, const json_t *names)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->nodes_count; i++)
        count += m->nodes[i].incarnation != 0;
    return json_object_size(names) >= count;
}

static bool has_writer(const json_t *list, const char *image)
{
    const json_t *row;
    size_t i;

    json_array_foreach(list, i, row)
    {
        if (json_is_true(json_object_get(row, "writer")) &&
            strcmp(json_string_value(json_object_get(row, "image")), image) == 0)
            return true;
    }
    return false;
}

/* Processes that need no node, as those of virtual machines, are told of by the node of their host. If
 * one does not answer, the state still says who has the pen of an image, even without a session. */
static void add_silent_writers(const struct map *m, json_t *list)
{
    for (uint32_t i = 0; i < m->images_count; i++) {
        const struct map_image *image = &m->images[i];
        const struct map_client *c = image->pen != 0 ? map_client(m, image->pen) : NULL;
        const struct map_note *n = c != NULL ? map_note(m, image->id) : NULL;
        if (c == NULL || c->fenced || c->node != 0 || image->pen_has_session ||
            !map_image_is_device(image) || has_writer(list, image->name))
            continue;
        json_array_append_new(list,
                              json_pack("{s:s, s:s, s:b, s:n, s:n, s:n, s:n, s:n, s:n}", "client",
                                        n != NULL && n->holder[0] != '\0' ? n->holder : "program",
                                        "image", image->name, "writer", true, "reads", "writes",
                                        "read_bytes", "written_bytes", "since", "node"));
    }
}

/* A node that is not known to have died may have any image open. */
static void add_silent_nodes(const struct map *m, json_t *said, json_t *list)
{
    for (const struct map_client *c = m->clients; c < m->clients + m->clients_count; c++) {
        const struct map_node *node = c->node != 0 && !c->fenced ? map_node(m, c->node) : NULL;
        if (node == NULL || json_object_get(said, node->name) != NULL)
            continue;
        json_object_set(said, node->name, json_true());
        json_array_append_new(list, json_pack("{s:s, s:s}", "image", "*", "node", node->name));
    }
}

/* ---- Sessions that no node has reported ---- */

enum { PLACE_MAX = 3 * META_NAME_MAX };

/* "NODE IMAGE" */
static const char *place_of(const json_t *row, char place[PLACE_MAX])
{
    const char *node = json_string_value(json_object_get(row, "node"));
    const char *image = json_string_value(json_object_get(row, "image"));

    snprintf(place, PLACE_MAX, "%s %s", node != NULL ? node : "", image != NULL ? image : "");
    return place;
}

static bool is_served_by_node(const struct map_session *t)
{
    return t->via == SESSION_VIA_NBD || t->via == SESSION_VIA_NVME;
}

static json_t *json_session(const struct map *m, const struct map_session *t)
{
    const struct map_snapshot *snapshot = map_snapshot(m, t->snapshot);
    const char *image = map_image(m, t->id >> 32)->name;
    char host[MAP_NETWORK_STR];

    map_ip_format(t->host.ip, host);
    return json_pack("{s:s, s:o, s:b, s:n, s:n, s:n, s:n, s:o, s:s?, s:b, s:s*}", "client",
                     is_served_by_node(t) ? host : session_via_name(t->via), "image",
                     snapshot != NULL ? json_sprintf("%s@%s", image, snapshot->name)
                                      : json_string(image),
                     "writer", t->mode >= SESSION_WRITING, "reads", "writes", "read_bytes",
                     "written_bytes", "since", admin_json_time(t->opened_ms / 1000), "node",
                     map_host_title(m, t->node), "recorded", true, "state",
                     map_session_standing(m, t) == SESSION_STRANDED ? "stranded" : NULL);
}

/* A node knows its own connections best, and adds those of the mappings on its host. */
static bool is_reported(const struct map *m, const struct map_session *t, const json_t *said,
                        bool has_row)
{
    const struct map_node *node = map_node(m, t->node);

    if (t->via == SESSION_VIA_LIBRARY || t->via == SESSION_VIA_TOOL ||
        map_session_standing(m, t) == SESSION_STRANDED)
        return false;
    return has_row || (is_served_by_node(t) && !t->is_dirty && node != NULL &&
                       json_object_get(said, node->name) != NULL);
}

static void add_sessions(const struct map *m, const json_t *said, json_t *list)
{
    json_t *places = json_object(), *row;
    char place[PLACE_MAX];
    size_t i;

    json_array_foreach(list, i, row)
    {
        json_object_set(places, place_of(row, place), json_true());
    }
    for (uint32_t n = 0; n < m->sessions_count; n++) {
        const struct map_session *t = &m->sessions[n];
        if (map_session_standing(m, t) == SESSION_EXPIRED ||
            !map_image_is_device(map_image(m, t->id >> 32)))
            continue;
        row = json_session(m, t);
        if (!is_reported(m, t, said, json_object_get(places, place_of(row, place)) != NULL))
            json_array_append(list, row);
        json_decref(row);
    }
    json_decref(places);
}

/* ---- Answers ---- */

json_t *admin_take_clients(struct admin_op *op, bool with_possible)
{
    json_t *nodes = op->rows, *node, *client, *list = json_array();
    json_t *said = find_who_has_said(nodes);
    size_t i, k;

    op->rows = NULL;
    json_array_foreach(nodes, i, node)
    {
        json_array_foreach(json_object_get(node, "clients"), k, client)
        {
            const json_t *since = json_object_get(client, "since_s");
            json_object_set_new(client, "since",
                                admin_json_time((uint64_t)json_integer_value(since)));
            json_object_del(client, "since_s");
            json_object_set(client, "node", json_object_get(node, "node"));
            json_array_append(list, client);
        }
    }
    if (op->admin->map != NULL)
        add_sessions(op->admin->map, said, list);
    if (op->admin->map != NULL && !have_all_said(op->admin->map, said))
        add_silent_writers(op->admin->map, list);
    if (op->admin->map != NULL && with_possible)
        add_silent_nodes(op->admin->map, said, list);
    json_decref(said);
    json_decref(nodes);
    return list;
}

static void admin_clients_said(struct admin_op *op)
{
    admin_answer(op, 200, admin_take_clients(op, false));
}

static void admin_possible_clients_said(struct admin_op *op)
{
    admin_answer(op, 200, admin_take_clients(op, true));
}

/* Disks know images by their numbers. A volume's has the name of the volume. */
static void name_image(const struct map *m, json_t *operation)
{
    const json_t *id = json_object_get(operation, "image_id");
    const struct map_image *i = map_image(m, (uint64_t)json_integer_value(id));
    const struct map_volume *v = i != NULL && i->volume != 0 ? map_volume(m, i->volume) : NULL;

    json_object_set_new(operation, "image",
                        v != NULL   ? json_string(v->name)
                        : i != NULL ? json_string(i->name)
                                    : json_null());
}

static void admin_said(struct admin_op *op)
{
    json_t *nodes = op->rows, *node, *operation;
    size_t i, k;

    op->rows = NULL;
    json_array_foreach(nodes, i, node)
    {
        json_array_foreach(json_object_get(node, "operations"), k, operation)
            name_image(op->admin->map, operation);
    }
    admin_answer(op, 200, nodes);
}

/* ---- Routes ---- */

const struct route activity_routes[] = {
    {ROUTE(GET, "endpoints", ROLE_VIEWER, SCOPE_PUBLIC, NO_EVENT), .id = "listEndpoints",
     .summary = "List where each node serves clients", .tag = "nodes", .lists = "Endpoints",
     .start = admin_endpoints, .finish = admin_said},

    {ROUTE(GET, "traffic", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listTrafficCounters",
     .summary = "List traffic counters", .lists = "Traffic", .start = admin_traffic,
     .finish = admin_said},

    {ROUTE(GET, "clients", ROLE_VIEWER, SCOPE_IMAGE_ROWS, NO_EVENT), .id = "listClients",
     .summary = "List clients", .lists = "Client", .start = admin_clients,
     .finish = admin_clients_said},

    {ROUTE(GET, "possible-clients", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT),
     .id = "listClientsAndSilentNodes", .summary = "List clients and silent nodes",
     .lists = "Client", .start = admin_clients, .finish = admin_possible_clients_said},

    {ROUTE(GET, "operations", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listSlowOperations",
     .summary = "List slow operations", .lists = "NodeOperations", .start = admin_operations,
     .finish = admin_said},

    {ROUTE(GET, "log", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT), .id = "listRecentLogs",
     .summary = "List recent logs", .lists = "NodeLog", .start = admin_log, .finish = admin_said},

    {ROUTE(GET, "metrics", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listMetrics",
     .summary = "List metrics", .lists = "NodeMetrics", .start = admin_figures,
     .finish = admin_said},
    {0},
};
