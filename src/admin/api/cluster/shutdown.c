#include "admin/api/cluster/shutdown.h"

#include <stdio.h>
#include <stdlib.h>

#include "admin/api/cluster/stop_keys.h"
#include "admin/internal.h"
#include "meta/map/map_coverage.h"

/* What the request keeps while the nodes stop. */
struct shutdown {
    char by[META_NAME_MAX];
    uint32_t pgs_degraded;
    bool is_ordered;
    char warning[STOP_WARNING_MAX];
};

/* NULL unless something will start the nodes again at once. */
static const char *restart_warning(void)
{
    return getenv("KUBERNETES_SERVICE_HOST") != NULL
               ? "Kubernetes restarts the nodes at once, so the cluster will not stay stopped"
               : NULL;
}

static uint32_t count_degraded(const struct map *m)
{
    uint32_t count = 0;

    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        count += pool != NULL && map_coverage(m, pool, g).missing > 0;
    }
    return count;
}

/* ---- The order ---- */

static void ask_for_confirmation(struct admin_op *op)
{
    char buf[STOP_WARNING_MAX];
    const char *warning = admin_stop_keys_warning(op, restart_warning(), buf);
    struct problem p;

    problem_set(&p, PROBLEM_SAFETY, "needs_yes", "this stops every node of the cluster%s%s",
                warning != NULL ? "; " : "", warning != NULL ? warning : "");
    problem_why(&p, "all clients wait until the nodes are started again");
    problem_action(&p, "stop the clients first, then add --yes");
    admin_answer_problem(op, &p);
}

static void submit_order(struct admin_op *op)
{
    const struct admin *a = op->admin;
    const struct map_node *self = map_node(a->map, a->config.node);
    struct shutdown *s = admin_memory(op, sizeof(*s));
    const char *user = op->req->by;

    snprintf(s->by, sizeof(s->by), "%.40s%s%.70s", user, user[0] != '\0' ? " at " : "",
             a->config.node_name);
    op->u.call.command = (struct meta_command){
        .kind = META_CLUSTER_STOP,
        .cluster_stop = {a->config.node, self != NULL ? self->incarnation : 0, s->by}};
    s->pgs_degraded = count_degraded(a->map);
    admin_stop_keys_warning(op, restart_warning(), s->warning);
    op->outlasts_stop = true;
    op->is_unchanged = true; /* the command records the event, while there still is a quorum */
    admin_submit(op);
}

static void shutdown_start(struct admin_op *op)
{
    if (!admin_stop_keys_are_tried(op, "") || admin_look_first(op) || admin_stop_keys_refuse(op))
        return;
    if (body_flag(op->body, "yes"))
        submit_order(op);
    else
        ask_for_confirmation(op);
}

/* Runs once the order is committed, and again with each map, until shutdown_answer() ends the request. */
static void shutdown_wait(struct admin_op *op)
{
    struct loop *loop = op->admin->config.loop;
    const struct map_node *self = map_node(op->admin->map, op->admin->config.node);
    struct shutdown *s = op->memory;
    struct problem p;

    if (!s->is_ordered) {
        s->is_ordered = true;
        op->timed_out = false;
        loop_timer_start(loop, &op->timer, loop_now(loop) + SHUTDOWN_ANSWER_S * NS_PER_S);
    }
    if (!op->timed_out &&
        (!admin_shows_result(op) || (self != NULL && self->stop_phase != STOP_NONE)))
        return;
    problem_set(&p, PROBLEM_FAILED, "stop_unconfirmed",
                "the stop was ordered, but this node has not stopped");
    problem_why(&p, "it lost contact with the leader, or the cluster has been started again since");
    problem_action(&p, "see which nodes run with skerry status, then repeat the command; without a "
                       "quorum, stop each with systemctl stop skerry");
    admin_answer_problem(op, &p);
}

/* ---- The outcome ---- */

static struct admin_op *waiting_op(struct admin *a)
{
    list_for_each (link, &a->ops) {
        struct admin_op *op = container_of(link, struct admin_op, link);
        if (op->outlasts_stop && op->req != NULL)
            return op;
    }
    return NULL;
}

bool shutdown_is_awaited(struct admin *a)
{
    return waiting_op(a) != NULL;
}

static void add_node(json_t *nodes, const struct map *m, uint32_t id, const char *state)
{
    const struct map_node *n = map_node(m, id);

    if (n != NULL)
        json_array_append_new(nodes, json_pack("{s:s, s:s}", "name", n->name, "state", state));
}

void shutdown_answer(struct admin *a, const struct shutdown_node *others, uint32_t count)
{
    static const char *const states[] = {[STOP_VERDICT_UNREACHABLE] = "unreachable",
                                         [STOP_VERDICT_RUNNING] = "running",
                                         [STOP_VERDICT_DOWN] = "down",
                                         [STOP_VERDICT_STOPPED] = "stopped"};
    struct admin_op *op = waiting_op(a);
    bool ok = true;

    if (op == NULL)
        return;
    const struct shutdown *s = op->memory;
    json_t *nodes = json_array();
    add_node(nodes, a->map, a->config.node, "stopping");
    for (uint32_t i = 0; i < count; i++) {
        add_node(nodes, a->map, others[i].id, states[others[i].verdict]);
        ok = ok && stop_is_confirmed(others[i].verdict);
    }
    admin_answer(op, 200,
                 json_pack("{s:b, s:o, s:I, s:s?}", "ok", ok, "nodes", nodes, "pgs_degraded",
                           (json_int_t)s->pgs_degraded, "warning",
                           s->warning[0] != '\0' ? s->warning : NULL));
}

/* ---- Routes ---- */

static const struct field shutdown_fields[] = {
    {"yes", FIELD_BOOLEAN, .text = "confirm that all clients lose their storage", .flag = "--yes"},
    {0},
};

const struct route shutdown_routes[] = {
    {ROUTE(POST, "shutdown", ROLE_ADMIN, SCOPE_CLOSED, "stopped the cluster"), .id = "stopCluster",
     .summary = "Stop all nodes in order", .tag = "nodes", .body = shutdown_fields,
     .body_is_optional = true, .returns = "Shutdown", .start = shutdown_start,
     .finish = shutdown_wait},
    {0},
};
