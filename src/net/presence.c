/*
 * net_presence(): infers whether a node's process is running from the connections between our
 * endpoint and that node's control endpoint, in both directions.
 *
 * When a process exits, its kernel closes all its connections: those with unread data by a reset,
 * and the others by an orderly shutdown. A firewall leaves some open, or resets them all.
 */

#include <errno.h>

#include "net/internal.h"

#define PRESENCE_EXIT_NS (1 * NS_PER_S) /* the connections of a process end within this time */

/* NULL: the other end is not a node's control endpoint. */
static struct peer *presence_peer(const struct conn *c)
{
    if (net_endpoint_kind(c->remote) != NET_CONTROL || c->remote_node == 0)
        return NULL;
    return peer_get(c->net, net_endpoint_make(NET_CONTROL, c->remote_node));
}

void presence_add(const struct conn *c)
{
    struct peer *p = presence_peer(c);

    if (p != NULL)
        p->presence = (struct presence){.conns = p->presence.conns + 1};
}

void presence_note_end(const struct conn *c, int64_t result)
{
    struct peer *p = presence_peer(c);

    if (p != NULL && result == 0)
        p->presence.closed_ns = loop_now(net_loop(c->net));
    else if (p != NULL && result == -ECONNRESET)
        p->presence.reset_ns = loop_now(net_loop(c->net));
}

void presence_remove(const struct conn *c)
{
    struct peer *p = presence_peer(c);

    /* Refusals have proven nothing so far. The next one may, so it is not left to the back-off. */
    if (p != NULL && --p->presence.conns == 0 && p->state == PEER_BACKOFF)
        peer_kick(p);
}

enum net_presence net_presence(struct net *n, uint32_t node)
{
    const struct presence *p = &peer_get(n, net_endpoint_make(NET_CONTROL, node))->presence;
    const bool was_closed = p->closed_ns != 0 && p->closed_ns + PRESENCE_EXIT_NS >= p->reset_ns &&
                            p->closed_ns <= p->reset_ns + PRESENCE_EXIT_NS;

    if (p->conns > 0)
        return NET_CONNECTED;
    return p->reset_ns != 0 && !was_closed ? NET_RESET : NET_ABSENT;
}
