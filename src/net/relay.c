/*
 * Decides whether a call is lent, and to which relay (relay.h). Relays are started when the first
 * call needs them. Everything here runs on the owner's loop, except resolve_as_owner().
 */

#include "net/relay.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/log.h"
#include "io/loop_child.h"
#include "net/relay_internal.h"
#include "net/relay_pace.h"

#define PERIOD_NS (RELAY_PERIOD_MS * NS_PER_MS)

struct relays {
    struct net *owner;
    struct relay_config config;
    uint32_t count;       /* in use in this period */
    uint32_t addresses;   /* how often one got its first ticket */
    uint32_t connections; /* the bits in `relays` of the owner's connections */
    uint64_t period_ns;   /* when it began */
    int64_t work_ns;      /* of the owner's loop at that time */
    struct relay *list[RELAYS_MAX];
};

void relays_open(struct net *owner, const struct relay_config *config)
{
    check(owner->relays == NULL && config->count <= RELAYS_MAX && !net_serves_disk(owner));
    if (config->count == 0)
        return;
    owner->relays = mem_zalloc(sizeof(*owner->relays));
    owner->relays->owner = owner;
    owner->relays->config = *config;
}

void relays_close(struct net *owner)
{
    struct relays *all = owner->relays;

    for (uint32_t i = 0; all != NULL && i < RELAYS_MAX; i++) {
        struct relay *r = all->list[i];
        if (r == NULL)
            continue;
        if (all->config.sibling == NULL)
            net_destroy(r->net);
        relay_deinit(r);
        free(r);
    }
    free(all);
}

/* ---- Starting a relay ---- */

/* A child has no map. It connects to the address that came with the last loan for this peer. */
static int resolve_as_owner(void *arg, net_endpoint peer, struct loop_addr *out)
{
    *out = peer_get(arg, peer)->lending.owner_addr;
    return 0;
}

/* The child's net has the owner's identity, and so its history. It reports no lost peers (N3). */
static int child_net_create(const struct net *owner, uint32_t index, struct net **out)
{
    struct net_config config = {
        .identity = owner->config.identity,
        .self = owner->config.self,
        .incarnation = owner->config.incarnation,
        .resolve = resolve_as_owner,
    };
    char name[24];

    config.identity.rdma = NULL;
    snprintf(name, sizeof(name), "skerry.net%u", index + 1);
    int error = loop_child_start(net_loop(owner), name, &config.loop);
    if (error == 0)
        error = net_create(&config, out);
    if (error == 0)
        (*out)->config.arg = *out;
    return error;
}

/* Returns NULL if there are not enough resources. Then only the relays before this one are used. */
static struct relay *relay_start(struct relays *all, uint32_t index)
{
    const struct relay_config *config = &all->config;
    struct net *net = NULL;
    int error = 0;

    if (config->sibling != NULL)
        net = config->sibling(config->arg, index);
    else
        error = child_net_create(all->owner, index, &net);
    if (error != 0) {
        log_warn("net", "cannot start another network loop self=%s error=%d", all->owner->name,
                 error);
        all->config.count = all->count = index;
        return NULL;
    }
    all->list[index] = mem_alloc_aligned(sizeof(struct relay), RELAY_CACHE_LINE);
    relay_init(all->list[index], all->owner, net);
    return all->list[index];
}

/* ---- How many are used ---- */

/* Adds the load of one thread, and remembers its CPU time for the next period. */
static void load_add(struct relay_load *load, int64_t *seen_ns, int64_t work_ns, uint64_t period_ns)
{
    const uint64_t spent_ns = work_ns > *seen_ns ? (uint64_t)(work_ns - *seen_ns) : 0;
    const uint32_t percent = (uint32_t)(100 * MIN(spent_ns, period_ns) / period_ns);

    *seen_ns = work_ns;
    load->busiest = MAX(load->busiest, percent);
    load->total += percent;
}

static void relays_begin_period(struct relays *all, uint64_t now)
{
    const uint64_t period_ns = now - all->period_ns;
    struct relay_load load = {0};

    load_add(&load, &all->work_ns, loop_work_ns(net_loop(all->owner)), period_ns);
    for (uint32_t i = 0; i < all->count; i++) {
        struct relay *r = all->list[i];
        if (r != NULL)
            load_add(&load, &r->work_seen_ns,
                     atomic_load_explicit(&r->work_ns, memory_order_relaxed), period_ns);
    }
    all->period_ns = now;
    all->count =
        all->config.is_eager ? all->config.count : relay_pace(all->count, all->config.count, load);
    if (all->count > 0)
        atomic_store_explicit(&all->owner->lends_until_ns, now + 2 * PERIOD_NS,
                              memory_order_relaxed);
}

/* ---- Which one gets a call ---- */

/*
 * A connection's relay is its ticket modulo the number of relays. The loops of a node get consecutive
 * tickets, and so do the first loops of all nodes. So one node, which may get all reads, is spread too.
 */
static uint32_t ticket_of(struct relays *all, struct conn *c)
{
    uint32_t last = 0;

    if (c->relay_ticket != 0)
        return c->relay_ticket;
    list_for_each (pos, &all->owner->hub->conns) {
        const struct conn *other = container_of(pos, struct conn, link);
        if (loop_addr_equal(&other->addr, &c->addr))
            last = MAX(last, other->relay_ticket);
    }
    c->relay_ticket = last != 0 ? last + 1 : ++all->addresses;
    return c->relay_ticket;
}

/*
 * Whenever the number of relays changes, most links get another one, and the old relay's stays open
 * for a while. At the limit, a link keeps a relay that it has had. Returns false if it has none (N8).
 */
static bool relay_choose(struct relays *all, struct conn *c, uint32_t *index)
{
    const uint32_t max = all->config.connections_max;

    *index = ticket_of(all, c) % all->count;
    if ((c->relays & 1u << *index) != 0)
        return true;
    if (max == 0 || all->connections < max) {
        all->connections++;
        c->relays |= 1u << *index;
        return true;
    }
    for (*index = all->count; (*index)-- > 0;) {
        if ((c->relays & 1u << *index) != 0)
            return true;
    }
    return false;
}

void relays_forget(const struct conn *c)
{
    if (c->relays != 0)
        c->net->relays->connections -= (uint32_t)__builtin_popcount(c->relays);
}

/* Calls within the process need no socket, and those over RDMA are not copied. So neither is lent. */
static bool peer_suits(const struct peer *p, uint64_t now)
{
    return p->channel != NULL && p->channel->conn->stage.rdma == NULL && peer_local(p) == NULL &&
           now >= p->lending.paused_until_ns;
}

bool relay_offer(struct net *owner, struct rpc_call *c, const struct relay_work *work)
{
    struct relays *all = owner->relays;

    if (all == NULL)
        return false;
    const uint64_t now = loop_turn_ns(net_loop(owner));
    if (now >= all->period_ns + PERIOD_NS)
        relays_begin_period(all, now);
    if (all->count == 0)
        return false;

    struct peer *p = peer_get(owner, c->to);
    uint32_t index;
    if (!peer_suits(p, now) || p->calls >= NET_CALLS_MAX ||
        !relay_choose(all, p->channel->conn, &index))
        return false;
    struct relay *r = all->list[index] != NULL ? all->list[index] : relay_start(all, index);
    if (r == NULL || now < atomic_load_explicit(&r->net->lends_until_ns, memory_order_relaxed))
        return false;
    call_open(owner, c, p);
    relay_lend(r, c, work);
    return true;
}
