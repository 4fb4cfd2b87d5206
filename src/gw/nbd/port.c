/*
 * Opens and closes the NBD server's TCP port at run time (gw/server.h), and ends the connections
 * that came through a port that is now closed.
 */

#include "gw/nbd/internal.h"

int nbd_server_open_port(struct nbd_server *s, const struct loop_addr *addr)
{
    return gw_server_open_port(&s->base, GW_PORT_MAIN, addr);
}

void nbd_server_close_port(struct nbd_server *s)
{
    gw_server_close_port(&s->base);
}

void nbd_server_end_closed(struct nbd_server *s)
{
    list_for_each (pos, &s->conns) {
        struct nbd_conn *c = container_of(pos, struct nbd_conn, link);
        if (gw_server_has_closed(&c->front->base, c->opening))
            nbd_conn_end(c);
    }
}
