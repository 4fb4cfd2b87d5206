/*
 * The routes GET …/dependents. They list the clients that would be cut off if something, such as a
 * node, an image or a protocol, were removed, stopped or turned off.
 */

#include "admin/api/cluster/dependents.h"

#include <stdlib.h>
#include <string.h>

#include "admin/internal.h"
#include "base/pool.h"

/* ---- Asking the nodes ---- */

static void take_paths(struct admin_op *op)
{
    const struct admin *a = op->admin;
    const struct path_survey survey = {.map = a->map,
                                       .answers = op->rows,
                                       .node_is_up = a->config.node_is_up,
                                       .arg = a->config.arg,
                                       .now_ms = loop_now(a->config.loop) / NS_PER_MS};

    path_watch_update(a->config.paths, &survey);
    json_decref(op->rows);
    op->rows = NULL;
}

bool admin_has_surveyed_clients(struct admin_op *op, enum dependents_of of)
{
    const struct map *m = op->admin->map;
    const bool has_asked = op->state == ADMIN_SAY;

    if (has_asked && op->u.say.what != ADMIN_SAY_PATHS)
        return true;
    if (has_asked)
        take_paths(op);
    if (!has_asked && of == DEPENDENTS_OF_NODES && path_watch_period_ms(m) != 0)
        admin_say(op, ADMIN_SAY_PATHS);
    else
        admin_say(op, ADMIN_SAY_DEPENDENTS);
    return false;
}

json_t *admin_dependents(const struct admin_op *op, const struct dependents_subject *subject)
{
    const struct admin *a = op->admin;
    const struct dependents_input in = {.map = a->map,
                                        .answers = op->rows,
                                        .paths = a->config.paths,
                                        .node_is_up = a->config.node_is_up,
                                        .arg = a->config.arg};

    return dependents_find(&in, subject);
}

json_t *admin_dependents_of_node(const struct admin_op *op, const struct map_node *n)
{
    const struct map *m = op->admin->map;
    bool *nodes = mem_zalloc(m->nodes_count * sizeof(*nodes));

    nodes[n - m->nodes] = true;
    json_t *report =
        admin_dependents(op, &(struct dependents_subject){DEPENDENTS_OF_NODES, .nodes = nodes});
    free(nodes);
    return report;
}

json_t *admin_api_callers(const struct admin *a)
{
    return callers_list(&a->gate.callers, loop_wall_ms(a->config.loop));
}

/* ---- Subjects. Each function returns the ID of what the path names, or 0. ---- */

static uint64_t find_host(struct admin_op *op)
{
    const struct map_host_key *h = map_client_host_by_name(op->admin->map, op->name);

    return h != NULL ? h->id : 0;
}

static uint64_t find_pool(struct admin_op *op)
{
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);

    return pool != NULL ? pool->id : 0;
}

static uint64_t find_image(struct admin_op *op)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->name);

    return i != NULL ? i->id : 0;
}

static uint64_t find_snapshot(struct admin_op *op)
{
    const struct map_snapshot *t = admin_find_snapshot(op->admin->map, op->name);

    return t != NULL ? t->id : 0;
}

static uint64_t find_volume(struct admin_op *op)
{
    const struct map_volume *v = map_volume_by_name(op->admin->map, op->name);

    return v != NULL ? v->id : 0;
}

static uint64_t find_export(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    char name[sizeof(op->name)];
    struct map_network network;

    if (!admin_export_parse(op, name, &network))
        return 0;
    const struct map_volume *v = map_volume_by_name(m, name);
    for (const struct map_export *e = m->exports; e < m->exports + m->exports_count; e++) {
        if (v != NULL && e->volume == v->id && memcmp(&e->network, &network, sizeof(network)) == 0)
            return e->id;
    }
    return 0;
}

static uint64_t find_s3_key(struct admin_op *op)
{
    const struct map_s3_key *k = map_s3_key_by_access(op->admin->map, op->name);

    return k != NULL ? k->id : 0;
}

static uint64_t find_user(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    struct user u;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (user_of_setting(&m->settings[i], &u) && strcmp(u.name, op->name) == 0)
            return m->settings[i].id;
    }
    return 0;
}

static const struct collection {
    const char *name, *noun;
    enum dependents_of of;
    uint64_t (*find)(struct admin_op *op); /* NULL: the map cannot tell whether it exists */
} collections[] = {
    {"hosts", "host", DEPENDENTS_OF_HOST, find_host},
    {"pools", "pool", DEPENDENTS_OF_POOL, find_pool},
    {"images", "image", DEPENDENTS_OF_IMAGE, find_image},
    {"snapshots", "snapshot", DEPENDENTS_OF_SNAPSHOT, find_snapshot},
    {"volumes", "volume", DEPENDENTS_OF_VOLUME, find_volume},
    {"exports", "export", DEPENDENTS_OF_EXPORT, find_export},
    {"buckets", NULL, DEPENDENTS_OF_BUCKET, NULL},
    {"s3-keys", "s3 key", DEPENDENTS_OF_S3_KEY, find_s3_key},
    {"users", "user", DEPENDENTS_OF_USER, find_user},
};

