#include "meta/stop.h"

enum stop_phase stop_phase_of(const struct map *m, uint32_t node, uint32_t incarnation)
{
    const struct map_node *n = m != NULL ? map_node(m, node) : NULL;

    return n != NULL && n->incarnation == incarnation ? (enum stop_phase)n->stop_phase : STOP_NONE;
}

bool stop_all_reached(const struct map *m, enum stop_phase phase,
                      bool (*is_up)(void *arg, uint32_t node), void *arg)
{
    for (const struct map_node *n = m->nodes; n < m->nodes + m->nodes_count; n++) {
        if (n->stop_phase != STOP_NONE && n->stop_phase < phase && is_up(arg, n->id))
            return false;
    }
    return true;
}

/* Firewalls refuse connections too. A node that has accepted the order is known to be exiting; for any
 * other, the end of our connections must agree with the refusal (refusals.c). */
enum stop_verdict stop_judge(enum stop_phase phase, const struct stop_probe *probe)
{
    if (probe->is_answered)
        return STOP_VERDICT_RUNNING;
    if (!probe->is_refused || probe->presence == NET_CONNECTED)
        return STOP_VERDICT_UNREACHABLE;
    if (phase == STOP_VOLUMES_DONE)
        return STOP_VERDICT_STOPPED;
    if (phase >= STOP_ACCEPTED || (probe->presence == NET_ABSENT && !probe->may_be_firewall))
        return STOP_VERDICT_DOWN;
    return STOP_VERDICT_UNREACHABLE;
}
