#include "gw/nfs/nfs.h"

#include <stdlib.h>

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
    nfs_conn_start(server_of(base), socket);
}

/* The last place is taken: who has said nothing for the longest time makes room for the next. */
static bool server_make_room(struct gw_server *base)
{
    uint64_t longest_ns = NFS_ROOM_MS * NS_PER_MS;
    struct nfs_conn *idle = NULL;

    list_for_each (pos, &server_of(base)->conns) {
        struct nfs_conn *c = container_of(pos, struct nfs_conn, link);
        uint64_t idle_ns = nfs_conn_idle_ns(c);
        if (idle_ns > longest_ns) {
            longest_ns = idle_ns;
            idle = c;
        }
    }
    if (idle != NULL)
        nfs_conn_end(idle);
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
    if (s->rpcbind != NULL)
        rpcbind_offer_v4(s->rpcbind, nfs_server_offers_v4(s));
    s->tock_ns = s->tick_ns;
    s->tick_ns = loop_now(s->loop);
    loop_timer_start(s->loop, &s->tick, s->tick_ns + NFS_TICK_MS * NS_PER_MS);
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
    s->idle_ns = NFS_IDLE_MS * NS_PER_MS;
    gw_server_init(&s->base, s->loop, &protocol, conns_max);
    int error = gw_server_listen(&s->base, &config->listen, NULL, bound);
    if (error != 0) {
        free(s);
        return error;
    }
    s->portmap.nfs = *bound;
    list_init(&s->conns);
    list_init(&s->lock_waiters);
    list_init(&s->lock_monitors);
    list_init(&s->writes);
    list_init(&s->writes_waiting);
    gw_buffers_init(&s->buffers, s->loop,
                    config->memory_max == 0 ? NFS_MEMORY_DEFAULT : config->memory_max,
                    (struct gw_buffer_kind){NFS_SMALL_SIZE, NFS_DEPTH_MAX},
                    (struct gw_buffer_kind){NFS_LARGE_SIZE, 2});
    gw_buffers_tell(&s->buffers, config->net);
    pool_init(&s->conns_pool, conns_max, sizeof(struct nfs_conn), 64);
    pool_init(&s->calls_pool, gw_buffers_count(&s->buffers), sizeof(struct nfs_call), 64);
    nfs_key_init(s, config->secret);
    s->v4 = nfs4_create(s);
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

static size_t server_on_portmap(void *portmap, const struct datagram_path *path, struct slice call,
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
    int error = datagrams_open(at, server_on_portmap, &s->portmap, &s->datagrams);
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
    return rpcbind_open(&s->portmap.nfs, s->udp != NULL, &s->rpcbind);
}

void nfs_server_limit(struct nfs_server *s, uint32_t connections_max, uint64_t idle_ns)
{
    gw_server_limit(&s->base, connections_max);
    s->idle_ns = idle_ns;
}

void nfs_server_stop(struct nfs_server *s, struct loop *to, struct loop_msg *done_msg)
{
    if (s->rpcbind != NULL)
        rpcbind_stop(s->rpcbind);
    loop_timer_stop(s->loop, &s->tick);
    nfs4_stop(s->v4);
    gw_server_stop(&s->base, to, done_msg);
    list_for_each (pos, &s->conns)
        nfs_conn_end(container_of(pos, struct nfs_conn, link));
}

void nfs_server_close(struct nfs_server *s)
{
    if (s->rpcbind != NULL)
        rpcbind_close(s->rpcbind);
    if (s->datagrams != NULL)
        datagrams_close(s->datagrams);
    if (s->udp != NULL)
        nlm_udp_close(s->udp);
    list_for_each (pos, &s->conns)
        nfs_accounts_free(container_of(pos, struct nfs_conn, link));
    nlm_waiters_free(s);
    nlm_monitors_free(s);
    gw_server_deinit(&s->base);
    nfs_key_deinit(s);
    nfs4_free(s->v4);
    pool_deinit(&s->conns_pool);
    pool_deinit(&s->calls_pool);
    gw_buffers_deinit(&s->buffers);
    free(s);
}
