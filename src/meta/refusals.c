/*
 * Decides whether a refused connection means that a node's process has exited. Usually it does, and
 * then nobody waits for the read leases of its OSDs (R7 in docs/design/DESIGN.md). But firewalls
 * and proxies refuse too, so a refusal only counts if the state of our earlier connections with the
 * node agrees. A node that stays up and keeps refusing is behind a broken link.
 */

#include "meta/internal.h"

enum {
    REFUSALS_BLOCKED_MS = 2000, /* longer than a process outlives its listener */
    REFUSALS_GAP_MS = 3000,     /* longer than the net's back-off */
};

static bool refusals_go_on(const struct meta_refusals *r, uint64_t now)
{
    return r->last_ns != 0 && now - r->last_ns <= REFUSALS_GAP_MS * NS_PER_MS;
}

bool meta_may_have_exited(struct meta *m, uint32_t node)
{
    if (node == m->config.node || node > META_NODES_MAX)
        return false;
    const struct meta_refusals *r = &m->refusals[node];
    if (r->is_blocked && refusals_go_on(r, loop_now(m->config.loop)))
        return false; /* it also refused while it ran */
    return net_presence(m->config.net, node) == NET_ABSENT;
}

void meta_note_refusal(struct meta *m, uint32_t node)
{
    const uint64_t now = loop_now(m->config.loop);

    if (node > META_NODES_MAX)
        return;
    struct meta_refusals *r = &m->refusals[node];
    const bool is_connected = net_presence(m->config.net, node) == NET_CONNECTED;
    /* A dead node still counts as up for a while. */
    const uint64_t doubt_ms =
        REFUSALS_BLOCKED_MS + (is_connected ? 0 : 2 * m->config.down_after_ms);

    if (!refusals_go_on(r, now))
        *r = (struct meta_refusals){.first_ns = now};
    r->last_ns = now;
    if (!is_connected && !meta_node_is_up(m, node)) {
        r->first_ns = now;
    } else if (now - r->first_ns >= doubt_ms * NS_PER_MS) {
        r->is_blocked = true;
        meta_miss(m, node, now);
    }
}
