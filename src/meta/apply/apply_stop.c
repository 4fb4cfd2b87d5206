/* The rules of an orderly stop of the whole cluster. meta/stop.h explains them. */

#include <errno.h>

#include "meta/state/state_internal.h"
#include "meta/stop.h"

static bool get_sender(struct meta_state *s, uint32_t node, uint32_t incarnation,
                       struct state_node *n, struct meta_result *r)
{
    if (state_node_get(s, node, n) && n->map.incarnation == incarnation)
        return true;
    meta_refuse(r, -ESTALE, REASON_OUTDATED, "node.%u has restarted or left since", node);
    return false;
}

static void set_phase(struct meta_state *s, struct state_node *n, enum stop_phase phase)
{
    n->map.stop_phase = (uint8_t)phase;
    state_node_put(s, n);
}

/* This also replaces the marks of nodes that have not returned from an earlier stop. */
void apply_cluster_stop(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_cluster_stop *stop = &c->cluster_stop;
    const struct meta_command event = {
        .time_ms = c->time_ms,
        .event_add = {.name = "change", .text = "stopped the cluster", .by = stop->by}};
    struct state_node n;

    if (!get_sender(s, stop->node, stop->incarnation, &n, r))
        return;
    /* Two nodes that each waited to see the other exit would both fail. */
    if (n.map.stop_phase != STOP_NONE) {
        meta_refuse(r, -EALREADY, REASON_OUTDATED, "the cluster is already stopping");
        return;
    }
    for (uint32_t id = 1; id <= s->cluster.node_last; id++) {
        if (state_node_get(s, id, &n))
            set_phase(s, &n, STOP_ORDERED);
    }
    apply_event_add(s, &event, r);
}

void apply_node_stop(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_stop *stop = &c->node_stop;
    struct state_node n;

    if (!get_sender(s, stop->node, stop->incarnation, &n, r))
        return;
    if (n.map.stop_phase == STOP_NONE)
        meta_refuse(r, -ECANCELED, REASON_OUTDATED, "node.%u has no order to stop", stop->node);
    else if (stop->phase > n.map.stop_phase)
        set_phase(s, &n, (enum stop_phase)stop->phase);
}

void apply_stop_on_restart(struct meta_state *s, uint32_t node)
{
    struct state_node n;

    if (!state_node_get(s, node, &n) || n.map.stop_phase == STOP_NONE)
        return;
    const bool is_resuming = n.map.stop_phase >= STOP_ACCEPTED;
    set_phase(s, &n, STOP_NONE);
    for (uint32_t id = 1; is_resuming && id <= s->cluster.node_last; id++) {
        if (state_node_get(s, id, &n) && n.map.stop_phase == STOP_ORDERED)
            set_phase(s, &n, STOP_NONE);
    }
}

static bool is_on_marked_node(struct meta_state *s, uint32_t osd)
{
    struct state_node n;
    struct map_osd o;

    return state_osd_get(s, osd, &o) && state_node_get(s, o.node, &n) &&
           n.map.stop_phase != STOP_NONE;
}

bool apply_stop_forbids(struct meta_state *s, const struct map_pg *g,
                        const struct meta_pg_change *c)
{
    uint32_t kept = 0;

    if (c->kind != META_PG_ACTIVATE && c->kind != META_PG_SHRINK)
        return false;
    for (uint32_t i = 0; i < c->set_count; i++)
        kept += map_pg_has(g, c->set[i]);
    for (uint32_t i = 0; kept < g->set_count && i < c->set_count; i++) {
        if (is_on_marked_node(s, c->set[i]))
            return true;
    }
    return false;
}
