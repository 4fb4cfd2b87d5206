#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/log.h"
#include "io/allocator.h"
#include "net/budget.h"
#include "net/internal.h"
#include "net/trust.h"

enum {
    CALLS_EXPECTED = 4096, /* the hash grows beyond, once */
    PEERS_EXPECTED = 64,
};

const char *net_endpoint_str(net_endpoint e, char dst[NET_ENDPOINT_STR])
{
    static const char *const kinds[] = {"none", "control", "osd", "client", "joiner", "volumes"};
    unsigned kind = (unsigned)(e >> 56);

    snprintf(dst, NET_ENDPOINT_STR, "%s.%" PRIu64, kind < COUNT_OF(kinds) ? kinds[kind] : "none",
             net_endpoint_id(e));
    return dst;
}

static void intake_init(struct intake *in, struct net *n, const struct net_budget *budget)
{
    in->net = n;
    in->channel_requests_max = budget->channel_requests;
    credit_pool_init(&in->credit, MAX(budget->class_bytes, CREDIT_COST_MAX));
    pool_init(&in->requests, budget->class_requests, sizeof(struct request), 64);
    arena_init(&in->arena, budget->class_bytes / ARENA_PAGE);
    for (int i = 0; i < LINE_COUNT; i++)
        list_init(&in->lines[i]);
}

/* A net without a handler, such as a child loop's, only makes calls. It needs no memory for requests. */
static void net_init_limits(struct net *n)
{
    static const struct net_budget least = {
        .class_requests = 1, .class_bytes = ARENA_PAGE, .reply_bytes = ARENA_PAGE};
    const struct net_budget budget =
        n->config.handle != NULL ? net_budget(n->config.requests_max, n->config.data_buffers)
                                 : least;

    for (int i = 0; i < INTAKE_COUNT; i++)
        intake_init(&n->intakes[i], n, &budget);
    arena_init(&n->replies, budget.reply_bytes / ARENA_PAGE);
}

/* A welcomed connection belongs to this net now; the handshake's memory goes back to the
 * acceptor. */
static void net_take_arrival(struct net *n, struct arrival *a)
{
    struct shake *s = a->shake;

    a->refused = n->conns_incoming >= NET_CONNS_MAX || net_has_left(n, s->hello.target) ||
                 (!hello_makes_link(&s->hello) && !trust_may_call(n, s->hello.from, s->hello.node));
    if (a->refused) {
        stage_move(&s->stage, a->home);
    } else {
        hello_decide(&s->hello, HELLO_OK, n->config.identity.node, n->config.incarnation);
        if (s->hello.features & HELLO_RDMA)
            stage_rdma_start(&s->stage, &n->hub->rdma, true, NULL);
        else if (s->hello.features & HELLO_SHARED)
            stage_shm_start(&s->stage, &n->hub->shm, &s->hello);
        conn_create(n, s, NULL);
    }
    a->msg.run = a->returned;
    loop_post(a->home, &a->msg);
}

static void net_step(struct task *task)
{
    struct net *n = container_of(task, struct net, task);
    struct list *link;

    while ((link = list_pop(&n->arrivals)) != NULL)
        net_take_arrival(n, container_of(link, struct arrival, link));
    local_serve(n);
}

static void net_on_arrival(struct loop_msg *msg)
{
    struct arrival *a = container_of(msg, struct arrival, msg);

    list_push(&a->net->arrivals, &a->link);
    loop_wake(net_loop(a->net), &a->net->task);
}

void net_arrive(struct net *n, struct arrival *a)
{
    a->net = n;
    a->msg.run = net_on_arrival;
    list_init(&a->link);
    loop_post(net_loop(n), &a->msg);
}

static void net_add_arena(struct net *n, const struct arena *a)
{
    const size_t len = (size_t)a->pages * ARENA_PAGE;

    if (net_serves_disk(n))
        allocator_prefer_huge_pages(a->memory, len);
    net_add_memory(n, a->memory, len);
}

int net_create(const struct net_config *config, struct net **out)
{
    check(config->loop != NULL);

    struct net *n = mem_zalloc(sizeof(*n));
    n->config = *config;
    task_init(&n->task, net_step);
    list_init(&n->peers);
    list_init(&n->arrivals);
    local_init(n);
    hash_init(&n->peers_by_endpoint, PEERS_EXPECTED);
    hash_init(&n->calls_by_id, CALLS_EXPECTED);
    net_init_limits(n);
    hub_join(n);
    for (int i = 0; i < INTAKE_COUNT; i++)
        net_add_arena(n, &n->intakes[i].arena);
    net_add_arena(n, &n->replies);
    net_endpoint_str(config->self, n->name);
    *out = n;
    return 0;
}

