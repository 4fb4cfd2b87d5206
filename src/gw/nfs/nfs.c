#include "gw/nfs/nfs.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/log.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/nlm/nlm.h"
#include "gw/nfs/rpcbind.h"
#include "gw/nfs/v4/v4.h"
#include "io/datagrams.h"

/* ---- Places ---- */

static struct nfs_server *server_of(struct gw_server *base)
{
    return container_of(base, struct nfs_server, base);
}

static void server_start_conn(struct gw_server *base, struct loop_conn *socket)
{
    nfs_loops_hand_over(server_of(base), socket);
}

static bool server_make_room(struct gw_server *base)
{
    nfs_loops_make_room(server_of(base));
    return true; /* newcomers wait: a mount has no answer for them */
}

static const struct gw_protocol protocol = {.name = "nfs",
                                            .start = server_start_conn,
                                            .make_room = server_make_room,
                                            .room_ms = NFS_ROOM_RETRY_MS};

/* ---- Create, stop, close ---- */

bool nfs_server_offers_v4(const struct nfs_server *s)
{
    return s->backend->check_v4 != NULL && s->backend->check_v4(s->backend) == 0;
}

static void server_on_tick(struct loop_timer *timer)
{
    struct nfs_server *s = container_of(timer, struct nfs_server, tick);

    list_for_each (pos, &s->conns) {
        struct nfs_conn *c = container_of(pos, struct nfs_conn, link);
        if (c->blocked != NULL)
            loop_wake(s->loop, &c->task);
    }
    nfs_loops_find_idle(s);
    if (s->rpcbind != NULL) {
        rpcbind_offer_v4(s->rpcbind, nfs_server_offers_v4(s));
        nlm_sweep_tick(s);
    }
    s->tock_ns = s->tick_ns;
    s->tick_ns = loop_now(s->loop);
    loop_timer_start(s->loop, &s->tick, s->tick_ns + NFS_TICK_MS * NS_PER_MS);
}

/* One of several loops has half of the large buffers, but all of the small ones. So a connection can have about as many
 * calls in flight as with a lone loop. */
static void server_init_buffers(struct nfs_server *s, const struct nfs_server_config *config)
{
    const uint64_t memory = config->memory_max == 0 ? NFS_MEMORY_DEFAULT : config->memory_max;
    const uint32_t parts = config->sharers > 1 ? 2 : 1;
    const uint32_t small_count = (uint32_t)(memory / 4 / NFS_SMALL_SIZE);

    gw_buffers_init(&s->buffers, s->loop, memory / parts,
                    (struct gw_buffer_kind){NFS_SMALL_SIZE, MAX(small_count / 2, NFS_DEPTH_MAX)},
                    (struct gw_buffer_kind){NFS_LARGE_SIZE, 2});
    s->buffers.large_max *= parts;
    gw_buffers_tell(&s->buffers, config->net);
}

int nfs_server_create(const struct nfs_server_config *config, struct nfs_server **out,
                      struct loop_addr *bound)
{
    const uint32_t conns_max =
        config->connections_max == 0 ? NFS_CONNECTIONS_DEFAULT : config->connections_max;
    struct nfs_server *s = mem_zalloc(sizeof(*s));

    s->loop = config->loop;
    s->backend = config->backend;
    s->is_local = config->is_local;
    s->node = config->node;
    s->idle_ns = NFS_IDLE_MS * NS_PER_MS;
    gw_server_init(&s->base, s->loop, &protocol, conns_max);
    int error = gw_server_listen(&s->base, config->no_port ? NULL : &config->listen, NULL, bound);
    if (error != 0) {
        free(s);
        return error;
    }
    s->portmap.nfs = *bound;
    list_init(&s->conns);
    list_init(&s->lock_waiters);
    list_init(&s->lock_monitors);
    list_init(&s->lock_scans);
    list_init(&s->lock_revocations);
    list_init(&s->writes);
    list_init(&s->writes_waiting);
    list_init(&s->exchanges);
    server_init_buffers(s, config);
    if (!config->no_port) {
        pool_init(&s->conns_pool, conns_max, sizeof(struct nfs_conn), 64);
        nfs_loops_create(s, config);
    }
    pool_init(&s->calls_pool, gw_buffers_count(&s->buffers), sizeof(struct nfs_call), 64);
    nfs_key_init(s, config->secret);
    s->v4 = nfs4_create(s, config->sharers > 1 ? config->sharers : 1);
    s->unlock.run = nlm_waiters_on_unlock;
    loop_timer_init(&s->tick, server_on_tick);
    server_on_tick(&s->tick);
    *out = s;
    return 0;
}

