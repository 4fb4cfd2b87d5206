/*
 * Moves a volume to another owner, and answers once that node serves it.
 *
 *   START --> COMMAND (the map names the node) --> ASK (until that node answers for the volume)
 */

#include "admin/internal.h"

#include <errno.h>

#include "admin/json.h"
#include "meta/sites.h"
#include "volume/damage.h"

enum { MOVE_SERVED_MS = 15000 };

/* ---- Refusals ---- */

/* The leader would take the volume away from such a node again. */
static bool is_witness(const struct map *m, const struct map_pool *pool, const struct map_node *n)
{
    struct sites s;

    if (!sites_init(&s, m, pool))
        return false;
    const bool is_outside = sites_find(&s, n->location) == SITE_NONE;
    sites_deinit(&s);
    return is_outside;
}

static bool node_can_own(const struct admin *a, const struct map_pool *pool,
                         const struct map_node *n, struct problem *p)
{
    const char *what = !a->config.node_is_up(a->config.arg, n->id) ? "is down"
                       : n->leaving                                ? "is drained"
                       : is_witness(a->map, pool, n) ? "is in neither site of the volume's pool"
                                                     : NULL;

    if (what == NULL)
        return true;
    problem_set(p, PROBLEM_SAFETY, "node_not_ready", "node %.128s %s", n->name, what);
    problem_action(p, "choose another one from skerry node list");
    return false;
}

static bool pool_is_blocked(const struct map *m, const struct map_pool *pool)
{
    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        if (g->id >> 32 == pool->id && status_of_pg(m, pool, g) == STATUS_PG_BLOCKED)
            return true;
    }
    return false;
}

/* Its owner may still serve from its cache what another node could not open. */
static bool volume_can_move(const struct admin *a, const struct map_pool *pool,
                            const struct map_volume *v, struct problem *p)
{
    const struct map *m = a->map;
    const uint64_t now_ms = loop_wall_ms(a->config.loop);
    const char *why =
        pool_is_blocked(m, pool)                    ? "its pool has blocked placement groups"
        : map_image_is_held(map_image(m, v->image)) ? "it is demoted, or about to change its pool"
        : damage_is_marked(m, DAMAGE_SALVAGING, v->id, now_ms) ? "it is being salvaged"
        : damage_is_marked(m, DAMAGE_FOUND, v->id, now_ms)     ? "its database is damaged"
                                                               : NULL;

    if (why == NULL)
        return true;
    problem_set(p, PROBLEM_SAFETY, "volume_not_ready", "volume %.128s cannot move now", v->name);
    problem_why(p, "%s, so a new owner might not serve it", why);
    problem_action(p, "see skerry status, and try again once that is over");
    return false;
}

/* ---- The move ---- */

static void admin_volume_move(struct admin_op *op)
{
    if (admin_look_first(op))
        return;
    const struct map *m = op->admin->map;
    const char *name = body_text(op->body, "node");
    const struct map_node *n = admin_find_node(m, name);
    const struct map_volume *v = map_volume_by_name(m, op->name);
    const struct map_image *image = v != NULL ? map_image(m, v->image) : NULL;
    const struct map_pool *pool = image != NULL ? map_pool(m, image->pool) : NULL;
    struct problem p;

    if (pool == NULL) {
        admin_answer_not_found(op, "volume");
    } else if (n == NULL) {
        problem_set(&p, PROBLEM_NOT_FOUND, "node_not_found", "there is no node \"%.128s\"", name);
        admin_suggest(m, "node", name, &p);
        admin_answer_problem(op, &p);
    } else if (!node_can_own(op->admin, pool, n, &p) || !volume_can_move(op->admin, pool, v, &p)) {
        admin_answer_problem(op, &p);
    } else {
        op->move.volume = v->id;
        op->move.node = n->id;
        op->u.call.command =
            (struct meta_command){.kind = META_VOLUME_MOVE, .volume_move = {v->id, n->id}};
        admin_submit(op);
    }
}

static void answer_not_served(struct admin_op *op, const struct map_volume *v)
{
    const char *node = body_text(op->body, "node");
    struct problem p;

    if (v->owner == op->move.node || op->admin->map->revision < op->move.revision) {
        problem_set(&p, PROBLEM_TIMED_OUT, "timed_out",
                    "volume %.128s was given to node %.128s, which does not serve it yet", v->name,
                    node);
        problem_action(&p, "see skerry status and that node's log, or move the volume elsewhere");
    } else {
        problem_set(&p, PROBLEM_FAILED, "move_undone",
                    "node %.128s could not take or keep volume %.128s", node, v->name);
        problem_why(&p, "that node has failed, has broken links or was drained, or somebody else "
                        "moved the volume");
        problem_action(&p, "see skerry status, and try again");
    }
    admin_answer_problem(op, &p);
}

/* A gateway whose map is behind may still get an answer from the last owner, or not know the volume. */
static void admin_volume_moved(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct map_volume *v = map_volume(m, op->move.volume);
    const struct volume_call *call = op->state == ADMIN_ASK ? &op->u.ask.call : NULL;
    const uint64_t now_ms = loop_now(op->admin->config.loop) / NS_PER_MS;

    if (call == NULL) {
        op->move.revision = op->u.call.result.revision;
        op->move.deadline_ms = now_ms + MOVE_SERVED_MS;
    }
    if (v == NULL) {
        admin_answer_not_found(op, "volume");
        return;
    }
    const bool is_named = v->owner == op->move.node;
    const bool may_ask = call == NULL || call->result == 0 || call->result == -ENOENT;
    if (is_named && call != NULL && call->result == 0 && call->owner_node == op->move.node)
        admin_answer(op, 200, admin_json_volume(m, v));
    else if (is_named && may_ask && now_ms < op->move.deadline_ms)
        admin_volume_ask(op, v, false, op->move.deadline_ms - now_ms);
    else
        answer_not_served(op, v);
}

/* ---- Routes ---- */

static const struct field move_fields[] = {
    {"node", FIELD_STRING, .is_required = true, .text = "the name of its new owner"},
    {0},
};

const struct route owner_routes[] = {
    {ROUTE(POST, "volumes/{name}/move", ROLE_OPERATOR, SCOPE_CLOSED, "moved volume"),
     .event_flags = EVENT_BODY, .id = "moveVolume", .summary = "Move a volume to another owner",
     .body = move_fields, .returns = "Volume", .start = admin_volume_move,
     .finish = admin_volume_moved},
    {0},
};