/* ---- Handlers ---- */

/*
 * A deletion follows this request, and must reach a lagging node before that catches up: only then can
 * the node tell that the name was reused (admin/subject.h). So this never waits for a leader.
 */
static void answer_for_collection(struct admin_op *op)
{
    const struct collection *c = collections;

    while (!route_is_in(op->route, c->name))
        c++;
    op->has_looked = true;
    const struct dependents_subject subject = {c->of, .id = c->find != NULL ? c->find(op) : 0,
                                               .name = op->name};
    const bool can_ask = op->state == ADMIN_SAY || meta_hears_leader(op->admin->config.meta);
    if (c->find != NULL && subject.id == 0)
        admin_answer_not_found(op, c->noun);
    else if (!can_ask || !dependents_need_survey(&subject) || admin_has_surveyed_clients(op, c->of))
        admin_answer(op, 200, admin_dependents(op, &subject));
}

static void answer_for_cluster(struct admin_op *op)
{
    const struct dependents_subject subject = {.of = DEPENDENTS_OF_CLUSTER};

    if (admin_has_surveyed_clients(op, subject.of))
        admin_answer(op, 200, admin_dependents(op, &subject));
}

static void answer_for_protocol(struct admin_op *op)
{
    const bool is_console = strcmp(op->name, "console") == 0;
    const struct dependents_subject subject = {
        is_console ? DEPENDENTS_OF_CONSOLE : DEPENDENTS_OF_PROTOCOL, .name = op->name};
    struct problem p;

    if (!is_console && field_choice("nbd|nvme|nfs|s3", op->name) < 0) {
        problem_set(&p, PROBLEM_USAGE, "usage", "\"%.100s\" is not a protocol", op->name);
        problem_action(&p, "use nbd, nvme, nfs, s3 or console");
        admin_answer_problem(op, &p);
    } else if (admin_has_surveyed_clients(op, subject.of)) {
        admin_answer(op, 200, admin_dependents(op, &subject));
    }
}

static void answer_for_node(struct admin_op *op)
{
    const struct map_node *n = admin_find_node(op->admin->map, op->name);

    if (n == NULL)
        admin_answer_not_found(op, "node");
    else if (admin_has_surveyed_clients(op, DEPENDENTS_OF_NODES))
        admin_answer(op, 200, admin_dependents_of_node(op, n));
}

/* ---- Routes ---- */

#define DEPENDENTS(path, role, scope, name, what)                                    \
    ROUTE(GET, path, role, scope, NO_EVENT), .id = "list" name "Dependents",         \
                                             .summary = "List who depends on " what, \
                                             .returns = "Dependents", .returns_no_secret = true

#define BY_COLLECTION .start = answer_for_collection, .finish = answer_for_collection

const struct route dependents_routes[] = {
    {DEPENDENTS("dependents", ROLE_VIEWER, SCOPE_CLOSED, "Cluster", "the cluster"),
     .start = admin_catch_up, .finish = answer_for_cluster},
    {DEPENDENTS("nodes/{name}/dependents", ROLE_VIEWER, SCOPE_CLOSED, "Node", "a node"),
     .start = admin_catch_up, .finish = answer_for_node},
    {DEPENDENTS("protocols/{name}/dependents", ROLE_VIEWER, SCOPE_CLOSED, "Protocol",
                "a protocol's ports"),
     .tag = "dependents", .start = admin_catch_up, .finish = answer_for_protocol},
    {DEPENDENTS("hosts/{name}/dependents", ROLE_VIEWER, SCOPE_CLOSED, "Host", "a client host"),
     BY_COLLECTION},
    {DEPENDENTS("pools/{name}/dependents", ROLE_ADMIN, SCOPE_CLOSED, "Pool", "a pool"),
     BY_COLLECTION},
    {DEPENDENTS("images/{name}/dependents", ROLE_VIEWER, SCOPE_IMAGE, "Image", "an image"),
     BY_COLLECTION},
    {DEPENDENTS("snapshots/{name}/dependents", ROLE_VIEWER, SCOPE_SNAPSHOT, "Snapshot",
                "a snapshot"),
     BY_COLLECTION},
    {DEPENDENTS("volumes/{name}/dependents", ROLE_VIEWER, SCOPE_VOLUME, "Volume", "a volume"),
     BY_COLLECTION},
    {DEPENDENTS("exports/{name}/dependents", ROLE_VIEWER, SCOPE_EXPORT, "Export", "an export"),
     BY_COLLECTION},
    {DEPENDENTS("buckets/{name}/dependents", ROLE_OPERATOR, SCOPE_CLOSED, "Bucket", "a bucket"),
     BY_COLLECTION},
    {DEPENDENTS("s3-keys/{name}/dependents", ROLE_OPERATOR, SCOPE_CLOSED, "S3Key", "an S3 key"),
     BY_COLLECTION},
    {DEPENDENTS("users/{name}/dependents", ROLE_ADMIN, SCOPE_CLOSED, "User", "a user's token"),
     BY_COLLECTION},
    {0},
};