void net_destroy(struct net *n)
{
    struct list *link;

    hub_leave(n);
    while ((link = list_pop(&n->peers)) != NULL)
        peer_destroy(container_of(link, struct peer, link));
    local_deinit(n);
    relays_close(n);
    for (int i = 0; i < INTAKE_COUNT; i++) {
        pool_deinit(&n->intakes[i].requests);
        arena_deinit(&n->intakes[i].arena);
    }
    arena_deinit(&n->replies);
    hash_deinit(&n->calls_by_id);
    hash_deinit(&n->peers_by_endpoint);
    free(n);
}

void net_add_memory(struct net *n, void *base, size_t len)
{
    rdma_memory_add(&n->hub->rdma.memory, base, len);
}

void net_set_incarnation(struct net *n, uint32_t incarnation)
{
    n->config.incarnation = incarnation;
    hub_tell_incarnation(n->hub, n);
}

uint64_t net_history(const struct net *n)
{
    return n->config.identity.history;
}

void net_withdraw(struct net *n)
{
    atomic_store(&n->withdrawn, true);
}

void net_serve_again(struct net *n)
{
    atomic_store(&n->withdrawn, false);
}

void net_rename(struct net *n, net_endpoint self)
{
    check(atomic_load(&n->withdrawn));
    list_for_each (pos, &n->peers)
        peer_give_up(container_of(pos, struct peer, link));
    hub_close_channels(n->hub, n);
    n->config.self = self;
    atomic_store(&n->renamed, self);
    net_endpoint_str(self, n->name);
    hub_announce(n->hub);
}

/* What siblings share counts once: a connection for the net that shook hands. */
void net_figures(const struct net *n, struct net_figures *out)
{
    const struct rdma_figures *r = &n->hub->rdma.figures;
    const bool is_first = n->hub->nets.next == &n->hub_link;

    *out = (struct net_figures){.sent_tcp = n->sent[0],
                                .sent_rdma = n->sent[1],
                                .received_tcp = n->received[0],
                                .received_rdma = n->received[1],
                                .placed = is_first ? r->fetched - r->fetched_spare : 0,
                                .shared = n->sent[STAGE_SHARED],
                                .lent = n->lent};
    list_for_each (pos, &n->hub->conns) {
        const struct conn *c = container_of(pos, struct conn, link);
        if (c->net != n)
            continue;
        if (stage_is_rdma(&c->stage))
            out->rdma++;
        else
            out->tcp++;
    }
}

#define OF(member) METRIC_OF(struct net_figures, member)

static const struct metric_field net_fields[] = {
    {"net_connections", METRIC_GAUGE, OF(tcp), .label = "transport", .value = "tcp",
     .help = "Connections to other nodes and native clients."},
    {"net_connections", METRIC_GAUGE, OF(rdma), .label = "transport", .value = "rdma"},
    {"net_sent_bytes_total", METRIC_COUNTER, OF(sent_tcp), .label = "transport", .value = "tcp",
     .help = "Bytes sent to other nodes and native clients."},
    {"net_sent_bytes_total", METRIC_COUNTER, OF(sent_rdma), .label = "transport", .value = "rdma"},
    {"net_received_bytes_total", METRIC_COUNTER, OF(received_tcp), .label = "transport",
     .value = "tcp", .help = "Bytes received from other nodes and native clients."},
    {"net_received_bytes_total", METRIC_COUNTER, OF(received_rdma), .label = "transport",
     .value = "rdma"},
    {"net_placed_bytes_total", METRIC_COUNTER, OF(placed),
     .help = "Bytes received by RDMA without a CPU copy."},
    {"net_shared_memory_bytes_total", METRIC_COUNTER, OF(shared),
     .help = "Bytes sent to clients on this host through shared memory."},
    {"net_lent_calls_total", METRIC_COUNTER, OF(lent),
     .help = "Requests that this loop has sent through other loops because it was busy."},
};

const struct metric_table net_metrics = {"Connections between nodes", "loop",
                                         sizeof(struct net_figures), net_fields,
                                         COUNT_OF(net_fields)};

uint64_t net_silent_ns(const struct net *n, net_endpoint peer)
{
    uint64_t least = UINT64_MAX;

    list_for_each (pos, &n->hub->conns) {
        const struct conn *c = container_of(pos, struct conn, link);
        const uint64_t silent = loop_now(n->config.loop) - c->received_ns;
        if ((c->remote == peer || link_serves(c, peer)) && c->state == CONN_OPEN && silent < least)
            least = silent;
    }
    return least;
}

void net_kick(struct net *n)
{
    list_for_each (pos, &n->peers)
        peer_kick(container_of(pos, struct peer, link));
}

void net_shut_out(struct net *n, uint32_t node)
{
    if (n->config.identity.removed != NULL)
        net_removed_add(n->config.identity.removed, node);
}
