/*
 * The listening side of a gateway's server: it accepts connections while there is a free slot (a
 * *place*), and completes its shutdown when all connections have gone.
 *
 * The protocol owns the connections (struct gw_protocol). It receives each new socket, reports when
 * a connection has gone, and is asked to evict one ("make room") when all slots are taken.
 *
 * Besides its fixed listeners, a server has a *port* that can be opened and closed while it runs.
 * Each such *opening* has a number. The protocol stores that number in each connection, so that it
 * can end the connection once the port is closed.
 *
 * Threading: one loop.
 */

#ifndef GW_SERVER_H
#define GW_SERVER_H

#include <stdatomic.h>

#include "io/loop.h"

enum {
    GW_LISTENERS_MAX = 2, /* fixed ones */
    GW_REFUSED_MAX = 16   /* connections beyond the limit, which are being refused */
};

/* The indexes of the port's listeners. The helper is where clients look the port up. */
enum gw_port { GW_PORT_MAIN = GW_LISTENERS_MAX, GW_PORT_HELPER, GW_PORT_END };

struct gw_server;

struct gw_protocol {
    const char *name; /* in the log */
    void (*start)(struct gw_server *s, struct loop_conn *socket);
    /* One more than there are places for: tell it so, and end it soon. NULL: newcomers wait. */
    void (*refuse)(struct gw_server *s, struct loop_conn *socket);
    /* End somebody who can be spared, if there is one. False: nobody can be, now or soon. */
    bool (*make_room)(struct gw_server *s);
    uint32_t room_ms; /* until it is asked for room again */
};

struct gw_listener {
    struct gw_server *server;
    struct loop_listener *listener; /* NULL: closed */
    struct task task;
    struct loop_op accept;
    struct loop_timer retry;
    bool is_accepting, is_done;
    bool is_stale;   /* the accept is of a listener that has been closed */
    bool is_surplus; /* there was no place for whom it accepts */
};

struct gw_server {
    struct loop *loop;
    const struct gw_protocol *protocol;
    struct gw_listener listeners[GW_PORT_END];
    uint32_t listeners_count; /* that are open */
    atomic_uint closings;     /* of the port */
    uint32_t accepted_by;     /* during start(): the index of the listener */
    uint32_t connections, connections_max, connections_most;
    uint64_t connections_total;
    bool is_stopping;
    struct loop *stop_to;
    struct loop_msg *stop_msg;
};

/* `connections_max` is at least GW_LISTENERS_MAX if there are two listeners. */
void gw_server_init(struct gw_server *s, struct loop *loop, const struct gw_protocol *protocol,
                    uint32_t connections_max);

/* From now on, and not more than at the start. Connections beyond it end when others want in. */
void gw_server_limit(struct gw_server *s, uint32_t connections_max);

/* At one of them or both; NULL: not there. -errno: it listens nowhere. `bound`: the address in use;
 * zero: there is none, or it was refused. */
int gw_server_listen(struct gw_server *s, const struct loop_addr *addr, const char *unix_path,
                     struct loop_addr *bound);

/* The listener must be closed. Returns -errno. */
int gw_server_open_port(struct gw_server *s, enum gw_port which, const struct loop_addr *addr);
void gw_server_close_port(struct gw_server *s); /* both listeners; their connections stay */
/* During start() or refuse(): the opening that the connection came through, or 0 for a fixed listener. */
uint32_t gw_server_opening(const struct gw_server *s);
bool gw_server_has_closed(const struct gw_server *s, uint32_t opening); /* on any loop */

void gw_server_conn_gone(struct gw_server *s); /* its memory is free again */

/* Accepts nobody from now on. `done_msg` is posted to `to` when all connections have gone: ending
 * them is the caller's. */
void gw_server_stop(struct gw_server *s, struct loop *to, struct loop_msg *done_msg);
void gw_server_deinit(struct gw_server *s); /* stopped, or its loop is dead */

#endif /* GW_SERVER_H */