/* Clients find it only through a portmapper. */
static void server_start_udp(struct nfs_server *s)
{
    const int error = s->udp == NULL ? nlm_udp_open(s, &s->portmap.nfs, &s->udp) : 0;

    if (error == 0)
        s->portmap.udp = s->portmap.nfs;
    else
        log_warn("nfs", "cannot serve locks and reboot notices on UDP port %u: %s",
                 s->portmap.nfs.port, strerror(-error));
}

size_t nfs_on_portmap(void *portmap, const struct datagram_path *path, struct slice call,
                      uint8_t *reply, size_t size)
{
    (void)path;
    return portmap_answer(portmap, call, reply, size);
}

int nfs_server_map_ports(struct nfs_server *s, const struct loop_addr *at)
{
    struct loop_addr bound;

    server_start_udp(s);
    s->portmap.own = *at;
    int error = datagrams_open(at, nfs_on_portmap, &s->portmap, &s->datagrams);
    if (error == 0)
        error = gw_server_listen(&s->base, at, NULL, &bound);
    if (error != 0 && s->datagrams != NULL) {
        datagrams_close(s->datagrams);
        s->datagrams = NULL;
    }
    if (error != 0)
        s->portmap.own = (struct loop_addr){0};
    return error;
}

int nfs_server_register(struct nfs_server *s)
{
    server_start_udp(s);
    const int error = rpcbind_open(&s->portmap.nfs, s->udp != NULL, &s->rpcbind);
    atomic_store(&s->loops->rpcbind, s->rpcbind);
    return error;
}

void nfs_server_limit(struct nfs_server *s, uint32_t connections_max, uint64_t idle_ns)
{
    gw_server_limit(&s->base, connections_max);
    s->idle_ns = idle_ns;
}

static void server_end_all(struct nfs_server *s)
{
    loop_timer_stop(s->loop, &s->tick);
    nfs4_stop(s->v4);
    list_for_each (pos, &s->conns)
        nfs_conn_end(container_of(pos, struct nfs_conn, link));
}

/* It follows the last connection that the front has handed over. */
static void server_on_stop(struct loop_msg *msg)
{
    struct nfs_server *s = container_of(msg, struct nfs_server, stop);

    s->base.is_stopping = true;
    server_end_all(s);
}

void nfs_server_stop(struct nfs_server *s, struct loop *to, struct loop_msg *done_msg)
{
    if (s->rpcbind != NULL)
        rpcbind_stop(s->rpcbind);
    gw_server_stop(&s->base, to, done_msg);
    server_end_all(s);
    for (uint32_t i = 1; i < s->loops->count; i++) {
        struct nfs_server *other = s->loops->servers[i];
        other->stop.run = server_on_stop;
        loop_post(other->loop, &other->stop);
    }
}

static void server_free(struct nfs_server *s)
{
    list_for_each (pos, &s->conns)
        nfs_accounts_free(container_of(pos, struct nfs_conn, link));
    nlm_waiters_free(s);
    nlm_monitors_free(s);
    nlm_sweep_free(s);
    nsm_revocations_free(s);
    gw_server_deinit(&s->base);
    nfs_key_deinit(s);
    nfs4_free(s->v4);
    pool_deinit(&s->conns_pool);
    pool_deinit(&s->calls_pool);
    gw_buffers_deinit(&s->buffers);
    free(s);
}

/* The front goes last: the others' connections are in its memory. */
void nfs_server_close(struct nfs_server *s)
{
    struct nfs_loops *loops = s->loops; /* NULL: its front could not be made */

    if (s->rpcbind != NULL)
        rpcbind_close(s->rpcbind);
    if (s->datagrams != NULL)
        datagrams_close(s->datagrams);
    if (s->udp != NULL)
        nlm_udp_close(s->udp);
    nfs_port_free(&s->port);
    for (uint32_t i = 1; loops != NULL && i < loops->count; i++)
        server_free(loops->servers[i]);
    server_free(s);
    free(loops);
}
