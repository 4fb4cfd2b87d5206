/*
 * Opens and closes the NFS server's TCP port at run time (gw/server.h), together with locks over
 * UDP, and the portmapper or the registration with the host's rpcbind.
 */

#include <errno.h>

#include "base/log.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/nlm/nlm.h"
#include "gw/nfs/rpcbind.h"
#include "io/datagrams.h"

/* Other loops may still answer calls of the last port, so its `udp` is moved, and never freed. */
static void port_open_udp(struct nfs_server *s)
{
    struct nfs_port *p = &s->port;
    const int error = p->udp == NULL ? nlm_udp_open(s, &p->portmap.nfs, &p->udp)
                                     : nlm_udp_move(p->udp, &p->portmap.nfs);

    if (error == 0)
        p->portmap.udp = p->portmap.nfs;
    else
        log_warn("nfs", "cannot serve locks and reboot notices on UDP port %u: %s",
                 p->portmap.nfs.port, strerror(-error));
}

static void port_close_portmapper(struct nfs_port *p)
{
    if (p->datagrams != NULL)
        datagrams_close(p->datagrams);
    p->datagrams = NULL;
    p->portmap.own = (struct loop_addr){0};
}

static int port_open_portmapper(struct nfs_server *s)
{
    struct nfs_port *p = &s->port;

    p->portmap.own = p->portmap.nfs;
    p->portmap.own.port = PORTMAP_OWN_PORT;
    int error = datagrams_open(&p->portmap.own, nfs_on_portmap, &p->portmap, &p->datagrams);
    if (error == 0)
        error = gw_server_open_port(&s->base, GW_PORT_HELPER, &p->portmap.own);
    if (error != 0)
        port_close_portmapper(p);
    return error;
}

static int port_register(struct nfs_server *s)
{
    const struct portmap *m = &s->port.portmap;

    if (s->rpcbind != NULL) {
        rpcbind_move(s->rpcbind, m->nfs.port, m->udp.port != 0);
        return 0;
    }
    const int error = rpcbind_open(&m->nfs, m->udp.port != 0, &s->rpcbind);
    atomic_store(&s->loops->rpcbind, s->rpcbind);
    return error;
}

int nfs_server_open_port(struct nfs_server *s, const struct nfs_port_config *config)
{
    int error = gw_server_open_port(&s->base, GW_PORT_MAIN, &config->addr);

    if (error != 0)
        return error;
    s->port.portmap = (struct portmap){.nfs = config->addr};
    if (config->has_udp)
        port_open_udp(s);
    if (!config->has_portmapper)
        return 0;
    error = config->addr.port == PORTMAP_NFS_PORT ? port_open_portmapper(s) : -ENOTSUP;
    if (error != 0 && !loop_addr_is_loopback(&config->addr))
        error = port_register(s);
    if (error != 0)
        log_info("nfs", "no portmapper: NFS clients have to name port %u", config->addr.port);
    return 0;
}

void nfs_server_close_port(struct nfs_server *s)
{
    gw_server_close_port(&s->base);
    port_close_portmapper(&s->port);
    if (s->port.udp != NULL)
        nlm_udp_move(s->port.udp, NULL);
    if (s->rpcbind != NULL)
        rpcbind_move(s->rpcbind, 0, false);
}

void nfs_server_end_closed(struct nfs_server *s)
{
    list_for_each (pos, &s->conns) {
        struct nfs_conn *c = container_of(pos, struct nfs_conn, link);
        if (gw_server_has_closed(&s->loops->servers[0]->base, c->opening))
            nfs_conn_end(c);
    }
}

void nfs_port_free(struct nfs_port *p)
{
    port_close_portmapper(p);
    if (p->udp != NULL)
        nlm_udp_close(p->udp);
}
