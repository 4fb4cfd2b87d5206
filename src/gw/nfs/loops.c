/*
 * Spreads NFS connections over several event loops, and evicts an idle connection when all slots
 * are taken. Each loop has a server with its own buffers and cluster client. The first server, the
 * *front*, listens. It hands each connection to the server of its client's address, which never
 * changes (README.md, F8):
 *
 *   the front accepts --> the host's server serves --closed--> the front frees its memory and slot
 */

#include "base/crc32c.h"
#include "gw/nfs/internal.h"

/* ---- Hosts ---- */

/* Hosts are dealt out in turn, which a hash of a few addresses would not balance. A slot never changes, so hosts that
 * meet in one only share a loop. The front gets the last turn, since it has most other work. */
struct nfs_server *nfs_loops_route(struct nfs_loops *l, struct loop_addr *client,
                                   const struct loop_addr *local)
{
    const struct nfs_server *front = l->servers[0];

    if (front->is_local != NULL && front->is_local(client))
        memcpy(client->ip, local->ip, sizeof(client->ip));
    _Atomic uint8_t *slot = &l->hosts[crc32c(0, client->ip, sizeof(client->ip)) % NFS_HOST_SLOTS];
    if (atomic_load(slot) == 0) {
        const uint32_t index = (atomic_fetch_add(&l->turn, 1) + 1) % l->count;
        uint8_t none = 0; /* unless a datagram of this host has just come */
        atomic_compare_exchange_strong(slot, &none, (uint8_t)(index + 1));
    }
    return l->servers[atomic_load(slot) - 1];
}

bool nfs_loops_count_up(_Atomic uint32_t *count, uint32_t max)
{
    if (atomic_fetch_add(count, 1) < max)
        return true;
    atomic_fetch_sub(count, 1);
    return false;
}

/* ---- Connections ---- */

static void conn_send_to(struct nfs_conn *c, const struct nfs_server *to,
                         void (*run)(struct loop_msg *msg))
{
    c->moving.run = run;
    if (c->server == c->server->loops->servers[0])
        run(&c->moving);
    else
        loop_post(to->loop, &c->moving);
}

static void conn_on_arrival(struct loop_msg *msg)
{
    nfs_conn_start(container_of(msg, struct nfs_conn, moving));
}

void nfs_loops_hand_over(struct nfs_server *front, struct loop_conn *socket)
{
    struct nfs_conn *c = pool_get(&front->conns_pool);

    check(c != NULL); /* we accept only when there is room */
    memset(c, 0, offsetof(struct nfs_conn, iov));
    loop_conn_peer(socket, &c->address);
    loop_conn_local(socket, &c->local);
    c->local.port = 0;
    c->accepted = socket;
    c->opening = gw_server_opening(&front->base);
    c->portmap = c->opening != 0 ? front->port.portmap : front->portmap;
    c->server = nfs_loops_route(front->loops, &c->address, &c->local);
    if (c->server != front)
        loop_conn_move(socket, c->server->loop);
    conn_send_to(c, c->server, conn_on_arrival);
}

static void conn_on_back(struct loop_msg *msg)
{
    struct nfs_conn *c = container_of(msg, struct nfs_conn, moving);
    struct nfs_server *front = c->server->loops->servers[0];

    pool_put(&front->conns_pool, c);
    gw_server_conn_gone(&front->base);
}

void nfs_loops_give_back(struct nfs_conn *c)
{
    conn_send_to(c, c->server->loops->servers[0], conn_on_back);
}

/* ---- The last place is taken: the connection that has been idle longest, on any loop, makes room ---- */

struct nfs_conn *nfs_loops_find_idle(struct nfs_server *s)
{
    uint64_t longest_ns = NFS_ROOM_MS * NS_PER_MS;
    struct nfs_conn *idle = NULL;

    list_for_each (pos, &s->conns) {
        struct nfs_conn *c = container_of(pos, struct nfs_conn, link);
        const uint64_t idle_ns = nfs_conn_idle_ns(c);
        if (idle_ns > longest_ns) {
            longest_ns = idle_ns;
            idle = c;
        }
    }
    atomic_store(&s->idle_since_ns, idle != NULL ? idle->receive_since : UINT64_MAX);
    return idle;
}

static void server_evict(struct nfs_server *s)
{
    struct nfs_conn *idle = nfs_loops_find_idle(s);

    if (idle == NULL)
        return;
    nfs_conn_end(idle);
    nfs_loops_find_idle(s);
}

static void server_on_evict(struct loop_msg *msg)
{
    struct nfs_server *s = container_of(msg, struct nfs_server, evict);

    server_evict(s);
    atomic_store(&s->evict_is_posted, false);
}

void nfs_loops_make_room(struct nfs_server *front)
{
    const struct nfs_loops *l = front->loops;
    struct nfs_server *oldest = front;

    nfs_loops_find_idle(front);
    for (uint32_t i = 1; i < l->count; i++) {
        if (atomic_load(&l->servers[i]->idle_since_ns) < atomic_load(&oldest->idle_since_ns))
            oldest = l->servers[i];
    }
    if (oldest == front)
        server_evict(front);
    else if (!atomic_exchange(&oldest->evict_is_posted, true))
        loop_post(oldest->loop, &oldest->evict);
}

/* ---- Create ---- */

/* The others have no use for `loops` before the front has sent them something. */
void nfs_loops_create(struct nfs_server *front, const struct nfs_server_config *config)
{
    struct nfs_loops *l = mem_zalloc(sizeof(*l));

    check(config->others_count <= NFS_OTHERS_MAX);
    l->count = config->others_count + 1;
    for (uint32_t i = 0; i < l->count; i++) {
        l->servers[i] = i == 0 ? front : config->others[i - 1];
        l->servers[i]->loops = l;
        l->servers[i]->evict.run = server_on_evict;
    }
}
