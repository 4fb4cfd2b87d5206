/*
 * The set of nodes that were removed from the cluster. Handshakes from and to such a node are
 * refused, and its connections are closed. The check uses the node ID that a peer claims in its
 * HELLO, which only host keys prove (net/trust.h).
 *
 * One object serves all RPC endpoints of a process, on any thread. Node IDs are never reused.
 */

#ifndef NET_REMOVED_H
#define NET_REMOVED_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { NET_NODES_MAX = 4096, NET_REMOVED_WORDS = NET_NODES_MAX / 64 + 1 };

struct net_removed {
    _Atomic uint64_t words[NET_REMOVED_WORDS]; /* a bit for each number; all zero: nobody */
};

static inline void net_removed_add(struct net_removed *r, uint32_t node)
{
    if (node <= NET_NODES_MAX)
        atomic_fetch_or(&r->words[node / 64], UINT64_C(1) << node % 64);
}

/* NULL: nobody was. */
static inline bool net_removed_has(const struct net_removed *r, uint32_t node)
{
    return r != NULL && node <= NET_NODES_MAX &&
           (atomic_load_explicit(&r->words[node / 64], memory_order_relaxed) >> node % 64 & 1) != 0;
}

#endif /* NET_REMOVED_H */
